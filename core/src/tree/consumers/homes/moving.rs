//! Changes the home of a consumer, with the help of its current home or without it.

use bytes::Bytes;
use futures::future::BoxFuture;

use super::epochs::Failover;
use super::forwarding::remote_worker;
use crate::error::Error;
use crate::id::ClusterId;
use crate::record::Mutation;
use crate::tree::consumers::handle::Consumer;
use crate::tree::consumers::keys::{self, FAILOVERS, LATER_EPOCHS, Part};
use crate::tree::consumers::records::ConsumerRecord;
use crate::tree::consumers::sharing::without_lease;
use crate::tree::streams::{StreamEpoch, write};

impl Consumer {
    /// Makes another site the consumer's home. That site grants leases as soon as the change reaches it. Workers keep
    /// their leases, and their calls are forwarded there. Must be called on the current home.
    ///
    /// # Errors
    /// Returns `NotFound` if the consumer does not exist, and `Unavailable` if this site is not its home. Otherwise
    /// fails like [`Tree::put`](crate::tree::Tree::put).
    pub async fn move_to(&self, cluster: &ClusterId) -> Result<(), Error> {
        self.move_to_boxed(cluster).await
    }

    #[inline(never)]
    fn move_to_boxed<'a>(&'a self, cluster: &'a ClusterId) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let this = self.current();
            loop {
                let (mut record, bytes) = this.own_record()?;
                if record.home == cluster.as_str() {
                    return Ok(());
                }
                this.check_loaded()?;
                if !this.repeat_inherited_checkpoints(&bytes).await? {
                    continue;
                }
                // The new home cannot see whether a handler in this process still runs, so its lease must be able to expire.
                record.holder = remote_worker(&record.holder, &record.home);
                record.home = cluster.to_string();
                record.moves += 1;
                if this.write_if(vec![(this.key(), Some(bytes))], vec![(this.key(), write(&record))]).await? {
                    this.stir();
                    return Ok(());
                }
            }
        })
    }

    /// Writes the checkpoints of earlier homes again, so that they reach the next home before the move does. In an
    /// eventual tree, only the writes of one site keep their order. Returns false if the consumer was changed concurrently.
    async fn repeat_inherited_checkpoints(&self, record: &Bytes) -> Result<bool, Error> {
        let own = self.tree.0.identity.origin();
        let mut repeated = Vec::new();
        for row in self.rows(self.keys.checkpoint("").into()) {
            if row.version.origin != own && keys::path_of_checkpoint(&row.key).is_some() {
                repeated.push((Mutation::set(row.key, row.value.clone()), Some(row.value)));
            }
        }
        self.write_in_batches(record, repeated).await
    }

    /// Makes this site the home of a consumer whose home is permanently lost. Does nothing if it is the home already.
    ///
    /// The consumer continues from the checkpoints that this site has received, and all leases end. Nothing that the
    /// former home writes can change the consumer afterwards. However, if more of its writes arrive, they can include
    /// the effects of items that this site processes again. So seal the former home first.
    ///
    /// # Errors
    /// Returns `NotFound` if the consumer does not exist. Otherwise fails like [`Tree::put`](crate::tree::Tree::put).
    pub async fn take_over(&self) -> Result<(), Error> {
        self.take_over_boxed().await
    }

    #[inline(never)]
    fn take_over_boxed(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let _alone = self.slot.taking_over.lock().await;
            loop {
                let former = self.current();
                let (record, bytes) = former.existing_record()?;
                if former.is_home(&record) || former.begin_epoch(record, bytes).await? {
                    break;
                }
            }
            // Reading the record resets the state in memory, and starts the background task.
            self.current().record()?;
            self.stir();
            Ok(())
        })
    }

    /// Copies the consumer to a new epoch whose home is this site. Returns false if it was changed concurrently.
    async fn begin_epoch(&self, record: ConsumerRecord, bytes: Bytes) -> Result<bool, Error> {
        let (clock, own) = (&self.tree.0.clock, self.tree.identity().cluster.to_string());
        self.tree.check_writable()?;
        let epoch = self.tree.0.streams.new_epoch(&self.tree.0.clock, &self.tree.0.limits).await?;
        let heir = self.in_epoch(Some(epoch));
        let mut copy: Vec<_> = self.interrupted_copies(epoch).map(|delete| (delete, None)).collect();
        for row in self.rows(self.keys.checkpoint("").into()) {
            let value = match keys::parse(&row.key) {
                Some((.., Part::Checkpoint(_))) if record.is_shared => without_lease(&self.name, &row.value)?,
                _ => row.value,
            };
            let key = [&heir.key()[..], &row.key[self.keys.record.len()..]].concat();
            copy.push((Mutation::set(key, value), None));
        }
        if !self.write_in_batches(&bytes, copy).await? {
            return Ok(false);
        }
        let failover = Failover { rank: self.rank().after_failover(epoch).to_bytes() };
        let mut continued = record.clone();
        continued.has_all_options = true;
        continued.release(clock.shown_millis());
        // A lease that the former home announced may have been granted there, so its number must not be used again.
        (continued.home, continued.moves, continued.is_woken) = (own.clone(), record.moves + 1, false);
        // The copy counts from this write on. If the node crashes earlier, the consumer stays with its former home.
        let mut mutations = vec![
            Mutation::set(keys::of_prefix(FAILOVERS, &self.name), write(&Failover::default())),
            Mutation::set(keys::of_epoch(FAILOVERS, &self.name, epoch), write(&failover)),
            Mutation::set(heir.key(), write(&continued)),
            Mutation::set(self.key(), write(&superseded(record, &own))),
        ];
        // The keys of epoch zero stay, because a former home that has not learned of the failover still reads them.
        mutations.extend(self.keys.epoch.map(|_| keys::delete_below(&self.keys.record)));
        self.mutate_if(vec![(self.key(), Some(bytes))], mutations).await
    }

    /// Returns deletes for the keys that earlier takeovers by this site copied before they were interrupted.
    fn interrupted_copies(&self, new: StreamEpoch) -> impl Iterator<Item = Mutation> {
        let prefix = keys::of_name(LATER_EPOCHS, &self.name);
        let next = move |after: Option<StreamEpoch>| {
            // Skip all keys of the epoch `after`.
            let after = after.map(|after| [&prefix[..], &after.to_bytes(), &[1]].concat());
            keys::parse(&self.tree.scan(&prefix, after.as_deref(), 1).pop()?.key)?.1
        };
        let is_interrupted = move |epoch: &StreamEpoch| {
            epoch.to_bytes()[8..] == new.to_bytes()[8..]
                && self.tree.get(keys::of_epoch(FAILOVERS, &self.name, *epoch)).is_none()
        };
        std::iter::successors(next(None), move |epoch| next(Some(*epoch)))
            .filter(is_interrupted)
            .map(|epoch| keys::delete_below(&keys::of_epoch(LATER_EPOCHS, &self.name, epoch)))
    }
}

/// Returns the record that remains in an epoch after a failover.
fn superseded(mut record: ConsumerRecord, heir: &str) -> ConsumerRecord {
    heir.clone_into(&mut record.home);
    record.holder.clear();
    record.paused.clear();
    record.is_superseded = true;
    record
}
