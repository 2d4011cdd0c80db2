//! [`MessageStream`]: a connection as a byte stream, and the state that the stream shares with the endpoint.

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::task::AtomicWaker;
use parking_lot::Mutex;
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::sync::Notify;
use tokio::time::{Instant, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use super::MessageSocket;
use super::connection::{Connection, Step};
use super::endpoint::EndpointHandle;
use super::inbound::Inbound;
use super::packet::Packet;

/// A connection, and the means to wake the three parties that wait for it.
#[derive(Debug)]
pub(super) struct SharedConnection {
    pub(super) id: u64,
    remote: String,
    state: Mutex<Connection>,
    reader: AtomicWaker,
    writer: AtomicWaker,
    transmitter: Notify,
}

impl SharedConnection {
    /// Takes a packet without waiting, so that a slow reader never delays other links.
    pub(super) fn receive(&self, packet: Packet) {
        self.state.lock().receive(packet, Instant::now());
        self.reader.wake();
        self.transmitter.notify_one();
    }

    pub(super) fn fail(&self, kind: io::ErrorKind, cause: impl Into<String>) {
        self.state.lock().fail(kind, cause);
        self.reader.wake();
        self.writer.wake();
        self.transmitter.notify_one();
    }

    /// Sends the connection's packets until it ends, and returns its ID.
    pub(super) async fn transmit(self: Arc<Self>, socket: &dyn MessageSocket, send_timeout: Duration) -> u64 {
        loop {
            let step = self.state.lock().step(Instant::now());
            match step {
                Step::Send(id, packet) => {
                    if matches!(packet, Packet::Data { .. }) {
                        self.writer.wake();
                    }
                    let sent = timeout(send_timeout, socket.send(&self.remote, packet.encode(id))).await;
                    if let Err(error) = sent.unwrap_or_else(|_| Err(io::ErrorKind::TimedOut.into())) {
                        self.fail(error.kind(), format!("cannot send a message: {error}"));
                    }
                }
                Step::Wait(None) => self.transmitter.notified().await,
                Step::Wait(Some(time)) => _ = timeout_at(time, self.transmitter.notified()).await,
                Step::End => {
                    self.reader.wake();
                    self.writer.wake();
                    return self.id;
                }
            }
        }
    }
}

/// Dropping the stream resets its connection at once. The task of a link keeps it long enough for the last frames.
#[derive(Debug)]
pub(super) struct MessageStream {
    connection: Arc<SharedConnection>,
    /// The window stays small until this is cancelled.
    admission: Option<CancellationToken>,
    endpoint: Option<Arc<EndpointHandle>>,
}

impl MessageStream {
    pub(super) fn new(id: u64, remote: &str, state: Connection) -> Self {
        let (reader, writer, transmitter) = Default::default();
        let (remote, state) = (remote.to_owned(), Mutex::new(state));
        let connection = Arc::new(SharedConnection { id, remote, state, reader, writer, transmitter });
        Self { connection, admission: None, endpoint: None }
    }

    pub(super) fn connection(&self) -> Arc<SharedConnection> {
        self.connection.clone()
    }

    pub(super) fn remote(&self) -> &str {
        &self.connection.remote
    }

    /// Keeps the endpoint running for as long as this stream exists.
    pub(super) fn keep_running(&mut self, endpoint: Arc<EndpointHandle>) {
        self.endpoint = Some(endpoint);
    }

    /// Gives the caller a full window once `admission` is cancelled.
    pub(super) fn widen_after(&mut self, admission: CancellationToken) {
        self.admission = Some(admission);
    }

    /// Waits until the handshake of an outgoing stream is complete, and gives the other end a full window.
    pub(super) async fn established(&self) -> io::Result<()> {
        poll_fn(|context| {
            self.connection.reader.register(context.waker());
            let mut state = self.connection.state.lock();
            state.check()?;
            if !state.is_established() {
                return Poll::Pending;
            }
            state.widen();
            Poll::Ready(Ok(()))
        })
        .await
    }
}

impl AsyncRead for MessageStream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let is_newly_admitted = self.admission.take_if(|admission| admission.is_cancelled()).is_some();
        self.connection.reader.register(context.waker());
        let mut state = self.connection.state.lock();
        if is_newly_admitted {
            state.widen();
        }
        let has_read = state.inbound.read(buffer);
        if state.inbound.is_report_due() {
            self.connection.transmitter.notify_one();
        }
        if has_read {
            return Poll::Ready(Ok(()));
        }
        state.check()?;
        Poll::Pending
    }
}

impl AsyncWrite for MessageStream {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.connection.writer.register(context.waker());
        let mut state = self.connection.state.lock();
        state.check()?;
        let count = state.write(bytes);
        if count == 0 && !bytes.is_empty() {
            return Poll::Pending;
        }
        self.connection.transmitter.notify_one();
        Poll::Ready(Ok(count))
    }

    fn poll_flush(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        Poll::Ready(self.connection.state.lock().check())
    }

    fn poll_shutdown(self: Pin<&mut Self>, _: &mut Context<'_>) -> Poll<io::Result<()>> {
        self.connection.state.lock().outbound.finish();
        self.connection.transmitter.notify_one();
        Poll::Ready(Ok(()))
    }
}

impl Drop for MessageStream {
    fn drop(&mut self) {
        self.connection.fail(io::ErrorKind::ConnectionAborted, "the link was dropped");
        self.connection.state.lock().inbound = Inbound::new();
    }
}
