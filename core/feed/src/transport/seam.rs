//! [`Transport`]: dials links to other clusters. Its listener accepts them.

use async_trait::async_trait;

use super::identity::PeerIdentity;
use super::link::Link;
use crate::error::LinkError;
use crate::id::ClusterId;

/// The cluster to dial.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DialTarget {
    /// The cluster that should answer. The session checks that it does.
    pub peer: ClusterId,
    /// Where it is; what this may look like is the transport's affair.
    pub url: String,
}

/// A way to reach other clusters. One per cluster, used by every shipper at once.
///
/// An implementation bounds by constants the memory that an unknown client can make it reserve, notices a dead far side
/// within 30 seconds, and passes `conformance` (feature `test-util`).
#[async_trait]
pub trait Transport: Send + Sync + 'static {
    /// Opens a link. Bounded in time by the transport (about 5 seconds); dropping the future leaves nothing behind.
    ///
    /// # Errors
    /// `Unreachable` without an answer, `Config` when the url cannot work, `Protocol` when another program answers.
    async fn dial(&self, target: &DialTarget) -> Result<Link, LinkError>;

    /// Starts to accept links, at the address that the transport was made with. Called once.
    ///
    /// # Errors
    /// `Config` when the address cannot work or is taken.
    async fn listen(&self) -> Result<Box<dyn Listener>, LinkError>;

    /// The names in the certificate of this cluster, on a transport that proves them. Wrappers pass it on. The default: none.
    fn identity(&self) -> Option<PeerIdentity> {
        None
    }

    /// How many connections were accepted on which no session has let in a peer; 0 on a transport that does not count them.
    fn unknown_connections(&self) -> usize {
        0
    }
}

/// Accepts the links that others dial.
#[async_trait]
pub trait Listener: Send {
    /// The next link. A caller that misbehaves costs its own connection and is never an error here. Cancel-safe.
    ///
    /// # Errors
    /// `Closed` after [`close`](Self::close), or when the transport can accept no more.
    async fn accept(&mut self) -> Result<Link, LinkError>;

    /// The address where others can dial, with the port that was really bound.
    fn address(&self) -> String;

    /// Whether every caller has to prove its name: then a link without an
    /// [`identity`](super::LinkReceiver::identity) is refused. Wrappers pass it on. The default: no.
    fn proves_identity(&self) -> bool {
        false
    }

    /// Stops accepting and frees the address. Links that were accepted earlier may break with it, after a moment to
    /// close cleanly, so a session says its goodbyes first. When this returns, no task of the listener is left. May be
    /// repeated; dropping a listener does the same without the moment.
    async fn close(&mut self);
}
