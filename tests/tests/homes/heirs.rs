//! The heir of a retired home takes over, and stays the home when that site returns.

use tidewire_cluster::retirement::{RetireOptions, RetirementState};
use tidewire_cluster::status::problem_kinds::{HOME_WAITING, RIVAL_HOMES};
use tidewire_cluster::{ErrorKind, TreeHome};
use tidewire_tests::{ProblemQueries, virtual_time};
use tokio::time::sleep;

use super::{SECOND, begin_move, demand_refusal, is_home, mesh, move_tree, put, retire, until, until_home};

#[test]
fn the_heir_starts_with_all_surviving_writes_and_a_readmitted_home_does_not_write_again() {
    virtual_time(async {
        let world = mesh(0, 3, |_| {}).await;
        world.network.cut(world.sites[0].id(), world.sites[1].id());
        put(&world, 0, "only on c").await;
        sleep(SECOND).await;
        world.isolate(0);
        assert_eq!(retire(&world, 1, 0, false).await.sites[0].trees[0].homes.names, ["t"]);
        until(&world, "b starts", || world.tree(1).home() == TreeHome::Here).await;
        assert!(world.tree(1).get("only on c").is_some());

        world.network.heal_all();
        until(&world, "a hears that it is retired", || world.tree(0).home() != TreeHome::Here).await;
        world.cluster(1).resume_peer("a").await.expect("readmitted");
        let has_learned = || {
            assert_ne!(world.tree(0).home(), TreeHome::Here);
            is_home(&world, 1)
        };
        until(&world, "a knows its heir", has_learned).await;
        sleep(30 * SECOND).await;
        move_tree(&world, 1, 0).await;
        assert!(!world.cluster(0).has_problem(RIVAL_HOMES));
    });
}

#[test]
fn a_move_that_arrives_after_its_successor_was_retired_goes_to_the_heir() {
    virtual_time(async {
        let mut world = mesh(0, 3, |_| {}).await;
        begin_move(&world, 0, 1).await;
        world.sites[0].crash().await;
        world.sites[1].crash().await;
        assert_eq!(retire(&world, 2, 1, true).await.sites[0].trees[0].homes.count, 0);
        world.start(0).await;
        until(&world, "c takes over", || matches!(world.tree(2).home(), TreeHome::Waiting(_))).await;
        // The loss that was accepted earlier does not cover the writes of a.
        world.isolate(0);
        sleep(30 * SECOND).await;
        demand_refusal(&world, 2).await;
        world.network.heal_all();
        until_home(&world, 2).await;
    });
}

#[test]
fn accepting_loss_skips_an_unreachable_site() {
    virtual_time(async {
        let mut world = mesh(0, 3, |_| {}).await;
        world.sites[0].crash().await;
        world.sites[2].crash().await;
        sleep(45 * SECOND).await;
        world.cluster(1).demand_problem(HOME_WAITING, &["tidewire peers retire a"]);
        retire(&world, 1, 0, true).await;
        until_home(&world, 1).await;
        world.start(2).await;
        until_home(&world, 1).await;
    });
}

#[test]
fn a_site_with_dead_letters_does_not_start_as_the_home() {
    virtual_time(async {
        let mut world =
            mesh(0, 2, |world| world.sites[1].limit(|limits| limits.max_record_bytes = 2 * 1024)).await;
        world.tree(0).put("large", vec![1; 4 * 1024]).await.expect("written");
        sleep(3 * SECOND).await;
        let refused = world.cluster(0).move_tree("t", "b").await.expect_err("b lacks a write");
        assert!(
            refused.kind() == ErrorKind::Unavailable && refused.to_string().contains("dead-letters"),
            "{refused}"
        );
        world.sites[0].crash().await;
        retire(&world, 1, 0, true).await;
        sleep(30 * SECOND).await;
        demand_refusal(&world, 1).await;
        world.cluster(1).demand_problem(HOME_WAITING, &["tidewire dead-letters list t"]);

        world.sites[1].limit(|limits| limits.max_record_bytes = 8 * 1024);
        world.kill_and_start(1).await;
        for letter in world.tree(1).dead_letters() {
            world.tree(1).replay_letter(letter.dot()).await.expect("it fits now");
        }
        until_home(&world, 1).await;
        assert!(world.tree(1).get("large").is_some());
    });
}

#[test]
fn a_home_that_is_readmitted_before_its_heir_took_over_waits_for_all_sites_again() {
    virtual_time(async {
        let mut world = mesh(0, 3, |_| {}).await;
        world.sites[2].crash().await;
        world.sites[0].crash().await;
        let summary = world.cluster(1).retire_peers(&["a"], &RetireOptions::default()).await;
        assert_eq!(summary.expect("announced").state, RetirementState::Blocked);
        world.cluster(1).resume_peer("a").await.expect("readmitted");
        world.start(0).await;
        sleep(30 * SECOND).await;
        demand_refusal(&world, 0).await;
        world.start(2).await;
        until_home(&world, 0).await;
    });
}
