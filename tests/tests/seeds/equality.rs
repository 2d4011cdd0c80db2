//! Compares a seed that is resumed many times with one that started at the same moment and was never interrupted.

use tidewire_cluster::Tree;
use tidewire_core::record::Interest;
use tidewire_core::tree::{ApplyTarget, LogView};
use tidewire_tests::{World, seeds, virtual_time};

use super::{RECEIVER, SECOND, SENDER, noise, transfer};

const WHOLE: usize = 2;
const KEYS: u64 = 120;

/// Changes keys before and after the place that the seed has reached.
async fn change(world: &World, tree: &Tree) {
    let key = || format!("key {:03}", world.random.below(KEYS));
    tree.put(key(), noise(world, 64)).await.unwrap();
    tree.delete(key()).await.unwrap();
    tree.increment(format!("counter {}", world.random.below(4)), 1).await.unwrap();
}

async fn compare(seed: u64) {
    let mut world = World::new(seed, 3);
    world.start_all().await;
    tokio::time::sleep(2 * SECOND).await;
    (0..3).for_each(|at| world.isolate(at));
    let (sender, all) = (world.sites[SENDER].id().clone(), Interest::all());
    for number in 0..KEYS {
        world.tree(SENDER).put(format!("key {number:03}"), noise(&world, 64)).await.unwrap();
    }
    world.tree(SENDER).delete_range("key 050", "key 055").await.unwrap();
    change(&world, &world.tree(SENDER)).await;
    for at in [RECEIVER, WHOLE] {
        world.tree(at).enroll(&sender, world.tree(SENDER).identity().incarnation).await.unwrap();
    }

    let mut whole = LogView::seed(&world.tree(SENDER), &all, None).await.unwrap();
    let mut reader = LogView::seed(&world.tree(SENDER), &all, None).await.unwrap();
    let mut staging = world.tree(RECEIVER).stage(&sender, &[]).await.unwrap();
    let mut breaks = 0;
    while !transfer(reader.as_mut(), staging.as_mut(), 5 + world.random.below(5)).await {
        staging.suspend().await;
        drop((reader, staging));
        breaks += 1;
        change(&world, &world.tree(SENDER)).await;
        if breaks % 2 == 0 {
            world.sites[RECEIVER].crash().await;
            world.start(RECEIVER).await;
        }
        let token = world.tree(RECEIVER).seeds().partial_seed().expect("a part is stored").point.token;
        reader = world.tree(SENDER).resume_seed(&all, None, &token).await.unwrap().expect("it resumes");
        staging = world.tree(RECEIVER).stage(&sender, &token).await.unwrap();
        assert_eq!((reader.position(), reader.resumed_bytes()), (whole.position(), staging.bytes()));
    }
    staging.import().await.unwrap();
    let mut staging = world.tree(WHOLE).stage(&sender, &[]).await.unwrap();
    assert!(transfer(whole.as_mut(), staging.as_mut(), u64::MAX).await && breaks >= 3);
    staging.import().await.unwrap();
    drop((reader, whole));

    let [resumed, whole] = [RECEIVER, WHOLE].map(|at| {
        let progress = world.tree(at).progress();
        (
            progress.watermarks.origin(sender.tag()).cloned(),
            progress.frontier.get(sender.tag()),
            progress.reaped,
        )
    });
    assert_eq!(resumed, whole, "seed {seed}: the coverage differs");
    // The appliers have not seen these imports. After a restart, the log brings the writes made during the seed.
    for at in [RECEIVER, WHOLE] {
        world.sites[at].stop().await;
    }
    world.heal().await;
    world.demand_convergence(120 * SECOND).await;
    assert_eq!(world.counters("tidewire_reseeds_total"), [0; 3], "seed {seed}: another seed was needed");
}

#[test]
fn a_resumed_seed_equals_a_whole_one() {
    for seed in seeds(2) {
        virtual_time(Box::pin(compare(seed)));
    }
}
