//! Opens a tree: recovers its state from the disk, and starts the writer behind the end of its log.

use std::path::PathBuf;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use parking_lot::{Mutex, RwLock};
use tokio_util::sync::CancellationToken;

use super::reaping::Reaper;
use super::recovery::{RecoveredTree, TreeRecovery};
use super::snapshot::keep_snapshots;
use crate::clock::HybridClock;
use crate::contract::{Consistency, TreeIdentity};
use crate::dead_letters::TreeLetters;
use crate::disk::Disk;
use crate::error::Error;
use crate::id::{ClusterId, Incarnation, TreeName};
use crate::limits::Limits;
use crate::random::Random;
use crate::record::{Interest, MergeMode};
use crate::tasks::Tasks;
use crate::tree::consumers::Consumers;
use crate::tree::handle::{Tree, TreeInner};
use crate::tree::metrics::{TreeGauges, TreeMetrics};
use crate::tree::streams::Streams;
use crate::tree::write::applied_state::AppliedState;
use crate::tree::write::known_origins::KnownOrigins;
use crate::tree::write::state_applier::StateApplier;
use crate::wal::{CommitRunner, Log, LogIdentity, LogSource, WalMetrics, Writer, WriterConfig};

/// The bytes that are unpacked under one lock: a tenth of a millisecond.
const UNPACKED_BYTES: usize = 64 * 1024;
/// Between two of these steps writes and reads go on.
const UNPACKING_PAUSE: Duration = Duration::from_millis(1);

/// The settings and components of a tree.
pub struct TreeConfig {
    /// The cluster.
    pub cluster: ClusterId,
    /// The tree.
    pub name: TreeName,
    /// The tree's own directory.
    pub dir: PathBuf,
    /// Number of partitions; must be what the tree was created with.
    pub partitions: u16,
    /// How concurrent writes are merged; must be what the tree was created with.
    pub merge: MergeMode,
    /// Whether writes wait for their dependencies here.
    pub consistency: Consistency,
    /// Which keys are held here. Fewer than before are dropped at once; more take a seed, which is asked for.
    pub interest: Interest,
    /// The bounds.
    pub limits: Limits,
    /// The files: snapshots, and the log if it is in files.
    pub disk: Arc<dyn Disk>,
    /// Where its log is.
    pub log: Arc<dyn LogSource>,
    /// The cluster's clock.
    pub clock: Arc<HybridClock>,
    /// Where what can never be applied is kept; None: it is not taken.
    pub letters: Option<Arc<TreeLetters>>,
    /// Where its tasks run.
    pub tasks: Tasks,
    /// Where it commits.
    pub runner: CommitRunner,
    /// Gives a new log its incarnation.
    pub random: Random,
    /// The log's metrics.
    pub wal_metrics: WalMetrics,
    /// The tree's metrics.
    pub tree_metrics: TreeMetrics,
}

impl TreeConfig {
    /// What peers know the tree by.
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
}

impl Tree {
    /// Opens a tree, or creates it, and replays its log.
    ///
    /// # Errors
    /// `Refused` when something that is pinned has changed, `Corrupt` when the log is damaged, `Unavailable` for I/O.
    #[doc(hidden)]
    pub async fn open(config: TreeConfig) -> Result<Self, Error> {
        let new = LogIdentity {
            incarnation: Incarnation::new(config.random.id()),
            cluster: config.cluster.clone(),
            tree: config.name.clone(),
            partitions: config.partitions,
            merge: config.merge,
            origins: Default::default(),
        };
        let recovery = TreeRecovery {
            disk: config.disk.clone(),
            dir: config.dir.clone(),
            log: config.log.clone(),
            new,
            tasks: config.tasks.clone(),
            clock: config.clock.clone(),
            letters: config.letters.clone(),
            interest: config.interest.clone(),
        };
        let recovered = recovery.run().await?;
        Ok(Self::assemble(config, recovered))
    }

    fn assemble(config: TreeConfig, recovered: RecoveredTree) -> Self {
        let streams = Arc::new(Streams::new(&config, &recovered.state));
        let storage = recovered.storage;
        let (incarnation, own) = (recovered.identity.incarnation, config.cluster.tag());
        let known = Arc::new(KnownOrigins::new(recovered.identity));
        let identity = config.identity(incarnation);
        let labels = vec![("tree", config.name.to_string())];
        let unheld = recovered.state.unheld();
        let passed_over = config.tree_metrics.passed_over.get_or_create(&labels).clone();
        passed_over.inc_by(unheld.records);
        let log = Log::new(storage.clone(), config.limits.recent_bytes);
        let applied = Arc::new(AppliedState::new(recovered.state, recovered.start.lsn, log));
        let consumers = Arc::new(Consumers::new(&config.tree_metrics.consumers, &config.name));
        let groups = StateApplier {
            streams: streams.clone(),
            consumers: consumers.clone(),
            tree: config.name.clone(),
            applied: applied.clone(),
            clock: config.clock.clone(),
            storage: storage.clone(),
            known: known.clone(),
            own: (own, incarnation),
            conflicts: config.tree_metrics.conflicts.get_or_create(&labels).clone(),
            passed_over,
            forgotten: AtomicU64::new(0),
        };
        let writer = Writer::new(
            WriterConfig {
                tree: config.name.clone(),
                origin: own,
                incarnation,
                partitions: config.partitions,
                limits: config.limits.clone(),
                clock: config.clock.clone(),
                storage: storage.clone(),
                runner: config.runner,
                groups: Arc::new(groups),
                metrics: config.wal_metrics,
            },
            recovered.start,
        );
        let gauges = TreeGauges::new(&config.tree_metrics, &config.name);
        gauges.dropped.inc_by(unheld.keys);
        let inner = TreeInner {
            identity,
            interest: RwLock::new(config.interest),
            dropping: AtomicBool::new(false),
            gauges,
            limits: config.limits,
            clock: config.clock,
            writer,
            storage,
            known,
            applied,
            snapshots: recovered.snapshots,
            seeds: recovered.seeds,
            members: Mutex::default(),
            reaper: Reaper::default(),
            streams,
            consumers,
            readers: OnceLock::new(),
            letters: config.letters,
            tasks: config.tasks,
            deleted: CancellationToken::new(),
        };
        Self(Arc::new(inner)).begun()
    }

    /// Starts what goes on beside reads and writes.
    fn begun(self) -> Self {
        self.watch_deadlines();
        self.keep_snapshots();
        self.unpack();
        self.watch_expiry_again();
        self.announce_again();
        self
    }

    fn watch_deadlines(&self) {
        let (watched, stop) = (self.0.writer.clone(), self.0.tasks.stop_token());
        self.0.tasks.spawn(format!("deadlines of {}", self.0.identity.tree), async move {
            tokio::select! {
                biased;
                () = stop.cancelled() => {}
                () = watched.watch_deadlines() => {}
            }
        });
    }

    /// Gives the rows of the snapshot that the tree was opened by memory of their own, in small steps: until then a row
    /// holds all others of its chunk.
    fn unpack(&self) {
        if self.last_snapshot().is_none() {
            return;
        }
        let (applied, stop) = (self.0.applied.clone(), self.0.tasks.stop_token());
        self.0.tasks.spawn(format!("unpacking of {}", self.0.identity.tree), async move {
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
