//! Each site has one report when a site has lost its logs, or has brought back a deleted tree.

use std::time::Duration;

use tidewire_cluster::config::TreeConfig;
use tidewire_cluster::status::HealthProblem;
use tidewire_core::disk::MemDisk;
use tidewire_core::limits::Limits;
use tidewire_core::meta::MemMeta;
use tidewire_tests::{World, virtual_time};
use tokio::time::sleep;

async fn write_everywhere(world: &World, tree: &str) {
    sleep(Duration::from_secs(2)).await;
    for at in 0..world.sites.len() {
        world.tree_named(at, tree).put("key", "value").await.expect("written");
        sleep(Duration::from_secs(2)).await;
    }
}

#[track_caller]
fn only_problem(world: &World, at: usize, cause: &str) -> HealthProblem {
    let mut problems = world.cluster(at).problems();
    assert!(problems.len() == 1 && problems[0].cause.as_deref() == Some(cause), "{problems:#?}");
    problems.remove(0)
}

#[test]
fn a_forgotten_rejoin_is_one_report_for_all_trees() {
    virtual_time(async {
        let mut world = World::with_default_peers(1, 3, &Limits::tiny());
        world.add_trees(&["u"]);
        world.start_all().await;
        write_everywhere(&world, "t").await;
        world.sites[2].crash().await;
        world.sites[2].restore((MemDisk::new(), MemMeta::new()));
        world.start(2).await;
        world.tree(0).put("later", "value").await.expect("written");
        sleep(Duration::from_secs(120)).await;

        let own = only_problem(&world, 2, "log.recreated");
        assert!(own.description.contains("trees t, u") && own.actions[0].contains("--rejoin"), "{own}");
        assert!(own.blocks_readiness && !world.cluster(2).readiness(true).ready);
        for at in [0, 1] {
            let problem = only_problem(&world, at, "link.peer_recreated");
            assert!(problem.to_string().contains("restart c with `tidewire serve --rejoin"), "{problem}");
            assert_eq!(problem.actions.len(), 1);
        }
    });
}

/// Restores the last of `count` sites from a backup that has a tree `u`, which was deleted and created again since.
async fn with_restored_tree(count: usize) -> World {
    let (mut world, last) = (World::with_default_peers(1, count, &Limits::tiny()), count - 1);
    world.start_all().await;
    let create = async |world: &World| {
        for at in 0..count {
            world.cluster(at).create_tree(TreeConfig::new("u")).await.expect("created");
        }
        write_everywhere(world, "u").await;
    };
    create(&world).await;
    let backup = world.sites[last].take_backup().await.expect("backed up");
    for at in 0..count {
        world.cluster(at).delete_tree("u", true).await.expect("deleted");
    }
    create(&world).await;
    world.sites[last].crash().await;
    world.sites[last].restore_backup(backup).await;
    world.start(last).await;
    sleep(Duration::from_secs(120)).await;
    world
}

#[test]
fn a_restored_tree_that_was_recreated_is_replaced_only_where_it_was_restored() {
    virtual_time(async {
        let world = with_restored_tree(3).await;
        assert_eq!(only_problem(&world, 2, "log.other_tree").actions[0], "tidewire trees delete u --force");
        for at in [0, 1] {
            assert_eq!(only_problem(&world, at, "link.peer_has_other_tree").actions, [""; 0]);
        }
    });
}

#[test]
fn two_sites_with_different_trees_of_one_name_blame_neither() {
    virtual_time(async {
        let world = with_restored_tree(2).await;
        for at in [0, 1] {
            let advice = only_problem(&world, at, "log.other_tree").advice.expect("advice");
            assert!(
                advice.starts_with("only on the site whose restore") && !advice.contains("rejoin"),
                "{advice}"
            );
        }
    });
}
