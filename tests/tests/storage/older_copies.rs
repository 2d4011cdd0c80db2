//! A reseed repairs a site that accepted writes of any kind on an older copy of its data.

use std::time::Duration;

use tidewire::Tree;
use tidewire_core::random::Random;
use tidewire_core::tree::Batch;
use tidewire_tests::{World, seeds, values, virtual_time};

const PATIENCE: Duration = Duration::from_secs(120);

/// Writes batches, concurrent puts that share a block, deletes and stream items.
async fn write_on_the_copy(tree: &Tree, random: &Random) {
    let key = |number: u64| format!("copy-{number:02}");
    for round in 0..1 + random.below(4) {
        let (first, value) = (random.below(20), round.to_string());
        let mut batch = Batch::new();
        for number in first..first + 8 {
            batch.put(key(number), value.clone());
        }
        tree.commit(batch).await.expect("written");
        match random.below(4) {
            0 => _ = tree.delete_range(key(first + 2), key(first + 5)).await.expect("deleted"),
            1 => _ = tree.stream("mail").append(value).await.expect("appended"),
            2 => _ = tree.delete(key(first)).await.expect("deleted"),
            _ => {
                let puts = (0..6).map(|number| tree.put(key(number), value.clone()));
                futures::future::try_join_all(puts).await.expect("written");
            }
        }
    }
}

#[test]
fn a_reseed_joins_the_lost_writes_and_those_of_the_copy() {
    for seed in seeds(12) {
        virtual_time(async {
            let mut world = World::new(seed, 3);
            world.start_all().await;
            world.demand_convergence(PATIENCE).await;
            world.sites[0].tree().expect("it runs").stream("mail").append("first").await.expect("appended");
            world.demand_convergence(PATIENCE).await;
            let older = world.sites[0].backup();
            let original = world.sites[0].tree().expect("it runs");
            for number in 0..1 + world.random.below(6) {
                original.put(format!("lost-{number}"), "v").await.expect("written");
            }
            let mut expected = values(&original);
            world.demand_convergence(PATIENCE).await;
            world.sites[0].crash().await;
            world.sites[0].restore(older);
            world.isolate(0);
            world.start(0).await;
            let copy = world.sites[0].tree().expect("it runs");
            write_on_the_copy(&copy, &world.random).await;
            expected.extend(values(&copy));
            world.network.heal_all();
            world.sites[0].cluster().expect("it runs").reseed("b", None).await.expect("requested");
            world.demand_convergence(PATIENCE).await;
            assert_eq!(values(&copy), expected, "seed {seed}");
        });
    }
}
