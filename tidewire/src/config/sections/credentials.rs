//! `[tls]` and `[[tokens]]`: the certificates and tokens that authenticate peers and HTTP clients.

use std::path::PathBuf;
use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::config::{HumanDuration, Listen};

/// `[tls]`: the certificate of this cluster, and who issues those of its peers; files in PEM. All three, or none: then links
/// are not encrypted, and everybody who reaches the port is believed to be who it says.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields, default)]
pub struct TlsSettings {
    /// The certificate, for server and client use, and those between it and its authority.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub certificate: Option<PathBuf>,
    /// Its private key.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub key: Option<PathBuf>,
    /// The authorities that issue the certificates of peers.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ca: Option<PathBuf>,
    /// How old a connection to a peer may get before links leave it for a new one, on which certificates are looked at.
    pub max_connection_age: HumanDuration,
}

impl Default for TlsSettings {
    fn default() -> Self {
        let max_connection_age = Duration::from_hours(1).into();
        Self { certificate: None, key: None, ca: None, max_connection_age }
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

/// One of `[[tokens]]`: a token that allows a part of the HTTP API.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(deny_unknown_fields)]
pub struct TokenConfig {
    /// Its name, for people.
    pub name: String,
    /// The file that holds it. With several lines each of them is valid, for the time of a change.
    pub file: PathBuf,
    /// What it allows.
    #[serde(default)]
    pub role: Role,
    /// The trees that it is good for; empty: all.
    #[serde(default)]
    pub trees: Vec<String>,
}
