//! [`Transport`] dials links to other sites, and its [`Listener`] accepts links from them.

use std::time::Duration;

use async_trait::async_trait;

use super::identity::PeerIdentity;
use super::link::Link;
use crate::error::LinkError;
use crate::id::ClusterId;

/// The site to dial.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DialTarget {
    /// The site that is expected to answer. The session verifies its name.
    pub peer: ClusterId,
    /// The address of the site, in a format that the transport defines.
    pub url: String,
}

/// Opens links to other sites. All shippers of a site use the same transport concurrently.
///
/// An implementation must:
///
/// - put a constant limit on the memory that an unknown client can make it allocate,
/// - detect a dead peer within 30 seconds, but keep an idle link open, and
/// - pass `TransportSuite` (feature `test-util`, or `testing` of the `tidewire` crate).
///
/// [`StreamLinks`](super::StreamLinks) does all of this for any byte stream.
///
/// # Examples
///
/// Sending a frame over the in-memory transport:
///
/// ```
/// # use tidewire_core_feed::transport::wire::{Frame, Hello, frame::Body};
/// # use tidewire_core_feed::transport::{DialTarget, MemNetwork, Transport};
/// # use tidewire_core_log::{id::ClusterId, random::Random};
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let network = MemNetwork::new(&Random::from_seed(1));
/// let (europe, america) = (ClusterId::new("eu-west")?, ClusterId::new("us-east")?);
/// let mut listener = network.endpoint(&america).listen().await?;
///
/// let target = DialTarget { peer: america, url: listener.address() };
/// let mut outgoing = network.endpoint(&europe).dial(&target).await?;
/// let hello = Frame::new(0, Body::Hello(Hello::default()));
/// outgoing.sender.send(hello.clone()).await?;
///
/// let mut incoming = listener.accept().await?;
/// assert_eq!(incoming.receiver.receive().await?, Some(hello));
/// # Ok(())
/// # }
/// ```
#[async_trait]
pub trait Transport: Send + Sync + 'static {
    /// Opens a link to `target`. The transport must time out after about 5 seconds, and must not leak anything if the
    /// future is dropped.
    ///
    /// # Errors
    /// Returns `Unreachable` if there is no response, `Config` if the URL is invalid, and `Protocol` if a different
    /// program responds.
    async fn dial(&self, target: &DialTarget) -> Result<Link, LinkError>;

    /// Starts accepting links at the transport's configured address. It is called again if the listener fails, after
    /// that has been closed.
    ///
    /// # Errors
    /// Returns `Config` if the address is invalid or already in use, which stops the start of a site. Returns
    /// `Unreachable` if the medium is down, in which case the site starts anyway and keeps trying.
    async fn listen(&self) -> Result<Box<dyn Listener>, LinkError>;

    /// Returns the names in this site's own certificate, if the transport authenticates peers.
    ///
    /// Wrappers must forward this call. The default returns `None`.
    fn identity(&self) -> Option<PeerIdentity> {
        None
    }

    /// Returns the number of accepted connections on which no peer has been admitted, or 0 if the transport does not
    /// count them.
    fn unknown_connections(&self) -> usize {
        0
    }

    /// Returns the longest round trip to expect, including time in queues. The default of zero suits round trips of up
    /// to about a second.
    ///
    /// Tidewire [adds four times this value](super::extend_timeout) to each timeout that waits for a peer. The transport
    /// may do the same with its own limits for dialling and for detecting a dead peer. Wrappers must forward this call.
    fn round_trip(&self) -> Duration {
        Duration::ZERO
    }
}

/// Accepts the links that other sites dial.
#[async_trait]
pub trait Listener: Send {
    /// Waits for the next incoming link. This method must be cancel-safe.
    ///
    /// A misbehaving caller only loses its own connection, and must not cause an error here.
    ///
    /// # Errors
    /// Returns `Closed` after [`close`](Self::close), or if the transport cannot accept any more links. After any
    /// error, a site closes the listener and listens again.
    async fn accept(&mut self) -> Result<Link, LinkError>;

    /// Returns the address that other sites can dial, with the port that was actually bound.
    fn address(&self) -> String;

    /// Returns whether every caller must authenticate. If so, a link without an
    /// [`identity`](super::LinkReceiver::identity) is refused.
    ///
    /// Wrappers must forward this call. The default returns `false`.
    fn proves_identity(&self) -> bool {
        false
    }

    /// Stops accepting links and frees the address. No task of the listener may remain when this returns.
    ///
    /// Accepted links may break after a short grace period, so sessions send `Goodbye` first. This method is
    /// idempotent. Dropping the listener has the same effect, without the grace period.
    async fn close(&mut self);
}
