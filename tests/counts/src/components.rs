//! The parts from which the workloads build a tree or a site that needs no thread.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_core::clock::{HybridClock, SystemClock, WallClock};
use tidewire_core::disk::RealDisk;
use tidewire_core::error::{MetaError, MetaErrorKind};
use tidewire_core::id::{ClusterId, TreeName};
use tidewire_core::limits::{DEFAULT_PARTITIONS, Limits};
use tidewire_core::meta::{MetaChange, MetaStore, StoredCeiling};
use tidewire_core::metrics::Metrics;
use tidewire_core::random::Random;
use tidewire_core::record::{Interest, MergeMode};
use tidewire_core::tasks::Tasks;
use tidewire_core::tree::{Consistency, Tree, TreeConfig, TreeMetrics};
use tidewire_core::wal::file::FileSource;
use tidewire_core::wal::{CommitRunner, WalMetrics};

use crate::Result;

/// The name of every tree.
pub(crate) const TREE: &str = "orders";

/// The system's wall clock without its steady clock, which `virtual_clock.c` cannot replace.
pub(crate) struct PlainClock;

impl WallClock for PlainClock {
    fn now_millis(&self) -> u64 {
        SystemClock.now_millis()
    }
}

/// A metadata store in memory. The real one has a thread, and `MemMeta` needs the feature `test-util`.
#[derive(Default)]
pub(crate) struct MapMeta(Mutex<BTreeMap<String, Bytes>>);

#[async_trait]
impl MetaStore for MapMeta {
    async fn get(&self, key: &str) -> std::result::Result<Option<Bytes>, MetaError> {
        Ok(self.0.lock().get(key).cloned())
    }

    async fn list(&self, prefix: &str) -> std::result::Result<Vec<(String, Bytes)>, MetaError> {
        let entries = self.0.lock();
        let matching = entries.iter().filter(|(key, _)| key.starts_with(prefix));
        Ok(matching.map(|(key, value)| (key.clone(), value.clone())).collect())
    }

    async fn commit(&self, changes: Vec<MetaChange>) -> std::result::Result<(), MetaError> {
        let mut entries = self.0.lock();
        for change in &changes {
            if let MetaChange::Expect { key, value } = change
                && entries.get(key) != value.as_ref()
            {
                return Err(MetaError::new(MetaErrorKind::Conflict, format!("{key} has changed")));
            }
        }
        for change in changes {
            match change {
                MetaChange::Put { key, value } => drop(entries.insert(key, value)),
                MetaChange::Delete { key } => drop(entries.remove(&key)),
                MetaChange::Expect { .. } => {}
            }
        }
        Ok(())
    }
}

pub(crate) async fn open_clock() -> Result<Arc<HybridClock>> {
    let ceiling = Arc::new(StoredCeiling::new(Arc::new(MapMeta::default())));
    Ok(Arc::new(HybridClock::open(Arc::new(PlainClock), ceiling, Limits::default().max_clock_skew).await?))
}

/// Opens the tree of `site` with the default settings, in a subfolder with the name of the site.
pub(crate) async fn open_tree(
    folder: &Path,
    site: &ClusterId,
    clock: Arc<HybridClock>,
    tasks: &Tasks,
) -> Result<Tree> {
    let (dir, disk) = (folder.join(site.as_str()), Arc::new(RealDisk));
    let (limits, metrics) = (Limits::default(), Metrics::default());
    let config = TreeConfig {
        cluster: site.clone(),
        name: TreeName::new(TREE)?,
        partitions: DEFAULT_PARTITIONS,
        merge: MergeMode::LastWriterWins,
        consistency: Consistency::Causal,
        interest: Interest::all(),
        log: Arc::new(FileSource::new(disk.clone(), &dir, limits.clone(), tasks.clone())),
        letters: None,
        tasks: tasks.clone(),
        runner: CommitRunner::new(tasks.clone()),
        random: Random::from_seed(1),
        wal_metrics: WalMetrics::new(&metrics),
        tree_metrics: TreeMetrics::new(&metrics),
        clock,
        dir,
        disk,
        limits,
    };
    Ok(Tree::open(config).await?)
}
