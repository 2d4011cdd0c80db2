//! Writes under conditions: each sees all that was written before it, and many at once are fair to each other.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering};
use std::time::Duration;

use tidewire_cluster::{Cluster, ClusterConfig, Condition, ErrorDetail, Tree};
use tidewire_tests::{World, enough_seeds, seeds, virtual_time};
use tokio::time::{Instant, timeout};

const WRITERS: usize = 64;
/// How many writes each of them completes at least.
const TURNS: u64 = 3;

#[test]
fn a_condition_sees_every_write_that_has_its_place_before_it() {
    let (mut first, mut second) = (0, 0);
    for seed in seeds(20) {
        virtual_time(async {
            let mut world = World::new(seed, 2);
            world.start_all().await;
            let tree = world.sites[0].tree().expect("it runs");
            for round in 0..60 {
                let key = format!("k{round}");
                let pause = |most| tokio::time::sleep(Duration::from_micros(world.random.below(most)));
                let (early, late) = (pause(3_000), pause(3_000));
                let plain = async {
                    early.await;
                    tree.put(key.clone(), "plain").await.expect("written")
                };
                let asking = async {
                    late.await;
                    tree.put_if(key.clone(), "asked", Condition::Absent).await
                };
                match tokio::join!(plain, asking) {
                    (plain, Ok(asked)) => {
                        assert!(asked < plain, "seed {seed}: {key} had a value");
                        first += 1;
                    }
                    (_, Err(error)) => {
                        assert_eq!(error.detail(), Some(ErrorDetail::ConditionFailed), "{error}");
                        second += 1;
                    }
                }
            }
            world.demand_convergence(Duration::from_secs(60)).await;
        });
    }
    if enough_seeds(10) {
        assert!(first > 0 && second > 0, "{first} came first, {second} second");
    }
}

/// Adds one, as often as it takes.
async fn increment(tree: &Tree) {
    loop {
        let found = tree.get("count").expect("it is there");
        let count: u64 = std::str::from_utf8(&found.value).expect("text").parse().expect("a number");
        let next = tree.put_if("count", (count + 1).to_string(), Condition::Version(found.version));
        if next.await.is_ok() {
            return;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn of_64_writers_that_increment_one_key_none_loses_a_step_or_waits_long_and_plain_writes_go_on() {
    let folder = tempfile::tempdir().expect("a directory");
    let full = std::env::var("TIDEWIRE_ACCEPTANCE").is_ok_and(|wanted| wanted == "full");
    let mut config = ClusterConfig::new("a", folder.path().join("data"));
    config.listen.replication.set_port(0);
    let cluster = Cluster::open(config).await.expect("it opens");
    let tree = cluster.tree("t").await.expect("it opens");
    tree.put("count", "0").await.expect("written");
    // All writers keep competing until each has had its turns, so the run never ends if one of them starves.
    let (end, unserved) =
        (Instant::now() + Duration::from_secs(if full { 60 } else { 0 }), AtomicUsize::new(WRITERS + 1));
    let continues_after = |turn: u64| {
        unserved.fetch_sub(usize::from(turn == TURNS), Ordering::Relaxed);
        unserved.load(Ordering::Relaxed) > 0 || Instant::now() < end
    };
    let (added, plain, slowest) = (AtomicU64::new(0), AtomicU64::new(0), AtomicU64::new(0));
    let adding = (0..WRITERS).map(|_| async {
        let mut turn = 0;
        while continues_after(turn) {
            let begun = Instant::now();
            increment(&tree).await;
            turn += 1;
            added.fetch_add(1, Ordering::Relaxed);
            slowest.fetch_max(begun.elapsed().as_millis().try_into().expect("short"), Ordering::Relaxed);
        }
    });
    let beside = async {
        while continues_after(plain.load(Ordering::Relaxed)) {
            tree.put("plain", "v").await.expect("written");
            plain.fetch_add(1, Ordering::Relaxed);
        }
    };
    let writers = futures::future::join(futures::future::join_all(adding), beside);
    timeout(Duration::from_secs(180), writers).await.expect("every writer gets its turns");
    let [added, plain, slowest] = [added, plain, slowest].map(AtomicU64::into_inner);
    println!(
        "{added} increments by {WRITERS} writers, the slowest in {slowest} ms, beside {plain} plain writes"
    );
    assert_eq!(tree.get("count").expect("it is there").value, added.to_string());
    // Only the acceptance run, which has the machine to itself, checks the latency.
    assert!(!full || slowest < 1_000, "the slowest took {slowest} ms");
    cluster.shutdown().await.expect("stopped");
}
