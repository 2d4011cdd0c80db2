//! [`Pipeline`]: transactions that are submitted together and decided in order, and the ways to run them.

use std::any::Any;
use std::sync::Arc;

use bytes::Bytes;

use super::large_removal::RemovalProgress;
use super::overlay::Overlay;
use super::transaction::Transaction;
use crate::contract::Feature;
use crate::error::{Error, ErrorDetail, ErrorKind};
use crate::id::{Hlc, Version};
use crate::latest::Latest;
use crate::tree::Tree;
use crate::tree::gate::Access;
use crate::wal::{Job, SubmittedJob};

/// How often in a row a pipeline is submitted again because the clock has reached its ceiling.
const CLOCK_TRIES: u32 = 8;
/// The memory that a waiting pipeline occupies in addition to its own data.
const OVERHEAD_BYTES: usize = 64;

/// A sequence of transactions, called steps, that are decided in order. They usually share one sync.
///
/// Each step is atomic and has its own version. Steps run on the thread that commits the log and hold up all other
/// writers, so they must be short, and must not block or use the tree except through their transaction.
pub trait Pipeline: Any + Send {
    /// Returns the number of steps, which must not change while the pipeline runs.
    fn steps(&self) -> usize;

    /// Returns the approximate size of the pipeline's keys and values in bytes.
    fn bytes(&self) -> usize;

    /// Returns whether the pipeline may wait for others on a slow disk, so that they share a sync. This raises the
    /// throughput of many remote clients. The wait is shorter than a sync, and at most 10 ms.
    fn may_wait(&self) -> bool {
        false
    }

    /// Returns whether the writes and answers of all steps are independent of the stored data.
    #[doc(hidden)]
    fn is_blind(&self) -> bool {
        false
    }

    /// Decides one step, and keeps its answer in `self`. If it fails, the step writes nothing and the next one runs.
    ///
    /// The most recent step may be decided again. Its earlier answer is then void.
    ///
    /// # Errors
    /// The error becomes the outcome of the step.
    fn decide(&mut self, step: usize, transaction: &mut Transaction<'_>) -> Result<(), Error>;
}

/// A pipeline whose writes are durable and visible, or have failed.
#[derive(Debug)]
#[non_exhaustive]
pub struct Finished<P> {
    /// The pipeline, with the answers that it has kept.
    pub pipeline: P,
    /// For each step, the version of its writes, or `None` if it wrote nothing. An error makes the step's answer void,
    /// and the step may not have been decided at all.
    pub outcomes: Vec<Result<Option<Version>, Error>>,
}

/// The answer of a transaction whose writes are durable and visible.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Decided<T> {
    /// The answer.
    pub value: T,
    /// The version of the writes, or `None` if there was nothing to write.
    pub version: Option<Version>,
}

/// Keeps pipelines in order that are [submitted](Tree::submit) to one tree without waiting for each other.
#[derive(Debug)]
pub struct Lane {
    submitted: u64,
    decided: Arc<Latest<u64>>,
}

impl Default for Lane {
    fn default() -> Self {
        Self { submitted: 0, decided: Arc::new(Latest::new(0)) }
    }
}

/// The place of a pipeline in its lane. Dropping it lets the next pipeline be decided.
pub(super) struct Turn {
    number: u64,
    decided: Arc<Latest<u64>>,
}

impl Turn {
    pub(super) fn is_due(&self) -> bool {
        self.decided.get() >= self.number
    }
}

impl Drop for Turn {
    fn drop(&mut self) {
        self.decided.modify(|decided| *decided = (*decided).max(self.number + 1));
    }
}

/// The reason why a round has handed a pipeline back before its last step.
pub(super) enum Pause {
    /// The round's group has no more room.
    Full,
    /// The next step is the tree's first use of a feature.
    NeedsFeature(Feature),
    /// An earlier pipeline of the lane was paused.
    NotDue,
    /// The round has removed a part of a collection that is too large for the next step.
    Shrunk,
    /// A seed is being merged into the state.
    Merging,
    NoClock(Error),
}

/// A pipeline with its progress. This is the work of the log's job.
pub(super) struct Run {
    pub(super) pipeline: Box<dyn Pipeline>,
    pub(super) outcomes: Vec<Result<Option<Version>, Error>>,
    pub(super) pause: Option<Pause>,
    pub(super) turn: Option<Turn>,
    pub(super) removal: RemovalProgress,
    may_wait: bool,
}

/// The keys whose plain values a pipeline reads. A round skips the pending plain writes that no pipeline reads.
#[derive(Clone, Debug, Default)]
pub(in crate::tree) struct KeysRead {
    pub(in crate::tree) known: Vec<Bytes>,
    /// Whether the pipeline may read other keys too.
    pub(in crate::tree) any: bool,
}

impl KeysRead {
    pub(super) const ANY: Self = Self { known: Vec::new(), any: true };
}

/// A pipeline that waits for its round. If this handle is dropped, any number of its first steps may take effect, and
/// later pipelines of its lane may overtake earlier ones that are not finished.
#[derive(Debug)]
#[must_use = "a pipeline that is paused continues only while `finish` is awaited"]
pub struct Submitted<P> {
    tree: Tree,
    /// The job, or the outcome of a pipeline that the gate has stopped.
    job: Result<SubmittedJob, Finished<P>>,
}

impl<P: Pipeline> Submitted<P> {
    /// Waits for the outcome of all steps. Finish the pipelines of a lane in the order in which they were submitted.
    pub async fn finish(self) -> Finished<P> {
        match self.job {
            Ok(job) => self.tree.finish_run(job, &KeysRead::ANY).await.into_finished(),
            Err(refused) => refused,
        }
    }
}

fn access_of(pipeline: &impl Pipeline) -> Access {
    if pipeline.is_blind() { Access::Write } else { Access::Decision }
}

fn refused<P: Pipeline>(pipeline: P, error: Error) -> Finished<P> {
    Finished { outcomes: vec![Err(error); pipeline.steps()], pipeline }
}

impl Run {
    fn new(pipeline: Box<dyn Pipeline>, turn: Option<Turn>) -> Box<Self> {
        let (outcomes, may_wait) = (Vec::with_capacity(pipeline.steps()), pipeline.may_wait());
        Box::new(Self {
            outcomes,
            pipeline,
            pause: None,
            turn,
            removal: RemovalProgress::default(),
            may_wait,
        })
    }

    fn into_job(self: Box<Self>, keys: &KeysRead, may_lead: bool) -> Job {
        let (held, may_wait) = (self.pipeline.bytes() + OVERHEAD_BYTES, self.may_wait);
        Job { work: self, keys: keys.known.clone(), reads_any_key: keys.any, held, may_lead, may_wait }
    }

    /// Corrects the errors of steps that had already removed some elements, because a refusal says that nothing happened.
    fn report_partial_removals(&mut self, shrunk_steps: &[usize]) {
        for step in shrunk_steps {
            if let Some(Err(error)) = self.outcomes.get_mut(*step)
                && error.is_temporary_refusal()
            {
                let message = "only some of the elements may have been removed; repeat the request";
                *error = Error::outcome_unknown(message).with_source(error.clone());
            }
        }
    }

    fn into_finished<P: Pipeline>(self) -> Finished<P> {
        let pipeline: Box<dyn Any> = self.pipeline;
        Finished {
            pipeline: *pipeline.downcast().expect("a run keeps its pipeline"),
            outcomes: self.outcomes,
        }
    }
}

/// A pipeline of one step.
struct Single<F, T> {
    decide: F,
    bytes: usize,
    answer: Option<T>,
}

impl<F, T> Pipeline for Single<F, T>
where
    F: FnMut(&mut Transaction<'_>) -> Result<T, Error> + Send + 'static,
    T: Send + 'static,
{
    fn steps(&self) -> usize {
        1
    }

    fn bytes(&self) -> usize {
        self.bytes
    }

    fn decide(&mut self, _step: usize, transaction: &mut Transaction<'_>) -> Result<(), Error> {
        self.answer = Some((self.decide)(transaction)?);
        Ok(())
    }
}

impl Tree {
    /// Like [`fetch_view`](Self::fetch_view), but without its checks, so the view may show part of a batch.
    #[doc(hidden)]
    pub fn local_view<T>(&self, read: impl FnOnce(&mut Transaction<'_>) -> T) -> T {
        self.view_at(Hlc::from_millis(self.0.clock.shown_millis()).max(self.0.clock.last()), read)
    }

    pub(super) fn view_at<T>(&self, now: Hlc, read: impl FnOnce(&mut Transaction<'_>) -> T) -> T {
        let (state, mut overlay) = (self.0.applied.read(), Overlay::default());
        read(&mut Transaction::new(&state, &mut overlay, &self.0.merging, now))
    }

    /// Runs one transaction, and returns its answer once everything that it wrote or read is durable.
    ///
    /// No other write of this site comes between the reads and the writes of `decide`, but other sites write
    /// concurrently. `decide` may be called more than once, and has the same duties as a step of a [`Pipeline`].
    ///
    /// # Errors
    /// Returns the error of `decide`, in which case nothing is written. Otherwise fails like [`put`](Self::put).
    ///
    /// # Examples
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
    /// # let tree = include!(concat!(env!("CARGO_MANIFEST_DIR"), "/src/tree/write/example_tree.in"));
    /// let hits = tree.transact(|transaction| {
    ///     let hits = transaction.increment(b"hits/alice", 1)?;
    ///     if hits == 1 {
    ///         transaction.expire(b"hits/alice", Some(transaction.now_ms() + 60_000))?;
    ///     }
    ///     Ok(hits)
    /// });
    /// assert_eq!(hits.await?.value, 1);
    /// # Ok(())
    /// # }
    /// ```
    pub async fn transact<T, F>(&self, decide: F) -> Result<Decided<T>, Error>
    where
        F: FnMut(&mut Transaction<'_>) -> Result<T, Error> + Send + 'static,
        T: Send + 'static,
    {
        self.admit(Access::Decision).await?;
        self.transact_for_upkeep(decide).await
    }

    /// Like [`transact`](Self::transact), for the tree's own work, which does not wait at the gate.
    pub(in crate::tree) async fn transact_for_upkeep<T, F>(&self, decide: F) -> Result<Decided<T>, Error>
    where
        F: FnMut(&mut Transaction<'_>) -> Result<T, Error> + Send + 'static,
        T: Send + 'static,
    {
        self.transact_with(size_of::<F>(), &KeysRead::ANY, decide).await
    }

    /// Runs a transaction that holds about `bytes` and reads `keys`. The caller has passed the gate.
    pub(in crate::tree) async fn transact_with<T, F>(
        &self,
        bytes: usize,
        keys: &KeysRead,
        decide: F,
    ) -> Result<Decided<T>, Error>
    where
        F: FnMut(&mut Transaction<'_>) -> Result<T, Error> + Send + 'static,
        T: Send + 'static,
    {
        let run = self.run_boxed(Box::new(Single { decide, bytes, answer: None }), keys).await;
        let Finished { pipeline, mut outcomes } = run.into_finished::<Single<F, T>>();
        let version = outcomes.pop().expect("each step has an outcome")?;
        Ok(Decided { value: pipeline.answer.expect("a step that succeeded has answered"), version })
    }

    /// Runs a pipeline, and waits for the outcome of all its steps.
    pub async fn run<P: Pipeline>(&self, pipeline: P) -> Finished<P> {
        if !self.admits(Access::Decision)
            && let Err(error) = self.admit(access_of(&pipeline)).await
        {
            return refused(pipeline, error);
        }
        self.run_boxed(Box::new(pipeline), &KeysRead::ANY).await.into_finished()
    }

    /// Like [`run`](Self::run), for the tree's own work, which does not wait at the gate.
    pub(in crate::tree) async fn run_for_upkeep<P: Pipeline>(&self, pipeline: P) -> Finished<P> {
        self.run_boxed(Box::new(pipeline), &KeysRead::ANY).await.into_finished()
    }

    /// Queues a pipeline after those that were submitted in the same lane, without waiting for its round.
    ///
    /// If the caller has nothing else to do, [`run`](Self::run) is faster on an event loop, which may commit it.
    #[doc(hidden)]
    pub async fn submit<P: Pipeline>(&self, lane: &mut Lane, pipeline: P) -> Submitted<P> {
        if let Err(error) = self.admit(access_of(&pipeline)).await {
            return Submitted { tree: self.clone(), job: Err(refused(pipeline, error)) };
        }
        let turn = Turn { number: lane.submitted, decided: lane.decided.clone() };
        lane.submitted += 1;
        let job = Run::new(Box::new(pipeline), Some(turn)).into_job(&KeysRead::ANY, false);
        let job = self.0.writer.submit(job).await;
        Submitted { tree: self.clone(), job: Ok(job) }
    }

    /// Runs a pipeline that reads only `keys`, and leaves its commit to a committer.
    pub(in crate::tree) async fn run_in_background<P: Pipeline>(
        &self,
        pipeline: P,
        keys: &KeysRead,
    ) -> Finished<P> {
        let job = Run::new(Box::new(pipeline), None).into_job(keys, false);
        let job = self.0.writer.submit(job).await;
        self.finish_run(job, keys).await.into_finished()
    }

    async fn run_boxed(&self, pipeline: Box<dyn Pipeline>, keys: &KeysRead) -> Run {
        let job = Run::new(pipeline, None).into_job(keys, true);
        let job = self.0.writer.submit(job).await;
        self.finish_run(job, keys).await
    }

    /// Waits for a job, and submits it again until each of its steps has an outcome.
    async fn finish_run(&self, mut job: SubmittedJob, keys: &KeysRead) -> Run {
        let (mut settled, mut tries) = (0, CLOCK_TRIES);
        let mut shrunk_steps = Vec::new();
        loop {
            let (work, result) = job.finish().await;
            let mut run: Box<Run> = work.downcast().expect("the log returns the work that it was given");
            let (steps, has_progressed) = (run.pipeline.steps(), run.outcomes.len() > settled);
            if matches!(run.pause, Some(Pause::Shrunk))
                && result
                    .as_ref()
                    .err()
                    .is_none_or(|error| error.detail() == Some(ErrorDetail::OutcomeUnknown))
            {
                shrunk_steps.push(run.outcomes.len());
            }
            match (result.map_err(|error| self.explain_refusal(error)), run.pause.take()) {
                (Err(error), _) if has_progressed => run.outcomes[settled..].fill(Err(error)),
                (Err(error), _) => run.outcomes.resize(steps, Err(error)),
                (Ok(()), Some(Pause::NoClock(error))) => {
                    tries = if has_progressed { CLOCK_TRIES } else { tries - 1 };
                    if tries == 0 {
                        run.outcomes.resize(steps, Err(error));
                    }
                }
                (Ok(()), Some(Pause::NeedsFeature(feature))) => {
                    run.outcomes.extend(self.upgrades().enable_feature(feature).await.err().map(Err))
                }
                (Ok(()), Some(Pause::NotDue)) => {
                    if let Some((number, mut decided)) =
                        run.turn.as_ref().map(|turn| (turn.number, turn.decided.follow()))
                    {
                        while decided.get_and_mark_seen() < number {
                            decided.changed().await;
                        }
                    }
                }
                (Ok(()), Some(Pause::Merging)) => {
                    if let Err(error) = self.await_merge().await {
                        run.outcomes.resize(steps, Err(error));
                    }
                }
                (Ok(()), Some(Pause::Shrunk)) => tries = CLOCK_TRIES,
                (Ok(()), Some(Pause::Full) | None) => {}
            }
            settled = run.outcomes.len();
            if settled >= steps {
                if !self.has_lease() {
                    self.check_reads(&mut run.outcomes).await;
                }
                run.report_partial_removals(&shrunk_steps);
                return *run;
            }
            // The other callers are not waiting for this one, so it would wait for them in vain.
            run.may_wait = false;
            job = self.0.writer.submit(run.into_job(keys, true)).await;
        }
    }

    /// Fails the steps that only read, unless the lease is renewed. The store has confirmed the steps that wrote.
    async fn check_reads(&self, outcomes: &mut [Result<Option<Version>, Error>]) {
        let is_read = |outcome: &Result<Option<Version>, Error>| match outcome {
            Ok(version) => version.is_none(),
            Err(error) => error.kind() != ErrorKind::Unavailable,
        };
        if outcomes.iter().any(is_read)
            && let Err(error) = self.check_lease().await
        {
            for outcome in outcomes.iter_mut().filter(|outcome| is_read(outcome)) {
                *outcome = Err(error.clone());
            }
        }
    }
}
