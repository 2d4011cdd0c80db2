//! Counters, collections and deadlines that several sites write at once.

mod bulk_removals;
mod compact_counters;
mod consumers;
mod deadline_feature;
mod deadline_history;
mod deadline_races;
mod deadlines;
mod discards;
mod early_expiry;
pub(crate) mod edits;
mod eviction;
mod full_sites;
mod overdue_values;
mod reaping;
mod removals;
mod repairs;
mod silent_peers;
mod sums;
pub(crate) mod tally;

use std::time::Duration;

use tidewire_core::limits::Limits;
use tidewire_core::random::Random;
use tidewire_tests::{World, forgetful};
use tokio::time::sleep;

use edits::{Edit, text};

const SECOND: Duration = Duration::from_secs(1);
const PATIENCE: Duration = Duration::from_secs(300);

/// Returns limits with which a log is trimmed after 2 s even if a peer needs it, so that the peer gets a seed.
fn short_logs() -> Limits {
    Limits { wal_retention: 2 * SECOND, ..forgetful() }
}

/// Starts all sites, and waits until they have heard from each other, which the first merged value requires.
async fn started(mut world: World) -> World {
    world.start_all().await;
    sleep(2 * SECOND).await;
    world
}

/// Returns three running sites that remove tombstones as soon as they may, and forward nothing.
async fn three_sites(seed: u64) -> World {
    started(World::with_limits(seed, 3, &forgetful())).await
}

/// Writes a first merged value, so that every site has the features `merge` and `deadlines`.
async fn enable_merged_values(world: &mut World) {
    write(world, 0, "unrelated", Edit::Increment(1)).await;
    world.recover().await;
}

fn pick(random: &Random, count: usize) -> usize {
    usize::try_from(random.below(count as u64)).expect("small")
}

/// Sets a site's clock up to 2 s ahead or behind.
fn skew_clock(world: &World, at: usize) {
    world.sites[at].clock.set_offset(i64::try_from(world.random.below(4_000)).expect("small") - 2_000);
}

async fn write(world: &World, at: usize, key: &str, edit: Edit) {
    edit.apply(&world.tree(at), key).await.expect("written");
}

/// Ends all faults, waits until the sites agree, and checks what each of them returns for `key`.
async fn demand_everywhere(world: &mut World, key: &str, expected: Option<&str>) {
    world.recover().await;
    for at in 0..world.sites.len() {
        assert_eq!(
            text(&world.tree(at), key).as_deref(),
            expected,
            "seed {}: {key} on site {at}",
            world.seed
        );
    }
}

async fn wait_until(world: &World, what: &str, holds: impl Fn() -> bool) {
    world.eventually(PATIENCE, SECOND / 4, what, holds).await;
}

/// Reseeds a site, and waits until it has imported the seed.
async fn reseed(world: &World, at: usize, giver: usize) {
    let site = &world.sites[at];
    let before = site.counter("tidewire_reseeds_total");
    site.cluster().expect("it runs").reseed(world.sites[giver].id().as_str(), None).await.expect("requested");
    let is_seeded =
        || site.counter("tidewire_reseeds_total") > before && world.tree(at).seed_wish().is_none();
    wait_until(world, "the seed is imported", is_seeded).await;
}

/// Returns the number of removed contributions that a site still stores.
fn removed_contributions(world: &World, at: usize) -> u64 {
    world.sites[at].counter("tidewire_removed_contributions")
}
