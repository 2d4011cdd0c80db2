//! A tree rejoins on a site with several nodes, whose owner dies halfway.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use tidewire_cluster::Cluster;
use tidewire_cluster::status::HealthState;
use tidewire_core::testing::eventually;
use tidewire_tests::nodes::{DiskFate, NodePlan, NodeWorld};
use tidewire_tests::virtual_time;
use tokio::time::sleep;

use super::{LOST, SECOND, settings};

async fn await_owner(world: &NodeWorld) -> (usize, Cluster) {
    eventually(60 * SECOND, SECOND / 10, || world.owner().is_some(), || "no owner".to_owned()).await;
    world.owner().map(|(at, opened)| (at, opened.cluster)).expect("an owner")
}

async fn lose_owner_after(delay: Duration) {
    // With `store_loses_data`, the configuration lists the peer.
    let plan = NodePlan { lease: 2 * SECOND, store_loses_data: true, ..NodePlan::default() };
    let mut world = NodeWorld::new(3, 2, plan).await;
    world.peer.start().await.expect("starts");
    world.nodes.iter_mut().for_each(|node| node.start(Arc::new(drop)));
    let (at, owner) = await_owner(&world).await;
    let copy = world.peer.cluster().expect("it runs").create_tree(settings(LOST)).await.expect("created");
    owner.create_tree(settings(LOST)).await.expect("created").put("old", "v").await.expect("written");
    sleep(5 * SECOND).await;
    owner.delete_tree(LOST, true).await.expect("deleted");

    assert!(owner.rejoin_tree(settings(LOST)).now_or_never().is_none());
    sleep(delay).await;
    drop(owner);
    world.nodes[at].crash(DiskFate::Wiped).await;
    let (_, owner) = await_owner(&world).await;
    world.nodes[at].start(Arc::new(drop));
    let tree = owner.rejoin_tree(settings(LOST)).await.expect("repeated");
    let describe = || format!("after {delay:?}: {:?}", owner.problems());
    for _ in 0..600 {
        if tree.put("new", "v").await.is_ok() {
            break;
        }
        sleep(SECOND / 10).await;
    }
    assert!(tree.get("old").is_some(), "{}", describe());
    let is_done = || copy.get("new").is_some() && owner.status().health.state == HealthState::Ok;
    eventually(60 * SECOND, SECOND / 4, is_done, describe).await;
    assert_eq!(world.panics(), [""; 0]);
}

#[test]
fn the_next_owner_completes_the_rejoin_of_a_tree() {
    // Most steps are at the beginning.
    for step in 0..14 {
        virtual_time(lose_owner_after(Duration::from_millis(step * step * 30)));
    }
}
