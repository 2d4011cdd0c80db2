//! An accepted TCP connection that the listener can close. It also closes itself if it has no link for too long, or
//! sends too many bytes before a peer is admitted on it.

use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::time::{Instant, Sleep, sleep_until};
use tokio_util::sync::WaitForCancellationFutureOwned;
use tonic::transport::server::Connected;

use super::accepted_stream::AcceptedStream;
use super::config::STRANGER_BUDGET;
use super::pending_connections::Visitor;

/// The task of a connection lives as long as its socket works: failing the socket ends the task.
pub(super) struct Socket {
    stream: AcceptedStream,
    visitor: Arc<Visitor>,
    killed: Pin<Box<WaitForCancellationFutureOwned>>,
    check: Pin<Box<Sleep>>,
    /// The number of bytes that the client may still send, or `None` once a peer was admitted.
    budget: Option<usize>,
}

impl Socket {
    pub(super) fn new(stream: AcceptedStream, visitor: Arc<Visitor>) -> Self {
        let killed = Box::pin(visitor.kill.clone().cancelled_owned());
        let check = Box::pin(sleep_until(visitor.deadline().unwrap_or_else(Instant::now)));
        Self { stream, visitor, killed, check, budget: Some(STRANGER_BUDGET) }
    }

    /// Fails if the connection must close. Every operation that may wait for the client calls this first, to register
    /// for the wakeup.
    fn alive(&mut self, context: &mut Context<'_>) -> io::Result<()> {
        let over = |why| Err(io::Error::new(io::ErrorKind::ConnectionAborted, why));
        if self.killed.as_mut().poll(context).is_ready() {
            return over("the listener closed the connection");
        }
        while self.check.as_mut().poll(context).is_ready() {
            match self.visitor.deadline() {
                Some(deadline) => {
                    self.stream.check()?;
                    self.check.as_mut().reset(deadline);
                }
                None => return over("no Hello in time"),
            }
        }
        Ok(())
    }

    /// Completes when the connection is established, including any TLS handshake.
    fn poll_open(&mut self, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.alive(context)?;
        match ready!(self.stream.poll_open(context)) {
            Ok(identity) => identity.into_iter().for_each(|identity| self.visitor.has_proven(identity)),
            Err(error) => {
                self.visitor.fails(&error);
                return Poll::Ready(Err(error));
            }
        }
        Poll::Ready(Ok(()))
    }

    /// Counts received bytes. Fails if an unknown client has exceeded its budget.
    fn count(&mut self, bytes: usize) -> io::Result<()> {
        let Some(left) = self.budget else { return Ok(()) };
        self.budget = left.checked_sub(bytes);
        if self.budget.is_some() || self.visitor.was_admitted() {
            return Ok(());
        }
        self.budget = Some(0);
        Err(io::Error::new(
            io::ErrorKind::ConnectionAborted,
            "the client sent too many bytes before a Hello was accepted",
        ))
    }
}

impl Drop for Socket {
    fn drop(&mut self) {
        self.visitor.gone();
    }
}

impl Connected for Socket {
    type ConnectInfo = Arc<Visitor>;

    fn connect_info(&self) -> Arc<Visitor> {
        self.visitor.clone()
    }
}

impl AsyncRead for Socket {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.poll_open(context))?;
        let before = buffer.filled().len();
        ready!(self.stream.open()?.poll_read(context, buffer))?;
        Poll::Ready(self.count(buffer.filled().len() - before))
    }
}

impl AsyncWrite for Socket {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_open(context))?;
        self.stream.open()?.poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_open(context))?;
        self.stream.open()?.poll_write_vectored(context, slices)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.alive(context)?;
        self.stream.open()?.poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.alive(context)?;
        // A stream that was never opened needs no shutdown.
        self.stream.open().map_or(Poll::Ready(Ok(())), |stream| stream.poll_shutdown(context))
    }
}
