//! Counters and collections stay correct through comparisons, changes of interest, restored copies and retirements.

pub(super) mod older_peers;

use std::time::Duration;

use tidewire_cluster::Difference;
use tidewire_core::record::merged::{HiddenKey, Part};
use tidewire_tests::{World, seeds, virtual_time};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);

async fn started(seed: u64) -> World {
    let mut world = World::new(seed, 3);
    world.start_all().await;
    world.demand_convergence(60 * SECOND).await;
    world
}

async fn increment(world: &World, at: usize, key: &'static str, by: i64) {
    world.tree(at).increment(key, by).await.expect("incremented");
}

fn text(world: &World, at: usize, key: &str) -> String {
    world
        .tree(at)
        .get(key)
        .map(|found| String::from_utf8_lossy(&found.value).into_owned())
        .unwrap_or_default()
}

async fn collect_garbage(world: &World, sites: &[usize]) {
    for at in sites.iter().chain(sites) {
        sleep(5 * SECOND).await;
        world.sites[*at].cluster().expect("it runs").gc("t", false).await.expect("collected");
    }
}

#[test]
fn verify_tells_a_contribution_in_transit_from_a_damaged_one() {
    virtual_time(async {
        let mut world = World::new(1, 3);
        world.sites.iter_mut().for_each(|site| {
            site.configure(|tree| tree.consistency = tidewire_cluster::config::Consistency::Eventual)
        });
        world.start_all().await;
        world.tree(0).set_fields("m", [("f", "value")]).await.expect("written");
        world.demand_convergence(60 * SECOND).await;
        world.network.cut(world.sites[1].id(), world.sites[2].id());
        // Both sites end up with the same newest version of the entry, but b lacks the older increment.
        increment(&world, 2, "n", 5).await;
        sleep(SECOND).await;
        increment(&world, 0, "n", 1).await;
        sleep(SECOND).await;
        let found = world.tree(0).verify("b").await.expect("compared");
        assert_eq!((found.differences.len(), text(&world, 1, "n")), (0, "1".into()), "{found:?}");
        assert_eq!(found.on_their_way.iter().map(|key| &key.key).collect::<Vec<_>>(), ["n"]);

        world.heal().await;
        world.demand_convergence(60 * SECOND).await;
        let mut field = Vec::new();
        HiddenKey::encode(&mut field, b"m", Part::Map, b"f");
        assert!(world.tree(1).flip_value(&field));
        let found = world.tree(0).verify("b").await.expect("compared");
        let named: Vec<_> = found.differences.iter().map(|key| (&key.key[..], key.difference)).collect();
        assert_eq!(named, [(&b"m\x1ff"[..], Some(Difference::Corrupt))]);
        assert!(found.on_their_way.is_empty());
    });
}

#[test]
fn a_site_that_narrows_and_widens_its_interest_counts_nothing_twice() {
    for seed in seeds(2) {
        virtual_time(async {
            let mut world = started(seed).await;
            for key in ["eu/n", "us/n", "us/reset"] {
                increment(&world, 2, key, 5).await;
            }
            world.demand_convergence(60 * SECOND).await;
            world.tree(2).snapshot().await.expect("written");
            world.sites[2].configure(|tree| tree.interest = vec!["eu/".to_owned()]);
            world.sites[2].reload().await.expect("narrowed");
            world.tree(2).increment("us/n", 1).await.expect_err("it is outside the interest");
            world.tree(0).delete("us/reset").await.expect("deleted");
            increment(&world, 0, "eu/n", 1).await;
            increment(&world, 0, "us/n", 1).await;
            sleep(5 * SECOND).await;
            assert_eq!(["eu/n", "us/n"].map(|key| text(&world, 2, key)), ["6", ""]);
            increment(&world, 2, "eu/n", 1).await;
            collect_garbage(&world, &[0, 1]).await;

            world.isolate(2);
            world.sites[2].configure(|tree| tree.interest.clear());
            if seed.is_multiple_of(2) {
                world.sites[2].reload().await.expect("widened");
            } else {
                world.sites[2].crash().await;
                world.start(2).await;
            }
            increment(&world, 2, "us/n", 2).await;
            increment(&world, 2, "us/reset", 2).await;
            world.heal().await;
            world.demand_convergence(180 * SECOND).await;
            assert_eq!(["eu/n", "us/n", "us/reset"].map(|key| text(&world, 0, key)), ["7", "8", "2"]);
        });
    }
}

#[test]
fn a_copy_that_has_replicated_to_another_peer_repeats_the_lost_contributions_too() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = World::new(seed, 3);
            world.start_all().await;
            increment(&world, 0, "n", 5).await;
            world.tree(0).add("s", ["removed"]).await.expect("added");
            world.demand_convergence(60 * SECOND).await;
            let [a, b, c] = [0, 1, 2].map(|at| world.sites[at].id().clone());
            world.sites[0].stop().await;
            let copy = world.sites[0].backup();
            world.network.cut(&a, &c);
            world.start(0).await;
            increment(&world, 0, "n", 4).await;
            world.tree(0).remove("s", ["removed"]).await.expect("removed");
            world.tree(0).add("s", ["lost"]).await.expect("added");
            sleep(5 * SECOND).await;
            world.sites[0].stop().await;
            world.sites[0].restore(copy);
            world.network.cut(&a, &b);
            world.network.heal(&a, &c);
            sleep(20 * SECOND).await;
            world.start(0).await;
            for _ in 0..3 {
                increment(&world, 0, "n", 10).await;
            }
            for number in 0..40 {
                world.tree(0).put(format!("k{number}"), "v").await.expect("written");
            }
            sleep(20 * SECOND).await;
            assert_eq!([1, 2].map(|at| text(&world, at, "n")), ["9", "35"]);
            world.heal().await;
            sleep(20 * SECOND).await;
            world.sites[0].cluster().expect("it runs").reseed("b", None).await.expect("requested");
            world.demand_convergence(180 * SECOND).await;
            assert_eq!([text(&world, 2, "n"), text(&world, 2, "s")], ["39", r#"{"type":"set","count":1}"#]);
        });
    }
}

#[test]
fn the_contributions_of_a_sealed_site_stay_and_its_late_ones_come_with_a_seed() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = started(seed).await;
            increment(&world, 2, "kept", 5).await;
            increment(&world, 2, "deleted", 5).await;
            world.demand_convergence(60 * SECOND).await;
            world.isolate(2);
            increment(&world, 2, "kept", 2).await;
            increment(&world, 2, "late", 3).await;
            sleep(60 * SECOND).await;
            for site in &world.sites[..2] {
                site.cluster().expect("it runs").seal_peer("c").await.expect("sealed");
            }
            world.tree(0).delete("deleted").await.expect("deleted");
            increment(&world, 0, "late", 1).await;
            collect_garbage(&world, &[0, 1]).await;
            assert_eq!(["kept", "deleted", "late"].map(|key| text(&world, 1, key)), ["5", "", "1"]);

            world.heal().await;
            for site in &world.sites[..2] {
                site.cluster().expect("it runs").resume_peer("c").await.expect("resumed");
            }
            sleep(90 * SECOND).await;
            for site in &world.sites[..2] {
                site.cluster().expect("it runs").reseed("c", None).await.expect("requested");
                sleep(60 * SECOND).await;
                let tree = site.tree().expect("it runs");
                for letter in tree.dead_letters() {
                    tree.replay_letter(letter.dot()).await.expect("replayed");
                }
            }
            increment(&world, 2, "deleted", 2).await;
            world.demand_convergence(120 * SECOND).await;
            assert_eq!(["kept", "deleted", "late"].map(|key| text(&world, 1, key)), ["7", "2", "4"]);
        });
    }
}
