//! Stores that reject requests or are slow for a while.

use std::time::Duration;

use tidewire_core::error::ErrorKind;

use super::rig::{TestSite, assert_fails, sleep_seconds};
use crate::store::{Fault, RequestKind};

#[tokio::test(start_paused = true)]
async fn nodes_that_have_worked_outlast_any_denied_request() {
    for kind in [RequestKind::Swap, RequestKind::Get, RequestKind::List] {
        let (site, machine, serving) = TestSite::serving().await;
        machine.faults["main"].set_denied(&[kind]);
        serving.ownership.resign(tidewire_core::error::Error::shutting_down());
        machine.stand_by(60).await;
        let problem = machine.node.view().problem.unwrap();
        assert!(problem.contains("access denied"), "{kind:?}: {problem}");

        machine.faults["main"].heal();
        machine.serve().await.assert_has(0..20).await;

        let starting = site.machine("b");
        starting.faults["main"].set_denied(&[RequestKind::Get]);
        assert_fails(starting.acquire().await, ErrorKind::Refused, "access denied");
    }
}

#[tokio::test(start_paused = true)]
async fn failing_deletes_are_reported_and_repeated_slowly_until_they_succeed() {
    let (site, machine, serving) = TestSite::serving().await;
    machine.faults["main"].set_denied(&[RequestKind::Delete]);
    serving.ownership.checkpoint().await.unwrap();
    sleep_seconds(3_600).await;
    let (since, error) = serving.ownership.audit_status().deletes_failing.unwrap();
    assert!(since.elapsed().as_secs() > 3_500 && error.contains("access denied"), "{error}");
    assert!(machine.faults["main"].counts().delete < 3 * 3_600);

    machine.faults["main"].heal();
    sleep_seconds(40).await;
    assert_eq!(
        (serving.ownership.audit_status().deletes_failing, site.objects("main", "journal")),
        (None, vec![])
    );
}

#[tokio::test(start_paused = true)]
async fn a_large_slot_is_sent_again_only_if_it_takes_very_long() {
    let (_site, machine, serving) = TestSite::serving().await;
    let faults = &machine.faults["main"];
    for (fault, copies) in [(Fault::Slow(Duration::from_secs(2)), 0), (Fault::Hang, 1)] {
        let before = serving.ownership.owner().stats().retries;
        faults.fail_next(RequestKind::Put, "journal/", fault);
        let change = tidewire_core::meta::MetaChange::put(format!("test/large-{copies}"), vec![7; 500_000]);
        serving.ownership.meta().commit(vec![change]).await.unwrap();
        assert_eq!(serving.ownership.owner().stats().retries - before, copies);
    }
}

#[tokio::test(start_paused = true)]
async fn a_backlog_that_outlasts_the_deadline_only_delays_writes() {
    let (_site, machine, serving) = TestSite::serving().await;
    for _ in 0..50 {
        machine.faults["main"].fail_next(RequestKind::Put, "journal/", Fault::Slow(Duration::from_secs(6)));
    }
    let meta = serving.ownership.meta();
    let backlog = (0..5).map(|number| {
        meta.commit(vec![tidewire_core::meta::MetaChange::put(
            format!("test/large-{number}"),
            vec![7; 3 << 20],
        )])
    });
    let write = async {
        sleep_seconds(1).await;
        assert_eq!(
            serving.ownership.owner().stats().slots_in_flight,
            1,
            "large slots would slow each other down"
        );
        let began = tokio::time::Instant::now();
        serving.tree.put("behind", "the backlog").await.unwrap();
        assert!(began.elapsed() > machine.config.limits.commit_deadline());
    };
    let (committed, ()) = tokio::join!(futures::future::try_join_all(backlog), write);
    committed.unwrap();
    assert!(serving.ownership.owner().resignation().is_none());
}
