//! [`HttpConfig`]: the address of the API, its token and its limits.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tidewire_connectors::tls::ServerCertificate;
use tidewire_core::limits::Limits;

use crate::frontend::access::AccessToken;

/// The settings of the HTTP API.
#[derive(Clone)]
pub struct HttpConfig {
    /// Where it listens. Port 0 picks a free one.
    pub address: SocketAddr,
    /// The token that requests under `/v1` have to present as `Authorization: Bearer`; None: no token is needed.
    pub token: Option<String>,
    /// Further tokens, for a part of it.
    pub tokens: Vec<AccessToken>,
    /// Whether `/metrics` asks for a token too.
    pub metrics_token: bool,
    /// Names that `Host` may have beside those of the machine itself. Asked of requests to a loopback address without a
    /// token.
    pub names: Vec<String>,
    /// Origins whose pages may use this API from a browser, beside its own; `*`: every page.
    pub cors_origins: Vec<String>,
    /// What clients are shown under TLS; None: there is none.
    pub certificate: Option<Arc<ServerCertificate>>,
    /// The tree of the streams under `/v1/stream`; None: the only one.
    pub streams_tree: Option<String>,
    /// How long a reader of a stream waits for more before it is answered that there is nothing.
    pub long_poll: Duration,
    /// Largest value in bytes that is read at all; the tree then checks key and value together.
    pub max_record_bytes: usize,
    /// Largest batch in bytes of JSON that is read at all.
    pub max_batch_bytes: usize,
}

impl HttpConfig {
    /// Bounds that let in what a tree with these limits can take; no token.
    pub fn new(address: SocketAddr, limits: &Limits) -> Self {
        Self {
            address,
            token: None,
            tokens: Vec::new(),
            metrics_token: false,
            names: Vec::new(),
            cors_origins: Vec::new(),
            certificate: None,
            streams_tree: None,
            long_poll: Duration::from_secs(30),
            max_record_bytes: limits.max_record_bytes,
            // Base64 takes four bytes for three, and the names of the fields come on top.
            max_batch_bytes: limits.pending_bytes.max(limits.max_record_bytes).saturating_mul(2),
        }
    }
}

impl fmt::Debug for HttpConfig {
    /// Says whether there is a token, not which.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HttpConfig")
            .field("address", &self.address)
            .field("token", &self.token.as_ref().map(|_| "..."))
            .field("tokens", &self.tokens)
            .field("metrics_token", &self.metrics_token)
            .field("names", &self.names)
            .field("cors_origins", &self.cors_origins)
            .field("certificate", &self.certificate)
            .field("streams_tree", &self.streams_tree)
            .field("long_poll", &self.long_poll)
            .field("max_record_bytes", &self.max_record_bytes)
            .field("max_batch_bytes", &self.max_batch_bytes)
            .finish()
    }
}
