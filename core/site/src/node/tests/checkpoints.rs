//! When the owner stores checkpoints, and what it deletes.

use std::time::Duration;

use tidewire_core::error::ErrorKind;
use tidewire_core::id::TreeName;
use tidewire_core::meta::MetaChange;

use super::rig::{TestSite, assert_fails, assert_has, sleep_seconds, write};
use crate::store::{Fault, Listing, RequestKind};

/// Checks that the store has exactly the list and the pieces that the descriptor names.
fn assert_no_garbage(site: &TestSite) {
    let list = site.descriptor("main").unwrap().checkpoint.unwrap().object;
    let text = String::from_utf8(site.stores["main"].peek(&list).unwrap().to_vec()).unwrap();
    let mut named: Vec<_> = text.split_whitespace().filter(|word| word.starts_with("eu/pieces/")).collect();
    named.sort_unstable();
    assert_eq!(site.objects("main", "pieces"), named);
    assert_eq!(site.objects("main", "checkpoints"), [list]);
}

#[tokio::test(start_paused = true)]
async fn a_checkpoint_cut_at_any_request_loses_nothing() {
    let original = TestSite::new().await;
    original.crashed_with_data().await;
    let journal = format!("journal/{:010}", original.descriptor("main").unwrap().epoch);
    for point in 0.. {
        let site = original.fork();
        let machine = site.machine("b");
        let serving = machine.serve().await;
        serving.write(20..22).await;
        let checkpoint = async {
            serving.tree.snapshot().await.unwrap();
            tokio::time::sleep(Duration::from_millis(100)).await;
        };
        let is_done = machine.cutoff.run(point, checkpoint).await.is_some();
        drop(machine);
        site.assert_has(0..22).await;
        if is_done {
            assert!(point > 30, "only {point} points");
            return assert_eq!(site.objects("main", &journal), [""; 0]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_size_of_the_journal_starts_checkpoints_and_nothing_is_left_over() {
    for (slots, bytes) in [(10, u64::MAX), (u64::MAX, 4_000)] {
        let mut site = TestSite::new().await;
        (site.tuning.journal_slots, site.tuning.journal_bytes) = (slots, bytes);
        let machine = site.machine("a");
        let serving = machine.serve().await;
        for round in 0..8 {
            serving.write(round * 6..round * 6 + 6).await;
            sleep_seconds(3).await;
            assert!(site.objects("main", "journal").len() < 14);
        }
        assert!(machine.node.view().checkpoints.completed >= 4);
        assert_no_garbage(&site);
        drop(machine);
        site.assert_has(0..48).await;
    }
}

#[tokio::test(start_paused = true)]
async fn an_idle_owner_uploads_nothing_and_a_trim_frees_the_store() {
    let site = TestSite::new().await;
    let machine = site.machine("a");
    let serving = machine.serve().await;
    for _ in 0..3 {
        serving.write(0..20).await;
        serving.tree.snapshot().await.unwrap();
    }
    let (puts, before) = (machine.faults["main"].counts().put, machine.node.view().checkpoints.stored_bytes);
    serving.ownership.checkpoint().await.unwrap();
    let puts_after = machine.faults["main"].counts().put;
    serving.ownership.checkpoint().await.unwrap();
    sleep_seconds(600).await;
    assert!(puts_after <= puts + 1 && machine.faults["main"].counts().put == puts_after);

    serving.tree.trim(serving.tree.checkpoint()).await.unwrap();
    // These writes reuse the files of trimmed segments.
    serving.write(20..30).await;
    serving.ownership.checkpoint().await.unwrap();
    sleep_seconds(1).await;
    assert!(machine.node.view().checkpoints.stored_bytes < before);
    assert_no_garbage(&site);
    drop(machine);
    site.assert_has(0..30).await;
}

#[tokio::test(start_paused = true)]
async fn a_tree_that_is_not_open_stays_and_a_removed_one_goes() {
    let site = TestSite::new().await;
    let a = site.machine("a");
    let ownership = a.acquire().await.unwrap();
    let idle = a.open_tree(&ownership, "idle").await.unwrap();
    write(&idle, ownership.meta().as_ref(), 0..10).await;
    ownership.checkpoint().await.unwrap();
    write(&idle, ownership.meta().as_ref(), 10..15).await;
    drop(a);

    let b = site.machine("b");
    let serving = b.serve().await;
    serving.write(20..25).await;
    serving.ownership.checkpoint().await.unwrap();
    serving.ownership.journaled().remove_tree(&TreeName::new("orders").unwrap()).await.unwrap();
    sleep_seconds(3).await;
    let list = site.descriptor("main").unwrap().checkpoint.unwrap().object;
    assert!(!String::from_utf8_lossy(&site.stores["main"].peek(&list).unwrap()).contains("orders"));
    assert_no_garbage(&site);
    serving.ownership.release(None).await.unwrap();

    let c = site.machine("c");
    let ownership = c.acquire().await.unwrap();
    assert_has(&c.open_tree(&ownership, "idle").await.unwrap(), ownership.meta().as_ref(), 0..15).await;
    assert!(c.read("trees/orders/wal/MANIFEST").is_none());
}

#[tokio::test(start_paused = true)]
async fn failing_checkpoints_are_reported_and_stop_writes_until_one_succeeds() {
    let mut site = TestSite::without_cluster();
    site.files_store = Some("files");
    (site.tuning.journal_slots, site.tuning.max_journal_slots) = (5, 20);
    site.machine("init").init().await.unwrap();
    let machine = site.machine("a");
    let serving = machine.serve().await;
    machine.faults["files"].set_full(true);
    serving.write(0..5).await;
    let mut result = Ok(());
    for _ in 0..30 {
        result = result.and(serving.tree.put("more", "x").await.map(drop));
    }
    assert_fails(result, ErrorKind::Unavailable, "checkpoints are failing");
    assert!(site.objects("main", "journal").len() <= 22);
    assert!(machine.node.view().checkpoints.failing.unwrap().1.contains("in store files"));

    machine.faults["files"].heal();
    sleep_seconds(10).await;
    assert_eq!(machine.node.view().checkpoints.failing, None);
    serving.write(5..10).await;
    assert_eq!(site.objects("main", "pieces"), [""; 0]);
    drop(machine);
    site.assert_has(0..10).await;
}

#[tokio::test(start_paused = true)]
async fn a_late_delete_never_removes_a_newer_piece() {
    let site = TestSite::new().await;
    let machine = site.machine("a");
    let serving = machine.serve().await;
    serving.write(0..6).await;
    machine.faults["main"].hold(RequestKind::Delete, "pieces/");
    // The last checkpoint has a piece with the same bytes as one that is being deleted.
    for value in ["on", "off", "on"] {
        serving.ownership.meta().commit(vec![MetaChange::put("switch", value)]).await.unwrap();
        serving.ownership.checkpoint().await.unwrap();
    }
    machine.faults["main"].release();
    sleep_seconds(1).await;
    drop(machine);
    site.assert_has(0..6).await;
}

#[tokio::test(start_paused = true)]
async fn a_listing_decides_nothing() {
    for listing in [Listing::Exact, Listing::Lagging, Listing::Lying] {
        let mut site = TestSite::new().await;
        site.crashed_with_data().await;
        let leftovers = ["eu/pieces/0000000001-00000000000000aa", "eu/journal/0000000000/0000000000000000"];
        let others =
            ["eu/pieces/9000000009-00000000000000aa", "eu/pieces/notes.txt", "us/pieces/0000000001-0"];
        leftovers.iter().chain(&others).for_each(|name| site.stores["main"].insert(name, "x"));
        site.tuning.collect_every = Duration::from_millis(500);
        let machine = site.machine("b");
        machine.faults["main"].set_listing(listing);
        let serving = machine.serve().await;
        sleep_seconds(3).await;
        // The inherited journal is still named, and must have survived.
        site.fork().assert_has(0..20).await;

        // Collections run while the pieces of this checkpoint are stored but not named.
        serving.write(20..25).await;
        machine.faults["main"].fail_next(
            RequestKind::Put,
            "checkpoints/",
            Fault::Slow(Duration::from_secs(3)),
        );
        serving.ownership.checkpoint().await.unwrap();
        site.fork().assert_has(0..25).await;
        assert!(others.iter().all(|name| site.stores["main"].peek(name).is_some()));
        if matches!(listing, Listing::Exact) {
            assert!(leftovers.iter().all(|name| site.stores["main"].peek(name).is_none()));
        }
    }
}
