//! Tests of how writers share syncs, on real threads and files.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use futures::FutureExt;
use parking_lot::Mutex;

use super::LogIdentity;
use super::file::FileStorage;
use super::{CommitRunner, DurableGroups, WalMetrics, WalStorage, Writer, WriterConfig, WriterStart};
use crate::clock::{CeilingStore, HybridClock, SystemClock};
use crate::disk::RealDisk;
use crate::error::MetaError;
use crate::id::{ClusterId, Hlc, Incarnation, Lsn, TreeName};
use crate::limits::Limits;
use crate::metrics::Metrics;
use crate::record::{Group, MergeMode, Mutation};
use crate::tasks::{Tasks, Threads};

struct Nowhere;

#[async_trait]
impl CeilingStore for Nowhere {
    async fn load(&self) -> Result<Hlc, MetaError> {
        Ok(Hlc::ZERO)
    }

    async fn store(&self, _ceiling: Hlc) -> Result<(), MetaError> {
        Ok(())
    }
}

#[derive(Default)]
struct Groups {
    count: AtomicU64,
    /// While a test holds this, no group is applied.
    gate: Mutex<()>,
}

impl DurableGroups for Groups {
    fn apply(&self, _group: &Arc<Group>) {
        self.count.fetch_add(1, Ordering::Relaxed);
        drop(self.gate.lock());
    }
}

struct Rig {
    writer: Writer,
    groups: Arc<Groups>,
    storage: Arc<FileStorage>,
    tasks: Tasks,
    _dir: tempfile::TempDir,
}

impl Rig {
    async fn new() -> Self {
        let dir = tempfile::tempdir().expect("a directory");
        let (tree, cluster) = (TreeName::new("t").expect("name"), ClusterId::new("c").expect("name"));
        let manifest = LogIdentity {
            incarnation: Incarnation::new(1),
            cluster: cluster.clone(),
            tree: tree.clone(),
            partitions: 4,
            merge: MergeMode::default(),
            origins: Default::default(),
        };
        let (tasks, limits) = (Tasks::new(Threads::Spawn), Limits::default());
        let (disk, of) = (Arc::new(RealDisk), tasks.clone());
        let opened =
            FileStorage::open(disk, dir.path(), manifest, limits.clone(), of, Lsn::ZERO, &mut |_| {});
        let storage = opened.expect("opens").storage;
        let clock = HybridClock::open(Arc::new(SystemClock), Arc::new(Nowhere), Duration::from_secs(30));
        let groups = Arc::new(Groups::default());
        let writer = Writer::new(
            WriterConfig {
                tree,
                origin: cluster.tag(),
                incarnation: Incarnation::new(1),
                partitions: 4,
                limits,
                clock: Arc::new(clock.await.expect("opens")),
                storage: storage.clone(),
                runner: CommitRunner::new(tasks.clone()),
                groups: groups.clone(),
                metrics: WalMetrics::new(&Metrics::default()),
            },
            WriterStart::default(),
        );
        Self { writer, groups, storage, tasks, _dir: dir }
    }

    async fn put(&self, key: String) {
        self.writer.append(&[Mutation::set(key, Bytes::from_static(b"v"))]).await.expect("committed");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn writers_that_arrive_during_a_commit_share_the_next_sync() {
    let rig = Rig::new().await;
    let mut writes: Vec<_> = (0..64).map(|writer| Box::pin(rig.put(writer.to_string()))).collect();
    rig.put("first".to_owned()).await;
    {
        // The committer stops in the first group that it applies, however many of the writes that has.
        let _gate = rig.groups.gate.lock();
        assert!(writes.iter_mut().all(|write| write.now_or_never().is_none()));
    }
    futures::future::join_all(writes).await;
    let groups = rig.groups.count.load(Ordering::Relaxed) - 1;
    assert!(groups <= 2, "{groups} syncs for 64 writes");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_write_whose_future_is_dropped_is_committed() {
    let rig = Rig::new().await;
    rig.put("first".to_owned()).await;
    let before = rig.storage.bounds().next;
    for at in 0..50_u64 {
        let dropped = Mutation::set(format!("dropped-{at}"), Bytes::from_static(b"v"));
        let append = std::slice::from_ref(&dropped);
        let polled = futures::poll!(std::pin::pin!(rig.writer.append(append)));
        let deadline = tokio::time::Instant::now() + Duration::from_secs(20);
        while rig.storage.bounds().next < before.advanced(at + 1) {
            assert!(tokio::time::Instant::now() < deadline, "nobody commits what was left: {polled:?}");
            tokio::time::sleep(Duration::from_millis(1)).await;
        }
    }
    rig.tasks.join().await;
}
