//! [`Dialer`]: connects to the receiver, directly or through a proxy, using TLS for `https`.
//!
//! An `https` receiver is reached through a CONNECT tunnel, so the proxy sees only its host and port. Requests for an
//! `http` receiver are sent to the proxy with their whole URL, because proxies usually refuse tunnels to port 80.

use std::sync::Arc;
use std::{fmt, io};

use futures::FutureExt;
use http_body_util::Empty;
use hyper::body::Bytes;
use hyper::client::conn::http1;
use hyper::header::{HOST, PROXY_AUTHORIZATION};
use hyper::http::request::Builder;
use hyper::{Method, Request};
use hyper_util::rt::TokioIo;
use tidewire_core::error::{SinkError, SinkErrorKind};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::TcpStream;

use super::config::{HttpConfig, Target};
use super::connection::{Connection, drive};
use crate::proxy::Proxy;
use crate::tls::{TlsClient, explain_failure};

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// Makes connections to one receiver. It is displayed as the receiver's host and port, and the proxy if there is one.
#[derive(Clone)]
pub(super) struct Dialer {
    target: Arc<Target>,
    tls: Option<TlsClient>,
    proxy: Option<Arc<Proxy>>,
    /// Set if the proxy's own URL begins with `https`.
    proxy_tls: Option<TlsClient>,
}

impl fmt::Display for Dialer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.target.authority)?;
        self.proxy.iter().try_for_each(|proxy| write!(f, " via {proxy}"))
    }
}

impl Dialer {
    /// Creates a dialer, and reads the trusted certificates and the proxy variables.
    ///
    /// # Errors
    /// Returns a `Config` error that names the unusable file or variable.
    pub(super) fn new(config: &HttpConfig) -> Result<Self, SinkError> {
        let unfit = |message: String| SinkError::new(SinkErrorKind::Config, message);
        let target = config.target().map_err(|message| unfit(format!("url {message}")))?;
        let proxy = Proxy::from_environment(target.is_secure, &target.host, target.port).map_err(unfit)?;
        let trusting =
            |ca_file| TlsClient::trusting(ca_file).map_err(|error| unfit(format!("ca_file {error}")));
        let tls = target.is_secure.then(|| trusting(config.ca_file.as_deref())).transpose()?;
        let proxy_tls = proxy.as_ref().filter(|proxy| proxy.is_secure).map(|_| trusting(None)).transpose()?;
        Ok(Self { target: Arc::new(target), tls, proxy: proxy.map(Arc::new), proxy_tls })
    }

    /// Starts a POST request that is addressed for the connections of this dialer.
    pub(super) fn post(&self) -> Builder {
        self.request(Method::POST, self.path())
    }

    /// Returns the path and query of the URL.
    pub(super) fn path(&self) -> &str {
        &self.target.path
    }

    /// Like [`post`](Self::post), with any method and path.
    pub(super) fn request(&self, method: Method, path: &str) -> Builder {
        let Target { authority, is_secure, .. } = &*self.target;
        let request = Request::builder().method(method);
        let request = match self.proxy.as_deref().filter(|_| !is_secure) {
            Some(proxy) => authorized(request.uri(format!("http://{authority}{path}")), proxy),
            None => request.uri(path),
        };
        request.header(HOST, authority)
    }

    pub(super) async fn dial(&self) -> Result<Connection, SinkError> {
        self.connect().await.map_err(|error| {
            let cause = explain_failure(&error, "ca_file").unwrap_or_else(|| error.to_string());
            SinkError::new(SinkErrorKind::Destination, format!("{self} cannot be reached: {cause}; retrying"))
        })
    }

    async fn connect(&self) -> io::Result<Connection> {
        let Target { host, port, .. } = &*self.target;
        let first_hop = self.proxy.as_ref().map_or((host.as_str(), *port), |proxy| (&proxy.host, proxy.port));
        let tcp = TcpStream::connect(first_hop).await?;
        tcp.set_nodelay(true)?;
        let mut stream: Box<dyn Stream> = Box::new(tcp);
        if let Some(tls) = &self.proxy_tls {
            let secured = tls.connect(first_hop.0, stream).await.map_err(|error| {
                explain_failure(&error, "the CAs of the system").map_or(error, io::Error::other)
            });
            stream = Box::new(secured?);
        }
        if let Some(tls) = &self.tls {
            if let Some(proxy) = &self.proxy {
                stream = tunnel(stream, proxy, &self.target).await?;
            }
            stream = Box::new(tls.connect(host, stream).await?);
        }
        Connection::over(stream).await.map_err(io::Error::other)
    }
}

fn authorized(request: Builder, proxy: &Proxy) -> Builder {
    match &proxy.authorization {
        Some(credentials) => request.header(PROXY_AUTHORIZATION, credentials.as_slice()),
        None => request,
    }
}

/// Asks the proxy at the other end of `stream` to connect it to the target.
async fn tunnel(stream: Box<dyn Stream>, proxy: &Proxy, target: &Target) -> io::Result<Box<dyn Stream>> {
    let Target { host, port, .. } = target;
    let address = if host.contains(':') { format!("[{host}]:{port}") } else { format!("{host}:{port}") };
    let request = authorized(Request::connect(&address).header(HOST, &address), proxy);
    let request = request.body(Empty::<Bytes>::new()).map_err(io::Error::other)?;
    let handshake = http1::Builder::new().title_case_headers(true).handshake(TokioIo::new(stream));
    let (mut requests, connection) = handshake.await.map_err(io::Error::other)?;
    let upgrade = async {
        let response = requests.send_request(request).await.map_err(io::Error::other)?;
        if !response.status().is_success() {
            return Err(io::Error::other(format!("the proxy responded with status {}", response.status())));
        }
        hyper::upgrade::on(response).await.map_err(io::Error::other)
    };
    Ok(Box::new(TokioIo::new(drive(connection.with_upgrades().map(drop), upgrade).await?)))
}
