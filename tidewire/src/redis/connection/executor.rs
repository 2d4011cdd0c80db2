//! [`Executor`]: runs the commands of one connection, and keeps their replies in order. It does no socket I/O.
//!
//! Consecutive writes are collected and committed together. Everything else, including an error, first waits for the
//! collected writes, so that a client reads its own writes.

use std::sync::atomic::Ordering;

use tokio_util::sync::CancellationToken;

use crate::redis::commands::{self, BlockedReply, Command, CommandBatch, Handler, flags};
use crate::redis::error::CommandError;
use crate::redis::memory::{FREE_BYTES, MemoryShare};
use crate::redis::protocol::{Args, ReplyWriter};
use crate::redis::session::Session;

/// Replies are sent once they have this many bytes, even if more commands are waiting.
const FLUSH_BYTES: usize = 64 * 1024;
/// Collected writes are committed once there are this many, or once they have this many bytes.
const BATCH_WRITES: usize = 1024;
const BATCH_BYTES: usize = 256 * 1024;

/// A command that waits for something other than the disk.
pub(super) struct BlockedCommand {
    pub(super) command: &'static Command,
    pub(super) reply: BlockedReply,
    pub(super) give_up: CancellationToken,
}

/// The commands in progress on one connection, and their replies.
pub(super) struct Executor {
    pub(super) session: Session,
    pub(super) reply: ReplyWriter,
    reply_share: MemoryShare,
    writes: CommandBatch,
}

impl Executor {
    pub(super) fn new(session: Session) -> Self {
        let reply_share = session.server.memory.share();
        Self { session, reply: ReplyWriter::default(), reply_share, writes: CommandBatch::default() }
    }

    /// Runs a command, or collects it if it is a write. The caller must complete a blocked command before the next one.
    pub(super) async fn run(&mut self, args: Args<'_>) -> Option<BlockedCommand> {
        if args.is_empty() {
            return None;
        }
        let found = commands::find(args);
        let admitted = self.admit(found, args);
        if let Ok(command) = admitted
            && let Handler::Write(_) = command.handler
        {
            self.writes.push(command, args);
            if self.writes.len() >= BATCH_WRITES || self.writes.bytes() >= BATCH_BYTES {
                self.commit_writes().await;
            }
            return None;
        }
        if !self.writes.is_empty() {
            self.commit_writes().await;
        }
        if found.is_none() && is_web_request(&args[0]) {
            self.refuse_web_request();
            return None;
        }
        self.reply.begin();
        let result = match admitted.map(|command| (command, command.handler)) {
            Ok((command, Handler::Immediate(run))) => {
                run(&mut self.session, args, &mut self.reply).and_then(|()| self.check_reply_memory(command))
            }
            Ok((command, Handler::Blocking(start))) => {
                let (reply, give_up) = (ReplyWriter::new(self.reply.protocol), CancellationToken::new());
                match start(&mut self.session, args, reply, give_up.clone()) {
                    Ok(reply) => return Some(BlockedCommand { command, reply, give_up }),
                    Err(error) => Err(error),
                }
            }
            // Writes were collected above. A command with subcommands is found only if none of them matches.
            Ok((_, Handler::Write(_) | Handler::Subcommands)) => Err(commands::unknown(args)),
            Err(error) => Err(error),
        };
        self.finish(found, result);
        None
    }

    fn admit(
        &mut self,
        found: Option<&'static Command>,
        args: Args<'_>,
    ) -> Result<&'static Command, CommandError> {
        let command = found.ok_or_else(|| commands::unknown(args))?;
        command.check_arity(args.len())?;
        self.session.admit(command)?;
        Ok(command)
    }

    /// Commits the collected writes in order, and appends their replies.
    pub(super) async fn commit_writes(&mut self) {
        if self.writes.is_empty() {
            return;
        }
        let writes = std::mem::take(&mut self.writes);
        for index in 0..writes.len() {
            let (command, args) = writes.get(index);
            self.reply.begin();
            let result = self.write(command, args).await;
            self.finish(Some(command), result);
        }
    }

    async fn write(&mut self, command: &Command, args: Args<'_>) -> Result<(), CommandError> {
        let Handler::Write(prepare) = command.handler else { return Err(commands::unknown(args)) };
        let (key, value) = prepare(args)?;
        self.session.tree()?.put(key, value).await?;
        self.reply.ok();
        Ok(())
    }

    pub(super) fn finish_blocked(&mut self, command: &Command, result: Result<ReplyWriter, CommandError>) {
        self.reply.begin();
        let result = result.map(|reply| self.reply.append(&reply));
        self.finish(Some(command), result);
    }

    fn finish(&mut self, command: Option<&Command>, result: Result<(), CommandError>) {
        let is_ok = self.reply.finish(command.map_or("", |command| command.name), result);
        self.session.count(command, is_ok);
    }

    /// Refuses a large reply that does not fit into the memory budget. The reply to a write is never refused, because
    /// the write has already happened.
    fn check_reply_memory(&mut self, command: &Command) -> Result<(), CommandError> {
        let fits = self.reply.current_len() <= FREE_BYTES
            || command.has(flags::WRITE)
            || self.reply_share.try_resize(self.reply.as_bytes().len());
        if fits { Ok(()) } else { Err(CommandError::BUFFERS_FULL) }
    }

    /// Ends the connection with an error, after the replies to all earlier commands.
    pub(super) async fn close_with(&mut self, error: &CommandError) {
        self.commit_writes().await;
        self.reply.error(error);
        self.session.is_closing = true;
    }

    fn refuse_web_request(&mut self) {
        if !self.session.server.has_logged_web_request.swap(true, Ordering::Relaxed) {
            tracing::warn!(
                "closed a redis connection that sent an HTTP request; a client uses the wrong port, or a web page is \
                 trying to send commands"
            );
        }
        self.reply.clear();
        self.session.is_closing = true;
    }

    /// Whether the replies must be sent before the next command runs.
    pub(super) fn must_flush(&mut self) -> bool {
        let length = self.reply.as_bytes().len();
        length > FREE_BYTES && (length >= FLUSH_BYTES || !self.reply_share.try_resize(length))
    }

    pub(super) fn prepare_flush(&mut self) {
        self.session.end_batch();
        self.reply_share.resize(self.reply.as_bytes().len());
    }

    pub(super) fn flushed(&mut self) {
        self.reply.clear();
        self.reply_share.resize(0);
    }
}

/// A web page can make a browser send an HTTP request whose body contains commands. These lines come before the body.
fn is_web_request(name: &[u8]) -> bool {
    name.eq_ignore_ascii_case(b"post")
        || name.get(..5).is_some_and(|start| start.eq_ignore_ascii_case(b"host:"))
}
