//! Tests that the disk use of a tree follows its data with the default limits.

use std::ops::Range;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::sleep;

use crate::cursors::Registry;
use crate::disk::{DiskFaults, DiskOperation, FaultyDisk, MemDisk};
use crate::gc::{PassOptions, collect};
use crate::limits::Limits;
use crate::meta::MemMeta;
use crate::random::Random;
use crate::tree::tests::Site;
use crate::tree::{Members, Tree};

const MIB: u64 = 1024 * 1024;
const KEYS_PER_MIB: u64 = 32;

struct Rig {
    _site: Site,
    tree: Tree,
    disk: MemDisk,
    faults: DiskFaults,
    registry: Registry,
    value: Vec<u8>,
}

impl Rig {
    async fn open(limits: Limits) -> Self {
        let (mut site, disk, faults) = (Site::new("a", 1), MemDisk::new(), DiskFaults::from_seed(1));
        site.limits = Limits { reap_after: Duration::ZERO, linger: Duration::ZERO, ..limits };
        let counted = FaultyDisk::new(Arc::new(disk.clone()), faults.clone());
        let tree = site.open(Arc::new(counted)).await.expect("opens");
        tree.declare_members(Members::default());
        let registry = Registry::open(Arc::new(MemMeta::new()), &tree.identity().tree).await.expect("opens");
        // Snapshots cannot compress this value.
        let random = Random::from_seed(2);
        let value = (0..MIB / KEYS_PER_MIB).map(|_| random.below(256).to_le_bytes()[0]).collect();
        Self { _site: site, tree, disk, faults, registry, value }
    }

    /// Writes each MiB in `range` of the keys, and lets the collector run after each.
    async fn write(&self, range: Range<u64>) {
        for key in range.start * KEYS_PER_MIB..range.end * KEYS_PER_MIB {
            let value: Vec<u8> = self.value.iter().map(|byte| byte ^ key.to_le_bytes()[0]).collect();
            self.tree.put(format!("key {key:05}"), value).await.expect("written");
            if (key + 1).is_multiple_of(KEYS_PER_MIB) {
                self.wait(1).await;
            }
        }
    }

    /// Waits for `passes` passes of the collector.
    async fn wait(&self, passes: u32) {
        for _ in 0..passes {
            sleep(Duration::from_secs(30)).await;
            collect(&self.tree, &self.registry, PassOptions::default()).await.expect("collected");
        }
    }

    fn snapshots(&self) -> u64 {
        self.tree.last_snapshot().map_or(0, |last| last.number + 1)
    }

    async fn assert_idle(&self) {
        let writes = || (self.snapshots(), self.faults.count(DiskOperation::Write));
        let before = writes();
        self.wait(200).await;
        assert_eq!(writes(), before, "an idle tree has written");
    }
}

#[tokio::test(start_paused = true)]
async fn an_overwritten_tree_stays_within_six_times_its_size() {
    let rig = Rig::open(Limits::default()).await;
    for _ in 0..12 {
        rig.write(0..6).await;
        assert!(rig.disk.used() <= 36 * MIB, "{} bytes", rig.disk.used());
    }
    assert!((8..=12).contains(&rig.snapshots()), "{} snapshots", rig.snapshots());
    rig.wait(3).await;
    rig.assert_idle().await;
}

#[tokio::test(start_paused = true)]
async fn a_small_tree_trims_its_log_but_keeps_some_history() {
    let rig = Rig::open(Limits::default()).await;
    for _ in 0..40 {
        rig.write(0..1).await;
    }
    assert!(rig.disk.used() <= 18 * MIB, "{} bytes", rig.disk.used());
    assert!(rig.tree.bounds().retained_bytes >= 3 * MIB, "{:?}", rig.tree.bounds());
}

#[tokio::test(start_paused = true)]
async fn a_tree_that_only_grows_writes_no_snapshot() {
    let rig = Rig::open(Limits::default()).await;
    rig.write(0..20).await;
    rig.assert_idle().await;
    assert_eq!(rig.snapshots(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_tree_that_has_shrunk_frees_its_disk_and_then_writes_nothing() {
    let rig = Rig::open(Limits::default()).await;
    rig.write(0..16).await;
    for _ in 0..2 {
        rig.tree.snapshot().await.expect("written");
    }
    rig.tree.delete_range("key 00001", "key 99999").await.expect("deleted");
    rig.wait(6).await;
    assert_eq!(rig.snapshots(), 4);
    assert!(rig.disk.used() <= 6 * MIB, "{} bytes", rig.disk.used());
    rig.assert_idle().await;
}

#[tokio::test(start_paused = true)]
async fn an_explicit_log_size_is_the_only_trigger_by_size() {
    let rig = Rig::open(Limits { snapshot_log_bytes: 64 * MIB, ..Limits::default() }).await;
    for _ in 0..12 {
        rig.write(0..1).await;
    }
    assert_eq!(rig.snapshots(), 0);
}
