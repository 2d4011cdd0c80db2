//! [`BatchQueue`]: the batches of one run that are not stored yet, and the loop that stores them.
//!
//! One pipeline of batches is in flight at a time, while the source fills the next. Each write expects the record that
//! the one before it wrote, so the tree itself refuses a gap or a repetition.

use std::collections::{BTreeMap, HashMap, VecDeque};
use std::pin::pin;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_core::error::{Error, ErrorDetail, ErrorKind};
use tidewire_core::id::Version;
use tidewire_core::limits::{MAX_BATCH_OPERATIONS, MAX_KEY_BYTES};
use tidewire_core::record::{Kind, Mutation};
use tidewire_core::tree::{CopiedBatch, SourceChanges, SourceKeys, SourceWrite, Tree};
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, timeout};

use super::confirmation::Confirmations;
use crate::batch::{BatchLimits, SourceBatch};
use crate::blocks::delivery::Delivery;
use crate::context::StoredValue;
use crate::error::SourceError;
use crate::host::SourceHost;
use crate::record::SiteRecord;
use crate::runner::SourceShared;

/// The pause before a write is tried again that the tree could not take.
const RETRY_PAUSE: Duration = Duration::from_millis(200);
/// The queue holds this many pipelines: one in flight, and one that is being filled.
const PIPELINES: usize = 2;
/// With values on disk, a pipeline has at most this fraction of the memory limit. It becomes one group of the log, and
/// the queue, the log, the state and every sink each hold several whole groups.
const MEMORY_DIVISOR: u64 = 256;
/// The size of a pipeline of change events. Those groups are nearly all the memory that their tree needs.
const BLOCK_PIPELINE_BYTES: usize = 1 << 20;

struct QueuedBatch {
    write: Arc<SourceWrite>,
    /// The position that the batch has set.
    position: Option<Bytes>,
    bytes: usize,
    /// Whether the batch must be stored together with the one before it.
    is_joined: bool,
}

impl QueuedBatch {
    fn records(&self) -> usize {
        self.write.changes.len() + self.write.internal.len() + self.write.items.records() + 1
    }

    fn new_marks(&self) -> impl Iterator<Item = &Bytes> {
        self.write.internal.iter().filter(|mark| mark.kind == Kind::Set).map(|mark| &mark.key)
    }
}

struct QueueState {
    /// Includes the batches in flight.
    batches: VecDeque<QueuedBatch>,
    /// The number of batches that have been stored.
    stored: usize,
    bytes: usize,
    records: usize,
    /// This site's record after the last queued batch, and its encoding.
    tail: (SiteRecord, Bytes),
    /// How many queued batches set each mark.
    queued_marks: HashMap<Bytes, usize>,
    /// Whether the source has any marks, which deletes then have to look for.
    has_marks: bool,
    /// While batches that belong together are being queued, how many of them have been.
    joining: Option<usize>,
    is_closed: bool,
}

pub(crate) struct BatchQueue {
    shared: Arc<SourceShared>,
    pub(crate) keys: SourceKeys,
    record_key: Bytes,
    pub(crate) limits: BatchLimits,
    pub(crate) confirmations: Confirmations,
    pub(crate) delivery: Delivery,
    state: Mutex<QueueState>,
    filled: Notify,
    drained: Notify,
    closed: Notify,
}

impl BatchQueue {
    /// Creates the queue of a run that starts from this site's `record`.
    pub(crate) fn new(shared: Arc<SourceShared>, record: SiteRecord) -> Self {
        let (host, keys) = (&shared.host, SourceKeys::new(&shared.name));
        let (record_key, confirmations) = (keys.record(host.here()), Confirmations::new(shared.clone()));
        if let Some((stored, position)) = host.tree().local_value(&record_key).zip(record.position.clone()) {
            confirmations.add(stored.version, position);
        }
        let encoded = record.encode();
        let state = QueueState {
            batches: VecDeque::new(),
            stored: 0,
            bytes: 0,
            records: 0,
            tail: (record, encoded),
            queued_marks: HashMap::new(),
            has_marks: !host.tree().local_rows(&keys.mark(b""), None, 1).is_empty(),
            joining: None,
            is_closed: false,
        };
        let (filled, drained, closed) = (Notify::new(), Notify::new(), Notify::new());
        let (limits, state) = (BatchLimits::of(host.limits()), Mutex::new(state));
        let delivery = Delivery::new(shared.clone());
        Self { shared, keys, record_key, limits, confirmations, delivery, state, filled, drained, closed }
    }

    pub(crate) fn host(&self) -> &SourceHost {
        &self.shared.host
    }

    pub(crate) fn tree(&self) -> &Tree {
        self.shared.host.tree()
    }

    pub(crate) fn timeline_key(&self) -> Bytes {
        self.keys.timeline(self.shared.host.here())
    }

    pub(crate) fn has_owner(&self) -> bool {
        self.shared.status.lock().has_owner
    }

    pub(crate) fn range_delete_keys(&self) -> usize {
        self.shared.host.limits().range_delete_keys()
    }

    /// Returns the size up to which batches are stored together. A larger batch is stored alone.
    pub(crate) fn pipeline_bytes(&self) -> usize {
        if self.shared.status.lock().writes_blocks {
            return self.limits.batch_bytes.min(BLOCK_PIPELINE_BYTES);
        }
        let share = self.host().limits().memory.most() / MEMORY_DIVISOR;
        if share == 0 || !self.tree().has_values_on_disk() {
            return self.limits.batch_bytes;
        }
        self.limits.batch_bytes.min(usize::try_from(share).unwrap_or(usize::MAX))
    }

    pub(crate) async fn wait_for_room(&self) {
        self.wait_until(|state| {
            state.bytes < PIPELINES * self.pipeline_bytes()
                && state.records < PIPELINES * MAX_BATCH_OPERATIONS
        })
        .await;
    }

    pub(crate) async fn flush(&self) {
        self.wait_until(|state| state.batches.is_empty()).await;
    }

    /// Like [`flush`](Self::flush), but does not wait for batches that are queued later.
    pub(crate) async fn flush_queued(&self) {
        let queued = {
            let state = self.state.lock();
            state.stored + state.batches.len()
        };
        self.wait_until(|state| state.stored >= queued).await;
    }

    /// Returns the epoch in which this site runs the source.
    pub(crate) fn epoch(&self) -> u32 {
        self.state.lock().tail.0.active.unwrap_or(0)
    }

    pub(crate) async fn blocked_for(&self, duration: Duration) {
        loop {
            let blocked = self.shared.status.lock().blocked.as_ref().map(|(_, since)| since.elapsed());
            let left = duration.saturating_sub(blocked.unwrap_or_default());
            if left.is_zero() {
                return;
            }
            sleep(left).await;
        }
    }

    async fn wait_until(&self, is_done: impl Fn(&QueueState) -> bool) {
        while !is_done(&self.state.lock()) {
            let mut drained = pin!(self.drained.notified());
            drained.as_mut().enable();
            if !is_done(&self.state.lock()) {
                drained.await;
            }
        }
    }

    /// Queues a batch that is within the limits.
    pub(crate) fn push_batch(&self, batch: SourceBatch) {
        let marks = self.marks_of(&batch);
        let changes = batch.changes.into_iter().map(|change| match change.value {
            Some(value) => Mutation::set(change.key, value),
            None => Mutation::delete(change.key),
        });
        self.push(changes, marks, batch.position, batch.is_partial);
    }

    /// Queues batches that are within the limits, so that one pipeline stores them all.
    pub(crate) fn push_together(&self, batches: Vec<SourceBatch>) {
        self.state.lock().joining = Some(0);
        batches.into_iter().for_each(|batch| self.push_batch(batch));
        self.state.lock().joining = None;
        self.filled.notify_one();
    }

    pub(crate) fn push_timeline(&self, timeline: Bytes) {
        let is_partial = self.state.lock().tail.0.is_partial;
        self.push([], vec![Mutation::set(self.timeline_key(), timeline)], None, is_partial);
    }

    /// Stores a position that the sink of change events has committed, so that it is confirmed like any other.
    pub(crate) fn push_delivered(&self, position: &Bytes) {
        if !position.is_empty() {
            self.push([], Vec::new(), Some(position.clone()), false);
        }
    }

    /// Returns the writes that set the marks of tracked keys, and remove those of deleted keys.
    fn marks_of(&self, batch: &SourceBatch) -> Vec<Mutation> {
        let (mut state, mut marks) = (self.state.lock(), BTreeMap::new());
        for change in &batch.changes {
            state.has_marks |= change.is_tracked;
            if !change.is_tracked && (change.value.is_some() || !state.has_marks) {
                continue;
            }
            let mark = self.keys.mark(&change.key);
            // A key that leaves no room for the prefix of a mark stays untracked.
            if mark.len() > MAX_KEY_BYTES.min(self.limits.record_bytes) {
                continue;
            }
            if change.is_tracked {
                marks.insert(mark.clone(), Mutation::set(mark, Bytes::new()));
            } else if state.queued_marks.contains_key(&mark) || self.tree().local_value(&mark).is_some() {
                marks.insert(mark.clone(), Mutation::delete(mark));
            } else {
                marks.remove(&mark);
            }
        }
        marks.into_values().collect()
    }

    pub(crate) fn push(
        &self,
        changes: impl IntoIterator<Item = Mutation>,
        internal: Vec<Mutation>,
        position: Option<Bytes>,
        is_partial: bool,
    ) {
        let changes = SourceChanges::from_iter(changes);
        // All sites share the keys of descriptions, so a former owner's late write of one must be noticed too.
        let is_shared = |write: &Mutation| write.key.starts_with(&self.keys.table(b""));
        // Blocks carry their own descriptions, so such a write does no harm to them.
        let is_counted =
            !changes.is_empty() || internal.iter().any(is_shared) && !self.shared.status.lock().writes_blocks;
        self.push_write(
            SourceWrite { changes, internal, ..SourceWrite::default() },
            is_counted,
            position,
            is_partial,
        );
    }

    /// Queues a batch of a source of the type `trees`.
    pub(crate) fn push_copy(&self, CopiedBatch { changes, items, position }: CopiedBatch) {
        let (changes, internal) = (SourceChanges::from_iter(changes), vec![position]);
        self.push_write(
            SourceWrite { changes, internal, items, ..SourceWrite::default() },
            true,
            None,
            false,
        );
    }

    /// Completes a write with this site's record, and queues it. A counted write is late if a successor does not have it.
    fn push_write(&self, write: SourceWrite, is_counted: bool, position: Option<Bytes>, is_partial: bool) {
        let SourceWrite { changes, internal, items, .. } = write;
        let mut state = self.state.lock();
        let (record, encoded) = &mut state.tail;
        record.batches += u64::from(is_counted);
        record.is_partial = is_partial;
        if position.is_some() {
            record.position.clone_from(&position);
        }
        let expected = std::mem::replace(encoded, record.encode());
        if expected == *encoded && internal.is_empty() {
            return;
        }
        let bytes = changes.bytes()
            + internal.iter().map(Mutation::record_bytes).sum::<usize>()
            + items.bytes()
            + encoded.len();
        let write =
            SourceWrite { expected: Some(expected), record: Some(encoded.clone()), changes, internal, items };
        let is_joined = state.joining.is_some_and(|count| count > 0);
        state.joining = state.joining.map(|count| count + 1);
        let batch = QueuedBatch { write: Arc::new(write), position, bytes, is_joined };
        batch.new_marks().for_each(|mark| *state.queued_marks.entry(mark.clone()).or_default() += 1);
        state.bytes += bytes;
        state.records += batch.records();
        state.batches.push_back(batch);
        if state.batches.len() == 1 {
            self.filled.notify_one();
        }
    }

    /// Returns the value that `key` has after the queued batches, or `None` if none of them writes it.
    pub(crate) fn queued_value(&self, key: &[u8]) -> Option<Option<StoredValue>> {
        let writes = |change: &&Mutation| match &change.end_key {
            Some(end) => change.key <= key && key < &end[..],
            None => change.key == key,
        };
        self.state.lock().batches.iter().rev().find_map(|batch| {
            let change = batch.write.changes.iter().rev().find(writes)?;
            let mark = self.keys.mark(key);
            let is_own = batch.new_marks().any(|set| *set == mark);
            Some((change.kind == Kind::Set).then(|| StoredValue { value: change.value.clone(), is_own }))
        })
    }

    /// Makes [`store_all`](Self::store_all) return after the pipeline in flight.
    pub(crate) fn close(&self) {
        self.state.lock().is_closed = true;
        self.filled.notify_one();
        self.closed.notify_one();
    }

    /// Stores batches until the queue is closed, or one of them can never be stored.
    pub(crate) async fn store_all(&self) -> Result<(), SourceError> {
        while let Some(writes) = self.next_pipeline() {
            if writes.is_empty() {
                self.filled.notified().await;
                continue;
            }
            let (versions, error) =
                self.tree().source_access().write_for_source(&self.record_key, writes).await;
            if let Some(last) = versions.last() {
                self.remove_stored(versions.len(), *last);
            }
            if let Some(error) = error {
                self.recover(error).await?;
            }
        }
        Ok(())
    }

    /// Returns the first batches that fit into one group of the log, or `None` if the queue is closed. Joined batches
    /// count as one.
    fn next_pipeline(&self) -> Option<Vec<Arc<SourceWrite>>> {
        let max_bytes = self.pipeline_bytes();
        let (state, mut bytes, mut records) = (self.state.lock(), 0, 0);
        let (complete, mut fitting) = (state.batches.len() - state.joining.unwrap_or(0), 0);
        for (index, batch) in state.batches.iter().take(complete).enumerate() {
            (bytes, records) = (bytes + batch.bytes, records + batch.records());
            if fitting > 0 && (bytes > max_bytes || records > MAX_BATCH_OPERATIONS) {
                break;
            }
            if !state.batches.get(index + 1).is_some_and(|next| next.is_joined) {
                fitting = index + 1;
            }
        }
        (!state.is_closed)
            .then(|| state.batches.iter().take(fitting).map(|batch| batch.write.clone()).collect())
    }

    /// Removes the first `count` batches, the last of which the tree has stored with `version`.
    fn remove_stored(&self, count: usize, version: Version) {
        let (mut position, mut changes, mut batches) = (None, 0, 0);
        {
            let state = &mut *self.state.lock();
            state.stored += count;
            for batch in state.batches.drain(..count) {
                state.bytes -= batch.bytes;
                state.records -= batch.records();
                for mark in batch.new_marks() {
                    match state.queued_marks.get_mut(mark) {
                        Some(count) if *count > 1 => *count -= 1,
                        _ => _ = state.queued_marks.remove(mark),
                    }
                }
                let count = batch.write.changes.len() + batch.write.items.count();
                (changes, batches) = (changes + count as u64, batches + u64::from(count > 0));
                position = batch.position.or(position);
            }
        }
        self.shared.status.lock().count_stored(changes, batches, position.is_some());
        if let Some(position) = position {
            self.confirmations.add(version, position);
        }
        self.drained.notify_waiters();
    }

    /// Waits until a failed write is worth trying again, or fails if it is not.
    async fn recover(&self, error: Error) -> Result<(), SourceError> {
        if matches!(error.kind(), ErrorKind::Busy | ErrorKind::Unavailable) {
            {
                let mut status = self.shared.status.lock();
                let since = status.blocked.as_ref().map_or_else(Instant::now, |(_, since)| *since);
                status.blocked = Some((error.to_string(), since));
            }
            let _elapsed = timeout(RETRY_PAUSE, self.closed.notified()).await;
            return Ok(());
        }
        if error.detail() != Some(ErrorDetail::ConditionFailed) {
            return Err(SourceError::halt(format!("cannot store a batch: {error}")));
        }
        // A write whose outcome was unknown may have been stored after all.
        let stored = self.tree().local_value(&self.record_key).and_then(|stored| {
            let state = self.state.lock();
            let last =
                state.batches.iter().position(|batch| batch.write.record.as_ref() == Some(&stored.value))?;
            Some((last + 1, stored.version))
        });
        let (count, version) = stored.ok_or_else(|| SourceError::retry(error.to_string()))?;
        self.remove_stored(count, version);
        Ok(())
    }
}
