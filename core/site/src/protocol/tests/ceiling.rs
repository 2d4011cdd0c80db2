//! The clock's ceiling in the descriptor, tested with the real clock.

use std::time::Duration;

use tidewire_core::clock::{HybridClock, WallClock};
use tidewire_core::id::Hlc;
use tidewire_core::limits::Limits;
use tokio::time::{Instant, sleep};

use super::rig::{LEASE, TestSite, ms};

const YEAR_MILLIS: i64 = 365 * 24 * 3_600_000;

async fn tick(clock: &HybridClock) -> Hlc {
    clock.ready().await.unwrap();
    clock.tick().unwrap()
}

#[tokio::test(start_paused = true)]
async fn no_reading_lies_above_the_stored_ceiling() {
    let site = TestSite::new().await;
    let node = site.node("a");
    let owner = node.own().await;
    let clock = node.open_clock(&owner).await;
    tick(&clock).await;
    node.faults.set_away(true);
    let start = Instant::now();
    for _ in 0..40 {
        sleep(ms(200)).await;
        let _outage = clock.ready().await;
        assert!(clock.ceiling().get() <= site.descriptor(0).ceiling);
    }
    assert!(start.elapsed() <= ms(8_000) + 2 * LEASE, "callers do not each wait for the store");
    let error = clock.ready().await.unwrap_err();
    assert!(error.to_string().contains("the store is unreachable"), "{error}");

    node.faults.set_away(false);
    owner.lease().wait().await.unwrap();
    assert_eq!(tick(&clock).await.millis() / 2_000, node.clock.now_millis() / 2_000);
}

#[tokio::test(start_paused = true)]
async fn the_next_owner_starts_above_every_reading_even_if_its_clock_is_behind() {
    let site = TestSite::new().await;
    let (a, b) = (site.node("a"), site.node("b"));
    b.clock.shift_wall(-20_000);
    let former = a.own().await;
    let clock = a.open_clock(&former).await;
    tick(&clock).await;
    drop(former);
    let owner = b.own().await;
    assert!(tick(&b.open_clock(&owner).await).await > clock.ceiling());
}

#[tokio::test(start_paused = true)]
async fn a_running_clock_does_not_wait_for_swaps() {
    for peer_lead in [0, 10_000] {
        let site = TestSite::new().await;
        let node = site.node("a");
        let owner = node.own().await;
        let clock = node.open_clock(&owner).await;
        node.faults.set_delay(ms(50), ms(200));
        let hear_peer = || clock.observe(Hlc::from_millis(node.clock.now_millis() + peer_lead));
        hear_peer();
        tick(&clock).await;
        sleep(ms(1_500)).await;
        for _ in 0..100 {
            hear_peer();
            let start = Instant::now();
            tick(&clock).await;
            assert_eq!(start.elapsed(), Duration::ZERO, "peer lead {peer_lead}");
            sleep(ms(300)).await;
        }
        sleep(Duration::from_secs(120)).await;
        hear_peer();
        let start = Instant::now();
        tick(&clock).await;
        assert_eq!(start.elapsed(), Duration::ZERO, "after a long rest, with peer lead {peer_lead}");
    }
}

#[tokio::test(start_paused = true)]
async fn crashes_do_not_push_the_clock_ahead() {
    let site = TestSite::new().await;
    let node = site.node("a");
    for _ in 0..10 {
        let owner = node.own().await;
        let reading = tick(&node.open_clock(&owner).await).await;
        assert!(reading.millis() <= node.clock.now_millis() + 1_000);
        sleep(ms(3_000)).await;
    }
}

#[tokio::test(start_paused = true)]
async fn handovers_do_not_push_the_clock_ahead() {
    let site = TestSite::new().await;
    let node = site.node("a");
    let mut last = Hlc::ZERO;
    for round in 0..20 {
        let owner = node.own().await;
        let clock = node.open_clock(&owner).await;
        let start = Instant::now();
        let reading = tick(&clock).await;
        assert!(round == 0 || start.elapsed().is_zero(), "the seal covers the first reading");
        assert!(reading > last && reading.millis() <= node.clock.now_millis() + 1);
        last = reading;
        sleep(ms(10)).await;
        clock.close().await.unwrap();
        owner.release(None).await.unwrap();
        assert!(clock.ready().await.is_err() && clock.tick().is_err());
    }
}

#[tokio::test(start_paused = true)]
async fn a_release_without_closing_the_clock_keeps_the_ceiling_that_it_uses() {
    let site = TestSite::new().await;
    let node = site.node("a");
    let owner = node.own().await;
    let clock = node.open_clock(&owner).await;
    tick(&clock).await;
    owner.release(None).await.unwrap();
    assert_eq!(site.descriptor(0).ceiling, clock.ceiling().get());
}

#[tokio::test(start_paused = true)]
async fn a_wall_clock_that_jumps_ahead_does_not_reach_the_descriptor() {
    let site = TestSite::new().await;
    let node = site.node("a");
    let owner = node.own().await;
    let clock = node.open_clock(&owner).await;
    tick(&clock).await;
    let before = node.clock.now_millis();
    node.clock.shift_wall(10 * YEAR_MILLIS);
    for _ in 0..30 {
        sleep(ms(1_000)).await;
        assert!(clock.ready_to_write(&Limits::default()).await.is_err());
    }
    owner.release(None).await.unwrap();
    assert!(Hlc::new(site.descriptor(0).ceiling).millis() < before + 45_000);
}

#[tokio::test(start_paused = true)]
async fn an_accepted_clock_is_remembered_by_the_next_owner() {
    let site = TestSite::new().await;
    let (a, b) = (site.node("a"), site.node("b"));
    let former = a.own().await;
    let now = a.clock.now_millis();
    a.open_clock(&former).await.accepting().await.unwrap();
    drop(former);
    assert_eq!(b.own().await.ceiling().load_accepted().await.unwrap().millis(), now);
}
