//! Any node that continues with the state of a full cache notices a value that was freed before its extension arrived. It
//! reports the loss if the tree no longer evicts, as it does after an upgrade from a release that freed values in any tree.

use std::sync::Arc;
use std::time::Duration;

use tidewire_cluster::config::ByteSize;
use tidewire_cluster::status::problem_kinds::EXPIRED_EARLY;
use tidewire_cluster::{Cluster, Expiry, MemoryBound, Tree};
use tidewire_core::id::ClusterId;
use tidewire_core::limits::Limits;
use tidewire_core::tree::ReapTerms;
use tidewire_tests::nodes::{DiskFate, NODE_SITE, NODE_TREES, NodePlan, NodeWorld, Opened};
use tidewire_tests::{ProblemQueries, World, forgetful, virtual_time};
use tokio::time::{Instant, sleep};

use super::{PATIENCE, SECOND, reseed, started};

const KEY: &str = "extended";
const TTL_MS: u64 = 30_000;
const BUDGET: ByteSize = ByteSize::new(1 << 30);

async fn wait_for<T>(what: &str, find: impl Fn() -> Option<T>) -> T {
    let deadline = Instant::now() + PATIENCE;
    loop {
        if let Some(found) = find() {
            return found;
        }
        assert!(Instant::now() < deadline, "timed out until {what}");
        sleep(SECOND / 4).await;
    }
}

/// Has `peer` extend a value after `cut`, while `tree` frees it. `bound` is the memory limit of `tree`.
async fn free_extended_value(tree: &Tree, bound: &MemoryBound, peer: &Tree, cut: impl FnOnce()) {
    let written = tree.transact(|transaction| {
        let expiry = Expiry::At(transaction.now_ms() + TTL_MS);
        Ok(transaction.put(KEY.as_bytes(), b"v", expiry)?)
    });
    written.await.expect("written");
    sleep(15 * SECOND).await;
    cut();
    assert!(peer.expire(KEY, Duration::from_hours(1)).await.expect("written").value);
    bound.resize(&MemoryBound::new(1, || Some(2)));
    sleep(80 * SECOND).await;
    assert_eq!(tree.reap(&ReapTerms::default()).await.expect("it runs").left.expired, 0);
    bound.resize(&MemoryBound::default());
    // This replaces the first extension with one that is later than the original deadline.
    sleep(2 * SECOND).await;
    assert!(peer.expire(KEY, Duration::from_hours(2)).await.expect("written").value);
    // Without a snapshot, the log would bring the value back.
    tree.snapshot().await.expect("written");
}

/// Returns three sites. The first has freed a value that the second, which is still cut off, has extended.
async fn sites_before_the_extension() -> World {
    let (mut world, bound) = (World::with_limits(0, 3, &forgetful()), Arc::new(MemoryBound::default()));
    world.sites[0].limit(|limits| limits.memory = bound.clone());
    world.sites[0].configure(|tree| tree.evict_above = Some(BUDGET));
    let mut world = started(world).await;
    free_extended_value(&world.tree(0), &bound, &world.tree(1), || world.isolate(1)).await;
    world.sites[0].configure(|tree| tree.evict_above = None);
    world.sites[0].reload().await.expect("reloaded");
    sleep(3 * SECOND).await;
    world
}

async fn demand_report(cluster: &Cluster, heal: impl FnOnce()) {
    sleep(3 * SECOND).await;
    assert!(!cluster.has_problem(EXPIRED_EARLY), "no extension has arrived yet");
    heal();
    wait_for("the loss is reported", || cluster.has_problem(EXPIRED_EARLY).then_some(())).await;
    cluster.demand_problem(EXPIRED_EARLY, &["\"extended\""]);
}

#[test]
fn an_early_expiry_is_reported_after_a_crash() {
    virtual_time(Box::pin(async {
        let mut world = sites_before_the_extension().await;
        world.sites[0].crash().await;
        world.start(0).await;
        demand_report(world.sites[0].cluster().expect("it runs"), || world.network.heal_all()).await;
    }));
}

#[test]
fn an_early_expiry_is_reported_after_a_restore() {
    virtual_time(Box::pin(async {
        let mut world = sites_before_the_extension().await;
        let backup = world.sites[0].take_backup().await.expect("a backup");
        world.sites[0].crash().await;
        world.sites[0].restore_backup(backup).await;
        world.start(0).await;
        demand_report(world.sites[0].cluster().expect("it runs"), || world.network.heal_all()).await;
    }));
}

#[test]
fn an_early_expiry_is_reported_by_the_receiver_of_a_seed() {
    virtual_time(Box::pin(async {
        let mut world = sites_before_the_extension().await;
        reseed(&world, 2, 0).await;
        // Otherwise the sender may be the first to report and discard the value.
        world.sites[0].crash().await;
        demand_report(world.sites[2].cluster().expect("it runs"), || world.network.heal_all()).await;
    }));
}

#[test]
fn an_early_expiry_is_reported_after_a_takeover() {
    virtual_time(Box::pin(async {
        let bound = Arc::new(MemoryBound::default());
        let limits = Limits { memory: bound.clone(), gc_floor: SECOND, ..forgetful() };
        // With `store_loses_data`, the peer is part of each node's configuration.
        let plan =
            NodePlan { limits, store_loses_data: true, evict_above: Some(BUDGET), ..NodePlan::default() };
        let mut world = NodeWorld::new(0, 2, plan).await;
        world.peer.limit(|limits| limits.memory = Arc::default());
        world.peer.start().await.expect("the peer starts");
        for node in &mut world.nodes {
            node.start(Arc::new(drop::<Opened>));
        }
        let (first, owner) = wait_for("a node owns the site", || world.owner()).await;
        let tree = owner.cluster.tree(NODE_TREES[0]).await.expect("open");
        let (peer, site) = (world.peer.tree().expect("it runs"), ClusterId::new(NODE_SITE).expect("a name"));
        peer.put("linked", "v").await.expect("written");
        wait_for("the sites are linked", || tree.get("linked")).await;
        let cut = || {
            for address in [world.nodes[0].address(), world.nodes[1].address(), &site] {
                world.network.cut(address, world.peer.id());
            }
        };
        free_extended_value(&tree, &bound, &peer, cut).await;
        world.nodes[first].crash(DiskFate::Wiped).await;
        let (second, owner) = wait_for("the takeover", || world.owner().filter(|(at, _)| *at != first)).await;
        let plan = NodePlan { evict_above: None, ..world.plan.clone() };
        owner.cluster.reload(plan.config(Some(world.nodes[second].name()))).await.expect("reloaded");
        demand_report(&owner.cluster, || world.network.heal_all()).await;
    }));
}
