//! A site is restored from a backup while a peer has dead letters with its writes.

use tidewire_cluster::retirement::RetireOptions;
use tidewire_cluster::status::problem_kinds;
use tidewire_tests::{ProblemQueries, World, seeds, virtual_time};
use tokio::time::sleep;

use super::late_seeds::{reaping_mesh, until_reaped};
use super::restores::{restore, until_writable};
use super::{SECOND, account, cluster, count, cut, is_healthy, mesh, put, retire_completely, until};

/// Starts a mesh in which `b` sets the writes of [`put_large`] aside as dead letters.
async fn mesh_with_small_records(seed: u64, sites: usize) -> World {
    mesh(seed, sites, |world| world.sites[1].limit(|limits| limits.max_record_bytes = 2 * 1024)).await
}

async fn put_large(world: &World) {
    world.tree(0).put("large", vec![1; 4 * 1024]).await.expect("written");
    until(world, "b has a dead letter", || world.tree(1).dead_letters().len() == 1).await;
}

async fn put_later(world: &World) {
    put(world, 0, "later").await;
    until(world, "b has the later write", || count(world, 1, "later") == 1).await;
}

#[test]
fn a_restored_site_recovers_its_later_writes_from_a_peer_with_stale_dead_letters_of_earlier_ones() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = reaping_mesh(seed, 2).await;
            cut(&world, 0, 1);
            for number in 0..20 {
                put(&world, 0, &format!("stale/{number}")).await;
            }
            sleep(5 * SECOND).await;
            put(&world, 1, "deleted").await;
            world.tree(1).delete("deleted").await.expect("deleted");
            retire_completely(&world, 1, &["a"], &RetireOptions::default()).await;
            until_reaped(&world, 1).await;
            cluster(&world, 1).resume_peer("a").await.expect("readmitted");
            world.network.heal_all();
            until(&world, "b has dead letters", || world.tree(1).dead_letters().len() == 20).await;
            sleep(10 * SECOND).await;
            let backup = world.sites[0].backup();
            for number in 0..20 {
                put(&world, 0, &format!("later/{number}")).await;
            }
            until(&world, "b has the later writes", || count(&world, 1, "later/") == 20).await;

            restore(&mut world, backup).await;
            until_writable(&world).await;
            assert_eq!((count(&world, 0, "stale/"), count(&world, 0, "later/")), (20, 20));

            cluster(&world, 1).reseed("a", None).await.expect("requested");
            until(&world, "b has the stale writes", || count(&world, 1, "stale/") == 20).await;
            for letter in world.tree(1).dead_letters() {
                world.tree(1).replay_letter(letter.dot()).await.expect("the key has a value now");
            }
            until(&world, "all is well", || world.agree() && (0..2).all(|at| is_healthy(&world, at))).await;
        });
    }
}

#[test]
fn a_restored_site_keeps_a_write_of_its_backup_that_is_too_large_for_the_peer_that_seeds_it() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = mesh_with_small_records(seed, 2).await;
            put_large(&world).await;
            let (backup, version) = (world.sites[0].backup(), world.tree(0).get("large").unwrap().version);
            for number in 0..20 {
                put(&world, 0, &format!("other/{number}")).await;
            }
            put_later(&world).await;
            restore(&mut world, backup).await;
            until_writable(&world).await;
            assert_eq!((count(&world, 0, "other/"), count(&world, 0, "later")), (20, 1));
            assert_eq!(world.tree(0).get("large").map(|found| found.version), Some(version));
            until(&world, "b has the new write", || count(&world, 1, "new") == 1).await;
            assert_eq!(world.tree(1).dead_letters().len(), 1, "{}", account(&world));
        });
    }
}

#[test]
fn a_restored_site_asks_another_peer_for_a_later_write_that_is_a_dead_letter_on_the_first() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = mesh_with_small_records(seed, 3).await;
            let backup = world.sites[0].backup();
            put_large(&world).await;
            put_later(&world).await;
            restore(&mut world, backup).await;
            until_writable(&world).await;
            assert_eq!((count(&world, 0, "large"), count(&world, 0, "later")), (1, 1));
        });
    }
}

#[test]
fn a_restored_site_waits_for_a_later_write_that_exists_only_as_a_dead_letter_and_says_so() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = mesh_with_small_records(seed, 2).await;
            let backup = world.sites[0].backup();
            put_large(&world).await;
            put_later(&world).await;
            restore(&mut world, backup).await;
            let advice = "run `tidewire dead-letters list t` on b";
            until(&world, "a names the dead letters", || {
                cluster(&world, 0).problem_text(problem_kinds::RESTORING).contains(advice)
            })
            .await;
            sleep(120 * SECOND).await;
            world.tree(0).put("fork", "v").await.expect_err("b has a later write");

            world.sites[1].stop().await;
            world.sites[1].limit(|limits| limits.max_record_bytes = 64 * 1024);
            world.start(1).await;
            for letter in world.tree(1).dead_letters() {
                world.tree(1).replay_letter(letter.dot()).await.expect("it fits now");
            }
            cluster(&world, 0).reseed("b", None).await.expect("requested");
            until_writable(&world).await;
            assert_eq!((count(&world, 0, "large"), count(&world, 0, "later")), (1, 1));
        });
    }
}
