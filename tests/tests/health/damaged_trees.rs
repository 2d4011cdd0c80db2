//! A damaged tree is not served, does not stop the site's other trees, and never passes for a tree that does not exist.

use std::path::{Path, PathBuf};

use tidewire_cluster::Batch;
use tidewire_cluster::config::TreeConfig;
use tidewire_cluster::status::problem_kinds::{LINK_STALLED, RESTORING, TREE_DAMAGED, WRITES_HELD_BACK};
use tidewire_cluster::status::{HealthState, ProblemSubject};
use tidewire_core::disk::{Disk, read_whole, write_atomically};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_tests::{ProblemFilter, ProblemQueries, World, virtual_time};
use tokio::time::sleep;

use super::{SECOND, demand_recovery, health};

const SEGMENT: &str = "wal/00000000000000000001.seg";
const MANIFEST: &str = "wal/MANIFEST";

/// Returns the path of a file of the tree `u` on the first site.
fn path(file: &str) -> PathBuf {
    Path::new("/data/a/trees/u").join(file)
}

fn read(world: &World, file: &str) -> Vec<u8> {
    read_whole(world.sites[0].disk(), &path(file)).expect("readable")
}

fn write(world: &World, file: &str, bytes: &[u8]) {
    write_atomically(world.sites[0].disk(), &path(file), bytes).expect("written");
}

/// Changes one byte of a value in the log, or of the manifest. Returns the intact file.
fn damage(world: &World, file: &str) -> Vec<u8> {
    let intact = read(world, file);
    let (mut bytes, value) = (intact.clone(), intact.windows(7).position(|bytes| bytes == b"value-1"));
    bytes[value.unwrap_or(10)] ^= 1;
    write(world, file, &bytes);
    intact
}

fn batch(key: &'static str, trees: [&'static str; 2]) -> [(&'static str, Batch); 2] {
    let mut part = Batch::new();
    part.put(key, "1");
    trees.map(|tree| (tree, part.clone()))
}

/// Starts sites with the trees `t`, `u` and `v`, and writes to `u` on the first one.
async fn started(sites: usize) -> World {
    let mut world = World::new(1, sites);
    world.add_trees(&["u", "v"]);
    world.start_all().await;
    fill(&world).await;
    world
}

async fn fill(world: &World) {
    for number in 0..5 {
        world.tree_named(0, "u").put(format!("k{number}"), format!("value-{number}")).await.expect("written");
    }
    sleep(2 * SECOND).await;
    for at in 0..world.sites.len() {
        world.cluster(at).batch(batch("earlier", ["t", "u"])).await.expect("committed");
    }
    sleep(2 * SECOND).await;
}

#[track_caller]
fn demand_refused<T>(result: Result<T, Error>) {
    let error = result.map(drop).expect_err("it needs the damaged tree");
    assert!(
        error.kind() == ErrorKind::Corrupt && error.to_string().contains("tree u is damaged"),
        "{error:?}"
    );
}

#[test]
fn the_other_trees_are_served_and_the_damaged_one_keeps_its_files() {
    for (file, is_removed) in [(SEGMENT, false), (MANIFEST, false), (MANIFEST, true)] {
        virtual_time(async {
            let mut world = started(1).await;
            world.sites[0].stop().await;
            let intact = damage(&world, file);
            let log = read(&world, SEGMENT);
            if is_removed {
                world.sites[0].disk().remove(&path(file)).expect("removed");
            }
            world.start(0).await;
            let cluster = world.cluster(0);
            cluster
                .demand_problem(ProblemFilter::of(TREE_DAMAGED, ProblemSubject::of_tree("u")), &["reseed"]);
            assert_eq!(cluster.readiness(true).problems, []);
            cluster.batch(batch("whole", ["t", "v"])).await.expect("committed");
            world.sites[0].reload().await.expect("reloaded");

            demand_refused(cluster.tree("u").await);
            demand_refused(cluster.batch(batch("half", ["t", "u"])).await);
            // The damaged tree may have its earlier steps.
            demand_refused(cluster.saga("order", 60 * SECOND).await);
            demand_refused(cluster.find_saga("unknown", None));
            demand_refused(world.sites[0].take_backup().await);
            cluster.create_tree(TreeConfig::new("u")).await.expect_err("it exists");
            assert!(world.tree(0).get("half").is_none());
            assert!(cluster.tree_members().iter().any(|tree| tree.name == "u" && !tree.open));

            drop(cluster);
            world.sites[0].stop().await;
            assert_eq!(read(&world, SEGMENT), log);
            write(&world, file, &intact);
            world.start(0).await;
            assert!(world.tree_named(0, "u").get("k4").is_some());
            assert_eq!(health(&world, 0).state, HealthState::Ok);
        });
    }
}

#[test]
fn a_batch_from_a_peer_waits_for_the_damaged_tree() {
    virtual_time(async {
        let mut world = started(2).await;
        world.sites[0].stop().await;
        let intact = damage(&world, SEGMENT);
        world.start(0).await;
        world.tree(1).put("before", "1").await.expect("written");
        sleep(SECOND).await;
        world.cluster(1).batch(batch("order", ["t", "u"])).await.expect("committed");
        sleep(90 * SECOND).await;
        assert!(world.tree(0).get("before").is_some() && world.tree(0).get("order").is_none());
        assert_eq!(world.cluster(0).status().trees[0].held_parts[0].partner, "u");
        world.cluster(0).demand_problem(WRITES_HELD_BACK, &["until tree u, which is damaged"]);
        world.cluster(1).demand_problem(LINK_STALLED, &["tree u is damaged on a"]);

        world.sites[0].stop().await;
        write(&world, SEGMENT, &intact);
        world.start(0).await;
        demand_recovery(&mut world).await;
        assert!(world.tree(0).get("order").is_some() && world.tree_named(0, "u").get("order").is_some());
    });
}

#[test]
fn an_interrupted_batch_is_completed_when_the_damaged_tree_opens_again() {
    virtual_time(async {
        let mut world = started(1).await;
        let without_part = read(&world, SEGMENT);
        world.cluster(0).batch(batch("order", ["t", "u"])).await.expect("committed");
        world.sites[0].crash().await;
        world.sites[0].disk().remove(&path(SEGMENT)).expect("removed");
        write(&world, SEGMENT, &without_part);
        damage(&world, SEGMENT);
        for key in ["first", "second"] {
            world.start(0).await;
            assert!(world.cluster(0).has_problem(TREE_DAMAGED) && world.tree(0).get("order").is_some());
            world.cluster(0).batch(batch(key, ["t", "v"])).await.expect("committed");
            world.sites[0].crash().await;
        }

        write(&world, SEGMENT, &without_part);
        world.start(0).await;
        assert!(world.tree_named(0, "u").get("order").is_some());
        assert!(!world.sites[0].disk().exists(Path::new("/data/a/u.intents")).expect("checked"));
    });
}

#[test]
fn an_older_copy_and_a_reseed_bring_everything_back() {
    virtual_time(async {
        let mut world = started(2).await;
        let older = read(&world, SEGMENT);
        world.tree_named(0, "u").put("later", "1").await.expect("written");
        sleep(2 * SECOND).await;
        world.sites[0].stop().await;
        damage(&world, SEGMENT);
        world.start(0).await;
        demand_refused(world.cluster(0).reseed("b", Some("u")).await);
        demand_refused(world.cluster(0).reseed("b", None).await);
        assert!(world.tree(0).seed_wish().is_none());
        world.tree_named(1, "u").put("meanwhile", "1").await.expect("written");

        world.sites[0].stop().await;
        write(&world, SEGMENT, &older);
        world.start(0).await;
        world.cluster(0).reseed("b", Some("u")).await.expect("requested");
        demand_recovery(&mut world).await;
        assert!(["later", "meanwhile"].iter().all(|key| world.tree_named(0, "u").get(key).is_some()));
    });
}

#[test]
fn a_restored_site_still_waits_for_its_peers_after_the_repair() {
    virtual_time(async {
        let mut world = started(2).await;
        let backup = world.sites[0].take_backup().await.expect("a backup");
        world.sites[0].stop().await;
        world.sites[0].restore_backup(backup).await;
        let intact = damage(&world, MANIFEST);
        world.start(0).await;
        sleep(30 * SECOND).await;
        world.tree(0).put("caught-up", "1").await.expect("written");

        world.sites[0].stop().await;
        write(&world, MANIFEST, &intact);
        world.isolate(0);
        world.start(0).await;
        assert!(world.cluster(0).has_problem(RESTORING));
    });
}

#[test]
fn deleting_the_damaged_tree_releases_the_parts_that_wait_for_it() {
    virtual_time(async {
        let mut world = World::new(1, 2);
        world.start_all().await;
        for at in 0..2 {
            world.cluster(at).create_tree(TreeConfig::new("u")).await.expect("created");
        }
        fill(&world).await;
        world.sites[0].stop().await;
        damage(&world, SEGMENT);
        world.start(0).await;
        sleep(5 * SECOND).await;
        world.cluster(1).batch(batch("order", ["t", "u"])).await.expect("committed");
        sleep(5 * SECOND).await;
        assert!(world.tree(0).get("order").is_none());

        world.cluster(0).delete_tree("u", true).await.expect("deleted");
        sleep(5 * SECOND).await;
        assert!(world.tree(0).get("order").is_some() && !world.cluster(0).has_problem(TREE_DAMAGED));
        world.sites[0].take_backup().await.expect("a backup");
    });
}

#[test]
fn a_seal_names_the_damaged_tree_for_which_it_has_fetched_nothing() {
    virtual_time(async {
        let mut world = started(2).await;
        world.sites[0].stop().await;
        world.sites[1].stop().await;
        damage(&world, SEGMENT);
        world.start(0).await;
        let report = world.cluster(0).seal_peer("b").await.expect("sealed");
        assert!(
            report.unfetched.iter().any(|line| line.contains("tree u is damaged")),
            "{:?}",
            report.unfetched
        );
    });
}

#[test]
fn a_log_that_has_lost_all_its_segments_is_damaged_even_without_snapshots() {
    for sites in [1, 2] {
        virtual_time(async {
            let mut world = started(sites).await;
            world.sites[0].stop().await;
            let intact = read(&world, SEGMENT);
            world.sites[0].disk().remove(&path(SEGMENT)).expect("removed");
            // A restart does not accept this loss.
            for _ in 0..2 {
                world.start(0).await;
                world.cluster(0).demand_problem(TREE_DAMAGED, &["lost all its segments"]);
                demand_refused(world.cluster(0).tree("u").await);
                world.sites[0].stop().await;
            }
            write(&world, SEGMENT, &intact);
            world.start(0).await;
            assert!(world.tree_named(0, "u").get("k4").is_some());
        });
    }
}

#[test]
fn a_log_whose_creation_was_interrupted_is_not_damaged() {
    virtual_time(async {
        let mut world = World::new(1, 1);
        world.add_trees(&["u"]);
        world.start_all().await;
        world.sites[0].stop().await;
        world.sites[0].disk().remove(&path(SEGMENT)).expect("removed");
        world.start(0).await;
        assert!(!world.cluster(0).has_problem(TREE_DAMAGED));
        world.tree_named(0, "u").put("k", "v").await.expect("written");
    });
}
