//! Reads certificates and keys from PEM files.

use std::path::Path;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use tidewire_core::error::{LinkError, LinkErrorKind};

/// The contents of a file.
#[expect(clippy::disallowed_methods, reason = "certificates are no data of the cluster")]
pub(super) fn read(path: &Path) -> Result<Vec<u8>, LinkError> {
    std::fs::read(path).map_err(|error| unfit(path, &error).with_source(error))
}

/// Returns the error for an unusable file.
pub(super) fn unfit(path: &Path, why: &dyn std::fmt::Display) -> LinkError {
    LinkError::new(LinkErrorKind::Config, format!("{}: {why}", path.display()))
}

/// Returns the error for a certificate that does not match the key.
pub(super) fn no_pair(certificate: &Path, key: &Path, error: &rustls::Error) -> LinkError {
    unfit(certificate, &format!("does not match the key in {}: {error}", key.display()))
}

/// Parses the certificates in a file. There must be at least one.
pub(super) fn certificates(path: &Path, text: &[u8]) -> Result<Vec<CertificateDer<'static>>, LinkError> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(text).collect();
    match all {
        Ok(all) if all.is_empty() => {
            Err(unfit(path, &"contains no PEM certificate (-----BEGIN CERTIFICATE-----)"))
        }
        all => all.map_err(|error| unfit(path, &error)),
    }
}

/// The private key of a file.
pub(super) fn key(path: &Path, text: &[u8]) -> Result<PrivateKeyDer<'static>, LinkError> {
    PrivateKeyDer::from_pem_slice(text)
        .map_err(|error| unfit(path, &format!("contains no PEM private key: {error}")))
}
