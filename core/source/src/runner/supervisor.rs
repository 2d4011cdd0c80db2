//! [`Supervisor`]: decides when a source runs on this site, and restarts it after failures.

use std::sync::Arc;
use std::time::Duration;

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::logging::{RetryLog, log_at, redacted};
use tidewire_core::ownership::{HEARING_PATIENCE, TakeoverWait};
use tidewire_core::tasks::BackgroundLoop;
use tidewire_core::tree::TreeHome;
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep, sleep_until, timeout};

use super::SourceShared;
use super::commands::{Command, Request};
use super::status::SourceState;
use crate::error::SourceError;
use crate::ownership::Ownership;
use crate::record::SiteRecord;
use crate::run::{RunEnd, run_once};

/// The shortest time between two looks at the records, which a busy tree would otherwise cause after every sync.
const LOOK_PAUSE: Duration = Duration::from_millis(50);
/// The time between two looks at conditions whose changes are not signalled.
const POLL: Duration = Duration::from_millis(500);

/// What the supervisor does next.
enum Step {
    /// Shows a state until something changes, or at most until the given time.
    Wait(SourceState, Option<String>, Option<Instant>),
    /// Replaces this site's record.
    Store(SiteRecord),
    Run(SiteRecord),
}

pub(super) struct Supervisor {
    pub(super) shared: Arc<SourceShared>,
    requests: mpsc::Receiver<Request>,
    pub(super) is_paused: bool,
    pub(super) is_stopped: bool,
    /// The error that ended the last run, and when the next one may start. There is no such time after a halt.
    pub(super) failure: Option<(SourceError, Option<Instant>)>,
    retries: RetryLog,
    /// When the source was started, until this site has had a chance to hear of a takeover that happened before.
    uninformed_since: Option<Instant>,
    takeover: TakeoverWait<u64>,
}

impl Supervisor {
    pub(super) fn new(shared: Arc<SourceShared>, requests: mpsc::Receiver<Request>, is_paused: bool) -> Self {
        let uninformed_since = Some(Instant::now());
        Self {
            shared,
            requests,
            is_paused,
            is_stopped: false,
            failure: None,
            retries: RetryLog::default(),
            uninformed_since,
            takeover: TakeoverWait::default(),
        }
    }

    /// Supervises the source until it or its tasks are stopped. Commands and reports can end any pause, including a
    /// backoff, so each step does its own waiting. Failures reach health through the source's status.
    pub(super) async fn run(mut self, rounds: BackgroundLoop) {
        let supervising = async {
            while !self.is_stopped {
                if let Some(request) = self.step().await {
                    self.obey(request).await;
                }
            }
        };
        rounds.unless_stopped(supervising).await;
        self.show_stopped();
    }

    pub(super) fn show_stopped(&self) {
        let mut status = self.shared.status.lock();
        status.end_run(false);
        status.enter(SourceState::Stopped, None);
    }

    /// Takes one step, and returns the request that ended it, if any.
    async fn step(&mut self) -> Option<Request> {
        let changed = self.shared.host.next_change();
        let (state, reason, until) = match self.advance().await {
            Ok(Step::Run(record)) => return self.run_source(record).await,
            Ok(Step::Store(_)) => return None,
            Ok(Step::Wait(state, reason, until)) => (state, reason, until),
            Err(error) => {
                let is_permanent = matches!(error.kind(), ErrorKind::Refused | ErrorKind::Corrupt);
                let state = if is_permanent { SourceState::Halted } else { SourceState::Waiting };
                (state, Some(error.to_string()), Some(Instant::now() + POLL))
            }
        };
        self.show(state, reason);
        tokio::select! { biased;
            request = next_request(&mut self.requests) => Some(request),
            () = sleep_until(until.unwrap_or_else(Instant::now)), if until.is_some() => None,
            () = async { changed.await; sleep(LOOK_PAUSE).await } => None,
        }
    }

    fn show(&self, state: SourceState, reason: Option<String>) {
        let mut status = self.shared.status.lock();
        if status.state != state {
            let (tree, source) = (&self.shared.host.tree().identity().tree, &self.shared.name);
            let reason = reason.as_ref().map(redacted);
            match state {
                SourceState::Halted => {
                    tracing::error!(%tree, source, reason, "the source has halted; `tidewire problems` shows the whole error")
                }
                SourceState::Standby => tracing::info!(%tree, source, "another site runs the source"),
                SourceState::Waiting => tracing::info!(%tree, source, reason, "the source is waiting"),
                _ => {}
            }
        }
        status.enter(state, reason);
    }

    /// Decides the next step, and carries it out if it is a write.
    async fn advance(&mut self) -> Result<Step, Error> {
        let ownership = self.shared.observe_ownership()?;
        let step = self.decide(&ownership)?;
        if let Step::Store(record) = &step {
            self.store(&ownership, record).await?;
        }
        Ok(step)
    }

    pub(super) async fn store(&self, ownership: &Ownership, record: &SiteRecord) -> Result<(), Error> {
        let SourceShared { host, name, .. } = &*self.shared;
        let own = ownership.own_record();
        // A site that activates an epoch takes over the current position, and with it that position's timeline.
        let is_activation = record.active != own.and_then(|own| own.active);
        let predecessor = ownership.current().filter(|_| is_activation);
        let timeline =
            predecessor.and_then(|(site, _)| host.change_timeline(name, host.timeline(name, site)));
        host.replace_record(name, own, Some(record), timeline.into_iter().collect()).await
    }

    fn decide(&mut self, ownership: &Ownership) -> Result<Step, Error> {
        let Some(epoch) = ownership.own_epoch() else { return Ok(self.stand_by(ownership)) };
        if self.is_paused {
            return Ok(Step::Wait(SourceState::Paused, None, None));
        }
        self.shared.host.tree().source_access().check_source_writable()?;
        if let Some(until) = self.hearing_deadline(ownership) {
            let reason = "checking whether another site has taken the source over".to_owned();
            return Ok(Step::Wait(SourceState::Starting, Some(reason), Some(until)));
        }
        if !ownership.is_active()
            && let Some((reason, until)) = self.shared.takeover_delay(&mut self.takeover, ownership)
        {
            // The sites that this one waits for stop only when they see its claim.
            let is_claimed =
                ownership.own_record().is_some_and(|own| own.claimed == epoch && !own.is_released);
            let waiting = Step::Wait(SourceState::TakingOver, Some(reason), Some(until));
            return Ok(if is_claimed { waiting } else { Step::Store(ownership.claim(epoch)) });
        }
        if let Some(reason) = self.shared.late_writes(ownership) {
            return Ok(Step::Wait(SourceState::Halted, Some(reason), None));
        }
        let Some(own) =
            ownership.own_record().filter(|_| ownership.is_active() && ownership.late_site().is_none())
        else {
            return Ok(Step::Store(ownership.activation(epoch)));
        };
        self.takeover.end();
        let tree = self.shared.host.tree();
        tree.check_home().map_err(|error| match tree.home() {
            TreeHome::Elsewhere(home) => error.reworded(format!(
                "only {home}, the home of the tree, accepts writes; configure the source there with an `owner`, and run \
                 `tidewire sources takeover` there"
            )),
            _ => error,
        })?;
        Ok(match &self.failure {
            Some((error, None)) => {
                Step::Wait(SourceState::Halted, Some(self.shared.complete_advice(&error.to_string())), None)
            }
            Some((error, Some(at))) if Instant::now() < *at => {
                Step::Wait(SourceState::BackingOff, Some(error.to_string()), Some(*at))
            }
            _ => Step::Run(own.clone()),
        })
    }

    fn stand_by(&mut self, ownership: &Ownership) -> Step {
        self.takeover.end();
        self.forget_failures();
        let can_write = self.shared.host.tree().source_access().check_source_writable().is_ok();
        let unreleased = ownership.own_record().filter(|own| !own.is_released);
        let until = unreleased.map(|_| Instant::now() + POLL);
        match unreleased {
            Some(own) if can_write => Step::Store(SiteRecord { is_released: true, ..own.clone() }),
            _ if self.is_paused => Step::Wait(SourceState::Paused, None, until),
            _ => Step::Wait(SourceState::Standby, self.shared.absent_owner(ownership), until),
        }
    }

    pub(super) fn forget_failures(&mut self) {
        self.failure = None;
        self.shared.status.lock().forget_failures();
    }

    /// Returns the time until which this site still waits to hear from the others after its start.
    pub(super) fn hearing_deadline(&mut self, ownership: &Ownership) -> Option<Instant> {
        let host = &self.shared.host;
        let deadline =
            self.uninformed_since? + host.tree().source_access().timeout_for_sites(HEARING_PATIENCE);
        if ownership.owner().is_none() || host.has_heard_from_all() || Instant::now() >= deadline {
            self.uninformed_since = None;
        }
        self.uninformed_since.map(|_| deadline)
    }

    async fn run_source(&mut self, record: SiteRecord) -> Option<Request> {
        let (shared, requests, began) = (&self.shared, &mut self.requests, Instant::now());
        let epoch = record.active;
        let next_command = async {
            loop {
                let request = next_request(requests).await;
                if !matches!(request.command, Command::Resume | Command::TakeOver) {
                    return request;
                }
                // These have nothing to do while the source runs.
                _ = request.reply.send(Ok(()));
            }
        };
        let interrupt = async {
            tokio::select! { biased;
                request = next_command => Some(request),
                () = shared.watch_right_to_run(epoch) => None,
            }
        };
        let end = run_once(shared, record, interrupt).await;
        shared.status.lock().end_run(began.elapsed() >= shared.settings.backoff_max);
        self.failure = None;
        match end {
            RunEnd::Interrupted(request) => return request,
            RunEnd::Finished(Ok(())) => sleep_until(began + self.shared.settings.backoff_min).await,
            RunEnd::Finished(Err(error)) => self.note_failure(error, began.elapsed()),
        }
        None
    }

    fn note_failure(&mut self, error: SourceError, lasted: Duration) {
        let (settings, mut status) = (&self.shared.settings, self.shared.status.lock());
        let pause = settings.backoff().wait_after(status.failures);
        status.failures = status.failures.saturating_add(1);
        status.next_try = error.is_retryable().then(|| Instant::now() + pause);
        status.extend_series(error.to_string(), lasted, pause, self.shared.source.response_timeout());
        if status.failures == 1 {
            self.retries.succeeded();
        }
        if error.is_retryable() {
            let (tree, source) = (&self.shared.host.tree().identity().tree, &self.shared.name);
            log_at!(
                self.retries.failed(), %tree, source, error = redacted(&error), failures = status.failures,
                "the source failed; retrying"
            );
        }
        self.failure = Some((error, status.next_try));
    }
}

/// Returns the next request, or a request to stop once all handles are gone. Cancel-safe.
async fn next_request(requests: &mut mpsc::Receiver<Request>) -> Request {
    let stop = || Request { command: Command::Stop, reply: tokio::sync::oneshot::channel().0 };
    requests.recv().await.unwrap_or_else(stop)
}

impl SourceShared {
    /// Reads the records, and passes the highest claim among them on to the other sites.
    pub(super) fn observe_ownership(&self) -> Result<Ownership, Error> {
        let ownership = self.ownership()?;
        self.host.announce(&self.name, ownership.stored_owner());
        self.status.lock().has_owner = ownership.owner().is_some();
        Ok(ownership)
    }

    /// Returns once this site must stop running the source in `epoch`.
    async fn watch_right_to_run(&self, epoch: Option<u32>) {
        loop {
            let changed = self.host.next_change();
            let may_run =
                |now: Ownership| now.is_active() && now.own_epoch() == epoch && now.late_site().is_none();
            if !self.observe_ownership().is_ok_and(may_run)
                || self.host.tree().source_access().check_source_writable().is_err()
            {
                return;
            }
            self.status.lock().observe_run();
            sleep(LOOK_PAUSE).await;
            let _elapsed = timeout(POLL, changed).await;
        }
    }
}
