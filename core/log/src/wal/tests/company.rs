//! Tests of a committer's short wait for more writers, and of how writers are woken.

use std::sync::{Arc, OnceLock};
use std::task::Context;
use std::thread::{ThreadId, current};
use std::time::Duration;

use futures::task::{ArcWake, waker};

use super::threaded::{LINGER, Threaded};
use crate::limits::Limits;
use crate::record::Mutation;
use crate::wal::{WalCall, WalFault};

#[tokio::test(start_paused = true)]
async fn a_committer_waits_until_all_have_come_who_write() {
    let log = Threaded::new().await.with_three_writers().await;
    log.comes_to(&[1]).await;
    log.stays_at(&[1]).await;
    log.put("d", 1);
    log.comes_to(&[1, 3]).await;
    log.ends().await;
}

#[tokio::test(start_paused = true)]
async fn a_committer_waits_no_longer_than_a_moment_from_the_first_who_came() {
    let log = Threaded::new().await.with_three_writers().await;
    log.comes_to(&[1]).await;
    log.lingers().await;
    tokio::time::advance(LINGER / 2).await;
    log.stays_at(&[1]).await;
    tokio::time::advance(LINGER / 2).await;
    log.comes_to(&[1, 2]).await;
    // Two were answered and nobody waited: one of them alone is waited for again, and the moment begins with it.
    tokio::time::advance(LINGER * 10).await;
    log.put("d", 1);
    log.lingers().await;
    log.stays_at(&[1, 2]).await;
    tokio::time::advance(LINGER).await;
    log.comes_to(&[1, 2, 1]).await;
    // Now only one writes.
    log.put("e", 1);
    log.comes_to(&[1, 2, 1, 1]).await;
    log.ends().await;
}

#[tokio::test(start_paused = true)]
async fn a_committer_does_not_wait_for_more_writers_than_can_come_in_time() {
    let limits = Limits { linger: Duration::from_micros(1), ..Limits::default() };
    let log = Threaded::with(limits).await.with_three_writers().await;
    // Time stands still: a wait would never end.
    log.comes_to(&[1, 2]).await;
    log.ends().await;
}

#[tokio::test(start_paused = true)]
async fn a_reloaded_linger_applies_to_an_open_log() {
    let limits = Limits { linger: LINGER, ..Limits::default() };
    let log = Threaded::with(limits.clone()).await.with_three_writers().await;
    log.comes_to(&[1]).await;
    log.lingers().await;
    // Time stands still, so only the reload can end the wait.
    limits.reload(&limits.detached(), &Limits { linger: Duration::ZERO, ..Limits::default() });
    log.comes_to(&[1, 2]).await;
    log.ends().await;
}

#[tokio::test(start_paused = true)]
async fn a_committer_waits_for_writers_and_not_for_as_many_records() {
    let log = Threaded::new().await;
    for (at, records) in [50, 1, 7, 2].into_iter().enumerate() {
        let before = log.groups();
        log.put("k", records);
        let expected: Vec<u64> = before.into_iter().chain([records as u64]).collect();
        log.comes_to(&expected).await;
        assert_eq!(log.faults.count(WalCall::Append), at as u64 + 1);
    }
    log.ends().await;
}

#[tokio::test(start_paused = true)]
async fn a_committer_rests_when_nothing_is_pending_however_many_wrote_before() {
    let tick = Duration::from_millis(10);
    let limits = Limits { linger: tick * 100, commit_deadline: tick * 8, ..Limits::default() };
    let log = Threaded::with(limits).await.with_three_writers().await;
    log.comes_to(&[1]).await;
    log.put("d", 1);
    log.comes_to(&[1, 3]).await;
    assert!(
        log.until(Duration::from_secs(10), |log| !log.writer.has_committer()).await,
        "it waits for company"
    );
    // While a committer is at work the watch ticks, every eighth of the deadline.
    let (mut quiet, mut before) = (0, 0);
    for _ in 0..40 {
        tokio::time::advance(tick).await;
        log.until(Duration::from_millis(3), |_| false).await;
        let ticks = log.watched();
        quiet = if ticks == before { quiet + 1 } else { 0 };
        before = ticks;
    }
    log.ends().await;
    assert!(quiet > 20, "it waited for company with nothing to commit");
}

/// Notes the thread that wakes it first.
#[derive(Default)]
struct WokenBy(OnceLock<ThreadId>);

impl ArcWake for WokenBy {
    fn wake_by_ref(this: &Arc<Self>) {
        this.0.get_or_init(|| current().id());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 1)]
async fn a_committer_wakes_a_few_writers_itself_and_leaves_many_to_the_runtime() {
    for (writers, is_left) in [(3, false), (40, true)] {
        let (log, patience) = (Threaded::new().await, Duration::from_secs(10));
        let (worker, writer) = (Arc::<WokenBy>::default(), Arc::<WokenBy>::default());
        let (in_a_task, waker) = (waker(worker.clone()), waker(writer.clone()));
        log.tasks.spawn("names the worker", async move { in_a_task.wake() });
        // All join one group behind one that hangs.
        log.faults.order(WalCall::Append, 1, WalFault::Hang);
        log.put("first", 1);
        assert!(log.until(patience, |log| log.faults.hanging() == 1).await);
        let batch = [Mutation::set("k", "v")];
        let mut writes: Vec<_> = (0..writers).map(|_| Box::pin(log.writer.append(&batch))).collect();
        assert!(
            writes.iter_mut().all(|write| write.as_mut().poll(&mut Context::from_waker(&waker)).is_pending())
        );
        log.storage.release();
        assert!(log.until(patience, |_| writer.0.get().and(worker.0.get()).is_some()).await);
        assert_eq!((log.groups(), writer.0.get() == worker.0.get()), (vec![1, writers], is_left));
        drop(writes);
        log.ends().await;
    }
}
