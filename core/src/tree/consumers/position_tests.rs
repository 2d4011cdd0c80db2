//! Tests what becomes of a consumer's position when streams are trimmed, deleted and created again.

use std::sync::Arc;
use std::time::Duration;

use super::records::ConsumerRecord;
use super::tests::{append, at, leased, opened};
use super::*;
use crate::disk::MemDisk;
use crate::error::ErrorKind;
use crate::tree::streams::{Append, Fork, StreamOptions, path_of_state, write};
use crate::tree::tests::{Site, letter_of, ready_groups};
use crate::tree::{ApplyTarget, Batch, Tree};

pub(super) async fn created(tree: &Tree, source: Source) -> Consumer {
    let consumer = tree.consumer("c");
    consumer.create(ConsumerOptions::new(source)).await.expect("created");
    consumer
}

/// Acknowledges items until none can be claimed, and returns them as `PATH:NUMBER`.
pub(super) async fn drain(consumer: &Consumer) -> Vec<String> {
    let mut items = Vec::new();
    while let Claimed::Leased(Lease { epoch, next }) = consumer.claim("worker").await.expect("claimed") {
        let mut next = Some(next);
        while let Some(item) = next {
            items.push(format!("{}:{}", item.stream, item.item.position.number));
            next =
                consumer.settle(epoch, at(&item), &Outcome::Ack, Batch::new(), true).await.expect("settled");
        }
    }
    items
}

fn info(consumer: &Consumer) -> ConsumerInfo {
    consumer.info().expect("readable").expect("it exists")
}

/// Lets the background task run, and returns the number of keys that the consumer has in addition to its record.
async fn progress_keys(tree: &Tree) -> usize {
    tokio::time::sleep(Duration::from_secs(1)).await;
    tree.scan(&keys::ConsumerKeys::new("c", None).checkpoint(""), None, usize::MAX).len()
}

#[tokio::test(start_paused = true)]
async fn items_trimmed_before_the_first_acknowledgement_pause_the_consumer() {
    let sources = [Source::stream("s"), Source::pattern("s*")];
    for source in sources.into_iter().flat_map(|source| [source.clone(), source.from_now()]) {
        for earlier in [0, 3] {
            let case = format!("{source:?} after {earlier} items");
            let (mut site, disk, tree) = opened(1).await;
            append(&tree, "s", 0..earlier).await;
            created(&tree, source.clone()).await;
            append(&tree, "s", 0..3).await;
            tree.stream("s").trim(earlier + 3).await.expect("trimmed");
            site.tasks.abort_and_join().await;
            let consumer = site.open(Arc::new(disk.crash(1))).await.expect("opens").consumer("c");

            assert_eq!(drain(&consumer).await, [""; 0], "{case}");
            assert_eq!(info(&consumer).fell_off_in.as_deref(), Some("s"), "{case}");
            assert_eq!(consumer.resume().await.expect_err(&case).kind(), ErrorKind::Conflict);
            assert_eq!(consumer.skip("too late").await.expect(&case).number, earlier + 2);
            let first = if source.is_from_now { earlier + 1 } else { 1 };
            let reason = format!("items {first} to {} were trimmed; too late", earlier + 2);
            assert_eq!(consumer.skipped(9).expect("readable")[0].reason, reason, "{case}");
            assert_eq!(drain(&consumer).await, [format!("s:{}", earlier + 3)], "{case}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn items_that_a_consumer_never_owed_may_be_trimmed() {
    for (source, expected) in [
        (Source::pattern("s*"), &["s1:3", "s1:4", "s2:3", "s2:4"][..]),
        (Source::pattern("s*").from_now(), &["s1:4", "s2:4"]),
    ] {
        let (_site, _disk, tree) = opened(2).await;
        append(&tree, "s1", 0..3).await;
        tree.stream("s1").trim(3).await.expect("trimmed");
        let consumer = created(&tree, source.clone()).await;
        append(&tree, "s1", [3]).await;
        tree.stream("s1").fork("s2", Fork::default()).await.expect("forked");
        if source.is_from_now {
            tree.stream("s1").trim(4).await.expect("trimmed");
        }
        assert_eq!(drain(&consumer).await, expected);
        assert_eq!(info(&consumer).state, ConsumerState::Idle);
    }
}

#[tokio::test(start_paused = true)]
async fn a_lost_position_shows_without_a_worker_and_a_restart_resolves_it() {
    let (_site, _disk, tree) = opened(3).await;
    let consumer = created(&tree, Source::pattern("s*")).await;
    append(&tree, "s", 0..2).await;
    tree.stream("s").trim(3).await.expect("trimmed");
    tokio::time::sleep(Duration::from_secs(31)).await;
    assert_eq!(tree.paused_consumers().len(), 1);
    assert_eq!(consumer.restart("other", None).await.expect_err("not read").kind(), ErrorKind::Invalid);
    consumer.restart("s", None).await.expect("restarted");
    append(&tree, "s", [2]).await;
    assert_eq!(drain(&consumer).await, ["s:3"]);
}

#[tokio::test(start_paused = true)]
async fn a_consumer_of_an_older_version_is_anchored_by_its_first_claim() {
    let (_site, _disk, tree) = opened(4).await;
    append(&tree, "s1", 0..2).await;
    tree.stream("s1").trim(2).await.expect("trimmed");
    let consumer = tree.consumer("c");
    let record = ConsumerRecord::new("a", ConsumerOptions::new(Source::pattern("s*")), String::new(), 0);
    assert!(consumer.write_if(Vec::new(), vec![(consumer.key(), write(&record))]).await.expect("written"));
    assert_eq!(drain(&consumer).await, ["s1:2"]);
    append(&tree, "s2", 0..2).await;
    tree.stream("s2").trim(2).await.expect("trimmed");
    assert!(matches!(consumer.claim("worker").await, Ok(Claimed::Paused(_))));
}

#[tokio::test(start_paused = true)]
async fn nothing_stays_of_a_deleted_or_removed_stream() {
    let (_site, _disk, tree) = opened(5).await;
    let consumer = created(&tree, Source::stream("listed").and_pattern("job/*")).await;
    for path in ["job/1", "job/2", "job/3", "listed"] {
        append(&tree, path, 0..2).await;
    }
    consumer.pause("").await.expect("paused");
    consumer.skip("").await.expect("skipped");
    assert_eq!(drain(&consumer).await.len(), 7);
    assert_eq!(progress_keys(&tree).await, 5);
    for path in ["job/1", "job/2"] {
        tree.stream(path).delete().await.expect("deleted");
    }
    consumer.change_streams(&[], &["listed".to_owned()]).await.expect("removed");
    assert_eq!(progress_keys(&tree).await, 1, "only the checkpoint of job/3");
    assert!(consumer.slot.pending.lock().is_empty() && consumer.slot.departed.lock().is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_deletion_that_the_consumer_did_not_see_is_found_after_a_restart() {
    let (mut site, disk, tree) = opened(6).await;
    let consumer = created(&tree, Source::pattern("job/*")).await;
    append(&tree, "job/1", [0]).await;
    append(&tree, "job/2", [0]).await;
    drain(&consumer).await;
    tree.0.consumers.existing.lock().clear();
    tree.stream("job/1").delete().await.expect("deleted");
    assert_eq!(progress_keys(&tree).await, 2);
    site.tasks.abort_and_join().await;
    let tree = site.open(Arc::new(disk.crash(6))).await.expect("opens");
    assert_eq!(progress_keys(&tree).await, 1);
    assert_eq!(drain(&tree.consumer("c")).await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn a_new_stream_at_a_used_path_is_read_from_its_first_item() {
    for source in [Source::stream("s"), Source::pattern("*"), Source::pattern("*").from_now()] {
        let (_site, _disk, tree) = opened(7).await;
        let consumer = created(&tree, source).await;
        append(&tree, "s", 0..3).await;
        drain(&consumer).await;
        let key = keys::ConsumerKeys::new("c", None).checkpoint("s");
        let old = tree.get(&key).expect("a checkpoint").value;
        tree.stream("s").delete().await.expect("deleted");
        append(&tree, "s", 0..2).await;
        assert_eq!(progress_keys(&tree).await, 0);
        // The result must not depend on the old checkpoint being removed in time.
        assert!(consumer.write_if(Vec::new(), vec![(key, old)]).await.expect("written"));
        assert_eq!(drain(&consumer).await, ["s:1", "s:2"]);
    }
}

#[tokio::test(start_paused = true)]
async fn an_item_whose_stream_is_deleted_under_the_worker_is_settled_once() {
    for is_recreated in [false, true] {
        let (_site, _disk, tree) = opened(8).await;
        let consumer = created(&tree, Source::pattern("s*")).await;
        append(&tree, "s1", [0]).await;
        append(&tree, "s2", [0]).await;
        let Lease { epoch, next } = leased(&consumer, "worker").await;
        tree.stream("s1").delete().await.expect("deleted");
        append(&tree, "s1", is_recreated.then_some(1)).await;
        assert_eq!(progress_keys(&tree).await, 1);
        let following = consumer.settle(epoch, at(&next), &Outcome::Ack, Batch::new(), true).await;
        let following = following.expect("settled").expect("there is another item");
        assert_eq!((&*following.stream, following.attempt), (if is_recreated { "s1" } else { "s2" }, 1));
        assert_eq!(progress_keys(&tree).await, 1);
        let repeated = consumer.settle(epoch, at(&next), &Outcome::Ack, Batch::new(), true).await;
        assert_eq!(repeated.expect_err("it was settled").kind(), ErrorKind::Conflict);
        tree.stream(&*following.stream).delete().await.expect("deleted");
        let repeated = consumer.settle(epoch, at(&next), &Outcome::Ack, Batch::new(), true).await;
        assert_eq!(repeated.expect_err("it is still settled").kind(), ErrorKind::Conflict);
    }
}

#[tokio::test(start_paused = true)]
async fn a_waiting_claim_ends_at_once_when_its_tree_or_consumer_is_deleted() {
    for deletes_tree in [false, true] {
        let (_site, _disk, tree) = opened(9).await;
        let consumer = created(&tree, Source::stream("s")).await;
        let started = tokio::time::Instant::now();
        let deletion = async {
            if deletes_tree { tree.end_for_good().await } else { consumer.remove().await.expect("removed") }
        };
        let (claimed, ()) =
            futures::join!(consumer.claim_within("worker", Duration::from_secs(60)), deletion);
        assert_eq!(claimed.expect_err("it is gone").kind(), ErrorKind::NotFound);
        assert!(started.elapsed() < Duration::from_secs(1));
    }
}

#[tokio::test(start_paused = true)]
async fn a_worker_needs_a_name_that_is_not_reserved() {
    let (_site, _disk, tree) = opened(10).await;
    let consumer = created(&tree, Source::stream("s")).await;
    append(&tree, "s", [0]).await;
    for name in ["", "task 1", &"w".repeat(257)] {
        assert_eq!(consumer.claim(name).await.expect_err(name).kind(), ErrorKind::Invalid);
    }
    assert_eq!(leased(&consumer, &"w".repeat(256)).await.next.attempt, 1);
}

#[tokio::test(start_paused = true)]
async fn an_unreadable_consumer_is_reported_as_a_consumer() {
    let (_site, _disk, tree) = opened(11).await;
    let consumer = tree.consumer("c");
    assert!(consumer.write_if(Vec::new(), vec![(consumer.key(), "\x02".into())]).await.expect("written"));
    let error = consumer.info().expect_err("its version is unknown");
    assert!(error.to_string().starts_with("the consumer \"c\""), "{error}");
    assert_eq!(tree.paused_consumers(), [("c".to_owned(), error.to_string())]);
}

#[tokio::test(start_paused = true)]
async fn a_position_that_an_older_version_lost_is_skipped_instead_of_an_intact_item() {
    let (_site, _disk, tree) = opened(12).await;
    let consumer = created(&tree, Source::pattern("s*")).await;
    append(&tree, "s2", [0]).await;
    drain(&consumer).await;
    append(&tree, "s1", [0]).await;
    append(&tree, "s2", 1..3).await;
    tree.stream("s2").trim(3).await.expect("trimmed");
    let (record, bytes) = consumer.own_record().expect("it exists");
    consumer.pause_if(&record, &bytes, "fell_off: it was trimmed", "").await.expect("paused");
    // A restart of the node forgets whose turn it is.
    *consumer.slot.turn.lock() = ("".into(), 0);
    assert_eq!(info(&consumer).fell_off_in.as_deref(), Some("s2"));
    consumer.skip("").await.expect("skipped");
    assert_eq!(drain(&consumer).await, ["s1:1", "s2:3"]);
}

#[tokio::test(start_paused = true)]
async fn skip_takes_the_item_of_the_worker_also_at_the_end_of_a_turn() {
    let (_site, _disk, tree) = opened(13).await;
    let consumer = created(&tree, Source::pattern("s*")).await;
    append(&tree, "s1", 0..100).await;
    append(&tree, "s2", [0]).await;
    let Lease { epoch, mut next } = leased(&consumer, "worker").await;
    while next.item.position.number < 100 {
        let following = consumer.settle(epoch, at(&next), &Outcome::Ack, Batch::new(), true).await;
        next = following.expect("settled").expect("there is another item");
    }
    tokio::time::sleep(std::time::Duration::from_secs(30)).await;
    assert_eq!(consumer.skip("it hangs").await.expect("skipped"), next.item.position);
    assert_eq!(drain(&consumer).await, ["s2:1"]);
}

#[tokio::test(start_paused = true)]
async fn a_waiting_worker_gets_an_item_as_soon_as_its_dead_letter_is_replayed() {
    for parks_state in [false, true] {
        let (_origin_site, _disk, origin) = opened(14).await;
        append(&origin, "s", [0]).await;
        origin.stream("s").trim(2).await.expect("trimmed");
        tokio::time::sleep(Duration::from_secs(1)).await;
        let earlier = ready_groups(&origin).await.len();
        append(&origin, "s", [1]).await;
        let groups = ready_groups(&origin).await;
        let mut parked = Vec::new();
        for (block, _) in &groups[earlier].blocks {
            for record in block.records().flatten() {
                if path_of_state(record.key).is_some() == parks_state {
                    parked.push(letter_of(&groups[earlier..], record.key));
                }
            }
        }
        assert_eq!(parked.len(), 1, "an append writes one item and one state");
        let dot = parked[0].dot();

        let mut site = Site::new("b", 15);
        let tree = site.open(Arc::new(MemDisk::new())).await.expect("opens");
        tree.enroll(&origin.identity().cluster, origin.identity().incarnation).await.expect("enrolled");
        tree.park(parked).await.expect("parked");
        tree.apply(groups).await.expect("applied");
        let consumer = created(&tree, Source::pattern("s*")).await;
        assert_eq!(consumer.claim("worker").await.expect("claimed"), Claimed::Nothing);
        let started = tokio::time::Instant::now();
        let (claimed, replayed) =
            futures::join!(consumer.claim_within("worker", Duration::from_secs(60)), tree.replay_letter(dot));
        replayed.expect("replayed");
        assert!(matches!(claimed, Ok(Claimed::Leased(lease)) if lease.next.item.value == "1"));
        assert!(started.elapsed() < Duration::from_secs(1));
    }
}

#[tokio::test(start_paused = true)]
async fn skip_drops_no_other_item_after_the_failed_stream_was_deleted() {
    let (_site, _disk, tree) = opened(14).await;
    let consumer = created(&tree, Source::pattern("s*")).await;
    append(&tree, "s1", [0]).await;
    append(&tree, "s2", [0]).await;
    let (record, bytes) = consumer.own_record().expect("it exists");
    consumer.pause_if(&record, &bytes, "its item failed", "s2").await.expect("paused");
    tree.stream("s2").delete().await.expect("deleted");
    assert_eq!(consumer.skip("").await.expect_err("nothing to skip").kind(), ErrorKind::Conflict);
    consumer.resume().await.expect("resumed");
    assert_eq!(drain(&consumer).await, ["s1:1"]);
}

#[tokio::test(start_paused = true)]
async fn repeating_an_acknowledged_position_does_not_renew_the_stream() {
    let (_site, _disk, tree) = opened(1).await;
    let options = StreamOptions { ttl_seconds: Some(10), ..StreamOptions::default() };
    let first = Append { items: vec!["x".into()], ..Append::default() };
    tree.stream("s").create(options, first).await.expect("created");
    let consumer = created(&tree, Source::stream("s")).await;
    let Ok(Claimed::Leased(lease)) = consumer.claim("worker").await else { panic!("there is an item") };
    let done = [("s".to_owned(), lease.next.item.position)];
    for _ in 0..4 {
        consumer.acknowledge(lease.epoch, &done, false).await.expect("acknowledged");
        tokio::time::sleep(Duration::from_secs(3)).await;
    }
    assert_eq!(tree.stream("s").info().expect("readable"), None);
}
