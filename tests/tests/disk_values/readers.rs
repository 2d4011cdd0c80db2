//! Every kind of reader gets the values that have moved to disk, and an error for a damaged one.

use std::fmt::Debug;
use std::io::IoSlice;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_cluster::config::ValueStorage;
use tidewire_connectors::KeyPrefixes;
use tidewire_core::disk::{Disk, OpenMode};
use tidewire_core::error::{Error, ErrorDetail, ErrorKind};
use tidewire_core::feed::{FeedSource, KeyRange};
use tidewire_core::id::Lsn;
use tidewire_core::tree::{
    Append, Batch, ChangeView, Changes, Claimed, Condition, ConsumerOptions, Event, KeySelection, KeySource,
    LogView, ObservedWrite, Observer, Outcome, PutOptions, Source, Start, StreamOptions, StreamStart, Tree,
    ValueFilter,
};
use tidewire_tests::{SharedSink, Site, World, forgetful, seeds, virtual_time};
use tokio::time::sleep;

use super::{SECOND, TREE, value_files};

const HOUR: Duration = Duration::from_secs(3_600);
const KEYS: [&str; 3] = ["k/1", "k/2", "k/3"];

fn value(name: &str) -> Bytes {
    format!("{:.<200}", format!("value of {name}")).into()
}

/// Runs a scenario on one site. The values of [`KEYS`], which expire in an hour, and three items of `s` are on disk.
fn scenario(run: impl AsyncFn(&Site, &Tree)) {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = World::with_limits(seed, 1, &forgetful());
            world.sites[0].store_values(ValueStorage::Disk);
            world.sites[0].add_tree("other");
            world.start_all().await;
            let tree = world.tree(0);
            for (key, item) in KEYS.into_iter().zip(["one", "two", "three"]) {
                tree.put_with(key, value(key), PutOptions::ttl(HOUR)).await.expect("written");
                tree.stream("s").append(value(item)).await.expect("appended");
            }
            tree.spill_values().await.expect("spilled");
            assert_eq!(tree.value_usage().values, 6, "seed {seed}");
            run(&world.sites[0], &tree).await;
            assert_eq!(world.sites[0].cluster().expect("it runs").tasks().panics(), [""; 0], "seed {seed}");
        });
    }
}

/// Changes one byte of a value in its file.
fn damage(site: &Site, name: &str) {
    let (wanted, mut copies) = (value(name), 0);
    for path in value_files(site) {
        let (file, mut bytes) = (site.disk().open(&path, OpenMode::Write).expect("opens"), vec![0; 1 << 16]);
        let length = file.read_at(&mut bytes, 0).expect("read");
        if let Some(at) = bytes[..length].windows(wanted.len()).position(|found| found == wanted) {
            file.write_all_at(&mut [IoSlice::new(b"w")], at as u64).expect("written");
            copies += 1;
        }
    }
    assert!(copies > 0, "{name} is not on disk");
}

#[track_caller]
fn assert_corrupt(result: Result<impl Debug, impl Into<Error>>) {
    let error: Error = result.expect_err("the value is damaged").into();
    assert!(error.kind() == ErrorKind::Corrupt && error.to_string().contains(".val"), "{error}");
}

async fn next_value(changes: &mut Changes) -> Result<Bytes, Error> {
    loop {
        if let Event::Change(change) = changes.next().await? {
            return Ok(change.value);
        }
    }
}

/// Trims the first writes from the log, so that new readers start with snapshot rows.
async fn trim_log(tree: &Tree) {
    let end = LogView::end(tree).lsn;
    for _ in 0..500 {
        if tree.size().log.first >= end {
            break;
        }
        tree.put("z", "x".repeat(60)).await.expect("written");
        tree.snapshot().await.expect("saved");
        sleep(SECOND).await;
    }
    assert!(tree.size().log.first >= end, "the log was not trimmed");
}

#[test]
fn keys_and_pages_come_from_disk_and_a_damaged_value_is_never_absent() {
    for has_merged_values in [false, true] {
        scenario(async |site, tree| {
            if has_merged_values {
                tree.increment("count", 1).await.unwrap();
            }
            assert_eq!(tree.fetch("k/2").await.unwrap().unwrap().value, value("k/2"));
            assert_eq!(tree.get("k/2").unwrap().value, value("k/2"));
            let rows = tree.scan(b"k/", None, 9);
            assert_eq!(Vec::from_iter(rows.iter().map(|row| row.value.clone())), KEYS.map(value));
            let page = tree.fetch_page(b"k/", None, (9, 300)).await.unwrap();
            assert_eq!((&page.rows[..], page.more), (&rows[..2], true), "values count, not references");

            damage(site, "k/2");
            assert_corrupt(tree.fetch("k/2").await);
            assert_corrupt(tree.fetch_page(b"k/", None, (9, 9_999)).await);
            assert_corrupt(tree.view(|view| view.get(b"k/2").map(drop)));
            assert!(catch_unwind(AssertUnwindSafe(|| tree.get("k/2"))).is_err());
            assert!(catch_unwind(AssertUnwindSafe(|| tree.scan(b"k/", None, 9))).is_err());
            assert_eq!(tree.page(b"k/", None, (1, 9_999)).rows, rows[..1], "the next row is not read");
            assert_eq!(tree.key_page(b"k/", None, (9, 9_999)).rows.len(), 3);
            assert_eq!(tree.row_version(b"k/2"), Some(rows[1].version));
            assert_eq!(KEYS.map(|key| tree.has_value(b"k/2", Some(&value(key)))), [false, true, false]);
        });
    }
}

#[test]
fn only_a_condition_on_the_value_needs_a_damaged_value() {
    scenario(async |site, tree| {
        let version = tree.get("k/2").unwrap().version;
        tree.put_if("k/1", "new", Condition::Value(value("k/1"))).await.unwrap();
        damage(site, "k/2");
        let refused = tree.put_if("k/2", "new", Condition::Absent).await.unwrap_err();
        assert_eq!(refused.detail(), Some(ErrorDetail::ConditionFailed));
        for compared in [value("k/2"), Bytes::new()] {
            assert_corrupt(tree.put_if("k/2", "new", Condition::Value(compared)).await);
        }
        let mut batch = Batch::new();
        batch
            .require("k/2", Condition::Present)
            .require("k/2", Condition::Version(version))
            .put("k/2", "new");
        tree.commit(batch).await.unwrap();
        assert_eq!(tree.get("k/2").unwrap().value, "new");
    });
}

#[test]
fn a_transaction_that_needs_a_damaged_value_writes_nothing() {
    scenario(async |site, tree| {
        tree.transact(|it| Ok(it.rename(b"k/1", b"moved")?)).await.unwrap();
        tree.expire("k/3", HOUR / 2).await.unwrap();
        assert_eq!(["moved", "k/3"].map(|key| tree.get(key).unwrap().value), ["k/1", "k/3"].map(value));
        damage(site, "k/2");
        let before = tree.digest();
        assert_corrupt(tree.transact(|it| Ok(it.rename(b"k/2", b"moved")?)).await);
        assert_corrupt(tree.expire("k/2", HOUR / 2).await);
        assert_eq!(tree.increment("k/2", 1).await.unwrap_err().kind(), ErrorKind::Invalid);
        assert_eq!(tree.digest(), before);
        assert!(tree.expire("k/2", 2 * HOUR).await.unwrap().value, "extending reads nothing");
        assert!(tree.transact(|it| Ok(it.delete(b"k/2")?)).await.unwrap().value);
        let metrics = site.cluster().unwrap().metrics().render();
        assert!(metrics.contains("tidewire_value_blocking_reads_total{tree=\"t\"}"), "{metrics}");
        assert!(!metrics.contains("tidewire_value_blocking_reads_total{tree=\"t\"} 0"), "{metrics}");
    });
}

#[test]
fn sagas_and_batches_across_trees_compare_values_on_disk() {
    scenario(async |site, _| {
        let cluster = site.cluster().unwrap();
        let parts = |compared: &'static str, written: &'static str| {
            let (mut here, mut there) = (Batch::new(), Batch::new());
            here.require(compared, Condition::Value(value(compared))).put(written, compared);
            there.put(written, compared);
            [(TREE, here), ("other", there)]
        };
        let saga = async |key| {
            let saga = cluster.saga(&str::replace(key, '/', "-"), HOUR).await?;
            saga.prepare("step", parts(key, "by saga")).await?;
            saga.commit().await
        };
        damage(site, "k/2");
        cluster.batch(parts("k/1", "by batch")).await.unwrap();
        saga("k/1").await.unwrap();
        assert_corrupt(cluster.batch(parts("k/2", "by batch")).await);
        assert_corrupt(saga("k/2").await);
        let other = cluster.tree("other").await.unwrap();
        assert_eq!(["by batch", "by saga"].map(|key| other.get(key).unwrap().value), ["k/1"; 2]);
    });
}

#[test]
fn a_delete_by_condition_deletes_nothing_if_it_cannot_judge_a_value() {
    scenario(async |site, tree| {
        let delete = |key| tree.delete_where(KeySelection::prefix("k/"), ValueFilter::equals(value(key)));
        assert_eq!(delete("k/3").await.unwrap().keys, ["k/3"]);
        damage(site, "k/2");
        assert_corrupt(delete("k/1").await);
        assert!(tree.get("k/1").is_some());
    });
}

#[test]
fn stream_readers_stop_at_a_damaged_item_and_the_stream_can_still_be_trimmed() {
    scenario(async |site, tree| {
        let options = StreamOptions { keys: Some(KeySource::new("k/")), ..StreamOptions::default() };
        tree.stream("keys").create(options, Append::default()).await.unwrap();
        let export = || tree.transfers().export_streams()?.next_page();
        assert!(format!("{:?}", export().unwrap()).contains("value of two"));
        for (path, names) in [("s", ["one", "two", "three"]), ("keys", KEYS)] {
            let stream = tree.stream(path);
            let [mut whole, mut stopped] = [(); 2].map(|()| stream.read(StreamStart::Beginning).unwrap());
            for name in names {
                assert_eq!(whole.next().await.unwrap().value, value(name));
            }
            damage(site, names[1]);
            assert_eq!(stopped.next().await.unwrap().value, value(names[0]));
            assert_corrupt(stopped.next().await);
            assert_corrupt(stopped.take());
            assert_corrupt(stopped.next().await);
            stream.trim(2).await.unwrap();
            assert_eq!(stream.existing().unwrap().last.number, 3);
            assert_eq!(tree.streams("", None, 9).unwrap().len(), 2);
            if path == "s" {
                assert_corrupt(export());
            }
            stream.trim(3).await.unwrap();
            let last = stream.read(StreamStart::Beginning).unwrap().take().unwrap();
            assert_eq!(last.unwrap().value, value(names[2]));
        }
    });
}

#[test]
fn a_consumer_waits_at_a_damaged_item_until_an_operator_skips_it() {
    for source in [Source::stream("s"), Source::pattern("*").shared()] {
        scenario(async |site, tree| {
            let consumer = tree.consumer("c");
            consumer.create(ConsumerOptions::new(source.clone())).await.unwrap();
            damage(site, "two");
            let Claimed::Leased(lease) = consumer.claim("w").await.unwrap() else { panic!("no lease") };
            assert_eq!(lease.next.item.value, value("one"));
            let item = ("s", lease.next.item.position);
            assert_eq!(
                consumer.settle(lease.epoch, item, &Outcome::Ack, Batch::new(), true).await.unwrap(),
                None
            );
            for _ in 0..20 {
                assert_corrupt(consumer.claim("w").await);
            }
            assert_eq!(consumer.skip("damaged").await.unwrap().number, 2);
            let Claimed::Leased(lease) = consumer.claim("w").await.unwrap() else { panic!("no lease") };
            assert_eq!((lease.next.item.value, lease.next.attempt), (value("three"), 1));
        });
    }
}

#[test]
fn the_size_limit_of_streams_counts_only_memory() {
    virtual_time(async {
        let mut world = World::new(1, 1);
        world.sites[0].store_values(ValueStorage::Disk);
        world.sites[0].limit(|limits| limits.stream_bytes = 10_000);
        world.start_all().await;
        let (stream, mut appended) = (world.tree(0).stream("s"), 0);
        while appended < 1_000 && stream.append(vec![b'x'; 500]).await.is_ok() {
            appended += 1;
        }
        assert!((60..1_000).contains(&appended), "{appended} items");
    });
}

#[derive(Default)]
struct SeenValues(Mutex<Vec<Bytes>>);

impl Observer for SeenValues {
    fn applied(&self, write: &ObservedWrite<'_>) {
        self.0.lock().push(Bytes::copy_from_slice(write.record.value));
    }
}

#[test]
fn a_new_deadline_is_shown_with_its_value_or_not_at_all() {
    scenario(async |site, tree| {
        let (seen, start) = (Arc::new(SeenValues::default()), LogView::end(tree));
        let (_observing, mut changes) = (tree.observe(seen.clone()), tree.changes(Start::Now));
        damage(site, "k/2");
        for key in KEYS {
            tree.persist(key).await.unwrap();
        }
        assert_eq!(*seen.0.lock(), ["k/1", "k/3"].map(value));
        assert_corrupt(tree.try_decode(&tree.feed(start).next().await.unwrap(), start.lsn));
        assert_corrupt(tree.try_rows(Lsn::new(u64::MAX), None));
        assert_eq!(next_value(&mut changes).await.unwrap(), value("k/1"));
        assert_corrupt(next_value(&mut changes).await);
        assert_corrupt(next_value(&mut changes).await);
        tree.put("k/2", "new").await.unwrap();
        for expected in ["new".into(), value("k/3"), "new".into()] {
            assert_eq!(next_value(&mut changes).await.unwrap(), expected);
        }
    });
}

#[test]
fn snapshot_rows_stop_at_a_damaged_value_and_resume_when_it_is_replaced() {
    for has_merged_values in [false, true] {
        scenario(async |site, tree| {
            if has_merged_values {
                tree.persist("k/3").await.unwrap();
            }
            trim_log(tree).await;
            damage(site, "k/2");
            let mut changes = tree.changes(Start::Beginning);
            assert_eq!(next_value(&mut changes).await.unwrap(), value("k/1"));
            assert_corrupt(next_value(&mut changes).await);
            tree.put("k/2", "new").await.unwrap();
            assert_eq!(next_value(&mut changes).await.unwrap(), value("k/3"));
        });
    }
}

fn delivered(sink: &SharedSink, key: &str) -> Vec<Bytes> {
    sink.destination.changes().into_iter().filter(|it| it.key == key).map(|it| it.value).collect()
}

async fn assert_waiting(sink: &SharedSink, site: &Site) {
    sleep(10 * SECOND).await;
    let reason = sink.status(site).and_then(|status| status.reason).unwrap_or_default();
    assert!(reason.contains(".val") && !reason.contains("panicked"), "{reason}");
}

#[test]
fn a_sink_names_the_damaged_file_and_skips_nothing() {
    scenario(async |site, tree| {
        let mut sink = SharedSink::new("out", "a", 0);
        sink.options.settings.expiry_deletes = true;
        trim_log(tree).await;
        damage(site, "k/1");
        sink.add_to(site).await;
        assert_waiting(&sink, site).await;
        tree.put("k/1", "new").await.unwrap();
        sleep(90 * SECOND).await;
        assert_eq!(KEYS.map(|key| delivered(&sink, key)), [["new".into()], [value("k/2")], [value("k/3")]]);

        damage(site, "k/2");
        assert_corrupt(site.cluster().unwrap().resend_sink(TREE, "out", KeyRange::one("k/2")).await);
        tree.persist("k/2").await.unwrap();
        tree.persist("k/3").await.unwrap();
        assert_waiting(&sink, site).await;
        tree.put("k/2", "new").await.unwrap();
        sleep(90 * SECOND).await;
        // The new deadline, its removal by the put, and the put itself each show the current value.
        assert_eq!(delivered(&sink, "k/2"), [value("k/2"), "new".into(), "new".into(), "new".into()]);
        assert_eq!(delivered(&sink, "k/3"), ["k/3"; 2].map(value));
    });
}

#[test]
fn a_sink_loads_no_more_values_at_once_than_its_window_holds() {
    scenario(async |site, tree| {
        let (mut sink, cluster) = (SharedSink::new("out", "a", 0), site.cluster().unwrap());
        sink.options.settings.pump.window_bytes = 300;
        let filtered = KeyPrefixes::new(sink.destination.sink(), ["k/".to_owned()]);
        cluster.add_sink_with(TREE, "out", filtered, sink.options.clone()).await.unwrap();
        sleep(10 * SECOND).await;
        cluster.pause_sink(TREE, "out").await.unwrap();
        for key in KEYS {
            tree.persist(key).await.unwrap();
        }
        // If the three changes were decoded together, this would hold up all of them.
        damage(site, "k/3");
        cluster.resume_sink(TREE, "out").await.unwrap();
        assert_waiting(&sink, site).await;
        assert_eq!(KEYS.map(|key| delivered(&sink, key).len()), [2, 2, 1]);
    });
}
