//! Tests that an import reproduces the exported streams and consumers, and never damages those that exist.

use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep};

use super::StreamExport;
use crate::contract::stream_keys::STREAMS;
use crate::disk::MemDisk;
use crate::error::{Error, ErrorKind};
use crate::random::Random;
use crate::tree::ExportedRecord;
use crate::tree::tests::Site;
use crate::tree::{
    Append, Appended, Batch, Claimed, ConsumerOptions, ConsumerState, Fork, Outcome, Source, StreamOptions,
    StreamPosition, StreamProducer, StreamStart, Tree,
};

/// Opens the tree of a site. Its clock starts when it is opened, so a tree that is opened earlier is ahead.
async fn opened(name: &'static str) -> (Site, Tree) {
    let mut site = Site::new(name, 1);
    let tree = site.open(Arc::new(MemDisk::new())).await.expect("opens");
    (site, tree)
}

/// Opens a source and a target whose clock is not behind.
async fn pair() -> ([Site; 2], Tree, Tree) {
    let (second, target) = opened("b").await;
    sleep(Duration::from_secs(1)).await;
    let (first, source) = opened("a").await;
    ([first, second], source, target)
}

fn remaining(mut export: StreamExport) -> Vec<ExportedRecord> {
    let pages =
        std::iter::from_fn(|| Some(export.next_page().expect("a page")).filter(|page| !page.is_empty()));
    pages.flatten().collect()
}

fn exported(tree: &Tree) -> Vec<ExportedRecord> {
    remaining(tree.transfers().export_streams().expect("an export"))
}

async fn import(tree: &Tree, records: &[ExportedRecord]) -> Result<(), Error> {
    tree.transfers().import_streams(records).await.map_err(|(_, error)| error)
}

async fn append(tree: &Tree, path: &str, items: &str) -> StreamPosition {
    let items = items.split(' ').map(|item| Bytes::from(item.to_owned())).collect();
    tree.stream(path).append_all(items).await.expect("appended")
}

fn items(tree: &Tree, path: &str) -> Vec<(StreamPosition, Bytes)> {
    let mut reader = tree.stream(path).read(StreamStart::Beginning).expect("readable");
    std::iter::from_fn(|| reader.take().expect("readable")).map(|item| (item.position, item.value)).collect()
}

/// Everything about the streams that a copy must preserve.
fn contents(tree: &Tree) -> Vec<String> {
    let streams = tree.streams("", None, usize::MAX).expect("listed").into_iter();
    let shown = streams.map(|info| {
        let numbers = (info.first, info.last.number);
        let all = items(tree, &info.path);
        format!("{:?}", (info.path, numbers, info.is_closed, info.options, info.forked_from, all))
    });
    shown.collect()
}

/// Claims the consumer's next item and settles it.
async fn process(tree: &Tree, name: &str, outcome: Outcome) -> Option<Bytes> {
    let consumer = tree.consumer(name);
    let Claimed::Leased(lease) = consumer.claim("worker").await.expect("claimed") else { return None };
    let item = (lease.next.stream.as_str(), lease.next.item.position);
    consumer.settle(lease.epoch, item, &outcome, Batch::new(), false).await.expect("settled");
    Some(lease.next.item.value)
}

#[tokio::test(start_paused = true)]
async fn a_copy_has_the_same_streams_after_any_history() {
    let first = std::env::var("TIDEWIRE_SEED").map_or(0, |seed| seed.parse().expect("a number"));
    for seed in first..first + 20 {
        println!("TIDEWIRE_SEED={seed}");
        let (random, (_sites, source, target)) = (Random::from_seed(seed), pair().await);
        for step in 0..60 {
            let [path, other] = [(); 2].map(|()| format!("s{}", random.below(6)));
            let stream = source.stream(path);
            let last = stream.info().expect("readable").map_or(0, |info| info.last.number);
            let from = StreamStart::After(random.below(last + 1));
            // Steps that the state of the stream does not allow are part of the history.
            let _refused = match random.below(12) {
                0 => stream.delete().await,
                1 => stream.write(Append { closes: true, ..Append::default() }).await.map(drop),
                2 | 3 => stream.trim(random.below(last + 2)).await,
                4..=6 => stream.fork(other, Fork { from, ..Fork::default() }).await.map(drop),
                _ => stream
                    .append_all(vec![step.to_string().into(), Bytes::from_static(b"\xff")])
                    .await
                    .map(drop),
            };
        }
        let records = exported(&source);
        for _ in 0..2 {
            for batch in records.chunks(usize::try_from(1 + random.below(20)).expect("small")) {
                import(&target, batch).await.expect("imported");
            }
            assert_eq!(contents(&target), contents(&source));
        }
        let is_item = |record: &&ExportedRecord| matches!(record, ExportedRecord::Item { .. });
        let stored = |records: &[ExportedRecord]| records.iter().filter(is_item).count();
        assert!(stored(&exported(&target)) <= stored(&records), "forks share their items");
        import(&source, &records).await.expect("the source has all of it");
        assert_eq!(contents(&target), contents(&source));
        for info in target.streams("", None, usize::MAX).expect("listed") {
            assert_eq!(info.home, "b");
            target.stream(info.path).delete().await.expect("deleted");
        }
        assert_eq!(target.scan(&STREAMS, None, 10), [], "the copy can be deleted completely");
        import(&target, &records).await.expect("imported after the deletion");
        assert_eq!(contents(&target), contents(&source));
    }
}

#[tokio::test(start_paused = true)]
async fn a_copy_continues_at_new_positions_and_remembers_its_producers() {
    let (_sites, source, target) = pair().await;
    let options = StreamOptions { content_type: "text/plain".into(), ..StreamOptions::default() };
    source.stream("s").create(options, Append::default()).await.expect("created");
    let sent = |number: u32| Append {
        items: vec!["x".into()],
        producer: Some(StreamProducer { id: format!("p{number}"), epoch: 1, sequence: 0 }),
        ..Append::default()
    };
    for number in 0..1_200 {
        source.stream("s").write(sent(number)).await.expect("appended");
    }
    let (last, records) = (source.stream("s").existing().expect("there").last, exported(&source));
    assert!(records.iter().any(|record| matches!(record, ExportedRecord::StreamPart { .. })));
    import(&target, &records).await.expect("imported");
    assert_eq!(contents(&target), contents(&source));
    for number in [0, 999, 1_199] {
        let again = target.stream("s").write(sent(number)).await.expect("answered");
        assert!(matches!(again, Appended::Repeated { .. }), "{again:?}");
    }
    let (original, copy) = (append(&source, "s", "there").await, append(&target, "s", "here").await);
    assert!(original.number == copy.number && original != copy);
    let mut reader = target.stream("s").read(StreamStart::Behind(last)).expect("readable");
    assert_eq!(reader.next().await.expect("an old position is valid").value, "here");
}

#[tokio::test(start_paused = true)]
async fn consumers_resume_where_they_were_and_are_never_rewound() {
    let (_sites, source, target) = pair().await;
    append(&source, "s", "1 2 3 4").await;
    let late = Source::pattern("*").from_now();
    source.consumer("late").create(ConsumerOptions::new(late)).await.expect("created");
    append(&source, "s", "5").await;
    for name in ["billing", "paused"] {
        source.consumer(name).create(ConsumerOptions::new(Source::stream("s"))).await.expect("created");
    }
    source.consumer("paused").pause("maintenance").await.expect("paused");
    process(&source, "billing", Outcome::Ack).await;
    process(&source, "billing", Outcome::DeadLetter("bad".into())).await;
    source.consumer("billing").claim("a worker of the source").await.expect("claimed");
    let records = exported(&source);
    import(&target, &records).await.expect("imported");

    let info = |tree: &Tree, name: &str| tree.consumer(name).info().expect("readable").expect("there");
    assert_eq!(info(&target, "late").options, info(&source, "late").options);
    assert_eq!(info(&target, "paused").state, ConsumerState::Paused("maintenance".into()));
    assert_eq!(target.consumer("billing").skipped(9).ok(), source.consumer("billing").skipped(9).ok());
    assert_eq!(process(&target, "late", Outcome::Ack).await.expect("an item"), "5");
    assert_eq!(process(&target, "billing", Outcome::Ack).await.expect("an item"), "3");
    import(&target, &records).await.expect("imported again");
    assert_eq!(process(&target, "billing", Outcome::Ack).await.expect("an item"), "4");
}

#[tokio::test(start_paused = true)]
async fn a_consumer_of_many_streams_delivers_nothing_until_it_is_complete() {
    let (_sites, source, target) = pair().await;
    source.consumer("all").create(ConsumerOptions::new(Source::pattern("**"))).await.expect("created");
    for number in 0..1_100 {
        let path = format!("s{number}");
        let last = append(&source, &path, "done").await;
        source.consumer("all").restart(&path, Some(last)).await.expect("moved");
    }
    let records = exported(&source);
    let (last, most) = records.split_last().expect("records");
    import(&target, most).await.expect("imported");
    assert!(matches!(target.consumer("all").claim("worker").await, Ok(Claimed::Paused(_))));
    let half = target.consumer("all");
    let refusals = [
        half.resume().await,
        half.pause("").await,
        half.skip("").await.map(drop),
        half.restart("s", None).await,
    ];
    for refusal in refusals {
        assert_eq!(refusal.expect_err("it is half loaded").kind(), ErrorKind::Conflict);
    }
    target.consumer("all").change_streams(&["other".to_owned()], &[]).await.expect("changed in between");
    import(&target, std::slice::from_ref(last)).await.expect("imported");
    assert_eq!(target.consumer("all").claim("worker").await.expect("claimed"), Claimed::Nothing);

    let (_site, empty) = opened("c").await;
    let refused = import(&empty, std::slice::from_ref(last)).await.expect_err("its first part is missing");
    assert_eq!(refused.kind(), ErrorKind::Conflict);
}

#[tokio::test(start_paused = true)]
async fn other_streams_and_consumers_of_the_same_name_stay_untouched() {
    let (_sites, source, target) = pair().await;
    append(&source, "free", "1").await;
    append(&source, "s", "1 2").await;
    source.stream("s").fork("taken", Fork::default()).await.expect("forked");
    source.consumer("c").create(ConsumerOptions::new(Source::stream("s"))).await.expect("created");
    let records = exported(&source);
    for path in ["s", "taken"] {
        append(&target, path, "own").await;
        let before = target.scan(&STREAMS, None, usize::MAX);
        assert_eq!(import(&target, &records).await.expect_err(path).kind(), ErrorKind::Conflict);
        assert_eq!(target.scan(&STREAMS, None, usize::MAX), before);
        target.stream(path).delete().await.expect("deleted");
    }
    target.consumer("c").create(ConsumerOptions::new(Source::stream("own"))).await.expect("created");
    let (index, error) = target.transfers().import_streams(&records).await.expect_err("another consumer");
    assert_eq!((index, error.kind()), (records.len() - 1, ErrorKind::Conflict));
    target.consumer("c").remove().await.expect("removed");
    import(&target, &records).await.expect("nothing is in the way");
    assert_eq!(contents(&target), contents(&source));
}

#[tokio::test(start_paused = true)]
async fn an_export_ignores_later_appends_and_survives_later_trims() {
    let (_sites, source, target) = pair().await;
    append(&source, "trimmed", "1 2 3").await;
    append(&source, "deleted", "1 2").await;
    let export = source.transfers().export_streams().expect("an export");
    append(&source, "trimmed", "4").await;
    source.stream("trimmed").trim(3).await.expect("trimmed");
    source.stream("deleted").delete().await.expect("deleted");
    import(&target, &remaining(export)).await.expect("imported");
    assert_eq!(items(&target, "trimmed"), items(&source, "trimmed")[..1]);
    assert_eq!(target.stream("deleted").existing().expect("it existed").first, 3);
}

#[tokio::test(start_paused = true)]
async fn missing_and_damaged_records_are_refused() {
    let (_sites, source, target) = pair().await;
    append(&source, "s", "1 2 3").await;
    let mut records = exported(&source);
    assert_eq!(import(&target, &records[1..]).await.expect_err("no stream").kind(), ErrorKind::Conflict);
    for state in [&b""[..], b"\x01", b"\x01\x0a\x03\x0a\x01x", b"\x02"].map(Bytes::from_static) {
        let stream = ExportedRecord::Stream { path: "s".into(), state: state.clone() };
        for record in [stream, ExportedRecord::Consumer { name: "c".into(), state }] {
            assert_eq!(import(&target, &[record]).await.expect_err("damaged").kind(), ErrorKind::Invalid);
        }
    }
    records.remove(2);
    let (index, error) = target.transfers().import_streams(&records).await.expect_err("a gap");
    assert!(index == 3 && error.to_string().contains("item 2 "), "{index}: {error}");
}

#[tokio::test(start_paused = true)]
async fn an_expiry_time_is_kept_and_a_time_to_live_starts_over() {
    let (_sites, source, target) = pair().await;
    let expiring =
        |ttl_seconds, expires_at_ms| StreamOptions { ttl_seconds, expires_at_ms, ..Default::default() };
    for (path, options) in [("idle", expiring(Some(100), None)), ("dated", expiring(None, Some(1_050_000)))] {
        let first = Append { items: vec!["x".into()], ..Append::default() };
        source.stream(path).create(options, first).await.expect("created");
    }
    let records = exported(&source);
    sleep(Duration::from_secs(500)).await;
    for record in records.chunks(1) {
        import(&target, record).await.expect("imported");
        // Long enough for the expired stream to be removed between its records.
        if matches!(record, [ExportedRecord::Stream { path, .. }] if path == "dated") {
            sleep(Duration::from_secs(70)).await;
        }
    }
    assert_eq!((items(&target, "idle").len(), items(&target, "dated").len()), (1, 0));
    sleep(Duration::from_secs(200)).await;
    assert_eq!(target.scan(&STREAMS, None, 10), []);
}

#[tokio::test(start_paused = true)]
async fn a_site_whose_clock_is_behind_waits_and_the_streams_obey_its_size_limit() {
    let (_first, source) = opened("a").await;
    sleep(Duration::from_secs(10)).await;
    append(&source, "s", "1").await;
    let mut site = Site::new("b", 1);
    site.limits.stream_bytes = 1;
    let (target, records) = (site.open(Arc::new(MemDisk::new())).await.expect("opens"), exported(&source));
    assert_eq!(import(&target, &records[..1]).await.expect_err("too early").kind(), ErrorKind::Busy);
    sleep(Duration::from_secs(11)).await;
    let (index, error) = target.transfers().import_streams(&records).await.expect_err("no room for the item");
    assert_eq!((index, error.kind()), (1, ErrorKind::Busy));
}

#[tokio::test(start_paused = true)]
async fn a_waiting_consumer_is_woken_when_a_stream_is_complete() {
    let (_sites, source, target) = pair().await;
    append(&source, "s", "1").await;
    let (records, consumer) = (exported(&source), target.consumer("waiting"));
    consumer.create(ConsumerOptions::new(Source::stream("s"))).await.expect("created");
    import(&target, &records[..1]).await.expect("the stream without its item");
    let (claimed, completed) =
        tokio::join!(consumer.claim_within("worker", Duration::from_secs(60)), async {
            sleep(Duration::from_millis(100)).await;
            import(&target, &records[1..]).await.expect("imported");
            Instant::now()
        });
    assert!(matches!(claimed, Ok(Claimed::Leased(_))), "{claimed:?}");
    assert!(completed.elapsed() < Duration::from_millis(100), "it waited for its next poll");
}

#[tokio::test(start_paused = true)]
async fn text_in_a_json_stream_and_slashes_around_a_path_are_imported_unchanged() {
    let (_sites, source, target) = pair().await;
    let options = StreamOptions { content_type: "application/json".into(), ..StreamOptions::default() };
    let first = Append { items: vec!["1".into()], ..Append::default() };
    source.stream("/old/").create(options, first).await.expect("created");
    let mut records = exported(&source);
    let ExportedRecord::Item { value, .. } = &mut records[1] else { panic!("{records:?}") };
    *value = "text that release 0.2 accepted".into();
    import(&target, &records).await.expect("imported");
    assert_eq!(
        items(&target, target.stream_admin().stream_path("/old/"))[0].1,
        "text that release 0.2 accepted"
    );
}

#[tokio::test(start_paused = true)]
async fn a_stream_counts_as_half_loaded_while_it_lacks_items_and_its_import_is_idle() {
    let (_sites, source, target) = pair().await;
    append(&source, "s", "1 2 3").await;
    let (records, idle) = (exported(&source), Duration::from_secs(30));
    for record in records[..3].chunks(1) {
        import(&target, record).await.expect("imported");
        sleep(idle / 2).await;
        assert_eq!(
            target.stream_admin().half_loaded_streams(idle),
            [""; 0],
            "a slow import is making progress"
        );
    }
    sleep(idle).await;
    assert_eq!(target.stream_admin().half_loaded_streams(idle), ["s"]);
    target.stream("s").delete().await.expect("deleted");
    assert_eq!(target.stream_admin().half_loaded_streams(idle), [""; 0]);

    import(&target, &[&records[..2], &records[3..]].concat()).await.expect_err("the second item is missing");
    sleep(idle).await;
    assert_eq!(target.stream_admin().half_loaded_streams(idle), ["s"]);
    import(&target, &records).await.expect("imported");
    assert_eq!(target.stream_admin().half_loaded_streams(Duration::ZERO), [""; 0]);
}
