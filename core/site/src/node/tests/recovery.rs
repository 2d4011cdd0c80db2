//! The commands that create a site again after its store has lost data.

use std::sync::Arc;
use std::time::Duration;

use tidewire_core::disk::{Disk, remove_all, write_atomically};
use tidewire_core::error::{Error, ErrorKind};
use tokio::time::timeout;

use super::rig::{Machine, TestSite, assert_fails, path, sleep_seconds};
use crate::node::{Recovery, RecoveryOptions, RecoverySource, recover};
use crate::store::RequestKind;

impl Machine {
    async fn recover(&self, source: RecoverySource, accept_loss: bool) -> Result<Recovery, Error> {
        recover(&self.config, RecoveryOptions { accept_loss, ..RecoveryOptions::new(source) }).await
    }
}

impl TestSite {
    /// Returns the same stores, with settings that name the empty one.
    fn in_next_store(&self) -> Self {
        let mut site = self.clone();
        site.journal_store = "next";
        site
    }
}

#[tokio::test(start_paused = true)]
async fn the_last_owner_restores_every_write_even_if_that_is_cut_at_any_request() {
    let (original, owner, serving) = TestSite::serving().await;
    original.stores["main"].remove("eu/descriptor");
    serving.ownership.resigned().await;
    assert_fails(owner.acquire().await, ErrorKind::NotFound, "--from-node");
    let (ceiling, owner) = (serving.ownership.owner().descriptor().ceiling, original.restart(owner));
    for point in 0.. {
        let site = original.fork().in_next_store();
        let mut machine = site.machine_on("a", owner.disk.copy(), Arc::default());
        let result = machine.cutoff.run(point, machine.recover(RecoverySource::Node, false)).await;
        if result.is_none() {
            machine = site.restart(machine);
            machine.recover(RecoverySource::Node, false).await.unwrap();
        }
        assert_eq!(site.descriptor("next").unwrap().ceiling, ceiling);
        site.fork().assert_has(0..20).await;
        let restored = machine.serve().await;
        restored.assert_has(0..20).await;
        assert!(restored.ownership.boot_id() != serving.ownership.boot_id());
        assert!(restored.ownership.meta().get("restored").await.unwrap().is_some());
        if let Some(result) = result {
            return assert!(!result.unwrap().is_after_crash && point > 10, "only {point} points");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn the_files_of_a_killed_owner_are_restored_with_a_warning() {
    let (site, owner, _serving) = TestSite::serving().await;
    sleep_seconds(2).await;
    owner.config.tasks.abort();
    let disk = owner.disk.kill();
    site.lose_slot(10);
    let same_prefix = site.machine_on("a", disk.copy(), Arc::default());
    assert_fails(same_prefix.recover(RecoverySource::Node, false).await, ErrorKind::Conflict, "empty prefix");

    let site = site.in_next_store();
    assert!(
        site.machine_on("a", disk, Arc::default())
            .recover(RecoverySource::Node, false)
            .await
            .unwrap()
            .is_after_crash
    );
    site.assert_has(0..20).await;
}

#[tokio::test(start_paused = true)]
async fn a_power_failure_that_spared_a_snapshot_but_not_its_log_leaves_a_site_that_opens() {
    let (original, owner, serving) = TestSite::serving().await;
    owner.faults["main"].hold(RequestKind::Put, "pieces/");
    assert!(timeout(Duration::from_secs(2), serving.tree.snapshot()).await.is_err());
    owner.config.tasks.abort();
    let mut shortest = u64::MAX;
    for seed in 0..8 {
        let site = original.fork().in_next_store();
        let machine = site.machine_on("a", owner.disk.copy().crash(seed), Arc::default());
        if let Err(error) = machine.recover(RecoverySource::Node, false).await {
            assert_fails(Err::<(), _>(error), ErrorKind::Corrupt, "add --accept-loss");
            machine.recover(RecoverySource::Node, true).await.unwrap();
        }
        let restored = machine.serve().await;
        restored.assert_has(0..10).await;
        shortest = shortest.min(restored.tree.size().entries);
    }
    assert!(shortest < 20, "no power failure has shortened the log");
}

#[tokio::test(start_paused = true)]
async fn a_log_that_was_cut_or_removed_is_used_only_if_the_loss_is_accepted() {
    for (has_crashed, is_removed) in [(false, false), (true, false), (false, true)] {
        let (site, owner, serving) = TestSite::serving().await;
        let before = owner.files();
        serving.write(20..25).await;
        sleep_seconds(2).await;
        if !has_crashed {
            owner.node.close().await;
        }
        owner.config.tasks.abort();
        let site = site.in_next_store();
        let machine = site.machine_on("a", owner.disk.kill(), Arc::default());
        let log = path("trees/orders/wal");
        remove_all(&machine.disk, &machine.config.tasks, &log).unwrap();
        for (file, bytes) in before.iter().filter(|(file, _)| file.starts_with(&log) && !is_removed) {
            machine.disk.create_dir_all(&log).unwrap();
            write_atomically(&machine.disk, file, bytes).unwrap();
        }
        assert_fails(
            machine.recover(RecoverySource::Node, false).await,
            ErrorKind::Corrupt,
            "of tree orders",
        );
        machine.recover(RecoverySource::Node, true).await.unwrap();
        site.assert_has(0..if is_removed { 0 } else { 20 }).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_rollback_that_another_node_has_served_needs_consent_whichever_epoch_it_drew() {
    let site = TestSite::new().await;
    site.machine("earlier").serve().await.write(0..1).await;
    let (older, first) = (site.stores["main"].snapshot(), site.machine("a"));
    let serving = first.serve().await;
    serving.write(1..2).await;
    first.node.close().await;
    let recover = async |site: &TestSite| {
        let machine = site.in_next_store().machine_on("x", first.disk.copy(), Arc::default());
        machine.recover(RecoverySource::Node, false).await
    };
    site.stores["main"].restore(&older);
    recover(&site.fork()).await.unwrap();
    let mut orders = std::collections::BTreeSet::new();
    while orders.len() < 2 {
        let site = site.fork();
        site.machine("b").serve().await.write(5..6).await;
        orders.insert(site.descriptor("main").unwrap().epoch < serving.ownership.owner().epoch());
        assert_fails(recover(&site).await, ErrorKind::Refused, "--accept-loss");
        site.stores["main"].remove("eu/descriptor");
        assert_fails(recover(&site).await, ErrorKind::Refused, "--accept-loss");
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_last_owner_of_a_stopped_site_can_restore_it() {
    let (site, first, _serving) = TestSite::serving().await;
    sleep_seconds(2).await;
    let (next, standby) = (site.in_next_store(), site.machine("standby"));
    standby.stand_by(1).await;
    let recover = async |machine: &Machine, accept_loss| {
        next.machine_on("x", machine.disk.copy(), Arc::default())
            .recover(RecoverySource::Node, accept_loss)
            .await
    };
    assert_fails(recover(&standby, true).await, ErrorKind::Refused, "owned the site last");
    assert_fails(recover(&site.machine("empty"), true).await, ErrorKind::Refused, "owned the site last");
    assert_fails(recover(&first, true).await, ErrorKind::Conflict, "stop all nodes");

    first.config.tasks.abort();
    site.machine("second").serve().await.write(20..21).await;
    assert_fails(recover(&first, false).await, ErrorKind::Refused, "--accept-loss");
    site.stores["main"].remove("eu/descriptor");
    assert_fails(recover(&first, false).await, ErrorKind::Refused, "--accept-loss");
    recover(&first, true).await.unwrap();
    next.assert_has(0..20).await;
}

#[tokio::test(start_paused = true)]
async fn the_node_that_continued_a_rollback_does_not_pass_for_the_last_copy() {
    let (site, first, serving) = TestSite::serving().await;
    let older = site.stores["main"].snapshot();
    serving.write(20..25).await;
    first.node.close().await;
    site.stores["main"].restore(&older);
    let (second, first, next) = (site.machine("b"), site.restart(first), site.in_next_store());
    let _serving = second.serve().await;
    assert_fails(first.acquire().await, ErrorKind::Refused, "older copy");
    second.node.close().await;

    let moved = |machine: &Machine| next.machine_on("x", machine.disk.copy(), Arc::default());
    assert_fails(
        moved(&second).recover(RecoverySource::Node, false).await,
        ErrorKind::Refused,
        "that node a has seen",
    );
    assert_fails(
        moved(&first).recover(RecoverySource::Node, false).await,
        ErrorKind::Refused,
        "has writes that the store lost",
    );
    moved(&first).recover(RecoverySource::Node, true).await.unwrap();
    next.assert_has(0..25).await;
}

#[tokio::test(start_paused = true)]
async fn a_copy_with_a_gap_is_adopted_only_if_the_loss_is_accepted() {
    for is_sealed in [false, true] {
        let (site, owner, _serving) = TestSite::serving().await;
        drop(owner);
        let (lost, mut discarded) = (site.objects("main", "journal").swap_remove(10), 10);
        if is_sealed {
            site.machine("b").serve().await.write(20..22).await;
            discarded = site.objects("main", "journal").len() as u64 - 10;
        }
        site.stores["main"].remove(&lost);
        let machine = site.machine("c");
        assert_fails(machine.recover(RecoverySource::Copy, false).await, ErrorKind::Corrupt, &lost);

        let report = machine.recover(RecoverySource::Copy, true).await.unwrap().discarded.unwrap();
        assert_eq!((report.first_object, report.slots), (lost, discarded));
        let serving = machine.serve().await;
        serving.assert_has(0..15).await;
        assert_eq!(serving.tree.size().entries, 15);
        assert!(serving.ownership.meta().get("restored").await.unwrap().is_some());
    }
}
