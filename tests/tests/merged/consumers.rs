//! A consumer whose effects increment a counter counts each item once.

use std::time::Duration;

use tidewire_cluster::{Outcome, Source, Tree};
use tidewire_tests::{World, seeds, stream_items, virtual_time};
use tokio::time::{sleep, timeout};

use super::edits::{Edit, text};
use super::{SECOND, demand_everywhere, wait_until, write};

async fn count_items(tree: &Tree) {
    let consuming = tree.consume("counting", Source::stream("s"), |_, effects| {
        effects.increment("count", 1);
        async {
            sleep(Duration::from_millis(40)).await;
            Outcome::Ack
        }
    });
    consuming.await.expect("started");
}

#[test]
fn a_consumer_increments_once_for_each_item() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = World::of_three(seed).await;
            world.tree(0).stream("s").append("first").await.expect("appended");
            for _ in 0..6 {
                count_items(&world.tree(0)).await;
                for _ in 0..4 {
                    _ = timeout(SECOND, world.tree(0).stream("s").append("item")).await;
                }
                // Another site counts in the same key, in units that the items never reach.
                write(&world, 1, "count", Edit::Increment(1_000)).await;
                sleep(Duration::from_millis(world.random.below(4_000) / (1 + world.random.below(40)))).await;
                if world.random.chance(0.3) {
                    world.isolate(0);
                }
                world.kill_and_start(0).await;
            }
            world.recover().await;
            let tree = world.tree(0);
            count_items(&tree).await;
            let expected = (6_000 + stream_items(&tree, "s").0.len()).to_string();
            wait_until(&world, "all items are counted", || text(&tree, "count").as_ref() == Some(&expected))
                .await;
            sleep(5 * SECOND).await;
            demand_everywhere(&mut world, "count", Some(&expected)).await;
        });
    }
}
