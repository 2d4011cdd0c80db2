//! Consumers that continue without an operator: endless retries, reclaimed leases and webhooks.

mod reclaims;
mod retries;
mod webhook_faults;
mod webhooks;

use std::time::Duration;

use tidewire_cluster::{Cluster, ConsumerOptions, Source, Tree};
use tidewire_core::limits::Limits;
use tidewire_core::random::Random;
use tidewire_tests::World;

const SECOND: Duration = Duration::from_secs(1);
const TREE: &str = "t";
const STREAMS: [&str; 3] = ["of/a", "of/b", "of/c"];

async fn started(seed: u64, sites: usize) -> World {
    let mut world = World::with_limits(seed, sites, &Limits::default());
    world.start_all().await;
    tokio::time::sleep(SECOND).await;
    world
}

fn cluster(world: &World, at: usize) -> &Cluster {
    world.sites[at].cluster().expect("it runs")
}

/// Creates a consumer whose leases last two seconds.
async fn create(tree: &Tree, name: &str, source: Source) {
    let options = ConsumerOptions { lease_millis: 2_000, ..ConsumerOptions::new(source) };
    tree.consumer(name).create(options).await.expect("created");
}

fn all_streams(is_shared: bool) -> Source {
    if is_shared { Source::pattern("of/*").shared() } else { Source::pattern("of/*") }
}

fn index(random: &Random, length: usize) -> usize {
    usize::try_from(random.below(length as u64)).expect("small")
}

/// Returns the path and the number of every item in [`STREAMS`] that the consumer `name` has not skipped.
fn owed_items(tree: &Tree, name: &str) -> Vec<(String, u64)> {
    let skipped = tree.consumer(name).skipped(usize::MAX).expect("readable");
    let mut items = Vec::new();
    for path in STREAMS {
        let last = tree.stream(path).info().expect("readable").map_or(0, |info| info.last.number);
        items.extend((1..=last).map(|number| (path.to_owned(), number)));
    }
    items.retain(|(path, number)| {
        !skipped.iter().any(|it| it.stream == *path && it.position.number == *number)
    });
    items
}
