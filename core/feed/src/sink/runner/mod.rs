//! [`SinkRunner`]: runs one sink of a tree across failures and restarts.
//!
//! The runner acquires the lease, starts a pump at the stored position, stores the durable position once per second,
//! and releases the lease at the end. The position is stored only in the log's registry of consumers, so there is no
//! second copy that could differ, and it is written only under the lease. The sink's destination state is stored with
//! it. The number of the last delivered seed is stored separately, and never before the position that follows the
//! seed's rows.

mod beginning;
mod delivery_wait;
pub(super) mod handle;
pub(super) mod lease;
mod left_out;
pub(super) mod restored_log;
pub(super) mod state;
pub(super) mod status;

use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{sleep, timeout};

use self::beginning::Beginning;
use self::handle::SinkHandle;
use self::lease::{Lease, Leases};
use self::state::{Phase, RunnerState};
use self::status::SinkState;
use super::contract::Sink;
use super::dead_letters::DeadLetters;
use super::findings::stored_promise_key;
use super::identity::{PositionLost, SinkIdentity};
use super::metrics::SinkMetrics;
use super::owner::SinkSharing;
use super::owner::standby::{Mandate, Standby};
use super::owner::tenure::SinkTenure;
use super::pump::expiry::ExpiryDeletes;
use super::pump::handle::PumpHandle;
use super::pump::{Pump, PumpLog, PumpSettings};
use super::resnapshot::OnPositionLost;
use super::retry_signal::RetrySignal;
use crate::backoff::{Backoff, BackoffSettings};
use crate::clock::WallClock;
use crate::contract::Start;
use crate::cursors::{Registry, StoredSink, consumer_of};
use crate::error::{Error, ErrorKind};
use crate::feed::Cursor;
use crate::id::{ClusterId, SinkName, TreeName};
use crate::logging::{RetryLog, log_at, redacted};
use crate::random::Random;
use crate::tasks::Tasks;

/// The settings of a [`SinkRunner`].
///
/// Later versions may add fields, so create it with `..Default::default()`.
#[derive(Clone, Debug)]
pub struct SinkSettings {
    /// The pump's settings. By default, backoff grows from 1 s to 60 s, and the sink is dormant until it has work.
    pub pump: PumpSettings,
    /// How often the position is stored. Default 1 s.
    pub checkpoint_every: Duration,
    /// How long the destination may be unresponsive before the sink counts as stalled. Default 30 s.
    pub stall_after: Duration,
    /// Where a new sink starts. Default: [`Start::Beginning`].
    pub start: Start,
    /// The policy for when the destination has changed or the log does not contain the sink's position. Default: stop.
    pub on_position_lost: OnPositionLost,
    /// The site that delivers first, for a sink that several sites have. The others are standbys. Default: none, so
    /// this site delivers on its own.
    pub owner: Option<ClusterId>,
    /// The number of sites, including this one, that must have a write before it is delivered. Default 1.
    pub min_replicas: usize,
    /// How long the owner must be silent and deliver nothing before a standby takes over by itself. It needs an `owner`,
    /// `min_replicas` of 2 or more, and a sink that [reads its owner](super::StatefulSink::read_owner). Default: never.
    pub failover_after: Option<Duration>,
    /// Whether the sink receives a delete when a plain value expires. Default `true`. It has no effect on a sink of stream
    /// items, of change events or of a whole database.
    pub expiry_deletes: bool,
    /// Patterns of stream paths, such as `outbox/**`. If there are any, the sink receives the
    /// [items](crate::contract::Change::stream_item) of those streams and no keys. It needs an `owner`. Default: none.
    pub streams: Vec<String>,
}

impl Default for SinkSettings {
    fn default() -> Self {
        let waits = BackoffSettings {
            first: Duration::from_secs(1),
            most: Duration::from_secs(60),
            ..BackoffSettings::default()
        };
        Self {
            pump: PumpSettings {
                backoff: waits,
                dormant: true,
                idle_most: Duration::from_secs(30),
                ..PumpSettings::default()
            },
            checkpoint_every: Duration::from_secs(1),
            stall_after: Duration::from_secs(30),
            start: Start::Beginning,
            on_position_lost: OnPositionLost::Stop,
            owner: None,
            min_replicas: 1,
            failover_after: None,
            expiry_deletes: true,
            streams: Vec::new(),
        }
    }
}

impl SinkSettings {
    /// Turns off `expiry_deletes` unless `sink` delivers single keys.
    #[doc(hidden)]
    pub fn fit_to(&mut self, sink: &dyn Sink) {
        self.expiry_deletes &= self.streams.is_empty() && !sink.stages_changes();
    }
}

/// Runs a sink under a lease and stores its checkpoint. Start it with [`spawn`](Self::spawn).
pub struct SinkRunner {
    /// The tree.
    pub tree: TreeName,
    /// The sink's name.
    pub name: SinkName,
    /// The log to read.
    pub log: Arc<dyn PumpLog>,
    /// The registry that stores the sink's position.
    pub cursors: Arc<Registry>,
    /// The leases of the sinks.
    pub leases: Leases,
    /// The store for records that the destination rejects.
    pub letters: Arc<DeadLetters>,
    /// The runner's settings.
    pub settings: SinkSettings,
    /// The site's wall clock.
    pub wall: Arc<dyn WallClock>,
    /// The sink's seeded random number generator.
    pub random: Random,
    /// The metrics that the sink reports to.
    pub metrics: SinkMetrics,
}

struct Running {
    runner: SinkRunner,
    /// The end of the log when the sink was started: `Start::Now`, however long the lease takes.
    now: Cursor,
    tasks: Tasks,
    board: Arc<RunnerState>,
    backoff: Backoff,
    retries: RetryLog,
    /// Set if the sink has an owner.
    standby: Option<Standby>,
}

/// Wakes the tasks that wait for the end of this one, however it ends.
struct Ended(Arc<RunnerState>);

impl Drop for Ended {
    fn drop(&mut self) {
        self.0.enter(Phase::Stopped, None);
    }
}

impl SinkRunner {
    /// Spawns a task that runs `sink` until the returned handle or `tasks` stops it. If `paused` is true, it starts
    /// paused.
    ///
    /// The settings `owner`, `min_replicas` and `streams` take effect only for a sink of a cluster.
    pub fn spawn(self, tasks: &Tasks, sink: Box<dyn Sink>, paused: bool) -> SinkHandle {
        self.spawn_shared(tasks, sink, paused, SinkSharing::default())
    }

    /// Like [`spawn`](Self::spawn), for a sink that may involve other sites.
    pub fn spawn_shared(
        mut self,
        tasks: &Tasks,
        mut sink: Box<dyn Sink>,
        paused: bool,
        sharing: SinkSharing,
    ) -> SinkHandle {
        self.settings.fit_to(sink.as_ref());
        let owned = sharing.owned.clone();
        let board = Arc::new(RunnerState::new(&self, sink.as_ref(), paused, sharing));
        let standby = owned.map(|owned| Standby::new(owned, &self, board.clone(), tasks));
        let handle = SinkHandle::new(board.clone());
        let name = format!("sink {} of {}", self.name, self.tree);
        let backoff = Backoff::new(self.settings.pump.backoff.clone());
        let now = self.log.end();
        let mut running = Running {
            runner: self,
            now,
            tasks: tasks.clone(),
            board: board.clone(),
            backoff,
            retries: RetryLog::default(),
            standby,
        };
        tasks.spawn(name, async move {
            let _ended = Ended(board);
            running.work(sink.as_mut()).await;
        });
        handle
    }
}

impl Running {
    async fn work(&mut self, sink: &mut dyn Sink) {
        let stop = self.tasks.stop_token();
        loop {
            if self.board.wants_stop() || stop.is_cancelled() {
                return;
            }
            if self.board.wants_pause() {
                self.standby.iter_mut().for_each(Standby::pause);
                self.board.enter(Phase::Paused, Some("paused; the log is retained for it".to_owned()));
                tokio::select! { biased;
                    () = stop.cancelled() => return,
                    () = self.board.wake.notified() => continue,
                }
            }
            let mandate = match &mut self.standby {
                Some(standby) => match standby.wait_for_mandate(sink).await {
                    Ok(None) => continue,
                    mandate => mandate,
                },
                None => Ok(None),
            };
            let waiting = self.board.clone();
            let begun = match mandate {
                Ok(mandate) => tokio::select! { biased;
                    () = stop.cancelled() => return,
                    () = waiting.wake.notified() => continue,
                    begun = self.begin() => begun.map(|begun| (begun, mandate)),
                },
                Err(error) => Err(error),
            };
            let reason = match begun {
                Ok(((lease, beginning), mandate)) => match self.pump(sink, lease, beginning, mandate).await {
                    Ok(()) => continue,
                    Err(reason) => reason,
                },
                Err(error) => format!("cannot start: {error}"),
            };
            let wait = self.backoff.failed(&self.runner.random);
            log_at!(
                self.retries.failed(), sink = %self.runner.name, tree = %self.runner.tree, reason = redacted(&reason),
                "not running"
            );
            self.board.enter(Phase::Starting, Some(reason));
            tokio::select! { biased;
                () = stop.cancelled() => return,
                () = self.board.wake.notified() => {}
                () = sleep(wait) => {}
            }
        }
    }

    /// Takes the lease, and with it the stored position. Nothing is remembered from an earlier grant.
    async fn begin(&self) -> Result<(Lease, Beginning), Error> {
        let SinkRunner { tree, name, leases, .. } = &self.runner;
        let lease = leases.acquire(tree, name).await?;
        match self.beginning(&lease).await {
            Ok(beginning) => {
                let lsn = beginning.from.lsn;
                tracing::info!(sink = %name, %tree, epoch = %lease.epoch(), %lsn, "sink holds its lease");
                Ok((lease, beginning))
            }
            Err(error) => {
                // Release the lease, so that the next attempt does not wait for it to expire.
                drop(lease.release().await);
                Err(error)
            }
        }
    }

    /// Lets a pump drive the sink while the lease is held; Ok when it was stopped or paused, or else why it ended.
    async fn pump(
        &mut self,
        sink: &mut dyn Sink,
        mut lease: Lease,
        Beginning { from, fill, known, was_known, restored }: Beginning,
        mandate: Option<Mandate>,
    ) -> Result<(), String> {
        let SinkRunner { name, tree, log, cursors, letters, wall, settings, random, .. } = &self.runner;
        let board = self.board.clone();
        board.lacks(&fill, &known);
        let tenure = mandate.map(|mandate| mandate.begin(from, known.instance));
        let expiry_mark = cursors.expiry_marks().get(&consumer_of(name)).unwrap_or(0);
        let identity = SinkIdentity {
            name: name.clone(),
            epoch: lease.epoch(),
            was_known,
            on_position_lost: settings.on_position_lost,
            gone_since: None,
            board: board.clone(),
            cursors: cursors.clone(),
            meta: self.runner.leases.meta(),
            fence: lease.fence(),
            restored,
            tenure: tenure.clone(),
            gate: board.sharing.gate.clone(),
            expiry: settings.expiry_deletes.then(|| ExpiryDeletes::new(expiry_mark)),
        };
        let pump = Pump {
            name: format!("sink {name} of {tree}"),
            log: log.clone(),
            settings: settings.pump.clone(),
            random: random.clone(),
            checkpoint: Some(from),
            on_durable: Arc::new(move |cursor| board.advance(cursor)),
            letters: Some((letters.clone(), wall.clone())),
            news: RetrySignal::default(),
            fill: Some(fill),
        };
        let (mut worker, handle) = pump.prepare(&self.tasks);
        (worker.identity, worker.known) = (Some(identity), known);
        if !self.board.attach(handle.clone(), from) {
            // A pause or a stop came first. The position on the board is that of an earlier run.
            drop(lease.release().await);
            return Ok(());
        }
        self.backoff.reset();
        self.retries.succeeded();
        let ended = tokio::select! { biased;
            lost = self.keep(&mut lease, tenure.as_deref()) => Err(lost),
            never = serve_tenure(tenure.as_deref(), &handle, &self.board) => match never {},
            lost = worker.drive(sink) => Ok(lost),
        };
        self.board.detach();
        let lost = match ended {
            Ok(lost) => lost,
            Err(lost) => {
                // Changes in flight may have arrived; the present holder of the lease delivers them again.
                if timeout(settings.pump.stop_budget, sink.close()).await.is_err() {
                    tracing::info!(sink = %name, "sink not closed in time");
                }
                return Err(format!("the lease was lost: {lost}"));
            }
        };
        self.finish(lease, lost, tenure.as_deref()).await
    }

    /// Stores where a pump has ended, or that it must start over, and releases the lease.
    async fn finish(
        &self,
        lease: Lease,
        lost: Option<PositionLost>,
        tenure: Option<&SinkTenure>,
    ) -> Result<(), String> {
        let name = &self.runner.name;
        let stored = match &lost {
            Some(lost) => self.begin_anew(&lease, lost).await,
            None => self.store(&lease, tenure).await,
        };
        // A snapshot that the sink has asked for is no failure, so it starts without a pause.
        let lost = lost.filter(|lost| !lost.is_requested || stored.is_err());
        stored.unwrap_or_else(|error| {
            tracing::warn!(
                sink = %name,
                %error,
                "cannot store the last position; the next run redelivers some changes"
            );
        });
        lease.release().await.unwrap_or_else(|error| {
            tracing::warn!(sink = %name, %error, "cannot release the lease; it will expire");
        });
        lost.map_or(Ok(()), |lost| Err(format!("redelivering all data: {}", lost.reason)))
    }

    /// Periodically stores the position and renews the lease. Returns when the lease is lost.
    async fn keep(&self, lease: &mut Lease, tenure: Option<&SinkTenure>) -> Error {
        let retries = RetryLog::default();
        loop {
            let passed = self.board.passed_records();
            sleep(self.runner.settings.checkpoint_every).await;
            if let Some(owned) = &self.board.sharing.owned {
                // A halted sink tries again now and then, and counts as halted until that succeeds.
                let state = self.board.status().state;
                let is_halted = state == SinkState::Halted;
                if is_halted || state == SinkState::CaughtUp || self.board.passed_records() > passed {
                    owned.set_halted(is_halted).await;
                }
            }
            let kept = match lease.renew().await {
                Ok(()) => self.store(lease, tenure).await,
                Err(error) => Err(error.into()),
            };
            match kept {
                Ok(()) => retries.succeeded(),
                Err(error) if error.kind() == ErrorKind::Conflict || lease.is_stale() => return error,
                Err(error) => {
                    log_at!(
                        retries.failed(), sink = %self.runner.name, %error,
                        "cannot store the position; retrying"
                    );
                }
            }
        }
    }

    /// Resets the sink, so that the next run delivers the whole tree.
    async fn begin_anew(&self, lease: &Lease, lost: &PositionLost) -> Result<(), Error> {
        let SinkRunner { name, tree, cursors, random, .. } = &self.runner;
        if lost.is_requested {
            tracing::info!(sink = %name, %tree, reason = lost.reason, "starting from a snapshot");
        } else {
            tracing::warn!(
                sink = %name,
                %tree,
                reason = redacted(&lost.reason),
                "the position of the sink is lost; redelivering all data"
            );
        }
        let mut anew = StoredSink { emptied: lost.emptied, ..StoredSink::anew(random) };
        anew.instance = lost.instance.unwrap_or(anew.instance);
        cursors.begin_anew(&consumer_of(name), None, anew, Some(lease.fence())).await
    }

    async fn store(&self, lease: &Lease, tenure: Option<&SinkTenure>) -> Result<(), Error> {
        let progress = tenure.map(|tenure| (tenure, tenure.durable_progress()));
        self.store_position(lease).await?;
        match progress {
            Some((tenure, progress)) => {
                tenure.share_state(&progress, &self.board.findings);
                tenure.store(progress).await
            }
            None => Ok(()),
        }
    }

    async fn store_position(&self, lease: &Lease) -> Result<(), Error> {
        // Read the seed number first, so that the position read next is past that seed's rows.
        let filled = self.board.last_filled();
        let (cursors, consumer) = (&self.runner.cursors, consumer_of(&self.runner.name));
        let durable = self.board.durable();
        // The notes must be at least as new as the position.
        let (meta, key) =
            (self.runner.leases.meta(), stored_promise_key(&self.runner.tree, &self.runner.name));
        self.board.findings.store_notes(meta.as_ref(), key).await?;
        let Some((durable, known)) = durable else {
            // The sink has no position yet, but it may already have written to the destination.
            return cursors.describe_sink(&consumer, self.board.known(), Some(lease.fence())).await;
        };
        cursors.store_sink(&consumer, durable, known, lease.fence()).await?;
        self.board.stored(durable);
        match filled {
            Some(seed) => cursors.store_filled(&consumer, seed, lease.fence()).await,
            None => Ok(()),
        }
    }
}

/// Resends the keys of dropped writes, and stops the pump in order when this site stops being the owner of its sink.
async fn serve_tenure(tenure: Option<&SinkTenure>, pump: &PumpHandle, board: &RunnerState) -> Infallible {
    if let Some(tenure) = tenure {
        tokio::select! { biased;
            () = tenure.ended() => pump.end(),
            never = tenure.resend_corrections(&board.asked) => match never {},
        }
    }
    std::future::pending().await
}

#[cfg(test)]
#[path = "destination_tests.rs"]
mod destination_tests;
#[cfg(test)]
#[path = "tests.rs"]
mod tests;
#[cfg(test)]
#[path = "went_back_tests.rs"]
mod went_back_tests;
