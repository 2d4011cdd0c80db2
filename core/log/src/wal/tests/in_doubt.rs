//! Tests of writes that the disk received but did not confirm. Their outcome is reported as unknown unless the end of
//! the log is certain.

use std::time::Duration;

use super::rig::Rig;
use crate::error::{Error, ErrorDetail, StorageErrorKind};
use crate::limits::Limits;
use crate::wal::{WalCall, WalFault};

const IO: WalFault = WalFault::Fail(StorageErrorKind::Io);

fn is_in_doubt(error: &Error) -> bool {
    let unknown = error.detail() == Some(ErrorDetail::OutcomeUnknown);
    assert_eq!(unknown, error.to_string().contains("may have happened"), "{error}");
    unknown
}

/// Writes `first`, and `second` while that is with the disk.
async fn one_after_the_other(rig: &Rig) -> (Error, Error) {
    let (first, second) = tokio::join!(rig.put("first"), async {
        tokio::time::sleep(Duration::from_millis(10)).await;
        rig.put("second").await
    });
    (first.expect_err("failed"), second.expect_err("failed with it"))
}

#[tokio::test(start_paused = true)]
async fn after_a_failed_repair_what_the_disk_was_given_may_have_happened_and_what_waited_did_not() {
    for repair in [IO, WalFault::Hang] {
        let rig = Rig::single(Limits::default()).await;
        rig.faults.latency(Duration::from_millis(30), Duration::from_millis(30));
        rig.faults.order(WalCall::Append, 1, IO);
        rig.faults.order(WalCall::Reconcile, 1, repair);
        let (first, second) = one_after_the_other(&rig).await;
        assert!(is_in_doubt(&first) && !is_in_doubt(&second), "{first}, {second}");
        assert_eq!((first.name(), first.http_status(), first.exit_code()), ("outcome_unknown", 504, 3));
        assert_eq!((second.name(), second.http_status(), second.exit_code()), ("unavailable", 503, 3));
        assert!(!is_in_doubt(&rig.put("third").await.expect_err("still failed")), "nobody was given it");
        rig.tasks.abort();
    }
}

#[tokio::test(start_paused = true)]
async fn after_a_repair_that_worked_none_of_them_has_happened() {
    let rig = Rig::single(Limits::default()).await;
    rig.faults.latency(Duration::from_millis(30), Duration::from_millis(30));
    rig.faults.order(WalCall::Append, 1, IO);
    let (first, second) = one_after_the_other(&rig).await;
    assert!(!is_in_doubt(&first) && !is_in_doubt(&second), "{first}, {second}");
    rig.tasks.abort();
}

#[tokio::test(start_paused = true)]
async fn all_groups_in_flight_behind_the_failed_one_may_have_happened() {
    let rig = Rig::new(Limits::default(), 4, Duration::from_millis(1), 1).await;
    rig.faults.latency(Duration::from_millis(30), Duration::from_millis(30));
    rig.faults.order(WalCall::Append, 1, IO);
    rig.faults.order(WalCall::Reconcile, 1, IO);
    let (first, second) = one_after_the_other(&rig).await;
    assert!(is_in_doubt(&first) && is_in_doubt(&second), "{first}, {second}");
    rig.tasks.abort();
}

#[tokio::test(start_paused = true)]
async fn a_stop_that_gives_up_leaves_in_doubt_what_is_with_the_disk_and_nothing_else() {
    let rig = Rig::single(Limits::default()).await;
    rig.faults.always(WalCall::Append, WalFault::Hang);
    let (failed, ()) = tokio::join!(one_after_the_other(&rig), async {
        tokio::time::sleep(Duration::from_millis(50)).await;
        rig.writer.drain(Duration::from_secs(1)).await;
    });
    let (first, second) = failed;
    assert!(is_in_doubt(&first) && !is_in_doubt(&second), "{first}, {second}");
    assert!(first.is_shutting_down() && second.is_shutting_down(), "{first}, {second}");
    rig.storage.release();
    tokio::time::sleep(Duration::from_secs(1)).await;
    assert_eq!(rig.readable_keys(), ["first"], "it has happened after all");
    rig.tasks.abort();
}

#[tokio::test(start_paused = true)]
async fn after_a_panic_of_the_committer_what_the_disk_was_given_may_have_happened() {
    let rig = Rig::single(Limits::default()).await;
    rig.faults.order(WalCall::Append, 1, WalFault::Panic);
    assert!(is_in_doubt(&rig.put("first").await.expect_err("failed")));
    assert!(!is_in_doubt(&rig.put("second").await.expect_err("the log is broken")));
    rig.tasks.abort();
}
