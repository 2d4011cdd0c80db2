//! [`Operation`] and [`PutOptions`]: the description of a write to one key.

use std::time::Duration;

use bytes::Bytes;

use crate::error::{Error, ErrorKind};
use crate::record::Mutation;

/// Options for setting a key with [`Tree::put_with`](crate::tree::Tree::put_with).
///
/// # Examples
/// ```
/// use std::time::Duration;
/// # use tidewire_core::tree::PutOptions;
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// # let tree = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/tree/write/example_tree.in"));
/// tree.put_with("session-4", "alice", PutOptions::ttl(Duration::from_secs(3_600))).await?;
/// assert!(tree.fetch("session-4").await?.unwrap().deadline_ms.is_some());
///
/// // A later write without a time to live removes the deadline.
/// tree.put("session-4", "alice").await?;
/// assert_eq!(tree.fetch("session-4").await?.unwrap().deadline_ms, None);
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct PutOptions {
    /// The time to live of the value, at least one millisecond. With `None`, the value never expires.
    ///
    /// This site converts the duration to a deadline using its own clock. Every site then compares that deadline with
    /// its local clock.
    pub ttl: Option<Duration>,
}

/// One operation of a batch.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Operation {
    /// Sets a key.
    Set(Bytes, Bytes),
    /// Sets a key with options.
    SetWith(Bytes, Bytes, PutOptions),
    /// Deletes a key.
    Delete(Bytes),
}

impl Operation {
    pub(in crate::tree) fn key(&self) -> &[u8] {
        let (Self::Set(key, _) | Self::SetWith(key, ..) | Self::Delete(key)) = self;
        key
    }

    /// Converts the operation to a log mutation. `now` returns the current time, from which a time to live counts.
    pub(crate) fn mutation(self, now: impl FnOnce() -> u64) -> Result<Mutation, Error> {
        match self {
            Self::Set(key, value) => Ok(Mutation::set(key, value)),
            Self::SetWith(key, value, options) => {
                Ok(Mutation { deadline_ms: options.deadline(now)?, ..Mutation::set(key, value) })
            }
            Self::Delete(key) => Ok(Mutation::delete(key)),
        }
    }

    /// Converts the operation to a log mutation with an optional absolute deadline.
    pub(crate) fn mutation_until(
        self,
        deadline_ms: Option<u64>,
        now: impl FnOnce() -> u64,
    ) -> Result<Mutation, Error> {
        match (deadline_ms, self) {
            (None, operation) => operation.mutation(now),
            (_, Self::Set(key, value) | Self::SetWith(key, value, PutOptions { ttl: None })) => {
                Ok(Mutation { deadline_ms, ..Mutation::set(key, value) })
            }
            (_, Self::SetWith(..)) => {
                Err(Error::new(ErrorKind::Invalid, "cannot set both a deadline and a time to live"))
            }
            (_, Self::Delete(_)) => Err(Error::new(ErrorKind::Invalid, "a delete cannot have a deadline")),
        }
    }
}

impl PutOptions {
    /// Returns options for a value that expires after `ttl`.
    pub fn ttl(ttl: Duration) -> Self {
        Self { ttl: Some(ttl) }
    }

    fn deadline(self, now: impl FnOnce() -> u64) -> Result<Option<u64>, Error> {
        let Some(ttl) = self.ttl else { return Ok(None) };
        let millis = u64::try_from(ttl.as_millis()).unwrap_or(u64::MAX);
        if millis == 0 {
            return Err(Error::new(
                ErrorKind::Invalid,
                "a time to live must be at least a millisecond; to remove a key, delete it",
            ));
        }
        let deadline = now().checked_add(millis);
        deadline.map(Some).ok_or_else(|| {
            Error::new(ErrorKind::Invalid, "the time to live is too long; omit it to keep the value forever")
        })
    }
}
