//! [`SourceContext`]: the tree as one run of a source sees it.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidewire_core::limits::{Limits, MAX_BATCH_OPERATIONS, MAX_KEY_BYTES};
use tidewire_core::record::Mutation;
use tidewire_core::tree::{Tree, TreeIdentity, ValueType};

use crate::batch::{BatchLimits, SourceBatch};
use crate::error::SourceError;
use crate::progress::{Confirmed, SourceReporter};
use crate::run::BatchQueue;

/// The bytes of rows that one step of [`SourceContext::delete_prefix`] reads.
const PAGE_BYTES: usize = 4 << 20;

/// The value of a key, as returned by [`SourceContext::get`].
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StoredValue {
    /// The value.
    pub value: Bytes,
    /// Whether this source wrote the value with [`SourceBatch::put_tracked`], and nothing has written the key since.
    /// This survives restarts and takeovers.
    pub is_own: bool,
}

/// The tree as one run of a [`Source`](crate::Source) sees it.
///
/// If the tree cannot take writes for a while, for example because memory is full, the methods wait. If a write fails,
/// no later batch is stored, and the runtime ends the run.
pub struct SourceContext {
    name: String,
    position: Option<Bytes>,
    timeline: Option<Bytes>,
    reporter: SourceReporter,
    queue: Arc<BatchQueue>,
}

impl std::fmt::Debug for SourceContext {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SourceContext").field("name", &self.name).finish_non_exhaustive()
    }
}

impl SourceContext {
    pub(crate) fn new(
        name: String,
        position: Option<Bytes>,
        reporter: SourceReporter,
        queue: Arc<BatchQueue>,
    ) -> Self {
        let timeline = queue.tree().local_value(queue.timeline_key()).map(|stored| stored.value);
        Self { name, position, timeline, reporter, queue }
    }

    pub(crate) fn queue(&self) -> &Arc<BatchQueue> {
        &self.queue
    }

    /// Returns the name of the source.
    pub fn name(&self) -> &str {
        &self.name
    }

    /// Returns the names of the tree and of this site.
    pub fn identity(&self) -> &TreeIdentity {
        self.queue.tree().identity()
    }

    /// Returns the tree, for reading only. It lacks the queued batches.
    #[doc(hidden)]
    pub fn tree(&self) -> &Tree {
        self.queue.tree()
    }

    /// Returns the position that was stored when this run started, or `None` on the first run and after a reset.
    pub fn position(&self) -> Option<Bytes> {
        self.position.clone()
    }

    /// Returns what was last passed to [`set_timeline`](Self::set_timeline), or what a reset has stored in its place.
    #[doc(hidden)]
    pub fn timeline(&self) -> Option<&[u8]> {
        self.timeline.as_deref()
    }

    /// Stores which branch of the other system's history the position belongs to, ahead of all later batches. A site
    /// that takes the source over inherits it. It has a key of its own, which older versions ignore.
    #[doc(hidden)]
    pub fn set_timeline(&mut self, timeline: Bytes) {
        if self.timeline.as_ref() != Some(&timeline) {
            self.queue.push_timeline(timeline.clone());
            self.timeline = Some(timeline);
        }
    }

    /// Stores a position, its timeline and the descriptions of some tables in one write. Each description comes with the
    /// prefix of its table's keys.
    ///
    /// # Errors
    /// Fails if one of them is too large for the tree.
    #[doc(hidden)]
    pub async fn write_tables(
        &mut self,
        (position, is_partial): (Bytes, bool),
        timeline: &Bytes,
        descriptions: Vec<(String, Bytes)>,
    ) -> Result<(), SourceError> {
        let queue = &self.queue;
        let describe =
            |(prefix, value): (String, Bytes)| Mutation::set(queue.keys.table(prefix.as_bytes()), value);
        let mut writes: Vec<_> = descriptions.into_iter().map(describe).collect();
        if self.timeline.as_ref() != Some(timeline) {
            writes.push(Mutation::set(queue.timeline_key(), timeline.clone()));
        }
        let largest = writes.iter().map(|write| write.key.len() + write.value.len()).max().unwrap_or(0);
        if largest > queue.limits.record_bytes {
            return Err(SourceError::halt(format!(
                "describing the tables needs a record of {largest} bytes; raise limits.max_record_bytes"
            )));
        }
        queue.wait_for_room().await;
        queue.push([], writes, Some(position), is_partial);
        self.timeline = Some(timeline.clone());
        Ok(())
    }

    /// Returns the limits of the tree.
    #[doc(hidden)]
    pub fn tree_limits(&self) -> &Limits {
        self.queue.host().limits()
    }

    /// Returns a future that completes once the tree has refused this run's batches for `duration`.
    #[doc(hidden)]
    pub fn blocked_for(&self, duration: Duration) -> impl Future<Output = ()> + Send + use<> {
        let queue = self.queue.clone();
        async move { queue.blocked_for(duration).await }
    }

    /// Returns the limits of a batch.
    pub fn limits(&self) -> BatchLimits {
        self.queue.limits
    }

    /// Returns the limits for batches that can be cut anywhere, as in a copy. They are lower under a small memory limit.
    #[doc(hidden)]
    pub fn copy_limits(&self) -> BatchLimits {
        BatchLimits { batch_bytes: self.queue.pipeline_bytes(), ..self.queue.limits }
    }

    /// Returns a handle that follows the position that may be confirmed to the other system.
    pub fn confirmed(&self) -> Confirmed {
        Confirmed::new(self.queue.confirmations.confirmed.clone())
    }

    /// Returns a handle for reporting the phase and the lag.
    pub fn reporter(&self) -> SourceReporter {
        self.reporter.clone()
    }

    /// Queues a batch, and waits only if the queue is full. Batches are stored in order, and those that are queued
    /// together share a sync. If the future is dropped before it completes, the batch is not queued.
    ///
    /// The wait can be long. If the other system needs keepalives, send them concurrently.
    ///
    /// # Errors
    /// Fails if the batch exceeds the [limits](Self::limits) or has a key that the tree does not accept.
    pub async fn write(&mut self, batch: SourceBatch) -> Result<(), SourceError> {
        self.queue.limits.check_batch(&batch)?;
        // A source that always has data must not keep the runtime from storing it.
        tokio::task::coop::consume_budget().await;
        self.queue.wait_for_room().await;
        self.queue.push_batch(batch);
        Ok(())
    }

    /// Like [`write`](Self::write), for batches that should become visible together. They do unless they exceed the
    /// room in one group of the log.
    #[doc(hidden)]
    pub async fn write_together(&mut self, batches: Vec<SourceBatch>) -> Result<(), SourceError> {
        batches.iter().try_for_each(|batch| self.queue.limits.check_batch(batch))?;
        tokio::task::coop::consume_budget().await;
        self.queue.wait_for_room().await;
        self.queue.push_together(batches);
        Ok(())
    }

    /// Waits until all queued batches are durable and visible on this site. Cancel-safe.
    ///
    /// # Errors
    /// Does not fail at present. If a batch cannot be stored, the runtime ends the run instead.
    pub async fn flush(&mut self) -> Result<(), SourceError> {
        self.queue.flush().await;
        Ok(())
    }

    /// Returns the value of a key, including the effect of queued batches. A counter or collection has no value.
    ///
    /// # Errors
    /// Fails if the tree cannot be read.
    pub async fn get(&self, key: &[u8]) -> Result<Option<StoredValue>, SourceError> {
        if let Some(queued) = self.queue.queued_value(key) {
            return Ok(queued);
        }
        let tree = self.queue.tree();
        let Some((stored, ValueType::Plain)) = tree.fetch_typed(key).await? else { return Ok(None) };
        // Without an owner, a source of the same name on another site is at a position of its own.
        let is_same_source = stored.version.origin == tree.identity().origin() || self.queue.has_owner();
        let mark = tree.local_value(self.queue.keys.mark(key)).filter(|_| is_same_source);
        let is_own = mark.is_some_and(|mark| mark.version == stored.version);
        Ok(Some(StoredValue { value: stored.value, is_own }))
    }

    /// Deletes all keys that start with `prefix`, after the queued batches, and returns their number.
    ///
    /// The keys are removed by a series of range deletes, which keep the position and are marked as
    /// [partial](SourceBatch::mark_partial). Write a batch with a new position afterwards. After a crash before that
    /// batch, the source resumes from the old position and must call this again.
    ///
    /// # Errors
    /// Fails if the prefix is empty or starts with the byte 255, or if the tree cannot be read.
    pub async fn delete_prefix(&mut self, prefix: &[u8]) -> Result<u64, SourceError> {
        if prefix.first().is_none_or(|first| *first == u8::MAX) || prefix.len() > MAX_KEY_BYTES {
            return Err(SourceError::halt(format!(
                "cannot delete the keys under \"{}\"",
                prefix.escape_ascii()
            )));
        }
        let (queue, mut from, mut deleted) = (&self.queue, Bytes::copy_from_slice(prefix), 0);
        let (step, mut after) = (queue.range_delete_keys().clamp(1, MAX_BATCH_OPERATIONS), None::<Bytes>);
        loop {
            queue.flush().await;
            let page = queue.tree().fetch_key_page(prefix, after.as_deref(), (step, PAGE_BYTES)).await?;
            let Some(last) = page.rows.last() else { break };
            let to = if page.more { key_after(&last.key) } else { end_of_prefix(prefix) };
            queue.push(vec![Mutation::delete_range(from, to.clone())], Vec::new(), None, true);
            (from, after, deleted) = (to, Some(last.key.clone()), deleted + page.rows.len() as u64);
            if !page.more {
                break;
            }
        }
        let marks = queue.keys.mark(prefix);
        loop {
            queue.flush().await;
            let page = queue.tree().fetch_page(&marks, None, (step, queue.limits.batch_bytes / 4)).await?;
            if page.rows.is_empty() {
                return Ok(deleted);
            }
            queue.push(
                Vec::new(),
                page.rows.into_iter().map(|row| Mutation::delete(row.key)).collect(),
                None,
                true,
            );
        }
    }
}

/// Returns the smallest valid key above `key`.
fn key_after(key: &[u8]) -> Bytes {
    if key.len() < MAX_KEY_BYTES { [key, &[0]].concat().into() } else { end_of_prefix(key) }
}

/// Returns the smallest key above all that start with `prefix`.
fn end_of_prefix(prefix: &[u8]) -> Bytes {
    let last = prefix.iter().rposition(|byte| *byte < u8::MAX).expect("the first byte is below 255");
    [&prefix[..last], &[prefix[last] + 1]].concat().into()
}
