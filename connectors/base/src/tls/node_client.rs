//! [`NodeTlsClient`]: the TLS connections over which a node passes clients on to another node of its site.

use std::io;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::Mutex;
use rustls::ClientConfig;
use rustls::client::Resumption;
use tidewire_core::error::{LinkError, LinkErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::tasks::Tasks;
use tidewire_core::transport::CertificateNames;
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::Instant;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::authorities::Authorities;
use super::client::server_name;
use super::verifiers::ServerVerifier;
use super::{ServerCertificate, cryptography, pem};

/// How long the contents of the CA file are cached. Certificates are checked for changes equally often.
const CA_FILE_CACHE: Duration = Duration::from_secs(10);

/// Opens TLS connections to other nodes.
///
/// A node is accepted if it presents this node's own certificate. It is also accepted if a trusted authority has issued
/// its certificate, either for the host that was dialled or for the node's cluster.
#[derive(Debug)]
pub struct NodeTlsClient {
    own: Option<Arc<ServerCertificate>>,
    ca_file: Option<PathBuf>,
    /// Set if the system's authorities are trusted. They are loaded on first use.
    system: Option<OnceLock<Arc<Authorities>>>,
    cached: Mutex<Option<(Instant, Arc<Authorities>)>>,
}

impl NodeTlsClient {
    /// Creates a client that trusts `own`, the authorities in `ca_file`, and optionally those of the system.
    pub fn new(own: Option<Arc<ServerCertificate>>, ca_file: Option<PathBuf>, trusts_system: bool) -> Self {
        Self { own, ca_file, system: trusts_system.then(OnceLock::new), cached: Mutex::default() }
    }

    /// Makes the next connection read the CA file again.
    pub fn reload(&self) {
        *self.cached.lock() = None;
    }

    /// Performs the handshake with a node of `cluster` at `host`.
    ///
    /// # Errors
    /// Fails if the CA file is unusable, the stream breaks, or the certificate is refused.
    pub async fn connect<S: AsyncRead + AsyncWrite + Unpin>(
        self: &Arc<Self>,
        (cluster, host): (&ClusterId, &str),
        stream: S,
        tasks: &Tasks,
    ) -> io::Result<TlsStream<S>> {
        let authorities = self.authorities(tasks).await?;
        let own = self.own.as_ref().map(|own| own.leaf());
        let verifier = ServerVerifier::for_nodes(authorities, own, CertificateNames::uri(cluster));
        let mut config = ClientConfig::builder_with_provider(Arc::new(cryptography()))
            .with_safe_default_protocol_versions()
            .map_err(io::Error::other)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier))
            .with_no_client_auth();
        config.resumption = Resumption::disabled();
        TlsConnector::from(Arc::new(config)).connect(server_name(host)?, stream).await
    }

    async fn authorities(self: &Arc<Self>, tasks: &Tasks) -> io::Result<Arc<Authorities>> {
        let cached = self.cached.lock().clone();
        if let Some((_, authorities)) = cached.filter(|(read_at, _)| read_at.elapsed() < CA_FILE_CACHE) {
            return Ok(authorities);
        }
        let client = self.clone();
        let loaded = tasks.blocking(move || client.load()).await.map_err(io::Error::other)?;
        let authorities = loaded.map_err(io::Error::other)?;
        *self.cached.lock() = Some((Instant::now(), authorities.clone()));
        Ok(authorities)
    }

    fn load(&self) -> Result<Arc<Authorities>, LinkError> {
        let system =
            self.system.as_ref().map(|system| system.get_or_init(|| Arc::new(Authorities::of_system())));
        let Some(path) = &self.ca_file else {
            let message = "no certificate authority is configured; set the files in [tls]";
            return system.cloned().ok_or_else(|| LinkError::new(LinkErrorKind::Config, message));
        };
        let mut authorities = Authorities::parse(path, &pem::read(path)?)?;
        if let Some(system) = system {
            Arc::make_mut(&mut authorities.roots).roots.extend(system.roots.roots.iter().cloned());
            authorities.certificates.extend(system.certificates.iter().cloned());
        }
        Ok(Arc::new(authorities))
    }
}
