//! With `compatibility.oldest_release`, the first use of a feature does not wait for peers that have never answered.

use std::sync::Arc;

use async_trait::async_trait;
use tidewire_cluster::status::problem_kinds::{DEADLINE_NOT_MERGED, LINK_REFUSED};
use tidewire_cluster::{ClusterConfig, ErrorKind};
use tidewire_core::error::LinkError;
use tidewire_core::transport::wire::{Frame, frame::Body};
use tidewire_core::transport::{Link, LinkReceiver, TappedTransport};
use tidewire_core::tree::Feature;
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

/// Hides the features that callers offer, as a release does that knows none of them.
struct OlderReceiver(Box<dyn LinkReceiver>);

#[async_trait]
impl LinkReceiver for OlderReceiver {
    async fn receive(&mut self) -> Result<Option<Frame>, LinkError> {
        let Some(mut frame) = self.0.receive().await? else { return Ok(None) };
        remove_checksum(&mut frame);
        if let Some(Body::Hello(hello)) = &mut frame.body {
            hello.capabilities.retain(|name| Feature::from_name(name).is_none());
        }
        Ok(Some(frame))
    }

    fn admitted(&mut self) {
        self.0.admitted();
    }
}

async fn start_as_older_release(world: &mut World) {
    let older = |link: Link| Link { receiver: Box::new(OlderReceiver(link.receiver)), ..link };
    world.sites[2].wrap_transport(move |inner| Arc::new(TappedTransport::new(inner).on_accept(older)));
    world.start(2).await;
    sleep(60 * SECOND).await;
}

#[test]
fn features_and_streams_work_at_once_and_the_silent_peer_does_not_count_as_joined() {
    virtual_time(async {
        let mut world = with_silent_peer(Some("0.5")).await;
        let (tree, began) = (world.tree(0), Instant::now());
        tree.put("k", "v").await.expect("written");
        tree.expire("k", 600 * SECOND).await.expect("written");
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

#[test]
fn a_silent_peer_blocks_a_feature_unless_release_0_5_is_promised() {
    for oldest_release in [None, Some("0.2")] {
        virtual_time(async {
            let world = with_silent_peer(oldest_release).await;
            let refused = world.tree(0).upgrades().enable_cross_tree().await.expect_err("c is silent");
            assert_eq!(refused.kind(), ErrorKind::Conflict);
        });
    }
}

#[test]
fn the_answer_of_an_older_peer_overrides_the_setting_also_after_a_restart() {
    virtual_time(async {
        let mut world = with_silent_peer(Some("0.5")).await;
        start_as_older_release(&mut world).await;
        world.tree(0).upgrades().enable_cross_tree().await.expect_err("c is too old");
        world.sites[2].crash().await;
        world.kill_and_start(0).await;
        world.tree(0).upgrades().enable_cross_tree().await.expect_err("c was too old");
    });
}

#[test]
fn an_older_peer_that_appears_too_late_is_reported_and_gets_every_write_after_its_upgrade() {
    virtual_time(async {
        let mut world = with_silent_peer(Some("0.5")).await;
        world.tree(0).put("k", "v").await.expect("written");
        world.tree(0).expire("k", 600 * SECOND).await.expect("written");
        start_as_older_release(&mut world).await;
        world.cluster(0).demand_problem(LINK_REFUSED, &["upgrade c"]);
        assert!(world.tree(2).get("k").is_none());
        world.sites[2].wrap_transport(|inner| inner);
        world.kill_and_start(2).await;
        world.demand_convergence(90 * SECOND).await;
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
