//! Failures, commands and confirmations of a source on one site.

use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use futures::FutureExt as _;
use tidewire_core::error::ErrorKind;
use tidewire_core::record::Interest;
use tokio::time::sleep;

use super::*;
use crate::SourceSettings;

#[tokio::test(start_paused = true)]
async fn a_failing_source_backs_off_becomes_a_problem_and_recovers() {
    let (mut rig, upstream) = (SourceRig::new().await, MemoryUpstream::new());
    upstream.set_failure(Some(SourceError::retry("connection refused")));
    rig.start_with(upstream.clone(), SourceSettings::default()).await;
    sleep(Duration::from_secs(10)).await;
    let report = rig.report();
    assert_eq!((report.state, report.failures, report.problem), (SourceState::BackingOff, 7, None));
    assert!(report.next_try.is_some());
    sleep(Duration::from_secs(6)).await;
    assert_eq!(rig.report().problem.as_deref(), Some("connection refused"));
    upstream.set_failure(None);
    produce(&upstream, 1);
    assert_each_once(&rig, &upstream).await;
    assert_eq!((rig.report().failures, rig.report().reason, rig.report().problem), (0, None, None));
}

#[tokio::test(start_paused = true)]
async fn a_source_that_never_connects_or_reports_a_problem_is_unhealthy() {
    for problem in [None, Some("the broker is away")] {
        let mut rig = SourceRig::new().await;
        rig.start(Scripted(Arc::new(move |ctx| {
            if problem.is_some() {
                ctx.reporter().set_phase(crate::SourcePhase::Streaming);
                ctx.reporter().set_problem(problem.map(str::to_owned));
            }
            Box::pin(std::future::pending())
        })))
        .await;
        sleep(Duration::from_secs(17)).await;
        assert_eq!(rig.report().problem.as_deref(), problem.or(Some("it has not connected yet")));
    }
}

#[tokio::test(start_paused = true)]
async fn runs_that_connect_and_then_time_out_are_a_problem_but_rare_disconnects_are_not() {
    for (seconds, failing_runs, is_problem) in [(30, 20, true), (240, 2, false), (3_600, 3, false)] {
        let (mut rig, runs) = (SourceRig::new().await, AtomicU64::new(0));
        rig.start(Scripted(Arc::new(move |ctx| {
            ctx.reporter().set_phase(crate::SourcePhase::Streaming);
            if runs.fetch_add(1, Ordering::Relaxed) >= failing_runs {
                return Box::pin(std::future::pending());
            }
            Box::pin(sleep(Duration::from_secs(seconds)).map(|()| Err(SourceError::retry("timed out"))))
        })))
        .await;
        sleep(Duration::from_secs(failing_runs.min(3) * seconds + 5)).await;
        for _ in 0..60 {
            assert_eq!(rig.report().problem.as_deref(), is_problem.then_some("timed out"));
            sleep(Duration::from_secs(7)).await;
        }
        sleep(Duration::from_mins(5)).await;
        assert_eq!(rig.report().problem, None, "an idle run that keeps going ends the problem");
    }
}

const LONG_TIMEOUT: Duration = Duration::from_mins(10);

/// A source whose runs all time out. The fifth one stores a position first.
#[derive(Default)]
struct TimingOut {
    runs: AtomicU64,
}

#[async_trait]
impl Source for TimingOut {
    fn response_timeout(&self) -> Option<Duration> {
        Some(LONG_TIMEOUT)
    }

    async fn run(&self, ctx: &mut SourceContext) -> Result<(), SourceError> {
        ctx.reporter().set_phase(crate::SourcePhase::Streaming);
        if self.runs.fetch_add(1, Ordering::Relaxed) == 4 {
            let mut batch = crate::SourceBatch::new();
            batch.put("key", "value").set_position("1");
            ctx.write(batch).await?;
        }
        sleep(LONG_TIMEOUT).await;
        Err(SourceError::retry("timed out"))
    }
}

#[tokio::test(start_paused = true)]
async fn long_timeouts_in_a_row_are_a_problem_until_a_position_is_stored() {
    let mut rig = SourceRig::new().await;
    rig.start(TimingOut::default()).await;
    sleep(Duration::from_secs(30)).await;
    for minute in 0..75 {
        // The position is stored at minute 40, and it takes three more failures to start another problem.
        let is_problem = matches!(minute, 30..40 | 70..);
        assert_eq!(rig.report().problem.as_deref(), is_problem.then_some("timed out"), "minute {minute}");
        sleep(Duration::from_mins(1)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_halted_or_paused_source_stays_so_until_it_is_resumed() {
    let (mut rig, upstream) = (SourceRig::new().await, MemoryUpstream::new());
    upstream.set_failure(Some(SourceError::halt("the slot is gone")));
    rig.start(upstream.clone()).await;
    assert_eq!(rig.wait_halted().await, "the slot is gone");
    upstream.set_failure(None);
    for state in [SourceState::Halted, SourceState::Paused] {
        let before = rig.position();
        produce(&upstream, 3);
        sleep(Duration::from_secs(60)).await;
        assert_eq!((rig.report().state, rig.position()), (state, before));
        rig.handle().resume().await.expect("resumed");
        assert_each_once(&rig, &upstream).await;
        rig.handle().pause().await.expect("paused");
    }
}

#[tokio::test(start_paused = true)]
async fn a_panic_halts_the_source() {
    let mut rig = SourceRig::new().await;
    let reason = run_script(&mut rig, |_| Box::pin(async { unreachable!("on purpose") })).await;
    assert!(reason.starts_with("the source panicked") && reason.contains("on purpose"), "{reason}");
}

#[tokio::test(start_paused = true)]
async fn a_reset_starts_over_unless_the_other_system_fails() {
    let (mut rig, upstream) = (SourceRig::new().await, MemoryUpstream::new());
    produce(&upstream, 2);
    rig.start(upstream.clone()).await;
    wait_for_end(&rig, &upstream).await;
    upstream.set_failure(Some(SourceError::retry("connection refused")));
    assert_eq!(rig.handle().reset().await.expect_err("it is down").kind(), ErrorKind::Unavailable);
    assert_eq!(rig.position(), Some("2".into()));
    upstream.set_failure(None);
    rig.handle().reset().await.expect("reset");
    wait_for_end(&rig, &upstream).await;
    assert_eq!(rig.history().await.len(), 4);
    assert_eq!(rig.handle().take_over().await.expect_err("it has no owner").kind(), ErrorKind::Conflict);
    rig.handle().remove().await.expect("removed");
    assert_eq!((rig.position(), rig.report().state), (None, SourceState::Stopped));
}

#[tokio::test(start_paused = true)]
async fn a_position_is_confirmed_only_when_enough_sites_have_it() {
    let (mut rig, upstream) = (SourceRig::new().await, MemoryUpstream::new());
    rig.start_with(upstream.clone(), SourceSettings { min_replicas: Some(2), ..SourceSettings::default() })
        .await;
    for _ in 0..400 {
        produce(&upstream, 1);
        sleep(Duration::from_millis(50)).await;
    }
    assert_eq!((rig.position(), upstream.confirmed()), (Some("400".into()), 0));
    assert!(rig.report().problem.is_some_and(|problem| problem.starts_with("fewer than 2 sites")));
    rig.start(upstream.clone()).await;
    rig.wait_until("the stored position is confirmed", |_| upstream.confirmed() == 400).await;
}

#[tokio::test(start_paused = true)]
async fn a_site_that_holds_only_some_keys_cannot_run_a_source() {
    let mut rig = SourceRig::new().await;
    rig.tree().hold(Interest::new(["count"]).expect("valid")).await.expect("narrowed");
    rig.start(MemoryUpstream::new()).await;
    assert!(rig.wait_halted().await.contains("without `interest`"));
    rig.handle().remove().await.expect("there is nothing to delete");
}
