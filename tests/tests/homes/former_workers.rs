//! The former home of a stream or consumer neither repeats the effects of its heir, nor removes its items.

use tidewire_cluster::retirement::RetirementState;
use tidewire_cluster::{Append, Batch, Claimed, ConsumerOptions, Outcome, Source, StreamOptions, Tree};
use tidewire_core::limits::{Limits, StreamRule};
use tidewire_tests::{World, seeds, stream_items, virtual_time};
use tokio::task::JoinSet;
use tokio::time::sleep;

use super::{SECOND, account, complete_return, is_late, put, rejoin, retire, until};

/// Adds one to the revenue for each item that is ready.
async fn bill(tree: &Tree) {
    let consumer = tree.consumer("billing");
    while let Ok(Claimed::Leased(lease)) = consumer.claim("worker").await {
        let mut effects = Batch::new();
        effects.increment("revenue", 1);
        _ = consumer
            .settle(lease.epoch, ("paid", lease.next.item.position), &Outcome::Ack, effects, false)
            .await;
    }
}

fn revenue(world: &World, at: usize) -> String {
    let found = world.tree(at).get("revenue");
    found.map(|found| String::from_utf8_lossy(&found.value).into_owned()).unwrap_or_default()
}

/// Starts three sites without a tree's home. `a` has billed one of three items, and is then cut off.
async fn with_lost_worker(seed: u64) -> World {
    let rule = StreamRule { prefix: "aging".into(), max_age: Some(20 * SECOND), ..StreamRule::default() };
    let mut world = World::with_limits(seed, 3, &Limits { stream_rules: vec![rule], ..Limits::tiny() });
    world.start_all().await;
    sleep(3 * SECOND).await;
    let tree = world.tree(0);
    tree.stream("paid").append("1").await.expect("appended");
    tree.consumer("billing").create(ConsumerOptions::new(Source::stream("paid"))).await.expect("created");
    bill(&tree).await;
    tree.stream("paid").append_all(vec!["2".into(), "3".into()]).await.expect("appended");
    tree.stream("aging").append("old").await.expect("appended");
    sleep(SECOND).await;
    world.isolate(0);
    world
}

/// Checks that `a` stays apart, also after a restart, and that it returns by a rejoin.
async fn demand_rejoin(world: &mut World) {
    world.network.heal_all();
    let summary = complete_return(world, 1, 0).await;
    assert!(summary.obstacles.iter().any(|it| it.contains("serve --rejoin")), "{summary:?}");
    world.kill_and_start(0).await;
    until(world, "the copy is late", || is_late(world, 0)).await;
    world.tree(0).put("refused", "v").await.expect_err("the rejoin would lose it");
    world.tree(0).verify("b").await.expect_err("a repair could follow");
    world.tree(1).verify("a").await.expect_err("a repair could follow");
    rejoin(world, 0).await;
    assert_eq!(complete_return(world, 1, 0).await.state, RetirementState::Complete, "{}", account(world));
    world.demand_convergence(60 * SECOND).await;
    put(world, 0, "after the rejoin").await;
}

#[test]
fn a_former_home_that_has_billed_alone_is_late() {
    for is_retired in [true, false] {
        virtual_time(async {
            let mut world = with_lost_worker(1).await;
            bill(&world.tree(0)).await;
            if is_retired {
                retire(&world, 1, 0, false).await;
            } else {
                sleep(30 * SECOND).await;
                for at in [1, 2] {
                    world.cluster(at).seal_peer("a").await.expect("sealed");
                }
                world.cluster(1).take_consumer_over("t", "billing").await.expect("taken over");
            }
            bill(&world.tree(1)).await;
            world.kill_and_start(1).await;
            demand_rejoin(&mut world).await;
            assert_eq!([0, 1, 2].map(|at| revenue(&world, at)), ["3"; 3]);
        });
    }
}

#[test]
fn a_former_home_that_has_expired_a_stream_of_its_heir_is_late() {
    virtual_time(async {
        let mut world = with_lost_worker(2).await;
        world.recover().await;
        let options = StreamOptions { ttl_seconds: Some(120), ..StreamOptions::default() };
        let first = Append { items: vec!["inherited".into()], ..Append::default() };
        world.tree(0).stream("session").create(options, first).await.expect("created");
        sleep(SECOND).await;
        world.isolate(0);
        retire(&world, 1, 0, false).await;
        for _ in 0..4 {
            world.tree(1).stream("session").append("of the heir").await.expect("appended");
            sleep(50 * SECOND).await;
        }
        world.tree(1).stream("session").append("of the heir").await.expect("appended");
        demand_rejoin(&mut world).await;
        assert_eq!(stream_items(&world.tree(0), "session").0.len(), 6);
    });
}

#[test]
fn a_former_home_that_has_left_the_work_alone_returns_and_its_worker_follows_the_heir() {
    for seed in seeds(3) {
        virtual_time(async {
            let mut world = with_lost_worker(seed).await;
            put(&world, 0, "only on a").await;
            retire(&world, 1, 0, false).await;
            bill(&world.tree(1)).await;
            // Both sites trim the same item by its age.
            sleep(30 * SECOND).await;
            world.network.heal_all();
            until(&world, "a knows that it is retired", || !world.cluster(0).retirements().is_empty()).await;
            for at in [1, 2] {
                world.network.set_delay(world.sites[at].id(), world.sites[0].id(), SECOND / 10, SECOND / 2);
            }
            let (tree, mut worker) = (world.tree(0), JoinSet::<()>::new());
            worker.spawn(async move {
                loop {
                    bill(&tree).await;
                    sleep(SECOND / 50).await;
                }
            });
            let summary = complete_return(&world, 1, 0).await;
            assert_eq!(summary.state, RetirementState::Complete, "{summary:?}; {}", account(&world));
            world.tree(1).stream("paid").append("4").await.expect("appended");
            sleep(10 * SECOND).await;
            worker.shutdown().await;
            world.demand_convergence(60 * SECOND).await;
            assert_eq!([0, 1, 2].map(|at| revenue(&world, at)), ["4"; 3], "seed {seed}");
            assert!(world.tree(1).get("only on a").is_some(), "seed {seed}");
        });
    }
}
