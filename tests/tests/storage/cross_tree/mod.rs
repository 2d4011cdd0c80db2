//! Batches across the trees of one site, tested on the coordinator and its trees without a cluster.

mod crashes;
mod decisions;
mod failures;
mod readers;
mod unsynced;

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tidewire_core::clock::HybridClock;
use tidewire_core::cross_tree::{CommittedBatch, Coordinator, CoordinatorConfig};
use tidewire_core::disk::{Disk, MemDisk};
use tidewire_core::error::Error;
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::limits::Limits;
use tidewire_core::meta::{MemMeta, StoredCeiling};
use tidewire_core::metrics::Metrics;
use tidewire_core::random::Random;
use tidewire_core::record::{Interest, MergeMode};
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::tree::{Batch, Consistency, Tree, TreeConfig, TreeMetrics};
use tidewire_core::wal::file::FileSource;
use tidewire_core::wal::{CommitRunner, FaultySource, LogSource, MemSource, WalFaults, WalMetrics};
use tidewire_tests::SimClock;
use tokio::time::Instant;

const DATA: &str = "/data";

/// The parts of a site that outlive its process, except for the disk.
struct Machine {
    name: &'static str,
    trees: Vec<&'static str>,
    random: Random,
    meta: MemMeta,
    wall: SimClock,
    limits: Limits,
    threads: Threads,
    /// A log in memory for each tree. If there are none, the logs are files.
    logs: Vec<(MemSource, WalFaults)>,
}

/// A running site.
#[derive(Clone)]
struct Node {
    coordinator: Coordinator,
    trees: Vec<Tree>,
    tasks: Tasks,
    metrics: Metrics,
}

impl Machine {
    fn new(seed: u64, trees: &[&'static str]) -> Self {
        Self {
            name: "eu",
            trees: trees.to_vec(),
            random: Random::from_seed(seed),
            meta: MemMeta::new(),
            wall: SimClock::new(Instant::now(), 0),
            limits: Limits::tiny(),
            threads: Threads::Inline,
            logs: Vec::new(),
        }
    }

    /// Keeps the logs in a provider that has several groups in flight and takes a random time for each.
    fn with_slow_logs(mut self) -> Self {
        for _ in &self.trees {
            let faults = WalFaults::from_seed(self.random.next_u64());
            faults.latency(Duration::ZERO, Duration::from_millis(8));
            self.logs.push((MemSource::new(4), faults));
        }
        self
    }

    async fn start_empty(&self) -> Node {
        self.start(Arc::new(MemDisk::new())).await.expect("starts")
    }

    async fn start(&self, disk: Arc<dyn Disk>) -> Result<Node, Error> {
        let tasks = Tasks::new(self.threads);
        let started = self.open(disk, tasks.clone()).await;
        if started.is_err() {
            tasks.abort_and_join().await;
        }
        started
    }

    async fn open(&self, disk: Arc<dyn Disk>, tasks: Tasks) -> Result<Node, Error> {
        disk.create_dir_all(Path::new(DATA)).expect("created");
        let ceiling = Arc::new(StoredCeiling::new(Arc::new(self.meta.clone())));
        let clock = HybridClock::open(Arc::new(self.wall.clone()), ceiling, Duration::from_secs(30)).await?;
        let (clock, metrics) = (Arc::new(clock), Metrics::default());
        let config = CoordinatorConfig {
            dir: DATA.into(),
            disk: disk.clone(),
            clock: clock.clone(),
            limits: self.limits.clone(),
            tasks: tasks.clone(),
            metrics: metrics.clone(),
        };
        let (coordinator, mut trees) = (Coordinator::open(config).await?, Vec::new());
        let runner = match self.threads {
            Threads::Spawn => CommitRunner::new(tasks.clone()),
            Threads::Inline => {
                CommitRunner::simulated(tasks.clone(), Duration::from_millis(4), self.random.fork())
            }
        };
        let (wal_metrics, tree_metrics) = (WalMetrics::new(&metrics), TreeMetrics::new(&metrics));
        for (at, name) in self.trees.iter().enumerate() {
            let dir = Path::new(DATA).join("trees").join(name);
            let log: Arc<dyn LogSource> = match self.logs.get(at) {
                Some((log, faults)) => {
                    Arc::new(FaultySource::new(Arc::new(log.clone()), faults.clone(), tasks.clone()))
                }
                None => Arc::new(FileSource::new(disk.clone(), &dir, self.limits.clone(), tasks.clone())),
            };
            let config = TreeConfig {
                cluster: ClusterId::new(self.name)?,
                name: TreeName::new(name)?,
                dir,
                partitions: 4,
                merge: MergeMode::LastWriterWins,
                consistency: Consistency::Causal,
                interest: Interest::all(),
                limits: self.limits.clone(),
                disk: disk.clone(),
                log,
                clock: clock.clone(),
                letters: None,
                tasks: tasks.part(),
                runner: runner.clone(),
                random: self.random.fork(),
                wal_metrics: wal_metrics.clone(),
                tree_metrics: tree_metrics.clone(),
            };
            trees.push(coordinator.open_tree(config).await?);
        }
        coordinator.finish_recovery().await?;
        Ok(Node { coordinator, trees, tasks, metrics })
    }
}

impl Node {
    /// Commits one batch in the first tree and one in the second.
    async fn commit(&self, batches: [Batch; 2]) -> Result<CommittedBatch, Error> {
        self.coordinator.commit(self.trees.iter().cloned().zip(batches).collect()).await
    }

    /// Adds one to `count` in the first two trees, and writes a plain value too.
    async fn count_up(&self) -> Result<CommittedBatch, Error> {
        let mut batch = Batch::new();
        batch.increment("count", 1).put("plain", "value");
        self.commit([batch.clone(), batch]).await
    }

    /// Returns the count, which must be the same in the first two trees.
    #[track_caller]
    fn count(&self, context: &str) -> i64 {
        let [first, second] = [0, 1].map(|at| number(&self.trees[at], "count"));
        assert_eq!(first, second, "{context}: a batch is in only one tree");
        let [one, other] = [0, 1].map(|at| self.trees[at].get("plain").map(|value| value.version));
        assert_eq!(one, other, "{context}: the parts of a batch have different versions");
        first
    }

    /// Waits until every tree accepts a write.
    async fn await_writes(&self) {
        let began = Instant::now();
        for tree in &self.trees {
            while let Err(error) = tree.put("probe", "").await {
                assert!(began.elapsed() < Duration::from_secs(120), "writes do not resume: {error}");
                tokio::time::sleep(Duration::from_millis(100)).await;
            }
        }
    }

    async fn kill(self) {
        self.tasks.abort_and_join().await;
        assert_eq!(self.tasks.panics(), Vec::<String>::new());
    }
}

/// Returns the number under a key, or zero.
fn number(tree: &Tree, key: &str) -> i64 {
    tree.get(key).map_or(0, |found| String::from_utf8_lossy(&found.value).parse().expect("a number"))
}

fn put(key: &str, value: &str) -> Batch {
    let mut batch = Batch::new();
    batch.put(key.to_owned(), value.to_owned());
    batch
}
