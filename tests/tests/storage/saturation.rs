//! What a producer sees while the log is saturated, and what a shutdown reports when it cannot finish its work.

use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use tidewire_cluster::Limits;
use tidewire_core::sink::MemDestination;
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::wal::{FaultySource, MemSource, WalCall, WalFault, WalFaults};
use tidewire_tests::{World, virtual_time};
use tokio::time::{Instant, sleep};

const SECOND: Duration = Duration::from_secs(1);

/// Starts one site whose log provider takes one group at a time, and returns it with the faults of that provider.
pub(super) async fn site_with_faulty_log(limits: &Limits) -> (World, WalFaults) {
    let (mut world, faults) = (World::with_limits(1, 1, limits), WalFaults::from_seed(1));
    let log = FaultySource::new(Arc::new(MemSource::new(1)), faults.clone(), Tasks::new(Threads::Inline));
    world.sites[0].store_log_with(Arc::new(log));
    world.start_all().await;
    (world, faults)
}

#[test]
fn saturation_rises_until_writers_wait_and_falls_when_the_log_catches_up() {
    virtual_time(async {
        let (world, faults) =
            site_with_faulty_log(&Limits { pending_bytes: 10_000, ..Limits::default() }).await;
        let tree = &world.tree(0);
        assert_eq!((tree.saturation().percent, tree.saturation().capacity_bytes), (0, 10_000));
        faults.order(WalCall::Append, 1, WalFault::Late(10 * SECOND));
        // One write a second: the first is in flight, two fit in the buffer, and the fourth has to wait.
        let writes = join_all((0..4).map(|number| async move {
            sleep(number * SECOND).await;
            tree.put(format!("k{number}"), vec![0; 4_000]).await.expect("written");
        }));
        let observe = async {
            sleep(SECOND / 2).await;
            let mut seen = Vec::new();
            for _ in 0..4 {
                seen.push((tree.saturation().percent / 10, tree.saturation().waiting_writers));
                sleep(SECOND).await;
            }
            assert_eq!(seen, [(0, 0), (4, 0), (8, 0), (10, 1)]);
            assert!(tree.saturation().in_flight_bytes > 4_000 && !tree.saturation().rejects_writes);
            assert_eq!(world.cluster(0).status().trees[0].log.saturation, tree.saturation());
            let gauge = |name| world.sites[0].counter(name);
            assert_eq!(
                (gauge("tidewire_wal_saturation_percent"), gauge("tidewire_wal_waiting_writers")),
                (100, 1)
            );
        };
        tokio::join!(biased; writes, observe);
        assert_eq!((tree.saturation().percent, tree.saturation().waiting_writers), (0, 0));
        world.cluster(0).shutdown().await.expect("a clean stop");
        assert!(tree.saturation().rejects_writes && tree.saturation().percent == 100);
    });
}

#[test]
fn a_reloaded_drain_budget_ends_the_drain_and_the_failed_records_are_counted() {
    virtual_time(async {
        let (mut world, faults) = site_with_faulty_log(&Limits::default()).await;
        let shorten = world.sites[0].reload_with(|config| config.limits.drain_budget = (2 * SECOND).into());
        shorten.await.expect("reloaded");
        faults.order(WalCall::Append, 1, WalFault::Hang);
        let (tree, began) = (world.tree(0), Instant::now());
        let writes = join_all((0..3).map(|number| tree.put(format!("k{number}"), "v")));
        let stop = async {
            sleep(SECOND).await;
            world.sites[0].stop().await;
        };
        let (written, ()) = tokio::join!(biased; writes, stop);
        assert!(written.iter().all(Result::is_err) && began.elapsed() < 5 * SECOND, "{:?}", began.elapsed());
        drop(tree);
        faults.heal();
        world.start(0).await;
        let report = world.cluster(0).last_shutdown().expect("it was stored");
        assert_eq!(report.abandoned.to_string(), "3 uncommitted records");
    });
}

#[test]
fn unsent_and_undelivered_records_are_shown_after_the_next_start() {
    virtual_time(async {
        let mut world = World::new(2, 2);
        world.start_all().await;
        let destination = MemDestination::new();
        world.cluster(0).add_sink("t", "out", destination.sink()).await.expect("added");
        world.tree(0).put("delivered", "v").await.expect("written");
        sleep(5 * SECOND).await;
        world.cluster(0).pause_sink("t", "out").await.expect("paused");
        world.isolate(0);
        for number in 0..4 {
            world.tree(0).put(format!("k{number}"), "v").await.expect("written");
        }
        // A second call must not count the same work again.
        world.cluster(0).shutdown().await.expect("a clean stop");
        world.sites[0].stop().await;
        world.start(0).await;
        let report = world.cluster(0).status().last_shutdown.expect("it was stored");
        assert_eq!(report.abandoned.to_string(), "4 unsent records, 4 undelivered changes");
        assert_eq!(world.sites[0].counter("tidewire_shutdown_abandoned_total"), 8);

        world.heal().await;
        world.demand_convergence(60 * SECOND).await;
        world.sites[0].stop().await;
        world.start(0).await;
        assert_eq!(world.cluster(0).last_shutdown(), None);
        assert_eq!(world.sites[0].counter("tidewire_shutdown_abandoned_total"), 8, "the counters continue");
    });
}
