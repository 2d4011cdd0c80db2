//! [`Executor`]: runs the commands of one connection, and keeps their replies in order. It does no socket I/O.
//!
//! Writes and transactions are collected and committed together. Once a write is waiting, reads of keys are collected
//! too: they see the earlier writes of their batch, and their replies wait for the same sync. Everything else, including
//! an error, first waits for the collected commands.

use std::sync::atomic::Ordering;
use std::task::{Context, Poll, ready};

use tidewire_core::tree::{Access, FetchedValues, Tree};
use tokio_util::sync::CancellationToken;

use super::multi::{self, Execution, QueuedCommands};
use super::writes::{FLUSH_BYTES, Step, SubmittedWrites, WriteBatch, is_key_read};
use crate::commands::{self, BlockedReply, Command, Handler, flags};
use crate::data::{self, Client, Handover, Keyspace};
use crate::error::CommandError;
use crate::home::{self, Departure, Greeting, LinkEnd, Report, Route};
use crate::memory::{FREE_BYTES, MemoryShare};
use crate::protocol::{Args, MAX_REPLY_BYTES, Protocol, ReplyWriter};
use crate::pubsub::{self, events};
use crate::session::Session;

/// What has become of a command.
pub(super) enum Progress {
    /// It has its reply, or has been collected.
    Done,
    /// It has not run. The caller must run the collected commands, and then pass it again.
    CommitFirst,
    /// It has not run. The caller must wait for the tree's home, and then move there or pass it again.
    NeedsHome,
    /// The caller must complete it before the next command.
    Blocked(BlockedCommand),
}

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
    /// Until this is set, no command has to lock the session's `script_handover`.
    has_sent_script: bool,
    /// `None` until the first write, and while the writes are being committed.
    writes: Option<Box<WriteBatch>>,
    /// The values that were read from disk for the next read.
    fetched: FetchedValues,
    /// Set once a command gets no reply. Only this many bytes are still sent, or a later reply would pass for its own.
    replies_end: Option<usize>,
    /// The size of the buffered replies that have their [`Report`].
    reported: usize,
}

impl Executor {
    pub(super) fn new(session: Session, protocol: Protocol) -> Self {
        let reply_share = session.server.memory.share();
        Self {
            session,
            reply: ReplyWriter::new(protocol),
            reply_share,
            has_sent_script: false,
            writes: None,
            fetched: FetchedValues::default(),
            replies_end: None,
            reported: 0,
        }
    }

    /// Runs a command, or collects it so that it shares a sync with others.
    pub(super) async fn run(&mut self, args: Args<'_>) -> Progress {
        if args.is_empty() || self.replies_end.is_some() {
            return Progress::Done;
        }
        let found = commands::find(args);
        self.has_sent_script |= found.is_some_and(|command| command.name.starts_with("eval"));
        if !self.session.handover.is_empty() {
            // Pipelined pushes do not wait for blocked clients, because each would then need two syncs of its own.
            if !self.has_collected() {
                let handover = std::mem::take(&mut self.session.handover);
                Box::pin(self.hand_over(handover)).await;
            } else if !found.is_some_and(|command| matches!(command.name, "lpush" | "rpush" | "zadd")) {
                return Progress::CommitFirst;
            }
        }
        if !self.has_collected()
            && let Some(handover) = self.take_script_handover()
        {
            Box::pin(self.hand_over(handover)).await;
        }
        let admitted = match self.admit(found, args) {
            Ok((command, Route::Here)) => Ok(command),
            Ok((_, route)) => return self.leave(&route),
            Err(error) => Err(error),
        };
        if let Ok(command) = admitted
            && self.collect(command, args)
        {
            return Progress::Done;
        }
        if self.has_collected() {
            return Progress::CommitFirst;
        }
        if found.is_none() && self.run_without_reply(args) {
            return Progress::Done;
        }
        self.reply.begin();
        let result = match admitted.and_then(|command| Ok((command, self.queue(command, args)?))) {
            // A queued command is counted when it runs.
            Ok((_, true)) => return Progress::Done,
            Ok((command, false)) => match command.handler {
                Handler::Waiting(..) => match self.start(command, args) {
                    Ok(blocked) => return Progress::Blocked(blocked),
                    Err(error) => Err(error),
                },
                Handler::Exec => Box::pin(multi::exec(&mut self.session, &mut self.reply)).await,
                Handler::Data(_) if self.may_read_disk(command, args) => {
                    Box::pin(self.read_committed(command, args)).await
                }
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
        Progress::Done
    }

    /// Handles the requests that are not Redis commands, and returns whether this is one.
    fn run_without_reply(&mut self, args: Args<'_>) -> bool {
        if is_web_request(&args[0]) {
            self.refuse_web_request();
            return true;
        }
        Greeting::apply_update(&mut self.session, args)
            .map(|protocol| self.reply.protocol = protocol)
            .is_some()
    }

    /// Exchanges commands and replies with the home. Completes when something has arrived or the link has ended.
    pub(super) fn poll_home(&mut self, cx: &mut Context<'_>) -> Poll<()> {
        let Some(link) = &mut self.session.placement.link else { return Poll::Pending };
        let Err(end) = ready!(link.poll(cx, &mut self.reply)) else { return Poll::Ready(()) };
        self.session.placement.park(&mut self.reply.protocol);
        self.reply.begin();
        if let LinkEnd::Silent(reads) = end {
            let departure = Departure::new(&mut self.session, self.reply.protocol);
            let error = departure.map_or_else(|error| error, |departure| departure.failure());
            (0..reads).for_each(|_| _ = self.reply.finish("", Err(error.clone())));
            self.session.placement.failures.insert(self.session.database, error);
        } else {
            (self.replies_end, self.session.is_closing) = (Some(self.reply.as_bytes().len()), true);
        }
        Poll::Ready(())
    }

    /// Puts a report before the new replies, if the connection has moved here.
    pub(super) fn add_report(&mut self) {
        if let Some(length) = self.reply.as_bytes().len().checked_sub(self.reported)
            && let Some(report) = Report::encode(&mut self.session, self.reply.protocol, length)
        {
            self.reply.insert(self.reported, report);
            self.reported = self.reply.as_bytes().len();
        }
    }

    /// Handles a command that cannot run on this site.
    fn leave(&mut self, route: &Route) -> Progress {
        if self.has_collected() {
            return Progress::CommitFirst;
        }
        self.session.is_closing |= matches!(route, Route::Close);
        if self.session.is_closing { Progress::Done } else { Progress::NeedsHome }
    }

    /// Whether the client takes everything that it receives for a message.
    fn is_resp2_subscriber(&self) -> bool {
        self.session.subscriptions.as_ref().is_some_and(|all| !all.is_empty())
            && self.reply.protocol == Protocol::Resp2
    }

    /// Adds some of the messages that wait for the client to its replies, and returns their size.
    pub(super) fn write_messages(&mut self) -> usize {
        self.session.subscriptions.as_ref().map_or(0, |all| all.inbox.write_to(&mut self.reply, FLUSH_BYTES))
    }

    /// Adds a command to the batch if it can share the batch's sync, and returns whether it did.
    fn collect(&mut self, command: &'static Command, args: Args<'_>) -> bool {
        let follows_write = self.has_collected();
        if matches!(command.handler, Handler::Exec) {
            let Some(execution) = Execution::for_batch(&mut self.session, self.reply.protocol, follows_write)
            else {
                return false;
            };
            self.batch().push(command, args, Some(execution));
        } else if let Some(queued) = &mut self.session.queued {
            let max_bytes = self.session.server.limits.command_bytes;
            if !follows_write
                || !QueuedCommands::takes(command)
                || queued.push(command, args, max_bytes).is_err()
            {
                return false;
            }
            self.batch().hold_status();
        } else if matches!(command.handler, Handler::Data(_)) && command.has(flags::WRITE) {
            self.session.note_write(command, args);
            self.batch().push(command, args, None);
        } else if follows_write && is_key_read(command) {
            self.batch().push(command, args, None);
        } else if follows_write && command.name == "multi" {
            self.session.queued = Some(QueuedCommands::new(self.session.server.memory.share()));
            self.session.count(Some(command), true);
            self.batch().hold_status();
        } else {
            return false;
        }
        true
    }

    fn batch(&mut self) -> &mut WriteBatch {
        let memory = &self.session.server.memory;
        self.writes.get_or_insert_with(|| WriteBatch::boxed(memory.share())).as_mut()
    }

    pub(super) fn has_collected(&self) -> bool {
        self.replies_end.is_none() && self.writes.as_ref().is_some_and(|batch| !batch.commands.is_empty())
    }

    /// Drops the collected commands without a reply. The connection must close without running another command.
    pub(super) fn discard_collected(&mut self) {
        self.writes = None;
    }

    /// Whether the collected commands must run before the next command is collected.
    pub(super) fn must_commit(&self) -> bool {
        self.writes.as_deref().is_some_and(WriteBatch::is_full)
    }

    fn take_script_handover(&self) -> Option<Handover> {
        let mut handover = self.has_sent_script.then(|| self.session.script_handover.lock())?;
        (!handover.is_empty()).then(|| std::mem::take(&mut *handover))
    }

    /// Lets blocked clients take the elements that this connection has added, before its next command runs.
    async fn hand_over(&mut self, handover: Handover) {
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

    /// Runs a command that reads keys. Returns `None` if it has to wait for the gate or for the merge of a seed.
    fn read(&mut self, command: &Command, args: Args<'_>) -> Result<Option<()>, CommandError> {
        let Handler::Data(run) = command.handler else { return Err(commands::unknown(args)) };
        data::check_keys(command, args)?;
        let (client, reply) = (self.session.client()?, &mut self.reply);
        let viewed = client.tree.try_view(|transaction| {
            transaction.use_fetched(std::mem::take(&mut self.fetched));
            data::check_interest(transaction, command, args)?;
            data::measured(run, &mut Keyspace { client, transaction }, command, args, reply)
        });
        let Ok(answered) = viewed else { return Ok(None) };
        answered?;
        self.check_reply_memory(command).map(Some)
    }

    /// Completes a read that has to wait for the gate, for the merge of a seed, or for the lease.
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
            tree.admit(Access::Read).await?;
            tree.await_merge().await?;
            answered = self.read(command, args).transpose();
        }
    }

    /// Runs a command that uses no keys and does not wait.
    fn answer(&mut self, command: &Command, args: Args<'_>) -> Result<(), CommandError> {
        let (is_subscriber, reply) = (self.is_resp2_subscriber(), &mut self.reply);
        match command.handler {
            _ if is_subscriber && command.name == "ping" => pubsub::subscriber_ping(args, reply)?,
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
    ) -> Result<(&'static Command, Route), CommandError> {
        let command = found.ok_or_else(|| commands::unknown(args))?;
        command.check_arity(args.len())?;
        self.session.admit(command)?;
        if self.is_resp2_subscriber() {
            pubsub::check_subscriber_command(command)?;
        }
        Ok((command, home::route(&mut self.session, command, args)?))
    }

    /// Runs at least the first of the collected commands, and appends the replies.
    pub(super) async fn run_collected(&mut self) {
        if let Some(handover) = self.take_script_handover() {
            Box::pin(self.hand_over(handover)).await;
        }
        let Some(mut batch) = self.writes.take_if(|batch| !batch.commands.is_empty()) else { return };
        let (command, args) = batch.commands.get(0);
        self.reply.begin();
        let result = if is_key_read(command) {
            // The writes before it have been committed by now.
            Box::pin(self.read_committed(command, args)).await
        } else {
            match self.session.take_client() {
                Ok(client) => {
                    self.writes = Some(self.commit(client, batch).await);
                    return self.session.finish_publishing().await;
                }
                Err(error) => Err(error),
            }
        };
        self.finish(Some(command), result);
        self.write_statuses(&batch.steps[0]);
        batch.remove_first(1);
        self.writes = Some(batch);
    }

    fn may_read_disk(&self, command: &Command, args: Args<'_>) -> bool {
        self.session.current_tree().is_none_or(Tree::has_values_on_disk)
            && data::value_uses(command, args).next().is_some()
    }

    /// Runs a read outside a batch, after fetching those of its values that are on disk.
    async fn read_committed(&mut self, command: &Command, args: Args<'_>) -> Result<(), CommandError> {
        let prefetch = self.session.client()?.tree.prefetch(data::value_uses(command, args));
        self.fetched = prefetch.fetch().await;
        let answered = self.read(command, args).transpose();
        self.finish_read(command, args, answered).await
    }

    /// Runs a batch until a command needs several writes, its scripts have run for long or its replies must be sent.
    /// Returns the batch with the rest.
    async fn commit(&mut self, client: Client, mut batch: Box<WriteBatch>) -> Box<WriteBatch> {
        let tree = client.tree.clone();
        batch.prefetch(&tree).fetch().await;
        let finished = tree.run(SubmittedWrites::new(client, batch, &self.reply)).await;
        let SubmittedWrites { client, mut batch, mut unfinished, count, slow_time } = finished.pipeline;
        self.session.return_client(client);
        if !slow_time.is_zero() {
            // Scripts that write nothing never wait for the disk, and would keep this thread from other connections.
            tokio::task::yield_now().await;
        }
        let last_write = finished.outcomes.iter().rposition(|outcome| matches!(outcome, Ok(Some(_))));
        for (index, outcome) in finished.outcomes.into_iter().take(count).enumerate() {
            let ((command, args), step) = (batch.commands.get(index), &batch.steps[index]);
            self.reply.begin();
            match (outcome, unfinished.take_if(|(at, _)| *at == index), step.execution.as_deref()) {
                (Err(error), ..) => {
                    // The answer of a read may show a write that has failed. Reads keep working on a failing disk, so it
                    // runs again, unless it would then see a write that the client sent after it.
                    let runs_again = is_key_read(command)
                        && self.replies_end.is_none()
                        && last_write.is_none_or(|last| last < index)
                        && self.reply.as_bytes().len() < MAX_REPLY_BYTES;
                    let result = if runs_again {
                        Box::pin(self.read_committed(command, args)).await
                    } else {
                        Err(error.into())
                    };
                    self.finish(Some(command), result);
                }
                (Ok(_), Some((_, removal)), _) => {
                    let result = Box::pin(removal.finish(&tree, &mut self.reply)).await;
                    events::after_removal(&self.session.server, self.session.database, &tree, &args[1]);
                    self.finish(Some(command), result);
                }
                (Ok(_), None, Some(execution)) => {
                    let result = execution.reply(&mut self.session, &mut self.reply);
                    self.finish(Some(command), result);
                }
                (Ok(_), None, None) => {
                    let is_ok = batch.answers.copy_to(index, &mut self.reply);
                    let is_ok = self.reply.finish(command.name, Ok(())) && is_ok;
                    self.session.count(Some(command), is_ok);
                }
            }
            self.write_statuses(step);
        }
        batch.remove_first(count);
        batch
    }

    /// Writes the replies to the `MULTI` and the queued commands that followed a collected command.
    fn write_statuses(&mut self, step: &Step) {
        for index in 0..step.statuses {
            self.reply.status(if index == 0 { "OK" } else { "QUEUED" });
            self.reply.begin();
        }
    }

    pub(super) fn finish_blocked(&mut self, command: &Command, result: Result<ReplyWriter, CommandError>) {
        self.reply.begin();
        let result =
            result.map(|reply| self.reply.append(&reply)).and_then(|()| self.check_reply_memory(command));
        self.finish(Some(command), result);
    }

    fn finish(&mut self, command: Option<&Command>, result: Result<(), CommandError>) {
        if result.as_ref().is_err_and(|error| *error == CommandError::DISCONNECT) {
            self.replies_end.get_or_insert(self.reply.as_bytes().len() - self.reply.current_len());
            self.session.is_closing = true;
        }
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

    /// Answers a command that the parser has skipped, and makes an open transaction fail. The collected commands must
    /// have run.
    pub(super) fn refuse_oversized(&mut self, error: CommandError) {
        let error = multi::refuse(&mut self.session, None, error);
        self.reply.begin();
        self.finish(None, Err(error));
    }

    /// Ends the connection with an error. The collected commands must have run.
    pub(super) fn close_with(&mut self, error: &CommandError) {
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
        if let Some(end) = &mut self.replies_end {
            self.reply.truncate(std::mem::take(end));
        }
        self.add_report();
        self.reply_share.resize(self.reply.as_bytes().len());
    }

    pub(super) fn flushed(&mut self) {
        self.reported = 0;
        self.reply.clear();
        self.reply_share.resize(0);
    }
}

/// A web page can make a browser send an HTTP request whose body contains commands. These lines come before the body.
fn is_web_request(name: &[u8]) -> bool {
    name.eq_ignore_ascii_case(b"post")
        || name.get(..5).is_some_and(|start| start.eq_ignore_ascii_case(b"host:"))
}
