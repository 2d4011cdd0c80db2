//! [`WriteBatch`]: the consecutive writes of a connection, which are submitted together so that they share a sync.

use std::time::Duration;

use tidewire_core::error::Error;
use tidewire_core::tree::{Pipeline, Transaction};
use tokio::time::Instant;

use crate::commands::CommandBatch;
use crate::commands::flags::SLOW;
use crate::data::{self, Client, Keyspace, RangeRemoval};
use crate::error::CommandError;
use crate::memory::MemoryShare;
use crate::protocol::{MAX_REPLY_BYTES, Protocol, ReplyWriter};

/// A reply of up to this size is never refused for lack of memory.
pub(super) const SMALL_REPLY_BYTES: usize = 256;
/// A write with a large reply is refused if the connection would have more than this to send.
const MAX_UNSENT_BYTES: usize = 2 * MAX_REPLY_BYTES;
/// Once the slow commands of a batch have run for this long, the rest of the batch queues again behind the other writers.
const SLOW_SLICE: Duration = Duration::from_millis(10);
/// The most answers that an empty list keeps room for.
const KEPT_ANSWERS: usize = 64;

/// The replies of commands that were decided, held back until their writes are durable.
pub(super) struct Answers {
    replies: ReplyWriter,
    /// Where each reply ends, and whether its command succeeded.
    ends: Vec<(usize, bool)>,
    share: MemoryShare,
    /// The size of the connection's earlier replies that have not been sent yet.
    earlier_bytes: usize,
}

impl Answers {
    pub(super) fn new(share: MemoryShare) -> Self {
        Self { replies: ReplyWriter::default(), ends: Vec::new(), share, earlier_bytes: 0 }
    }

    pub(super) fn reset(&mut self, protocol: Protocol) {
        self.replies.clear();
        self.replies.protocol = protocol;
        self.ends.clear();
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
        self.ends.push((self.bytes(), is_ok));
        result
    }

    /// Appends the reply of a command that was decided, and returns whether the command succeeded.
    pub(super) fn copy_to(&self, index: usize, reply: &mut ReplyWriter) -> bool {
        let (end, is_ok) = self.ends[index];
        reply.append_committed(&self.replies.as_bytes()[self.start_of(index)..end]);
        is_ok
    }
}

/// Writes with their answers. A connection reuses one batch, so that a write allocates nothing here.
pub(super) struct WriteBatch {
    pub(super) commands: CommandBatch,
    pub(super) answers: Answers,
}

impl WriteBatch {
    /// Creates an empty batch. It is boxed because it moves many times on its way through the tree.
    pub(super) fn boxed(share: MemoryShare) -> Box<Self> {
        Box::new(Self { commands: CommandBatch::default(), answers: Answers::new(share) })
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
        batch.answers.earlier_bytes = reply.as_bytes().len();
        Self { client, count: batch.commands.len(), batch, unfinished: None, slow_time: Duration::ZERO }
    }
}

impl Pipeline for SubmittedWrites {
    fn steps(&self) -> usize {
        self.batch.commands.len()
    }

    fn bytes(&self) -> usize {
        self.batch.commands.bytes()
    }

    fn may_wait(&self) -> bool {
        true
    }

    fn decide(&mut self, step: usize, transaction: &mut Transaction<'_>) -> Result<(), Error> {
        if step >= self.count || self.unfinished.is_some() {
            return Ok(());
        }
        let (WriteBatch { commands, answers }, client) = (&mut *self.batch, &self.client);
        let (mut keyspace, (command, args)) = (Keyspace { client, transaction }, commands.get(step));
        if let Some(removal) = RangeRemoval::plan(&keyspace, command, args) {
            (self.unfinished, self.count) = (Some((step, removal)), step + 1);
            return Ok(());
        }
        if data::removes_whole_keys(command) {
            keyspace.allow_removal_in_steps();
        }
        let started = command.has(SLOW).then(Instant::now);
        // The error of a command is its answer.
        let _answered = answers.decide(&mut keyspace, commands, step);
        if let Some(started) = started {
            self.slow_time += started.elapsed();
            if self.slow_time >= SLOW_SLICE {
                self.count = step + 1;
            }
        }
        Ok(())
    }
}
