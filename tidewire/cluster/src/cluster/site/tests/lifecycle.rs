//! Tests of opening, losing and handing over a site.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use tidewire_core::disk::{Disk, MemDisk};
use tidewire_core::error::ErrorKind;
use tidewire_core::meta::MemMeta;
use tidewire_core::wal::MemSource;
use tokio::time::{Instant, sleep};

use super::rig::{Rig, config, eventually, has, ordinary, put, reasons, within};
use crate::status::{HealthState, NodeRole};

#[tokio::test(start_paused = true)]
async fn a_node_with_an_empty_disk_takes_over_after_a_crash() {
    let rig = Rig::new().await;
    let a = rig.open(config("a")).await;
    put(&a, "early").await;
    a.checkpoint().await.expect("a checkpoint");
    put(&a, "late").await;
    let last = a.find_tree("orders").and_then(|tree| tree.get("late")).expect("it is there").version;
    a.abort().await;
    let (crashed, requests) = (Instant::now(), rig.faults.counts().total());
    sleep(Duration::from_secs(10)).await;
    assert_eq!(rig.faults.counts().total(), requests, "an aborted cluster is silent");
    assert!(a.check_lease().await.is_err());
    assert_eq!(a.status().health.state, HealthState::Failing);

    let b = rig.open(config("b")).await;
    assert!(crashed.elapsed() >= Duration::from_secs(15), "it must watch the lease expire");
    assert!(has(&b, "early") && has(&b, "late"));
    let next = b.tree("orders").await.expect("it opens").put("next", "v").await.expect("it is written");
    assert!(next > last);
    assert_eq!(b.status().health.state, HealthState::Ok, "{}", reasons(&b));
    b.shutdown().await.expect("a handover");
}

#[tokio::test(start_paused = true)]
async fn a_shutdown_hands_over_at_once_and_unlocks_the_directory() {
    let (rig, disk) = (Rig::new().await, Arc::new(MemDisk::new()));
    for round in 0..3 {
        let cluster = within(3, rig.builder(config("a")).disk(disk.clone()).open()).await.expect("it opens");
        assert!((0..round).all(|earlier| has(&cluster, &format!("k{earlier}"))));
        put(&cluster, &format!("k{round}")).await;
        cluster.shutdown().await.expect("a handover");
        cluster.shutdown().await.expect("it can be repeated");
    }
}

#[tokio::test(start_paused = true)]
async fn a_node_stands_by_again_after_a_handover_and_can_take_the_site_back() {
    let rig = Rig::new().await;
    let (a, b) = (rig.node(config("a")).await, rig.node(config("b")).await);
    let first = a.acquire().await.expect("it opens");
    put(&first, "one").await;
    assert_eq!(first.hand_over(None).await.expect_err("no standby").kind(), ErrorKind::Conflict);
    let hand_over = async |cluster: &crate::Cluster, to| {
        sleep(Duration::from_secs(2)).await;
        cluster.hand_over(to).await.expect("a handover");
    };
    let (second, ()) = within(6, async { tokio::join!(b.acquire(), hand_over(&first, Some("b"))) }).await;
    let second = second.expect("it opens");
    assert!(first.resigned().await.to_string().contains("handed the site over"));
    assert!(first.find_tree("orders").expect("it was open").put("late", "v").await.is_err());
    put(&second, "two").await;
    assert_eq!((a.role(), b.role()), (NodeRole::Standby, NodeRole::Owner));

    let (third, ()) = within(6, async { tokio::join!(a.acquire(), hand_over(&second, None)) }).await;
    let third = third.expect("it opens");
    assert!(has(&third, "one") && has(&third, "two") && !has(&third, "late"));
    assert_eq!(a.owner().map(|owner| owner.name).as_deref(), Some("a"));
    a.close().await;
}

#[tokio::test(start_paused = true)]
async fn a_node_resigns_while_the_store_is_away_and_returns_with_it() {
    let rig = Rig::new().await;
    let node = rig.node(config("a")).await;
    let cluster = node.acquire().await.expect("it opens");
    put(&cluster, "before").await;
    rig.faults.set_away(true);
    eventually(3, || cluster.status().health.state != HealthState::Ok).await;
    eventually(5, || reasons(&cluster).contains("has not renewed its lease")).await;
    assert!(!cluster.readiness(false).ready && cluster.check_lease().await.is_err());
    rig.faults.set_away(false);
    eventually(5, || cluster.status().health.state == HealthState::Ok).await;

    rig.faults.set_away(true);
    cluster.find_tree("orders").expect("it is open").put("during", "v").await.expect_err("no store");
    within(60, cluster.resigned()).await;
    assert!(cluster.stop_token().is_cancelled());
    let repair = async {
        eventually(10, || node.health().state == HealthState::Failing).await;
        rig.faults.set_away(false);
    };
    let (next, ()) = within(60, async { tokio::join!(node.acquire(), repair) }).await;
    let next = next.expect("it opens");
    assert!(has(&next, "before"));
    put(&next, "after").await;
    assert_eq!(next.status().health.state, HealthState::Ok, "{}", reasons(&next));
}

#[tokio::test(start_paused = true)]
async fn a_failed_open_releases_the_site() {
    let rig = Rig::new().await;
    rig.open(config("a")).await.shutdown().await.expect("a handover");
    let mut wrong = config("b");
    wrong.trees[0].partitions += 1;
    let node = rig.node(wrong).await;
    assert_eq!(node.acquire().await.expect_err("partitions are fixed").kind(), ErrorKind::Refused);
    assert_eq!(node.health().state, HealthState::Failing);
    within(3, rig.open(config("c"))).await;
}

#[tokio::test(start_paused = true)]
async fn a_missing_site_an_unsafe_store_and_conflicting_components_are_refused() {
    let rig = Rig::empty();
    let missing = rig.builder(config("a")).open().await.expect_err("no descriptor");
    assert!(missing.to_string().contains("site init"), "{missing}");

    let rig = Rig::new().await;
    for builder in [
        rig.builder(config("a")).meta(Arc::new(MemMeta::new())),
        rig.builder(config("a")).log_provider(Arc::new(MemSource::new(4))),
        rig.builder(ordinary("eu")).store(Arc::new(rig.first.clone())),
    ] {
        assert_eq!(builder.open().await.expect_err("a conflict").kind(), ErrorKind::Invalid);
    }
    rig.faults.set_ignore_conditions(true);
    let refused = rig.builder(config("a")).open().await.expect_err("it ignores conditions");
    assert!(
        refused.kind() != ErrorKind::Unavailable && refused.to_string().contains("store first"),
        "{refused}"
    );
}

#[tokio::test(start_paused = true)]
async fn the_directories_of_nodes_and_of_ordinary_sites_are_not_mixed_up() {
    let (rig, of_node, of_server) = (Rig::new().await, Arc::new(MemDisk::new()), Arc::new(MemDisk::new()));
    let without_site =
        |disk: &Arc<MemDisk>| rig.builder(ordinary("eu")).disk(disk.clone()).meta(Arc::new(MemMeta::new()));
    let cluster = rig.builder(config("a")).disk(of_node.clone()).open().await.expect("it opens");
    cluster.shutdown().await.expect("a handover");
    drop(cluster);
    let refused = without_site(&of_node).open().await.expect_err("it is a node's");
    assert!(refused.to_string().contains("site export"), "{refused}");

    without_site(&of_server).open().await.expect("it opens").shutdown().await.expect("a clean stop");
    rig.builder(config("a")).disk(of_server.clone()).open().await.expect_err("it would be overwritten");
    assert!(of_server.exists(Path::new("/data/trees/orders/wal/MANIFEST")).expect("readable"));
}

#[tokio::test(start_paused = true)]
async fn a_node_that_loses_its_files_gives_the_site_up() {
    let (rig, disk) = (Rig::new().await, Arc::new(MemDisk::new()));
    let node = rig.builder(config("a")).disk(disk.clone()).node().await.expect("valid settings");
    let cluster = node.acquire().await.expect("it opens");
    put(&cluster, "k").await;
    disk.remove(Path::new("/data/trees/orders/wal/MANIFEST")).expect("it is removed");
    within(15, cluster.resigned()).await;
    let cluster = within(60, node.acquire()).await.expect("it fetches the file again");
    assert!(has(&cluster, "k"));

    disk.remove(Path::new("/data/LOCK")).expect("it is removed");
    within(15, cluster.resigned()).await;
    assert!(node.acquire().await.expect_err("no lock").to_string().contains("restart the node"));
    assert!(has(&rig.open(config("b")).await, "k"));
}

#[tokio::test(start_paused = true)]
async fn a_dropped_cluster_stops_renewing_its_lease() {
    let rig = Rig::new().await;
    let node = rig.node(config("a")).await;
    put(&node.acquire().await.expect("it opens"), "k").await;
    assert!(has(&within(10, rig.open(config("b"))).await, "k"));
}

#[tokio::test(start_paused = true)]
async fn without_site_nothing_changes() {
    let rig = Rig::empty();
    let cluster = rig.open(ordinary("eu")).await;
    put(&cluster, "k").await;
    sleep(Duration::from_secs(60)).await;
    assert!(cluster.node().is_none() && cluster.status().node.is_none());
    assert!(matches!(cluster.check_lease().now_or_never(), Some(Ok(()))));
    assert_eq!(cluster.boot(), cluster.0.links.boot);
    assert_eq!(cluster.nodes().await.expect_err("no nodes").kind(), ErrorKind::Invalid);
    let metrics = cluster.metrics().render();
    assert!(!metrics.contains("tidewire_node_") && !metrics.contains("tidewire_store_"));
    assert_eq!(cluster.0.context.meta.list("site/settings").await.expect("readable"), []);
    cluster.shutdown().await.expect("a clean stop");
    assert!(cluster.resigned().now_or_never().is_none());
    assert_eq!(rig.faults.counts().total(), 0, "a store that is only configured gets no request");
}
