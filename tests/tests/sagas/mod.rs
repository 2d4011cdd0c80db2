//! Sagas under crashes, seeds, restores and races. Those of retired sites are in `retirement/sagas.rs`.

mod ending;
mod recovery;

use std::time::Duration;

use tidewire_cluster::{Batch, Cluster, Error, ErrorKind, Saga, SagaInfo, SagaState};
use tidewire_core::limits::Limits;
use tidewire_tests::World;
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_secs(3_600);

/// Starts a mesh with the trees `t` and `stock`, and lets the sites meet.
async fn mesh(seed: u64, sites: usize, limits: &Limits) -> World {
    let mut world = World::with_limits(seed, sites, limits);
    world.add_trees(&["stock"]);
    world.start_all().await;
    sleep(2 * SECOND).await;
    world
}

/// A step that writes the key `name` to `t`.
pub(crate) fn order(name: &str) -> [(&'static str, Batch); 1] {
    let mut batch = Batch::new();
    batch.put(name.to_owned(), "paid");
    [("t", batch)]
}

/// A step that adds 1 to the counter `sold` of a tree.
pub(crate) fn sale(tree: &'static str) -> [(&'static str, Batch); 1] {
    let mut batch = Batch::new();
    batch.increment("sold", 1);
    [(tree, batch)]
}

/// Prepares an order in `t` and a sale in `tree`, as two steps.
pub(crate) async fn prepare(
    cluster: &Cluster,
    name: &str,
    tree: &'static str,
    timeout: Duration,
) -> Result<Saga, Error> {
    let saga = cluster.saga(name, timeout).await?;
    saga.prepare("order", order(name)).await?;
    saga.prepare("sale", sale(tree)).await?;
    Ok(saga)
}

/// Returns the number of sales that a site shows, in both trees.
pub(crate) fn sold(world: &World, at: usize) -> u64 {
    let counters = ["t", "stock"].into_iter().filter_map(|tree| world.tree_named(at, tree).get("sold"));
    counters.map(|found| String::from_utf8_lossy(&found.value).parse::<u64>().expect("a number")).sum()
}

pub(crate) fn state(result: Result<SagaInfo, Error>) -> Result<SagaState, ErrorKind> {
    result.map(|info| info.state).map_err(|error| error.kind())
}

/// Checks that a call has failed with `Conflict`, for the expected reason.
#[track_caller]
pub(crate) fn assert_conflict<T: std::fmt::Debug>(result: Result<T, Error>, reason: &str) {
    let error = result.expect_err(reason);
    assert!(error.kind() == ErrorKind::Conflict && error.to_string().contains(reason), "{error:?}");
}
