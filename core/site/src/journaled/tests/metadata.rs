//! The metadata store on the journal.

use std::pin::pin;

use parking_lot::Mutex;
use tidewire_core::error::MetaErrorKind;
use tidewire_core::meta::{MetaChange, conformance};

use super::rig::{TestSite, is_waiting};
use crate::store::RequestKind;

#[tokio::test(start_paused = true)]
async fn the_metadata_store_conforms() {
    let nodes = Mutex::new(Vec::new());
    Box::pin(conformance(async || {
        let node = TestSite::new().await.take_over().await;
        let meta = node.journaled.meta();
        nodes.lock().push(node);
        meta
    }))
    .await;
}

#[tokio::test(start_paused = true)]
async fn expectations_see_pending_transactions_and_reads_do_not() {
    let node = TestSite::new().await.take_over().await;
    let meta = node.journaled.meta();
    node.faults.hold(RequestKind::Put, "journal");
    let mut first = pin!(meta.commit(vec![MetaChange::put("a", "1")]));
    let mut second =
        pin!(meta.commit(vec![MetaChange::expect("a", Some("1".into())), MetaChange::put("b", "2")]));
    let mut conflict = pin!(meta.commit(vec![MetaChange::expect("a", None), MetaChange::put("c", "3")]));
    let mut repeated = pin!(meta.commit(vec![MetaChange::put("a", "1")]));
    for commit in [&mut first, &mut second, &mut conflict, &mut repeated] {
        assert!(is_waiting(commit).await);
    }
    assert_eq!(meta.list("").await.unwrap(), []);
    node.faults.release();
    assert!(first.await.is_ok() && second.await.is_ok() && repeated.await.is_ok());
    assert_eq!(conflict.await.unwrap_err().kind(), MetaErrorKind::Conflict);
    assert_eq!(meta.list("").await.unwrap().len(), 2);
}

#[tokio::test(start_paused = true)]
async fn a_transaction_that_changes_nothing_takes_no_slot() {
    let site = TestSite::new().await;
    let node = site.take_over().await;
    let meta = node.journaled.meta();
    meta.commit(vec![MetaChange::put("gone", "1"), MetaChange::put("kept", "1")]).await.unwrap();
    node.checkpoint().await;
    let store = || {
        vec![
            MetaChange::expect("kept", Some("1".into())),
            MetaChange::put("a", "1"),
            MetaChange::delete("gone"),
        ]
    };
    for _ in 0..10 {
        meta.commit(store()).await.unwrap();
    }
    assert_eq!(node.slots(), 2);
    let before = meta.list("").await.unwrap();
    node.journaled.close().await;
    assert_eq!(meta.commit(store()).await.unwrap_err().kind(), MetaErrorKind::Io);
    assert_eq!(meta.get("a").await.unwrap_err().kind(), MetaErrorKind::Closed);
    assert_eq!(site.take_over().await.journaled.meta().list("").await.unwrap(), before);
}
