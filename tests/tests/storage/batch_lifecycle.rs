//! Batches across trees on a site that starts, stops, deletes trees or loses its disk.

use std::path::PathBuf;
use std::sync::mpsc;
use std::time::Duration;

use tidewire_cluster::config::TreeConfig;
use tidewire_cluster::status::{HealthState, problem_kinds};
use tidewire_cluster::{Batch, Cluster, CommittedBatch, Error, ErrorKind};
use tidewire_core::disk::{Disk, DiskOperation, MemDisk, read_whole, remove_all};
use tidewire_core::limits::Limits;
use tidewire_core::meta::MemMeta;
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::tree::ApplyTarget;
use tidewire_tests::{ProblemQueries, World, enough_seeds, seeds, virtual_time};
use tokio::time::{sleep, timeout};

/// Sets the key `k` in each of the trees.
async fn write(cluster: &Cluster, trees: &[&str], value: &'static str) -> Result<CommittedBatch, Error> {
    let mut part = Batch::new();
    part.put("k", value);
    let parts: Vec<(&str, Batch)> = trees.iter().map(|tree| (*tree, part.clone())).collect();
    cluster.batch(parts).await
}

/// Reads the key `k`, and opens the tree if necessary.
async fn read(cluster: &Cluster, tree: &str) -> String {
    let found = cluster.tree(tree).await.expect("opens").get("k");
    found.map(|found| String::from_utf8_lossy(&found.value).into_owned()).unwrap_or_default()
}

fn path(world: &World, name: &str) -> PathBuf {
    PathBuf::from(format!("/data/{}/{name}", world.sites[0].id()))
}

/// Starts one site with the configured trees `t` and `u`.
async fn one_site(seed: u64) -> World {
    let mut world = World::new(seed, 1);
    world.add_trees(&["u"]);
    world.start_all().await;
    world
}

#[test]
fn a_batch_that_cannot_be_written_names_the_tree_and_writes_nothing() {
    virtual_time(async {
        let world = one_site(1).await;
        let cluster = world.cluster(0);
        let refusal = async |trees: &[&str]| write(&cluster, trees, "new").await.expect_err("refused");
        assert_eq!(refusal(&[]).await.kind(), ErrorKind::Invalid);
        let unknown = refusal(&["t", "missing"]).await;
        assert!(
            unknown.kind() == ErrorKind::NotFound && unknown.to_string().contains("missing"),
            "{unknown}"
        );
        let repeated = refusal(&["u", "t", "u"]).await;
        assert!(
            repeated.kind() == ErrorKind::Invalid && repeated.to_string().contains("tree u"),
            "{repeated}"
        );
        world.tree_named(0, "u").set_gate(
            tidewire_core::tree::GateReason::Isolated,
            Some(Error::new(ErrorKind::Unavailable, "it is read-only")),
        );
        let read_only = refusal(&["t", "u"]).await.to_string();
        assert!(read_only.contains("tree u") && read_only.contains("read-only"), "{read_only}");
        assert_eq!([read(&cluster, "t").await, read(&cluster, "u").await], ["", ""]);
        assert!(cluster.find_tree("missing").is_none());
    });
}

#[test]
fn a_batch_in_one_tree_leaves_the_data_directory_readable_by_older_releases() {
    virtual_time(async {
        let world = one_site(2).await;
        write(&world.cluster(0), &["u"], "new").await.expect("committed");
        assert_eq!(read(&world.cluster(0), "u").await, "new");
        assert!(world.tree_named(0, "u").features().is_empty());
        assert!(!world.sites[0].disk().exists(&path(&world, "INTENTS")).expect("readable"));
    });
}

#[test]
fn a_start_completes_a_batch_in_trees_that_the_program_opens_later() {
    const SEEDS: u64 = 12;
    let mut completed = 0;
    for seed in seeds(SEEDS) {
        virtual_time(async {
            // Only a batch whose logs are synced takes virtual time, in which the site can crash.
            let mut world = World::with_limits(seed, 1, &Limits { intents_bytes: 0, ..Limits::tiny() });
            world.start_all().await;
            let (cluster, trees) = (world.cluster(0), ["late", "later", "t"]);
            // The trees are listed for this run only.
            let added = ["late", "later"].map(TreeConfig::new);
            world.sites[0].reload_with(|config| config.trees.extend(added)).await.expect("created");
            write(&cluster, &trees, "old").await.expect("committed");
            let crash_after = Duration::from_millis(world.random.below(5));
            let is_acknowledged =
                matches!(timeout(crash_after, write(&cluster, &trees, "new")).await, Ok(Ok(_)));
            world.sites[0].crash().await;
            // The second crash shows that the completed parts are durable.
            world.start(0).await;
            assert!(
                world.cluster(0).find_tree("late").is_none(),
                "a tree that is not configured is not served"
            );
            world.sites[0].crash().await;
            world.start(0).await;
            let cluster = world.cluster(0);
            let value = read(&cluster, "t").await;
            assert_eq!(
                [read(&cluster, "late").await, read(&cluster, "later").await],
                [value.clone(), value.clone()]
            );
            assert!(value == "new" || !is_acknowledged, "an acknowledged batch is lost");
            completed += u32::from(value == "new" && !is_acknowledged);
            write(&cluster, &trees, "next").await.expect("committed");
        });
    }
    assert!(completed > 0 || !enough_seeds(SEEDS), "no crash interrupted a batch");
}

#[test]
fn a_start_without_a_tree_of_the_last_batch_is_refused_with_advice_that_works() {
    virtual_time(async {
        let mut world = one_site(3).await;
        write(&world.cluster(0), &["t", "u"], "new").await.expect("committed");
        world.sites[0].crash().await;
        let (disk, tree) = (world.sites[0].disk().clone(), path(&world, "trees/u"));
        remove_all(&disk, &Tasks::new(Threads::Inline), &tree).expect("removed");
        let refused = world.sites[0].start().await.expect_err("a tree is missing");
        let (message, intents) = (refused.to_string(), path(&world, "INTENTS"));
        assert_eq!(refused.kind(), ErrorKind::Refused, "{message}");
        assert!(message.contains("tree u") && message.contains(&*intents.to_string_lossy()), "{message}");
        assert!(!disk.exists(&tree).expect("readable"), "the refused start created the tree");
        disk.remove(&intents).expect("removed");
        world.start(0).await;
        assert_eq!(read(&world.cluster(0), "t").await, "new");
    });
}

#[test]
fn a_node_whose_intents_are_removed_syncs_its_logs_and_stores_later_batches_again() {
    for seed in seeds(8) {
        virtual_time(async {
            let mut world = one_site(seed).await;
            for value in ["first", "second"] {
                write(&world.cluster(0), &["t", "u"], value).await.expect("committed");
                let (disk, intents) = (world.sites[0].disk(), path(&world, "INTENTS"));
                disk.remove(&intents).expect("it exists");
                disk.sync_dir(intents.parent().expect("a directory")).expect("synced");
                sleep(Duration::from_secs(2)).await;
            }
            world.sites[0].crash().await;
            world.start(0).await;
            assert_eq!(
                [read(&world.cluster(0), "t").await, read(&world.cluster(0), "u").await],
                ["second"; 2]
            );
        });
    }
}

#[test]
fn a_clean_stop_leaves_no_batch_to_complete() {
    virtual_time(async {
        let mut world = one_site(4).await;
        let cluster = world.cluster(0);
        write(&cluster, &["t", "u"], "old").await.expect("committed");
        let stop = async {
            sleep(Duration::from_millis(1)).await;
            world.sites[0].stop().await;
        };
        let (written, ()) = tokio::join!(write(&cluster, &["t", "u"], "new"), stop);
        assert!(write(&cluster, &["t", "u"], "late").await.expect_err("it has stopped").is_shutting_down());
        drop(cluster);
        assert!(!world.sites[0].disk().exists(&path(&world, "INTENTS")).expect("readable"));
        world.start(0).await;
        let (cluster, expected) = (world.cluster(0), if written.is_ok() { "new" } else { "old" });
        assert_eq!([read(&cluster, "t").await, read(&cluster, "u").await], [expected, expected]);
    });
}

#[test]
fn a_deleted_tree_neither_blocks_the_next_start_nor_leaves_a_part_to_its_successor() {
    for seed in seeds(8) {
        virtual_time(async {
            let mut world = one_site(seed).await;
            let cluster = world.cluster(0);
            cluster.create_tree(TreeConfig::new("v")).await.expect("created");
            let batches = async { while write(&cluster, &["t", "v"], "old").await.is_ok() {} };
            let deletion = async {
                sleep(Duration::from_millis(world.random.below(20))).await;
                cluster.delete_tree("v", true).await.expect("deleted");
            };
            tokio::join!(batches, deletion);
            write(&cluster, &["t"], "new").await.expect("the other tree accepts writes");
            if seed % 2 == 0 {
                cluster.create_tree(TreeConfig::new("v")).await.expect("created again");
            }
            assert_eq!(cluster.status().health.reasons, [""; 0]);
            world.sites[0].crash().await;
            world.start(0).await;
            let cluster = world.cluster(0);
            assert_eq!([read(&cluster, "t").await, read(&cluster, "v").await], ["new", ""]);
            write(&cluster, &["t", "v"], "next").await.expect("the new tree takes part in batches");
        });
    }
}

#[test]
fn health_names_logs_that_cannot_be_synced_until_the_disk_works() {
    virtual_time(async {
        let world = one_site(6).await;
        let cluster = world.cluster(0);
        write(&cluster, &["t", "u"], "old").await.expect("committed");
        world.sites[0].faults.fail_all(DiskOperation::Sync);
        write(&cluster, &["t", "u"], "new").await.expect_err("nothing can be synced");
        sleep(Duration::from_secs(2)).await;
        cluster.demand_problem(problem_kinds::BATCH_STUCK, &["cannot sync the log of earlier batches"]);
        assert_eq!(cluster.status().health.state, HealthState::Failing);

        world.sites[0].faults.heal();
        sleep(Duration::from_secs(30)).await;
        assert_eq!(cluster.status().health.reasons, [""; 0]);
        write(&cluster, &["t", "u"], "next").await.expect("committed");
    });
}

#[test]
fn a_stuck_batch_is_reported_and_refuses_backups_and_deletions_until_the_disk_works() {
    virtual_time(async {
        let world = one_site(5).await;
        let cluster = world.cluster(0);
        cluster.create_tree(TreeConfig::new("v")).await.expect("created");
        write(&cluster, &["t", "v"], "old").await.expect("committed");
        // With snapshots in place, a backup writes nothing before it waits for the batch.
        world.sites[0].take_backup().await.expect("a backup");
        world.sites[0].faults.fail_all(DiskOperation::Remove);
        world.sites[0].faults.fail_nth(DiskOperation::Write, 1);
        write(&cluster, &["t", "v"], "new").await.expect_err("INTENTS cannot be written");
        sleep(Duration::from_secs(2)).await;

        let status = cluster.status();
        assert_eq!(status.health.state, HealthState::Failing, "{:?}", status.health);
        cluster.demand_problem(problem_kinds::BATCH_STUCK, &["trees t, v"]);
        assert!(!cluster.readiness(true).ready);
        let stuck: Vec<bool> = status.trees.iter().map(|tree| tree.stuck_batch.is_some()).collect();
        assert_eq!(stuck, [true, false, true]);
        let refused = world.sites[0].take_backup().await.map(drop).expect_err("no backup").to_string();
        assert!(refused.contains("cannot back up"), "{refused}");
        assert_eq!(cluster.delete_tree("v", true).await.expect_err("kept").kind(), ErrorKind::Unavailable);
        write(&cluster, &["u"], "new").await.expect("other trees accept writes");

        world.sites[0].faults.heal();
        sleep(Duration::from_secs(30)).await;
        assert_eq!(cluster.status().health.reasons, [""; 0]);
        assert_eq!(read(&cluster, "t").await, read(&cluster, "v").await);
        world.sites[0].take_backup().await.expect("a backup");
        cluster.delete_tree("v", true).await.expect("deleted");
    });
}

/// Writes a batch in `t` and `u`. Returns a copy of the first site's files that has its intents, but only `log_writes`
/// of the writes to the logs.
async fn copy_during_batch(world: &World, log_writes: u64) -> (MemDisk, MemMeta) {
    let site = &world.sites[0];
    let (disk, (_, meta), (sender, copy)) = (site.disk().clone(), site.backup(), mpsc::sync_channel(1));
    site.faults.before_nth(DiskOperation::Write, 2 + log_writes, move || _ = sender.send(disk.copy()));
    write(&world.cluster(0), &["t", "u"], "new").await.expect("committed");
    (copy.try_recv().expect("the disk was copied"), meta)
}

#[test]
fn a_batch_that_a_restored_copy_completes_does_not_hide_the_later_writes_from_a_peer() {
    virtual_time(async {
        let mut world = World::with_default_peers(6, 3, &Limits::tiny());
        let [a, b] = [0, 1].map(|at| world.sites[at].id().clone());
        world.add_trees(&["u"]);
        world.start_all().await;
        write(&world.cluster(0), &["t", "u"], "old").await.expect("committed");
        world.demand_convergence(Duration::from_mins(1)).await;
        world.isolate(1);
        let copy = copy_during_batch(&world, 0).await;
        world.tree(0).put("after", "1").await.expect("written");
        let after = world.tree(0).stability().last_local_version();
        sleep(Duration::from_secs(2)).await;

        world.sites[0].crash().await;
        world.sites[0].restore_backup(copy).await;
        world.isolate(2);
        world.network.heal(&a, &b);
        world.start(0).await;
        sleep(Duration::from_secs(30)).await;
        assert_eq!(read(&world.cluster(1), "t").await, "new", "{}", world.account());
        let closed = world.tree(1).progress().frontier.get(after.origin);
        assert!(closed < after.hlc, "b counts on having every write of a up to {closed}");

        world.network.heal_all();
        sleep(Duration::from_secs(30)).await;
        world.demand_convergence(Duration::from_mins(2)).await;
        assert!((0..3).all(|at| world.tree(at).get("after").is_some()), "{}", world.account());
    });
}

#[test]
fn a_start_without_room_for_a_missing_part_asks_for_space_and_loses_nothing() {
    for log_writes in [0, 1] {
        virtual_time(async {
            let mut world = one_site(7).await;
            write(&world.cluster(0), &["t", "u"], "old").await.expect("committed");
            let copy = copy_during_batch(&world, log_writes).await;
            world.sites[0].crash().await;
            world.sites[0].restore(copy);
            world.sites[0].faults.fill();
            let refused = world.sites[0].start().await.expect_err("a part is missing");
            let message = refused.to_string();
            assert_eq!(refused.kind(), ErrorKind::Unavailable, "{message}");
            assert!(message.contains("last batches") && message.contains("free some space"), "{message}");
            world.sites[0].faults.heal();
            world.start(0).await;
            let cluster = world.cluster(0);
            assert_eq!([read(&cluster, "t").await, read(&cluster, "u").await], ["new", "new"]);
        });
    }
}

#[test]
fn a_tree_that_is_opened_only_to_complete_a_batch_keeps_its_interest() {
    virtual_time(async {
        let mut world = World::new(8, 1);
        let narrow = TreeConfig { interest: vec!["k".to_owned()], ..TreeConfig::new("u") };
        world.add_trees(&["u"]);
        world.sites[0].configure_tree("u", |tree| *tree = narrow.clone());
        world.start_all().await;
        write(&world.cluster(0), &["t", "u"], "old").await.expect("committed");
        let copy = copy_during_batch(&world, 0).await;
        world.sites[0].crash().await;
        world.sites[0].restore(copy);
        let seed_record = |world: &World| {
            read_whole(world.sites[0].disk(), &path(world, "trees/u/SEED")).expect("readable")
        };
        let before = seed_record(&world);

        world.sites[0].configure_tree("u", |tree| *tree = TreeConfig::new("other"));
        world.start(0).await;
        assert_eq!(seed_record(&world), before, "the stored interest has changed");
        world.sites[0].stop().await;
        world.sites[0].configure_tree("other", |tree| *tree = narrow);
        world.start(0).await;
        assert_eq!(read(&world.cluster(0), "u").await, "new");
    });
}

#[test]
fn a_tree_gets_no_first_batch_while_it_is_being_deleted() {
    virtual_time(async {
        let mut world = World::new(9, 1);
        world.add_trees(&["u"]);
        world.sites[0].allow_meta_faults();
        world.start_all().await;
        let (cluster, faults) = (world.cluster(0), &world.sites[0].faults);
        let meta = world.sites[0].meta_faults().expect("allowed");
        for tree in ["kept", "deleted"] {
            cluster.create_tree(TreeConfig::new(tree)).await.expect("created");
        }
        write(&cluster, &["t", "u"], "old").await.expect("committed");

        // A deletion removes INTENTS just before it is recorded.
        let failing = meta.clone();
        faults.before_nth(DiskOperation::Remove, 1, move || failing.fail_next_commits(1));
        cluster.delete_tree("kept", true).await.expect_err("it cannot be recorded");
        write(&cluster, &["t", "kept"], "old").await.expect("the tree still exists");

        // If INTENTS cannot be removed, the deletion continues without a pause.
        let hanging = meta.clone();
        faults.before_nth(DiskOperation::Remove, 1, move || hanging.hang());
        faults.fail_nth(DiskOperation::Remove, 1);
        let batch = async {
            sleep(Duration::from_millis(100)).await;
            let written = timeout(Duration::from_secs(1), write(&cluster, &["t", "deleted"], "new")).await;
            meta.heal();
            written.expect("it does not try to store the feature").expect_err("refused").to_string()
        };
        let (deleted, refusal) = tokio::join!(cluster.delete_tree("deleted", true), batch);
        deleted.expect("deleted");
        assert!(refusal.contains("is being deleted"), "{refusal}");
        world.sites[0].crash().await;
        world.start(0).await;
        assert_eq!(read(&world.cluster(0), "t").await, "old");
    });
}
