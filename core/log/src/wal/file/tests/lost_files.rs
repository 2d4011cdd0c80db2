//! Tests of a log whose files another program changes while it is open.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::rig::{DIR, Rig};
use crate::disk::{Disk, MemDisk, OpenMode, read_whole, write_atomically};
use crate::wal::WalStorage;

/// Returns an open log that was trimmed, with the files that it needs.
fn trimmed_log() -> (MemDisk, Rig, Vec<PathBuf>) {
    let disk = MemDisk::new();
    let mut rig = Rig::open(Arc::new(disk.clone())).expect("opens");
    let places: Vec<_> = (0..40).map(|_| rig.append(2, 100).expect("appends")).collect();
    rig.storage.trim_blocking(places[20].0).expect("trims");
    assert_eq!(rig.storage.lost_file(), None);
    let names = disk.list(Path::new(DIR)).expect("listed").into_iter();
    let needed = names.filter(|name| !name.ends_with(".spare")).map(|name| Path::new(DIR).join(name));
    (disk, rig, needed.collect())
}

#[test]
fn every_file_that_the_log_needs_is_missed_when_it_is_removed() {
    let files = trimmed_log().2;
    assert!(files.len() > 3, "a manifest, a trim point and several segments: {files:?}");
    for path in files {
        let (disk, rig, _) = trimmed_log();
        disk.remove(&path).expect("removed");
        assert_eq!(rig.storage.lost_file(), Some(path));
    }
}

#[test]
fn a_segment_is_missed_when_it_is_replaced_by_a_copy_or_truncated() {
    let (disk, rig, files) = trimmed_log();
    write_atomically(&disk, &files[0], &read_whole(&disk, &files[0]).expect("read")).expect("replaced");
    assert_eq!(rig.storage.lost_file().as_ref(), Some(&files[0]));

    let (disk, rig, files) = trimmed_log();
    disk.open(&files[1], OpenMode::Write).and_then(|file| file.set_len(0)).expect("truncated");
    assert_eq!(rig.storage.lost_file().as_ref(), Some(&files[1]));
}
