//! Tests of a log whose files another program changes while it is open.

use std::path::{Path, PathBuf};
use std::sync::Arc;

use super::rig::{DIR, Rig};
use crate::disk::{Disk, MemDisk, OpenMode, read_whole, write_atomically};
use crate::wal::WalStorage;
use crate::wal::file::lost_files::SEGMENTS_PER_CHECK;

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

#[test]
fn a_long_log_is_checked_in_turns_and_its_newest_segment_every_time() {
    let disk = MemDisk::new();
    let mut rig = Rig::open(Arc::new(disk.clone())).expect("opens");
    while rig.storage.segments.read().list.len() < 2 * SEGMENTS_PER_CHECK + 10 {
        rig.append(2, 400).expect("appends");
    }
    let remove = |index: usize| {
        let path = Path::new(DIR).join(rig.storage.segments.read().list[index].header.number.file_name());
        disk.remove(&path).expect("removed");
        Some(path)
    };
    let older = remove(2 * SEGMENTS_PER_CHECK + 1);
    assert_eq!([(); 3].map(|()| rig.storage.lost_file()), [None, None, older]);
    let count = rig.storage.segments.read().list.len();
    let newest = remove(count - 1);
    assert_eq!(rig.storage.lost_file(), newest);
}
