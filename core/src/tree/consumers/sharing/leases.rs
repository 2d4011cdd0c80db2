//! [`StreamLease`]: the liveness of the workers of a shared consumer, which only its home knows.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::Instant;

use crate::error::Error;
use crate::tree::consumers::claims::TASK;
use crate::tree::consumers::handle::Consumer;
use crate::tree::consumers::records::{Checkpoint, ConsumerRecord, read};
use crate::tree::consumers::workers::{COUNTED_STREAMS, OPERATOR};
use crate::tree::streams::write;

/// The number of workers that the state of a consumer names.
const NAMED_WORKERS: usize = 5;

/// The lease on one stream.
#[derive(Clone, Debug)]
pub(in crate::tree::consumers) struct StreamLease {
    pub(super) epoch: u64,
    pub(super) worker: String,
    /// The time when the lease expires unless it is renewed. `None` for a task in this process.
    until: Option<Instant>,
    /// The time when the worker received its current item.
    busy_since: Instant,
}

impl StreamLease {
    pub(super) fn new(record: &ConsumerRecord, worker: &str, epoch: u64) -> Self {
        let now = Instant::now();
        let until = (!worker.starts_with(TASK)).then(|| now + record.lease_duration());
        Self { epoch, worker: worker.to_owned(), until, busy_since: now }
    }

    pub(super) fn is_alive(&self) -> bool {
        self.until.is_none_or(|until| Instant::now() < until)
    }
}

/// Returns a stored checkpoint without its lease.
pub(in crate::tree::consumers) fn without_lease(name: &str, value: &[u8]) -> Result<Bytes, Error> {
    let mut checkpoint: Checkpoint = read(name, value)?;
    checkpoint.set_lease("", 0);
    Ok(write(&checkpoint))
}

impl Consumer {
    /// Returns the lease on a stream, unless it has expired. Other sites than the home know only what is stored.
    pub(in crate::tree::consumers) fn stream_lease(
        &self,
        record: &ConsumerRecord,
        path: &str,
    ) -> Result<Option<StreamLease>, Error> {
        // Read the checkpoint under the lock. Otherwise a lease that ends in between would come back to life.
        let mut leases = self.slot.leases.lock();
        if let Some(lease) = leases.get(path) {
            return Ok(Some(lease.clone()).filter(StreamLease::is_alive));
        }
        let (checkpoint, _) = self.stored_checkpoint(path)?;
        let stored = StreamLease::new(record, &checkpoint.holder, checkpoint.lease);
        if checkpoint.holder.is_empty() || !self.is_home(record) {
            return Ok(Some(stored).filter(|lease| !lease.worker.is_empty()));
        }
        // The lease is from before a restart or a move, so it gets its full duration again. A task has not survived.
        if checkpoint.holder.starts_with(TASK) {
            return Ok(None);
        }
        leases.insert(path.into(), stored.clone());
        Ok(Some(stored))
    }

    /// Returns the names of the workers that hold leases, or `None` if there are none.
    pub(in crate::tree::consumers) fn stream_workers(&self, record: &ConsumerRecord) -> Option<String> {
        let mut workers: BTreeSet<String> = self.live_leases().into_iter().map(|(_, it)| it.worker).collect();
        if workers.is_empty() {
            let source = record.options().source;
            let pending = self.in_turn(&source).take(COUNTED_STREAMS);
            workers.extend(pending.filter_map(|path| Some(self.stream_lease(record, &path).ok()??.worker)));
        }
        let more = workers.len().saturating_sub(NAMED_WORKERS);
        let named = Vec::from_iter(workers.into_iter().take(NAMED_WORKERS)).join("; ");
        (!named.is_empty()).then(|| if more > 0 { format!("{named}; and {more} more") } else { named })
    }

    fn live_leases(&self) -> Vec<(Arc<str>, StreamLease)> {
        let mut leases = Vec::from_iter(self.slot.leases.lock().clone());
        leases.retain(|(_, lease)| lease.is_alive());
        leases
    }

    /// Returns the stream whose worker has been busy with one item the longest, with that worker and that time.
    pub(in crate::tree::consumers) fn slowest_lease(
        &self,
        record: &ConsumerRecord,
    ) -> Option<(Arc<str>, String, Duration)> {
        let leases = self.live_leases().into_iter();
        let busy = leases.filter(|(path, _)| self.is_pending(record, path).unwrap_or_default());
        let (path, lease) = busy.min_by_key(|(_, lease)| lease.busy_since)?;
        Some((path, lease.worker, lease.busy_since.elapsed()))
    }

    /// Renews the lease on a stream. `has_advanced` tells whether its worker has completed an item.
    pub(super) fn keep_stream(&self, path: &str, mut lease: StreamLease, has_advanced: bool) {
        let mut leases = self.slot.leases.lock();
        match leases.get(path) {
            // Another worker is taking the stream over.
            Some(known) if known.epoch > lease.epoch => return,
            Some(known) if known.epoch == lease.epoch && !has_advanced => lease.busy_since = known.busy_since,
            _ => {}
        }
        leases.insert(path.into(), lease);
        drop(leases);
        self.tree.0.consumers.activity.leased(&self.name);
    }

    /// Removes the lease `epoch` on a stream from memory.
    pub(super) fn drop_lease(&self, path: &str, epoch: u64) {
        let mut leases = self.slot.leases.lock();
        if leases.get(path).is_some_and(|lease| lease.epoch == epoch) {
            leases.remove(path);
        }
    }

    /// Removes the lease `epoch` from memory, whichever stream it is for.
    pub(in crate::tree::consumers) fn drop_lease_anywhere(&self, epoch: u64) {
        self.slot.leases.lock().retain(|_, lease| lease.epoch != epoch);
    }

    /// Notes that a worker left `ago`. The background task stores this in the consumer's record.
    pub(super) fn note_departure(&self, worker: &str, ago: Duration) {
        let (left_ms, mut last) = (self.millis_ago(ago), self.slot.last_worker.lock());
        if worker != OPERATOR && last.as_ref().is_none_or(|(_, last_ms)| *last_ms <= left_ms) {
            *last = Some((worker.to_owned(), left_ms));
        }
    }

    /// Notes the departure of the workers whose leases have expired, and returns those leases.
    pub(in crate::tree::consumers) fn expired_leases(&self) -> Vec<(Arc<str>, StreamLease)> {
        let mut leases = Vec::from_iter(self.slot.leases.lock().clone());
        leases.retain(|(_, lease)| !lease.is_alive());
        for (_, lease) in &leases {
            self.note_departure(&lease.worker, lease.until.map(|until| until.elapsed()).unwrap_or_default());
        }
        leases
    }

    /// Removes the expired leases from their checkpoints, so that the other sites see that their workers are gone.
    pub(in crate::tree::consumers) async fn end_expired_leases(&self, record: &Bytes) -> Result<(), Error> {
        for (path, lease) in self.expired_leases() {
            let ((mut checkpoint, seen), key) = (self.stored_checkpoint(&path)?, self.keys.checkpoint(&path));
            if checkpoint.lease == lease.epoch {
                checkpoint.set_lease("", 0);
                let conditions = vec![(self.key(), Some(record.clone())), (key.clone(), seen)];
                if !self.write_if(conditions, vec![(key, write(&checkpoint))]).await? {
                    continue;
                }
                self.tree.0.consumers.gauges.takeovers.inc();
            }
            self.drop_lease(&path, lease.epoch);
        }
        Ok(())
    }
}
