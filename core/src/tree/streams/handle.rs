//! [`Stream`]: the handle of a stream, and queries of its state.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::board::{Seen, Slot};
use super::catalog::StreamCatalog;
use super::chain::{Chain, Stretch};
use super::expiring::{can_expire, start_upkeep};
use super::fork::ForkedFrom;
use super::key_streams::KeySource;
use super::keys::{self, MAX_PATH_BYTES, Part};
use super::position::StreamPosition;
use super::records::{StreamState, read};
use crate::error::{Error, ErrorKind};
use crate::tree::handle::Tree;

/// A handle to a stream: an append-only sequence of numbered items under a path. Cheap to clone.
///
/// The first append creates the stream. The site where that happens becomes the stream's *home*, which handles all
/// later appends. Every site that has the tree can read the stream. Items are kept until they are
/// [trimmed](Self::trim).
///
/// # Examples
/// ```
/// # use tidewire_core::tree::StreamStart;
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let tree = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/tree/write/example_tree.in"));
/// let mail = tree.stream("mail/eu");
/// let first = mail.append("order 17 was paid").await?;
/// let second = mail.append("order 18 was paid").await?;
/// assert_eq!((first.number, second.number), (1, 2));
///
/// let mut reader = mail.read(StreamStart::Beginning)?;
/// assert_eq!(reader.next().await?.value, "order 17 was paid");
///
/// // A stored position lets another reader resume after that item.
/// let mut resumed = mail.read(StreamStart::Behind(first))?;
/// assert_eq!(resumed.next().await?.position, second);
/// # Ok(())
/// # }
/// ```
#[derive(Clone)]
pub struct Stream {
    pub(super) tree: Tree,
    pub(super) path: Arc<str>,
    pub(super) slot: Arc<Slot>,
}

impl std::fmt::Debug for Stream {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Stream").field("path", &self.path).finish_non_exhaustive()
    }
}

/// The current state of a stream.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamInfo {
    /// The path of the stream.
    pub path: String,
    /// The site that handles appends.
    pub home: String,
    /// The number of the first retained item. If no item is retained, this is the last number plus one.
    pub first: u64,
    /// The position just before the first retained item.
    pub start: StreamPosition,
    /// The position of the last item. Its number is zero if nothing was ever appended.
    pub last: StreamPosition,
    /// Whether the stream is closed to further appends.
    pub is_closed: bool,
    /// The options with which the stream was created.
    pub options: StreamOptions,
    /// The source of the stream, if it is a fork.
    pub forked_from: Option<ForkedFrom>,
    /// In a key stream, the number of a missing item that hides the keys after it.
    pub gap: Option<u64>,
}

/// The options of a stream, which are fixed when it is created.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamOptions {
    /// The media type of the items, at most 256 bytes. Empty if unspecified.
    pub content_type: String,
    /// The stream is deleted after this many seconds without an append or a reader's [visit](Stream::visit). A
    /// consumer's progress counts as a visit.
    pub ttl_seconds: Option<u64>,
    /// The time at which the stream is deleted, in milliseconds since 1970.
    pub expires_at_ms: Option<u64>,
    /// If set, the stream is a *key stream*: its items are these keys of the tree, and it accepts no appends.
    pub keys: Option<KeySource>,
}

impl Stream {
    /// Returns a handle to the stream at `path`. The first handle of a tree starts the background tasks of its streams.
    pub(super) fn new(tree: &Tree, path: String) -> Self {
        let slot = tree.0.streams.slot(path);
        if tree.0.streams.is_first_use() {
            start_upkeep(tree);
        }
        Self { path: slot.path.clone(), slot, tree: tree.clone() }
    }

    /// Returns the path of the stream.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// Returns the current state of the stream, or `None` if it does not exist.
    ///
    /// # Errors
    /// Returns `Unavailable` if the tree is known to be incomplete, and `Conflict` if the stream was written by a newer
    /// version of Tidewire.
    pub fn info(&self) -> Result<Option<StreamInfo>, Error> {
        self.tree.check_complete()?;
        self.local_info()
    }

    /// Like [`info`](Self::info), for Tidewire's own work, which also looks at an incomplete tree.
    ///
    /// # Errors
    /// Returns `Conflict` if the stream was written by a newer version of Tidewire.
    #[doc(hidden)]
    pub fn local_info(&self) -> Result<Option<StreamInfo>, Error> {
        let chain = self.chain()?;
        let Some(now) = chain.stretches.last() else { return Ok(None) };
        let (state, gap) = (self.state(now)?, self.key_gap(&chain)?);
        let epoch = chain.key_source().and_then(|_| chain.beginning()).map_or(now.epoch, |first| first.epoch);
        Ok((!self.has_expired(now, &state)).then(|| StreamInfo {
            path: self.path.to_string(),
            home: now.home.clone(),
            first: state.first.max(1),
            start: StreamPosition {
                epoch: chain.stretch_of(state.first.max(1)).unwrap_or(now).epoch,
                number: state.first.max(1) - 1,
            },
            last: StreamPosition { epoch, number: state.last },
            gap,
            is_closed: state.closed,
            options: now.options.clone(),
            forked_from: chain.fork.as_ref().map(|fork| ForkedFrom {
                path: fork.source.clone(),
                behind: fork.behind,
                part: fork.part,
            }),
        }))
    }

    /// Returns the current state of a stream that must exist.
    ///
    /// # Errors
    /// Fails like [`info`](Self::info), and also returns:
    /// - `NotFound` if the stream does not exist.
    /// - `Conflict` with the detail [`FellOff`](crate::error::ErrorDetail::FellOff) if the stream was deleted and still
    ///   has forks.
    pub fn existing(&self) -> Result<StreamInfo, Error> {
        let path = self.path();
        match self.info()? {
            Some(info) => Ok(info),
            None if self.chain()?.is_kept => Err(self.kept()),
            None => Err(Error::new(ErrorKind::NotFound, format!("there is no stream {path:?}"))),
        }
    }

    /// Returns the media type with which the stream was created, or an empty string if none was given.
    ///
    /// # Errors
    /// Fails like [`existing`](Self::existing).
    pub fn content_type(&self) -> Result<String, Error> {
        let chain = self.chain()?;
        match chain.stretches.last() {
            Some(now) if !self.is_over(now)? => Ok(now.options.content_type.clone()),
            _ => self.existing().map(|info| info.options.content_type),
        }
    }

    /// Reads the current state and returns whether the stream has expired.
    pub(super) fn is_over(&self, now: &Stretch) -> Result<bool, Error> {
        Ok(can_expire(&now.options) && self.has_expired(now, &self.stored_state(now)?))
    }

    /// Returns whether the stream has expired. Only the home decides this, because only it knows about all visits.
    /// Other sites wait for the deletion to be replicated.
    pub(super) fn has_expired(&self, now: &Stretch, state: &StreamState) -> bool {
        // A stream whose consumers cannot be read is kept.
        self.is_past_deadline(now, state) && !self.is_renewed_by_consumers(now).unwrap_or(true)
    }

    /// Returns whether a consumer has made progress within the time to live. That never extends a fixed expiry time.
    fn is_renewed_by_consumers(&self, now: &Stretch) -> Result<bool, Error> {
        let Some(ttl) = now.options.ttl_seconds.filter(|ttl| *ttl > 0) else { return Ok(false) };
        let wall = self.tree.0.clock.shown_millis();
        if now.options.expires_at_ms.is_some_and(|end| end <= wall) {
            return Ok(false);
        }
        Ok(self.last_consumed_ms()? > wall.saturating_sub(ttl.saturating_mul(1_000)))
    }

    /// Returns when a consumer last stored its position in this stream, or 0.
    pub(super) fn last_consumed_ms(&self) -> Result<u64, Error> {
        let (chain, progress) = (self.chain()?, self.tree.stored_progress(self.path())?);
        let current = progress.into_iter().filter(|(position, _)| chain.holds(*position));
        Ok(current.map(|(_, written_ms)| written_ms).max().unwrap_or(0))
    }

    /// Like [`has_expired`](Self::has_expired), but ignores consumers, and so does not read the tree.
    pub(super) fn is_past_deadline(&self, now: &Stretch, state: &StreamState) -> bool {
        let StreamOptions { ttl_seconds, expires_at_ms, .. } = now.options;
        if !can_expire(&now.options) || self.check_home(now).is_err() {
            return false;
        }
        let wall = self.tree.0.clock.shown_millis();
        // Visits are recorded once per tenth of the TTL. Add that tenth, so that the stream never expires early.
        let idle = ttl_seconds.map(|ttl| state.touched_ms.saturating_add(ttl.saturating_mul(1_100)));
        expires_at_ms.into_iter().chain(idle).any(|end| end <= wall)
    }

    /// Returns the epochs that make up the stream.
    pub(super) fn chain(&self) -> Result<Arc<Chain>, Error> {
        let seen = Seen {
            epochs: self.slot.moved.get().epochs,
            seed: self.tree.0.seeds.joined(),
            removals: self.tree.0.streams.removals(),
        };
        if let Some((known, chain)) = &*self.slot.chain.lock()
            && known.is_current(seen, chain)
        {
            return Ok(chain.clone());
        }
        let (gap, has_all_keys) = (self.slot.gap.load(Ordering::Acquire), self.tree.0.seeds.has_all_keys());
        let chain = Arc::new(StreamCatalog::of(&self.tree).chain_of(&self.path, gap, has_all_keys)?);
        *self.slot.chain.lock() = Some((seen, chain.clone()));
        if !chain.stretches.is_empty() {
            self.tree.0.streams.keep(&self.slot);
        }
        Ok(chain)
    }

    /// Returns the state of the stream as readers see it.
    pub(super) fn state(&self, now: &Stretch) -> Result<StreamState, Error> {
        let stored = self.stored_state(now)?;
        if now.options.keys.is_some() { self.state_of_keys(stored) } else { Ok(stored) }
    }

    /// Reads the state of the stream's current epoch. Its first number also reflects the removals of a former home.
    pub(super) fn stored_state(&self, now: &Stretch) -> Result<StreamState, Error> {
        let found = self.tree.get(keys::of_part(&self.path, now.epoch, Part::State));
        let state =
            found.map_or_else(|| Ok(StreamState::default()), |found| read(&self.path, &found.value))?;
        Ok(StreamState { first: state.first.max(now.first), ..state })
    }

    /// Returns the error for a stream that does not exist.
    pub(super) fn is_missing(&self) -> Error {
        Error::new(ErrorKind::NotFound, format!("there is no stream {:?}", self.path()))
    }

    /// Returns the error for accessing a deleted stream that still has forks.
    pub(super) fn kept(&self) -> Error {
        let path = self.path();
        Error::fell_off(format!(
            "the stream {path:?} was deleted; its path can be reused once all of its forks are deleted"
        ))
    }

    /// Checks a path before something is written below it.
    pub(super) fn check_path(&self) -> Result<(), Error> {
        let path = self.path();
        if path.is_empty() || path.len() > MAX_PATH_BYTES || path.contains('\0') {
            let said = format!("a stream path must have 1 to {MAX_PATH_BYTES} bytes and no NUL byte");
            return Err(Error::new(ErrorKind::Invalid, said));
        }
        Ok(())
    }

    pub(super) fn check_home(&self, now: &Stretch) -> Result<(), Error> {
        if now.home == self.tree.identity().cluster.as_str() {
            return Ok(());
        }
        Err(self.not_home(&now.home))
    }

    /// Returns the error for a write that must be made on the stream's home.
    pub(super) fn not_home(&self, home: &str) -> Error {
        let said = format!("site {home} is the home of stream {:?}; send the write there", self.path);
        Error::new(ErrorKind::Unavailable, said)
    }
}
