//! Tests of forks: which items they share, how long those are retained, and recovery after a crash.

use std::collections::BTreeMap;
use std::time::Duration;

use bytes::Bytes;

use super::tests::{items, opened};
use super::*;
use crate::contract::stream_keys::STREAMS;
use crate::error::{ErrorDetail, ErrorKind};
use crate::random::Random;
use crate::tree::Tree;

fn texts(tree: &Tree, path: &str) -> Vec<String> {
    items(tree, path).into_iter().map(|(_, item)| String::from_utf8(item.to_vec()).expect("text")).collect()
}

fn rows(tree: &Tree) -> usize {
    tree.scan(&STREAMS, None, usize::MAX).len()
}

async fn append_all(tree: &Tree, path: &str, items: &[&str]) -> StreamPosition {
    let items = items.iter().map(|item| Bytes::copy_from_slice(item.as_bytes())).collect();
    tree.stream(path).append_all(items).await.expect("appended")
}

async fn fork(tree: &Tree, from: &str, to: &str, fork: Fork) -> StreamPosition {
    match tree.stream(from).fork(to, fork).await.expect("forked") {
        Appended::Done(last) => last,
        other => panic!("{other:?}"),
    }
}

#[tokio::test(start_paused = true)]
async fn a_fork_shares_the_items_up_to_its_place_and_goes_its_own_way() {
    let (_site, _disk, tree) = opened(1).await;
    let second = append_all(&tree, "s", &["a", "b"]).await;
    append_all(&tree, "s", &["hello", "world"]).await;
    let at = |from, part| Fork { from, part, ..Fork::default() };
    let whole = ForkPart::Items(0);
    fork(&tree, "s", "end", Fork::default()).await;
    fork(&tree, "s", "start", at(StreamStart::Beginning, whole)).await;
    let forked = fork(&tree, "s", "two", at(StreamStart::Behind(second), whole)).await;
    assert_eq!((forked.number, forked.epoch > second.epoch), (2, true));
    fork(&tree, "s", "item", at(StreamStart::After(2), ForkPart::Items(1))).await;
    fork(&tree, "s", "bytes", at(StreamStart::After(2), ForkPart::Bytes(7))).await;
    let own = Fork { items: vec!["!".into()], closes: true, ..at(StreamStart::After(2), ForkPart::Bytes(3)) };
    fork(&tree, "s", "own", own).await;
    append_all(&tree, "s", &["later"]).await;
    let last = append_all(&tree, "two", &["mine"]).await;
    assert_eq!((last.number, last.epoch), (3, forked.epoch));
    for (path, expected) in [
        ("s", "a b hello world later"),
        ("end", "a b hello world"),
        ("start", ""),
        ("two", "a b mine"),
        ("item", "a b hello"),
        ("bytes", "a b hello wo"),
        ("own", "a b hel !"),
    ] {
        assert_eq!(texts(&tree, path).join(" "), expected, "{path}");
    }
    assert_eq!(tree.stream("own").append("x").await.expect_err("closed").kind(), ErrorKind::Conflict);
    // A position of the source is one of the fork as long as both share it.
    let mut reader = tree.stream("two").read(StreamStart::Behind(second)).expect("readable");
    assert_eq!(reader.next().await.expect("read").value, "mine");
    let behind = StreamStart::Behind(StreamPosition { number: 4, ..second });
    let gone = tree.stream("two").read(behind).expect("readable").next().await;
    assert_eq!(gone.expect_err("the fork left before it").detail(), Some(ErrorDetail::FellOff));

    let s = tree.stream("s");
    for refused in [at(StreamStart::After(6), whole), at(StreamStart::After(2), ForkPart::Bytes(11))] {
        assert_eq!(s.fork("x", refused).await.expect_err("not there").kind(), ErrorKind::Invalid);
    }
    assert_eq!(s.fork("two", Fork::default()).await.expect("answered"), Appended::Exists);
    assert_eq!(tree.stream("none").fork("x", Fork::default()).await.expect("answered"), Appended::Missing);
    let from = tree.stream("bytes").info().expect("readable").expect("it is there").forked_from;
    assert_eq!(from, Some(ForkedFrom { path: "s".into(), behind: 2, part: 7 }));
    let paths = tree.streams("", None, 99).expect("readable").into_iter().map(|info| info.path);
    assert_eq!(paths.collect::<Vec<_>>(), ["bytes", "end", "item", "own", "s", "start", "two"]);
}

#[tokio::test(start_paused = true)]
async fn shared_items_outlive_trimming_and_deletion_and_go_with_the_last_fork() {
    let (_site, _disk, tree) = opened(2).await;
    append_all(&tree, "s", &["1", "2", "3", "4"]).await;
    fork(&tree, "s", "f", Fork { from: StreamStart::After(3), ..Fork::default() }).await;
    append_all(&tree, "f", &["f4"]).await;
    fork(&tree, "f", "g", Fork::default()).await;
    let (s, f) = (tree.stream("s"), tree.stream("f"));
    s.trim(5).await.expect("trimmed");
    assert_eq!((texts(&tree, "s").len(), texts(&tree, "f").join("")), (0, "123f4".into()));
    assert!(tree.scan(&STREAMS, None, 99).iter().all(|row| row.value != "\u{1}4"), "nobody needs this one");
    let trimmed = s.fork("x", Fork { from: StreamStart::After(2), ..Fork::default() }).await;
    assert_eq!(trimmed.expect_err("trimmed").detail(), Some(ErrorDetail::FellOff));

    s.delete().await.expect("deleted");
    f.delete().await.expect("deleted");
    assert_eq!(texts(&tree, "g").join(""), "123f4");
    for stream in [&s, &f] {
        let path = stream.path();
        assert_eq!(stream.info().expect("readable"), None, "{path}");
        let kept = [
            stream.existing().map(drop),
            stream.append("x").await.map(drop),
            stream.fork("x", Fork::default()).await.map(drop),
            tree.stream("g").fork(path, Fork::default()).await.map(drop),
        ];
        for refused in kept {
            assert_eq!(refused.expect_err(path).detail(), Some(ErrorDetail::FellOff), "{path}");
        }
    }
    // A fork lets go of what it trims.
    tree.stream("g").trim(3).await.expect("trimmed");
    assert_eq!(texts(&tree, "g").join(""), "3f4");
    assert!(tree.scan(&STREAMS, None, 99).iter().all(|row| row.value != "\u{1}2"), "nobody needs this one");
    tree.stream("g").delete().await.expect("deleted");
    assert_eq!(rows(&tree), 0, "{:?}", tree.scan(&STREAMS, None, 99));
    assert_eq!(append_all(&tree, "s", &["anew"]).await.number, 1);
}

/// What the streams are to hold, by path: the first number and the items from there on.
type Model = BTreeMap<&'static str, (u64, Vec<String>)>;

const PATHS: [&str; 4] = ["a", "b", "c", "d"];

/// Does something to a stream, and to the model if that was possible.
async fn step(tree: &Tree, model: &mut Model, random: &Random, item: usize) {
    let pick = || PATHS[usize::try_from(random.below(4)).expect("small")];
    let (path, to) = (pick(), pick());
    let stream = tree.stream(path);
    let there = model.get(path).cloned();
    match (random.below(10), there) {
        (0..5, there) => {
            let items: Vec<String> = (0..=random.below(3)).map(|n| format!("{item}.{n}")).collect();
            let values = items.iter().cloned().map(Bytes::from).collect();
            // What was deleted before its forks takes nothing.
            if stream.append_all(values).await.is_ok() {
                let (first, mut all) = there.unwrap_or((1, Vec::new()));
                all.extend(items);
                model.insert(path, (first, all));
            }
        }
        (5..8, Some((first, all))) => {
            let last = first - 1 + random.below(all.len() as u64 + 1);
            let fork = Fork { from: StreamStart::After(last), ..Fork::default() };
            if let Ok(Appended::Done(_)) = stream.fork(to, fork).await {
                let count = usize::try_from(last + 1 - first).expect("small");
                model.insert(to, (first, all[..count].to_vec()));
            }
        }
        (8, Some((first, all))) => {
            let gone = random.below(all.len() as u64 + 1);
            stream.trim(first + gone).await.expect("trimmed");
            let all = all[usize::try_from(gone).expect("small")..].to_vec();
            model.insert(path, (first + gone, all));
        }
        (9, Some(_)) => {
            stream.delete().await.expect("deleted");
            model.remove(path);
        }
        _ => {}
    }
}

fn seen(tree: &Tree) -> Model {
    let there = |path: &'static str| {
        let info = tree.stream(path).info().expect("readable")?;
        Some((path, (info.first, texts(tree, path))))
    };
    PATHS.into_iter().filter_map(there).collect()
}

/// Streams are appended to, forked, trimmed and deleted in any order, and crashes cut that short. Each holds its own items, and in
/// the end nothing is left.
#[tokio::test(start_paused = true)]
async fn forks_hold_their_items_whatever_happens_to_the_others() {
    let mut cut = [0, 0];
    for seed in 0..25 {
        let (mut site, mut disk, mut tree) = opened(seed).await;
        let (random, mut model) = (Random::from_seed(seed), Model::new());
        for round in 0..4 {
            for item in 0..10 {
                step(&tree, &mut model, &random, round * 100 + item).await;
                assert_eq!(seen(&tree), model, "seed {seed}: round {round}, step {item}");
            }
            let mut after = model.clone();
            let patience = Duration::from_micros(random.below(6_000));
            let cut_short =
                tokio::time::timeout(patience, step(&tree, &mut after, &random, round * 100 + 99));
            let is_done = cut_short.await.is_ok();
            site.tasks.abort_and_join().await;
            disk = disk.crash(random.next_u64());
            drop(tree);
            tree = site.open(std::sync::Arc::new(disk.clone())).await.expect("opens");
            let there = seen(&tree);
            if is_done {
                assert_eq!(there, after, "seed {seed}: round {round}");
            } else {
                // The answer was not waited for: it is done, or it is not.
                cut[usize::from(there == model)] += 1;
                let changed = PATHS.iter().filter(|path| there.get(*path) != model.get(*path)).count();
                assert!(changed <= 1, "seed {seed}: round {round}: {there:?} after {model:?}");
            }
            model = there;
        }
        // What a crash interrupted is finished.
        tokio::time::sleep(Duration::from_secs(70)).await;
        assert_eq!(seen(&tree), model, "seed {seed}: after a minute");
        for path in model.into_keys() {
            tree.stream(path).delete().await.expect("deleted");
        }
        let left = tree.scan(&STREAMS, None, 99);
        assert!(left.is_empty(), "seed {seed}: {left:?}");
    }
    assert!(cut.iter().all(|count| *count > 3), "{cut:?} were cut short behind and before their write");
}

/// Creates the streams `0` to `last`, each of which forks the one before and adds an item.
async fn line_of_forks(tree: &Tree, last: usize) {
    append_all(tree, "0", &["0"]).await;
    for depth in 1..=last {
        let own = Fork { items: vec![depth.to_string().into()], ..Fork::default() };
        fork(tree, &(depth - 1).to_string(), &depth.to_string(), own).await;
    }
}

#[tokio::test(start_paused = true)]
async fn forks_of_forks_are_refused_above_their_limit_until_the_source_is_trimmed() {
    let mut site = crate::tree::tests::Site::new("a", 3);
    site.limits = crate::limits::Limits::default();
    let tree = site.open(std::sync::Arc::new(crate::disk::MemDisk::new())).await.expect("opens");
    let limit = super::fork::MAX_FORK_ANCESTORS;
    line_of_forks(&tree, limit).await;
    let (deepest, keys) = (tree.stream(limit.to_string()), rows(&tree));
    assert_eq!(texts(&tree, deepest.path()).len(), limit + 1);
    assert!(keys < 34_000, "{keys} keys");
    let refused = deepest.fork("next", Fork::default()).await.expect_err("one too many");
    assert!(refused.kind() == ErrorKind::TooLarge && refused.to_string().contains("is 256"), "{refused}");
    assert_eq!(rows(&tree), keys);
    deepest.trim(limit as u64).await.expect("trimmed");
    fork(&tree, deepest.path(), "next", Fork::default()).await;
    assert_eq!(texts(&tree, "next"), ["255", "256"]);
}

/// The last fork retains all items, so each trim finds all of its ancestors still holding some. Following each of them
/// to its own ancestors would take 2^40 steps.
#[tokio::test(start_paused = true)]
async fn a_line_of_trimmed_forks_is_cleared_without_following_every_route_through_it() {
    let mut site = crate::tree::tests::Site::new("a", 4);
    site.limits = crate::limits::Limits::default();
    let tree = site.open(std::sync::Arc::new(crate::disk::MemDisk::new())).await.expect("opens");
    line_of_forks(&tree, 40).await;
    for depth in 0..40 {
        tree.stream(depth.to_string()).trim(u64::MAX).await.expect("trimmed");
    }
    assert_eq!(texts(&tree, "40").len(), 41);
    for depth in 0..=40 {
        tree.stream(depth.to_string()).delete().await.expect("deleted");
    }
    assert_eq!(rows(&tree), 0);
}

#[tokio::test(start_paused = true)]
async fn forks_that_add_no_items_do_not_count_towards_the_limit() {
    let mut site = crate::tree::tests::Site::new("a", 5);
    site.limits = crate::limits::Limits::default();
    let tree = site.open(std::sync::Arc::new(crate::disk::MemDisk::new())).await.expect("opens");
    let (item, deepest) = (append_all(&tree, "0", &["a"]).await, super::fork::MAX_FORK_ANCESTORS + 2);
    for depth in 1..=deepest {
        fork(&tree, &(depth - 1).to_string(), &depth.to_string(), Fork::default()).await;
    }
    for depth in (0..deepest).rev() {
        tree.stream(depth.to_string()).delete().await.expect("deleted");
    }
    let stream = tree.stream(deepest.to_string());
    stream.append("b").await.expect("appended");
    assert_eq!(texts(&tree, stream.path()), ["a", "b"]);
    let mut reader = stream.read(StreamStart::Behind(item)).expect("readable");
    assert_eq!(reader.next().await.expect("read").value, "b");
    stream.delete().await.expect("deleted");
    assert_eq!(rows(&tree), 0);
}

#[tokio::test(start_paused = true)]
async fn items_that_one_of_many_forks_releases_are_removed_in_the_background() {
    for is_deleted in [false, true] {
        let mut site = crate::tree::tests::Site::new("a", 6);
        site.limits = crate::limits::Limits::default();
        let tree = site.open(std::sync::Arc::new(crate::disk::MemDisk::new())).await.expect("opens");
        let forks = super::removing::FEW_FORKS + 5;
        for number in 1..=forks {
            append_all(&tree, "s", &["item"]).await;
            fork(&tree, "s", &number.to_string(), Fork::default()).await;
        }
        let source = tree.stream("s");
        let removed = if is_deleted { source.delete().await } else { source.trim(u64::MAX).await };
        removed.expect("removed");
        let stored =
            || tree.scan(&STREAMS, None, usize::MAX).iter().filter(|row| row.value == "\u{1}item").count();
        // The first check after a start visits every stream, so let it pass.
        tokio::time::sleep(Duration::from_secs(70)).await;

        tree.stream(forks.to_string()).delete().await.expect("deleted");
        assert_eq!(stored(), forks, "the deletion does not visit the other forks");
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert_eq!(stored(), forks - 1);
        tree.stream((forks - 1).to_string()).trim(u64::MAX).await.expect("trimmed");
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert_eq!((stored(), texts(&tree, &(forks - 2).to_string()).len()), (forks - 2, forks - 2));

        for number in 1..forks {
            tree.stream(number.to_string()).delete().await.expect("deleted");
        }
        assert_eq!(stored(), 0, "the last few forks remove the items at once");
        assert_eq!(rows(&tree) == 0, is_deleted);
    }
}

#[tokio::test(start_paused = true)]
async fn deleting_ten_times_as_many_forks_takes_no_more_work_for_each() {
    let mut scanned_per_fork = Vec::new();
    for forks in [200, 2_000] {
        let mut site = crate::tree::tests::Site::new("a", 7);
        site.limits = crate::limits::Limits::default();
        let tree = site.open(std::sync::Arc::new(crate::disk::MemDisk::new())).await.expect("opens");
        append_all(&tree, "s", &["item"]).await;
        // The last few forks each visit all that remain, which is a fixed cost.
        for number in 0..=forks + super::removing::FEW_FORKS {
            fork(&tree, "s", &number.to_string(), Fork::default()).await;
        }
        tree.stream("s").delete().await.expect("deleted");
        let before = crate::tree::store::SCANNED.get();
        for number in 0..forks {
            tree.stream(number.to_string()).delete().await.expect("deleted");
        }
        scanned_per_fork.push((crate::tree::store::SCANNED.get() - before) / forks as u64);
        assert_eq!(texts(&tree, &forks.to_string()), ["item"]);
    }
    assert!(scanned_per_fork[1] <= scanned_per_fork[0] * 5 / 4, "{scanned_per_fork:?}");
}
