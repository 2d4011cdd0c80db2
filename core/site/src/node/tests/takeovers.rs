//! Standbys, takeovers and handovers.

use std::io::IoSlice;
use std::time::Duration;

use tidewire_core::disk::{Disk, OpenMode};
use tidewire_core::error::{Error, ErrorKind};
use tokio::time::Instant;

use super::rig::{LEASE, Machine, TestSite, assert_fails, path, sleep_seconds};
use crate::node::Role;
use crate::store::RequestKind;

const FIRST_SEGMENT: &str = "trees/orders/wal/00000000000000000001.seg";

fn damage(machine: &Machine, relative: &str, offset: u64) {
    let file = machine.disk.open(&path(relative), OpenMode::Write).unwrap();
    file.write_all_at(&mut [IoSlice::new(b"damage")], offset).unwrap();
}

#[tokio::test(start_paused = true)]
async fn a_takeover_cut_at_any_request_loses_nothing() {
    let original = TestSite::new().await;
    original.crashed_with_data().await;
    for point in 0.. {
        let site = original.fork();
        let machine = site.machine("b");
        let is_done = machine.cutoff.run(point, machine.acquire()).await.is_some();
        let machine = site.restart(machine);
        let serving = machine.serve().await;
        serving.assert_has(0..20).await;
        if is_done {
            return assert!(point > 40, "only {point} points");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_warm_standby_takes_over_one_lease_after_a_crash_without_downloading() {
    let site = TestSite::new().await;
    let (a, b) = (site.machine("a"), site.machine("b"));
    let serving = a.serve().await;
    let owner = async {
        serving.write(0..20).await;
        serving.ownership.checkpoint().await.unwrap();
        serving.write(20..25).await;
        sleep_seconds(31).await;
        let (view, standbys) = (b.node.view(), a.node.view().standbys);
        assert_eq!(
            (view.role, view.missing_bytes, view.lease_age() < Some(LEASE / 2)),
            (Role::Standby, 0, true)
        );
        assert_eq!((view.owner.unwrap().url.as_str(), standbys[0].name.as_str()), ("http://a.test", "b"));
        b.faults["main"].hold(RequestKind::Get, "pieces/");
        a.config.tasks.abort();
        Instant::now()
    };
    let (crashed, successor) = tokio::join!(owner, b.serve());
    assert!(crashed.elapsed() < LEASE + Duration::from_secs(1), "{:?}", crashed.elapsed());
    successor.assert_has(0..25).await;
    let view = b.node.view();
    let phases = view.last_takeover.unwrap();
    assert_eq!((view.role, view.takeovers), (Role::Owner, 1));
    assert!(view.epoch > serving.ownership.owner().epoch());
    assert!(phases.claim >= LEASE && phases.open.is_some(), "{phases:?}");
}

#[tokio::test(start_paused = true)]
async fn a_handover_is_quick_and_the_former_owner_stands_by_with_its_own_files() {
    let site = TestSite::new().await;
    let (a, b, c) = (site.machine("a"), site.machine("b"), site.machine("c"));
    let serving = a.serve().await;
    let journal = format!("journal/{:010}", serving.ownership.owner().epoch());
    let owner = async {
        serving.write(0..20).await;
        sleep_seconds(2).await;
        let started = Instant::now();
        serving.ownership.release(Some("c")).await.unwrap();
        started
    };
    let (started, (), successor) =
        tokio::join!(owner, b.stand_by(10), async { (c.serve().await, Instant::now()) });
    assert!(successor.1 - started < Duration::from_secs(3), "{:?}", successor.1 - started);
    successor.0.assert_has(0..20).await;
    assert_eq!(site.objects("main", &journal), [""; 0]);

    // Only the list and the metadata are fetched.
    let (before, pieces) = (a.faults["main"].counts().get, site.objects("main", "pieces").len() as u64);
    a.stand_by(1).await;
    assert!(pieces > 4 && a.faults["main"].counts().get - before <= 5, "{:?}", a.faults["main"].counts());
    assert_eq!(a.node.view().owner.unwrap().name, "c");
    successor.0.ownership.release(None).await.unwrap();
    a.serve().await.assert_has(0..20).await;
}

#[tokio::test(start_paused = true)]
async fn a_handover_right_after_a_snapshot_waits_for_no_second_checkpoint() {
    let site = TestSite::new().await;
    let machine = site.machine("a");
    let serving = machine.serve().await;
    serving.write(0..20).await;
    serving.tree.snapshot().await.unwrap();
    serving.write(20..21).await;
    let started = Instant::now();
    serving.ownership.release(None).await.unwrap();
    assert!(started.elapsed() < Duration::from_millis(100), "{:?}", started.elapsed());
    site.assert_has(0..21).await;
}

#[tokio::test(start_paused = true)]
async fn a_deposed_owner_cannot_change_the_directory_once_it_stands_by() {
    let site = TestSite::new().await;
    let (a, b) = (site.machine("a"), site.machine("b"));
    let serving = a.serve().await;
    serving.write(0..5).await;
    assert_fails(a.acquire().await, ErrorKind::Conflict, "already owns");
    let disk = serving.ownership.disk();
    let file = disk.open(&path(FIRST_SEGMENT), OpenMode::Write).unwrap();
    assert!(disk.lock(&path("LOCK")).is_ok() && a.disk.lock(&path("LOCK")).is_err());

    a.faults["main"].set_held(true);
    let successor = b.serve().await;
    a.faults["main"].set_held(false);
    serving.ownership.resigned().await;
    assert_eq!((a.node.view().role, a.node.view().owner), (Role::Standby, None));
    a.stand_by(1).await;
    assert!(file.set_len(0).is_err() && disk.remove(&path("VERSION")).is_err());
    successor.assert_has(0..5).await;
    a.node.close().await;
    assert!(a.disk.lock(&path("LOCK")).is_ok() && site.objects("main", "nodes").is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_standby_without_room_does_not_claim_and_says_why() {
    let site = TestSite::new().await;
    let (a, b) = (site.machine("a"), site.machine("b"));
    let serving = a.serve().await;
    serving.write(0..5).await;
    let fill_and_crash = async {
        sleep_seconds(2).await;
        b.disk.set_quota(b.disk.used() + 5_000);
        a.config.tasks.abort();
    };
    tokio::join!(b.stand_by(30), fill_and_crash);
    assert_eq!(site.descriptor("main").unwrap().epoch, serving.ownership.owner().epoch());
    let notes = b.node.standbys().await.unwrap();
    assert!(notes[0].problem.as_ref().unwrap().contains("not enough disk space"), "{notes:?}");
    b.disk.set_quota(1 << 20);
    b.serve().await.assert_has(0..5).await;
    assert_eq!(b.node.view().problem, None);
}

#[tokio::test(start_paused = true)]
async fn a_standby_waits_for_a_store_that_is_away_and_never_claims_a_newer_format() {
    let site = TestSite::new().await;
    let machine = site.machine("a");
    machine.faults["main"].set_away(true);
    machine.stand_by(30).await;
    assert!(machine.node.view().problem.is_some());
    machine.faults["main"].heal();

    let mut descriptor = site.descriptor("main").unwrap();
    descriptor.format += 1;
    site.stores["main"].insert("eu/descriptor", descriptor.encode());
    machine.stand_by(30).await;
    assert!(machine.node.view().problem.unwrap().contains("upgrade"));
    assert_eq!(site.stores["main"].peek("eu/descriptor"), Some(descriptor.encode()));
}

#[tokio::test(start_paused = true)]
async fn a_missing_or_damaged_object_is_named_and_a_node_with_the_files_still_takes_over() {
    let original = TestSite::new().await;
    let former_owner = original.crashed_with_data().await;
    sleep_seconds(1).await;
    let list = original.descriptor("main").unwrap().checkpoint.unwrap().object;
    let text = String::from_utf8(original.stores["main"].peek(&list).unwrap().to_vec()).unwrap();
    let piece = text.split(FIRST_SEGMENT).nth(1).unwrap().split_whitespace().nth(3).unwrap().to_owned();
    let slot = original.objects("main", "journal").pop().unwrap();
    for (object, is_removed) in
        [(&list, true), (&list, false), (&piece, true), (&piece, false), (&slot, false)]
    {
        let site = original.fork();
        site.stores["main"].insert(object, "damaged");
        if is_removed {
            site.stores["main"].remove(object);
        }
        assert_fails(site.machine("b").acquire().await, ErrorKind::Corrupt, object);
    }

    // The new owner notices that the piece is gone, and uploads it again.
    original.stores["main"].remove(&piece);
    let serving = former_owner.serve().await;
    sleep_seconds(70).await;
    drop((serving, former_owner));
    original.assert_has(0..20).await;
}

#[tokio::test(start_paused = true)]
async fn a_damaged_local_file_is_fetched_again() {
    let site = TestSite::new().await;
    let machine = site.machine("a");
    let serving = machine.serve().await;
    serving.write(0..30).await;
    serving.ownership.release(None).await.unwrap();
    let machine = site.restart(machine);
    damage(&machine, FIRST_SEGMENT, 300);

    let ownership = machine.acquire().await.unwrap();
    let error = machine.open_tree(&ownership, "orders").await.unwrap_err();
    assert!(ownership.open_failed(&error).await, "{error}");
    machine.serve().await.assert_has(0..30).await;
}

#[tokio::test(start_paused = true)]
async fn damage_in_the_last_group_is_not_taken_for_a_torn_write() {
    let site = TestSite::new().await;
    let machine = site.machine("a");
    let serving = machine.serve().await;
    serving.write(0..2).await;
    serving.ownership.release(None).await.unwrap();
    let machine = site.restart(machine);
    let length = machine.files()[&path(FIRST_SEGMENT)].len() as u64;
    damage(&machine, FIRST_SEGMENT, length - 200);
    machine.serve().await.assert_has(0..2).await;
}

#[tokio::test(start_paused = true)]
async fn an_owner_whose_stored_bytes_have_changed_resigns_instead_of_uploading_them() {
    let site = TestSite::new().await;
    let machine = site.machine("a");
    let serving = machine.serve().await;
    serving.write(0..1).await;
    serving.ownership.checkpoint().await.unwrap();
    serving.write(1..2).await;
    damage(&machine, FIRST_SEGMENT, 20);
    assert!(serving.ownership.checkpoint().await.is_err());
    assert_eq!(serving.ownership.resigned().await.kind(), ErrorKind::Corrupt);
    machine.serve().await.assert_has(0..2).await;
}

#[tokio::test(start_paused = true)]
async fn a_group_that_is_damaged_before_its_upload_stays_in_the_journal() {
    let site = TestSite::new().await;
    let machine = site.machine("a");
    let serving = machine.serve().await;
    serving.write(0..1).await;
    serving.ownership.checkpoint().await.unwrap();
    let stored = machine.files()[&path(FIRST_SEGMENT)].len() as u64;
    serving.write(1..3).await;
    damage(&machine, FIRST_SEGMENT, stored + 300);
    let outcome = serving.ownership.checkpoint().await;
    site.fork().assert_has(0..3).await;
    assert!(outcome.is_err());
    assert_eq!(serving.ownership.resigned().await.kind(), ErrorKind::Corrupt);
    machine.serve().await.assert_has(0..3).await;
}

#[tokio::test(start_paused = true)]
async fn a_node_that_cannot_open_the_cluster_releases_it_and_backs_off() {
    let site = TestSite::new().await;
    let machine = site.machine("a");
    let ownership = machine.acquire().await.unwrap();
    assert!(!ownership.open_failed(&Error::new(ErrorKind::Conflict, "the port is in use")).await);
    assert_eq!(site.descriptor("main").unwrap().owner, None);
    machine.stand_by(29).await;
    machine.acquire().await.unwrap();
}
