//! [`WriteBatch`]: the writes and transactions of a connection and the reads between them, which are submitted together
//! so that they share a sync.

use std::collections::BTreeMap;
use std::time::Duration;

use tidewire_core::error::Error;
use tidewire_core::tree::{Pipeline, Transaction, Tree, ValuePrefetch};
use tokio::time::Instant;

use super::multi::Execution;
use crate::commands::flags::{FAST, READONLY, SLOW};
use crate::commands::{Command, CommandBatch, Handler};
use crate::data::{self, Client, Keyspace, RangeRemoval};
use crate::error::CommandError;
use crate::memory::MemoryShare;
use crate::protocol::{Args, MAX_REPLY_BYTES, Protocol, ReplyWriter};
use crate::pubsub::StagedMessage;

/// Replies are sent once they have this many bytes, even if more commands are waiting.
pub(super) const FLUSH_BYTES: usize = 64 * 1024;
/// A batch is committed once it has this many commands, or once they have this many bytes.
const BATCH_COMMANDS: usize = 1024;
const BATCH_BYTES: usize = 256 * 1024;
/// A reply of up to this size is never refused for lack of memory.
pub(super) const SMALL_REPLY_BYTES: usize = 256;
/// A write with a large reply is refused if the connection would have more than this to send.
const MAX_UNSENT_BYTES: usize = 2 * MAX_REPLY_BYTES;
/// Once the slow commands of a batch have run for this long, the rest of the batch queues again behind the other writers.
const SLOW_SLICE: Duration = Duration::from_millis(10);
/// The number of commands whose keys are prefetched together.
pub(super) const PREFETCHED_COMMANDS: usize = 32;
/// The most answers that an empty list keeps room for.
const KEPT_ANSWERS: usize = 64;

/// The replies of commands that were decided, held back until their writes are durable.
pub(super) struct Answers {
    replies: ReplyWriter,
    /// Where each reply ends, and whether its command succeeded.
    ends: Vec<(usize, bool)>,
    /// What the commands have published, by their index.
    messages: BTreeMap<usize, Vec<StagedMessage>>,
    share: MemoryShare,
    /// The size of the connection's other replies that have not been sent yet.
    earlier_bytes: usize,
}

impl Answers {
    pub(super) fn new(share: MemoryShare) -> Self {
        Self {
            replies: ReplyWriter::default(),
            ends: Vec::new(),
            messages: BTreeMap::new(),
            share,
            earlier_bytes: 0,
        }
    }

    pub(super) fn reset(&mut self, protocol: Protocol) {
        self.replies.clear();
        self.replies.protocol = protocol;
        self.ends.clear();
        self.messages.clear();
        self.ends.shrink_to(KEPT_ANSWERS);
        self.share.resize(0);
    }

    pub(super) fn bytes(&self) -> usize {
        self.replies.as_bytes().len()
    }

    fn start_of(&self, index: usize) -> usize {
        self.ends.iter().take(index).next_back().map_or(0, |(end, _)| *end)
    }

    /// Runs the command with this index, and keeps its reply in place of an earlier one. Skipped commands get an empty
    /// reply. A command writes nothing if it fails, or if its reply is too large.
    pub(super) fn decide(
        &mut self,
        keyspace: &mut Keyspace<'_, '_>,
        commands: &CommandBatch,
        index: usize,
    ) -> Result<(), CommandError> {
        let (start, (command, args), client) = (self.start_of(index), commands.get(index), keyspace.client);
        self.ends.truncate(index);
        self.messages.remove(&index);
        self.ends.resize(index, (start, false));
        self.replies.truncate(start);
        let (replies, share, earlier_bytes) = (&mut self.replies, &mut self.share, self.earlier_bytes);
        let result = keyspace.transaction.atomically(|transaction| {
            data::call(&mut Keyspace { client, transaction }, command, args, replies)?;
            replies.check_size(command.name)?;
            let bytes = replies.as_bytes().len();
            let fits = replies.current_len() <= SMALL_REPLY_BYTES
                || (earlier_bytes + bytes <= MAX_UNSENT_BYTES && share.try_resize(bytes));
            if fits { Ok(()) } else { Err(CommandError::BUFFERS_FULL) }
        });
        let is_ok = self.replies.finish(command.name, result.clone());
        let messages = client.outbox.take();
        if is_ok && !messages.is_empty() {
            self.messages.insert(index, messages);
        }
        self.ends.push((self.bytes(), is_ok));
        result
    }

    /// Returns the error in the reply of a command. A script that ends with an error counts as a success otherwise.
    pub(super) fn replied_error(&self, index: usize) -> Option<CommandError> {
        let text = self.replies.as_bytes()[self.start_of(index)..self.ends[index].0].strip_prefix(b"-")?;
        Some(CommandError::from_text(text.trim_ascii_end().to_vec()))
    }

    /// Appends the reply of a command whose writes are durable, and publishes its messages. Returns whether it succeeded.
    pub(super) fn copy_to(&self, index: usize, reply: &mut ReplyWriter) -> bool {
        self.messages.get(&index).into_iter().flatten().for_each(StagedMessage::commit);
        let (end, is_ok) = self.ends[index];
        reply.append_committed(&self.replies.as_bytes()[self.start_of(index)..end]);
        is_ok
    }
}

/// Whether a command is a read that can run as a step of a batch. Reads of a whole database cannot, because the other
/// writers would wait for them.
pub(super) fn is_key_read(command: &Command) -> bool {
    matches!(command.handler, Handler::Data(_))
        && command.has(READONLY)
        && !command.has(SLOW)
        && command.keys.first != 0
}

/// What a batch keeps for a command in addition to its arguments.
pub(super) struct Step {
    /// The transaction, if the command is `EXEC`.
    pub(super) execution: Option<Box<Execution>>,
    /// The number of status replies that follow the command's own: `OK` for a `MULTI`, and then `QUEUED` for each
    /// command of that transaction.
    pub(super) statuses: usize,
}

/// Commands with their answers. A connection reuses one batch, so that a write allocates nothing here.
pub(super) struct WriteBatch {
    pub(super) commands: CommandBatch,
    /// One for each command.
    pub(super) steps: Vec<Step>,
    pub(super) answers: Answers,
    /// The number of status replies, and the size of the transactions, since the batch was last empty.
    statuses: usize,
    transaction_bytes: usize,
    /// The number of commands whose values have been prefetched. A batch may be submitted several times.
    prefetched: usize,
}

impl WriteBatch {
    /// Creates an empty batch. It is boxed because it moves many times on its way through the tree.
    pub(super) fn boxed(share: MemoryShare) -> Box<Self> {
        Box::new(Self {
            commands: CommandBatch::default(),
            steps: Vec::new(),
            answers: Answers::new(share),
            statuses: 0,
            transaction_bytes: 0,
            prefetched: 0,
        })
    }

    pub(super) fn push(
        &mut self,
        command: &'static Command,
        args: Args<'_>,
        execution: Option<Box<Execution>>,
    ) {
        self.transaction_bytes += execution.as_deref().map_or(0, Pipeline::bytes);
        self.commands.push(command, args);
        self.steps.push(Step { execution, statuses: 0 });
    }

    /// Holds back the reply to a `MULTI` or a queued command until the last command has its reply.
    pub(super) fn hold_status(&mut self) {
        if let Some(last) = self.steps.last_mut() {
            last.statuses += 1;
            self.statuses += 1;
        }
    }

    fn bytes(&self) -> usize {
        self.commands.bytes() + self.transaction_bytes
    }

    /// Finds the values on disk that the commands need, except for commands that an earlier call has covered.
    pub(super) fn prefetch(&mut self, tree: &Tree) -> ValuePrefetch {
        let first = std::mem::replace(&mut self.prefetched, self.steps.len());
        tree.prefetch(self.steps.iter().enumerate().skip(first).flat_map(|(index, step)| {
            let (command, args) = self.commands.get(index);
            let queued = step.execution.iter().flat_map(|execution| execution.commands.value_uses());
            data::value_uses(command, args).chain(queued)
        }))
    }

    pub(super) fn is_full(&self) -> bool {
        self.commands.len() + self.statuses >= BATCH_COMMANDS || self.bytes() >= BATCH_BYTES
    }

    /// Removes the first `count` commands, and all answers.
    pub(super) fn remove_first(&mut self, count: usize) {
        self.commands.remove_first(count);
        self.steps.drain(..count);
        self.prefetched = self.prefetched.saturating_sub(count);
        // The next transaction may have been decided and then put off.
        if let Some(execution) = self.steps.first_mut().and_then(|step| step.execution.as_mut()) {
            execution.discard_answers();
        }
        self.answers.reset(self.answers.replies.protocol);
        if self.steps.is_empty() {
            self.steps.shrink_to(KEPT_ANSWERS);
            (self.statuses, self.transaction_bytes) = (0, 0);
        }
    }
}

/// A batch on its way through the tree. Each command is a transaction of its own.
pub(super) struct SubmittedWrites {
    pub(super) client: Client,
    pub(super) batch: Box<WriteBatch>,
    /// The number of commands that run. The others must be submitted again.
    pub(super) count: usize,
    /// A command that needs several writes, with its index. It is the last one that runs.
    pub(super) unfinished: Option<(usize, RangeRemoval)>,
    pub(super) slow_time: Duration,
}

impl SubmittedWrites {
    /// Prepares a batch whose replies will follow those in `reply`.
    pub(super) fn new(client: Client, mut batch: Box<WriteBatch>, reply: &ReplyWriter) -> Self {
        batch.answers.reset(reply.protocol);
        batch.answers.earlier_bytes = reply.as_bytes().len();
        Self { client, count: batch.commands.len(), batch, unfinished: None, slow_time: Duration::ZERO }
    }
}

impl Pipeline for SubmittedWrites {
    fn steps(&self) -> usize {
        self.batch.commands.len()
    }

    fn bytes(&self) -> usize {
        self.batch.bytes()
    }

    fn may_wait(&self) -> bool {
        true
    }

    fn is_blind(&self) -> bool {
        let commands = &self.batch.commands;
        (0..commands.len())
            .map(|index| commands.get(index))
            .all(|(command, args)| data::is_blind_write(command, args))
    }

    fn decide(&mut self, step: usize, transaction: &mut Transaction<'_>) -> Result<(), Error> {
        if step >= self.count || self.unfinished.is_some() {
            return Ok(());
        }
        let (WriteBatch { commands, steps, answers, .. }, client) = (&mut *self.batch, &self.client);
        if step.is_multiple_of(PREFETCHED_COMMANDS) && step + 1 < self.count {
            // The first argument is nearly always a key, and a wrong guess does no harm.
            let next = (step..self.count).take(PREFETCHED_COMMANDS);
            transaction.load_cache_lines(next.filter_map(|index| commands.get(index).1.get(1)));
        }
        let ((command, args), execution) = (commands.get(step), steps[step].execution.as_deref_mut());
        // Reads and transactions wait until large replies have been sent, as they do outside a batch.
        let is_read = is_key_read(command);
        let can_wait = step > 0 && (is_read || execution.is_some());
        if can_wait && answers.earlier_bytes + answers.bytes() >= FLUSH_BYTES {
            self.count = step;
            return Ok(());
        }
        // A read such as `LPOS` can take long although its reply is small.
        let is_slow = command.has(SLOW)
            || (is_read && !command.has(FAST))
            || execution.as_deref().is_some_and(|execution| execution.has(SLOW));
        let started = is_slow.then(Instant::now);
        if let Some(execution) = execution {
            execution.decide(0, transaction)?;
            answers.earlier_bytes += execution.reply_bytes();
        } else {
            if let Err(refusal) = transaction.check_gate()
                && data::is_update(command)
            {
                return Err(refusal);
            }
            let mut keyspace = Keyspace { client, transaction };
            if let Some(removal) = RangeRemoval::plan(&keyspace, command, args) {
                (self.unfinished, self.count) = (Some((step, removal)), step + 1);
                return Ok(());
            }
            if data::removes_whole_keys(command) {
                keyspace.allow_removal_in_steps();
            }
            // The error of a command is its answer. A read that lacks memory here may still succeed on its own.
            let answered = answers.decide(&mut keyspace, commands, step);
            if can_wait && answered == Err(CommandError::BUFFERS_FULL) {
                self.count = step;
            }
        }
        if let Some(started) = started {
            self.slow_time += started.elapsed();
            // Clients that wait for a key that a script has written are served before the rest of the batch.
            if self.slow_time >= SLOW_SLICE || !client.script_handover.lock().is_empty() {
                self.count = self.count.min(step + 1);
            }
        }
        Ok(())
    }
}
