//! [`Route`]: connects to an HTTP server, directly or through a proxy, using TLS for `https`.
//!
//! An `https` server is reached through a CONNECT tunnel, so the proxy sees only its host and port. Requests for an
//! `http` server are sent to the proxy with their whole URL, because proxies usually refuse tunnels to port 80.

use std::io;
use std::pin::pin;
use std::sync::Arc;

use futures::FutureExt;
use http_body_util::Empty;
use hyper::Request;
use hyper::body::Bytes;
use hyper::client::conn::http1;
use hyper::header::{HOST, PROXY_AUTHORIZATION};
use hyper::http::request::Builder;
use hyper_util::rt::TokioIo;
use tidewire_core::error::LinkError;
use tokio::io::{AsyncRead, AsyncWrite};

use crate::dial;
use crate::proxy::Proxy;
use crate::tls::{TlsClient, explain_failure};

/// A connection, with or without TLS.
pub trait RouteStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> RouteStream for S {}

/// The way to one server. Cheap to clone.
#[derive(Clone)]
pub struct Route {
    host: Arc<str>,
    port: u16,
    tls: Option<TlsClient>,
    proxy: Option<Arc<Proxy>>,
    /// Set if the proxy's own URL begins with `https`.
    proxy_tls: Option<TlsClient>,
}

impl Route {
    /// Creates a route, which uses TLS if `tls` is set. An IPv6 `host` has no brackets.
    ///
    /// # Errors
    /// Fails if TLS cannot be set up for the proxy.
    pub fn new(
        host: &str,
        port: u16,
        tls: Option<TlsClient>,
        proxy: Option<Proxy>,
    ) -> Result<Self, LinkError> {
        let is_proxy_secure = proxy.as_ref().is_some_and(|proxy| proxy.is_secure);
        let proxy_tls = is_proxy_secure.then(|| TlsClient::trusting(None)).transpose()?;
        Ok(Self { host: host.into(), port, tls, proxy: proxy.map(Arc::new), proxy_tls })
    }

    /// Returns the proxy, if there is one.
    pub fn proxy(&self) -> Option<&Proxy> {
        self.proxy.as_deref()
    }

    /// Returns the proxy if it reads the requests. Each of them then needs its whole URL and the proxy's credentials.
    pub fn forwarding_proxy(&self) -> Option<&Proxy> {
        self.proxy().filter(|_| self.tls.is_none())
    }

    /// Opens a connection. Only the lookup of the name has a time limit.
    ///
    /// # Errors
    /// Fails if the server or the proxy cannot be reached, the proxy refuses the tunnel, or a handshake fails.
    pub async fn connect(&self) -> io::Result<Box<dyn RouteStream>> {
        match &self.tls {
            Some(tls) => Ok(Box::new(tls.connect(&self.host, self.connect_raw().await?).await?)),
            None => self.connect_first_hop().await,
        }
    }

    /// Opens a connection that carries any bytes to the server, through a tunnel if there is a proxy. The error is
    /// `PermissionDenied` if the proxy forbids that tunnel.
    pub(crate) async fn connect_raw(&self) -> io::Result<Box<dyn RouteStream>> {
        let stream = self.connect_first_hop().await?;
        match self.proxy() {
            Some(proxy) => self.tunnel(stream, proxy).await,
            None => Ok(stream),
        }
    }

    async fn connect_first_hop(&self) -> io::Result<Box<dyn RouteStream>> {
        let first_hop =
            self.proxy().map_or((&*self.host, self.port), |proxy| (proxy.host.as_str(), proxy.port));
        let tcp = dial::connect(dial::look_up(first_hop.0, first_hop.1).await?).await?;
        let mut stream: Box<dyn RouteStream> = Box::new(tcp);
        if let Some(tls) = &self.proxy_tls {
            let secured = tls.connect(first_hop.0, stream).await.map_err(|error| {
                explain_failure(&error, "the CAs of the system").map_or(error, io::Error::other)
            });
            stream = Box::new(secured?);
        }
        Ok(stream)
    }

    /// Asks the proxy at the other end of `stream` to connect it to the server.
    async fn tunnel(&self, stream: Box<dyn RouteStream>, proxy: &Proxy) -> io::Result<Box<dyn RouteStream>> {
        let Self { host, port, .. } = self;
        let address = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
        let request = authorized(Request::connect(&address).header(HOST, &address), proxy);
        let request = request.body(Empty::<Bytes>::new()).map_err(io::Error::other)?;
        let handshake = http1::Builder::new().title_case_headers(true).handshake(TokioIo::new(stream));
        let (mut requests, connection) = handshake.await.map_err(io::Error::other)?;
        let upgrade = async {
            let response = requests.send_request(request).await.map_err(io::Error::other)?;
            if !response.status().is_success() {
                let is_refusal = matches!(response.status().as_u16(), 401 | 403 | 405 | 407);
                let kind = if is_refusal { io::ErrorKind::PermissionDenied } else { io::ErrorKind::Other };
                return Err(io::Error::new(
                    kind,
                    format!("the proxy responded with status {}", response.status()),
                ));
            }
            hyper::upgrade::on(response).await.map_err(io::Error::other)
        };
        Ok(Box::new(TokioIo::new(drive(connection.with_upgrades().map(drop), upgrade).await?)))
    }
}

/// Adds the proxy's credentials to a request.
pub(crate) fn authorized(request: Builder, proxy: &Proxy) -> Builder {
    match &proxy.authorization {
        Some(credentials) => request.header(PROXY_AUTHORIZATION, credentials.as_slice()),
        None => request,
    }
}

/// Runs `work` while `driver` performs the I/O of its connection.
pub(crate) async fn drive<T>(driver: impl Future<Output = ()>, work: impl Future<Output = T>) -> T {
    let mut work = pin!(work);
    tokio::select! { biased;
        done = &mut work => return done,
        () = driver => {}
    }
    // The connection has closed, but a response that has already arrived can still be read.
    work.await
}
