//! Tests that a replayed dead letter reaches everything that follows a tree, and obeys the rules of other writes.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::{sleep, timeout};

use crate::disk::MemDisk;
use crate::error::{Error, ErrorKind};
use crate::id::Dot;
use crate::limits::MemoryBound;
use crate::record::Kind;
use crate::record::merged::{HiddenKey, Part};
use crate::tree::tests::{Site, letter_of, ready_groups};
use crate::tree::{ApplyTarget, Changes, Condition, Event, ObservedWrite, Observer, Start, Tree};

/// Returns a tree that has an older value of `k` in its log, and the next write of `k` as a dead letter.
async fn parked(site: &mut Site, disk: &MemDisk, kind: Kind) -> (Tree, Dot) {
    let mut origin_site = Site::new("a", 1);
    let origin = origin_site.open(Arc::new(MemDisk::new())).await.expect("opens");
    let tree = site.open(Arc::new(disk.clone())).await.expect("opens");
    tree.enroll(&origin.identity().cluster, origin.identity().incarnation).await.expect("enrolled");
    origin.put("first", "1").await.expect("written");
    origin.put("k", "older").await.expect("written");
    let written = if kind == Kind::Set { origin.put("k", "parked").await } else { origin.delete("k").await };
    written.expect("written");
    origin.put("last", "1").await.expect("written");
    let groups = ready_groups(&origin).await;
    let letter = letter_of(&groups[2..], "k");
    tree.park(vec![letter.clone()]).await.expect("parked");
    tree.apply(groups).await.expect("applied");
    (tree, letter.dot())
}

/// Returns the changes that arrive without a long wait, as `key=value`, or as `key` alone for a delete.
async fn drain(changes: &mut Changes) -> Vec<String> {
    let mut seen = Vec::new();
    while let Ok(event) = timeout(Duration::from_secs(2), changes.next()).await {
        if let Event::Change(change) = event.expect("readable") {
            let [key, value] = [&change.key, &change.value].map(|bytes| String::from_utf8_lossy(bytes));
            seen.push(if change.kind == Kind::Set { format!("{key}={value}") } else { key.into_owned() });
        }
    }
    seen
}

#[tokio::test(start_paused = true)]
async fn open_resumed_and_new_readers_get_a_replayed_value_and_skip_nothing_of_the_log() {
    let (mut site, disk) = (Site::new("b", 2), MemDisk::new());
    let (tree, dot) = parked(&mut site, &disk, Kind::Set).await;
    let mut open = tree.changes(Start::Beginning);
    assert_eq!(drain(&mut open).await, ["first=1", "k=older", "last=1"]);
    let before = open.position().to_string();
    tree.put("own", "1").await.expect("written");
    tree.put("own", "2").await.expect("written");
    tree.replay_letter(dot).await.expect("replayed");
    // The first record of a log has the same position as the entries that are not in the log, so it is repeated.
    let expected = ["own=1", "own=2", "first=1", "k=parked"];
    assert_eq!(drain(&mut open).await, expected);
    let after = open.position().to_string();

    tree.kill().await;
    let tree = site.open(Arc::new(disk.crash(3))).await.expect("opens again");
    assert_eq!(drain(&mut tree.changes_from(before.parse().expect("a position"))).await, expected);
    assert_eq!(drain(&mut tree.changes_from(after.parse().expect("a position"))).await, [""; 0]);
    assert_eq!(drain(&mut tree.changes(Start::Now)).await, [""; 0]);
    let all = drain(&mut tree.changes(Start::Beginning)).await;
    assert_eq!(all, [&["first=1", "k=older", "last=1"][..], &expected].concat());
}

#[tokio::test(start_paused = true)]
async fn a_reader_gets_the_sum_after_a_replayed_increment() {
    let (mut origin_site, mut site) = (Site::new("a", 1), Site::new("b", 2));
    let origin = origin_site.open(Arc::new(MemDisk::new())).await.expect("opens");
    let tree = site.open(Arc::new(MemDisk::new())).await.expect("opens");
    tree.enroll(&origin.identity().cluster, origin.identity().incarnation).await.expect("enrolled");
    tree.put("first", "1").await.expect("written");
    tree.put("k", "10").await.expect("written");
    origin.increment("k", 5).await.expect("written");
    let (groups, mut hidden) = (ready_groups(&origin).await, Vec::new());
    HiddenKey::encode(&mut hidden, b"k", Part::Own, &[]);
    let letter = letter_of(&groups, &hidden);
    tree.park(vec![letter.clone()]).await.expect("parked");
    tree.apply(groups).await.expect("applied");
    let mut open = tree.changes(Start::Beginning);
    assert_eq!(drain(&mut open).await, ["first=1", "k=10"]);
    tree.replay_letter(letter.dot()).await.expect("replayed");
    assert_eq!(drain(&mut open).await, ["first=1", "k=15"]);
}

#[tokio::test(start_paused = true)]
async fn a_replay_does_not_overtake_a_batch_across_trees_that_is_stuck() {
    let mut site = Site::new("b", 2);
    let (tree, dot) = parked(&mut site, &MemDisk::new(), Kind::Set).await;
    let (older, stuck) =
        (tree.get("k").expect("a value").version, Error::new(ErrorKind::Unavailable, "stuck"));
    let is_replayed = || tree.get("k").expect("a value").version != older;

    let closed = tree.close_log().await.expect("closes");
    closed.log.refuse_writers(stuck.clone());
    assert_eq!(tree.replay_letter(dot).await.expect_err("refused").kind(), ErrorKind::Unavailable);
    assert!(!is_replayed() && tree.dead_letters().len() == 1);
    drop(closed);

    // The batch gets stuck after the outcome of the replay was stored.
    let closed = tree.close_log().await.expect("closes");
    let batch = async {
        sleep(Duration::from_millis(50)).await;
        closed.log.refuse_writers(stuck);
        sleep(Duration::from_secs(1)).await;
        assert!(!is_replayed(), "the replay came between the batch's conditions and its records");
        drop(closed);
    };
    let (replayed, ()) = tokio::join!(tree.replay_letter(dot), batch);
    assert!(replayed.is_ok() && is_replayed(), "{replayed:?}");
}

#[tokio::test(start_paused = true)]
async fn a_reader_gets_a_replayed_delete() {
    let mut site = Site::new("b", 2);
    let (tree, dot) = parked(&mut site, &MemDisk::new(), Kind::Delete).await;
    let mut open = tree.changes(Start::Now);
    tree.replay_letter(dot).await.expect("replayed");
    assert!(drain(&mut open).await.contains(&"k".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn a_write_that_lost_against_a_replayed_value_stays_hidden_after_a_restart() {
    let (mut site, disk) = (Site::new("b", 2), MemDisk::new());
    let (mut early_site, mut late_site) = (Site::new("c", 3), Site::new("a", 1));
    let early = early_site.open(Arc::new(MemDisk::new())).await.expect("opens");
    let late = late_site.open(Arc::new(MemDisk::new())).await.expect("opens");
    let tree = site.open(Arc::new(disk.clone())).await.expect("opens");
    for origin in [&early, &late] {
        tree.enroll(&origin.identity().cluster, origin.identity().incarnation).await.expect("enrolled");
    }
    early.put("k", "concurrent").await.expect("written");
    tokio::time::sleep(Duration::from_secs(1)).await;
    late.put("k", "parked").await.expect("written");
    let groups = ready_groups(&late).await;
    let letter = letter_of(&groups, "k");
    tree.park(vec![letter.clone()]).await.expect("parked");
    tree.apply(groups).await.expect("applied");
    let mut reader = tree.changes(Start::Now);
    tree.replay_letter(letter.dot()).await.expect("replayed");
    assert_eq!(drain(&mut reader).await, ["k=parked"]);
    let position = reader.position().clone();
    tree.apply(ready_groups(&early).await).await.expect("applied");
    tree.put("own", "1").await.expect("written");
    assert_eq!(drain(&mut reader).await, ["own=1"]);

    tree.kill().await;
    let tree = site.open(Arc::new(disk.crash(3))).await.expect("opens again");
    assert_eq!(tree.get("k").expect("there").value, "parked");
    assert_eq!(drain(&mut tree.changes_from(position)).await, ["own=1"]);
}

#[derive(Default)]
struct Values(Mutex<Vec<Vec<u8>>>);

impl Observer for Values {
    fn applied(&self, write: &ObservedWrite<'_>) {
        self.0.lock().push(write.record.value.to_vec());
    }
}

#[tokio::test(start_paused = true)]
async fn a_replay_is_observed_and_never_comes_between_a_condition_and_its_write() {
    let mut outcomes = [0, 0];
    for delay_ms in 0..12_u64 {
        let mut site = Site::new("b", delay_ms + 2);
        let (tree, dot) = parked(&mut site, &MemDisk::new(), Kind::Set).await;
        let values = Arc::new(Values::default());
        let _observing = tree.observe(values.clone());
        let swap = async {
            tokio::time::sleep(Duration::from_millis(6)).await;
            tree.put_if("k", "swapped", Condition::Value("older".into())).await
        };
        let replay = async {
            tokio::time::sleep(Duration::from_millis(delay_ms)).await;
            tree.replay_letter(dot).await.expect("replayed");
            tree.get("k").expect("there").value
        };
        let (swapped, seen) = tokio::join!(swap, replay);
        let expected = if swapped.is_ok() { "swapped" } else { "parked" };
        assert_eq!(seen, expected, "replay after {delay_ms} ms");
        assert_eq!(*values.0.lock(), [expected.as_bytes()], "replay after {delay_ms} ms");
        outcomes[usize::from(swapped.is_ok())] += 1;
    }
    assert!(outcomes.iter().all(|count| *count > 0), "{outcomes:?}");
}

#[tokio::test(start_paused = true)]
async fn a_value_is_not_replayed_while_memory_is_full() {
    let (mut site, disk) = (Site::new("b", 2), MemDisk::new());
    let (tree, dot) = parked(&mut site, &disk, Kind::Set).await;
    tree.kill().await;
    site.limits.memory = Arc::new(MemoryBound::new(1, || Some(1)));
    site.limits.memory.look();
    let tree = site.open(Arc::new(disk.crash(3))).await.expect("opens again");
    assert!(tree.replay_letter(dot).await.is_err_and(|error| error.is_memory_full()));
    assert_eq!(tree.dead_letters().len(), 1);
}
