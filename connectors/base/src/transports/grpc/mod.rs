//! The gRPC transport, which serves `tidewire.replication.v1.Replication` over HTTP/2, with or without mutual TLS.
//!
//! Each link is one stream. Up to [`MAX_STREAMS`] links to the same URL share a TCP connection and are interleaved
//! frame by frame. A tree that is not being read does not block the others, because a connection's window is the sum of
//! its streams' windows. HTTP/2 provides the backpressure: one frame is queued in this process, and the rest wait in
//! flow-control windows of a fixed size.
//!
//! On request, the small frames of a link share one zstd stream in each direction, if both ends support that.
//!
//! The transport does not know about sessions. It only checks that the first frame of an accepted stream is a `Hello`
//! and arrives in time.
//!
//! A client is unknown until a session admits it, regardless of what it sends. All unknown clients together can make
//! this process use at most [`STRANGER_BYTES`] of memory. An admitted peer can use [`CONNECTION_WINDOW_BYTES`] plus one
//! message for each connection, and one zstd stream for each link.

mod accepted_stream;
mod client;
mod codec;
mod compression;
mod config;
mod connections;
mod dialer;
mod error;
mod first_frame;
mod halves;
mod pending_connections;
mod pool;
mod server;
mod service;
mod shared_packets;
mod socket;
mod zstd_stream;

use std::sync::{Arc, OnceLock};
use std::time::Duration;

use async_trait::async_trait;
use tidewire_core::error::LinkError;
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::transport::{DialTarget, Link, Listener, PeerIdentity, Transport};

use self::accepted_stream::TlsTerms;
use self::compression::StreamBudget;
use self::pending_connections::PendingConnections;
use super::PeerProxies;
use crate::tls::{Credentials, keep_current};

pub use config::{
    CLOSE_GRACE, CONNECT_TIMEOUT, CONNECTION_WINDOW_BYTES, FRAME_BYTES, GrpcConfig, HEADER_BYTES,
    HELLO_BYTES, HELLO_DEADLINE, KEEP_ALIVE, MAX_CONNECTION_AGE, MAX_STRANGERS, MAX_STREAMS, STRANGER_BUDGET,
    STRANGER_BYTES, STREAM_WINDOW_BYTES,
};

/// A [`Transport`] that carries replication links over gRPC.
///
/// # Examples
///
/// ```
/// # use tidewire_connectors_base as tidewire_connectors;
/// # use tidewire_connectors::transports::grpc::{GrpcConfig, GrpcTransport};
/// # use tidewire_core::transport::Transport;
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// // Port 0 picks a free port.
/// let config = GrpcConfig { listen: "127.0.0.1:0".to_owned(), ..GrpcConfig::default() };
/// let transport = GrpcTransport::new(config)?;
///
/// let mut listener = transport.listen().await?;
/// assert_ne!(listener.address(), "127.0.0.1:0");
/// listener.close().await;
/// # Ok(())
/// # }
/// ```
#[derive(Clone, Debug)]
pub struct GrpcTransport {
    config: GrpcConfig,
    lingering: Tasks,
    connections: connections::Connections,
    pending: Arc<PendingConnections>,
    budget: StreamBudget,
    tls: Option<TlsTerms>,
    max_connection_age: Duration,
    proxies: PeerProxies,
    /// Set by the first call of `listen` or `dial`. It is `None` after `listen`, because a listener reads new certificates itself.
    renewal: Arc<OnceLock<Option<CertificateRenewal>>>,
}

/// Reads new certificates for a transport that only dials, until it is dropped.
#[derive(Debug)]
struct CertificateRenewal(Tasks);

impl CertificateRenewal {
    fn start(terms: &TlsTerms) -> Self {
        let tasks = Tasks::new(Threads::Spawn);
        tasks.spawn("certificates", keep_current(terms.credentials.clone(), tasks.clone()));
        Self(tasks)
    }
}

impl Drop for CertificateRenewal {
    fn drop(&mut self) {
        self.0.stop();
    }
}

impl GrpcTransport {
    /// Creates a transport. It does not bind a port until [`listen`](Transport::listen) is called.
    ///
    /// # Errors
    /// Returns a `Config` error if a setting is out of range.
    pub fn new(config: GrpcConfig) -> Result<Self, LinkError> {
        let connections = connections::Connections::default();
        let (config, lingering) = (config.validate()?, Tasks::new(Threads::Spawn));
        Ok(Self {
            config,
            lingering,
            connections,
            pending: Arc::default(),
            budget: StreamBudget::default(),
            tls: None,
            max_connection_age: MAX_CONNECTION_AGE,
            proxies: PeerProxies::default(),
            renewal: Arc::default(),
        })
    }

    /// Enables mutual TLS, in which both ends of a link authenticate with certificates.
    ///
    /// Outgoing links use TLS if their URL begins with `https`. Incoming connections must use TLS unless `plaintext` is
    /// `true`.
    #[must_use]
    pub fn with_tls(self, credentials: Arc<Credentials>, plaintext: bool) -> Self {
        Self { tls: Some(TlsTerms { credentials, plaintext, max_age: self.max_connection_age }), ..self }
    }

    /// Sets the maximum age of an outgoing TLS connection, after which its links move to a new one. Defaults to
    /// [`MAX_CONNECTION_AGE`].
    ///
    /// An older connection is kept while no new one can be opened.
    ///
    /// It can be called before or after [`with_tls`](Self::with_tls). Connections without TLS have no maximum age.
    #[must_use]
    pub fn renewing_after(mut self, max_age: Duration) -> Self {
        self.max_connection_age = max_age;
        self.tls.iter_mut().for_each(|terms| terms.max_age = max_age);
        self
    }

    /// Dials each peer through the proxy that `proxies` has for it.
    #[doc(hidden)]
    #[must_use]
    pub fn with_proxies(self, proxies: PeerProxies) -> Self {
        Self { proxies, ..self }
    }

    /// Returns the number of open outgoing connections. Links to the same site share connections.
    pub fn connections(&self) -> usize {
        self.connections.open()
    }
}

#[async_trait]
impl Transport for GrpcTransport {
    async fn dial(&self, target: &DialTarget) -> Result<Link, LinkError> {
        self.renewal.get_or_init(|| self.tls.as_ref().map(CertificateRenewal::start));
        let Self { lingering, connections, budget, tls, .. } = self;
        let (bytes, proxy) = (self.config.message_bytes(), self.proxies.get(target.peer.as_str()));
        client::dial(&target.url, proxy.as_deref(), bytes, lingering, connections, budget, tls.as_ref()).await
    }

    async fn listen(&self) -> Result<Box<dyn Listener>, LinkError> {
        self.renewal.get_or_init(|| None);
        let (bytes, pending) = (self.config.message_bytes(), self.pending.clone());
        let (tls, budget) = (self.tls.clone(), self.budget.clone());
        Ok(Box::new(server::GrpcListener::bind(&self.config.listen, bytes, tls, pending, budget).await?))
    }

    fn identity(&self) -> Option<PeerIdentity> {
        self.tls.as_ref().map(|terms| terms.credentials.identity())
    }

    fn unknown_connections(&self) -> usize {
        self.pending.len()
    }
}

#[cfg(test)]
mod suite_tests {
    use tidewire_core::transport::TransportSuite;
    use tidewire_core::transport::conformance::Sides;

    use super::*;

    #[test]
    fn grpc_passes_the_transport_suite() {
        let config = GrpcConfig { listen: "127.0.0.1:0".into(), ..GrpcConfig::default() };
        let grpc = || std::sync::Arc::new(GrpcTransport::new(config.clone()).unwrap());
        let url = |address: &str| format!("http://{address}");
        TransportSuite::new(|| Sides { dialler: grpc(), answerer: grpc(), url }).run();
    }
}
