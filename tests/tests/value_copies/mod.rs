//! Values on disk pass through seeds, comparisons, repairs, backups and checkpoints, and damage never spreads.

mod backups;
mod cuts;
mod repairs;
mod seeds;

use std::collections::BTreeMap;
use std::io::IoSlice;
use std::ops::Range;
use std::path::{Path, PathBuf};
use std::time::Duration;

use tidewire_cluster::Tree;
use tidewire_core::disk::{Disk, MemDisk, OpenMode, read_whole};
use tidewire_core::limits::Limits;
use tidewire_core::random::Random;
use tidewire_tests::World;

const SECOND: Duration = Duration::from_secs(1);
const PATIENCE: Duration = Duration::from_secs(120);
/// The directories of the tree on the first two sites.
const DIRS: [&str; 2] = ["/data/a/trees/t", "/data/b/trees/t"];
const VALUE_BYTES: u64 = 1024;

fn on_disk() -> Limits {
    Limits {
        values_on_disk: true,
        value_buffer_bytes: 16 * 1024,
        snapshot_chunk_bytes: 2048,
        ..Limits::default()
    }
}

pub(crate) fn key(number: u64) -> String {
    format!("value {number:05}")
}

/// Returns bytes that do not compress, and that no other key has.
pub(crate) fn value(number: u64) -> Vec<u8> {
    let random = Random::from_seed(number);
    (0..VALUE_BYTES / 8).flat_map(|_| random.next_u64().to_le_bytes()).collect()
}

fn expected(numbers: Range<u64>) -> BTreeMap<Vec<u8>, Vec<u8>> {
    numbers.map(|number| (key(number).into_bytes(), value(number))).collect()
}

/// Writes values, and moves them to disk.
pub(crate) async fn fill(tree: &Tree, numbers: Range<u64>) {
    for number in numbers {
        tree.put(key(number), value(number)).await.unwrap();
    }
    tree.spill_values().await.unwrap();
}

/// Returns running sites that have `count` values on disk, and a snapshot that refers to them.
async fn filled(sites: usize, count: u64) -> World {
    let mut world = World::with_limits(1, sites, &on_disk());
    world.start_all().await;
    fill(&world.tree(0), 0..count).await;
    world.demand_convergence(PATIENCE).await;
    for tree in (0..sites).map(|at| world.tree(at)) {
        tree.spill_values().await.unwrap();
        tree.snapshot().await.unwrap();
    }
    world
}

fn files_in(disk: &MemDisk, dir: &str, folder: &str) -> Vec<PathBuf> {
    let folder = Path::new(dir).join(folder);
    disk.list(&folder)
        .unwrap()
        .iter()
        .filter(|name| !name.ends_with(".tmp"))
        .map(|name| folder.join(name))
        .collect()
}

/// Returns the value file that holds a value in the tree's directory `dir`, and the value's offset.
pub(crate) fn locate(disk: &MemDisk, dir: &str, number: u64) -> (PathBuf, u64) {
    let value = value(number);
    let found = files_in(disk, dir, "values").into_iter().find_map(|path| {
        let offset =
            read_whole(disk, &path).unwrap().windows(value.len()).position(|bytes| bytes == value)?;
        Some((path, offset as u64))
    });
    found.expect("the value is in a file")
}

/// Flips a bit of a value on disk, and returns its file.
pub(crate) fn flip(disk: &MemDisk, dir: &str, number: u64) -> PathBuf {
    let (path, offset) = locate(disk, dir, number);
    let file = disk.open(&path, OpenMode::Write).unwrap();
    file.write_all_at(&mut [IoSlice::new(&[value(number)[0] ^ 1])], offset).unwrap();
    file.sync_data().unwrap();
    path
}

async fn until(world: &World, what: &str, holds: impl Fn() -> bool) {
    world.eventually(PATIENCE, SECOND / 50, what, holds).await;
}
