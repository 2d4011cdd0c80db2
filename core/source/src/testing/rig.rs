//! [`SourceRig`]: runs a source against a real tree on a disk in memory.

use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidewire_core::clock::{HybridClock, SystemClock, WallClock};
use tidewire_core::disk::MemDisk;
use tidewire_core::feed::{Batch, FeedSource};
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::limits::Limits;
use tidewire_core::meta::{MemMeta, StoredCeiling};
use tidewire_core::metrics::Metrics;
use tidewire_core::random::Random;
use tidewire_core::record::{Interest, Kind, MergeMode, Mutation};
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::testing::TestClock;
use tidewire_core::tree::{
    ChangeView, Consistency, LogView, SourceKeys, SourceWrite, Tree, TreeConfig, TreeMetrics,
};
use tidewire_core::wal::file::FileSource;
use tidewire_core::wal::{CommitRunner, WalMetrics};
use tokio::time::{Instant, sleep};

use crate::{Source, SourceHandle, SourceHost, SourceReport, SourceSettings, SourceState};

/// How long the rig waits for a condition, and how often it checks it.
const DEADLINE: Duration = Duration::from_secs(60);
const POLL: Duration = Duration::from_millis(5);

/// What a site keeps across a crash.
struct RigSite {
    name: &'static str,
    limits: Limits,
    disk: MemDisk,
    meta: MemMeta,
    wall: Arc<TestClock>,
    random: Random,
}

impl RigSite {
    async fn open(&self) -> (Tasks, SourceHost) {
        let (tasks, metrics, dir) = (Tasks::new(Threads::Inline), Metrics::default(), PathBuf::from("/tree"));
        let ceiling = Arc::new(StoredCeiling::new(Arc::new(self.meta.clone())));
        let clock = HybridClock::open(self.wall.clone(), ceiling, self.limits.max_clock_skew).await;
        let disk = Arc::new(self.disk.clone());
        let config = TreeConfig {
            cluster: ClusterId::new(self.name).expect("the name of the site is valid"),
            name: TreeName::new(SourceRig::TREE).expect("the name of the tree is valid"),
            partitions: 4,
            merge: MergeMode::LastWriterWins,
            consistency: Consistency::Causal,
            interest: Interest::all(),
            limits: self.limits.clone(),
            log: Arc::new(FileSource::new(disk.clone(), &dir, self.limits.clone(), tasks.clone())),
            dir,
            disk,
            clock: Arc::new(clock.expect("the clock opens")),
            letters: None,
            tasks: tasks.clone(),
            runner: CommitRunner::simulated(tasks.clone(), Duration::from_millis(2), self.random.fork()),
            random: self.random.fork(),
            wal_metrics: WalMetrics::new(&metrics),
            tree_metrics: TreeMetrics::new(&metrics),
        };
        let tree = Tree::open(config).await.expect("the tree opens");
        (tasks, SourceHost::new(tree, self.limits.clone()))
    }
}

/// Runs a source against a real tree on a disk in memory, with the same runtime as a server.
///
/// The methods panic if they fail, or if they wait for more than a minute.
///
/// # Examples
/// ```
/// # use tidewire_source::testing::{MemoryUpstream, SourceRig};
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() {
/// let (mut rig, upstream) = (SourceRig::new().await, MemoryUpstream::new());
/// rig.start(upstream.clone()).await;
/// upstream.put("order-17", "paid");
/// rig.wait_until("the order arrives", |rig| rig.contents().contains_key(b"order-17".as_slice())).await;
/// # }
/// ```
pub struct SourceRig {
    site: RigSite,
    tasks: Tasks,
    host: SourceHost,
    started: Option<(SourceHandle, Arc<dyn Source>)>,
}

impl std::fmt::Debug for SourceRig {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SourceRig").field("site", &self.site.name).finish_non_exhaustive()
    }
}

impl Drop for SourceRig {
    fn drop(&mut self) {
        self.tree().abandon();
        self.tasks.abort();
    }
}

impl SourceRig {
    /// The name of the tree.
    pub const TREE: &'static str = "orders";
    /// The name of the source.
    pub const SOURCE: &'static str = "feed";

    /// Opens an empty tree with the default limits, on the site `here`.
    pub async fn new() -> Self {
        Self::with_limits(Limits::default()).await
    }

    /// Opens an empty tree with the given limits.
    pub async fn with_limits(limits: Limits) -> Self {
        Self::open("here", limits, 1).await
    }

    pub(crate) async fn open(name: &'static str, limits: Limits, seed: u64) -> Self {
        let wall = Arc::new(TestClock::running(SystemClock.now_millis()));
        let (disk, meta, random) = (MemDisk::new(), MemMeta::new(), Random::from_seed(seed));
        let site = RigSite { name, limits, disk, meta, wall, random };
        let (tasks, host) = site.open().await;
        Self { site, tasks, host, started: None }
    }

    /// Returns the tree.
    pub fn tree(&self) -> &Tree {
        self.host.tree()
    }

    /// Returns the disk, for example to limit its size.
    pub fn disk(&self) -> &MemDisk {
        &self.site.disk
    }

    /// Stops the current source, and starts `source` from the stored position. It retries after at most a second.
    pub async fn start(&mut self, source: impl Source) {
        let settings = SourceSettings { backoff_max: Duration::from_secs(1), ..SourceSettings::default() };
        self.start_with(source, settings).await;
    }

    /// Like [`start`](Self::start), with the given settings.
    pub async fn start_with(&mut self, source: impl Source, settings: SourceSettings) {
        self.stop().await;
        let source: Arc<dyn Source> = Arc::new(source);
        let handle = self.host.start(&self.tasks, Self::SOURCE, Box::new(source.clone()), settings, false);
        self.started = Some((handle, source));
    }

    /// Stops the source, if it runs.
    pub async fn stop(&mut self) {
        if let Some((handle, _)) = &self.started {
            handle.stop().await;
        }
    }

    /// Cuts the power, and opens the tree again. Writes that were not durable are lost. Start the source again.
    pub async fn crash(&mut self) {
        self.site.disk = self.site.disk.crash(self.site.random.next_u64());
        self.reopen().await;
    }

    async fn reopen(&mut self) {
        let is_holding = self.host.holding().get();
        self.tree().abandon();
        self.tasks.abort_and_join().await;
        (self.tasks, self.host) = self.site.open().await;
        self.hold_confirmations(is_holding);
    }

    /// Resets the source that was started last. If it was stopped, it stays stopped.
    pub async fn reset(&mut self) {
        let (handle, source) = self.started.clone().expect("a source was started");
        if handle.report().state != SourceState::Stopped && handle.reset().await.is_ok() {
            return;
        }
        handle.stop().await;
        let paused =
            self.host.start(&self.tasks, Self::SOURCE, Box::new(source), SourceSettings::default(), true);
        paused.reset().await.expect("the source can be reset");
        paused.stop().await;
    }

    /// Returns the handle of the source that was started last.
    #[doc(hidden)]
    pub fn handle(&self) -> &SourceHandle {
        &self.started.as_ref().expect("a source was started").0
    }

    /// Returns the status of that source.
    #[doc(hidden)]
    pub fn report(&self) -> SourceReport {
        self.handle().report()
    }

    /// Returns the stored position.
    pub fn position(&self) -> Option<Bytes> {
        self.host
            .ownership(Self::SOURCE, None)
            .expect("the records are readable")
            .current()?
            .1
            .position
            .clone()
    }

    /// Withholds confirmations as if the other sites were unreachable, or releases them.
    pub fn hold_confirmations(&self, is_holding: bool) {
        self.host.holding().set(is_holding);
    }

    /// Returns all keys and values.
    pub fn contents(&self) -> BTreeMap<Bytes, Bytes> {
        self.tree().local_rows(b"", None, usize::MAX).into_iter().map(|row| (row.key, row.value)).collect()
    }

    /// Returns every change in the log as a sink sees it. A delete has no value, and a range delete has its first key.
    pub async fn history(&self) -> Vec<(Bytes, Option<Bytes>)> {
        let log = self.log().await;
        let changes = log
            .iter()
            .flat_map(|batch| self.tree().try_decode(batch, batch.start().lsn).expect("readable values"));
        changes.map(|change| (change.key, (change.kind == Kind::Set).then_some(change.value))).collect()
    }

    pub(crate) async fn log(&self) -> Vec<Batch> {
        let (tree, mut log) = (self.tree(), Vec::new());
        let (mut reader, end) = (tree.feed(LogView::first(tree)), LogView::end(tree));
        while reader.cursor().lsn < end.lsn {
            log.push(reader.next().await.expect("the log is readable"));
        }
        log
    }

    /// Returns the atomic writes of the source, in order.
    #[doc(hidden)]
    pub async fn writes(&self) -> Vec<Arc<SourceWrite>> {
        let (log, record_key) = (self.log().await, SourceKeys::new(Self::SOURCE).record(self.host.here()));
        let blocks = log.iter().flat_map(|batch| batch.groups()).flat_map(|group| group.blocks());
        let mut by_version = BTreeMap::<_, (SourceWrite, Vec<Mutation>)>::new();
        for record in blocks.flat_map(|framed| framed.block.records().flatten()) {
            let ((write, changes), mutation) =
                (by_version.entry(record.hlc).or_default(), record.to_mutation());
            if mutation.key == record_key {
                write.record = Some(mutation.value);
            } else if SourceKeys::is_reserved(&mutation.key) {
                write.internal.push(mutation);
            } else {
                changes.push(mutation);
            }
        }
        let mut expected = None;
        let chain = |(write, changes): (SourceWrite, Vec<Mutation>)| {
            Arc::new(SourceWrite {
                expected: std::mem::replace(&mut expected, write.record.clone()),
                changes: changes.into_iter().collect(),
                ..write
            })
        };
        by_version.into_values().filter(|(write, _)| write.record.is_some()).map(chain).collect()
    }

    /// Replaces the tree by one that has only `writes`, like that of a successor that has not received the rest.
    #[doc(hidden)]
    pub async fn rewind(&mut self, writes: &[Arc<SourceWrite>]) {
        self.stop().await;
        self.site.disk = MemDisk::new();
        self.reopen().await;
        let record_key = SourceKeys::new(Self::SOURCE).record(self.host.here());
        let (_, error) = self.tree().source_access().write_for_source(&record_key, writes.to_vec()).await;
        assert!(error.is_none(), "cannot rebuild the tree: {error:?}");
    }

    /// Waits until `is_done` returns `true`. `what` names the condition in the message of a failure.
    pub async fn wait_until(&self, what: &str, mut is_done: impl FnMut(&Self) -> bool) {
        let deadline = Instant::now() + DEADLINE;
        while !is_done(self) {
            let report = || self.started.as_ref().map(|(handle, _)| handle.report());
            assert!(Instant::now() < deadline, "timed out waiting until {what}: {:?}", report());
            sleep(POLL).await;
        }
    }

    /// Waits until the source has halted, and returns the reason.
    pub async fn wait_halted(&self) -> String {
        self.wait_until("the source halts", |rig| rig.report().state == SourceState::Halted).await;
        self.report().reason.unwrap_or_default()
    }
}
