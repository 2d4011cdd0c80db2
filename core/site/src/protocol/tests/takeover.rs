//! Reading and sealing old journals, checkpoints, and stores that a node must refuse.

use tidewire_core::error::ErrorKind;
use tidewire_core::limits::MemoryBound;
use tokio::time::{Instant, sleep};

use super::rig::{TestSite, checkpoint_in, commit, is_pending_for, ms, open, replay, submit};
use crate::protocol::{Descriptor, JournalRange, JournalReader, JournalSize, Standby};
use crate::store::{Fault, Latency, RequestKind};

#[tokio::test(start_paused = true)]
async fn a_write_that_is_confirmed_just_before_the_claim_is_replayed() {
    let site = TestSite::with(Latency::Database, 1).await;
    let (a, b) = (site.node("a"), site.node("b"));
    let former = a.own().await;
    a.faults.hold(RequestKind::Swap, "");
    b.faults.hold(RequestKind::Swap, "");
    let (claim, ()) = tokio::join!(b.claim_early(), async {
        while b.faults.held() == 0 {
            sleep(ms(10)).await;
        }
        commit(&former, "last").await;
        b.faults.release();
    });
    assert_eq!(open(claim).await.1, ["last"]);
}

#[tokio::test(start_paused = true)]
async fn a_claim_becomes_an_owner_only_when_the_seal_is_stored() {
    let site = TestSite::new().await;
    let (a, b, c) = (site.node("a"), site.node("b"), site.node("c"));
    commit(&a.own().await, "entry").await;
    let first = site.descriptor(0).epoch;
    let unread = b.claim().await.seal().await.unwrap_err();
    assert!(unread.to_string().contains("before all of their slots are read"), "{unread}");

    let mut claim = c.claim().await;
    replay(&mut claim).await.unwrap();
    c.faults.fail_next(RequestKind::Swap, "", Fault::Slow(ms(100)));
    let owner = claim.seal().await.unwrap();
    let expected = [
        JournalRange { epoch: first, first: 0, end: Some(1) },
        JournalRange { epoch: owner.epoch(), first: 0, end: None },
    ];
    assert_eq!(site.descriptor(0).journals, expected);
    assert_eq!(owner.journal().size().slots, 1);
}

#[tokio::test(start_paused = true)]
async fn a_slot_that_arrives_after_the_seal_is_never_replayed() {
    let site = TestSite::with(Latency::Database, 1).await;
    let (a, b, c) = (site.node("a"), site.node("b"), site.node("c"));
    let former = a.own().await;
    commit(&former, "confirmed").await;
    a.faults.hold(RequestKind::Put, &former.place().slot_name(former.epoch(), 1));
    for entry in ["late", "after the gap"] {
        submit(&former, entry);
        sleep(ms(10)).await;
    }
    drop(former);

    let mut claim = b.claim().await;
    assert_eq!(replay(&mut claim).await.unwrap(), ["confirmed"]);
    a.faults.release();
    sleep(ms(10)).await;
    let (owner, second_pass) = open(claim).await;
    assert_eq!(second_pass, ["confirmed"]);
    commit(&owner, "new").await;
    drop(owner);
    assert_eq!(c.take_over().await.1, ["confirmed", "new"]);
}

#[tokio::test(start_paused = true)]
async fn a_slot_that_never_arrives_is_no_gap_although_the_lease_was_renewed_meanwhile() {
    let site = TestSite::new().await;
    let (a, b) = (site.node("a"), site.node("b"));
    let former = a.own().await;
    commit(&former, "confirmed").await;
    a.faults.hold(RequestKind::Put, "journal/");
    submit(&former, "lost on its way");
    sleep(ms(3_000)).await;
    drop(former);
    assert_eq!(b.take_over().await.1, ["confirmed"]);
}

#[tokio::test(start_paused = true)]
async fn a_long_journal_is_read_many_slots_at_a_time() {
    assert!(reads_of_a_long_journal(Latency::Bucket, 200).await > 300);
    assert_eq!(reads_of_a_long_journal(Latency::Database, 150).await, 7);
}

/// Replays 300 slots within `limit_ms` although one read fails, and returns the number of requests.
async fn reads_of_a_long_journal(latency: Latency, limit_ms: u64) -> u64 {
    let site = TestSite::with(latency, 1).await;
    let (a, b) = (site.node("a"), site.node("b"));
    let owner = a.own().await;
    let entries: Vec<String> = (0..300).map(|number| number.to_string()).collect();
    for entry in &entries {
        commit(&owner, entry).await;
    }
    drop(owner);

    let mut claim = b.claim().await;
    b.faults.set_delay(ms(20), ms(20));
    b.faults.fail_next(RequestKind::Get, "journal", Fault::Before);
    let (start, before) = (Instant::now(), b.faults.counts().get);
    assert_eq!(replay(&mut claim).await.unwrap(), entries);
    assert!(start.elapsed() <= ms(limit_ms), "{:?}", start.elapsed());
    b.faults.counts().get - before
}

#[tokio::test(start_paused = true)]
async fn a_replay_from_a_database_uses_one_connection_while_the_lease_is_renewed() {
    let site = TestSite::with(Latency::Database, 1).await;
    let node = site.node("a");
    commit(&node.own().await, "entry").await;
    let mut claim = node.claim().await;
    let revision = site.descriptor(0).revision;
    node.faults.hold(RequestKind::Get, "journal");
    assert!(is_pending_for(ms(2_900), replay(&mut claim)).await);
    assert_eq!((node.faults.held(), site.descriptor(0).revision), (1, revision + 2));
}

#[tokio::test(start_paused = true)]
async fn a_small_memory_limit_bounds_the_slots_that_are_read_at_a_time() {
    for (limit_mib, slots) in [(0, 64), (32, 4), (256, 8), (4096, 64)] {
        let site = TestSite::new().await;
        let mut node = site.node("a");
        node.config.limits.memory = MemoryBound::new(limit_mib << 20, || Some(0)).into();
        commit(&node.own().await, "entry").await;
        let mut claim = node.claim().await;
        node.faults.hold(RequestKind::Get, "journal");
        assert!(is_pending_for(ms(100), replay(&mut claim)).await);
        assert_eq!(node.faults.held(), slots, "with a limit of {limit_mib} MiB");
    }
}

#[tokio::test(start_paused = true)]
async fn a_gap_that_is_longer_than_the_concurrent_reads_is_found() {
    let site = TestSite::new().await;
    let owner = site.node("a").own().await;
    for _ in 0..32 {
        commit(&owner, "entry").await;
    }
    for missing in 1..31 {
        site.stores[0].remove(&site.place(0).slot_name(owner.epoch(), missing)).unwrap();
    }
    let reader = JournalReader::unclaimed(site.place(0), &site.descriptor(0).journals);
    let reader = reader.within(&MemoryBound::new(32 << 20, || Some(0)));
    assert_eq!(reader.find_gap().await.unwrap().unwrap().slot, 1);
}

#[tokio::test(start_paused = true)]
async fn a_gap_is_found_at_any_place_in_a_batch() {
    for missing in [0, 30, 62, 63, 64] {
        let site = TestSite::with(Latency::Database, 1).await;
        let owner = site.node("a").own().await;
        for _ in 0..missing + 5 {
            commit(&owner, "entry").await;
        }
        site.stores[0].remove(&site.place(0).slot_name(owner.epoch(), missing)).unwrap();
        let reader = JournalReader::unclaimed(site.place(0), &site.descriptor(0).journals);
        assert_eq!(reader.find_gap().await.unwrap().unwrap().slot, missing);
    }
}

#[tokio::test(start_paused = true)]
async fn a_checkpoint_replaces_sealed_journals_and_earlier_slots() {
    let site = TestSite::new().await;
    let (a, b) = (site.node("a"), site.node("b"));
    commit(&a.own().await, "inherited").await;
    let first = site.descriptor(0).epoch;
    let owner = b.own().await;
    commit(&owner, "in the checkpoint").await;
    let two_slots = JournalSize { slots: 2, bytes: u64::MAX };
    assert!(!is_pending_for(ms(1), owner.journal().grown_to(two_slots)).await);
    commit(&owner, "after it").await;

    let (place, checkpoint) = (owner.place(), checkpoint_in(&owner.place()));
    let beyond = owner.set_checkpoint(checkpoint.clone(), 3).await.unwrap_err();
    assert_eq!(beyond.kind(), ErrorKind::Invalid);
    let unused = owner.set_checkpoint(checkpoint.clone(), 1).await.unwrap();
    assert_eq!(unused, [place.slot_name(first, 0), place.slot_name(owner.epoch(), 0)]);
    assert!(owner.set_checkpoint(checkpoint.clone(), 0).await.is_err());
    assert_eq!(owner.journal().size(), JournalSize { slots: 1, bytes: 8 });
    assert!(is_pending_for(ms(1), owner.journal().grown_to(two_slots)).await);

    drop(owner);
    let claim = a.claim().await;
    assert_eq!(claim.previous().checkpoint, Some(checkpoint));
    assert_eq!(open(claim).await.1, ["after it"]);
}

#[tokio::test(start_paused = true)]
async fn a_missing_or_damaged_slot_is_named() {
    let site = TestSite::new().await;
    let node = site.node("a");
    commit(&node.own().await, "entry").await;
    let name = site.place(0).slot_name(site.descriptor(0).epoch, 0);
    drop(node.own().await);

    let mut bytes = site.stores[0].remove(&name).unwrap().to_vec();
    let mut claim = node.claim().await;
    let missing = replay(&mut claim).await.unwrap_err();
    assert!(missing.kind() == ErrorKind::Corrupt && missing.to_string().contains(&name), "{missing}");
    assert!(claim.seal().await.is_err());

    bytes[30] ^= 1;
    site.stores[0].insert(&name, bytes);
    let damaged = replay(&mut node.claim().await).await.unwrap_err();
    assert!(damaged.kind() == ErrorKind::Corrupt && damaged.to_string().contains(&name), "{damaged}");
}

#[tokio::test(start_paused = true)]
async fn an_object_that_a_newer_owner_deleted_is_not_reported_as_damage() {
    let site = TestSite::new().await;
    let (a, b) = (site.node("a"), site.node("b"));
    let overtaken = a.claim().await;
    a.faults.hold(RequestKind::Swap, "");
    let _newer = b.claim_early().await;
    assert_eq!(overtaken.explain_missing("eu/pieces/gone").await.kind(), ErrorKind::Unavailable);
}

#[tokio::test(start_paused = true)]
async fn a_site_is_created_once_and_never_by_a_standby() {
    let site = TestSite::new().await;
    let node = site.node("a");
    let place = node.place(1);
    let absent = Standby::new(place.clone(), node.config.clone()).poll().await.unwrap_err();
    assert!(absent.kind() == ErrorKind::NotFound && absent.to_string().contains("site init"), "{absent}");

    node.target_faults.fail_next(RequestKind::Swap, "", Fault::After);
    place.create(&Descriptor::new(&place, &site.random)).await.unwrap();
    let again = place.create(&Descriptor::new(&place, &site.random)).await.unwrap_err();
    assert_eq!(again.kind(), ErrorKind::Conflict);
}

#[tokio::test(start_paused = true)]
async fn a_copied_store_is_refused_until_it_is_adopted() {
    let site = TestSite::new().await;
    let node = site.node("a");
    commit(&node.own().await, "entry").await;
    site.stores[1].restore(&site.stores[0]);
    let copy = node.place(1);
    let mut standby = Standby::new(copy.clone(), node.config.clone());
    let error = standby.poll().await.unwrap_err();
    assert!(error.kind() == ErrorKind::Refused && error.to_string().contains("--from-copy"), "{error}");

    let seen = copy.read().await.unwrap().unwrap();
    let mut reader = JournalReader::unclaimed(copy.clone(), &seen.descriptor.journals);
    assert_eq!(reader.next().await.unwrap().unwrap().entries, ["entry"]);
    assert_eq!(reader.next().await.unwrap(), None);
    copy.replace(&seen, seen.descriptor.clone(), &site.random).await.unwrap();
    assert!(standby.poll().await.unwrap().claimable);
    assert_eq!(open(standby.claim().await.unwrap().unwrap()).await.1, ["entry"]);
}

#[tokio::test(start_paused = true)]
async fn a_store_that_went_back_is_refused_by_the_owner_and_by_standbys() {
    let site = TestSite::new().await;
    let (a, b) = (site.node("a"), site.node("b"));
    let owner = a.own().await;
    let older = site.stores[0].snapshot();
    sleep(ms(3_000)).await;
    let mut standby = b.standby();
    standby.poll().await.unwrap();

    site.stores[0].restore(&older);
    submit(&owner, "entry");
    assert!(owner.journal().confirmed().await.is_err());
    let error = standby.poll().await.unwrap_err();
    assert!(error.kind() == ErrorKind::Refused && error.to_string().contains("older copy"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_newer_format_is_never_claimed() {
    let site = TestSite::new().await;
    let node = site.node("a");
    site.stores[0].insert("eu/descriptor", r#"{"format":2,"epoch":"a different type"}"#);
    let mut standby = node.standby();
    let error = standby.poll().await.unwrap_err();
    assert!(error.kind() == ErrorKind::Unavailable && error.to_string().contains("upgrade"), "{error}");
    assert!(standby.claim().await.unwrap().is_none());
}

#[tokio::test(start_paused = true)]
async fn a_claim_can_be_released_or_marked_as_exported() {
    let site = TestSite::new().await;
    let node = site.node("a");
    commit(&node.own().await, "entry").await;
    node.claim().await.release().await.unwrap();
    assert!(node.standby().poll().await.unwrap().claimable);

    let mut claim = node.claim().await;
    assert_eq!(replay(&mut claim).await.unwrap(), ["entry"]);
    claim.mark_exported().await.unwrap();
    let error = node.standby().poll().await.unwrap_err();
    assert!(error.kind() == ErrorKind::Refused && error.to_string().contains("exported"), "{error}");
}
