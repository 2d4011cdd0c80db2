//! [`SinkFiles`]: the certificate, secret and schema files that the settings of a built-in sink name.

use std::error::Error as _;
use std::path::{Path, PathBuf};

use tidewire_connectors::text_file;
use tidewire_connectors::tls::{CertificateReport, ClientFiles};
use tidewire_core::error::{LinkError, SinkError};
use toml::Table;

use super::sink_types::text_at;
use super::{SinkConfig, SinkType};

/// The files that a sink reads each time it starts.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SinkFiles {
    pub(crate) certificates: ClientFiles,
    /// The CA files for a schema registry and a token endpoint.
    pub(super) service_authorities: Vec<PathBuf>,
    pub(super) secrets: Vec<SecretFile>,
    pub schema: Option<PathBuf>,
}

/// A file with a secret.
#[derive(Clone, Debug, Eq)]
pub(super) struct SecretFile {
    /// The key of its setting.
    key: &'static str,
    pub(super) path: PathBuf,
    check: SecretCheck,
}

/// Reads a secret, and says what is wrong with it.
type SecretCheck = fn(&SecretFile) -> Result<(), SecretProblem>;

impl PartialEq for SecretFile {
    fn eq(&self, other: &Self) -> bool {
        (self.key, &self.path) == (other.key, &other.path)
    }
}

/// Why a secret file cannot be used. The message never quotes the file.
#[derive(Debug)]
pub struct SecretProblem {
    pub message: String,
    /// Whether the contents cannot work on any machine. A missing file may exist where the server runs.
    pub is_invalid: bool,
}

impl From<SinkError> for SecretProblem {
    fn from(error: SinkError) -> Self {
        Self { message: error.to_string(), is_invalid: error.source().is_none() }
    }
}

impl SinkFiles {
    /// Adds the secret file that the setting `key` names, if it is set.
    pub(super) fn add_secret(&mut self, settings: &Table, key: &'static str, check: SecretCheck) {
        self.secrets.extend(text_at(settings, key).map(|path| SecretFile { key, path: path.into(), check }));
    }

    /// Like [`add_secret`](Self::add_secret), for a file that may have any text.
    pub(super) fn add_password(&mut self, settings: &Table, key: &'static str) {
        self.add_secret(settings, key, |SecretFile { key, path, .. }| {
            let problem = match text_file::read(path) {
                Ok(password) if password.trim().is_empty() => "is empty; write the password to it".to_owned(),
                Ok(_) => return Ok(()),
                Err(error) => format!("cannot be read; check the path and the permissions: {error}"),
            };
            Err(SecretProblem { message: format!("{key} {}: {problem}", path.display()), is_invalid: false })
        });
    }

    /// Reads the secret files, and returns their problems.
    pub fn secret_problems(&self) -> impl Iterator<Item = SecretProblem> {
        self.secrets.iter().filter_map(|secret| (secret.check)(secret).err())
    }

    pub(crate) fn certificate_paths(&self) -> impl Iterator<Item = &PathBuf> {
        let ClientFiles { ca, pair, .. } = &self.certificates;
        let pair = pair.iter().flat_map(|(certificate, key)| [certificate, key]);
        ca.iter().chain(pair).chain(&self.service_authorities)
    }

    /// Returns the files whose changes take effect at a reload.
    pub(crate) fn reloaded_paths(&self) -> impl Iterator<Item = &PathBuf> {
        self.secrets.iter().map(|secret| &secret.path).chain(&self.schema)
    }

    /// Reads the certificate files and reports on them. Fails if one of them is unusable.
    pub fn inspect(&self) -> Result<CertificateReport, LinkError> {
        let mut files = self.certificates.clone();
        // A CA file that OpenSSL cannot use either gets the strict check, which names the cause.
        files.uses_openssl &= files.ca.as_deref().is_none_or(may_suit_openssl);
        let mut report = files.inspect()?;
        for ca in &self.service_authorities {
            let of_service = ClientFiles { ca: Some(ca.clone()), ..ClientFiles::default() }.inspect()?;
            report.expiries.extend(of_service.expiries);
            report.defects.extend(of_service.defects);
        }
        Ok(report)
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
    /// Returns the sink's certificate, secret and schema files, or `None` if it has none or is a plugin.
    #[doc(hidden)]
    pub fn files(&self) -> Option<SinkFiles> {
        let files = (SinkType::of(&self.kind)?.files)(&self.settings);
        let has_files = files.certificate_paths().chain(files.reloaded_paths()).next().is_some();
        has_files.then_some(files)
    }
}

#[cfg(feature = "server")]
impl super::SourceConfig {
    /// Returns a sink with the same type and settings. A built-in source names its files like the sink of its type.
    #[doc(hidden)]
    pub fn as_sink(&self) -> SinkConfig {
        SinkConfig { settings: self.settings.clone(), ..SinkConfig::new(&self.name, &self.tree, &self.kind) }
    }
}
