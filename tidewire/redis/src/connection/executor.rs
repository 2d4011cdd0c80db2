//! [`Executor`]: runs the commands of one connection, and keeps their replies in order. It does no socket I/O.
//!
//! Consecutive writes are collected and committed together. Everything else, including an error, first waits for the
//! collected writes, so that a client reads its own writes.

use std::sync::atomic::Ordering;

use tidewire_core::tree::Tree;
use tokio_util::sync::CancellationToken;

use super::multi::{self, QueuedCommands};
use super::writes::{SubmittedWrites, WriteBatch};
use crate::commands::{self, BlockedReply, Command, Handler, flags};
use crate::data::{self, Keyspace};
use crate::error::CommandError;
use crate::memory::{FREE_BYTES, MemoryShare};
use crate::protocol::{Args, ReplyWriter};
use crate::session::Session;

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
    /// `None` until the first write, and while the writes are being committed.
    writes: Option<Box<WriteBatch>>,
}

impl Executor {
    pub(super) fn new(session: Session) -> Self {
        let reply_share = session.server.memory.share();
        Self { session, reply: ReplyWriter::default(), reply_share, writes: None }
    }

    /// Runs a command, or collects it if it is a write. The caller must complete a blocked command before the next one.
    pub(super) async fn run(&mut self, args: Args<'_>) -> Option<BlockedCommand> {
        if args.is_empty() {
            return None;
        }
        let found = commands::find(args);
        if !self.session.handover.is_empty() {
            Box::pin(self.hand_over(found)).await;
        }
        let admitted = self.admit(found, args);
        if let Ok(command) = admitted
            && matches!(command.handler, Handler::Data(_))
            && command.has(flags::WRITE)
            && self.session.queued.is_none()
        {
            self.session.note_write(command, args);
            let memory = &self.session.server.memory;
            let commands = &mut self.writes.get_or_insert_with(|| WriteBatch::boxed(memory.share())).commands;
            commands.push(command, args);
            if commands.len() >= BATCH_WRITES || commands.bytes() >= BATCH_BYTES {
                self.commit_writes().await;
            }
            return None;
        }
        if self.writes.as_ref().is_some_and(|batch| !batch.commands.is_empty()) {
            self.commit_writes().await;
        }
        if found.is_none() && is_web_request(&args[0]) {
            self.refuse_web_request();
            return None;
        }
        self.reply.begin();
        let result = match admitted.and_then(|command| Ok((command, self.queue(command, args)?))) {
            // A queued command is counted when it runs.
            Ok((_, true)) => return None,
            Ok((command, false)) => match command.handler {
                Handler::Waiting(..) => match self.start(command, args) {
                    Ok(blocked) => return Some(blocked),
                    Err(error) => Err(error),
                },
                Handler::Exec => Box::pin(multi::exec(&mut self.session, &mut self.reply)).await,
                Handler::Data(_) => match self.read(command, args).transpose() {
                    Some(answered) if self.has_lease() => answered,
                    answered => Box::pin(self.finish_read(command, args, answered)).await,
                },
                _ => self.answer(command, args),
            },
            Err(error) => Err(multi::refuse(&mut self.session, found, error)),
        };
        self.finish(found, result);
        if found.is_some_and(|command| command.has(flags::SLOW)) {
            // A pipeline of scans with small replies never waits, and would keep this thread from other connections.
            tokio::task::yield_now().await;
        }
        None
    }

    /// Lets blocked clients take the elements that this connection has added, before its next command runs. Pipelined
    /// pushes do not wait, because each would then need two syncs of its own.
    async fn hand_over(&mut self, next: Option<&'static Command>) {
        let is_push = next.is_some_and(|next| matches!(next.name, "lpush" | "rpush" | "zadd"));
        if is_push && self.writes.as_ref().is_some_and(|batch| !batch.commands.is_empty()) {
            return;
        }
        self.commit_writes().await;
        let handover = std::mem::take(&mut self.session.handover);
        if let Ok(client) = self.session.client() {
            handover.finish(&client.server.pop_queues, &client.tree).await;
        }
    }

    /// Adds a command to the open transaction, if there is one. Returns whether it did.
    fn queue(&mut self, command: &'static Command, args: Args<'_>) -> Result<bool, CommandError> {
        let Some(queued) = self.session.queued.as_mut().filter(|_| QueuedCommands::takes(command)) else {
            return Ok(false);
        };
        queued.push(command, args, self.session.server.limits.command_bytes)?;
        self.reply.status("QUEUED");
        Ok(true)
    }

    /// Runs a command that reads keys. Returns `None` if it has to wait because a seed is being merged.
    fn read(&mut self, command: &Command, args: Args<'_>) -> Result<Option<()>, CommandError> {
        let Handler::Data(run) = command.handler else { return Err(commands::unknown(args)) };
        data::check_keys(command, args)?;
        let (client, reply) = (self.session.client()?, &mut self.reply);
        let viewed =
            client.tree.try_view(|transaction| run(&mut Keyspace { client, transaction }, args, reply));
        let Ok(answered) = viewed else { return Ok(None) };
        answered?;
        self.check_reply_memory(command).map(Some)
    }

    /// Completes a read that has to wait for the merge of a seed, or for the lease.
    async fn finish_read(
        &mut self,
        command: &Command,
        args: Args<'_>,
        mut answered: Option<Result<(), CommandError>>,
    ) -> Result<(), CommandError> {
        loop {
            if let Some(answered) = answered {
                return if self.has_lease() { answered } else { self.check_lease().await.and(answered) };
            }
            let tree = self.session.client()?.tree.clone();
            tree.await_merge().await?;
            answered = self.read(command, args).transpose();
        }
    }

    /// Runs a command that uses no keys and does not wait.
    fn answer(&mut self, command: &Command, args: Args<'_>) -> Result<(), CommandError> {
        let reply = &mut self.reply;
        match command.handler {
            Handler::Immediate(run) => run(&mut self.session, args, reply)?,
            Handler::Shared(run) => run(&self.session.server, args, reply)?,
            // A command with subcommands is found only if none of them matches.
            _ => return Err(commands::unknown(args)),
        }
        self.check_reply_memory(command)
    }

    /// Whether the read that has just been made is known to be current. Always `true` on a site without nodes.
    fn has_lease(&self) -> bool {
        self.session.current_tree().is_none_or(Tree::has_lease)
    }

    /// Waits until the read that has just been made is known to be current, and fails if another node may have taken
    /// over.
    pub(super) async fn check_lease(&mut self) -> Result<(), CommandError> {
        let tree = self.session.client()?.tree.clone();
        Ok(tree.check_lease().await?)
    }

    fn start(&mut self, command: &'static Command, args: Args<'_>) -> Result<BlockedCommand, CommandError> {
        let Handler::Waiting(start, _) = command.handler else { return Err(commands::unknown(args)) };
        data::check_keys(command, args)?;
        if command.has(flags::WRITE) {
            self.session.note_write(command, args);
        }
        let give_up = CancellationToken::new();
        let reply = start(&mut self.session, args, ReplyWriter::new(self.reply.protocol), give_up.clone())?;
        Ok(BlockedCommand { command, reply, give_up })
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
        while let Some(batch) = self.writes.take_if(|batch| !batch.commands.is_empty()) {
            let mut batch = self.commit(batch).await;
            batch.answers.reset(self.reply.protocol);
            self.writes = Some(batch);
        }
    }

    /// Runs a batch until a command needs several writes or its scripts have run for long. Returns the batch with the rest.
    async fn commit(&mut self, mut batch: Box<WriteBatch>) -> Box<WriteBatch> {
        let client = match self.session.take_client() {
            Ok(client) => client,
            Err(error) => {
                for index in 0..batch.commands.len() {
                    self.reply.begin();
                    self.finish(Some(batch.commands.get(index).0), Err(error.clone()));
                }
                batch.commands.clear();
                return batch;
            }
        };
        batch.answers.reset(self.reply.protocol);
        let tree = client.tree.clone();
        let finished = tree.run(SubmittedWrites::new(client, batch, &self.reply)).await;
        let SubmittedWrites { client, mut batch, mut unfinished, count, slow_time } = finished.pipeline;
        self.session.return_client(client);
        if !slow_time.is_zero() {
            // Scripts that write nothing never wait for the disk, and would keep this thread from other connections.
            tokio::task::yield_now().await;
        }
        for (index, outcome) in finished.outcomes.into_iter().take(count).enumerate() {
            let (command, _) = batch.commands.get(index);
            self.reply.begin();
            match (outcome, unfinished.take_if(|(at, _)| *at == index)) {
                (Err(error), _) => self.finish(Some(command), Err(error.into())),
                (Ok(_), Some((_, removal))) => {
                    let result = Box::pin(removal.finish(&tree, &mut self.reply)).await;
                    self.finish(Some(command), result);
                }
                (Ok(_), None) => {
                    let is_ok = batch.answers.copy_to(index, &mut self.reply);
                    let is_ok = self.reply.finish(command.name, Ok(())) && is_ok;
                    self.session.count(Some(command), is_ok);
                }
            }
        }
        batch.commands.remove_first(count);
        batch
    }

    pub(super) fn finish_blocked(&mut self, command: &Command, result: Result<ReplyWriter, CommandError>) {
        self.reply.begin();
        let result =
            result.map(|reply| self.reply.append(&reply)).and_then(|()| self.check_reply_memory(command));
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
