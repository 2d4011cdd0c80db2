//! Grants the lease on one stream of a shared consumer.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use bytes::Bytes;
use tokio::time::Instant;

use super::leases::StreamLease;
use crate::error::Error;
use crate::tree::consumers::claims::{Claimed, Delivery, Lease, MAX_ATTEMPTS, vanished_reason};
use crate::tree::consumers::handle::Consumer;
use crate::tree::consumers::pending::{Found, IN_A_ROW, LostPosition, Next};
use crate::tree::consumers::records::ConsumerRecord;
use crate::tree::consumers::workers::OPERATOR;
use crate::tree::streams::write;

/// The result of looking for a stream that a worker can claim.
pub(in crate::tree::consumers) enum FreeStream {
    Found(Found),
    FellOff(LostPosition),
    /// There is none, and this is the answer to a claim.
    None(Claimed),
}

/// Keeps other claims away from a stream while its lease is being written. Dropping it frees the stream again.
struct Reservation<'c> {
    consumer: &'c Consumer,
    path: Arc<str>,
    epoch: u64,
    is_granted: bool,
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        if !self.is_granted {
            self.consumer.drop_lease(&self.path, self.epoch);
        }
    }
}

impl Consumer {
    /// Finds the next stream that has an item, no worker, and no retry delay. The cost grows with the number of workers
    /// and failing streams, and not with the number of pending streams.
    pub(in crate::tree::consumers) fn free_stream(
        &self,
        record: &ConsumerRecord,
    ) -> Result<FreeStream, Error> {
        let (source, now) = (record.options().source, self.tree.0.clock.shown_millis());
        let (mut held, mut retry_ms) = (None, None::<u64>);
        for path in self.in_turn(&source) {
            let next = self.next_in(record, path.clone(), None)?;
            if matches!(next, Next::Nothing) {
                continue;
            }
            if let Some(StreamLease { worker, epoch, .. }) = self.stream_lease(record, &path)? {
                held = Some(Claimed::Held { holder: worker, epoch });
                continue;
            }
            match next {
                Next::Item(Found { checkpoint, .. }) if checkpoint.retry_ms > now => {
                    retry_ms = Some(retry_ms.unwrap_or(u64::MAX).min(checkpoint.retry_ms));
                }
                Next::Item(found) => return Ok(FreeStream::Found(found)),
                Next::FellOff(lost) if !record.retries_forever => return Ok(FreeStream::FellOff(lost)),
                Next::FellOff(_) | Next::Nothing => {}
            }
        }
        Ok(FreeStream::None(held.or(retry_ms.map(Claimed::Later)).unwrap_or(Claimed::Nothing)))
    }

    /// Tries to lease a stream to `worker`. Returns `None` if the caller has to read the record and try again.
    pub(in crate::tree::consumers) async fn claim_stream(
        &self,
        mut record: ConsumerRecord,
        bytes: Bytes,
        worker: &str,
        deadline: Instant,
    ) -> Result<Option<Claimed>, Error> {
        let (free, was_woken) = (self.free_stream(&record)?, std::mem::take(&mut record.is_woken));
        let mut conditions = vec![(self.key(), Some(bytes.clone()))];
        let mut values = Vec::from_iter(was_woken.then(|| (self.key(), write(&record))));
        let path = match free {
            FreeStream::Found(found) => {
                let path = self.item_without_rivals(&record, found, None)?.map(|found| found.path);
                let Some(path) = path else { return Ok(self.wait_for_meeting(deadline).await) };
                path
            }
            FreeStream::FellOff(lost) => {
                self.pause_if(&record, &bytes, &lost.reason(), &lost.path).await?;
                return Ok(None);
            }
            FreeStream::None(claimed) => {
                if was_woken {
                    // The announced item is gone. Clear the flag, so that the next item is announced.
                    self.write_if(conditions, values).await?;
                }
                return Ok(Some(claimed));
            }
        };
        let epoch = if was_woken { record.epoch } else { self.issue_epoch(&record) };
        let lease = StreamLease::new(&record, worker, epoch);
        let Some(mut reservation) = self.reserve(&path, lease) else { return Ok(None) };
        // Another worker may have finished the item before the reservation, so read it again, after its condition.
        let (stored, seen) = self.stored_checkpoint(&path)?;
        let Next::Item(Found { item, mut checkpoint, .. }) = self.next_in(&record, path.clone(), None)?
        else {
            return Ok(None);
        };
        if checkpoint.retry_ms > self.tree.0.clock.shown_millis() {
            return Ok(None);
        }
        if record.retries_forever && checkpoint.has_open_attempt() {
            self.fail_open_attempt(record, bytes, (&path, item.position)).await?;
            return Ok(None);
        }
        if checkpoint.attempts >= MAX_ATTEMPTS && !record.retries_forever {
            self.pause_if(&record, &bytes, &vanished_reason(&path, &item), &path).await?;
            return Ok(None);
        }
        let item = self.read_claimed(&path, item).await?;
        checkpoint.attempts += 1;
        checkpoint.set_lease(worker, epoch);
        let key = self.keys.checkpoint(&path);
        conditions.push((key.clone(), seen));
        values.push((key, write(&checkpoint)));
        if !self.write_if(conditions, values).await? {
            return Ok(None);
        }
        reservation.is_granted = true;
        self.keep_stream(&path, StreamLease::new(&record, worker, epoch), true);
        // The next claim starts with the following stream.
        *self.slot.turn.lock() = (path.clone(), IN_A_ROW);
        self.tree.0.consumers.gauges.takeovers.inc_by(u64::from(!stored.holder.is_empty()));
        self.tree.0.consumers.request_upkeep(&self.name, &self.slot);
        let next = Delivery { stream: path.to_string(), item, attempt: checkpoint.attempts };
        Ok(Some(Claimed::Leased(Lease { epoch, next })))
    }

    fn reserve(&self, path: &Arc<str>, lease: StreamLease) -> Option<Reservation<'_>> {
        let (mut leases, epoch) = (self.slot.leases.lock(), lease.epoch);
        if leases.get(path).is_some_and(StreamLease::is_alive) {
            return None;
        }
        leases.insert(path.clone(), lease);
        Some(Reservation { consumer: self, path: path.clone(), epoch, is_granted: false })
    }

    /// Returns a lease epoch that no other stream of the consumer has had.
    pub(in crate::tree::consumers) fn issue_epoch(&self, record: &ConsumerRecord) -> u64 {
        let (issued, least) = (&self.tree.0.consumers.issued, self.least_epoch().max(record.epoch + 1));
        issued.fetch_max(least - 1, Ordering::AcqRel);
        issued.fetch_add(1, Ordering::AcqRel) + 1
    }

    /// Writes `record` and gives the lease on a stream to the operator, even if a worker holds it. Returns the epoch of
    /// the lease, or `None` if the consumer was changed concurrently.
    pub(in crate::tree::consumers) async fn seize_stream(
        &self,
        record: &ConsumerRecord,
        bytes: Bytes,
        path: &str,
    ) -> Result<Option<u64>, Error> {
        let ((mut checkpoint, seen), epoch) = (self.checkpoint(path)?, self.issue_epoch(record));
        checkpoint.set_lease(OPERATOR, epoch);
        let key = self.keys.checkpoint(path);
        let conditions = vec![(self.key(), Some(bytes)), (key.clone(), seen)];
        if !self.write_if(conditions, vec![(self.key(), write(record)), (key, write(&checkpoint))]).await? {
            return Ok(None);
        }
        self.keep_stream(path, StreamLease::new(record, OPERATOR, epoch), true);
        Ok(Some(epoch))
    }
}
