//! [`AcceptedStream`]: the byte stream of an accepted connection, with or without TLS.

use std::io::{self, ErrorKind};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tidewire_core::transport::PeerIdentity;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio_rustls::server::TlsStream;
use tokio_rustls::{Accept, TlsAcceptor};

use crate::tls::{Credentials, Verification, peer_identity};

/// The first byte of a TLS connection: the type of a handshake record.
const HANDSHAKE: u8 = 0x16;

/// The TLS settings of the transport.
#[derive(Clone, Debug)]
pub(super) struct TlsTerms {
    pub(super) credentials: Arc<Credentials>,
    /// Whether clients may also connect without TLS.
    pub(super) plaintext: bool,
    /// The maximum age of an outgoing connection.
    pub(super) max_age: Duration,
}

/// An accepted connection. One port serves both TLS and plaintext while sites migrate, so the first byte decides.
pub(super) enum AcceptedStream {
    /// No bytes have arrived yet.
    New(TcpStream, TlsTerms),
    Handshake(Box<Accept<TcpStream>>, Arc<Credentials>),
    Tls(Box<TlsStream<TcpStream>>, Arc<Credentials>, Verification),
    Plain(TcpStream),
    /// It was refused.
    Closed,
}

impl AcceptedStream {
    pub(super) fn new(stream: TcpStream, terms: Option<TlsTerms>) -> Self {
        match terms {
            Some(terms) => Self::New(stream, terms),
            None => Self::Plain(stream),
        }
    }

    /// Completes when the stream is ready for I/O. Returns the client's identity once, right after a TLS handshake.
    pub(super) fn poll_open(&mut self, context: &mut Context<'_>) -> Poll<io::Result<Option<PeerIdentity>>> {
        loop {
            match self {
                Self::Plain(_) | Self::Tls(..) => return Poll::Ready(Ok(None)),
                Self::Closed => return Poll::Ready(Err(ErrorKind::NotConnected.into())),
                Self::New(stream, _) => {
                    let mut first = [0];
                    let mut first = ReadBuf::new(&mut first);
                    ready!(stream.poll_peek(context, &mut first))?;
                    let first = first.filled().first().copied();
                    *self = std::mem::replace(self, Self::Closed).begin(first)?;
                }
                Self::Handshake(accept, credentials) => {
                    let accepted = ready!(Pin::new(accept.as_mut()).poll(context));
                    let credentials = credentials.clone();
                    *self = Self::Closed;
                    let stream = accepted?;
                    let identity = peer_identity(stream.get_ref().1)?;
                    *self = Self::Tls(Box::new(stream), credentials, Verification::default());
                    return Poll::Ready(Ok(Some(identity)));
                }
            }
        }
    }

    /// Fails once the caller's certificate has expired, or its authority is not trusted any more.
    pub(super) fn check(&mut self) -> io::Result<()> {
        let Self::Tls(stream, credentials, last) = self else { return Ok(()) };
        let chain = stream.get_ref().1.peer_certificates().unwrap_or_default();
        credentials
            .check_caller(chain, last)
            .map_err(|error| io::Error::new(ErrorKind::ConnectionAborted, error))
    }

    /// Chooses TLS or plaintext from the first byte, which is `None` if the client has closed the connection.
    fn begin(self, first: Option<u8>) -> io::Result<Self> {
        let Self::New(stream, terms) = self else { return Ok(self) };
        match first {
            Some(HANDSHAKE) => {
                let accept = TlsAcceptor::from(terms.credentials.server()).accept(stream);
                Ok(Self::Handshake(Box::new(accept), terms.credentials))
            }
            Some(_) if !terms.plaintext => Err(io::Error::new(
                ErrorKind::InvalidData,
                "the client connected without TLS; its url for this site must begin with https",
            )),
            _ => Ok(Self::Plain(stream)),
        }
    }

    /// The stream, once it is open.
    pub(super) fn open(&mut self) -> io::Result<Pin<&mut dyn Stream>> {
        match self {
            Self::Plain(stream) => Ok(Pin::new(stream)),
            Self::Tls(stream, ..) => Ok(Pin::new(stream.as_mut())),
            Self::New(..) | Self::Handshake(..) | Self::Closed => Err(ErrorKind::NotConnected.into()),
        }
    }
}

/// Either kind of stream.
pub(super) trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}
