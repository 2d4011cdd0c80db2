//! A new site does not create a stream or consumer that it merely has not received yet.

use std::time::Duration;

use tidewire_cluster::{ConsumerOptions, ErrorKind, Source};
use tidewire_tests::{Items, World, seeds, stream_items, virtual_time};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);
const NEW: usize = 2;

fn options() -> ConsumerOptions {
    ConsumerOptions::new(Source::stream("of/a"))
}

/// Starts two sites with a stream each, and a consumer on the first. They list a third site, which has not started yet.
async fn before_the_new_site(seed: u64) -> World {
    let mut world = World::new(seed, 3);
    let new = world.sites[NEW].id().clone();
    for at in 0..NEW {
        world.sites[at].forget(&new);
        world.start(at).await;
    }
    sleep(SECOND).await;
    world.tree(1).stream("of/b").append("first").await.expect("appended");
    world.tree(0).stream("of/a").append("first").await.expect("appended");
    world.tree(0).consumer("c").create(options()).await.expect("created");
    sleep(SECOND).await;
    for site in &mut world.sites[..NEW] {
        site.connect(&new);
        site.stop().await;
    }
    world
}

#[test]
fn a_new_site_creates_no_rival_of_a_stream_or_consumer_that_it_has_not_received() {
    for seed in seeds(2) {
        virtual_time(async {
            let mut world = before_the_new_site(seed).await;
            world.network.cut(world.sites[0].id(), world.sites[NEW].id());
            world.start_all().await;
            sleep(2 * SECOND).await;
            if seed % 2 == 1 {
                // After this restart, no peer tells the site what it lacks.
                world.isolate(NEW);
                world.sites[NEW].crash().await;
                world.start(NEW).await;
            }
            let tree = world.tree(NEW);
            let (stream, consumer) = (tree.stream("of/a"), tree.consumer("c"));
            let has = |path: &str| tree.stream(path).local_info().expect("readable").is_some();
            assert!(has("of/b") && !has("of/a"), "seed {seed}: it has only the writes of b");

            let (appended, created) = tokio::join!(stream.append("early"), consumer.create(options()));
            for refused in [appended.expect_err("it may exist"), created.expect_err("it may exist")] {
                assert_eq!(refused.kind(), ErrorKind::Unavailable, "seed {seed}: {refused}");
                assert!(refused.to_string().contains("still catching up"), "seed {seed}: {refused}");
            }

            world.recover().await;
            sleep(10 * SECOND).await;
            assert_eq!(stream.append("second").await.expect("forwarded").number, 2, "seed {seed}");
            assert!(!consumer.create(options()).await.expect("it exists"), "seed {seed}");
            assert_eq!(consumer.info().expect("readable").expect("it exists").home, "a", "seed {seed}");
            assert_eq!(stream_items(&tree, "of/a").1, Items::new(), "seed {seed}");
            tree.stream("of/c").append("first").await.expect("it has caught up");
        });
    }
}

#[test]
fn an_append_that_waits_for_a_new_site_to_catch_up_goes_to_the_existing_stream() {
    virtual_time(async {
        let mut world = before_the_new_site(1).await;
        let (home, new) = (world.sites[0].id().clone(), world.sites[NEW].id().clone());
        world.network.set_delay(&home, &new, SECOND / 2, SECOND / 2);
        world.start_all().await;
        let tree = world.tree(NEW);
        while tree.stream("of/b").local_info().expect("readable").is_none() {
            sleep(SECOND / 100).await;
        }
        let stream = tree.stream("of/a");
        assert_eq!(stream.local_info().expect("readable"), None, "the writes of a are still on their way");
        assert_eq!(stream.append("second").await.expect("forwarded").number, 2);
        assert_eq!(stream.existing().expect("it exists").home, "a");
    });
}

#[test]
fn an_unreachable_peer_does_not_keep_a_new_site_from_creating_streams_once_another_has_sent_everything() {
    virtual_time(async {
        let mut world = before_the_new_site(1).await;
        // A peer that is listed and never starts.
        world.sites[NEW].connect(&tidewire_cluster::ClusterId::new("lost").expect("a name"));
        world.start_all().await;
        sleep(3 * SECOND).await;
        assert!(
            !world.sites[NEW].cluster().expect("it runs").readiness(true).ready,
            "it waits for that peer"
        );
        world.tree(NEW).stream("of/c").append("first").await.expect("created");
    });
}
