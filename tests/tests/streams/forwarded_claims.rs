//! Workers and operators on a site that is not the consumer's home, and consumers that move while they work.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use tidewire_cluster::status::problem_kinds;
use tidewire_cluster::{Batch, Claimed, Condition, ConsumerOptions, ErrorDetail, ErrorKind, Outcome, Source};
use tidewire_core::limits::Limits;
use tidewire_tests::{ProblemFilter, ProblemQueries, World, seeds, virtual_time};
use tokio::time::{Instant, sleep};

const TREE: &str = "t";

/// Starts three sites. The first is the home of the stream `s`, which has one item, and of the consumer `c`.
async fn world_with(seed: u64, options: ConsumerOptions) -> World {
    let mut world = World::with_limits(seed, 3, &Limits::default());
    world.start_all().await;
    sleep(Duration::from_secs(1)).await;
    world.tree(0).stream("s").append("1").await.expect("appended");
    world.tree(0).consumer("c").create(options).await.expect("created");
    world.demand_convergence(Duration::from_secs(30)).await;
    world
}

#[test]
fn a_worker_on_another_site_gets_the_answers_of_the_home() {
    virtual_time(async {
        let mut world = world_with(1, ConsumerOptions::new(Source::stream("s"))).await;
        let (tree, consumer) = (world.tree(1), world.tree(1).consumer("c"));
        let Ok(Claimed::Leased(lease)) = consumer.claim("one").await else { panic!("there is an item") };
        let held = world.tree(2).consumer("c").claim("two").await.expect("asked");
        assert_eq!(held, Claimed::Held { holder: "one".into(), epoch: lease.epoch });

        let item = ("s", lease.next.item.position);
        let mut effects = Batch::new();
        for key in ["one", "two", "three"] {
            effects.put(key, vec![7; 200_000]);
        }
        let mut refused = effects.clone();
        refused.require("one", Condition::Present);
        let error =
            consumer.settle(lease.epoch, item, &Outcome::Ack, refused, true).await.expect_err("refused");
        assert_eq!(error.detail(), Some(ErrorDetail::ConditionFailed));
        let error = consumer.settle(1, item, &Outcome::Ack, Batch::new(), true).await.expect_err("fenced");
        assert_eq!(error.detail(), Some(ErrorDetail::Fenced));
        assert_eq!(
            consumer.settle(lease.epoch, item, &Outcome::Ack, effects, true).await.expect("done"),
            None
        );
        assert!(tree.get("three").is_some(), "the effects are here when the call returns");

        // The item is appended on this site's stream, so it is here before it reaches the consumer's home.
        consumer.change_streams(&["local".to_owned()], &[]).await.expect("added");
        world.network.set_delay(
            world.sites[1].id(),
            world.sites[0].id(),
            Duration::ZERO,
            Duration::from_millis(30),
        );
        let (started, local) = (Instant::now(), tree.stream("local"));
        let (claimed, appended) =
            tokio::join!(consumer.claim_within("one", Duration::from_secs(60)), async {
                sleep(Duration::from_secs(1)).await;
                local.append("2").await.expect("appended")
            });
        assert!(matches!(claimed, Ok(Claimed::Leased(_))) && started.elapsed().as_secs() < 3, "{claimed:?}");
        consumer.pause("").await.expect("paused");
        assert_eq!(consumer.skip("by hand").await.expect("skipped"), appended);
        consumer.pause("maintenance").await.expect("paused");
        assert_eq!(consumer.claim("one").await.expect("asked"), Claimed::Paused("maintenance".into()));
        consumer.restart("s", None).await.expect("restarted");
        assert!(consumer.stream("s").expect("readable").is_pending);

        let home = world.sites[0].cluster().expect("it runs");
        home.pause_peer("b").await.expect("paused");
        let error = consumer.claim("one").await.expect_err("the home has paused this site");
        assert!(
            error.kind() == ErrorKind::Unavailable && error.to_string().contains("peers resume"),
            "{error}"
        );
        home.resume_peer("b").await.expect("resumed");
        world.demand_convergence(Duration::from_secs(60)).await;
        consumer.remove().await.expect("removed");
        assert_eq!(world.tree(0).consumer("c").info().expect("readable"), None);
    });
}

#[test]
fn handlers_on_all_sites_have_each_effect_once_while_the_consumer_moves() {
    for seed in seeds(4) {
        virtual_time(async {
            let source = Source::pattern("s*");
            let source = if seed.is_multiple_of(2) { source.shared() } else { source };
            let options = ConsumerOptions { lease_millis: 1_000, ..ConsumerOptions::new(source.clone()) };
            let mut world = world_with(seed, options).await;
            for at in 0..3 {
                let (tree, random) = (world.tree(at), world.random.fork());
                let reads = tree.clone();
                let handling = tree.consume("c", source.clone(), move |delivery, effects| {
                    let key = format!("done/{}", delivery.stream);
                    let before = reads.get(&key).map(|found| found.value).unwrap_or_default();
                    effects.put(key, [&before[..], &delivery.item.value[..]].concat());
                    let takes = Duration::from_millis(random.below(200));
                    async move {
                        sleep(takes).await;
                        Outcome::Ack
                    }
                });
                handling.await.expect("it starts");
            }
            let mut home = 0;
            for item in 2..10 {
                for path in ["s", "s2"] {
                    world.tree(0).stream(path).append(item.to_string()).await.expect("appended");
                }
                sleep(Duration::from_millis(100 + world.random.below(200))).await;
                let to = (home + 1 + usize::from(world.random.chance(0.5))) % 3;
                let cluster = world.sites[home].cluster().expect("it runs");
                let moved = cluster.move_consumers(TREE, "s", world.sites[to].id().as_str()).await;
                assert_eq!(moved.expect("moved"), ["c"], "seed {seed}");
                home = to;
            }
            sleep(Duration::from_secs(20)).await;
            world.demand_convergence(Duration::from_secs(30)).await;
            for (key, expected) in [("done/s", "123456789"), ("done/s2", "23456789")] {
                assert_eq!(world.tree(0).get(key).expect("it was written").value, expected, "seed {seed}");
            }
        });
    }
}

#[test]
fn a_slow_handler_on_another_site_keeps_its_lease() {
    for source in [Source::stream("s"), Source::stream("s").shared()] {
        virtual_time(async {
            let options = ConsumerOptions { lease_millis: 1_000, ..ConsumerOptions::new(source.clone()) };
            let (world, runs) = (world_with(2, options).await, Arc::new(AtomicU64::new(0)));
            for at in [1, 2] {
                let (tree, runs) = (world.tree(at), runs.clone());
                let handling = tree.consume("c", source.clone(), move |_, _| {
                    runs.fetch_add(1, Ordering::Relaxed);
                    async {
                        sleep(Duration::from_secs(5)).await;
                        Outcome::Ack
                    }
                });
                handling.await.expect("it starts");
            }
            sleep(Duration::from_secs(8)).await;
            assert_eq!(runs.load(Ordering::Relaxed), 1);
            assert!(!world.tree(0).consumer("c").stream("s").expect("readable").is_pending);
        });
    }
}

#[test]
fn a_missing_wake_stream_shows_in_health_and_one_on_another_site_is_announced_to() {
    virtual_time(async {
        let options =
            ConsumerOptions { wake_stream: "wake".into(), ..ConsumerOptions::new(Source::stream("s")) };
        let world = world_with(3, options).await;
        let clusters = [0, 1].map(|at: usize| world.sites[at].cluster().expect("it runs"));
        sleep(Duration::from_secs(40)).await;
        clusters[0].demand_problem(problem_kinds::CONSUMER_FAILING, &["tidewire streams create wake"]);
        assert!(clusters[0].move_consumer(TREE, "c", "b").await.expect("moved"));
        world.tree(2).stream("wake").append("first").await.expect("appended");
        sleep(Duration::from_secs(5)).await;
        assert_eq!(clusters.map(|cluster| cluster.problems()), [[], []]);
        assert_eq!(world.tree(2).stream("wake").existing().expect("it exists").last.number, 2);
    });
}

#[test]
fn a_worker_that_cannot_reach_the_home_shows_in_health() {
    virtual_time(async {
        let world = world_with(4, ConsumerOptions::new(Source::stream("s"))).await;
        world.isolate(0);
        let (tree, cluster) = (world.tree(1), world.sites[1].cluster().expect("it runs"));
        tree.consume("c", Source::stream("s"), |_, _| async { Outcome::Ack }).await.expect("it starts");
        let is_reported = || cluster.has_problem(ProblemFilter::consumer("c"));
        sleep(Duration::from_secs(55)).await;
        assert!(is_reported(), "{:?}", cluster.status().health);
        world.network.heal_all();
        sleep(Duration::from_secs(60)).await;
        assert!(!is_reported(), "{:?}", cluster.status().health);
        assert!(!tree.consumer("c").stream("s").expect("readable").is_pending);
    });
}

#[test]
fn a_repeated_skip_is_refused_on_every_site_whether_or_not_a_worker_has_the_next_item() {
    let source = || Source::stream("s");
    for source in [source(), source().shared(), source().retry_forever()] {
        virtual_time(async {
            let mut world = World::new(1, 2);
            world.start_all().await;
            sleep(Duration::from_secs(1)).await;
            let sites = [0, 1].map(|at| world.tree(at).consumer("c"));
            world
                .tree(0)
                .stream("s")
                .append_all(vec!["broken".into(), "intact".into()])
                .await
                .expect("appended");
            sites[0].create(ConsumerOptions::new(source)).await.expect("created");
            let claim = async || {
                let Ok(Claimed::Leased(lease)) = sites[0].claim("worker").await else { panic!("no lease") };
                lease
            };
            let (lease, failed) = (claim().await, Outcome::failed("broken"));
            let item = ("s", lease.next.item.position);
            sites[0].settle(lease.epoch, item, &failed, Batch::new(), false).await.expect("settled");
            sites[0].pause("").await.expect("paused");
            assert_eq!(sites[1].skip("").await.expect("skipped").number, 1);
            for is_leased in [false, true] {
                if is_leased {
                    sites[0].resume().await.expect("resumed");
                    assert_eq!(claim().await.next.item.value, "intact");
                }
                for consumer in &sites {
                    assert_eq!(
                        consumer.skip("").await.expect_err("it is intact").kind(),
                        ErrorKind::Conflict
                    );
                }
            }
            assert_eq!(sites[0].skipped(9).expect("readable").len(), 1);
        });
    }
}
