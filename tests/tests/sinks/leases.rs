//! The rules of a consumer's lease, each at the moment at which it counts. The items come from another site.

use std::time::Duration;

use tidewire_cluster::{
    Batch, Claimed, Consumer, ConsumerOptions, Delivery, Effects, Error, ErrorDetail, Lease, Outcome, Source,
    StreamPosition,
};
use tidewire_tests::{World, seeds, virtual_time};
use tokio::time::{sleep, timeout};

const LEASE: Duration = Duration::from_secs(1);
/// The site that gives the leases.
const HOME: usize = 2;
const ITEMS: u64 = 4;

fn options() -> ConsumerOptions {
    ConsumerOptions { lease_millis: 1_000, ..ConsumerOptions::new(Source::stream("s")) }
}

/// Runs a claim with each seed on a consumer that has all its items before it.
fn with_consumer(claim: impl AsyncFn(&mut World, Consumer)) {
    for seed in seeds(10) {
        virtual_time(async {
            let mut world = World::of_three(seed).await;
            for item in 0..ITEMS {
                world.tree(0).stream("s").append(item.to_string()).await.expect("appended");
            }
            let consumer = world.tree(HOME).consumer("c");
            consumer.create(options()).await.expect("created");
            world.recover().await;
            claim(&mut world, consumer).await;
        });
    }
}

/// The consumer, after its home was killed by this chance.
async fn perhaps_killed(world: &mut World, chance: f64) -> Consumer {
    if world.random.chance(chance) {
        world.kill_and_start(HOME).await;
    }
    world.tree(HOME).consumer("c")
}

async fn leased(consumer: &Consumer) -> Lease {
    match consumer.claim_within("worker", 10 * LEASE).await.expect("claimed") {
        Claimed::Leased(lease) => lease,
        other => unreachable!("there is an item to claim: {other:?}"),
    }
}

/// Ends the first item of a lease, with an effect.
async fn settle(consumer: &Consumer, lease: &Lease, outcome: Outcome) -> Result<Option<Delivery>, Error> {
    let mut effects = Batch::new();
    effects.put("effect", "done");
    consumer.settle(lease.epoch, ("s", lease.next.item.position), &outcome, effects, true).await
}

async fn checkpoint(consumer: &Consumer) -> u64 {
    consumer.streams(1).await.expect("listed")[0].acknowledged.map_or(0, |position| position.number)
}

#[test]
fn a_former_holder_ends_no_item() {
    with_consumer(async |world, consumer| {
        let former = leased(&consumer).await;
        sleep(2 * LEASE).await;
        // First while the next claim is on its way into the log, then after it.
        let (next, racing) = futures::join!(leased(&consumer), settle(&consumer, &former, Outcome::Ack));
        let consumer = perhaps_killed(world, 0.5).await;
        for late in [racing, settle(&consumer, &former, Outcome::Ack).await] {
            assert_eq!(late.expect_err("its lease is over").detail(), Some(ErrorDetail::Fenced));
        }
        assert_eq!((world.tree(HOME).get("effect"), checkpoint(&consumer).await), (None, 0));
        settle(&consumer, &next, Outcome::Ack).await.expect("it holds the lease");
    });
}

#[test]
fn a_kill_leaves_an_effect_and_its_checkpoint_or_neither() {
    with_consumer(async |world, consumer| {
        let lease = leased(&consumer).await;
        _ = timeout(Duration::from_millis(world.seed % 10), settle(&consumer, &lease, Outcome::Ack)).await;
        let consumer = perhaps_killed(world, 1.0).await;
        world.recover().await;
        for at in 0..3 {
            assert_eq!(u64::from(world.tree(at).get("effect").is_some()), checkpoint(&consumer).await);
        }
    });
}

#[test]
fn no_lease_epoch_is_given_twice() {
    with_consumer(async |world, mut consumer| {
        let mut last = 0;
        for _ in 0..4 {
            for _ in 0..3 {
                let lease = leased(&consumer).await;
                assert!(lease.epoch > last, "{} after {last}", lease.epoch);
                last = lease.epoch;
                settle(&consumer, &lease, Outcome::Release).await.expect("given back");
            }
            consumer.remove().await.expect("removed");
            world.sites[HOME].clock.set_offset(-i64::try_from(world.random.below(2_000)).expect("small"));
            consumer = perhaps_killed(world, 0.5).await;
            consumer.create(options()).await.expect("created anew");
        }
    });
}

#[test]
fn a_checkpoint_only_rises_and_at_most_to_the_end() {
    with_consumer(async |world, consumer| {
        let (lease, mut reached) = (leased(&consumer).await, 0);
        for _ in 0..8 {
            let (consumer, number) = (perhaps_killed(world, 0.2).await, 1 + world.random.below(ITEMS + 2));
            let done = [("s".to_owned(), StreamPosition { number, ..lease.next.item.position })];
            let is_taken = consumer.acknowledge(lease.epoch, &done, false).await.is_ok();
            assert_eq!(is_taken, (reached..=ITEMS).contains(&number), "{number} after {reached}");
            reached = if is_taken { number } else { reached };
            assert_eq!(checkpoint(&consumer).await, reached);
        }
    });
}

#[test]
fn a_stop_is_between_items() {
    with_consumer(async |world, consumer| {
        let (begins, begun) = std::sync::mpsc::sync_channel(100);
        let handler = move |item: Delivery, effects: Effects| {
            begins.send(item.item.position.number).expect("heard");
            async move {
                sleep(Duration::from_millis(20)).await;
                effects.append("done", item.item.value);
                Outcome::Ack
            }
        };
        let handling = world.tree(HOME).consume("c", options().source, handler).await.expect("handles");
        sleep(Duration::from_millis(world.random.below(45))).await;
        handling.stop().await;
        let done =
            world.tree(HOME).stream("done").info().expect("readable").map_or(0, |info| info.last.number);
        assert_eq!(begun.try_iter().collect::<Vec<_>>(), (1..=done).collect::<Vec<_>>());
        let next = leased(&consumer).await.next;
        assert_eq!((next.item.position.number, next.attempt), (done + 1, 1));
    });
}

#[test]
fn a_failure_stops_at_its_item() {
    with_consumer(async |world, mut consumer| {
        for _ in 0..5 {
            let lease = leased(&consumer).await;
            assert_eq!(lease.next.item.position.number, 1);
            let failed = Outcome::Retry { error: "no".into(), after: Some(LEASE / 10) };
            assert_eq!(settle(&consumer, &lease, failed).await.expect("noted"), None);
            consumer = perhaps_killed(world, 0.3).await;
        }
        assert!(matches!(consumer.claim("worker").await, Ok(Claimed::Paused(_))));
        assert_eq!(world.tree(HOME).get("effect"), None);
        consumer.skip("hopeless").await.expect("passed over");
        assert_eq!(leased(&consumer).await.next.item.position.number, 2);
        world.recover().await;
        let skipped = world.tree(0).consumer("c").skipped(9).expect("readable");
        let skipped: Vec<_> = skipped.iter().map(|item| (item.position.number, &*item.reason)).collect();
        assert_eq!(skipped, [(1, "hopeless")]);
    });
}

#[test]
fn every_attempt_is_counted() {
    with_consumer(async |world, mut consumer| {
        let lease = leased(&consumer).await;
        settle(&consumer, &lease, Outcome::Ack).await.expect("ended").expect("the first attempt at the next");
        let mut vanished = 1;
        while vanished < 20 {
            consumer = perhaps_killed(world, 0.1).await;
            let lease = leased(&consumer).await;
            assert_eq!((lease.next.item.position.number, lease.next.attempt), (2, vanished + 1));
            if world.random.chance(0.3) {
                settle(&consumer, &lease, Outcome::Release).await.expect("given back");
            } else {
                vanished += 1;
            }
        }
        assert!(matches!(consumer.claim_within("worker", 3 * LEASE).await, Ok(Claimed::Paused(_))));
    });
}

#[test]
fn an_idle_consumer_misses_no_append() {
    with_consumer(async |world, consumer| {
        let (there, here) = (world.tree(0).stream("s"), world.tree(HOME).stream("s"));
        let pause = || sleep(Duration::from_millis(world.random.below(25)));
        let mut lease = leased(&consumer).await;
        for _ in 0..20 {
            let last = here.existing().expect("there").last;
            let gives_back = async {
                pause().await;
                let has_more = consumer.acknowledge(lease.epoch, &[("s".to_owned(), last)], true).await;
                assert_eq!(has_more.expect("given back"), here.existing().expect("there").last > last);
            };
            let appends = async {
                pause().await;
                there.append("more").await.expect("appended")
            };
            // Sooner than a worker looks again by itself.
            let (next, (), position) =
                futures::join!(timeout(LEASE / 2, leased(&consumer)), gives_back, appends);
            lease = next.expect("the worker that waits is woken");
            assert_eq!(lease.next.item.position, position);
        }
    });
}
