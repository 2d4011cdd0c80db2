//! Runs the [`LogSource`] suite on the file and memory sources, and checks that it rejects sources that break a rule.

use std::panic::AssertUnwindSafe;
use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;
use futures::FutureExt;
use parking_lot::Mutex;

use crate::causal::OriginMarks;
use crate::disk::MemDisk;
use crate::error::StorageError;
use crate::id::{ClusterId, GroupSequence, Incarnation, Lsn, Offset, OriginTag, PartitionId, TreeName};
use crate::limits::Limits;
use crate::record::Group;
use crate::tasks::{Tasks, Threads, panic_text};
use crate::wal::file::FileSource;
use crate::wal::{
    Bounds, Completion, FoundLog, LogIdentity, LogSource, LogSourceSubject, LogStart, MemSource, Visitor,
    WalStorage, log_source_conformance,
};

#[tokio::test(start_paused = true)]
async fn logs_in_memory_conform() {
    for in_flight in [1, 2, 16] {
        log_source_conformance(async || LogSourceSubject {
            source: Arc::new(MemSource::new(in_flight)),
            shared: true,
        })
        .await;
    }
}

#[tokio::test(start_paused = true)]
async fn logs_in_files_conform() {
    log_source_conformance(async || {
        let (disk, tasks) = (Arc::new(MemDisk::new()), Tasks::new(Threads::Inline));
        let source =
            FileSource::new(disk, Path::new("/data/trees/orders"), Limits::tiny_with_small_reads(), tasks);
        LogSourceSubject { source: Arc::new(source), shared: false }
    })
    .await;
}

/// One way to break the contract.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Breach {
    /// Loses the last group with a restart.
    ForgetsTheLastGroup,
    /// Counts groups anew.
    NumbersAnew,
    /// Shows what the tree has from its snapshot.
    ShowsEverything,
    /// Keeps origins in memory alone.
    ForgetsOrigins,
    /// Leaves the index to the defaults.
    HasNoIndex,
    /// Lets two processes write.
    FencesNobody,
    /// Says that it has removed a log.
    KeepsWhatIsRemoved,
}

struct Breaching {
    inner: MemSource,
    breach: Option<Breach>,
    first: Mutex<Option<Arc<dyn WalStorage>>>,
}

impl Breaching {
    /// Gives out the log that another one has open.
    async fn open_beside(
        &self,
        storage: Arc<dyn WalStorage>,
        from: Lsn,
        mut visit: Visitor,
    ) -> Result<LogStart, StorageError> {
        let groups = storage.read(from.max(storage.bounds().first), usize::MAX).await?;
        groups.iter().filter(|group| group.next_lsn() > from).for_each(&mut visit);
        let found = self.inner.find(&TreeName::new("orders").expect("a name")).await?;
        let all = storage.read(storage.bounds().first, usize::MAX).await?;
        Ok(LogStart {
            identity: found.expect("it is open").identity,
            next_lsn: storage.bounds().next,
            next_group: all.last().expect("it has groups").sequence().next(),
            storage,
        })
    }
}

#[async_trait]
impl LogSource for Breaching {
    fn name(&self) -> &str {
        self.inner.name()
    }

    fn location(&self, tree: &TreeName) -> String {
        self.inner.location(tree)
    }

    async fn find(&self, tree: &TreeName) -> Result<Option<FoundLog>, StorageError> {
        let mut found = self.inner.find(tree).await?;
        if self.breach == Some(Breach::ForgetsOrigins) {
            found.iter_mut().for_each(|found| found.identity.origins.clear());
        }
        Ok(found)
    }

    async fn open(&self, new: LogIdentity, from: Lsn, mut visit: Visitor) -> Result<LogStart, StorageError> {
        let first = self.first.lock().clone();
        if let Some(storage) = first.filter(|first| first.bounds().records > 0)
            && self.inner.find(&new.tree).await?.is_some()
        {
            return self.open_beside(storage, from, visit).await;
        }
        let from = if self.breach == Some(Breach::ShowsEverything) { Lsn::ZERO } else { from };
        if self.breach == Some(Breach::ForgetsTheLastGroup) {
            let (mut last, mut show): (Option<Arc<Group>>, _) = (None, visit);
            visit = Box::new(move |group| last.replace(group.clone()).iter().for_each(&mut show));
        }
        let mut opened = self.inner.open(new, from, visit).await?;
        match self.breach {
            Some(Breach::NumbersAnew) => opened.next_group = GroupSequence::ZERO,
            Some(Breach::HasNoIndex) => opened.storage = Arc::new(Plain(opened.storage)),
            Some(Breach::FencesNobody) => *self.first.lock() = Some(opened.storage.clone()),
            _ => {}
        }
        Ok(opened)
    }

    async fn remove(&self, tree: &TreeName) -> Result<(), StorageError> {
        if self.breach == Some(Breach::KeepsWhatIsRemoved) {
            return Ok(());
        }
        self.inner.remove(tree).await
    }
}

/// A log that answers only what has no default.
struct Plain(Arc<dyn WalStorage>);

#[async_trait]
impl WalStorage for Plain {
    fn append(&self, group: Arc<Group>, done: Completion) {
        self.0.append(group, done);
    }

    async fn read(&self, from: Lsn, limit: usize) -> Result<Vec<Arc<Group>>, StorageError> {
        self.0.read(from, limit).await
    }

    fn bounds(&self) -> Bounds {
        self.0.bounds()
    }

    fn bytes_after(&self, lsn: Lsn) -> u64 {
        self.0.bytes_after(lsn)
    }

    fn first_uncovered(&self, origin: OriginTag, held: Option<&OriginMarks>) -> Lsn {
        self.0.first_uncovered(origin, held)
    }

    fn trimmed_end(&self, origin: OriginTag, partition: PartitionId) -> Offset {
        self.0.trimmed_end(origin, partition)
    }

    async fn trim(&self, before: Lsn) -> Result<(), StorageError> {
        self.0.trim(before).await
    }

    fn reconcile(&self, done: Completion) {
        self.0.reconcile(done);
    }

    async fn enroll(&self, origin: &ClusterId, incarnation: Incarnation) -> Result<(), StorageError> {
        self.0.enroll(origin, incarnation).await
    }
}

#[tokio::test(start_paused = true)]
async fn a_source_that_breaks_a_rule_does_not_conform_and_is_told_which() {
    let checked = |breach| {
        log_source_conformance(async move || {
            let source = Breaching { inner: MemSource::new(4), breach, first: Mutex::default() };
            LogSourceSubject { source: Arc::new(source), shared: true }
        })
    };
    // What breaks nothing passes: it is the breach that fails.
    checked(None).await;
    for (breach, told) in [
        (Breach::ForgetsTheLastGroup, "must replay every group"),
        (Breach::NumbersAnew, "the number of the next group"),
        (Breach::ShowsEverything, "exactly the groups that end after it"),
        (Breach::ForgetsOrigins, "origin must be stored with the log"),
        (Breach::HasNoIndex, "`bounds_after_trim` must predict the trim"),
        (Breach::FencesNobody, "another process has opened the log"),
        (Breach::KeepsWhatIsRemoved, "a removed log must not be found"),
    ] {
        let failed = AssertUnwindSafe(checked(Some(breach))).catch_unwind().await;
        let said = panic_text(failed.expect_err("a breach does not pass").as_ref());
        assert!(said.contains(told), "{breach:?}: {said}");
    }
}
