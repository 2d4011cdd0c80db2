//! Moves between stores, and `stores reclaim`.

use std::cell::Cell;
use std::time::Duration;

use tidewire_core::error::ErrorKind;

use super::rig::{TestSite, assert_fails, sleep_seconds};
use crate::store::RequestKind;

#[tokio::test(start_paused = true)]
async fn a_move_cut_at_any_request_leaves_one_live_store() {
    let original = TestSite::new().await;
    original.crashed_with_data().await;
    let mut outcomes = Vec::new();
    for point in 0.. {
        let site = original.fork();
        let machine = site.machine("b");
        let serving = machine.serve().await;
        let acknowledged = Cell::new(20);
        let write = async {
            for key in 20..24 {
                serving.write(key..key + 1).await;
                acknowledged.set(key + 1);
                tokio::time::sleep(Duration::from_millis(330)).await;
            }
        };
        let moving = async { tokio::join!(serving.ownership.move_to("next", None), write).0.unwrap() };
        let is_done = machine.cutoff.run(point, moving).await.is_some();
        drop(machine);

        let successor = site.machine("c");
        let serving = successor.serve().await;
        serving.assert_has(0..acknowledged.get()).await;
        let is_live = |store: &&str| site.descriptor(store).is_some_and(|found| found.moved.is_none());
        let live: Vec<_> = ["main", "next"].into_iter().filter(is_live).collect();
        assert_eq!(live, [successor.node.view().store], "point {point}");
        outcomes.extend(live);
        if is_done {
            break;
        }
    }
    outcomes.dedup();
    assert_eq!(outcomes, ["main", "next"]);
}

#[tokio::test(start_paused = true)]
async fn a_standby_follows_a_move_and_the_source_can_be_reclaimed_and_used_again() {
    let mut site = TestSite::new().await;
    site.tuning.journal_slots = 8;
    let (a, b) = (site.machine("a"), site.machine("b"));
    let serving = a.serve().await;
    serving.write(0..20).await;
    assert_fails(a.node.reclaim("main").await, ErrorKind::Refused, "is in this store");
    assert_fails(a.node.reclaim("next").await, ErrorKind::Refused, "has not moved away");
    a.faults["next"].set_delay(Duration::from_millis(100), Duration::from_millis(300));
    let moving = async {
        let (moved, ()) = tokio::join!(serving.ownership.move_to("next", None), serving.write(20..40));
        moved.unwrap();
    };
    tokio::join!(b.stand_by(40), moving);
    assert_eq!([a.node.view().files_store, b.node.view().store], ["next", "next"]);

    assert!(b.node.reclaim("main").await.unwrap() > 0);
    assert_eq!(site.stores["main"].names(), ["eu/descriptor"]);
    site.fork().assert_has(0..40).await;
    serving.ownership.move_to("main", None).await.unwrap();
    serving.write(40..45).await;
    a.node.reclaim("next").await.unwrap();
    drop(a);
    b.serve().await.assert_has(0..45).await;
}

#[tokio::test(start_paused = true)]
async fn the_journal_and_the_pieces_can_move_separately() {
    let site = TestSite::new().await;
    let machine = site.machine("a");
    let serving = machine.serve().await;
    serving.write(0..10).await;
    serving.ownership.move_to("main", Some("files")).await.unwrap();
    sleep_seconds(1).await;
    assert_eq!(site.objects("main", "pieces"), [""; 0]);

    serving.write(10..20).await;
    serving.ownership.move_to("next", None).await.unwrap();
    serving.write(20..25).await;
    assert_eq!(site.objects("next", "pieces"), [""; 0]);
    assert_fails(machine.node.reclaim("files").await, ErrorKind::Refused, "keeps its checkpoints");
    site.fork().assert_has(0..25).await;

    serving.ownership.move_to("main", Some("main")).await.unwrap();
    assert!(machine.node.reclaim("files").await.unwrap() > 0 && site.stores["files"].names().is_empty());
    drop(machine);
    site.assert_has(0..25).await;
}

#[tokio::test(start_paused = true)]
async fn a_move_that_fails_changes_nothing_and_one_from_a_failing_store_succeeds() {
    let mut site = TestSite::new().await;
    let machine = site.machine("a");
    let serving = machine.serve().await;
    serving.write(0..10).await;
    let ownership = &serving.ownership;
    assert_fails(ownership.move_to("typo", None).await, ErrorKind::NotFound, "[stores.typo]");
    assert_fails(ownership.move_to("main", None).await, ErrorKind::Invalid, "already in");
    site.journal_store = "files";
    site.machine("init").init().await.unwrap();
    site.journal_store = "main";
    assert_fails(ownership.move_to("files", None).await, ErrorKind::Conflict, "another site");
    assert_fails(ownership.move_to("next", Some("files")).await, ErrorKind::Conflict, "another site");

    // The last upload hangs while writes are held.
    machine.faults["next"].hold(RequestKind::Put, "checkpoints/");
    let meanwhile = async {
        sleep_seconds(3).await;
        assert_fails(ownership.move_to("next", None).await, ErrorKind::Conflict, "already moving");
        serving.write(10..15).await;
    };
    assert_fails(
        tokio::join!(ownership.move_to("next", None), meanwhile).0,
        ErrorKind::Unavailable,
        "abandoned",
    );
    sleep_seconds(1).await;
    assert_eq!(site.stores["next"].names(), [""; 0]);
    machine.faults["next"].release();

    machine.faults["main"].hold(RequestKind::Put, "pieces/");
    ownership.move_to("next", None).await.unwrap();
    drop(machine);
    site.assert_has(0..15).await;
}

#[tokio::test(start_paused = true)]
async fn a_node_without_the_settings_of_the_target_names_them() {
    let mut site = TestSite::new().await;
    let machine = site.machine("a");
    machine.serve().await.ownership.move_to("next", None).await.unwrap();
    site.stores.remove("next");
    assert_fails(site.machine("b").acquire().await, ErrorKind::Invalid, "[stores.next]");
}

#[tokio::test(start_paused = true)]
async fn a_standby_follows_a_move_to_a_store_that_a_reload_has_added() {
    let site = TestSite::new().await;
    let (a, b) = (site.machine("a"), site.machine("b"));
    let serving = a.serve().await;
    b.node.set_other_stores(Vec::new());
    let reload_and_move = async {
        sleep_seconds(2).await;
        b.node.set_other_stores(b.config.stores.others.clone());
        serving.ownership.move_to("next", None).await.unwrap();
    };
    tokio::join!(b.stand_by(10), reload_and_move);
    assert_eq!(b.node.view().store, "next");
}
