//! Each fault of a `FaultyStore` has its documented effect.

use std::sync::Arc;
use std::time::Duration;

use futures::FutureExt;
use tokio::time::{sleep, timeout};

use crate::store::*;

const SECOND: Duration = Duration::from_secs(1);

fn stores(seed: u64) -> (MemStore, FaultyStore, StoreFaults) {
    let shared = MemStore::new();
    let store = FaultyStore::new(Arc::new(shared.clone()), seed);
    let faults = store.faults();
    (shared, store, faults)
}

#[tokio::test(start_paused = true)]
async fn a_failed_write_takes_effect_never_at_once_or_late() {
    let (shared, store, faults) = stores(1);
    for (name, fault) in [("before", Fault::Before), ("after", Fault::After), ("late", Fault::Late(SECOND))] {
        faults.fail_next(RequestKind::Put, name, fault);
        store.put(name, "x".into()).await.unwrap_err();
    }
    faults.fail_nth(1, Fault::Hang);
    assert_eq!(shared.names(), ["after"]);
    timeout(60 * SECOND, store.put("hung", "x".into())).await.unwrap_err();
    assert_eq!(shared.names(), ["after", "late"]);
    assert_eq!(faults.counts(), RequestCounts { put: 4, ..RequestCounts::default() });
}

#[tokio::test(start_paused = true)]
async fn a_held_write_arrives_after_its_sender_is_gone() {
    let (shared, store, faults) = stores(1);
    faults.set_held(true);
    assert!(store.put("a", "x".into()).now_or_never().is_none());
    drop(store);
    sleep(SECOND).await;
    assert_eq!((shared.names().len(), faults.held()), (0, 1));
    faults.release();
    sleep(SECOND).await;
    assert_eq!(shared.names(), ["a"]);
}

#[tokio::test]
async fn a_full_store_still_reads_and_deletes() {
    let (shared, store, faults) = stores(1);
    shared.insert("a", "x");
    faults.set_full(true);
    assert_eq!(store.put("b", "x".into()).await.unwrap_err().kind(), StoreErrorKind::Full);
    assert!(store.get("a").await.unwrap().is_some());
    store.delete("a").await.unwrap();
    faults.heal();
    store.put("b", "x".into()).await.unwrap();
}

#[tokio::test]
async fn a_lagging_listing_is_wrong_at_first_and_then_catches_up() {
    let (shared, store, faults) = stores(1);
    faults.set_listing(Listing::Lagging);
    for number in 0..40 {
        shared.insert(&format!("kept/{number}"), "x");
        store.delete(&format!("deleted/{number}")).await.unwrap();
    }
    assert!(store.list("kept/", "").await.unwrap().len() < 40);
    assert!(!store.list("deleted/", "").await.unwrap().is_empty());
    for _ in 0..30 {
        store.list("", "").await.unwrap();
    }
    assert_eq!(store.list("", "").await.unwrap(), shared.names());
}

#[tokio::test(start_paused = true)]
async fn the_same_seed_gives_the_same_faults() {
    let mut runs = Vec::new();
    for seed in [7, 7, 8] {
        let (_, store, faults) = stores(seed);
        faults.set_delay(Duration::ZERO, SECOND);
        faults.set_rates(FaultRates {
            fail_before: 0.2,
            late: 0.2,
            late_by: SECOND,
            ..FaultRates::default()
        });
        let (start, mut results) = (tokio::time::Instant::now(), Vec::new());
        for _ in 0..30 {
            results.push((store.put("a", "x".into()).await.is_ok(), start.elapsed()));
        }
        runs.push(results);
    }
    assert_eq!(runs[0], runs[1]);
    assert_ne!(runs[0], runs[2]);
}

#[tokio::test]
async fn a_failed_request_does_not_hide_that_conditions_are_ignored() {
    let (_, store, faults) = stores(1);
    faults.set_ignore_conditions(true);
    faults.fail_next(RequestKind::Put, "", Fault::Before);
    let report =
        check(&store, CheckDepth::Short, &tidewire_core::random::Random::from_seed(1)).await.unwrap();
    assert!(!report.passed() && report.steps.iter().all(|step| step.failure.is_some()), "{report}");
}
