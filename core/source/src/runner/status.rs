//! [`SourceReport`]: the state of a source, and whether it needs attention.

use std::time::Duration;

use tidewire_core::health::{HealthProblem, ProblemKind, problem_kinds};
use tidewire_core::id::ClusterId;
use tokio::time::Instant;

use super::SourceShared;
use crate::ownership::{Ownership, SourceOwner};
use crate::progress::{RunReport, SourceLag, SourcePhase, SourceReporter};
use crate::table::SourceTable;

/// How long a source may be unable to work before that is a problem.
const GRACE: Duration = Duration::from_secs(15);
/// A shorter [`Delay`] is ordinary backpressure, which the status does not show.
const SHOWN_DELAY: Duration = Duration::from_secs(3);
/// A longer [`FailureSeries`] is a problem. An idle source may lose its connection now and then.
const TOLERATED_FAILURES: u32 = 2;
/// A run that lasts this long without failing counts as healthy, unless its source has a long timeout.
const PROVEN_AFTER: Duration = Duration::from_mins(5);
/// The number of bytes of a position that the status shows.
const SHOWN_POSITION_BYTES: usize = 64;

/// What a source is doing.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub enum SourceState {
    /// It has not reached the other system yet.
    #[default]
    Starting,
    /// It is copying the existing contents of the other system.
    Snapshot,
    /// It is following changes.
    Running,
    /// The tree cannot take its writes at the moment, or its sink does not deliver its change events.
    Waiting,
    /// A run has failed, and the next one starts after a pause.
    BackingOff,
    /// It needs an operator.
    Halted,
    /// An operator has paused it on this site.
    Paused,
    /// Another site is the owner.
    Standby,
    /// This site has become the owner, and waits for the former one.
    TakingOver,
    /// It was stopped or removed.
    Stopped,
}

impl SourceState {
    /// Returns the name of the state in JSON.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Starting => "starting",
            Self::Snapshot => "snapshot",
            Self::Running => "running",
            Self::Waiting => "waiting",
            Self::BackingOff => "backing_off",
            Self::Halted => "halted",
            Self::Paused => "paused",
            Self::Standby => "standby",
            Self::TakingOver => "taking_over",
            Self::Stopped => "stopped",
        }
    }
}

/// The status of a source on one site.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct SourceReport {
    /// What the source is doing.
    pub state: SourceState,
    /// An explanation of the state, if it needs one.
    pub reason: Option<String>,
    /// Set if the source has halted, or has been unable to work for 15 s.
    pub problem: Option<String>,
    /// Set if the source has found that the tree differs from the other system. It keeps running.
    pub divergence: Option<String>,
    /// The divergences and the notices.
    pub findings: Vec<HealthProblem>,
    /// The tables, if the source reads a database.
    pub tables: Vec<SourceTable>,
    /// The owner, if the source has one.
    pub owner: Option<SourceOwner>,
    /// The sites other than the owner that have the source, in order.
    pub standbys: Vec<ClusterId>,
    /// The number of sites that must have a position before it is confirmed.
    pub min_replicas: usize,
    /// The position as text.
    pub position: Option<String>,
    /// Whether the tree contains only a part of the last transaction.
    pub is_partial: bool,
    /// The lag that the current run has reported.
    pub lag: SourceLag,
    /// How long the oldest stored position has waited for `min_replicas`.
    pub unconfirmed: Duration,
    /// The number of changes that this site has stored since the source was added.
    pub applied: u64,
    /// The number of batches that held those changes.
    pub batches: u64,
    /// The number of changes that the source has left out on purpose.
    pub skipped: u64,
    /// The number of consecutive failed runs.
    pub failures: u32,
    /// The time until the next run, while the source is backing off.
    pub next_try: Option<Duration>,
}

/// Consecutive runs that failed without storing a position. They may look healthy for most of their time, for example
/// if each connects and then times out behind the same lock.
#[derive(Debug)]
struct FailureSeries {
    since: Instant,
    reason: String,
    runs: u32,
    /// The series is over if the next run has not failed by then.
    until: Instant,
}

/// The reason why a source of blocks waits, if it does, and the time at which that began.
#[derive(Debug, Default)]
pub(crate) struct Delay(Option<(String, Instant)>);

impl Delay {
    /// Begins or continues the wait, and returns how long it has lasted.
    pub(crate) fn extend(&mut self, reason: String) -> Duration {
        let since = self.0.take().map_or_else(Instant::now, |(_, since)| since);
        self.0 = Some((reason, since));
        since.elapsed()
    }

    pub(crate) fn end(&mut self) {
        self.0 = None;
    }

    fn shown(&self) -> Option<&(String, Instant)> {
        self.0.as_ref().filter(|(_, since)| since.elapsed() >= SHOWN_DELAY)
    }
}

/// The facts from which a [`SourceReport`] is made.
#[derive(Debug, Default)]
pub(crate) struct StatusBoard {
    pub(super) state: SourceState,
    reason: Option<String>,
    /// Since when the source has been unable to work, across runs that fail.
    troubled_since: Option<Instant>,
    /// The reporter of the current run.
    run: Option<SourceReporter>,
    /// Since when that run has reported a problem of its own.
    run_problem_since: Option<Instant>,
    pub(crate) has_owner: bool,
    pub(super) failures: u32,
    series: Option<FailureSeries>,
    pub(super) next_try: Option<Instant>,
    /// Why the tree refuses the writes of the current run, and since when.
    pub(crate) blocked: Option<(String, Instant)>,
    /// Whether a run has started a [`BlockWriter`](crate::BlockWriter).
    pub(crate) writes_blocks: bool,
    /// The wait for the next delivery. It outlasts a run that ends because of it.
    pub(crate) sink_wait: Delay,
    /// The wait of a copy for the log to shrink.
    pub(crate) log_wait: Delay,
    pub(crate) unconfirmed_since: Option<Instant>,
    applied: u64,
    batches: u64,
    skipped_earlier: u64,
}

impl StatusBoard {
    /// Sets the state of a source that is not running.
    pub(super) fn enter(&mut self, state: SourceState, reason: Option<String>) {
        let changes_role = (self.state == SourceState::Standby) != (state == SourceState::Standby);
        let since = self.troubled_since.filter(|_| !changes_role).unwrap_or_else(Instant::now);
        self.troubled_since = reason.is_some().then_some(since);
        (self.state, self.reason) = (state, reason);
        self.sink_wait.end();
    }

    /// Notes that the sink follows the current run, whose time to connect starts only now.
    pub(crate) fn note_followed(&mut self) {
        self.sink_wait.end();
        if self.failures == 0 {
            self.troubled_since = Some(Instant::now());
        }
    }

    pub(crate) fn begin_run(&mut self) -> SourceReporter {
        // After a failure, its message remains the best explanation until the source has connected.
        self.reason = self.reason.take().filter(|_| self.failures > 0);
        self.state = SourceState::Starting;
        self.troubled_since.get_or_insert_with(Instant::now);
        self.run.insert(SourceReporter::default()).clone()
    }

    /// Ends a run. One that `has_lasted` and was connected shows that the earlier failures are over.
    pub(super) fn end_run(&mut self, has_lasted: bool) {
        let Some(run) = self.run.take() else { return };
        let run = run.0.lock();
        self.skipped_earlier += run.skipped;
        self.log_wait.end();
        if has_lasted && run.phase != SourcePhase::Connecting {
            (self.failures, self.troubled_since) = (0, None);
        }
        (self.blocked, self.unconfirmed_since, self.run_problem_since) = (None, None, None);
    }

    /// Notes a run that failed after `lasted`, and that is followed by another one after `pause`. `timeout` is the
    /// [response timeout](crate::Source::response_timeout) of the source.
    pub(super) fn extend_series(
        &mut self,
        reason: String,
        lasted: Duration,
        pause: Duration,
        timeout: Option<Duration>,
    ) {
        let now = Instant::now();
        let current = self.series.take().filter(|series| now <= series.until);
        let (since, runs) = current.map_or((now, 1), |series| (series.since, series.runs.saturating_add(1)));
        let proven_after = PROVEN_AFTER.max(timeout.unwrap_or_default().saturating_mul(2));
        let until = now + pause + (2 * lasted).clamp(Duration::from_secs(1), proven_after);
        self.series = Some(FailureSeries { since, reason, runs, until });
    }

    pub(super) fn forget_failures(&mut self) {
        (self.failures, self.series) = (0, None);
    }

    pub(crate) fn count_changes(&mut self, changes: u64, batches: u64) {
        self.applied += changes;
        self.batches += batches;
    }

    pub(crate) fn count_stored(&mut self, changes: u64, batches: u64, has_advanced: bool) {
        self.count_changes(changes, batches);
        self.blocked = None;
        if has_advanced {
            self.forget_failures();
            (self.troubled_since, self.reason) = (None, None);
            // A source that never reports a phase has evidently connected.
            if let Some(mut run) = self.run.as_ref().map(|run| run.0.lock())
                && run.phase == SourcePhase::Connecting
            {
                run.phase = SourcePhase::Streaming;
            }
        }
    }

    /// Notes when the current run started to report a problem, and returns what it has reported.
    pub(super) fn observe_run(&mut self) -> Option<RunReport> {
        let mut run = self.run.as_ref()?.0.lock().clone();
        run.problem = run.problem.or_else(|| run.warning.clone());
        self.run_problem_since =
            run.problem.as_ref().map(|_| self.run_problem_since.unwrap_or_else(Instant::now));
        Some(run)
    }

    /// Returns the state, and the reason why the source cannot work with the time at which that began.
    fn condition(&self, run: Option<&RunReport>) -> (SourceState, Option<String>, Option<Instant>) {
        let Some(run) = run else { return (self.state, self.reason.clone(), self.troubled_since) };
        if let Some((reason, since)) =
            self.blocked.as_ref().or(self.sink_wait.shown()).or(self.log_wait.shown())
        {
            let reason =
                run.warning.as_ref().map_or_else(|| reason.clone(), |warning| format!("{reason}; {warning}"));
            return (SourceState::Waiting, Some(reason), Some(*since));
        }
        let state = match run.phase {
            SourcePhase::Connecting => {
                let reason = run.problem.clone().or_else(|| self.reason.clone());
                return (SourceState::Starting, reason, self.troubled_since);
            }
            SourcePhase::Snapshot => SourceState::Snapshot,
            SourcePhase::Streaming => SourceState::Running,
        };
        (state, run.problem.clone(), self.run_problem_since)
    }
}

impl SourceReport {
    /// Joins the findings of one kind, without the name of the source that each starts with.
    pub fn text_of(&self, kind: ProblemKind) -> Option<String> {
        let texts = self.findings.iter().filter(|problem| problem.is(kind)).map(ToString::to_string);
        let texts = texts.map(|text| text.split_once("): ").map_or(&*text, |(_, rest)| rest).to_owned());
        texts.reduce(|first, second| format!("{first}; {second}"))
    }
}

impl SourceShared {
    pub(super) fn report(&self) -> SourceReport {
        let (ownership, min_replicas) = (self.ownership().ok(), self.min_replicas());
        let mut report = self.report_activity(min_replicas);
        report.lag = self.source.lag().unwrap_or(report.lag);
        let Some(ownership) = ownership else { return report };
        if let Some((site, current)) = ownership.current() {
            let timeline = self.host.timeline(&self.name, site).unwrap_or_default();
            if let Some(position) = &current.position {
                let findings = self.source.findings(position, &timeline);
                report.findings = findings.iter().map(|finding| finding.problem(self)).collect();
                report.divergence = report.text_of(problem_kinds::SOURCE_DIVERGED);
                let mut copying = report.tables.pop();
                let newest = |stored: SourceTable| match copying.take_if(|table| table.name == stored.name) {
                    Some(copying) => SourceTable { events: stored.events, ..copying },
                    None => stored,
                };
                report.tables = self.source.tables(&timeline).into_iter().map(newest).collect();
            }
            report.is_partial = current.is_partial;
            let stored = || current.position.as_ref().map(|position| self.describe_position(position));
            report.position = report.position.or_else(stored);
        }
        report.owner = ownership.owner();
        report.standbys = standbys(&ownership);
        report
    }

    fn report_activity(&self, min_replicas: usize) -> SourceReport {
        let mut board = self.status.lock();
        let run = board.observe_run();
        let (state, mut reason, mut since) = board.condition(run.as_ref());
        let is_trying = run.is_some() || state == SourceState::BackingOff;
        if let Some(series) = &board.series
            && is_trying
            && series.runs > TOLERATED_FAILURES
            && Instant::now() <= series.until
            && since.is_none_or(|since| series.since < since)
        {
            (reason, since) = (reason.or_else(|| Some(series.reason.clone())), Some(series.since));
        }
        let unconfirmed = board.unconfirmed_since.map(|since| since.elapsed()).unwrap_or_default();
        if since.is_none() && unconfirmed >= GRACE {
            since = board.unconfirmed_since;
            reason = Some(format!(
                "fewer than {min_replicas} sites have stored its position for {} s, so the other system has to keep \
                 the changes; reconnect a peer, or lower min_replicas",
                unconfirmed.as_secs()
            ));
        }
        let is_problem = state == SourceState::Halted || since.is_some_and(|since| since.elapsed() >= GRACE);
        let run = run.unwrap_or_default();
        SourceReport {
            state,
            problem: is_problem
                .then(|| reason.clone().unwrap_or_else(|| "it has not connected yet".to_owned())),
            reason,
            min_replicas,
            position: run.position,
            tables: run.table.into_iter().collect(),
            lag: run.lag,
            unconfirmed,
            applied: board.applied,
            batches: board.batches,
            skipped: board.skipped_earlier + run.skipped,
            failures: board.failures,
            next_try: (board.next_try.filter(|_| state == SourceState::BackingOff))
                .map(|at| at.saturating_duration_since(Instant::now())),
            ..SourceReport::default()
        }
    }

    fn describe_position(&self, position: &[u8]) -> String {
        self.source.describe_position(position).unwrap_or_else(|| {
            let shown = &position[..position.len().min(SHOWN_POSITION_BYTES)];
            let text = if shown.iter().all(|byte| byte.is_ascii_graphic() || *byte == b' ') {
                shown.iter().copied().map(char::from).collect()
            } else {
                hex::encode(shown)
            };
            if shown.len() < position.len() { text + "..." } else { text }
        })
    }
}

fn standbys(ownership: &Ownership) -> Vec<ClusterId> {
    let Some(owner) = ownership.owner() else { return Vec::new() };
    let mut sites: Vec<ClusterId> = ownership.heard.keys().chain([&ownership.here]).cloned().collect();
    sites.retain(|site| *site != owner.site);
    sites.sort_unstable();
    sites
}
