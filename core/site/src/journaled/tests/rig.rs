//! [`TestSite`] and [`TestNode`]: a store, and owners that each start on an empty disk.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_core::clock::HybridClock;
use tidewire_core::cross_tree::{Coordinator, CoordinatorConfig};
use tidewire_core::disk::{Disk, MemDisk, write_atomically};
use tidewire_core::error::Error;
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::limits::Limits;
use tidewire_core::metrics::Metrics;
use tidewire_core::random::Random;
use tidewire_core::record::{Interest, MergeMode};
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::testing::TestClock;
use tidewire_core::tree::{Consistency, Tree, TreeConfig, TreeMetrics};
use tidewire_core::wal::{CommitRunner, WalMetrics};

use crate::journaled::{Contents, Cut, Journaled, LocalDir, Metadata, Replay};
use crate::protocol::{CheckpointRef, Descriptor, NodeInfo, Owner, Place, ProtocolConfig, Standby};
use crate::store::{FaultyStore, Latency, MemStore, NamedStore, RequestKind, Store, StoreFaults};

pub(super) const ROOT: &str = "/data";
pub(super) const LEASE: Duration = Duration::from_secs(5);
/// The time after which a log gives up a group. The journal's own deadline is later, so that tests reach this one.
pub(super) const COMMIT_DEADLINE: Duration = Duration::from_secs(15);

/// A copy of a cut.
#[derive(Clone, Default)]
pub(super) struct Checkpoint {
    pub(super) files: BTreeMap<String, Bytes>,
    pub(super) metadata: Metadata,
}

impl Checkpoint {
    pub(super) fn of(cut: &Cut) -> Self {
        let read = |contents: &Contents| match contents {
            Contents::Small(bytes) => bytes.clone(),
            Contents::AppendOnly { file, length, .. } => {
                let mut bytes = vec![0; usize::try_from(*length).unwrap()];
                assert_eq!(file.read_at(&mut bytes, 0).unwrap(), bytes.len());
                bytes.into()
            }
        };
        let files = cut.files.iter().map(|file| (file.path.clone(), read(&file.contents))).collect();
        Self { files, metadata: cut.metadata.clone() }
    }

    fn restore(&self, disk: &MemDisk) {
        disk.create_dir_all(Path::new(ROOT)).unwrap();
        for (path, bytes) in &self.files {
            let path = Path::new(ROOT).join(path);
            disk.create_dir_all(path.parent().unwrap()).unwrap();
            write_atomically(disk, &path, bytes).unwrap();
        }
    }
}

pub(super) struct TestSite {
    pub(super) store: MemStore,
    pub(super) limits: Limits,
    id: ClusterId,
    checkpoints: Arc<Mutex<Vec<Checkpoint>>>,
    wall: Arc<TestClock>,
    random: Random,
}

impl TestSite {
    pub(super) async fn new() -> Self {
        Self::named("here", 1).await
    }

    pub(super) async fn named(id: &str, seed: u64) -> Self {
        Self::on(Latency::Database, id, seed).await
    }

    /// Creates a site whose logs have several groups in flight.
    pub(super) async fn in_bucket() -> Self {
        Self::on(Latency::Bucket, "here", 1).await
    }

    async fn on(latency: Latency, id: &str, seed: u64) -> Self {
        let site = Self {
            store: MemStore::new().with_latency(latency),
            // Tests take their snapshots themselves.
            limits: Limits {
                snapshot_log_bytes: 1 << 40,
                commit_deadline: COMMIT_DEADLINE,
                ..Limits::tiny()
            },
            id: ClusterId::new(id).unwrap(),
            checkpoints: Arc::default(),
            wall: Arc::new(TestClock::running(1_800_000_000_000)),
            random: Random::from_seed(seed),
        };
        let place = site.place(Arc::new(site.store.clone()));
        place.create(&Descriptor::new(&place, &site.random)).await.unwrap();
        site
    }

    fn place(&self, store: Arc<dyn Store>) -> Place {
        Place::new(NamedStore { name: "store".to_owned(), store }, self.id.clone())
    }

    /// Starts a node on an empty disk, and waits until it owns the cluster.
    pub(super) async fn take_over(&self) -> TestNode {
        let store = FaultyStore::new(Arc::new(self.store.clone()), self.random.id());
        let (faults, disk, tasks) = (store.faults(), MemDisk::new(), Tasks::new(Threads::Inline));
        let node = NodeInfo {
            node: format!("node-{:x}", self.random.id()),
            url: "http://127.0.0.1:1".to_owned(),
            lease_ms: u64::try_from(LEASE.as_millis()).unwrap(),
        };
        let lease_clock = Arc::new(self.wall.fork());
        let (wall, random, deadline) = (lease_clock.clone(), self.random.fork(), COMMIT_DEADLINE * 4);
        let config = ProtocolConfig {
            node,
            linger: None,
            limits: Limits { commit_deadline: deadline, ..Limits::default() },
            stores: Vec::new(),
            wall,
            random,
            tasks: tasks.clone(),
        };
        let mut standby = Standby::new(self.place(Arc::new(store)), config);
        while !standby.poll().await.unwrap().claimable {}
        let mut claim = standby.claim().await.unwrap().expect("no other node claims");
        let named = claim.previous().checkpoint.as_ref().map(|named| named.object.parse::<usize>().unwrap());
        let checkpoint = named.map(|index| self.checkpoints.lock()[index].clone()).unwrap_or_default();
        checkpoint.restore(&disk);
        let dir =
            LocalDir { disk: Arc::new(disk.clone()), root: ROOT.into(), limits: self.limits.clone(), tasks };
        let (mut replay, mut replayed) = (Replay::new(dir.clone(), checkpoint.metadata), Vec::new());
        let mut journals = claim.journals();
        while let Some(slot) = journals.next().await.unwrap() {
            slot.entries.iter().for_each(|entry| replay.apply(entry).unwrap());
            replayed.extend(slot.entries);
        }
        drop(journals);
        let metadata = replay.finish().unwrap();
        let owner = claim.seal().await.unwrap();
        let journaled = Journaled::start(dir.clone(), metadata, &owner);
        let (clock, coordinator) = self.open_engine(&dir, &owner, &journaled).await;
        let (checkpoints, id, random) = (self.checkpoints.clone(), self.id.clone(), self.random.fork());
        TestNode {
            disk,
            faults,
            dir,
            owner,
            journaled,
            coordinator,
            replayed,
            clock,
            lease_clock,
            checkpoints,
            id,
            random,
        }
    }

    async fn open_engine(
        &self,
        dir: &LocalDir,
        owner: &Owner,
        journaled: &Journaled,
    ) -> (Arc<HybridClock>, Coordinator) {
        let clock = HybridClock::open(self.wall.clone(), owner.ceiling(), self.limits.max_clock_skew).await;
        let clock = Arc::new(clock.unwrap());
        let config = CoordinatorConfig {
            dir: dir.root.clone(),
            disk: dir.disk.clone(),
            clock: clock.clone(),
            limits: dir.limits.clone(),
            tasks: dir.tasks.clone(),
            metrics: Metrics::default(),
        };
        (clock, Coordinator::open_mirrored(config, Some(journaled.mirror())).await.unwrap())
    }
}

/// An owner. Dropping it is a crash.
pub(super) struct TestNode {
    pub(super) disk: MemDisk,
    pub(super) faults: StoreFaults,
    pub(super) dir: LocalDir,
    pub(super) owner: Owner,
    pub(super) journaled: Journaled,
    pub(super) coordinator: Coordinator,
    /// The entries that the takeover replayed.
    pub(super) replayed: Vec<Bytes>,
    clock: Arc<HybridClock>,
    lease_clock: Arc<TestClock>,
    checkpoints: Arc<Mutex<Vec<Checkpoint>>>,
    id: ClusterId,
    random: Random,
}

impl Drop for TestNode {
    fn drop(&mut self) {
        self.dir.tasks.abort();
    }
}

impl TestNode {
    pub(super) async fn tree(&self, name: &str) -> Tree {
        let (metrics, tasks) = (Metrics::default(), self.dir.tasks.part());
        let config = TreeConfig {
            cluster: self.id.clone(),
            name: TreeName::new(name).unwrap(),
            dir: self.dir.root.join("trees").join(name),
            partitions: 4,
            merge: MergeMode::LastWriterWins,
            consistency: Consistency::Causal,
            interest: Interest::all(),
            limits: self.dir.limits.clone(),
            disk: self.dir.disk.clone(),
            log: self.journaled.log_source(),
            clock: self.clock.clone(),
            letters: None,
            runner: CommitRunner::simulated(tasks.clone(), Duration::from_millis(2), self.random.fork()),
            tasks,
            random: self.random.fork(),
            wal_metrics: WalMetrics::new(&metrics),
            tree_metrics: TreeMetrics::new(&metrics),
        };
        let tree = self.coordinator.open_tree(config).await.unwrap();
        tree.history().record_start().await.unwrap();
        tree
    }

    /// Makes the descriptor name a copy of `cut`.
    pub(super) async fn store(&self, cut: Cut) -> Result<Checkpoint, Error> {
        let checkpoint = Checkpoint::of(&cut);
        let index = {
            let mut checkpoints = self.checkpoints.lock();
            checkpoints.push(checkpoint.clone());
            checkpoints.len() - 1
        };
        let named = CheckpointRef { object: index.to_string(), store: self.owner.place().store_ref() };
        self.owner.set_checkpoint(named, cut.next_slot).await?;
        cut.stored();
        Ok(checkpoint)
    }

    pub(super) async fn checkpoint(&self) -> Checkpoint {
        self.store(self.journaled.cut().await.unwrap()).await.unwrap()
    }

    /// Runs `work`, and takes the checkpoints that it asks for.
    pub(super) async fn with_checkpoints<T>(&self, work: impl Future<Output = T>) -> T {
        let serve = async {
            loop {
                self.journaled.checkpoint_wanted().await;
                self.checkpoint().await;
            }
        };
        tokio::select! { biased;
            output = Box::pin(work) => output,
            () = serve => unreachable!(),
        }
    }

    /// Lets the lease expire at once, while the clock still has room below its ceiling. Releasing the store's held
    /// requests renews it.
    pub(super) fn expire_lease(&self) {
        self.faults.hold(RequestKind::Swap, "descriptor");
        self.lease_clock.skip(LEASE);
    }

    pub(super) fn slots(&self) -> u64 {
        self.owner.stats().slots_confirmed
    }

    pub(super) fn has_resigned(&self) -> bool {
        self.owner.resignation().is_some()
    }
}

/// Writes the keys `key-N` one by one, with values that fill a tiny segment quickly.
pub(super) async fn fill(tree: &Tree, numbers: std::ops::Range<u32>) {
    for number in numbers {
        tree.put(format!("key-{number}"), vec![7; 300]).await.unwrap();
    }
}

/// Returns whether `work` is still waiting after a second.
pub(super) async fn is_waiting(work: impl Future) -> bool {
    tokio::time::timeout(Duration::from_secs(1), work).await.is_err()
}
