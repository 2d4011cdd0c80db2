//! A file is durable before anything refers to it, and outlives everything that does.

use parking_lot::Mutex;

use super::*;
use crate::disk::{CrashImages, DiskOperation};
use crate::random::Random;
use crate::tree::snapshot_value_files;

/// Asserts that the files of every snapshot and resume point are complete.
fn check_named_files(disk: &MemDisk, context: &str) {
    let paths = [files_in(disk, "snapshots"), files_in(disk, "resume")].concat();
    for path in paths.iter().filter(|path| path.extension().is_some_and(|ending| ending == "snap")) {
        let snapshot = disk.open(path, OpenMode::Read).expect("opens");
        for info in snapshot_value_files(snapshot.as_ref()).expect("intact") {
            let bytes = read_whole(disk, &Path::new(TREE_DIR).join("values").join(info.name()));
            let checksum = bytes.ok().map(|bytes| xxhash_rust::xxh3::xxh3_64(&bytes));
            assert_eq!(checksum, Some(info.id), "{context}: a file of {}", path.display());
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_power_loss_at_any_step_loses_no_value() {
    for seed in 0..2 {
        let (disk, random) = (MemDisk::new(), Random::from_seed(seed));
        let acknowledged = Arc::new(Mutex::new(BTreeMap::new()));
        let noted = acknowledged.clone();
        let images = Arc::new(CrashImages::new(&disk, move || noted.lock().clone()));
        let mut site = site_with_buffer(1_200);
        // Snapshots are slow enough for files to die during them, and each replay leaves resume points.
        (site.limits.snapshot_bytes_per_second, site.limits.replay_save_interval) = (4_000, Duration::ZERO);
        site.limits.value_garbage_bytes = 0;
        let mut tree = site.open(images.clone()).await.unwrap();
        images.record(true);
        for round in 0..120 {
            let number = random.below(20);
            tree.put(key(number), value(number, round)).await.unwrap();
            acknowledged.lock().insert(number, round);
            tokio::time::sleep(Duration::from_millis(random.below(60))).await;
            if round == 25 {
                tree.kill().await;
                tree = site.open(images.clone()).await.unwrap();
                assert!(!files_in(&disk, "resume").is_empty());
            }
        }
        assert!(tree.value_usage().cleaned_bytes > 0 && tree.last_snapshot().unwrap().number > 2);
        for (step, (image, acknowledged)) in images.take().into_iter().enumerate() {
            let (disk, context) = (image.crash(random.next_u64()), format!("seed {seed}, step {step}"));
            check_named_files(&disk, &context);
            let tree = site.open(Arc::new(disk)).await.expect(&context);
            for (number, round) in acknowledged {
                let found = tree.get(key(number)).expect(&context).value;
                assert!((round..120).any(|round| found == value(number, round)), "{context}: key {number}");
            }
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_file_stays_until_both_snapshots_that_name_it_are_gone() {
    let (mut rig, path) = ValueRig::with_one_file().await;
    rig.snapshot().await;
    rig.write(0..10, 1).await;
    for stays in [true, false] {
        rig.snapshot().await;
        assert_eq!(rig.has(&path), stays);
    }
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_in_progress_keeps_the_files_of_the_rows_that_it_has_copied() {
    let mut site = site_with_buffer(LARGE_BUFFER);
    (site.limits.snapshot_bytes_per_second, site.limits.snapshot_log_bytes) = (100, u64::MAX);
    let mut rig = ValueRig::open(site).await;
    rig.write(0..30, 0).await;
    rig.tree.spill_values().await.unwrap();
    let (taken, deleted) = tokio::join!(rig.tree.snapshot(), rig.tree.delete_range(key(0), key(30)));
    taken.and(deleted).unwrap();
    settle().await;
    assert_eq!((rig.tree.value_usage().files, files_in(&rig.disk, "values").len()), (0, 1));
    check_named_files(&rig.disk, "after the snapshot");
}

#[tokio::test(start_paused = true)]
async fn a_start_removes_leftovers_unless_a_footer_is_unreadable() {
    let (mut rig, named) = ValueRig::with_one_file().await;
    rig.snapshot().await;
    rig.write(10..12, 0).await;
    rig.tree.spill_values().await.unwrap();
    rig.disk.open(&named.with_extension("val.tmp"), OpenMode::CreateNew).unwrap();
    let snapshot = files_in(&rig.disk, "snapshots").remove(0);
    let in_footer = read_whole(&rig.disk, &snapshot).unwrap().len() - 20;
    // The second flip restores the footer.
    for files in [2, 1] {
        flip_bit(&rig.disk, &snapshot, in_footer);
        rig.restart().await;
        assert_eq!(files_in(&rig.disk, "values").len(), files);
        settle().await;
        assert!(rig.has(&named));
        rig.check();
    }
}

#[tokio::test(start_paused = true)]
async fn a_spill_that_fails_at_any_step_leaves_the_values_in_memory_and_no_file() {
    use DiskOperation::{Open, Rename, Sync, SyncDir, Write};
    for (operation, nth) in [(Open, 1), (Write, 1), (Sync, 1), (Rename, 1), (SyncDir, 1), (Open, 2)] {
        let mut rig = ValueRig::open(site_with_buffer(LARGE_BUFFER)).await;
        rig.write(0..5, 0).await;
        settle().await;
        rig.faults.fail_nth(operation, nth);
        assert!(rig.tree.spill_values().await.is_err(), "{operation:?}");
        assert_eq!((rig.tree.value_usage().values, files_in(&rig.disk, "values")), (0, Vec::new()));
        rig.tree.spill_values().await.unwrap();
        assert_eq!(rig.tree.value_usage().values, 5);
        rig.check();
    }
}
