//! [`NamedChanges`]: a reading of changes under a name, for which the log is kept.

use std::sync::{Arc, Weak};
use std::time::Duration;

use super::changes::{Changes, Event};
use super::position::ReadPosition;
use crate::contract::Start;
use crate::cursors::{OpenReader, ReaderInfo, Readers};
use crate::error::{Error, ErrorKind};
use crate::feed::FeedError;
use crate::id::ReaderName;
use crate::tree::handle::Tree;

/// Where a reading under a name begins.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum NamedStart {
    /// Behind what the reader has acknowledged; a new one begins with everything.
    #[default]
    Acknowledged,
    /// Here, and everything before it is acknowledged.
    Behind(ReadPosition),
    /// Anew, whatever it has acknowledged.
    Anew(Start),
}

/// A reading of a tree's changes under a name: until the reader acknowledges a change, the log is kept from there on, also
/// while nothing reads, up to its time to live.
///
/// What is handed out is not acknowledged by that: call [`acknowledge`](Self::acknowledge) when it is dealt with. The next
/// reading under this name goes on there.
#[derive(Debug)]
pub struct NamedChanges {
    changes: Changes,
    reader: OpenReader,
}

impl NamedChanges {
    /// The next event; waits while there is none. Cancel-safe.
    ///
    /// # Errors
    /// As [`Changes::next`].
    pub async fn next(&mut self) -> Result<Event, Error> {
        self.changes.next().await
    }

    /// Where reading goes on behind the events that were handed out.
    pub fn position(&self) -> &ReadPosition {
        self.changes.position()
    }

    /// Everything that was handed out is dealt with. Durable when this returns: it does not come again.
    ///
    /// # Errors
    /// When it cannot be stored; then it may come again.
    pub async fn acknowledge(&self) -> Result<(), Error> {
        let position = self.position();
        self.reader.acknowledge(position.cursor, &position.to_string()).await
    }

    /// The reading, and what keeps the name from counting as silent.
    #[doc(hidden)]
    pub fn into_parts(self) -> (Changes, OpenReader) {
        (self.changes, self.reader)
    }
}

impl Tree {
    /// Reads changes under a name, behind what this reader has acknowledged. The log is kept for it while it reads, and for
    /// `ttl` of silence after that. Silence counts while the cluster runs; the time of day plays no part.
    ///
    /// # Errors
    /// `Invalid` for a name that cannot be; `Conflict` with the detail
    /// [`FellOff`](crate::error::ErrorDetail::FellOff) when the reader was silent for too long, and has to begin anew with
    /// [`changes_as_from`](Self::changes_as_from); or when it cannot be stored.
    pub async fn changes_as(&self, name: &str, ttl: Duration) -> Result<NamedChanges, Error> {
        self.changes_as_from(name, Some(ttl), NamedStart::Acknowledged).await
    }

    /// The same from a start. Without `ttl` it is as before, and 7 days for a new reader.
    ///
    /// # Errors
    /// As [`changes_as`](Self::changes_as); `Conflict` for a position of another log.
    pub async fn changes_as_from(
        &self,
        name: &str,
        ttl: Option<Duration>,
        start: NamedStart,
    ) -> Result<NamedChanges, Error> {
        if ttl.is_some_and(|ttl| ttl < Duration::from_secs(1)) {
            return Err(Error::new(ErrorKind::Invalid, "the time to live of a reader is a second at least"));
        }
        let name = ReaderName::new(name)?;
        if let NamedStart::Behind(position) = &start {
            self.check_position(position)?;
        }
        // To its end, also if the caller is gone: a reader that is half registered would hold the log unseen.
        let tree = self.clone();
        let begin = async move { tree.begin_as(&name, ttl, start).await };
        self.0.tasks.finish(format!("beginning a reader of {}", self.0.identity.tree), begin).await
    }

    async fn begin_as(
        &self,
        name: &ReaderName,
        ttl: Option<Duration>,
        start: NamedStart,
    ) -> Result<NamedChanges, Error> {
        let anew = matches!(start, NamedStart::Anew(_));
        let reader = self.readers()?.enter(name, ttl, anew).await?;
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

    /// A reader is done with everything before a position. Durable when this returns.
    ///
    /// # Errors
    /// `NotFound` when there is no such reader; otherwise as [`changes_as_from`](Self::changes_as_from).
    pub async fn acknowledge_as(&self, name: &str, position: &ReadPosition) -> Result<(), Error> {
        let name = ReaderName::new(name)?;
        self.check_position(position)?;
        self.readers()?.acknowledge(&name, position.cursor, &position.to_string()).await
    }

    /// The named readers of its changes.
    pub fn named_readers(&self) -> Vec<ReaderInfo> {
        self.readers().map(|readers| readers.list()).unwrap_or_default()
    }

    /// Tells the tree its readers; false if it has some. For the cluster, which keeps them, and the log for them.
    #[doc(hidden)]
    pub fn know_readers(&self, readers: &Arc<Readers>) -> bool {
        self.0.readers.set(Arc::downgrade(readers)).is_ok()
    }

    /// What keeps its named readers.
    ///
    /// # Errors
    /// `Unavailable` when its cluster does not run.
    #[doc(hidden)]
    pub fn readers(&self) -> Result<Arc<Readers>, Error> {
        self.0.readers.get().and_then(Weak::upgrade).ok_or_else(|| {
            let said = "named readers belong to a cluster that runs, and this tree has none";
            Error::new(ErrorKind::Unavailable, said)
        })
    }

    fn check_position(&self, position: &ReadPosition) -> Result<(), Error> {
        match self.check_cursor(position.cursor) {
            Err(error @ FeedError::Foreign { .. }) => Err(Error::new(ErrorKind::Conflict, error.to_string())),
            // What the log does not hold comes as rows of the state.
            _ => Ok(()),
        }
    }
}
