//! A damaged value is an error, never a wrong or absent value, and it affects no other value.

use super::*;
use crate::disk::DiskOperation;
use crate::error::ErrorKind;

/// The size of a record in the fixture's file.
const RECORD_BYTES: usize = 6 + 8 + VALUE_BYTES as usize;

#[tokio::test(start_paused = true)]
async fn a_flipped_bit_costs_at_most_its_own_value_until_that_is_overwritten() {
    // These are in the header, and in both lengths, the key and the value of the second record.
    let second = 16 + RECORD_BYTES;
    for (at, lost) in [(0, 0), (second, 0), (second + 3, 0), (second + 7, 1), (second + 50, 1)] {
        let (mut rig, path) = ValueRig::with_one_file().await;
        rig.snapshot().await;
        flip_bit(&rig.disk, &path, at);
        rig.tree.check_values().await.unwrap();
        settle().await;
        let usage = rig.tree.value_usage();
        assert_eq!((usage.damaged_values, usage.damaged_files.len() as u64), (lost, lost), "byte {at}");
        if lost > 0 {
            let error = rig.hold(1).read().unwrap_err();
            assert!(error.kind() == ErrorKind::Corrupt && error.to_string().contains(path.to_str().unwrap()));
            tokio::time::sleep(Duration::from_mins(5)).await;
            assert_eq!(rig.tree.value_usage().cleaned_bytes, usage.cleaned_bytes, "cleaning has ended");
            rig.restart().await;
            settle().await;
            assert_eq!(rig.tree.value_usage().damaged_values, 1, "a restart does not hide the damage");
            rig.write([1], 1).await;
            settle().await;
        }
        rig.check();
        assert!(!rig.has(&path.with_extension("bad")));
        assert!(!rig.has(&path) && rig.tree.value_usage().damaged_files.is_empty(), "byte {at}");
    }
}

#[tokio::test(start_paused = true)]
async fn cleaning_and_the_regular_check_find_damage_that_nobody_has_read() {
    for overwritten in [0, 5] {
        let (mut rig, path) = ValueRig::with_one_file().await;
        flip_bit(&rig.disk, &path, 10 * RECORD_BYTES);
        rig.write(0..overwritten, 1).await;
        if overwritten == 0 {
            tokio::time::sleep(rig.site.limits.value_check_interval + Duration::from_mins(2)).await;
        }
        settle().await;
        assert_eq!(rig.tree.value_usage().damaged_values, 1);
        assert!(rig.hold(9).read().is_err());
    }
}

#[tokio::test(start_paused = true)]
async fn a_late_failure_does_not_mark_the_value_that_has_replaced_the_damaged_one() {
    let (mut rig, path) = ValueRig::with_one_file().await;
    let held = rig.hold(0);
    flip_bit(&rig.disk, &path, 100);
    rig.write([0], 1).await;
    rig.tree.spill_values().await.unwrap();
    assert!(held.read().is_err());
    assert!(!rig.tree.0.applied.read().find(key(0).as_bytes()).unwrap().is_damaged());
    settle().await;
    assert_eq!(rig.tree.value_usage().damaged_values, 0);
}

#[tokio::test(start_paused = true)]
async fn a_tree_opens_with_a_missing_or_short_file_and_reports_the_lost_values() {
    for kept in [0, 4] {
        let (mut rig, path) = ValueRig::with_one_file().await;
        rig.snapshot().await;
        rig.disk.open(&path, OpenMode::Write).unwrap().set_len(20 + kept * RECORD_BYTES as u64).unwrap();
        if kept == 0 {
            rig.disk.remove(&path).unwrap();
        }
        rig.restart().await;
        settle().await;
        let usage = rig.tree.value_usage();
        assert_eq!((usage.damaged_values, usage.damaged_files), (10 - kept, vec![path]));
        assert_eq!(rig.hold(9).read().unwrap_err().kind(), ErrorKind::Corrupt);
        rig.write(kept..10, 1).await;
        settle().await;
        rig.restart().await;
        rig.check();
        assert_eq!(rig.tree.value_usage().file_bytes > 0, kept > 0);
    }
}

#[tokio::test(start_paused = true)]
async fn the_values_of_a_file_that_is_removed_while_it_is_open_are_saved() {
    let (mut rig, path) = ValueRig::with_one_file().await;
    rig.snapshot().await;
    rig.disk.remove(&path).unwrap();
    tokio::time::sleep(Duration::from_mins(2)).await;
    rig.restart().await;
    rig.check();
}

#[tokio::test(start_paused = true)]
async fn damage_from_read_errors_ends_when_the_disk_recovers() {
    let (rig, _) = ValueRig::with_one_file().await;
    rig.faults.fail_all(DiskOperation::Read);
    assert_eq!(rig.hold(0).read().unwrap_err().kind(), ErrorKind::Unavailable);
    settle().await;
    assert_eq!(rig.tree.value_usage().damaged_values, 10);
    rig.faults.heal();
    tokio::time::sleep(Duration::from_secs(20)).await;
    assert!(rig.tree.value_usage().damaged_files.is_empty());
    rig.check();
}
