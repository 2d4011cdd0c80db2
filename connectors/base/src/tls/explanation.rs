//! Explains failed TLS handshakes in terms of the certificate that caused them.

use std::sync::Arc;
use std::{fmt, io};

use rustls::{AlertDescription, CertificateError, Error, OtherError};

use super::details::SUPPORTED_KEYS;

/// The error for an intermediate CA's certificate that is presented as that of a server or a client.
pub(super) struct AuthorityAsEndpoint;

impl fmt::Display for AuthorityAsEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(
            "the certificate is that of an authority (basicConstraints has CA:TRUE) and is not self-signed; \
             issue it again with CA:FALSE",
        )
    }
}

// rustls displays custom errors with `Debug`.
impl fmt::Debug for AuthorityAsEndpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Display::fmt(self, f)
    }
}

impl std::error::Error for AuthorityAsEndpoint {}

impl From<AuthorityAsEndpoint> for Error {
    fn from(error: AuthorityAsEndpoint) -> Self {
        CertificateError::Other(OtherError(Arc::new(error))).into()
    }
}

/// Returns the cause of a TLS failure in words, or `None` if the error does not come from TLS. `trust_setting` is the
/// setting or flag that names the trusted authorities.
pub fn explain_failure(error: &io::Error, trust_setting: &str) -> Option<String> {
    error.get_ref()?.downcast_ref().map(|error| explain(error, trust_setting))
}

pub(super) fn explain(error: &Error, trust_setting: &str) -> String {
    let cause = match error {
        Error::InvalidCertificate(CertificateError::UnknownIssuer) => format!(
            "the certificate is self-signed, is from a CA that is not trusted, or is not followed by its \
             intermediate certificates; add the missing certificate to {trust_setting}"
        ),
        Error::InvalidCertificate(CertificateError::BadSignature) => format!(
            "a signature is invalid; {trust_setting} may contain a different CA with the same name, or the \
             signature may use SHA-1, ECDSA with SHA-512, or an RSA key below 2048 bits"
        ),
        Error::InvalidCertificate(
            CertificateError::UnsupportedSignatureAlgorithmContext { .. }
            | CertificateError::UnsupportedSignatureAlgorithmForPublicKeyContext { .. },
        ) => {
            // The library's message is a long list of encoded identifiers.
            return format!(
                "a certificate is signed with an unsupported algorithm, such as SHA-1 or ECDSA with SHA-512; \
                 sign it with SHA-256 or SHA-384, and {SUPPORTED_KEYS}"
            );
        }
        Error::InvalidCertificate(CertificateError::Other(other)) if other.0.is::<AuthorityAsEndpoint>() => {
            return AuthorityAsEndpoint.to_string();
        }
        Error::AlertReceived(AlertDescription::HandshakeFailure) => format!(
            "the server has no algorithm in common with this client, or requires a client certificate; for \
             its key, {SUPPORTED_KEYS}"
        ),
        _ => return error.to_string(),
    };
    format!("{cause} ({error})")
}
