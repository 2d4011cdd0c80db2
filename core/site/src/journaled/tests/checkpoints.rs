//! Cuts, and the snapshots and seeds that wait for them.

use std::path::Path;
use std::pin::pin;

use tidewire_core::disk::Disk;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::Lsn;
use tidewire_core::meta::MetaChange;
use tidewire_core::record::Interest;
use tidewire_core::tree::{ApplyTarget, Imported, LogView, Tree};

use super::rig::{Checkpoint, ROOT, TestSite, fill, is_waiting};
use crate::store::RequestKind;

async fn seed(to: &Tree, from: &Tree) -> Result<Imported, Error> {
    to.enroll(&from.identity().cluster, from.identity().incarnation).await?;
    let (mut reader, mut staging) = (
        LogView::seed(from, &Interest::all(), None).await?,
        to.stage(&LogView::identity(from).cluster, &[]).await?,
    );
    while let Some(piece) = reader.next().await? {
        staging.write(piece).await?;
    }
    staging.import().await
}

#[tokio::test(start_paused = true)]
async fn a_snapshot_counts_only_once_it_is_stored() {
    let site = TestSite::new().await;
    let node = site.take_over().await;
    let tree = node.tree("orders").await;
    fill(&tree, 0..5).await;
    let early = node.journaled.cut().await.unwrap();
    let mut snapshot = pin!(tree.snapshot());
    assert!(is_waiting(&mut snapshot).await && tree.last_snapshot().is_none());
    // This cut was taken before the snapshot existed.
    node.store(early).await.unwrap();
    assert!(is_waiting(&mut snapshot).await && tree.last_snapshot().is_none());
    let stored = node.with_checkpoints(snapshot).await.unwrap().snapshot;
    assert_eq!(tree.last_snapshot(), Some(stored));
    drop(node);
    let node = site.take_over().await;
    assert_eq!(node.tree("orders").await.last_snapshot(), Some(stored));
}

#[tokio::test(start_paused = true)]
async fn snapshots_fail_and_do_not_pile_up_while_checkpoints_fail() {
    let node = TestSite::new().await.take_over().await;
    let tree = node.tree("orders").await;
    fill(&tree, 0..5).await;
    for _ in 0..3 {
        let fail = async {
            loop {
                node.journaled.checkpoint_wanted().await;
                drop(node.journaled.cut().await.unwrap());
            }
        };
        tokio::select! { biased;
            taken = tree.snapshot() => assert_eq!(taken.unwrap_err().kind(), ErrorKind::Unavailable),
            () = fail => {}
        }
    }
    assert_eq!(node.disk.list(&Path::new(ROOT).join("trees/orders/snapshots")).unwrap().len(), 1);
    assert!(tree.last_snapshot().is_none() && !node.has_resigned());
}

#[tokio::test(start_paused = true)]
async fn a_seed_counts_only_once_it_is_stored() {
    let (site, peer) = (TestSite::new().await, TestSite::named("there", 2).await.take_over().await);
    let giver = peer.tree("orders").await;
    fill(&giver, 0..20).await;

    let node = site.take_over().await;
    let tree = node.tree("orders").await;
    assert!(is_waiting(Box::pin(seed(&tree, &giver))).await);
    assert!(!is_waiting(node.journaled.checkpoint_wanted()).await);
    assert_eq!((tree.size().entries, tree.frontier().get(giver.identity().origin()).get()), (0, 0));
    drop(node);

    let node = site.take_over().await;
    let tree = node.tree("orders").await;
    assert!(tree.size().entries == 0 && tree.seed_wish().is_some());
    node.with_checkpoints(seed(&tree, &giver)).await.unwrap();
    drop(node);

    let node = site.take_over().await;
    let tree = node.tree("orders").await;
    assert_eq!((tree.digest().digest, tree.seed_wish()), (giver.digest().digest, None));
}

#[tokio::test(start_paused = true)]
async fn a_trim_waits_for_the_checkpoint_and_the_trimmed_log_survives() {
    let site = TestSite::new().await;
    let node = site.take_over().await;
    let tree = node.tree("orders").await;
    for round in 0..2 {
        fill(&tree, round * 60..round * 60 + 60).await;
        node.with_checkpoints(tree.snapshot()).await.unwrap();
    }
    let cut = node.journaled.cut().await.unwrap();
    let (copy, mut trim) = (Checkpoint::of(&cut), pin!(tree.trim(tree.checkpoint())));
    assert!(is_waiting(&mut trim).await);
    fill(&tree, 120..180).await;
    assert_eq!(node.store(cut).await.unwrap().files, copy.files);
    let first = trim.await.unwrap().first;
    assert!(first > Lsn::ZERO && node.checkpoint().await.files.contains_key("trees/orders/wal/TRIM"));
    fill(&tree, 180..240).await;
    drop(node);
    let node = site.take_over().await;
    let tree = node.tree("orders").await;
    assert_eq!((tree.size().entries, tree.bounds().first), (240, first));
}

#[tokio::test(start_paused = true)]
async fn a_cut_passes_only_slots_that_are_in_the_files() {
    let site = TestSite::new().await;
    let node = site.take_over().await;
    let (tree, meta) = (node.tree("orders").await, node.journaled.meta());
    let slots = node.slots();
    node.faults.hold(RequestKind::Put, "journal");
    let mut writes =
        pin!(async { tokio::join!(tree.put("key", "value"), meta.commit(vec![MetaChange::put("a", "1")])) });
    assert!(is_waiting(&mut writes).await);
    let cut = node.journaled.cut().await.unwrap();
    assert!(cut.next_slot == slots && cut.metadata.is_empty());
    node.faults.release();
    assert!(matches!(writes.await, (Ok(_), Ok(()))));
    node.store(cut).await.unwrap();
    drop(node);
    let node = site.take_over().await;
    assert!(node.tree("orders").await.get("key").is_some());
    assert_eq!(node.journaled.meta().get("a").await.unwrap(), Some("1".into()));
}

#[tokio::test(start_paused = true)]
async fn a_cut_contains_closed_trees_and_needs_no_slot() {
    let site = TestSite::new().await;
    let node = site.take_over().await;
    fill(&node.tree("closed").await, 0..30).await;
    drop(node);
    let node = site.take_over().await;
    // A move holds the journal, here while a tree is being created.
    let hold = node.owner.hold().await.unwrap();
    let mut opening = Box::pin(node.tree("new"));
    assert!(is_waiting(&mut opening).await);
    node.journaled.applied(hold.next_slot()).await.unwrap();
    node.checkpoint().await;
    drop(hold);
    fill(&opening.await, 0..1).await;
    drop(node);
    let node = site.take_over().await;
    assert_eq!((node.tree("closed").await.size().entries, node.tree("new").await.size().entries), (30, 1));
}

#[tokio::test(start_paused = true)]
async fn a_lost_file_ends_the_ownership_and_stays_in_the_store() {
    for lost in
        ["wal/MANIFEST", "wal/00000000000000000001.seg", "snapshots/00000000000000000000.snap", "SEED"]
    {
        let site = TestSite::new().await;
        let node = site.take_over().await;
        let tree = node.tree("orders").await;
        fill(&tree, 0..30).await;
        tree.wish_for_seed(tidewire_core::tree::SeedWish { from: None }).await.unwrap();
        node.with_checkpoints(tree.snapshot()).await.unwrap();
        node.disk.remove(&Path::new(ROOT).join("trees/orders").join(lost)).unwrap();
        assert_eq!(node.journaled.cut().await.unwrap_err().kind(), ErrorKind::Corrupt, "{lost}");
        assert!(node.has_resigned());
        let next = site.take_over().await;
        assert_eq!(next.tree("orders").await.size().entries, 30);
    }
}
