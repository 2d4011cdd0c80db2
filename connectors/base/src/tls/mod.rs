//! TLS certificates for replication links, the HTTP API, sinks and the command line.
//!
//! Certificates are loaded from files and reloaded when the files change. Both ends of a link present a certificate
//! that the other end trusts. The names that it must contain are checked by the code that knows which site to expect
//! (see [`CertificateNames`](tidewire_core::transport::CertificateNames)). TLS session resumption is disabled on links,
//! because a resumed session does not verify the certificate again.

mod authorities;
mod certificate;
mod channel_binding;
mod client;
mod client_files;
mod credentials;
mod details;
mod explanation;
mod inventory;
mod key_pair;
mod node_client;
mod pem;
mod renewal;
mod report;
mod server_certificate;
#[cfg(test)]
mod test_certificates;
#[cfg(test)]
mod tests;
mod verifiers;

pub use credentials::{Credentials, TlsFiles, cryptography};
pub use renewal::{Renewable, keep_current};
pub use server_certificate::ServerCertificate;
// Public only so that the `tidewire` crate can use them.
pub use {
    channel_binding::server_end_point,
    client::{BlockingTlsStream, ServerCheck, TlsClient},
    client_files::ClientFiles,
    explanation::explain_failure,
    node_client::NodeTlsClient,
    renewal::renew_now,
    report::{CertificateReport, ChainRole, Defect, DefectKind, Expiry},
};

#[cfg(feature = "grpc")]
pub(crate) use {certificate::peer_identity, credentials::Verification};
