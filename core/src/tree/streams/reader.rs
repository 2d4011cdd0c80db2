//! [`StreamReader`]: reads the items of a stream in order.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use parking_lot::Mutex;
use tokio::time::Instant;

use super::board::Moved;
use super::chain::Chain;
use super::handle::Stream;
use super::position::StreamPosition;
use super::records::read_item;
use crate::error::Error;
use crate::id::Version;
use crate::latest::Follower;
use crate::metrics::series::Gauge;
use crate::tree::gate::Access;
use crate::tree::store::{FETCH_BYTES, FetchedValues, HeldEntry, HeldValue, ValuePrefetch};

/// The polling interval of a waiting reader. Items from a seed or a replayed dead letter do not wake readers.
const LOOK_AGAIN: Duration = Duration::from_secs(1);

/// The most items that a reader fetches from disk at once.
const READ_AHEAD_ITEMS: u64 = 256;

/// The point at which a [`StreamReader`] starts.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StreamStart {
    /// At the first retained item.
    Beginning,
    /// At the next item that is appended.
    Now,
    /// After the item with this number.
    After(u64),
    /// After the item at this position.
    Behind(StreamPosition),
}

/// An item of a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamItem {
    /// The position of the item.
    pub position: StreamPosition,
    /// The appended data.
    pub value: Bytes,
    /// The version of the write that appended it.
    pub version: Version,
}

/// A [`StreamItem`] whose data may still be on disk.
#[derive(Clone)]
pub(in crate::tree) struct HeldItem {
    pub(in crate::tree) position: StreamPosition,
    pub(in crate::tree) version: Version,
    value: HeldValue,
    /// The path of the stream, if the value still starts with its format version.
    encoded_in: Option<Arc<str>>,
}

impl HeldItem {
    /// Creates an item of a key stream.
    pub(super) fn of_key(position: StreamPosition, found: HeldEntry) -> Self {
        Self { position, version: found.version, value: found.value, encoded_in: None }
    }

    fn appended(path: &Arc<str>, position: StreamPosition, found: HeldEntry) -> Result<Self, Error> {
        let (value, encoded_in) = match found.value {
            HeldValue::Resident(value) => (read_item(path, &value)?.into(), None),
            on_disk => (on_disk, Some(path.clone())),
        };
        Ok(Self { position, version: found.version, value, encoded_in })
    }

    fn read(self) -> Result<StreamItem, Error> {
        let stored = self.value.read()?;
        let value = if let Some(path) = self.encoded_in { read_item(&path, &stored)? } else { stored };
        Ok(StreamItem { position: self.position, value, version: self.version })
    }

    /// Reads the item without blocking.
    pub(in crate::tree) async fn fetch(mut self) -> Result<StreamItem, Error> {
        if let HeldValue::OnDisk(handle) = &self.value {
            let stored = Box::pin(handle.fetch()).await?;
            self.value = stored.into();
        }
        self.read()
    }
}

/// A reader that follows a stream. Readers are independent of each other, and a waiting reader costs nothing.
#[derive(Debug)]
pub struct StreamReader {
    stream: Stream,
    follower: Follower<Moved>,
    from: StreamStart,
    /// Whether this site had the reader's position at some point. If so, a missing position was removed.
    was_here: bool,
    ahead: FetchedValues,
    /// When the current wait polls again. A wait that is cancelled and repeated keeps this time.
    look_again_at: Mutex<Option<Instant>>,
    /// Whether a wait has ended because the tree is closed. The next read then reports the cause.
    saw_close: AtomicBool,
    _open: Open,
}

/// Counts an open reader.
#[derive(Debug)]
struct Open(Gauge);

impl Open {
    fn new(followers: &Gauge) -> Self {
        followers.inc();
        Self(followers.clone())
    }
}

impl Drop for Open {
    fn drop(&mut self) {
        self.0.dec();
    }
}

impl Stream {
    /// Returns a reader that starts at `from` and then follows new items. The stream does not have to exist yet.
    ///
    /// # Errors
    /// Returns `Conflict` if the stream was written by a newer version of Tidewire. A start at the current end fails with
    /// `Unavailable` if the tree is known to be incomplete.
    pub fn read(&self, from: StreamStart) -> Result<StreamReader, Error> {
        if matches!(from, StreamStart::Now) {
            self.tree.check_complete()?;
        }
        let from = match (from, self.local_info()?) {
            (StreamStart::Now, Some(info)) if info.last.number > 0 => StreamStart::Behind(info.last),
            (StreamStart::Now, _) => StreamStart::Beginning,
            (from, _) => from,
        };
        let was_here = matches!(from, StreamStart::Behind(position) if self.chain()?.holds(position));
        let _open = Open::new(&self.tree.0.streams.gauges.followers);
        Ok(StreamReader {
            follower: self.slot.moved.follow(),
            stream: self.clone(),
            from,
            was_here,
            ahead: FetchedValues::default(),
            look_again_at: Mutex::default(),
            saw_close: AtomicBool::new(false),
            _open,
        })
    }
}

impl StreamReader {
    /// Returns the next item, waiting until there is one. Cancel-safe.
    ///
    /// Items are never skipped. If the next item has not been replicated to this site yet, the call waits for it.
    ///
    /// # Errors
    /// Returns `Conflict` with the detail [`FellOff`](crate::error::ErrorDetail::FellOff) if the reader's position no
    /// longer exists, because it was trimmed, or because the stream was deleted or restored from an older copy. Start a
    /// new reader. In a key stream, the same error reports a key that was deleted or has expired. Returns `NotFound` if
    /// the tree was deleted, and `Unavailable` if it is known to be incomplete or the merge of a seed takes too long. If the
    /// item is on disk and cannot be read, returns `Corrupt` or `Unavailable`, and the next call tries the same item again.
    /// Returns `Unavailable` once the site has stopped.
    pub async fn next(&mut self) -> Result<StreamItem, Error> {
        loop {
            self.stream.tree.check_open()?;
            self.stream.tree.admit(Access::Read).await?;
            self.stream.tree.await_merge().await?;
            if let Some(item) = self.fetch().await? {
                return Ok(item);
            }
            self.changed().await;
        }
    }

    /// Turns the reader into a [`futures::Stream`] of the results of [`next`](Self::next).
    ///
    /// The stream ends when the site shuts down. It also ends after it has returned an error.
    pub fn into_stream(
        self,
    ) -> impl futures::Stream<Item = Result<StreamItem, Error>> + Send + Unpin + 'static {
        let items = futures::stream::unfold(Some(self), |reader| async move {
            let mut reader = reader?;
            match reader.next().await {
                Ok(item) => Some((Ok(item), Some(reader))),
                Err(error) if error.is_shutting_down() => None,
                Err(error) => Some((Err(error), None)),
            }
        });
        items.boxed().fuse()
    }

    /// Waits until the stream may have changed since the last call to [`take`](Self::take), either by a new item or by
    /// ending. Cancel-safe.
    pub async fn changed(&self) {
        tokio::task::consume_budget().await;
        let look_again_at = *self.look_again_at.lock().get_or_insert_with(|| Instant::now() + LOOK_AGAIN);
        tokio::select! {
            biased;
            () = self.follower.changed() => {}
            _cause = self.stream.tree.gone() => self.saw_close.store(true, Ordering::Relaxed),
            () = tokio::time::sleep_until(look_again_at) => *self.stream.slot.chain.lock() = None,
        }
        *self.look_again_at.lock() = None;
    }

    /// Returns the next item if it is available, without waiting for one. Blocks while it reads an item from disk.
    ///
    /// # Errors
    /// Fails like [`next`](Self::next).
    pub fn take(&mut self) -> Result<Option<StreamItem>, Error> {
        self.stream.tree.check_complete()?;
        let Some(item) = self.peek()? else { return Ok(None) };
        Ok(Some(self.pass(item.read()?)))
    }

    /// Like [`take`](Self::take), but never blocks, and reads ahead on disk. Cancel-safe.
    ///
    /// # Errors
    /// Fails like [`next`](Self::next).
    pub async fn fetch(&mut self) -> Result<Option<StreamItem>, Error> {
        tokio::task::consume_budget().await;
        self.stream.tree.check_complete()?;
        let Some(mut item) = self.peek()? else {
            self.ahead = FetchedValues::default();
            return Ok(None);
        };
        if let HeldValue::OnDisk(handle) = &item.value {
            let digest = handle.digest();
            if self.ahead.get(digest).is_none() && item.encoded_in.is_some() {
                self.ahead = self.prefetch_from(item.position.number)?.fetch().await;
            }
            if let Some(stored) = self.ahead.get(digest) {
                item.value = stored.clone().into();
            }
        }
        let item = item.fetch().await?;
        Ok(Some(self.pass(item)))
    }

    fn prefetch_from(&self, first: u64) -> Result<ValuePrefetch, Error> {
        let (chain, numbers) = (self.stream.chain()?, first..first.saturating_add(READ_AHEAD_ITEMS));
        let keys =
            numbers.map_while(|number| Some(chain.stretch_of(number)?.item(self.stream.path(), number)));
        Ok(self.stream.tree.0.applied.read().prefetch(keys, FETCH_BYTES))
    }

    fn pass(&mut self, item: StreamItem) -> StreamItem {
        (self.from, self.was_here) = (StreamStart::Behind(item.position), true);
        item
    }

    /// Finds the next item, without reading a file or moving past the item.
    pub(in crate::tree) fn peek(&mut self) -> Result<Option<HeldItem>, Error> {
        let tree = &self.stream.tree;
        tree.check_not_deleted()?;
        if *self.saw_close.get_mut() {
            tree.check_open()?;
        }
        loop {
            self.follower.mark_seen();
            let chain = self.stream.chain()?;
            let last = chain.stretches.last();
            let is_over = last.map(|now| self.stream.is_over(now)).transpose()?;
            let Some(now) = last.filter(|_| is_over == Some(false)) else {
                return match self.from {
                    StreamStart::Behind(position) if self.is_gone(&chain, position) => {
                        Err(self.fell_off(None))
                    }
                    _ => Ok(None),
                };
            };
            let number = match self.from {
                StreamStart::Beginning | StreamStart::Now => self.stream.state(now)?.first.max(1),
                StreamStart::After(number) => number.saturating_add(1),
                StreamStart::Behind(position) if chain.holds(position) => position.number.saturating_add(1),
                StreamStart::Behind(position) if self.is_gone(&chain, position) => {
                    return Err(self.fell_off(None));
                }
                // Its epoch has not arrived here.
                StreamStart::Behind(_) => return Ok(None),
            };
            if now.options.keys.is_some() {
                match self.stream.key_item(&chain, number) {
                    // The first key was removed just now.
                    Err(_)
                        if self.from == StreamStart::Beginning && self.stream.state(now)?.first > number =>
                    {
                        continue;
                    }
                    other => return other,
                }
            }
            let path = self.stream.path();
            let number = if chain.is_collected { self.stream.skip_gap(&chain, now, number)? } else { number };
            if let Some(stretch) = chain.stretch_of(number)
                && let Some(found) = tree.key_reader().held(&stretch.item(path, number))
            {
                let position = StreamPosition { epoch: stretch.epoch, number };
                return HeldItem::appended(&self.stream.path, position, found).map(Some);
            }
            let first = self.stream.state(now)?.first;
            if number >= first {
                if self.stream.notice_gap(&chain, number) {
                    continue;
                }
                return Ok(None);
            }
            if self.from != StreamStart::Beginning {
                return Err(self.fell_off(Some(first)));
            }
            // It was trimmed just now.
        }
    }

    /// Returns whether a position that is missing from the stream was removed, as opposed to not having arrived yet.
    fn is_gone(&self, chain: &Chain, StreamPosition { epoch, .. }: StreamPosition) -> bool {
        let own = chain.stretches.last().is_some_and(|now| self.stream.check_home(now).is_ok());
        // The writes of one site arrive in order.
        let is_older = chain
            .stretches
            .iter()
            .any(|here| here.epoch.site == epoch.site && here.epoch.begun > epoch.begun);
        let knows_all = own && self.stream.tree.0.streams.has_met_all();
        let is_known = chain.known.contains(&epoch) || chain.stretches.iter().any(|here| here.epoch == epoch);
        self.was_here || is_known || is_older || knows_all
    }

    fn fell_off(&self, first: Option<u64>) -> Error {
        let first = first.map_or_else(
            || "the stream was deleted or rolled back".to_owned(),
            |first| format!("it was trimmed, and the first remaining item is number {first}"),
        );
        Error::fell_off(format!("the position no longer exists in stream {:?}: {first}", self.stream.path()))
    }
}

impl Stream {
    /// Returns the position before the first item that was appended to this stream itself, or `None` if the stream does
    /// not exist. Its epoch tells the stream from others that had the same path.
    pub(in crate::tree) fn beginning(&self) -> Result<Option<StreamPosition>, Error> {
        let chain = self.chain()?;
        let Some(now) = chain.stretches.last() else { return Ok(None) };
        let state = self.state(now)?;
        let exists = !state.deleted && !self.has_expired(now, &state);
        Ok(chain.beginning().filter(|_| exists))
    }

    /// Returns whether the value of a state key marks its stream as deleted.
    pub(in crate::tree) fn is_deleted_state(value: &[u8]) -> bool {
        super::records::read::<super::records::StreamState>("", value).is_ok_and(|state| state.deleted)
    }

    /// The position of an item of this number, if the stream has, or had, one.
    pub(in crate::tree) fn position_of(&self, number: u64) -> Result<Option<StreamPosition>, Error> {
        let chain = self.chain()?;
        Ok(chain.stretch_of(number).map(|stretch| StreamPosition { epoch: stretch.epoch, number }))
    }

    /// Returns whether a position refers to an item that the stream has or had.
    pub(in crate::tree) fn has_position(&self, position: StreamPosition) -> Result<bool, Error> {
        let last = self.local_info()?.map_or(0, |info| info.last.number);
        Ok(position.number <= last && self.chain()?.holds(position))
    }

    /// The version of the write that appended an item, if it is here.
    pub(in crate::tree) fn item_version(&self, number: u64) -> Result<Option<Version>, Error> {
        let chain = self.chain()?;
        let key = chain.stretch_of(number).map(|stretch| stretch.item(self.path(), number));
        Ok(key.and_then(|key| self.tree.stored_version(key)))
    }
}
