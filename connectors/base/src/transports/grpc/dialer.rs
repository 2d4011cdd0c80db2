//! [`Dialer`]: opens a connection, directly or through a proxy, and records the server's identity if it uses TLS.

use std::io::ErrorKind;
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::Duration;

use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::{ServerName, UnixTime};
use tidewire_core::error::{LinkError, LinkErrorKind};
use tidewire_core::random::Random;
use tidewire_core::transport::PeerIdentity;
use tokio::net::TcpStream;
use tokio::time::Instant;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::either::Either;
use tonic::codegen::http::Uri;
use tonic::codegen::{BoxFuture, Service, StdError};

use super::accepted_stream::TlsTerms;
use super::config::CONNECT_TIMEOUT;
use super::shared_packets::SharedPackets;
use crate::proxy::Proxy;
use crate::route::{Route, RouteStream};
use crate::tls::{Credentials, explain_failure, peer_identity};

/// A connection below any TLS: direct, or a tunnel through a proxy.
type RawStream = Either<TcpStream, Box<dyn RouteStream>>;

/// The server identity and the lifetime of an outgoing TLS connection.
#[derive(Debug)]
pub(super) struct TlsLease {
    credentials: Arc<Credentials>,
    /// Set once. If the channel reconnects under the same links, the server must have the same identity.
    identity: OnceLock<PeerIdentity>,
    /// With the certificate that was current when it was dialled.
    client: Arc<ClientConfig>,
    until: Instant,
}

impl TlsLease {
    /// Creates the lease for a new connection. Its lifetime is shortened by up to 10% at random, so that connections
    /// are not all replaced at once.
    pub(super) fn new(terms: &TlsTerms) -> Self {
        let tenth = u64::try_from(terms.max_age.as_millis() / 10).unwrap_or(u64::MAX);
        let off = Duration::from_millis(Random::from_os().below(tenth.max(1)));
        Self {
            credentials: terms.credentials.clone(),
            identity: OnceLock::new(),
            client: terms.credentials.client(),
            until: Instant::now() + terms.max_age - off,
        }
    }

    /// The names in the server's certificate.
    pub(super) fn identity(&self) -> Option<&PeerIdentity> {
        self.identity.get()
    }

    /// Whether the connection must be replaced: it is too old, the local certificate changed, or the server's expired.
    pub(super) fn is_over(&self) -> bool {
        let expired = |identity: &PeerIdentity| identity.expires_ms / 1_000 < UnixTime::now().as_secs();
        Instant::now() >= self.until
            || !Arc::ptr_eq(&self.client, &self.credentials.client())
            || self.identity().is_some_and(expired)
    }

    async fn secure(&self, raw: RawStream, host: &str) -> Result<TlsStream<RawStream>, StdError> {
        let name = ServerName::try_from(host.trim_matches(['[', ']']).to_owned())?;
        let stream = TlsConnector::from(self.client.clone()).connect(name, raw).await;
        let stream =
            stream.map_err(|error| explain_failure(&error, "tls.ca").map_or(error.into(), StdError::from))?;
        let identity = peer_identity(stream.get_ref().1)?;
        if *self.identity.get_or_init(|| identity.clone()) != identity {
            return Err("the server presented a different certificate after reconnecting".into());
        }
        Ok(stream)
    }
}

#[derive(Clone)]
pub(super) struct Dialer {
    tcp: HttpConnector,
    /// `None` for plain TCP.
    lease: Option<Arc<TlsLease>>,
    proxy: Option<Proxy>,
}

impl Dialer {
    pub(super) fn new(lease: Option<Arc<TlsLease>>, proxy: Option<Proxy>) -> Self {
        let mut tcp = HttpConnector::new();
        tcp.enforce_http(false);
        tcp.set_nodelay(true);
        // Shared by all addresses of a name.
        tcp.set_connect_timeout(Some(CONNECT_TIMEOUT));
        Self { tcp, lease, proxy }
    }

    async fn connect_raw(&mut self, uri: Uri) -> Result<RawStream, StdError> {
        if self.proxy.is_none() {
            return Ok(Either::Left(self.tcp.call(uri).await?.into_inner()));
        }
        let (host, port) = host_and_port(&uri);
        match Route::new(host, port, None, self.proxy.clone())?.connect_raw().await {
            Ok(tunnel) => Ok(Either::Right(tunnel)),
            // Unlike an outage, this does not end by itself.
            Err(error) if error.kind() == ErrorKind::PermissionDenied => {
                Err(LinkError::new(LinkErrorKind::Config, error.to_string()).into())
            }
            Err(error) => Err(error.into()),
        }
    }
}

/// Returns the host of a checked URL, without the brackets of an IPv6 address, and its port.
pub(super) fn host_and_port(uri: &Uri) -> (&str, u16) {
    (uri.host().unwrap_or_default().trim_matches(['[', ']']), uri.port_u16().unwrap_or_default())
}

impl Service<Uri> for Dialer {
    type Response = TokioIo<SharedPackets<Either<RawStream, TlsStream<RawStream>>>>;
    type Error = StdError;
    type Future = BoxFuture<Self::Response, StdError>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), StdError>> {
        self.tcp.poll_ready(context).map_err(Into::into)
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let mut dialer = self.clone();
        Box::pin(async move {
            let host = uri.host().unwrap_or_default().to_owned();
            let raw = dialer.connect_raw(uri).await?;
            let stream = match &dialer.lease {
                Some(lease) => Either::Right(lease.secure(raw, &host).await?),
                None => Either::Left(raw),
            };
            Ok(TokioIo::new(SharedPackets::new(stream)))
        })
    }
}
