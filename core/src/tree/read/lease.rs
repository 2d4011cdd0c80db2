//! The lease check, which keeps a node from answering from memory after another node has taken its site over.
//!
//! The check follows the read. If the lease is valid then, no other node had accepted a write when the read happened.

use crate::error::{Error, ErrorKind};
use crate::tree::handle::Tree;

impl Tree {
    /// Returns whether the data in memory is known to be current. This is always true for a site with one node.
    pub fn has_lease(&self) -> bool {
        self.0.mirror.as_ref().is_none_or(|mirror| mirror.has_lease())
    }

    /// Checks that all earlier reads of this tree were current. Returns immediately for a site with one node.
    ///
    /// [`fetch`](Self::fetch) and the other reads of keys call this themselves. If the node's lease has expired, the
    /// call waits a few seconds for it to be renewed.
    ///
    /// # Errors
    /// Returns `Unavailable` if another node may have taken over. Discard the results of the reads.
    pub async fn check_lease(&self) -> Result<(), Error> {
        match &self.0.mirror {
            Some(mirror) if !mirror.has_lease() => mirror.check_lease().await,
            _ => Ok(()),
        }
    }

    /// Passes on the result of a call that wrote nothing, if it is current.
    pub(crate) async fn checked_read<T>(&self, result: Result<T, Error>) -> Result<T, Error> {
        // `Unavailable` says nothing about the data, and may be an unknown outcome that must not be replaced.
        if !result.as_ref().is_err_and(|error| error.kind() == ErrorKind::Unavailable) {
            self.check_lease().await?;
        }
        result
    }

    /// Passes on the result of a call that succeeds only by writing. The store has confirmed a success, so only a
    /// rejection needs the lease.
    pub(crate) async fn checked_write<T>(&self, result: Result<T, Error>) -> Result<T, Error> {
        if result.is_ok() { result } else { self.checked_read(result).await }
    }

    /// Passes on the result of a call that can succeed with or without writing, if it is current.
    pub(crate) async fn checked_update<T>(&self, result: Result<T, Error>) -> Result<T, Error> {
        let may_have_written = result.is_ok();
        match self.checked_read(result).await {
            Err(error) if may_have_written => {
                Err(Error::outcome_unknown("the request may have taken effect").with_source(error))
            }
            checked => checked,
        }
    }
}
