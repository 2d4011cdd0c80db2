//! Sending, confirming and withdrawing entries.

use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep};

use super::rig::{DEADLINE, TestSite, commit, is_pending_for, ms, open, submit};
use crate::protocol::{JournalSize, ResignationKind};
use crate::store::{Fault, Latency, RequestKind};

const MIB: usize = 1024 * 1024;

#[tokio::test(start_paused = true)]
async fn the_first_entry_is_sent_at_once_and_later_ones_share_a_slot() {
    let site = TestSite::new().await;
    let node = site.node("a");
    let owner = node.own().await;
    let start = Instant::now();
    assert_eq!(commit(&owner, "first").await, 0);
    assert_eq!(start.elapsed(), Duration::ZERO);

    let second = submit(&owner, "second");
    sleep(ms(40)).await;
    let third = submit(&owner, "third");
    let slot = owner.journal().confirmed().await.unwrap();
    assert_eq!((slot.number, slot.entries.clone(), start.elapsed()), (1, vec![second, third], ms(100)));
    assert_eq!(owner.journal().size(), JournalSize { slots: 2, bytes: 16 });
}

#[tokio::test(start_paused = true)]
async fn a_database_never_waits_for_a_timer() {
    let site = TestSite::with(Latency::Database, 1).await;
    let node = site.node("a");
    let owner = node.own().await;
    let start = Instant::now();
    for slot in 0..100 {
        assert_eq!(commit(&owner, "entry").await, slot);
    }
    assert_eq!(start.elapsed(), Duration::ZERO);
}

#[tokio::test(start_paused = true)]
async fn on_a_database_entries_share_a_slot_while_the_previous_one_is_being_written() {
    let site = TestSite::with(Latency::Database, 1).await;
    let node = site.node("a");
    let owner = node.own().await;
    node.faults.hold(RequestKind::Put, &owner.place().slot_name(owner.epoch(), 0));
    for _ in 0..7 {
        submit(&owner, "entry");
        sleep(ms(10)).await;
    }
    assert_eq!(owner.stats().slots_in_flight, 1);

    node.faults.release();
    for (number, entries) in [(0, 1), (1, 6)] {
        let slot = owner.journal().confirmed().await.unwrap();
        assert_eq!((slot.number, slot.entries.len()), (number, entries));
    }
}

#[tokio::test(start_paused = true)]
async fn a_deposed_owner_confirms_nothing() {
    let site = TestSite::new().await;
    let (a, b) = (site.node("a"), site.node("b"));
    let former = a.own().await;
    commit(&former, "kept").await;
    // The former owner must not learn of the takeover through its own renewal.
    a.faults.hold(RequestKind::Swap, "");
    let (_owner, replayed) = open(b.claim_early().await).await;
    assert_eq!(replayed, ["kept"]);

    let entry = submit(&former, "too late");
    let error = former.journal().confirmed().await.unwrap_err();
    assert!(error.to_string().contains("node b has taken over"), "{error}");
    assert_eq!(former.resigned().await.kind, ResignationKind::Deposed);
    assert!(former.journal().was_sent(entry));
}

#[tokio::test(start_paused = true)]
async fn a_peek_replaces_the_confirming_read_and_reveals_a_takeover() {
    let site = TestSite::with(Latency::Database, 1).await;
    let (a, b) = (site.node("a"), site.node("b"));
    let former = a.own().await;
    a.faults.set_peeks(true);
    let reads = a.faults.counts().get;
    commit(&former, "kept").await;
    assert_eq!(a.faults.counts().get, reads + 1);

    a.faults.hold(RequestKind::Swap, "");
    let (_owner, replayed) = open(b.claim_early().await).await;
    assert_eq!(replayed, ["kept"]);
    submit(&former, "too late");
    former.journal().confirmed().await.unwrap_err();
    assert_eq!(former.resigned().await.kind, ResignationKind::Deposed);
}

#[tokio::test(start_paused = true)]
async fn a_peek_confirms_nothing_while_an_earlier_slot_is_missing() {
    let site = TestSite::new().await;
    let node = site.node("a");
    let owner = node.own().await;
    node.faults.set_peeks(true);
    node.faults.hold(RequestKind::Put, &owner.place().slot_name(owner.epoch(), 0));
    for entry in ["held", "stored"] {
        submit(&owner, entry);
        sleep(ms(101)).await;
    }
    assert!(is_pending_for(ms(100), owner.journal().confirmed()).await);
    node.faults.release();
    for number in 0..2 {
        assert_eq!(owner.journal().confirmed().await.unwrap().number, number);
    }
}

#[tokio::test(start_paused = true)]
async fn a_read_that_a_peek_has_overtaken_is_dropped() {
    let site = TestSite::with(Latency::Database, 1).await;
    let node = site.node("a");
    let owner = node.own().await;
    node.faults.fail_next(RequestKind::Get, "descriptor", Fault::Hang);
    for peeks in [false, true, false] {
        node.faults.set_peeks(peeks);
        submit(&owner, "entry");
        sleep(ms(10)).await;
    }
    assert_eq!(owner.stats().slots_confirmed, 3, "the last slot gets a read of its own");
}

#[tokio::test(start_paused = true)]
async fn a_read_confirms_only_slots_that_were_stored_before_it_was_sent() {
    let site = TestSite::with(Latency::Database, 1).await;
    let node = site.node("a");
    let owner = node.own().await;
    node.faults.fail_next(RequestKind::Get, "descriptor", Fault::Slow(ms(100)));
    submit(&owner, "before the read");
    sleep(ms(10)).await;
    node.faults.hold(RequestKind::Get, "descriptor");
    for entry in ["during the read", "also during the read"] {
        submit(&owner, entry);
        sleep(ms(10)).await;
    }
    assert_eq!(owner.journal().confirmed().await.unwrap().number, 0);
    assert!(is_pending_for(ms(100), owner.journal().confirmed()).await);

    node.faults.release();
    let reads = node.faults.counts().get;
    assert_eq!(owner.journal().confirmed().await.unwrap().number, 1);
    assert_eq!(owner.journal().confirmed().await.unwrap().number, 2);
    assert_eq!(node.faults.counts().get, reads, "both slots share the read that was held");
}

#[tokio::test(start_paused = true)]
async fn a_slot_waits_for_all_earlier_ones_and_only_four_are_in_flight() {
    let site = TestSite::new().await;
    let node = site.node("a");
    let owner = node.own().await;
    node.faults.hold(RequestKind::Put, &owner.place().slot_name(owner.epoch(), 0));
    for _ in 0..7 {
        submit(&owner, "entry");
        sleep(ms(101)).await;
    }
    assert!(is_pending_for(ms(100), owner.journal().confirmed()).await);
    assert_eq!((owner.stats().slots_in_flight, owner.stats().pending_bytes), (4, 35));

    node.faults.release();
    for (number, entries) in [(0, 1), (1, 1), (2, 1), (3, 1), (4, 3)] {
        let slot = owner.journal().confirmed().await.unwrap();
        assert_eq!((slot.number, slot.entries.len()), (number, entries));
    }
}

#[tokio::test(start_paused = true)]
async fn a_failed_or_slow_slot_is_sent_again_with_the_same_bytes() {
    for fault in [Fault::Before, Fault::After, Fault::Hang, Fault::Late(ms(3_000)), Fault::Slow(ms(3_000))] {
        let site = TestSite::new().await;
        let (a, b) = (site.node("a"), site.node("b"));
        let owner = a.own().await;
        a.faults.fail_next(RequestKind::Put, "journal", fault);
        submit(&owner, "first");
        sleep(ms(10)).await;
        submit(&owner, "second");
        sleep(ms(1_500)).await;
        let stats = owner.stats();
        assert_eq!((stats.slots_confirmed, stats.retries, stats.store_error), (2, 1, None), "{fault:?}");

        drop(owner);
        assert_eq!(b.take_over().await.1, ["first", "second"], "{fault:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn only_entries_that_were_never_sent_can_be_withdrawn() {
    let site = TestSite::new().await;
    let (a, b) = (site.node("a"), site.node("b"));
    let owner = a.own().await;
    let journal = owner.journal();
    commit(&owner, "first").await;
    let withdrawn = submit(&owner, "withdrawn");
    assert!(journal.withdraw(&[withdrawn]));
    commit(&owner, "second").await;
    assert!(journal.withdraw(&[withdrawn]) && !journal.was_sent(withdrawn));
    assert!(owner.resignation().is_none());

    a.faults.hold(RequestKind::Put, "journal");
    let sent = submit(&owner, "sent");
    sleep(ms(200)).await;
    let (waiting, room) = (submit(&owner, "waiting"), journal.try_reserve(1).unwrap());
    assert!(!journal.withdraw(&[sent, waiting]));
    assert_eq!(owner.resignation().unwrap().kind, ResignationKind::Failed);
    assert!(journal.was_sent(sent) && !journal.was_sent(waiting));
    assert!(journal.submit(room, Vec::new()).is_err());

    a.faults.release();
    assert_eq!(b.take_over().await.1, ["first", "second", "sent"]);
}

#[tokio::test(start_paused = true)]
async fn the_owner_resigns_if_a_slot_misses_the_deadline() {
    let site = TestSite::new().await;
    let node = site.node("a");
    let owner = node.own().await;
    node.faults.set_full(true);
    let start = Instant::now();
    submit(&owner, "entry");
    sleep(ms(100)).await;
    assert!(owner.stats().store_error.unwrap().contains("the store is full"));

    let resignation = owner.resigned().await;
    assert_eq!((resignation.kind, start.elapsed()), (ResignationKind::Failed, DEADLINE));
    assert!(resignation.cause.to_string().contains("the store is full"), "{}", resignation.cause);
    assert!(node.faults.counts().put < 25, "retries back off");
}

#[tokio::test(start_paused = true)]
async fn a_full_journal_makes_writers_wait_until_slots_are_applied() {
    let site = TestSite::new().await;
    let node = site.node("a");
    let owner = node.own().await;
    let (journal, megabyte) = (owner.journal(), Bytes::from(vec![7; MIB]));
    // Slots reach their full size once the store is known to be fast.
    journal.submit(journal.try_reserve(MIB).unwrap(), vec![megabyte.clone()]).unwrap();
    drop(journal.confirmed().await.unwrap());
    let start = Instant::now();
    for _ in 0..8 {
        journal.submit(journal.try_reserve(MIB).unwrap(), vec![megabyte.clone()]).unwrap();
    }
    let (first, second) = (journal.confirmed().await.unwrap(), journal.confirmed().await.unwrap());
    assert_eq!((first.entries.len(), second.entries.len()), (4, 4));
    assert_eq!(start.elapsed(), Duration::ZERO, "a full slot does not linger");

    let rest = journal.try_reserve(55 * MIB).unwrap();
    assert!(journal.try_reserve(MIB).is_none());
    assert!(is_pending_for(ms(1_000), journal.reserve(MIB)).await);
    drop(first);
    assert!(journal.try_reserve(MIB).is_some());

    drop((second, rest));
    let everything = journal.reserve(100 * MIB).await.unwrap();
    let (waited, ()) = tokio::join!(journal.reserve(1), async { drop(owner) });
    assert!(waited.is_err());
    drop(everything);
}
