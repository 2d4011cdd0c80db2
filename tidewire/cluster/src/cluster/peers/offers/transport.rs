//! [`PeerOffers`]: reaches a peer with `dial = "in"` over the links that it offers.

use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use tidewire_core::error::LinkError;
use tidewire_core::sink::RetrySignal;
use tidewire_core::transport::offers::OfferedLinks;
use tidewire_core::transport::{DialTarget, Link, Listener, PeerIdentity, Transport};

/// The links that one peer offers, and the signal that ends the pauses of its shippers when it returns.
#[derive(Clone)]
pub(in crate::cluster::peers) struct PeerOffers {
    pub(in crate::cluster::peers) links: OfferedLinks,
    pub(in crate::cluster::peers) returned: RetrySignal,
}

impl Default for PeerOffers {
    fn default() -> Self {
        let returned = RetrySignal::default();
        let signal = returned.clone();
        Self { links: OfferedLinks::new(move |peer| signal.tell_of(peer)), returned }
    }
}

impl PeerOffers {
    /// Returns a transport that dials the peer, which calls over `inner`.
    pub(in crate::cluster::peers) fn over(self, inner: Arc<dyn Transport>) -> Arc<dyn Transport> {
        Arc::new(OfferedTransport { inner, links: self.links })
    }
}

/// A transport that ignores the URL of a [`DialTarget`], and waits for one peer to call.
struct OfferedTransport {
    inner: Arc<dyn Transport>,
    links: OfferedLinks,
}

#[async_trait]
impl Transport for OfferedTransport {
    async fn dial(&self, target: &DialTarget) -> Result<Link, LinkError> {
        self.links.take(&target.peer, self.inner.round_trip()).await
    }

    async fn listen(&self) -> Result<Box<dyn Listener>, LinkError> {
        self.inner.listen().await
    }

    fn identity(&self) -> Option<PeerIdentity> {
        self.inner.identity()
    }

    fn round_trip(&self) -> Duration {
        self.inner.round_trip()
    }
}
