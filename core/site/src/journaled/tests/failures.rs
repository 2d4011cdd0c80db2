//! Groups that do not reach the store or the local disk.

use std::io::IoSlice;
use std::path::Path;
use std::pin::pin;

use tidewire_core::disk::{Disk, OpenMode};
use tidewire_core::error::{ErrorDetail, ErrorKind};
use tidewire_core::feed::FeedSource;
use tidewire_core::tree::{LogView, Tree};

use super::rig::{COMMIT_DEADLINE, ROOT, TestSite, fill, is_waiting};
use crate::store::RequestKind;

async fn closes_a_timestamp(tree: &Tree) -> bool {
    matches!(tree.feed(LogView::end(tree)).idle().await, Ok(Some(_)))
}

#[tokio::test(start_paused = true)]
async fn a_sent_group_that_is_given_up_has_an_unknown_outcome_and_closes_no_timestamp() {
    let site = TestSite::new().await;
    let node = site.take_over().await;
    let tree = node.tree("orders").await;
    assert!(closes_a_timestamp(&tree).await);
    // The slot is stored, but the read that would confirm it never returns.
    node.faults.hold(RequestKind::Get, "descriptor");
    // Asking often keeps the clock's ceiling ahead, so that only the failed log prevents a closed timestamp.
    let watch = async {
        for _ in 0..200 {
            tokio::time::sleep(COMMIT_DEADLINE / 100).await;
            assert!(!closes_a_timestamp(&tree).await);
        }
    };
    let (written, ()) = tokio::join!(tree.put("key", "value"), watch);
    assert_eq!(written.unwrap_err().detail(), Some(ErrorDetail::OutcomeUnknown));
    assert!(node.has_resigned() && tree.failure().is_some() && tree.get("key").is_none());
    assert_eq!(tree.put("later", "value").await.unwrap_err().detail(), None);

    let next = site.take_over().await;
    let tree = next.tree("orders").await;
    assert!(tree.get("key").is_some() && tree.get("later").is_none());
    fill(&tree, 0..1).await;
}

#[tokio::test(start_paused = true)]
async fn a_resignation_leaves_sent_groups_unknown_and_rejects_the_others() {
    let node = TestSite::new().await.take_over().await;
    let (first, second) = (node.tree("first").await, node.tree("second").await);
    node.faults.hold(RequestKind::Put, "journal");
    let (mut sent, mut unsent) = (pin!(first.put("key", "value")), pin!(second.put("key", "value")));
    assert!(is_waiting(&mut sent).await);
    let mut hold = pin!(node.owner.hold());
    assert!(is_waiting(&mut hold).await && is_waiting(&mut unsent).await);
    node.owner.resign(tidewire_core::error::Error::shutting_down());
    assert_eq!(sent.await.unwrap_err().detail(), Some(ErrorDetail::OutcomeUnknown));
    let error = unsent.await.unwrap_err();
    assert_eq!((error.kind(), error.detail()), (ErrorKind::Unavailable, None));
}

#[tokio::test(start_paused = true)]
async fn a_group_that_was_never_sent_fails_and_the_log_continues() {
    let site = TestSite::new().await;
    let node = site.take_over().await;
    let tree = node.tree("orders").await;
    let hold = node.owner.hold().await.unwrap();
    let error = tree.put("late", "value").await.unwrap_err();
    assert_eq!((error.kind(), error.detail()), (ErrorKind::Unavailable, None));
    drop(hold);
    fill(&tree, 0..1).await;

    node.journaled.refuse_groups(Some("checkpoints are failing".to_owned()));
    let error = tree.put("refused", "value").await.unwrap_err();
    assert!(error.detail().is_none() && error.to_string().contains("checkpoints are failing"), "{error}");
    node.journaled.refuse_groups(None);
    fill(&tree, 1..2).await;

    node.disk.set_quota(node.disk.used() + 100);
    let error = tree.put("full", "value").await.unwrap_err();
    assert!(error.detail().is_none() && error.is_disk_full(), "{error}");
    node.disk.set_quota(u64::MAX);
    fill(&tree, 2..3).await;

    assert!(!node.has_resigned());
    drop(node);
    assert_eq!(site.take_over().await.tree("orders").await.digest().digest, tree.digest().digest);
    assert_eq!(tree.size().entries, 3);
}

#[tokio::test(start_paused = true)]
async fn a_rejected_group_does_not_affect_an_earlier_one_that_was_sent() {
    let site = TestSite::in_bucket().await;
    let node = site.take_over().await;
    let tree = node.tree("orders").await;
    node.faults.hold(RequestKind::Put, "journal");
    let mut sent = pin!(tree.put("sent", "value"));
    // On a bucket, the write may first have to wait for the clock's ceiling.
    while node.owner.stats().slots_in_flight == 0 {
        assert!(is_waiting(&mut sent).await);
    }
    node.journaled.refuse_groups(Some("checkpoints are failing".to_owned()));
    let release = async {
        assert!(is_waiting(&mut sent).await);
        node.faults.release();
        sent.await
    };
    let (rejected, sent) = tokio::join!(tree.put("rejected", "value"), release);
    assert!(sent.is_ok() && rejected.is_err() && !node.has_resigned(), "{sent:?}, {rejected:?}");
}

#[tokio::test(start_paused = true)]
async fn a_confirmed_group_that_the_disk_rejects_ends_the_ownership() {
    let site = TestSite::new().await;
    let node = site.take_over().await;
    let tree = node.tree("orders").await;
    node.faults.hold(RequestKind::Put, "journal");
    let mut write = pin!(tree.put("key", "value"));
    assert!(is_waiting(&mut write).await);
    node.disk.set_quota(node.disk.used());
    node.faults.release();
    assert_eq!(write.await.unwrap_err().detail(), Some(ErrorDetail::OutcomeUnknown));
    assert!(node.has_resigned() && node.journaled.cut().await.is_err());
    assert!(site.take_over().await.tree("orders").await.get("key").is_some());
}

#[tokio::test(start_paused = true)]
async fn reading_a_damaged_segment_ends_the_ownership() {
    let node = TestSite::new().await.take_over().await;
    let tree = node.tree("orders").await;
    fill(&tree, 0..40).await;
    let path = Path::new(ROOT).join("trees/orders/wal/00000000000000000001.seg");
    node.disk
        .open(&path, OpenMode::Write)
        .unwrap()
        .write_all_at(&mut [IoSlice::new(b"damage")], 300)
        .unwrap();
    assert!(tree.feed(LogView::first(&tree)).next().await.is_err());
    assert_eq!(node.owner.resignation().unwrap().cause.kind(), ErrorKind::Corrupt);
}
