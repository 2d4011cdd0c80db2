//! Consumers that retry forever.

use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_cluster::status::problem_kinds::{
    CONSUMER_ITEM_FAILING, CONSUMER_PAUSED, CONSUMER_POSITION_LOST,
};
use tidewire_cluster::trace::DeliveryState;
use tidewire_cluster::{Batch, Claimed, ConsumerOptions, ErrorKind, Outcome, StreamStart};
use tidewire_tests::{ProblemFilter, ProblemQueries, virtual_time};
use tokio::time::{Instant, sleep, timeout};

use super::{SECOND, TREE, all_streams, cluster, create, started};

#[test]
fn a_consumer_continues_after_an_outage_of_five_minutes() {
    for is_shared in [false, true] {
        virtual_time(async {
            let world = started(1, 1).await;
            let (tree, began, attempts) = (world.tree(0), Instant::now(), Arc::new(Mutex::new(Vec::new())));
            let times = attempts.clone();
            let handling = tree.consume("c", all_streams(is_shared).retry_forever(), move |_, effects| {
                times.lock().push(began.elapsed().as_secs());
                effects.put("sent", "yes");
                async move {
                    if began.elapsed() < 300 * SECOND { Outcome::failed("no service") } else { Outcome::Ack }
                }
            });
            handling.await.expect("it starts");
            tree.stream("of/a").append("invoice").await.expect("appended");
            sleep(299 * SECOND).await;
            cluster(&world, 0).demand_problem(CONSUMER_ITEM_FAILING, &["of/a", "no service", "--stream"]);
            assert!(tree.get("sent").is_none());
            sleep(61 * SECOND).await;
            assert_eq!(*attempts.lock(), [0, 1, 3, 7, 15, 31, 63, 123, 183, 243, 303]);
            assert!(tree.get("sent").is_some());
            assert_eq!(cluster(&world, 0).problem_text(ProblemFilter::consumer("c")), "");
        });
    }
}

#[test]
fn a_bad_item_and_a_lost_position_hold_up_only_their_own_streams() {
    for is_shared in [false, true] {
        virtual_time(async {
            let world = started(2, 2).await;
            let (tree, site, remote) = (world.tree(0), cluster(&world, 0), world.tree(1).consumer("c"));
            create(&tree, "c", all_streams(is_shared)).await;
            let bad = tree.stream("of/a").append("bad").await.expect("appended");
            for (path, item) in [("of/a", "after bad"), ("of/b", "trimmed"), ("of/b", "after trimmed")] {
                tree.stream(path).append(item).await.expect("appended");
            }
            tree.stream("of/b").trim(2).await.expect("trimmed");
            let handling = tree.consume("c", all_streams(is_shared), |delivery, effects| async move {
                effects.put(delivery.item.value.clone(), "done");
                if delivery.item.value == "bad" { Outcome::failed("cannot parse") } else { Outcome::Ack }
            });
            handling.await.expect("it starts");
            sleep(20 * SECOND).await;
            assert!(site.has_problem(CONSUMER_PAUSED));

            remote.retry_forever().await.expect("resumed");
            let as_before =
                ConsumerOptions { lease_millis: 2_000, ..ConsumerOptions::new(all_streams(is_shared)) };
            assert!(!remote.create(as_before).await.expect("workers need no change"));
            sleep(100 * SECOND).await;
            tree.stream("of/c").append("good").await.expect("appended");
            sleep(3 * SECOND).await;
            let done = || ["good", "after bad", "after trimmed"].map(|key| tree.get(key).is_some());
            assert_eq!(done(), [true, false, false]);
            site.demand_problem(CONSUMER_ITEM_FAILING, &["of/a", "cannot parse"]);
            site.demand_problem(CONSUMER_POSITION_LOST, &["of/b"]);
            let traced =
                async || site.trace(TREE, format!("of/a/{bad}")).await.expect("traced").consumers.remove(0);
            assert_eq!(traced().await.reason.as_deref(), Some("cannot parse"));

            assert_eq!(remote.skip("").await.expect_err("two are stuck").kind(), ErrorKind::Conflict);
            assert_eq!(remote.skip_in("of/c", "").await.expect_err("it is done").kind(), ErrorKind::NotFound);
            remote.skip_in("of/b", "").await.expect("skipped");
            assert_eq!(remote.skip("").await.expect("one is stuck"), bad);
            sleep(SECOND).await;
            assert_eq!((done(), traced().await.state), ([true; 3], DeliveryState::SetAside));
            assert_eq!(site.problem_text(ProblemFilter::consumer("c")), "");
        });
    }
}

#[test]
fn workers_that_disappear_count_as_failures_and_never_pause_the_consumer() {
    for is_shared in [false, true] {
        virtual_time(async {
            let world = started(3, 1).await;
            let (tree, consumer) = (world.tree(0), world.tree(0).consumer("c"));
            create(&tree, "c", all_streams(is_shared).retry_forever()).await;
            tree.stream("of/a").append("crashes its worker").await.expect("appended");
            for attempt in 1..=22 {
                let claimed = consumer.claim_within("w", 70 * SECOND).await.expect("claimed");
                assert!(
                    matches!(&claimed, Claimed::Leased(lease) if lease.next.attempt == attempt),
                    "{claimed:?}"
                );
            }
            cluster(&world, 0).demand_problem(CONSUMER_ITEM_FAILING, &["21 times", "disappeared"]);

            // Skipping the item does not disturb the worker of another stream.
            let good = tree.stream("of/b").append("good").await.expect("appended");
            let Ok(Claimed::Leased(lease)) = consumer.claim_within("w", 9 * SECOND).await else {
                panic!("no lease")
            };
            consumer.skip_in("of/a", "").await.expect("skipped");
            consumer
                .settle(lease.epoch, ("of/b", good), &Outcome::Ack, Batch::new(), false)
                .await
                .expect("done");
            assert_eq!(consumer.claim("w").await.expect("claimed"), Claimed::Nothing);
        });
    }
}

#[test]
fn a_wake_stream_announces_each_retry_after_a_worker_disappeared() {
    for is_shared in [false, true] {
        virtual_time(async {
            let world = started(5, 1).await;
            let (tree, consumer) = (world.tree(0), world.tree(0).consumer("c"));
            tree.stream("wakes").append("{}").await.expect("appended");
            let mut wakes = tree.stream("wakes").read(StreamStart::Now).expect("readable");
            let options = ConsumerOptions::new(all_streams(is_shared).retry_forever());
            consumer
                .create(ConsumerOptions { wake_stream: "wakes".into(), ..options })
                .await
                .expect("created");
            tree.stream("of/a").append("crashes its worker").await.expect("appended");
            let mut leases = 0;
            for _ in 0..6 {
                timeout(100 * SECOND, wakes.next()).await.expect("another wake").expect("readable");
                leases += u32::from(matches!(consumer.claim("w").await, Ok(Claimed::Leased(_))));
            }
            assert_eq!(leases, 4);
        });
    }
}

#[test]
fn idle_consumers_are_not_examined_until_something_changes() {
    virtual_time(async {
        let world = started(4, 2).await;
        let (home, other) = (world.tree(0), world.tree(1));
        create(&home, "c", all_streams(false)).await;
        sleep(100 * SECOND).await;
        assert!(
            home.consumer_admin().active_consumers().is_empty()
                && other.consumer_admin().active_consumers().is_empty()
        );
        other.consumer("c").pause("maintenance").await.expect("paused");
        sleep(100 * SECOND).await;
        assert!((0..2).all(|at| cluster(&world, at).has_problem(CONSUMER_PAUSED)));
        other.consumer("c").resume().await.expect("resumed");
        sleep(100 * SECOND).await;
        other.stream("of/a").append("item").await.expect("appended");
        for wait in [SECOND, 100 * SECOND] {
            sleep(wait).await;
            assert_eq!(home.consumers_without_worker(9).len(), 1);
        }
    });
}
