//! The channel binding `tls-server-end-point` (RFC 5929), which ties a login to the certificate of the server.

use ring::digest::{SHA256, SHA384, SHA512, digest};
use rustls::CommonState;
use x509_cert::Certificate;
use x509_cert::der::Decode;
use x509_cert::der::oid::db::rfc5912 as oid;

/// Hashes the server's certificate. Returns `None` if its signature algorithm defines no hash for this purpose.
pub fn server_end_point(connection: &CommonState) -> Option<Vec<u8>> {
    let certificate = connection.peer_certificates()?.first()?;
    let algorithm = match Certificate::from_der(certificate).ok()?.signature_algorithm().oid {
        oid::SHA_1_WITH_RSA_ENCRYPTION | oid::SHA_256_WITH_RSA_ENCRYPTION | oid::ECDSA_WITH_SHA_256 => {
            &SHA256
        }
        oid::SHA_384_WITH_RSA_ENCRYPTION | oid::ECDSA_WITH_SHA_384 => &SHA384,
        oid::SHA_512_WITH_RSA_ENCRYPTION => &SHA512,
        _ => return None,
    };
    Some(digest(algorithm, certificate).as_ref().to_vec())
}
