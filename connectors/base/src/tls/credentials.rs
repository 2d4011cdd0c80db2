//! [`Credentials`]: this site's certificate, its private key, and the certificate authorities that it trusts.

use std::path::{Path, PathBuf};
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, UnixTime};
use rustls::server::NoServerSessionStorage;
use rustls::server::danger::ClientCertVerifier;
use rustls::sign::SingleCertAndKey;
use rustls::{CertificateError, ClientConfig, ServerConfig};
use tidewire_core::error::{LinkError, LinkErrorKind};
use tidewire_core::transport::PeerIdentity;

use super::authorities::Authorities;
use super::certificate::{hosts_of, identity_of};
use super::details::{CertificateDetails, Purpose};
use super::explanation::explain;
use super::inventory::Inventory;
use super::renewal::{LastRenewal, Renewable, check_renewal};
use super::report::{CertificateReport, Defect, DefectKind};
use super::verifiers::{ClientVerifier, ServerVerifier};
use super::{key_pair, pem};

/// The protocol that links speak above TLS.
const HTTP2: &[u8] = b"h2";

/// The paths of the PEM files for mutual TLS.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TlsFiles {
    /// The certificate of this site, followed by any intermediate certificates. It must be valid for both server and
    /// client authentication.
    pub certificate: PathBuf,
    /// The private key of the certificate.
    pub key: PathBuf,
    /// The certificate authorities that issue the certificates of peers. List several while you rotate them.
    pub ca: PathBuf,
}

/// The contents of the files when they were last read.
struct Loaded {
    texts: [Vec<u8>; 3],
    chain: Vec<CertificateDer<'static>>,
    inventory: Inventory,
    authorities: Arc<Authorities>,
    callers: Arc<ClientVerifier>,
    identity: PeerIdentity,
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
}

/// The last successful verification of a connection's certificate.
#[derive(Default)]
pub(crate) struct Verification {
    /// The files that it was based on.
    by: Weak<Loaded>,
    /// When the next certificate of the chain or of the authorities expires.
    until_ms: u64,
}

/// This site's certificate and the authorities that it trusts. Each new connection uses the most recently loaded files.
pub struct Credentials {
    files: TlsFiles,
    loaded: Mutex<Arc<Loaded>>,
    last_renewal: LastRenewal,
}

impl std::fmt::Debug for Credentials {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Credentials").field("files", &self.files).finish_non_exhaustive()
    }
}

impl Credentials {
    /// Loads the credentials from their files.
    ///
    /// # Errors
    /// Returns a `Config` error that names the unusable file and the reason.
    pub fn read(files: TlsFiles) -> Result<Self, LinkError> {
        let loaded = Loaded::of(&files, files.texts()?)?;
        Ok(Self { files, loaded: Mutex::new(Arc::new(loaded)), last_renewal: LastRenewal::default() })
    }

    /// Reloads the files and returns `true` if they have changed. Open connections are not affected.
    ///
    /// A new certificate must pass each check of [`check_issuer`](Self::check_issuer) that the current one passes,
    /// unless the current one has expired.
    ///
    /// # Errors
    /// Fails like [`read`](Self::read), or if the new certificate is rejected. The previous credentials then stay in
    /// use.
    pub fn refresh(&self) -> Result<bool, LinkError> {
        self.last_renewal.run(|| {
            let (texts, current) = (self.files.texts()?, self.loaded.lock().clone());
            if current.texts == texts {
                return Ok(false);
            }
            let renewed = Loaded::of(&self.files, texts)?;
            // A change to the authorities alone always applies, so that one can be withdrawn.
            if current.chain != renewed.chain {
                check_renewal(&current.report(&self.files), &renewed.report(&self.files))?;
            }
            *self.loaded.lock() = Arc::new(renewed);
            Ok(true)
        })
    }

    /// Returns the names in this site's certificate and its expiry time.
    pub fn identity(&self) -> PeerIdentity {
        self.loaded.lock().identity.clone()
    }

    /// Checks that this site's certificate was issued by a trusted authority, is currently valid, and allows both
    /// server and client authentication.
    ///
    /// # Errors
    /// Returns a `Config` error with the reason.
    pub fn check_issuer(&self) -> Result<(), LinkError> {
        match self.report().defects.into_iter().next() {
            Some(defect) => Err(LinkError::new(LinkErrorKind::Config, defect.message)),
            None => Ok(()),
        }
    }

    /// Verifies a client's certificate again, unless nothing has happened since the `last` time that could alter the result.
    pub(crate) fn check_caller(
        &self,
        chain: &[CertificateDer<'_>],
        last: &mut Verification,
    ) -> Result<(), rustls::Error> {
        let [own, others @ ..] = chain else { return Err(rustls::Error::NoCertificatesPresented) };
        let (loaded, now) = (self.loaded.lock().clone(), UnixTime::now());
        let now_ms = now.as_secs().saturating_mul(1_000);
        if now_ms < last.until_ms && last.by.as_ptr() == Arc::as_ptr(&loaded) {
            return Ok(());
        }
        loaded.callers.verify_client_cert(own, others, now)?;
        let details =
            chain.iter().chain(&loaded.authorities.certificates).filter_map(CertificateDetails::parse);
        let until_ms = details.map(|details| details.expires_ms()).filter(|end| *end >= now_ms).min();
        *last = Verification { by: Arc::downgrade(&loaded), until_ms: until_ms.unwrap_or(0) };
        Ok(())
    }

    /// Returns the identity in another site's PEM certificate.
    ///
    /// # Errors
    /// Returns a `Config` error if this site would refuse a caller that presents it.
    pub fn identify_caller(&self, text: &str) -> Result<PeerIdentity, LinkError> {
        let (label, ca) = (Path::new("the certificate"), self.files.ca.display().to_string());
        let chain = pem::certificates(label, text.as_bytes())?;
        let checked = self.check_caller(&chain, &mut Verification::default());
        checked.map_err(|error| pem::unfit(label, &explain(&error, &ca)))?;
        identity_of(&chain[0]).map_err(|error| pem::unfit(label, &error))
    }

    /// Replaces this site's certificate file with a renewal, unless that expires no later. Blocks while it writes.
    ///
    /// # Errors
    /// Returns a `Config` error if the renewal has another key, lacks a name or has a new defect, or if the file cannot be
    /// replaced. The previous certificate then stays in use.
    pub fn install(&self, text: &str) -> Result<(), LinkError> {
        let current = self.loaded.lock().clone();
        let [certificate, key, ca] = current.texts.clone();
        let is_shared = certificate == key || certificate == ca;
        let files = TlsFiles { certificate: "the renewed certificate".into(), ..self.files.clone() };
        let renewed = Loaded::of(&files, [text.into(), key, ca])?;
        if renewed.identity.expires_ms <= current.identity.expires_ms {
            return Ok(());
        }
        let names = |loaded: &Loaded| {
            [hosts_of(&loaded.chain[0]).unwrap_or_default(), loaded.identity.uris.clone()].concat()
        };
        if let Some(name) = names(&current).iter().find(|name| !names(&renewed).contains(name)) {
            return Err(pem::unfit(&files.certificate, &format!("lacks the name {name}")));
        }
        check_renewal(&current.report(&self.files), &renewed.report(&files))?;
        if is_shared {
            let why = "also holds the key or the authorities, so it cannot be replaced: give the certificate a file of its own";
            return Err(pem::unfit(&self.files.certificate, &why));
        }
        pem::replace(&self.files.certificate, text)?;
        self.refresh().map(drop)
    }

    /// Returns the configuration for incoming connections, which requires a client certificate.
    #[cfg_attr(not(any(test, feature = "grpc")), expect(dead_code, reason = "only gRPC links use it"))]
    pub(crate) fn server(&self) -> Arc<ServerConfig> {
        self.loaded.lock().server.clone()
    }

    /// Returns the configuration for outgoing connections. It is a new `Arc` after each change to the files.
    #[cfg_attr(not(any(test, feature = "grpc")), expect(dead_code, reason = "only gRPC links use it"))]
    pub(crate) fn client(&self) -> Arc<ClientConfig> {
        self.loaded.lock().client.clone()
    }
}

impl Renewable for Credentials {
    fn refresh(&self) -> Result<bool, LinkError> {
        Self::refresh(self)
    }

    fn identity(&self) -> PeerIdentity {
        Self::identity(self)
    }

    fn report(&self) -> CertificateReport {
        let loaded = self.loaded.lock().clone();
        CertificateReport { refused_renewal: self.last_renewal.refusal(), ..loaded.report(&self.files) }
    }
}

impl TlsFiles {
    fn texts(&self) -> Result<[Vec<u8>; 3], LinkError> {
        Ok([pem::read(&self.certificate)?, pem::read(&self.key)?, pem::read(&self.ca)?])
    }
}

impl Loaded {
    fn of(files: &TlsFiles, texts: [Vec<u8>; 3]) -> Result<Self, LinkError> {
        let [certificate, key, ca] = &texts;
        let pair = key_pair::load((&files.certificate, certificate), (&files.key, key))?;
        let chain = pair.cert.clone();
        let identity = identity_of(&chain[0]).map_err(|error| pem::unfit(&files.certificate, &error))?;
        let authorities = Arc::new(Authorities::parse(&files.ca, ca)?);
        let inventory =
            Inventory::new(Some((&files.certificate, &chain)), Some((&files.ca, &authorities.certificates)));
        let callers =
            ClientVerifier::new(authorities.clone()).map_err(|error| pem::unfit(&files.ca, &error))?;
        let (callers, pair) = (Arc::new(callers), Arc::new(SingleCertAndKey::from(pair)));
        let unfit = |error: rustls::Error| pem::unfit(&files.certificate, &error);
        let server = Arc::new(server(callers.clone(), pair.clone()).map_err(unfit)?);
        let client = Arc::new(client(authorities.clone(), pair).map_err(unfit)?);
        Ok(Self { texts, chain, inventory, authorities, callers, identity, server, client })
    }

    fn report(&self, files: &TlsFiles) -> CertificateReport {
        let mut report = self.inventory.report(&[Purpose::Server, Purpose::Client]);
        let has = |kind| report.defects.iter().any(|defect| defect.kind == kind);
        // Verification stops at the first defect, so it would only repeat one about the dates.
        if !has(DefectKind::Expired) && !has(DefectKind::NotValidYet) {
            let purpose = if has(DefectKind::NotForServers) { Purpose::Client } else { Purpose::Server };
            report.defects.extend(self.verify_own_chain(files, purpose));
        }
        report
    }

    /// Verifies this site's certificate as a peer with the same authorities would.
    fn verify_own_chain(&self, files: &TlsFiles, purpose: Purpose) -> Option<Defect> {
        let ((own, others), now) = (self.chain.split_first()?, UnixTime::now());
        let error = match purpose {
            Purpose::Server => self.authorities.verify_server(own, others, now).err()?,
            Purpose::Client => self.callers.verify_client_cert(own, others, now).err()?,
        };
        let (file, ca) = (files.certificate.display(), files.ca.display().to_string());
        let is = |expected| error == rustls::Error::InvalidCertificate(expected);
        // A bad signature may only mean that the issuer has the name of a trusted CA, unless it is the trusted one.
        let is_from_namesake =
            is(CertificateError::BadSignature) && !self.authorities.certificates.contains(own);
        let why = explain(&error, &ca);
        self.inventory.unsupported_issuer().or_else(|| {
            Some(if is(CertificateError::UnknownIssuer) || is_from_namesake {
                let issuer = self.inventory.last_issuer().unwrap_or_default();
                Defect {
                    kind: DefectKind::UnknownIssuer,
                    message: format!("{file}, issued by {issuer:?}: {why}"),
                }
            } else {
                Defect { kind: DefectKind::Unverifiable, message: format!("{file}: {why}") }
            })
        })
    }
}

/// Returns the cryptography provider that Tidewire uses for all rustls connections.
#[expect(
    deprecated,
    reason = "the provider that also resists quantum computers builds for minutes, with cmake"
)]
pub fn cryptography() -> CryptoProvider {
    rustls::crypto::ring::default_provider()
}

fn server(callers: Arc<ClientVerifier>, pair: Arc<SingleCertAndKey>) -> Result<ServerConfig, rustls::Error> {
    let mut config = ServerConfig::builder_with_provider(Arc::new(cryptography()))
        .with_safe_default_protocol_versions()?
        .with_client_cert_verifier(callers)
        .with_cert_resolver(pair);
    config.alpn_protocols = vec![HTTP2.to_vec()];
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(config)
}

fn client(authorities: Arc<Authorities>, pair: Arc<SingleCertAndKey>) -> Result<ClientConfig, rustls::Error> {
    let mut config = ClientConfig::builder_with_provider(Arc::new(cryptography()))
        .with_safe_default_protocol_versions()?
        .dangerous()
        .with_custom_certificate_verifier(Arc::new(ServerVerifier::for_sites(authorities)))
        .with_client_cert_resolver(pair);
    config.alpn_protocols = vec![HTTP2.to_vec()];
    config.resumption = Resumption::disabled();
    Ok(config)
}
