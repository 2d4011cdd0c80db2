//! `site init`, `site init --prepare` and `site export`.

use tidewire_core::clock::CeilingStore;
use tidewire_core::disk::{Disk, write_atomically};
use tidewire_core::error::ErrorKind;
use tidewire_core::id::{ClusterId, Hlc};
use tidewire_core::meta::{MetaChange, MetaStore, StoredCeiling};

use super::rig::{Machine, TestSite, assert_fails, assert_has, path, write};
use crate::node::prepare;
use crate::store::{Fault, RequestKind};

/// Returns a stopped server without `[site]` that has the keys `0..20`.
async fn stopped_server(site: &TestSite) -> Machine {
    let machine = site.machine("a");
    let tree = machine.open_ordinary().await;
    write(&tree, machine.meta.as_ref(), 0..15).await;
    tree.snapshot().await.unwrap();
    write(&tree, machine.meta.as_ref(), 15..20).await;
    site.restart(machine)
}

#[tokio::test(start_paused = true)]
async fn an_init_cut_at_any_request_leaves_one_site_and_can_be_repeated() {
    let original = TestSite::without_cluster();
    let server = stopped_server(&original).await;
    for point in 0.. {
        let site = original.fork();
        let mut machine = site.machine_on("a", server.disk.copy(), server.meta.clone());
        let result = machine.cutoff.run(point, machine.init()).await;
        if result.is_none() {
            machine = site.restart(machine);
            assert!(site.descriptor("main").is_none() || machine.read("VERSION").unwrap() == "3\n");
            machine.init().await.unwrap();
        }
        site.fork().assert_has(0..20).await;
        machine.serve().await.assert_has(0..20).await;
        if let Some(result) = result {
            assert!(point > 20, "only {point} points");
            return assert_eq!(result.unwrap().trees, ["orders"]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn init_carries_the_clock_and_the_intents_and_the_directory_becomes_a_warm_node() {
    let site = TestSite::without_cluster();
    let machine = stopped_server(&site).await;
    let clock = StoredCeiling::new(machine.meta.clone());
    clock.store_accepted(Hlc::new(77)).await.unwrap();
    for name in ["INTENTS", "meta.redb"] {
        write_atomically(&machine.disk, &path(name), b"contents").unwrap();
    }
    machine.init().await.unwrap();
    let descriptor = site.descriptor("main").unwrap();
    assert_eq!((descriptor.ceiling, descriptor.accepted), (clock.load().await.unwrap().get(), 77));
    assert!(descriptor.ceiling > 0);
    assert_fails(machine.init().await, ErrorKind::Conflict, "already holds a site");

    let before = machine.faults["main"].counts().get;
    let ownership = machine.acquire().await.unwrap();
    assert!(machine.faults["main"].counts().get - before <= 5, "{:?}", machine.faults["main"].counts());
    assert!(ownership.meta().list("clock/").await.unwrap().is_empty() && machine.read("meta.redb").is_none());
    // The last segment continues where its groups ended, although its file was longer.
    let serving = machine.open(ownership).await;
    serving.write(20..25).await;
    serving.ownership.release(None).await.unwrap();
    let other = site.machine("b");
    other.serve().await.assert_has(0..25).await;
    assert_eq!(other.read("INTENTS").unwrap(), "contents");
}

#[tokio::test(start_paused = true)]
async fn init_refuses_metadata_that_does_not_fit() {
    let cases = [
        (MetaChange::put("cluster/id", "us"), "belongs to site us"),
        (MetaChange::delete("cluster/id"), "lost its metadata"),
        (MetaChange::put("log/events", "custom"), "custom provider"),
    ];
    for (change, reason) in cases {
        let site = TestSite::without_cluster();
        let machine = stopped_server(&site).await;
        machine.meta.commit(vec![change]).await.unwrap();
        assert_fails(machine.init().await, ErrorKind::Refused, reason);
        assert!(site.stores["main"].names().is_empty() && machine.read("VERSION").unwrap() == "1\n");
    }
}

#[tokio::test(start_paused = true)]
async fn the_loser_of_two_inits_gets_its_directory_back() {
    let site = TestSite::without_cluster();
    let (slow, quick) = (stopped_server(&site).await, site.machine("b"));
    slow.faults["main"].fail_next(
        RequestKind::Swap,
        "descriptor",
        Fault::Slow(std::time::Duration::from_millis(500)),
    );
    let (lost, won) = tokio::join!(slow.init(), async {
        tokio::time::sleep(std::time::Duration::from_millis(100)).await;
        quick.init().await
    });
    won.unwrap();
    assert_fails(lost, ErrorKind::Conflict, "already holds a site");
    assert_eq!((slow.read("VERSION").unwrap().as_str(), slow.read("NODE")), ("1\n", None));
    assert_has(&slow.open_ordinary().await, slow.meta.as_ref(), 0..20).await;
}

#[tokio::test(start_paused = true)]
async fn after_prepare_init_uploads_only_the_rest() {
    let site = TestSite::without_cluster();
    let machine = site.machine("a");
    assert_fails(prepare(&machine.config).await, ErrorKind::Refused, "check the path");
    let tree = machine.open_ordinary().await;
    let _running = machine.disk.lock(&path("LOCK")).unwrap();
    write(&tree, machine.meta.as_ref(), 0..100).await;
    tree.snapshot().await.unwrap();
    let before = machine.files();
    let prepared = prepare(&machine.config).await.unwrap();
    assert!(machine.files() == before && site.descriptor("main").is_none());
    assert_eq!(prepare(&machine.config).await.unwrap().transferred_bytes, 0);
    write(&tree, machine.meta.as_ref(), 100..105).await;

    let machine = site.machine_on("a", machine.disk.copy(), machine.meta.clone());
    let summary = machine.init().await.unwrap();
    assert_eq!(summary.transferred_bytes, summary.total_bytes - prepared.total_bytes);
    assert!(summary.transferred_bytes < summary.total_bytes / 3, "{summary:?}");
    site.assert_has(0..105).await;
}

#[tokio::test(start_paused = true)]
async fn an_export_cut_at_any_request_leaves_one_site_and_can_be_repeated() {
    let original = TestSite::new().await;
    original.crashed_with_data().await;
    let ceiling = original.descriptor("main").unwrap().ceiling;
    for point in 0.. {
        let site = original.fork();
        let mut machine = site.machine("b");
        let result = machine.cutoff.run(point, machine.export()).await;
        machine = site.restart(machine);
        if result.is_none() {
            assert_ne!(machine.read("VERSION").as_deref(), Some("1\n"));
            machine.export().await.unwrap();
        }
        assert_fails(site.machine("c").acquire().await, ErrorKind::Refused, "was exported");
        assert_eq!(
            machine.disk.list(&path("")).unwrap().iter().filter(|name| *name != "LOCK").collect::<Vec<_>>(),
            ["VERSION", "trees"]
        );
        assert_eq!(machine.read("VERSION").unwrap(), "1\n");
        assert_eq!(StoredCeiling::new(machine.meta.clone()).load().await.unwrap().get(), ceiling);
        assert_has(&machine.open_ordinary().await, machine.meta.as_ref(), 0..20).await;
        if let Some(result) = result {
            return assert_eq!(result.unwrap().trees, ["orders"]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn export_refuses_a_running_site_and_reuses_the_directory_of_a_stopped_node() {
    let site = TestSite::new().await;
    let machine = site.machine("a");
    let serving = machine.serve().await;
    serving.write(0..20).await;
    serving.ownership.meta().commit(vec![MetaChange::put("features/orders", "merge")]).await.unwrap();
    assert_fails(site.machine("b").export().await, ErrorKind::Conflict, "node a is serving");
    serving.ownership.release(None).await.unwrap();

    let machine = site.restart(machine);
    let summary = machine.export().await.unwrap();
    assert!(summary.transferred_bytes < 1000 && summary.total_bytes > 10_000, "{summary:?}");
    assert_eq!(machine.read("VERSION").unwrap(), "2\n");
    assert_has(&machine.open_ordinary().await, machine.meta.as_ref(), 0..20).await;
}

#[tokio::test(start_paused = true)]
async fn a_node_reads_the_descriptors_of_other_clusters_in_any_store() {
    let site = TestSite::new().await;
    let mut other = site.clone();
    (other.cluster, other.journal_store) = ("events", "next");
    other.machine("init").init().await.unwrap();
    let (machine, other_machine) = (site.machine("a"), other.machine("e"));
    let ownership = other_machine.acquire().await.unwrap();
    ownership.owner().set_trees(vec!["clicks".to_owned()]);
    super::rig::sleep_seconds(2).await;

    let summary = machine.node.read_cluster(&ClusterId::new("events").unwrap()).await.unwrap();
    assert_eq!((summary.owner.unwrap().url.as_str(), summary.store.as_str()), ("http://e.test", "next"));
    assert_eq!(summary.trees, ["clicks"]);
    let missing = machine.node.read_cluster(&ClusterId::new("typo").unwrap()).await;
    assert_fails(missing, ErrorKind::NotFound, "mem://main/typo");
}

#[tokio::test(start_paused = true)]
async fn an_exported_site_can_be_reclaimed_without_harming_a_later_site() {
    let mut site = TestSite::without_cluster();
    site.files_store = Some("files");
    let machine = site.machine("x");
    assert_fails(machine.export().await, ErrorKind::NotFound, "there is no site");
    assert!(!machine.disk.exists(&path("")).unwrap());
    site.machine("init").init().await.unwrap();
    site.crashed_with_data().await;
    machine.export().await.unwrap();
    assert_fails(site.machine("c").init().await, ErrorKind::Conflict, "was exported");

    assert_fails(machine.node.reclaim("next").await, ErrorKind::Refused, "has not moved away");
    for store in ["main", "files"] {
        assert!(machine.node.reclaim(store).await.unwrap() > 0);
    }
    assert_eq!(site.stores["main"].names(), ["eu/descriptor"]);
    assert_eq!(site.stores["files"].names(), [""; 0]);

    site.journal_store = "next";
    site.machine("init").init().await.unwrap();
    site.crashed_with_data().await;
    assert_eq!(machine.node.reclaim("files").await.unwrap(), 0);
    site.assert_has(0..20).await;
}

#[tokio::test(start_paused = true)]
async fn init_says_where_a_site_has_moved() {
    let site = TestSite::new().await;
    site.machine("a").serve().await.ownership.move_to("next", None).await.unwrap();
    assert_fails(site.machine("b").init().await, ErrorKind::Conflict, "has moved to mem://next");
}
