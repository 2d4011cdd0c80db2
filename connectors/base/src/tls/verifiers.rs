//! The rustls verifiers for servers and clients, which check certificates against [`Authorities`].

use std::sync::Arc;

use rustls::client::danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier};
use rustls::client::verify_server_name;
use rustls::crypto::{WebPkiSupportedAlgorithms, verify_tls12_signature, verify_tls13_signature};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::{ClientCertVerified, ClientCertVerifier};
use rustls::server::{ParsedCertificate, VerifierBuilderError, WebPkiClientVerifier};
use rustls::{DigitallySignedStruct, DistinguishedName, Error, SignatureScheme};

use super::authorities::Authorities;
use super::certificate::identity_of;
use super::client::ServerCheck;
use super::cryptography;
use super::details::Purpose;

/// Verifies the certificate of a server.
#[derive(Debug)]
pub(super) struct ServerVerifier {
    authorities: Arc<Authorities>,
    algorithms: WebPkiSupportedAlgorithms,
    check: ServerCheck,
    /// A certificate that is accepted without further checks.
    pinned: Option<CertificateDer<'static>>,
    /// A URI that a certificate may contain instead of the host.
    uri: Option<String>,
}

impl ServerVerifier {
    /// Creates a verifier that requires the certificate to contain the host that was dialled.
    pub(super) fn for_hosts(authorities: Arc<Authorities>) -> Self {
        Self::checking(ServerCheck::Full, authorities)
    }

    pub(super) fn checking(check: ServerCheck, authorities: Arc<Authorities>) -> Self {
        let algorithms = cryptography().signature_verification_algorithms;
        Self { authorities, algorithms, check, pinned: None, uri: None }
    }

    /// Like [`for_hosts`](Self::for_hosts), but also accepts this node's own certificate, and `uri` instead of the host.
    pub(super) fn for_nodes(
        authorities: Arc<Authorities>,
        own: Option<CertificateDer<'static>>,
        uri: String,
    ) -> Self {
        Self { pinned: own, uri: Some(uri), ..Self::for_hosts(authorities) }
    }

    /// Creates a verifier that ignores the host. The dialling session checks the name, because it knows which site it
    /// wants to reach. A host can have several names and addresses, and several sites can share one.
    pub(super) fn for_sites(authorities: Arc<Authorities>) -> Self {
        Self::checking(ServerCheck::Issuer, authorities)
    }
}

impl ServerCertVerifier for ServerVerifier {
    fn verify_server_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        _ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        // The signature of the handshake still has to prove that the server holds the key.
        if self.check == ServerCheck::Nothing
            || self.pinned.as_ref().is_some_and(|pinned| pinned.as_ref() == certificate.as_ref())
        {
            return Ok(ServerCertVerified::assertion());
        }
        self.authorities.verify_server(certificate, intermediates, now)?;
        let has_uri =
            |uri: &String| identity_of(certificate).is_ok_and(|identity| identity.uris.contains(uri));
        if self.check == ServerCheck::Full && !self.uri.as_ref().is_some_and(has_uri) {
            verify_server_name(&ParsedCertificate::try_from(certificate)?, name)?;
        }
        Ok(ServerCertVerified::assertion())
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, certificate, signed, &self.algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, certificate, signed, &self.algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.algorithms.supported_schemes()
    }
}

/// Verifies the certificate of a client, which every client must present.
#[derive(Debug)]
pub(super) struct ClientVerifier {
    authorities: Arc<Authorities>,
    standard: Arc<dyn ClientCertVerifier>,
}

impl ClientVerifier {
    pub(super) fn new(authorities: Arc<Authorities>) -> Result<Self, VerifierBuilderError> {
        let (roots, provider) = (authorities.roots.clone(), Arc::new(cryptography()));
        Ok(Self {
            authorities,
            standard: WebPkiClientVerifier::builder_with_provider(roots, provider).build()?,
        })
    }
}

impl ClientCertVerifier for ClientVerifier {
    fn root_hint_subjects(&self) -> &[DistinguishedName] {
        self.standard.root_hint_subjects()
    }

    fn verify_client_cert(
        &self,
        certificate: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        now: UnixTime,
    ) -> Result<ClientCertVerified, Error> {
        match self.authorities.verify_if_authority(certificate, Purpose::Client, now) {
            Some(verified) => verified.map(|()| ClientCertVerified::assertion()),
            None => self.standard.verify_client_cert(certificate, intermediates, now),
        }
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.standard.verify_tls12_signature(message, certificate, signed)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        certificate: &CertificateDer<'_>,
        signed: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        self.standard.verify_tls13_signature(message, certificate, signed)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.standard.supported_verify_schemes()
    }
}
