//! Tests key streams on one site: numbering, gaps, removed keys, refusals and consumers.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, sleep};

use super::KeySource;
use crate::disk::MemDisk;
use crate::error::{ErrorDetail, ErrorKind};
use crate::meta::{FaultyMeta, MemMeta};
use crate::record::Mutation;
use crate::tree::replication::verify::tests::{Near, ship};
use crate::tree::streams::{Append, Appended, Fork, Stream, StreamOptions, StreamStart};
use crate::tree::tests::{Site, letter_of, ready_groups};
use crate::tree::write::loss_causes;
use crate::tree::{
    ApplyTarget, Batch, Claimed, Consumer, ConsumerOptions, Outcome, Prefer, RepairOptions, RepairOutcome,
    Source, Tree,
};

const SECOND: Duration = Duration::from_secs(1);

async fn with_keys(site: &mut Site, disk: &MemDisk, names: &[&str]) -> Tree {
    let tree = site.open(Arc::new(disk.clone())).await.expect("opens");
    put(&tree, names).await;
    tree
}

/// Puts keys under `e/`, each with its name as the value.
async fn put(tree: &Tree, names: &[&str]) {
    for name in names {
        tree.put(format!("e/{name}"), (*name).to_owned()).await.expect("written");
    }
}

fn options(source: KeySource) -> StreamOptions {
    StreamOptions { keys: Some(source), ..StreamOptions::default() }
}

async fn create(tree: &Tree) -> Stream {
    let created = tree.stream("s").create(options(KeySource::new("e/")), Append::default()).await;
    assert!(matches!(created, Ok(Appended::Done(_))), "{created:?}");
    tree.stream("s")
}

/// Returns the available values, followed by `!` if the reader fell off.
fn read(stream: &Stream, from: StreamStart) -> String {
    let (mut reader, mut values) = (stream.read(from).expect("readable"), Vec::new());
    loop {
        match reader.take() {
            Ok(Some(item)) => values.push(String::from_utf8_lossy(&item.value).into_owned()),
            Ok(None) => return values.join(" "),
            Err(error) => {
                assert_eq!(error.detail(), Some(ErrorDetail::FellOff), "{error}");
                return values.join(" ") + "!";
            }
        }
    }
}

fn extent(stream: &Stream) -> (u64, u64, Option<u64>) {
    let info = stream.existing().expect("it exists");
    (info.first, info.last.number, info.gap)
}

async fn consumer(tree: &Tree, name: &str, source: Source) -> Consumer {
    tree.consumer(name).create(ConsumerOptions::new(source)).await.expect("created");
    tree.consumer(name)
}

async fn drain(consumer: &Consumer) -> Vec<u64> {
    let mut numbers = Vec::new();
    while let Claimed::Leased(lease) = consumer.claim("worker").await.expect("claimed") {
        let item = ("s", lease.next.item.position);
        consumer.settle(lease.epoch, item, &Outcome::Ack, Batch::new(), false).await.expect("settled");
        numbers.push(item.1.number);
    }
    numbers
}

#[tokio::test(start_paused = true)]
async fn keys_are_read_in_numeric_order_whatever_their_padding() {
    for (names, expected, first) in [
        (&["10", "8", "9", "11", "x", "9/1", "9x"][..], "8 9 10 11", 8),
        (&["0099", "0100", "101", "00000000000000000102"], "0099 0100 101 00000000000000000102", 99),
        (&["01", "1", "2"], "1 2", 1),
        (&["0", "1"], "0 1", 1),
        (&["99999999999999999999"], "", 1),
    ] {
        let mut site = Site::new("a", 1);
        let stream = create(&with_keys(&mut site, &MemDisk::new(), names).await).await;
        assert_eq!((read(&stream, StreamStart::Beginning).as_str(), extent(&stream).0), (expected, first));
    }
}

#[tokio::test(start_paused = true)]
async fn a_reader_waits_at_a_gap_and_wakes_when_it_is_filled() {
    let mut site = Site::new("a", 1);
    let tree = with_keys(&mut site, &MemDisk::new(), &["1", "3", "5", "8"]).await;
    let stream = create(&tree).await;
    assert_eq!((read(&stream, StreamStart::Beginning).as_str(), extent(&stream)), ("1", (1, 1, Some(2))));
    sleep(31 * SECOND).await;
    assert_eq!(tree.stream_admin().key_stream_gaps(30 * SECOND)[0].key, "e/2");

    let (mut reader, began) = (stream.read(StreamStart::Now).expect("readable"), Instant::now());
    let (item, ()) = tokio::join!(reader.next(), put(&tree, &["2"]));
    assert_eq!(item.expect("an item").value, "2");
    assert!(began.elapsed() < SECOND / 2, "the reader is woken, and does not poll");
    stream.trim(5).await.expect("trimmed");
    assert_eq!((extent(&stream), read(&stream, StreamStart::After(3))), ((5, 5, Some(6)), "!".into()));
    assert!(tree.get("e/1").is_some(), "a trim deletes no key");
    tree.delete("e/8").await.expect("deleted");
    sleep(2 * SECOND).await;
    assert_eq!(
        (extent(&stream), tree.stream_admin().key_stream_gaps(Duration::ZERO)),
        ((5, 5, None), vec![])
    );
    stream.trim(u64::MAX).await.expect("trimmed");
    put(&tree, &["6"]).await;
    assert_eq!(read(&stream, StreamStart::Beginning), "6");
}

#[tokio::test(start_paused = true)]
async fn an_overwrite_changes_an_item_and_a_delete_or_expiry_removes_it() {
    let (mut site, disk) = (Site::new("a", 1), MemDisk::new());
    let tree = with_keys(&mut site, &disk, &["1", "2", "3", "4"]).await;
    let (stream, worker) = (create(&tree).await, consumer(&tree, "c", Source::stream("s")).await);
    assert_eq!(drain(&worker).await, [1, 2, 3, 4]);
    tree.put("e/2", "new").await.expect("written");
    assert_eq!((read(&stream, StreamStart::Beginning), drain(&worker).await), ("1 new 3 4".into(), vec![]));

    let deadline_ms = Some(tree.0.clock.wall_millis() + 1_000);
    tree.append(&[Mutation { deadline_ms, ..Mutation::set("e/5", "5") }]).await.expect("written");
    put(&tree, &["6", "7"]).await;
    for key in ["e/1", "e/6"] {
        tree.delete(key).await.expect("deleted");
    }
    sleep(200 * SECOND).await;
    site.tasks.abort_and_join().await;
    let tree = site.open(Arc::new(disk.clone())).await.expect("opens");
    // The clock of a test site starts over too.
    sleep(200 * SECOND).await;
    let (stream, worker) = (tree.stream("s"), tree.consumer("c"));
    assert_eq!((extent(&stream), read(&stream, StreamStart::Beginning)), ((2, 7, None), "new 3 4!".into()));
    assert_eq!(read(&stream, StreamStart::After(6)), "7");
    assert_eq!(drain(&worker).await, [0; 0]);
    assert_eq!(worker.info().expect("readable").expect("there").fell_off_in.as_deref(), Some("s"));
    assert!(worker.info().expect("readable").expect("there").has_lost_keys);
    assert_eq!(worker.skip("").await.expect("skipped").number, 6);
    assert_eq!(drain(&worker).await, [7]);
    put(&tree, &["1"]).await;
    assert_eq!(extent(&stream).0, 1, "a key that is put again is an item again");
}

#[tokio::test(start_paused = true)]
async fn a_long_run_of_deleted_keys_is_passed() {
    let mut site = Site::new("a", 1);
    let tree = with_keys(&mut site, &MemDisk::new(), &[]).await;
    for batch in 0..100 {
        let keys = (1..=50).map(|n| Mutation::set(format!("e/{:04}", batch * 50 + n), ""));
        tree.append(&keys.collect::<Vec<_>>()).await.expect("written");
    }
    let stream = create(&tree).await;
    assert_eq!(extent(&stream), (1, 5_000, None));
    assert!(tree.0.applied.read().stream_bytes() < 1_000, "nothing is copied");
    tree.delete_range("e/", "e/4990").await.expect("deleted");
    assert_eq!(extent(&stream), (4_990, 5_000, None));
}

#[tokio::test(start_paused = true)]
async fn consumers_start_where_they_ask_and_may_delete_their_keys() {
    let mut site = Site::new("a", 1);
    let tree = with_keys(&mut site, &MemDisk::new(), &["7", "8"]).await;
    let earlier = consumer(&tree, "earlier", Source::pattern("*").shared()).await;
    let stream = create(&tree).await;
    let from_now = consumer(&tree, "now", Source::pattern("*").from_now()).await;
    assert_eq!((drain(&earlier).await, drain(&from_now).await), (vec![7, 8], vec![]));
    put(&tree, &["9"]).await;
    assert_eq!((drain(&earlier).await, drain(&from_now).await), (vec![9], vec![9]));

    let queue = consumer(&tree, "queue", Source::stream("s")).await;
    for number in 7..=10 {
        put(&tree, &["10"]).await;
        let Ok(Claimed::Leased(lease)) = queue.claim("worker").await else { panic!("item {number} is due") };
        let mut effects = Batch::new();
        effects.delete(format!("e/{number}"));
        let item = ("s", lease.next.item.position);
        assert_eq!(item.1.number, number);
        queue.settle(lease.epoch, item, &Outcome::Ack, effects, false).await.expect("settled");
    }
    assert_eq!(extent(&stream), (11, 10, None));
    put(&tree, &["11"]).await;
    assert_eq!(drain(&queue).await, [11]);
}

#[tokio::test(start_paused = true)]
async fn appends_forks_and_bad_prefixes_are_refused_and_deleting_keeps_the_keys() {
    let mut site = Site::new("a", 1);
    let tree = with_keys(&mut site, &MemDisk::new(), &["1"]).await;
    let stream = create(&tree).await;
    let mut batch = Batch::new();
    batch.append("s", "x");
    for refused in [
        stream.append("x").await.map(drop),
        stream.write(Append { closes: true, ..Append::default() }).await.map(drop),
        stream.fork("f", Fork::default()).await.map(drop),
        tree.commit(batch).await.map(drop),
    ] {
        let error = refused.expect_err("refused");
        assert!(error.kind() == ErrorKind::Conflict && error.to_string().contains("\"e/2\""), "{error}");
    }
    let too_high = KeySource::new("e/").starting_at(u64::MAX);
    for source in [KeySource::new(""), KeySource::new("e1"), KeySource::new("e".repeat(201)), too_high] {
        let created = tree.stream("t").create(options(source), Append::default()).await;
        assert_eq!(created.expect_err("invalid").kind(), ErrorKind::Invalid);
    }
    let chain = stream.chain().expect("readable");
    let stored = stream.stored_state(chain.stretches.last().expect("it exists")).expect("readable");
    assert!(stored.closed && stored.last == 0, "version 0.2 sees a closed stream without items");

    stream.delete().await.expect("deleted");
    sleep(2 * SECOND).await;
    assert!(tree.get("e/1").is_some() && tree.0.streams.key_streams.all().is_empty());
    assert_eq!(stream.append("x").await.expect("the path is free").number, 1);
}

#[tokio::test(start_paused = true)]
async fn an_overwrite_right_after_a_start_is_noticed_among_many_harmless_ones() {
    // A retry, the next item and a key after a gap are harmless.
    for (key, value, losses) in [("e/2", "other", 1), ("e/2", "2", 0), ("e/3", "3", 0), ("e/5", "other", 0)] {
        let (mut site, disk) = (Site::new("a", 1), MemDisk::new());
        let tree = with_keys(&mut site, &disk, &["1", "2", "5"]).await;
        create(&tree).await;
        let after_gap = |value: &'static str| -> Vec<Mutation> {
            (10..50).map(|number| Mutation::set(format!("e/{number}"), value)).collect()
        };
        tree.append(&after_gap("first")).await.expect("written");
        // The puts would overtake a search in the background.
        for number in 0..100 {
            let other = tree.stream(format!("other/{number}"));
            other.create(StreamOptions::default(), Append::default()).await.expect("created");
        }
        site.tasks.abort_and_join().await;
        let tree = site.open(Arc::new(disk.clone())).await.expect("opens");
        for harmless in ["second", "third"] {
            tree.append(&after_gap(harmless)).await.expect("written");
        }
        tree.put(key, value).await.expect("written");
        sleep(3 * SECOND).await;
        assert_eq!(tree.loss_notes().all().len(), losses, "{key} = {value}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_replay_finds_an_overwrite_whose_note_was_not_stored() {
    // A retry, a trimmed item and a key after a gap are harmless.
    for (key, value, losses) in
        [("e/2", "other", 1), ("e/2", "2", 0), ("e/1", "other", 0), ("e/5", "other", 0)]
    {
        for has_snapshot in [false, true] {
            let (mut site, disk) = (Site::new("a", 1), MemDisk::new());
            let tree = with_keys(&mut site, &disk, &["1", "2", "5"]).await;
            create(&tree).await.trim(2).await.expect("trimmed");
            for (path, items) in [("brief", 1), ("long", 40), ("tail", 1)] {
                for _ in 0..items {
                    tree.stream(path).append("item").await.expect("appended");
                }
            }
            if has_snapshot {
                tree.snapshot().await.expect("written");
            }
            // This run has no metadata store, so its note is lost.
            tree.put(key, value).await.expect("written");
            site.tasks.abort_and_join().await;
            let tree = site.open(Arc::new(disk.clone())).await.expect("opens");
            tree.partners().load_partners(Arc::new(MemMeta::new())).await.expect("loaded");
            assert_eq!(tree.loss_notes().all().len(), losses, "{key} = {value}, snapshot: {has_snapshot}");
        }
    }
}

/// Returns a tree with a key stream, a peer that has written its only item, and the metadata of the first.
async fn with_peer(sites: &mut [Site; 2], sent: &mut usize) -> (Tree, Tree, FaultyMeta) {
    let peer = with_keys(&mut sites[0], &MemDisk::new(), &["1"]).await;
    let tree = with_keys(&mut sites[1], &MemDisk::new(), &[]).await;
    let meta = FaultyMeta::new(Arc::new(MemMeta::new()));
    tree.partners().load_partners(Arc::new(meta.clone())).await.expect("loaded");
    let stream = create(&tree).await;
    ship(&peer, &tree, sent).await;
    assert_eq!(read(&stream, StreamStart::Beginning), "1");
    sleep(5 * SECOND).await;
    (tree, peer, meta)
}

#[tokio::test(start_paused = true)]
async fn a_repair_reports_an_item_that_it_replaces_but_not_one_that_it_restores() {
    for is_replaced in [false, true] {
        let mut sites = [Site::new("a", 1), Site::new("b", 2)];
        let (tree, peer, meta) = Box::pin(with_peer(&mut sites, &mut 0)).await;
        // A repair restores a lost key only from a peer that has all later writes, such as the stream's creation.
        let (me, mut own) = (tree.identity(), ready_groups(&tree).await);
        own.retain_mut(|group| {
            group.blocks.retain(|(block, _)| block.origin() == me.origin());
            !group.blocks.is_empty()
        });
        peer.enroll(&me.cluster, me.incarnation).await.expect("enrolled");
        peer.apply(own).await.expect("applied");
        peer.advance(me.origin(), tree.0.writer.local_promise().await.expect("nothing is in flight"));
        let (peer, barred) = (Near(peer), BTreeSet::new());
        let options = RepairOptions { prefer: Some(Prefer::There), ..RepairOptions::default() };
        if is_replaced {
            assert!(tree.flip_value(b"e/1"));
            meta.fail_commits_after(0);
            tree.comparisons()
                .repair_from(&peer, &options, &barred)
                .await
                .expect_err("the note cannot be stored");
            meta.heal();
        } else {
            assert!(tree.lose_key(b"e/1"));
        }
        let report = tree.comparisons().repair_from(&peer, &options, &barred).await.expect("repaired");
        assert_eq!(report.count(RepairOutcome::Repaired), 1);
        assert_eq!(tree.loss_notes().all().contains_key(&loss_causes::OVERWRITTEN_ITEM.id), is_replaced);
    }
}

#[tokio::test(start_paused = true)]
async fn a_dead_letter_replaces_an_item_only_after_storing_the_report() {
    for (value, is_replaced) in [("1", false), ("other", true)] {
        let (mut sites, mut sent) = ([Site::new("a", 1), Site::new("b", 2)], 0);
        let (tree, peer, meta) = Box::pin(with_peer(&mut sites, &mut sent)).await;
        peer.put("e/1", value).await.expect("written");
        let letter = letter_of(&ready_groups(&peer).await[sent..], "e/1");
        tree.park(vec![letter.clone()]).await.expect("parked");
        ship(&peer, &tree, &mut sent).await;
        // The write may have been reported when it arrived, but readers have still got the first value since then.
        tree.loss_notes().accept_all(tree.size().log.next).await.expect("accepted");
        if is_replaced {
            meta.fail_commits_after(0);
            tree.replay_letter(letter.dot()).await.expect_err("the note cannot be stored");
            meta.heal();
        }
        tree.replay_letter(letter.dot()).await.expect("replayed");
        assert_eq!(read(&tree.stream("s"), StreamStart::Beginning), value);
        assert_eq!(tree.loss_notes().all().contains_key(&loss_causes::OVERWRITTEN_ITEM.id), is_replaced);
    }
}
