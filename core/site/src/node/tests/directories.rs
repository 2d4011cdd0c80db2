//! The directories and stores that a node refuses.

use std::sync::Arc;

use tidewire_core::disk::{Disk, write_atomically};
use tidewire_core::error::ErrorKind;

use super::rig::{Machine, TestSite, assert_fails, path, write};
use crate::node::init_from_copy;

/// Checks that neither a node nor a command changes the directory of `machine`.
async fn assert_untouched(site: &TestSite, machine: &Machine, reason: &str) {
    let other = || site.machine_on("x", machine.disk.copy(), Arc::default());
    let (before, machines) = (machine.files(), [other(), other(), other()]);
    assert_fails(machines[0].acquire().await, ErrorKind::Refused, reason);
    assert_fails(machines[1].export().await, ErrorKind::Refused, "data_dir /data");
    assert_fails(init_from_copy(&machines[2].config, false).await, ErrorKind::Refused, "data_dir /data");
    assert!(!before.is_empty() && machines.iter().all(|machine| machine.files() == before));
}

#[tokio::test(start_paused = true)]
async fn an_ordinary_directory_is_never_overwritten() {
    let site = TestSite::new().await;
    let machine = site.machine("plain");
    write(&machine.open_ordinary().await, machine.meta.as_ref(), 0..5).await;
    let machine = site.restart(machine);
    assert_untouched(&site, &machine, "without [site]").await;
    let before = machine.files();
    assert_fails(machine.init().await, ErrorKind::Conflict, "already holds a site");
    assert_eq!(machine.files(), before);

    write_atomically(&machine.disk, &path("VERSION"), b"4\n").unwrap();
    assert_untouched(&site, &machine, "layout \"4\"").await;
    write_atomically(&machine.disk, &path("VERSION"), b"3\n").unwrap();
    assert_untouched(&site, &machine, "NODE is missing").await;
    machine.disk.remove(&path("VERSION")).unwrap();
    assert_untouched(&site, &machine, "no VERSION").await;
    write_atomically(&machine.disk, &path("RESTORING"), b"").unwrap();
    assert_untouched(&site, &machine, "incomplete restore").await;
}

#[tokio::test(start_paused = true)]
async fn the_directory_of_another_site_or_store_is_never_overwritten() {
    let site = TestSite::new().await;
    let machine = site.crashed_with_data().await;
    assert_eq!(machine.read("VERSION").unwrap(), "3\n");
    let (mut other_store, mut other_name) = (site.clone(), site.clone());
    (other_store.journal_store, other_name.cluster) = ("next", "us");
    let misplaced = other_store.machine_on("x", machine.disk.copy(), Arc::default());
    assert_fails(misplaced.init().await, ErrorKind::Refused, "not in mem://next/eu");
    for (other, reason) in [(other_store, "another site"), (other_name, "belongs to site eu")] {
        other.machine("init").init().await.unwrap();
        assert_untouched(&other, &machine, reason).await;
    }
}

#[tokio::test(start_paused = true)]
async fn a_mistyped_prefix_is_an_error_and_leaves_the_directory_usable() {
    let site = TestSite::without_cluster();
    let machine = site.machine("a");
    assert_fails(machine.acquire().await, ErrorKind::NotFound, "site init");
    assert_fails(machine.init().await, ErrorKind::Conflict, "in use");
    assert!(machine.files().is_empty() && site.stores["main"].names().is_empty());
    let machine = site.restart(machine);
    machine.init().await.unwrap();
    machine.serve().await;
}

#[tokio::test(start_paused = true)]
async fn a_store_that_was_put_back_is_refused_until_it_is_adopted_as_a_restore() {
    let site = TestSite::new().await;
    let machine = site.crashed_with_data().await;
    let older = site.stores["main"].snapshot();
    let serving = machine.serve().await;
    serving.write(20..25).await;
    let boot = serving.ownership.boot_id();
    assert_fails(
        init_from_copy(&site.machine("x").config, false).await,
        ErrorKind::Conflict,
        "stop all nodes",
    );
    serving.ownership.release(None).await.unwrap();
    let machine = site.restart(machine);
    site.stores["main"].restore(&older);
    let before = machine.data_files();
    assert_fails(machine.acquire().await, ErrorKind::Refused, "older copy");
    assert_eq!(machine.data_files(), before);

    let fresh = site.machine("b");
    init_from_copy(&fresh.config, false).await.unwrap();
    let serving = fresh.serve().await;
    serving.assert_has(0..20).await;
    assert!(serving.ownership.boot_id() != boot && fresh.read("trees/orders/SEED").unwrap().contains("TWR4"));
    assert!(serving.ownership.meta().get("restored").await.unwrap().is_some());
    assert_fails(machine.acquire().await, ErrorKind::Refused, "before it was restored");
}

#[tokio::test(start_paused = true)]
async fn a_copy_is_refused_until_it_is_adopted_even_if_that_is_cut_at_any_request() {
    let mut original = TestSite::new().await;
    original.crashed_with_data().await;
    original.stores["next"].restore(&original.stores["main"]);
    original.journal_store = "next";
    // The original went on while it was being copied.
    let later_epoch = original.descriptor("next").unwrap().epoch + 50_000;
    original.stores["next"].insert(&format!("eu/journal/{later_epoch:010}/0000000000000000"), "a later slot");
    assert_fails(original.machine("b").acquire().await, ErrorKind::Refused, "is a copy of mem://main/eu");
    for point in 0.. {
        let site = original.fork();
        let mut machine = site.machine("b");
        let result = machine.cutoff.run(point, init_from_copy(&machine.config, true)).await;
        if result.is_none() {
            machine = site.restart(machine);
            init_from_copy(&machine.config, true).await.unwrap();
        }
        let serving = machine.serve().await;
        serving.assert_has(0..20).await;
        assert!(serving.ownership.meta().get("restored").await.unwrap().is_none());
        assert!(machine.node.view().epoch > later_epoch && machine.read("trees/orders/SEED").is_some());
        assert_eq!(site.stores["main"].names(), original.stores["main"].names());
        if let Some(result) = result {
            return assert_eq!(result.unwrap().trees, ["orders"]);
        }
    }
}

#[tokio::test(start_paused = true)]
async fn two_sites_never_share_their_pieces() {
    let mut site = TestSite::without_cluster();
    site.files_store = Some("files");
    site.machine("init").init().await.unwrap();
    site.crashed_with_data().await;
    site.journal_store = "next";
    assert_fails(site.machine("b").init().await, ErrorKind::Conflict, "objects of another site");
    site.stores["next"].restore(&site.stores["main"]);
    assert_fails(
        init_from_copy(&site.machine("b").config, true).await,
        ErrorKind::Refused,
        "share the pieces",
    );
}
