//! Tests failovers and the record of workers on a single site. The simulation covers several sites.

use std::time::Duration;

use tokio::time::sleep;

use crate::error::ErrorDetail;
use crate::id::ClusterId;
use crate::record::Mutation;
use crate::tree::consumers::keys::{self, LATER_EPOCHS};
use crate::tree::consumers::position_tests::{created, drain};
use crate::tree::consumers::tests::{append, at, leased, opened};
use crate::tree::{Batch, Consumer, Outcome, Source};

fn sources() -> [Source; 2] {
    [Source::pattern("s*"), Source::pattern("s*").shared()]
}

async fn lose_home(consumer: &Consumer) {
    consumer.move_to(&ClusterId::new("lost").expect("a name")).await.expect("moved");
}

#[tokio::test(start_paused = true)]
async fn a_failover_keeps_the_progress_ends_the_leases_and_is_exported() {
    for source in sources() {
        // A clock starts when its site is opened, and that of the target must not be behind.
        let (_site, _disk, target) = opened(2).await;
        sleep(Duration::from_secs(1)).await;
        let (_site, _disk, tree) = opened(1).await;
        append(&tree, "s", 0..4).await;
        let consumer = created(&tree, source).await;
        consumer.pause("").await.expect("paused");
        consumer.skip("bad").await.expect("skipped");
        for number in [2, 3] {
            let old = leased(&consumer, "old").await;
            lose_home(&consumer).await;
            let refused = consumer.claim("worker").await.expect_err("its home is away").to_string();
            assert!(refused.contains("consumers failover c"), "{refused}");
            assert_eq!(tree.consumers_with_home("lost").expect("readable"), ["c"]);
            assert_eq!(tree.take_over_consumers("lost").await.expect("taken over"), ["c"]);
            assert_eq!(tree.take_over_consumers("lost").await.expect("repeated"), [""; 0]);
            let late = consumer.settle(old.epoch, at(&old.next), &Outcome::Ack, Batch::new(), true).await;
            assert_eq!(late.expect_err("its lease has ended").detail(), Some(ErrorDetail::Fenced));
            let new = leased(&consumer, "new").await;
            assert!(new.epoch > old.epoch && new.next.item.position.number == number, "{new:?}");
            consumer
                .settle(new.epoch, at(&new.next), &Outcome::Ack, Batch::new(), false)
                .await
                .expect("done");
        }
        assert_eq!(tree.consumers("", None, 9).expect("readable").len(), 1);

        leased(&consumer, "a worker of the source").await;
        let mut export = tree.transfers().export_streams().expect("exported");
        target.transfers().import_streams(&export.next_page().expect("readable")).await.expect("imported");
        assert_eq!(target.consumer("c").skipped(9).expect("readable").len(), 1);
        assert_eq!(drain(&target.consumer("c")).await, ["s:4"]);
    }
}

#[tokio::test(start_paused = true)]
async fn an_interrupted_takeover_leaves_no_keys_and_neither_does_a_removal() {
    let (_site, _disk, tree) = opened(3).await;
    append(&tree, "s", [0]).await;
    let consumer = created(&tree, Source::stream("s")).await;
    drain(&consumer).await;
    lose_home(&consumer).await;
    let interrupted = consumer
        .in_epoch(Some(tree.0.streams.new_epoch(&tree.0.clock, &tree.0.limits).await.expect("an epoch")));
    let copied = Mutation::set(interrupted.keys.checkpoint("s"), "\x01");
    assert!(consumer.mutate_if(Vec::new(), vec![copied]).await.expect("written"));
    consumer.take_over().await.expect("taken over");
    let later_keys = || tree.scan(&keys::of_name(LATER_EPOCHS, "c"), None, 9).len();
    assert_eq!(later_keys(), 2, "the record and one checkpoint");
    consumer.remove().await.expect("removed");
    assert_eq!((later_keys(), tree.consumers("", None, 9).expect("readable")), (0, Vec::new()));
    assert_eq!(drain(&created(&tree, Source::stream("s")).await).await, ["s:1"]);
}

#[tokio::test(start_paused = true)]
async fn a_late_write_of_the_former_home_does_not_take_the_consumer_back() {
    let (_site, _disk, tree) = opened(4).await;
    let consumer = created(&tree, Source::stream("s")).await;
    lose_home(&consumer).await;
    let first = consumer.in_epoch(None);
    let of_former_home = tree.get(first.key()).expect("a record").value;
    consumer.take_over().await.expect("taken over");
    assert!(first.write_if(Vec::new(), vec![(first.key(), of_former_home)]).await.expect("written"));
    assert_eq!(consumer.info().expect("readable").expect("it exists").home, "a");
}

#[tokio::test(start_paused = true)]
async fn items_without_a_worker_are_reported_with_the_worker_that_left() {
    for source in sources() {
        let (_site, _disk, tree) = opened(5).await;
        append(&tree, "s", 0..3).await;
        let consumer = created(&tree, source).await;
        let waiting = || {
            tree.consumer_admin().show_consumers();
            let info = tree.consumers_without_worker(9).pop();
            let items = info.as_ref().map_or(0, |info| info.items_without_worker);
            assert_eq!(u64::try_from(tree.0.consumers.gauges.without_worker.get()), Ok(items));
            info.map(|info| (items, info.last_worker.unwrap_or_default()))
        };
        assert_eq!(waiting(), Some((3, String::new())));
        let lease = leased(&consumer, "polite").await;
        assert_eq!(waiting(), None);
        consumer
            .settle(lease.epoch, at(&lease.next), &Outcome::Ack, Batch::new(), false)
            .await
            .expect("done");
        assert_eq!(waiting(), Some((2, "polite".into())));

        leased(&consumer, "killed").await;
        let expires_ms = tree.0.clock.shown_millis() + 30_000;
        sleep(Duration::from_secs(100)).await;
        let (stored, _) = consumer.stored_record().expect("readable").expect("it exists");
        assert!(stored.last_worker == "killed" && stored.left_ms.abs_diff(expires_ms) < 1_000, "{stored:?}");
        assert_eq!(waiting(), Some((2, "killed".into())));
    }
}

#[tokio::test(start_paused = true)]
async fn an_old_failure_in_a_deleted_stream_does_not_prevent_a_skip() {
    for succeeds_later in [false, true] {
        let (_site, _disk, tree) = opened(6).await;
        append(&tree, "s1", [0]).await;
        let consumer = created(&tree, Source::pattern("s*")).await;
        let (lease, failed) = (leased(&consumer, "worker").await, Outcome::failed("once"));
        consumer.settle(lease.epoch, at(&lease.next), &failed, Batch::new(), false).await.expect("settled");
        sleep(Duration::from_secs(2)).await;
        if succeeds_later {
            assert_eq!(drain(&consumer).await, ["s1:1"]);
            consumer.pause("").await.expect("paused");
        }
        tree.stream("s1").delete().await.expect("deleted");
        append(&tree, "s2", 0..2).await;
        consumer.pause("").await.expect("paused");
        consumer.skip("").await.expect("the consumer is not stopped in the deleted stream");
        assert_eq!(drain(&consumer).await, ["s2:2"]);
    }
}
