//! `[tls]` and `[[tokens]]`: the certificates and tokens that authenticate peers and HTTP clients.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::config::bounds::{between, hours, seconds};
use crate::config::declaration::settings;
use crate::config::{HumanDuration, Listen};

settings! {
    /// The `[tls]` section: the certificate of this site, and the authorities that issue those of its peers.
    ///
    /// Set all three PEM files or none. Without them, links are not encrypted, and anyone who can reach the port can
    /// claim to be any peer.
    ///
    /// Later versions may add fields, so create it with `..Default::default()`.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize)]
    #[serde(deny_unknown_fields)]
    pub struct TlsSettings {
        /// The certificate of this site. It must be valid for both server and client authentication.
        ///
        /// The file also holds any intermediate certificates.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub certificate: Option<PathBuf> = None,
        /// The private key of the certificate.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub key: Option<PathBuf> = None,
        /// The certificate authorities that issue the certificates of peers.
        ///
        /// The file may also hold their self-signed certificates.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub ca: Option<PathBuf> = None,
        /// The maximum age of a connection to a peer. It is then replaced, and the certificates are verified again.
        ///
        /// It is shortened at random by up to 10%, and extended while no new connection can be opened. Redis connections keep their links until a certificate expires.
        #[bounds(between(seconds(10), hours(24)))]
        pub max_connection_age: HumanDuration = hours(1),
    }
}

impl Default for TlsSettings {
    fn default() -> Self {
        Self::with_defaults()
    }
}

impl TlsSettings {
    /// Returns `true` if a certificate is configured, so that links can use TLS.
    pub fn is_set(&self) -> bool {
        self.certificate.is_some()
    }
}

impl Listen {
    /// Checks the certificate settings of the client ports, and returns the key and message of a problem.
    pub(in crate::config) fn certificate_problem(
        &self,
        tls: &TlsSettings,
    ) -> Option<(&'static str, &'static str)> {
        let message = match (self.http_tls || self.redis_tls, &self.certificate, &self.key) {
            (false, None, None) | (true, Some(_), Some(_)) => return None,
            (true, None, None) if tls.is_set() => return None,
            (true, None, None) => {
                "needs a certificate: set the files in [tls], or listen.certificate and listen.key"
            }
            (false, ..) => "has no effect without http_tls = true or redis_tls = true",
            (true, ..) => "cannot be set alone: set both listen.certificate and listen.key",
        };
        let key = match (&self.certificate, &self.key) {
            (Some(_), _) => "listen.certificate",
            (None, Some(_)) => "listen.key",
            (None, None) if self.http_tls => "listen.http_tls",
            (None, None) => "listen.redis_tls",
        };
        Some((key, message))
    }
}

/// The access that a token grants. Each role includes the roles before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Allows reading keys, changes and the status.
    #[default]
    Read,
    /// Allows reads and writes.
    Write,
    /// Allows every request, including admin commands.
    Admin,
}

impl std::fmt::Display for Role {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(match self {
            Self::Read => "read",
            Self::Write => "write",
            Self::Admin => "do everything",
        })
    }
}

settings! {
    /// A `[[tokens]]` section: a token with limited access to the HTTP API.
    #[derive(Clone, Debug, PartialEq, Eq, Serialize)]
    #[serde(deny_unknown_fields)]
    pub struct TokenConfig {
        #[required]
        /// A label that identifies the token in error messages.
        pub name: String,
        #[required]
        /// The file that contains the token. If it has several lines, each is a valid token.
        ///
        /// It has the same format as `listen.token_file`.
        pub file: PathBuf,
        /// "read" allows reads, "write" also allows writes, and "admin" allows every request.
        ///
        /// Reads include keys, changes and the status. An admin token applies to all trees.
        pub role: Role = Role::default(),
        /// The trees that the token is valid for. Default: all trees.
        ///
        /// They need not exist yet. The status omits other trees. An empty list is refused.
        #[setting(never_empty("name at least one tree, or remove the token"))]
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub trees: Vec<String> = Vec::new(),
    }
}
