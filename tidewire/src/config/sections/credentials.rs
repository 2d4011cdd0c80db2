//! `[tls]` and `[[tokens]]`: the certificates and tokens that authenticate peers and HTTP clients.

use std::path::PathBuf;

use serde::{Deserialize, Serialize};

use crate::config::bounds::{between, hours, seconds};
use crate::config::declaration::settings;
use crate::config::{HumanDuration, Listen};

settings! {
    /// `[tls]`: the certificate of this cluster, and who issues those of its peers; files in PEM. All three, or none: then links
    /// are not encrypted, and everybody who reaches the port is believed to be who it says.
    #[derive(Clone, Debug, PartialEq, Eq)]
    #[serde(deny_unknown_fields)]
    pub struct TlsSettings {
        /// Of this cluster, for server and client use.
        ///
        /// The file also holds any intermediate certificates.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub certificate: Option<PathBuf> = None,
        /// Its private key.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub key: Option<PathBuf> = None,
        /// The authorities that issue the certificates of peers.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub ca: Option<PathBuf> = None,
        /// How old a connection to a peer gets before a new one takes its place.
        ///
        /// Certificates are checked again on the new connection.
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
    /// Whether links can use it.
    pub fn is_set(&self) -> bool {
        self.certificate.is_some()
    }
}

impl Listen {
    /// What is wrong with the certificate for HTTP clients: key and problem.
    pub(in crate::config) fn certificate_problem(
        &self,
        tls: &TlsSettings,
    ) -> Option<(&'static str, &'static str)> {
        let message = match (self.http_tls, &self.certificate, &self.key) {
            (false, None, None) | (true, Some(_), Some(_)) => return None,
            (true, None, None) if tls.is_set() => return None,
            (true, None, None) => {
                "needs a certificate: set the files of [tls], or listen.certificate and listen.key"
            }
            (false, ..) => "is of no use without http_tls = true",
            (true, ..) => "belongs to a pair: set listen.certificate and listen.key",
        };
        let key = match (&self.certificate, &self.key) {
            (Some(_), _) => "listen.certificate",
            (None, Some(_)) => "listen.key",
            (None, None) => "listen.http_tls",
        };
        Some((key, message))
    }
}

/// What a token allows. Each includes those before it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
#[serde(rename_all = "lowercase")]
pub enum Role {
    /// Reading keys, changes and the status.
    #[default]
    Read,
    /// Writing as well.
    Write,
    /// Everything: orders of operators too.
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
    /// One of `[[tokens]]`: a token that allows a part of the HTTP API.
    #[derive(Clone, Debug, PartialEq, Eq)]
    #[serde(deny_unknown_fields)]
    pub struct TokenConfig {
        #[required]
        /// Required; for people.
        pub name: String,
        #[required]
        /// Required: the file that holds it; of several lines each is valid.
        pub file: PathBuf,
        /// "read"; "write": that and writing; "admin": everything.
        pub role: Role = Role::default(),
        /// The trees that it is good for; empty: all.
        pub trees: Vec<String> = Vec::new(),
    }
}
