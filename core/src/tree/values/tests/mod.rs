//! Tests of value files, and the fixture that they share.

mod crashes;
mod damage;
mod moving;
mod space;

use std::collections::BTreeMap;
use std::io::IoSlice;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;

use crate::disk::{Disk, DiskFaults, FaultyDisk, MemDisk, OpenMode, read_whole};
use crate::tree::Tree;
use crate::tree::store::{HeldValue, NewEntry};
use crate::tree::tests::Site;

const TREE_DIR: &str = "/data/trees/t";
const VALUE_BYTES: u64 = 200;
/// A buffer that never fills, for tests that spill explicitly.
const LARGE_BUFFER: u64 = 1 << 30;

fn key(number: u64) -> String {
    format!("key-{number:04}")
}

fn value(number: u64, round: u64) -> Bytes {
    format!("{number:04}:{round:04};").repeat(VALUE_BYTES as usize / 10).into()
}

/// Lets the background tasks finish.
async fn settle() {
    tokio::time::sleep(Duration::from_secs(5)).await;
}

fn files_in(disk: &MemDisk, folder: &str) -> Vec<PathBuf> {
    let dir = Path::new(TREE_DIR).join(folder);
    disk.list(&dir).unwrap_or_default().iter().map(|name| dir.join(name)).collect()
}

fn flip_bit(disk: &MemDisk, path: &Path, at: usize) {
    let byte = read_whole(disk, path).expect("readable")[at] ^ 1;
    let file = disk.open(path, OpenMode::Write).expect("opens");
    file.write_all_at(&mut [IoSlice::new(&[byte])], at as u64)
        .and_then(|()| file.sync_data())
        .expect("written");
}

/// Gives a key other bytes under the same version, as a repair does.
fn replace_bytes(tree: &Tree, number: u64, bytes: &[u8]) {
    let (key, mut state) = (key(number), tree.0.applied.write());
    let (version, lsn) = state.latest_write(key.as_bytes()).expect("written");
    state.overwrite(&NewEntry::new(key.as_bytes(), Some(bytes), None, version, lsn));
}

fn site_with_buffer(bytes: u64) -> Site {
    let mut site = Site::new("a", 1);
    (site.limits.values_on_disk, site.limits.value_buffer_bytes) = (true, bytes);
    site
}

/// A tree with values on disk, and the values that it must have.
struct ValueRig {
    site: Site,
    disk: MemDisk,
    faults: DiskFaults,
    tree: Tree,
    expected: BTreeMap<u64, Bytes>,
}

impl ValueRig {
    async fn open(mut site: Site) -> Self {
        let (disk, faults) = (MemDisk::new(), DiskFaults::from_seed(1));
        let tree =
            site.open(Arc::new(FaultyDisk::over_memory(disk.clone(), faults.clone()))).await.expect("opens");
        Self { site, disk, faults, tree, expected: BTreeMap::new() }
    }

    /// Opens a tree whose ten values are in one file, which is also returned.
    async fn with_one_file() -> (Self, PathBuf) {
        let mut site = site_with_buffer(LARGE_BUFFER);
        site.limits.snapshot_log_bytes = u64::MAX;
        let mut rig = Self::open(site).await;
        rig.write(0..10, 0).await;
        rig.tree.spill_values().await.expect("spilled");
        let [path] = files_in(&rig.disk, "values").try_into().expect("one file");
        (rig, path)
    }

    async fn restart(&mut self) {
        self.disk = self.disk.kill();
        let disk = FaultyDisk::over_memory(self.disk.clone(), self.faults.clone());
        self.tree = self.site.open(Arc::new(disk)).await.expect("opens");
    }

    async fn write(&mut self, numbers: impl IntoIterator<Item = u64>, round: u64) {
        for number in numbers {
            self.tree.put(key(number), value(number, round)).await.expect("written");
            self.expected.insert(number, value(number, round));
        }
    }

    async fn snapshot(&self) {
        self.tree.snapshot().await.expect("written");
        settle().await;
    }

    fn hold(&self, number: u64) -> HeldValue {
        self.tree
            .0
            .applied
            .read()
            .find(key(number).as_bytes())
            .and_then(|entry| entry.value())
            .expect("live")
            .hold()
    }

    fn has(&self, path: &Path) -> bool {
        self.disk.exists(path).expect("known")
    }

    #[track_caller]
    fn check(&self) {
        for (number, value) in &self.expected {
            assert_eq!(self.hold(*number).read().expect("readable"), value, "key {number}");
        }
    }
}
