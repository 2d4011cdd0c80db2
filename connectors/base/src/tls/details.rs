//! [`CertificateDetails`]: the fields of a certificate that decide whether it can be used.

use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::{CertificateError, Error};
use x509_cert::der::asn1::{ObjectIdentifier, UintRef};
use x509_cert::der::{Decode, Encode};
use x509_cert::ext::pkix::{BasicConstraints, ExtendedKeyUsage};
use x509_cert::time::Time;
use x509_cert::{Certificate, TbsCertificate, Version};

use super::cryptography;

/// The advice for a key that cannot be used.
pub(super) const SUPPORTED_KEYS: &str = "use ECDSA P-256 or P-384, Ed25519, or RSA with 2048 to 4096 bits";

/// The end of a connection that a certificate authenticates.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Purpose {
    Server,
    Client,
}

/// A parsed certificate.
#[derive(Clone, Debug)]
pub(super) struct CertificateDetails(Certificate);

impl CertificateDetails {
    /// Returns `None` for a certificate that cannot be parsed.
    pub(super) fn parse(der: &CertificateDer<'_>) -> Option<Self> {
        Certificate::from_der(der).ok().map(Self)
    }

    fn body(&self) -> &TbsCertificate {
        self.0.tbs_certificate()
    }

    pub(super) fn subject(&self) -> String {
        self.body().subject().to_string()
    }

    pub(super) fn issuer(&self) -> String {
        self.body().issuer().to_string()
    }

    /// Whether `other` is named as the issuer. This does not verify the signature.
    pub(super) fn names_as_issuer(&self, other: &Self) -> bool {
        self.body().issuer() == other.body().subject()
    }

    pub(super) fn is_self_issued(&self) -> bool {
        self.names_as_issuer(self)
    }

    pub(super) fn has_key_of(&self, other: &Self) -> bool {
        self.body().subject_public_key_info() == other.body().subject_public_key_info()
    }

    pub(super) fn is_version_3(&self) -> bool {
        self.body().version() == Version::V3
    }

    /// Whether the certificate has `basicConstraints=CA:TRUE`.
    pub(super) fn is_authority(&self) -> bool {
        matches!(self.body().get_extension::<BasicConstraints>(), Ok(Some((_, constraints))) if constraints.ca)
    }

    /// Whether `extendedKeyUsage` allows a purpose. A certificate without that extension allows all of them.
    pub(super) fn allows(&self, purpose: Purpose) -> bool {
        let wanted = ObjectIdentifier::new_unwrap(match purpose {
            Purpose::Server => "1.3.6.1.5.5.7.3.1",
            Purpose::Client => "1.3.6.1.5.5.7.3.2",
        });
        let usages = self.body().get_extension::<ExtendedKeyUsage>();
        usages.is_ok_and(|usages| usages.is_none_or(|(_, usages)| usages.0.contains(&wanted)))
    }

    pub(super) fn not_before(&self) -> Time {
        self.body().validity().not_before
    }

    pub(super) fn not_after(&self) -> Time {
        self.body().validity().not_after
    }

    pub(super) fn expires_ms(&self) -> u64 {
        self.not_after().to_unix_duration().as_secs().saturating_mul(1_000)
    }

    /// Checks that `time` is within the validity period.
    pub(super) fn check_validity(&self, time: UnixTime) -> Result<(), CertificateError> {
        let [not_before, not_after] = [self.not_before(), self.not_after()]
            .map(|end| UnixTime::since_unix_epoch(end.to_unix_duration()));
        if time < not_before {
            return Err(CertificateError::NotValidYetContext { time, not_before });
        }
        if time > not_after {
            return Err(CertificateError::ExpiredContext { time, not_after });
        }
        Ok(())
    }

    /// Verifies that the certificate was signed with its own key.
    pub(super) fn check_self_signature(&self) -> Result<(), Error> {
        let signed = self.body().to_der().map_err(|_| CertificateError::BadEncoding)?;
        let key = self.body().subject_public_key_info().subject_public_key.raw_bytes();
        let mut algorithms = cryptography().signature_verification_algorithms.all.iter();
        let is_valid = algorithms.any(|algorithm| {
            algorithm.verify_signature(key, &signed, self.0.signature().raw_bytes()).is_ok()
        });
        if is_valid { Ok(()) } else { Err(CertificateError::BadSignature.into()) }
    }

    /// Returns the type of the public key if its signatures cannot be verified.
    pub(super) fn unsupported_key(&self) -> Option<String> {
        let key = self.body().subject_public_key_info();
        let name = match key.algorithm.oid.to_string().as_str() {
            "1.3.101.112" => return None, // Ed25519
            "1.3.101.113" => "Ed448",
            "1.2.840.10040.4.1" => "DSA",
            "1.2.840.113549.1.1.10" => "RSA-PSS",
            "1.2.840.113549.1.1.1" => {
                // The key is a sequence of the modulus and the exponent.
                let numbers = Vec::<UintRef<'_>>::from_der(key.subject_public_key.raw_bytes()).ok()?;
                let bits = numbers.first()?.as_bytes().len() * 8;
                return (!(2_048..=8_192).contains(&bits)).then(|| format!("RSA with {bits} bits"));
            }
            "1.2.840.10045.2.1" => {
                let curve = key
                    .algorithm
                    .parameters
                    .as_ref()
                    .and_then(|any| any.decode_as::<ObjectIdentifier>().ok());
                match curve.as_ref().map(ObjectIdentifier::to_string).as_deref() {
                    Some("1.2.840.10045.3.1.7" | "1.3.132.0.34") => return None, // P-256 and P-384
                    Some("1.3.132.0.35") => "ECDSA P-521",
                    Some("1.3.132.0.10") => "ECDSA secp256k1",
                    _ => "ECDSA on a curve other than P-256 and P-384",
                }
            }
            other => return Some(format!("algorithm {other}")),
        };
        Some(name.to_owned())
    }
}
