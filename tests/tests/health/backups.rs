//! Backups that keep failing are a problem, and a single failure is not.

use std::path::Path;

use tidewire_cluster::status::HealthState;
use tidewire_cluster::status::problem_kinds::BACKUPS_FAILING;
use tidewire_core::disk::{Disk, write_atomically};
use tidewire_tests::{ProblemQueries, World, virtual_time};
use tokio::time::sleep;

use super::{SECOND, health};

/// Requests a backup while that of another site is in its place.
async fn fail(world: &World, name: &str) {
    let (disk, folder) = (world.sites[0].disk(), Path::new("/backups").join(name));
    disk.create_dir_all(&folder).expect("created");
    write_atomically(disk, &folder.join("BACKUP"), b"cluster other\n").expect("written");
    world.cluster(0).backup(name).await.expect_err("it is refused");
    disk.remove(&folder.join("BACKUP")).expect("removed");
}

async fn restart(world: &mut World) {
    world.sites[0].stop().await;
    sleep(3_600 * SECOND).await;
    world.start(0).await;
}

#[test]
fn repeated_failures_are_reported_across_restarts_until_that_backup_succeeds() {
    // A backup with `!` fails.
    for (attempts, is_reported) in [
        ("!daily", false),
        ("!daily daily !daily", false),
        ("daily !daily !daily", true),
        ("!daily !daily daily", false),
        ("!daily hourly !daily hourly", true),
        ("!day-01 hourly !day-02", true),
        ("!day-01 !day-01 day-02", false),
        ("!monday !tuesday", true),
        ("!monday !tuesday wednesday", false),
    ] {
        virtual_time(async {
            let mut world = World::new(1, 1);
            world.start_all().await;
            for attempt in attempts.split(' ') {
                match attempt.strip_prefix('!') {
                    Some(name) => fail(&world, name).await,
                    None => _ = world.cluster(0).backup(attempt).await.expect("a backup"),
                }
                restart(&mut world).await;
            }
            assert_eq!(world.cluster(0).has_problem(BACKUPS_FAILING), is_reported, "{attempts}");
            assert_eq!(health(&world, 0).state != HealthState::Ok, is_reported, "{attempts}");
        });
    }
}

#[test]
fn a_mistyped_name_is_not_a_failed_backup() {
    virtual_time(async {
        let mut world = World::new(1, 1);
        world.start_all().await;
        world.cluster(0).backup("daily").await.expect("a backup");
        sleep(60 * SECOND).await;
        world.cluster(0).backup("/mnt/daily").await.expect_err("it is a path");
        let status = world.cluster(0).status().backup.expect("backups are set up");
        assert_eq!((status.age_seconds, status.failures), (Some(60), 0));
    });
}

#[test]
fn accepted_failures_stay_accepted_until_the_next_one() {
    virtual_time(async {
        let mut world = World::new(1, 1);
        world.start_all().await;
        fail(&world, "daily").await;
        fail(&world, "daily").await;
        let id = world.cluster(0).problems_like(BACKUPS_FAILING).remove(0).id;
        world.cluster(0).accept_problem(&id).await.expect("accepted");
        restart(&mut world).await;
        assert_eq!(health(&world, 0).state, HealthState::Ok);
        fail(&world, "daily").await;
        world.cluster(0).accept_problem(&id).await.expect_err("the operator has not seen this failure");
        assert!(world.cluster(0).has_problem(BACKUPS_FAILING));
    });
}
