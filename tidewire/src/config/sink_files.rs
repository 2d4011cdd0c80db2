//! [`SinkFiles`]: the certificate and secret files that the settings of a built-in sink name.

use std::path::{Path, PathBuf};

use tidewire_connectors::text_file;
use tidewire_connectors::tls::{CertificateReport, ClientFiles};
use tidewire_core::error::LinkError;

use super::SinkConfig;

/// The files that a sink reads each time it starts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct SinkFiles {
    pub(crate) certificates: ClientFiles,
    pub(crate) secrets: Vec<PathBuf>,
}

impl SinkFiles {
    pub(crate) fn certificate_paths(&self) -> impl Iterator<Item = &PathBuf> {
        let ClientFiles { ca, pair, .. } = &self.certificates;
        ca.iter().chain(pair.iter().flat_map(|(certificate, key)| [certificate, key]))
    }

    /// Reads the certificate files and reports on them. Fails if one of them is unusable.
    pub(crate) fn inspect(&self) -> Result<CertificateReport, LinkError> {
        let mut files = self.certificates.clone();
        // A CA file that OpenSSL cannot use either gets the strict check, which names the cause.
        files.uses_openssl &= files.ca.as_deref().is_none_or(may_suit_openssl);
        files.inspect()
    }
}

/// Whether Kafka's client may find authorities at `ca`. Besides a PEM file, which may contain `TRUSTED CERTIFICATE`
/// sections, it accepts a directory, or the word `probe` to search the usual places.
fn may_suit_openssl(ca: &Path) -> bool {
    const MARKER: &[u8] = b"CERTIFICATE-----";
    let has_marker = |text: Vec<u8>| text.windows(MARKER.len()).any(|window| window == MARKER);
    ca == Path::new("probe") || ca.is_dir() || text_file::read_bytes(ca).is_ok_and(has_marker)
}

impl SinkConfig {
    /// Returns the sink's certificate and secret files, or `None` if it has none or is a plugin.
    pub(crate) fn files(&self) -> Option<SinkFiles> {
        let (settings, uses_openssl) = match self.kind.as_str() {
            "http" => (&self.settings, false),
            "kafka" => (self.settings.get("security")?.as_table()?, true),
            _ => return None,
        };
        let path = |key: &str| settings.get(key)?.as_str().map(PathBuf::from);
        let (ca, pair) = match settings.get("protocol").and_then(toml::Value::as_str) {
            // Without TLS, the sink ignores its certificates.
            Some("sasl_plaintext") => (None, None),
            _ => (path("ca_file"), path("certificate_file").zip(path("key_file"))),
        };
        let secrets: Vec<PathBuf> = ["secret_file", "password_file"].into_iter().filter_map(path).collect();
        let has_files = ca.is_some() || pair.is_some() || !secrets.is_empty();
        has_files.then_some(SinkFiles { certificates: ClientFiles { ca, pair, uses_openssl }, secrets })
    }
}

#[cfg(feature = "server")]
impl super::SourceConfig {
    /// Returns a sink with the same type and settings. A built-in source names its files like the sink of its type.
    pub(crate) fn as_sink(&self) -> SinkConfig {
        SinkConfig { settings: self.settings.clone(), ..SinkConfig::new(&self.name, &self.tree, &self.kind) }
    }
}
