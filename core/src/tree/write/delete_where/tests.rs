//! Tests deletes by condition on one site.

use crate::tree::Batch;
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;

use super::{KeySelection, ValueFilter};
use crate::disk::MemDisk;
use crate::error::ErrorKind;
use crate::id::Version;
use crate::limits::MemoryBound;
use crate::random::Random;
use crate::record::Interest;
use crate::testing::Seeds;
use crate::tree::tests::Site;
use crate::tree::{Operation, PutOptions, Tree};

async fn open(site: &mut Site) -> Tree {
    site.open(Arc::new(MemDisk::new())).await.expect("opens")
}

/// Writes the same value to `count` keys, which consist of the prefix and four digits.
async fn fill(tree: &Tree, prefix: &str, count: usize, value: &'static str) -> Version {
    let sets = (0..count).map(|number| Operation::Set(format!("{prefix}{number:04}").into(), value.into()));
    tree.commit(Batch::from_iter(sets)).await.expect("written").version
}

fn all_keys(tree: &Tree) -> Vec<Bytes> {
    tree.scan(b"", None, usize::MAX).into_iter().map(|row| row.key).collect()
}

#[tokio::test(start_paused = true)]
async fn plain_values_and_counters_match_and_nothing_else_does() {
    let mut site = Site::new("a", 1);
    let tree = open(&mut site).await;
    for key in [&b"plain"[..], b"started", b"\xff\xff"] {
        tree.put(key, "5").await.unwrap();
    }
    tree.increment("started", 1).await.unwrap();
    tree.increment("counter", 5).await.unwrap();
    for key in ["expired", "extended"] {
        tree.put_with(key, "5", PutOptions::ttl(Duration::from_secs(1))).await.unwrap();
    }
    tree.expire("extended", Duration::from_secs(600)).await.unwrap();
    tree.add("set", ["5"]).await.unwrap();
    tree.stream("s").append("5").await.unwrap();
    tokio::time::sleep(Duration::from_secs(5)).await;

    let (all, five) = (|| KeySelection::prefix(""), || ValueFilter::equals("5"));
    let before = tree.size().log.next;
    let summary = ValueFilter::json_field("type", "\"set\"").unwrap();
    assert_eq!(tree.delete_where(all(), summary).await.unwrap().version, None);
    assert_eq!(
        tree.keys_where(KeySelection::range("counter", "plain"), five()).await.unwrap(),
        ["counter", "extended"]
    );
    assert_eq!(
        tree.keys_where(KeySelection::prefix(&b"\xff"[..]), five()).await.unwrap(),
        [&b"\xff\xff"[..]]
    );
    let listed = tree.keys_where(all(), five()).await.unwrap();
    assert_eq!(listed, [&b"counter"[..], b"extended", b"plain", b"\xff\xff"]);
    assert_eq!(tree.size().log.next, before, "nothing was written so far");

    assert_eq!(tree.delete_where(all(), five()).await.unwrap().keys, listed);
    assert_eq!(all_keys(&tree), ["set", "started"]);
    assert_eq!(tree.stream("s").existing().unwrap().last.number, 1);
}

#[tokio::test(start_paused = true)]
async fn a_key_that_changes_after_the_scan_is_judged_by_its_new_value() {
    let mut site = Site::new("a", 1);
    let tree = open(&mut site).await;
    fill(&tree, "k", 7, "5").await;
    tree.increment("counter", 5).await.unwrap();
    let filter = ValueFilter::equals("5");
    let candidates = tree.find_matches(KeySelection::prefix(""), &filter).await.unwrap();
    assert_eq!(candidates.len(), 8);
    tree.increment("counter", 1).await.unwrap();
    tree.put("k0000", "6").await.unwrap();
    tree.increment("k0001", 1).await.unwrap();
    tree.delete("k0002").await.unwrap();
    tree.expire("k0003", Duration::from_secs(1)).await.unwrap();
    tree.put("k0004", "5").await.unwrap();
    tokio::time::sleep(Duration::from_secs(5)).await;
    // This write is still in flight when the deletes are decided.
    let (written, deleted) = futures::join!(tree.put("k0005", "6"), tree.delete_matches(candidates, filter));
    let deleted = deleted.unwrap();
    assert!(Some(written.unwrap()) < deleted.version);
    assert_eq!(deleted.keys, ["k0004", "k0006"]);
    assert_eq!(all_keys(&tree), ["counter", "k0000", "k0001", "k0005"]);
}

#[tokio::test(start_paused = true)]
async fn a_scan_takes_bounded_steps_over_tombstones_and_counters() {
    let mut site = Site::new("a", 1);
    let tree = open(&mut site).await;
    fill(&tree, "a", 1_100, "1").await;
    tree.delete_range("a", "b").await.unwrap();
    fill(&tree, "b", 600, "1").await;
    // These counters sort between the first plain values, so a step must end inside them.
    let counters = tree.transact(|transaction| {
        for number in 0..600 {
            transaction.increment(format!("b0000-{number}").as_bytes(), 1)?;
        }
        Ok(())
    });
    counters.await.unwrap();
    let filter = ValueFilter::equals("1");
    assert_eq!(tree.match_step(b"", None, &filter).unwrap(), (Vec::new(), Some("a0512".into())));
    let expected = all_keys(&tree);
    assert_eq!(expected.len(), 1_200);
    assert_eq!(tree.keys_where(KeySelection::prefix(""), filter).await.unwrap(), expected);
}

#[tokio::test(start_paused = true)]
async fn too_many_matches_delete_nothing_and_the_error_says_where_to_split() {
    let mut site = Site::new("a", 1);
    site.limits.range_delete_keys = 20;
    let tree = open(&mut site).await;
    fill(&tree, "j", 100, "other").await;
    fill(&tree, "k", 25, "x").await;
    let x = || ValueFilter::equals("x");
    let error = tree.delete_where(KeySelection::prefix(""), x()).await.expect_err("too many");
    let message = error.to_string();
    assert!(message.contains("25 keys match") && message.contains("\"k0020\""), "{message}");
    assert_eq!(error.kind(), ErrorKind::TooLarge);
    assert_eq!(
        tree.keys_where(KeySelection::prefix("k"), x()).await.unwrap_err().kind(),
        ErrorKind::TooLarge
    );
    assert_eq!(all_keys(&tree).len(), 125);
    assert_eq!(tree.delete_where(KeySelection::range("a", "k0020"), x()).await.unwrap().keys.len(), 20);

    for letter in ["l", "m"] {
        fill(&tree, &letter.repeat(4_000), 9, "long").await;
    }
    let error = tree.delete_where(KeySelection::prefix(""), ValueFilter::equals("long")).await.unwrap_err();
    assert!(error.to_string().contains("18 keys match, but their deletes take"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn the_selection_must_be_held_and_memory_may_be_full() {
    static USED: AtomicU64 = AtomicU64::new(0);
    let mut site = Site::new("a", 1);
    site.interest = Interest::new(["eu/"]).unwrap();
    site.limits.memory = Arc::new(MemoryBound::new(1_000, || Some(USED.load(Ordering::Relaxed))));
    let tree = open(&mut site).await;
    fill(&tree, "eu/", 3, "x").await;
    let prefix = |prefix: &'static str| KeySelection::prefix(prefix);
    let range = |from: &'static str, to: &'static str| KeySelection::range(from, to);
    for keys in [
        prefix(""),
        prefix("eu"),
        prefix("us/"),
        range("eu/", "us/"),
        range("eu/2", "eu/1"),
        range("", "eu/1"),
    ] {
        let error = tree.delete_where(keys.clone(), ValueFilter::equals("x")).await.unwrap_err();
        assert_eq!(error.kind(), ErrorKind::Invalid, "{keys:?}");
    }
    USED.store(1_000, Ordering::Relaxed);
    site.limits.memory.look();
    assert!(tree.put("eu/more", "x").await.unwrap_err().is_memory_full());
    assert_eq!(tree.delete_where(prefix("eu/"), ValueFilter::equals("x")).await.unwrap().keys.len(), 3);
}

/// One acknowledged write of the random test.
enum Step {
    Put(Bytes, &'static str),
    /// The deleted keys, and the last version that was visible before the call.
    DeleteWhere(Vec<Bytes>, Version),
}

const VALUES: [&str; 4] = [r#"{"n":1}"#, r#"{"m":0,"n":1.0}"#, r#"{"n":2}"#, "1"];

/// Replays the writes in the order of their versions. A deleted key must have matched at that point, and a key that had
/// matched since before the call must have been deleted. Returns the keys that are left.
fn replay(seed: u64, history: BTreeMap<Version, Step>) -> Vec<Bytes> {
    let mut model = BTreeMap::<Bytes, (bool, Version)>::new();
    for (version, step) in history {
        match step {
            Step::Put(key, value) => _ = model.insert(key, (VALUES[..2].contains(&value), version)),
            Step::DeleteWhere(keys, began) => {
                for key in keys {
                    let was_match = model.remove(&key).is_some_and(|(is_match, _)| is_match);
                    assert!(was_match, "seed {seed}: {key:?} did not match at {version:?}");
                }
                let missed = model.iter().find(|(_, (is_match, since))| *is_match && *since <= began);
                assert_eq!(missed, None, "seed {seed}: at {version:?}");
            }
        }
    }
    model.into_keys().collect()
}

#[tokio::test(start_paused = true)]
async fn deletes_agree_with_a_model_under_concurrent_writes() {
    for seed in Seeds::fixed("deletes_agree_with_a_model_under_concurrent_writes", 6) {
        let (mut site, random) = (Site::new("a", seed), Random::from_seed(seed));
        let tree = open(&mut site).await;
        // The scan needs another step for these keys, during which the earlier ones change.
        let visible = Cell::new(fill(&tree, "z", 600, "filler").await);
        let (history, writers) = (RefCell::new(BTreeMap::new()), Cell::new(4));
        let write = async || {
            for _ in 0..60 {
                let (key, value) =
                    (Bytes::from(format!("k{}", random.below(10))), VALUES[random.below(4) as usize]);
                let version = tree.put(key.clone(), value).await.unwrap();
                visible.set(visible.get().max(version));
                history.borrow_mut().insert(version, Step::Put(key, value));
                tokio::time::sleep(Duration::from_millis(random.below(3))).await;
            }
            writers.set(writers.get() - 1);
        };
        let delete = async {
            let mut count = 0;
            while writers.get() > 0 {
                let (began, filter) = (visible.get(), ValueFilter::json_field("n", "1").unwrap());
                let deleted = tree.delete_where(KeySelection::prefix(""), filter).await.unwrap();
                assert_eq!(deleted.version.is_none(), deleted.keys.is_empty(), "seed {seed}");
                count += deleted.keys.len();
                history
                    .borrow_mut()
                    .extend(deleted.version.map(|version| (version, Step::DeleteWhere(deleted.keys, began))));
                tokio::time::sleep(Duration::from_millis(1 + random.below(8))).await;
            }
            count
        };
        let (_, count) = futures::join!(futures::future::join_all((0..4).map(|_| write())), delete);
        assert!(count > 0, "seed {seed}");
        let left: Vec<_> = tree.scan(b"k", None, usize::MAX).into_iter().map(|row| row.key).collect();
        assert_eq!(left, replay(seed, history.into_inner()), "seed {seed}");
    }
}
