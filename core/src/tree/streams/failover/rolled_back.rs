//! Lists the rolled-back items of a stream, and appends each of them again exactly once.
//!
//! An item is identified by the position at which it was first appended. That also holds for its copies, which a later
//! failover can roll back in turn. The items themselves stay where they are: a failover that this site has not heard of
//! yet may make them part of the stream again.
//!
//! The items of a *rival*, which another site created at the same path, are appended by the home without an operator.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::future::BoxFuture;
use tokio::time::{Instant, sleep};

use super::copies::{Copies, positions};
use super::late::LateRecords;
use super::position_set::PositionSet;
use crate::error::{Error, ErrorKind};
use crate::record::Mutation;
use crate::tree::streams::append::{Appended, Creates};
use crate::tree::streams::catalog::StreamCatalog;
use crate::tree::streams::chain::Chain;
use crate::tree::streams::handle::Stream;
use crate::tree::streams::json::fit_item;
use crate::tree::streams::keys::{self, Part};
use crate::tree::streams::methods::StreamAdmin;
use crate::tree::streams::position::{StreamEpoch, StreamPosition};
use crate::tree::streams::reader::StreamItem;
use crate::tree::streams::records::{StreamState, read_item, write};

/// The maximum number of items in one append.
const BATCH_ITEMS: usize = 1_000;
/// The maximum size of one append, unless it has only one item. A home of version 0.2 accepts 1 MiB.
const BATCH_BYTES: usize = 512 * 1024;
/// The size of an item's record without its value and its path.
const ITEM_OVERHEAD: usize = 160;
/// How long to wait for the copies that the home already has, and how often to look for them.
const PATIENCE: Duration = Duration::from_secs(10);
const LOOK_AGAIN: Duration = Duration::from_millis(100);

/// The rolled-back items that are not in the stream: for each original position, where the item is stored.
type PendingItems = BTreeMap<StreamPosition, StreamPosition>;

impl StreamAdmin<'_> {
    /// Searches the streams after the path `after` for rolled-back items, until it has examined `epochs` epochs.
    /// Returns the paths that have such items, and the path after which to continue unless the search is complete.
    pub fn find_rolled_back(self, after: Option<&str>, mut epochs: usize) -> (Vec<String>, Option<String>) {
        let mut found = Vec::new();
        if !self.tree.0.applied.read().has_streams() {
            return (found, None);
        }
        for path in StreamCatalog::of(self.tree).paths("", after) {
            let stream = self.tree.stream(path.as_str());
            // A path with one epoch has no rolled-back items. Unreadable records are reported by reads of the stream.
            let known = stream.chain().map_or(0, |chain| chain.known.len());
            if known > 1 && stream.left_out(1).is_ok_and(|items| !items.is_empty()) {
                found.push(path.clone());
            }
            epochs = epochs.saturating_sub(known.max(1));
            if epochs == 0 {
                return (found, Some(path));
            }
        }
        (found, None)
    }
}

/// Tells the rolled-back items of one path from the others.
pub(in crate::tree) struct Rollbacks(Arc<Chain>);

impl Rollbacks {
    /// Returns false for the items of a deleted stream, whose records no longer show a rollback.
    pub(in crate::tree) fn contains(&self, position: StreamPosition) -> bool {
        let Chain { stretches, known, gone, .. } = &*self.0;
        !self.0.has_item(position)
            && !stretches.is_empty()
            && known.contains(&position.epoch)
            && !gone.contains(&position.epoch)
    }
}

impl Stream {
    pub(in crate::tree) fn rollbacks(&self) -> Result<Rollbacks, Error> {
        self.chain().map(Rollbacks)
    }

    /// Returns up to `limit` rolled-back items, which are stored on this site but are not part of the stream. This
    /// includes items that arrived as dead letters, and excludes those that were
    /// [appended again](Self::append_left_out).
    ///
    /// After a failover, these are the items that only the former home had. If two sites created the stream
    /// independently, they are the items of the stream that lost the path, until the home has appended them. If the home
    /// was restored from an older copy, they are the items that were appended after the copy was made.
    ///
    /// # Errors
    /// Returns `Conflict` if the items were written by a newer version of Tidewire.
    pub fn left_out(&self, limit: usize) -> Result<Vec<StreamItem>, Error> {
        self.left_out_with_total(limit).map(|(items, _)| items)
    }

    /// Like [`left_out`](Self::left_out), and also returns the number of all rolled-back items.
    ///
    /// # Errors
    /// Fails like [`left_out`](Self::left_out).
    #[doc(hidden)]
    pub fn left_out_with_total(&self, limit: usize) -> Result<(Vec<StreamItem>, usize), Error> {
        let late = LateRecords::of(self);
        let (pending, total) = self.pending_items(&late, limit, |_| true)?;
        let items = pending.values().filter_map(|stored| self.stored_item(&late, *stored).transpose());
        Ok((items.collect::<Result<_, _>>()?, total))
    }

    /// Appends the [rolled-back items](Self::left_out) again, in their original order, and returns their new positions.
    ///
    /// Each item is appended exactly once, even if the call is interrupted, repeated, or made on several sites at the
    /// same time. The stream's dead letters on this site are settled first. Text that is not JSON is appended to a JSON
    /// stream as a string.
    ///
    /// # Errors
    /// Fails like [`append`](Self::append). Call it again to append the remaining items.
    pub async fn append_left_out(&self) -> Result<Vec<StreamPosition>, Error> {
        self.append_left_out_boxed().await
    }

    #[inline(never)]
    fn append_left_out_boxed(&self) -> BoxFuture<'_, Result<Vec<StreamPosition>, Error>> {
        Box::pin(async move {
            let needs_space = self.tree.letters().is_short_of_letter_space();
            self.settle_dead_letters().await?;
            let appended = self.copy_all(&LateRecords::of(self), |_| true).await;
            if needs_space {
                // Settled dead letters are removed once both snapshots contain their outcome.
                self.tree.snapshot().await?;
                self.tree.snapshot().await?;
            }
            appended
        })
    }

    /// Returns whether this site is the home of a stream that has won its path against another one.
    #[doc(hidden)]
    pub fn has_rivals_here(&self) -> bool {
        self.chain().is_ok_and(|chain| {
            !chain.rivals.is_empty() && chain.stretches.last().is_some_and(|now| self.check_home(now).is_ok())
        })
    }

    /// Like [`append_left_out`](Self::append_left_out), but only for the items of rivals, and without dead letters.
    #[doc(hidden)]
    pub fn append_items_of_rivals(&self) -> BoxFuture<'_, Result<Vec<StreamPosition>, Error>> {
        Box::pin(async move {
            let chain = self.chain()?;
            self.copy_all(&LateRecords::default(), |epoch| chain.rivals.contains(&epoch)).await
        })
    }

    /// Deletes the rivals if this stream has all their items. They would otherwise get the path when it is deleted, and
    /// bring those items back. The home of each rival then removes its keys.
    pub(in crate::tree::streams) async fn delete_copied_rivals(&self) -> Result<(), Error> {
        let chain = self.chain()?;
        let is_rival = |epoch| chain.rivals.contains(&epoch);
        if !self.has_rivals_here() || self.pending_items(&LateRecords::of(self), 0, is_rival)?.1 > 0 {
            return Ok(());
        }
        let state = write(&StreamState { deleted: true, ..StreamState::default() });
        let delete = |epoch: &StreamEpoch| {
            Mutation::set(keys::of_part(self.path(), *epoch, Part::State), state.clone())
        };
        self.tree.append(&chain.rivals.iter().map(delete).collect::<Vec<_>>()).await.map(drop)
    }

    async fn copy_all(
        &self,
        late: &LateRecords,
        is_wanted: impl Fn(StreamEpoch) -> bool,
    ) -> Result<Vec<StreamPosition>, Error> {
        let (mut pending, mut appended) = (self.pending_items(late, usize::MAX, is_wanted)?.0, Vec::new());
        while !pending.is_empty() {
            let copied = self.copy_some(late, &mut pending).await.map_err(|error| {
                let (done, left) = (appended.len(), pending.len());
                error.reworded(format!("{done} rolled-back items were appended, and {left} remain: {error}"))
            })?;
            appended.extend(copied);
        }
        Ok(appended)
    }

    /// Returns the first `limit` pending items of the wanted epochs, and the number of all. The others are only counted.
    fn pending_items(
        &self,
        late: &LateRecords,
        limit: usize,
        is_wanted: impl Fn(StreamEpoch) -> bool,
    ) -> Result<(PendingItems, usize), Error> {
        let (path, chain) = (self.path(), late.chain(self)?);
        // The originals that have a copy in the stream, or that were counted already.
        let (mut handled, mut copies_at) = (PositionSet::default(), BTreeMap::new());
        for copies in self.copies(&chain, late)? {
            handled.insert(copies.originals_kept(&chain));
            copies_at.insert(copies.first, copies);
        }
        let (mut pending, mut total) = (PendingItems::new(), 0);
        for epoch in
            chain.known.iter().copied().filter(|epoch| !chain.gone.contains(epoch) && is_wanted(*epoch))
        {
            let stretch = chain.stretches.iter().find(|stretch| stretch.epoch == epoch);
            let Some(after) = stretch.map_or(Some(0), |stretch| stretch.last) else { continue };
            let items = keys::of_part(path, epoch, Part::Item);
            for row in late.rows(self, &items, Some(keys::of_item(path, epoch, after))) {
                let number = row.key[items.len()..].try_into().map_or(0, u64::from_be_bytes);
                let stored = StreamPosition { epoch, number };
                let nearest = copies_at.range(..=stored).next_back();
                let original = nearest.and_then(|(_, copies)| copies.original_of(stored)).unwrap_or(stored);
                if chain.has_item(original) || handled.contains(original) {
                    continue;
                }
                handled.insert(positions(original, 1));
                total += 1;
                pending.insert(original, stored);
                if pending.len() > limit {
                    pending.pop_last();
                }
            }
        }
        Ok((pending, total))
    }

    fn stored_item(&self, late: &LateRecords, position: StreamPosition) -> Result<Option<StreamItem>, Error> {
        let key = keys::of_item(self.path(), position.epoch, position.number);
        let Some(row) = late.get(self, key) else { return Ok(None) };
        Ok(Some(StreamItem {
            position,
            value: read_item(self.path(), &row.value.read()?)?,
            version: row.version,
        }))
    }

    /// Appends the first pending items and returns their new positions. Removes at least one item from `pending`.
    async fn copy_some(
        &self,
        late: &LateRecords,
        pending: &mut PendingItems,
    ) -> Result<Vec<StreamPosition>, Error> {
        let Some(original) = pending.keys().next().copied() else { return Ok(Vec::new()) };
        let items = self.next_batch(late, pending, original)?;
        let count = items.len() as u64;
        if count == 0 {
            // It was deleted in the meantime.
            pending.pop_first();
            return Ok(Vec::new());
        }
        match self.run(Copies::append(original, items), Creates::IfMissing).await? {
            Appended::Done(last) => {
                *pending = pending.split_off(&positions(original, count).end);
                let numbers = last.number.saturating_sub(count - 1)..=last.number;
                Ok(numbers.map(|number| StreamPosition { number, ..last }).collect())
            }
            Appended::Repeated { .. } | Appended::Fenced(_) => {
                self.await_copies(pending).await.map(|()| Vec::new())
            }
            refused => Err(refused.refusal(self.path())),
        }
    }

    /// Returns the values of the pending items that directly follow each other from `original` on.
    fn next_batch(
        &self,
        late: &LateRecords,
        pending: &PendingItems,
        original: StreamPosition,
    ) -> Result<Vec<Bytes>, Error> {
        let (limits, chain) = (&self.tree.0.limits, self.chain()?);
        let options = chain.stretches.last().map(|now| now.options.clone()).unwrap_or_default();
        let (mut items, mut bytes) = (Vec::new(), 0);
        for (next, stored) in pending.iter().take(BATCH_ITEMS.min(limits.pending_records / 2).max(1)) {
            let follows = *next == positions(original, items.len() as u64).end;
            let Some(item) = self.stored_item(late, *stored)?.filter(|_| follows) else { break };
            let value = fit_item(&options, item.value);
            bytes += value.len() + self.path().len() + ITEM_OVERHEAD;
            if bytes > BATCH_BYTES.min(limits.pending_bytes / 2) && !items.is_empty() {
                break;
            }
            items.push(value);
        }
        Ok(items)
    }

    /// Waits until this site has the copies that made the home reject an append, and removes their items from `pending`.
    async fn await_copies(&self, pending: &mut PendingItems) -> Result<(), Error> {
        let patience =
            self.local_info()?.map_or(PATIENCE, |info| self.tree.timeout_for(&info.home, PATIENCE));
        let (before, deadline) = (pending.len(), Instant::now() + patience);
        loop {
            let chain = self.chain()?;
            remove_copied(pending, &self.copies(&chain, &LateRecords::default())?, &chain);
            if pending.len() < before {
                return Ok(());
            }
            if Instant::now() >= deadline {
                let message = format!(
                    "the home of stream {:?} already has some of them, but its writes have not reached this site; \
                     check `tidewire status`, then run the command again",
                    self.path()
                );
                return Err(Error::new(ErrorKind::Unavailable, message));
            }
            sleep(LOOK_AGAIN).await;
        }
    }
}

/// Removes the items that have a copy in the stream.
fn remove_copied(pending: &mut PendingItems, copies: &[Copies], chain: &Chain) {
    for copies in copies {
        let copied: Vec<StreamPosition> =
            pending.range(copies.originals_kept(chain)).map(|(at, _)| *at).collect();
        for original in copied {
            pending.remove(&original);
        }
    }
}
