//! [`HttpConfig`]: the address, access tokens and limits of the HTTP API.

use std::fmt;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use tidewire_cluster::frontend::access::AccessToken;
use tidewire_connectors::tls::ServerCertificate;
use tidewire_core::limits::Limits;

use crate::streams::WebhookConfig;

/// The configuration of an [`HttpServer`](super::HttpServer).
///
/// Later versions may add fields, so create it with [`new`](Self::new).
#[derive(Clone)]
pub struct HttpConfig {
    /// The address to listen on. Port 0 picks a free port.
    pub address: SocketAddr,
    /// The token that grants full access. Requests under `/v1` send it in an `Authorization: Bearer` header.
    ///
    /// If this is `None` and `tokens` is empty, no token is required, and the address must be a loopback address.
    pub token: Option<String>,
    /// Additional tokens, each limited to a role and optionally to some trees.
    pub tokens: Vec<AccessToken>,
    /// Whether the server may listen beyond loopback without a token. For trusted networks only.
    pub insecure_plaintext: bool,
    /// Whether `/metrics` also requires a token.
    pub metrics_token: bool,
    /// The host names accepted in the `Host` header, in addition to `localhost` and loopback addresses. The header is
    /// checked only if the server requires no token, and either listens on a loopback address or has names.
    pub names: Vec<String>,
    /// The origins whose web pages may use the API from a browser, in addition to the server's own. `*` allows all
    /// origins.
    pub cors_origins: Vec<String>,
    /// The TLS certificate that the server presents, or `None` to serve plain HTTP.
    pub certificate: Option<Arc<ServerCertificate>>,
    /// The tree that holds the streams under `/v1/stream`. If `None`, the site must have exactly one tree.
    pub streams_tree: Option<String>,
    /// How long a long-poll read of a stream waits for new items before it returns an empty response.
    pub long_poll: Duration,
    /// The addresses that webhook subscriptions may call, and the keys that sign their requests.
    pub webhooks: WebhookConfig,
    /// The maximum size in bytes of a value that the server reads. The tree then checks the key and value together.
    pub max_record_bytes: usize,
    /// The maximum size in bytes of a batch's JSON body.
    pub max_batch_bytes: usize,
}

impl HttpConfig {
    /// Creates a configuration without tokens or TLS, whose size limits admit everything that a tree with `limits`
    /// accepts.
    pub fn new(address: SocketAddr, limits: &Limits) -> Self {
        Self {
            address,
            token: None,
            tokens: Vec::new(),
            insecure_plaintext: false,
            metrics_token: false,
            names: Vec::new(),
            cors_origins: Vec::new(),
            certificate: None,
            streams_tree: None,
            long_poll: Duration::from_secs(30),
            webhooks: WebhookConfig::default(),
            max_record_bytes: limits.max_record_bytes,
            // Base64 takes four bytes for three, and the names of the fields come on top.
            max_batch_bytes: limits.pending_bytes.max(limits.max_record_bytes).saturating_mul(2),
        }
    }
}

impl fmt::Debug for HttpConfig {
    /// Shows whether a token is set, but not its value.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("HttpConfig")
            .field("address", &self.address)
            .field("token", &self.token.as_ref().map(|_| "..."))
            .field("tokens", &self.tokens)
            .field("insecure_plaintext", &self.insecure_plaintext)
            .field("metrics_token", &self.metrics_token)
            .field("names", &self.names)
            .field("cors_origins", &self.cors_origins)
            .field("certificate", &self.certificate)
            .field("streams_tree", &self.streams_tree)
            .field("long_poll", &self.long_poll)
            .field("webhooks", &self.webhooks)
            .field("max_record_bytes", &self.max_record_bytes)
            .field("max_batch_bytes", &self.max_batch_bytes)
            .finish()
    }
}
