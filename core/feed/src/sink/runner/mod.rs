//! [`SinkRunner`]: runs one sink of a tree, from its lease to its checkpoint, over failures and restarts.
//!
//! It takes the lease, starts at the stored position, lets a pump drive the sink, stores the durable position once a
//! second, and gives the lease back at the end. The position is kept in the log's registry of consumers alone, so no
//! second copy can differ, and it is written only while the lease is held. What the sink said of its destination there is
//! stored with it. The number of the last seed whose rows were delivered is stored beside it, never before the position
//! behind those rows.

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

/// How a runner goes about its work.
#[derive(Clone, Debug)]
pub struct SinkSettings {
    /// Of the pump. Waits between failed runs grow from 1 s to 60 s; the sink is left alone until there is something.
    pub pump: PumpSettings,
    /// How often the position is stored. Default 1 s.
    pub checkpoint_every: Duration,
    /// A destination that has not answered for this long is stalled. Default 30 s.
    pub stall_after: Duration,
    /// Where a sink starts that has never run. Default: with the oldest change that is retained.
    pub start: Start,
    /// What it does when the destination is another one, or the log does not hold its position. Default: stop.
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

/// Everything that a sink needs to be run.
pub struct SinkRunner {
    /// The tree.
    pub tree: TreeName,
    /// The sink's name.
    pub name: SinkName,
    /// The log to read.
    pub log: Arc<dyn PumpLog>,
    /// Where the position is kept.
    pub cursors: Arc<Registry>,
    /// The leases of the sinks.
    pub leases: Leases,
    /// The records that its destination refuses.
    pub letters: Arc<DeadLetters>,
    /// How.
    pub settings: SinkSettings,
    /// The cluster's wall clock.
    pub wall: Arc<dyn WallClock>,
    /// The seeded generator of this sink.
    pub random: Random,
    /// Where to count.
    pub metrics: SinkMetrics,
}

/// Where a run begins, and what is known of the sink there.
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
    /// Starts to run a sink, unless it is paused, until the handle or the tasks stop it.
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
                self.board.enter(Phase::Paused, Some("paused; it keeps its hold on the log".to_owned()));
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
                Err(error) => format!("cannot begin: {error}"),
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
                // Not to wait for ourselves at the next attempt.
                drop(lease.release().await);
                Err(error)
            }
        }
    }

    /// The stored position, or the first one of a sink that has none, and what belongs to it.
    async fn beginning(&self, lease: &Lease) -> Result<Beginning, Error> {
        let SinkRunner { tree, name, log, cursors, random, leases, .. } = &self.runner;
        let (consumer, restored) = (consumer_of(name), leases.restored_log(tree, name).await?);
        let stored = cursors.register(&consumer).await?;
        let known = match cursors.sink(&consumer) {
            Some(known) => known,
            None => {
                // A version that stored positions alone did not ask for destinations.
                let unseen = stored.is_some_and(|stored| stored.lsn > Lsn::ZERO);
                let known = StoredSink { unseen, ..StoredSink::begun(random) };
                // An interrupted beginning is still the same one.
                cursors.describe_sink(&consumer, known.clone(), Some(lease.fence())).await?;
                known
            }
        };
        let (from, fill) = match stored {
            Some(stored) => (stored, self.fill(None)),
            None if known.resnapshot => {
                // All that the state holds, and nothing older than that.
                let (seed, end) = (log.seeded(), log.end());
                (end, Fill { seed, ..self.fill(Some(end.lsn.max(Lsn::ZERO.next()))) })
            }
            None => self.first_position(lease).await?,
        };
        Ok(Beginning { from, fill, known, restored })
    }

    /// The first position of a sink that has never run, and what it lacks that the log does not hold.
    async fn first_position(&self, lease: &Lease) -> Result<(Cursor, Fill), Error> {
        let SinkRunner { name, log, cursors, settings, .. } = &self.runner;
        let consumer = consumer_of(name);
        // The log keeps what this sink may need from here on; only now its first position is looked up.
        let start = match settings.start {
            Start::Beginning => {
                // What of the log is older than a seed may be dead by it, and what says so may be forgotten: then it begins with
                // the state. Looked at in this order: a seed that comes in between is handed over by itself.
                let seed = log.seeded();
                let first = if seed > SeedNumber::ZERO { log.end() } else { log.first() };
                if first.lsn > Lsn::ZERO {
                    // No position is stored before it has what lies below the first one.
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
            tracing::warn!(sink = %name, %error, "the last position is not stored; the next run delivers some again");
        });
        lease.release().await.unwrap_or_else(|error| {
            tracing::warn!(sink = %name, %error, "the lease is not released; it ends by itself");
        });
        lost.map_or(Ok(()), |lost| Err(format!("everything is delivered anew: {}", lost.reason)))
    }

    /// Stores the position and shows life, until the lease is lost.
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
                        tracing::warn!(sink = %self.runner.name, %error, "position not stored; tried again in a moment");
                    }
                }
            }
        }
    }

    /// Has the next run deliver everything that the tree holds.
    async fn begin_anew(&self, lease: &Lease, lost: &PositionLost) -> Result<(), Error> {
        let SinkRunner { name, tree, cursors, random, .. } = &self.runner;
        tracing::warn!(sink = %name, %tree, reason = lost.reason, "the position of the sink is lost; everything is delivered anew");
        let anew = StoredSink { emptied: lost.emptied, ..StoredSink::anew(random) };
        cursors.begin_anew(&consumer_of(name), None, anew, Some(lease.fence())).await
    }

    async fn store(&self, lease: &Lease) -> Result<(), Error> {
        // Looked at in this order: what was delivered of a seed lies below what is durable since.
        let filled = self.board.last_filled();
        let (cursors, consumer) = (&self.runner.cursors, consumer_of(&self.runner.name));
        let Some((durable, known)) = self.board.durable() else {
            // It has no position yet, and may have written there.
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
