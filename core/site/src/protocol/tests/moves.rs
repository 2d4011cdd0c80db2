//! Moving a cluster between stores.

use std::sync::Arc;

use tidewire_core::error::{Error, ErrorKind};
use tokio::time::sleep;

use super::rig::{LEASE, TestSite, checkpoint_in, commit, is_pending_for, ms, open, place_in, submit};
use crate::protocol::evidence::Evidence;
use crate::protocol::relocation::install;
use crate::protocol::{Descriptor, Moved, Owner, Place};
use crate::store::{Fault, MemStore, NamedStore, RequestKind};

async fn move_to(owner: &Owner, target: Place) -> Result<(), Error> {
    let checkpoint = checkpoint_in(&target);
    owner.hold().await?.move_to(target, checkpoint).await
}

#[tokio::test(start_paused = true)]
async fn the_owner_continues_in_the_target_and_standbys_follow() {
    let site = TestSite::new().await;
    let (a, b) = (site.node("a"), site.node("b"));
    let owner = a.own().await;
    commit(&owner, "in the checkpoint").await;
    let (hold, epoch) = (owner.hold().await.unwrap(), owner.epoch());
    submit(&owner, "held");
    assert!(is_pending_for(ms(1_000), owner.journal().confirmed()).await);

    hold.move_to(a.place(1), checkpoint_in(&a.place(1))).await.unwrap();
    assert_eq!(owner.journal().confirmed().await.unwrap().number, 1);
    assert_eq!((owner.epoch(), owner.place().name(), owner.journal().size().slots), (epoch + 1, "second", 1));
    assert!(matches!(site.descriptor(0).moved, Some(Moved::Store { .. })));
    sleep(2 * LEASE).await;
    assert!(owner.lease().is_valid());

    drop(owner);
    let (owner, replayed) = b.take_over().await;
    assert_eq!(replayed, ["held"]);
    move_to(&owner, b.place(0)).await.unwrap();
    commit(&owner, "back in the first store").await;
    drop(owner);
    assert_eq!(a.take_over().await.1, ["back in the first store"]);
}

#[tokio::test(start_paused = true)]
async fn a_hold_waits_for_the_slots_in_flight_and_ends_when_it_is_dropped() {
    let site = TestSite::new().await;
    let node = site.node("a");
    let owner = node.own().await;
    node.faults.fail_next(RequestKind::Put, "journal", Fault::Slow(ms(500)));
    submit(&owner, "in flight");
    sleep(ms(10)).await;
    let hold = owner.hold().await.unwrap();
    assert_eq!((hold.next_slot(), owner.stats().slots_confirmed), (1, 1));

    owner.journal().confirmed().await.unwrap();
    drop(hold);
    assert_eq!(commit(&owner, "after the hold").await, 1);
}

#[tokio::test(start_paused = true)]
async fn slots_stay_held_when_the_caller_of_a_move_goes_away() {
    let site = TestSite::new().await;
    let (a, b) = (site.node("a"), site.node("b"));
    let owner = a.own().await;
    a.faults.fail_next(RequestKind::Swap, "", Fault::Slow(ms(500)));
    assert!(is_pending_for(ms(100), move_to(&owner, a.place(1))).await);
    commit(&owner, "entry").await;
    drop(owner);
    assert_eq!(b.take_over().await.1, ["entry"]);
}

#[tokio::test(start_paused = true)]
async fn a_deposed_owner_cannot_move_the_cluster() {
    let site = TestSite::new().await;
    let (a, b) = (site.node("a"), site.node("b"));
    let former = a.own().await;
    let (owner, _) = open(b.claim_early().await).await;
    assert!(former.resignation().is_none(), "it has not noticed yet");
    assert!(move_to(&former, a.place(1)).await.is_err());
    assert!(site.stores[1].names().is_empty());
    commit(&owner, "entry").await;
}

#[tokio::test(start_paused = true)]
async fn a_move_that_is_interrupted_at_any_request_leaves_one_live_store() {
    let mut outcomes = Vec::new();
    for (store, request) in [(1, 1), (0, 1), (1, 2), (1, 3)] {
        for fault in [Fault::Hang, Fault::After, Fault::Late(ms(20_000))] {
            let site = TestSite::new().await;
            let (a, b) = (site.node("a"), site.node("b"));
            let former = a.own().await;
            [&a.faults, &a.target_faults][store].fail_nth(request, fault);
            assert!(is_pending_for(ms(20), move_to(&former, a.place(1))).await);
            drop(former);

            let owner = b.own().await;
            sleep(ms(30_000)).await;
            commit(&owner, "entry").await;
            let has_moved = site.descriptor(0).moved.is_some();
            assert_eq!(owner.place().name() == "second", has_moved);
            assert_eq!(owner.descriptor().checkpoint.is_some(), has_moved);
            assert_eq!(site.stores[1].names().is_empty(), !has_moved);
            outcomes.push(has_moved);
        }
    }
    assert!(outcomes.contains(&true) && outcomes.contains(&false));
}

#[tokio::test(start_paused = true)]
async fn a_late_installation_does_not_replace_a_newer_descriptor() {
    let site = TestSite::new().await;
    let node = site.node("a");
    let owner = node.own().await;
    move_to(&owner, node.place(1)).await.unwrap();
    let Some(Moved::Store { descriptor: first, .. }) = site.descriptor(0).moved else { panic!("not moved") };
    sleep(LEASE).await;

    let target = site.place(1);
    let newer = site.descriptor(1);
    assert_eq!(
        install(&target, &first, &Evidence::default(), target.brief_retry()).await.unwrap().descriptor,
        newer
    );
    assert_eq!(site.descriptor(1), newer);
}

#[tokio::test(start_paused = true)]
async fn a_move_does_not_overwrite_another_site() {
    let site = TestSite::new().await;
    let node = site.node("a");
    let owner = node.own().await;
    let other = Descriptor::new(&site.place(1), &site.random);
    site.place(1).create(&other).await.unwrap();
    assert_eq!(move_to(&owner, node.place(1)).await.unwrap_err().kind(), ErrorKind::Conflict);
    assert_eq!(move_to(&owner, node.place(0)).await.unwrap_err().kind(), ErrorKind::Invalid);
    assert_eq!(site.descriptor(1), other);
    commit(&owner, "entry").await;
}

#[tokio::test(start_paused = true)]
async fn a_node_without_settings_for_the_target_names_them() {
    let site = TestSite::new().await;
    let (a, mut b) = (site.node("a"), site.node("b"));
    move_to(&a.own().await, a.place(1)).await.unwrap();
    b.config.stores.truncate(1);
    let error = b.standby().poll().await.unwrap_err();
    assert!(error.kind() == ErrorKind::Invalid && error.to_string().contains("[stores.second]"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn servers_with_the_same_location_are_not_confused() {
    let site = TestSite::new().await;
    let node = site.node("a");
    let twin = |name: &str, at: &str| NamedStore { name: name.to_owned(), store: Arc::new(MemStore::at(at)) };
    let error = move_to(&node.own().await, place_in(twin("new", "mem://first"))).await.unwrap_err();
    assert!(error.to_string().contains("even on another server"), "{error}");

    let (source, wanted) = (site.place(0), site.place(1).store_ref());
    let stores = ["old", "other", "second"].map(|name| twin(name, "mem://second"));
    assert_eq!(source.resolve(&wanted, &stores).unwrap().name(), "second");
    assert_eq!(source.resolve(&wanted, &stores[..1]).unwrap().name(), "old");
    let error = source.resolve(&wanted, &stores[..2]).unwrap_err();
    assert!(error.to_string().contains("several stores"), "{error}");
}
