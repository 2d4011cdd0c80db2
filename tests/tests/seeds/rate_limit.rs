//! A seed keeps to the peer's `rate_limit`, and neither side takes the waiting for a dead link.

use tidewire_cluster::config::ByteSize;
use tidewire_cluster::status::HealthState;
use tidewire_cluster::status::problem_kinds::LINK_STALLED;
use tidewire_core::limits::Limits;
use tidewire_tests::{ProblemQueries, WorkKind, World, virtual_time};
use tokio::time::{Instant, sleep};

use super::{RECEIVER, SECOND, SENDER, noise, until};

fn sent(world: &World) -> u64 {
    world.sites[SENDER].counter("tidewire_seed_sent_bytes_total")
}

/// Begins a seed of `size` bytes with a limit of `rate`.
async fn begin_seed(rate: u64, size: u64) -> World {
    let mut world = World::with_limits(1, 2, &Limits::default());
    let receiver = world.sites[RECEIVER].id().clone();
    world.sites[SENDER].exchange(&receiver, |peer| peer.rate_limit = ByteSize::new(rate));
    world.isolate(RECEIVER);
    world.start_all().await;
    for number in 0..size / 10_000 {
        world.tree(SENDER).put(format!("key {number}"), noise(&world, 10_000)).await.unwrap();
    }
    world.cluster(RECEIVER).reseed("a", None).await.unwrap();
    world.network.heal_all();
    until(&world, "the seed has begun", || sent(&world) > 0).await;
    world
}

/// Sends a seed, and checks how long it takes.
async fn seed_at(rate: u64, size: u64) {
    let mut world = begin_seed(rate, size).await;
    let began = Instant::now();
    sleep(10 * SECOND).await;
    assert_eq!(world.sites[SENDER].sum("tidewire_rate_limited", ""), 1.0);
    until(&world, "the seed is imported", || world.tree(RECEIVER).seed_wish().is_none()).await;
    // The last chunk, of at most 16 KiB, is sent at the start of its turn.
    let (took, expected) = (began.elapsed().as_secs(), (size - 16_384) / rate..=size * 21 / 20 / rate);
    assert!(expected.contains(&took), "{took} s instead of {expected:?}");
    assert!(sent(&world) <= size * 21 / 20, "{} bytes were sent", sent(&world));
    assert_eq!(world.sites[SENDER].counter("tidewire_seeds_resumed_total"), 0);
    world.demand_convergence(60 * SECOND).await;
}

#[test]
fn a_seed_keeps_to_a_rate_at_which_acknowledgements_are_minutes_apart() {
    virtual_time(seed_at(10_000, 2_500_000));
}

#[test]
fn a_seed_keeps_to_a_rate_at_which_chunks_are_a_minute_apart() {
    virtual_time(seed_at(250, 60_000));
}

#[test]
fn a_slow_seed_is_a_stalled_link_only_once_it_stops() {
    virtual_time(async {
        let mut world = begin_seed(250, 60_000).await;
        world.watch_stalls();
        for _ in 0..24 {
            sleep(5 * SECOND).await;
            for at in [SENDER, RECEIVER] {
                assert_eq!(world.cluster(at).problem_text(LINK_STALLED), "");
            }
            assert_eq!(world.cluster(RECEIVER).status().health.reasons, [""; 0]);
        }
        assert!(world.tree(RECEIVER).seed_wish().is_some());
        assert!(!world.stalls().contains(&(SENDER, WorkKind::Sending)));
        world.isolate(RECEIVER);
        until(&world, "the stall is reported", || world.cluster(SENDER).has_problem(LINK_STALLED)).await;
        sleep(10 * SECOND).await;
        assert_eq!(world.cluster(RECEIVER).status().health.state, HealthState::Degraded);
    });
}
