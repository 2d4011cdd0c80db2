//! Tests of prefilling segment files.

use std::io::IoSlice;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use super::rig::{DIR, Rig, limits};
use crate::disk::{Disk, DiskFaults, DiskOperation, FaultyDisk, MemDisk, OpenMode};
use crate::error::StorageErrorKind;
use crate::id::Lsn;
use crate::limits::Limits;
use crate::tasks::Threads;
use crate::wal::file::LogFiles;
use crate::wal::{Completion, WalStorage};

fn files(disk: &dyn Disk, ending: &str) -> Vec<String> {
    let names = disk.list(Path::new(DIR)).expect("listed");
    names.into_iter().filter(|name| name.ends_with(ending)).collect()
}

fn path(name: &str) -> PathBuf {
    Path::new(DIR).join(name)
}

fn length(disk: &dyn Disk, name: &str) -> u64 {
    disk.open(&path(name), OpenMode::Read).and_then(|file| file.len()).expect("there")
}

fn active(disk: &dyn Disk) -> String {
    files(disk, ".seg").pop().expect("a segment")
}

/// Bytes of a slice in a log that is [`roomy`].
const SLICE: u64 = 4_096;

/// Segments that hold many slices, and slices that hold many groups.
fn roomy() -> Limits {
    let segment = 10 * SLICE + 500;
    Limits {
        segment_bytes_min: segment,
        segment_bytes_max: segment,
        fill_slice_bytes: SLICE as usize,
        fill_below_bytes: 2_000,
        ..limits()
    }
}

fn open(disk: &(impl Disk + Clone), limits: Limits) -> Rig {
    Rig::open_with(Arc::new(disk.clone()), Lsn::ZERO, limits, Threads::Inline).expect("opens")
}

/// Appends so many groups of one value; returns how many of them found room in their file.
fn written_over(rig: &mut Rig, disk: &MemDisk, groups: usize, bytes: usize) -> usize {
    let found_room = |_: &usize| {
        let before = disk.used();
        rig.append(1, bytes).expect("appends");
        disk.used() == before
    };
    (0..groups).filter(found_room).count()
}

/// A log whose next group fills ahead for the first time.
fn before_a_fill(disk: Arc<dyn Disk>) -> Rig {
    let mut rig = Rig::open_with(disk, Lsn::ZERO, roomy(), Threads::Inline).expect("opens");
    while rig.storage.active_end() < SLICE {
        rig.append(1, 60).expect("appends");
    }
    rig
}

/// A log with room behind its last group.
fn in_a_filled_segment(disk: &MemDisk) -> Rig {
    let mut rig = before_a_fill(Arc::new(disk.clone()));
    assert_eq!(written_over(&mut rig, disk, 3, 100), 2);
    rig
}

#[test]
fn most_groups_of_a_growing_log_find_room_and_the_room_is_counted() {
    // The longer groups need more than one slice at a time.
    for (bytes, least) in [(60, 330), (1_500, 270)] {
        let disk = MemDisk::new();
        let mut rig = open(&disk, roomy());
        let found = written_over(&mut rig, &disk, 400, bytes);
        assert!(found >= least, "{found} of 400 groups with {bytes} bytes");
        let lengths: Vec<u64> = files(&disk, ".seg").iter().map(|name| length(&disk, name)).collect();
        assert_eq!(rig.storage.bounds().physical_bytes, lengths.iter().sum::<u64>());
        assert!(lengths.iter().all(|bytes| *bytes < 11 * SLICE), "no zeros behind a segment: {lengths:?}");
    }
}

#[test]
fn a_small_log_one_with_long_groups_and_one_without_slices_fill_nothing() {
    for (limits, groups, bytes) in
        [(roomy(), 15, 60), (roomy(), 50, 2_000), (Limits { fill_slice_bytes: 0, ..roomy() }, 100, 60)]
    {
        let disk = MemDisk::new();
        assert_eq!(written_over(&mut open(&disk, limits), &disk, groups, bytes), 0, "{groups} groups");
    }
}

#[test]
fn zeros_cost_one_write_for_many_groups_and_no_sync() {
    let faults = DiskFaults::from_seed(1);
    let mut rig = before_a_fill(Arc::new(FaultyDisk::over_memory(MemDisk::new(), faults.clone())));
    let calls = || [DiskOperation::Write, DiskOperation::Sync].map(|operation| faults.count(operation));
    let [writes, syncs] = calls();
    assert!((0..10).all(|_| rig.append(1, 60).is_ok()));
    assert_eq!(calls(), [writes + 11, syncs + 10]);
}

#[tokio::test(start_paused = true)]
async fn no_more_is_filled_in_a_second_than_the_limits_allow() {
    let (disk, limits) = (MemDisk::new(), Limits { fill_bytes_per_second: SLICE, ..roomy() });
    let mut rig = Rig::open_with(Arc::new(disk.clone()), Lsn::ZERO, limits, Threads::Spawn).expect("opens");
    assert!(written_over(&mut rig, &disk, 60, 60) > 0);
    for is_due in [false, true] {
        tokio::time::advance(Duration::from_millis(500)).await;
        assert_eq!(written_over(&mut rig, &disk, 10, 60) > 0, is_due);
    }
}

#[test]
fn f27_room_that_was_filled_is_neither_a_torn_tail_nor_damage_and_stays() {
    let disk = MemDisk::new();
    let rig = in_a_filled_segment(&disk);
    let (name, before) = (active(&disk), length(&disk, &active(&disk)));
    let log = LogFiles::open(Arc::new(disk.clone()), Path::new(DIR)).expect("a log");
    let checkup = log.check(&mut |_, _| {}).expect("reads");
    assert_eq!((checkup.damage, checkup.tail_bytes), (None, 0));
    for disk in [disk.copy(), disk.crash(3)] {
        let opened = Rig::open(Arc::new(disk.clone())).expect("opens");
        assert_eq!((opened.next_lsn, opened.next_group), (rig.next_lsn, rig.next_group));
        assert_eq!(length(&disk, &name), before, "the room is there for the next group");
    }
}

/// Tears the last group of a filled segment at every byte, and damages the one before it.
#[test]
fn f27_in_a_filled_segment_a_torn_group_is_cut_and_damage_before_a_later_group_is_refused() {
    let disk = MemDisk::new();
    let mut rig = in_a_filled_segment(&disk);
    let name = active(&disk);
    let ends: Vec<u64> = (0..2)
        .map(|_| {
            rig.append(1, 30).expect("appends");
            rig.storage.active_end()
        })
        .collect();
    let (first, before) = (rig.next_lsn, ends[0]);
    for at in before..ends[1] {
        let torn = disk.copy();
        let file = torn.open(&path(&name), OpenMode::Write).expect("opens");
        let rest = vec![0; usize::try_from(ends[1] - at).expect("small")];
        file.write_all_at(&mut [IoSlice::new(&rest)], at).expect("written");
        let mut opened = open(&torn, roomy());
        assert_eq!(opened.next_lsn.next(), first, "torn at {at}");
        assert_eq!(length(&torn, &name), length(&disk, &name), "the room stays");
        opened.offsets = rig.offsets;
        opened.append(1, 10).expect("appends");
        let again = Rig::open(Arc::new(torn)).expect("opens");
        assert_eq!(again.next_lsn, opened.next_lsn);
    }
    for at in [before - 20, before - 60] {
        let damaged = disk.copy();
        let file = damaged.open(&path(&name), OpenMode::Write).expect("opens");
        file.write_all_at(&mut [IoSlice::new(&[0; 8])], at).expect("written");
        let error = Rig::open(Arc::new(damaged)).err().expect("a later group stands behind it");
        assert_eq!(error.kind(), StorageErrorKind::Corrupt, "{error}");
    }
}

#[test]
fn f30_a_disk_that_has_no_room_for_zeros_still_takes_groups() {
    let disk = MemDisk::new();
    let mut rig = before_a_fill(Arc::new(disk.clone()));
    disk.set_quota(disk.used() + SLICE / 2);
    assert_eq!(written_over(&mut rig, &disk, 5, 60), 0);
    disk.set_quota(u64::MAX);
    assert_eq!(written_over(&mut rig, &disk, 5, 60), 4);
}

#[test]
fn f25_zeros_that_fail_fail_their_group_for_certain_and_hit_no_other_however_late() {
    let (disk, faults) = (MemDisk::new(), DiskFaults::from_seed(1));
    let mut rig = before_a_fill(Arc::new(FaultyDisk::over_memory(disk.clone(), faults.clone())));
    let (name, end, before) = (active(&disk), rig.storage.active_end(), open(&disk.copy(), roomy()).shown);
    faults.fail_nth(DiskOperation::Write, 1);
    let done = Completion::new(|answer| assert!(answer.is_err()));
    let (fate, group) = (done.fate().clone(), rig.group(1, 60));
    rig.storage.append(Arc::new(group), done);
    assert!(fate.is_absent());
    assert_eq!(open(&disk.copy(), roomy()).shown, before);
    rig.reconcile().expect("repaired");
    let next = rig.append(1, 60).expect("appends");
    let file = disk.open(&path(&name), OpenMode::Write).expect("opens");
    file.write_all_at(&mut [IoSlice::new(&[0; SLICE as usize])], end).expect("written");
    assert_eq!(open(&disk.kill(), roomy()).shown, [before, vec![next]].concat());
}

#[test]
fn of_the_files_that_earlier_versions_filled_a_whole_one_is_used_and_a_partial_one_removed() {
    let disk = MemDisk::new();
    drop(open(&disk, limits()));
    for name in ["00000000000000000002.filled.spare", "00000000000000000003.filling"] {
        disk.open(&path(name), OpenMode::CreateNew).and_then(|file| file.set_len(2_048)).expect("created");
    }
    let mut rig = open(&disk, limits());
    assert!(files(&disk, ".filling").is_empty());
    let held: Vec<_> = (0..8).map(|_| rig.append(1, 60).expect("appends")).collect();
    assert!(rig.storage.recycles() && files(&disk, ".spare").is_empty());
    assert_eq!(open(&disk.crash(1), limits()).shown, held);
}
