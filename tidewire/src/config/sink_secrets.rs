//! [`SinkFiles`]: the certificate and secret files that the settings of a built-in sink name.

use std::path::PathBuf;

use tidewire_connectors::tls::ClientFiles;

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
        let (ca, pair) = (path("ca_file"), path("certificate_file").zip(path("key_file")));
        let secrets: Vec<PathBuf> = ["secret_file", "password_file"].into_iter().filter_map(path).collect();
        let has_files = ca.is_some() || pair.is_some() || !secrets.is_empty();
        has_files.then_some(SinkFiles { certificates: ClientFiles { ca, pair, uses_openssl }, secrets })
    }
}
