//! [`NodeDialer`]: opens TCP and TLS connections to other nodes.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use axum::http::Uri;
use socket2::{SockRef, TcpKeepalive};
use tidewire_connectors::dial;
use tidewire_connectors::tls::{NodeTlsClient, explain_failure};
use tidewire_core::id::ClusterId;
use tidewire_core::tasks::Tasks;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;

use crate::config::hosts::is_loopback;

/// The time limit for the connection and the handshake together. The lookup of the name has its own.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(3);
/// Keeps firewalls between the nodes from forgetting idle connections.
const KEEPALIVE: TcpKeepalive =
    TcpKeepalive::new().with_time(Duration::from_secs(60)).with_interval(Duration::from_secs(10));

/// A connection to another node, with or without TLS.
pub trait NodeStream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> NodeStream for S {}

/// A port of another node.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct NodeAddress {
    /// A name, or an IP address without brackets.
    pub(super) host: String,
    pub(super) port: u16,
    pub(super) uses_tls: bool,
}

impl NodeAddress {
    /// Parses a `site.url`.
    pub(super) fn parse(url: &str) -> Option<Self> {
        let uri: Uri = url.parse().ok()?;
        let (uses_tls, default_port) = match uri.scheme_str()? {
            "http" => (false, 80),
            "https" => (true, 443),
            _ => return None,
        };
        let host = uri.host()?.trim_matches(['[', ']']).to_owned();
        Some(Self { host, port: uri.port_u16().unwrap_or(default_port), uses_tls })
    }
}

/// Connects to other nodes directly. Proxy variables are ignored.
pub struct NodeDialer {
    tls: Arc<NodeTlsClient>,
    /// This node's `listen.insecure_plaintext`. The other node's settings must not decide whether the tokens and data of
    /// this node's clients are encrypted.
    allows_plaintext: bool,
    /// Runs the connections, and must outlive the requests that use them.
    pub(super) tasks: Tasks,
}

impl NodeDialer {
    pub fn new(tls: Arc<NodeTlsClient>, allows_plaintext: bool, tasks: Tasks) -> Self {
        Self { tls, allows_plaintext, tasks }
    }

    /// Connects to a node of `cluster`, or returns the reason why that failed.
    pub(super) async fn connect(
        &self,
        cluster: &ClusterId,
        address: &NodeAddress,
    ) -> Result<Box<dyn NodeStream>, String> {
        self.check_encryption(address)?;
        let found = dial::look_up(&address.host, address.port).await.map_err(|error| error.to_string())?;
        match timeout(CONNECT_TIMEOUT, self.open(cluster, address, found)).await {
            Ok(opened) => {
                opened.map_err(|error| explain_failure(&error, "tls.ca").unwrap_or_else(|| error.to_string()))
            }
            Err(_) => Err(format!("no connection within {} s", CONNECT_TIMEOUT.as_secs())),
        }
    }

    fn check_encryption(&self, address: &NodeAddress) -> Result<(), String> {
        if address.uses_tls || self.allows_plaintext || is_loopback(&address.host) {
            return Ok(());
        }
        Err("that port has no TLS; enable it there, or set listen.insecure_plaintext on this node".to_owned())
    }

    async fn open(
        &self,
        cluster: &ClusterId,
        address: &NodeAddress,
        found: Vec<SocketAddr>,
    ) -> io::Result<Box<dyn NodeStream>> {
        let host = address.host.as_str();
        let stream = dial::connect(found).await?;
        SockRef::from(&stream).set_tcp_keepalive(&KEEPALIVE)?;
        if !address.uses_tls {
            return Ok(Box::new(stream));
        }
        Ok(Box::new(self.tls.connect((cluster, host), stream, &self.tasks).await?))
    }
}

#[cfg(test)]
mod tests {
    use tidewire_core::tasks::Threads;

    use super::*;

    #[test]
    fn plaintext_leaves_the_machine_only_if_this_node_allows_it() {
        for (url, allows_plaintext, is_allowed) in [
            ("http://a.example:1", false, false),
            ("http://a.example:1", true, true),
            ("https://a.example:1", false, true),
            ("http://127.0.0.1:1", false, true),
            ("http://[::1]:1", false, true),
        ] {
            let tls = Arc::new(NodeTlsClient::new(None, None, false));
            let dialer = NodeDialer::new(tls, allows_plaintext, Tasks::new(Threads::Inline));
            assert_eq!(
                dialer.check_encryption(&NodeAddress::parse(url).unwrap()).is_ok(),
                is_allowed,
                "{url}"
            );
        }
    }

    #[test]
    fn a_url_gives_the_host_the_port_and_the_use_of_tls() {
        for (url, host, port, uses_tls) in [
            ("http://10.7.0.11:7401", "10.7.0.11", 7401, false),
            ("https://[fd00::2]:7401/", "fd00::2", 7401, true),
            ("https://a.example", "a.example", 443, true),
        ] {
            assert_eq!(NodeAddress::parse(url), Some(NodeAddress { host: host.to_owned(), port, uses_tls }));
        }
        for url in ["", "a.example:7401", "ftp://a.example"] {
            assert_eq!(NodeAddress::parse(url), None, "{url}");
        }
    }
}
