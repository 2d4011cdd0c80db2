//! A site keeps room to trim its log, says what holds it, and accepts writes again without a command.

use std::io::IoSlice;
use std::path::Path;
use std::time::Duration;

use tidewire_cluster::Batch;
use tidewire_cluster::config::ValueStorage;
use tidewire_cluster::status::problem_kinds::{DISK_LOW, LOG_FAILING};
use tidewire_core::disk::{Disk, MemDisk, OpenMode};
use tidewire_core::limits::Limits;
use tidewire_tests::{
    CoveringSeeds, Mix, ProblemQueries, Site, Workload, World, enough_seeds, seeds, virtual_time,
};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);
const DISK_BYTES: u64 = 400 * 1024;
const OTHER_FILE: &str = "/other";

/// Returns tiny limits under which no snapshot is written unless the disk calls for one.
fn without_snapshots() -> Limits {
    Limits { snapshot_log_bytes: u64::MAX, snapshot_stop_bytes: u64::MAX, ..Limits::tiny() }
}

/// Starts two sites on small disks, and then cuts them off from each other.
async fn partitioned(limits: &Limits) -> World {
    let mut world = World::with_limits(1, 2, limits);
    // Disks and values grow with the segments.
    let scale = limits.segment_bytes_min / Limits::tiny().segment_bytes_min;
    for site in &mut world.sites {
        site.disk().set_quota(DISK_BYTES * scale);
        site.value_width = 1_000 * usize::try_from(scale).expect("small");
    }
    world.start_all().await;
    world.tree(0).put("cold", "first").await.expect("written");
    sleep(10 * SECOND).await;
    world.isolate(0);
    world
}

/// Overwrites one of ten keys with a value that does not compress.
async fn overwrite(world: &World, at: usize, number: u32) -> bool {
    let words = world.sites[at].value_width / 8;
    let value: Vec<u8> = (0..words).flat_map(|_| world.random.next_u64().to_le_bytes()).collect();
    let written = world.tree(at).put(format!("key {}", number % 10), value).await;
    written.inspect_err(|error| assert!(error.is_disk_full(), "{error}")).is_ok()
}

/// Writes until the site refuses, and returns the number of writes.
async fn fill_log(world: &World, at: usize) -> u32 {
    let mut written = 0;
    while overwrite(world, at, written).await {
        written += 1;
        assert!(written < 1_000, "the log has outgrown the disk");
    }
    written
}

/// Takes the last byte of a disk, as another program would.
fn fill_with_other_file(disk: &MemDisk) {
    let path = Path::new(OTHER_FILE);
    let file = disk.open_to_append(path).expect("opened");
    let free = disk.available(path).expect("asked").expect("the disk has a size");
    file.append(&vec![0; usize::try_from(free).expect("small")]).expect("it fits");
    file.sync_data().and_then(|()| disk.sync_dir(Path::new("/"))).expect("synced");
}

/// Demands that the sites agree, that each accepts writes, and that a power failure changes nothing.
async fn demand_recovery(world: &mut World) {
    world.heal().await;
    world.demand_convergence(300 * SECOND).await;
    sleep(30 * SECOND).await;
    for at in 0..world.sites.len() {
        let before = world.tree(at).digest().digest;
        world.sites[at].crash().await;
        world.start(at).await;
        assert_eq!(world.tree(at).digest().digest, before);
    }
    for at in 0..world.sites.len() {
        assert!(overwrite(world, at, 0).await, "site {at}: {:?}", world.cluster(at).problems());
    }
}

#[test]
fn a_log_that_is_held_is_reported_early_and_released_without_a_command() {
    for limits in [Limits::tiny(), without_snapshots()] {
        virtual_time(async {
            let mut world = partitioned(&limits).await;
            let cluster = world.cluster(0);
            let mut written = 0;
            while !cluster.has_problem(DISK_LOW) {
                assert!(overwrite(&world, 0, written).await, "nothing warned before write {written}");
                written += 1;
                sleep(SECOND / 10).await;
            }
            let hints = ["of tree t is kept for peer b", "`tidewire peers retire b`"];
            cluster.demand_problem(DISK_LOW, &hints);
            let more = fill_log(&world, 0).await;
            assert!(
                written > 150 && more > 20,
                "warned after {written} writes, and refused after {more} more"
            );
            // Giving up the older snapshot makes room for a few more.
            for _ in 0..3 {
                sleep(2 * SECOND).await;
                fill_log(&world, 0).await;
            }
            cluster.demand_problem(LOG_FAILING, &hints);
            assert!(!cluster.has_problem(DISK_LOW) && !cluster.readiness(true).ready);
            let metric = |name: &str| world.sites[0].counter(&format!("tidewire_disk_{name}_bytes"));
            assert!(0 < metric("free") && metric("free") < metric("reserved") + 4_096);
            assert_eq!(world.sites[0].counter("tidewire_wal_failing"), 1);
            assert!(world.tree(0).increment("count", 1).await.is_err());
            world.tree(0).delete("key 9").await.expect("deletes continue");

            world.heal().await;
            sleep(30 * SECOND).await;
            assert!(overwrite(&world, 0, 0).await);
            assert_eq!(cluster.problems(), []);
            drop(cluster);
            demand_recovery(&mut world).await;
        });
    }
}

#[test]
fn a_small_disk_raises_no_alarm_while_the_peer_keeps_up() {
    virtual_time(async {
        let mut world = partitioned(&without_snapshots()).await;
        world.heal().await;
        sleep(30 * SECOND).await;
        for number in 0..2_000 {
            assert!(overwrite(&world, 0, number).await, "write {number}");
            assert_eq!(
                [world.cluster(0).problems(), world.cluster(1).problems()],
                [[], []],
                "write {number}"
            );
            sleep(SECOND / 20).await;
        }
    });
}

#[test]
fn two_sites_that_have_filled_up_for_each_other_free_each_other() {
    for snapshot_log_bytes in [1 << 20, u64::MAX] {
        virtual_time(async {
            // A peer's position moves by whole pages, which are larger than the reserve of a tiny disk.
            let limits = Limits { segment_bytes_min: 256 << 10, snapshot_log_bytes, ..Limits::default() };
            let mut world = partitioned(&limits).await;
            for at in 0..2 {
                assert!(fill_log(&world, at).await > 200);
            }
            sleep(60 * SECOND).await;
            demand_recovery(&mut world).await;
        });
    }
}

#[test]
fn a_disk_that_another_program_has_filled_recovers_with_any_number_of_snapshots() {
    let cases = [&[][..], &[0], &[70], &[0, 70]];
    for (snapshots, restarts) in cases.into_iter().flat_map(|case| [(case, false), (case, true)]) {
        virtual_time(async {
            println!("snapshots after the writes {snapshots:?}, restart: {restarts}");
            let mut world = partitioned(&without_snapshots()).await;
            for number in 0..150 {
                assert!(overwrite(&world, 0, number).await);
                if snapshots.contains(&number) {
                    world.tree(0).snapshot().await.expect("written");
                }
            }
            if restarts {
                world.sites[0].crash().await;
            }
            fill_with_other_file(world.sites[0].disk());
            world.start_all().await;
            sleep(10 * SECOND).await;
            assert!(!overwrite(&world, 0, 0).await);
            demand_recovery(&mut world).await;
            assert_eq!(world.tree(0).get("cold").expect("it is kept").value, "first");
        });
    }
}

/// That is the case on ext4 after root has used its reserved blocks, and while another program keeps writing.
#[test]
fn a_log_is_trimmed_although_the_first_bytes_that_the_site_frees_are_lost() {
    for snapshots in [&[][..], &[100], &[100, 120]] {
        virtual_time(async {
            println!("snapshots after the writes {snapshots:?}");
            let mut world = partitioned(&without_snapshots()).await;
            for number in 0..150 {
                assert!(overwrite(&world, 0, number).await);
                if snapshots.contains(&number) {
                    world.tree(0).snapshot().await.expect("written");
                }
            }
            let disk = world.sites[0].disk();
            disk.set_quota(disk.used() - 40_000);
            sleep(10 * SECOND).await;
            assert!(!overwrite(&world, 0, 0).await);
            demand_recovery(&mut world).await;
            assert_eq!(world.tree(0).get("cold").expect("it is kept").value, "first");
        });
    }
}

#[test]
fn the_reserve_is_kept_from_another_program_until_a_log_can_be_trimmed() {
    virtual_time(async {
        let mut world = partitioned(&without_snapshots()).await;
        for number in 0..150 {
            assert!(overwrite(&world, 0, number).await);
        }
        for _ in 0..3 {
            fill_with_other_file(world.sites[0].disk());
            sleep(10 * SECOND).await;
        }
        demand_recovery(&mut world).await;
    });
}

#[test]
fn a_site_that_reaches_a_quota_names_the_holder_and_recovers() {
    for is_raised in [false, true] {
        virtual_time(async {
            let mut world = partitioned(&without_snapshots()).await;
            world.sites[0].disk().overstate_free_space(1 << 30);
            for _ in 0..3 {
                fill_log(&world, 0).await;
                sleep(10 * SECOND).await;
            }
            world.cluster(0).demand_problem(LOG_FAILING, &["of tree t is kept for peer b"]);
            if is_raised {
                world.sites[0].disk().set_quota(2 * DISK_BYTES);
                sleep(20 * SECOND).await;
                assert!(overwrite(&world, 0, 0).await);
            }
            demand_recovery(&mut world).await;
        });
    }
}

/// Earlier releases kept no reserve file.
#[test]
fn a_disk_without_a_free_byte_or_a_reserve_file_recovers() {
    // A running site has its older snapshot to give up, and a starting one the footers of its segments.
    for (snapshots, restarts) in [(&[][..], true), (&[70], true), (&[30, 70], true), (&[30, 70], false)] {
        virtual_time(async {
            println!("snapshots after the writes {snapshots:?}, restart: {restarts}");
            let mut world = partitioned(&without_snapshots()).await;
            for number in 0..150 {
                assert!(overwrite(&world, 0, number).await);
                if snapshots.contains(&number) {
                    world.tree(0).snapshot().await.expect("written");
                }
            }
            if restarts {
                world.sites[0].crash().await;
            }
            let (disk, data) = (world.sites[0].disk(), Path::new("/data/a"));
            disk.remove(&data.join("RESERVE")).and_then(|()| disk.sync_dir(data)).expect("removed");
            fill_with_other_file(disk);
            world.start_all().await;
            sleep(10 * SECOND).await;
            assert!(!overwrite(&world, 0, 0).await);
            demand_recovery(&mut world).await;
            assert_eq!(world.tree(0).get("cold").expect("it is kept").value, "first");
        });
    }
}

/// The partial snapshot is only a step to a full one, so this stops the collector in order to start from it.
#[test]
fn a_partial_snapshot_and_the_rest_of_the_log_give_the_same_state() {
    for seed in seeds(4) {
        virtual_time(async {
            let mut world = World::with_limits(seed, 2, &without_snapshots());
            for site in &mut world.sites {
                site.value_width = 500;
                site.configure(|tree| tree.gc_interval = Some(Duration::ZERO.into()));
            }
            world.start_all().await;
            world.tree(0).put("cold", "first").await.expect("written");
            let workload = Workload::start_mixed(&world.sites, 2, 30, Mix::Everything, &world.random);
            for round in 0..6 {
                if round % 2 == 0 {
                    world.isolate(0)
                } else {
                    world.network.heal_all()
                }
                world.tree(0).increment("count", 1).await.expect("counted");
                if round == 1 && seed % 2 == 1 {
                    for _ in 0..2 {
                        world.tree(0).snapshot().await.expect("written");
                    }
                }
                sleep(SECOND).await;
            }
            let unanswered = workload.unanswered();
            let (acknowledged, _) = workload.stop().await;
            for number in 0..10 {
                assert!(overwrite(&world, 0, number).await);
            }
            world.demand_convergence(120 * SECOND).await;
            sleep(60 * SECOND).await;
            let (disk, full_snapshot) = (world.sites[0].disk(), world.tree(0).last_snapshot());
            // The first passes may find something that the full snapshots free.
            for pass in 0.. {
                disk.set_quota(disk.used() + 6_000);
                let report = world.cluster(0).gc("t", false).await;
                if world.tree(0).last_snapshot() != full_snapshot {
                    assert!(report.is_ok_and(|report| report.snapshots == 0 && report.trimmed_records > 0));
                    break;
                }
                assert!(pass < 2, "seed {seed}: {report:?}");
            }

            let before = world.tree(0).digest().digest;
            world.sites[0].crash().await;
            world.start(0).await;
            assert_eq!(world.tree(0).digest().digest, before, "seed {seed}");
            world.demand_winners(&acknowledged, &unanswered);
            world.demand_convergence(120 * SECOND).await;
        });
    }
}

#[test]
fn a_damaged_snapshot_is_never_the_only_copy() {
    virtual_time(async {
        let mut world = partitioned(&without_snapshots()).await;
        for number in 0..150 {
            assert!(overwrite(&world, 0, number).await);
        }
        let path = world.tree(0).snapshot().await.expect("written").path;
        let file = world.sites[0].disk().open(&path, OpenMode::Write).expect("opened");
        file.write_all_at(&mut [IoSlice::new(b"damage")], 5_000)
            .and_then(|()| file.sync_data())
            .expect("written");
        drop(file);
        fill_with_other_file(world.sites[0].disk());
        let before = world.tree(0).digest().digest;
        world.heal().await;
        sleep(60 * SECOND).await;
        world.sites[0].crash().await;
        world.start(0).await;
        assert_eq!(world.tree(0).digest().digest, before);
    });
}

/// Does one random thing to a site or its disk. Returns whether that was a backup that succeeded.
async fn disturb(world: &mut World, at: usize) -> bool {
    match world.random.below(8) {
        0 | 1 => world.isolate(at),
        2 => world.network.heal_all(),
        3 => fill_with_other_file(world.sites[at].disk()),
        4 => remove_other_file(&world.sites[at]),
        5 => {
            world.sites[at].crash().await;
            world.start(at).await;
        }
        6 => return world.sites[at].take_backup().await.is_ok(),
        _ => {
            let peer = world.sites[(at + 1) % world.sites.len()].id().clone();
            // A request that cannot be stored fails, and is as good as none.
            let _ = world.cluster(at).reseed(peer.as_str(), None).await;
        }
    }
    false
}

fn remove_other_file(site: &Site) {
    if site.disk().remove(Path::new(OTHER_FILE)).is_ok() {
        site.disk().sync_dir(Path::new("/")).expect("synced");
    }
}

#[test]
fn disks_that_fill_at_random_lose_nothing_and_accept_writes_again() {
    let (mut refusals, mut backups) = (0, 0);
    let mut seeds = CoveringSeeds::new(8);
    while let Some(seed) = seeds.next_seed(refusals < 5 || backups == 0) {
        virtual_time(async {
            let limits = if seed % 4 < 2 { Limits::tiny() } else { without_snapshots() };
            let mut world = World::with_limits(seed, 2, &limits);
            for site in &mut world.sites {
                site.value_width = 600;
                site.disk().set_quota(DISK_BYTES + world.random.below(DISK_BYTES));
                if seed % 2 == 0 {
                    site.store_values(ValueStorage::Disk);
                }
            }
            world.start_all().await;
            let workload = Workload::start_mixed(&world.sites, 2, 20, Mix::Everything, &world.random);
            for _ in 0..12 {
                sleep(Duration::from_millis(world.random.below(6_000))).await;
                let at = usize::from(world.random.chance(0.5));
                backups += u32::from(disturb(&mut world, at).await);
                refusals += u32::from(world.cluster(at).has_problem(LOG_FAILING));
            }
            let unanswered = workload.unanswered();
            let (acknowledged, _) = workload.stop().await;
            // The other file may have left less than the data needs.
            world.sites.iter().for_each(remove_other_file);
            world.heal().await;
            sleep(60 * SECOND).await;
            // Sites that are both full hold each other's logs, and tiny disks have no room for a whole page.
            if (0..2).all(|at| world.cluster(at).has_problem(LOG_FAILING)) {
                world.sites[1].disk().set_quota(10 * DISK_BYTES);
            }
            demand_recovery(&mut world).await;
            world.demand_winners(&acknowledged, &unanswered);
        });
    }
    assert!(!enough_seeds(8) || refusals >= 5 && backups > 0, "{refusals} refusals, {backups} backups");
}

#[test]
fn a_seed_that_does_not_fit_leaves_the_reserve_alone() {
    virtual_time(async {
        let mut world = World::new(1, 2);
        world.start_all().await;
        world.demand_convergence(60 * SECOND).await;
        world.sites[0].stop().await;
        for number in 0..250 {
            let value: Vec<u8> = (0..125).flat_map(|_| world.random.next_u64().to_le_bytes()).collect();
            world.tree(1).put(format!("key {number}"), value).await.expect("written");
        }
        world.sites[1].configure(|tree| tree.wal_retention = Some((60 * SECOND).into()));
        world.sites[1].reload().await.expect("reloaded");
        sleep(70 * SECOND).await;
        assert!(world.cluster(1).gc("t", false).await.is_ok() && world.tree(1).bounds().trimmed_records > 0);
        world.sites[0].disk().set_quota(DISK_BYTES);
        world.start(0).await;
        let mut most = 0;
        for _ in 0..3_000 {
            sleep(Duration::from_millis(5)).await;
            most = most.max(world.sites[0].disk().used());
        }
        assert!(most < DISK_BYTES - 16_384, "the seed took up to {most} bytes");
        let problems = format!("{:?}", [world.cluster(0).problems(), world.cluster(1).problems()]);
        assert!(problems.contains("not enough space for a seed"), "{problems}");
        world.sites[0].disk().set_quota(4 * DISK_BYTES);
        world.demand_convergence(300 * SECOND).await;
    });
}

#[test]
fn trees_that_share_a_full_disk_take_turns_with_the_reserve() {
    virtual_time(async {
        let mut world = World::with_limits(1, 2, &without_snapshots());
        world.add_trees(&["u", "v"]);
        world.sites[0].disk().set_quota(DISK_BYTES);
        world.start_all().await;
        sleep(10 * SECOND).await;
        world.isolate(0);
        let cluster = world.cluster(0);
        let write = async |number: u32| {
            let mut part = Batch::new();
            part.put(format!("key {}", number % 20), vec![7; 1_000]);
            cluster.batch([("t", part.clone()), ("u", part.clone()), ("v", part)]).await
        };
        let mut written = 0;
        while write(written).await.inspect_err(|error| assert!(error.is_disk_full(), "{error}")).is_ok() {
            written += 1;
        }
        assert!(written > 60 && world.sites[0].disk().used() < DISK_BYTES - 20_000, "{written} batches");
        cluster.demand_problem(LOG_FAILING, &["of the logs of 3 trees is kept for peer b"]);
        world.heal().await;
        sleep(60 * SECOND).await;
        write(0).await.expect("writes resume");
        assert_eq!(cluster.problems(), []);
    });
}
