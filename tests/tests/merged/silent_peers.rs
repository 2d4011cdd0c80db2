//! The first use of a feature or of streams does not wait for peers that are away. The handshake refuses a peer that turns
//! out to lack the feature.

use tidewire_cluster::status::problem_kinds::{DEADLINE_NOT_MERGED, LINK_REFUSED};
use tidewire_core::meta::{MetaChange, MetaStore, keys};
use tidewire_core::transport::wire::{Frame, frame::Body};
use tidewire_core::tree::{Feature, Tree};
use tidewire_tests::{ProblemQueries, World, edit_accepted_links, virtual_time};
use tokio::time::{Instant, sleep};

use super::{SECOND, three_sites};

/// Starts two of three sites.
async fn with_silent_peer() -> World {
    let mut world = World::new(0, 3);
    for at in 0..2 {
        world.start(at).await;
    }
    world
}

/// Hides the features among the capabilities that a caller offers.
fn hide_features(frame: &mut Frame) {
    if let Some(Body::Hello(hello)) = &mut frame.body {
        hello.capabilities.retain(|name| Feature::from_name(name).is_none());
    }
}

/// Makes the first use of deadlines, counters and batches across trees.
async fn demand_features_at_once(tree: &Tree) {
    let began = Instant::now();
    tree.put("k", "v").await.expect("written");
    tree.expire("k", 600 * SECOND).await.expect("written");
    tree.increment("n", 1).await.expect("counted");
    tree.upgrades().enable_cross_tree().await.expect("enabled");
    assert!(began.elapsed() < SECOND);
    assert_eq!(tree.features(), ["merge", "cross-tree", "deadlines"]);
}

#[test]
fn features_and_streams_work_at_once_and_the_silent_peer_does_not_count_as_joined() {
    virtual_time(async {
        let mut world = with_silent_peer().await;
        demand_features_at_once(&world.tree(0)).await;
        world.tree(0).stream("s").append("item").await.expect("appended");
        sleep(10 * SECOND).await;
        assert!(!world.cluster(0).has_problem(DEADLINE_NOT_MERGED));
        assert_eq!(world.cluster(0).status().joined_peers, ["b"]);
        world.start(2).await;
        world.demand_convergence(90 * SECOND).await;
    });
}

#[test]
fn a_first_counter_and_a_first_stream_do_not_wait_for_a_known_peer_that_is_away() {
    // What earlier releases have stored about the peer makes no difference, except that it has joined.
    for stored in [None, Some("no-features"), Some("deadlines-awaited streams")] {
        virtual_time(async {
            let mut world = three_sites(0).await;
            sleep(60 * SECOND).await;
            world.sites[2].crash().await;
            world.sites[0].stop().await;
            if let Some(names) = stored {
                let (disk, meta) = world.sites[0].backup();
                let key = keys::PEER_SUPPORT.of_pair("t", "c");
                meta.commit(vec![MetaChange::put(key, names)]).await.expect("stored");
                world.sites[0].restore((disk, meta));
            }
            world.start(0).await;

            let (tree, began) = (world.tree(0), Instant::now());
            demand_features_at_once(&tree).await;
            tree.stream("s").append("item").await.expect("appended");
            assert!(began.elapsed() < SECOND);
            assert_eq!(world.cluster(0).status().joined_peers, ["b", "c"]);
            world.start(2).await;
            world.demand_convergence(90 * SECOND).await;
        });
    }
}

#[test]
fn a_first_counter_does_not_wait_after_a_crash_or_a_restore() {
    for is_restored in [false, true] {
        virtual_time(async {
            let mut world = World::new(0, 2);
            world.start(0).await;
            world.tree(0).put("k", "v").await.expect("written");
            let backup = world.sites[0].take_backup().await.expect("backed up");
            world.sites[0].crash().await;
            if is_restored {
                world.sites[0].restore_alone(backup).await;
            }
            world.start(0).await;
            world.tree(0).increment("n", 1).await.expect("counted");
        });
    }
}

#[test]
fn a_peer_that_lacks_a_feature_is_reported_and_gets_every_write_after_its_upgrade() {
    virtual_time(async {
        let mut world = with_silent_peer().await;
        world.tree(0).put("k", "v").await.expect("written");
        world.tree(0).increment("n", 2).await.expect("counted");
        world.sites[2].wrap_transport(|inner| edit_accepted_links(inner, hide_features));
        world.start(2).await;
        sleep(60 * SECOND).await;
        world.cluster(0).demand_problem(LINK_REFUSED, &["upgrade c"]);
        assert!(world.tree(2).get("k").is_none());
        world.tree(2).put("from-c", "v").await.expect("written");
        for _ in 0..3 {
            world.tree(0).increment("n", 1).await.expect("counted");
            world.tree(0).snapshot().await.expect("written");
            world.cluster(0).gc("t", false).await.expect("collected");
            sleep(60 * SECOND).await;
        }
        assert!(world.tree(0).get("from-c").is_some());

        world.sites[2].wrap_transport(|inner| inner);
        world.kill_and_start(2).await;
        world.demand_convergence(90 * SECOND).await;
        assert!(world.tree(2).get("k").is_some());
        assert_eq!(world.tree(2).get("n").expect("it has arrived").value, "5");
    });
}
