//! [`Credentials`]: this site's certificate, its private key, and the certificate authorities that it trusts.

use std::path::PathBuf;
use std::sync::Arc;

use parking_lot::Mutex;
use rustls::client::Resumption;
use rustls::crypto::CryptoProvider;
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, WebPkiClientVerifier};
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use tidewire_core::error::LinkError;
use tidewire_core::transport::PeerIdentity;

use super::certificate::identity_of;
use super::issuer_check::IssuerCheck;
use super::pem;
use super::renewal::Renewable;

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
    issuers: Arc<IssuerCheck>,
    callers: Arc<dyn ClientCertVerifier>,
    identity: PeerIdentity,
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
}

/// This site's certificate and the authorities that it trusts. Each new connection uses the most recently loaded files.
pub struct Credentials {
    files: TlsFiles,
    loaded: Mutex<Arc<Loaded>>,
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
        Ok(Self { files, loaded: Mutex::new(Arc::new(loaded)) })
    }

    /// Reloads the files and returns `true` if they have changed. Open connections are not affected.
    ///
    /// If the current certificate passes [`check_issuer`](Self::check_issuer), a new one must pass it too.
    ///
    /// # Errors
    /// Fails like [`read`](Self::read), or if the new certificate is rejected. The previous credentials then stay in
    /// use.
    pub fn refresh(&self) -> Result<bool, LinkError> {
        let texts = self.files.texts()?;
        if self.loaded.lock().texts == texts {
            return Ok(false);
        }
        let loaded = Arc::new(Loaded::of(&self.files, texts)?);
        let is_renewed = self.loaded.lock().texts[0] != loaded.texts[0];
        if is_renewed && self.check_issuer().is_ok() {
            loaded.check_issuer(&self.files)?;
        }
        *self.loaded.lock() = loaded;
        Ok(true)
    }

    /// Returns the names in this site's certificate and its expiry time.
    pub fn identity(&self) -> PeerIdentity {
        self.loaded.lock().identity.clone()
    }

    /// Checks that this site's certificate was issued by a trusted authority and is currently valid.
    ///
    /// # Errors
    /// Returns a `Config` error with the reason.
    pub fn check_issuer(&self) -> Result<(), LinkError> {
        let loaded = self.loaded.lock().clone();
        loaded.check_issuer(&self.files)
    }

    /// Verifies a client's certificate again, against the current authorities and the current time.
    pub(crate) fn check_caller(&self, chain: &[CertificateDer<'_>]) -> Result<(), rustls::Error> {
        let [own, others @ ..] = chain else { return Err(rustls::Error::NoCertificatesPresented) };
        let callers = self.loaded.lock().callers.clone();
        callers.verify_client_cert(own, others, UnixTime::now()).map(|_| ())
    }

    /// Returns the configuration for incoming connections, which requires a client certificate.
    pub(crate) fn server(&self) -> Arc<ServerConfig> {
        self.loaded.lock().server.clone()
    }

    /// Returns the configuration for outgoing connections. It is a new `Arc` after each change to the files.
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
}

impl TlsFiles {
    fn texts(&self) -> Result<[Vec<u8>; 3], LinkError> {
        Ok([pem::read(&self.certificate)?, pem::read(&self.key)?, pem::read(&self.ca)?])
    }
}

impl Loaded {
    fn check_issuer(&self, files: &TlsFiles) -> Result<(), LinkError> {
        let [own, others @ ..] = self.chain.as_slice() else {
            return Err(pem::unfit(&files.certificate, &"is empty"));
        };
        let checked = self.issuers.check(own, others, UnixTime::now());
        checked.map_err(|error| pem::unfit(&files.certificate, &error))
    }

    fn of(files: &TlsFiles, texts: [Vec<u8>; 3]) -> Result<Self, LinkError> {
        let [certificate, key, ca] = &texts;
        let chain = pem::certificates(&files.certificate, certificate)?;
        let identity = identity_of(&chain[0]).map_err(|error| pem::unfit(&files.certificate, &error))?;
        let key = pem::key(&files.key, key)?;
        let mut roots = RootCertStore::empty();
        for authority in pem::certificates(&files.ca, ca)? {
            roots.add(authority).map_err(|error| pem::unfit(&files.ca, &error))?;
        }
        let (roots, provider) = (Arc::new(roots), Arc::new(cryptography()));
        let issuers = Arc::new(IssuerCheck { roots: roots.clone(), provider: provider.clone() });
        let pair = |error: rustls::Error| pem::no_pair(&files.certificate, &files.key, &error);
        let callers = WebPkiClientVerifier::builder_with_provider(roots, provider.clone())
            .build()
            .map_err(|error| pem::unfit(&files.ca, &error))?;
        let server = server(&callers, &provider, chain.clone(), key.clone_key()).map_err(pair)?;
        let client = client(&issuers, chain.clone(), key).map_err(pair)?;
        Ok(Self {
            texts,
            chain,
            issuers,
            callers,
            identity,
            server: Arc::new(server),
            client: Arc::new(client),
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

fn server(
    callers: &Arc<dyn ClientCertVerifier>,
    provider: &Arc<CryptoProvider>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<ServerConfig, rustls::Error> {
    let mut config = ServerConfig::builder_with_provider(provider.clone())
        .with_safe_default_protocol_versions()?
        .with_client_cert_verifier(callers.clone())
        .with_single_cert(chain, key)?;
    config.alpn_protocols = vec![HTTP2.to_vec()];
    config.session_storage = Arc::new(NoServerSessionStorage {});
    config.send_tls13_tickets = 0;
    Ok(config)
}

fn client(
    issuers: &Arc<IssuerCheck>,
    chain: Vec<CertificateDer<'static>>,
    key: PrivateKeyDer<'static>,
) -> Result<ClientConfig, rustls::Error> {
    let mut config = ClientConfig::builder_with_provider(issuers.provider.clone())
        .with_safe_default_protocol_versions()?
        .dangerous()
        .with_custom_certificate_verifier(issuers.clone())
        .with_client_auth_cert(chain, key)?;
    config.alpn_protocols = vec![HTTP2.to_vec()];
    config.resumption = Resumption::disabled();
    Ok(config)
}
