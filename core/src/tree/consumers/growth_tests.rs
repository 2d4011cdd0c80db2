//! Tests the work, the memory and the counts of consumers when there are many streams or many consumers.

use std::sync::Arc;
use std::sync::atomic::Ordering;

use super::position_tests::{created, drain};
use super::tests::{append, at, leased, opened};
use super::*;
use crate::id::Lsn;
use crate::tree::store::NewEntry;
use crate::tree::{Batch, Tree};

async fn create_streams(tree: &Tree, count: usize) {
    for numbers in Vec::from_iter(0..count).chunks(50) {
        let mut batch = Batch::new();
        numbers.iter().for_each(|number| _ = batch.append(format!("s/{number}"), "item"));
        tree.commit(batch).await.expect("committed");
    }
}

#[tokio::test(start_paused = true)]
async fn claims_and_acknowledgements_examine_as_many_streams_whatever_is_pending() {
    let mut examined = Vec::new();
    for streams in [200, 2_000] {
        let (_site, _disk, tree) = opened(1).await;
        create_streams(&tree, streams).await;
        let consumer = created(&tree, Source::pattern("s/*")).await;
        for _ in 0..20 {
            let Lease { epoch, next } = leased(&consumer, "worker").await;
            assert_eq!(consumer.active_streams(5).await.expect("listed")[0].path, next.stream);
            let next = consumer.settle(epoch, at(&next), &Outcome::Ack, Batch::new(), true).await;
            let next = next.expect("settled").expect("there are more");
            assert!(
                consumer.acknowledge(epoch, &[(next.stream, next.item.position)], true).await.expect("done")
            );
        }
        examined.push(consumer.slot.examined.load(Ordering::Relaxed));
        assert_eq!(drain(&consumer).await.len(), streams - 40);
        assert!(consumer.slot.examined.load(Ordering::Relaxed) < 5 * streams as u64);
    }
    assert_eq!(examined[0], examined[1]);
}

#[tokio::test(start_paused = true)]
async fn a_long_stream_gives_way_to_the_others_in_turn() {
    let (_site, _disk, tree) = opened(2).await;
    let consumer = created(&tree, Source::stream("c").and_pattern("a*")).await;
    append(&tree, "a1", 0..101).await;
    append(&tree, "a2", [0]).await;
    append(&tree, "c", [0]).await;
    assert_eq!(drain(&consumer).await[99..], ["a1:100", "a2:1", "c:1", "a1:101"]);
}

#[tokio::test(start_paused = true)]
async fn a_consumer_from_now_is_anchored_in_more_streams_than_one_commit_holds() {
    let (_site, _disk, tree) = opened(3).await;
    create_streams(&tree, 2_500).await;
    let consumer = created(&tree, Source::pattern("s/*").from_now()).await;
    assert_eq!(consumer.rows(keys::ConsumerKeys::new("c", None).checkpoint("").into()).count(), 2_500);
    append(&tree, "s/999", [1]).await;
    assert_eq!(drain(&consumer).await, ["s/999:2"]);
}

#[tokio::test(start_paused = true)]
async fn names_without_a_consumer_keep_no_memory() {
    let (_site, _disk, tree) = opened(4).await;
    for number in 0..10_000 {
        let consumer = tree.consumer(format!("c{number}"));
        if number % 100 == 0 {
            consumer.create(ConsumerOptions::new(Source::pattern("*"))).await.expect("created");
            consumer.remove().await.expect("removed");
        }
        consumer.claim("worker").await.expect_err("there is no such consumer");
    }
    assert!(tree.0.consumers.existing.lock().is_empty());
    assert!(tree.0.consumers.by_name.lock().capacity() < 100);
}

#[tokio::test(start_paused = true)]
async fn the_last_of_many_consumers_is_counted() {
    let (_site, _disk, tree) = opened(5).await;
    append(&tree, "s", [0]).await;
    for number in 0..1_100 {
        let options = ConsumerOptions::new(Source::pattern("s*"));
        tree.consumer(format!("c{number:04}")).create(options).await.expect("created");
    }
    tree.consumer("c1099").pause("why").await.expect("paused");
    assert_eq!(tree.paused_consumers(), [("c1099".to_owned(), "why".to_owned())]);
    tree.consumer_admin().show_consumers();
    let gauges = &tree.0.consumers.gauges;
    assert_eq!((gauges.paused.get(), gauges.pending.get()), (1, 1_100));
}

#[tokio::test(start_paused = true)]
async fn pending_streams_are_reported_before_any_claim() {
    let (mut site, disk, tree) = opened(6).await;
    append(&tree, "s", [0]).await;
    let consumer = created(&tree, Source::pattern("s*")).await;
    assert_eq!(consumer.info().expect("readable").expect("it exists").state, ConsumerState::Waking);
    site.tasks.abort_and_join().await;
    let tree = site.open(Arc::new(disk.crash(6))).await.expect("opens");
    assert_eq!(tree.consumers("", None, 1).expect("readable")[0].state, ConsumerState::Waking);
}

#[tokio::test(start_paused = true)]
async fn a_stream_that_is_acknowledged_twice_in_one_call_counts_once() {
    let (_site, _disk, tree) = opened(7).await;
    let consumer = created(&tree, Source::stream("s")).await;
    let mut done = Vec::new();
    for _ in 0..3 {
        done.insert(0, ("s".to_owned(), tree.stream("s").append("item").await.expect("appended")));
    }
    let epoch = leased(&consumer, "worker").await.epoch;
    assert!(!consumer.acknowledge(epoch, &done, true).await.expect("acknowledged"), "nothing is left");
    assert_eq!(tree.0.consumers.gauges.acknowledged.get(), 3);
}

/// Creates the consumers `c000` and so on, each with a stream of its own.
async fn create_consumers(tree: &Tree, count: usize) -> Vec<Consumer> {
    for number in 0..count {
        let options = ConsumerOptions::new(Source::stream(format!("s/{number:03}")));
        tree.consumer(format!("c{number:03}")).create(options).await.expect("created");
    }
    Consumer::all(tree).collect()
}

#[tokio::test(start_paused = true)]
async fn a_trim_examines_only_the_current_consumers_of_its_stream() {
    let (_site, _disk, tree) = opened(8).await;
    let consumers = create_consumers(&tree, 20).await;
    let readers =
        || Vec::from_iter(Consumer::possible_readers(&tree, "s/007").map(|it| it.name().to_owned()));
    assert_eq!(readers(), ["c007"]);
    created(&tree, Source::pattern("s/*")).await;
    consumers[1].change_streams(&["s/007".to_owned()], &[]).await.expect("changed");
    consumers[7].remove().await.expect("removed");
    assert_eq!(readers(), ["c", "c001"]);

    // Seeds and repairs bypass the log. This record is also unreadable, so it may concern any stream.
    let (key, version) =
        (keys::ConsumerKeys::new("seeded", None).record, tree.stability().last_local_version());
    tree.0.applied.write().overwrite(&NewEntry::new(&key, Some(b"\xff"), None, version, Lsn::ZERO));
    assert_eq!(readers(), ["c", "c001", "seeded"]);
}

#[tokio::test(start_paused = true)]
async fn new_work_does_not_wait_for_a_pass_over_all_consumers() {
    let (_site, _disk, tree) = opened(9).await;
    let consumers = create_consumers(&tree, 200).await;
    let has_work = |at: usize| !consumers[at].slot.departed.lock().is_empty();
    for count in [200, 1] {
        for consumer in &consumers[..count] {
            consumer.slot.departed.lock().insert("deleted".into());
            consumer.stir();
        }
        for _ in (0..10_000).take_while(|_| has_work(0)) {
            tokio::task::yield_now().await;
        }
        assert!(!has_work(0) && has_work(199));
    }
}
