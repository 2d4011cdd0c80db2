//! A rejoin is interrupted at each of its steps.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use futures::FutureExt;
use tidewire_cluster::status::problem_kinds::RESTORING;
use tidewire_core::disk::DiskOperation;
use tidewire_tests::{ProblemQueries, World, virtual_time};
use tokio::time::{sleep, timeout};

use super::{LOST, SECOND, after_deletion, delete, demand_recovery, rejoin, until};

/// The operations that can change a disk. A crash before a read equals one before the next of these.
const CHANGES: [DiskOperation; 6] = [
    DiskOperation::Open,
    DiskOperation::Write,
    DiskOperation::Sync,
    DiskOperation::SyncDir,
    DiskOperation::Rename,
    DiskOperation::Remove,
];

async fn pair() -> World {
    after_deletion(2, |world| world.sites[0].allow_meta_faults()).await
}

/// Restarts `a` while it cannot ask its peer, and checks that the tree recovers.
async fn restart(world: &mut World, was_acknowledged: bool, repeats: bool) {
    world.sites[0].crash().await;
    world.sites[0].faults.heal();
    world.isolate(0);
    world.start(0).await;
    sleep(SECOND).await;
    let tree = world.cluster(0).find_tree(LOST);
    assert!(tree.is_some() || !was_acknowledged, "the tree is gone");
    if let Some(tree) = tree.as_ref().filter(|tree| tree.get("old").is_none()) {
        tree.put("early", "v").await.expect_err("it would reuse a position");
    }
    world.network.heal_all();
    if repeats || tree.is_none() {
        rejoin(world).await.expect("repeated");
    }
    demand_recovery(world, LOST, &["old"]).await;
}

/// Returns whether the rejoin has reached the operation.
async fn crash_before(operation: DiskOperation, nth: u64) -> bool {
    let (mut world, has_crashed) = (pair().await, Arc::new(AtomicBool::new(false)));
    let site = &world.sites[0];
    let (disk, meta) = (site.disk().clone(), site.meta_faults().expect("allowed").clone());
    let flag = has_crashed.clone();
    site.faults.before_nth(operation, nth, move || {
        drop(disk.kill());
        meta.fail_all();
        flag.store(true, Ordering::SeqCst);
    });
    let was_acknowledged = matches!(timeout(SECOND, rejoin(&world)).await, Ok(Ok(_)));
    let is_over = || has_crashed.load(Ordering::SeqCst) || world.cluster(0).readiness(true).ready;
    until(&world, "the rejoin ends", is_over).await;
    let is_reached = has_crashed.load(Ordering::SeqCst);
    restart(&mut world, was_acknowledged, nth.is_multiple_of(2)).await;
    is_reached
}

#[test]
fn a_crash_at_any_disk_operation_of_a_rejoin_reuses_no_position() {
    let mut crashes = 0;
    for operation in CHANGES {
        let crash = |nth: &u64| {
            println!("{operation:?} {nth}");
            virtual_time(crash_before(operation, *nth))
        };
        crashes += (1..).take_while(crash).count();
    }
    assert!(crashes > 20, "only {crashes} steps");
}

#[test]
fn a_crash_at_any_metadata_commit_of_a_rejoin_reuses_no_position() {
    let is_enough = |commits: &u64| {
        println!("{commits} commits");
        virtual_time(async {
            let mut world = pair().await;
            world.sites[0].meta_faults().expect("allowed").fail_commits_after(*commits);
            let was_acknowledged = matches!(timeout(SECOND, rejoin(&world)).await, Ok(Ok(_)));
            sleep(8 * SECOND).await;
            let is_restoring = world.cluster(0).problems().iter().any(|problem| problem.is(RESTORING));
            restart(&mut world, was_acknowledged, commits.is_multiple_of(2)).await;
            was_acknowledged && !is_restoring
        })
    };
    let needed = (0..100).find(is_enough);
    assert!(needed > Some(3), "{needed:?}");
}

#[test]
fn a_tree_that_fails_to_open_rejoins_without_another_request() {
    for operation in CHANGES {
        let fails = |nth: &u64| {
            println!("{operation:?} {nth}");
            virtual_time(async {
                let world = pair().await;
                world.sites[0].faults.fail_nth(operation, *nth);
                let has_failed = rejoin(&world).await.is_err();
                demand_recovery(&world, LOST, &["old"]).await;
                has_failed
            })
        };
        assert!((1..50).any(|nth| !fails(&nth)));
    }
}

#[test]
fn a_failed_commit_does_not_keep_a_tree_from_rejoining() {
    let succeeds = |commits: u64| {
        virtual_time(async {
            let mut world = pair().await;
            world.sites[0].meta_faults().expect("allowed").fail_commits_after(commits);
            let has_succeeded = rejoin(&world).await.is_ok();
            world.heal().await;
            rejoin(&world).await.expect("repeated");
            demand_recovery(&world, LOST, &["old"]).await;
            has_succeeded
        })
    };
    assert!((0..20).any(succeeds));
}

#[test]
fn deleting_a_tree_that_cannot_rejoin_unblocks_the_site() {
    virtual_time(async {
        let world = pair().await;
        world.sites[0].faults.fail_all(DiskOperation::Rename);
        rejoin(&world).await.expect_err("the log cannot be created");
        sleep(3 * SECOND).await;
        world.tree(0).put("k", "v").await.expect("the other trees do not wait");
        world.cluster(0).demand_problem(RESTORING, &["trees delete carts"]);
        delete(&world).await;
        world.sites[0].faults.heal();
        let is_ready = || world.cluster(0).readiness(true).ready;
        world.eventually(30 * SECOND, SECOND / 10, "the site is ready", is_ready).await;
        assert!(world.cluster(0).find_tree(LOST).is_none());
    });
}

#[test]
fn a_dropped_request_still_completes_the_rejoin() {
    virtual_time(async {
        let world = pair().await;
        assert!(rejoin(&world).now_or_never().is_none());
        demand_recovery(&world, LOST, &["old"]).await;
    });
}
