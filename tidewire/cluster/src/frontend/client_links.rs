//! [`ClientLinks`]: how the Redis ports of two sites reach each other, so that a connection can move to a tree's home.

use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
pub use tidewire_applier::ClientPermit;
use tidewire_core::error::Error;
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::transport::Link;

use crate::status::HealthProblem;

/// What a site needs from its Redis port.
pub trait RedisFrontend: Send + Sync {
    /// Serves a connection that a peer has passed on. `greeting` is what the peer gave to [`ClientLinks::dial`].
    fn serve_link(self: Arc<Self>, link: Link, greeting: Vec<Bytes>, permit: ClientPermit);

    /// Returns whether a tree is one of the port's databases.
    fn has_database(&self, tree: &TreeName) -> bool;

    /// Returns advice about the way in which clients use the port.
    fn notices(&self) -> Vec<HealthProblem>;
}

/// What a Redis port needs from its site.
#[async_trait]
pub trait ClientLinks: Send + Sync {
    /// Makes the port available to peers and to the status.
    fn register(&self, frontend: Weak<dyn RedisFrontend>);

    /// Checks that this site may pass the clients of a tree to `home`, and returns the round trip to allow for.
    ///
    /// # Errors
    /// Fails if `home` is not a peer that can be dialled, is paused, or may not read the whole tree.
    fn check(&self, tree: &TreeName, home: &ClusterId) -> Result<Duration, Error>;

    /// Checks that `peer` may pass the clients of a tree to this site.
    ///
    /// # Errors
    /// Fails if the tree's link with `peer` is refused because that site runs release 0.5 or earlier.
    fn check_caller(&self, tree: &TreeName, peer: &ClusterId) -> Result<(), Error>;

    /// Opens a link for one connection, and sends its first frame.
    ///
    /// # Errors
    /// Fails like [`check`](Self::check), or if `home` is unreachable.
    async fn dial(&self, tree: &TreeName, home: &ClusterId, greeting: Vec<Bytes>) -> Result<Link, Error>;
}
