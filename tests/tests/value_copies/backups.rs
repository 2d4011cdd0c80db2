//! Backups and offline checks of value files.

use std::path::Path;

use tidewire_cluster::ErrorKind;
use tidewire_core::disk::{Disk, read_whole};
use tidewire_core::tree::check_value_files;
use tidewire_tests::{values, virtual_time};
use tokio::time::sleep;

use super::{DIRS, SECOND, VALUE_BYTES, expected, fill, filled, flip, locate, until};

#[test]
fn a_backup_restores_all_values_and_a_repeat_copies_no_value_file() {
    virtual_time(async {
        let world = filled(1, 100).await;
        fill(&world.tree(0), 100..120).await;
        let copy = world.sites[0].open_copy(world.sites[0].take_backup().await.unwrap()).await;
        assert!(values(&copy.tree().unwrap()) == expected(0..120));
        let repeated = world.cluster(0).backup("latest").await.unwrap();
        assert!(repeated["copied_bytes"].as_u64().unwrap() < 4 * VALUE_BYTES, "{repeated}");
    });
}

#[test]
fn a_flipped_bit_fails_the_backup_and_keeps_the_previous_one() {
    virtual_time(async {
        let world = filled(1, 40).await;
        let (site, tree) = (&world.sites[0], world.tree(0));
        site.take_backup().await.unwrap();
        let list = || read_whole(site.disk(), Path::new("/backups/latest/BACKUP")).unwrap();
        let (before, path) = (list(), flip(site.disk(), DIRS[0], 7));
        assert_eq!(site.take_backup().await.err().map(|error| error.kind()), Some(ErrorKind::Corrupt));
        assert_eq!(list(), before);
        until(&world, "the tree knows", || tree.value_usage().damaged_files.contains(&path)).await;

        fill(&tree, 7..8).await;
        let copy = site.open_copy(site.take_backup().await.unwrap()).await;
        assert!(values(&copy.tree().unwrap()) == expected(0..40));
    });
}

#[test]
fn a_backup_that_misses_a_file_makes_the_tree_save_its_values() {
    virtual_time(async {
        let world = filled(1, 40).await;
        let site = &world.sites[0];
        site.disk().remove(&locate(site.disk(), DIRS[0], 7).0).unwrap();
        assert_eq!(site.take_backup().await.err().map(|error| error.kind()), Some(ErrorKind::Corrupt));
        // The tree still has the file open.
        sleep(10 * SECOND).await;
        let copy = site.open_copy(site.take_backup().await.unwrap()).await;
        assert!(values(&copy.tree().unwrap()) == expected(0..40));
    });
}

#[test]
fn an_offline_check_names_damaged_and_missing_files() {
    virtual_time(async {
        let (disk, _) = filled(1, 60).await.sites[0].backup();
        let mut damaged = [flip(&disk, DIRS[0], 1), locate(&disk, DIRS[0], 50).0];
        disk.remove(&damaged[1]).unwrap();
        damaged.sort();
        let checked = check_value_files(&disk, Path::new(DIRS[0])).unwrap();
        assert!(checked.len() > 2);
        assert_eq!(
            Vec::from_iter(checked.into_iter().filter_map(|(path, damage)| damage.map(|_| path))),
            damaged
        );
    });
}
