//! A log that has lost its end is reported until its writes are back. One that has only been through a crash is not.

use std::path::Path;
use std::time::Duration;

use tidewire_cluster::Batch;
use tidewire_cluster::config::TreeConfig;
use tidewire_cluster::status::problem_kinds::{BATCH_INCOMPLETE, LOG_SHORTENED};
use tidewire_core::disk::{Disk, MemDisk, read_whole, write_atomically};
use tidewire_core::error::ErrorKind;
use tidewire_core::limits::Limits;
use tidewire_tests::{ProblemQueries, World, seeds, virtual_time};
use tokio::time::sleep;

use super::SECOND;

async fn write(world: &World, at: usize, prefix: &str, count: usize) {
    for number in 0..count {
        world.tree(at).put(format!("{prefix}-{number}"), "v").await.expect("written");
    }
    sleep(2 * SECOND).await;
}

/// Starts the sites, and returns them with a copy of the first one's files that has one write.
async fn started(sites: usize) -> (World, MemDisk) {
    let mut world = World::with_limits(1, sites, &Limits::tiny());
    world.start_all().await;
    write(&world, 0, "kept", 1).await;
    let (files, _) = world.sites[0].backup();
    (world, files)
}

/// Kills the first site, and starts it with its latest metadata and the logs in `files`.
async fn cut_back_to(world: &mut World, files: MemDisk) {
    world.sites[0].crash().await;
    let (_, meta) = world.sites[0].backup();
    world.sites[0].restore((files, meta));
    world.start(0).await;
}

fn is_reported(world: &World) -> bool {
    world.cluster(0).has_problem(LOG_SHORTENED)
}

#[test]
fn a_loss_after_a_crash_is_reported_through_restarts_until_it_is_accepted() {
    for sites in [1, 2] {
        virtual_time(async {
            let (mut world, files) = started(sites).await;
            world.isolate(0);
            write(&world, 0, "lost", 3).await;
            cut_back_to(&mut world, files).await;
            write(&world, 0, "new", 20).await;
            world.recover().await;
            world.kill_and_start(0).await;
            sleep(5 * SECOND).await;
            world.cluster(0).demand_problem(LOG_SHORTENED, &["last 3 records"]);

            world.sites[0].stop().await;
            world.start(0).await;
            world.cluster(0).demand_problem(LOG_SHORTENED, &["last 3 records", "problems accept"]);
            let unknown = world.cluster(0).accept_loss(Some("other")).await.expect_err("no such tree");
            assert!(unknown.kind() == ErrorKind::NotFound && is_reported(&world));
            assert_eq!(world.cluster(0).accept_loss(Some("t")).await.expect("accepted").len(), 1);
            assert!(!is_reported(&world));
            world.kill_and_start(0).await;
            assert!(!is_reported(&world));
        });
    }
}

#[test]
fn no_backup_is_replaced_until_the_loss_is_accepted() {
    virtual_time(async {
        let (mut world, files) = started(1).await;
        write(&world, 0, "lost", 3).await;
        cut_back_to(&mut world, files).await;
        assert_eq!(world.cluster(0).backup("daily").await.expect("its name is new")["done"], true);
        let list = |world: &World| {
            read_whole(world.sites[0].disk(), Path::new("/backups/daily/BACKUP")).expect("readable")
        };
        let before = list(&world);
        write(&world, 0, "new", 1).await;
        let error = world.cluster(0).backup("daily").await.expect_err("it may have the lost writes");
        assert!(
            error.kind() == ErrorKind::Unavailable && error.to_string().contains("new name"),
            "{error:?}"
        );
        assert_eq!(list(&world), before);

        world.sites[0].stop().await;
        world.start(0).await;
        world.cluster(0).backup("daily").await.expect_err("a restart accepts nothing");
        world.cluster(0).accept_loss(None).await.expect("accepted");
        world.cluster(0).backup("daily").await.expect("the loss is accepted");
        assert_ne!(list(&world), before);
    });
}

#[test]
fn the_report_ends_when_a_peer_has_sent_its_writes_again() {
    virtual_time(async {
        let (mut world, files) = started(2).await;
        write(&world, 1, "lost", 3).await;
        world.isolate(0);
        cut_back_to(&mut world, files).await;
        sleep(5 * SECOND).await;
        assert!(is_reported(&world));
        world.recover().await;
        sleep(2 * SECOND).await;
        assert!(!is_reported(&world));
        world.kill_and_start(0).await;
        assert!(!is_reported(&world));
    });
}

#[test]
fn a_reseed_ends_the_report_only_if_the_peer_had_all_lost_writes() {
    for (unsent, new) in [(0, 0), (0, 20), (1, 0), (1, 20)] {
        virtual_time(async {
            let (mut world, files) = started(2).await;
            write(&world, 0, "sent", 5).await;
            world.isolate(0);
            write(&world, 0, "unsent", unsent).await;
            cut_back_to(&mut world, files).await;
            write(&world, 0, "new", new).await;
            world.cluster(0).reseed("b", None).await.expect("requested");
            world.recover().await;
            sleep(2 * SECOND).await;
            assert!(world.tree(0).get("sent-4").is_some());
            assert_eq!(is_reported(&world), unsent > 0, "{unsent} unsent and {new} new writes");
        });
    }
}

#[test]
fn a_deleted_tree_and_a_restored_backup_are_not_reported() {
    virtual_time(async {
        let (mut world, _) = started(1).await;
        let cluster = world.cluster(0);
        cluster.create_tree(TreeConfig::new("scratch")).await.expect("created");
        world.tree_named(0, "scratch").put("k", "v").await.expect("written");
        sleep(2 * SECOND).await;
        cluster.delete_tree("scratch", true).await.expect("deleted");
        cluster.create_tree(TreeConfig::new("scratch")).await.expect("created");
        assert!(!is_reported(&world));

        let (backup, ()) = tokio::join!(world.sites[0].take_backup(), write(&world, 0, "later", 50));
        world.sites[0].crash().await;
        world.sites[0].restore_alone(backup.expect("backed up")).await;
        world.start(0).await;
        assert!(!is_reported(&world));
    });
}

#[test]
fn no_power_failure_is_taken_for_a_shortened_log() {
    for seed in seeds(3) {
        virtual_time(async {
            let mut world = World::with_limits(seed, 2, &Limits::tiny());
            world.add_trees(&["u"]);
            world.start_all().await;
            for _ in 0..4 {
                // The logs of a batch across trees are not synced before it is visible.
                let batches = async |at: usize| loop {
                    let mut part = Batch::new();
                    part.put("k", "v");
                    world.cluster(at).batch([("t", part.clone()), ("u", part)]).await.expect("written");
                    sleep(Duration::from_millis(world.random.below(200))).await;
                };
                tokio::select! { biased;
                    () = sleep(Duration::from_millis(900 + world.random.below(1_300))) => {}
                    () = batches(0) => {}
                    () = batches(1) => {}
                }
                world.kill_and_start(0).await;
                assert!(!is_reported(&world), "seed {seed}");
            }
        });
    }
}

#[test]
fn a_batch_that_a_cut_log_cannot_take_is_reported_until_it_is_accepted() {
    virtual_time(async {
        let mut world = World::new(1, 1);
        world.add_trees(&["u"]);
        world.start_all().await;
        let parts = |key: &'static str| {
            let mut part = Batch::new();
            part.put(key, "v");
            [("t", part.clone()), ("u", part)]
        };
        world.cluster(0).batch(parts("earlier")).await.expect("written");
        write(&world, 0, "kept", 1).await;
        let (files, _) = world.sites[0].backup();
        write(&world, 0, "lost", 1).await;
        world.cluster(0).batch(parts("k")).await.expect("written");
        let path = Path::new("/data/a/INTENTS");
        let intents = read_whole(world.sites[0].disk(), path).expect("readable");
        write_atomically(&files, path, &intents).expect("written");

        cut_back_to(&mut world, files).await;
        assert!(world.tree(0).get("k").is_none() && world.tree_named(0, "u").get("k").is_some());
        world.kill_and_start(0).await;
        world.cluster(0).demand_problem(BATCH_INCOMPLETE, &["tree t", "cut or replaced"]);
        world.sites[0].stop().await;
        world.start(0).await;
        world.cluster(0).demand_problem(BATCH_INCOMPLETE, &["problems accept"]);
        world.cluster(0).accept_loss(None).await.expect("accepted");
        world.kill_and_start(0).await;
        assert!(!world.cluster(0).has_problem(BATCH_INCOMPLETE));
    });
}

/// Leaves the site stopped, with a batch in `t` that neither `u` nor `INTENTS` has.
async fn split_a_batch(world: &mut World) {
    world.add_trees(&["u"]);
    world.start_all().await;
    let parts = |key: &'static str| {
        let mut part = Batch::new();
        part.put(key, "v");
        [("t", part.clone()), ("u", part)]
    };
    world.cluster(0).batch(parts("earlier")).await.expect("written");
    sleep(2 * SECOND).await;
    world.sites[0].stop().await;
    world.start(0).await;
    let (files, meta) = world.sites[0].backup();
    world.cluster(0).batch(parts("k")).await.expect("written");
    // Only the log of `t` survives with its part.
    let log = Path::new("/data/a/trees/t/wal");
    for name in world.sites[0].disk().list(log).expect("listed") {
        let bytes = read_whole(world.sites[0].disk(), &log.join(&name)).expect("readable");
        write_atomically(&files, &log.join(&name), &bytes).expect("written");
    }
    world.kill_and_start(0).await;
    assert!(!world.cluster(0).has_problem(BATCH_INCOMPLETE), "a crash alone splits no batch");

    world.sites[0].crash().await;
    world.sites[0].restore((files, meta));
}

#[test]
fn half_a_batch_is_reported_when_its_other_tree_opens_in_a_later_run() {
    virtual_time(async {
        let mut world = World::new(1, 1);
        split_a_batch(&mut world).await;
        // Two runs leave `u` closed, and store ends of `t` that are past the batch.
        world.sites[0].configure_tree("u", |tree| tree.name = "other".into());
        for key in ["first", "second"] {
            world.start(0).await;
            world.tree(0).put(key, "v").await.expect("written");
            sleep(2 * SECOND).await;
            assert!(!world.cluster(0).has_problem(BATCH_INCOMPLETE));
            world.sites[0].stop().await;
        }
        world.sites[0].add_tree("u");
        world.start(0).await;
        world.cluster(0).demand_problem(BATCH_INCOMPLETE, &["tree u"]);
    });
}

#[test]
fn half_a_batch_is_reported_even_if_its_intent_is_lost() {
    virtual_time(async {
        let mut world = World::new(1, 1);
        split_a_batch(&mut world).await;
        world.start(0).await;
        assert!(world.tree(0).get("k").is_some() && world.tree_named(0, "u").get("k").is_none());
        world.cluster(0).demand_problem(BATCH_INCOMPLETE, &["tree u"]);
    });
}

#[test]
fn half_a_batch_without_its_intent_is_reported_even_if_it_was_the_first_write() {
    virtual_time(async {
        let mut world = World::new(1, 1);
        world.add_trees(&["u"]);
        world.start_all().await;
        let (empty, _) = world.sites[0].backup();
        let mut part = Batch::new();
        part.put("k", "v");
        world.cluster(0).batch([("t", part.clone()), ("u", part)]).await.expect("written");
        let (files, meta) = world.sites[0].backup();
        files.remove(Path::new("/data/a/INTENTS")).expect("removed");
        let log = Path::new("/data/a/trees/u/wal");
        for name in empty.list(log).expect("listed") {
            let bytes = read_whole(&empty, &log.join(&name)).expect("readable");
            write_atomically(&files, &log.join(&name), &bytes).expect("written");
        }
        world.sites[0].crash().await;
        world.sites[0].restore((files, meta));
        world.start(0).await;
        assert!(world.tree(0).get("k").is_some() && world.tree_named(0, "u").get("k").is_none());
        world.cluster(0).demand_problem(BATCH_INCOMPLETE, &["tree u"]);
    });
}
