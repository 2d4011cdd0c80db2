//! Decides whose [offered links](tidewire_core::transport::offers) are parked, and serves those that this site has offered.

use tidewire_core::id::ClusterId;
use tidewire_core::small_map::SmallMap;
use tidewire_core::transport::offers::OfferedLinks;
use tidewire_core::transport::{CertificateNames, Link, wire};

use super::comparing::refused;
use super::farewell::farewell;
use super::link::Opener;
use super::server::{Server, ServerInner, start};
use crate::protocol::certificates::check_identity;
use crate::protocol::refusal::{Refusal, RefusalKind};

/// A peer that may offer links.
#[derive(Clone, Debug)]
pub struct OfferingPeer {
    /// The names that identify its certificate.
    pub names: CertificateNames,
    /// Whether it must present a certificate even where other callers need not.
    pub needs_certificate: bool,
    /// Where its links are parked.
    pub links: OfferedLinks,
}

impl Server {
    /// Sets the peers that may offer links. They may be paused or sealed, because that is checked when a link is used.
    pub fn expect_offers(&self, peers: SmallMap<ClusterId, OfferingPeer>) {
        self.inner.state.lock().offering = peers;
    }

    /// Ends every link that is not an offer without a reply, as if the site were not running yet.
    pub fn accept_only_offers(&self) {
        self.inner.state.lock().accepts_only_offers = true;
    }

    /// Serves a link that this site has offered, and that the peer has begun to use.
    pub fn serve_offered(&self, link: Link) {
        start(link, (), Opener::ThisSite, &self.inner);
    }
}

/// Refuses an offer, or holds its link until it is used or ends.
pub(super) async fn park(link: Link, request: wire::DigestRequest, server: &ServerInner) {
    let peer = ClusterId::new(request.hello.unwrap_or_default().cluster)
        .map_err(|error| Refusal::new(RefusalKind::Malformed, error.to_string()));
    match peer.and_then(|peer| Ok((check(&peer, &link, server)?, peer))) {
        Ok((links, peer)) => {
            let parked =
                links.park(&peer, link, request.edge_report, |link| check(&peer, link, server).is_ok());
            server.stop.run_until_cancelled(parked).await;
        }
        Err(refusal) => {
            server.log_refusal("offered link refused", &link.remote, &refusal);
            farewell(link.sender, link.receiver, vec![refused(&refusal)]).await;
        }
    }
}

fn check(peer: &ClusterId, link: &Link, server: &ServerInner) -> Result<OfferedLinks, Refusal> {
    let (me, identity) = (&server.config.cluster, link.receiver.identity());
    let expected = server.state.lock().offering.get(peer).cloned();
    let Some(OfferingPeer { names, needs_certificate, links }) = expected else {
        server.recognise(peer, identity, &link.remote)?;
        let detail = format!("{me} does not wait for {peer} to call; on {me}, set dial = \"in\" for {peer}");
        return Err(Refusal::new(RefusalKind::NotPermitted, detail));
    };
    check_identity(me, peer, identity, &names, needs_certificate || server.proves_identity)
        .inspect_err(|_| server.state.lock().refused.note(&link.remote, peer, identity))?;
    Ok(links)
}
