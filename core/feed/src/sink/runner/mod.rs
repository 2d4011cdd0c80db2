//! [`SinkRunner`]: runs one sink of a tree across failures and restarts.
//!
//! The runner acquires the lease, starts a pump at the stored position, stores the durable position once per second,
//! and releases the lease at the end. The position is stored only in the log's registry of consumers, so there is no
//! second copy that could differ, and it is written only under the lease. The sink's destination state is stored with
//! it. The number of the last delivered seed is stored separately, and never before the position that follows the
//! seed's rows.

pub(super) mod handle;
pub(super) mod lease;
pub(super) mod restored_log;
pub(super) mod state;
pub(super) mod status;

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep, timeout};

use self::handle::SinkHandle;
use self::lease::{Lease, Leases};
use self::restored_log::RestoredLog;
use self::state::{Phase, RunnerState};
use super::backoff::{Backoff, BackoffSettings};
use super::contract::Sink;
use super::dead_letters::DeadLetters;
use super::identity::{PositionLost, SinkIdentity};
use super::metrics::SinkMetrics;
use super::pump::fill::Fill;
use super::pump::{Pump, PumpLog, PumpSettings};
use super::resnapshot::OnPositionLost;
use super::retry_signal::RetrySignal;
use crate::clock::WallClock;
use crate::contract::Start;
use crate::cursors::{Registry, StoredSink, consumer_of};
use crate::error::{Error, ErrorKind};
use crate::feed::Cursor;
use crate::id::{Lsn, SeedNumber, SinkName, TreeName};
use crate::random::Random;
use crate::tasks::Tasks;

/// The settings of a [`SinkRunner`].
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
        }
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

/// The start position of a run and the sink's state there.
struct Beginning {
    from: Cursor,
    fill: Fill,
    known: StoredSink,
    restored: Option<RestoredLog>,
}

struct Running {
    runner: SinkRunner,
    /// The end of the log when the sink was started: `Start::Now`, however long the lease takes.
    now: Cursor,
    tasks: Tasks,
    board: Arc<RunnerState>,
    backoff: Backoff,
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
    pub fn spawn(self, tasks: &Tasks, mut sink: Box<dyn Sink>, paused: bool) -> SinkHandle {
        let board = Arc::new(RunnerState::new(&self, sink.as_ref(), paused));
        let handle = SinkHandle::new(board.clone());
        let name = format!("sink {} of {}", self.name, self.tree);
        let backoff = Backoff::new(self.settings.pump.backoff.clone());
        let now = self.log.end();
        let mut running = Running { runner: self, now, tasks: tasks.clone(), board: board.clone(), backoff };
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
                self.board.enter(Phase::Paused, Some("paused; the log is retained for it".to_owned()));
                tokio::select! { biased;
                    () = stop.cancelled() => return,
                    () = self.board.wake.notified() => continue,
                }
            }
            let waiting = self.board.clone();
            let begun = tokio::select! { biased;
                () = stop.cancelled() => return,
                () = waiting.wake.notified() => continue,
                begun = self.begin() => begun,
            };
            let reason = match begun {
                Ok((lease, beginning)) => match self.pump(sink, lease, beginning).await {
                    Ok(()) => continue,
                    Err(reason) => reason,
                },
                Err(error) => format!("cannot start: {error}"),
            };
            let wait = self.backoff.failed(&self.runner.random);
            if self.backoff.complains(Instant::now()) {
                tracing::warn!(sink = %self.runner.name, tree = %self.runner.tree, reason, retry_in = ?wait, "not running");
            }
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

    /// Loads the stored position and state, or determines the first position of a new sink.
    async fn beginning(&self, lease: &Lease) -> Result<Beginning, Error> {
        let SinkRunner { tree, name, log, cursors, random, leases, .. } = &self.runner;
        let (consumer, restored) = (consumer_of(name), leases.restored_log(tree, name).await?);
        let stored = cursors.register(&consumer).await?;
        let known = match cursors.sink(&consumer) {
            Some(known) => known,
            None => {
                // Older versions stored only the position, so the destination's state is unknown.
                let unseen = stored.is_some_and(|stored| stored.lsn > Lsn::ZERO);
                let known = StoredSink { unseen, ..StoredSink::begun(random) };
                // Store the instance first, so that an interrupted start keeps the same one.
                cursors.describe_sink(&consumer, known.clone(), Some(lease.fence())).await?;
                known
            }
        };
        let (from, fill) = match stored {
            Some(stored) => (stored, self.fill(None)),
            None if known.resnapshot => {
                // Deliver a snapshot of the whole tree and skip all older records.
                let (seed, end) = (log.seeded(), log.end());
                (end, Fill { seed, ..self.fill(Some(end.lsn.max(Lsn::ZERO.next()))) })
            }
            None => self.first_position(lease).await?,
        };
        Ok(Beginning { from, fill, known, restored })
    }

    /// Returns the first position of a new sink and the snapshot rows that it needs.
    async fn first_position(&self, lease: &Lease) -> Result<(Cursor, Fill), Error> {
        let SinkRunner { name, log, cursors, settings, .. } = &self.runner;
        let consumer = consumer_of(name);
        // The sink is already registered, so the log cannot be trimmed past the position chosen here.
        let start = match settings.start {
            Start::Beginning => {
                // A seed may have deleted keys that older records set, and the tombstones may be gone. A seeded tree
                // therefore starts with a snapshot. Read the seed number first, so that a seed that arrives in between
                // is delivered separately.
                let seed = log.seeded();
                let first = if seed > SeedNumber::ZERO { log.end() } else { log.first() };
                if first.lsn > Lsn::ZERO {
                    // No position is stored until the sink has the rows that precede it.
                    return Ok((first, Fill { seed, ..self.fill(Some(first.lsn)) }));
                }
                first
            }
            Start::Now | Start::At(_) => {
                let first = log.first();
                let now = if self.now.lsn < first.lsn { first } else { self.now };
                cursors.store_filled(&consumer, log.seeded(), lease.fence()).await?;
                if let Start::At(cursor) = settings.start { cursor } else { now }
            }
        };
        cursors.store(&consumer, start, lease.fence()).await?;
        Ok((start, self.fill(None)))
    }

    fn fill(&self, below: Option<Lsn>) -> Fill {
        let board = self.board.clone();
        let seed = self.runner.cursors.filled(&consumer_of(&self.runner.name));
        Fill { seed, below, on_filled: Arc::new(move |seed| board.filled(seed)) }
    }

    /// Lets a pump drive the sink while the lease is held; Ok when it was stopped or paused, or else why it ended.
    async fn pump(
        &mut self,
        sink: &mut dyn Sink,
        mut lease: Lease,
        Beginning { from, fill, known, restored }: Beginning,
    ) -> Result<(), String> {
        let SinkRunner { name, tree, log, cursors, letters, wall, settings, random, .. } = &self.runner;
        let board = self.board.clone();
        board.lacks(&fill, &known);
        let identity = SinkIdentity {
            name: name.clone(),
            epoch: lease.epoch(),
            on_position_lost: settings.on_position_lost,
            gone_since: None,
            board: board.clone(),
            cursors: cursors.clone(),
            fence: lease.fence(),
            restored,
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
        if !self.board.attach(handle, from) {
            // A pause or a stop came first. The position on the board is that of an earlier run.
            drop(lease.release().await);
            return Ok(());
        }
        self.backoff.reset();
        let ended = tokio::select! { biased;
            lost = self.keep(&mut lease) => Err(lost),
            lost = worker.drive(sink) => Ok(lost),
        };
        self.board.detach();
        let lost = match ended {
            Ok(lost) => lost,
            Err(lost) => {
                // Changes in flight may have arrived; the present holder of the lease delivers them again.
                if timeout(settings.pump.stop_budget, sink.close()).await.is_err() {
                    tracing::warn!(sink = %name, "sink not closed in time");
                }
                return Err(format!("the lease was lost: {lost}"));
            }
        };
        let stored = match &lost {
            Some(lost) => self.begin_anew(&lease, lost).await,
            None => self.store(&lease).await,
        };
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
    async fn keep(&self, lease: &mut Lease) -> Error {
        let mut troubles = Backoff::new(BackoffSettings::default());
        loop {
            sleep(self.runner.settings.checkpoint_every).await;
            let kept = match lease.renew().await {
                Ok(()) => self.store(lease).await,
                Err(error) => Err(error.into()),
            };
            match kept {
                Ok(()) => troubles.reset(),
                Err(error) if error.kind() == ErrorKind::Conflict || lease.is_stale() => return error,
                Err(error) => {
                    troubles.failed(&self.runner.random);
                    if troubles.complains(Instant::now()) {
                        tracing::warn!(sink = %self.runner.name, %error, "cannot store the position; retrying");
                    }
                }
            }
        }
    }

    /// Resets the sink, so that the next run delivers the whole tree.
    async fn begin_anew(&self, lease: &Lease, lost: &PositionLost) -> Result<(), Error> {
        let SinkRunner { name, tree, cursors, random, .. } = &self.runner;
        tracing::warn!(
            sink = %name,
            %tree,
            reason = lost.reason,
            "the position of the sink is lost; redelivering all data"
        );
        let anew = StoredSink { emptied: lost.emptied, ..StoredSink::anew(random) };
        cursors.begin_anew(&consumer_of(name), None, anew, Some(lease.fence())).await
    }

    async fn store(&self, lease: &Lease) -> Result<(), Error> {
        // Read the seed number first, so that the position read next is past that seed's rows.
        let filled = self.board.last_filled();
        let (cursors, consumer) = (&self.runner.cursors, consumer_of(&self.runner.name));
        let Some((durable, known)) = self.board.durable() else {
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

#[cfg(test)]
#[path = "destination_tests.rs"]
mod destination_tests;
#[cfg(test)]
#[path = "tests.rs"]
mod tests;
#[cfg(test)]
#[path = "went_back_tests.rs"]
mod went_back_tests;
