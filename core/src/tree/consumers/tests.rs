//! Tests of consumers on a single site. The simulation covers multiple sites.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;

use super::keys;
use super::records::{Checkpoint, ConsumerRecord, Skipped};
use super::*;
use crate::disk::MemDisk;
use crate::error::ErrorDetail;
use crate::random::Random;
use crate::tree::streams::{Append, StreamEpoch, StreamOptions, StreamPosition, StreamStart, write};
use crate::tree::tests::Site;
use crate::tree::{Batch, Condition, Tree};

pub(super) async fn opened(seed: u64) -> (Site, MemDisk, Tree) {
    let (mut site, disk) = (Site::new("a", seed), MemDisk::new());
    let tree = site.open(Arc::new(disk.clone())).await.expect("opens");
    (site, disk, tree)
}

pub(super) async fn append(tree: &Tree, path: &str, items: impl IntoIterator<Item = u64>) {
    for item in items {
        tree.stream(path).append(item.to_string()).await.expect("appended");
    }
}

pub(super) async fn leased(consumer: &Consumer, holder: &str) -> Lease {
    match consumer.claim(holder).await.expect("claimed") {
        Claimed::Leased(lease) => lease,
        other => panic!("{other:?}"),
    }
}

pub(super) fn at(delivery: &Delivery) -> (&str, StreamPosition) {
    (&delivery.stream, delivery.item.position)
}

/// Until a handler has nothing more to do.
async fn settled(tree: &Tree, name: &str) -> ConsumerState {
    loop {
        let state = tree.consumer(name).info().expect("readable").expect("there").state;
        if matches!(state, ConsumerState::Idle | ConsumerState::Paused(_)) {
            return state;
        }
        tokio::time::sleep(Duration::from_millis(50)).await;
    }
}

#[test]
fn keys_and_values_are_these_bytes_for_ever() {
    let epoch = b"\0\0\0\0\0\0\x01\x02\xa1\xa2\xa3\xa4";
    let position = StreamPosition { epoch: StreamEpoch::from_bytes(epoch).expect("whole"), number: 7 };
    let prefix = b"\xff\x8f\xf0\x6a\x43\xaa\x9d\xfccbilling";
    let first = keys::ConsumerKeys::new("billing", None);
    assert_eq!(first.record, &prefix[..]);
    let later = [&prefix[..8], b"Cbilling\0", epoch, b"\0mail/eu"].concat();
    assert_eq!(keys::ConsumerKeys::new("billing", Some(position.epoch)).checkpoint("mail/eu"), later);
    let failover = [&prefix[..8], b"Hbilling\0", epoch].concat();
    assert_eq!(keys::of_epoch(keys::FAILOVERS, "billing", position.epoch), failover);
    let checkpoint = [&prefix[..], b"\0mail/eu"].concat();
    assert_eq!(first.checkpoint("mail/eu"), checkpoint);
    let skipped = [&checkpoint[..], b"\0", epoch, b"\0\0\0\0\0\0\0\x07"].concat();
    assert_eq!(first.skipped("mail/eu", position), skipped);
    let mut at = Checkpoint::behind(position);
    (at.attempts, at.failures, at.retry_ms, at.error) = (2, 1, 9, "no".into());
    assert_eq!(
        write(&at),
        [b"\x01\x0a\x0c", &epoch[..], b"\x10\x07\x18\x02\x20\x01\x28\x09\x32\x02no"].concat()
    );
    assert_eq!(write(&Skipped { reason: "no".into(), at_ms: 9 }), &b"\x01\x0a\x02no\x10\x09"[..]);
    let options = ConsumerOptions {
        wake_stream: "w".into(),
        description: "d".into(),
        ..ConsumerOptions::new(Source::stream("s").and_pattern("p*"))
    };
    let mut record = ConsumerRecord::new("eu", options.clone(), "t1".into(), 5);
    record.lease("h", 3);
    record.paused = "p".into();
    let bytes = b"\x01\x0a\x02eu\x12\x01s\x1a\x02p*\x22\x02t1\x28\xb0\xea\x01\x32\x01w\x3a\x01d\x40\x05\x48\x03\x52\x01h\x62\x01p";
    assert_eq!(write(&record), &bytes[..]);
    assert!(record.options().source == options.source.from_now());
}

#[tokio::test(start_paused = true)]
async fn a_handler_gets_each_item_once_and_in_order_whatever_crashes() {
    for seed in 0..12 {
        let (mut site, mut disk, mut tree) = opened(seed).await;
        let random = Random::from_seed(seed);
        let mut appended = 0;
        for _ in 0..5 {
            let calls = Arc::new(Mutex::new(Vec::new()));
            let (seen, dice) = (calls.clone(), Random::from_seed(random.below(1 << 40)));
            let count = {
                let tree = tree.clone();
                move |item: Delivery, effects: Effects| {
                    seen.lock().push(item.item.position.number);
                    let before = tree.get("count").map_or(0, |found| number(&found.value));
                    effects.put("count", (before + 1).to_string());
                    effects.put(format!("done-{}", item.item.position.number), item.item.value);
                    effects.append("copy", "one");
                    let (takes, what) = (dice.below(4), dice.below(20));
                    async move {
                        tokio::time::sleep(Duration::from_millis(takes)).await;
                        match what {
                            0 => Outcome::failed("by chance"),
                            1 => Outcome::Release,
                            2 => panic!("by chance"),
                            _ => Outcome::Ack,
                        }
                    }
                }
            };
            tree.consume("counter", Source::stream("s"), count).await.expect("handles");
            let more = random.below(20);
            append(&tree, "s", appended..appended + more).await;
            appended += more;
            tokio::time::sleep(Duration::from_millis(random.below(40))).await;
            site.tasks.abort_and_join().await;
            disk = disk.crash(random.next_u64());
            tree = site.open(Arc::new(disk.clone())).await.expect("opens");
            let seen = calls.lock().clone();
            assert!(
                seen.windows(2).all(|pair| pair[1] == pair[0] || pair[1] == pair[0] + 1),
                "{seed}: {seen:?}"
            );
        }
        let done = |item: Delivery, effects: Effects| {
            effects.put(format!("done-{}", item.item.position.number), item.item.value);
            effects.append("copy", "one");
            async { Outcome::Ack }
        };
        let handling = tree.consume("counter", Source::stream("s"), done).await.expect("handles");
        assert_eq!(settled(&tree, "counter").await, ConsumerState::Idle, "{seed}");
        handling.stop().await;
        let copied = tree.stream("copy").info().expect("readable").map_or(0, |info| info.last.number);
        assert_eq!(copied, appended, "{seed}: each item has its effect once");
        for item in 0..appended {
            let found = tree.get(format!("done-{}", item + 1)).expect("done");
            assert_eq!(number(&found.value), item, "{seed}");
        }
    }
}

fn number(value: &[u8]) -> u64 {
    std::str::from_utf8(value).expect("text").parse().expect("a number")
}

#[tokio::test(start_paused = true)]
async fn a_former_holder_writes_nothing_and_epochs_are_never_given_again() {
    let (_site, _disk, tree) = opened(1).await;
    append(&tree, "s", 0..3).await;
    let consumer = tree.consumer("c");
    let options = ConsumerOptions { lease_millis: 1_000, ..ConsumerOptions::new(Source::stream("s")) };
    assert!(consumer.create(options.clone()).await.expect("created"));
    assert!(!consumer.create(options.clone()).await.expect("there"), "the same again");
    let other = ConsumerOptions::new(Source::stream("t"));
    consumer.create(other).await.expect_err("with other options");
    let first = leased(&consumer, "one").await;
    assert!(
        matches!(consumer.claim("two").await.expect("asked"), Claimed::Held { holder, .. } if holder == "one")
    );
    tokio::time::advance(Duration::from_millis(900)).await;
    consumer.renew(first.epoch).expect("it lives");
    tokio::time::advance(Duration::from_millis(900)).await;
    assert!(
        matches!(consumer.claim("two").await.expect("asked"), Claimed::Held { .. }),
        "it gave a sign of life"
    );
    tokio::time::advance(Duration::from_millis(200)).await;
    let second = leased(&consumer, "two").await;
    assert!(second.epoch > first.epoch);
    assert_eq!((second.next.item.position, second.next.attempt), (first.next.item.position, 2));
    let mut effects = Batch::new();
    effects.put("effect", "of the first");
    let late = consumer.settle(first.epoch, at(&first.next), &Outcome::Ack, effects.clone(), true).await;
    assert_eq!(late.expect_err("fenced").detail(), Some(ErrorDetail::Fenced));
    assert_eq!(tree.get("effect"), None);
    let next = consumer.settle(second.epoch, at(&second.next), &Outcome::Ack, effects.clone(), true).await;
    let next = next.expect("written").expect("there is more");
    assert_eq!((next.item.position.number, next.attempt), (2, 1));
    assert!(tree.get("effect").is_some());
    consumer
        .settle(second.epoch, at(&second.next), &Outcome::Ack, Batch::new(), true)
        .await
        .expect_err("once");
    effects.require("effect", Condition::Absent);
    let refused = consumer.settle(second.epoch, at(&next), &Outcome::Ack, effects, true).await;
    assert_eq!(refused.expect_err("its own condition").detail(), Some(ErrorDetail::ConditionFailed));
    tree.consumer_admin().show_consumers();
    let gauges = &tree.0.consumers.gauges;
    assert_eq!((gauges.acknowledged.get(), gauges.takeovers.get(), gauges.failed.get()), (1, 1, 0));
    assert_eq!((gauges.pending.get(), gauges.paused.get()), (1, 0));
    assert!(gauges.lag.get() > 0, "{gauges:?}");
    consumer.remove().await.expect("removed");
    tree.consumer_admin().show_consumers();
    assert_eq!((gauges.pending.get(), gauges.lag.get()), (0, 0));
    assert_eq!(consumer.info().expect("readable"), None);
    let consumer = tree.consumer("c");
    consumer.create(options).await.expect("created anew");
    assert!(leased(&consumer, "three").await.epoch > second.epoch);
}

#[tokio::test(start_paused = true)]
async fn a_failing_item_stops_its_consumer_until_an_operator_passes_it_over() {
    let (_site, _disk, tree) = opened(2).await;
    append(&tree, "s", 0..4).await;
    let tried = Arc::new(Mutex::new(Vec::new()));
    let seen = tried.clone();
    let handling = tree
        .consume("c", Source::stream("s"), move |item: Delivery, _: Effects| {
            seen.lock().push(item.item.position.number);
            let fails = item.item.position.number == 2;
            async move { if fails { Outcome::failed("it is too old") } else { Outcome::Ack } }
        })
        .await
        .expect("handles");
    let consumer = tree.consumer("c");
    let ConsumerState::Paused(why) = settled(&tree, "c").await else { panic!("it goes on") };
    assert!(why.contains("item 2 of s failed 5 times: it is too old"), "{why}");
    assert_eq!(*tried.lock(), [1, 2, 2, 2, 2, 2], "nothing behind it comes before");
    consumer.resume().await.expect("resumed");
    tokio::time::sleep(Duration::from_millis(100)).await;
    assert!(matches!(
        consumer.info().expect("readable").expect("there").state,
        ConsumerState::BackingOff { failures: 1, .. }
    ));
    consumer.skip("too old").await.expect("passed over");
    assert_eq!(settled(&tree, "c").await, ConsumerState::Idle);
    assert_eq!(tried.lock()[6..], [2, 3, 4]);
    let skipped = consumer.skipped(10).expect("readable");
    assert_eq!((skipped.len(), skipped[0].position.number, skipped[0].reason.as_str()), (1, 2, "too old"));
    handling.stop().await;
    consumer.restart("s", None).await.expect("restarted");
    assert_eq!(leased(&consumer, "again").await.next.item.position.number, 1);
}

#[tokio::test(start_paused = true)]
async fn an_item_that_takes_its_holders_along_stops_them_in_the_end() {
    let (_site, _disk, tree) = opened(3).await;
    append(&tree, "s", 0..1).await;
    let consumer = tree.consumer("c");
    let options = ConsumerOptions { lease_millis: 1_000, ..ConsumerOptions::new(Source::stream("s")) };
    consumer.create(options).await.expect("created");
    for attempt in 1..=20 {
        assert_eq!(leased(&consumer, "victim").await.next.attempt, attempt);
        tokio::time::advance(Duration::from_secs(2)).await;
    }
    assert!(
        matches!(consumer.claim("next").await.expect("asked"), Claimed::Paused(why) if why.contains("vanished"))
    );
    consumer.resume().await.expect("resumed");
    for _ in 0..30 {
        let lease = leased(&consumer, "careful").await;
        assert_eq!(lease.next.attempt, 1, "handed back unharmed it does not count");
        consumer
            .settle(lease.epoch, at(&lease.next), &Outcome::Release, Batch::new(), true)
            .await
            .expect("given back");
    }
}

#[tokio::test(start_paused = true)]
async fn a_pattern_takes_streams_that_come_later_and_from_now_leaves_out_what_was_there() {
    let (_site, _disk, tree) = opened(4).await;
    append(&tree, "events/old", 0..150).await;
    append(&tree, "other", 0..2).await;
    let seen = Arc::new(Mutex::new(Vec::new()));
    let calls = seen.clone();
    let source = Source::pattern("events/*").from_now();
    tree.consume("c", source, move |item: Delivery, _: Effects| {
        calls.lock().push((item.stream, item.item.position.number));
        async { Outcome::Ack }
    })
    .await
    .expect("handles");
    append(&tree, "events/old", 150..152).await;
    append(&tree, "events/new", 0..2).await;
    append(&tree, "events/new/deep", 0..2).await;
    settled(&tree, "c").await;
    let mut seen = seen.lock().clone();
    seen.sort();
    let expected = [("events/new", 1), ("events/new", 2), ("events/old", 151), ("events/old", 152)];
    assert_eq!(seen, expected.map(|(path, number)| (path.to_owned(), number)));
    let streams = tree.consumer("c").streams(10).await.expect("listed");
    let listed: Vec<_> = streams.iter().map(|stream| (stream.path.as_str(), stream.is_pending)).collect();
    assert_eq!(listed, [("events/new", false), ("events/old", false)]);
}

#[tokio::test(start_paused = true)]
async fn a_wake_stream_announces_each_lease_once() {
    let (_site, _disk, tree) = opened(5).await;
    append(&tree, "wake", 0..0).await;
    tree.stream("wake").append("first").await.expect("appended");
    let consumer = tree.consumer("c\"1");
    let options = ConsumerOptions {
        wake_stream: "wake".into(),
        lease_millis: 1_000,
        ..ConsumerOptions::new(Source::pattern("s*"))
    };
    consumer.create(options).await.expect("created");
    let woken = || async {
        tokio::time::sleep(Duration::from_millis(200)).await;
        tree.stream("wake").info().expect("readable").expect("there").last.number - 1
    };
    assert_eq!(woken().await, 0);
    append(&tree, "s1", 0..3).await;
    assert_eq!(woken().await, 1, "once, however much there is");
    let lease = leased(&consumer, "one").await;
    let mut reader = tree.stream("wake").read(StreamStart::After(1)).expect("readable");
    let event = reader.next().await.expect("there").value;
    let expected = format!(
        r#"{{"type":"wake","subscription_id":"c\"1","stream":"s1","generation":{},"ts":"#,
        lease.epoch
    );
    assert!(event.starts_with(expected.as_bytes()), "{event:?}");
    let last = tree.stream("s1").info().expect("readable").expect("there").last;
    let acks = [("s1".to_owned(), last)];
    assert!(!consumer.acknowledge(lease.epoch, &acks, true).await.expect("acknowledged"), "there is no more");
    assert_eq!(woken().await, 1);
    append(&tree, "s2", 0..1).await;
    assert_eq!(woken().await, 2);
    let lease = leased(&consumer, "two").await;
    let beyond = StreamPosition { number: 9, ..last };
    consumer.acknowledge(lease.epoch, &[("s1".to_owned(), beyond)], false).await.expect_err("beyond the end");
    let before = StreamPosition { number: 1, ..last };
    consumer.acknowledge(lease.epoch, &[("s1".to_owned(), before)], false).await.expect_err("it only rises");
    tokio::time::sleep(Duration::from_secs(3)).await;
    assert_eq!(woken().await, 3, "its holder has vanished");
    assert_eq!(tree.0.consumers.gauges.takeovers.get(), 1);
    leased(&consumer, "three").await;
    assert_eq!(tree.0.consumers.gauges.takeovers.get(), 1, "it takes what was announced");
}

#[tokio::test(start_paused = true)]
async fn what_waits_for_a_consumer_is_shown_after_a_restart_before_anybody_claims() {
    let (mut site, disk, tree) = opened(7).await;
    tree.consumer("c").create(ConsumerOptions::new(Source::pattern("s*"))).await.expect("created");
    append(&tree, "s1", 0..2).await;
    append(&tree, "s2", 0..1).await;
    site.tasks.abort_and_join().await;
    let tree = site.open(Arc::new(disk.crash(7))).await.expect("opens");
    tokio::time::sleep(Duration::from_secs(6)).await;
    tree.consumer_admin().show_consumers();
    let gauges = &tree.0.consumers.gauges;
    assert_eq!(gauges.pending.get(), 2);
    assert!(gauges.lag.get() >= 5, "{gauges:?}");
}

#[tokio::test(start_paused = true)]
async fn a_consumer_goes_on_when_what_it_writes_can_be_written_and_past_streams_that_are_deleted() {
    let (_site, _disk, tree) = opened(6).await;
    append(&tree, "out", 0..1).await;
    tree.stream("out").move_to(&crate::id::ClusterId::new("b").expect("a name")).await.expect("moved");
    append(&tree, "s/1", 0..2).await;
    append(&tree, "s/2", 0..2).await;
    tree.consume("c", Source::pattern("s/*"), |item: Delivery, effects: Effects| async move {
        effects.append("out", item.item.value);
        Outcome::Ack
    })
    .await
    .expect("handles");
    tokio::time::sleep(Duration::from_secs(60)).await;
    let state = tree.consumer("c").info().expect("readable").expect("there").state;
    assert!(!matches!(state, ConsumerState::Idle | ConsumerState::Paused(_)), "{state:?}");
    tree.stream("out").take_over().await.expect("taken over");
    assert_eq!(settled(&tree, "c").await, ConsumerState::Idle);
    let out = || tree.stream("out").info().expect("readable").expect("there").last.number;
    assert_eq!(out(), 5);
    tree.stream("s/1").delete().await.expect("deleted");
    append(&tree, "s/2", 2..3).await;
    append(&tree, "s/3", 0..1).await;
    assert_eq!(settled(&tree, "c").await, ConsumerState::Idle, "a deleted stream stops nobody");
    assert_eq!(out(), 7);
}

#[tokio::test(start_paused = true)]
async fn an_item_that_has_failed_comes_first_and_a_position_beyond_the_end_is_refused() {
    let (_site, _disk, tree) = opened(7).await;
    append(&tree, "b", 0..2).await;
    let consumer = tree.consumer("c");
    let source = Source::streams(["b", "a"].map(str::to_owned));
    consumer.create(ConsumerOptions::new(source)).await.expect("created");
    let lease = leased(&consumer, "one").await;
    let failed = Outcome::Retry { error: "no".into(), after: Some(Duration::ZERO) };
    consumer.settle(lease.epoch, at(&lease.next), &failed, Batch::new(), true).await.expect("noted");
    append(&tree, "a", 0..2).await;
    let lease = leased(&consumer, "two").await;
    assert_eq!(at(&lease.next), ("b", lease.next.item.position), "it holds up the others");
    let beyond = StreamPosition { number: 3, ..lease.next.item.position };
    consumer.settle(lease.epoch, ("b", beyond), &Outcome::Ack, Batch::new(), true).await.expect_err("beyond");
    consumer.settle(lease.epoch, at(&lease.next), &Outcome::Release, Batch::new(), true).await.expect("back");
    consumer.pause("").await.expect("paused");
    consumer.skip("wrong").await.expect("passed over");
    assert_eq!(consumer.skipped(9).expect("readable")[0].stream, "b");
}

#[tokio::test(start_paused = true)]
async fn a_finished_stream_leaves_the_list_while_further_ones_keep_coming() {
    let (_site, _disk, tree) = opened(1).await;
    let consumer = tree.consumer("c");
    consumer.create(ConsumerOptions::new(Source::pattern("of/*"))).await.expect("created");
    append(&tree, "of/100", [0]).await;
    let Lease { epoch, mut next, .. } = leased(&consumer, "holder").await;
    for number in 101..120 {
        let path = format!("of/{number}");
        append(&tree, &path, [0]).await;
        let settled = consumer.settle(epoch, at(&next), &Outcome::Ack, Batch::new(), true).await;
        next = settled.expect("written").expect("there is another one");
        assert_eq!(Vec::from_iter(consumer.slot.pending.lock().iter().cloned()), [Arc::from(path)]);
    }
}

async fn create_expiring_jobs(tree: &Tree) {
    let options = StreamOptions { ttl_seconds: Some(8), ..StreamOptions::default() };
    let jobs = Append { items: vec!["1".into(), "2".into()], ..Append::default() };
    tree.stream("jobs").create(options, jobs).await.expect("created");
}

#[tokio::test(start_paused = true)]
async fn the_progress_of_a_consumer_renews_the_time_to_live() {
    let (_site, _disk, tree) = opened(1).await;
    create_expiring_jobs(&tree).await;
    let (stream, consumer) = (tree.stream("jobs"), tree.consumer("q"));
    consumer.create(ConsumerOptions::new(Source::stream("jobs"))).await.expect("created");
    for number in 1..=2 {
        let lease = leased(&consumer, "worker").await;
        assert_eq!(lease.next.item.position.number, number);
        tokio::time::sleep(Duration::from_secs(6)).await;
        let done = [("jobs".to_owned(), lease.next.item.position)];
        let has_more = consumer.acknowledge(lease.epoch, &done, true).await.expect("acknowledged");
        assert_eq!(has_more, number == 1);
    }
    tokio::time::sleep(Duration::from_secs(5)).await;
    stream.existing().expect("the last acknowledgement has renewed it");
    tokio::time::sleep(Duration::from_secs(5)).await;
    assert_eq!(stream.info().expect("readable"), None);
}

#[tokio::test(start_paused = true)]
async fn a_consumer_without_progress_does_not_keep_a_stream() {
    let (_site, _disk, tree) = opened(1).await;
    create_expiring_jobs(&tree).await;
    tree.consumer("q").create(ConsumerOptions::new(Source::stream("jobs"))).await.expect("created");
    tokio::time::sleep(Duration::from_secs(10)).await;
    assert_eq!(tree.stream("jobs").info().expect("readable"), None);
}
