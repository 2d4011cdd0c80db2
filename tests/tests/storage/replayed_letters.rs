//! A replayed dead letter reaches sinks, named readers, stream readers and consumers.

use std::time::Duration;

use tidewire_core::sink::MemDestination;
use tidewire_core::tree::{Batch, ConsumerOptions, Event, Source, StreamStart};
use tidewire_tests::{World, virtual_time};
use tokio::time::{sleep, timeout};

const SECOND: Duration = Duration::from_secs(1);
const LARGE: usize = 4 * 1024;

fn world_with_small_records_at_b(sites: usize) -> World {
    let mut world = World::new(3, sites);
    world.sites[1].limit(|limits| limits.max_record_bytes = LARGE / 2);
    world
}

#[test]
fn followers_that_have_passed_a_dead_letter_get_it_when_it_is_replayed() {
    virtual_time(async {
        let mut world = world_with_small_records_at_b(2);
        world.start_all().await;
        world.demand_convergence(60 * SECOND).await;
        let origin = world.sites[0].tree().expect("it runs");
        origin.put("before", "1").await.expect("written");
        origin.put("large", vec![1; LARGE]).await.expect("written");
        origin.stream("mail").append(vec![2; LARGE]).await.expect("appended");
        sleep(120 * SECOND).await;
        world.sites[1].stop().await;
        world.sites[1].limit(|limits| limits.max_record_bytes = 2 * LARGE);
        world.start(1).await;

        let (tree, destination) = (world.sites[1].tree().expect("it runs"), MemDestination::default());
        let cluster = world.sites[1].cluster().expect("it runs");
        cluster.add_sink("t", "out", destination.sink()).await.expect("added");
        let mut named = tree.changes_as("copy", 3_600 * SECOND).await.expect("opened");
        while matches!(named.next().await.expect("readable"), Event::Change(_)) {}
        named.acknowledge().await.expect("stored");
        drop(named);
        let mut items = tree.stream("mail").read(StreamStart::Beginning).expect("readable");
        let consumer = tree.consumer("mailer");
        consumer.create(ConsumerOptions::new(Source::pattern("m*"))).await.expect("created");
        sleep(10 * SECOND).await;
        assert_eq!(tree.dead_letters().len(), 2);

        let replay = async {
            sleep(5 * SECOND).await;
            for letter in tree.dead_letters() {
                tree.replay_letter(letter.dot()).await.expect("replayed");
            }
        };
        let claim = consumer.claim_within("worker", 8 * SECOND);
        let (item, claimed, ()) = tokio::join!(timeout(8 * SECOND, items.next()), claim, replay);
        assert_eq!(item.expect("in time").expect("readable").value.len(), LARGE);
        assert!(matches!(claimed, Ok(tidewire_core::tree::Claimed::Leased(_))), "{claimed:?}");
        sleep(30 * SECOND).await;
        assert!(destination.changes().iter().any(|change| change.key == "large"));
        let mut named = tree.changes_as("copy", 3_600 * SECOND).await.expect("opened");
        let mut keys = Vec::new();
        while let Event::Change(change) = named.next().await.expect("readable") {
            keys.push(change.key);
        }
        assert!(keys.iter().any(|key| key == "large"), "{keys:?}");
    });
}

#[test]
fn a_site_that_was_seeded_without_one_record_of_a_batch_gets_it_from_the_origin() {
    virtual_time(async {
        let mut world = world_with_small_records_at_b(3);
        world.start(0).await;
        world.start(1).await;
        let mut batch = Batch::new();
        for number in 0..12 {
            batch.put(format!("k{number}"), vec![1; if number == 5 { LARGE } else { 1 }]);
        }
        world.sites[0].tree().expect("it runs").commit(batch).await.expect("written");
        sleep(120 * SECOND).await;
        assert_eq!(world.sites[1].tree().expect("it runs").dead_letters().len(), 1);
        world.sites[0].stop().await;
        world.start(2).await;
        world.sites[2].cluster().expect("it runs").reseed("b", None).await.expect("requested");
        sleep(60 * SECOND).await;
        let seeded = world.sites[2].tree().expect("it runs");
        assert_eq!(seeded.size().entries, 11);
        world.start(0).await;
        sleep(60 * SECOND).await;
        assert_eq!(seeded.size().entries, 12, "{}", world.account());
    });
}
