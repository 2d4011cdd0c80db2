//! TLS certificates for replication links and for the HTTP API.
//!
//! Certificates are loaded from files and reloaded when the files change. Both ends of a link present a certificate
//! from an authority that the other end trusts. The names that it must contain are checked by the code that knows which
//! site to expect (see [`CertificateNames`](tidewire_core::transport::CertificateNames)). TLS session resumption is
//! disabled, because a resumed session does not verify the certificate again.

mod certificate;
mod credentials;
mod issuer_check;
mod pem;
mod renewal;
mod server_certificate;

pub use credentials::{Credentials, TlsFiles, cryptography};
pub use renewal::{Renewable, keep_current};
pub use server_certificate::ServerCertificate;

pub(crate) use certificate::peer_identity;
