//! Trees that are created and deleted on one site after another, and the record of their deletion.

use serde_json::{Value, json};
use tidewire_cluster::ErrorKind;
use tidewire_cluster::admin::AdminRequest;
use tidewire_cluster::admin::trees::ListTrees;
use tidewire_cluster::config::TreeConfig;
use tidewire_cluster::status::problem_kinds::LINK_REFUSED;
use tidewire_tests::{World, virtual_time};
use tokio::time::{sleep, timeout};

use super::{
    LOST, SECOND, account, after_deletion, delete, demand_agreement, rejoin, restore, settings, start,
};

async fn deleted(world: &World) -> Value {
    let cluster = world.cluster(0);
    let response = ListTrees::ENDPOINT.call(&cluster, Vec::new()).expect("it takes no arguments");
    response.await.expect("listed")["deleted"].take()
}

/// While only some sites have a tree, the others refuse its links. Nothing else may be reported.
async fn pause_between_sites(world: &World) {
    sleep(SECOND / 2).await;
    let mut problems = (0..3).flat_map(|at| world.cluster(at).problems());
    assert!(problems.all(|problem| problem.is(LINK_REFUSED)), "{}", account(world));
}

async fn stay_calm(world: &World) {
    for _ in 0..40 {
        sleep(SECOND).await;
        assert!((0..3).all(|at| world.cluster(at).problems().is_empty()), "{}", account(world));
    }
}

#[test]
fn creating_and_deleting_a_tree_on_one_site_after_another_leaves_no_problem() {
    virtual_time(async {
        let world = start(3, |_| {}).await;
        for key in ["first", "second"] {
            for at in 0..3 {
                let tree = world.cluster(at).rejoin_tree(settings(LOST)).await.expect("created");
                tree.put(format!("{key}/{at}"), "v").await.expect("no write is blocked");
                pause_between_sites(&world).await;
            }
            stay_calm(&world).await;
            demand_agreement(&world, LOST).await;
            assert_eq!(world.tree_named(0, LOST).size().entries, 3);
            for at in 0..3 {
                world.cluster(at).delete_tree(LOST, false).await.expect("deleted");
                pause_between_sites(&world).await;
            }
            stay_calm(&world).await;
        }
    });
}

#[test]
fn a_tree_without_an_earlier_log_is_created_while_a_site_is_down() {
    virtual_time(async {
        let mut world = start(3, |_| {}).await;
        world.isolate(2);
        world.cluster(1).create_tree(settings(LOST)).await.expect("created");
        let tree = timeout(3 * SECOND, rejoin(&world)).await.expect("quick").expect("created");
        tree.put("k", "v").await.expect("written");
        world.tree(0).put("k", "v").await.expect("written");
        let other = world.cluster(0).rejoin_tree(TreeConfig::new(LOST)).await.expect_err("other settings");
        assert_eq!(other.kind(), ErrorKind::Conflict);
        world.heal().await;
        world.cluster(2).rejoin_tree(settings(LOST)).await.expect("created");
        demand_agreement(&world, LOST).await;
    });
}

#[test]
fn a_deletion_is_remembered_until_the_name_is_used_in_any_way() {
    virtual_time(async {
        let mut world = after_deletion(2, |_| {}).await;
        let backup = world.sites[0].take_backup().await.expect("backed up");
        restore(&mut world, backup).await;
        for way in ["rejoin", "create", "open", "list"] {
            world.kill_and_start(0).await;
            assert_eq!(deleted(&world).await, json!([LOST]), "{way}");
            match way {
                "rejoin" => drop(rejoin(&world).await.expect(way)),
                "create" => drop(world.cluster(0).create_tree(settings(LOST)).await.expect(way)),
                "open" => drop(world.cluster(0).tree(LOST).await.expect(way)),
                _ => {
                    world.sites[0].add_tree(LOST);
                    world.kill_and_start(0).await;
                }
            }
            assert_eq!(deleted(&world).await, json!([]), "{way}");
            if way != "list" {
                delete(&world).await;
            }
        }
    });
}
