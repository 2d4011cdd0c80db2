//! Tests the rounds that decide transactions: order, limits, failures and the first use of merged values.

use std::sync::atomic::{AtomicU64, Ordering};

use futures::FutureExt;

use super::*;
use crate::disk::{DiskFaults, DiskOperation, FaultyDisk};
use crate::limits::MemoryBound;

fn records(tree: &Tree) -> u64 {
    tree.size().log.next.get()
}

fn pushes(items: std::ops::Range<u32>) -> Steps {
    let push = |item: u32| -> Step {
        Box::new(move |transaction| {
            Ok(transaction.push(b"list", ListEnd::Back, &item.to_be_bytes()).map(drop)?)
        })
    };
    Steps(items.map(push).collect())
}

#[tokio::test(start_paused = true)]
async fn a_plain_put_pays_nothing() {
    let (_site, tree) = open("a", 1).await;
    *tree.0.applied.before_round.lock() = Some(Box::new(|| {}));
    tree.put("k", "v").await.expect("put");
    tree.delete_range("x", "y").await.expect("deleted");
    assert!(tree.0.applied.before_round.lock().is_some(), "no round has run");
    tree.expire("k", HOUR).await.expect("a first deadline");
    tree.expire("k", HOUR / 2).await.expect("a shorter one");
    tree.transact(|transaction| Ok(transaction.rename(b"k", b"l")?)).await.expect("renamed");
    assert!(!tree.has_merge_feature() && !tree.0.applied.read().has_merged_values());
    tree.expire("l", HOUR).await.expect("a longer one");
    assert!(tree.has_merge_feature());
}

#[tokio::test(start_paused = true)]
async fn a_put_beside_the_first_increment_is_before_it_or_removes_it() {
    for seed in 0..40 {
        let (_site, tree) = open("a", seed).await;
        let put = async {
            tokio::time::sleep(Duration::from_millis(seed % 4)).await;
            // These fill the pending group, so that the put has to wait for room.
            let others = futures::future::join_all((0..20).map(|n| tree.put(format!("{n}"), vec![0; 3_000])));
            tokio::join!(others, tree.put("k", "10")).1.expect("put")
        };
        let (counted, put) = tokio::join!(tree.increment("k", 1), put);
        let expected = if counted.expect("counted").version < Some(put) { "10" } else { "11" };
        assert_eq!(text(&tree, "k").as_deref(), Some(expected), "seed {seed}");
    }
}

#[tokio::test(start_paused = true)]
async fn pipelines_keep_their_order_through_the_first_use_and_full_groups() {
    let ((_site, tree), mut lane, mut submitted) = (open("a", 1).await, Lane::default(), Vec::new());
    for items in [0..150, 150..151, 151..300] {
        submitted.push(tree.submit(&mut lane, pushes(items)).await);
    }
    for pipeline in submitted {
        assert!(pipeline.finish().await.outcomes.iter().all(|outcome| matches!(outcome, Ok(Some(_)))));
    }
    let items = tree.elements("list", None, usize::MAX).await.expect("a list");
    assert!(items.iter().map(|item| &item.value[..]).eq((0..300_u32).map(u32::to_be_bytes)));
}

#[tokio::test(start_paused = true)]
async fn operations_on_one_entry_fold_and_resets_leave_one_total() {
    let (_site, tree) = open("a", 1).await;
    let counted =
        tree.transact(|transaction| (0..100).try_fold(0, |_, _| Ok(transaction.increment(b"k", 2)?)));
    assert_eq!((counted.await.expect("counted").value, records(&tree)), (200, 1));
    assert_eq!(tree.remove("absent", ["x"]).await.expect("nothing to do").version, None);
    assert_eq!(records(&tree), 1);
    for _ in 0..10 {
        tree.delete("k").await.expect("deleted");
        assert_eq!(tree.increment("k", 3).await.expect("counted").value, 3);
    }
    assert_eq!(tree.contribution_counts(), ContributionCounts { live: 1, removed: 0 });
}

#[tokio::test(start_paused = true)]
async fn an_old_instance_continues_only_after_all_peers_were_heard() {
    let (mut site, disk) = (Site::new("a", 1), Arc::new(MemDisk::new()));
    for (value, is_heard, instances) in [(1, false, 1), (2, false, 2), (3, true, 2)] {
        let tree = site.open(disk.clone()).await.expect("opens");
        if is_heard {
            let peer = crate::id::ClusterId::new("b").expect("a name");
            tree.stream_admin().declare_receivers([peer.clone()].into());
            tree.meet(&peer);
        }
        assert_eq!(tree.increment("k", 1).await.expect("counted").value, value);
        assert_eq!(tree.contribution_counts().live, instances);
    }
}

#[tokio::test(start_paused = true)]
async fn numbers_read_as_if_one_value_were_stored() {
    let (_site, tree) = open("a", 1).await;
    let checks = tree.transact(|it| {
        it.put(b"k", b"10.50", Expiry::Never)?;
        assert!(matches!(it.increment(b"k", 1), Err(OperationError::NotAnInteger)));
        assert_eq!(
            (it.increment_float(b"k", 0.1)?, it.increment_float(b"k", 0.4)?),
            (Number::Float(10.6), Number::Integer(11))
        );
        assert_eq!((it.increment(b"k", -11)?, it.increment(b"k", i64::MAX)?), (0, i64::MAX));
        assert!(matches!(it.increment(b"k", 1), Err(OperationError::Overflow)));
        assert!(matches!(it.increment_float(b"k", f64::INFINITY), Err(OperationError::Overflow)));
        assert_eq!(it.get(b"k")?.as_deref(), Some(i64::MAX.to_string().as_bytes()));
        it.put(b"k", i64::MIN.to_string().as_bytes(), Expiry::Never)?;
        assert_eq!((it.increment(b"k", i64::MAX)?, it.increment(b"k", i64::MAX)?), (-1, i64::MAX - 1));
        it.put(b"k", b"", Expiry::Never)?;
        assert!(matches!(it.increment_float(b"k", 1.0), Err(OperationError::NotAFloat)));
        it.set_score(b"z", b"m", 1e300)?;
        let mut expected = 1e300;
        for by in [-1e300, 0.1, 0.2, f64::INFINITY, 1.0] {
            expected += by;
            assert_eq!(it.increment_score(b"z", b"m", by)?, expected);
            assert_eq!(
                it.collection(b"z", ValueType::SortedSet)?.random().map(|found| found.score()),
                Some(expected)
            );
        }
        assert!(matches!(it.increment_score(b"z", b"m", f64::NEG_INFINITY), Err(OperationError::Overflow)));
        Ok(())
    });
    checks.await.expect("all checks hold");
}

#[tokio::test(start_paused = true)]
async fn an_oversized_transaction_writes_nothing_and_a_failed_operation_changes_nothing() {
    let (_site, tree) = open("a", 1).await;
    let oversized = tree.transact(|it| {
        (0..100_u8).for_each(|field| _ = it.set_field(b"map", &[field], &[0; 4_000]));
        Ok(())
    });
    assert_eq!((oversized.await.expect_err("too large").kind(), records(&tree)), (ErrorKind::TooLarge, 0));
    let partly = tree.transact(|it| {
        assert!(matches!(it.add(b"set", &vec![b'x'; 70_000]), Err(OperationError::TooLarge(_))));
        assert!(matches!(it.put(b"", b"v", Expiry::Never), Err(OperationError::Rejected(_))));
        Ok(it.add(b"set", b"")?)
    });
    assert_eq!((partly.await.expect("the rest is written").value, records(&tree)), (true, 1));
    assert!(tree.view(|view| view.delete(b"set")).is_err());
}

#[tokio::test(start_paused = true)]
async fn operations_that_write_nothing_cannot_use_unlimited_memory() {
    let (_site, tree) = open("a", 1).await;
    let deletes = tree.transact(|it| {
        (0..1_000).try_for_each(|number| it.delete(format!("{number:4000}").as_bytes()).map(drop))?;
        Ok(())
    });
    assert_eq!(deletes.await.expect_err("4 MB of keys").kind(), ErrorKind::TooLarge);
}

#[tokio::test(start_paused = true)]
async fn a_range_delete_of_too_many_counters_stops_at_the_limit() {
    static MEMORY: AtomicU64 = AtomicU64::new(0);
    let (_site, tree) = open("a", 1).await;
    let counted = (0..200).map(|number| tree.increment(format!("k{number:3999}"), 1));
    futures::future::try_join_all(counted).await.expect("counted");
    let deleted = tree.transact(|it| {
        let deleted = it.write_mutation(&crate::record::Mutation::delete_range("k", "l"));
        MEMORY.store(it.overlay.bytes() as u64, Ordering::Relaxed);
        Ok(deleted?)
    });
    assert_eq!(deleted.await.expect_err("only about 95 fit").kind(), ErrorKind::TooLarge);
    assert!(MEMORY.load(Ordering::Relaxed) < 1_000_000, "it has used {MEMORY:?} bytes");
    assert_eq!(tree.size().entries, 200);
}

#[tokio::test(start_paused = true)]
async fn removals_and_deadlines_pass_while_memory_is_full() {
    static USED: AtomicU64 = AtomicU64::new(0);
    let mut site = Site::new("a", 1);
    site.limits.memory = Arc::new(MemoryBound::new(1_000, || Some(USED.load(Ordering::Relaxed))));
    let tree = site.open(Arc::new(MemDisk::new())).await.expect("opens");
    tree.add("set", ["a", "b"]).await.expect("there is room");
    USED.store(1_000, Ordering::Relaxed);
    site.limits.memory.look();
    assert!(tree.add("set", ["c"]).await.expect_err("full").is_memory_full());
    assert!(tree.increment("k", 1).await.expect_err("full").is_memory_full());
    tree.remove("set", ["a"]).await.expect("a removal");
    tree.expire("set", HOUR).await.expect("a deadline");
    tree.delete("set").await.expect("a delete");
}

#[tokio::test(start_paused = true)]
async fn an_answer_fails_with_the_write_that_it_has_read() {
    let (mut site, faults) = (Site::new("a", 3), DiskFaults::from_seed(3));
    let tree =
        site.open(Arc::new(FaultyDisk::over_memory(MemDisk::new(), faults.clone()))).await.expect("opens");
    tree.increment("k", 1).await.expect("counted");
    faults.fail_nth(DiskOperation::Sync, 1);
    let (counted, read) = tokio::join!(tree.increment("k", 1), tree.transact(|it| Ok(it.info(b"k"))));
    assert!(counted.is_err() && read.is_err());
    assert_eq!(tree.increment("k", 5).await.expect("repaired").value, 6);
}

#[tokio::test(start_paused = true)]
async fn a_batch_applies_its_operations_in_order_unless_a_key_has_changed() {
    let (_site, tree) = open("a", 1).await;
    let (watch, mut batch) = (tree.watch_keys(vec!["set".into()]), Batch::new());
    batch.require("set", Condition::Unchanged(tree.view(|view| view.position())));
    batch.increment("k", 5).put("k", "10").increment("k", 1).append("log", "item");
    batch.merge("set", MergeOperation::Add(vec!["a".into()]));
    tree.add("other", ["a"]).await.expect("added");
    assert!(watch.changed().now_or_never().is_none());
    let Committed { answers, appended, .. } = tree.commit(batch.clone()).await.expect("unchanged");
    let number = |value| MergeAnswer::Number(Number::Integer(value));
    assert_eq!((answers, appended.len()), (vec![number(5), number(11), MergeAnswer::Count(1)], 1));
    assert!(watch.changed().now_or_never().is_some());
    assert_eq!(tree.commit(batch).await.expect_err("changed").name(), "condition_failed");
    assert_eq!(tree.view(|view| view.key_count()), 3);
    tree.put_if("k", "0", Condition::Value("11".into())).await.expect("conditions see counters");
    assert_eq!(text(&tree, "k").as_deref(), Some("0"));
}

#[test]
fn every_operation_survives_its_encoding() {
    use MergeOperation::*;
    let (name, pairs) = (Bytes::from("name"), vec![(Bytes::new(), Bytes::from("value"))]);
    let mut all =
        vec![Increment(-1), IncrementFloat(0.5), IncrementField(name.clone(), 2), Persist, ExpireAt(7)];
    all.extend([IncrementFieldFloat(name.clone(), 0.5), IncrementScore(name.clone(), -2.0), Expire(HOUR)]);
    all.extend([Add(vec![name.clone()]), Remove(vec![]), SetFields(pairs.clone()), SetItems(pairs)]);
    all.extend(
        [ListEnd::Front, ListEnd::Back]
            .into_iter()
            .flat_map(|end| [Push(end, vec![name.clone()]), Pop(end, 3)]),
    );
    all.push(RemoveFrom(crate::tree::ValueType::SortedSet, vec![name.clone()]));
    all.push(SetScores(vec![(name, f64::INFINITY)]));
    for operation in all {
        assert_eq!(MergeOperation::decode(operation.clone().encode()), Some(operation));
    }
}
