//! A relay does not carry an origin at first, and its own writes wait for that origin: all goes on once it can be carried.

use std::time::Duration;

use tidewire_cluster::config::{Forward, TreeRight};
use tidewire_cluster::status::Direction;
use tidewire_core::disk::DiskOperation;
use tidewire_core::limits::Limits;
use tidewire_core::sink::PumpSettings;
use tidewire_tests::{Edge, World, seeds, virtual_time};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);
const ORIGIN: usize = 0;
const RELAY: usize = 1;
const TAKER: usize = 2;

/// a ships to b, b to a and to c. A few writes fill the room that c has for those that wait.
fn chain(seed: u64, forward: Forward) -> World {
    let limits = Limits { apply_buffer_bytes: 600 + seed % 5 * 1_000, ..Limits::tiny() };
    let edge = |from, to| Edge { from, to, forward: false };
    let mut world = World::of_edges(seed, 3, &[edge(ORIGIN, RELAY), edge(RELAY, ORIGIN)], &limits);
    let taker = world.sites[TAKER].id().clone();
    world.sites[RELAY].link(&taker, true, forward);
    world
}

/// Writes of the origin and of the relay in turns, each after the last one has arrived.
async fn causes_and_effects(world: &World) {
    for number in 0..80 {
        let tree = world.sites[[ORIGIN, RELAY][number % 2]].tree().expect("it runs");
        let value = vec![7; usize::try_from(world.random.below(300)).expect("small")];
        tree.put(format!("k{number}"), value).await.expect("written");
        sleep(SECOND / 25).await;
    }
}

/// What the relay and the taker say of their link.
fn reasons(world: &World) -> [String; 2] {
    [(RELAY, "c", Direction::Send), (TAKER, "b", Direction::Receive)].map(|(at, peer, direction)| {
        let links = world.sites[at].cluster().expect("it runs").status().peers;
        let link = links.into_iter().find(|link| link.id == peer && link.direction == direction);
        link.and_then(|link| link.reason).unwrap_or_default()
    })
}

#[test]
fn an_origin_that_a_failing_disk_could_not_enroll_is_carried_once_the_disk_works() {
    virtual_time(async {
        let mut world = chain(1, Forward::Always);
        world.start(RELAY).await;
        world.start(TAKER).await;
        sleep(2 * SECOND).await;
        world.sites[TAKER].faults.fail_all(DiskOperation::Write);
        world.start(ORIGIN).await;
        causes_and_effects(&world).await;
        let said = reasons(&world);
        world.sites[TAKER].faults.heal();
        world.demand_convergence(15 * SECOND).await;
        assert!(said.iter().all(|reason| reason.contains("cannot be written")), "{said:?}");
    });
}

#[test]
fn what_a_relay_is_asked_for_gets_in_though_its_own_writes_fill_the_buffer() {
    for seed in seeds(10) {
        virtual_time(async {
            let mut world = chain(seed, Forward::OnDemand);
            world.start_all().await;
            causes_and_effects(&world).await;
            assert!(reasons(&world)[1].contains("for writes from a"), "{:?}", reasons(&world));
            world.demand_convergence(20 * SECOND).await;
            world.demand_causal_order().await;
        });
    }
}

/// From its next start the taker does not let the origin write.
fn bar_origin(world: &mut World) {
    let origin = world.sites[ORIGIN].id().clone();
    let right = TreeRight { tree: "t".to_owned(), read: true, write: false };
    world.sites[TAKER].exchange(&origin, |peer| peer.rights = vec![right.clone()]);
}

#[test]
fn a_link_that_waits_names_the_origin_that_is_left_out_and_goes_on_when_it_is_let_in() {
    virtual_time(async {
        let mut world = chain(0, Forward::Always);
        bar_origin(&mut world);
        world.start_all().await;
        causes_and_effects(&world).await;
        let shipped = world.sites[RELAY].counter("tidewire_shipped_records_total");
        sleep(100 * SECOND).await;
        assert_eq!(world.sites[RELAY].counter("tidewire_shipped_records_total"), shipped, "no new session");
        let [sends, takes] = reasons(&world);
        assert!(sends.contains("other sites") && sends.contains("of a are not forwarded"), "{sends}");
        assert!(
            takes.contains("s for writes from a") && takes.contains("from a are not accepted"),
            "{takes}"
        );

        let taker = world.sites[TAKER].cluster().expect("it runs");
        taker.remove_peer("a").await.expect("removed");
        taker.restart_peer("b").await.expect("restarted");
        world.demand_convergence(20 * SECOND).await;
    });
}

#[test]
fn an_origin_is_tried_again_though_the_relay_has_stopped_reading_its_log() {
    virtual_time(async {
        let mut world = chain(4, Forward::Always);
        bar_origin(&mut world);
        world.start_all().await;
        let [origin, relay] = [ORIGIN, RELAY].map(|at| world.sites[at].tree().expect("it runs"));
        origin.put("cause", "1").await.expect("written");
        sleep(SECOND).await;
        relay.put("effect", "1").await.expect("written");
        // More than the pump reads beyond the write that waits.
        for _ in 0..PumpSettings::default().window_bytes / 50_000 {
            origin.put("skipped", vec![7; 60_000]).await.expect("written");
        }
        sleep(20 * SECOND).await;
        // Its rights go with it, and no session ends for that.
        world.sites[TAKER].cluster().expect("it runs").remove_peer("a").await.expect("removed");
        world.demand_convergence(Duration::from_mins(11)).await;
    });
}
