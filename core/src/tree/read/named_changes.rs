//! [`NamedChanges`]: a named reader, for which the site stores a position and retains the log.

use std::sync::{Arc, Weak};
use std::time::Duration;

use super::changes::{Changes, Event};
use crate::causal::VersionVector;
use crate::contract::Start;
use crate::cursors::{OpenReader, ReaderInfo, ReaderUser, Readers};
use crate::error::{Error, ErrorKind};
use crate::feed::FeedError;
use crate::id::ReaderName;
use crate::tree::formats::read_position::ReadPosition;
use crate::tree::handle::Tree;

/// The position at which a named reader starts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum NamedStart {
    /// After the last acknowledged change. A new reader starts at the beginning.
    #[default]
    Acknowledged,
    /// At this position. All earlier changes count as acknowledged.
    Behind(ReadPosition),
    /// At this start, regardless of the reader's stored position.
    Anew(Start),
}

/// A named reader of a tree's changes.
///
/// The site retains the log from the first unacknowledged change on. It does so even while the reader is closed, until
/// the reader's time to live expires.
///
/// Receiving a change does not acknowledge it. Call [`acknowledge`](Self::acknowledge) after processing it. The next
/// reader with the same name resumes from the acknowledged position.
#[derive(Debug)]
pub struct NamedChanges {
    changes: Changes,
    reader: OpenReader,
}

impl NamedChanges {
    /// Returns the next event, waiting until there is one. Cancel-safe.
    ///
    /// # Errors
    /// Fails like [`Changes::next`].
    pub async fn next(&mut self) -> Result<Event, Error> {
        self.changes.next().await
    }

    /// Returns the position after the last delivered event.
    pub fn position(&self) -> &ReadPosition {
        self.changes.position()
    }

    /// Returns the writes that the last change depends on. See [`Changes::dependencies`].
    pub fn dependencies(&self) -> Option<VersionVector> {
        self.changes.dependencies()
    }

    /// Acknowledges all delivered events. When this returns, the position is durable and the events are not delivered
    /// again.
    ///
    /// # Errors
    /// Fails if the position cannot be stored. The events may then be delivered again.
    pub async fn acknowledge(&self) -> Result<(), Error> {
        let position = self.position();
        self.reader.acknowledge(position.cursor, &position.to_string()).await
    }

    /// Splits this into the reader and the handle that keeps its name marked as active.
    #[doc(hidden)]
    pub fn into_parts(self) -> (Changes, OpenReader) {
        (self.changes, self.reader)
    }
}

impl Tree {
    /// Opens a named reader, which resumes after its last acknowledged change.
    ///
    /// The log is retained while the reader is open, and for `ttl` of inactivity after that. Only time during which the
    /// node runs counts as inactivity, so the wall clock has no effect.
    ///
    /// # Errors
    /// - `Invalid` if the name is not valid.
    /// - `Conflict` with the detail [`FellOff`](crate::error::ErrorDetail::FellOff) if the reader was inactive for too
    ///   long. Start over with [`changes_as_from`](Self::changes_as_from).
    /// - `Conflict` if the reader has followed only a prefix, over HTTP. Start over in the same way.
    /// - A storage error if the reader cannot be stored.
    pub async fn changes_as(&self, name: &str, ttl: Duration) -> Result<NamedChanges, Error> {
        self.changes_as_from(name, Some(ttl), NamedStart::Acknowledged).await
    }

    /// Opens a named reader at `start`. If `ttl` is `None`, an existing reader keeps its time to live and a new reader
    /// gets 7 days.
    ///
    /// # Errors
    /// Fails like [`changes_as`](Self::changes_as), and returns `Conflict` for a position from another log.
    pub async fn changes_as_from(
        &self,
        name: &str,
        ttl: Option<Duration>,
        start: NamedStart,
    ) -> Result<NamedChanges, Error> {
        self.changes_as_with_prefix(name, ttl, start, Vec::new(), ReaderUser::Unrestricted).await
    }

    /// Opens a named reader for a caller that skips the keys outside `key_prefix`. The changes are not filtered.
    ///
    /// # Errors
    /// Fails like [`changes_as_from`](Self::changes_as_from). Returns `Conflict` if the reader would resume with keys
    /// that it has skipped, and `Refused` if `user` may not move it.
    #[doc(hidden)]
    pub async fn changes_as_with_prefix(
        &self,
        name: &str,
        ttl: Option<Duration>,
        start: NamedStart,
        key_prefix: Vec<u8>,
        user: ReaderUser,
    ) -> Result<NamedChanges, Error> {
        if ttl.is_some_and(|ttl| ttl < Duration::from_secs(1)) {
            return Err(Error::new(ErrorKind::Invalid, "a reader's time to live must be at least a second"));
        }
        let name = ReaderName::new(name)?;
        if let NamedStart::Behind(position) = &start {
            self.check_position(position)?;
        }
        // Run to completion even if the caller is dropped. A partly registered reader would retain the log unnoticed.
        let tree = self.clone();
        let begin = async move { tree.begin_as(&name, ttl, start, &key_prefix, &user).await };
        self.0.tasks.finish(format!("beginning a reader of {}", self.0.identity.tree), begin).await
    }

    async fn begin_as(
        &self,
        name: &ReaderName,
        ttl: Option<Duration>,
        start: NamedStart,
        key_prefix: &[u8],
        user: &ReaderUser,
    ) -> Result<NamedChanges, Error> {
        let anew = matches!(start, NamedStart::Anew(_));
        let reader = self.readers()?.enter_with_prefix(name, ttl, anew, key_prefix, user).await?;
        let changes = match (start, reader.position()) {
            (NamedStart::Anew(start), _) => self.changes(start),
            (NamedStart::Behind(position), _) => self.changes_from(position),
            (NamedStart::Acknowledged, None) => self.changes(Start::Beginning),
            (NamedStart::Acknowledged, Some(position)) => {
                let position = position.parse()?;
                self.check_position(&position)?;
                self.changes_from(position)
            }
        };
        let position = changes.position();
        reader.begin_at(position.cursor, &position.to_string()).await?;
        Ok(NamedChanges { changes, reader })
    }

    /// Acknowledges all changes before `position` for the named reader. The position is durable when this returns.
    ///
    /// # Errors
    /// Returns `NotFound` if the reader does not exist. Otherwise fails like
    /// [`changes_as_from`](Self::changes_as_from).
    pub async fn acknowledge_as(&self, name: &str, position: &ReadPosition) -> Result<(), Error> {
        let name = ReaderName::new(name)?;
        self.check_position(position)?;
        self.readers()?.acknowledge(&name, position.cursor, &position.to_string()).await
    }

    /// Lists the named readers of this tree.
    pub fn named_readers(&self) -> Vec<ReaderInfo> {
        self.readers().map(|readers| readers.list()).unwrap_or_default()
    }

    /// Sets the registry of named readers, and returns false if one is already set. Called by `Cluster`, which owns the
    /// registry and retains the log for its readers.
    #[doc(hidden)]
    pub fn know_readers(&self, readers: &Arc<Readers>) -> bool {
        self.0.readers.set(Arc::downgrade(readers)).is_ok()
    }

    /// Returns the registry of named readers.
    ///
    /// # Errors
    /// Returns `Unavailable` if the tree does not belong to a running `Cluster`.
    #[doc(hidden)]
    pub fn readers(&self) -> Result<Arc<Readers>, Error> {
        self.0.readers.get().and_then(Weak::upgrade).ok_or_else(|| {
            let said = "named readers are unavailable because this tree does not belong to a running node";
            Error::new(ErrorKind::Unavailable, said)
        })
    }

    pub(in crate::tree) fn check_position(&self, position: &ReadPosition) -> Result<(), Error> {
        match self.check_cursor(position.cursor) {
            Err(error @ FeedError::Foreign { .. }) => Err(Error::new(ErrorKind::Conflict, error.to_string())),
            // A trimmed position is valid: the missing data is delivered as snapshot rows.
            _ => Ok(()),
        }
    }
}
