//! The steps of a connection whose tree has its home on another site.

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use std::time::Duration;

use bytes::Bytes;
use tokio::io::{AsyncRead, AsyncReadExt, ReadBuf};
use tokio::time::sleep;

use super::{CloseRequest, Connection, READ_AHEAD_BYTES, close_gently};
use crate::error::CommandError;
use crate::home::{Departure, HomeLink};
use crate::memory::MemoryShare;
use crate::protocol::ReplyWriter;

/// After this wait, the end of a client's input means that it has given up, so its commands must not run late. Before,
/// it may have closed only its sending side, as `nc` does.
const HALF_CLOSED_WAIT: Duration = Duration::from_secs(1);

/// A link to the home, and the command that has caused the move.
pub(super) struct ConnectionMove {
    link: HomeLink,
    command: Vec<u8>,
}

impl CloseRequest {
    async fn wait(&self) {
        poll_fn(|_| if self.is_set() { Poll::Ready(()) } else { Poll::Pending }).await;
    }
}

impl Connection {
    /// Waits for the home of the parsed command, which has `length` bytes. Returns `None` if that is this site.
    pub(super) async fn find_home(
        &mut self,
        length: usize,
        close: &CloseRequest,
    ) -> Result<Option<ConnectionMove>, CommandError> {
        let mut departure = Departure::new(&mut self.executor.session, self.executor.reply.protocol)?;
        let client_left = async {
            sleep(HALF_CLOSED_WAIT).await;
            poll_fn(|cx| self.input.poll_read_ahead(&mut self.socket, cx, READ_AHEAD_BYTES)).await;
        };
        let found = tokio::select! { biased;
            () = close.wait() => None,
            () = client_left => None,
            found = departure.find_home() => Some(found?),
        };
        let Some(link) = found.ok_or_else(|| departure.failure())? else { return Ok(None) };
        // The parser has unquoted an inline command in place, so the command is encoded again.
        let (args, mut command) = (self.parser.args(&self.input.unread()[..length]), ReplyWriter::default());
        command.array(args.len());
        for argument in args.iter() {
            command.begin();
            command.bulk(argument);
        }
        self.input.consume(length);
        Ok(Some(ConnectionMove { link, command: command.as_bytes().to_vec() }))
    }

    /// Copies bytes between the client and the home until the connection ends.
    pub(super) async fn pass_on(self, moved: ConnectionMove, close: &CloseRequest) -> io::Result<()> {
        // The session keeps the client's seat, and watches its token.
        let Self { mut socket, input, parser, executor, .. } = self;
        let bytes = Bytes::from([moved.command.as_slice(), input.unread()].concat());
        drop((input, parser, moved.command));
        let buffered = BufferedInput::new(bytes, executor.session.server.memory.share());
        let (commands, replies) = tokio::io::split(&mut socket);
        moved.link.carry(buffered.chain(commands), replies, close.wait()).await?;
        drop(executor);
        if close.is_set() { Ok(()) } else { close_gently(socket).await }
    }
}

/// The input that had arrived before the move. Its memory is released once it is read.
struct BufferedInput {
    bytes: Bytes,
    share: MemoryShare,
}

impl BufferedInput {
    fn new(bytes: Bytes, mut share: MemoryShare) -> Self {
        share.resize(bytes.len());
        Self { bytes, share }
    }
}

impl AsyncRead for BufferedInput {
    fn poll_read(
        mut self: Pin<&mut Self>,
        _: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let length = self.bytes.len().min(buffer.remaining());
        buffer.put_slice(&self.bytes.split_to(length));
        if self.bytes.is_empty() {
            self.bytes = Bytes::new();
            self.share.resize(0);
        }
        Poll::Ready(Ok(()))
    }
}
