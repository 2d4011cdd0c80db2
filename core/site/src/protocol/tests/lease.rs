//! The lease for reads, its renewal, and handovers.

use std::time::Duration;

use tidewire_core::error::ErrorKind;
use tokio::time::{Instant, sleep};

use super::rig::{DEADLINE, LEASE, TestSite, commit, is_pending_for, ms, open};
use crate::protocol::ResignationKind;
use crate::store::{Fault, RequestKind};

#[tokio::test(start_paused = true)]
async fn reads_stop_when_the_lease_is_not_renewed_and_resume_when_it_is() {
    let site = TestSite::new().await;
    let node = site.node("a");
    let owner = node.own().await;
    let lease = owner.lease();
    node.faults.set_away(true);
    sleep(ms(3_999)).await;
    assert!(lease.is_valid());
    sleep(ms(1)).await;
    assert!(!lease.is_valid());

    let start = Instant::now();
    let error = lease.wait().await.unwrap_err();
    assert_eq!((error.kind(), start.elapsed()), (ErrorKind::Unavailable, LEASE));
    assert!(error.to_string().contains("the store is unreachable"), "{error}");

    sleep(LEASE).await;
    node.faults.set_away(false);
    lease.wait().await.unwrap();
    assert_eq!(owner.stats().store_error, None);
    commit(&owner, "entry").await;
}

/// It would otherwise keep the links to peers that its successor needs.
#[tokio::test(start_paused = true)]
async fn an_idle_owner_that_is_cut_off_from_the_store_resigns() {
    let site = TestSite::new().await;
    let node = site.node("a");
    let owner = node.own().await;
    node.faults.set_away(true);
    assert!(is_pending_for(LEASE + DEADLINE, owner.resigned()).await);
    sleep(LEASE).await;
    let cause = owner.resignation().expect("it has resigned").cause.to_string();
    assert!(cause.contains("renew its lease") && cause.contains("the store is unreachable"), "{cause}");
}

#[tokio::test(start_paused = true)]
async fn the_lease_counts_from_the_first_sending_of_a_swap() {
    let site = TestSite::new().await;
    let node = site.node("a");
    let owner = node.own().await;
    let revision = owner.stats().revision;
    // The renewal after 1.25 s is stored, but the owner finds that out only a second later.
    node.faults.fail_next(RequestKind::Swap, "", Fault::After);
    sleep(ms(2_300)).await;
    let stats = owner.stats();
    assert_eq!((stats.revision, stats.lease_age), (revision + 1, ms(1_050)));
}

#[tokio::test(start_paused = true)]
async fn a_refused_swap_counts_only_if_the_descriptor_has_our_change_id() {
    let site = TestSite::new().await;
    let (a, b) = (site.node("a"), site.node("b"));
    let former = a.own().await;
    let (owner, _) = open(b.claim_early().await).await;
    sleep(LEASE).await;
    assert_eq!(former.resignation().map(|resignation| resignation.kind), Some(ResignationKind::Deposed));
    assert!(!former.lease().is_valid() && owner.lease().is_valid());
    assert_eq!(site.descriptor(0).owner, Some(b.config.node.clone()));
}

#[tokio::test(start_paused = true)]
async fn a_standby_waits_for_the_whole_lease_of_the_owner() {
    let site = TestSite::new().await;
    let (a, mut b) = (site.node("a"), site.node("b"));
    b.config.node.lease_ms = 2_000;
    let former = a.own().await;
    let mut standby = b.standby();
    for _ in 0..40 {
        assert!(!standby.poll().await.unwrap().claimable);
        assert!(standby.claim().await.unwrap().is_none());
    }

    a.faults.set_away(true);
    let renewed = Instant::now() - former.stats().lease_age;
    while !standby.poll().await.unwrap().claimable {}
    assert!((LEASE..=LEASE + ms(500)).contains(&renewed.elapsed()), "{:?}", renewed.elapsed());
    assert!(!former.lease().is_valid());
    assert!(standby.claim().await.unwrap().unwrap().epoch() > former.epoch());
}

#[tokio::test(start_paused = true)]
async fn only_one_of_two_standbys_wins() {
    let site = TestSite::new().await;
    let (a, b) = (site.node("a"), site.node("b"));
    let (mut first, mut second) = (a.standby(), b.standby());
    assert!(first.poll().await.unwrap().claimable && second.poll().await.unwrap().claimable);
    a.faults.fail_next(RequestKind::Swap, "", Fault::After);
    let claim = first.claim().await.unwrap();
    assert!(claim.is_some(), "a lost response does not lose the claim");
    assert!(second.claim().await.unwrap().is_none());
}

#[tokio::test(start_paused = true)]
async fn reads_stop_before_a_release_is_sent() {
    let site = TestSite::new().await;
    let (a, b) = (site.node("a"), site.node("b"));
    let owner = a.own().await;
    a.faults.fail_next(RequestKind::Swap, "", Fault::Slow(ms(100)));
    let (released, ()) = tokio::join!(owner.release(None), async {
        sleep(ms(10)).await;
        assert!(!owner.lease().is_valid());
    });
    released.unwrap();
    assert_eq!(owner.resigned().await.kind, ResignationKind::Released);

    let start = Instant::now();
    b.own().await;
    assert_eq!(start.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn a_reservation_keeps_other_nodes_waiting_for_one_lease() {
    let site = TestSite::new().await;
    let (a, b, c) = (site.node("a"), site.node("b"), site.node("c"));
    a.own().await.release(Some("b".to_owned())).await.unwrap();
    assert!(b.standby().poll().await.unwrap().claimable);

    let start = Instant::now();
    let _claim = c.claim().await;
    assert_eq!((start.elapsed(), site.descriptor(0).reserved), (LEASE, None));
}

#[tokio::test(start_paused = true)]
async fn the_ownership_ends_with_its_handle_or_its_tasks() {
    let site = TestSite::new().await;
    let (a, b, c) = (site.node("a"), site.node("b"), site.node("c"));
    let lease = a.own().await.lease();
    assert!(!lease.is_valid() && lease.wait().await.is_err());

    let owner = b.own().await;
    b.config.tasks.abort();
    assert!(!is_pending_for(ms(1), owner.resigned()).await);

    let owner = c.own().await;
    c.config.tasks.join().await;
    assert!(!owner.lease().is_valid());
}

#[tokio::test(start_paused = true)]
async fn trees_and_settings_are_stored_and_outlast_the_owner() {
    let site = TestSite::new().await;
    let (a, b) = (site.node("a"), site.node("b"));
    let owner = a.own().await;
    owner.set_trees(vec!["orders".to_owned()]);
    owner.set_settings(17);
    sleep(ms(1_001)).await;
    drop(owner);
    let descriptor = b.own().await.descriptor();
    assert_eq!((descriptor.trees.clone(), descriptor.settings), (vec!["orders".to_owned()], 17));
}

#[tokio::test(start_paused = true)]
async fn a_lease_that_cannot_be_renewed_in_time_is_refused() {
    let site = TestSite::new().await;
    let mut node = site.node("a");
    node.config.node.lease_ms = 1_000;
    let mut standby = node.standby();
    standby.poll().await.unwrap();
    let error = standby.claim().await.unwrap_err();
    assert!(error.to_string().contains("set site.lease to at least 2s"), "{error}");
}
