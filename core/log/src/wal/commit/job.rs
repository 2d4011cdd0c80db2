//! [`Job`]: work that the owner of the log decides in a round, with its own view of the data.
//!
//! Unlike a [`Conditional`](super::Conditional), a job gets its HLCs before it decides, need not know its keys or its
//! size, and may make several decisions or write nothing. The log only queues it, and hands it back afterwards.

use std::any::Any;
use std::sync::Arc;

use bytes::Bytes;

use super::queue::{Queued, Waiter, Write};
use super::round::OpenRound;
use super::writer::Writer;
use crate::error::Error;
use crate::record::RecordView;

/// Work for the [`Decider`] of a log.
pub struct Job {
    /// The work, which only the decider understands.
    pub work: Box<dyn Any + Send>,
    /// The keys that the job is known to read.
    pub keys: Vec<Bytes>,
    /// Whether it may read other keys too.
    pub reads_any_key: bool,
    /// The memory in bytes that the job occupies while it waits.
    pub held: usize,
    /// Whether the caller has nothing else to do, and may therefore lead its group.
    pub may_lead: bool,
    /// Whether the job may wait for as long as a sync takes, so that more jobs share the next one.
    pub may_wait: bool,
}

/// Whether a round has dealt with a job.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum JobProgress {
    /// The job is handed back to its caller, who submits it again if it is not finished.
    Returned,
    /// The round had no room for any part of the job, which keeps its place in the queue.
    Deferred,
}

/// Decides the jobs of one round.
pub trait Decider {
    /// Takes note of a local record that precedes the next job and is not applied yet.
    fn absorb(&mut self, record: &RecordView<'_>);

    /// Decides the work of a job, and adds its records to the round.
    fn decide(&mut self, work: &mut (dyn Any + Send), round: &mut OpenRound<'_>) -> JobProgress;
}

/// A job that was submitted. It is decided even if this handle is dropped.
#[derive(Debug)]
pub struct SubmittedJob(Arc<Waiter>);

impl SubmittedJob {
    /// Waits until everything that the job wrote or read is durable and applied, and returns its work.
    ///
    /// The error means the same as for [`Writer::append`], and applies to all decisions that the job has made.
    pub async fn finish(self) -> (Box<dyn Any + Send>, Result<(), Error>) {
        let result = self.0.answer().await.flatten().map(drop);
        (self.0.returned.lock().take().expect("a job leaves the queue before its caller is woken"), result)
    }
}

impl Writer {
    /// Queues a job after all writes that were queued before. Waits only for the clock and for room, unless the job
    /// may lead.
    pub async fn submit(&self, job: Job) -> SubmittedJob {
        let (shared, may_lead) = (self.shared(), job.may_lead);
        let (queued, waiter) = Queued::new(Write::Job(job));
        let mut queued = Some(queued);
        let accepted = match shared.clock.ready_to_write(&shared.limits).await {
            Ok(_) => shared.with_room(|| shared.queue(&mut queued)).await,
            Err(error) => Err(error),
        };
        match accepted {
            Ok(role) if may_lead => role.play(shared).await,
            Ok(role) => role.decline(shared),
            Err(error) => queued.into_iter().for_each(|queued| queued.fail(&error)),
        }
        SubmittedJob(waiter)
    }
}
