//! What a new, restored or rejoining site takes from `members.toml`, also if that is outdated.

use tempfile::TempDir;
use tidewire_cluster::config::TreeConfig;
use tidewire_cluster::internal::{Members, MembersFile};
use tidewire_core::disk::MemDisk;
use tidewire_core::meta::MemMeta;
use tidewire_tests::virtual_time;

use super::*;

const CARTS: &str = "[[trees]]\nname = 'carts'\n";

#[expect(clippy::disallowed_methods, reason = "a site reads this file from the real file system")]
fn write_file(folder: &TempDir, retired: &[&str], peers: &[&str], trees: &str) {
    let peers: Vec<_> =
        peers.iter().map(|id| format!("[[peers]]\nid = '{id}'\nurl = 'mem://{id}'\n")).collect();
    let text = format!("retired = {retired:?}\n{}{trees}", peers.concat());
    std::fs::write(folder.path().join(Members::FILE), text).expect("written");
}

/// Starts three sites. The first knows its peers only from the file in the returned folder.
async fn deployment(seed: u64) -> (World, TempDir) {
    let folder = tempfile::tempdir().expect("a folder");
    write_file(&folder, &[], &["b", "c"], "");
    let world = mesh(seed, 3, |world| {
        world.sites[0].alone();
        world.sites[0].members_file = Some(MembersFile::next_to(&folder.path().join("tidewire.toml")));
    })
    .await;
    put(&world, 0, "first").await;
    until(&world, "the write arrives", || count(&world, 1, "first") + count(&world, 2, "first") == 2).await;
    (world, folder)
}

async fn create_carts(world: &World) {
    for at in 0..3 {
        cluster(world, at).create_tree(TreeConfig::new("carts")).await.expect("created");
    }
    write_cart(world, "old").await;
}

async fn write_cart(world: &World, key: &'static str) {
    let carts = |at| cluster(world, at).find_tree("carts").expect("the tree exists");
    carts(0).put(key, "v").await.expect("written");
    until(world, "the cart arrives", || (0..3).all(|at| carts(at).get(key).is_some())).await;
}

/// Replaces the files of the first site with a backup, or prepares a rejoin if there is none.
async fn lose_disk(world: &mut World, backup: Option<(MemDisk, MemMeta)>) {
    let site = &mut world.sites[0];
    site.crash().await;
    site.rejoins = backup.is_none();
    match backup {
        Some(files) => site.restore_backup(files).await,
        None => site.restore((MemDisk::new(), MemMeta::new())),
    }
}

async fn recover(world: &mut World, backup: Option<(MemDisk, MemMeta)>) {
    lose_disk(world, backup).await;
    world.start(0).await;
    cluster(world, 0).release_unlisted_peers().await.expect("released");
    until(world, "the site has recovered", || cluster(world, 0).problems().is_empty()).await;
}

#[test]
fn an_ordinary_restart_does_not_read_the_file() {
    virtual_time(async {
        let (mut world, folder) = deployment(1).await;
        write_file(&folder, &["b"], &["cancelled"], CARTS);
        world.kill_and_start(0).await;
        put(&world, 0, "later").await;
        until(&world, "b is still a peer", || count(&world, 1, "later") == 1).await;
        assert_eq!((cluster(&world, 0).peers().len(), cluster(&world, 0).trees().len()), (2, 1));
    });
}

#[test]
fn a_forgotten_tree_comes_back_unless_it_was_deleted() {
    for (has_backup, is_deleted) in [(false, false), (false, true), (true, false), (true, true)] {
        virtual_time(async {
            let (mut world, folder) = deployment(2).await;
            let backup = world.sites[0].take_backup().await.expect("a backup");
            create_carts(&world).await;
            write_file(&folder, &[], &["b", "c"], CARTS);
            for at in (0..3).filter(|_| is_deleted) {
                cluster(&world, at).delete_tree("carts", true).await.expect("deleted");
            }
            recover(&mut world, has_backup.then_some(backup)).await;
            let has_cart = cluster(&world, 0).find_tree("carts").map(|carts| carts.get("old").is_some());
            assert_eq!(has_cart, (!is_deleted).then_some(true), "with a backup: {has_backup}");
            if !is_deleted {
                world.kill_and_start(0).await;
                write_cart(&world, "new").await;
            }
        });
    }
}

#[test]
fn a_restored_site_starts_without_its_peers_and_gives_no_tree_a_second_log() {
    virtual_time(async {
        let (mut world, folder) = deployment(3).await;
        let backup = world.sites[0].take_backup().await.expect("a backup");
        create_carts(&world).await;
        write_file(&folder, &[], &["b", "c"], CARTS);
        lose_disk(&mut world, Some(backup)).await;
        world.isolate(0);
        world.start(0).await;
        assert!(cluster(&world, 0).find_tree("carts").is_none());
    });
}

#[test]
fn a_waiting_rejoin_names_its_silent_peers_and_reads_the_file_again() {
    virtual_time(async {
        let (mut world, folder) = deployment(4).await;
        write_file(&folder, &[], &["replaced"], "");
        lose_disk(&mut world, None).await;
        let file = world.sites[0].members_file.clone().expect("a file");
        let operator = async {
            sleep(20 * SECOND).await;
            write_file(&folder, &[], &[], "[[half cop");
            sleep(20 * SECOND).await;
            let wait = file.rejoin_wait().expect("it waits");
            assert!(wait.contains("replaced does not answer") && wait.contains("not valid TOML"), "{wait}");
            write_file(&folder, &["replaced"], &["b", "c"], "");
        };
        tokio::join!(world.start(0), operator);
        until(&world, "the site has rejoined", || cluster(&world, 0).problems().is_empty()).await;
        assert_eq!(
            (count(&world, 0, "first"), cluster(&world, 0).peers().len(), file.rejoin_wait()),
            (1, 2, None)
        );
    });
}

#[test]
fn a_restored_site_takes_no_writes_from_a_site_that_was_retired_since() {
    virtual_time(async {
        let (mut world, folder) = deployment(5).await;
        let backup = world.sites[0].take_backup().await.expect("a backup");
        world.isolate(2);
        retire_completely(&world, 1, &["c"], &RetireOptions::default()).await;
        put(&world, 2, "late").await;
        write_file(&folder, &["c"], &["b", "c"], "");
        lose_disk(&mut world, Some(backup)).await;
        world.network.heal_all();
        world.isolate(1);
        world.start(0).await;
        sleep(60 * SECOND).await;
        world.network.heal_all();
        until(&world, "the notice arrives", || stage(&world, 0, "c") == Some(RetirementStage::Complete))
            .await;
        assert_eq!(count(&world, 0, "late"), 0);
    });
}

#[test]
fn a_readmission_overrides_an_outdated_file() {
    virtual_time(async {
        let (mut world, folder) = deployment(6).await;
        let before = world.sites[0].take_backup().await.expect("a backup");
        world.sites[2].stop().await;
        retire_completely(&world, 1, &["c"], &RetireOptions::default()).await;
        write_file(&folder, &["c"], &["b", "c"], "");
        world.start(2).await;
        cluster(&world, 1).resume_peer("c").await.expect("readmitted");
        until(&world, "c is back", || (0..3).all(|at| stage(&world, at, "c").is_none())).await;
        sleep(10 * SECOND).await;
        let after = world.sites[0].take_backup().await.expect("a backup");
        for (backup, key) in [(Some(after), "one"), (Some(before), "two"), (None, "three")] {
            recover(&mut world, backup).await;
            put(&world, 0, key).await;
            until(&world, "c gets the write", || count(&world, 2, key) == 1).await;
        }
    });
}

#[test]
fn an_invalid_entry_is_refused_before_anything_is_stored() {
    virtual_time(async {
        let (mut world, folder) = deployment(7).await;
        for entry in ["[[trees]]\nname = 'No Name'", "[[peers]]\nid = 'a'", "[[sinks]]"] {
            write_file(&folder, &[], &["b", "c", "d"], entry);
            lose_disk(&mut world, None).await;
            let error = world.sites[0].start().await.expect_err(entry);
            assert!(
                error.kind() == ErrorKind::Invalid && error.to_string().contains(Members::FILE),
                "{error}"
            );
        }
        write_file(&folder, &[], &["b", "c"], "");
        world.sites[0].rejoins = true;
        world.start(0).await;
        assert_eq!(cluster(&world, 0).peers().len(), 2);
    });
}

#[test]
fn an_outdated_entry_brings_back_no_tree_even_if_its_name_is_used_again() {
    virtual_time(async {
        let (mut world, folder) = deployment(8).await;
        create_carts(&world).await;
        write_file(&folder, &[], &["b", "c"], &format!("{CARTS}partitions = 2"));
        lose_disk(&mut world, None).await;
        world.start(0).await;
        sleep(30 * SECOND).await;
        put(&world, 0, "accepted").await;
        assert!(cluster(&world, 0).find_tree("carts").is_none(), "the peers would refuse its partitions");
        for at in 1..3 {
            cluster(&world, at).delete_tree("carts", true).await.expect("deleted");
            world.kill_and_start(at).await;
        }
        lose_disk(&mut world, None).await;
        world.sites[0].rejoins = false;
        world.start(0).await;
        assert!(cluster(&world, 0).find_tree("carts").is_none(), "a new directory asks too");
    });
}

#[test]
fn a_deleted_tree_in_a_backup_does_not_hold_up_a_later_retirement() {
    virtual_time(async {
        let (mut world, _folder) = deployment(9).await;
        create_carts(&world).await;
        let backup = world.sites[0].take_backup().await.expect("a backup");
        world.sites[2].stop().await;
        retire_completely(&world, 1, &["c"], &RetireOptions::default()).await;
        cluster(&world, 1).delete_tree("carts", true).await.expect("deleted");
        lose_disk(&mut world, Some(backup)).await;
        world.start(0).await;
        until(&world, "c is sealed", || stage(&world, 0, "c") == Some(RetirementStage::Complete)).await;
    });
}
