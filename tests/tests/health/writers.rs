//! Long faults of a site's log, its metadata store and its data directory.

use std::path::Path;
use std::sync::Arc;

use tidewire_cluster::status::{HealthState, ProblemSubject, problem_kinds};
use tidewire_core::disk::{Disk, DiskOperation};
use tidewire_core::error::StorageErrorKind;
use tidewire_core::meta::FaultyMeta;
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::wal::{FaultySource, MemSource, WalCall, WalFault, WalFaults};
use tidewire_tests::{ProblemFilter, ProblemQueries, WorkKind, World, forgetful, virtual_time};
use tokio::time::sleep;

use super::{SECOND, STUCK_SECONDS, demand_recovery, demand_stall, health, watched, write_for};

#[test]
fn f30_a_full_disk_is_reported_for_as_long_as_it_is_full() {
    virtual_time(async {
        let mut world = watched(World::new(1, 1)).await;
        world.sites[0].faults.fill();
        write_for(&world, &[0], STUCK_SECONDS).await;
        let of_log = ProblemFilter::any_of(&[problem_kinds::LOG_FAILING, problem_kinds::WRITES_STALLED]);
        demand_stall(&world, 0, WorkKind::Writer, of_log, &["the disk is nearly full", "remove other files"]);
        demand_recovery(&mut world).await;
    });
}

#[test]
fn a_log_whose_appends_fail_or_hang_is_reported_although_its_repairs_succeed() {
    let cases = [
        (WalFault::Fail(StorageErrorKind::Full), 15, "the disk is full"),
        (WalFault::Hang, 15, "did not respond within 15 s"),
        (WalFault::Hang, 600, "does not respond"),
    ];
    for (fault, deadline, cause) in cases {
        virtual_time(async {
            let (mut world, faults) = (World::new(2, 1), WalFaults::from_seed(2));
            let log =
                FaultySource::new(Arc::new(MemSource::new(1)), faults.clone(), Tasks::new(Threads::Inline));
            world.sites[0].store_log_with(Arc::new(log));
            world.sites[0].limit(|limits| limits.commit_deadline = deadline * SECOND);
            let world = watched(world).await;
            faults.always(WalCall::Append, fault);
            write_for(&world, &[0], STUCK_SECONDS).await;
            demand_stall(&world, 0, WorkKind::Writer, problem_kinds::WRITES_STALLED, &[cause]);
        });
    }
}

#[test]
fn a_metadata_store_that_fails_or_hangs_is_reported_and_recovers_without_a_write() {
    let cases: [(fn(&FaultyMeta), _); 2] =
        [(FaultyMeta::fail_all, "an injected fault"), (FaultyMeta::hang, "has not responded")];
    for (inject, cause) in cases {
        virtual_time(async {
            let mut world = World::new(3, 1);
            world.sites[0].allow_meta_faults();
            let mut world = watched(world).await;
            inject(world.sites[0].meta_faults().expect("allowed"));
            write_for(&world, &[0], STUCK_SECONDS + 4).await;
            demand_stall(
                &world,
                0,
                WorkKind::Writer,
                problem_kinds::CLOCK_NOT_STORED,
                &[cause, "check the disk that holds data_dir"],
            );
            assert_eq!(health(&world, 0).state, HealthState::Failing);
            demand_recovery(&mut world).await;
        });
    }
}

#[test]
fn a_site_that_loses_files_stops_acknowledging_local_and_replicated_writes() {
    // Each directory, with the ending of the files that are removed from it.
    for (dir, ending) in
        [("", "LOCK"), ("trees/t/wal", ".seg"), ("trees/t/wal", "MANIFEST"), ("trees/t/snapshots", ".snap")]
    {
        virtual_time(async {
            let world = watched(World::with_limits(4, 2, &forgetful())).await;
            world.outlast_the_logs(0).await;
            sleep(10 * SECOND).await;
            assert_eq!(health(&world, 1).reasons, [""; 0], "trimming the log loses no file");
            let (disk, dir) = (world.sites[1].disk(), Path::new("/data/b").join(dir));
            for name in disk.list(&dir).expect("listed").iter().filter(|name| name.ends_with(ending)) {
                disk.remove(&dir.join(name)).expect("removed");
            }
            write_for(&world, &[1], 2).await;
            let error = world.tree(1).put("late", "1").await.expect_err(ending);
            assert!(error.to_string().contains(dir.to_str().expect("text")), "{error}");
            write_for(&world, &[0, 1], STUCK_SECONDS).await;
            let lost = if ending == "LOCK" { problem_kinds::FILES_LOST } else { problem_kinds::LOG_FAILING };
            demand_stall(&world, 1, WorkKind::Writer, lost, &["was removed", "tidewire dump"]);
            demand_stall(&world, 0, WorkKind::Sending, ProblemFilter::link("b"), &["was removed"]);
            assert!(world.tree(1).get("filler").is_some() && world.tree(1).get("key-0").is_none());
        });
    }
}

#[test]
fn a_file_of_an_idle_tree_is_missed_within_ten_seconds() {
    virtual_time(async {
        let world = watched(World::new(5, 1)).await;
        sleep(SECOND / 2).await;
        world.sites[0].disk().remove(Path::new("/data/a/trees/t/wal/MANIFEST")).expect("removed");
        sleep(10 * SECOND).await;
        assert_eq!(health(&world, 0).state, HealthState::Failing);
        assert!(!world.sites[0].cluster().expect("it runs").readiness(true).ready);
    });
}

#[test]
fn snapshots_that_keep_failing_are_reported_and_recover_without_a_write() {
    virtual_time(async {
        let mut world = watched(World::with_limits(6, 1, &forgetful())).await;
        // Finishing a snapshot renames its file, and appending to a log that was never trimmed renames nothing.
        world.sites[0].faults.fail_all(DiskOperation::Rename);
        for key in 0..40 {
            world.tree(0).put(format!("key-{key}"), vec![1; 256]).await.expect("written");
        }
        sleep(10 * SECOND).await;
        assert_eq!(health(&world, 0).reasons, [""; 0], "a short failure is not reported");
        sleep(50 * SECOND).await;
        world.cluster(0).demand_problem(
            ProblemFilter::of(problem_kinds::SNAPSHOTS_FAILING, ProblemSubject::of_tree("t")),
            &["cannot rename"],
        );
        assert_eq!(world.sites[0].cluster().expect("it runs").readiness(true).problems, []);
        demand_recovery(&mut world).await;
        assert!(world.tree(0).last_snapshot().is_some());
    });
}

#[test]
fn the_writes_of_a_quiet_site_fail_at_their_deadline_while_its_metadata_hangs() {
    virtual_time(async {
        let mut world = World::new(3, 1);
        world.sites[0].allow_meta_faults();
        world.sites[0].limit(|limits| limits.commit_deadline = 2 * SECOND);
        let mut world = watched(world).await;
        let tree = world.tree(0);
        world.sites[0].meta_faults().expect("allowed").hang();
        tokio::time::sleep(30 * SECOND).await;
        let puts = futures::future::join_all((0..100).map(|number| tree.put(format!("key {number}"), "v")));
        // The first counter and the first stream also have to store a feature of the tree.
        let stream = tree.stream("jobs");
        let writes = async { tokio::join!(puts, tree.increment("count", 1), stream.append("item")) };
        let (puts, counted, appended) =
            tokio::time::timeout(3 * SECOND, writes).await.expect("all are answered");
        assert!(puts.iter().all(Result::is_err) && counted.is_err() && appended.is_err());
        drop((tree, stream));
        demand_recovery(&mut world).await;
    });
}
