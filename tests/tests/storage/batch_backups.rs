//! A backup contains each batch across trees completely or not at all.

use std::cell::Cell;
use std::convert::Infallible;
use std::time::Duration;

use tidewire_cluster::{Batch, Cluster};
use tidewire_core::disk::MemDisk;
use tidewire_core::limits::Limits;
use tidewire_core::meta::MemMeta;
use tidewire_tests::{World, seeds, virtual_time};
use tokio::time::sleep;

/// Writes rising numbers to one key in the trees `u` and `v` forever, and counts the acknowledged batches.
async fn write_batches(cluster: Cluster, key: &'static str, acknowledged: &Cell<u64>) -> Infallible {
    loop {
        let (mut part, number) = (Batch::new(), acknowledged.get() + 1);
        part.put(key, number.to_string());
        cluster.batch([("u", part.clone()), ("v", part)]).await.expect("committed");
        acknowledged.set(number);
        sleep(Duration::from_millis(number % 3)).await;
    }
}

/// Restores a backup of site 0 away from its peers, and returns the number that both trees have for each key.
async fn numbers_in(world: &World, backup: (MemDisk, MemMeta), keys: &[&str]) -> Vec<u64> {
    let mut copy = world.sites[0].open_copy(backup).await;
    let number = |tree: &str, key: &str| {
        let tree = copy.cluster().expect("it runs").find_tree(tree).expect("the backup has the tree");
        tree.get(key).map_or(0, |found| String::from_utf8_lossy(&found.value).parse().expect("a number"))
    };
    let mut numbers = Vec::new();
    for key in keys {
        assert_eq!(number("u", key), number("v", key), "the backup has one part of a batch of {key:?}");
        numbers.push(number("u", key));
    }
    copy.crash().await;
    numbers
}

#[test]
fn a_backup_never_cuts_a_batch() {
    for seed in seeds(3) {
        virtual_time(async {
            let mut world = World::new(seed, 2);
            world.add_trees(&["u", "v"]);
            world.start_all().await;
            sleep(Duration::from_secs(2)).await;
            let (local, remote, mut backups) = (Cell::new(0), Cell::new(0), Vec::new());
            let take_backups = async {
                sleep(Duration::from_millis(100)).await;
                for _ in 0..10 {
                    sleep(Duration::from_millis(1 + world.random.below(20))).await;
                    let before = local.get();
                    backups.push((before, world.sites[0].take_backup().await.expect("a backup")));
                }
            };
            tokio::select! { biased;
                () = take_backups => {}
                never = write_batches(world.cluster(0), "local", &local) => match never {},
                never = write_batches(world.cluster(1), "remote", &remote) => match never {},
            }
            let mut newest = Vec::new();
            for (before, backup) in backups {
                newest = numbers_in(&world, backup, &["local", "remote"]).await;
                assert!(
                    newest[0] >= before,
                    "batch {before} was acknowledged, but the backup has {newest:?}"
                );
            }
            assert!(newest.iter().all(|number| *number > 0), "the backups met no batches: {newest:?}");
        });
    }
}

#[test]
fn a_backup_never_cuts_the_first_batch_of_a_tree_that_it_has_copied() {
    for seed in seeds(2) {
        virtual_time(async {
            let limits = Limits { snapshot_bytes_per_second: 8 * 1024, ..Limits::tiny() };
            let mut world = World::with_limits(seed, 1, &limits);
            world.add_trees(&["u", "v"]);
            world.start_all().await;
            // The empty tree `u` is copied at once, and the batches begin during the slow snapshot of `v`.
            for number in 0..25 {
                let (key, value) = (format!("filler-{number}"), "x".repeat(100));
                world.tree_named(0, "v").put(key, value).await.expect("written");
            }
            let batches = async {
                sleep(Duration::from_millis(5 + world.random.below(30))).await;
                write_batches(world.cluster(0), "local", &Cell::new(0)).await
            };
            let backup = tokio::select! { biased;
                backup = world.sites[0].take_backup() => backup.expect("a backup"),
                never = batches => match never {},
            };
            assert!(
                numbers_in(&world, backup, &["local"]).await[0] > 0,
                "the backup ended before the first batch"
            );
        });
    }
}
