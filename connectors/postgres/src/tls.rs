//! [`TlsOptions`]: the parameters of a URL that decide whether a connection uses TLS, and what it verifies.

use std::path::{Path, PathBuf};

use percent_encoding::percent_decode_str;
use tidewire_connectors_base::tls::{ClientFiles, ServerCheck, TlsClient};
use tokio_postgres::Config;
use tokio_postgres::config::{SslMode, SslNegotiation};

/// The TLS parameters of libpq that the client library does not know.
#[derive(Debug, Default)]
pub(crate) struct TlsOptions {
    /// `None` if the URL has no `sslmode`.
    pub(crate) mode: Option<SslMode>,
    check: ServerCheck,
    files: ClientFiles,
    /// Whether the URL has `sslrootcert=system`.
    uses_system_roots: bool,
}

impl TlsOptions {
    /// Returns the options, and the URL without them. As in libpq, the last of several values applies.
    pub(crate) fn extract(url: &str, ca_file: Option<&Path>) -> Result<(Self, String), &'static str> {
        let (parameters, rest) = TlsParameters::extract(url);
        let mut files = parameters.files();
        if parameters.certificate.is_some() != parameters.key.is_some() {
            return Err("must have both sslcert and sslkey, or neither");
        }
        if let Some(ca_file) = ca_file {
            if parameters.root.as_ref().is_some_and(|root| Path::new(root) != ca_file) {
                return Err("has an sslrootcert that differs from ca_file; remove one of them");
            }
            files.ca = Some(ca_file.to_owned());
        }
        let uses_system_roots = parameters.root.is_some() && files.ca.is_none();
        let (mode, check) = match parameters.mode.as_deref() {
            None => (None, ServerCheck::Full),
            Some("disable") => (Some(SslMode::Disable), ServerCheck::Full),
            Some("require" | "verify-full") => (Some(SslMode::Require), ServerCheck::Full),
            Some("verify-ca") if files.ca.is_some() => (Some(SslMode::Require), ServerCheck::Issuer),
            Some("verify-ca") => {
                return Err(
                    "has sslmode=verify-ca, which would accept any certificate of a public CA; name the \
                            server's CA with ca_file or sslrootcert, or use sslmode=verify-full",
                );
            }
            Some("prefer") if uses_system_roots => {
                return Err("has sslrootcert=system, which requires sslmode=verify-full");
            }
            Some("prefer") if files.ca.is_some() => (Some(SslMode::Prefer), ServerCheck::Issuer),
            // Verifying would protect nothing, because an impostor could simply decline TLS.
            Some("prefer") => (Some(SslMode::Prefer), ServerCheck::Nothing),
            Some(_) => {
                return Err("has an unsupported sslmode; use verify-full, require (which also verifies), \
                            verify-ca, prefer or disable");
            }
        };
        Ok((Self { mode, check, files, uses_system_roots }, rest))
    }

    /// Returns whether any certificate is named, which asks for TLS even on this machine.
    pub(crate) fn names_certificates(&self) -> bool {
        self.uses_system_roots || self.files.ca.is_some() || self.has_client_certificate()
    }

    pub(crate) fn has_client_certificate(&self) -> bool {
        self.files.pair.is_some()
    }

    /// Reads the certificates. Returns `None` if connections to `url` are not encrypted.
    pub(crate) fn client(&self, url: &Config) -> Result<Option<TlsClient>, String> {
        if url.get_ssl_mode() == SslMode::Disable {
            return Ok(None);
        }
        let pair = self.files.pair.as_ref().map(|(certificate, key)| (certificate.as_path(), key.as_path()));
        let setting = if pair.is_some() { "certificate file" } else { "ca_file" };
        let client = TlsClient::checking(self.check, self.files.ca.as_deref(), pair)
            .map_err(|error| format!("{setting} {error}"))?;
        let is_direct = url.get_ssl_negotiation() == SslNegotiation::Direct;
        Ok(Some(if is_direct { client.with_protocol(b"postgresql") } else { client }))
    }
}

/// Returns the certificate files that a URL names with `sslrootcert`, `sslcert` and `sslkey`.
pub fn files_in_url(url: &str) -> ClientFiles {
    TlsParameters::extract(url).0.files()
}

/// The decoded values, before they are validated.
#[derive(Default)]
struct TlsParameters {
    mode: Option<String>,
    root: Option<String>,
    certificate: Option<String>,
    key: Option<String>,
}

impl TlsParameters {
    fn extract(url: &str) -> (Self, String) {
        let mut found = Self::default();
        // The client library allows a question mark in the user's name.
        let (user, address) = url.split_at(url.find('@').unwrap_or(0));
        let (address, query) = address.split_once('?').unwrap_or((address, ""));
        let mut others = Vec::new();
        for parameter in query.split('&').filter(|parameter| !parameter.is_empty()) {
            let (name, value) = parameter.split_once('=').unwrap_or((parameter, ""));
            let [name, value] = [name, value].map(|text| percent_decode_str(text).decode_utf8_lossy());
            let file = Some(value.to_string()).filter(|path| !path.is_empty());
            match (&*name, &*value) {
                ("sslmode", mode) => found.mode = Some(mode.to_owned()),
                ("sslrootcert", _) => found.root = file,
                ("sslcert", _) => found.certificate = file,
                ("sslkey", _) => found.key = file,
                // These ask for what happens anyway.
                ("gssencmode", "disable" | "prefer") | ("sslsni", "1") | ("pgbouncer", "true") => {}
                _ => others.push(parameter),
            }
        }
        (found, format!("{user}{address}?{}", others.join("&")))
    }

    fn files(&self) -> ClientFiles {
        let pair = self.certificate.as_ref().zip(self.key.as_ref());
        ClientFiles {
            ca: self.root.as_ref().filter(|root| *root != "system").map(PathBuf::from),
            pair: pair.map(|(certificate, key)| (certificate.into(), key.into())),
            uses_openssl: false,
        }
    }
}
