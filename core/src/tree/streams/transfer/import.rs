//! Imports one stream: first its epochs, then its items.
//!
//! The stream exists from the first step on, so an abandoned import can be deleted like any other stream. Until an item
//! is imported, readers wait for it, as they do for an item that has not been replicated yet.

use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;

use super::image::StreamImage;
use crate::error::{Error, ErrorKind};
use crate::record::Mutation;
use crate::tree::formats::exported::{damaged, in_chunks};
use crate::tree::streams::CreationChecks;
use crate::tree::streams::append::Append;
use crate::tree::streams::chain::Chain;
use crate::tree::streams::expiring::can_expire;
use crate::tree::streams::handle::Stream;
use crate::tree::streams::keys::{self, Part};
use crate::tree::streams::position::{StreamEpoch, StreamPosition};
use crate::tree::streams::records::{EpochRecord, StreamState, read, write_item};
use crate::tree::streams::rules::rule_for;
use crate::wal::Conditional;

/// The number of items that are looked up before other tasks get a turn.
const CHECKED_AT_ONCE: u64 = 1_024;

impl Stream {
    /// Checks that [`import`](Self::import) would not conflict with the streams of this tree.
    pub(in crate::tree) async fn check_import(&self, state: &[u8]) -> Result<(), Error> {
        self.is_imported(&StreamImage::decode(self.path(), state)?).await.map(drop)
    }

    /// Creates the stream without its items, unless it already exists. Runs to completion even if it is dropped.
    pub(in crate::tree) async fn import(self, state: Bytes) -> Result<(), Error> {
        let stream = self.clone();
        self.apart("import", async move {
            let _one = stream.begins().await;
            let image = StreamImage::decode(stream.path(), &state)?;
            if stream.is_imported(&image).await? {
                return stream.add_missing_rows(&image).await;
            }
            let created = stream.create_from(image).await;
            stream.note_loading();
            created
        })
        .await
    }

    /// Adds producers and forks to an imported stream.
    pub(in crate::tree) async fn import_part(&self, state: &[u8]) -> Result<(), Error> {
        let image = StreamImage::decode(self.path(), state)?;
        self.check_forks(&image)?;
        self.add_missing_rows(&image).await
    }

    /// Adds the items that an imported stream does not have yet. They are not checked against the content type, because
    /// release 0.2 may have stored text in a JSON stream, and every export must be importable.
    pub(in crate::tree) async fn import_items(
        &self,
        items: Vec<(StreamPosition, Bytes)>,
        expires_at_ms: Option<u64>,
    ) -> Result<(), Error> {
        let (path, chain) = (self.path(), self.stored_chain()?);
        let mut missing = BTreeMap::<StreamEpoch, Vec<Mutation>>::new();
        for (position, value) in items {
            let state = self.tree.get(keys::of_part(path, position.epoch, Part::State));
            let state = state.map(|found| read::<StreamState>(path, &found.value)).transpose()?;
            if state.is_none() && self.has_passed(expires_at_ms) {
                continue;
            }
            if state.is_none_or(|state| !(1..=state.last).contains(&position.number)) {
                return Err(self.not_imported(position));
            }
            let key = keys::of_item(path, position.epoch, position.number);
            if self.tree.stored_version(&key).is_none() {
                missing.entry(position.epoch).or_default().push(Mutation::set(key, write_item(&value)));
            }
        }
        // Only the home writes items. On any other site, the missing items were trimmed or are being replicated.
        if missing.is_empty() || chain.stretches.last().is_some_and(|now| self.check_home(now).is_err()) {
            return Ok(());
        }
        self.note_loading();
        self.check_room(&Append { items: vec![Bytes::new()], ..Append::default() }).await?;
        for (epoch, mutations) in missing {
            self.write_into(epoch, mutations).await?;
        }
        Ok(())
    }

    /// Checks that the stream has all items up to `last`, and removes imported items that it does not need. Items below
    /// `trimmed_to` may be missing; the stream is then trimmed, so that it has no gap.
    pub(in crate::tree) async fn finish_import(
        &self,
        last: Option<StreamPosition>,
        trimmed_to: Option<u64>,
        expires_at_ms: Option<u64>,
    ) -> Result<(), Error> {
        if let Some(last) = last.filter(|_| !self.has_passed(expires_at_ms)) {
            if self.local_info()?.is_none() || !self.has_position(last)? {
                return Err(self.not_imported(last));
            }
            match self.last_missing_item(last.number, trimmed_to.is_some()).await? {
                None => self.announce_items().await?,
                Some(number) if trimmed_to.is_some_and(|first| number < first) => {
                    self.trim(number + 1).await?
                }
                Some(number) => {
                    self.note_gap(number);
                    let message = format!(
                        "item {number} of the stream {:?} is missing; load all lines of the stream, and of the \
                         stream that it was forked from",
                        self.path()
                    );
                    return Err(Error::new(ErrorKind::Conflict, message));
                }
            }
            if rule_for(&self.tree.0.limits.stream_rules, self.path()).is_some() {
                self.tree.0.streams.touched.lock().insert(self.path.clone());
            }
        }
        self.note_loaded();
        self.clear().await
    }

    /// Wakes the readers and consumers on all sites. They watch the state, which was imported before the items.
    async fn announce_items(&self) -> Result<(), Error> {
        let is_writable = self
            .chain()?
            .stretches
            .last()
            .is_some_and(|now| self.check_home(now).is_ok() && self.tree.0.streams.goes_on(now.epoch));
        // This writes the state again and removes nothing.
        if is_writable { self.trim(0).await } else { Ok(()) }
    }

    /// Returns whether the tree already has the stream of `image`. Fails if another stream is in its way.
    async fn is_imported(&self, image: &StreamImage) -> Result<bool, Error> {
        self.check_path()?;
        if image.records.is_empty() || !image.records.keys().eq(image.states.keys()) {
            return Err(damaged(self.path()));
        }
        CreationChecks::of(&self.tree).wait_before_creating().await?;
        if let Some(now) = self.chain()?.stretches.last()
            && self.is_over(now)?
        {
            self.delete_expired().await?;
        }
        if !self.stored_chain()?.gone.is_empty() {
            self.clear().await?;
        }
        self.check_forks(image)?;
        let chain = self.stored_chain()?;
        let is_here = match image.last() {
            Some(last) if !chain.stretches.is_empty() => self.has_position(last)?,
            // An expired stream is kept for its forks, like a deleted one.
            Some(last) if !self.has_passed(image.records.get(&last.epoch).and_then(expiry_of)) => false,
            _ => image.records.keys().all(|epoch| chain.known.contains(epoch)),
        };
        if is_here || chain.stretches.is_empty() && chain.gone.is_empty() {
            return Ok(is_here);
        }
        Err(if chain.stretches.is_empty() { self.kept() } else { self.in_the_way() })
    }

    /// Checks that the forks of `image` can be imported. Their source would otherwise retain its items forever.
    fn check_forks(&self, image: &StreamImage) -> Result<(), Error> {
        for (path, epoch) in image.forks.values().flatten() {
            let fork = self.tree.stream(path);
            if fork.local_info()?.is_some() && !fork.chain()?.known.contains(epoch) {
                return Err(fork.in_the_way());
            }
        }
        Ok(())
    }

    /// Writes the epochs of `image` with this site as their home, followed by a new epoch for later appends.
    async fn create_from(&self, mut image: StreamImage) -> Result<(), Error> {
        let (tree, home) = (&self.tree.0, self.tree.identity().cluster.as_str());
        let winner = image.chain().beginning().map(|beginning| beginning.epoch);
        for (epoch, record) in &mut image.records {
            home.clone_into(&mut record.home);
            if winner != Some(*epoch) {
                // With all homes the same, a stream that lost the path might otherwise displace the winner.
                record.sealed.clear();
            }
            // No former home removes items from the copy. Its missing items are still to be imported.
            record.inherited.clear();
            record.fork.iter_mut().for_each(|fork| fork.writes.clear());
        }
        let mut can_end = false;
        if let Some(last) = image.last() {
            tree.clock.ready_to_write(&tree.limits).await?;
            let epoch = StreamEpoch::new(tree.clock.tick()?, tree.identity.origin());
            if let Some(newest) = image.records.keys().next_back().filter(|newest| **newest >= epoch) {
                return Err(self.ahead_of_the_clock(newest.begun.millis() - epoch.begun.millis()));
            }
            let options = image.records.get(&last.epoch).map(EpochRecord::options).unwrap_or_default();
            let touched_ms = options.ttl_seconds.map_or(0, |_| tree.clock.wall_millis());
            let state = image.states.entry(last.epoch).or_default();
            let mut continued = StreamState { ended: false, touched_ms, ..state.clone().without_trim() };
            // The loaded keys have new versions.
            continued.keys.iter_mut().for_each(|keys| keys.writes.clear());
            state.ended = true;
            can_end = can_expire(&options);
            image.states.insert(epoch, continued);
            image.records.insert(epoch, EpochRecord::new(home, Some(last), options));
        }
        let prefix = keys::of_path(self.path());
        let rows = image.others.iter().map(|(_, row)| row.clone()).chain(image.epoch_rows());
        let mutations: Vec<Mutation> = rows.map(|row| row.mutation(&prefix)).collect();
        for chunk in self.in_writes(mutations) {
            self.tree.check_mutations(&chunk)?;
            self.tree.append(&chunk).await?;
        }
        if can_end {
            tree.streams.expiring.lock().insert(self.path.clone());
        }
        Ok(())
    }

    /// Writes the producers and forks of `image` that the stream does not have.
    async fn add_missing_rows(&self, image: &StreamImage) -> Result<(), Error> {
        let (prefix, chain) = (keys::of_path(self.path()), self.stored_chain()?);
        let mut missing = BTreeMap::<StreamEpoch, Vec<Mutation>>::new();
        for (epoch, row) in image.others.iter().filter(|(epoch, _)| chain.known.contains(epoch)) {
            let mutation = row.mutation(&prefix);
            if self.tree.stored_version(&mutation.key).is_none() {
                missing.entry(*epoch).or_default().push(mutation);
            }
        }
        for (epoch, mutations) in missing {
            self.write_into(epoch, mutations).await?;
        }
        Ok(())
    }

    /// Writes keys of an epoch. Fails if the epoch was removed in the meantime, because nothing would remove them then.
    async fn write_into(&self, epoch: StreamEpoch, mutations: Vec<Mutation>) -> Result<(), Error> {
        let record = Bytes::from(keys::of_part(self.path(), epoch, Part::Record));
        for chunk in self.in_writes(mutations) {
            self.tree.check_mutations(&chunk)?;
            let (record, path) = (record.clone(), self.path.clone());
            let bytes = chunk.iter().map(Mutation::record_bytes).sum();
            let write = Conditional {
                keys: [record.clone()].into(),
                bytes,
                held: bytes,
                records: chunk.len(),
                decide: Arc::new(move |look| {
                    let deleted = || format!("the stream {path:?} was deleted while it was being loaded");
                    look(&record).map(|_| chunk.clone()).ok_or_else(|| Error::condition_failed(deleted()))
                }),
            };
            self.tree.append_if(&write).await?;
        }
        Ok(())
    }

    /// Splits mutations into writes that the log accepts.
    fn in_writes(&self, mutations: Vec<Mutation>) -> Vec<Vec<Mutation>> {
        in_chunks(mutations, self.tree.0.limits.pending_bytes, Mutation::record_bytes)
    }

    /// Returns the highest number up to `last` whose item the stream should have but lacks.
    ///
    /// The items that a fork shares were checked with its source. Unless `check_shared` is set, only the first and last
    /// of each run are looked up again, so that many forks of a long stream stay cheap.
    async fn last_missing_item(&self, last: u64, check_shared: bool) -> Result<Option<u64>, Error> {
        let (chain, first) = (self.chain()?, self.existing()?.first);
        // A collected stream may have gaps, so only its last item tells whether the import is complete.
        let first = if chain.is_collected { first.max(last) } else { first };
        for stretch in chain.stretches.iter().rev().filter(|stretch| stretch.options.keys.is_none()) {
            let (from, to) =
                (first.max(stretch.after.saturating_add(1)), last.min(stretch.last.unwrap_or(last)));
            let step =
                if stretch.path.is_none() || check_shared { 1 } else { to.saturating_sub(from).max(1) };
            for number in (from..=to).rev().step_by(usize::try_from(step).unwrap_or(usize::MAX)) {
                if self.tree.stored_version(stretch.item(self.path(), number)).is_none() {
                    // A stream rule may have trimmed it just now.
                    return Ok((number >= self.existing()?.first).then_some(number));
                }
                if number % CHECKED_AT_ONCE == 0 {
                    tokio::task::yield_now().await;
                }
            }
        }
        Ok(None)
    }

    /// Reads the chain again. The cached one still lists the epochs of a deleted stream after they are removed.
    fn stored_chain(&self) -> Result<Arc<Chain>, Error> {
        *self.slot.chain.lock() = None;
        self.chain()
    }

    fn has_passed(&self, time_ms: Option<u64>) -> bool {
        time_ms.is_some_and(|time_ms| time_ms <= self.tree.0.clock.shown_millis())
    }

    fn in_the_way(&self) -> Error {
        let message = format!(
            "the tree already has a stream {:?} with a different or shorter history; delete that stream, load into \
             another tree, or load with --keys-only",
            self.path()
        );
        Error::new(ErrorKind::Conflict, message)
    }

    fn not_imported(&self, position: StreamPosition) -> Error {
        let message = format!(
            "the tree has no stream {:?} with the offset {position}; load the line that creates the stream first",
            self.path()
        );
        Error::new(ErrorKind::Conflict, message)
    }

    /// Returns the error for a stream that this site cannot continue yet, because a new epoch must be the newest.
    fn ahead_of_the_clock(&self, millis: u64) -> Error {
        let message = format!(
            "the stream {:?} was written at a time that is {} s ahead of this site's clock; correct the clock, or \
             wait that long",
            self.path(),
            millis.div_ceil(1_000)
        );
        let passes_soon = u128::from(millis) <= self.tree.0.limits.max_clock_skew().as_millis();
        Error::new(if passes_soon { ErrorKind::Busy } else { ErrorKind::Conflict }, message)
    }
}

fn expiry_of(record: &EpochRecord) -> Option<u64> {
    record.options().expires_at_ms
}
