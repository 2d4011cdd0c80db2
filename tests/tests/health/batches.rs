//! The status shows held parts, partial seeds and open sagas, and health reports those that last.

use std::time::Duration;

use tidewire_cluster::Batch;
use tidewire_cluster::status::{HealthState, ProblemSubject, TreeStatus, problem_kinds};
use tidewire_tests::{ProblemFilter, ProblemQueries, WorkKind, World, virtual_time};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);

fn order() -> [(&'static str, Batch); 2] {
    let mut part = Batch::new();
    part.put("order", "paid");
    [("t", part.clone()), ("u", part)]
}

/// Returns the status of the tree `t` on the second site.
fn status(world: &World) -> TreeStatus {
    world.cluster(1).status().trees.remove(0)
}

async fn two_sites(seed: u64) -> World {
    let mut world = World::new(seed, 2);
    world.add_trees(&["u"]);
    world.start_all().await;
    sleep(2 * SECOND).await;
    world
}

#[test]
fn a_held_part_and_a_partial_seed_are_reported_and_a_backup_keeps_the_mark() {
    virtual_time(async {
        let world = two_sites(1).await;
        world.cut_tree(0, 1, "u");
        let version = world.cluster(0).batch(order()).await.expect("committed").version;
        sleep(5 * SECOND).await;
        let held = status(&world).held_parts;
        let [held] = held.as_slice() else { panic!("one origin waits: {held:?}") };
        assert_eq!((held.origin.as_str(), held.partner.as_str()), ("a", "u"));
        assert!(
            held.hlc == version.hlc.to_string() && held.bytes > 0 && held.waited_seconds >= 4,
            "{held:?}"
        );

        world.cluster(1).reseed("a", Some("t")).await.expect("requested");
        sleep(45 * SECOND).await;
        let seeded = status(&world);
        assert!(seeded.held_parts.is_empty() && seeded.partially_seeded.contains_key("a"), "{seeded:?}");
        world.cluster(1).demand_problem(
            ProblemFilter::of(problem_kinds::PARTIALLY_SEEDED, ProblemSubject::of_tree("t")),
            &["(u)"],
        );

        let backup = world.sites[1].take_backup().await.expect("a backup");
        let mut copy = world.sites[1].open_copy(backup).await;
        assert_eq!(
            copy.cluster().expect("it runs").status().trees[0].partially_seeded,
            seeded.partially_seeded
        );
        copy.crash().await;

        world.heal_trees();
        sleep(45 * SECOND).await;
        assert!(status(&world).partially_seeded.is_empty());
        assert_eq!(world.cluster(1).status().health.reasons, [""; 0]);
    });
}

#[test]
fn a_held_part_is_stuck_work_until_a_restore_of_its_origin_discards_it() {
    virtual_time(async {
        let mut world = two_sites(3).await;
        world.watch_stalls();
        let backup = world.sites[0].take_backup().await.expect("a backup");
        world.cut_tree(0, 1, "u");
        world.cluster(0).batch(order()).await.expect("committed");
        sleep(66 * SECOND).await;
        super::demand_stall(
            &world,
            1,
            WorkKind::Receiving,
            ProblemFilter::link("a"),
            &["until tree u has its part"],
        );

        world.sites[0].crash().await;
        world.sites[0].restore_backup(backup).await;
        world.heal_trees();
        world.start(0).await;
        // No further write takes the offset of the lost part.
        sleep(66 * SECOND).await;
        assert!(status(&world).held_parts.is_empty() && world.tree(1).get("order").is_none());
        for at in [0, 1] {
            assert_eq!(super::health(&world, at).reasons, [""; 0]);
        }
        world.demand_no_silent_stall();
    });
}

#[test]
fn open_sagas_are_listed_on_every_site_and_are_no_health_problem() {
    virtual_time(async {
        let world = two_sites(2).await;
        let saga = world.cluster(0).saga("checkout", 600 * SECOND).await.expect("a saga");
        let prepared = saga.prepare("reserve", order()).await.expect("prepared");
        sleep(40 * SECOND).await;
        let TreeStatus { open_sagas, sagas, features, .. } = status(&world);
        assert_eq!((open_sagas, features), (1, vec!["cross-tree".to_owned()]));
        assert_eq!((sagas[0].name.as_str(), sagas[0].site.as_str()), ("checkout", "a"));
        assert_eq!((&sagas[0].trees, sagas[0].deadline_ms), (&prepared.trees, prepared.deadline_ms));
        assert_eq!(world.cluster(1).status().health.state, HealthState::Ok);
        saga.commit().await.expect("committed");
        sleep(SECOND).await;
        assert_eq!((status(&world).open_sagas, status(&world).sagas), (0, Vec::new()));
    });
}

#[test]
fn a_restored_site_reports_a_batch_of_which_its_peer_has_only_one_part() {
    for is_split in [false, true] {
        virtual_time(async {
            let mut world = two_sites(4).await;
            let backup = world.sites[0].take_backup().await.expect("a backup");
            sleep(10 * SECOND).await;
            if is_split {
                world.cut_tree(0, 1, "u");
            }
            world.cluster(0).batch(order()).await.expect("committed");
            sleep(5 * SECOND).await;
            world.cluster(1).reseed("a", Some("t")).await.expect("requested");
            sleep(45 * SECOND).await;

            world.sites[0].crash().await;
            world.sites[0].restore_backup(backup).await;
            world.heal_trees();
            world.start(0).await;
            sleep(66 * SECOND).await;
            assert!(world.tree(0).get("order").is_some(), "{}", world.account());
            assert_eq!(world.tree_named(0, "u").get("order").is_none(), is_split);
            assert_eq!(world.cluster(0).has_problem(problem_kinds::BATCH_INCOMPLETE), is_split);
        });
    }
}

#[test]
fn a_restored_site_reports_no_batch_that_a_second_peer_completes() {
    virtual_time(async {
        let mut world = World::new(5, 3);
        world.add_trees(&["u"]);
        world.start_all().await;
        sleep(2 * SECOND).await;
        let backup = world.sites[0].take_backup().await.expect("a backup");
        sleep(10 * SECOND).await;
        world.cut_tree(0, 1, "u");
        world.network.cut(world.sites[1].id(), world.sites[2].id());
        world.cluster(0).batch(order()).await.expect("committed");
        sleep(5 * SECOND).await;
        world.cluster(1).reseed("a", Some("t")).await.expect("requested");
        sleep(45 * SECOND).await;
        assert!(world.tree(1).partially_seeded().is_some());

        // The partially seeded peer returns the first part, and the other peer the second.
        world.sites[0].crash().await;
        world.sites[0].restore_backup(backup).await;
        world.heal_trees();
        world.isolate(2);
        world.start(0).await;
        sleep(45 * SECOND).await;
        assert!(world.tree(0).get("order").is_some(), "{}", world.account());
        world.network.heal_all();
        sleep(120 * SECOND).await;
        assert!(world.tree_named(0, "u").get("order").is_some(), "{}", world.account());
        assert!(!world.cluster(0).has_problem(problem_kinds::RESTORING));
        assert!(!world.cluster(0).has_problem(problem_kinds::BATCH_INCOMPLETE));
    });
}

#[test]
fn files_that_were_copied_by_hand_do_not_hide_half_a_batch() {
    virtual_time(async {
        let mut world = two_sites(6).await;
        let copy = world.sites[0].backup();
        world.cut_tree(0, 1, "u");
        world.cluster(0).batch(order()).await.expect("committed");
        sleep(5 * SECOND).await;
        world.cluster(1).reseed("a", Some("t")).await.expect("requested");
        sleep(45 * SECOND).await;

        world.sites[0].crash().await;
        world.sites[0].restore(copy);
        world.heal_trees();
        world.start(0).await;
        sleep(45 * SECOND).await;
        world.cluster(0).reseed("b", Some("t")).await.expect("requested");
        sleep(66 * SECOND).await;
        assert!(world.tree(0).get("order").is_some() && world.tree_named(0, "u").get("order").is_none());
        world.cluster(0).demand_problem(problem_kinds::BATCH_INCOMPLETE, &["tree u"]);
    });
}
