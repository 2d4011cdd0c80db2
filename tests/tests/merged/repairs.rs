//! Increments count once after a site has returned to an older copy of its data, or has parked them as dead letters.

use tidewire_core::limits::Limits;
use tidewire_tests::{World, forgetful, seeds, virtual_time};
use tokio::time::sleep;

use super::edits::{Edit, contents, text};
use super::{
    SECOND, demand_everywhere, removed_contributions, reseed, started, three_sites, wait_until, write,
};

#[test]
fn the_increments_of_an_older_copy_and_those_that_it_lost_each_count_once() {
    for seed in seeds(2) {
        virtual_time(async {
            let mut world = three_sites(seed).await;
            write(&world, 0, "k", Edit::Increment(1)).await;
            world.recover().await;
            let copy = world.sites[0].backup();
            world.isolate(2);
            write(&world, 0, "k", Edit::Increment(10)).await;
            sleep(2 * SECOND).await;
            world.sites[0].crash().await;
            world.sites[0].restore(copy);
            world.isolate(0);
            if seed % 2 == 1 {
                // Site c cannot tell that a went back, and accepts the increments of the copy.
                world.network.heal(world.sites[0].id(), world.sites[2].id());
            }
            world.start(0).await;
            for by in [100, 1_000] {
                write(&world, 0, "k", Edit::Increment(by)).await;
                sleep(2 * SECOND).await;
            }
            world.network.heal_all();
            reseed(&world, 0, 1).await;
            demand_everywhere(&mut world, "k", Some("1111")).await;
            write(&world, 0, "k", Edit::Increment(10_000)).await;
            demand_everywhere(&mut world, "k", Some("11111")).await;
        });
    }
}

/// Returns three sites, and a key that is so long that `c` parks every write to it.
async fn sites_and_long_key() -> (World, String) {
    let mut world = World::with_limits(0, 3, &forgetful());
    world.sites[2].limit(|limits| limits.max_record_bytes = 2 * 1024);
    (started(world).await, "k".repeat(3_000))
}

/// Writes on `a`, and waits until `c` has parked the write.
async fn park(world: &World, key: &str, edit: Edit) {
    let before = world.tree(2).dead_letters().len();
    write(world, 0, key, edit).await;
    wait_until(world, "the write is parked", || world.tree(2).dead_letters().len() > before).await;
}

async fn raise_limit(world: &mut World) {
    world.sites[2].limit(|limits| limits.max_record_bytes = Limits::tiny().max_record_bytes);
    world.kill_and_start(2).await;
}

#[test]
fn a_later_increment_includes_those_that_are_dead_letters() {
    virtual_time(async {
        let (mut world, key) = sites_and_long_key().await;
        park(&world, &key, Edit::Increment(1)).await;
        park(&world, &key, Edit::Increment(10)).await;
        raise_limit(&mut world).await;
        write(&world, 0, &key, Edit::Increment(100)).await;
        let tree = world.tree(2);
        wait_until(&world, "the increment arrives", || tree.get(&key).is_some()).await;
        for letter in tree.dead_letters() {
            assert_eq!(text(&tree, &key).as_deref(), Some("111"));
            tree.replay_letter(letter.dot()).await.expect("replayed");
        }
        demand_everywhere(&mut world, &key, Some("111")).await;
    });
}

#[test]
fn a_seed_from_a_site_that_has_parked_an_addition_does_not_remove_it() {
    virtual_time(async {
        let (mut world, key) = sites_and_long_key().await;
        park(&world, &key, Edit::Add("x".to_owned())).await;
        write(&world, 0, "later", Edit::Increment(1)).await;
        sleep(5 * SECOND).await;
        reseed(&world, 1, 2).await;
        assert_eq!(contents(&world.tree(1), &key).len(), 1, "nobody has removed the member");
        raise_limit(&mut world).await;
        for letter in world.tree(2).dead_letters() {
            world.tree(2).replay_letter(letter.dot()).await.expect("replayed");
        }
        demand_everywhere(&mut world, &key, Some(r#"{"type":"set","count":1}"#)).await;
    });
}

#[test]
fn a_site_that_has_parked_the_removal_of_its_total_does_not_bring_the_total_back() {
    virtual_time(async {
        let (mut world, key) = sites_and_long_key().await;
        raise_limit(&mut world).await;
        sleep(2 * SECOND).await;
        write(&world, 2, &key, Edit::Increment(5)).await;
        world.recover().await;
        world.sites[2].limit(|limits| limits.max_record_bytes = 2 * 1024);
        world.kill_and_start(2).await;
        park(&world, &key, Edit::Delete).await;
        // The dependencies of this write cover the removal, although c has not applied it.
        write(&world, 0, "later", Edit::Increment(1)).await;
        sleep(2 * SECOND).await;
        write(&world, 2, "later", Edit::Increment(1)).await;
        sleep(10 * SECOND).await;
        raise_limit(&mut world).await;
        sleep(5 * SECOND).await;
        write(&world, 2, &key, Edit::Increment(2)).await;
        wait_until(&world, "the increment arrives", || world.tree(0).get(&key).is_some()).await;
        assert_eq!(text(&world.tree(0), &key).as_deref(), Some("2"), "before the replay");
        for letter in world.tree(2).dead_letters() {
            world.tree(2).replay_letter(letter.dot()).await.expect("replayed");
        }
        demand_everywhere(&mut world, &key, Some("2")).await;
    });
}

#[test]
fn a_restart_does_not_bring_back_a_replayed_addition_whose_removal_was_reaped() {
    virtual_time(async {
        let (mut world, key) = sites_and_long_key().await;
        park(&world, &key, Edit::Add("x".to_owned())).await;
        raise_limit(&mut world).await;
        write(&world, 0, &key, Edit::Delete).await;
        // It removes the member and the creation of the set.
        wait_until(&world, "the removal arrives", || removed_contributions(&world, 2) == 2).await;
        let tree = world.tree(2);
        for letter in tree.dead_letters() {
            tree.replay_letter(letter.dot()).await.expect("replayed");
        }
        wait_until(&world, "the removal is reaped", || removed_contributions(&world, 2) == 0).await;
        tree.put("other", "v").await.expect("written");
        tree.snapshot().await.expect("written");
        world.kill_and_start(2).await;
        assert_eq!(text(&world.tree(2), &key), None);
    });
}
