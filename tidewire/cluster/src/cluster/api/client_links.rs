//! Opens the links that carry Redis connections to a tree's home.

use std::sync::{Arc, Weak};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use tidewire_applier::REDIS_CONNECTION;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::transport::wire::frame::Body;
use tidewire_core::transport::wire::{self, Frame};
use tidewire_core::transport::{CertificateNames, DialTarget, Link, PROTOCOLS, Transport, upgrade_advice};
use tidewire_shipper::ShipError;

use crate::cluster::Cluster;
use crate::cluster::peers::links::Links;
use crate::frontend::client_links::{ClientLinks, RedisFrontend};

/// How a peer is dialled.
struct PeerAddress {
    transport: Arc<dyn Transport>,
    url: String,
    certificate: Option<String>,
}

fn unavailable(reason: impl ToString) -> Error {
    Error::new(ErrorKind::Unavailable, reason.to_string())
}

/// Fails if the tree's shipper has found that a peer is too old. The first frame of a Redis connection does not show that.
fn check_release(links: &Links, tree: &TreeName, peer: &ClusterId) -> Result<(), Error> {
    let key = (peer.clone(), tree.clone());
    let failure = links.state.lock().shippers.get(&key).and_then(|shipper| shipper.failure());
    match failure {
        Some(ShipError::Refused { detail, .. }) if detail == upgrade_advice(&links.context.id, peer) => {
            Err(unavailable(detail))
        }
        _ => Ok(()),
    }
}

fn address_of(links: &Links, tree: &TreeName, home: &ClusterId) -> Result<PeerAddress, Error> {
    check_release(links, tree, home)?;
    let (own, state) = (&links.context.id, links.state.lock());
    let indirect = || {
        unavailable(format!(
            "{own} has no direct link to it, and relays and mailboxes carry no connections; connect to {home}, or \
             give {own} its url"
        ))
    };
    if state.roll.sealed().any(|sealed| sealed == home) {
        return Err(unavailable(format!("it is sealed; if it is lost, run `tidewire peers retire {home}`")));
    }
    let (_, peer, is_paused) = state.roll.active().find(|(id, ..)| *id == home).ok_or_else(indirect)?;
    if is_paused {
        return Err(unavailable(format!("it is paused; run `tidewire peers resume {home}` on {own}")));
    }
    if !peer.readable_keys(tree).is_all() {
        return Err(unavailable(format!(
            "it may read only some keys; see read_prefixes for {home} on {own}"
        )));
    }
    let url = peer.link_url().filter(|_| peer.mailbox.is_none()).ok_or_else(indirect)?;
    let transport = links.transports.of(peer).ok_or_else(indirect)?;
    Ok(PeerAddress { transport, url, certificate: peer.certificate.clone() })
}

#[async_trait]
impl ClientLinks for Cluster {
    fn register(&self, frontend: Weak<dyn RedisFrontend>) {
        if let Some(port) = self.0.context.redis.lock().as_mut() {
            let (frontend, databases) = (frontend.clone(), frontend.clone());
            port.has_database =
                Arc::new(move |tree| databases.upgrade().is_some_and(|port| port.has_database(tree)));
            port.notices =
                Arc::new(move || frontend.upgrade().map(|port| port.notices()).unwrap_or_default());
        }
        let Some(server) = self.0.links.server() else { return };
        server.serve_clients(Arc::new(move |link, greeting, permit| {
            if let Some(frontend) = frontend.upgrade() {
                frontend.serve_link(link, greeting, permit);
            }
        }));
    }

    fn check(&self, tree: &TreeName, home: &ClusterId) -> Result<Duration, Error> {
        Ok(address_of(&self.0.links, tree, home)?.transport.round_trip())
    }

    fn check_caller(&self, tree: &TreeName, peer: &ClusterId) -> Result<(), Error> {
        check_release(&self.0.links, tree, peer)
    }

    async fn dial(&self, tree: &TreeName, home: &ClusterId, greeting: Vec<Bytes>) -> Result<Link, Error> {
        let PeerAddress { transport, url, certificate } = address_of(&self.0.links, tree, home)?;
        let names = CertificateNames::of(home, Some(url.as_str()), certificate.as_deref());
        let needs_proof = url.starts_with("https://") && transport.identity().is_some();
        let mut link = transport.dial(&DialTarget { peer: home.clone(), url }).await.map_err(unavailable)?;
        if !link.receiver.identity().map_or(!needs_proof, |identity| names.proven_by(identity)) {
            return Err(unavailable(format!("the certificate of {} does not have {names}", link.remote)));
        }
        let hello = wire::Hello {
            cluster: self.id().to_string(),
            boot_id: self.0.links.boot.get(),
            protocol_min: PROTOCOLS.lowest,
            protocol_max: PROTOCOLS.highest,
            tree: tree.to_string(),
            ..wire::Hello::default()
        };
        let request = wire::AppendRequest {
            hello: Some(hello),
            content_type: Some(REDIS_CONNECTION.to_owned()),
            items: greeting,
            ..wire::AppendRequest::default()
        };
        link.sender.send(Frame::new(0, Body::AppendRequest(request))).await.map_err(unavailable)?;
        Ok(link)
    }
}
