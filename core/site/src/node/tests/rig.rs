//! [`TestSite`], [`Machine`] and [`Serving`]: stores, the processes that use them, and open trees.

use std::collections::BTreeMap;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use tidewire_core::clock::{CeilingStore, HybridClock, WallClock};
use tidewire_core::disk::{Disk, MemDisk, read_whole, write_atomically};
use tidewire_core::error::Error;
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::limits::Limits;
use tidewire_core::meta::{MemMeta, MetaChange, MetaStore, StoredCeiling};
use tidewire_core::metrics::Metrics;
use tidewire_core::random::Random;
use tidewire_core::record::{Interest, MergeMode};
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::testing::TestClock;
use tidewire_core::tree::{Consistency, Tree, TreeConfig, TreeMetrics};
use tidewire_core::wal::file::FileSource;
use tidewire_core::wal::{CommitRunner, LogSource, WalMetrics};
use tokio::time::timeout;

use super::cutoff::Cutoff;
use crate::node::{Node, NodeConfig, Ownership, SiteStores, TransferSummary, Tuning, export, init};
use crate::protocol::Descriptor;
use crate::store::{FaultyStore, Latency, MemStore, NamedStore, StoreFaults};

pub(super) const LEASE: Duration = Duration::from_secs(5);

pub(super) fn path(relative: &str) -> PathBuf {
    Path::new("/data").join(relative)
}

pub(super) async fn sleep_seconds(seconds: u64) {
    tokio::time::sleep(Duration::from_secs(seconds)).await;
}

/// The stores `main`, `next` and `files`, and the settings of the machines that are started next.
#[derive(Clone)]
pub(super) struct TestSite {
    pub(super) stores: BTreeMap<&'static str, MemStore>,
    pub(super) cluster: &'static str,
    pub(super) journal_store: &'static str,
    pub(super) files_store: Option<&'static str>,
    pub(super) tuning: Tuning,
    wall: Arc<dyn WallClock>,
    random: Random,
}

impl TestSite {
    pub(super) fn without_cluster() -> Self {
        let store = |name| (name, MemStore::at(format!("mem://{name}")).with_latency(Latency::Bucket));
        Self {
            stores: ["main", "next", "files"].map(store).into(),
            cluster: "eu",
            journal_store: "main",
            files_store: None,
            tuning: Tuning {
                piece_bytes: 4096,
                short_pieces: 3,
                disk_reserve_bytes: 10_000,
                ..Tuning::default()
            },
            wall: Arc::new(TestClock::running(1_800_000_000_000)),
            random: Random::from_seed(1),
        }
    }

    pub(super) async fn new() -> Self {
        let site = Self::without_cluster();
        site.machine("init").init().await.unwrap();
        site
    }

    /// Returns a site with independent copies of all stores, in the same locations.
    pub(super) fn fork(&self) -> Self {
        let stores = self.stores.iter().map(|(name, store)| (*name, store.snapshot())).collect();
        Self { stores, ..self.clone() }
    }

    pub(super) fn machine(&self, name: &str) -> Machine {
        self.machine_on(name, MemDisk::new(), Arc::default())
    }

    pub(super) fn machine_on(&self, name: &str, disk: MemDisk, meta: Arc<MemMeta>) -> Machine {
        let (cutoff, mut faults, mut stores) = (Cutoff::default(), BTreeMap::new(), BTreeMap::new());
        for (name, objects) in &self.stores {
            let store = FaultyStore::new(Arc::new(objects.clone()), self.random.id());
            faults.insert(*name, store.faults());
            stores.insert(*name, NamedStore { name: (*name).to_owned(), store: cutoff.wrap(store) });
        }
        let journal = stores.remove(self.journal_store).unwrap();
        let files = self.files_store.and_then(|name| stores.remove(name));
        let stores = SiteStores { journal, files, others: stores.into_values().collect() };
        let config = NodeConfig {
            url: format!("http://{name}.test"),
            linger: Some(Duration::ZERO),
            // Tests take their snapshots themselves.
            limits: Limits { snapshot_log_bytes: 1 << 40, commit_deadline: LEASE * 3, ..Limits::tiny() },
            tuning: self.tuning.clone(),
            disk: Arc::new(disk.clone()),
            wall: self.wall.clone(),
            random: self.random.fork(),
            tasks: Tasks::new(Threads::Inline),
            ..NodeConfig::new(ClusterId::new(self.cluster).unwrap(), name, "/data", stores)
        };
        Machine { node: Node::new(config.clone()), config, disk, meta, faults, cutoff }
    }

    /// Cuts the power of a machine, and starts it again.
    pub(super) fn restart(&self, machine: Machine) -> Machine {
        machine.config.tasks.abort();
        self.machine_on(&machine.config.name, machine.disk.crash(self.random.id()), machine.meta.clone())
    }

    pub(super) fn descriptor(&self, store: &str) -> Option<Descriptor> {
        self.stores[store].peek("eu/descriptor").map(|bytes| Descriptor::decode(&bytes).unwrap())
    }

    pub(super) fn objects(&self, store: &str, folder: &str) -> Vec<String> {
        let mut names = self.stores[store].names();
        names.retain(|name| name.starts_with(&format!("eu/{folder}")));
        names
    }

    /// Leaves a site with the keys `0..20`, of which the last five are only in the journal, and its crashed owner.
    pub(super) async fn crashed_with_data(&self) -> Machine {
        let machine = self.machine("a");
        let serving = machine.serve().await;
        serving.write(0..10).await;
        serving.tree.snapshot().await.unwrap();
        serving.write(10..15).await;
        serving.ownership.checkpoint().await.unwrap();
        serving.write(15..20).await;
        self.restart(machine)
    }

    /// Checks that a node with an empty disk finds these keys.
    pub(super) async fn assert_has(&self, keys: Range<u32>) {
        self.machine("checker").serve().await.assert_has(keys).await;
    }
}

/// One process. Dropping it is a crash.
pub(super) struct Machine {
    pub(super) node: Node,
    pub(super) config: NodeConfig,
    pub(super) disk: MemDisk,
    /// The metadata of the directory while it is an ordinary one.
    pub(super) meta: Arc<MemMeta>,
    pub(super) faults: BTreeMap<&'static str, StoreFaults>,
    pub(super) cutoff: Cutoff,
}

impl Drop for Machine {
    fn drop(&mut self) {
        self.config.tasks.abort();
    }
}

impl Machine {
    pub(super) async fn init(&self) -> Result<TransferSummary, Error> {
        Box::pin(init(&self.config, &|_| Ok(self.meta.clone()))).await
    }

    pub(super) async fn export(&self) -> Result<TransferSummary, Error> {
        Box::pin(export(&self.config, Path::new("/data"), &|_| Ok(self.meta.clone()))).await
    }

    pub(super) async fn acquire(&self) -> Result<Ownership, Error> {
        timeout(Duration::from_secs(120), Box::pin(self.node.acquire()))
            .await
            .expect("the node takes over or fails")
    }

    /// Stands by, and checks that the node neither takes over nor fails.
    pub(super) async fn stand_by(&self, seconds: u64) {
        let result = timeout(Duration::from_secs(seconds), Box::pin(self.node.acquire())).await;
        assert!(result.is_err(), "{result:?}");
    }

    pub(super) async fn serve(&self) -> Serving {
        self.open(self.acquire().await.unwrap()).await
    }

    pub(super) async fn open(&self, ownership: Ownership) -> Serving {
        let tree = self.open_tree(&ownership, "orders").await.unwrap();
        ownership.opened();
        Serving { ownership, tree }
    }

    pub(super) async fn open_tree(&self, ownership: &Ownership, name: &str) -> Result<Tree, Error> {
        self.tree(name, ownership.disk(), ownership.journaled().log_source(), ownership.ceiling()).await
    }

    /// Opens the tree of a site without `[site]`.
    pub(super) async fn open_ordinary(&self) -> Tree {
        let (config, disk) = (&self.config, self.config.disk.clone());
        disk.create_dir_all(&config.data_dir).unwrap();
        if self.read("VERSION").is_none() {
            write_atomically(disk.as_ref(), &path("VERSION"), b"1\n").unwrap();
            self.meta.commit(vec![MetaChange::put("cluster/id", "eu")]).await.unwrap();
        }
        let log =
            FileSource::new(disk.clone(), &path("trees/orders"), config.limits.clone(), config.tasks.clone());
        self.tree("orders", disk, Arc::new(log), Arc::new(StoredCeiling::new(self.meta.clone())))
            .await
            .unwrap()
    }

    async fn tree(
        &self,
        name: &str,
        disk: Arc<dyn Disk>,
        log: Arc<dyn LogSource>,
        ceiling: Arc<dyn CeilingStore>,
    ) -> Result<Tree, Error> {
        let (config, metrics, tasks) = (&self.config, Metrics::default(), self.config.tasks.part());
        let clock = HybridClock::open(config.wall.clone(), ceiling, config.limits.max_clock_skew).await?;
        let tree = Tree::open(TreeConfig {
            cluster: config.cluster.clone(),
            name: TreeName::new(name)?,
            dir: path("trees").join(name),
            partitions: 4,
            merge: MergeMode::LastWriterWins,
            consistency: Consistency::Causal,
            interest: Interest::all(),
            limits: config.limits.clone(),
            disk,
            log,
            clock: Arc::new(clock),
            letters: None,
            runner: CommitRunner::simulated(tasks.clone(), Duration::from_millis(2), config.random.fork()),
            tasks,
            random: config.random.fork(),
            wal_metrics: WalMetrics::new(&metrics),
            tree_metrics: TreeMetrics::new(&metrics),
        });
        let tree = Box::pin(tree).await?;
        tree.history().record_start().await?;
        Ok(tree)
    }

    pub(super) fn read(&self, relative: &str) -> Option<String> {
        read_whole(&self.disk, &path(relative)).ok().map(|bytes| String::from_utf8_lossy(&bytes).into_owned())
    }

    /// Returns the files that hold the site's data.
    pub(super) fn data_files(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        let mut files = self.files();
        files.remove(&path("NODE"));
        files
    }

    /// Returns all files of the directory except the lock.
    pub(super) fn files(&self) -> BTreeMap<PathBuf, Vec<u8>> {
        let (mut files, mut paths) = (BTreeMap::new(), vec![PathBuf::from("/data")]);
        while let Some(path) = paths.pop() {
            match self.disk.list(&path) {
                Ok(names) => {
                    paths.extend(names.iter().filter(|name| *name != "LOCK").map(|name| path.join(name)))
                }
                Err(_) => drop(files.insert(path.clone(), read_whole(&self.disk, &path).unwrap())),
            }
        }
        files
    }
}

/// An ownership with the tree `orders`.
pub(super) struct Serving {
    pub(super) ownership: Ownership,
    pub(super) tree: Tree,
}

impl Serving {
    /// Writes each key to the tree and to the metadata.
    pub(super) async fn write(&self, keys: Range<u32>) {
        write(&self.tree, self.ownership.meta().as_ref(), keys).await;
    }

    pub(super) async fn assert_has(&self, keys: Range<u32>) {
        assert_has(&self.tree, self.ownership.meta().as_ref(), keys).await;
    }
}

pub(super) async fn write(tree: &Tree, meta: &dyn MetaStore, keys: Range<u32>) {
    for key in keys {
        tree.put(format!("key-{key}"), format!("{key:0500}")).await.unwrap();
        meta.commit(vec![MetaChange::put(format!("test/{key}"), "x")]).await.unwrap();
    }
}

pub(super) async fn assert_has(tree: &Tree, meta: &dyn MetaStore, keys: Range<u32>) {
    for key in keys {
        let found = tree.get(format!("key-{key}")).unwrap_or_else(|| panic!("key {key} is lost"));
        assert_eq!(found.value, format!("{key:0500}"));
        assert!(
            meta.get(&format!("test/{key}")).await.unwrap().is_some(),
            "the metadata of key {key} is lost"
        );
    }
}

/// Checks that `result` is an error of this kind whose message contains `text`.
#[track_caller]
pub(super) fn assert_fails<T>(result: Result<T, Error>, kind: tidewire_core::error::ErrorKind, text: &str) {
    let error = result.err().expect("it fails");
    assert!(error.kind() == kind && error.to_string().contains(text), "{:?}: {error}", error.kind());
}
