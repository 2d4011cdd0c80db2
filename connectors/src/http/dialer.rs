//! [`Dialer`]: connects to the receiver, using TLS for `https`.

use std::fmt::Display;
use std::path::Path;
use std::sync::Arc;

use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, RootCertStore};
use tidewire_core::error::{SinkError, SinkErrorKind};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;

use super::config::{HttpConfig, Target};
use super::connection::Connection;
use crate::tls::cryptography;

/// Makes connections to one receiver.
#[derive(Clone)]
pub(super) struct Dialer {
    pub(super) target: Arc<Target>,
    tls: Option<TlsConnector>,
}

impl Dialer {
    /// Creates a dialer, and reads `ca_file` if it is set.
    ///
    /// # Errors
    /// Returns a `Config` error that names the unusable file.
    pub(super) fn new(config: &HttpConfig) -> Result<Self, SinkError> {
        let unfit = |said: String| SinkError::new(SinkErrorKind::Config, said);
        let target = config.target().map_err(|said| unfit(format!("url {said}")))?;
        let tls = if target.is_secure { Some(tls(config.ca_file.as_deref()).map_err(unfit)?) } else { None };
        Ok(Self { target: Arc::new(target), tls })
    }

    pub(super) async fn dial(&self) -> Result<Connection, SinkError> {
        let Target { authority, host, port, .. } = &*self.target;
        let failed = |error: &dyn Display| {
            let said = format!("{authority} cannot be reached: {error}; retrying");
            SinkError::new(SinkErrorKind::Destination, said)
        };
        let tcp = TcpStream::connect((host.as_str(), *port)).await.map_err(|error| failed(&error))?;
        tcp.set_nodelay(true).map_err(|error| failed(&error))?;
        let Some(tls) = &self.tls else {
            return Connection::over(tcp).await.map_err(|error| failed(&error));
        };
        let name = ServerName::try_from(host.clone()).map_err(|error| failed(&error))?;
        let stream = tls.connect(name, tcp).await.map_err(|error| failed(&error))?;
        Connection::over(stream).await.map_err(|error| failed(&error))
    }
}

fn tls(authorities_file: Option<&Path>) -> Result<TlsConnector, String> {
    let mut roots = RootCertStore::empty();
    match authorities_file {
        None => roots.extend(webpki_roots::TLS_SERVER_ROOTS.iter().cloned()),
        Some(path) => {
            let unfit = |why: &dyn Display| format!("ca_file {} cannot be used: {why}", path.display());
            for authority in CertificateDer::pem_file_iter(path).map_err(|error| unfit(&error))? {
                let authority = authority.map_err(|error| unfit(&error))?;
                roots.add(authority).map_err(|error| unfit(&error))?;
            }
            if roots.is_empty() {
                return Err(unfit(&"it contains no PEM certificate"));
            }
        }
    }
    let config = ClientConfig::builder_with_provider(Arc::new(cryptography()))
        .with_safe_default_protocol_versions()
        .map_err(|error| error.to_string())?
        .with_root_certificates(roots)
        .with_no_client_auth();
    Ok(TlsConnector::from(Arc::new(config)))
}
