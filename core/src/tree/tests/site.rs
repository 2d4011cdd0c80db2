//! [`Site`]: a test fixture that opens one site's tree on a given disk.

use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

use async_trait::async_trait;
use parking_lot::Mutex;

use crate::clock::{CeilingStore, HybridClock};
use crate::dead_letters::TreeLetters;
use crate::disk::Disk;
use crate::error::MetaError;
use crate::id::{ClusterId, Hlc, TreeName};
use crate::limits::Limits;
use crate::meta::MemMeta;
use crate::metrics::Metrics;
use crate::random::Random;
use crate::record::{Interest, MergeMode};
use crate::tasks::{Tasks, Threads};
use crate::testing::TestClock;
use crate::tree::{Consistency, ReplayMonitor, Tree, TreeConfig, TreeMetrics};
use crate::wal::file::FileSource;
use crate::wal::{CommitRunner, FaultySource, LogSource, MemSource, WalFaults, WalMetrics};

#[derive(Clone, Default)]
struct Ceiling(Arc<Mutex<Hlc>>);

#[async_trait]
impl CeilingStore for Ceiling {
    async fn load(&self) -> Result<Hlc, MetaError> {
        Ok(*self.0.lock())
    }

    async fn store(&self, ceiling: Hlc) -> Result<(), MetaError> {
        *self.0.lock() = ceiling;
        Ok(())
    }
}

/// One cluster's tree that can be crashed and opened again.
pub(in crate::tree) struct Site {
    pub(in crate::tree) name: &'static str,
    ceiling: Ceiling,
    pub(in crate::tree) letters: MemMeta,
    random: Random,
    pub(in crate::tree) limits: Limits,
    pub(in crate::tree) interest: Interest,
    /// Where its log is, and what goes wrong there; None: in files.
    pub(in crate::tree) memory: Option<(MemSource, WalFaults)>,
    pub(in crate::tree) tasks: Tasks,
    pub(in crate::tree) threads: Threads,
    pub(in crate::tree) replays: ReplayMonitor,
}

impl Site {
    pub(in crate::tree) fn new(name: &'static str, seed: u64) -> Self {
        Self {
            name,
            ceiling: Ceiling::default(),
            letters: MemMeta::new(),
            random: Random::from_seed(seed),
            limits: Limits::tiny_with_small_reads(),
            interest: Interest::all(),
            memory: None,
            tasks: Tasks::new(Threads::Inline),
            threads: Threads::Inline,
            replays: ReplayMonitor::default(),
        }
    }

    pub(in crate::tree) async fn open(&mut self, disk: Arc<dyn Disk>) -> Result<Tree, crate::error::Error> {
        self.open_through(disk, |source| source).await
    }

    /// With something between the tree and the source of its log.
    pub(in crate::tree) async fn open_through(
        &mut self,
        disk: Arc<dyn Disk>,
        wrap: impl FnOnce(Arc<dyn LogSource>) -> Arc<dyn LogSource>,
    ) -> Result<Tree, crate::error::Error> {
        self.tasks.abort_and_join().await;
        self.tasks = Tasks::new(self.threads);
        let wall = Arc::new(TestClock::running(1_000_000));
        let clock = HybridClock::open(wall, Arc::new(self.ceiling.clone()), Duration::from_secs(30)).await?;
        let metrics = Metrics::default();
        let name = TreeName::new("t").expect("name");
        let letters = TreeLetters::open(Arc::new(self.letters.clone()), &name, 1 << 20).await?;
        let dir = PathBuf::from("/data/trees/t");
        let log: Arc<dyn LogSource> = match &self.memory {
            Some((memory, faults)) => {
                Arc::new(FaultySource::new(Arc::new(memory.clone()), faults.clone(), self.tasks.clone()))
            }
            None => Arc::new(FileSource::new(disk.clone(), &dir, self.limits.clone(), self.tasks.clone())),
        };
        let config = TreeConfig {
            cluster: ClusterId::new(self.name).expect("name"),
            name,
            dir,
            partitions: 4,
            merge: MergeMode::LastWriterWins,
            consistency: Consistency::Causal,
            interest: self.interest.clone(),
            limits: self.limits.clone(),
            disk,
            log: wrap(log),
            clock: Arc::new(clock),
            letters: Some(Arc::new(letters)),
            tasks: self.tasks.clone(),
            runner: CommitRunner::simulated(self.tasks.clone(), Duration::from_millis(2), self.random.fork()),
            random: self.random.fork(),
            wal_metrics: WalMetrics::new(&metrics),
            tree_metrics: TreeMetrics::with_replay_monitor(&metrics, self.replays.clone()),
        };
        Tree::open(config).await
    }
}
