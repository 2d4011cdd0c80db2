//! Tests how counters, collections and extended deadlines reach change readers, observers, traces and exports.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use parking_lot::Mutex;

use crate::contract::stream_keys::is_stream_key;
use crate::disk::MemDisk;
use crate::feed::{FeedOptions, KeyRange};
use crate::id::Lsn;
use crate::random::Random;
use crate::record::Kind;
use crate::testing::Seeds;
use crate::tree::tests::{Site, ready_groups};
use crate::tree::{
    ApplyTarget, Change, ChangeView, Changes, Event, ListEnd, LogView, ObservedWrite, Observer, PutOptions,
    Start, Tree, ValueType,
};
use crate::wal::Filter;

const HOUR: Duration = Duration::from_secs(3_600);
/// Keys whose joined keys do not sort as their hidden entries do.
const KEYS: [&[u8]; 7] = [b"a", b"a\0", b"a\n", b"a\x1fd", b"a\x1fm", b"a b", b"b"];

type Contents = BTreeMap<Bytes, Bytes>;

async fn open(name: &'static str, seed: u64) -> (Site, Tree) {
    let mut site = Site::new(name, seed);
    site.limits.snapshot_log_bytes = u64::MAX;
    site.limits.snapshot_bytes_per_second = 0;
    let tree = site.open(Arc::new(MemDisk::new())).await.expect("opens");
    (site, tree)
}

async fn next(reader: &mut Changes) -> Option<Change> {
    loop {
        match tokio::time::timeout(Duration::from_secs(2), reader.next()).await.ok()?.expect("readable") {
            Event::Change(change) => return Some(change),
            Event::Resolved { .. } => {}
        }
    }
}

/// Describes a change as `type key/element=value +increment`. A delete has no value.
fn describe(change: &Change) -> String {
    let text = |bytes: &[u8]| String::from_utf8_lossy(bytes).replace('\x1f', "/");
    let merged = change.merged.as_deref();
    assert!(merged.is_none_or(|merged| merged.joined_key() == change.key), "{change:?}");
    let value = if change.kind == Kind::Set { format!("={}", text(&change.value)) } else { String::new() };
    let by =
        merged.and_then(|merged| merged.increment.as_ref()).map(|by| format!(" +{by}")).unwrap_or_default();
    format!("{} {}{value}{by}", merged.map_or("-", |merged| merged.value_type.name()), text(&change.key))
}

async fn drain(reader: &mut Changes) -> Vec<String> {
    let mut all = Vec::new();
    while let Some(change) = next(reader).await {
        all.push(describe(&change));
    }
    all
}

fn apply(contents: &mut Contents, kind: Kind, (key, end): (&[u8], Option<&[u8]>), value: &[u8]) {
    assert!(!is_stream_key(key), "{key:?} is hidden");
    match (kind, end) {
        (Kind::Set, _) => _ = contents.insert(Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)),
        (_, Some(end)) => contents.retain(|other, _| &other[..] < key || &other[..] >= end),
        (_, None) => _ = contents.remove(key),
    }
}

/// Returns the contents that a reader must end up with, using only the public read methods.
async fn expected(tree: &Tree) -> Contents {
    let mut contents = Contents::new();
    for row in tree.scan(b"", None, usize::MAX) {
        let value_type = tree.fetch_typed(&row.key).await.expect("readable").expect("exists").1;
        if !value_type.is_collection() {
            contents.insert(row.key, row.value);
            continue;
        }
        for element in tree.elements(&row.key, None, 1_000).await.expect("readable") {
            let hex =
                || element.name.iter().map(|byte| format!("{byte:02x}")).collect::<Vec<_>>().concat().into();
            let name: Bytes = if value_type == ValueType::List { hex() } else { element.name.clone() };
            let value = element.score.map_or(element.value.clone(), |score| score.to_string().into());
            contents.insert([&row.key[..], b"\x1f", &name[..]].concat().into(), value);
        }
    }
    contents
}

/// Writes at random. An operation that does not fit the key's type is refused.
async fn write(tree: &Tree, random: &Random) {
    let pick = |count: usize| usize::try_from(random.below(count as u64)).expect("small");
    let (key, name) = (KEYS[pick(KEYS.len())], ["", "c", "n", "x", "y", "z"][pick(6)]);
    let _refused = match random.below(16) {
        0 => tree.delete(key).await.map(drop),
        1 => tree.put(key, random.below(100).to_string()).await.map(drop),
        2 => tree.delete_range(key, KEYS[pick(KEYS.len())]).await.map(drop),
        3 | 4 => tree.increment(key, 3).await.map(drop),
        5..=7 => tree.add(key, [name, "w"]).await.map(drop),
        8..=10 => tree.set_fields(key, [(name, random.below(100).to_string())]).await.map(drop),
        11 => tree.set_scores(key, [(name, 0.5)]).await.map(drop),
        12 | 13 => tree.push(key, ListEnd::Front, ["1", "2"]).await.map(drop),
        14 => tree.pop(key, ListEnd::Back, 1).await.map(drop),
        _ => tree.remove(key, [name]).await.map(drop),
    };
}

#[derive(Default)]
struct Mirror(Mutex<Contents>);

impl Observer for Mirror {
    fn applied(&self, write: &ObservedWrite<'_>) {
        let record = write.record;
        apply(&mut self.0.lock(), record.kind, (record.key, record.end_key), record.value);
    }
}

#[tokio::test(start_paused = true)]
async fn each_element_has_a_change_with_its_current_value() {
    let (_site, tree) = open("a", 1).await;
    let mut reader = tree.changes(Start::Now);
    tree.increment("views", 2).await.expect("written");
    tree.increment("views", 5).await.expect("written");
    tree.add("tags", ["red"]).await.expect("written");
    tree.set_fields("cart", [("apples", "3")]).await.expect("written");
    tree.set_scores("rank", [("ann", 1.5)]).await.expect("written");
    let all = [
        "counter views=7 +2",
        "counter views=7 +5",
        "set tags/red=",
        "map cart/apples=3",
        "sorted_set rank/ann=1.5",
    ];
    assert_eq!(drain(&mut reader).await, all);

    let options = FeedOptions { filter: Filter::all().prefix("ta") };
    let batch = tree.feed_with(LogView::first(&tree), options).next().await.expect("readable");
    assert_eq!(
        tree.try_decode_filtered(&batch).expect("readable values").iter().map(describe).collect::<Vec<_>>(),
        ["set tags/red="]
    );

    tree.remove("tags", ["red"]).await.expect("written");
    assert_eq!(drain(&mut reader).await, ["set tags/red"]);
    tree.push("queue", ListEnd::Back, ["job"]).await.expect("written");
    let item = next(&mut reader).await.expect("a change");
    assert_eq!((item.key.len(), &item.value[..]), ("queue/".len() + 48, &b"job"[..]));
}

#[tokio::test(start_paused = true)]
async fn a_new_deadline_is_a_change_to_the_key() {
    let (_site, tree) = open("a", 1).await;
    tree.put_with("session", "ann", PutOptions { ttl: Some(HOUR) }).await.expect("written");
    tree.add("tags", ["red"]).await.expect("written");
    let mut reader = tree.changes(Start::Now);
    for (key, line) in [("session", "plain session=ann"), ("tags", r#"set tags={"type":"set","count":1}"#)] {
        tree.expire(key, 2 * HOUR).await.expect("written");
        let change = next(&mut reader).await.expect("a change");
        assert_eq!(
            (describe(&change).as_str(), change.deadline_ms),
            (line, tree.get(key).expect("exists").deadline_ms)
        );
        let row = tree
            .try_rows_of(&KeyRange::one(key), LogView::end(&tree).lsn)
            .expect("readable values")
            .rows
            .remove(0);
        assert_eq!((row.value, row.deadline_ms), (Some(change.value), change.deadline_ms));
    }
    tree.add("tags", ["new"]).await.expect("written");
    let member = next(&mut reader).await.expect("a change");
    let deadline = tree.get("tags").expect("exists").deadline_ms;
    assert_eq!((member.deadline_ms, member.merged.expect("merged").collection_deadline_ms), (None, deadline));
}

#[tokio::test(start_paused = true)]
async fn values_that_survive_a_concurrent_range_delete_follow_it() {
    let ((_a, here), (_b, there)) = (open("a", 1).await, open("b", 2).await);
    here.enroll(&there.identity().cluster, there.identity().incarnation).await.expect("enrolled");
    here.increment("k1", 4).await.expect("written");
    here.add("k2", ["red"]).await.expect("written");
    there.delete_range("k", "l").await.expect("written");
    let mut reader = here.changes(Start::Now);
    here.apply(ready_groups(&there).await).await.expect("applied");
    assert_eq!(next(&mut reader).await.expect("a change").kind, Kind::DeleteRange);
    let mut resumed = here.changes_from(reader.position().clone());
    assert_eq!(drain(&mut reader).await, ["counter k1=4", "set k2/red="]);
    assert_eq!(
        drain(&mut resumed).await,
        ["- k", "counter k1=4", "set k2/red="],
        "it stopped within the record"
    );
    assert_eq!(drain(&mut here.changes_from(reader.position().clone())).await, [""; 0]);
}

#[tokio::test(start_paused = true)]
async fn readers_and_observers_end_with_the_contents_of_the_tree() {
    for seed in Seeds::fixed("readers_and_observers_end_with_the_contents_of_the_tree", 10) {
        let ((_site, tree), random) = (open("a", seed).await, Random::from_seed(seed));
        let observer = Arc::new(Mirror::default());
        let _observing = tree.observe(observer.clone());
        let (mut copy, mut reader) = (Contents::new(), tree.changes(Start::Beginning));
        for _ in 0..12 {
            for _ in 0..random.below(25) {
                write(&tree, &random).await;
            }
            if random.chance(0.5) {
                for _ in 0..2 {
                    tree.snapshot().await.expect("written");
                }
                tree.trim(tree.checkpoint()).await.expect("trimmed");
            }
            if random.chance(0.2) {
                (copy, reader) = (Contents::new(), tree.changes(Start::Beginning));
            }
            for _ in 0..random.below(12) {
                let Some(change) = next(&mut reader).await else { break };
                apply(&mut copy, change.kind, (&change.key, change.end_key.as_deref()), &change.value);
                reader = tree.changes_from(reader.position().to_string().parse().expect("a position"));
            }
        }
        while let Some(change) = next(&mut reader).await {
            apply(&mut copy, change.kind, (&change.key, change.end_key.as_deref()), &change.value);
        }
        let contents = expected(&tree).await;
        assert_eq!(copy, contents, "seed {seed}: the reader");
        assert_eq!(*observer.0.lock(), contents, "seed {seed}: the observer");

        let (mut rows, mut after) = (Vec::new(), None::<Bytes>);
        loop {
            let page = tree.try_rows(LogView::end(&tree).lsn, after.as_deref()).expect("readable values");
            rows.extend(page.rows);
            after = page.after;
            if after.is_none() {
                break;
            }
        }
        assert!(rows.is_sorted_by(|left, right| left.key < right.key), "seed {seed}: {rows:?}");
        assert!(rows.iter().all(|row| tree.knows(&row.key)) && !tree.knows(b"a\x1fnever"), "seed {seed}");
        let live: Contents = rows.into_iter().filter_map(|row| Some((row.key, row.value?))).collect();
        assert_eq!(live, contents, "seed {seed}: the rows");

        let ((_other, loaded), mut export) = (open("b", seed).await, tree.transfers().export_collections());
        let records: Vec<_> = std::iter::repeat_with(|| export.next_page().expect("readable"))
            .take_while(|page| !page.is_empty())
            .flatten()
            .collect();
        for _ in 0..2 {
            loaded.transfers().import_collections(records.clone()).await.expect("imported");
        }
        let mut elements = contents;
        elements.retain(|key, _| {
            tree.view(|view| view.info(key).is_none_or(|info| info.value_type.is_collection()))
        });
        assert_eq!(expected(&loaded).await, elements, "seed {seed}: the export");
    }
}

#[tokio::test(start_paused = true)]
async fn one_key_stands_for_its_elements_and_one_element_for_itself() {
    let (_site, tree) = open("a", 1).await;
    tree.add("tags", (0..12).map(|number| format!("{number:02}"))).await.expect("written");
    tree.put("tags\n", "another key").await.expect("written");
    let (mut keys, mut left) = (Vec::new(), Some(KeyRange::one("tags")));
    while let Some(range) = left {
        let page = tree.try_rows_of(&range, LogView::end(&tree).lsn).expect("readable values");
        keys.extend(page.rows.into_iter().map(|row| row.key));
        left = page.after.map(|after| range.after(&after));
    }
    assert_eq!(keys, (0..12).map(|number| format!("tags\x1f{number:02}")).collect::<Vec<_>>());
    for (key, exists) in [("tags\x1f03", true), ("tags\x1f99", false)] {
        let rows =
            tree.try_rows_of(&KeyRange::one(key), LogView::end(&tree).lsn).expect("readable values").rows;
        assert_eq!(
            rows.iter().map(|row| (&row.key[..], row.value.is_some())).collect::<Vec<_>>(),
            [(key.as_bytes(), exists)]
        );
    }
    assert_eq!(
        tree.try_rows_of(&KeyRange::one("tags"), Lsn::ZERO).expect("readable values").rows,
        Vec::new(),
        "the log delivers them"
    );
}

#[tokio::test(start_paused = true)]
async fn the_last_write_of_a_merged_value_is_that_of_any_element() {
    let (_site, tree) = open("a", 1).await;
    tree.add("tags", ["red"]).await.expect("written");
    let version = tree.add("tags", ["new"]).await.expect("written").version;
    let write = tree.tracer().last_write(b"tags").await.expect("readable").expect("known");
    assert_eq!(
        (Some(write.version), write.kind, write.value_type),
        (version, Kind::Set, Some(ValueType::Set))
    );
    assert!(write.dot.is_some() && write.lsn == Some(Lsn::new(1)), "{write:?}");
    let version = tree.remove("tags", ["red", "new"]).await.expect("written").version;
    let write = tree.tracer().last_write(b"tags").await.expect("readable").expect("known");
    assert_eq!((Some(write.version), write.kind, write.value_type), (version, Kind::Delete, None));
}
