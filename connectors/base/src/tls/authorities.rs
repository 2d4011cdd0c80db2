//! [`Authorities`]: the certificates that one end of a connection trusts.

use std::path::Path;
use std::sync::Arc;

use rustls::client::verify_server_cert_signed_by_trust_anchor;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::ParsedCertificate;
use rustls::{CertificateError, Error, RootCertStore};
use tidewire_core::error::LinkError;

use super::details::{CertificateDetails, Purpose, SUPPORTED_KEYS};
use super::explanation::AuthorityAsEndpoint;
use super::{cryptography, pem};

/// Trusted certificate authorities, and self-signed certificates that are trusted directly.
#[derive(Debug)]
pub(super) struct Authorities {
    pub(super) roots: Arc<RootCertStore>,
    pub(super) certificates: Vec<CertificateDer<'static>>,
}

impl Authorities {
    /// Parses the contents of a PEM file.
    pub(super) fn parse(path: &Path, text: &[u8]) -> Result<Self, LinkError> {
        let certificates = pem::certificates(path, text)?;
        let unsupported_key = |der| CertificateDetails::parse(der)?.unsupported_key();
        if let Some(kinds) = certificates.iter().map(unsupported_key).collect::<Option<Vec<_>>>() {
            let why = format!("the key type of the CA, {}, is not supported; {SUPPORTED_KEYS}", kinds[0]);
            return Err(pem::unfit(path, &why));
        }
        let mut roots = RootCertStore::empty();
        for certificate in &certificates {
            roots.add(certificate.clone()).map_err(|error| pem::unfit(path, &error))?;
        }
        Ok(Self { roots: Arc::new(roots), certificates })
    }

    /// Loads the authorities of the operating system, which `SSL_CERT_FILE` and `SSL_CERT_DIR` override, and adds the
    /// built-in list of public ones for systems that have none.
    pub(super) fn of_system() -> Self {
        let found = rustls_native_certs::load_native_certs();
        for error in &found.errors {
            tracing::warn!(%error, "some CA certificates of the system cannot be read");
        }
        let mut roots: RootCertStore = webpki_roots::TLS_SERVER_ROOTS.iter().cloned().collect();
        roots.add_parsable_certificates(found.certs.iter().cloned());
        Self { roots: Arc::new(roots), certificates: found.certs }
    }

    /// Verifies a server's certificate and its intermediates, but not its name.
    pub(super) fn verify_server(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<(), Error> {
        self.verify_if_authority(certificate, Purpose::Server, now).unwrap_or_else(|| {
            let certificate = ParsedCertificate::try_from(certificate)?;
            let algorithms = cryptography().signature_verification_algorithms.all;
            verify_server_cert_signed_by_trust_anchor(
                &certificate,
                &self.roots,
                intermediates,
                now,
                algorithms,
            )
        })
    }

    /// Verifies a presented certificate that has `CA:TRUE`. Returns `None` for any other certificate.
    ///
    /// `openssl req -x509` marks its self-signed certificates as authorities, and rustls refuses those at the end of a
    /// chain. Such a certificate is accepted here only if exactly the same bytes are trusted. Its validity, purpose and
    /// signature are checked as usual, and the caller still checks its name and the signature of the handshake.
    pub(super) fn verify_if_authority(
        &self,
        certificate: &CertificateDer<'_>,
        purpose: Purpose,
        now: UnixTime,
    ) -> Option<Result<(), Error>> {
        let details = CertificateDetails::parse(certificate).filter(CertificateDetails::is_authority)?;
        let verify = || {
            if !details.is_self_issued() {
                return Err(AuthorityAsEndpoint.into());
            }
            if !self.certificates.iter().any(|trusted| trusted.as_ref() == certificate.as_ref()) {
                return Err(CertificateError::UnknownIssuer.into());
            }
            ParsedCertificate::try_from(certificate)?; // refuses unknown critical extensions
            details.check_validity(now)?;
            if !details.allows(purpose) {
                return Err(CertificateError::InvalidPurpose.into());
            }
            details.check_self_signature()
        };
        Some(verify())
    }
}
