//! `[listen]`: the addresses of the server, and who may use its HTTP API.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::PathBuf;

use crate::config::declaration::settings;

settings! {
    /// The `[listen]` section: the addresses to listen on, and access to the HTTP API. Port 0 picks a free port.
    ///
    /// Later versions may add fields, so create it with `..Default::default()`.
    #[derive(Clone, Debug, PartialEq, Eq, serde::Serialize)]
    #[serde(deny_unknown_fields)]
    pub struct Listen {
        /// The address of the HTTP API, including health checks and metrics.
        ///
        /// See docs/reference/http.md.
        pub http: SocketAddr = (Ipv4Addr::LOCALHOST, 7401).into(),
        /// The address that peers connect to.
        ///
        /// It stays closed while the site has peers and none of them uses gRPC. See docs/operate/peers.md.
        pub replication: SocketAddr = (Ipv4Addr::LOCALHOST, 7400).into(),
        /// If true, the HTTP API accepts only HTTPS.
        ///
        /// See docs/reference/http.md#https.
        pub http_tls: bool = false,
        /// The address of the Redis port, such as "127.0.0.1:6379". Default: no Redis port.
        ///
        /// See docs/data/redis.md.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub redis: Option<SocketAddr> = None,
        /// If true, the Redis port accepts only TLS.
        pub redis_tls: bool = false,
        /// A PEM file with the certificate for HTTPS and the Redis port. Default: the certificate in [tls].
        ///
        /// It is reloaded when it changes.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub certificate: Option<PathBuf> = None,
        /// The private key of that certificate.
        ///
        /// It is a PEM file, and is reloaded when it changes. Default: the key in [tls].
        #[serde(skip_serializing_if = "Option::is_none")]
        pub key: Option<PathBuf> = None,
        /// If true, non-loopback addresses may be used without TLS or a token, peers may connect without TLS, and
        /// connectors may send secrets over plain HTTP. For trusted networks only.
        ///
        /// Every host on the network can then read and write the data. Peers with an `https` URL or a `certificate` setting
        /// still need a certificate.
        pub insecure_plaintext: bool = false,
        /// A file with the bearer token that requests under /v1 must present. A client port beyond loopback needs
        /// this or [[tokens]].
        ///
        /// A token is one line of 16 to 4,096 visible ASCII characters, such as the output of `openssl rand -hex 32`. To
        /// rotate tokens, put one on each line. Replication links use none.
        #[setting(reloadable)]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub token_file: Option<PathBuf> = None,
        /// If true, /metrics also requires a token.
        pub metrics_token: bool = false,
        /// Host names, without a port, that HTTP clients may use in addition to localhost.
        ///
        /// They apply to a server without a token. On a non-loopback address, an empty list allows every name. See
        /// docs/reference/http.md#browsers.
        pub names: Vec<String> = Vec::new(),
        /// The origins of web pages that may use the API (CORS). ["*"] allows every page.
        ///
        /// See docs/reference/http.md#pages-of-other-origins.
        pub cors_origins: Vec<String> = Vec::new(),
    }
}

impl Default for Listen {
    fn default() -> Self {
        Self::with_defaults()
    }
}
