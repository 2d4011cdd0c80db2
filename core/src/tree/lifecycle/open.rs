//! Opens a tree: recovers its state from disk and starts the writer at the end of the log.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;

use super::closing::CloseState;
use super::eviction::Evictor;
use super::gc_metrics::GcMetrics;
use super::reaping::Reaper;
use super::recovery::{RecoveredTree, TreeRecovery};
use crate::clock::HybridClock;
use crate::contract::{Consistency, TreeIdentity};
use crate::dead_letters::TreeLetters;
use crate::disk::Disk;
use crate::error::Error;
use crate::id::{ClusterId, Incarnation, TreeName};
use crate::limits::Limits;
use crate::opaque;
use crate::random::Random;
use crate::rarely_set::RarelySet;
use crate::record::{Interest, MergeMode};
use crate::tasks::Tasks;
use crate::tree::commit::state_applier::StateApplier;
use crate::tree::consumers::{self, ConsumerGauges, Consumers};
use crate::tree::handle::{Tree, TreeInner};
use crate::tree::merged::MergeContext;
use crate::tree::metrics::{TreeGauges, TreeMetrics};
use crate::tree::replication::features::Features;
use crate::tree::replication::older_copy::RunFile;
use crate::tree::replication::partners::PartnerState;
use crate::tree::replication::seed::{RecoveredRows, SeedBook, SeedRecord};
use crate::tree::replication::sink_host::SinkReports;
use crate::tree::replication::stable::open_board;
use crate::tree::replication::verify::ComparisonState;
use crate::tree::snapshot::keep_snapshots;
use crate::tree::sources::CollectorLink;
use crate::tree::store::{Graves, State};
use crate::tree::streams::{self, StreamGauges, Streams};
use crate::tree::values::{ValueMover, ValueUpkeep};
use crate::tree::write::applied_state::AppliedState;
use crate::tree::write::known_origins::KnownOrigins;
use crate::tree::write::loss_notes::LossNotes;
use crate::wal::{CommitRunner, Log, LogIdentity, LogSource, WalMetrics, Writer, WriterConfig};

/// The number of bytes decompressed each time the state is locked, which takes about 0.1 ms.
const UNPACKED_BYTES: usize = 64 * 1024;
/// The pause between two decompression steps, which lets reads and writes proceed.
const UNPACKING_PAUSE: Duration = Duration::from_millis(1);

/// The settings and components needed to open a tree.
///
/// Applications configure trees through the `tidewire` crate, which builds this for them. Use it directly to run a
/// single tree on your own components, for example to test a disk or a log.
///
/// # Examples
///
/// This opens a tree on an in-memory disk, which needs the `test-util` feature:
///
/// ```
/// use std::{path::PathBuf, sync::Arc, time::Duration};
///
/// # use tidewire_core::clock::{HybridClock, SystemClock};
/// # use tidewire_core::id::{ClusterId, TreeName};
/// # use tidewire_core::meta::{MemMeta, StoredCeiling};
/// # use tidewire_core::record::{Interest, MergeMode};
/// # use tidewire_core::tasks::{Tasks, Threads};
/// # use tidewire_core::tree::{Consistency, Tree, TreeConfig, TreeMetrics};
/// # use tidewire_core::wal::{CommitRunner, WalMetrics, file::FileSource};
/// # use tidewire_core::{disk::MemDisk, limits::Limits, metrics::Metrics, random::Random};
///
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() -> Result<(), Box<dyn std::error::Error>> {
/// let (disk, dir) = (Arc::new(MemDisk::new()), PathBuf::from("/orders"));
/// let (limits, metrics, tasks) = (Limits::default(), Metrics::default(), Tasks::new(Threads::Inline));
/// let ceiling = Arc::new(StoredCeiling::new(Arc::new(MemMeta::new())));
/// let clock = HybridClock::open(Arc::new(SystemClock), ceiling, Duration::from_secs(30)).await?;
///
/// let config = TreeConfig {
///     cluster: ClusterId::new("eu-west")?,
///     name: TreeName::new("orders")?,
///     partitions: 8,
///     merge: MergeMode::LastWriterWins,
///     consistency: Consistency::Causal,
///     interest: Interest::all(),
///     log: Arc::new(FileSource::new(disk.clone(), &dir, limits.clone(), tasks.clone())),
///     clock: Arc::new(clock),
///     letters: None,
///     runner: CommitRunner::new(tasks.clone()),
///     random: Random::from_seed(1),
///     wal_metrics: WalMetrics::new(&metrics),
///     tree_metrics: TreeMetrics::new(&metrics),
///     dir,
///     disk,
///     limits,
///     tasks,
/// };
/// let tree = Tree::open(config).await?;
/// assert_eq!(tree.size().entries, 0);
/// # Ok(())
/// # }
/// ```
pub struct TreeConfig {
    /// The ID of this site.
    pub cluster: ClusterId,
    /// The name of the tree.
    pub name: TreeName,
    /// The directory that contains the tree's files.
    pub dir: PathBuf,
    /// The number of partitions. Must match the value that the tree was created with.
    pub partitions: u16,
    /// How concurrent writes are merged. Must match the value that the tree was created with.
    pub merge: MergeMode,
    /// Whether writes from peers wait for their causal dependencies on this site.
    pub consistency: Consistency,
    /// The keys that this site stores. If the set has shrunk, the excluded keys are dropped immediately. If it has
    /// grown, the tree requests a seed.
    pub interest: Interest,
    /// The size and time limits.
    pub limits: Limits,
    /// The disk that stores the snapshots, and the log if it is stored in files.
    pub disk: Arc<dyn Disk>,
    /// The source that finds and opens the tree's log.
    pub log: Arc<dyn LogSource>,
    /// The site's hybrid logical clock.
    pub clock: Arc<HybridClock>,
    /// The store for dead letters. With `None`, records that cannot be applied are refused.
    pub letters: Option<Arc<TreeLetters>>,
    /// The task set in which the tree's background tasks run.
    pub tasks: Tasks,
    /// Runs the commits of the log.
    pub runner: CommitRunner,
    /// Generates the incarnation of a new log.
    pub random: Random,
    /// The log's metrics.
    pub wal_metrics: WalMetrics,
    /// The tree's metrics.
    pub tree_metrics: TreeMetrics,
}

impl TreeConfig {
    /// Returns the interest that the tree had when it was last open, which is all keys if it does not exist.
    ///
    /// # Errors
    /// Fails if the tree's files cannot be read.
    pub async fn stored_interest(&self) -> Result<Interest, Error> {
        let Some(found) = self.log.find(&self.name).await? else { return Ok(Interest::all()) };
        let (disk, dir, incarnation) = (self.disk.clone(), self.dir.clone(), found.identity.incarnation);
        let record =
            self.tasks.blocking(move || SeedRecord::load(disk.as_ref(), &dir, incarnation)).await??;
        Ok(record.held)
    }

    /// Returns the identity that peers know the tree by.
    fn identity(&self, incarnation: Incarnation) -> TreeIdentity {
        TreeIdentity {
            cluster: self.cluster.clone(),
            tree: self.name.clone(),
            incarnation,
            partitions: self.partitions,
            merge: self.merge,
            consistency: self.consistency,
        }
    }

    fn merge_context(
        &self,
        incarnation: Incarnation,
        seeds: &SeedBook,
        gauges: &TreeGauges,
    ) -> Arc<MergeContext> {
        let (identity, reads) = (self.identity(incarnation), gauges.blocking_reads.clone());
        Arc::new(MergeContext::new(identity, &self.limits, seeds.status.clone(), self.clock.last(), reads))
    }

    fn metrics(&self, state: &State) -> (TreeGauges, GcMetrics, ConsumerGauges) {
        let (metrics, labels) = (&self.tree_metrics.registry, [self.name.as_str()]);
        let gauges = TreeGauges::new(metrics, labels);
        gauges.start_from(state);
        (gauges, GcMetrics::new(metrics, labels), ConsumerGauges::new(metrics, labels))
    }

    fn streams(&self, state: &State) -> Arc<Streams> {
        let gauges = StreamGauges::of(&self.tree_metrics.registry, &self.name, state.stream_bytes());
        let rules = self.limits.stream_rules.clone();
        Arc::new(Streams::new(self.cluster.tag(), self.clock.last(), rules, gauges))
    }

    /// Returns the settings of the writer whose groups `groups` applies.
    fn writer(&self, groups: Arc<StateApplier>) -> WriterConfig {
        WriterConfig {
            tree: self.name.clone(),
            origin: groups.own.0,
            incarnation: groups.own.1,
            partitions: self.partitions,
            limits: self.limits.clone(),
            clock: self.clock.clone(),
            storage: groups.storage.clone(),
            runner: self.runner.clone(),
            groups,
            metrics: self.wal_metrics.clone(),
        }
    }
}

impl TreeGauges {
    /// Counts what the replay has left out, and creates the series of each kind of reaped entry.
    fn start_from(&self, state: &crate::tree::store::State) {
        let unheld = state.unheld();
        self.passed_over.inc_by(unheld.records);
        self.dropped.inc_by(unheld.keys);
        self.reaped(Graves::default());
    }
}

impl Tree {
    /// Opens a tree and replays its log, or creates the tree if it does not exist.
    ///
    /// # Errors
    /// Returns `Refused` if a setting that was fixed at creation has changed, `Corrupt` if the log is damaged, and
    /// `Unavailable` for I/O errors.
    #[doc(hidden)]
    pub async fn open(config: TreeConfig) -> Result<Self, Error> {
        Ok(Self::open_quietly(config).await?.begun())
    }

    /// Opens a tree that writes nothing by itself until [`begun`](Self::begun) is called.
    #[inline(never)]
    pub(crate) fn open_quietly(config: TreeConfig) -> BoxFuture<'static, Result<Self, Error>> {
        Box::pin(async move {
            let incarnation = Incarnation::new(config.random.id());
            let new = LogIdentity {
                incarnation,
                cluster: config.cluster.clone(),
                tree: config.name.clone(),
                partitions: config.partitions,
                merge: config.merge,
                origins: Default::default(),
            };
            let TreeConfig { disk, dir, limits, tasks, random, .. } = &config;
            let recovery = TreeRecovery {
                values: Arc::new(ValueMover::new(disk.clone(), dir, limits, tasks, random.clone())),
                mirror: config.log.mirror(),
                disk: config.disk.clone(),
                dir: config.dir.clone(),
                log: config.log.clone(),
                new,
                tasks: config.tasks.clone(),
                clock: config.clock.clone(),
                letters: config.letters.clone(),
                interest: config.interest.clone(),
                limits: config.limits.clone(),
                monitor: config.tree_metrics.replays.clone(),
            };
            let mut recovered = recovery.run().await?;
            let checks = std::mem::take(&mut recovered.checks);
            let tree = Self::assemble(config, recovered);
            checks.hand_over(&tree);
            tree.watch_writes();
            tree.close_with_runtime();
            tree.0.values.start(format!("values of {}", tree.0.identity.tree), &tree.0.writer);
            tree.restore_instance_floors();
            tree.0.runs.is_new_log.store(tree.0.identity.incarnation == incarnation, Ordering::Relaxed);
            Ok(tree)
        })
    }

    fn assemble(config: TreeConfig, recovered: RecoveredTree) -> Self {
        let (gauges, gc_metrics, consumer_gauges) = config.metrics(&recovered.state);
        let streams = config.streams(&recovered.state);
        let (storage, snapshots, mirror) = (recovered.storage, recovered.snapshots, recovered.mirror);
        let (incarnation, own) = (recovered.identity.incarnation, config.cluster.tag());
        let known = Arc::new(KnownOrigins::new(recovered.identity));
        let log = Log::new(storage.clone(), config.limits.recent_bytes());
        let applied = Arc::new(AppliedState::new(recovered.state, recovered.start.lsn, log));
        let consumers = Arc::new(Consumers::new(consumer_gauges));
        let merging = config.merge_context(incarnation, &recovered.seeds, &gauges);
        let applier = Arc::new(StateApplier {
            merging: merging.clone(),
            overlay: Mutex::default(),
            mixed_types: gauges.mixed_types.clone(),
            observer_time: gauges.observer_time.clone(),
            streams: streams.clone(),
            consumers: consumers.clone(),
            tree: config.name.clone(),
            applied: applied.clone(),
            clock: config.clock.clone(),
            storage: storage.clone(),
            known: known.clone(),
            own: (own, incarnation),
            conflicts: gauges.conflicts.clone(),
            passed_over: gauges.passed_over.clone(),
            losses: LossNotes::new(config.clock.clone()),
            forgotten: AtomicU64::new(0),
        });
        Self(opaque::share(TreeInner {
            writer: Writer::new(config.writer(applier.clone()), recovered.start),
            values: ValueUpkeep::new(recovered.values, (&applied, &snapshots), &config.clock, mirror.clone()),
            identity: config.identity(incarnation),
            reports: open_board(&known.get(), &config.clock),
            partial_interest: RarelySet::new(Some(config.interest).filter(|interest| !interest.is_all())),
            has_accepted_lost_writes: false.into(),
            dropping: AtomicBool::new(false),
            gauges,
            gc_metrics,
            limits: config.limits,
            clock: config.clock,
            storage,
            mirror,
            known,
            applied,
            applier,
            snapshots,
            seeds: recovered.seeds,
            merging,
            runs: RunFile::default(),
            features: Features::new(),
            partners: PartnerState::default(),
            members: Mutex::default(),
            stable_at: Mutex::default(),
            comparisons: ComparisonState::default(),
            reaper: Reaper::default(),
            evictor: Evictor::default(),
            collector: CollectorLink::default(),
            sink_reports: SinkReports::default(),
            recovered_rows: RecoveredRows::default(),
            streams,
            consumers,
            readers: OnceLock::new(),
            add_sink: OnceLock::new(),
            feeds: Arc::default(),
            update_queues: Default::default(),
            letters: config.letters,
            tasks: config.tasks,
            closed: CloseState::default(),
        }))
    }

    /// Starts the background tasks.
    pub(crate) fn begun(self) -> Self {
        self.keep_snapshots();
        self.unpack();
        super::index_upkeep::start(&self);
        streams::resume_upkeep(&self);
        consumers::resume_upkeep(&self);
        self.seeds().tend_staged_seed();
        self
    }

    /// Starts the task that enforces the deadlines of writes, and stores the losses that applying them reveals.
    fn watch_writes(&self) {
        let applier = self.0.applier.clone();
        let (watched, stop) = (self.0.writer.clone(), self.0.tasks.stop_token());
        self.0.tasks.spawn(format!("deadlines of {}", self.0.identity.tree), async move {
            tokio::select! {
                biased;
                () = stop.cancelled() => {}
                () = watched.watch_deadlines() => {}
                () = applier.losses.keep_stored() => {}
            }
            if let Err(error) = applier.losses.store().await {
                tracing::debug!(%error, "cannot store the note of a loss before stopping");
            }
        });
    }

    /// Copies the rows loaded from a snapshot into their own allocations, in small steps. Until then, each row keeps
    /// its whole chunk in memory.
    fn unpack(&self) {
        if self.last_snapshot().is_none() {
            return;
        }
        let (applied, stop) = (self.0.applied.clone(), self.0.tasks.stop_token());
        self.0.tasks.spawn(format!("decompression of {}", self.0.identity.tree), async move {
            let mut from = 0;
            loop {
                tokio::select! {
                    biased;
                    () = stop.cancelled() => return,
                    () = tokio::time::sleep(UNPACKING_PAUSE) => {}
                }
                let next = applied.write().unpack_some(from, UNPACKED_BYTES);
                let Some(next) = next else { return };
                from = next;
            }
        });
    }

    fn keep_snapshots(&self) {
        let (moved, pause) = (self.0.applied.moved.follow(), self.0.limits.snapshot_pause);
        let (tree, stop) = (Arc::downgrade(&self.0), self.0.tasks.stop_token());
        self.0.tasks.spawn(format!("snapshots of {}", self.0.identity.tree), async move {
            tokio::select! {
                biased;
                () = stop.cancelled() => {}
                () = keep_snapshots(tree, moved, pause) => {}
            }
        });
    }
}
