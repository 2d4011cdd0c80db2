//! Tests of the status of nodes, and of the commands that create, move and export a site.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tidewire_core::disk::{MemDisk, read_whole};
use tidewire_core::error::ErrorKind;
use tidewire_core::meta::MemMeta;
use tidewire_site::store::{Fault, RequestKind};
use tokio::time::sleep;

use super::rig::{Rig, config, eventually, has, ordinary, put, reasons, within};
use crate::Batch;
use crate::config::TreeConfig;
use crate::site::InitOptions;
use crate::status::{HealthState, NodeRole};

#[tokio::test(start_paused = true)]
async fn status_and_metrics_show_the_nodes() {
    let rig = Rig::new().await;
    let a = rig.open(config("a")).await;
    put(&a, "k").await;
    let mut different = config("b");
    different.trees.push(TreeConfig::new("stock"));
    let b = rig.node(different).await;
    let observe = async {
        eventually(90, || reasons(&a).contains("settings of standby b differ")).await;
        let node = a.status().node.expect("it is a node");
        assert_eq!((node.role, node.store.as_str(), node.standbys.len()), (NodeRole::Owner, "first", 1));
        assert!(node.journal_slots > 0 && node.last_takeover.len() == 5, "{node:?}");
        assert_eq!(b.status().owner, node.owner);
        assert_eq!(b.health().state, HealthState::Degraded);
        let listed = rig.builder(config("c")).list_nodes().await.expect("the store is readable");
        assert!(listed.owner == node.owner && listed.standbys[0].settings_differ, "{listed:?}");

        let metrics = a.metrics().render();
        for line in [
            "tidewire_node_role{site_id=\"eu\",role=\"owner\"} 1",
            "tidewire_store_requests_total{",
            "tidewire_committed",
        ] {
            assert!(metrics.contains(line), "{line}: {metrics}");
        }
        assert_eq!(metrics.matches("# EOF").count(), 1);
        assert!(b.metrics().render().contains("role=\"standby\"} 1"));

        let mut reloaded = config("b");
        assert_eq!(b.reload(reloaded.clone()).expect("valid"), [""; 0]);
        eventually(90, || a.status().health.state == HealthState::Ok).await;
        reloaded.site.as_mut().expect("it is set").lease = "9s".parse().expect("a duration");
        assert_eq!(b.reload(reloaded).expect("valid"), ["site.lease"]);
    };
    tokio::select! { biased;
        acquired = b.acquire() => panic!("the owner is alive: {acquired:?}"),
        () = observe => {}
    }
}

#[tokio::test(start_paused = true)]
async fn a_failing_checkpoint_shows_in_health_until_one_succeeds() {
    let rig = Rig::new().await;
    let cluster = rig.open(config("a")).await;
    put(&cluster, "k").await;
    for _ in 0..200 {
        rig.faults.fail_next(RequestKind::Put, "checkpoints/", Fault::Before);
    }
    within(300, cluster.checkpoint()).await.expect_err("its list cannot be stored");
    assert!(reasons(&cluster).contains("checkpoints have been failing"), "{}", reasons(&cluster));
    rig.faults.heal();
    within(300, cluster.checkpoint()).await.expect("a checkpoint");
    assert_eq!(reasons(&cluster), "");
}

#[tokio::test(start_paused = true)]
async fn a_site_moves_to_another_store_while_it_is_written() {
    let rig = Rig::new().await;
    let a = rig.open(config("a")).await;
    put(&a, "before").await;
    assert_eq!(a.move_store("third", None).await.expect_err("unknown").kind(), ErrorKind::Invalid);
    a.reclaim_store("first").await.expect_err("it is in use");
    let write = async {
        for number in 0..30 {
            put(&a, &format!("k{number}")).await;
            sleep(Duration::from_millis(100)).await;
        }
    };
    let (moved, ()) = within(60, async { tokio::join!(a.move_store("second", None), write) }).await;
    moved.expect("it moves");
    a.move_store("second", None).await.expect("it is already there");
    assert_eq!(a.status().node.expect("a node").location, "mem://second");
    assert!(a.reclaim_store("first").await.expect("it is reclaimed") > 0);
    assert_eq!(rig.first.names(), ["eu/descriptor"]);
    a.abort().await;

    // This node's file still names the first store.
    let b = rig.open(config("b")).await;
    assert!(has(&b, "before") && (0..30).all(|number| has(&b, &format!("k{number}"))));
}

#[tokio::test(start_paused = true)]
async fn an_ordinary_site_goes_into_a_store_and_out_again() {
    let (rig, disk, meta) = (Rig::empty(), Arc::new(MemDisk::new()), Arc::new(MemMeta::new()));
    let server =
        rig.builder(ordinary("eu")).disk(disk.clone()).meta(meta.clone()).open().await.expect("it opens");
    put(&server, "before").await;
    server.create_tree(TreeConfig::new("kept")).await.expect("created");
    server.snapshot("orders").await.expect("a snapshot");
    let init = |options| rig.builder(config("a")).disk(disk.clone()).meta(meta.clone()).init_site(options);
    assert_eq!(init(InitOptions::default()).await.expect_err("it is running").kind(), ErrorKind::Conflict);
    init(InitOptions { prepare: true, ..InitOptions::default() }).await.expect("prepared");
    put(&server, "after").await;
    server.shutdown().await.expect("a clean stop");
    drop(server);
    assert_eq!(init(InitOptions::default()).await.expect("created").trees, ["kept", "orders"]);
    assert_eq!(init(InitOptions::default()).await.expect_err("it exists").kind(), ErrorKind::Conflict);

    let b = rig.open(config("b")).await;
    assert!(has(&b, "before") && has(&b, "after") && b.find_tree("kept").is_some());
    let mut batch = Batch::new();
    batch.increment("counter", 1);
    b.find_tree("orders").expect("it is open").commit(batch).await.expect("committed");
    b.shutdown().await.expect("a handover");

    let (disk, meta) = (Arc::new(MemDisk::new()), Arc::new(MemMeta::new()));
    let exporter = rig.builder(config("c")).disk(disk.clone()).meta(meta.clone());
    exporter.export_site(Path::new("/export")).await.expect("exported");
    assert_eq!(&read_whole(disk.as_ref(), Path::new("/export/VERSION")).expect("readable")[..], b"2\n");
    within(30, rig.builder(config("b")).open()).await.expect_err("the site has left the store");
    let mut exported = ordinary("eu");
    exported.cluster.data_dir = "/export".into();
    let server = rig.builder(exported).disk(disk).meta(meta).open().await.expect("it opens");
    assert!(has(&server, "before") && has(&server, "counter") && server.find_tree("kept").is_some());
    put(&server, "last").await;
}

#[tokio::test(start_paused = true)]
async fn a_copied_store_is_refused_until_it_is_adopted_as_a_restore() {
    let rig = Rig::new().await;
    let a = rig.open(config("a")).await;
    put(&a, "k").await;
    a.shutdown().await.expect("a handover");
    rig.second.restore(&rig.first);
    let mut copy = config("b");
    copy.site.as_mut().expect("it is set").store = "second".to_owned();
    let refused = within(30, rig.builder(copy.clone()).open()).await.expect_err("it is a copy");
    assert!(refused.to_string().contains("--from-copy"), "{refused}");
    let options = InitOptions { from_copy: true, ..InitOptions::default() };
    rig.builder(copy.clone()).init_site(options).await.expect("adopted");
    copy.peers.push(crate::Peer::new("us", "http://127.0.0.1:2"));
    let b = rig.open(copy).await;
    assert!(has(&b, "k") && b.0.links.boot != a.0.links.boot);
    assert!(reasons(&b).contains("restored"), "{}", reasons(&b));
    b.seal_peer("us").await.expect("sealed");
    eventually(60, || b.0.recovery_status.catching_up().is_none()).await;
    put(&b, "later").await;
}
