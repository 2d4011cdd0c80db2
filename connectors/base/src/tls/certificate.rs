//! Reads names and expiry out of a certificate.

use std::io;
use std::net::IpAddr;

use rustls::CommonState;
use rustls::pki_types::CertificateDer;
use tidewire_core::transport::PeerIdentity;
use x509_cert::Certificate;
use x509_cert::der::{Decode, Error};
use x509_cert::ext::pkix::SubjectAltName;
use x509_cert::ext::pkix::name::GeneralName;

/// Returns the identity in the certificate that the remote side presented.
#[cfg_attr(not(feature = "grpc"), expect(dead_code, reason = "only gRPC links use it"))]
pub(crate) fn peer_identity(connection: &CommonState) -> io::Result<PeerIdentity> {
    let unfit =
        |error: Box<dyn std::error::Error + Send + Sync>| io::Error::new(io::ErrorKind::InvalidData, error);
    let chain = connection.peer_certificates().unwrap_or_default();
    let certificate =
        chain.first().ok_or_else(|| unfit("the remote side presented no certificate".into()))?;
    identity_of(certificate).map_err(|error| unfit(error.into()))
}

/// Returns the DNS names and IP addresses for which a certificate is valid.
pub(super) fn hosts_of(certificate: &CertificateDer<'_>) -> Result<Vec<String>, Error> {
    let names = Certificate::from_der(certificate)?.tbs_certificate().get_extension::<SubjectAltName>()?;
    let hosts = names.into_iter().flat_map(|(_, names)| names.0).filter_map(|name| match name {
        GeneralName::DnsName(name) => Some(name.to_string()),
        GeneralName::IpAddress(octets) => {
            let v4 = <[u8; 4]>::try_from(octets.as_bytes()).map(IpAddr::from);
            v4.or_else(|_| <[u8; 16]>::try_from(octets.as_bytes()).map(IpAddr::from))
                .ok()
                .map(|ip| ip.to_string())
        }
        _ => None,
    });
    Ok(hosts.collect())
}

/// Returns the names and the expiry time in a certificate.
pub(super) fn identity_of(certificate: &CertificateDer<'_>) -> Result<PeerIdentity, Error> {
    let certificate = Certificate::from_der(certificate)?;
    let body = certificate.tbs_certificate();
    let expires = body.validity().not_after.to_unix_duration().as_millis();
    let mut identity =
        PeerIdentity { expires_ms: u64::try_from(expires).unwrap_or(u64::MAX), ..PeerIdentity::default() };
    let names = body.get_extension::<SubjectAltName>()?.map_or_else(Vec::new, |(_, names)| names.0);
    for name in names {
        match name {
            GeneralName::UniformResourceIdentifier(uri) => identity.uris.push(uri.to_string()),
            GeneralName::DnsName(name) => identity.dns_names.push(name.to_string()),
            _ => {}
        }
    }
    Ok(identity)
}
