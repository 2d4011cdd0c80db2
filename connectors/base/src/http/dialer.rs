//! [`Dialer`]: connects to the receiver, and addresses the requests for it.

use std::sync::Arc;
use std::{fmt, io};

use hyper::header::HOST;
use hyper::http::request::Builder;
use hyper::{Method, Request};
use tidewire_core::error::{SinkError, SinkErrorKind};

use super::config::{HttpConfig, Target};
use super::connection::Connection;
use crate::proxy::Proxy;
use crate::route::{Route, authorized};
use crate::tls::{TlsClient, explain_failure};

/// Makes connections to one receiver. It is displayed as the receiver's host and port, and the proxy if there is one.
#[derive(Clone)]
pub(super) struct Dialer {
    target: Arc<Target>,
    route: Route,
}

impl fmt::Display for Dialer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.target.authority)?;
        self.route.proxy().iter().try_for_each(|proxy| write!(f, " via {proxy}"))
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
        let route =
            Route::new(&target.host, target.port, tls, proxy).map_err(|error| unfit(error.to_string()))?;
        Ok(Self { target: Arc::new(target), route })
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
        let authority = &self.target.authority;
        let request = Request::builder().method(method);
        let request = match self.route.forwarding_proxy() {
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
        Connection::over(self.route.connect().await?).await.map_err(io::Error::other)
    }
}
