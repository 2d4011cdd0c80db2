//! Tests shared consumers on a single site.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, advance, sleep};

use crate::error::{ErrorDetail, ErrorKind};
use crate::tree::consumers::position_tests::{created, drain};
use crate::tree::consumers::tests::{append, at, leased, opened};
use crate::tree::{Batch, Claimed, Consumer, ConsumerOptions, ConsumerState, Lease, Outcome, Source, Tree};

/// Creates the streams `s1` and `s2` with two items each, and a shared consumer of them.
async fn two_streams(tree: &Tree) -> Consumer {
    append(tree, "s1", 0..2).await;
    append(tree, "s2", 0..2).await;
    created(tree, Source::pattern("s*").shared()).await
}

async fn finish(consumer: &Consumer, lease: &Lease, outcome: Outcome) {
    consumer.settle(lease.epoch, at(&lease.next), &outcome, Batch::new(), false).await.expect("settled");
}

#[tokio::test(start_paused = true)]
async fn each_stream_has_one_worker_and_a_lease_covers_no_other_stream() {
    let (_site, _disk, tree) = opened(1).await;
    let consumer = two_streams(&tree).await;
    let (one, two) = futures::join!(leased(&consumer, "one"), leased(&consumer, "two"));
    assert!(one.next.stream != two.next.stream && one.epoch != two.epoch, "{one:?} {two:?}");
    assert!(matches!(consumer.claim("three").await, Ok(Claimed::Held { .. })));
    let state = consumer.info().expect("readable").expect("it exists").state;
    assert_eq!(state, ConsumerState::Leased("one; two".into()));

    let foreign = consumer.settle(one.epoch, at(&two.next), &Outcome::Ack, Batch::new(), true).await;
    assert_eq!(foreign.expect_err("it is not its stream").detail(), Some(ErrorDetail::Fenced));
    let done = [(two.next.stream.clone(), two.next.item.position)];
    let foreign = consumer.acknowledge(one.epoch, &done, false).await;
    assert_eq!(foreign.expect_err("it is not its stream").kind(), ErrorKind::Conflict);

    let next = consumer.settle(one.epoch, at(&one.next), &Outcome::Ack, Batch::new(), true).await;
    let next = next.expect("settled").expect("the stream has another item");
    assert_eq!((&next.stream, next.item.position.number), (&one.next.stream, 2));
    assert!(consumer.acknowledge(two.epoch, &done, true).await.expect("acknowledged"), "an item is left");
    assert_eq!(drain(&consumer).await, [format!("{}:2", two.next.stream)]);
}

#[tokio::test(start_paused = true)]
async fn a_lease_survives_a_restart_and_ends_when_it_is_not_renewed() {
    let (mut site, disk, tree) = opened(2).await;
    let consumer = two_streams(&tree).await;
    let (lost, kept) = (leased(&consumer, "lost").await, leased(&consumer, "kept").await);
    site.tasks.abort_and_join().await;
    let tree = site.open(Arc::new(disk.crash(2))).await.expect("opens");
    let consumer = tree.consumer("c");
    consumer.renew(kept.epoch).expect("the lease is stored");
    assert!(matches!(consumer.claim("new").await, Ok(Claimed::Held { .. })));
    advance(Duration::from_secs(20)).await;
    consumer.acknowledge(kept.epoch, &[], false).await.expect("renewed");
    advance(Duration::from_secs(20)).await;
    let new = leased(&consumer, "new").await;
    assert_eq!((at(&new.next), new.next.attempt), (at(&lost.next), 2));
    assert!(new.epoch > lost.epoch.max(kept.epoch));
    let late = consumer.settle(lost.epoch, at(&lost.next), &Outcome::Ack, Batch::new(), true).await;
    assert_eq!(late.expect_err("its lease has ended").detail(), Some(ErrorDetail::Fenced));
    finish(&consumer, &kept, Outcome::Ack).await;
}

#[tokio::test(start_paused = true)]
async fn a_failing_item_delays_only_its_stream_until_it_pauses_the_consumer() {
    let (_site, _disk, tree) = opened(3).await;
    let consumer = two_streams(&tree).await;
    finish(&consumer, &leased(&consumer, "worker").await, Outcome::failed("bad")).await;
    assert_eq!(drain(&consumer).await, ["s2:1", "s2:2"]);
    for _ in 0..4 {
        sleep(Duration::from_secs(10)).await;
        finish(&consumer, &leased(&consumer, "worker").await, Outcome::failed("bad")).await;
    }
    append(&tree, "s2", [2]).await;
    assert!(
        matches!(consumer.claim("worker").await, Ok(Claimed::Paused(why)) if why.contains("item 1 of s1"))
    );
    consumer.skip("").await.expect("skipped");
    let mut rest = drain(&consumer).await;
    rest.sort();
    assert_eq!(rest, ["s1:2", "s2:3"]);
}

#[tokio::test(start_paused = true)]
async fn a_worker_that_hangs_is_reported_and_skipped_although_others_advance() {
    let (_site, _disk, tree) = opened(4).await;
    let consumer = two_streams(&tree).await;
    let hung = leased(&consumer, "hung").await;
    for item in 0..6 {
        sleep(Duration::from_secs(10)).await;
        consumer.renew(hung.epoch).expect("renewed");
        append(&tree, "s2", [item]).await;
        assert!(!drain(&consumer).await.is_empty());
    }
    let stalled = tree.consumer_admin().stalled_consumers(Duration::from_secs(50));
    assert!(
        matches!(&stalled[..], [(_, _, ConsumerState::Leased(worker))] if worker == "hung"),
        "{stalled:?}"
    );
    append(&tree, "s2", [9]).await;
    leased(&consumer, "healthy").await;
    assert_eq!(consumer.skip("it hangs").await.expect("skipped"), hung.next.item.position);
    assert_eq!(consumer.renew(hung.epoch).expect_err("it has ended").detail(), Some(ErrorDetail::Fenced));
}

#[tokio::test(start_paused = true)]
async fn a_busy_stream_gives_way_when_there_are_too_few_workers() {
    let (_site, _disk, tree) = opened(5).await;
    append(&tree, "s1", 0..101).await;
    append(&tree, "s2", [0]).await;
    let consumer = created(&tree, Source::pattern("s*").shared()).await;
    assert_eq!(drain(&consumer).await[99..], ["s1:100", "s2:1", "s1:101"]);
}

#[tokio::test(start_paused = true)]
async fn handlers_work_on_different_streams_at_the_same_time() {
    let (_site, _disk, tree) = opened(6).await;
    let consumer = two_streams(&tree).await;
    let started = Instant::now();
    for _ in 0..2 {
        let handling = tree.consume("c", Source::pattern("s*").shared(), |delivery, effects| async move {
            sleep(Duration::from_secs(40)).await;
            effects.append("done", delivery.item.value);
            Outcome::Ack
        });
        handling.await.expect("it starts");
    }
    while consumer.info().expect("readable").expect("it exists").state != ConsumerState::Idle {
        assert!(started.elapsed() < Duration::from_secs(90), "four items take two rounds");
        sleep(Duration::from_secs(1)).await;
    }
    assert_eq!(tree.stream("done").existing().expect("it exists").last.number, 4);
}

#[tokio::test(start_paused = true)]
async fn a_wake_stream_announces_a_lease_for_each_stream() {
    let (_site, _disk, tree) = opened(7).await;
    for path in ["wake", "s1", "s2"] {
        append(&tree, path, [0]).await;
    }
    let consumer = tree.consumer("c");
    let options = ConsumerOptions::new(Source::pattern("s*").shared());
    consumer.create(ConsumerOptions { wake_stream: "wake".into(), ..options }).await.expect("created");
    for announced in [1, 2] {
        sleep(Duration::from_secs(2)).await;
        assert_eq!(tree.stream("wake").existing().expect("it exists").last.number, 1 + announced);
        let generation = consumer.info().expect("readable").expect("it exists").epoch;
        assert_eq!(leased(&consumer, "worker").await.epoch, generation);
    }
    sleep(Duration::from_secs(2)).await;
    assert_eq!(tree.stream("wake").existing().expect("it exists").last.number, 3);
}
