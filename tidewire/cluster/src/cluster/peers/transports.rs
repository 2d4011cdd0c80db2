//! [`Transports`]: selects the transport for dialling each peer, and listens on all transports.
//!
//! The default transport is gRPC unless the embedding program supplies another. The configuration can define
//! additional transports and assign peers to them.
//!
//! Every transport is wrapped in `supervised`, which checks the frames of its links and replaces a listener that fails.
//! Shippers and appliers know nothing of either.

mod checked_link;
mod frame_checks;
mod supervised;
mod transport_health;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_connectors::accept::lasting_failure;
use tidewire_connectors::transports::PeerProxies;
use tidewire_core::error::{Error, ErrorKind, LinkError};
use tidewire_core::id::ClusterId;
use tidewire_core::metrics::Metrics;
use tidewire_core::small_map::SmallMap;
use tidewire_core::transport::{Listener, PeerIdentity, Transport, extend_timeout};
use tokio::sync::mpsc;

use self::supervised::SupervisedTransport;
use self::transport_health::TransportSource;
use super::joined_listener::JoinedListener;
use super::links::Links;
use super::named_transport::{NamedTransport, enforcing_identity};
use super::offers::transport::PeerOffers;
use super::other_urls::PeerUrls;
use crate::config::{ClusterConfig, Dial, NO_GRPC, Peer, Types};
use crate::status::causes::links as causes;
use crate::status::{HealthProblem, ProblemSubject};

/// The capacity of the queue of new listeners, which is drained immediately.
const JOINING: usize = 16;

/// Gives the links of a transport the checksums that sites expect, for a benchmark or a test that plays a peer.
#[cfg(feature = "server")]
pub fn with_checksums(transport: Arc<dyn Transport>) -> Arc<dyn Transport> {
    SupervisedTransport::new(transport, TransportSource::BuiltIn)
}

/// The transports of a cluster.
pub(in crate::cluster) struct Transports {
    /// The default transport, if there is one.
    own: Option<Arc<SupervisedTransport>>,
    /// Those that the configuration names, by name.
    named: Mutex<SmallMap<String, Arc<SupervisedTransport>>>,
    /// The dialers of the peers that have `other_urls`, by ID.
    peer_urls: Mutex<SmallMap<String, PeerUrls>>,
    /// The links that the peers with `dial = "in"` offer, by ID.
    offered: Mutex<SmallMap<String, PeerOffers>>,
    /// Whether the program has transports that could be named.
    can_join: bool,
    /// The proxy settings that the default transport reads, if it is the built-in one.
    built_in: Option<PeerProxies>,
    is_default_started: AtomicBool,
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
            let transport = named_transport(&name, types.transport(&name, &settings)?);
            Ok((name, transport))
        });
        let named = Mutex::new(named.collect::<Result<_, Error>>()?);
        Ok(Self {
            own: own.map(|own| SupervisedTransport::new(own, TransportSource::Program)),
            named,
            peer_urls: Mutex::default(),
            offered: Mutex::default(),
            can_join: types.has_transports(),
            built_in: None,
            is_default_started: AtomicBool::new(false),
            joining: Mutex::default(),
        })
    }

    /// Declares whether the default transport is the built-in one, which does not listen while all peers use other
    /// transports. A transport that the embedding program supplies listens unless all peers have `dial = "out"`.
    pub(in crate::cluster) fn with_built_in(self, built_in: Option<PeerProxies>) -> Self {
        let source = if built_in.is_some() { TransportSource::BuiltIn } else { TransportSource::Program };
        let own = self.own.map(|own| SupervisedTransport::new(own.inner.clone(), source));
        Self { own, built_in, ..self }
    }

    /// Starts to accept links. Returns `None` if no link can ever arrive.
    pub(in crate::cluster) async fn listen(
        &self,
        peers: &[&Peer],
    ) -> Result<Option<Box<dyn Listener>>, Error> {
        // A site without peers listens, so that it can be added to other sites.
        let is_unused = !peers.is_empty() && !peers.iter().any(|peer| may_call_default(peer));
        let only_dials = is_unused && peers.iter().all(|peer| peer.dial == Dial::Out);
        let (joining, joins) = mpsc::channel(JOINING);
        let mut joined =
            match self.own.as_ref().filter(|_| !(self.built_in.is_some() && is_unused || only_dials)) {
                Some(own) if !self.can_join => return self.listen_default(&**own).await.map(Some),
                Some(own) => JoinedListener::new(self.listen_default(&**own).await?, joins),
                None if self.can_join || is_unused => JoinedListener::empty(joins),
                None => return Ok(None),
            };
        let named = self.named.lock().clone();
        for (name, transport) in named {
            joined.join(listen(&name, &transport).await?);
        }
        *self.joining.lock() = Some(joining);
        Ok(Some(Box::new(joined)))
    }

    async fn listen_default(&self, own: &dyn Transport) -> Result<Box<dyn Listener>, Error> {
        let listener = own.listen().await.map_err(listen_error)?;
        self.is_default_started.store(true, Ordering::Relaxed);
        Ok(listener)
    }

    /// Starts the listener of the default transport if `peer` is the first to need it. Calls must not overlap.
    ///
    /// # Errors
    /// Fails if the transport cannot listen, or if the site is stopping.
    pub(super) async fn listen_for(&self, peer: &Peer) -> Result<(), Error> {
        let is_needed = may_call_default(peer) && !self.is_default_started.load(Ordering::Relaxed);
        let joining = self.joining.lock().clone();
        let (Some(own), Some(joining), true) = (&self.own, joining, is_needed) else { return Ok(()) };
        let listener = enforcing_identity(self.listen_default(&**own).await?);
        tracing::info!(transport = "grpc", address = listener.address(), "transport listening");
        joining.send(listener).await.map_err(|_| Error::shutting_down())
    }

    /// Returns the address at which the default transport listens, if it does.
    pub(super) fn default_address(&self) -> Option<String> {
        self.own.as_ref()?.health.address()
    }

    /// Returns `timeout`, extended for the round trip of the transport that reaches `peer`.
    pub(in crate::cluster) fn timeout_for(&self, peer: &Peer, timeout: Duration) -> Duration {
        let round_trip = match &peer.transport {
            Some(name) => self.named.lock().get(name).map(|transport| transport.round_trip()),
            None => self.own.as_ref().map(|transport| transport.round_trip()),
        };
        extend_timeout(timeout, round_trip.unwrap_or_default())
    }

    /// Starts one more while the cluster runs.
    ///
    /// # Errors
    /// When it cannot listen, or the cluster stops.
    async fn start(&self, name: &str, transport: Arc<dyn Transport>) -> Result<(), Error> {
        let joining = self.joining.lock().clone();
        let stops = || Error::new(ErrorKind::Unavailable, "this site is not accepting links");
        let joining = joining.ok_or_else(stops)?;
        let transport = named_transport(name, transport);
        let listener = listen(name, &transport).await?;
        joining.send(listener).await.map_err(|_| stops())?;
        self.named.lock().insert(name.to_owned(), transport);
        Ok(())
    }

    /// The transport over which a peer is dialled. None: there is none, or it does not run.
    pub(in crate::cluster) fn of(&self, peer: &Peer) -> Option<Arc<dyn Transport>> {
        let transport: Arc<dyn Transport> = match &peer.transport {
            _ if peer.mailbox.is_some() => tidewire_mailbox::no_transport(),
            Some(name) => self.named.lock().get(name).cloned()?,
            None => self.own.clone()?,
        };
        if peer.dial == Dial::In {
            return Some(self.offered_by(peer).over(transport));
        }
        if let Some(proxies) = &self.built_in {
            proxies.set(&peer.id, peer.proxy_or_default());
        }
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

    /// Returns the links that a peer with `dial = "in"` offers.
    pub(super) fn offered_by(&self, peer: &Peer) -> PeerOffers {
        self.offered.lock().entry(peer.id.clone()).or_default().clone()
    }

    /// Why a peer cannot be dialled, if it needs a transport that does not run.
    pub(super) fn missing(&self, peer: &Peer) -> Option<String> {
        if peer.proxy.is_some() && self.built_in.is_none() {
            return Some("proxy: needs the built-in transport, which this program has replaced".to_owned());
        }
        if self.own.is_none() && self.can_join && peer.uses_default_transport() {
            return Some(format!("transport: {NO_GRPC}"));
        }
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
        self.all().iter().map(|transport| transport.unknown_connections()).sum()
    }

    /// Updates the counters of damaged frames.
    pub(super) fn show_damage(&self, metrics: &Metrics) {
        for transport in self.all() {
            transport.health.show(metrics);
        }
    }

    /// Describes the transports on which frames have been damaged lately.
    pub(in crate::cluster) fn damage_problems(&self) -> Vec<HealthProblem> {
        self.all().iter().filter_map(|transport| transport.health.damage_problem()).collect()
    }

    /// Describes the transports that do not listen, and a TCP port of the process that accepts no connections.
    pub(in crate::cluster) fn listen_problems(&self) -> Vec<HealthProblem> {
        let of_port = lasting_failure()
            .map(|error| causes::PORT_FAILING.problem(ProblemSubject::site(), &[("error", &error)]));
        self.all().iter().filter_map(|transport| transport.health.listen_problem()).chain(of_port).collect()
    }

    fn all(&self) -> Vec<Arc<SupervisedTransport>> {
        self.own.iter().chain(self.named.lock().values()).cloned().collect()
    }
}

impl Links {
    /// Returns `timeout`, extended for the round trip to the peer `id`.
    pub(in crate::cluster) fn timeout_for(&self, id: &str, timeout: Duration) -> Duration {
        let state = self.state.lock();
        let peer = ClusterId::new(id).ok().and_then(|id| state.roll.get(&id)?.peer());
        peer.map_or(timeout, |peer| self.transports.timeout_for(peer, timeout))
    }

    /// Returns `timeout`, extended for the longest round trip to any peer.
    pub(in crate::cluster) fn timeout_for_all(&self, timeout: Duration) -> Duration {
        let state = self.state.lock();
        let peers = state.roll.index().by_transport.values().filter_map(|id| state.roll.peer(id).ok());
        peers.map(|peer| self.transports.timeout_for(peer, timeout)).max().unwrap_or(timeout)
    }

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

/// Whether a peer may dial the listener of the default transport.
fn may_call_default(peer: &Peer) -> bool {
    peer.uses_default_transport() && peer.dial != Dial::Out
}

fn named_transport(name: &str, transport: Arc<dyn Transport>) -> Arc<SupervisedTransport> {
    let labelled = Arc::new(NamedTransport::new(name, transport));
    SupervisedTransport::new(labelled, TransportSource::Named(name))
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

async fn listen(name: &str, transport: &SupervisedTransport) -> Result<Box<dyn Listener>, Error> {
    let refused = |error: LinkError| {
        let error = listen_error(error);
        Error::new(error.kind(), format!("the transport {name:?} cannot listen: {error}"))
    };
    let listener = transport.listen().await.map_err(refused)?;
    let proves_identity = listener.proves_identity();
    if let Some(address) = transport.health.address() {
        tracing::info!(transport = name, address, proves_identity, "transport listening");
    }
    Ok(listener)
}

#[cfg(all(test, feature = "server", feature = "grpc"))]
#[path = "transports_tests.rs"]
mod tests;
