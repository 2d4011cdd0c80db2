//! Batches across trees, whose intents travel in the journal.

use std::time::Duration;

use tidewire_core::error::Error;
use tidewire_core::meta::MetaChange;
use tidewire_core::tree::{Batch, Tree};
use tokio::time::{Instant, sleep};

use super::rig::{COMMIT_DEADLINE, TestNode, TestSite, is_waiting};
use crate::journaled::entry::Entry;
use crate::store::{Fault, RequestKind};

async fn open(node: &TestNode) -> [Tree; 2] {
    let trees = [node.tree("a").await, node.tree("b").await];
    node.coordinator.finish_recovery().await.unwrap();
    trees
}

async fn commit(node: &TestNode, trees: &[Tree; 2], value: Vec<u8>) -> Result<(), Error> {
    let mut batch = Batch::new();
    batch.put("key", value);
    let parts = trees.iter().map(|tree| (tree.clone(), batch.clone())).collect();
    Box::pin(node.coordinator.commit(parts)).await.map(drop)
}

fn values(trees: &[Tree; 2]) -> [Option<u8>; 2] {
    trees.each_ref().map(|tree| tree.get("key").map(|found| found.value[0]))
}

#[tokio::test(start_paused = true)]
async fn a_batch_takes_one_slot_and_a_clean_stop_removes_its_intents() {
    let site = TestSite::new().await;
    let node = site.take_over().await;
    let trees = open(&node).await;
    let before = node.slots();
    for value in 0..10 {
        commit(&node, &trees, vec![value]).await.unwrap();
    }
    assert_eq!(node.slots() - before, 10);
    assert!(node.checkpoint().await.files.contains_key("INTENTS"));
    node.coordinator.stop(Duration::from_secs(5)).await;
    drop(node);
    let node = site.take_over().await;
    assert_eq!(node.coordinator.trees_to_recover(), []);
    assert_eq!(values(&open(&node).await), [Some(9); 2]);
}

#[tokio::test(start_paused = true)]
async fn a_takeover_completes_a_batch_of_which_the_store_has_one_part() {
    let site = TestSite::new().await;
    let node = site.take_over().await;
    let trees = open(&node).await;
    commit(&node, &trees, vec![1]).await.unwrap();
    // The second log rejects its part, so the journal gets only the intents and the first part.
    let removed = node.journaled.0.queue.lock().writers.remove(&trees[1].identity().tree);
    assert!(removed.is_some() && commit(&node, &trees, vec![2]).await.is_err());
    node.journaled.settled().await;
    assert_eq!(values(&trees), [Some(1); 2]);
    drop(node);

    let node = site.take_over().await;
    let last: Vec<Entry> =
        node.replayed.iter().rev().take(2).map(|entry| Entry::decode(entry).unwrap()).collect();
    assert!(matches!(last[..], [Entry::Group { .. }, Entry::Intents(Some(_))]), "{last:?}");
    assert_eq!(values(&open(&node).await), [Some(2); 2]);
    drop(node);
    assert_eq!(values(&open(&site.take_over().await).await), [Some(2); 2]);
}

#[tokio::test(start_paused = true)]
async fn a_batch_that_did_not_reach_the_store_is_absent() {
    let site = TestSite::new().await;
    let node = site.take_over().await;
    let trees = open(&node).await;
    node.disk.set_quota(node.disk.used());
    let error = commit(&node, &trees, vec![1]).await.unwrap_err();
    assert!(error.detail().is_none() && error.is_disk_full(), "{error}");
    node.disk.set_quota(u64::MAX);
    node.faults.hold(RequestKind::Put, "journal");
    assert!(is_waiting(commit(&node, &trees, vec![2])).await);
    drop(node);
    assert_eq!(values(&open(&site.take_over().await).await), [None; 2]);
}

#[tokio::test(start_paused = true)]
async fn a_backlog_that_outlasts_the_deadline_only_delays_a_batch_and_the_writes_behind_it() {
    let site = TestSite::new().await;
    let node = site.take_over().await;
    let trees = open(&node).await;
    commit(&node, &trees, vec![1]).await.unwrap();
    for _ in 0..5 {
        node.faults.fail_next(RequestKind::Put, "journal/", Fault::Slow(Duration::from_secs(10)));
    }
    let (meta, began) = (node.journaled.meta(), Instant::now());
    let large = |number| vec![MetaChange::put(format!("test/large-{number}"), vec![7; 3 << 20])];
    let backlog = futures::future::try_join_all((0..5).map(|number| meta.commit(large(number))));
    let batch = async {
        sleep(Duration::from_secs(1)).await;
        commit(&node, &trees, vec![2]).await.unwrap();
        assert!(began.elapsed() > COMMIT_DEADLINE + Duration::from_secs(10));
    };
    let write = async {
        sleep(Duration::from_secs(2)).await;
        trees[0].put("behind", "the batch").await.unwrap();
    };
    let (committed, (), ()) = tokio::join!(backlog, batch, write);
    committed.unwrap();
    assert_eq!(values(&trees), [Some(2); 2]);
}
