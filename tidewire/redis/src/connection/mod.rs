//! [`Connection`]: the loop that reads commands, runs them and sends their replies.
//!
//! A batch of commands costs one read and one write. Arguments are parsed in place, replies go into one buffer, and
//! timers are used only for large requests and blocked writes.

mod executor;
mod input;
mod lookahead;
mod moving;
pub(super) mod multi;
mod rare_event;
mod writes;

use std::future::poll_fn;
use std::io;
use std::pin::Pin;
use std::sync::atomic::{AtomicBool, Ordering};
use std::task::{Context, Poll, ready};
use std::time::Duration;

use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::time::{Instant, timeout};

use self::executor::{BlockedCommand, Executor, Progress};
use self::input::InputBuffer;
pub(super) use self::rare_event::rare_event;
use super::commands::flags;
use super::error::CommandError;
use super::home::HomeLink;
use super::protocol::{Protocol, RequestParser};
use super::session::Session;
use super::state::Counted;

/// How much input is buffered while replies cannot be sent or a command is blocked. Many libraries send a whole
/// pipeline before they read, and would deadlock with a server that stopped reading at once.
const READ_AHEAD_BYTES: usize = 32 * 1024 * 1024;
/// How long a client may pause within a command that is large enough to count towards the memory budget.
const UPLOAD_PAUSE: Duration = Duration::from_secs(30);
/// How long input is discarded after the last reply. Closing with unread input would reset the connection, and the
/// client might never see that reply.
const LINGER: Duration = Duration::from_secs(1);
/// This many commands count as one I/O operation towards the limit at which Tokio makes a task yield.
const COMMANDS_PER_TURN: usize = 32;

/// A client's byte stream, with or without TLS.
pub(crate) trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Socket for S {}

/// Asks a connection to finish its current command, send its replies and close.
///
/// Setting it wakes nobody, which makes waiting for it free. The connection's own task must set it, and then poll the
/// connection again.
#[derive(Default)]
pub(crate) struct CloseRequest(AtomicBool);

impl CloseRequest {
    pub(crate) fn set(&self) {
        self.0.store(true, Ordering::Relaxed);
    }

    fn is_set(&self) -> bool {
        self.0.load(Ordering::Relaxed)
    }
}

/// One client connection.
pub(crate) struct Connection {
    socket: Box<dyn Socket>,
    input: InputBuffer,
    parser: RequestParser,
    executor: Executor,
    /// How many bytes of the buffered replies have been sent.
    sent: usize,
    /// When the current batch of commands began. The time up to the end of a blocking command does not count.
    began: Option<Instant>,
}

impl Connection {
    pub(crate) fn new(socket: Box<dyn Socket>, session: Session, protocol: Protocol) -> Self {
        let input = InputBuffer::new(session.server.memory.share());
        Self {
            socket,
            input,
            parser: RequestParser::default(),
            executor: Executor::new(session, protocol),
            sent: 0,
            began: None,
        }
    }

    /// Serves the client until one side closes the connection.
    pub(crate) async fn run(mut self, close: &CloseRequest) -> io::Result<()> {
        if !self.executor.session.server.requires_password()
            && let Err(error) = self.executor.session.take_seat()
        {
            self.executor.reply.error(&error);
        }
        loop {
            self.run_buffered_commands(close).await?;
            self.commit(close).await?;
            if let Some(began) = self.began.take()
                && let Some(open) = self.executor.session.server.open.get()
            {
                open.site.latencies().redis.record(began);
            }
            if self.executor.session.subscriptions.is_some() {
                self.deliver_messages().await?;
            }
            if self.executor.session.is_closing {
                self.relay(close, HomeLink::is_settled).await?;
            } else if !close.is_set()
                && let Some(origin) = &mut self.executor.session.placement.origin
            {
                origin.answered = self.input.consumed;
            }
            self.flush().await?;
            if close.is_set() {
                self.relay(close, HomeLink::is_settled).await?;
                return self.socket.shutdown().await;
            }
            if self.executor.session.is_closing {
                return self.linger().await;
            }
            if !self.input.has_unparsed() && !self.receive(close).await? {
                self.executor.session.is_closing = true;
                return self.relay(close, HomeLink::is_settled).await;
            }
        }
    }

    /// Runs the commands that have arrived, or passes them on to the home.
    async fn run_buffered_commands(&mut self, close: &CloseRequest) -> io::Result<()> {
        let mut count = 0_usize;
        while !self.executor.session.is_closing && !close.is_set() {
            let limits = self.executor.session.request_limits();
            let length = match self.parser.parse(self.input.unread_mut(), limits) {
                Ok(Some(length)) => length,
                Ok(None) => {
                    self.input.mark_parsed();
                    break;
                }
                Err(error) => return Box::pin(self.close_with(&error, close)).await,
            };
            if self.executor.session.placement.has_links() && self.pass_on(length, close).await? {
                continue;
            }
            self.began.get_or_insert_with(Instant::now);
            if let Some(error) = self.parser.take_refusal() {
                self.commit(close).await?;
                if close.is_set() {
                    return Ok(());
                }
                self.executor.refuse_oversized(error);
            }
            let blocked = loop {
                if self.executor.session.subscriptions.is_some() {
                    self.deliver_messages().await?;
                }
                let progress = self.executor.run(self.parser.args(&self.input.unread()[..length])).await;
                match progress {
                    Progress::Done => break None,
                    Progress::Blocked(blocked) => break Some(blocked),
                    Progress::CommitFirst => self.commit(close).await?,
                    Progress::NeedsHome => {
                        self.flush().await?;
                        if Box::pin(self.find_home(length, close)).await {
                            break None;
                        }
                    }
                }
                if close.is_set() {
                    return Ok(());
                }
            };
            if !self.executor.session.placement.parked.is_empty() && blocked.is_none() {
                self.resume(length);
            }
            self.input.consume(length);
            if let Some(blocked) = blocked {
                self.flush().await?;
                self.wait_for(blocked, close).await;
            }
            if self.executor.must_commit() {
                self.commit(close).await?;
            }
            if self.executor.must_flush() {
                self.flush().await?;
            }
            if count.is_multiple_of(writes::PREFETCHED_COMMANDS)
                && !self.executor.has_collected()
                && let Some(tree) = self.executor.session.current_tree()
            {
                lookahead::prefetch_gets(tree, self.input.unread());
            }
            count += 1;
            if count.is_multiple_of(COMMANDS_PER_TURN) {
                tokio::task::coop::consume_budget().await;
            }
        }
        Ok(())
    }

    /// Ends the connection with an error, after the replies to all earlier commands.
    async fn close_with(&mut self, error: &CommandError, close: &CloseRequest) -> io::Result<()> {
        self.commit(close).await?;
        self.executor.session.is_closing = true;
        self.relay(close, HomeLink::is_settled).await?;
        self.executor.close_with(error);
        Ok(())
    }

    /// Adds the messages that have arrived by now to the replies.
    async fn deliver_messages(&mut self) -> io::Result<()> {
        let mut due = self.executor.session.subscriptions.as_ref().map_or(0, |all| all.inbox.bytes());
        while due > 0
            && let written @ 1.. = self.executor.write_messages()
        {
            due = due.saturating_sub(written);
            if self.executor.must_flush() {
                self.flush().await?;
            }
        }
        let subscriptions = &mut self.executor.session.subscriptions;
        if subscriptions.as_ref().is_some_and(|all| all.inbox.has_overflowed()) {
            return Err(too_slow());
        }
        subscriptions.take_if(|all| all.is_empty());
        Ok(())
    }

    /// Runs all collected commands. Large replies are sent in between, so that they do not pile up. If the connection
    /// must close by then, the remaining commands never run, like those that have not been read.
    async fn commit(&mut self, close: &CloseRequest) -> io::Result<()> {
        while self.executor.has_collected() {
            self.executor.run_collected().await;
            if self.executor.must_flush() {
                self.flush().await?;
                if close.is_set() {
                    self.executor.discard_collected();
                }
            }
        }
        Ok(())
    }

    /// Waits for input, a message or a request to close. Returns `false` if the client has closed the connection.
    async fn receive(&mut self, close: &CloseRequest) -> io::Result<bool> {
        let max = self.executor.session.request_limits().command_bytes;
        if !self.input.prepare_read(max, self.parser.memory()) {
            Box::pin(self.close_with(&CommandError::BUFFERS_FULL, close)).await?;
            return Ok(true);
        }
        let is_large_upload = self.input.holds_large_command();
        self.executor.session.placement.failures.clear();
        let read = poll_fn(|cx| {
            let has_replies = self.executor.poll_home(cx).is_ready();
            let session = &mut self.executor.session;
            if close.is_set() || session.poll_closing(cx) {
                return Poll::Ready(Ok(true));
            }
            let read = self.input.poll_read(&mut self.socket, cx);
            let has_messages = session.subscriptions.as_ref().is_some_and(|all| all.inbox.bytes() > 0);
            if read.is_pending() && (has_messages || has_replies) { Poll::Ready(Ok(true)) } else { read }
        });
        if is_large_upload { timeout(UPLOAD_PAUSE, read).await? } else { read.await }
    }

    /// Sends all replies. While the client does not take them, its commands are buffered but not run.
    async fn flush(&mut self) -> io::Result<()> {
        self.executor.prepare_flush();
        let replies = self.executor.reply.as_bytes();
        if replies.is_empty() {
            return Ok(());
        }
        let read_ahead = if self.executor.session.rights().is_ok() { READ_AHEAD_BYTES } else { 0 };
        let (socket, input, mut sent) = (&mut self.socket, &mut self.input, std::mem::take(&mut self.sent));
        let inbox = self.executor.session.subscriptions.as_ref().map(|all| &all.inbox);
        poll_fn(|cx| {
            let result = poll_send(socket, cx, replies, &mut sent);
            if result.is_pending() {
                // If no more can be read, the write or its timeout still wakes this task.
                let _stopped = input.poll_read_ahead(socket, cx, read_ahead);
                if inbox
                    .inspect(|inbox| inbox.wake_on_change(cx.waker()))
                    .is_some_and(|inbox| inbox.has_overflowed())
                {
                    return Poll::Ready(Err(too_slow()));
                }
            }
            result
        })
        .await?;
        self.executor.flushed();
        Ok(())
    }

    /// Runs a blocked command to its end, and tells it to give up if the connection is closing.
    async fn wait_for(&mut self, mut blocked: BlockedCommand, close: &CloseRequest) {
        let server = self.executor.session.server.clone();
        let is_blocked = blocked.command.has(flags::BLOCKING);
        self.began.take_if(|_| is_blocked);
        let _counted = is_blocked.then(|| Counted::new(&server.blocked_clients));
        let result = poll_fn(|cx| {
            // A disconnect shows only after all earlier input, so a client that fills the buffer is given up too.
            if !blocked.give_up.is_cancelled()
                && (close.is_set()
                    || self.executor.session.poll_closing(cx)
                    || self.poll_messages(cx).is_ready()
                    || (is_blocked
                        && self.input.poll_read_ahead(&mut self.socket, cx, READ_AHEAD_BYTES).is_ready()))
            {
                blocked.give_up.cancel();
            }
            blocked.reply.as_mut().poll(cx)
        })
        .await;
        let result = match blocked.command.has(flags::WRITE) || is_blocked {
            true => result,
            false => self.executor.check_lease().await.and(result),
        };
        let (session, gave_up) = (&mut self.executor.session, blocked.give_up.is_cancelled());
        // Workers that wait without a timeout do not expect a null, but they do reconnect.
        let is_interrupted = is_blocked
            && gave_up
            && (close.is_set() || session.is_closing || session.placement.origin.is_some());
        let is_null = result.as_ref().is_ok_and(|reply| matches!(reply.as_bytes(), b"*-1\r\n" | b"_\r\n"));
        session.is_closing |= gave_up;
        if !(is_interrupted && is_null) {
            self.executor.finish_blocked(blocked.command, result);
        }
    }

    /// Sends messages to a subscriber whose command is blocked. Completes if that fails.
    fn poll_messages(&mut self, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        while !self.executor.reply.as_bytes().is_empty() || self.executor.write_messages() > 0 {
            self.executor.add_report();
            ready!(poll_send(&mut self.socket, cx, self.executor.reply.as_bytes(), &mut self.sent))?;
            self.sent = 0;
            self.executor.flushed();
        }
        Poll::Pending
    }

    async fn linger(self) -> io::Result<()> {
        let Self { socket, input, parser, executor, .. } = self;
        drop((input, parser, executor));
        close_gently(socket).await
    }
}

/// Closes a connection so that the client sees the last reply, even if it has sent more commands.
pub(super) async fn close_gently(mut socket: Box<dyn Socket>) -> io::Result<()> {
    socket.shutdown().await?;
    let discard = async {
        let mut rest = vec![0; 8 * 1024];
        while socket.read(&mut rest).await.is_ok_and(|length| length > 0) {}
    };
    let _timed_out = timeout(LINGER, discard).await;
    Ok(())
}

fn too_slow() -> io::Error {
    io::Error::other("the subscriber reads its messages too slowly")
}

fn poll_send(
    socket: &mut Box<dyn Socket>,
    cx: &mut Context<'_>,
    bytes: &[u8],
    sent: &mut usize,
) -> Poll<io::Result<()>> {
    while *sent < bytes.len() {
        match ready!(Pin::new(&mut *socket).poll_write(cx, &bytes[*sent..]))? {
            0 => return Poll::Ready(Err(io::ErrorKind::WriteZero.into())),
            written => *sent += written,
        }
    }
    Pin::new(socket).poll_flush(cx)
}
