//! Sites that create the same consumer or stream at the same time repeat no effect and lose no item.

use std::time::Duration;

use futures::future::join_all;
use tidewire_cluster::{Batch, Bytes, Claimed, ConsumerOptions, Outcome, Source, Tree};
use tidewire_core::random::Random;
use tidewire_tests::{Topology, World, seeds, stream_items, virtual_time};
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use super::failovers::append;

const SECOND: Duration = Duration::from_secs(1);

fn up_to(random: &Random, millis: u64) -> Duration {
    Duration::from_millis(random.below(millis))
}

/// Starts two or three sites, or a chain with relays. Each direction of each link has its own random delay.
async fn distant_sites(seed: u64) -> World {
    let mut world = match seed % 3 {
        0 => World::new(seed, 2),
        1 => World::new(seed, 3),
        _ => World::of_topology(seed, Topology::Chain),
    };
    world.start_all().await;
    sleep(SECOND).await;
    for from in &world.sites {
        for to in world.sites.iter().filter(|to| to.id() != from.id()) {
            let longest = up_to(&world.random, 300);
            world.network.set_delay(from.id(), to.id(), longest / 2, longest);
        }
    }
    world.tree(0).stream("earlier").append("item").await.expect("appended");
    sleep(5 * SECOND).await;
    world
}

/// Creates the consumer at a random moment, and writes a new key for each item that it processes.
async fn bill(tree: Tree, source: Source, random: Random) {
    sleep(up_to(&random, 300)).await;
    let consumer = tree.consumer("billing");
    let options = ConsumerOptions { lease_millis: 5_000, ..ConsumerOptions::new(source) };
    consumer.create(options).await.expect("created, or found");
    loop {
        let Ok(Claimed::Leased(lease)) = consumer.claim_within("worker", SECOND).await else {
            sleep(SECOND / 10).await;
            continue;
        };
        let mut next = Some(lease.next);
        while let Some(delivery) = next.take() {
            let (mut effects, value) = (Batch::new(), String::from_utf8_lossy(&delivery.item.value));
            effects.put(format!("bill/{value}/{}", random.next_u64()), "");
            let item = (delivery.stream.as_str(), delivery.item.position);
            next = consumer.settle(lease.epoch, item, &Outcome::Ack, effects, true).await.unwrap_or(None);
        }
    }
}

fn start_workers(world: &World) -> JoinSet<()> {
    let source = Source::pattern("paid/*");
    let source = if world.random.chance(0.5) { source.shared() } else { source };
    let trees = (0..world.sites.len()).map(|at| world.tree(at));
    trees.map(|tree| bill(tree, source.clone(), world.random.fork())).collect()
}

async fn demand_one_bill_each(world: &World, mut workers: JoinSet<()>, items: &[String]) {
    sleep(40 * SECOND).await;
    assert!(workers.try_join_next().is_none(), "seed {}: a worker has ended", world.seed);
    for at in 0..world.sites.len() {
        for item in items {
            let bills = world.tree(at).scan(format!("bill/{item}/").as_bytes(), None, 9).len();
            assert_eq!(bills, 1, "seed {}, site {at}: {item}", world.seed);
        }
        let problems = world.cluster(at).problems();
        assert!(problems.is_empty(), "seed {}, site {at}: {problems:?}", world.seed);
    }
}

#[test]
fn a_consumer_that_connected_sites_create_at_once_has_each_effect_once() {
    for seed in seeds(12) {
        virtual_time(async {
            let world = distant_sites(seed).await;
            let items = ["1", "2", "3"].map(String::from);
            let stream = world.tree(0).stream("paid/all");
            stream.append_all(items.clone().map(Bytes::from).into()).await.expect("appended");
            sleep(3 * SECOND).await;
            demand_one_bill_each(&world, start_workers(&world), &items).await;
        });
    }
}

#[test]
fn first_appends_on_connected_sites_are_each_processed_once() {
    for seed in seeds(12) {
        virtual_time(async {
            let world = distant_sites(seed).await;
            let workers = start_workers(&world);
            sleep(up_to(&world.random, 4_000)).await;
            let first_append = async |at: usize, path: usize| {
                sleep(up_to(&world.random, 200)).await;
                let item = format!("{path} from {at}");
                // In a chain, a site that has received the stream may have no link to its home.
                world.tree(at).stream(format!("paid/{path}")).append(item.clone()).await.ok().map(|_| item)
            };
            let appends = (0..world.sites.len()).flat_map(|at| (0..3).map(move |path| (at, path)));
            let items = join_all(appends.map(|(at, path)| first_append(at, path))).await;
            demand_one_bill_each(&world, workers, &Vec::from_iter(items.into_iter().flatten())).await;
        });
    }
}

#[test]
fn a_site_without_a_working_link_processes_the_items_of_a_new_consumer() {
    for is_silent in [false, true] {
        virtual_time(async {
            let mut world = World::new(1, 2);
            world.start_all().await;
            sleep(SECOND).await;
            let tree = world.tree(0);
            tree.stream("earlier").append("item").await.expect("appended");
            if is_silent {
                world.network.cut(world.sites[0].id(), world.sites[1].id());
            } else {
                world.sites[1].stop().await;
                sleep(SECOND).await;
            }
            let (began, consumer) = (Instant::now(), tree.consumer("c"));
            tree.stream("s").append("item").await.expect("appended");
            consumer.create(ConsumerOptions::new(Source::stream("s"))).await.expect("created");
            assert!(matches!(consumer.claim("worker").await, Ok(Claimed::Leased(_))));
            assert!(began.elapsed() < if is_silent { 31 * SECOND } else { SECOND }, "{:?}", began.elapsed());
        });
    }
}

#[test]
fn the_items_of_streams_that_were_created_apart_are_joined_once_despite_crashes() {
    for seed in seeds(6) {
        virtual_time(async {
            let mut world = World::new(seed, 3);
            world.start_all().await;
            sleep(SECOND).await;
            (0..3).for_each(|at| world.isolate(at));
            let mut appended = Vec::new();
            for at in 0..3 {
                let stream = world.tree(at).stream("s");
                appended.push(Vec::from_iter(append(&stream, &format!("of {at}"), 30).await.into_values()));
                sleep(SECOND).await;
            }
            // The second stream can take the items of the third before it loses to the first.
            world.network.heal(world.sites[1].id(), world.sites[2].id());
            sleep(up_to(&world.random, 20_000)).await;
            world.network.heal_all();
            for _ in 0..6 {
                sleep(up_to(&world.random, 7_000)).await;
                world.fault().await;
            }
            world.recover().await;
            sleep(20 * SECOND).await;
            for at in 0..3 {
                let (items, rolled_back) = stream_items(&world.tree(at), "s");
                assert_eq!((items.len(), rolled_back.len()), (90, 0), "seed {seed}, site {at}");
                for of_site in &appended {
                    let found = items.values().filter(|item| of_site.contains(item));
                    assert!(found.eq(of_site), "seed {seed}, site {at}: {items:?}");
                }
            }

            // The streams that have lost must not bring their items back.
            let home = world.tree(0).stream("s").existing().expect("it exists").home;
            let home = world.sites.iter().position(|site| site.id().as_str() == home).expect("a site");
            world.tree(home).stream("s").delete().await.expect("deleted");
            sleep(130 * SECOND).await;
            for at in 0..3 {
                assert_eq!(world.tree(at).stream("s").info().expect("readable"), None, "seed {seed}");
            }
        });
    }
}

#[test]
fn a_new_stream_that_waits_for_another_site_holds_up_no_other_stream() {
    for source in [Source::pattern("paid/*"), Source::pattern("paid/*").shared()] {
        virtual_time(async {
            let world = distant_sites(0).await;
            let (tree, consumer) = (world.tree(0), world.tree(0).consumer("billing"));
            consumer.create(ConsumerOptions::new(source)).await.expect("created");
            tree.stream("paid/old").append("item").await.expect("appended");
            sleep(5 * SECOND).await;
            world.network.set_delay(world.sites[0].id(), world.sites[1].id(), SECOND, SECOND);
            tree.stream("paid/new").append("item").await.expect("appended");
            let Ok(Claimed::Leased(lease)) = consumer.claim("worker").await else { panic!("no lease") };
            assert_eq!(lease.next.stream, "paid/old");
        });
    }
}
