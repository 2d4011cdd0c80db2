//! [`DatabaseRun`]: one run of the sink. It decides when a transaction starts.
//!
//! One transaction is in flight at a time. The changes that arrive meanwhile form the next one, so transactions grow
//! with the load.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt as _;
use futures::future::BoxFuture;
use tidewire_core::error::SinkError;
use tidewire_core::feed::{Batch, Cursor, SnapshotPosition};
use tidewire_core::id::Lsn;
use tidewire_core::sink::SinkContext;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep_until};

use super::assembler::Assembler;
use super::attempts::{PATIENCE, retrying_halts};
use super::writer::DatabaseWriter;
use crate::sink::progress::Progress;
use crate::sink::run::COMMIT_INTERVAL;
use crate::sink::startup::{encode_state, full_name};

/// The sink accepts no more batches while the next transaction has this size.
const MAX_PLAN_BYTES: usize = 8 << 20;
/// How often the sink looks whether its tables and its progress are unchanged.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// How often the sink looks whether the log has caught up with a seed.
const SEED_INTERVAL: Duration = Duration::from_millis(200);
/// The reason for a wait is withdrawn when it ends. An idle run is renewed long before this time.
const REASON_LIFETIME: Duration = Duration::from_hours(24);

/// The work in flight. It is stored so that waiting for it is cancel-safe.
struct Job {
    work: BoxFuture<'static, Result<(), SinkError>>,
    /// The position and the first unpublished change after the job, unless it is only a check.
    commits: Option<(Cursor, Option<Lsn>)>,
}

pub(in crate::sink) struct DatabaseRun {
    ctx: Arc<SinkContext>,
    assembler: Assembler,
    writer: Arc<Mutex<DatabaseWriter>>,
    stage_name: String,
    job: Option<Job>,
    /// The first error. Nothing may be committed after it, because the plan may have half of a batch.
    failure: Option<SinkError>,
    /// The position in the progress table.
    committed: Option<Cursor>,
    /// It is ahead of `committed` if the log has no changes in between.
    durable: Cursor,
    reported: Cursor,
    next_commit: Instant,
    next_check: Instant,
    /// The start of a wait that is not routine work.
    blocked_since: Option<Instant>,
}

impl DatabaseRun {
    pub(super) fn new(
        ctx: Arc<SinkContext>,
        assembler: Assembler,
        writer: DatabaseWriter,
        committed: Option<Cursor>,
    ) -> Result<Self, SinkError> {
        let mut run = Self {
            ctx,
            stage_name: full_name(&writer.session),
            writer: Arc::new(Mutex::new(writer)),
            job: None,
            failure: None,
            committed,
            durable: assembler.reached,
            reported: assembler.reached,
            next_commit: Instant::now(),
            next_check: Instant::now() + CHECK_INTERVAL,
            blocked_since: None,
            assembler,
        };
        run.show(run.assembler.unpublished_from);
        let advanced = run.assembler.advance();
        run.keep_failure(advanced)?;
        Ok(run)
    }

    pub(in crate::sink) fn state(&self) -> Bytes {
        self.committed.map(|committed| encode_state(&self.stage_name, committed)).unwrap_or_default()
    }

    pub(in crate::sink) fn snapshot(&self) -> Option<SnapshotPosition> {
        self.assembler.snapshot.clone()
    }

    fn show(&mut self, unpublished_from: Option<Lsn>) {
        self.ctx.publication.set_unpublished_from(unpublished_from);
        let obstacle = unpublished_from.map(|_| self.assembler.obstacle());
        // A table is also stale for a moment before each automatic resync.
        self.blocked_since =
            matches!(obstacle, Some((_, false))).then(|| self.blocked_since.unwrap_or_else(Instant::now));
        let is_blocked = self.blocked_since.is_some_and(|since| since.elapsed() >= PATIENCE);
        match obstacle {
            Some((reason, _)) if is_blocked => self.ctx.delay.set(reason, REASON_LIFETIME),
            Some((reason, _)) => self.ctx.delay.set_routine(reason, REASON_LIFETIME),
            None => self.ctx.delay.clear(),
        }
    }

    fn keep_failure(&mut self, result: Result<(), SinkError>) -> Result<(), SinkError> {
        self.failure = self.failure.take().or(result.err());
        self.failure.clone().map_or(Ok(()), Err)
    }

    pub(in crate::sink) async fn write(&mut self, batch: &Batch) -> Result<(), SinkError> {
        let accepted = self.assembler.accept(batch);
        self.keep_failure(accepted)?;
        if self.assembler.plan.bytes >= MAX_PLAN_BYTES {
            self.finish_job().await?;
            self.start_commit();
        }
        Ok(())
    }

    fn start_commit(&mut self) {
        let (plan, source) = self.assembler.take_plan();
        let Assembler { reached, snapshot, newest_write, unpublished_from, .. } = &self.assembler;
        let progress = Progress::to_commit(&self.ctx, *reached, snapshot.as_ref(), *newest_write);
        if plan.publishable.is_some() && self.ctx.publication.unpublished_from().is_some() {
            self.ctx
                .delay
                .set_routine("publishing the staged rows in one transaction".to_owned(), REASON_LIFETIME);
        }
        let writer = self.writer.clone();
        let work = async move { writer.lock().await.commit(plan, progress, source).await };
        self.job = Some(Job {
            work: retrying_halts(self.ctx.publication.clone(), work).boxed(),
            commits: Some((*reached, *unpublished_from)),
        });
        self.next_commit = Instant::now() + COMMIT_INTERVAL;
    }

    /// Cancel-safe.
    async fn finish_job(&mut self) -> Result<(), SinkError> {
        let result = match &mut self.job {
            Some(job) => (&mut job.work).await,
            None => Ok(()),
        };
        if self.job.is_some() && result.is_ok() {
            self.ctx.publication.end_halt();
        }
        let commits = self.job.take().and_then(|job| job.commits);
        self.keep_failure(result)?;
        let advanced = self.assembler.committed();
        if let Some((position, unpublished_from)) = commits {
            (self.committed, self.durable) = (Some(position), position);
            self.show(unpublished_from);
        }
        self.keep_failure(advanced)?;
        if !self.assembler.plan.is_due {
            self.durable = self.assembler.reached;
        }
        Ok(())
    }

    pub(in crate::sink) async fn durable(&mut self) -> Result<Cursor, SinkError> {
        loop {
            if self.reported == self.durable {
                self.finish_job().await?;
            }
            if std::mem::replace(&mut self.reported, self.durable) != self.durable {
                return Ok(self.durable);
            }
            let now = Instant::now();
            if now >= self.next_check {
                let writer = self.writer.clone();
                let work = async move { writer.lock().await.check().await };
                self.job = Some(Job {
                    work: retrying_halts(self.ctx.publication.clone(), work).boxed(),
                    commits: None,
                });
                // The next commit is started first, however long the check takes.
                self.next_check = now + CHECK_INTERVAL;
                self.show(self.ctx.publication.unpublished_from());
                self.finish_job().await?;
            }
            if self.assembler.plan.is_due {
                if now < self.next_commit {
                    sleep_until(self.next_commit).await;
                }
                self.start_commit();
            } else if self.reported == self.durable {
                sleep_until(if self.assembler.is_mixed() { now + SEED_INTERVAL } else { self.next_check })
                    .await;
            }
        }
    }

    pub(in crate::sink) async fn sync(&mut self) -> Result<Cursor, SinkError> {
        self.finish_job().await?;
        while self.assembler.plan.is_due {
            self.start_commit();
            self.finish_job().await?;
        }
        self.reported = self.durable;
        Ok(self.durable)
    }
}
