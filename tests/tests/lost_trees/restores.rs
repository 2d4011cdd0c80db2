//! A site is restored from a backup that is older than some of its trees.

use tidewire_cluster::ErrorKind;
use tidewire_cluster::config::TreeConfig;
use tidewire_tests::{World, virtual_time};
use tokio::time::sleep;

use super::{LOST, SECOND, demand_recovery, rejoin, restore, settings, share, start, write_when_allowed};

/// Returns two sites, of which `a` has just started from a backup without these trees.
async fn restored_without(trees: &[TreeConfig]) -> World {
    let mut world = start(2, |_| {}).await;
    let backup = world.sites[0].backup();
    write_when_allowed(&world, "t", "old").await;
    for tree in trees {
        share(&world, tree).await;
    }
    restore(&mut world, backup).await;
    world
}

#[test]
fn trees_rejoin_at_any_moment_of_an_earlier_catch_up() {
    for pause in (0..14).map(|halves| halves * SECOND / 2) {
        println!("{pause:?}");
        virtual_time(async {
            let trees = [LOST, "stock"].map(settings);
            let world = restored_without(&trees).await;
            for tree in trees {
                sleep(pause).await;
                let tree = world.cluster(0).rejoin_tree(tree).await.expect("rejoins");
                tree.put("early", "v").await.expect_err("it would reuse a position");
            }
            for tree in ["stock", LOST, "t"] {
                demand_recovery(&world, tree, &["old"]).await;
            }
        });
    }
}

#[test]
fn a_restored_site_asks_before_it_creates_a_tree_in_any_way() {
    for way in ["create", "create later", "open", "reload", "start"] {
        println!("{way}");
        virtual_time(async {
            let tree = TreeConfig::new(LOST);
            let mut world = restored_without(std::slice::from_ref(&tree)).await;
            let cluster = world.cluster(0);
            if way == "create later" {
                write_when_allowed(&world, "t", "k").await;
            } else if matches!(way, "reload" | "start") {
                world.sites[0].add_tree(LOST);
                world.sites[0].configure_tree(LOST, |listed| listed.clone_from(&tree));
            }
            match way {
                "open" => drop(cluster.tree(LOST).await.expect(way)),
                "reload" => drop(world.sites[0].reload().await.expect(way)),
                "start" => {
                    // A simulated site has no peers in its configuration.
                    let peer = cluster.peers().remove(0).peer.expect("a peer");
                    cluster.remove_peer("b").await.expect("removed");
                    cluster.keep_peer(peer).await.expect("stored");
                    let backup = world.sites[0].backup();
                    restore(&mut world, backup).await;
                }
                _ => drop(cluster.create_tree(tree).await.expect(way)),
            }
            demand_recovery(&world, LOST, &["old"]).await;
        });
    }
}

#[test]
fn a_restored_site_that_reaches_no_peer_does_not_guess_that_a_tree_is_new() {
    virtual_time(async {
        let mut world = restored_without(&[settings(LOST)]).await;
        world.isolate(0);
        assert_eq!(rejoin(&world).await.expect_err("nobody answers").kind(), ErrorKind::Unavailable);
        world.heal().await;
        rejoin(&world).await.expect("rejoins");
        demand_recovery(&world, LOST, &["old"]).await;
    });
}
