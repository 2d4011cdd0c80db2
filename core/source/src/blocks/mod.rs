//! [`BlockWriter`]: sends change events through the log to the source's one sink, without storing them in the tree.
//!
//! The sink's destination holds the position, and the other system keeps everything after it. Every loss in between is
//! repaired by a new run, which starts from the sink's report. `delivery` follows that report while a run lasts.

pub(crate) mod delivery;
mod window;

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidewire_core::ownership::FIRST_EPOCH;
use tidewire_core::record::Mutation;
use tidewire_core::reports::EventNeeds;
use tidewire_core::sink::EventBlock;
use tokio::time::{Instant, sleep};

use crate::context::SourceContext;
use crate::error::SourceError;
use crate::progress::{Confirmed, SourcePhase};
use crate::run::BatchQueue;

/// The longest position. It takes twice as much room in a report.
const MAX_POSITION_BYTES: usize = 24 << 10;
/// The time between two looks at the size of the log while a copy is paused.
const LOG_POLL: Duration = Duration::from_millis(100);

/// The sizes in bytes that bound the log of a [`BlockWriter`]. Only tests change them.
#[derive(Clone, Copy, Debug)]
pub struct BlockLimits {
    /// The size of the undelivered blocks at which the source waits.
    pub budget: u64,
    /// The size of the blocks after which the collector runs.
    pub collect_every: u64,
    /// The size of the log above which a copy pauses.
    pub copy_log: u64,
}

impl Default for BlockLimits {
    fn default() -> Self {
        Self { budget: 64 << 20, collect_every: 256 << 20, copy_log: 1 << 30 }
    }
}

/// Writes the blocks of one run of a source.
///
/// The runtime drops the run, and quietly starts another, when the sink restarts, follows another run, or delivers no
/// pending block for 30 seconds. It also stores each delivered position as that of the source, so the source must not
/// write batches itself. It may set its timeline.
pub struct BlockWriter {
    queue: Arc<BatchQueue>,
    limits: BlockLimits,
    position: Option<Bytes>,
    /// The epoch of the sink's owner, if it delivers at least once.
    at_least_once_epoch: Option<u64>,
    needs: EventNeeds,
    /// Set while the source copies, but pauses by itself when [`has_room_for_copy`](Self::has_room_for_copy) says so.
    pub can_pause_copy: bool,
    /// The size of the blocks since the collector was last asked to run, and the time of that request.
    uncollected: (u64, Instant),
}

impl std::fmt::Debug for BlockWriter {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("BlockWriter").field("limits", &self.limits).finish_non_exhaustive()
    }
}

impl BlockWriter {
    /// Waits until the sink follows this run, which can take arbitrarily long. Connect only afterwards. Cancel-safe,
    /// but each call starts over.
    pub async fn start(ctx: &SourceContext) -> Self {
        Self::start_with(ctx, BlockLimits::default()).await
    }

    /// Like [`start`](Self::start), with other limits.
    pub async fn start_with(ctx: &SourceContext, limits: BlockLimits) -> Self {
        let queue = ctx.queue().clone();
        let committed = queue.delivery.begin(&queue).await;
        let position = Some(committed).filter(|position| !position.is_empty()).or_else(|| ctx.position());
        let report = queue.delivery.reports().pop();
        let needs = report.as_ref().map(|report| report.needs).unwrap_or_default();
        let at_least_once_epoch = report.filter(|report| report.is_at_least_once).map(|report| report.epoch);
        let uncollected = (0, Instant::now());
        Self { queue, limits, position, at_least_once_epoch, needs, can_pause_copy: false, uncollected }
    }

    /// Returns what the sink asks of this run.
    pub fn needs(&self) -> EventNeeds {
        self.needs
    }

    /// Waits until the sink is at most about a second behind. Returns the size that the next block should not exceed.
    pub async fn keep_pace(&self) -> usize {
        let window = self.queue.delivery.window();
        self.queue.delivery.wait_for_backlog(window - window / 4).await;
        usize::try_from(window / 4).unwrap_or(usize::MAX)
    }

    /// Returns whether the sink may repeat events, and therefore needs their places in the other system for their IDs.
    pub fn is_at_least_once(&self) -> bool {
        self.at_least_once_epoch.is_some()
    }

    /// Returns whether a former owner of the sink may have delivered and confirmed events after the position. Nothing
    /// fences it, and its progress may be lost with it. The source then resumes from what the other system has confirmed.
    pub fn may_be_overtaken(&self) -> bool {
        self.at_least_once_epoch.is_some_and(|epoch| epoch > u64::from(FIRST_EPOCH))
    }

    /// Returns the position to resume from. If the destination has none, because it is new or has lost its progress,
    /// this is the last delivered position that the tree has stored.
    pub fn position(&self) -> Option<Bytes> {
        self.position.clone()
    }

    /// Returns a handle that follows the delivered position, which alone may be confirmed to the other system. It is
    /// the same as [`SourceContext::confirmed`].
    pub fn delivered(&self) -> Confirmed {
        Confirmed::new(self.queue.confirmations.confirmed.clone())
    }

    /// Returns the largest size that the events and the position of a block may have together.
    pub fn max_bytes(&self) -> usize {
        self.queue
            .limits
            .record_bytes
            .saturating_sub(self.queue.delivery.key.len() + EventBlock::HEADER_BYTES)
    }

    /// Queues a block. It waits while the sink is too far behind, and in the phase [`SourcePhase::Snapshot`] also while
    /// the log is too large. If the future is dropped before it completes, the block is not queued.
    ///
    /// # Errors
    /// Returns a halt if the block or its position is too large.
    pub async fn write(
        &mut self,
        ctx: &SourceContext,
        events: Bytes,
        position: Bytes,
    ) -> Result<(), SourceError> {
        let bytes = events.len() + position.len();
        let max_position = MAX_POSITION_BYTES.min(self.queue.limits.position_bytes);
        if position.len() > max_position {
            let message = format!("a position has {} bytes, but the limit is {max_position}", position.len());
            return Err(SourceError::halt(message));
        }
        self.check_size("a change event", bytes)?;
        // A source that always has data must not keep the runtime from storing it.
        tokio::task::coop::consume_budget().await;
        self.queue.delivery.wait_for_backlog(self.limits.budget.saturating_sub(bytes as u64)).await;
        let is_copying = ctx.reporter().0.lock().phase == SourcePhase::Snapshot;
        self.bound_log(is_copying && !self.can_pause_copy).await;
        self.queue.wait_for_room().await;
        self.queue.delivery.push(&self.queue, events, position);
        self.uncollected.0 += bytes as u64;
        Ok(())
    }

    /// Stores the description of the table with the given prefix in the tree, ahead of all later blocks.
    ///
    /// # Errors
    /// Returns a halt if it is too large.
    pub fn describe(&self, prefix: &str, description: Bytes) -> Result<(), SourceError> {
        self.check_size("the description of a table", prefix.len() + description.len())?;
        let write = Mutation::set(self.queue.keys.table(prefix.as_bytes()), description);
        self.queue.push([], vec![write], None, false);
        Ok(())
    }

    /// Adds the events of one block to the changes that the status counts.
    pub fn count_events(&self, events: u64) {
        self.queue.delivery.shared.status.lock().count_changes(events, u64::from(events > 0));
    }

    /// Waits until the sink has delivered every block, and the tree has stored that position. Cancel-safe.
    pub async fn flush(&self) {
        self.queue.delivery.wait_for_backlog(0).await;
        self.queue.flush().await;
    }

    /// Checks that a record of the tree can hold `bytes`.
    ///
    /// # Errors
    /// Returns a halt that names `subject`.
    pub fn check_size(&self, subject: &str, bytes: usize) -> Result<(), SourceError> {
        if bytes <= self.max_bytes() {
            return Ok(());
        }
        Err(SourceError::halt(format!(
            "{subject} needs {bytes} bytes, but the limit is {}; raise limits.max_record_bytes on every site",
            self.max_bytes()
        )))
    }

    /// Asks the collector to run when that is due, and pauses a copy while the log is too large.
    async fn bound_log(&mut self, is_copying: bool) {
        let tree = self.queue.tree();
        // Such a pass takes snapshots, which are not worth their cost if the tree also has many keys.
        let is_small = || tree.last_snapshot().is_none_or(|last| last.bytes < self.limits.collect_every / 8);
        if self.uncollected.0 >= self.limits.collect_every && is_small() {
            tree.source_access().request_collection();
            self.uncollected = (0, Instant::now());
        }
        while is_copying && !self.has_room_for_copy() {
            sleep(LOG_POLL).await;
        }
    }

    /// Returns whether the log is small enough for a copy. If not, the status says so until a later call finds room.
    pub fn has_room_for_copy(&mut self) -> bool {
        let (tree, status) = (self.queue.tree(), &self.queue.delivery.shared.status);
        if tree.bounds().retained_bytes <= self.limits.copy_log {
            status.lock().log_wait.end();
            return true;
        }
        let cause = match tree.source_access().log_holder() {
            Some(holder) => format!("it is retained for {holder}"),
            None => "the collector has not run".to_owned(),
        };
        let reason = format!(
            "the copy is paused while the log exceeds {} MiB; {cause}; see `tidewire gc {}`",
            self.limits.copy_log >> 20,
            tree.identity().tree
        );
        let paused_for = status.lock().log_wait.extend(reason);
        if self.uncollected.1.elapsed() >= (paused_for / 2).clamp(Duration::from_secs(1), delivery::PATIENCE)
        {
            tree.source_access().request_collection();
            self.uncollected = (0, Instant::now());
        }
        false
    }
}
