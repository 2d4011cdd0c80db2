//! [`TlsClient`]: the client side of HTTPS, for the HTTP sink and the command line.

use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::Arc;

use rustls::pki_types::ServerName;
use rustls::{ClientConfig, ClientConnection, StreamOwned};
use tidewire_core::error::{LinkError, LinkErrorKind};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;

use super::authorities::Authorities;
use super::verifiers::ServerVerifier;
use super::{cryptography, pem};

/// A TLS connection over a blocking stream.
pub type BlockingTlsStream<S> = StreamOwned<ClientConnection, S>;

/// What a client verifies in the certificate of a server.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum ServerCheck {
    /// That it is trusted, valid and issued for the host.
    #[default]
    Full,
    /// That it is trusted and valid.
    Issuer,
    /// Nothing. This is only for a client that would also connect without TLS.
    Nothing,
}

/// Opens TLS connections, and verifies that the server's certificate is trusted, valid and issued for the host.
#[derive(Clone, Debug)]
pub struct TlsClient(Arc<ClientConfig>);

impl TlsClient {
    /// Creates a client that trusts only the certificates in `ca_file`, or else the system's authorities.
    ///
    /// # Errors
    /// Returns a `Config` error that names the unusable file and the reason.
    pub fn trusting(ca_file: Option<&Path>) -> Result<Self, LinkError> {
        Self::with_certificate(ca_file, None)
    }

    /// Like [`trusting`](Self::trusting). `pair` names the files of a client certificate and its private key.
    pub fn with_certificate(ca_file: Option<&Path>, pair: Option<(&Path, &Path)>) -> Result<Self, LinkError> {
        Self::checking(ServerCheck::Full, ca_file, pair)
    }

    /// Like [`with_certificate`](Self::with_certificate), but verifies only what `check` says.
    pub fn checking(
        check: ServerCheck,
        ca_file: Option<&Path>,
        pair: Option<(&Path, &Path)>,
    ) -> Result<Self, LinkError> {
        let authorities = match ca_file {
            Some(path) => Authorities::parse(path, &pem::read(path)?)?,
            None => Authorities::of_system(),
        };
        let config = ClientConfig::builder_with_provider(Arc::new(cryptography()))
            .with_safe_default_protocol_versions()
            .map_err(|error| LinkError::new(LinkErrorKind::Config, "cannot set up TLS").with_source(error))?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(ServerVerifier::checking(
                check,
                Arc::new(authorities),
            )));
        let Some((certificate, key)) = pair else { return Ok(Self(Arc::new(config.with_no_client_auth()))) };
        let chain = pem::certificates(certificate, &pem::read(certificate)?)?;
        let config = config.with_client_auth_cert(chain, pem::key(key, &pem::read(key)?)?);
        let config = config.map_err(|error| pem::unfit(key, &error))?;
        Ok(Self(Arc::new(config)))
    }

    /// Names an application protocol in the handshake (ALPN).
    #[must_use]
    pub fn with_protocol(mut self, protocol: &[u8]) -> Self {
        Arc::make_mut(&mut self.0).alpn_protocols = vec![protocol.to_vec()];
        self
    }

    /// Returns the settings, for a library that performs the handshake itself.
    pub fn config(&self) -> &ClientConfig {
        &self.0
    }

    /// Performs the handshake with `host`.
    ///
    /// # Errors
    /// Fails if the stream breaks or the certificate is refused. See [`explain_failure`](super::explain_failure).
    pub async fn connect<S: AsyncRead + AsyncWrite + Unpin>(
        &self,
        host: &str,
        stream: S,
    ) -> io::Result<TlsStream<S>> {
        TlsConnector::from(self.0.clone()).connect(server_name(host)?, stream).await
    }

    /// Like [`connect`](Self::connect), for a blocking stream.
    ///
    /// # Errors
    /// See [`connect`](Self::connect).
    pub fn connect_blocking<S: Read + Write>(
        &self,
        host: &str,
        mut stream: S,
    ) -> io::Result<BlockingTlsStream<S>> {
        let mut connection =
            ClientConnection::new(self.0.clone(), server_name(host)?).map_err(io::Error::other)?;
        connection.complete_io(&mut stream)?;
        Ok(StreamOwned::new(connection, stream))
    }
}

pub(super) fn server_name(host: &str) -> io::Result<ServerName<'static>> {
    ServerName::try_from(host.trim_matches(['[', ']']).to_owned())
        .map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))
}
