//! Combines a certificate chain with its private key, and explains why they do not form a pair.

use std::path::Path;
use std::sync::Arc;

use rustls::pki_types::CertificateDer;
use rustls::sign::{CertifiedKey, SigningKey};
use rustls::{Error, InconsistentKeys};
use tidewire_core::error::LinkError;

use super::details::{CertificateDetails, SUPPORTED_KEYS};
use super::{cryptography, pem};

/// Loads a pair from the path and the contents of each file.
pub(super) fn load(
    (certificate_file, certificate_text): (&Path, &[u8]),
    (key_file, key_text): (&Path, &[u8]),
) -> Result<Arc<CertifiedKey>, LinkError> {
    let chain = pem::certificates(certificate_file, certificate_text)?;
    let own = CertificateDetails::parse(&chain[0]);
    if let Some(kind) = own.as_ref().and_then(CertificateDetails::unsupported_key) {
        let why = format!("its key type, {kind}, is not supported; {SUPPORTED_KEYS}");
        return Err(pem::unfit(certificate_file, &why));
    }
    if own.is_some_and(|own| !own.is_version_3()) {
        let why = "is an X.509 version 1 certificate, which cannot contain names; issue it again with a \
            subjectAltName extension";
        return Err(pem::unfit(certificate_file, &why));
    }
    let key = cryptography().key_provider.load_private_key(pem::key(key_file, key_text)?).map_err(|_| {
        pem::unfit(key_file, &format!("the type or size of this key is not supported; {SUPPORTED_KEYS}"))
    })?;
    match compare(&chain[0], &key) {
        Ok(()) => Ok(Arc::new(CertifiedKey::new(chain, key))),
        Err(Error::InconsistentKeys(_)) => Err(mismatch(certificate_file, &chain, key_file, &key)),
        Err(error) => Err(pem::unfit(certificate_file, &format!("cannot be used: {error}"))),
    }
}

/// Checks a pair that another TLS library will load. Key types that only that library knows pass unchecked.
pub(super) fn check_foreign(
    (certificate_file, chain): (&Path, &[CertificateDer<'static>]),
    (key_file, key_text): (&Path, &[u8]),
) -> Result<(), LinkError> {
    let key = cryptography().key_provider.load_private_key(pem::key(key_file, key_text)?);
    match key {
        Ok(key) if matches!(compare(&chain[0], &key), Err(Error::InconsistentKeys(_))) => {
            Err(mismatch(certificate_file, chain, key_file, &key))
        }
        _ => Ok(()),
    }
}

fn compare(certificate: &CertificateDer<'static>, key: &Arc<dyn SigningKey>) -> Result<(), Error> {
    match CertifiedKey::new(vec![certificate.clone()], key.clone()).keys_match() {
        Err(Error::InconsistentKeys(InconsistentKeys::Unknown)) => Ok(()),
        compared => compared,
    }
}

fn mismatch(
    certificate_file: &Path,
    chain: &[CertificateDer<'static>],
    key_file: &Path,
    key: &Arc<dyn SigningKey>,
) -> LinkError {
    let key_file = key_file.display();
    let why = if chain.iter().any(|certificate| compare(certificate, key).is_ok()) {
        format!(
            "the certificates are in the wrong order; put the one for the key in {key_file} first, followed \
             by the intermediate certificates"
        )
    } else {
        format!("does not match the key in {key_file}; replace both files together")
    };
    pem::unfit(certificate_file, &why)
}
