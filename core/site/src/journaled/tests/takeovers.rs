//! What a node with an empty disk finds after a takeover.

use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_core::error::ErrorKind;
use tidewire_core::id::{ClusterId, Incarnation, TreeName};
use tidewire_core::meta::MetaChange;
use tidewire_core::record::Interest;
use tidewire_core::tree::{ApplyTarget, LogView, SeedWish};
use tidewire_core::wal::{LogSourceSubject, TreeFile, log_source_conformance};

use super::rig::{Checkpoint, TestSite, fill};
use crate::journaled::entry::Entry;
use crate::journaled::{Metadata, Replay, list_files};

#[tokio::test(start_paused = true)]
async fn the_log_source_conforms() {
    let nodes = Mutex::new(Vec::new());
    Box::pin(log_source_conformance(async || {
        let node = TestSite::in_bucket().await.take_over().await;
        let source = node.journaled.log_source();
        nodes.lock().push(node);
        LogSourceSubject { source, shared: true }
    }))
    .await;
    assert!(nodes.lock().iter().all(|node| !node.has_resigned()));
}

#[tokio::test(start_paused = true)]
async fn acknowledged_writes_survive_with_and_without_checkpoints() {
    let site = TestSite::new().await;
    let mut incarnations = Vec::new();
    for round in 0..4 {
        let node = site.take_over().await;
        let tree = node.tree("orders").await;
        assert_eq!(tree.size().entries, u64::from(round) * 60);
        incarnations.push(tree.identity().incarnation);
        fill(&tree, round * 60..round * 60 + 30).await;
        if round % 2 == 1 {
            node.checkpoint().await;
        }
        fill(&tree, round * 60 + 30..round * 60 + 60).await;
    }
    assert!(incarnations.iter().all(|incarnation| *incarnation == incarnations[0]));
}

#[tokio::test(start_paused = true)]
async fn small_files_and_origins_survive_without_a_checkpoint() {
    let site = TestSite::new().await;
    let (peer, incarnation) = (ClusterId::new("there").unwrap(), Incarnation::new(5));
    let node = site.take_over().await;
    let tree = node.tree("orders").await;
    tree.put("key", "value").await.unwrap();
    tree.enroll(&peer, incarnation).await.unwrap();
    tree.wish_for_seed(SeedWish { from: Some(peer.clone()) }).await.unwrap();
    drop(node);

    let node = site.take_over().await;
    let tree = node.tree("orders").await;
    assert_eq!(LogView::origins(&tree), [(peer.clone(), incarnation)]);
    assert_eq!(tree.seed_wish(), Some(SeedWish { from: Some(peer.clone()) }));
    tree.withdraw_seed(&peer).await.unwrap();
    tree.hold(Interest::new(["k"]).unwrap()).await.unwrap();
    let before = Checkpoint::of(&node.journaled.cut().await.unwrap()).files;
    assert!(before.contains_key(&format!("trees/orders/{}", TreeFile::RunHistory.path())));
    drop(node);

    let node = site.take_over().await;
    assert_eq!(Checkpoint::of(&node.journaled.cut().await.unwrap()).files, before);
}

#[tokio::test(start_paused = true)]
async fn a_tree_that_is_created_again_keeps_nothing_even_if_the_journal_is_replayed_twice() {
    let (site, name) = (TestSite::new().await, TreeName::new("orders").unwrap());
    let node = site.take_over().await;
    let (old, old_mirror) = (node.tree("orders").await, node.journaled.mirror());
    fill(&old, 0..20).await;
    node.with_checkpoints(old.snapshot()).await.unwrap();
    fill(&old, 20..40).await;
    old.end_for_good().await;
    node.journaled.remove_tree(&name).await.unwrap();
    let new = node.tree("orders").await;
    fill(&new, 100..103).await;
    let late = old_mirror.write_file(&name, TreeFile::Seed, Some("stale".into())).await;
    assert_eq!(late.unwrap_err().kind(), ErrorKind::NotFound);
    node.journaled.meta().commit(vec![MetaChange::put("key", "value")]).await.unwrap();
    drop(node);

    let node = site.take_over().await;
    let mut again = Replay::new(node.dir.clone(), Metadata::new());
    node.replayed.iter().for_each(|entry| again.apply(entry).unwrap());
    assert_eq!(again.finish().unwrap(), Metadata::from([("key".to_owned(), "value".into())]));
    let tree = node.tree("orders").await;
    assert_eq!((tree.size().entries, tree.last_snapshot()), (3, None));
    assert_eq!(tree.identity().incarnation, new.identity().incarnation);
}

#[tokio::test(start_paused = true)]
async fn a_replay_skips_groups_that_the_log_has_and_rejects_gaps() {
    let site = TestSite::new().await;
    let node = site.take_over().await;
    fill(&node.tree("orders").await, 0..3).await;
    drop(node);
    let node = site.take_over().await;
    let replay = |dir: &crate::journaled::LocalDir, without: Option<usize>| {
        let mut replay = Replay::new(dir.clone(), Metadata::new());
        let mut entries = node.replayed.iter().enumerate().filter(|(index, _)| Some(*index) != without);
        entries.try_for_each(|(_, entry)| replay.apply(entry)).and_then(|()| replay.finish())
    };
    let before = format!("{:?}", list_files(&node.dir).unwrap());
    replay(&node.dir, None).unwrap();
    assert_eq!(format!("{:?}", list_files(&node.dir).unwrap()), before);

    assert!(matches!(Entry::decode(&node.replayed[0]), Ok(Entry::CreateLog(_))));
    for (without, message) in [(0, "that the checkpoint lacks"), (2, "group 1 is missing")] {
        let mut empty = node.dir.clone();
        empty.disk = Arc::new(tidewire_core::disk::MemDisk::new());
        let error = replay(&empty, Some(without)).unwrap_err();
        assert!(error.kind() == ErrorKind::Corrupt && error.to_string().contains(message), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn writes_to_a_fast_store_survive_a_takeover() {
    let site = TestSite::new().await;
    let node = site.take_over().await;
    node.faults.set_peeks(true);
    let tree = node.tree("orders").await;
    fill(&tree, 0..200).await;
    let written = tree.scan(b"", None, 1_000);
    drop(node);

    let next = site.take_over().await;
    assert_eq!(next.tree("orders").await.scan(b"", None, 1_000), written);
}
