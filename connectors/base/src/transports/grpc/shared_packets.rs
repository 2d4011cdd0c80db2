//! [`SharedPackets`]: lets small frames that several links send at the same moment leave in one packet.
//!
//! HTTP/2 writes a frame as soon as it has one, and the runtime runs a connection's task right after the link that woke it.
//! The heartbeats of a pulse would each get a packet, whose headers are twice their size. So a small write first yields to
//! the tasks that are ready to run. It never waits for a timer.

use std::io;
use std::pin::{Pin, pin};
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tonic::transport::server::Connected;

/// A write of this size nearly fills a packet, and leaves at once.
const FULL_BYTES: usize = 1_200;

/// A connection, above any TLS, whose small writes wait for as long as they keep growing.
pub(super) struct SharedPackets<S> {
    stream: S,
    /// The size of the write that is waiting, or 0.
    waiting_bytes: usize,
}

impl<S> SharedPackets<S> {
    pub(super) fn new(stream: S) -> Self {
        Self { stream, waiting_bytes: 0 }
    }
}

impl<S: Connected> Connected for SharedPackets<S> {
    type ConnectInfo = S::ConnectInfo;

    fn connect_info(&self) -> S::ConnectInfo {
        self.stream.connect_info()
    }
}

impl<S: AsyncRead + Unpin> AsyncRead for SharedPackets<S> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_read(context, buffer)
    }
}

impl<S: AsyncWrite + Unpin> AsyncWrite for SharedPackets<S> {
    fn poll_write(self: Pin<&mut Self>, context: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        self.poll_write_vectored(context, &[io::IoSlice::new(bytes)])
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        slices: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        let bytes = slices.iter().map(|slice| slice.len()).sum();
        if self.waiting_bytes < bytes && bytes < FULL_BYTES {
            self.waiting_bytes = bytes;
            // Wakes this task when the others have run. It calls again with whatever frames they have added.
            ready!(pin!(tokio::task::yield_now()).poll(context));
        }
        let written = ready!(Pin::new(&mut self.stream).poll_write_vectored(context, slices));
        self.waiting_bytes = 0;
        Poll::Ready(written)
    }

    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

#[cfg(test)]
mod tests {
    use futures::FutureExt;
    use tokio::io::AsyncWriteExt;

    use super::*;

    #[tokio::test(start_paused = true)]
    async fn a_small_write_leaves_when_it_stops_growing_and_a_large_one_at_once() {
        let mut connection = SharedPackets::new(Vec::new());
        let mut offer = |bytes| connection.write(&vec![0; bytes]).now_or_never().map(Result::unwrap);
        assert_eq!([40, 80, 120, 120].map(&mut offer), [None, None, None, Some(120)]);
        assert_eq!([40, FULL_BYTES, FULL_BYTES].map(&mut offer), [None, Some(FULL_BYTES), Some(FULL_BYTES)]);

        let start = tokio::time::Instant::now();
        connection.write_all(b"alone").await.unwrap();
        assert!(start.elapsed().is_zero() && connection.stream.ends_with(b"alone"));
    }
}
