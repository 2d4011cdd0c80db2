//! [`Guarantee`]: decides when a position is durable, and where it is stored.

mod at_least_once;
pub(crate) mod blocks;
mod clock;
pub(crate) mod exactly_once;
pub(crate) mod late;
pub(crate) mod lost_writes;
pub(crate) mod ownership;
mod pace;
pub(crate) mod resumption;

use std::sync::Arc;

use tidewire_core::error::SinkError;
use tidewire_core::feed::{Batch, Cursor};

use self::at_least_once::AtLeastOnce;
use self::blocks::{BlockCommits, BlockContents};
use self::exactly_once::ExactlyOnce;
use self::late::LateRequests;
use self::pace::TransactionPace;
use super::context::RunContext;
use super::output::Output;
use super::progress::prepare_topic;
use super::progress::writer::ProgressWriter;

/// What a sink has learned about delivering in its earlier runs.
#[derive(Default)]
pub(crate) struct GuaranteeMemory {
    pub(crate) late: Arc<LateRequests>,
    /// Whether an at-least-once sink has found no lost write in its topics.
    pub(crate) has_checked_writes: bool,
    pace: TransactionPace,
    /// The change events that the last run has left undelivered.
    undelivered: BlockContents,
}

pub(crate) enum Guarantee {
    AtLeastOnce(Box<AtLeastOnce>),
    ExactlyOnce(Box<ExactlyOnce>),
}

impl Guarantee {
    pub(crate) fn new(run: &RunContext, memory: &GuaranteeMemory) -> Self {
        if !run.config.is_exactly_once() {
            return Self::AtLeastOnce(Box::new(AtLeastOnce::new(run)));
        }
        Self::ExactlyOnce(Box::new(ExactlyOnce::new(
            run,
            memory.pace,
            BlockCommits::after(memory.undelivered),
        )))
    }

    /// Returns the transactions of the run, if it has any.
    pub(crate) fn transactions(&mut self) -> Option<&mut ExactlyOnce> {
        match self {
            Self::AtLeastOnce(_) => None,
            Self::ExactlyOnce(once) => Some(once),
        }
    }

    pub(crate) fn writer(&mut self) -> Option<&mut ProgressWriter> {
        match self {
            Self::AtLeastOnce(plain) => plain.writer.as_mut(),
            Self::ExactlyOnce(once) => Some(&mut once.writer),
        }
    }

    /// Returns the position in the progress topic, or `None` if there is none or it does not apply.
    pub(crate) async fn resume(&mut self, out: &mut Output) -> Result<Option<Cursor>, SinkError> {
        match self {
            Self::AtLeastOnce(plain) => plain.resume(out).await,
            Self::ExactlyOnce(once) => once.resume(out).await,
        }
    }

    /// Starts the client, unless it is running. A sink with only one topic also finds that topic.
    pub(crate) async fn connect(&mut self, Output { run, topics, .. }: &mut Output) -> Result<(), SinkError> {
        if run.producer.is_none() {
            match self {
                Self::AtLeastOnce(_) => {
                    prepare_topic(run, false).await?;
                    run.start_producer(None).await?;
                }
                Self::ExactlyOnce(once) => once.start_client(run).await?,
            }
            if run.config.has_tables() && run.progress_topic.is_some() {
                topics.open_existing(run).await?;
            }
        }
        if run.config.has_tables() { Ok(()) } else { topics.open(run, &[0]).await }
    }

    /// Splits a batch into the parts before which a transaction may have to end.
    pub(crate) fn pieces(&self, batch: &Batch) -> Vec<Batch> {
        match self {
            Self::AtLeastOnce(_) => vec![batch.clone()],
            Self::ExactlyOnce(once) => once.pieces(batch),
        }
    }

    /// Whether a batch without changes has something to say of the position.
    pub(super) fn brings_news(&mut self, batch: &Batch) -> bool {
        self.transactions().is_some() && batch.snapshot().is_some()
            || self.writer().is_some_and(ProgressWriter::begin_mark)
    }

    /// Notes that everything of a group was handed to the client, and that more follows.
    pub(crate) fn end_group(&mut self, out: &mut Output, end: Cursor) {
        out.ledger.end(out.next, end);
        if let Self::ExactlyOnce(once) = self {
            once.writer.reach(end);
        }
    }

    /// Notes that everything of a batch was handed to the client.
    pub(crate) fn handed_over(&mut self, out: &mut Output, batch: &Batch) {
        match self {
            Self::AtLeastOnce(plain) => plain.handed_over(out, batch),
            Self::ExactlyOnce(once) => once.handed_over(out, batch),
        }
    }

    /// Ends any open transaction, and keeps what the next run needs.
    pub(crate) async fn stop(&mut self, out: &Output, memory: &mut GuaranteeMemory) {
        if let Self::ExactlyOnce(once) = self {
            (memory.pace, memory.undelivered) = (once.next_pace(out), once.blocks.undelivered());
            once.abandon_transaction(out).await;
        }
    }
}
