//! `[listen]`: the addresses of the server, and who may use its HTTP API.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use crate::config::declaration::settings;

settings! {
    /// `[listen]`: addresses. Port 0 picks a free one.
    #[derive(Clone, Debug, PartialEq, Eq)]
    #[serde(deny_unknown_fields)]
    pub struct Listen {
        /// The HTTP API.
        pub http: SocketAddr = (Ipv4Addr::LOCALHOST, 7401).into(),
        /// Links from other clusters.
        pub replication: SocketAddr = (Ipv4Addr::LOCALHOST, 7400).into(),
        /// true: the HTTP API takes https alone.
        pub http_tls: bool = false,
        /// What its clients are shown; default: that of [tls].
        ///
        /// A PEM file with the certificate of the HTTP API.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub certificate: Option<PathBuf> = None,
        /// The private key of that certificate.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub key: Option<PathBuf> = None,
        /// true allows addresses that other machines can reach, and peers to come, without TLS.
        pub insecure_plaintext: bool = false,
        /// File with the token that /v1 asks for (Authorization: Bearer); without it anybody may.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub token_file: Option<PathBuf> = None,
        /// true: /metrics asks for a token too.
        pub metrics_token: bool = false,
        /// Names beside localhost by which HTTP clients call this server, without a port.
        ///
        /// They apply to a server that listens on a loopback address and has no token.
        pub names: Vec<String> = Vec::new(),
        /// Web pages that may use the API; ["*"]: every page.
        pub cors_origins: Vec<String> = Vec::new(),
    }
}

impl Default for Listen {
    fn default() -> Self {
        Self::with_defaults()
    }
}
