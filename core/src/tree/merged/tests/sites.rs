//! Tests merged values that several sites write concurrently.

use std::collections::{BTreeMap, BTreeSet};

use super::*;
use crate::feed::FeedSource;
use crate::id::Lsn;
use crate::record::Interest;
use crate::tree::replication::seed::tests::seed;

/// Applies everything that `from` has and `to` lacks, in causal order.
async fn pull(to: &Tree, from: &Tree) {
    let mut origins = LogView::origins(from);
    origins.push((from.identity().cluster.clone(), from.identity().incarnation));
    let mut reader = from.feed(from.cursor_at(Lsn::ZERO));
    while reader.cursor().lsn < LogView::end(from).lsn {
        let batch = reader.next().await.expect("readable");
        for framed in batch.groups().iter().flat_map(|group| group.blocks()) {
            let (block, origin) = (framed.block.clone(), framed.block.origin());
            if origin == to.identity().origin() || to.frontier().get(origin) >= block.last_hlc() {
                continue;
            }
            let (name, incarnation) = origins.iter().find(|(name, _)| name.tag() == origin).expect("known");
            to.enroll(name, *incarnation).await.expect("enrolled");
            block.check(to.identity().partitions).expect("valid records");
            let group = ReadyGroup {
                origin,
                incarnation: *incarnation,
                closed: framed.frame.closed,
                blocks: vec![(block, 0)],
            };
            to.apply(vec![group]).await.expect("applied");
        }
    }
}

async fn exchange(a: &Tree, b: &Tree) {
    pull(a, b).await;
    pull(b, a).await;
    assert_eq!(a.digest().digest, b.digest().digest);
}

/// The writes that a site knows, by number: increments, adds of members, and those that a removal had seen.
#[derive(Clone, Default)]
struct History {
    increments: BTreeMap<u64, i64>,
    adds: BTreeMap<u64, Bytes>,
    removed: BTreeSet<u64>,
}

impl History {
    async fn check(&self, tree: &Tree, seed: u64) {
        let live = self.increments.iter().filter(|(number, _)| !self.removed.contains(number));
        let sum = live.map(|(_, by)| *by).reduce(|sum, by| sum + by);
        assert_eq!(text(tree, "count"), sum.map(|sum| sum.to_string()), "seed {seed}");
        let live = self.adds.iter().filter(|(number, _)| !self.removed.contains(number));
        let members: BTreeSet<Bytes> = live.map(|(_, member)| member.clone()).collect();
        let found = tree.elements("set", None, 10).await.expect("a set");
        assert_eq!(found.into_iter().map(|it| it.name).collect::<BTreeSet<_>>(), members, "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_counter_is_the_sum_of_what_was_applied() {
    for seed in 0..8 {
        let sites = [open("a", seed).await, open("b", seed + 100).await, open("c", seed + 200).await];
        let (random, mut histories) = (Random::from_seed(seed), vec![History::default(); 3]);
        for number in 0..120 {
            let (here, there) = (random.below(3) as usize, random.below(3) as usize);
            let (tree, theirs) = (&sites[here].1, histories[there].clone());
            let (History { increments, adds, removed }, by) =
                (&mut histories[here], random.below(9) as i64 - 2);
            let member = Bytes::from(["x", "y", ""][there]);
            match random.below(12) {
                0..3 => {
                    _ = increments
                        .insert(number, tree.increment("count", by).await.map(|_| by).expect("counted"))
                }
                3..5 => {
                    _ = adds.insert(
                        number,
                        tree.add("set", [member.clone()]).await.map(|_| member).expect("added"),
                    )
                }
                5 => {
                    removed.extend(
                        adds.iter().filter(|(_, added)| **added == member).map(|(number, _)| *number),
                    );
                    tree.remove("set", [member]).await.expect("removed");
                }
                6 => {
                    removed.extend(increments.keys());
                    tree.delete("count").await.expect("deleted");
                }
                7 if by < 1 => {
                    removed.extend(increments.keys().chain(adds.keys()));
                    tree.delete_range("a", "z").await.expect("deleted");
                }
                _ => {
                    pull(tree, &sites[there].1).await;
                    increments.extend(theirs.increments);
                    adds.extend(theirs.adds);
                    removed.extend(theirs.removed);
                }
            }
            histories[here].check(tree, seed).await;
        }
        for (a, b) in [(0, 1), (1, 2), (0, 1)] {
            exchange(&sites[a].1, &sites[b].1).await;
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_removal_removes_what_its_site_had_seen() {
    let ((_a, a), (_b, b)) = (open("a", 1).await, open("b", 2).await);
    a.increment("count", 5).await.expect("counted");
    a.set_scores("board", [("ada", 10.0)]).await.expect("set");
    a.push("list", ListEnd::Back, ["seen"]).await.expect("pushed");
    exchange(&a, &b).await;
    a.increment("count", 2).await.expect("counted");
    a.merge("board", MergeOperation::IncrementScore("ada".into(), 1.5)).await.expect("counted");
    a.push("list", ListEnd::Back, ["unseen"]).await.expect("pushed");
    // The removals have higher HLCs than the writes that they have not seen.
    tokio::time::sleep(Duration::from_secs(1)).await;
    b.put("count", "100").await.expect("reset");
    b.remove("board", ["ada"]).await.expect("removed");
    b.delete("list").await.expect("deleted");
    exchange(&a, &b).await;
    assert_eq!(text(&b, "count").as_deref(), Some("102"));
    assert_eq!(b.site_totals("count").await.expect("the totals"), [("a".to_owned(), Number::Integer(2))]);
    assert_eq!(b.element("board", "ada").await.expect("read").expect("present").score, Some(1.5));
    assert_eq!(b.pop("list", ListEnd::Front, 9).await.expect("popped").value, ["unseen"]);
}

#[tokio::test(start_paused = true)]
async fn a_longer_deadline_undoes_no_delete() {
    let ((_a, a), (_b, b)) = (open("a", 1).await, open("b", 2).await);
    for key in ["deleted", "kept"] {
        a.put_with(key, "alice", PutOptions::ttl(Duration::from_secs(5))).await.expect("put");
    }
    exchange(&a, &b).await;
    a.delete("deleted").await.expect("deleted");
    a.expire("kept", HOUR).await.expect("extended");
    tokio::time::sleep(Duration::from_secs(1)).await;
    for key in ["deleted", "kept"] {
        assert!(b.expire(key, Duration::from_secs(20)).await.expect("extended").value);
    }
    exchange(&a, &b).await;
    tokio::time::sleep(Duration::from_secs(60)).await;
    for tree in [a, b] {
        tree.0.applied.write().raise_reaped(crate::id::Hlc::MAX);
        tree.0.applied.write().reap_slots(0, 100, u64::MAX);
        assert_eq!((text(&tree, "deleted"), text(&tree, "kept").as_deref()), (None, Some("alice")));
        assert_eq!(tree.size().entries, 1);
    }
}

#[tokio::test(start_paused = true)]
async fn of_concurrent_types_one_shows_and_the_next_write_removes_the_rest() {
    let ((_a, a), (_b, b)) = (open("a", 1).await, open("b", 2).await);
    a.add("k", ["member"]).await.expect("added");
    b.put("k", "7").await.expect("put");
    b.increment("k", 1).await.expect("counted");
    exchange(&a, &b).await;
    assert_eq!(b.fetch_typed("k").await.expect("read").expect("present").1, ValueType::Set);
    assert_eq!(
        (b.size().entries, b.increment("k", 1).await.expect_err("a set").kind()),
        (1, ErrorKind::Conflict)
    );
    b.remove("k", ["member"]).await.expect("removed");
    exchange(&a, &b).await;
    assert_eq!((text(&a, "k"), a.contribution_counts().live), (None, 0));
}

#[tokio::test(start_paused = true)]
async fn the_index_follows_seeds_and_a_narrower_interest() {
    let ((_a, a), (_b, b)) = (open("a", 1).await, open("b", 2).await);
    for (tree, name) in [(&a, "a"), (&b, "b")] {
        tree.increment("eu/count", 2).await.expect("counted");
        tree.add("us/set", [name]).await.expect("added");
    }
    seed(&b, &a).await.expect("seeded");
    assert_eq!(text(&b, "eu/count").as_deref(), Some("4"));
    assert_eq!(text(&b, "us/set").as_deref(), Some(r#"{"type":"set","count":2}"#));
    b.hold(Interest::new(["eu/"]).expect("a prefix")).await.expect("narrowed");
    assert_eq!((text(&b, "us/set"), b.size().entries, b.contribution_counts().live), (None, 1, 2));
    assert_eq!(b.add("us/set", ["c"]).await.expect_err("not held").kind(), ErrorKind::Invalid);
    assert!(!b.0.applied.read().has_streams() && b.0.applied.read().stream_bytes() == 0);
}
