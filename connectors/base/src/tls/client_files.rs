//! [`ClientFiles`]: the certificate files with which a sink connects to its destination.

use std::path::PathBuf;

use tidewire_core::error::LinkError;

use super::authorities::Authorities;
use super::details::Purpose;
use super::inventory::Inventory;
use super::report::CertificateReport;
use super::{key_pair, pem};

/// The PEM files of a TLS client.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ClientFiles {
    /// The trusted authorities.
    pub ca: Option<PathBuf>,
    /// The client certificate and its private key.
    pub pair: Option<(PathBuf, PathBuf)>,
    /// Whether OpenSSL loads the files. It supports more key types and CA file formats, so those are not checked.
    pub uses_openssl: bool,
}

impl ClientFiles {
    /// Reads the files and reports on their certificates.
    ///
    /// # Errors
    /// Returns a `Config` error that names the unusable file and the reason.
    pub fn inspect(&self) -> Result<CertificateReport, LinkError> {
        let authorities = match &self.ca {
            Some(path) if self.uses_openssl => {
                pem::read(path).and_then(|text| pem::certificates(path, &text)).unwrap_or_default()
            }
            Some(path) => Authorities::parse(path, &pem::read(path)?)?.certificates,
            None => Vec::new(),
        };
        let mut chain = Vec::new();
        if let Some((certificate, key)) = &self.pair {
            chain = pem::certificates(certificate, &pem::read(certificate)?)?;
            key_pair::check_foreign((certificate, &chain), (key, &pem::read(key)?))?;
        }
        let chain = self.pair.as_ref().map(|(certificate, _)| (certificate.as_path(), chain.as_slice()));
        let authorities = self.ca.as_deref().map(|path| (path, authorities.as_slice()));
        Ok(Inventory::new(chain, authorities).report(&[Purpose::Client]))
    }
}
