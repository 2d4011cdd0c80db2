//! [`Stream`]: finds a stream, and says how far it is.

use std::sync::Arc;

use super::board::Slot;
use super::chain::{Chain, Epoch, Stretch};
use super::expiring::can_expire;
use super::fork::ForkedFrom;
use super::keys::{self, MAX_PATH_BYTES, Part};
use super::position::StreamPosition;
use super::records::{EpochRecord, StreamState, read};
use crate::error::{Error, ErrorKind};
use crate::tree::handle::Tree;

/// An ordered list of items under a path. Cheap to clone.
///
/// The first append creates it; the cluster where that happens is its home, and takes all further appends. Every cluster that has
/// the tree reads it. Items stay until they are [trimmed](Self::trim).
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

/// How far a stream is.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct StreamInfo {
    /// Its path.
    pub path: String,
    /// The cluster that takes appends.
    pub home: String,
    /// The number of the first item that is kept; one more than the last if none is.
    pub first: u64,
    /// The place before that item.
    pub start: StreamPosition,
    /// The last item; its number is zero if there never was one.
    pub last: StreamPosition,
    /// Nothing more can be appended.
    pub is_closed: bool,
    /// How it was created.
    pub options: StreamOptions,
    /// What it was forked from.
    pub forked_from: Option<ForkedFrom>,
}

/// How a stream is created. Fixed as long as it is there.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct StreamOptions {
    /// The media type of its items, at most 256 bytes; empty: not said.
    pub content_type: String,
    /// Seconds without an append, or a [visit](Stream::visit) of a reader, after which it is deleted.
    pub ttl_seconds: Option<u64>,
    /// When it is deleted, in milliseconds since 1970.
    pub expires_at_ms: Option<u64>,
}

impl Tree {
    /// The stream of a path, such as `mail/eu`. Reads and writes nothing yet.
    pub fn stream(&self, path: impl Into<String>) -> Stream {
        let slot = self.0.streams.slot(path.into());
        if self.0.streams.is_first_use() {
            self.watch_expiry();
        }
        Stream { path: slot.path.clone(), slot, tree: self.clone() }
    }

    /// The streams whose paths begin so, in their order: those after a path, at most `limit`.
    ///
    /// # Errors
    /// `Conflict` for one that a newer version has written.
    pub fn streams(&self, prefix: &str, after: Option<&str>, limit: usize) -> Result<Vec<StreamInfo>, Error> {
        let (mut after, mut found) = (after.map(str::to_owned), Vec::new());
        while found.len() < limit {
            let Some(path) = self.next_path(prefix, after.as_deref()) else { break };
            found.extend(self.stream(&path).info()?);
            after = Some(path);
        }
        Ok(found)
    }

    /// The first path behind another one that has, or had, a stream.
    pub(in crate::tree) fn next_path(&self, prefix: &str, after: Option<&str>) -> Option<String> {
        // Behind everything that the other stream has.
        let after = after.map(|after| [&keys::of_prefix(after)[..], &[1]].concat());
        let row = self.scan(&keys::of_prefix(prefix), after.as_deref(), 1).pop()?;
        keys::parse(&row.key).map(|(path, ..)| path.to_owned())
    }

    /// The epochs of a path, as they are now.
    fn chain_of(&self, path: &str) -> Result<Chain, Error> {
        let (prefix, mut after, mut epochs) = (keys::of_path(path), None, Vec::new());
        self.0.applied.settle();
        let state = self.0.applied.read();
        while let Some(row) = state.scan(&prefix, after.as_deref(), (1, usize::MAX), 0).0.pop() {
            let Some((_, id, rest)) = keys::parse(&row.key) else { break };
            if rest == [Part::Record as u8] {
                let record: EpochRecord = read(path, &row.value)?;
                let found = state.get(&keys::of_part(path, id, Part::State), || 0);
                let deleted = found
                    .map(|found| read::<StreamState>(path, &found.value))
                    .transpose()?
                    .is_some_and(|now| now.deleted);
                epochs.push(Epoch {
                    id,
                    continues: record.continues(),
                    options: record.options(),
                    home: record.home,
                    fork: record.fork,
                    deleted,
                });
            }
            after = Some([&prefix[..], &id.to_bytes(), &[u8::MAX]].concat());
        }
        let mut chain = Chain::of(&epochs);
        chain.is_kept = chain.stretches.is_empty()
            && chain.gone.iter().any(|epoch| {
                let forks = keys::of_part(path, *epoch, Part::Fork);
                !state.scan(&forks, None, (1, usize::MAX), 0).0.is_empty()
            });
        Ok(chain)
    }
}

impl Stream {
    /// Its path.
    pub fn path(&self) -> &str {
        &self.path
    }

    /// How far it is; None: there is no such stream.
    ///
    /// # Errors
    /// `Conflict` if a newer version has written it.
    pub fn info(&self) -> Result<Option<StreamInfo>, Error> {
        let chain = self.chain()?;
        let Some(now) = chain.stretches.last() else { return Ok(None) };
        let state = self.state(now)?;
        Ok((!self.has_expired(now, &state)).then(|| StreamInfo {
            path: self.path.to_string(),
            home: now.home.clone(),
            first: state.first.max(1),
            start: StreamPosition {
                epoch: chain.stretch_of(state.first.max(1)).unwrap_or(now).epoch,
                number: state.first.max(1) - 1,
            },
            last: StreamPosition { epoch: now.epoch, number: state.last },
            is_closed: state.closed,
            options: now.options.clone(),
            forked_from: chain.fork.as_ref().map(|fork| ForkedFrom {
                path: fork.source.clone(),
                behind: fork.behind,
                part: fork.part,
            }),
        }))
    }

    /// As [`info`](Self::info), for a stream that has to be there.
    ///
    /// # Errors
    /// `NotFound` if it is not; `Conflict` with the detail [`FellOff`](crate::error::ErrorDetail::FellOff) if it was deleted while
    /// forks need it, and as [`info`](Self::info).
    pub fn existing(&self) -> Result<StreamInfo, Error> {
        let path = self.path();
        match self.info()? {
            Some(info) => Ok(info),
            None if self.chain()?.is_kept => Err(self.kept()),
            None => Err(Error::new(ErrorKind::NotFound, format!("there is no stream {path:?}"))),
        }
    }

    /// The media type that it was created with; empty: none was said.
    ///
    /// # Errors
    /// As [`existing`](Self::existing).
    pub fn content_type(&self) -> Result<String, Error> {
        let chain = self.chain()?;
        match chain.stretches.last() {
            Some(now) if !self.is_over(now)? => Ok(now.options.content_type.clone()),
            _ => self.existing().map(|info| info.options.content_type),
        }
    }

    /// Whether its time is over, by the state that it has now.
    pub(super) fn is_over(&self, now: &Stretch) -> Result<bool, Error> {
        Ok(can_expire(&now.options) && self.has_expired(now, &self.state(now)?))
    }

    /// Whether its time is over. Only its home says so, because it alone knows of all visits; the others follow.
    pub(super) fn has_expired(&self, now: &Stretch, state: &StreamState) -> bool {
        let StreamOptions { ttl_seconds, expires_at_ms, .. } = now.options;
        if !can_expire(&now.options) || self.check_home(now).is_err() {
            return false;
        }
        let wall = self.tree.0.clock.shown_millis();
        // Visits are noted every tenth of the time: it lives a little longer, never shorter.
        let idle = ttl_seconds.map(|ttl| state.touched_ms.saturating_add(ttl.saturating_mul(1_100)));
        expires_at_ms.into_iter().chain(idle).any(|end| end <= wall)
    }

    /// The epochs that it consists of.
    pub(super) fn chain(&self) -> Result<Arc<Chain>, Error> {
        let seen = (self.slot.moved.get().epochs, self.tree.0.seeds.joined());
        if let Some((known, chain)) = &*self.slot.chain.lock()
            && *known == seen
        {
            return Ok(chain.clone());
        }
        let chain = Arc::new(self.tree.chain_of(&self.path)?);
        *self.slot.chain.lock() = Some((seen, chain.clone()));
        Ok(chain)
    }

    /// How far the last of its epochs is.
    pub(super) fn state(&self, now: &Stretch) -> Result<StreamState, Error> {
        let found = self.tree.get(keys::of_part(&self.path, now.epoch, Part::State));
        found.map_or_else(|| Ok(StreamState::default()), |found| read(&self.path, &found.value))
    }

    /// The error of a caller that wants something of a deleted stream that forks need.
    pub(super) fn kept(&self) -> Error {
        let path = self.path();
        Error::fell_off(format!(
            "the stream {path:?} was deleted; its path is free when its forks are deleted, too"
        ))
    }

    /// Checks a path before something is written below it.
    pub(super) fn check_path(&self) -> Result<(), Error> {
        let path = self.path();
        if path.is_empty() || path.len() > MAX_PATH_BYTES || path.contains('\0') {
            let said = format!("the path of a stream has 1 to {MAX_PATH_BYTES} bytes, none of them zero");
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

    /// Says which cluster takes what this one does not.
    pub(in crate::tree) fn not_home(&self, home: &str) -> Error {
        let said = format!("{home} takes what is written to the stream {:?}; write it there", self.path);
        Error::new(ErrorKind::Unavailable, said)
    }
}
