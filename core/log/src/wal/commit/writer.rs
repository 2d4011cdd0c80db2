//! [`Writer`], which assigns positions under one lock and acknowledges each write once it is durable and applied.
//!
//! The LSN, the HLC and the offset are assigned together, so all three have the same order for each origin. A position
//! is never assigned twice, and a failed group leaves a gap. The committer writes and applies the groups.

use std::sync::Arc;
use std::sync::atomic::AtomicU64;
use std::time::Duration;

use parking_lot::{Mutex, MutexGuard};
use tokio::sync::Notify;

use super::failure::LogState;
use super::group_commit::{CommitRole, Placed};
use super::job::Decider;
use super::queue::{Queued, Write};
use super::round::{Conditional, Lookup};
use super::runner::CommitRunner;
use super::state::WriterState;
use crate::causal::VersionVector;
use crate::clock::HybridClock;
use crate::error::Error;
use crate::id::{GroupSequence, Hlc, Incarnation, Lsn, Offset, OriginTag, PartitionId, TreeName};
use crate::limits::{Limits, MAX_GROUPS_IN_FLIGHT};
use crate::record::{Group, Mutation};
use crate::wal::WalMetrics;
use crate::wal::metrics::LogMetrics;
use crate::wal::provider::storage::WalStorage;

/// How often an append asks for room below the clock's ceiling before it gives up.
const CLOCK_TRIES: u32 = 8;

/// The receiver of durable groups, which applies them. The tree implements this trait.
pub trait DurableGroups: Send + Sync + 'static {
    /// Applies a group. Called once for each group, in log order, before its writers are woken.
    fn apply(&self, group: &Arc<Group>);

    /// Calls `read` once with a consistent view of the applied keys, for [`append_if`](Writer::append_if). The default
    /// view is empty.
    fn show(&self, read: &mut dyn FnMut(Lookup<'_>)) {
        read(&|_| None);
    }

    /// Like [`show`](Self::show), for a round with jobs. Required only if jobs are submitted.
    fn show_with_decider(&self, _read: &mut dyn FnMut(Lookup<'_>, &mut dyn Decider)) {}

    /// Returns `true` if all readers of the log need only the latest value of this key. A round of conditional writes
    /// then writes the key only once.
    fn is_summary(&self, _key: &[u8]) -> bool {
        false
    }

    /// Returns `true` if a task is waiting for applied groups, or has been woken by one and has not run yet.
    ///
    /// While this is `false`, an event loop may commit several groups in a row without a yield, because no task needs
    /// its thread.
    fn is_followed(&self) -> bool {
        true
    }
}

/// The settings and components of a writer.
pub struct WriterConfig {
    /// The name of the tree, for messages and metrics.
    pub tree: TreeName,
    /// The tag of the local site.
    pub origin: OriginTag,
    /// The incarnation of this log.
    pub incarnation: Incarnation,
    /// The number of partitions.
    pub partitions: u16,
    /// The limits of the log.
    pub limits: Limits,
    /// The clock of the site.
    pub clock: Arc<HybridClock>,
    /// The provider that makes groups durable.
    pub storage: Arc<dyn WalStorage>,
    /// The executor for committers.
    pub runner: CommitRunner,
    /// The receiver that applies durable groups.
    pub groups: Arc<dyn DurableGroups>,
    /// The metrics to update.
    pub metrics: WalMetrics,
}

/// The positions at which a writer starts, which follow everything that recovery found.
#[derive(Clone, Debug, Default)]
pub struct WriterStart {
    /// The next LSN.
    pub lsn: Lsn,
    /// The sequence number of the next group.
    pub sequence: GroupSequence,
    /// The next offset of each partition; empty for a new log.
    pub offsets: Vec<Offset>,
    /// The highest applied HLC of each remote origin.
    pub observed: VersionVector,
}

pub(super) struct WriterShared {
    pub(super) tree: TreeName,
    pub(super) origin: OriginTag,
    pub(super) incarnation: Incarnation,
    pub(super) limits: Limits,
    pub(super) clock: Arc<HybridClock>,
    pub(super) storage: Arc<dyn WalStorage>,
    pub(super) runner: CommitRunner,
    pub(super) groups: Arc<dyn DurableGroups>,
    pub(super) metrics: LogMetrics,
    /// How many groups may be in flight.
    pub(super) in_flight: usize,
    pub(super) state: Mutex<WriterState>,
    /// Wakes waiting tasks: there is room, or nothing is pending any more.
    pub(super) changed: Notify,
    /// There is something to watch.
    pub(super) stirred: Notify,
    /// The number of records in the group that was applied last.
    pub(super) last_records: AtomicU64,
    /// The number of writers that wait for room.
    pub(super) waiting_writers: AtomicU64,
    /// The number of pauses that keep writers waiting.
    pub(super) pauses: AtomicU64,
    /// The number of records that a drain has given up on.
    pub(super) abandoned_records: AtomicU64,
    /// A committer waits for more writers.
    #[cfg(test)]
    pub(super) lingers: std::sync::atomic::AtomicBool,
}

/// The handle for appending to a log. Cheap to clone.
#[derive(Clone)]
pub struct Writer(Arc<WriterShared>);

impl std::fmt::Debug for Writer {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Writer").field("tree", &self.0.tree).finish_non_exhaustive()
    }
}

impl Writer {
    /// Creates a writer that continues the log at `start`.
    pub fn new(config: WriterConfig, start: WriterStart) -> Self {
        let state = WriterState::new(config.origin, config.partitions, start);
        Self(Arc::new(WriterShared {
            metrics: config.metrics.of(&config.tree),
            in_flight: config.storage.in_flight().clamp(1, MAX_GROUPS_IN_FLIGHT),
            tree: config.tree,
            origin: config.origin,
            incarnation: config.incarnation,
            limits: config.limits,
            clock: config.clock,
            storage: config.storage,
            runner: config.runner,
            groups: config.groups,
            state: Mutex::new(state),
            changed: Notify::new(),
            stirred: Notify::new(),
            last_records: AtomicU64::new(0),
            waiting_writers: AtomicU64::new(0),
            pauses: AtomicU64::new(0),
            abandoned_records: AtomicU64::new(0),
            #[cfg(test)]
            lingers: std::sync::atomic::AtomicBool::default(),
        }))
    }

    pub(super) fn shared(&self) -> &Arc<WriterShared> {
        &self.0
    }

    /// Returns the tag of the local site.
    #[inline]
    pub fn origin(&self) -> OriginTag {
        self.0.origin
    }

    /// Commits mutations of distinct keys atomically, with one HLC and in one group. Returns the HLC once they are
    /// durable and applied.
    ///
    /// If the future is dropped after its first poll, the mutations may or may not be committed. The state and the log
    /// agree either way.
    ///
    /// # Errors
    /// Returns `Unavailable` if the log failed or is stopping. Nothing was applied, and nothing appears after a restart
    /// unless the detail is [`OutcomeUnknown`](crate::error::ErrorDetail::OutcomeUnknown).
    pub async fn append(&self, mutations: &[Mutation]) -> Result<Hlc, Error> {
        let hlc = self.append_guarded(mutations, &|| true).await?;
        Ok(hlc.expect("the guard always passes"))
    }

    /// Like [`append`](Self::append), but writes nothing and returns `None` unless `guard` returns `true`. It is called
    /// under the lock that assigns the positions, and must not block.
    pub async fn append_guarded(
        &self,
        mutations: &[Mutation],
        guard: &(dyn Fn() -> bool + Sync),
    ) -> Result<Option<Hlc>, Error> {
        let bytes: usize = mutations.iter().map(Mutation::record_bytes).sum();
        let mut tries = CLOCK_TRIES;
        loop {
            let mut wall = Some(self.0.clock.ready_to_write(&self.0.limits).await?);
            // After a wait for room the wall clock is read again.
            match self.0.with_room(|| self.0.place(mutations, bytes, wall.take(), guard)).await {
                Ok(None) => return Ok(None),
                Ok(Some((hlc, placed))) => {
                    placed.wait(&self.0).await?;
                    return Ok(Some(hlc));
                }
                // A page from a site with a faster clock used up the space below the ceiling that `ready` had found.
                Err(_) if tries > 0 && !self.0.clock.has_room() => tries -= 1,
                Err(error) => return Err(error),
            }
        }
    }

    /// Decides a conditional write and commits its mutations atomically. Returns the HLC once they are durable and
    /// applied.
    ///
    /// The keys that the write reads do not change between the decision and its records. Remote writes that arrive
    /// later may have lower or higher versions. Dropping the future has the same effect as for
    /// [`append`](Self::append).
    ///
    /// # Errors
    /// Returns the error of the decision, once the data that it was based on is durable. Otherwise fails like
    /// [`append`](Self::append).
    pub async fn append_if(&self, write: &Conditional) -> Result<Hlc, Error> {
        let mut tries = CLOCK_TRIES;
        loop {
            self.0.clock.ready_to_write(&self.0.limits).await?;
            let (queued, waiter) = Queued::new(Write::Conditional(write.clone()));
            let mut queued = Some(queued);
            let accepted = self.0.with_room(|| self.0.queue(&mut queued)).await;
            let part = accepted.inspect_err(|error| queued.into_iter().for_each(|it| it.fail(error)))?;
            part.play(&self.0).await;
            match waiter.answer().await? {
                Ok(hlc) => return Ok(hlc),
                Err(_) if tries > 0 => tries -= 1,
                Err(error) => return Err(error),
            }
        }
    }

    /// Returns, for each remote origin, the highest HLC that a local write may have seen.
    pub fn observed(&self) -> VersionVector {
        self.0.state.lock().observed.clone()
    }

    /// Makes all later local writes use at least these offsets and depend on `observed`. The caller is responsible for
    /// advancing the clock.
    pub fn step_above(&self, offsets: &[(PartitionId, Offset)], observed: &VersionVector) {
        self.0.state.lock().step_above(offsets, observed);
    }

    /// Returns the closed timestamp of the local origin, and the end of the applied log.
    ///
    /// The applied log contains every local write up to that timestamp. Returns `None` while a write is being decided,
    /// pending or in flight, or while the log has failed.
    ///
    /// # Errors
    /// Fails if the clock has reached its ceiling and cannot store a new one.
    pub async fn resolved(&self) -> Result<Option<(Hlc, Lsn)>, Error> {
        self.0.clock.ready().await?;
        let state = self.0.state.lock();
        if state.in_round || !state.flights.is_empty() || state.failure.is_some() || !state.pending.is_empty()
        {
            return Ok(None);
        }
        if state.closure.withholds_promises() {
            return Ok(None);
        }
        // Taken under the lock that gives out positions: every later write gets a higher HLC.
        let Ok(closed) = self.0.clock.tick() else { return Ok(None) };
        Ok(Some((closed, state.next_lsn)))
    }

    /// Returns `true` if the log works and no local write up to `hlc` is pending or in flight. Later writes do not
    /// matter. `hlc` must be a timestamp that the clock has already issued.
    pub fn has_applied(&self, hlc: Hlc) -> bool {
        let state = self.0.state.lock();
        let pending = state.pending.local().next().map(|record| record.hlc);
        let oldest = state.flights.oldest_of(self.0.origin).or(pending);
        let may_be_in_round =
            (state.in_round && hlc > state.round_floor) || state.closure.may_write_up_to(hlc);
        state.failure.is_none() && !may_be_in_round && oldest.is_none_or(|oldest| oldest > hlc)
    }

    /// Returns an HLC that covers every local write that has passed its guard or is being decided.
    pub fn last_issued(&self) -> Hlc {
        let _positions = self.0.state.lock();
        self.0.clock.last()
    }

    /// Returns the number of bytes waiting to be committed.
    pub fn pending_bytes(&self) -> u64 {
        let state = self.0.state.lock();
        (state.pending.bytes() + state.queue.bytes()) as u64
    }

    /// Returns an HLC up to which every local write is applied.
    ///
    /// Returns `None` while a local write is being decided, pending or in flight, or while the log has failed. Remote
    /// writes in flight do not matter.
    pub async fn local_promise(&self) -> Option<Hlc> {
        self.0.clock.ready().await.ok()?;
        let state = Some(self.0.state.lock())
            .filter(|state| !state.in_round && !state.closure.withholds_promises())?;
        if state.flights.holds(self.0.origin) || state.failure.is_some() || state.pending.has_local() {
            return None;
        }
        // Taken under the lock that gives out positions, as in `resolved`.
        self.0.clock.tick().ok()
    }

    /// Whether a group is being applied: until then it is not counted who wrote it.
    #[cfg(test)]
    pub(in crate::wal) fn is_applying(&self) -> bool {
        self.0.state.lock().flights.is_applying()
    }

    /// Whether a committer is at work, and would also take the next write.
    #[cfg(test)]
    pub(in crate::wal) fn has_committer(&self) -> bool {
        self.0.state.lock().slot.is_on()
    }

    /// Whether a committer waits for more writers: the moment that it waits has begun.
    #[cfg(test)]
    pub(in crate::wal) fn lingers(&self) -> bool {
        self.0.lingers.load(std::sync::atomic::Ordering::Relaxed)
    }

    /// Returns the error that writes currently fail with, if any.
    pub fn failure(&self) -> Option<Error> {
        let state = self.0.state.lock();
        let failure = || state.failure.as_ref().map(|failure| failure.cause.undone.clone());
        state.halted.clone().or_else(failure).or_else(|| state.closure.refusal.clone())
    }

    /// Permanently rejects new writes, local and replicated, with `cause`. Writes that were already accepted finish.
    pub fn halt(&self, cause: Error) {
        let mut state = self.0.state.lock();
        state.halted.get_or_insert(cause);
        self.0.metrics.latched.set(1);
    }

    /// Updates the gauge of failing writes, which also covers those that are refused for lack of disk space.
    pub fn show_failing(&self) {
        let state = self.0.state.lock();
        let is_failing = state.failure.is_some() || state.halted.is_some() || self.0.limits.disk.is_full();
        self.0.metrics.latched.set(i64::from(is_failing));
    }

    /// Returns whether the log accepts writes and, if it does not, the cause and the progress of the repair.
    pub fn log_state(&self) -> LogState {
        self.0.state.lock().log_state()
    }

    /// Enforces the deadlines of groups in flight and retries the repair of a failed log. Runs until it is dropped, and
    /// uses no timer while the log is idle.
    pub async fn watch_deadlines(&self) {
        self.0.watch().await;
    }

    /// Rejects new writes and makes the pending ones durable. Abandons any that remain after `budget`.
    pub async fn drain(&self, budget: Duration) {
        self.0.state.lock().stopping = true;
        if tokio::time::timeout(budget, self.settled()).await.is_err() {
            tracing::warn!(tree = %self.0.tree, "timed out flushing the log at shutdown; the remaining writes fail");
            self.0.count_abandoned();
            self.0.abandon();
        }
    }

    /// Simulates a crash: abandons pending writes, and waits up to the commit deadline for the groups in flight.
    pub async fn kill(&self) {
        self.abandon();
        let _ = tokio::time::timeout(self.0.limits.commit_deadline(), self.settled()).await;
    }

    /// Rejects new writes and fails the pending ones, without waiting.
    pub fn abandon(&self) {
        self.0.abandon();
    }

    async fn settled(&self) {
        loop {
            let changed = self.0.changed.notified();
            tokio::pin!(changed);
            changed.as_mut().enable();
            if self.0.state.lock().is_settled() {
                return;
            }
            changed.await;
        }
    }
}

impl WriterShared {
    /// Locks the state, or fails if the log does not accept writes.
    pub(super) fn admit(self: &Arc<Self>) -> Result<MutexGuard<'_, WriterState>, Error> {
        let mut state = self.state.lock();
        if state.stopping {
            return Err(Error::shutting_down());
        }
        if let Some(cause) = &state.halted {
            return Err(cause.clone());
        }
        if let Some(failure) = &state.failure {
            let cause = failure.cause.undone.clone();
            if failure.write_may_retry() {
                state.try_again();
                // The caller never commits here: it gets the error of its write at once.
                let _waits = self.start(state);
            }
            return Err(cause);
        }
        if let Some(refusal) = &state.closure.refusal {
            return Err(refusal.clone());
        }
        Ok(state)
    }

    /// Takes a write and has it wait for its round, if there is room for it.
    pub(super) fn queue(self: &Arc<Self>, write: &mut Option<Queued>) -> Result<Option<CommitRole>, Error> {
        let mut state = self.admit()?;
        let free = self.limits.pending_bytes.saturating_sub(state.queue.bytes());
        let Some(queued) = write.take_if(|queued| state.queue.is_empty() || queued.write.held() <= free)
        else {
            state.queue.has_overflowed = true;
            return Ok(None);
        };
        state.queue.push(queued);
        Ok(Some(self.start(state)))
    }

    /// Gives mutations their positions, if there is room for them. The inner `None` means that `guard` refused.
    fn place(
        self: &Arc<Self>,
        mutations: &[Mutation],
        bytes: usize,
        wall_millis: Option<u64>,
        guard: &dyn Fn() -> bool,
    ) -> Result<Option<Option<(Hlc, Placed)>>, Error> {
        let mut state = self.admit()?;
        if !guard() {
            return Ok(Some(None));
        }
        if !state.has_room(bytes, mutations.len(), &self.limits) {
            return Ok(None);
        }
        let hlc = wall_millis.map_or_else(|| self.clock.tick(), |wall| self.clock.tick_at(wall))?;
        for mutation in mutations {
            state.push(&mutation.view(), hlc, mutations.len() > 1);
        }
        state.pending.add_writer();
        let ticket = state.pending.ticket.clone();
        let part = self.start(state);
        Ok(Some(Some((hlc, Placed { ticket, part }))))
    }
}
