//! The stores and wrappers of this crate keep the contract.

use std::sync::Arc;
use std::time::Duration;

use tidewire_core::disk::{Disk, MemDisk, RealDisk};
use tidewire_core::metrics::Metrics;
use tidewire_core::random::Random;
use tidewire_core::tasks::{Tasks, Threads};

use crate::store::*;

#[tokio::test(start_paused = true)]
async fn the_memory_store_conforms_also_with_delays() {
    store_conformance(&MemStore::new()).await;
    let store = FaultyStore::new(Arc::new(MemStore::new()), 1);
    store.faults().set_delay(Duration::from_millis(1), Duration::from_millis(50));
    store_conformance(&store).await;
}

#[tokio::test]
async fn a_prefixed_store_conforms_and_sees_only_its_folder() {
    let shared = MemStore::new();
    shared.insert("eu-2/other", "x");
    let store = PrefixedStore::new(Arc::new(shared.clone()), "/eu/");
    store_conformance(&store).await;
    store.put("a/b", "x".into()).await.unwrap();
    assert_eq!(shared.names(), ["eu-2/other", "eu/a/b"]);
    assert_eq!(store.location(), "mem://store/eu");
}

#[tokio::test]
async fn the_directory_store_conforms_on_both_disks() {
    let dir = tempfile::tempdir().unwrap();
    let root = dir.path().join("store");
    store_conformance(&DirStore::new(Arc::new(RealDisk), Tasks::new(Threads::Spawn), root)).await;
    store_conformance(&DirStore::new(Arc::new(MemDisk::new()), Tasks::new(Threads::Inline), "/store")).await;
}

#[tokio::test(start_paused = true)]
async fn a_swap_in_a_directory_names_the_lock_that_it_cannot_get() {
    let (disk, root) = (Arc::new(MemDisk::new()), std::path::Path::new("/store"));
    disk.create_dir_all(root).unwrap();
    let _lock = disk.lock(&root.join("~lock")).unwrap();
    let store = DirStore::new(disk.clone(), Tasks::new(Threads::Inline), root);
    let error = store.swap("a", None, "x".into()).await.unwrap_err();
    assert!(error.to_string().contains("~lock locked"), "{error}");
    assert_eq!(disk.list(root).unwrap(), ["~lock"]);
}

#[tokio::test]
async fn a_metered_store_counts_requests_failures_and_bytes() {
    let (metrics, faulty) = (Metrics::default(), FaultyStore::new(Arc::new(MemStore::new()), 1));
    let named = NamedStore { name: "main".into(), store: Arc::new(faulty.clone()) };
    let store = StoreMetrics::new(&metrics).wrap(&named).store;
    store.put("a", "four".into()).await.unwrap();
    store.get("a").await.unwrap();
    faulty.faults().set_away(true);
    store.get("a").await.unwrap_err();
    let text = metrics.render();
    for line in [
        r#"tidewire_store_requests_total{store="main",kind="get"} 2"#,
        r#"tidewire_store_requests_total{store="main",kind="list"} 0"#,
        r#"tidewire_store_failures_total{store="main",kind="get"} 1"#,
        r#"tidewire_store_bytes_total{store="main",direction="read"} 4"#,
        r#"tidewire_store_request_seconds_count{store="main",kind="put"} 1"#,
    ] {
        assert!(text.contains(line), "{line} is missing from {text}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_check_that_fails_at_any_request_leaves_nothing_behind() {
    for request in 1.. {
        let shared = MemStore::new();
        let store = FaultyStore::new(Arc::new(shared.clone()), request);
        store.faults().fail_nth(request, Fault::After);
        let result = check(&store, CheckDepth::Short, &Random::from_seed(request)).await;
        assert!(result.is_err() || result.unwrap().passed(), "a lost response is no broken guarantee");
        assert_eq!(shared.names(), [""; 0]);
        if store.faults().counts().total() < request {
            assert!(request < 25, "the short check sent {request} requests");
            break;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_check_waits_between_writes_only_on_google_cloud_storage() {
    for (location, seconds) in [("s3://bucket", 0), ("gs://bucket", 3)] {
        let start = tokio::time::Instant::now();
        check(&MemStore::at(location), CheckDepth::Short, &Random::from_seed(1)).await.unwrap();
        assert_eq!(start.elapsed().as_secs(), seconds);
    }
}
