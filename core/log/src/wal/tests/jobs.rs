//! Tests of rounds with jobs: fairness towards other writes, and what may happen while a job is decided.

use std::pin::pin;
use std::sync::{Arc, mpsc};
use std::task::{Context, Wake, Waker};
use std::time::Duration;

use futures::FutureExt;
use futures::future::join_all;
use parking_lot::Mutex;

use super::rig::{PARTITIONS, Rig, Work};
use super::threaded::{LINGER, Threaded};
use crate::causal::VersionVector;
use crate::error::{Error, ErrorKind};
use crate::id::{Hlc, Offset, PartitionId};
use crate::limits::Limits;
use crate::record::Mutation;
use crate::wal::{Job, JobProgress, OpenRound, WalCall, WalFault};

const LATENCY: Duration = Duration::from_millis(10);

/// Returns a log whose groups have room for four records.
async fn small_groups() -> Rig {
    let rig = Rig::new(Limits { pending_records: 4, ..Limits::default() }, 1, Duration::ZERO, 1).await;
    rig.faults.latency(LATENCY, LATENCY);
    rig
}

/// Returns a job that writes this many records, and calls `meanwhile` with their HLC before its round ends.
fn writing_job(records: usize, meanwhile: impl Fn(Hlc) + Send + 'static) -> Job {
    let work: Work = Box::new(move |round: &mut OpenRound<'_>| {
        if !round.fits(0, records) {
            return JobProgress::Deferred;
        }
        let hlc = round.tick().expect("the clock has room");
        let mutations = (0..records).map(|at| Mutation::set(format!("job{at}"), "v")).collect();
        round.write(hlc, &mut std::iter::empty(), None, mutations);
        meanwhile(hlc);
        JobProgress::Returned
    });
    Job {
        work: Box::new(work),
        keys: Vec::new(),
        reads_any_key: false,
        held: 0,
        may_lead: false,
        may_wait: false,
    }
}

async fn run_job(rig: &Rig, records: usize, meanwhile: impl Fn(Hlc) + Send + 'static) -> Result<(), Error> {
    rig.writer.submit(writing_job(records, meanwhile)).await.finish().await.1
}

fn position_of(rig: &Rig, key: &str) -> usize {
    rig.readable_keys().iter().position(|found| found == key).expect("the key was written")
}

#[tokio::test(start_paused = true)]
async fn a_backlog_of_jobs_does_not_starve_other_writes() {
    let rig = small_groups().await;
    let put = async {
        tokio::time::sleep(LATENCY / 2).await;
        rig.put("plain").await
    };
    let (jobs, put) = tokio::join!(join_all((0..20).map(|_| run_job(&rig, 3, |_| {}))), put);
    assert!(put.is_ok() && jobs.iter().all(Result::is_ok));
    assert!(position_of(&rig, "plain") <= 6, "{:?}", rig.readable_keys());
    rig.tasks.abort();
}

#[tokio::test(start_paused = true)]
async fn other_writes_do_not_starve_a_job_that_needs_a_whole_group() {
    let rig = &small_groups().await;
    // The writers alternate, so that one of them is always in the pending group.
    let write_after = |delay: Duration| async move {
        tokio::time::sleep(delay).await;
        for _ in 0..20 {
            rig.put("plain").await.expect("written");
        }
    };
    let job = async {
        tokio::time::sleep(LATENCY * 5 / 2).await;
        run_job(rig, 4, |_| {}).await.expect("written");
    };
    tokio::join!(write_after(Duration::ZERO), write_after(LATENCY / 2), job);
    assert!(position_of(rig, "job0") <= 6, "{:?}", rig.readable_keys());
    rig.tasks.abort();
}

#[tokio::test(start_paused = true)]
async fn the_log_promises_nothing_about_a_round_that_is_being_decided() {
    let rig = small_groups().await;
    let before = rig.put("plain").await.expect("written");
    let (writer, answers) = (rig.writer.clone(), Arc::new(Mutex::new(None)));
    let noted = answers.clone();
    let ask = move |hlc: Hlc| {
        let resolved = writer.resolved().now_or_never().and_then(Result::ok);
        let promise = writer.local_promise().now_or_never();
        *noted.lock() = Some((resolved, promise, writer.has_applied(hlc), writer.has_applied(before)));
    };
    run_job(&rig, 1, ask).await.expect("written");
    assert_eq!(*answers.lock(), Some((Some(None), Some(None), false, true)));
    assert!(rig.writer.local_promise().await.is_some());
    rig.tasks.abort();
}

#[tokio::test(start_paused = true)]
async fn a_round_writes_nothing_if_the_offsets_are_raised_while_it_is_decided() {
    let rig = small_groups().await;
    let (writer, offsets) = (rig.writer.clone(), [(PartitionId::of(b"job0", PARTITIONS), Offset::new(40))]);
    let raise = move |_: Hlc| writer.step_above(&offsets, &VersionVector::default());
    let error = run_job(&rig, 1, raise.clone()).await.expect_err("its HLC may be too low");
    assert_eq!((error.kind(), rig.readable_keys().len()), (ErrorKind::Unavailable, 0));
    run_job(&rig, 1, raise).await.expect("the offsets are already that high");
    assert_eq!(rig.readable_keys(), ["job0"]);
    rig.tasks.abort();
}

/// Queues a job that writes one record, and that may wait for others.
async fn submit_patient_job(log: &Threaded) {
    drop(log.writer.submit(Job { may_wait: true, ..writing_job(1, |_| {}) }).await);
}

/// Returns a log that has taken a minute to sync one job, while two more have arrived.
async fn after_a_slow_sync() -> Threaded {
    let limits = Limits { linger: LINGER, commit_deadline: Duration::from_secs(600), ..Limits::default() };
    let log = Threaded::with(limits).await;
    log.faults.order(WalCall::Append, 1, WalFault::Hang);
    submit_patient_job(&log).await;
    assert!(log.until(Duration::from_secs(10), |log| log.faults.hanging() == 1).await);
    submit_patient_job(&log).await;
    submit_patient_job(&log).await;
    tokio::time::advance(Duration::from_secs(60)).await;
    log.storage.release();
    log.comes_to(&[1]).await;
    // An ordinary wait for more writers would end here.
    log.stays_at(&[1]).await;
    tokio::time::advance(LINGER * 2).await;
    log.stays_at(&[1]).await;
    log
}

#[tokio::test(start_paused = true)]
async fn on_a_slow_disk_jobs_wait_until_all_of_them_can_share_a_sync() {
    let log = after_a_slow_sync().await;
    submit_patient_job(&log).await;
    log.comes_to(&[1, 3]).await;
    log.ends().await;
}

#[tokio::test(start_paused = true)]
async fn a_put_ends_the_wait_for_more_jobs() {
    let log = after_a_slow_sync().await;
    log.put("plain", 1);
    log.comes_to(&[1, 3]).await;
    log.ends().await;
}

/// A list of events. As a waker, it adds its name.
#[derive(Clone, Default)]
struct Events(Arc<Mutex<Vec<&'static str>>>, &'static str);

impl Wake for Events {
    fn wake(self: Arc<Self>) {
        self.0.lock().push(self.1);
    }
}

impl Events {
    fn waker(&self, name: &'static str) -> Waker {
        Arc::new(Self(self.0.clone(), name)).into()
    }

    /// Returns a job that writes nothing. It notes its name, and then keeps its round open for `meanwhile`.
    fn reading_job(&self, name: &'static str, meanwhile: impl Fn() + Send + 'static) -> Job {
        let waker = self.waker(name);
        let work: Work = Box::new(move |_: &mut OpenRound<'_>| {
            waker.wake_by_ref();
            meanwhile();
            JobProgress::Returned
        });
        Job { work: Box::new(work), ..writing_job(0, |_| {}) }
    }

    async fn reach(&self, log: &Threaded, count: usize) {
        assert!(log.until(Duration::from_secs(10), |_| self.0.lock().len() >= count).await);
    }
}

#[tokio::test(start_paused = true)]
async fn a_put_gets_its_turn_between_rounds_that_write_nothing() {
    let (log, events, (release, held)) =
        (Threaded::new().await, Events::default(), mpsc::sync_channel::<()>(0));
    let first = log.writer.submit(events.reading_job("first round", move || _ = held.recv())).await;
    events.reach(&log, 1).await;
    let (writer, mutations) = (log.writer.clone(), [Mutation::set("plain", "v")]);
    let (mut put, first) = (pin!(writer.append(&mutations)), pin!(first.finish()));
    assert!(put.as_mut().poll(&mut Context::from_waker(&events.waker("put"))).is_pending());
    assert!(first.poll(&mut Context::from_waker(&events.waker("caller"))).is_pending());
    drop(release);
    events.reach(&log, 3).await;

    // The caller is back with its next job before the put has run.
    drop(log.writer.submit(events.reading_job("second round", || {})).await);
    log.stays_at(&[]).await;
    assert_eq!(*events.0.lock(), ["first round", "put", "caller"]);
    put.await.expect("written");
    log.ends().await;
}
