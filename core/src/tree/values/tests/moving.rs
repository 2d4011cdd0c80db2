//! Spilling and cleaning change nothing that a reader can see, and the setting can change at any start.

use std::sync::atomic::{AtomicU64, Ordering};

use super::*;
use crate::disk::DiskOperation;
use crate::limits::MemoryBound;
use crate::record::Interest;
use crate::tree::store::{Entry, ScanStatus, is_movable};

fn snapshot_versions(disk: &MemDisk) -> Vec<u8> {
    files_in(disk, "snapshots").iter().map(|path| read_whole(disk, path).expect("readable")[4]).collect()
}

#[tokio::test(start_paused = true)]
async fn spilling_keeps_the_digest_and_neither_writes_nor_snapshots_read_a_file() {
    let mut rig = ValueRig::open(site_with_buffer(LARGE_BUFFER)).await;
    rig.write(0..20, 0).await;
    let before = rig.tree.digest();
    rig.tree.spill_values().await.unwrap();
    let reads = rig.faults.count(DiskOperation::Read);
    assert_eq!(rig.tree.digest(), before);
    assert_eq!(rig.tree.size().state_bytes, 20 * (8 + 28));
    rig.write([0], 1).await;
    rig.tree.delete_range(key(19), key(20)).await.unwrap();
    rig.expected.remove(&19);
    rig.snapshot().await;
    assert_eq!(rig.faults.count(DiskOperation::Read), reads);
    rig.restart().await;
    assert_eq!((rig.tree.value_usage().values, rig.tree.value_usage().spilled_bytes), (18, 0));
    rig.check();
}

#[test]
fn numbers_small_values_and_internal_keys_never_move() {
    let digits = "1".repeat(70);
    for number in [digits.clone(), format!("-0.{digits}"), format!("+{digits}E-3"), format!(".{digits}e+2")] {
        assert!(!is_movable(b"key", number.as_bytes()), "{number}");
        assert!(is_movable(b"key", format!("{number}-").as_bytes()), "{number}-");
    }
    assert!(is_movable(b"key", &[b'v'; 64]) && !is_movable(b"key", &[b'v'; 63]));
    assert!(!is_movable(&crate::contract::stream_keys::SOURCE_KEYS, &[b'v'; 64]));
}

#[tokio::test(start_paused = true)]
async fn a_repair_during_a_spill_or_a_cleaning_is_not_undone() {
    for is_cleaning in [false, true] {
        let (mut rig, _) = ValueRig::with_one_file().await;
        let tree = rig.tree.clone();
        rig.write(if is_cleaning { 0..5 } else { 9..10 }, 1).await;
        rig.faults.before_nth(DiskOperation::Rename, 1, move || replace_bytes(&tree, 9, &value(9, 7)));
        rig.expected.insert(9, value(9, 7));
        if is_cleaning {
            settle().await;
            assert!(rig.tree.value_usage().cleaned_bytes > 0);
        } else {
            rig.tree.spill_values().await.unwrap();
        }
        rig.check();
        rig.tree.spill_values().await.unwrap();
        assert_eq!(rig.tree.value_usage().values, 10, "the repaired value moves later");
        rig.check();
    }
}

#[tokio::test(start_paused = true)]
async fn files_with_other_contents_have_other_names_even_with_the_same_random_numbers() {
    let mut names = Vec::new();
    for round in 0..2 {
        let mut rig = ValueRig::open(site_with_buffer(LARGE_BUFFER)).await;
        rig.write(0..3, round).await;
        rig.tree.spill_values().await.unwrap();
        let [path] = files_in(&rig.disk, "values").try_into().unwrap();
        let bytes = read_whole(&rig.disk, &path).unwrap();
        assert!(path.ends_with(format!("{:016x}.val", xxhash_rust::xxh3::xxh3_64(&bytes))));
        assert_eq!(
            (&bytes[..8], &bytes[16..35]),
            (&b"TWV1\x01\0\0\0"[..], &b"\x08\0\xc8\0\0\0key-00000000:"[..])
        );
        names.push(path);
    }
    assert_ne!(names[0], names[1]);
}

#[tokio::test(start_paused = true)]
async fn handles_scans_and_open_files_outlast_the_entries() {
    let (mut rig, path) = ValueRig::with_one_file().await;
    let (held, opened) = (rig.hold(3), rig.disk.open(&path, OpenMode::Read).unwrap());
    let scan = rig.tree.0.applied.read().begin_exact_scan(&Interest::all(), usize::MAX);
    let (length, old) = (opened.len().unwrap(), rig.expected.clone());
    rig.write(0..10, 1).await;
    settle().await;
    assert_eq!((rig.tree.value_usage().files, held.read().unwrap()), (0, value(3, 0)));
    let mut found = Vec::new();
    let mut visit = |entry: Entry<'_>| found.push(entry.value().unwrap().hold().read().unwrap());
    assert_eq!(
        rig.tree.0.applied.read().continue_exact_scan(&scan, usize::MAX, &mut visit),
        ScanStatus::Finished
    );
    assert!(found.iter().eq(old.values()));
    settle().await;
    assert_eq!((rig.has(&path), opened.len().unwrap()), (false, length));
}

#[tokio::test(start_paused = true)]
async fn the_setting_changes_in_both_directions_and_a_start_stays_within_the_buffer() {
    let mut site = Site::new("a", 1);
    site.limits.snapshot_log_bytes = u64::MAX;
    let mut rig = ValueRig::open(site).await;
    rig.write(0..100, 0).await;
    rig.snapshot().await;
    rig.write(90..150, 1).await;
    let digest = rig.tree.digest().digest;
    assert!(!rig.tree.has_values_on_disk() && !rig.has(&Path::new(TREE_DIR).join("values")));
    assert_eq!(snapshot_versions(&rig.disk), [3]);
    for (is_on_disk, version) in [(true, 4), (false, 3), (true, 4)] {
        rig.site.limits.values_on_disk = is_on_disk;
        rig.restart().await;
        assert!(rig.tree.0.applied.read().buffered_bytes() < rig.site.limits.value_buffer_bytes);
        rig.check();
        settle().await;
        rig.check();
        assert_eq!((rig.tree.digest().digest, snapshot_versions(&rig.disk)), (digest, vec![version; 2]));
        assert_eq!(
            (rig.tree.has_values_on_disk(), files_in(&rig.disk, "values").is_empty()),
            (is_on_disk, !is_on_disk)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn scarce_memory_empties_the_buffer_and_keeps_values_from_returning() {
    static USED: AtomicU64 = AtomicU64::new(0);
    let mut site = site_with_buffer(LARGE_BUFFER);
    let memory = Arc::new(MemoryBound::new(32 << 20, || Some(USED.load(Ordering::Relaxed))));
    site.limits =
        crate::limits::Limits { values_on_disk: true, memory: memory.clone(), ..Default::default() };
    let mut rig = ValueRig::open(site).await;
    for number in 0..9 {
        rig.tree.put(key(number), vec![b'v'; 512 << 10]).await.unwrap();
    }
    settle().await;
    assert_eq!(rig.tree.value_usage().values, 0);
    USED.store(30 << 20, Ordering::Relaxed);
    settle().await;
    rig.snapshot().await;
    rig.site.limits.values_on_disk = false;
    rig.restart().await;
    settle().await;
    assert_eq!(rig.tree.value_usage().values, 9);
    USED.store(0, Ordering::Relaxed);
    tokio::time::sleep(Duration::from_mins(2)).await;
    assert_eq!(rig.tree.value_usage().values, 0);
    USED.store(40 << 20, Ordering::Relaxed);
    memory.look();
    let error = rig.tree.put("more", "bytes").await.unwrap_err();
    assert!(error.is_memory_full() && error.to_string().contains("could move 4 MiB"), "{error}");
}
