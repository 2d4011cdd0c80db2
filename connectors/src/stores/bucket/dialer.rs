//! [`Dialer`]: opens the connections to a bucket and to the cloud's token services, directly or through a proxy.

use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;
use std::{fmt, io};

use futures::future::BoxFuture;
use hyper::Uri;
use hyper::rt::{Read, ReadBufCursor, Write};
use hyper_util::client::legacy::connect::{Connected, Connection};
use hyper_util::rt::TokioIo;
use tidewire_connectors_base::internal::{Route, RouteStream};
use tokio::time::timeout;

use super::machine::Variables;
use crate::proxy::Proxy;
use crate::stores::config::{CredentialSource, StoreConfig};
use crate::tls::TlsClient;

/// The scheme, host and port of a URL.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Origin {
    is_secure: bool,
    host: String,
    port: u16,
}

impl Origin {
    pub(super) fn of(uri: &Uri) -> Self {
        let is_secure = uri.scheme_str() == Some("https");
        let host = uri.host().unwrap_or_default().to_ascii_lowercase();
        Self { is_secure, host, port: uri.port_u16().unwrap_or(if is_secure { 443 } else { 80 }) }
    }

    fn bare_host(&self) -> &str {
        self.host.trim_matches(['[', ']'])
    }

    /// Returns the proxy that the setting `proxy` selects for this origin.
    fn proxy(&self, setting: Option<&str>, variables: &Variables) -> Result<Option<Proxy>, String> {
        Proxy::for_setting(setting, self.is_secure, self.bare_host(), self.port, variables.as_ref())
    }

    /// Like [`proxy`](Self::proxy), for a token service. One without TLS belongs to this machine, and through a proxy
    /// it would return the identity of the proxy's machine.
    fn token_proxy(&self, setting: Option<&str>, variables: &Variables) -> Result<Option<Proxy>, String> {
        self.proxy(setting.filter(|_| self.is_secure), variables)
    }
}

impl fmt::Display for Origin {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}:{}", self.host, self.port)
    }
}

/// Knows the route to each server that a store may contact. Cheap to clone.
#[derive(Clone)]
pub(super) struct Dialer {
    pub(super) endpoint: Arc<Origin>,
    to_endpoint: Route,
    /// For the cloud's token services, to which `ca_file` does not apply. `None` if the store must not contact them.
    token_tls: Option<TlsClient>,
    proxy: Option<Arc<str>>,
    variables: Variables,
    timeout: Duration,
}

impl fmt::Debug for Dialer {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Dialer").field("endpoint", &self.endpoint).finish_non_exhaustive()
    }
}

impl Dialer {
    pub(super) fn new(endpoint: Origin, config: &StoreConfig, variables: &Variables) -> Result<Self, String> {
        let trusting = |ca_file| TlsClient::trusting(ca_file).map_err(|error| format!("ca_file {error}"));
        let tls = endpoint.is_secure.then(|| trusting(config.ca_file.as_deref())).transpose()?;
        let proxy = endpoint.proxy(config.proxy.as_deref(), variables)?;
        let to_endpoint = Route::new(endpoint.bare_host(), endpoint.port, tls, proxy);
        let uses_identity = config.credentials == Some(CredentialSource::Machine);
        Ok(Self {
            endpoint: Arc::new(endpoint),
            to_endpoint: to_endpoint.map_err(|error| error.to_string())?,
            token_tls: uses_identity.then(|| trusting(None)).transpose()?,
            proxy: config.proxy.as_deref().map(Arc::from),
            variables: variables.clone(),
            timeout: config.timeout.get(),
        })
    }

    /// Returns the route to a server, or the reason why the store must not contact it.
    pub(super) fn route(&self, origin: &Origin) -> Result<Route, String> {
        if *origin == *self.endpoint {
            return Ok(self.to_endpoint.clone());
        }
        let Some(tls) = &self.token_tls else {
            return Err(format!("refusing to contact {origin}, because the store is at {}", self.endpoint));
        };
        let proxy = origin.token_proxy(self.proxy.as_deref(), &self.variables)?;
        Route::new(origin.bare_host(), origin.port, origin.is_secure.then(|| tls.clone()), proxy)
            .map_err(|error| error.to_string())
    }
}

impl tower_service::Service<Uri> for Dialer {
    type Response = PooledStream;
    type Error = io::Error;
    type Future = BoxFuture<'static, io::Result<PooledStream>>;

    fn poll_ready(&mut self, _context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, uri: Uri) -> Self::Future {
        let (route, limit) = (self.route(&Origin::of(&uri)), self.timeout);
        Box::pin(async move {
            let route = route.map_err(io::Error::other)?;
            // The pool may finish a connection in the background, so this needs a limit of its own.
            let stream = TokioIo::new(timeout(limit, route.connect()).await??);
            Ok(PooledStream { stream, is_forwarded: route.forwarding_proxy().is_some() })
        })
    }
}

/// A connection that tells the pool whether its requests need their whole URL.
pub(super) struct PooledStream {
    stream: TokioIo<Box<dyn RouteStream>>,
    is_forwarded: bool,
}

impl Connection for PooledStream {
    fn connected(&self) -> Connected {
        Connected::new().proxy(self.is_forwarded)
    }
}

impl Read for PooledStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: ReadBufCursor<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl Write for PooledStream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    // Without vectored writes, the HTTP library would copy each object into its buffer.
    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, slices)
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use super::super::machine::Machine;
    use super::*;

    #[test]
    fn a_proxy_is_used_only_on_request_and_never_for_a_token_service_without_tls() {
        let variables = Machine::with(&[("ALL_PROXY", "gate.test:1"), ("NO_PROXY", "direct.test")]).variables;
        let (from_environment, fixed) = (Some("environment"), Some("http://fixed.test:2"));
        for (url, setting, for_bucket, for_tokens) in [
            ("https://a.test", None, None, None),
            ("https://a.test", from_environment, Some(1), Some(1)),
            ("https://direct.test", from_environment, None, None),
            ("https://direct.test", fixed, Some(2), Some(2)),
            ("http://a.test", from_environment, Some(1), None),
            ("http://a.test", fixed, Some(2), None),
        ] {
            let origin = Origin::of(&url.parse().unwrap());
            let chosen = [origin.proxy(setting, &variables), origin.token_proxy(setting, &variables)];
            let ports = chosen.map(|proxy| proxy.unwrap().map(|proxy| proxy.port));
            assert_eq!(ports, [for_bucket, for_tokens], "{url} with {setting:?}");
        }
    }
}
