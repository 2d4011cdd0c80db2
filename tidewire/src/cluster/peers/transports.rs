//! [`Transports`]: selects the transport for dialling each peer, and listens on all transports.
//!
//! The default transport is gRPC unless the embedding program supplies another. The configuration can define
//! additional transports and assign peers to them.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_core::error::{Error, ErrorKind, LinkError};
use tidewire_core::id::ClusterId;
use tidewire_core::transport::{Listener, PeerIdentity, Transport};
use tokio::sync::mpsc;

use super::joined_listener::JoinedListener;
use super::links::Links;
use super::named_transport::NamedTransport;
use super::other_urls::PeerUrls;
use crate::config::{ClusterConfig, Peer, Types};

/// The capacity of the queue of new listeners, which is drained immediately.
const JOINING: usize = 16;

/// The transports of a cluster.
pub(in crate::cluster) struct Transports {
    /// The default transport, if there is one.
    own: Option<Arc<dyn Transport>>,
    /// Those that the configuration names, by name.
    named: Mutex<BTreeMap<String, Arc<dyn Transport>>>,
    /// The dialers of the peers that have `other_urls`, by ID.
    peer_urls: Mutex<BTreeMap<String, PeerUrls>>,
    /// Whether the program has transports that could be named.
    can_join: bool,
    joining: Mutex<Option<mpsc::Sender<Box<dyn Listener>>>>,
}

impl Transports {
    /// Creates the default transport and the configured ones, without listening yet.
    ///
    /// # Errors
    /// Returns `Invalid` if a transport is unknown or has invalid settings.
    pub(in crate::cluster) fn new(
        own: Option<Arc<dyn Transport>>,
        config: &ClusterConfig,
        types: &Types,
    ) -> Result<Self, Error> {
        let named = config.named_transports().into_iter();
        let named = named.map(|(name, settings)| {
            let transport = NamedTransport::new(&name, types.transport(&name, &settings)?);
            Ok((name, Arc::new(transport) as Arc<dyn Transport>))
        });
        let named = Mutex::new(named.collect::<Result<_, Error>>()?);
        Ok(Self {
            own,
            named,
            peer_urls: Mutex::default(),
            can_join: types.has_transports(),
            joining: Mutex::default(),
        })
    }

    /// Starts to accept links, over all of them.
    pub(in crate::cluster) async fn listen(&self) -> Result<Option<Box<dyn Listener>>, Error> {
        let Some(own) = &self.own else { return Ok(None) };
        let listener = own.listen().await.map_err(listen_error)?;
        if !self.can_join {
            return Ok(Some(listener));
        }
        let (joining, joins) = mpsc::channel(JOINING);
        let mut joined = JoinedListener::new(listener, joins);
        let named = self.named.lock().clone();
        for (name, transport) in named {
            joined.join(listen(&name, &*transport).await?);
        }
        *self.joining.lock() = Some(joining);
        Ok(Some(Box::new(joined)))
    }

    /// Starts one more while the cluster runs.
    ///
    /// # Errors
    /// When it cannot listen, or the cluster stops.
    async fn start(&self, name: &str, transport: Arc<dyn Transport>) -> Result<(), Error> {
        let joining = self.joining.lock().clone();
        let stops = || Error::new(ErrorKind::Unavailable, "this site is not accepting links");
        let joining = joining.ok_or_else(stops)?;
        let transport = Arc::new(NamedTransport::new(name, transport));
        let listener = listen(name, &*transport).await?;
        joining.send(listener).await.map_err(|_| stops())?;
        self.named.lock().insert(name.to_owned(), transport);
        Ok(())
    }

    /// The transport over which a peer is dialled. None: there is none, or it does not run.
    pub(in crate::cluster) fn of(&self, peer: &Peer) -> Option<Arc<dyn Transport>> {
        let transport = match &peer.transport {
            Some(name) => self.named.lock().get(name).cloned(),
            None => self.own.clone(),
        }?;
        if peer.other_urls.is_empty() {
            return Some(transport);
        }
        let urls: Vec<String> = peer.url.iter().chain(&peer.other_urls).cloned().collect();
        let mut dialers = self.peer_urls.lock();
        let known = dialers.remove(&peer.id).filter(|dialer| dialer.is_for(&transport, &urls));
        let dialer = known.unwrap_or_else(|| PeerUrls::new(transport, urls));
        dialers.insert(peer.id.clone(), dialer.clone());
        Some(Arc::new(dialer))
    }

    /// Why a peer cannot be dialled, if it names a transport that does not run.
    pub(super) fn missing(&self, peer: &Peer) -> Option<String> {
        let name = peer.transport.as_ref().filter(|name| !self.named.lock().contains_key(*name))?;
        Some(format!(
            "transport: {name:?} is not running; add [transports.{name}] to the configuration file and send SIGHUP"
        ))
    }

    /// Returns this site's certificate identity on the default transport, if it has one.
    pub(in crate::cluster) fn certificate(&self) -> Option<PeerIdentity> {
        self.own.as_ref()?.identity()
    }

    /// Connections on which no session has let in a peer, over all of them.
    pub(super) fn unknown_connections(&self) -> usize {
        let named = self.named.lock();
        self.own.iter().chain(named.values()).map(|transport| transport.unknown_connections()).sum()
    }
}

impl Links {
    /// Starts another transport, and enables the peers that were disabled because it was missing.
    ///
    /// # Errors
    /// Fails if the transport cannot listen, the site is stopping, or a peer cannot be stored.
    pub(in crate::cluster) async fn start_transport(
        &self,
        name: &str,
        transport: Arc<dyn Transport>,
    ) -> Result<(), Error> {
        let _one = self.changing.lock().await;
        self.transports.start(name, transport).await?;
        let doubtful: Vec<ClusterId> = self.state.lock().roll.doubtful().map(|(id, _)| id.clone()).collect();
        for id in doubtful {
            let note = self.note(&id);
            if note.kept.as_ref().is_some_and(|kept| self.check_peer(kept).is_ok()) {
                self.remember(&id, note).await?;
                self.let_in(&id).await?;
            }
        }
        Ok(())
    }
}

/// Converts a failure to listen. Transports report an address in use as a configuration error, but it may be free at
/// the next attempt, so a supervisor should retry. Only a missing permission is known to be permanent.
fn listen_error(error: LinkError) -> Error {
    let cause = std::error::Error::source(&error).and_then(|cause| cause.downcast_ref::<std::io::Error>());
    if cause.is_some_and(|cause| cause.kind() == std::io::ErrorKind::PermissionDenied) {
        return error.into();
    }
    Error::new(ErrorKind::Unavailable, error.to_string())
}

async fn listen(name: &str, transport: &dyn Transport) -> Result<Box<dyn Listener>, Error> {
    let refused = |error: LinkError| {
        let error = listen_error(error);
        Error::new(error.kind(), format!("the transport {name:?} cannot listen: {error}"))
    };
    let listener = transport.listen().await.map_err(refused)?;
    let proves_identity = listener.proves_identity();
    tracing::info!(transport = name, address = listener.address(), proves_identity, "transport listening");
    Ok(listener)
}

#[cfg(all(test, feature = "server", feature = "grpc"))]
#[path = "transports_tests.rs"]
mod tests;
