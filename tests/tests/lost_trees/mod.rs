//! A tree that one site has lost or deleted, and that rejoins while the site runs.

mod crashes;
mod deletions;
mod features;
mod nodes;
mod peers;
mod restores;

use std::time::Duration;

use tidewire_cluster::Tree;
use tidewire_cluster::config::TreeConfig;
use tidewire_cluster::status::HealthState;
use tidewire_core::disk::MemDisk;
use tidewire_core::error::Error;
use tidewire_core::limits::Limits;
use tidewire_core::meta::MemMeta;
use tidewire_core::testing::eventually;
use tidewire_tests::{Site, World};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);
/// The tree that the site `a` loses.
const LOST: &str = "carts";

/// With one partition, any early write takes the position of a lost one.
fn settings(name: &str) -> TreeConfig {
    TreeConfig { partitions: 1, ..TreeConfig::new(name) }
}

async fn start(sites: usize, configure: impl FnOnce(&mut World)) -> World {
    let mut world = World::with_default_peers(7, sites, &Limits::tiny());
    configure(&mut world);
    world.start_all().await;
    sleep(2 * SECOND).await;
    world
}

/// Creates a tree on all sites, and writes the key `old` on `a`.
async fn share(world: &World, tree: &TreeConfig) {
    for cluster in world.sites.iter().filter_map(Site::cluster) {
        cluster.create_tree(tree.clone()).await.expect("created");
    }
    write_when_allowed(world, &tree.name, "old").await;
    sleep(5 * SECOND).await;
}

/// Returns sites of which `a` has written to [`LOST`], and has then deleted it.
async fn after_deletion(sites: usize, configure: impl FnOnce(&mut World)) -> World {
    let world = start(sites, configure).await;
    share(&world, &settings(LOST)).await;
    delete(&world).await;
    world
}

async fn delete(world: &World) {
    world.cluster(0).delete_tree(LOST, true).await.expect("deleted");
}

async fn restore(world: &mut World, backup: (MemDisk, MemMeta)) {
    world.sites[0].crash().await;
    world.sites[0].restore_backup(backup).await;
    world.start(0).await;
}

async fn rejoin(world: &World) -> Result<Tree, Error> {
    world.cluster(0).rejoin_tree(settings(LOST)).await
}

fn account(world: &World) -> String {
    let clusters = world.sites.iter().filter_map(Site::cluster);
    let problems: Vec<Vec<String>> =
        clusters.map(|cluster| cluster.problems().iter().map(ToString::to_string).collect()).collect();
    format!("{problems:#?}{}", world.account())
}

async fn until(world: &World, what: &str, holds: impl Fn() -> bool) {
    eventually(90 * SECOND, SECOND / 4, holds, || format!("{what}; {}", account(world))).await;
}

/// Writes a key on `a` as early as possible.
async fn write_when_allowed(world: &World, tree: &str, key: &'static str) {
    for attempt in 0.. {
        if let Some(tree) = world.cluster(0).find_tree(tree)
            && tree.put(key, "v").await.is_ok()
        {
            return;
        }
        assert!(attempt < 900, "{tree} accepts no writes; {}", account(world));
        sleep(SECOND / 10).await;
    }
}

/// Checks that `a` has its `old` keys before it accepts a write, and that all running sites end up equal and healthy.
async fn demand_recovery(world: &World, name: &str, old: &[&str]) {
    write_when_allowed(world, name, "new").await;
    let tree = world.tree_named(0, name);
    assert!(
        old.iter().all(|key| tree.get(key).is_some()),
        "a write has reused a position; {}",
        account(world)
    );
    demand_agreement(world, name).await;
}

async fn demand_agreement(world: &World, name: &str) {
    let clusters = || world.sites.iter().filter_map(Site::cluster);
    until(world, "the sites are equal", || {
        let digest = world.tree_named(0, name).digest().digest;
        clusters().all(|cluster| cluster.find_tree(name).is_some_and(|tree| tree.digest().digest == digest))
    })
    .await;
    until(world, "the sites are healthy", || {
        clusters()
            .all(|cluster| cluster.status().health.state == HealthState::Ok && cluster.readiness(true).ready)
    })
    .await;
}
