//! The commands that turn on endless retries, skip an item of one stream, and end the leases of one worker.

use crate::error::{Error, ErrorKind};
use crate::record::Mutation;
use crate::tree::consumers::claims::check_worker;
use crate::tree::consumers::effects::Outcome;
use crate::tree::consumers::handle::Consumer;
use crate::tree::consumers::homes::{Action, Call};
use crate::tree::consumers::keys;
use crate::tree::consumers::pending::Next;
use crate::tree::consumers::records::{Checkpoint, ConsumerRecord};
use crate::tree::consumers::settling::Change;
use crate::tree::streams::{StreamPosition, write};
use crate::tree::write::batch::Batch;

impl Consumer {
    /// Makes the consumer [retry forever](crate::tree::Source::retry_forever) from now on, and resumes it.
    ///
    /// # Errors
    /// Fails like [`claim`](Self::claim).
    pub async fn retry_forever(&self) -> Result<(), Error> {
        self.run_at_home(Call::new(Action::RetryForever, "")).await.map(drop)
    }

    /// Like [`retry_forever`](Self::retry_forever), for a worker that asks for the option. An operator's pause stays.
    pub(in crate::tree::consumers) async fn add_endless_retries(
        &self,
        record: &ConsumerRecord,
    ) -> Result<(), Error> {
        let has_failed = self.describe()?.is_some_and(|info| info.failed_in.or(info.fell_off_in).is_some());
        if record.paused.is_empty() || has_failed {
            return self.retry_forever().await;
        }
        // This works only on the home, because the call that other sites can forward also resumes the consumer.
        self.change(|record| record.retries_forever = true).await.map(drop)
    }

    /// Resumes the consumer with endless retries, and makes all failed items due at once.
    pub(in crate::tree::consumers) async fn retry_forever_here(&self) -> Result<(), Error> {
        self.check_loaded()?;
        self.change(|record| {
            record.paused.clear();
            record.stopped_at.clear();
            record.clear_webhook_failures();
            (record.retries_forever, record.is_woken) = (true, false);
        })
        .await?;
        let (record, _) = self.own_record()?;
        self.look_through(&record).await?;
        let source = record.options().source;
        for path in Vec::from_iter(self.in_turn(&source)) {
            let ((_, bytes), (mut checkpoint, seen)) = (self.own_record()?, self.checkpoint(&path)?);
            if checkpoint.failures > 0 || checkpoint.attempts > 1 {
                checkpoint.attempts = u32::from(checkpoint.has_open_attempt());
                (checkpoint.failures, checkpoint.retry_ms) = (0, 0);
                let reset = Mutation::set(self.keys.checkpoint(&path), write(&checkpoint));
                // If a worker gets in between, the item is still retried after its delay.
                self.write_in_batches(&bytes, vec![(reset, seen)]).await?;
            }
            tokio::task::yield_now().await;
        }
        self.stir();
        Ok(())
    }

    /// Like [`skip`](Self::skip), for the next item of the stream `path`. Workers that are busy with other streams keep
    /// their leases. A paused consumer resumes only if it stopped in this stream.
    ///
    /// # Errors
    /// Fails like [`skip`](Self::skip), and returns `Invalid` if the consumer does not read the stream. Returns
    /// `Conflict` if the next item has not failed, so that a repeated command skips no intact item.
    pub async fn skip_in(&self, path: &str, reason: &str) -> Result<StreamPosition, Error> {
        self.run_at_home(Call::new(Action::SkipInStream, reason).about(path, None)).await?.skipped()
    }

    pub(in crate::tree::consumers) async fn skip_in_here(
        &self,
        path: &str,
        reason: &str,
    ) -> Result<StreamPosition, Error> {
        self.check_loaded()?;
        self.check_reads(path)?;
        let (record, _) = self.own_record()?;
        // The item is chosen once. If a worker finishes it meanwhile, the command fails instead of skipping the next.
        let next = self.next_in(&record, path.into(), None)?;
        let is_stopped = !record.paused.is_empty() && record.stopped_at == path;
        if let Next::Item(found) = &next
            && found.checkpoint.failures == 0
            && !is_stopped
        {
            return Err(self.intact_item(found));
        }
        let (_, position, reason) = self.item_to_skip(&record, next, reason)?;
        let outcome = Outcome::DeadLetter(reason);
        loop {
            let (mut record, bytes) = self.own_record()?;
            let (checkpoint, seen) = self.unsettled_checkpoint(&record, path, position)?;
            let mut ended_lease = checkpoint.lease;
            if !record.is_shared && checkpoint.has_open_attempt() {
                self.add_departures(&mut record);
                record.release(self.tree.0.clock.shown_millis());
                ended_lease = record.epoch;
            }
            if record.stopped_at == path {
                record.paused.clear();
            }
            record.passed_item_of(path);
            record.skips += 1;
            let mut change = Change::default();
            change.mutations.extend(self.skipped_item((path, position), &outcome));
            change.set(self.keys.checkpoint(path), seen, write(&Checkpoint::behind(position)));
            change.update(self.key(), bytes, write(&record));
            if self.commit(change, Batch::new()).await? {
                self.count_outcome(&outcome);
                self.given_back(ended_lease);
                return Ok(position);
            }
        }
    }

    /// Returns the stuck stream that an operator means without naming one. Fails if there are several.
    pub(in crate::tree::consumers) fn only_stuck_stream(
        &self,
        record: &ConsumerRecord,
    ) -> Result<Option<String>, Error> {
        let mut stuck = self.stuck_streams(record);
        if let [first, second, ..] = &stuck[..] {
            let message = format!(
                "consumer {:?} is stuck in several streams, including {:?} and {:?}; choose one with --stream",
                self.name, first.path, second.path
            );
            return Err(Error::new(ErrorKind::Conflict, message));
        }
        Ok(stuck.pop().map(|stream| stream.path))
    }

    /// Ends all leases that are held under the name `worker`, so that they can commit nothing any more.
    ///
    /// A worker with a name of its own calls this once, before its first [`claim`](Self::claim). It then does not have to
    /// wait for the leases of its previous run to expire.
    ///
    /// # Errors
    /// Fails like [`claim`](Self::claim).
    pub async fn reclaim(&self, worker: &str) -> Result<(), Error> {
        self.run_at_home(Call::new(Action::Reclaim, worker)).await.map(drop)
    }

    pub(in crate::tree::consumers) async fn reclaim_here(&self, worker: &str) -> Result<(), Error> {
        check_worker(worker)?;
        loop {
            let (mut record, bytes) = self.own_record()?;
            self.check_accepts_workers(&record)?;
            if record.is_shared {
                break;
            }
            if record.holder != worker {
                return Ok(());
            }
            record.release(self.tree.0.clock.shown_millis());
            if self.write_if(vec![(self.key(), Some(bytes))], vec![(self.key(), write(&record))]).await? {
                self.tree.0.consumers.gauges.takeovers.inc();
                self.given_back(record.epoch);
                return Ok(());
            }
        }
        // After a restart or a move, only the checkpoints know the leases.
        for row in self.rows(self.keys.checkpoint("").into()) {
            if let Some((.., keys::Part::Checkpoint(path))) = keys::parse(&row.key) {
                self.reclaim_stream(path, worker).await?;
            }
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    async fn reclaim_stream(&self, path: &str, worker: &str) -> Result<(), Error> {
        loop {
            let (mut checkpoint, seen) = self.stored_checkpoint(path)?;
            if checkpoint.holder != worker {
                return Ok(());
            }
            let (epoch, (_, bytes)) = (checkpoint.lease, self.own_record()?);
            checkpoint.set_lease("", 0);
            let ended = Mutation::set(self.keys.checkpoint(path), write(&checkpoint));
            if self.write_in_batches(&bytes, vec![(ended, seen)]).await? {
                self.tree.0.consumers.gauges.takeovers.inc();
                self.given_back(epoch);
                return Ok(());
            }
        }
    }
}
