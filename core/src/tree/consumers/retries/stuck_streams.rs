//! [`StuckStream`]: a stream that a consumer passes over, because its next item fails or its position is lost.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::error::Error;
use crate::tree::consumers::claims::MAX_FAILURES;
use crate::tree::consumers::handle::Consumer;
use crate::tree::consumers::pending::{Found, Next};
use crate::tree::consumers::records::ConsumerRecord;
use crate::tree::consumers::settling::fail;
use crate::tree::consumers::workers::COUNTED_STREAMS;
use crate::tree::streams::{StreamPosition, write};

/// A stream in which a consumer that retries forever makes no progress.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StuckStream {
    /// The path of the stream.
    pub path: String,
    /// Whether the consumer's position was trimmed or rolled back. Only an operator can resolve that.
    pub is_lost: bool,
    /// The number of times that the next item has failed.
    pub failures: u32,
    /// The time of the next attempt, in milliseconds since 1970, or 0 if the position is lost.
    pub retry_ms: u64,
    /// The latest error.
    pub error: String,
}

impl StuckStream {
    /// Returns whether health reports the stream. A consumer that does not retry forever would have paused.
    pub fn needs_attention(&self) -> bool {
        self.is_lost || self.failures >= MAX_FAILURES
    }
}

impl Consumer {
    /// Finds the next item that can be delivered now. Without one, returns the item with the earliest retry, or else a
    /// lost position.
    pub(in crate::tree::consumers) fn next_ready(
        &self,
        record: &ConsumerRecord,
        done: Option<(&str, StreamPosition)>,
    ) -> Result<Next, Error> {
        let (source, now) = (record.options().source, self.tree.0.clock.shown_millis());
        let (mut earliest, mut lost) = (None::<Found>, None);
        for path in self.in_turn(&source) {
            match self.next_in(record, path, done)? {
                Next::Item(found) if found.checkpoint.retry_ms <= now => return Ok(Next::Item(found)),
                Next::Item(found) => {
                    earliest = earliest.into_iter().chain([found]).min_by_key(|it| it.checkpoint.retry_ms);
                }
                Next::FellOff(position) => lost = lost.or(Some(position)),
                Next::Nothing => {}
            }
        }
        Ok(earliest.map(Next::Item).or(lost.map(Next::FellOff)).unwrap_or(Next::Nothing))
    }

    /// Remembers a stuck stream, so that health finds it among any number of pending streams.
    pub(in crate::tree::consumers) fn note_stuck(&self, record: &ConsumerRecord, path: &Arc<str>) {
        let mut stuck = self.slot.stuck.lock();
        if record.retries_forever && stuck.len() < COUNTED_STREAMS {
            stuck.insert(path.clone());
        }
    }

    /// Returns the stuck streams of a consumer that retries forever: lost positions first, then by number of failures.
    pub(in crate::tree::consumers) fn stuck_streams(&self, record: &ConsumerRecord) -> Vec<StuckStream> {
        if !record.retries_forever {
            return Vec::new();
        }
        self.look_through_now(record);
        let (source, mut paths) = (record.options().source, self.slot.stuck.lock().clone());
        paths.extend(self.in_turn(&source).take(COUNTED_STREAMS));
        let mut stuck = Vec::new();
        for path in paths {
            let (is_lost, failures, retry_ms, error) =
                match source.has(&path).then(|| self.next_in(record, path.clone(), None)) {
                    Some(Ok(Next::Item(Found { checkpoint, .. }))) if checkpoint.failures > 0 => {
                        (false, checkpoint.failures, checkpoint.retry_ms, checkpoint.error)
                    }
                    Some(Ok(Next::FellOff(lost))) => (true, 0, 0, lost.error.to_string()),
                    _ => {
                        self.slot.stuck.lock().remove(&path);
                        continue;
                    }
                };
            stuck.push(StuckStream { path: path.to_string(), is_lost, failures, retry_ms, error });
        }
        stuck.sort_by_key(|stream| std::cmp::Reverse((stream.is_lost, stream.failures)));
        stuck
    }

    /// Counts an attempt without an outcome as a failure, and ends its lease. The caller has checked that no worker is
    /// active in the stream, and reads the consumer again afterwards.
    pub(in crate::tree::consumers) async fn fail_open_attempt(
        &self,
        mut record: ConsumerRecord,
        bytes: Bytes,
        (path, position): (&str, StreamPosition),
    ) -> Result<(), Error> {
        let ((mut checkpoint, seen), now) = (self.checkpoint(path)?, self.tree.0.clock.shown_millis());
        let is_settled = checkpoint.position().is_some_and(|done| done.number >= position.number);
        if is_settled || !checkpoint.has_open_attempt() {
            return Ok(());
        }
        let had_lease = !record.holder.is_empty() || !checkpoint.holder.is_empty();
        // One crash is rarely the item's fault, so the first retry is immediate.
        let delay = (checkpoint.failures == 0).then_some(Duration::ZERO);
        fail(&mut checkpoint, &mut record, (path, position), ("its worker disappeared", delay), now);
        checkpoint.failures = checkpoint.attempts;
        checkpoint.set_lease("", 0);
        record.release(now);
        let key = self.keys.checkpoint(path);
        let conditions = vec![(self.key(), Some(bytes)), (key.clone(), seen)];
        if self.write_if(conditions, vec![(self.key(), write(&record)), (key, write(&checkpoint))]).await? {
            self.tree.0.consumers.gauges.failed.inc();
            self.tree.0.consumers.gauges.takeovers.inc_by(u64::from(had_lease));
            self.tree.0.consumers.request_upkeep(&self.name, &self.slot);
        }
        Ok(())
    }
}
