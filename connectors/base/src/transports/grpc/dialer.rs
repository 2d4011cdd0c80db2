//! [`Dialer`]: opens a connection, directly or through a proxy, and records the server's identity if it uses TLS.

use std::io::ErrorKind;
use std::net::SocketAddr;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::FutureExt;
use hyper_util::rt::TokioIo;
use rustls::ClientConfig;
use rustls::pki_types::{ServerName, UnixTime};
use tidewire_core::error::{LinkError, LinkErrorKind};
use tidewire_core::logging::{RetryLog, log_at};
use tidewire_core::random::Random;
use tidewire_core::tasks::Tasks;
use tidewire_core::transport::PeerIdentity;
use tokio::net::TcpStream;
use tokio::time::{Instant, sleep, sleep_until, timeout};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;
use tonic::codegen::http::Uri;
use tonic::codegen::{BoxFuture, Service, StdError};

use super::accepted_stream::TlsTerms;
use super::config::CONNECT_TIMEOUT;
use super::shared_packets::SharedPackets;
use crate::dial;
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
    /// Set once the connection is too old, and the server accepts another.
    is_replaceable: Arc<AtomicBool>,
    ended: CancellationToken,
}

impl Drop for TlsLease {
    fn drop(&mut self) {
        self.ended.cancel();
    }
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
            is_replaceable: Arc::default(),
            ended: CancellationToken::new(),
        }
    }

    /// Ends the lease when it is too old, but not before `uri` accepts connections. A working connection thus outlasts
    /// a failure of the name servers or of a proxy.
    pub(super) fn end_when_replaceable(&self, uri: Uri, proxy: Option<Proxy>, tasks: &Tasks) {
        let (until, is_replaceable) = (self.until, self.is_replaceable.clone());
        let watch = async move {
            sleep_until(until).await;
            let retries = RetryLog::default();
            loop {
                let error = match timeout(CONNECT_TIMEOUT, connect_raw(&uri, proxy.as_ref())).await {
                    Ok(Ok(_)) => break,
                    Ok(Err(error)) => error,
                    Err(elapsed) => elapsed.into(),
                };
                log_at!(retries.failed(), url = %uri, %error, "cannot open a new connection; keeping the old one");
                sleep(CONNECT_TIMEOUT).await;
            }
            is_replaceable.store(true, Ordering::Relaxed);
        };
        tasks.spawn_until_stopped(
            "connection age",
            self.ended.clone().run_until_cancelled_owned(watch).map(drop),
        );
    }

    /// The names in the server's certificate.
    pub(super) fn identity(&self) -> Option<&PeerIdentity> {
        self.identity.get()
    }

    /// Whether the connection must be replaced: it is too old, the local certificate changed, or the server's expired.
    pub(super) fn is_over(&self) -> bool {
        let expired = |identity: &PeerIdentity| identity.expires_ms / 1_000 < UnixTime::now().as_secs();
        self.is_replaceable.load(Ordering::Relaxed)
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
    /// `None` for plain TCP.
    pub(super) lease: Option<Arc<TlsLease>>,
    pub(super) proxy: Option<Proxy>,
}

/// Looks up the name of the server or of its proxy. A slow answer is kept for the connection that follows.
pub(super) async fn look_up_first_hop(uri: &Uri, proxy: Option<&Proxy>) -> std::io::Result<Vec<SocketAddr>> {
    let (host, port) = proxy.map_or(host_and_port(uri), |proxy| (&proxy.host, proxy.port));
    dial::look_up(host, port).await
}

async fn connect_raw(uri: &Uri, proxy: Option<&Proxy>) -> Result<RawStream, StdError> {
    if proxy.is_none() {
        return Ok(Either::Left(dial::connect(look_up_first_hop(uri, None).await?).await?));
    }
    let (host, port) = host_and_port(uri);
    match Route::new(host, port, None, proxy.cloned())?.connect_raw().await {
        Ok(tunnel) => Ok(Either::Right(tunnel)),
        // Unlike an outage, this does not end by itself.
        Err(error) if error.kind() == ErrorKind::PermissionDenied => {
            Err(LinkError::new(LinkErrorKind::Config, error.to_string()).into())
        }
        Err(error) => Err(error.into()),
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

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), StdError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let dialer = self.clone();
        Box::pin(async move {
            let host = uri.host().unwrap_or_default().to_owned();
            let raw = connect_raw(&uri, dialer.proxy.as_ref()).await?;
            let stream = match &dialer.lease {
                Some(lease) => Either::Right(lease.secure(raw, &host).await?),
                None => Either::Left(raw),
            };
            Ok(TokioIo::new(SharedPackets::new(stream)))
        })
    }
}
