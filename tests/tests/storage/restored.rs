//! A site that was restored from a backup takes no writes until its peers have given back what the copy lacks.

use std::time::Duration;

use tidewire::ErrorKind;
use tidewire::config::TreeConfig;
use tidewire_core::meta::{MetaChange, MetaStore};
use tidewire_tests::{World, seeds, virtual_time};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);

fn refusal(world: &World) -> Option<String> {
    let reasons = world.sites[0].cluster().expect("it runs").readiness().err().unwrap_or_default();
    reasons.into_iter().find(|reason| reason.starts_with("restored: "))
}

/// A site whose last writes are at its peers alone, as `restore` leaves it.
async fn restored(seed: u64) -> World {
    let mut world = World::new(seed, 3);
    world.start_all().await;
    let tree = world.sites[0].tree().expect("it runs");
    for number in 0..20 {
        tree.put(format!("before {number}"), "1").await.expect("written");
    }
    let backup = world.sites[0].backup();
    for number in 0..20 {
        tree.put(format!("after {number}"), "1").await.expect("written");
    }
    tree.delete("before 3").await.expect("written");
    world.demand_convergence(60 * SECOND).await;
    drop(tree);
    world.sites[0].crash().await;
    backup.1.commit(vec![MetaChange::put("restored", "1")]).await.expect("stored");
    world.sites[0].restore(backup);
    world
}

#[test]
fn a_restored_site_writes_nothing_before_its_peers_have_given_back_what_it_lacks() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = restored(seed).await;
            world.isolate(0);
            world.start(0).await;
            sleep(20 * SECOND).await;
            let tree = world.sites[0].tree().expect("it runs");
            let refused = tree.put("new", "1").await.expect_err("nobody was heard");
            assert!(
                refused.kind() == ErrorKind::Unavailable && refused.to_string().contains("restored"),
                "{refused}"
            );
            assert!(
                refusal(&world).is_some_and(|reason| reason.contains("has not heard from b")),
                "{:?}",
                refusal(&world)
            );

            world.network.heal_all();
            let mut tries = 0;
            while tree.put("new", "1").await.is_err() {
                tries += 1;
                assert!(tries < 600, "seed {seed}: {:?}: {}", refusal(&world), world.account());
                sleep(SECOND / 5).await;
            }
            assert!(
                (0..20).all(|number| tree.get(format!("after {number}")).is_some())
                    && tree.get("before 3").is_none()
            );
            assert!(refusal(&world).is_none());
            drop(tree);
            world.demand_convergence(60 * SECOND).await;
            // It has caught up for good.
            world.sites[0].stop().await;
            world.isolate(0);
            world.start(0).await;
            world.sites[0].tree().expect("it runs").put("later", "1").await.expect("written");
        });
    }
}

#[test]
fn a_restored_site_waits_for_no_peer_that_has_no_such_tree() {
    virtual_time(async {
        let mut world = World::new(9, 2);
        world.start_all().await;
        let own = TreeConfig::new("own");
        world.sites[0].cluster().expect("it runs").create_tree(own).await.expect("created");
        world.demand_convergence(60 * SECOND).await;
        let backup = world.sites[0].backup();
        world.sites[0].crash().await;
        backup.1.commit(vec![MetaChange::put("restored", "1")]).await.expect("stored");
        world.sites[0].restore(backup);
        world.isolate(0);
        world.start(0).await;
        let tree = world.sites[0].cluster().expect("it runs").tree("own").await.expect("it is there");
        sleep(20 * SECOND).await;
        assert!(tree.put("new", "1").await.is_err(), "b was not heard");
        world.network.heal_all();
        sleep(60 * SECOND).await;
        tree.put("new", "1").await.expect("b has nothing of it");
        world.sites[0].tree().expect("it runs").put("new", "1").await.expect("b was heard");
    });
}

#[test]
fn a_restored_site_waits_for_no_peer_that_is_sealed_out() {
    virtual_time(async {
        let mut world = restored(7).await;
        world.sites[1].stop().await;
        world.start(0).await;
        sleep(60 * SECOND).await;
        let tree = world.sites[0].tree().expect("it runs");
        assert!(tree.put("new", "1").await.is_err(), "b was not heard");
        assert!(tree.get("after 7").is_some(), "c has given it back");
        world.sites[0].cluster().expect("it runs").seal_peer("b").await.expect("sealed");
        sleep(5 * SECOND).await;
        tree.put("new", "1").await.expect("nobody else is waited for");
    });
}
