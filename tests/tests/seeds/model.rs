//! Random schedules around a seed that keeps breaking. Three sites write, delete and remove tombstones, and the receiver's
//! own writes reach the others late. In the end, every site must have the newest write of every key.

use std::collections::BTreeMap;
use std::time::Duration;

use tidewire_cluster::Batch;
use tidewire_core::id::Version;
use tidewire_core::limits::Limits;
use tidewire_tests::{World, enough_seeds, seeds, virtual_time};
use tokio::time::sleep;

use super::{BREAKS, RECEIVER, SECOND, SENDER, Totals, interrupt, noise, slow_down, staged, until};

const SEEDS: u64 = 3;
const THIRD: usize = 2;
/// The keys that are changed during the seed. They are spread among 150 keys that only give it length.
const BUSY_KEYS: u64 = 6;

/// The newest write of each busy key, with its value or `None` for a delete.
type Winners = BTreeMap<String, (Version, Option<Vec<u8>>)>;

fn busy_key(number: u64) -> String {
    format!("key {:03}+", number * 25)
}

/// Writes a busy key, or deletes it by itself or with a range, on a random site.
async fn write_randomly(world: &World, winners: &mut Winners) {
    let tree = world.tree(usize::try_from(world.random.below(3)).unwrap());
    let (first, value) = (world.random.below(BUSY_KEYS), noise(world, 8));
    let (written, value) = match world.random.below(8) {
        0 => (tree.delete_range(busy_key(first), busy_key(first) + "!").await, None),
        1..=3 => (tree.delete(busy_key(first)).await, None),
        _ => (tree.put(busy_key(first), value.clone()).await, Some(value)),
    };
    let write = (written.unwrap(), value);
    let winner = winners.entry(busy_key(first)).or_insert_with(|| write.clone());
    *winner = write.max(winner.clone());
}

/// Writes a batch across trees, and increments a counter.
async fn write_more(world: &World, at: usize, round: u64) {
    let mut part = Batch::new();
    part.put(format!("pair {round}"), "v");
    world.cluster(at).batch(vec![("t", part.clone()), ("u", part)]).await.unwrap();
    world.tree(at).increment("total", 1).await.unwrap();
}

/// Runs one schedule, and returns how often a seed resumed.
async fn run(seed: u64) -> u64 {
    let limits =
        Limits { gc_floor: SECOND / 2, gc_ceiling: SECOND, snapshot_log_bytes: 64 * 1024, ..Limits::tiny() };
    let (mut world, mut totals) = (World::with_limits(seed, 3, &limits), Totals::default());
    world.add_trees(&["u"]);
    slow_down(&world, 2 * 1024);
    world.start_all().await;
    for number in 0..150 {
        let key = format!("key {number:03}");
        world.tree(SENDER).put(key, noise(&world, 256)).await.unwrap();
    }
    write_more(&world, SENDER, 0).await;
    world.demand_convergence(120 * SECOND).await;

    let (mut winners, receiver) = (Winners::new(), world.sites[RECEIVER].id().clone());
    if world.random.chance(0.6) {
        world.network.cut(&receiver, world.sites[THIRD].id());
    }
    for round in 1..=6 {
        if world.tree(RECEIVER).seed_wish().is_none() {
            world.cluster(RECEIVER).reseed("a", Some("t")).await.unwrap();
        }
        write_more(&world, usize::try_from(round % 3).unwrap(), round).await;
        for _ in 0..world.random.below(10) {
            write_randomly(&world, &mut winners).await;
            sleep(Duration::from_millis(world.random.below(20))).await;
        }
        let before = staged(&world);
        let has_moved = || staged(&world) != before || world.tree(RECEIVER).seed_wish().is_none();
        until(&world, "the seed makes progress", has_moved).await;
        let kind = BREAKS[usize::try_from(world.random.below(BREAKS.len() as u64)).unwrap()];
        interrupt(&mut world, kind, &mut totals).await;
    }
    world.heal().await;
    until(&world, "the seed is imported", || world.tree(RECEIVER).seed_wish().is_none()).await;
    world.demand_convergence(120 * SECOND).await;
    for at in 0..3 {
        let pairs = || (0..=6).all(|round| world.tree_named(at, "u").get(format!("pair {round}")).is_some());
        until(&world, "all batches are whole", || pairs() && world.tree(at).partially_seeded().is_none())
            .await;
        assert_eq!(world.tree(at).get("total").unwrap().value, "7", "seed {seed}");
        for (key, (_, value)) in &winners {
            assert_eq!(
                &world.tree(at).get(key).map(|found| found.value.to_vec()),
                value,
                "seed {seed}: {key} on {at}"
            );
        }
    }
    totals.add_run(&world);
    totals.resumed
}

#[test]
fn all_sites_end_with_the_newest_writes_however_a_seed_is_interrupted() {
    let resumed: u64 = seeds(SEEDS).map(|seed| virtual_time(Box::pin(run(seed)))).sum();
    println!("seeds resumed {resumed} times");
    assert!(resumed >= SEEDS || !enough_seeds(SEEDS), "too few seeds resumed");
}
