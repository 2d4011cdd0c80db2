//! Records when the last worker of a consumer left, and finds the consumers whose items wait without a worker.

use std::time::Duration;

use super::checkpoints::start;
use super::handle::{Consumer, ConsumerInfo, ConsumerState};
use super::records::ConsumerRecord;
use crate::error::Error;
use crate::tree::streams::{StreamStart, write};

/// The holder of the short lease under which an operator skips an item. It is never recorded as a worker.
pub(super) const OPERATOR: &str = "an operator";
/// The number of pending streams that are examined to describe a consumer, which keeps the status cheap.
pub(super) const COUNTED_STREAMS: usize = 1_000;

impl Consumer {
    /// Describes the consumer if this site is its home, and it has pending items but no worker.
    pub(super) fn info_if_without_worker(&self) -> Option<ConsumerInfo> {
        if self.remote_home().is_some() {
            return None;
        }
        self.describe().ok().flatten().filter(|info| info.items_without_worker > 0)
    }

    /// Returns the wall clock time `ago`, in milliseconds since 1970.
    pub(super) fn millis_ago(&self, ago: Duration) -> u64 {
        self.tree.0.clock.shown_millis().saturating_sub(u64::try_from(ago.as_millis()).unwrap_or(u64::MAX))
    }

    /// Updates `record` with the workers that have left since it was written. Only the home knows them.
    pub(super) fn add_departures(&self, record: &mut ConsumerRecord) {
        if record.is_shared {
            self.expired_leases();
            let last = self.slot.last_worker.lock().clone();
            if let Some(last) = last.filter(|(_, left_ms)| *left_ms > record.left_ms) {
                (record.last_worker, record.left_ms) = last;
            }
            return;
        }
        // The holder stays in the record, because it may still settle its item until another worker claims it.
        let is_abandoned = !record.holder.is_empty() && !self.is_alive(record);
        if is_abandoned && !record.is_abandoned && record.holder != OPERATOR {
            let expired = self.slot.life.lock().and_then(|life| life.until);
            record.left_ms = self.millis_ago(expired.map(|expired| expired.elapsed()).unwrap_or_default());
            record.last_worker.clone_from(&record.holder);
        }
        record.is_abandoned = is_abandoned;
    }

    /// Returns the last worker if a lease was never released. The consumer must have no active worker.
    pub(super) fn vanished_worker(&self, mut record: ConsumerRecord) -> Option<String> {
        // An expired lease on a stream is removed, but its attempt stays without an outcome.
        let has_open_attempt = |path: &str| {
            self.stored_checkpoint(path).is_ok_and(|(checkpoint, _)| checkpoint.has_open_attempt())
        };
        let has_vanished = if record.is_shared {
            let source = record.options().source;
            let mut pending = self.in_turn(&source).take(COUNTED_STREAMS);
            pending.any(|path| has_open_attempt(&path))
        } else {
            !record.holder.is_empty()
        };
        self.add_departures(&mut record);
        has_vanished.then_some(record.last_worker)
    }

    /// Stores the departures that no other write has stored, so that the other sites show them too.
    pub(super) async fn store_departures(&self) -> Result<(), Error> {
        let (stored, bytes) = self.own_record()?;
        if stored.is_shared {
            self.end_expired_leases(&bytes).await?;
        }
        let mut record = stored.clone();
        self.add_departures(&mut record);
        if record != stored {
            self.write_if(vec![(self.key(), Some(bytes))], vec![(self.key(), write(&record))]).await?;
        }
        Ok(())
    }

    /// Counts the pending items in up to [`COUNTED_STREAMS`] streams, if the consumer waits for a worker.
    pub(super) fn items_without_worker(&self, record: &ConsumerRecord, state: &ConsumerState) -> u64 {
        // The worker of a webhook is built into its home.
        if *state != ConsumerState::Waking || record.is_webhook() {
            return 0;
        }
        let source = record.options().source;
        let counts = self.in_turn(&source).map(|path| self.pending_items(record, &path).unwrap_or_default());
        counts.filter(|count| *count > 0).take(COUNTED_STREAMS).sum()
    }

    fn pending_items(&self, record: &ConsumerRecord, path: &str) -> Result<u64, Error> {
        let stream = self.tree.stream(path);
        let Some(info) = stream.local_info()? else { return Ok(0) };
        let done = match start(record, &stream, &self.checkpoint(path)?.0)? {
            StreamStart::Behind(position) => position.number,
            StreamStart::After(number) => number,
            StreamStart::Beginning | StreamStart::Now => info.first.saturating_sub(1),
        };
        Ok(info.last.number.saturating_sub(done))
    }
}
