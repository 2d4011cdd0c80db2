//! Tests of streams on a single site. The simulation covers multiple sites.

use crate::tree::Batch;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use parking_lot::Mutex;

use super::keys;
use super::records::{EpochRecord, StreamState, read, write, write_item};
use super::*;
use crate::contract::stream_keys::STREAMS;
use crate::disk::MemDisk;
use crate::error::{ErrorDetail, ErrorKind};
use crate::id::{ClusterId, Hlc};
use crate::random::Random;
use crate::record::{Interest, Kind};
use crate::tree::tests::Site;
use crate::tree::{Event, ObservedWrite, Observer, Operation, Start, Tree};

pub(super) async fn opened(seed: u64) -> (Site, MemDisk, Tree) {
    let (mut site, disk) = (Site::new("a", seed), MemDisk::new());
    let tree = site.open(Arc::new(disk.clone())).await.expect("opens");
    (site, disk, tree)
}

/// Everything that is there, by number.
pub(super) fn items(tree: &Tree, path: &str) -> Vec<(u64, Bytes)> {
    let mut reader = tree.stream(path).read(StreamStart::Beginning).expect("readable");
    std::iter::from_fn(|| reader.take().expect("readable"))
        .map(|item| (item.position.number, item.value))
        .collect()
}

#[test]
fn keys_and_values_are_these_bytes_for_ever() {
    let epoch = StreamEpoch { begun: Hlc::new(0x0102), site: 0xa1a2_a3a4 };
    let prefix = b"\xff\x8f\xf0\x6a\x43\xaa\x9d\xfcsmail/eu\0\0\0\0\0\0\0\x01\x02\xa1\xa2\xa3\xa4";
    let item = keys::of_item("mail/eu", epoch, 258);
    assert_eq!(item, [&prefix[..], b"i\0\0\0\0\0\0\x01\x02"].concat());
    assert_eq!(keys::of_part("mail/eu", epoch, keys::Part::State), [&prefix[..], b"b"].concat());
    assert_eq!(keys::parse(&item), Some(("mail/eu", epoch, &b"i\0\0\0\0\0\0\x01\x02"[..])));
    let from = StreamPosition { epoch, number: 7 };
    let record = EpochRecord::new("eu", Some(from), StreamOptions::default());
    let bytes = b"\x01\x0a\x02eu\x12\x0c\0\0\0\0\0\0\x01\x02\xa1\xa2\xa3\xa4\x18\x07";
    assert_eq!(write(&record), &bytes[..]);
    assert_eq!(read::<EpochRecord>("", bytes).expect("it is whole").continues(), Some(from));
    assert_eq!(
        write(&StreamState { last: 300, first: 2, deleted: true, ended: true, ..StreamState::default() }),
        &b"\x01\x08\xac\x02\x10\x02\x18\x01\x20\x01"[..]
    );
    assert_eq!(write_item(b"v"), &b"\x01v"[..]);
    let newer = read::<StreamState>("mail/eu", b"\x02").expect_err("of a newer version");
    assert!(newer.to_string().contains("upgrade"), "{newer}");
    let text = "0000000000000102a1a2a3a4_0000000000000007";
    assert_eq!(from.to_string(), text);
    assert_eq!(text.parse::<StreamPosition>().expect("a position"), from);
    for bad in [
        "",
        "-1",
        "0000000000000102a1a2a3a4_+000000000000007",
        &text[1..],
        "0000000000000102a1a2a3aä_000000000000007",
    ] {
        assert!(bad.parse::<StreamPosition>().is_err(), "{bad}");
    }
}

#[tokio::test(start_paused = true)]
async fn numbers_are_dense_and_answered_items_are_there_after_a_crash() {
    for seed in 0..20 {
        let (mut site, mut disk, mut tree) = opened(seed).await;
        let random = Random::from_seed(seed);
        let mut answered: Vec<(StreamPosition, String)> = Vec::new();
        for round in 0..6 {
            let stream = tree.stream("s");
            // Some callers leave before their answer.
            let appends =
                (0..12).map(|n| {
                    let (item, patience) =
                        (format!("{round}-{n}"), Duration::from_micros(random.below(9_000)));
                    let append = stream.append(item.clone());
                    async move {
                        Some((tokio::time::timeout(patience, append).await.ok()?.expect("appended"), item))
                    }
                });
            let beside = tree.put("plain", "v");
            let (done, plain) = tokio::join!(futures::future::join_all(appends), beside);
            plain.expect("written");
            answered.extend(done.into_iter().flatten());
            site.tasks.abort_and_join().await;
            disk = disk.crash(random.next_u64());
            tree = site.open(Arc::new(disk.clone())).await.expect("opens");
        }
        let there = items(&tree, "s");
        let numbers: Vec<u64> = there.iter().map(|(number, _)| *number).collect();
        assert_eq!(numbers, (1..=there.len() as u64).collect::<Vec<_>>(), "seed {seed}");
        for (position, item) in &answered {
            let found = &there[usize::try_from(position.number).expect("small") - 1].1;
            assert_eq!(found, item, "seed {seed}: {position}");
        }
        assert!(answered.len() > 10, "seed {seed}");
        assert_eq!(tree.stream("s").left_out(10).expect("readable"), []);
    }
}

#[derive(Default)]
struct Noted(Mutex<Vec<Bytes>>);

impl Observer for Noted {
    fn applied(&self, write: &ObservedWrite<'_>) {
        self.0.lock().push(Bytes::copy_from_slice(write.record.key));
    }
}

#[tokio::test(start_paused = true)]
async fn streams_are_no_keys_to_whoever_does_not_ask_for_them() {
    let (_site, _disk, tree) = opened(1).await;
    let noted = Arc::new(Noted::default());
    let _observing = tree.observe(noted.clone());
    let mut changes = tree.changes(Start::Now);
    tree.stream("s").append("item").await.expect("appended");
    let plain: [&[u8]; 3] = [b"a", b"\xfe", b"\xff\xff"];
    for key in plain {
        tree.put(key, "v").await.expect("written");
    }
    let rows = |limit| tree.scan(b"", None, limit).into_iter().map(|row| row.key).collect::<Vec<_>>();
    assert_eq!(rows(10), plain);
    assert_eq!((rows(2).len(), tree.page(b"", Some(b"\xfe"), (1, 9)).more), (2, false));
    assert_eq!(tree.scan(b"\xff", None, 9).len(), 1);
    assert_eq!(*noted.0.lock(), plain);
    for key in plain {
        let Event::Change(change) = changes.next().await.expect("readable") else { panic!("no change") };
        assert_eq!(change.key, key);
    }
    let (prefix, mut all) = (Bytes::from_static(&STREAMS), tree.changes(Start::Beginning));
    for key in plain {
        let Event::Change(change) = all.next().await.expect("readable") else { panic!("no change") };
        assert_eq!(change.key, key);
    }
    let kept = tree.scan(&prefix, None, 10);
    assert_eq!(kept.len(), 3, "epoch, state and item are there for who asks");
    let refused = [
        tree.put(kept[0].key.clone(), "x").await,
        tree.commit(Batch::from_iter([Operation::Delete(kept[1].key.clone())]))
            .await
            .map(|committed| committed.version),
        tree.delete_range(prefix, kept[2].key.clone()).await,
    ];
    for refused in refused {
        assert_eq!(refused.expect_err("it belongs to a stream").kind(), ErrorKind::Refused);
    }
    // A range across them leaves them.
    tree.delete_range("a", &b"\xff\xff\x01"[..]).await.expect("deleted");
    let Event::Change(range) = changes.next().await.expect("readable") else { panic!("no change") };
    assert_eq!(range.kind, Kind::DeleteRange);
    assert_eq!((rows(10).len(), items(&tree, "s").len()), (0, 1));
}

#[tokio::test(start_paused = true)]
async fn a_reader_follows_and_is_told_when_its_place_is_gone() {
    let (_site, _disk, tree) = opened(2).await;
    let (stream, other) = (tree.stream("s"), tree.stream("s/other"));
    let mut early = stream.read(StreamStart::Beginning).expect("nothing is there yet");
    assert!(early.next().now_or_never().is_none());
    other.append("of another path").await.expect("appended");
    assert!(early.take().expect("readable").is_none());
    let (item, position) = tokio::join!(early.next(), stream.append("1"));
    let first = item.expect("read");
    assert_eq!((first.position, &first.value[..]), (position.expect("appended"), &b"1"[..]));
    let last = stream.append_all(vec!["2".into(), "3".into(), "4".into()]).await.expect("appended");
    assert_eq!(last.number, 4);
    let mut readers = [StreamStart::After(1), StreamStart::Behind(first.position), StreamStart::Now]
        .map(|start| stream.read(start).expect("readable"));
    assert_eq!(readers[0].next().await.expect("read").value, "2");
    stream.trim(3).await.expect("trimmed");
    assert_eq!(items(&tree, "s"), [(3, "3".into()), (4, "4".into())]);
    assert_eq!(readers[0].next().await.expect("the next one is kept").value, "3");
    let fell_off = readers[1].next().await.expect_err("it was trimmed");
    assert_eq!(fell_off.detail(), Some(ErrorDetail::FellOff));
    assert!(fell_off.to_string().contains("number 3"), "{fell_off}");
    stream.delete().await.expect("deleted");
    assert_eq!((stream.info().expect("readable"), items(&tree, "s").len()), (None, 0));
    assert_eq!(readers[0].next().await.expect_err("deleted").detail(), Some(ErrorDetail::FellOff));
    assert_eq!(stream.trim(1).await.expect_err("there is none").kind(), ErrorKind::NotFound);
    let anew = stream.append("anew").await.expect("appended");
    assert!(anew.number == 1 && anew.epoch > last.epoch);
    let paths = |after| tree.streams("s", after, 10).expect("readable").into_iter().map(|info| info.path);
    assert_eq!(paths(None).collect::<Vec<_>>(), ["s", "s/other"]);
    assert_eq!(paths(Some("s")).collect::<Vec<_>>(), ["s/other"]);
}

#[tokio::test(start_paused = true)]
async fn what_cannot_be_an_item_is_refused_before_it_is_written() {
    let (mut site, disk, tree) = opened(3).await;
    let kind = |refused: Result<StreamPosition, crate::error::Error>| refused.expect_err("refused").kind();
    for path in ["", "a\0b", &"x".repeat(keys::MAX_PATH_BYTES + 1)] {
        assert_eq!(kind(tree.stream(path).append("x").await), ErrorKind::Invalid, "{path}");
    }
    let stream = tree.stream("x".repeat(keys::MAX_PATH_BYTES));
    assert_eq!(kind(stream.append_all(Vec::new()).await), ErrorKind::Invalid);
    assert_eq!(kind(stream.append(vec![0; site.limits.max_record_bytes]).await), ErrorKind::TooLarge);
    site.interest = Interest::new(["eu/"]).expect("fine");
    let tree = site.open(Arc::new(disk)).await.expect("opens");
    assert_eq!(kind(tree.stream("s").append("x").await), ErrorKind::Invalid, "only some keys are held here");
}

/// Seed 1000 of the simulation: an item went into the old epoch while the next one was being begun, and was left out.
#[tokio::test(start_paused = true)]
async fn an_item_that_comes_while_an_epoch_begins_is_kept() {
    let peer = ClusterId::new("b").expect("a name");
    for seed in 0..60 {
        let (mut site, disk, tree) = opened(seed).await;
        tree.stream("s").append("0").await.expect("appended");
        let (tree, random) = (site.open(Arc::new(disk)).await.expect("opens"), Random::from_seed(seed));
        tree.stream_admin().declare_receivers([peer.clone()].into());
        let stream = tree.stream("s");
        let pause = |most| tokio::time::sleep(Duration::from_micros(random.below(most)));
        let (early, late) = (pause(3_000), pause(3_000));
        let begins = async {
            early.await;
            stream.append("1").await
        };
        let goes_on = async {
            late.await;
            tree.meet(&peer);
            stream.append("2").await
        };
        let (one, two) = tokio::join!(begins, goes_on);
        let mut numbers = [one.expect("appended").number, two.expect("appended").number];
        numbers.sort_unstable();
        assert_eq!((numbers, items(&tree, "s").len()), ([2, 3], 3), "seed {seed}");
        assert_eq!(stream.left_out(9).expect("readable"), [], "seed {seed}");
    }
}

/// The rules of producers and of an end, by what each append is answered.
#[tokio::test(start_paused = true)]
async fn a_retry_appends_once_and_refusals_rest_on_durable_writes() {
    let (mut site, disk, tree) = opened(5).await;
    let stream = tree.stream("s");
    let from = |id: &str, epoch, sequence| Append {
        items: vec!["x".into()],
        producer: Some(StreamProducer { id: id.into(), epoch, sequence }),
        ..Append::default()
    };
    let number = |appended: Result<Appended, crate::error::Error>| match appended.expect("answered") {
        Appended::Done(last) => last.number,
        other => panic!("{other:?}"),
    };
    assert_eq!(stream.write(from("p", 0, 0)).await.expect("answered"), Appended::Missing);
    let options = StreamOptions { content_type: "text/plain".into(), ..StreamOptions::default() };
    assert_eq!(number(stream.create(options.clone(), Append::default()).await), 0);
    assert_eq!(stream.create(options.clone(), from("p", 0, 0)).await.expect("answered"), Appended::Exists);
    assert_eq!(stream.info().expect("readable").expect("it is there").options, options);
    assert_eq!(number(stream.write(from("p", 0, 0)).await), 1);
    assert_eq!(number(stream.write(from("p", 0, 1)).await), 2);
    // Two at once: one of them is the repetition.
    let (one, two) = tokio::join!(stream.write(from("p", 0, 2)), stream.write(from("p", 0, 2)));
    let answers = [one, two].map(|answer| answer.expect("answered"));
    assert_eq!(answers.iter().filter(|answer| matches!(answer, Appended::Done(_))).count(), 1, "{answers:?}");
    assert!(
        answers.iter().any(|answer| matches!(answer, Appended::Repeated { sequence: 2, .. })),
        "{answers:?}"
    );
    let gap = |expected, begins| Appended::Gap { expected, begins };
    for (append, answer) in
        [(from("p", 0, 4), gap(3, false)), (from("p", 1, 1), gap(0, true)), (from("q", 0, 1), gap(0, false))]
    {
        assert_eq!(stream.write(append).await.expect("answered"), answer);
    }
    assert_eq!(number(stream.write(from("p", 3, 0)).await), 4);
    assert_eq!(stream.write(from("p", 2, 0)).await.expect("answered"), Appended::Fenced(3));
    let ordered = |sequence: &str| Append { sequence: Some(sequence.into()), ..from("q", 0, 0) };
    assert_eq!(number(stream.write(ordered("b")).await), 5);
    let late = Append { producer: None, ..ordered("a") };
    assert_eq!(stream.write(late).await.expect("answered"), Appended::Behind);

    // All of it holds after a restart, in the epoch that begins then.
    drop(stream);
    let tree = site.open(Arc::new(disk)).await.expect("opens");
    tree.stream_admin().declare_receivers([ClusterId::new("b").expect("a name")].into());
    let stream = tree.stream("s");
    let Appended::Repeated { sequence: 0, .. } = stream.write(from("p", 3, 0)).await.expect("answered")
    else {
        panic!("it was sent before");
    };
    assert_eq!(number(stream.write(Append { closes: true, ..from("p", 3, 1) }).await), 6);
    assert_eq!(stream.info().expect("readable").expect("it is there").options, options);
    let last = stream.info().expect("readable").expect("it is there").last;
    assert_eq!(stream.write(from("p", 3, 2)).await.expect("answered"), Appended::Closed(last));
    let again = Append { closes: true, ..Append::default() };
    assert_eq!(stream.write(again).await.expect("answered"), Appended::Done(last));
    assert_eq!(stream.append("x").await.expect_err("closed").kind(), ErrorKind::Conflict);
    assert_eq!(items(&tree, "s").len(), 6);
}

#[tokio::test(start_paused = true)]
async fn a_stream_with_a_time_to_live_goes_when_nobody_has_used_it_so_long() {
    let (_site, _disk, tree) = opened(6).await;
    let stream = tree.stream("s");
    let options = StreamOptions { ttl_seconds: Some(2), ..StreamOptions::default() };
    let first = Append { items: vec!["x".into()], ..Append::default() };
    stream.create(options, first).await.expect("created");
    for _ in 0..3 {
        tokio::time::sleep(Duration::from_millis(1_900)).await;
        stream.visit().await.expect("noted");
    }
    assert_eq!(items(&tree, "s").len(), 1);
    tokio::time::sleep(Duration::from_millis(2_500)).await;
    assert_eq!((stream.info().expect("readable"), items(&tree, "s").len()), (None, 0));
    assert_eq!(
        stream.write(Append { closes: true, ..Append::default() }).await.expect("answered"),
        Appended::Missing
    );
    assert!(tree.scan(&STREAMS, None, 9).iter().all(|row| row.value != "\u{1}x"), "its items are gone");
    assert_eq!(stream.append("anew").await.expect("appended").number, 1);

    // Nobody asks for this one any more.
    let moment = StreamOptions {
        expires_at_ms: Some(tree.0.clock.wall_millis() + 30_000),
        ..StreamOptions::default()
    };
    let first = Append { items: vec!["left".into()], ..Append::default() };
    tree.stream("left").create(moment, first).await.expect("created");
    let is_there = || tree.scan(&STREAMS, None, 99).iter().any(|row| row.value == "\u{1}left");
    tokio::time::sleep(Duration::from_secs(20)).await;
    assert!(is_there());
    tokio::time::sleep(Duration::from_secs(130)).await;
    assert!(!is_there(), "its items leave memory");
}

#[tokio::test(start_paused = true)]
async fn a_deletion_that_a_crash_interrupts_is_finished_after_the_next_opening() {
    let (mut halves, mut untouched) = (0, 0);
    for seed in 0..30 {
        let (mut site, mut disk, tree) = opened(seed).await;
        let (stream, random) = (tree.stream("s"), Random::from_seed(seed));
        stream.append_all(vec!["item".into(); 50]).await.expect("appended");
        let _cut = tokio::time::timeout(Duration::from_micros(random.below(9_000)), stream.delete()).await;
        site.tasks.abort_and_join().await;
        disk = disk.crash(random.next_u64());
        drop((stream, tree));
        let tree = site.open(Arc::new(disk)).await.expect("opens");
        let there = items(&tree, "s").len();
        let left = tree.scan(&STREAMS, None, 99).len();
        halves += u32::from(there == 0 && left > 0);
        untouched += u32::from(there == 50);
        assert!(there == 0 || there == 50, "seed {seed}");
        tokio::time::sleep(Duration::from_secs(70)).await;
        assert_eq!(tree.scan(&STREAMS, None, 99).len(), if there == 0 { 0 } else { left }, "seed {seed}");
        assert_eq!(tree.stream("s").left_out(9).expect("readable"), [], "seed {seed}");
    }
    assert!(halves > 0 && untouched > 0, "{halves} were interrupted half way, {untouched} not begun");
}

#[tokio::test(start_paused = true)]
async fn an_item_that_comes_just_in_time_keeps_its_stream() {
    let (mut kept, mut gone) = (0, 0);
    for seed in 0..60 {
        let (_site, _disk, tree) = opened(seed).await;
        let (stream, random) = (tree.stream("s"), Random::from_seed(seed));
        let options = StreamOptions { ttl_seconds: Some(1), ..StreamOptions::default() };
        let one = || Append { items: vec!["x".into()], ..Append::default() };
        stream.create(options, one()).await.expect("created");
        tokio::time::sleep(Duration::from_millis(1_090)).await;
        let pause = || tokio::time::sleep(Duration::from_micros(random.below(20_000)));
        let (early, late) = (pause(), pause());
        let appends = async {
            early.await;
            stream.write(one()).await.expect("answered")
        };
        let expires = async {
            late.await;
            stream.delete_expired().await.expect("done");
        };
        match tokio::join!(appends, expires).0 {
            Appended::Done(last) => {
                assert_eq!(
                    items(&tree, "s").last().map(|(number, _)| *number),
                    Some(last.number),
                    "seed {seed}"
                );
                kept += 1;
            }
            other => {
                assert_eq!((other, items(&tree, "s").len()), (Appended::Missing, 0), "seed {seed}");
                gone += 1;
            }
        }
    }
    assert!(kept > 0 && gone > 0, "{kept} kept, {gone} gone");
}

#[tokio::test(start_paused = true)]
async fn what_is_known_of_a_stream_stays_between_two_uses_within_a_bound() {
    let (_site, _disk, tree) = opened(8).await;
    tree.stream("s").append("1").await.expect("appended");
    let known = || Arc::as_ptr(&tree.stream("s").chain().expect("readable"));
    let before = known();
    assert_eq!(known(), before, "nobody held it, and it was not looked up again");
    let first = Arc::downgrade(&tree.stream("s").slot);
    for number in 0..5_000 {
        let other = tree.stream(format!("many/{number}"));
        other.append("1").await.expect("appended");
        other.existing().expect("it exists");
    }
    assert_eq!(first.strong_count(), 0, "others have taken its place");
}
