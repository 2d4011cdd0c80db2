//! [`StreamCopy`]: appends the items that a source of the type `trees` has read from another tree.
//!
//! A collected stream needs no failover. Its epoch is named after the write of its first item, and each item keeps its
//! number, so all sites that copy an item write the same key. A new owner only rewrites the home in the epoch's record.
//!
//! Items that were trimmed before they could be copied leave a gap, which readers skip. If the original starts over at a
//! lower number, the copy continues after its last item.

use std::sync::Arc;

use bytes::Bytes;

use super::append::MAX_CONTENT_TYPE_BYTES;
use super::chain::{Chain, Stretch};
use super::handle::{Stream, StreamOptions};
use super::json::fit_item;
use super::keys::{self, Part};
use super::position::{StreamEpoch, StreamPosition};
use super::records::{CopiedItem, EpochRecord, StreamState, WaitingTrim, read, write, write_item};
use crate::error::{Error, ErrorKind};
use crate::id::{Hlc, Version};
use crate::record::Mutation;
use crate::wal::Conditional;

/// The highest number of an item. It leaves room for the arithmetic of readers, whatever another site has written.
const MAX_NUMBER: u64 = 1 << 62;
/// The maximum size of an epoch's record or state, excluding the key.
const BYTES: usize = 1_024 + WaitingTrim::MAX_BYTES;

/// The end of a collected stream, including the items that are not stored yet.
pub(in crate::tree) struct StreamCopy {
    path: Arc<str>,
    epoch: StreamEpoch,
    options: StreamOptions,
    /// Whether the stream exists, or an earlier write creates it.
    exists: bool,
    last: u64,
    copied: CopiedItem,
    /// The items for the next write, by number.
    items: Vec<(u64, Bytes)>,
}

impl Stream {
    /// Prepares to copy items into this stream. `first` is the write of the next item, and `content_type` that of the
    /// original. Both matter only if the stream has to be created.
    pub(in crate::tree) fn open_copy(
        &self,
        first: Version,
        content_type: String,
    ) -> Result<StreamCopy, Error> {
        self.check_path()?;
        let (path, chain) = (self.path(), self.chain()?);
        let epoch = StreamEpoch::new(first.hlc, first.origin);
        match self.existing_copy()? {
            Some(copy) => Ok(copy),
            None if !chain.stretches.is_empty() || chain.is_kept => {
                let tree = &self.tree.identity().tree;
                let message = format!("tree {tree} already has another stream {path:?}; delete that stream");
                Err(Error::new(ErrorKind::Conflict, message))
            }
            None if content_type.len() > MAX_CONTENT_TYPE_BYTES => {
                let message =
                    format!("the content type of the stream {path:?} is too long; delete the original");
                Err(Error::new(ErrorKind::TooLarge, message))
            }
            None => {
                let options = StreamOptions { content_type, ..StreamOptions::default() };
                let (path, copied) = (self.path.clone(), CopiedItem::default());
                Ok(StreamCopy { path, epoch, options, exists: false, last: 0, copied, items: Vec::new() })
            }
        }
    }

    /// Returns whether the stream is a source's copy of a stream in another tree.
    pub(in crate::tree) fn is_collected(&self) -> bool {
        self.chain().is_ok_and(|chain| chain.is_collected)
    }

    fn existing_copy(&self) -> Result<Option<StreamCopy>, Error> {
        let chain = self.chain()?;
        let Some(now) = chain.stretches.last().filter(|_| chain.is_collected) else { return Ok(None) };
        let state = self.stored_state(now)?;
        // A late state of a former owner can hide the newest items.
        let next = |last: &u64| self.first_item(now.epoch, last + 1);
        Ok(Some(StreamCopy {
            path: self.path.clone(),
            epoch: now.epoch,
            options: now.options.clone(),
            exists: true,
            last: std::iter::successors(Some(state.last), next).last().unwrap_or(state.last),
            copied: state.copied.unwrap_or_default(),
            items: Vec::new(),
        }))
    }

    /// Returns the write that makes `home` the home of a collected stream and corrects its end, if one is needed.
    pub(in crate::tree) fn adopt_copy(&self, home: &str) -> Result<Option<Conditional>, Error> {
        let (Some(mut copy), Some(info)) = (self.existing_copy()?, self.local_info()?) else {
            return Ok(None);
        };
        Ok((info.home != home || info.last.number < copy.last).then(|| copy.take_write(home)))
    }

    /// Gives a collected stream another home, until its source copies the next item.
    pub(super) async fn move_copy(&self, home: &str) -> Result<(), Error> {
        let Some(write) = self.adopt_copy(home)? else { return Ok(()) };
        self.tree.append_if(&write).await.map(drop)
    }

    /// Returns the number of the first item from `number` on, if that is in a gap, and otherwise `number`.
    pub(super) fn skip_gap(&self, chain: &Chain, now: &Stretch, number: u64) -> Result<u64, Error> {
        let is_missing = |it: &&Stretch| self.tree.stored_version(it.item(self.path(), number)).is_none();
        let Some(stretch) = chain.stretch_of(number).filter(is_missing) else { return Ok(number) };
        let state = self.stored_state(now)?;
        let next =
            (state.first..state.last).contains(&number).then(|| self.first_item(stretch.epoch, number));
        Ok(next.flatten().unwrap_or(number))
    }

    /// Returns the error for a client's append to a collected stream.
    pub(super) fn is_a_copy(&self) -> Error {
        let message = format!(
            "the stream {:?} is a source's copy of a stream in another tree, so it cannot be appended to, closed or \
             forked; append to the original",
            self.path()
        );
        Error::new(ErrorKind::Conflict, message)
    }
}

impl StreamCopy {
    /// Returns the value under which this stream stores an item.
    pub(in crate::tree) fn encode(&self, item: Bytes) -> Bytes {
        write_item(&fit_item(&self.options, item))
    }

    /// Adds the [encoded](Self::encode) item that `version` has appended to the original, unless the copy has it. Returns
    /// how many items are missing before it.
    pub(in crate::tree) fn push(
        &mut self,
        (original, at): (&Stream, StreamPosition),
        version: Version,
        value: Bytes,
    ) -> Result<u64, Error> {
        let (origin, hlc, previous) = (version.origin.get(), version.hlc.get(), &self.copied);
        let (number, epoch_begun, epoch_site) = (at.number, at.epoch.begun.get(), at.epoch.site);
        let epoch = StreamEpoch { begun: Hlc::new(previous.epoch_begun), site: previous.epoch_site };
        let last = StreamPosition { epoch, number: previous.original_number };
        // A source with another name reads all items again, and a collected original can have one from two writes.
        let is_same_stream =
            || original.chain().is_ok_and(|chain| chain.has_item(at) && chain.has_item(last));
        if number <= last.number && (at.epoch == epoch || is_same_stream())
            || origin == previous.origin && (hlc, number) <= (previous.hlc, last.number)
        {
            return Ok(0);
        }
        let own = match number.checked_sub(previous.original_number) {
            Some(step @ 1..) => previous.number.saturating_add(step),
            _ => self.last + 1,
        };
        if own > MAX_NUMBER {
            let message = format!("the stream {:?} has run out of item numbers; delete it", self.path);
            return Err(Error::new(ErrorKind::Conflict, message));
        }
        let missing = if self.last == 0 { 0 } else { own.saturating_sub(self.last + 1) };
        self.items.push((own, value));
        self.last = self.last.max(own);
        self.copied =
            CopiedItem { origin, hlc, original_number: number, number: own, epoch_begun, epoch_site };
        Ok(missing)
    }

    /// Returns whether items have been added since the last write.
    pub(in crate::tree) fn has_items(&self) -> bool {
        !self.items.is_empty()
    }

    /// Returns the write of the added items, with `home` as the stream's home. It fails if the stream has been deleted.
    pub(in crate::tree) fn take_write(&mut self, home: &str) -> Conditional {
        let (path, epoch) = (self.path.clone(), self.epoch);
        let key_of = |part| Bytes::from(keys::of_part(&path, epoch, part));
        let (record_key, state_key) = (key_of(Part::Record), key_of(Part::State));
        let first = self.items.first().map_or(0, |(number, _)| *number);
        let set = |(number, value)| Mutation::set(keys::of_item(&path, epoch, number), value);
        let items: Vec<Mutation> = self.items.drain(..).map(set).collect();
        let created = (!std::mem::replace(&mut self.exists, true)).then(|| self.options.clone());
        let (home, last, copied) = (home.to_owned(), self.last, self.copied);
        let bytes = items.iter().map(Mutation::record_bytes).sum::<usize>() + 2 * (state_key.len() + BYTES);
        Conditional {
            keys: [record_key.clone(), state_key.clone()].into(),
            bytes,
            held: bytes,
            records: items.len() + 2,
            decide: Arc::new(move |look| {
                let stored = look(&record_key).map(|it| read::<EpochRecord>(&path, &it.value)).transpose()?;
                let state = look(&state_key).map(|it| read::<StreamState>(&path, &it.value)).transpose()?;
                let mut state = state.unwrap_or_else(|| StreamState { first, ..StreamState::default() });
                let is_home = stored.as_ref().is_some_and(|record| record.home == home);
                let record = stored.or_else(|| Some(EpochRecord::new(&home, None, created.clone()?)));
                let Some(mut record) = record.filter(|_| !state.deleted && !state.ended) else {
                    return Err(Error::condition_failed(format!("the stream {path:?} was deleted")));
                };
                let mut mutations = items.clone();
                if !is_home {
                    state = state.without_trim();
                    record.home.clone_from(&home);
                    mutations.insert(0, Mutation::set(record_key.clone(), write(&record)));
                }
                (state.last, state.copied) = (state.last.max(last), Some(copied));
                mutations.push(Mutation::set(state_key.clone(), write(&state)));
                Ok(mutations)
            }),
        }
    }
}
