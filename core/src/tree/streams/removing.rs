//! Removes items from a stream. The stream's state is updated first, so a crash never exposes a partial removal.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use futures::future::BoxFuture;

use super::chain::{Chain, Stretch};
use super::handle::Stream;
use super::keys::{self, Part};
use super::position::StreamEpoch;
use super::records::{EpochRecord, StreamState, read, write};
use crate::error::Error;
use crate::limits::{MAX_BATCH_OPERATIONS, MAX_KNOWN_CLUSTERS};
use crate::record::Mutation;
use crate::wal::Conditional;

/// The maximum number of items removed by one write, which blocks the tree while it is applied.
const REMOVED_AT_ONCE: u64 = 10_000;
/// The encoded size of one origin's write in the state of a key stream.
const WRITE_BYTES: usize = 24;
/// The number of forks above which the items that one of them releases are removed in the background. Finding those
/// items means visiting every fork, so doing it for each deleted or trimmed fork would take quadratic time.
pub(super) const FEW_FORKS: usize = 100;

impl Stream {
    /// Removes the items with numbers less than `before`, on every site. Must be called on the stream's home.
    ///
    /// A reader that still needs a removed item gets a `fell_off` error. The call returns once the items are removed,
    /// and runs to completion even if the future is dropped. The keys of a key stream stay in the tree.
    ///
    /// # Errors
    /// Fails like [`append`](Self::append), and returns `NotFound` if the stream does not exist.
    pub async fn trim(&self, before: u64) -> Result<(), Error> {
        self.trim_boxed(before).await
    }

    #[inline(never)]
    fn trim_boxed(&self, before: u64) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let stream = self.clone();
            let trimmed = self
                .apart("trimming", async move {
                    let chain = stream.chain()?;
                    if let Some(now) = chain.stretches.last().filter(|now| now.options.keys.is_some()) {
                        return stream.trim_keys(now, before).await;
                    }
                    stream
                        .change(None, move |state| {
                            state.first = state.first.max(before.min(state.last + 1));
                            true
                        })
                        .await?;
                    stream.clear().await
                })
                .await;
            self.tree.checked_update(trimmed).await
        })
    }

    /// Deletes the stream and all its items, on every site. Must be called on the stream's home. The next append
    /// creates a new stream, starting at number 1.
    ///
    /// # Errors
    /// Fails like [`trim`](Self::trim).
    pub async fn delete(&self) -> Result<(), Error> {
        self.delete_boxed().await
    }

    #[inline(never)]
    fn delete_boxed(&self) -> BoxFuture<'_, Result<(), Error>> {
        Box::pin(async move {
            let stream = self.clone();
            let deleted = self.apart("deletion", async move { stream.delete_if(None, |_| true).await }).await;
            self.tree.checked_update(deleted).await
        })
    }

    /// Deletes the stream if it has expired. Does nothing if it was used or replaced in the meantime.
    pub(super) async fn delete_expired(&self) -> Result<(), Error> {
        let chain = self.chain()?;
        let Some(now) = chain.stretches.last().cloned() else { return Ok(()) };
        if !self.is_over(&now)? {
            return Ok(());
        }
        // The condition runs inside the write, where it must not read the consumers.
        let stream = self.clone();
        self.delete_if(Some(now.epoch), move |state| stream.is_past_deadline(&now, state)).await
    }

    async fn delete_if(
        &self,
        only: Option<StreamEpoch>,
        is_wanted: impl Fn(&StreamState) -> bool + Send + Sync + 'static,
    ) -> Result<(), Error> {
        self.tree.stream_admin().check_knows_heirs()?;
        let mark = move |state: &mut StreamState| {
            let is_wanted = is_wanted(state);
            (state.first, state.deleted) = (state.last + 1, is_wanted);
            is_wanted
        };
        self.delete_copied_rivals().await?;
        // An append calls this under the lock for new epochs, and a deleted stream needs none.
        if self.change_in_place(only, mark).await? {
            self.clear().await?;
        }
        Ok(())
    }

    /// Renews the stream's time to live on behalf of a reader. Does nothing if the stream has no time to live, or if it
    /// was renewed recently. A site other than the home asks the home in the background.
    ///
    /// # Errors
    /// Fails like [`append`](Self::append).
    pub async fn visit(&self) -> Result<(), Error> {
        let chain = self.chain()?;
        let Some((now, ttl)) = chain.stretches.last().and_then(|now| Some((now, now.options.ttl_seconds?)))
        else {
            return Ok(());
        };
        let wall = self.tree.0.clock.shown_millis();
        let (is_home, state) = (self.check_home(now).is_ok(), self.state(now)?);
        let is_noted = wall < state.touched_ms.saturating_add(ttl.saturating_mul(100));
        if is_noted || now.options.expires_at_ms.is_some_and(|at_ms| wall >= at_ms) {
            return Ok(());
        }
        if !is_home {
            self.forward_visit(now, wall, state.touched_ms, ttl);
        } else if !self.has_expired(now, &state) {
            let note = move |state: &mut StreamState| {
                state.touched_ms = state.touched_ms.max(wall);
                true
            };
            self.change(Some(now.epoch), note).await?;
        }
        Ok(())
    }

    /// Runs `work` to completion, even if the caller is dropped.
    pub(super) async fn apart<T: Send + 'static>(
        &self,
        what: &str,
        work: impl Future<Output = Result<T, Error>> + Send + 'static,
    ) -> Result<T, Error> {
        let name = format!("{what} of a stream of {}", self.tree.identity().tree);
        self.tree.0.tasks.finish(name, work).await
    }

    /// Updates the state of the stream, but only in the epoch `only` if that is set. Returns whether `change` accepted
    /// the update. If the stream [needs a new epoch](Self::needs_new_epoch), the update is made in that one.
    pub(super) async fn change(
        &self,
        mut only: Option<StreamEpoch>,
        change: impl Fn(&mut StreamState) -> bool + Send + Sync + 'static,
    ) -> Result<bool, Error> {
        if self.chain()?.stretches.last().is_some_and(|now| self.needs_new_epoch(now)) {
            self.move_to(&self.tree.0.identity.cluster).await?;
            let chain = self.chain()?;
            if let [.., old, new] = &chain.stretches[..]
                && only == Some(old.epoch)
            {
                only = Some(new.epoch);
            }
        }
        self.change_in_place(only, change).await
    }

    /// Like [`change`](Self::change), but never begins an epoch.
    async fn change_in_place(
        &self,
        only: Option<StreamEpoch>,
        change: impl Fn(&mut StreamState) -> bool + Send + Sync + 'static,
    ) -> Result<bool, Error> {
        let change = Arc::new(change);
        loop {
            let chain = self.chain()?;
            let now = match (chain.stretches.last(), only) {
                (Some(now), None) => now,
                (Some(now), Some(only)) if now.epoch == only => now,
                (_, Some(_)) => return Ok(false),
                (None, None) => return Err(self.is_missing()),
            };
            self.check_home(now)?;
            let key: Bytes = keys::of_part(self.path(), now.epoch, Part::State).into();
            let (path, change) = (self.path.clone(), change.clone());
            let bytes =
                key.len() + 1_024 + chain.key_source().map_or(0, |_| MAX_KNOWN_CLUSTERS * WRITE_BYTES);
            let (moved_on, unwanted) = (Arc::new(AtomicBool::new(false)), Arc::new(AtomicBool::new(false)));
            let (says_moved, says_unwanted) = (moved_on.clone(), unwanted.clone());
            let conditional = Conditional {
                keys: [key.clone()].into(),
                bytes,
                held: bytes,
                records: 1,
                decide: Arc::new(move |look| {
                    let found = look(&key).map(|found| read::<StreamState>(&path, &found.value));
                    let mut state = found.transpose()?.unwrap_or_default();
                    let has_moved = state.ended || state.deleted;
                    says_moved.store(has_moved, Ordering::Release);
                    says_unwanted.store(!has_moved && !change(&mut state), Ordering::Release);
                    if has_moved || says_unwanted.load(Ordering::Acquire) {
                        return Err(Error::condition_failed("the stream was changed concurrently"));
                    }
                    Ok(vec![Mutation::set(key.clone(), write(&state))])
                }),
            };
            match self.tree.append_if(&conditional).await {
                Ok(_) => return Ok(true),
                Err(_) if moved_on.load(Ordering::Acquire) => {}
                Err(_) if unwanted.load(Ordering::Acquire) => return Ok(false),
                Err(error) => return Err(error),
            }
        }
    }

    /// Removes the trimmed and deleted items of this stream, and items of other streams that only deleted forks
    /// retained.
    pub(super) async fn clear(&self) -> Result<(), Error> {
        self.tree.stream_admin().check_knows_heirs()?;
        self.remove_trimmed().await?;
        let mut paths = self.released_sources()?;
        paths.extend(self.remove_deleted().await?.into_iter().map(|source| source.path));
        while let Some(path) = paths.pop_first() {
            // A fork lists all of its ancestors, so the source's own sources need not be followed. That would visit the
            // first stream in a line of n trimmed forks 2^n times.
            let source = self.tree.stream(&*path);
            if source.is_slow_to_clear()? {
                self.tree.0.streams.released.lock().insert(path);
                continue;
            }
            source.remove_trimmed().await?;
            paths.extend(source.remove_deleted().await?.into_iter().map(|source| source.path));
        }
        Ok(())
    }

    /// Returns whether the stream was trimmed or deleted, and more than [`FEW_FORKS`] forks share one of its epochs.
    fn is_slow_to_clear(&self) -> Result<bool, Error> {
        let chain = self.chain()?;
        let is_trimmed = self.trimmed_stretches(&chain)?.iter().any(|(_, end)| *end > 1);
        if !is_trimmed && chain.removers.is_empty() {
            return Ok(false);
        }
        self.tree.0.applied.settle();
        let has_many = |epoch: &StreamEpoch| {
            let forks = keys::of_part(self.path(), *epoch, Part::Fork);
            self.tree.0.streams.fork_search.finds(&self.tree.0.applied.read(), &forks, FEW_FORKS + 1)
        };
        Ok(chain.known.iter().any(has_many))
    }

    /// Returns the stretches of the stream, each with the number before which its items are trimmed. Returns none
    /// unless this site is the stream's home.
    fn trimmed_stretches<'c>(&self, chain: &'c Chain) -> Result<Vec<(&'c Stretch, u64)>, Error> {
        let Some(now) = chain.stretches.last().filter(|now| self.check_home(now).is_ok()) else {
            return Ok(Vec::new());
        };
        // Only the home's own trims remove items. A gap that a former home left does not.
        let first = self.stored_state(&Stretch { first: 0, ..now.clone() })?.first;
        // Items after the end of a stretch were rolled back, and must not be trimmed.
        let end = |stretch: &Stretch| stretch.last.map_or(first, |last| first.min(last.saturating_add(1)));
        Ok(chain.stretches.iter().map(|stretch| (stretch, end(stretch))).collect())
    }

    /// Removes the stream's own items that the state marks as trimmed.
    async fn remove_trimmed(&self) -> Result<(), Error> {
        let chain = self.chain()?;
        for (stretch, end) in self.trimmed_stretches(&chain)? {
            if stretch.path.is_none() {
                self.remove(stretch.epoch, end).await?;
            }
        }
        Ok(())
    }

    /// Returns the paths of the streams that still store items that this fork has trimmed.
    fn released_sources(&self) -> Result<BTreeSet<Arc<str>>, Error> {
        let chain = self.chain()?;
        let released = self.trimmed_stretches(&chain)?.into_iter().filter_map(|(stretch, end)| {
            let source = self.tree.stream(&**stretch.path.as_ref()?);
            source.first_item(stretch.epoch, 0).is_some_and(|first| first < end).then_some(source.path)
        });
        Ok(released.collect())
    }

    /// Removes the deleted streams at this path whose home is this site, except for the items that forks need. Returns
    /// the streams that they were forked from.
    async fn remove_deleted(&self) -> Result<Vec<Self>, Error> {
        let (chain, own, mut shares) = (self.chain()?, &self.tree.identity().cluster, Vec::new());
        let epochs = chain.removers.iter().filter(|(_, home)| **home == *own.as_str());
        let epochs: Vec<StreamEpoch> = epochs.map(|(epoch, _)| *epoch).collect();
        for epoch in &epochs {
            self.remove(*epoch, u64::MAX).await?;
            shares.extend(self.let_go(*epoch).await?);
        }
        let has_forks = |epoch: &StreamEpoch| {
            !self.tree.scan(&keys::of_part(self.path(), *epoch, Part::Fork), None, 1).is_empty()
        };
        if epochs.iter().any(has_forks) {
            return Ok(shares);
        }
        // Remove the rest at once. Without the newest epoch, an older one would appear to be a live stream.
        for some in epochs.chunks(MAX_BATCH_OPERATIONS) {
            let whole = |epoch: &StreamEpoch| {
                let start = [&keys::of_path(self.path())[..], &epoch.to_bytes()].concat();
                Mutation::delete_range(start.clone(), [&start[..], &[u8::MAX]].concat())
            };
            self.tree.append(&some.iter().map(whole).collect::<Vec<_>>()).await?;
        }
        Ok(shares)
    }

    /// Releases the items that a deleted fork with this first epoch retained. Returns the streams that own them.
    async fn let_go(&self, epoch: StreamEpoch) -> Result<Vec<Self>, Error> {
        let Some(found) = self.tree.get(keys::of_part(self.path(), epoch, Part::Record)) else {
            return Ok(Vec::new());
        };
        let shared =
            read::<EpochRecord>(self.path(), &found.value)?.fork.map_or_else(Vec::new, |fork| fork.shared);
        let holds =
            shared.iter().filter_map(|part| Some((part, keys::of_fork(&part.path, part.epoch()?, epoch))));
        let holds: Vec<_> = holds.filter(|(_, key)| self.tree.get(key).is_some()).collect();
        if !holds.is_empty() {
            let deletes = holds.iter().map(|(_, key)| Mutation::delete(key.clone()));
            self.tree.append(&deletes.collect::<Vec<_>>()).await?;
        }
        Ok(holds.into_iter().map(|(part, _)| self.tree.stream(&*part.path)).collect())
    }

    /// Removes the items of an epoch before the number `end`, except for those that forks need.
    async fn remove(&self, epoch: StreamEpoch, end: u64) -> Result<(), Error> {
        // Reading the holds takes time for every fork of the stream, so do it only if there is something to remove.
        if self.first_item(epoch, 0).is_none_or(|first| first >= end) {
            return Ok(());
        }
        let mut from = 0;
        for (first, last) in self.held(epoch)?.into_iter().chain([(end, u64::MAX)]) {
            let until = first.min(end);
            while let Some(there) = self.first_item(epoch, from).filter(|there| *there < until) {
                let until = until.min(there.saturating_add(REMOVED_AT_ONCE));
                // Each range covers the previous ones, so the tree keeps only one range tombstone.
                let [start, end] = [from, until].map(|number| keys::of_item(self.path(), epoch, number));
                self.tree.append(&[Mutation::delete_range(start, end)]).await?;
            }
            from = from.max(last.saturating_add(1));
        }
        Ok(())
    }

    /// Returns the number of the first stored item of an epoch at or after `from`.
    pub(super) fn first_item(&self, epoch: StreamEpoch, from: u64) -> Option<u64> {
        let items = keys::of_part(self.path(), epoch, Part::Item);
        let after = from.checked_sub(1).map(|before| keys::of_item(self.path(), epoch, before));
        let key = self.tree.key_reader().first_key(&items, after.as_deref())?;
        key[items.len()..].try_into().ok().map(u64::from_be_bytes)
    }
}
