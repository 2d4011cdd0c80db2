//! [`TestCertificate`]: certificates for tests, and the files that hold them.

use std::path::PathBuf;
use std::time::{Duration, UNIX_EPOCH};

use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};
use rustls::pki_types::{CertificateDer, UnixTime};
use tempfile::TempDir;
use tidewire_core::disk::{RealDisk, write_atomically};

use super::TlsFiles;

pub(super) struct TestCertificate {
    params: CertificateParams,
    pub(super) key: KeyPair,
    pub(super) pem: String,
    pub(super) der: CertificateDer<'static>,
}

impl TestCertificate {
    /// Issues a certificate for the host `name`. Without an issuer it is self-signed.
    pub(super) fn new(
        name: &str,
        issuer: Option<&Self>,
        change: impl FnOnce(&mut CertificateParams),
    ) -> Self {
        let mut params = CertificateParams::new([name.to_owned()]).expect("a host name");
        params.distinguished_name.push(DnType::CommonName, name);
        change(&mut params);
        let key = KeyPair::generate().expect("a key");
        let signed = match issuer {
            Some(issuer) => params.signed_by(&key, &Issuer::from_params(&issuer.params, &issuer.key)),
            None => params.self_signed(&key),
        };
        let signed = signed.expect("signed");
        Self { params, key, pem: signed.pem(), der: signed.der().clone() }
    }

    /// Returns a PEM certificate for the same key and names, which expires so many days from now.
    pub(super) fn renewed(&self, issuer: &Self, days: i64) -> String {
        let mut params = self.params.clone();
        expires_in(days)(&mut params);
        params.signed_by(&self.key, &Issuer::from_params(&issuer.params, &issuer.key)).expect("signed").pem()
    }

    /// Like [`new`](Self::new), with `CA:TRUE`.
    pub(super) fn authority(
        name: &str,
        issuer: Option<&Self>,
        change: impl FnOnce(&mut CertificateParams),
    ) -> Self {
        Self::new(name, issuer, |params| {
            params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
            change(params);
        })
    }
}

/// Makes a certificate expire so many days from now.
pub(super) fn expires_in(days: i64) -> impl FnOnce(&mut CertificateParams) {
    let seconds = UnixTime::now().as_secs().saturating_add_signed(days * 86_400);
    move |params| params.not_after = (UNIX_EPOCH + Duration::from_secs(seconds)).into()
}

/// A temporary directory for PEM files.
pub(super) struct Folder(TempDir);

impl Folder {
    pub(super) fn new() -> Self {
        Self(TempDir::new().expect("a directory"))
    }

    pub(super) fn write(&self, name: &str, contents: impl AsRef<[u8]>) -> PathBuf {
        let path = self.0.path().join(name);
        write_atomically(&RealDisk, &path, contents.as_ref()).expect("written");
        path
    }

    /// Writes a chain, the key of its first certificate, and the trusted certificates.
    pub(super) fn files(&self, chain: &[&TestCertificate], trusted: &[&TestCertificate]) -> TlsFiles {
        let text = |all: &[&TestCertificate]| all.iter().map(|one| one.pem.as_str()).collect::<String>();
        TlsFiles {
            certificate: self.write("own.crt", text(chain)),
            key: self.write("own.key", chain[0].key.serialize_pem()),
            ca: self.write("ca.crt", text(trusted)),
        }
    }
}
