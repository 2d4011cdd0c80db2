//! What the setting `home` does, and what it cannot do once the tree has a home.

use tidewire_cluster::status::problem_kinds::{HOME_NOT_SHARED, HOME_WAITING, RIVAL_HOMES};
use tidewire_cluster::{Batch, Condition, ErrorDetail, Expiry, TreeHome};
use tidewire_tests::{ProblemQueries, World, virtual_time};
use tokio::time::sleep;

use super::{SECOND, demand_refusal, is_home, mesh, move_tree, put, set_home, until, until_home};

#[test]
fn other_sites_refuse_every_kind_of_write_to_keys_but_read_and_append() {
    virtual_time(async {
        let world = mesh(0, 2, |world| world.add_trees(&["u"])).await;
        put(&world, 0, "k").await;
        let (tree, mut batch) = (world.tree(1), Batch::new());
        batch.put("x", "v");
        let mut conditional = batch.clone();
        conditional.require("k", Condition::Absent);
        sleep(SECOND).await;
        let refused = [
            tree.commit(conditional).await.err(),
            tree.put("x", "v").await.err(),
            tree.delete("k").await.err(),
            tree.delete_range("a", "z").await.err(),
            tree.increment("n", 1).await.err(),
            tree.commit(batch.clone()).await.err(),
            tree.transact(|transaction| Ok(transaction.put(b"x", b"v", Expiry::Never)?)).await.err(),
            world.cluster(1).batch([("u", batch.clone()), ("t", batch)]).await.err(),
        ];
        for error in refused {
            assert_eq!(
                error.as_ref().and_then(|error| error.detail()),
                Some(ErrorDetail::NotHome),
                "{error:?}"
            );
        }
        tree.stream("s").append("item").await.expect("streams have their own homes");
        sleep(15 * SECOND).await;
        assert!(tree.transact(|transaction| Ok(transaction.info(b"k").is_some())).await.expect("read").value);
        assert_eq!((tree.scan(b"", None, 9).len(), world.tree_named(1, "u").get("x")), (1, None));
        assert!(tree.is_single_writer() && !world.tree_named(1, "u").is_single_writer());
        assert_eq!([world.cluster(0).problems(), world.cluster(1).problems()].concat(), []);
    });
}

#[test]
fn the_first_home_waits_for_the_writes_of_every_site_and_health_names_those_without_the_setting() {
    virtual_time(async {
        let mut world = World::new(0, 3);
        world.start_all().await;
        sleep(2 * SECOND).await;
        world.isolate(2);
        set_home(&mut world.sites[0], Some("a"));
        assert_eq!(world.sites[0].reload().await.expect("reloaded").settings, ["trees[t].home"]);
        sleep(60 * SECOND).await;
        put(&world, 2, "early").await;
        demand_refusal(&world, 0).await;
        world.cluster(0).demand_problem(HOME_WAITING, &["tidewire peers retire c"]);

        world.network.heal_all();
        until(&world, "a starts", || world.tree(0).home() == TreeHome::Here).await;
        assert!(is_home(&world, 0) && world.tree(0).get("early").is_some());
        sleep(15 * SECOND).await;
        assert_eq!(world.cluster(0).problems_like(HOME_NOT_SHARED).len(), 2);
    });
}

#[test]
fn a_restart_needs_no_other_site_and_changed_settings_neither_move_nor_remove_the_home() {
    virtual_time(async {
        let mut world = mesh(0, 3, |world| world.hold(2, &["refused"])).await;
        move_tree(&world, 0, 1).await;
        for (at, setting) in [(0, Some("a")), (1, Some("a")), (2, None)] {
            world.isolate(at);
            set_home(&mut world.sites[at], setting);
            world.kill_and_start(at).await;
        }
        assert!(is_home(&world, 1));
        world.network.heal_all();
        sleep(20 * SECOND).await;
        put(&world, 1, "k").await;
        demand_refusal(&world, 0).await;
        demand_refusal(&world, 2).await;
    });
}

#[test]
fn two_homes_that_meet_become_one_and_report_it_for_a_day() {
    virtual_time(async {
        let mut world = World::new(0, 2);
        for (at, name) in ["a", "b"].into_iter().enumerate() {
            world.sites[at].alone();
            set_home(&mut world.sites[at], Some(name));
            world.start(at).await;
            put(&world, at, name).await;
            sleep(SECOND).await;
        }
        for at in 0..2 {
            let other = world.sites[1 - at].id().clone();
            world.sites[at].connect(&other);
            world.sites[at].join().await;
        }
        until_home(&world, 1).await;
        world.kill_and_start(0).await;
        until(&world, "both report it", || (0..2).all(|at| world.cluster(at).has_problem(RIVAL_HOMES))).await;
        world.sites[1].stop().await;
        world.sites[0].stop().await;
        world.sites[0].clock.set_offset(25 * 60 * 60 * 1_000);
        world.sites[0].accept_clock();
        world.sites[0].alone();
        world.start(0).await;
        assert!(!world.cluster(0).has_problem(RIVAL_HOMES));
    });
}
