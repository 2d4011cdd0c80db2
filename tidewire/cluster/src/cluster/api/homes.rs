//! The [`Cluster`] methods that move the homes of trees, streams and consumers.

use tidewire_core::error::Error;

use crate::cluster::Cluster;
use crate::status::HomeMove;

impl Cluster {
    /// Makes site `to` the home of a tree. Call this on the current home. No acknowledged write is lost.
    ///
    /// Writes are refused until the new home has heard from all sites, which usually takes a few seconds. This method
    /// waits up to 10 s for that, and otherwise reports what is missing. The move then completes by itself, even across
    /// restarts. If `to` is the home already, nothing changes.
    ///
    /// # Errors
    /// - `NotFound` if there is no such tree.
    /// - `Conflict` if the tree has no home, or another site is its home.
    /// - `Refused` if the settings, rights or version of `to` rule it out.
    /// - `Unavailable` if a site does not answer or `to` is not ready. Nothing has changed in that case.
    /// - `Unavailable` if the move cannot be stored. It may then still take effect at the next start.
    /// - `Busy` if another move takes too long.
    pub async fn move_tree(&self, tree: &str, to: &str) -> Result<HomeMove, Error> {
        self.0.homes.move_tree(tree, to, &self.problem_reader()).await
    }

    /// Makes site `to` the home of the streams whose path starts with `prefix` and whose home is this site. Returns
    /// their paths.
    ///
    /// If this fails partway, the streams that were already moved stay moved. Call it again to move the rest.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such tree. Nothing is moved if `to` cannot be a home: the error is `Refused` if
    /// it holds only some keys or does not exchange the tree with this site in both directions, and `Unavailable` if it
    /// has not been heard from or one of the two has paused the other. See also
    /// [`Stream::move_to`](tidewire_core::tree::Stream::move_to).
    pub async fn move_streams(&self, tree: &str, prefix: &str, to: &str) -> Result<Vec<String>, Error> {
        self.0.homes.move_streams(tree, prefix, to).await
    }

    /// Makes this site the home of the streams whose path starts with `prefix` and whose home is
    /// [sealed](Self::seal_peer). Returns their paths.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such tree. Nothing is taken over if a stream's home may still accept appends
    /// (`Conflict`), or if this site holds only some keys or its writes do not reach its peers (`Refused`). See also
    /// [`Stream::take_over`](tidewire_core::tree::Stream::take_over).
    pub async fn take_streams_over(&self, tree: &str, prefix: &str) -> Result<Vec<String>, Error> {
        self.0.homes.take_streams_over(tree, prefix).await
    }

    /// Makes site `to` the home of a consumer whose home is this site. Returns false if `to` is its home already.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such tree or consumer, `Conflict` if a third site is its home, `Refused` if
    /// `to` cannot be a home, and `Unavailable` if `to` has not been reached yet.
    pub async fn move_consumer(&self, tree: &str, name: &str, to: &str) -> Result<bool, Error> {
        self.0.homes.move_consumer(tree, name, to).await
    }

    /// Makes this site the home of a consumer whose home is [sealed](Self::seal_peer). Returns false if this site is
    /// its home already.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such tree or consumer, `Conflict` if its home is not sealed, and `Refused` if
    /// this site cannot be a home. See also [`Consumer::take_over`](tidewire_core::tree::Consumer::take_over).
    pub async fn take_consumer_over(&self, tree: &str, name: &str) -> Result<bool, Error> {
        self.0.homes.take_consumer_over(tree, name).await
    }

    /// Moves this site's consumers to site `to` if they read only streams whose paths start with `prefix`. Returns their
    /// names. `tidewire streams move` calls this after [`move_streams`](Self::move_streams).
    ///
    /// # Errors
    /// Fails like [`move_consumer`](Self::move_consumer). Call it again to move the remaining consumers.
    pub async fn move_consumers(&self, tree: &str, prefix: &str, to: &str) -> Result<Vec<String>, Error> {
        self.0.homes.move_consumers(tree, prefix, to).await
    }

    /// Takes over the consumers whose home is sealed, if they can read a stream whose path starts with `prefix`. Returns
    /// their names. `tidewire streams failover` calls this after [`take_streams_over`](Self::take_streams_over).
    ///
    /// # Errors
    /// Fails like [`take_consumer_over`](Self::take_consumer_over). Call it again to take over the remaining consumers.
    pub async fn take_consumers_over(&self, tree: &str, prefix: &str) -> Result<Vec<String>, Error> {
        self.0.homes.take_consumers_over(tree, prefix).await
    }

    /// Stops reporting the items that are rolled back in a stream now. They stay listed, and can still be appended.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such tree, and `Unavailable` if the decision cannot be stored.
    pub async fn dismiss_rolled_back(&self, tree: &str, path: &str) -> Result<(), Error> {
        self.0.rolled_back.dismiss_rolled_back(tree, path).await
    }
}
