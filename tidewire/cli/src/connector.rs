//! Builds the HTTP agent of the command line, with the same certificate checks and choice of proxy as the webhook sink.

use std::io::{Read, Write};
use std::path::Path;

use tidewire_cluster::terminal::CommandFailure;
use tidewire_connectors::proxy::Proxy;
use tidewire_connectors::tls::{BlockingTlsStream, TlsClient};
use ureq::config::ConfigBuilder;
use ureq::http::Uri;
use ureq::typestate::AgentScope;
use ureq::unversioned::resolver::DefaultResolver;
use ureq::unversioned::transport::{
    Buffers, ConnectProxyConnector, ConnectionDetails, Connector, LazyBuffers, NextTimeout, TcpConnector,
    Transport, TransportAdapter,
};
use ureq::{Agent, Error};

/// Returns an agent for the server at `url`, and a description of the proxy that it uses, if any.
pub(super) fn agent(
    config: ConfigBuilder<AgentScope>,
    url: &Uri,
    ca_file: Option<&Path>,
) -> Result<(Agent, Option<String>), CommandFailure> {
    let is_secure = url.scheme_str() == Some("https");
    let host = url.host().unwrap_or_default().trim_matches(['[', ']']);
    let port = url.port_u16().unwrap_or(if is_secure { 443 } else { 80 });
    let proxy = Proxy::from_environment(is_secure, host, port).map_err(CommandFailure::usage)?;
    let trusting =
        |file| TlsClient::trusting(file).map_err(|error| CommandFailure::usage(format!("--ca {error}")));
    let tls = TlsConnector {
        // The system's authorities take a while to load, so plain HTTP does without them.
        server: (is_secure || ca_file.is_some()).then(|| trusting(ca_file)).transpose()?,
        proxy: proxy.as_ref().filter(|proxy| proxy.is_secure).map(|_| trusting(None)).transpose()?,
    };
    let tunnel = proxy.as_ref().map(|proxy| {
        tunnel_through(&proxy.url).map_err(|error| CommandFailure::usage(format!("{proxy}: {error}")))
    });
    let connector = ConnectProxyConnector::default();
    let connector = Connector::<()>::chain(connector, TcpConnector::default()).chain(tls);
    let config = config.proxy(tunnel.transpose()?).build();
    Ok((
        Agent::with_parts(config, connector, DefaultResolver::default()),
        proxy.map(|proxy| proxy.to_string()),
    ))
}

/// Returns a proxy that is always asked for a tunnel, so that its own error pages never pass for responses of a site.
fn tunnel_through(url: &str) -> Result<ureq::Proxy, ureq::Error> {
    let parsed = ureq::Proxy::new(url)?;
    let mut proxy = ureq::Proxy::builder(parsed.protocol()).host(parsed.host()).port(parsed.port());
    if let Some(user) = parsed.username() {
        proxy = proxy.username(user).password(parsed.password().unwrap_or_default());
    }
    proxy.force_tunnel(true).build()
}

/// Adds TLS to connections. It replaces ureq's own connector, which cannot accept a self-signed certificate.
#[derive(Debug)]
struct TlsConnector {
    server: Option<TlsClient>,
    /// Set if the proxy's own URL begins with `https`.
    proxy: Option<TlsClient>,
}

impl<Plain: Transport> Connector<Plain> for TlsConnector {
    type Out = Box<dyn Transport>;

    fn connect(&self, details: &ConnectionDetails, plain: Option<Plain>) -> Result<Option<Self::Out>, Error> {
        let Some(plain) = plain.map(Transport::boxed) else { return Ok(None) };
        if !details.needs_tls() {
            return Ok(Some(plain));
        }
        // ureq connects to the proxy itself with a configuration that has no proxy.
        let to_proxy = self.proxy.as_ref().filter(|_| details.config.proxy().is_none());
        let client = to_proxy.or(self.server.as_ref()).ok_or(Error::TlsRequired)?;
        let mut socket = TransportAdapter::new(plain, details.current_time.clone());
        socket.set_timeout(details.timeout);
        let stream = client.connect_blocking(details.uri.host().unwrap_or_default(), socket)?;
        let buffers =
            LazyBuffers::new(details.config.input_buffer_size(), details.config.output_buffer_size());
        Ok(Some(Box::new(TlsTransport { stream, buffers })))
    }
}

struct TlsTransport {
    stream: BlockingTlsStream<TransportAdapter>,
    buffers: LazyBuffers,
}

impl std::fmt::Debug for TlsTransport {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("TlsTransport").finish_non_exhaustive()
    }
}

impl Transport for TlsTransport {
    fn buffers(&mut self) -> &mut dyn Buffers {
        &mut self.buffers
    }

    fn transmit_output(&mut self, bytes: usize, timeout: NextTimeout) -> Result<(), Error> {
        self.stream.sock.set_timeout(timeout);
        self.stream.write_all(&self.buffers.output()[..bytes])?;
        Ok(self.stream.flush()?)
    }

    fn await_input(&mut self, timeout: NextTimeout) -> Result<bool, Error> {
        self.stream.sock.set_timeout(timeout);
        let bytes = self.stream.read(self.buffers.input_append_buf())?;
        self.buffers.input_appended(bytes);
        Ok(bytes != 0)
    }

    fn is_open(&mut self) -> bool {
        self.stream.sock.get_mut().is_open()
    }

    fn is_tls(&self) -> bool {
        true
    }
}
