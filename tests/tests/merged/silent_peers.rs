//! In a new tree, or with `compatibility.oldest_release`, the first use of a feature does not wait for peers that have
//! never answered.

use std::sync::Arc;

use async_trait::async_trait;
use tidewire_cluster::status::problem_kinds::{DEADLINE_NOT_MERGED, LINK_REFUSED};
use tidewire_cluster::{ClusterConfig, ErrorKind};
use tidewire_core::error::LinkError;
use tidewire_core::meta::{MetaChange, MetaStore, keys};
use tidewire_core::transport::wire::{self, Frame, frame::Body};
use tidewire_core::transport::{Link, LinkReceiver, TappedTransport};
use tidewire_core::tree::{Feature, Tree};
use tidewire_tests::{ProblemQueries, World, remove_checksum, virtual_time};
use tokio::time::{Instant, sleep};

use super::SECOND;

/// Starts two of three sites.
async fn with_silent_peer(oldest_release: Option<&'static str>) -> World {
    let mut world = World::new(0, 3);
    for at in 0..2 {
        world.sites[at].oldest_release = oldest_release;
        world.start(at).await;
    }
    world
}

/// Restarts a site with the files that release 0.5 would have left.
async fn restart_as_upgraded(world: &mut World, at: usize) {
    world.sites[at].stop().await;
    let (disk, meta) = world.sites[at].backup();
    meta.commit(vec![MetaChange::delete(keys::CREATED.of("t"))]).await.expect("deleted");
    world.sites[at].restore((disk, meta));
    world.start(at).await;
}

/// Returns whether a release knows a capability.
type Release = fn(&str) -> bool;

const RELEASE_0_1: Release = |name| RELEASE_0_2(name) && ![wire::STREAMS, wire::REPORTS].contains(&name);
const RELEASE_0_2: Release = |name| Feature::from_name(name).is_none();

/// Hides the capabilities that callers offer and that a release does not know.
struct OlderReceiver(Box<dyn LinkReceiver>, Release);

#[async_trait]
impl LinkReceiver for OlderReceiver {
    async fn receive(&mut self) -> Result<Option<Frame>, LinkError> {
        let Some(mut frame) = self.0.receive().await? else { return Ok(None) };
        remove_checksum(&mut frame);
        if let Some(Body::Hello(hello)) = &mut frame.body {
            hello.capabilities.retain(|name| self.1(name));
        }
        Ok(Some(frame))
    }

    fn admitted(&mut self) {
        self.0.admitted();
    }
}

async fn start_as(world: &mut World, release: Release) {
    let older = move |link: Link| Link { receiver: Box::new(OlderReceiver(link.receiver, release)), ..link };
    world.sites[2].wrap_transport(move |inner| Arc::new(TappedTransport::new(inner).on_accept(older)));
    world.start(2).await;
    sleep(60 * SECOND).await;
}

async fn upgrade_older_peer(world: &mut World) {
    world.sites[2].wrap_transport(|inner| inner);
    world.kill_and_start(2).await;
    world.demand_convergence(90 * SECOND).await;
}

async fn demand_no_counter(tree: &Tree) {
    let refused = tree.increment("n", 1).await.expect_err(tree.identity().tree.as_str());
    assert!(refused.kind() == ErrorKind::Conflict && tree.features().is_empty(), "{refused}");
}

#[test]
fn features_and_streams_work_at_once_and_the_silent_peer_does_not_count_as_joined() {
    for oldest_release in [None, Some("0.5")] {
        virtual_time(async {
            let mut world = with_silent_peer(oldest_release).await;
            let (tree, began) = (world.tree(0), Instant::now());
            assert!(!tree.upgrades().merge_awaits_peer());
            tree.put("k", "v").await.expect("written");
            tree.expire("k", 600 * SECOND).await.expect("written");
            tree.increment("n", 1).await.expect("counted");
            tree.upgrades().enable_cross_tree().await.expect("enabled");
            assert!(began.elapsed() < SECOND);
            assert_eq!(tree.features(), ["merge", "cross-tree", "deadlines"]);
            tree.stream("s").append("item").await.expect("appended");
            sleep(10 * SECOND).await;
            assert!(!world.cluster(0).has_problem(DEADLINE_NOT_MERGED));
            assert!(tree.upgrades().follow_peer_support().peek().get(world.sites[2].id()).is_none());
            world.start(2).await;
            world.demand_convergence(90 * SECOND).await;
        });
    }
}

#[test]
fn a_tree_stays_new_after_a_crash_and_in_a_backup() {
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
fn a_silent_peer_blocks_a_feature_if_the_setting_allows_for_older_releases() {
    for oldest_release in ["0.2", "0.4"] {
        virtual_time(async {
            let world = with_silent_peer(Some(oldest_release)).await;
            demand_no_counter(&world.tree(0)).await;
            let refused = world.tree(0).upgrades().enable_cross_tree().await.expect_err("c is silent");
            assert_eq!(refused.kind(), ErrorKind::Conflict);
        });
    }
}

#[test]
fn a_silent_peer_blocks_a_tree_of_an_earlier_release_unless_release_0_5_is_promised() {
    virtual_time(async {
        let mut world = with_silent_peer(None).await;
        restart_as_upgraded(&mut world, 0).await;
        demand_no_counter(&world.tree(0)).await;
        world.tree(0).stream("s").append("item").await.expect_err("c is silent");
        let added = world.cluster(0).tree("added").await.expect("created");
        added.increment("n", 1).await.expect("this release has created it");

        world.sites[0].oldest_release = Some("0.5");
        world.kill_and_start(0).await;
        world.tree(0).increment("n", 1).await.expect("counted");
    });
}

#[test]
fn the_answer_of_an_older_peer_overrides_the_setting_also_after_a_restart() {
    virtual_time(async {
        let mut world = with_silent_peer(Some("0.5")).await;
        start_as(&mut world, RELEASE_0_2).await;
        world.tree(0).upgrades().enable_cross_tree().await.expect_err("c is too old");
        world.sites[2].crash().await;
        world.kill_and_start(0).await;
        world.tree(0).upgrades().enable_cross_tree().await.expect_err("c was too old");
    });
}

#[test]
fn a_peer_that_is_known_to_be_older_blocks_every_new_tree_until_it_is_upgraded() {
    for release in [RELEASE_0_1, RELEASE_0_2] {
        virtual_time(async {
            let mut world = with_silent_peer(None).await;
            start_as(&mut world, release).await;
            world.tree(0).upgrades().enable_cross_tree().await.expect_err("c is too old");
            // The peer does not have this tree, and so never answers for it.
            demand_no_counter(&world.cluster(0).tree("added").await.expect("created")).await;

            world.sites[2].crash().await;
            world.kill_and_start(0).await;
            let added = world.cluster(0).tree("added").await.expect("opened");
            demand_no_counter(&world.tree(0)).await;
            demand_no_counter(&added).await;

            upgrade_older_peer(&mut world).await;
            sleep(40 * SECOND).await;
            added.increment("n", 1).await.expect("counted");
        });
    }
}

#[test]
fn an_older_peer_that_appears_too_late_is_reported_and_gets_every_write_after_its_upgrade() {
    for oldest_release in [None, Some("0.5")] {
        virtual_time(async {
            let mut world = with_silent_peer(oldest_release).await;
            world.tree(0).put("k", "v").await.expect("written");
            world.tree(0).increment("n", 2).await.expect("counted");
            start_as(&mut world, RELEASE_0_2).await;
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
            upgrade_older_peer(&mut world).await;
            assert!(world.tree(2).get("k").is_some());
            assert_eq!(world.tree(2).get("n").expect("it has arrived").value, "5");
        });
    }
}

#[test]
fn a_peer_without_streams_that_appears_too_late_is_refused_until_its_upgrade() {
    virtual_time(async {
        let mut world = with_silent_peer(None).await;
        world.tree(0).stream("s").append("item").await.expect("appended");
        world.tree(0).put("k", "v").await.expect("written");
        start_as(&mut world, RELEASE_0_1).await;
        world.cluster(0).demand_problem(LINK_REFUSED, &["uses streams", "upgrade c"]);
        assert!(world.tree(2).get("k").is_none());
        upgrade_older_peer(&mut world).await;
        assert!(world.tree(2).get("k").is_some());
    });
}

#[test]
fn only_known_releases_are_accepted() {
    for release in ["", "0.5.0", "v0.5", "0.50", "9.0"] {
        let mut config = ClusterConfig::new("a", "data");
        config.compatibility.oldest_release = Some(release.to_owned());
        assert_eq!(config.validate().expect_err(release).problems()[0].key, "compatibility.oldest_release");
    }
}
