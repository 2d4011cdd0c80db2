//! [`FaultyStorage`], which adds fault injection to any log provider.

use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;

use super::completion::Completion;
use super::copied_file::CopiedFile;
use super::faults::{Hanging, WalCall, WalFault, WalFaults};
use super::storage::{Bounds, WalStorage};
use crate::causal::OriginMarks;
use crate::error::{StorageError, StorageErrorKind};
use crate::id::{ClusterId, Hlc, Incarnation, Lsn, Offset, OriginTag, PartitionId};
use crate::record::Group;
use crate::tasks::Tasks;
use crate::wal::read::filter::Filter;
use crate::wal::read::group_reader::GroupReader;
use crate::wal::read::selection::{PartitionExtent, PartitionKey, Selection};

/// A log provider that forwards calls to another provider and injects the configured faults.
pub struct FaultyStorage {
    inner: Arc<dyn WalStorage>,
    faults: WalFaults,
    tasks: Tasks,
}

impl FaultyStorage {
    /// Wraps `inner`. Delayed calls and results run on `tasks`.
    pub fn new(inner: Arc<dyn WalStorage>, faults: WalFaults, tasks: Tasks) -> Self {
        Self { inner, faults, tasks }
    }

    /// Resumes the hanging calls in the order in which they were made.
    pub fn release(&self) {
        for call in self.faults.release() {
            match call {
                Hanging::Append(group, done) => self.inner.append(group, done),
                Hanging::Reconcile(done) => self.inner.reconcile(done),
            }
        }
    }
}

/// A reader of a log, with faults.
struct FaultyReader {
    inner: Box<dyn GroupReader>,
    faults: WalFaults,
}

#[async_trait]
impl GroupReader for FaultyReader {
    async fn next(&mut self, from: Lsn, end: Lsn) -> Result<Vec<Arc<Group>>, StorageError> {
        admit(&self.faults, WalCall::Read).await?;
        self.inner.next(from, end).await
    }

    fn rest(&mut self) {
        self.inner.rest();
    }
}

async fn admit(faults: &WalFaults, call: WalCall) -> Result<(), StorageError> {
    match faults.next(call) {
        None => {}
        Some(WalFault::Fail(kind)) => return Err(on_order(kind)),
        Some(WalFault::Hang | WalFault::Block) => faults.wait().await,
        Some(WalFault::Late(delay) | WalFault::AnswerLate(delay)) => tokio::time::sleep(delay).await,
        Some(WalFault::Panic) => panicked(),
    }
    Ok(())
}

/// A provider with a bug.
#[expect(clippy::panic, reason = "an injected fault, which callers have to survive")]
fn panicked() -> ! {
    panic!("an injected panic")
}

/// Returns a completion that forwards its result to `done` after `delay`.
fn answered_late(done: Completion, delay: Duration, tasks: Tasks) -> Completion {
    Completion::with_fate(done.fate().clone(), move |answer| {
        tasks.spawn("late answer", async move {
            tokio::time::sleep(delay).await;
            done.complete(answer);
        });
    })
}

fn on_order(kind: StorageErrorKind) -> StorageError {
    StorageError::new(kind, "an injected fault")
}

#[async_trait]
impl WalStorage for FaultyStorage {
    fn in_flight(&self) -> usize {
        self.inner.in_flight()
    }

    fn last_progress(&self) -> Option<tokio::time::Instant> {
        self.inner.last_progress()
    }

    fn append(&self, group: Arc<Group>, done: Completion) {
        let delay = self.faults.delay();
        let (fault, delay) = match self.faults.next(WalCall::Append) {
            Some(WalFault::Late(late)) => (None, delay + late),
            fault => (fault, delay),
        };
        match fault {
            Some(WalFault::Hang) => return self.faults.hang(Hanging::Append(group, done)),
            Some(WalFault::Block) => self.faults.block(),
            Some(WalFault::Panic) => panicked(),
            _ => {}
        }
        let (inner, tasks) = (self.inner.clone(), self.tasks.clone());
        let go_on = move || match fault {
            Some(WalFault::Fail(kind)) => done.complete(Err(on_order(kind))),
            Some(WalFault::AnswerLate(delay)) => inner.append(group, answered_late(done, delay, tasks)),
            _ => inner.append(group, done),
        };
        if delay.is_zero() {
            return go_on();
        }
        self.tasks.spawn("late append", async move {
            tokio::time::sleep(delay).await;
            go_on();
        });
    }

    async fn read(&self, from: Lsn, limit: usize) -> Result<Vec<Arc<Group>>, StorageError> {
        admit(&self.faults, WalCall::Read).await?;
        self.inner.read(from, limit).await
    }

    async fn read_filtered(
        &self,
        range: (Lsn, Lsn),
        filter: &Filter,
        limit: usize,
    ) -> Result<Selection, StorageError> {
        admit(&self.faults, WalCall::Read).await?;
        self.inner.read_filtered(range, filter, limit).await
    }

    fn reader(&self, step: usize) -> Option<Box<dyn GroupReader>> {
        let inner = self.inner.reader(step)?;
        Some(Box::new(FaultyReader { inner, faults: self.faults.clone() }))
    }

    async fn read_partition(
        &self,
        key: PartitionKey,
        from: Offset,
        until: Lsn,
        limit: usize,
    ) -> Result<Selection, StorageError> {
        admit(&self.faults, WalCall::Read).await?;
        self.inner.read_partition(key, from, until, limit).await
    }

    fn bounds(&self) -> Bounds {
        self.inner.bounds()
    }

    fn bounds_after_trim(&self, before: Lsn) -> Bounds {
        self.inner.bounds_after_trim(before)
    }

    fn first_at_or_above(&self, hlc: Hlc) -> Lsn {
        self.inner.first_at_or_above(hlc)
    }

    fn hlc_near(&self, lsn: Lsn) -> Option<Hlc> {
        self.inner.hlc_near(lsn)
    }

    fn partition(&self, key: PartitionKey) -> PartitionExtent {
        self.inner.partition(key)
    }

    fn files(&self) -> io::Result<Option<Vec<CopiedFile>>> {
        self.inner.files()
    }

    fn lost_file(&self) -> Option<PathBuf> {
        self.inner.lost_file()
    }

    fn bytes_after(&self, lsn: Lsn) -> u64 {
        self.inner.bytes_after(lsn)
    }

    fn first_uncovered(&self, origin: OriginTag, held: Option<&OriginMarks>) -> Lsn {
        self.inner.first_uncovered(origin, held)
    }

    fn trimmed_end(&self, origin: OriginTag, partition: PartitionId) -> Offset {
        self.inner.trimmed_end(origin, partition)
    }

    async fn trim(&self, before: Lsn) -> Result<(), StorageError> {
        admit(&self.faults, WalCall::Trim).await?;
        self.inner.trim(before).await
    }

    fn reconcile(&self, done: Completion) {
        match self.faults.next(WalCall::Reconcile) {
            None => self.inner.reconcile(done),
            Some(WalFault::Fail(kind)) => done.complete(Err(on_order(kind))),
            Some(WalFault::Hang) => self.faults.hang(Hanging::Reconcile(done)),
            Some(WalFault::Block) => {
                self.faults.block();
                self.inner.reconcile(done);
            }
            Some(WalFault::Late(delay) | WalFault::AnswerLate(delay)) => {
                let inner = self.inner.clone();
                self.tasks.spawn("late reconcile", async move {
                    tokio::time::sleep(delay).await;
                    inner.reconcile(done);
                });
            }
            Some(WalFault::Panic) => panicked(),
        }
    }

    async fn enroll(&self, origin: &ClusterId, incarnation: Incarnation) -> Result<(), StorageError> {
        admit(&self.faults, WalCall::Enroll).await?;
        self.inner.enroll(origin, incarnation).await
    }
}
