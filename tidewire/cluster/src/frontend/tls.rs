//! TLS for client connections: the server certificate and the handshake.

use std::io::{self, ErrorKind};
use std::time::Duration;

use tidewire_connectors::tls::ServerCertificate;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::timeout;

/// The time limit for the handshake, including the wait for its first byte.
const HANDSHAKE_TIME: Duration = Duration::from_secs(5);
/// The first byte of a TLS connection: the type of a handshake record.
const HANDSHAKE: u8 = 0x16;

/// Reads the certificate presented to clients: `listen.certificate` if it is set, otherwise the replication
/// certificate. Returns `None` if there is neither.
pub fn read_certificate(
    config: &crate::config::ClusterConfig,
) -> Result<Option<ServerCertificate>, tidewire_core::error::LinkError> {
    let (listen, tls) = (&config.listen, &config.tls);
    let own = listen.certificate.clone().zip(listen.key.clone());
    let pair = own.or_else(|| tls.certificate.clone().zip(tls.key.clone()));
    let Some((certificate, key)) = pair else { return Ok(None) };
    ServerCertificate::read(certificate, key).map(Some)
}

/// Performs the server side of the TLS handshake. `wrap` is applied to the socket below the TLS layer.
/// A client that does not start with TLS is sent `plaintext_reply`, an error message in its own protocol.
///
/// # Errors
/// If the client takes too long, disconnects, or does not use TLS.
pub async fn handshake<S: AsyncRead + AsyncWrite + Unpin, F: FnOnce(TcpStream) -> S>(
    stream: TcpStream,
    certificate: &ServerCertificate,
    plaintext_reply: &'static [u8],
    wrap: F,
) -> io::Result<impl AsyncRead + AsyncWrite + Unpin + use<S, F>> {
    let opened = async {
        let mut first = [0];
        if stream.peek(&mut first).await? == 1 && first != [HANDSHAKE] {
            return Err(refuse(stream, plaintext_reply).await);
        }
        certificate.accept(wrap(stream)).await
    };
    timeout(HANDSHAKE_TIME, opened).await.unwrap_or_else(|_| Err(ErrorKind::TimedOut.into()))
}

async fn refuse(mut stream: TcpStream, reply: &[u8]) -> io::Error {
    let replied = async {
        stream.write_all(reply).await?;
        stream.shutdown().await?;
        // Closing with unread input would reset the connection before the client has read the reply.
        let mut rest = [0; 4 * 1024];
        while stream.read(&mut rest).await? > 0 {}
        Ok(())
    };
    replied
        .await
        .err()
        .unwrap_or_else(|| io::Error::new(ErrorKind::InvalidData, "the client does not use TLS"))
}
