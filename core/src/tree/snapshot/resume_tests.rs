//! Tests that an interrupted replay resumes, ends in the same state as a full one, and never hides damage.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::rig::{Picture, SNAPSHOTS, WAL, foreign_pages, snapshots_on, without, write_both};
use crate::disk::{
    CrashImages, Disk, DiskFaults, DiskOperation, FaultyDisk, MemDisk, read_whole, write_atomically,
};
use crate::error::ErrorKind;
use crate::random::Random;
use crate::record::Interest;
use crate::tree::tests::Site;
use crate::tree::{ReplayMonitor, Tree};

const RESUME: &str = "/data/trees/t/resume";

/// A site that saves its replay after every portion.
fn site(seed: u64) -> Site {
    let mut site = Site::new("a", seed);
    site.limits.snapshot_log_bytes = u64::MAX;
    site.limits.snapshot_chunk_bytes = 1024;
    site.limits.replay_save_interval = Duration::ZERO;
    site
}

async fn put_many(tree: &Tree, value: &str, count: u64) {
    for at in 0..count {
        tree.put(format!("key-{}", at % 30), format!("{value}-{at}").repeat(9)).await.expect("put");
    }
}

/// Returns the disk of a process that was killed after 200 writes, and the state that it had.
async fn written(site: &mut Site) -> (MemDisk, Picture) {
    let disk = MemDisk::new();
    let tree = site.open(Arc::new(disk.clone())).await.expect("opens");
    put_many(&tree, "first", 200).await;
    (disk.kill(), Picture::of(&tree))
}

fn gauge(monitor: &ReplayMonitor, name: &str) -> u64 {
    let (text, series) = (monitor.metrics().render(), format!("tidewire_replay_{name}{{tree=\"t\"}} "));
    text.lines().find_map(|line| line.strip_prefix(&series)?.parse().ok()).expect("the gauge exists")
}

fn resume_points(disk: &MemDisk) -> Vec<String> {
    disk.list(Path::new(RESUME)).unwrap_or_default()
}

/// Starts on `disk`, and asks the replay to stop during its `nth` save.
async fn interrupt(site: &mut Site, disk: &MemDisk, nth: u64) {
    let (faults, monitor) = (DiskFaults::from_seed(1), site.replays.clone());
    faults.before_nth(DiskOperation::Rename, nth, move || monitor.interrupt());
    let opened = site.open(Arc::new(FaultyDisk::over_memory(disk.clone(), faults))).await;
    assert!(opened.expect_err("it was interrupted").is_shutting_down());
    assert_eq!((gauge(&site.replays, "running"), resume_points(disk).len()), (0, 1));
    site.replays = ReplayMonitor::default();
}

fn damage(disk: &MemDisk, dir: &str, name: &str, at: impl Fn(usize) -> usize) {
    let path = Path::new(dir).join(name);
    let mut bytes = read_whole(disk, &path).expect("there");
    let at = at(bytes.len());
    bytes[at] ^= 0x10;
    write_atomically(disk, &path, &bytes).expect("damaged");
}

#[tokio::test(start_paused = true)]
async fn the_metrics_show_the_progress_during_a_replay() {
    let mut site = site(1);
    let (disk, _) = written(&mut site).await;
    let (faults, monitor, seen) =
        (DiskFaults::from_seed(1), site.replays.clone(), Arc::new(Mutex::new([0; 4])));
    let (read, noted) = (
        |monitor: &ReplayMonitor| {
            ["running", "records", "bytes", "expected_bytes"].map(|name| gauge(monitor, name))
        },
        seen.clone(),
    );
    faults.before_nth(DiskOperation::Rename, 10, move || *noted.lock() = read(&monitor));
    let tree = site.open(Arc::new(FaultyDisk::over_memory(disk, faults))).await.expect("opens");
    let ([running, records, bytes, expected], size) = (*seen.lock(), tree.bounds().retained_bytes);
    assert!(running == 1 && (1..200).contains(&records) && (1..size).contains(&bytes), "{seen:?}");
    assert!((size..=size + site.limits.segment_bytes_max).contains(&expected), "{expected} for {size}");
    assert_eq!(read(&site.replays), [0, 200, size, size]);
}

#[tokio::test(start_paused = true)]
async fn each_stop_keeps_the_progress_and_a_snapshot_replaces_it() {
    let mut site = site(1);
    let (disk, picture) = written(&mut site).await;
    let mut replayed = 0;
    for _ in 0..3 {
        let monitor = site.replays.clone();
        interrupt(&mut site, &disk, 4).await;
        assert_eq!(gauge(&monitor, "resumed_records"), replayed);
        replayed += gauge(&monitor, "records");
    }
    assert!(snapshots_on(&disk).is_empty(), "a resume point is not a snapshot");
    let tree = site.open(Arc::new(disk.clone())).await.expect("opens");
    assert!(replayed > 0 && replayed + gauge(&site.replays, "records") == 200, "no record is replayed twice");
    assert_eq!(Picture::of(&tree).entries, picture.entries);
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!((snapshots_on(&disk).len(), resume_points(&disk).len()), (1, 0));
}

#[tokio::test(start_paused = true)]
async fn a_crash_at_any_moment_of_a_replay_gives_the_state_of_a_full_replay() {
    let mut resumed = 0;
    for seed in 0..4 {
        let (mut site, disk, random) = (site(seed), MemDisk::new(), Random::from_seed(seed));
        site.limits.snapshot_bytes_per_second = 4 * 1024;
        site.limits.snapshot_chunk_bytes = 64;
        let (other, pages) = foreign_pages(seed, 40).await;
        let tree = site.open(Arc::new(disk.clone())).await.expect("opens");
        let snapshot = async {
            tokio::time::sleep(Duration::from_millis(40)).await;
            if seed % 2 == 1 {
                tree.snapshot().await.expect("written");
            }
        };
        tokio::join!(snapshot, write_both(&tree, &other, pages, &random));
        site.limits.snapshot_chunk_bytes = 1024;
        let disk = disk.kill();
        let full = Picture::of(&site.open(Arc::new(without(&disk, SNAPSHOTS))).await.expect("opens"));
        let images = Arc::new(CrashImages::new(&disk, || ()));
        images.record(true);
        site.open(images.clone()).await.expect("opens");
        images.record(false);
        for (at, (image, ())) in images.take().into_iter().enumerate() {
            let tree = site.open(Arc::new(image.crash(at as u64))).await.expect("opens");
            Picture::of(&tree).must_be(&full, &format!("seed {seed}, moment {at}"));
            resumed += u64::from(gauge(&site.replays, "resumed_records") > 0);
        }
    }
    assert!(resumed > 50, "only {resumed} starts resumed");
}

#[tokio::test(start_paused = true)]
async fn a_resume_point_is_ignored_if_the_log_was_cut_or_has_another_history() {
    for later_writes in [0, 300] {
        let (mut site, disk) = (site(1), MemDisk::new());
        let tree = site.open(Arc::new(disk.clone())).await.expect("opens");
        put_many(&tree, "common", 10).await;
        let copy = disk.copy();
        put_many(&tree, "lost", 200).await;
        let disk = disk.kill();
        interrupt(&mut site, &disk, 10).await;

        site.limits.replay_save_interval = Duration::MAX;
        let tree = site.open(Arc::new(copy.clone())).await.expect("opens");
        put_many(&tree, "other", later_writes).await;
        let (wanted, copy) = (Picture::of(&tree), copy.kill());
        let path = Path::new(RESUME).join(&resume_points(&disk)[0]);
        copy.create_dir_all(Path::new(RESUME)).expect("created");
        write_atomically(&copy, &path, &read_whole(&disk, &path).expect("there")).expect("copied");
        let tree = site.open(Arc::new(copy.clone())).await.expect("opens");
        assert_eq!(Picture::of(&tree).entries, wanted.entries);
        assert_eq!((gauge(&site.replays, "resumed_records"), resume_points(&copy).len()), (0, 0));
    }
}

#[tokio::test(start_paused = true)]
async fn stopping_a_start_with_a_mistaken_interest_loses_no_keys() {
    let (mut site, disk) = (site(1), MemDisk::new());
    let tree = site.open(Arc::new(disk.clone())).await.expect("opens");
    tree.put("early", "written once").await.expect("put");
    put_many(&tree, "later", 200).await;
    let (picture, disk) = (Picture::of(&tree), disk.kill());
    site.interest = Interest::new(["key-"]).expect("a valid prefix");
    interrupt(&mut site, &disk, 10).await;

    site.open(Arc::new(disk.copy())).await.expect("opens");
    assert!(gauge(&site.replays, "resumed_records") > 0, "it resumes with the same interest");
    (site.interest, site.replays) = (Interest::all(), ReplayMonitor::default());
    let tree = site.open(Arc::new(disk)).await.expect("opens");
    assert_eq!(Picture::of(&tree).entries, picture.entries);
}

#[tokio::test(start_paused = true)]
async fn a_damaged_resume_point_or_a_failing_save_only_costs_time() {
    let mut site = site(1);
    let (disk, picture) = written(&mut site).await;
    interrupt(&mut site, &disk, 10).await;
    damage(&disk, RESUME, &resume_points(&disk)[0], |length| length / 2);
    let faults = DiskFaults::from_seed(1);
    faults.fail_all(DiskOperation::Rename);
    let tree = site.open(Arc::new(FaultyDisk::over_memory(disk.clone(), faults))).await.expect("opens");
    assert_eq!(Picture::of(&tree).entries, picture.entries);
    assert_eq!((gauge(&site.replays, "records"), resume_points(&disk).len()), (200, 0));
}

#[tokio::test(start_paused = true)]
async fn a_replay_from_the_older_snapshot_resumes_and_a_lost_beginning_is_still_refused() {
    let (mut site, disk) = (site(1), MemDisk::new());
    let tree = site.open(Arc::new(disk.clone())).await.expect("opens");
    for value in ["first", "second"] {
        put_many(&tree, value, 150).await;
        tree.snapshot().await.expect("written");
    }
    tree.trim(tree.checkpoint()).await.expect("trimmed");
    let (picture, disk) = (Picture::of(&tree), disk.kill());
    let names = snapshots_on(&disk);
    damage(&disk, SNAPSHOTS, &names[1], |length| length / 2);
    interrupt(&mut site, &disk, 5).await;
    assert_eq!(snapshots_on(&disk), names);
    let tree = site.open(Arc::new(disk.copy())).await.expect("opens");
    assert!(gauge(&site.replays, "resumed_records") > 0);
    assert_eq!(Picture::of(&tree).entries, picture.entries);

    // Each of these starts saves a state without the trimmed writes, and the next one must not take it for complete.
    let disk = without(&disk, SNAPSHOTS);
    for _ in 0..2 {
        let error = site.open(Arc::new(disk.clone())).await.expect_err("writes are missing");
        assert!(error.to_string().contains("no usable snapshot"), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn damage_after_the_resume_point_is_reported_at_every_start() {
    let mut site = site(1);
    let (disk, _) = written(&mut site).await;
    let segments: Vec<_> = disk
        .list(Path::new(WAL))
        .expect("listed")
        .into_iter()
        .filter(|name| name.ends_with(".seg"))
        .collect();
    damage(&disk, WAL, &segments[1], |_| 2_000);
    for _ in 0..2 {
        let error = site.open(Arc::new(disk.clone())).await.expect_err("the log is damaged");
        assert_eq!((error.kind(), resume_points(&disk).len()), (ErrorKind::Corrupt, 1), "{error}");
    }
}
