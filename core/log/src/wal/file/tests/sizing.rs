//! Tests that segments and spare files follow the size of the log.

use std::path::Path;
use std::sync::Arc;

use super::rig::{DIR, Rig};
use crate::disk::{Disk, MemDisk};
use crate::id::Lsn;
use crate::limits::Limits;
use crate::tasks::Threads;
use crate::wal::WalStorage;

const MIB: u64 = 1024 * 1024;
/// The number of records of about 64 KiB that make one MiB.
const RECORDS_PER_MIB: u64 = 16;

fn open(disk: &MemDisk, limits: Limits) -> Rig {
    Rig::open_with(Arc::new(disk.clone()), Lsn::ZERO, limits, Threads::Inline).expect("opens")
}

/// Appends `mib` MiB, and returns the number of files that this created.
fn append(rig: &mut Rig, mib: u64) -> u32 {
    let mut created = 0;
    for _ in 0..mib * RECORDS_PER_MIB {
        let before = rig.storage.active_end();
        rig.append(1, 65_000).expect("appends");
        created += u32::from(rig.storage.active_end() <= before && !rig.storage.recycles());
    }
    created
}

/// Trims all but the last `mib` MiB, and checks the prediction of the remaining size.
async fn keep(rig: &Rig, mib: u64) {
    let before = Lsn::new(rig.next_lsn.get() - mib * RECORDS_PER_MIB);
    let predicted = rig.storage.bounds_after_trim(before).physical_bytes;
    rig.storage.trim(before).await.expect("trims");
    assert_eq!(predicted, rig.storage.bounds().physical_bytes);
}

fn count_files(disk: &MemDisk, ending: &str) -> usize {
    disk.list(Path::new(DIR)).expect("listed").iter().filter(|name| name.ends_with(ending)).count()
}

#[test]
fn segments_double_until_the_first_trim() {
    let disk = MemDisk::new();
    append(&mut open(&disk, Limits::default()), 30);
    assert_eq!(count_files(&disk, ".seg"), 5);
}

#[tokio::test]
async fn a_busy_log_reuses_its_files_and_stays_near_its_retained_size() {
    let mut rig = open(&MemDisk::new(), Limits::default());
    append(&mut rig, 12);
    let mut created = 0;
    for round in 0..16 {
        let new_files = append(&mut rig, 12);
        if round >= 8 {
            created += new_files;
            let physical = rig.storage.bounds().physical_bytes;
            assert!(physical <= 36 * MIB, "{physical} bytes for a log of 24 MiB");
        }
        keep(&rig, 12).await;
    }
    assert!(created <= 12, "{created} files were created for 96 MiB");
}

#[tokio::test]
async fn a_log_that_has_shrunk_releases_its_large_files() {
    let mut rig = open(&MemDisk::new(), Limits::default());
    append(&mut rig, 40);
    for _ in 0..12 {
        keep(&rig, 1).await;
        append(&mut rig, 1);
    }
    let physical = rig.storage.bounds().physical_bytes;
    assert!(physical <= 10 * MIB, "{physical} bytes for a log of 2 MiB");
}

#[tokio::test]
async fn segments_are_never_smaller_than_the_configured_minimum() {
    let disk = MemDisk::new();
    let limits = Limits { segment_bytes_min: 4 * MIB, segment_bytes_max: 4 * MIB, ..Limits::default() };
    let mut rig = open(&disk, limits);
    append(&mut rig, 9);
    keep(&rig, 0).await;
    assert_eq!(count_files(&disk, ".spare"), 2);
    assert_eq!(append(&mut rig, 9), 0);
    assert_eq!(count_files(&disk, ".seg"), 3);
}
