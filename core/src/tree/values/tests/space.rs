//! Memory, disk space and descriptors stay bounded, and a full disk refuses values without blocking deletes.

use super::*;
use crate::random::Random;

fn bytes_of_files(disk: &MemDisk) -> u64 {
    let length =
        |path: &PathBuf| disk.open(path, OpenMode::Read).and_then(|file| file.len()).expect("readable");
    files_in(disk, "values").iter().map(length).sum()
}

#[tokio::test(start_paused = true)]
async fn disk_use_levels_off_under_overwrites_and_falls_after_deletes() {
    const KEYS: u64 = 300;
    let (mut rig, random) = (ValueRig::open(site_with_buffer(4_096)).await, Random::from_seed(3));
    let live = KEYS * (VALUE_BYTES + 14);
    rig.write(0..KEYS, 0).await;
    for round in 1..=15 {
        for _ in 0..KEYS {
            rig.write([random.below(KEYS)], round).await;
            tokio::time::sleep(Duration::from_millis(5)).await;
        }
        assert!(bytes_of_files(&rig.disk) < 3 * live, "round {round}: {:?}", rig.tree.value_usage());
    }
    settle().await;
    rig.check();
    let (used, snapshot) = (bytes_of_files(&rig.disk), rig.tree.last_snapshot().unwrap().bytes);
    assert_eq!(rig.tree.value_usage().file_bytes, used);
    assert!(used <= live * 3 / 2 + snapshot, "{used} bytes for {live}");
    rig.tree.delete_range(key(0), key(KEYS)).await.unwrap();
    settle().await;
    assert_eq!(bytes_of_files(&rig.disk), 0, "snapshots release the files without further writes");
}

#[tokio::test(start_paused = true)]
async fn small_files_are_merged() {
    let mut rig = ValueRig::open(site_with_buffer(0)).await;
    rig.write(0..200, 0).await;
    settle().await;
    let usage = rig.tree.value_usage();
    assert!(usage.values == 200 && usage.files < 75, "{usage:?}");
    rig.check();
}

#[tokio::test(start_paused = true)]
async fn writers_wait_at_twice_the_buffer() {
    let mut rig = ValueRig::open(site_with_buffer(1_000)).await;
    // The test takes the place of the background task.
    let upkeep = rig.tree.0.values.clone();
    upkeep.stop().await;
    settle().await;
    upkeep.mover.directory.pressure.set_writer(Some(rig.tree.0.writer.clone()));
    rig.write(0..10, 0).await;
    let (end, mut put) = (rig.tree.size().log.next, Box::pin(rig.tree.put("more", "bytes")));
    assert!(tokio::time::timeout(Duration::from_secs(5), &mut put).await.is_err());
    assert_eq!(rig.tree.size().log.next, end);
    replace_bytes(&rig.tree, 0, b"small");
    put.await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn while_spilling_fails_values_are_refused_and_deletes_continue() {
    let mut site = site_with_buffer(1_000);
    site.memory = Some((crate::wal::MemSource::new(1), crate::wal::WalFaults::from_seed(1)));
    let mut rig = ValueRig::open(site).await;
    rig.faults.fail_all(crate::disk::DiskOperation::Write);
    rig.write(0..10, 0).await;
    let error = rig.tree.put("more", "bytes").await.unwrap_err();
    assert!(error.to_string().starts_with("cannot write a value file"), "{error}");
    assert!(rig.tree.value_usage().failure.is_some());
    rig.tree.delete("other").await.unwrap();
    rig.faults.heal();
    settle().await;
    assert!(rig.tree.value_usage().failure.is_none());
    rig.write(10..30, 0).await;
    rig.check();
}

#[tokio::test(start_paused = true)]
async fn a_nearly_full_disk_refuses_values_until_deletes_have_freed_space() {
    let mut site = site_with_buffer(1_000);
    site.limits.value_garbage_bytes = u64::MAX;
    let mut rig = ValueRig::open(site).await;
    rig.write(0..200, 0).await;
    rig.snapshot().await;
    rig.disk.set_quota(rig.disk.used() + rig.site.limits.value_reserve_bytes);
    tokio::time::sleep(Duration::from_mins(1)).await;
    let error = rig.tree.put("more", "bytes").await.unwrap_err();
    assert!(error.is_disk_full() && rig.tree.value_usage().disk_full.is_some(), "{error}");
    rig.check();
    let deleted = rig.tree.transact(|transaction| Ok(transaction.invalidate(b"absent")?)).await.unwrap();
    assert!(deleted.version.is_some(), "the key may be on its way from another site");
    rig.tree.delete_range(key(0), key(200)).await.unwrap();
    settle().await;
    rig.tree.put("more", "bytes").await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn cleaning_a_nearly_full_disk_frees_scattered_deletes_and_leaves_room_for_snapshots() {
    let mut site = site_with_buffer(8_000);
    site.memory = Some((crate::wal::MemSource::new(1), crate::wal::WalFaults::from_seed(1)));
    site.limits.value_reserve_bytes = 32 << 10;
    let mut rig = ValueRig::open(site).await;
    rig.write(0..600, 0).await;
    rig.snapshot().await;
    for number in (0..600).step_by(5) {
        rig.tree.delete(key(number)).await.unwrap();
        rig.expected.remove(&number);
    }
    rig.snapshot().await;
    assert_eq!(rig.tree.value_usage().cleaned_bytes, 0);
    rig.disk.set_quota(rig.disk.used() + 80_000);
    tokio::time::sleep(Duration::from_mins(2)).await;
    let usage = rig.tree.value_usage();
    assert!(usage.reclaimable_bytes < 5_000 && usage.failure.is_none(), "{usage:?}");
    rig.check();
}
