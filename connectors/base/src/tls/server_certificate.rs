//! [`ServerCertificate`]: the certificate of a server that does not ask its clients for certificates.

use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;

use parking_lot::Mutex;
use rustls::ServerConfig;
use rustls::pki_types::CertificateDer;
use rustls::sign::SingleCertAndKey;
use tidewire_core::error::LinkError;
use tidewire_core::transport::PeerIdentity;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;

use super::certificate::{hosts_of, identity_of};
use super::credentials::cryptography;
use super::details::Purpose;
use super::inventory::Inventory;
use super::renewal::{LastRenewal, Renewable, check_renewal};
use super::report::CertificateReport;
use super::{key_pair, pem};

struct Loaded {
    texts: [Vec<u8>; 2],
    leaf: CertificateDer<'static>,
    identity: PeerIdentity,
    inventory: Inventory,
    server: Arc<ServerConfig>,
}

/// The certificate and private key of an HTTP/1.1 server. Each new connection uses the most recently loaded files.
pub struct ServerCertificate {
    certificate: PathBuf,
    key: PathBuf,
    loaded: Mutex<Arc<Loaded>>,
    last_renewal: LastRenewal,
}

impl std::fmt::Debug for ServerCertificate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("ServerCertificate").field("certificate", &self.certificate).finish_non_exhaustive()
    }
}

impl ServerCertificate {
    /// Loads two PEM files: the certificate, followed by any intermediate certificates, and its private key.
    ///
    /// # Errors
    /// Returns a `Config` error that names the unusable file and the reason.
    pub fn read(certificate: PathBuf, key: PathBuf) -> Result<Self, LinkError> {
        let texts = [pem::read(&certificate)?, pem::read(&key)?];
        let loaded = Mutex::new(Arc::new(Loaded::of(&certificate, &key, texts)?));
        Ok(Self { certificate, key, loaded, last_renewal: LastRenewal::default() })
    }

    /// Performs the TLS handshake with a client. Cancelling the future closes the connection.
    ///
    /// # Errors
    /// Fails if the client disconnects or does not support a compatible version of TLS.
    #[doc(hidden)]
    pub async fn accept<S: AsyncRead + AsyncWrite + Unpin>(&self, stream: S) -> io::Result<TlsStream<S>> {
        let server = self.loaded.lock().server.clone();
        TlsAcceptor::from(server).accept(stream).await
    }

    /// Returns the DNS names and IP addresses under which clients accept the certificate.
    #[doc(hidden)]
    pub fn hosts(&self) -> Vec<String> {
        hosts_of(&self.leaf()).unwrap_or_default()
    }

    /// Returns the certificate itself, without intermediates.
    pub(super) fn leaf(&self) -> CertificateDer<'static> {
        self.loaded.lock().leaf.clone()
    }
}

impl Renewable for ServerCertificate {
    fn refresh(&self) -> Result<bool, LinkError> {
        self.last_renewal.run(|| {
            let texts = [pem::read(&self.certificate)?, pem::read(&self.key)?];
            let current = self.loaded.lock().clone();
            if current.texts == texts {
                return Ok(false);
            }
            let renewed = Loaded::of(&self.certificate, &self.key, texts)?;
            check_renewal(&current.report(), &renewed.report())?;
            *self.loaded.lock() = Arc::new(renewed);
            Ok(true)
        })
    }

    fn identity(&self) -> PeerIdentity {
        self.loaded.lock().identity.clone()
    }

    fn report(&self) -> CertificateReport {
        let loaded = self.loaded.lock().clone();
        CertificateReport { refused_renewal: self.last_renewal.refusal(), ..loaded.report() }
    }
}

impl Loaded {
    fn of(certificate: &Path, key: &Path, texts: [Vec<u8>; 2]) -> Result<Self, LinkError> {
        let pair = key_pair::load((certificate, &texts[0]), (key, &texts[1]))?;
        let leaf = pair.cert[0].clone();
        let identity = identity_of(&leaf).map_err(|error| pem::unfit(certificate, &error))?;
        let inventory = Inventory::new(Some((certificate, &pair.cert)), None);
        let mut server = ServerConfig::builder_with_provider(Arc::new(cryptography()))
            .with_safe_default_protocol_versions()
            .map_err(|error| pem::unfit(certificate, &error))?
            .with_no_client_auth()
            .with_cert_resolver(Arc::new(SingleCertAndKey::from(pair)));
        server.alpn_protocols = vec![b"http/1.1".to_vec()];
        Ok(Self { texts, leaf, identity, inventory, server: Arc::new(server) })
    }

    fn report(&self) -> CertificateReport {
        self.inventory.report(&[Purpose::Server])
    }
}
