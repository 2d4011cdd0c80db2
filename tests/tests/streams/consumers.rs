//! Consumers among cuts, kills, relays, seeds, and holders that pause longer than their lease lasts.

use std::time::Duration;

use tidewire_cluster::{Batch, Claimed, ConsumerOptions, Outcome, Source, StreamStart, Tree};
use tidewire_core::disk::DiskOperation;
use tidewire_core::random::Random;
use tidewire_tests::{Endured, World, enough_seeds, seeds, virtual_time};

const STREAMS: [&str; 3] = ["of/a", "of/b", "of/c"];

/// A worker of the site that is the consumer's home. It counts in the tree what it has done, in one write with the end of each item,
/// and is often too late.
async fn work(tree: Tree, name: String, random: Random) {
    let consumer = tree.consumer("c");
    loop {
        let lease = match consumer.claim_within(&name, Duration::from_secs(1)).await {
            Ok(Claimed::Leased(lease)) => lease,
            Ok(_) => continue,
            Err(_) => {
                tokio::time::sleep(Duration::from_millis(50)).await;
                continue;
            }
        };
        let mut next = Some(lease.next);
        while let Some(item) = next.take() {
            let count = count(&tree);
            // The lease lasts a second.
            tokio::time::sleep(Duration::from_millis(if random.chance(0.05) {
                1_500
            } else {
                random.below(5)
            }))
            .await;
            let mut effects = Batch::new();
            effects.put("count", (count + 1).to_string());
            effects
                .put(format!("done/{}/{}", item.stream, item.item.position.number), item.item.value.clone());
            let outcome = if random.chance(0.1) { Outcome::Release } else { Outcome::Ack };
            let place = (item.stream.as_str(), item.item.position);
            next = consumer
                .settle(lease.epoch, place, &outcome, effects, random.chance(0.9))
                .await
                .unwrap_or(None);
        }
    }
}

fn count(tree: &Tree) -> u64 {
    tree.get("count")
        .map_or(0, |found| std::str::from_utf8(&found.value).expect("text").parse().expect("a number"))
}

/// Every item has had its effects once. Returns how many there are.
fn demand_each_once(world: &World) -> u64 {
    let (seed, tree) = (world.seed, world.tree(0));
    let mut items = 0;
    for path in STREAMS {
        let mut reader = tree.stream(path).read(StreamStart::Beginning).expect("readable");
        while let Some(item) = reader.take().expect("readable") {
            items += 1;
            let done = tree.get(format!("done/{path}/{}", item.position.number));
            assert_eq!(done.map(|done| done.value), Some(item.value), "seed {seed}: {path}");
        }
    }
    for site in &world.sites {
        let count = count(&site.tree().expect("it runs"));
        assert_eq!(count, items, "seed {seed}: each item is counted once, on {}", site.id());
    }
    items
}

#[test]
fn one_holder_moves_the_checkpoint_and_no_item_is_missed_or_done_twice() {
    const SEEDS: u64 = 15;
    let (mut all, mut endured) = (0, Endured::default());
    for seed in seeds(SEEDS) {
        virtual_time(async {
            let mut world = World::of_three(seed).await;
            let home = world.sites[0].tree().expect("it runs");
            let source = Source::pattern("of/*");
            let options = ConsumerOptions { lease_millis: 1_000, ..ConsumerOptions::new(source) };
            home.consumer("c").create(options).await.expect("created");
            let mut workers = tokio::task::JoinSet::new();
            let mut is_working = false;
            for step in 0..150_u64 {
                // Of a site that was killed meanwhile they are gone, too: its tree takes nothing any more.
                if !world.sites[0].is_up() {
                    workers.abort_all();
                    is_working = false;
                }
                if let Some(tree) = world.sites[0].tree().filter(|_| !is_working) {
                    is_working = true;
                    for worker in 0..3 {
                        workers.spawn(work(tree.clone(), format!("{worker}"), world.random.fork()));
                    }
                }
                if step % 12 == 11 {
                    world.fault().await;
                }
                let at = usize::try_from(world.random.below(3)).expect("small");
                if let Some(tree) = world.sites[at].tree() {
                    let append = async { tree.stream(STREAMS[at]).append(step.to_string()).await };
                    // What fails may have happened: the stream tells.
                    _ = tokio::time::timeout(Duration::from_millis(500), append).await;
                }
                tokio::time::sleep(Duration::from_millis(world.random.below(40))).await;
            }
            if !world.sites[0].is_up() {
                workers.abort_all();
            }
            world.heal().await;
            let away = usize::try_from(world.random.below(3)).expect("small");
            world.isolate(away);
            let tree = world.sites[0].tree().expect("it runs");
            workers.spawn(work(tree.clone(), "last".to_owned(), world.random.fork()));
            let writer = (away + 1) % 3;
            _ = world.tree(writer).stream(STREAMS[writer]).append("in a seed").await;
            world.outlast_the_logs(writer).await;
            world.recover().await;
            tokio::time::sleep(Duration::from_secs(30)).await;
            workers.shutdown().await;
            world.demand_convergence(Duration::from_secs(120)).await;
            all += demand_each_once(&world);
            endured.add(&world);
        });
    }
    endured.demand_all();
    assert!(all > 300 || !enough_seeds(SEEDS), "{all} items");
}

#[test]
fn the_last_item_of_a_stream_comes_again_when_its_end_could_not_be_written() {
    virtual_time(async {
        let world = World::of_three(0).await;
        let (tree, faults) = (world.tree(0), &world.sites[0].faults);
        let consumer = tree.consumer("c");
        let options =
            ConsumerOptions { lease_millis: 1_000, ..ConsumerOptions::new(Source::pattern("of/*")) };
        consumer.create(options).await.expect("created");
        let position = tree.stream("of/a").append("last").await.expect("appended");
        let Ok(Claimed::Leased(lease)) = consumer.claim("first").await else { panic!("there is an item") };

        faults.fail_nth(DiskOperation::Write, 1);
        let ended = consumer.settle(lease.epoch, ("of/a", position), &Outcome::Ack, Batch::new(), true).await;
        ended.expect_err("the disk fails");
        tokio::time::sleep(Duration::from_secs(10)).await;

        let again = consumer.claim("second").await.expect("claimed");
        assert!(
            matches!(&again, Claimed::Leased(lease) if lease.next.item.position == position),
            "{again:?}"
        );
    });
}
