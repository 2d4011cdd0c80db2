//! `MULTI`, `EXEC` and `WATCH`. All commands of a transaction are decided together and share one version.

use std::time::Duration;

use tidewire_cluster::config::Role;
use tidewire_core::error::Error;
use tidewire_core::tree::{Pipeline, Transaction};
use tokio::time::Instant;

use super::writes::{Answers, SMALL_REPLY_BYTES};
use crate::commands::flags::{FAST, LOADING, NOSCRIPT, SLOW, WRITE};
use crate::commands::{self, Access, Command, CommandBatch, Handler};
use crate::data::{self, Client, Keyspace, Watches, conditions};
use crate::error::CommandError;
use crate::memory::MemoryShare;
use crate::protocol::{Args, MAX_REPLY_BYTES, Protocol, ReplyWriter, too_large};
use crate::session::Session;

const FLAGS: u16 = NOSCRIPT | LOADING | FAST;
/// A transaction starts no further script or scan once they have run for this long, because other writers wait for it.
const MAX_SLOW_TIME: Duration = Duration::from_secs(1);
const TOO_SLOW: CommandError =
    CommandError::fixed("ERR its scripts, KEYS and scans ran for more than a second; split the transaction");

pub(crate) const COMMANDS: &[Command] = &[
    Command::new("multi", 1, FLAGS, Handler::Immediate(multi)),
    Command::new("exec", 1, NOSCRIPT | LOADING, Handler::Exec),
    Command::new("discard", 1, FLAGS, Handler::Immediate(discard)),
    Command::new("watch", -2, NOSCRIPT | FAST, Handler::Immediate(watch))
        .with_keys(1, -1, 1)
        .with_access(Access::Tree(Role::Read)),
    Command::new("unwatch", 1, FLAGS, Handler::Immediate(unwatch)),
];

/// The commands between `MULTI` and `EXEC`.
pub(crate) struct QueuedCommands {
    /// `None` once a command was refused, which makes `EXEC` fail.
    commands: Option<CommandBatch>,
    share: MemoryShare,
}

impl QueuedCommands {
    pub(super) fn new(share: MemoryShare) -> Self {
        Self { commands: Some(CommandBatch::default()), share }
    }

    /// Whether a command is queued after `MULTI`, instead of running at once.
    pub(super) fn takes(command: &Command) -> bool {
        !matches!(command.name, "multi" | "exec" | "discard" | "watch" | "quit" | "reset")
    }

    /// Queues a command. If that fails, nothing changes.
    pub(super) fn push(
        &mut self,
        command: &'static Command,
        args: Args<'_>,
        max_bytes: usize,
    ) -> Result<(), CommandError> {
        if command.name == "select" {
            return Err(CommandError::new(
                "SELECT is not allowed in a transaction, which belongs to one tree",
            ));
        }
        let Some(commands) = &mut self.commands else { return Ok(()) };
        if commands.bytes() + args.bytes.len() > max_bytes {
            return Err(CommandError::new(format_args!(
                "the transaction is larger than {max_bytes} bytes; split it"
            )));
        }
        if !self.share.try_resize(commands.memory() + args.bytes.len() + size_of_val(args.spans)) {
            return Err(CommandError::BUFFERS_FULL);
        }
        commands.push(command, args);
        Ok(())
    }
}

/// Notes that a command was refused before it could run or be queued, and returns the error to reply with.
pub(super) fn refuse(session: &mut Session, command: Option<&Command>, error: CommandError) -> CommandError {
    if command.is_some_and(|command| matches!(command.handler, Handler::Exec)) {
        (session.queued, session.watches) = (None, None);
        return discarded(&error);
    }
    if let Some(queued) = &mut session.queued {
        queued.commands = None;
        queued.share.resize(0);
    }
    error
}

fn discarded(reason: &CommandError) -> CommandError {
    let reason = reason.text().strip_prefix(b"ERR ").unwrap_or(reason.text());
    CommandError::from_text([b"EXECABORT Transaction discarded because of: ", reason].concat())
}

fn multi(session: &mut Session, _: Args<'_>, reply: &mut ReplyWriter) -> Result<(), CommandError> {
    if session.queued.is_some() {
        return Err(CommandError::new("MULTI calls can not be nested"));
    }
    session.queued = Some(QueuedCommands::new(session.server.memory.share()));
    reply.ok();
    Ok(())
}

fn discard(session: &mut Session, args: Args<'_>, reply: &mut ReplyWriter) -> Result<(), CommandError> {
    session.queued.take().ok_or(CommandError::fixed("ERR DISCARD without MULTI"))?;
    unwatch(session, args, reply)
}

fn watch(session: &mut Session, args: Args<'_>, reply: &mut ReplyWriter) -> Result<(), CommandError> {
    if session.queued.is_some() {
        return Err(CommandError::new("WATCH inside MULTI is not allowed"));
    }
    commands::find(args).map_or(Ok(()), |command| data::check_keys(command, args))?;
    let client = session.client()?.clone();
    let watches = session.watches.get_or_insert_with(|| Watches::new(client.server.clone()));
    args.skip(1).iter().try_for_each(|key| watches.add(&client, key))?;
    // The watches stay after a refusal. Otherwise a transaction in the same pipeline would run unguarded.
    conditions::check_site(&client)?;
    reply.ok();
    Ok(())
}

fn unwatch(session: &mut Session, _: Args<'_>, reply: &mut ReplyWriter) -> Result<(), CommandError> {
    session.watches = None;
    reply.ok();
    Ok(())
}

/// A transaction on its way through the tree.
pub(super) struct Execution {
    client: Client,
    pub(super) commands: CommandBatch,
    watches: Option<Watches>,
    protocol: Protocol,
    answers: Answers,
    /// Whether the commands ran, which they do not if a watched key has changed.
    has_run: Result<bool, CommandError>,
    /// Accounts for `commands`.
    _share: MemoryShare,
}

fn each(commands: &CommandBatch) -> impl Iterator<Item = &'static Command> {
    (0..commands.len()).map(move |index| commands.get(index).0)
}

impl Execution {
    fn new(client: Client, commands: CommandBatch, share: MemoryShare, protocol: Protocol) -> Self {
        let answers = Answers::new(client.server.memory.share());
        Self { client, commands, watches: None, protocol, answers, has_run: Ok(false), _share: share }
    }

    /// Ends the open transaction and returns it, if it can be a step of a batch. Otherwise nothing changes, and
    /// [`exec`] must run it. A transaction that only reads is taken only if it follows a write.
    pub(super) fn for_batch(
        session: &mut Session,
        protocol: Protocol,
        follows_write: bool,
    ) -> Option<Box<Self>> {
        let commands = session.queued.as_ref()?.commands.as_ref()?;
        // A command such as `HELLO` changes how the commands after the transaction run.
        let needs_connection = each(commands).any(|command| matches!(command.handler, Handler::Immediate(_)));
        let shares_sync = follows_write || each(commands).any(|command| command.has(WRITE));
        if needs_connection || !shares_sync || session.watches.is_some() {
            return None;
        }
        let client = session.client().ok()?.clone();
        let queued = session.queued.take()?;
        let execution = Box::new(Self::new(client, queued.commands?, queued.share, protocol));
        execution.note_writes(session);
        Some(execution)
    }

    /// Whether any of the commands has this flag.
    pub(super) fn has(&self, flag: u16) -> bool {
        each(&self.commands).any(|command| command.has(flag))
    }

    pub(super) fn reply_bytes(&self) -> usize {
        self.answers.bytes()
    }

    pub(super) fn discard_answers(&mut self) {
        self.answers.reset(self.protocol);
    }

    fn note_writes(&self, session: &mut Session) {
        for (command, args) in (0..self.commands.len()).map(|index| self.commands.get(index)) {
            if command.has(WRITE) {
                session.note_write(command, args);
            }
        }
    }

    /// Writes the reply to `EXEC`. Everything that the transaction wrote or read must be durable.
    pub(super) fn reply(&self, session: &mut Session, reply: &mut ReplyWriter) -> Result<(), CommandError> {
        if self.has_run.clone()? {
            session.is_in_exec = true;
            write_replies(session, self, reply);
            session.is_in_exec = false;
        } else {
            reply.null_array();
        }
        Ok(())
    }

    /// Runs all commands but those that need the connection.
    fn run(&mut self, transaction: &mut Transaction<'_>) -> Result<bool, CommandError> {
        self.discard_answers();
        if self.watches.is_some() && self.has(WRITE) {
            conditions::check_site(&self.client).map_err(|error| discarded(&error))?;
        }
        if self.watches.as_ref().is_some_and(|watches| !watches.are_intact(self.client.database, transaction))
        {
            return Ok(false);
        }
        let mut keyspace = Keyspace { client: &self.client, transaction };
        let mut slow_time = Duration::ZERO;
        for index in 0..self.commands.len() {
            let (command, _) = self.commands.get(index);
            if matches!(command.handler, Handler::Immediate(_)) {
                continue;
            }
            let started = command.has(SLOW).then(Instant::now);
            if started.is_some() && slow_time > MAX_SLOW_TIME {
                return Err(discarded(&TOO_SLOW));
            }
            // Redis checks its memory before a transaction starts, so a full memory never lets half of one through.
            // Nor must an unreadable value, a key that the site does not store or a command that it may not decide.
            let result = self.answers.decide(&mut keyspace, &self.commands, index);
            if result.as_ref().is_err_and(CommandError::causes_retry) {
                return result.map(|()| false);
            }
            if let Some(error) = result.err().or_else(|| self.answers.replied_error(index))
                && (error.text().starts_with(b"OOM ")
                    || keyspace.has_failed_read()
                    || conditions::is_refusal(&self.client, &error)
                    || data::is_about_interest(&error))
            {
                return Err(discarded(&error));
            }
            slow_time += started.map_or(Duration::ZERO, |started| started.elapsed());
            if self.answers.bytes() > MAX_REPLY_BYTES - 1024 {
                return Err(discarded(&too_large("exec")));
            }
        }
        Ok(true)
    }
}

impl Pipeline for Execution {
    fn steps(&self) -> usize {
        1
    }

    fn bytes(&self) -> usize {
        self.commands.bytes()
    }

    fn decide(&mut self, _: usize, transaction: &mut Transaction<'_>) -> Result<(), Error> {
        if let Err(refusal) = transaction.check_gate()
            && each(&self.commands).any(data::is_update)
        {
            return Err(refusal);
        }
        self.has_run = transaction.atomically(|transaction| self.run(transaction));
        Ok(())
    }
}

/// Runs the open transaction on its own.
pub(super) async fn exec(session: &mut Session, reply: &mut ReplyWriter) -> Result<(), CommandError> {
    let queued = session.queued.take().ok_or(CommandError::fixed("ERR EXEC without MULTI"))?;
    let (watches, share) = (session.watches.take(), queued.share);
    let commands = queued
        .commands
        .ok_or(CommandError::fixed("EXECABORT Transaction discarded because of previous errors."))?;
    if watches.as_ref().is_some_and(Watches::include_unstored_key)
        && each(&commands).any(|command| command.has(WRITE))
    {
        return Err(discarded(&data::DEPENDS_ON_UNSTORED_KEY));
    }
    if each(&commands).any(|command| command.has(SLOW)) {
        // A pipeline of transactions that only read would otherwise keep this thread from other connections.
        tokio::task::yield_now().await;
    }
    let client = session.client()?.clone();
    let prefetch = client.tree.prefetch(commands.value_uses());
    prefetch.fetch().await;
    if watches.as_ref().is_some_and(|watches| !watches.are_intact_outside(client.database)) {
        reply.null_array();
        return Ok(());
    }
    let tree = client.tree.clone();
    let mut execution = Execution::new(client, commands, share, reply.protocol);
    execution.watches = watches;
    execution.note_writes(session);
    if execution.has(WRITE) {
        let finished = tree.run(execution).await;
        finished.outcomes.into_iter().try_for_each(|outcome| outcome.map(drop))?;
        execution = finished.pipeline;
    } else {
        execution.has_run = tree.fetch_view(|view| execution.run(view)).await?;
    }
    execution.reply(session, reply)?;
    drop(execution);
    session.finish_publishing().await;
    Ok(())
}

/// Writes the replies of a transaction that has run, and runs the commands that need the connection. The writes have
/// happened by now, so only those commands can still fail for the size of their replies.
fn write_replies(session: &mut Session, execution: &Execution, reply: &mut ReplyWriter) {
    let mut room = MAX_REPLY_BYTES.saturating_sub(execution.answers.bytes());
    reply.array(execution.commands.len());
    for index in 0..execution.commands.len() {
        let (command, args) = execution.commands.get(index);
        let is_ok = if let Handler::Immediate(run) = command.handler {
            let mut own = ReplyWriter::new(reply.protocol);
            let result = run(session, args, &mut own);
            let fits = own.current_len() <= room.max(SMALL_REPLY_BYTES);
            let is_ok = own.finish(command.name, if fits { result } else { Err(too_large("exec")) });
            room = room.saturating_sub(own.as_bytes().len());
            reply.append_committed(own.as_bytes());
            reply.protocol = own.protocol;
            is_ok
        } else {
            execution.answers.copy_to(index, reply)
        };
        session.count(Some(command), is_ok);
    }
}
