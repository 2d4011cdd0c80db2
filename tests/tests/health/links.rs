//! Long faults of links, of the writes that they carry, and of seeds.

use tidewire_cluster::status::{HealthState, ProblemSubject, problem_kinds};
use tidewire_core::disk::DiskOperation;
use tidewire_core::limits::Limits;
use tidewire_tests::{Edge, ProblemFilter, WorkKind, World, virtual_time};
use tokio::time::{Instant, sleep};

use super::{SECOND, STUCK_SECONDS, demand_recovery, demand_stall, health, watched, write_for};

fn held_back(origin: &str) -> ProblemFilter {
    ProblemFilter::of(problem_kinds::WRITES_HELD_BACK, ProblemSubject::of_tree("t").origin(origin))
}

fn cut(world: &World, one: usize, other: usize) {
    world.network.cut(world.sites[one].id(), world.sites[other].id());
}

#[test]
fn f42_an_unreachable_peer_is_reported_once_writes_wait_for_it() {
    virtual_time(async {
        let mut world = watched(World::new(1, 2)).await;
        cut(&world, 0, 1);
        sleep(90 * SECOND).await;
        assert_eq!(health(&world, 0).state, HealthState::Ok, "there is nothing to send");
        write_for(&world, &[0], STUCK_SECONDS).await;
        demand_stall(
            &world,
            0,
            WorkKind::Sending,
            ProblemFilter::link("b"),
            &["66 records to send", "no answer", "reachable"],
        );
        assert_eq!(world.sites[0].cluster().expect("it runs").readiness(true).problems, []);
        demand_recovery(&mut world).await;
    });
}

#[test]
fn a_link_that_is_always_behind_but_moving_is_healthy() {
    virtual_time(async {
        let world = watched(World::new(2, 2)).await;
        world.network.set_delay(world.sites[0].id(), world.sites[1].id(), 2 * SECOND, 2 * SECOND);
        for _ in 0..12 {
            write_for(&world, &[0, 1], 10).await;
            let status = world.sites[0].cluster().expect("it runs").status();
            assert!(status.peers.iter().any(|link| link.lag.entries > 0), "{:?}", status.peers);
            assert_eq!(status.health.reasons, [""; 0]);
        }
    });
}

#[test]
fn both_ends_of_a_paused_link_say_where_to_resume_it() {
    virtual_time(async {
        let mut world = watched(World::new(3, 2)).await;
        let a = world.sites[0].cluster().expect("it runs").clone();
        a.pause_peer("b").await.expect("paused");
        write_for(&world, &[0, 1], STUCK_SECONDS).await;
        demand_stall(&world, 0, WorkKind::Sending, ProblemFilter::link("b"), &["`tidewire peers resume b`"]);
        demand_stall(
            &world,
            1,
            WorkKind::Sending,
            ProblemFilter::link("a"),
            &["`tidewire peers resume b` on a"],
        );
        a.resume_peer("b").await.expect("resumed");
        demand_recovery(&mut world).await;
    });
}

#[test]
fn both_ends_of_a_link_report_a_receiver_that_cannot_write_its_log() {
    virtual_time(async {
        let mut world = watched(World::new(4, 2)).await;
        write_for(&world, &[0], 2).await;
        world.sites[1].faults.fail_all(DiskOperation::Sync);
        write_for(&world, &[0], STUCK_SECONDS).await;
        demand_stall(&world, 0, WorkKind::Sending, ProblemFilter::link("b"), &["log_failing"]);
        demand_stall(
            &world,
            1,
            WorkKind::Receiving,
            ProblemFilter::link("a"),
            &["to receive", "log_failing"],
        );
        demand_recovery(&mut world).await;
    });
}

#[test]
fn writes_that_wait_for_their_causes_name_the_missing_site_even_after_their_sender_is_gone() {
    virtual_time(async {
        let mut world = watched(World::new(5, 3)).await;
        cut(&world, 0, 2);
        write_for(&world, &[0], 1).await;
        write_for(&world, &[1], STUCK_SECONDS).await;
        demand_stall(
            &world,
            2,
            WorkKind::Receiving,
            held_back("b"),
            &["writes from a, which is unreachable", "`tidewire peers retire a`"],
        );
        demand_stall(&world, 1, WorkKind::Sending, ProblemFilter::link("c"), &["holding back"]);
        world.sites[1].crash().await;
        sleep(70 * SECOND).await;
        demand_stall(&world, 2, WorkKind::Receiving, ProblemFilter::link("b"), &["b is not connected"]);
        demand_recovery(&mut world).await;
    });
}

#[test]
fn waiting_writes_count_as_lag_after_their_sender_has_lost_them_in_a_restore() {
    virtual_time(async {
        let mut world = watched(World::new(10, 3)).await;
        let backup = world.sites[1].take_backup().await.expect("a backup");
        cut(&world, 0, 2);
        write_for(&world, &[0], 1).await;
        // Only c receives the writes of b, which depend on the one from a.
        cut(&world, 0, 1);
        write_for(&world, &[1], 2).await;
        world.sites[1].crash().await;
        world.sites[1].restore_backup(backup).await;
        world.start(1).await;
        sleep(70 * SECOND).await;
        demand_stall(&world, 2, WorkKind::Receiving, ProblemFilter::link("b"), &["2 records to receive"]);
        demand_stall(&world, 2, WorkKind::Receiving, held_back("b"), &["a, which is unreachable"]);
        demand_recovery(&mut world).await;
        assert_eq!(world.tree(1).get("key-1").expect("recovered from c").value, "1");
    });
}

#[test]
fn a_link_that_delivers_just_before_a_slow_shutdown_of_its_peer_is_not_stuck() {
    virtual_time(async {
        let mut world = watched(World::new(11, 3)).await;
        world.cluster(0).pause_peer("b").await.expect("paused");
        write_for(&world, &[0], STUCK_SECONDS).await;
        demand_stall(&world, 0, WorkKind::Sending, ProblemFilter::link("b"), &["paused"]);
        // The shutdown of b waits for c to acknowledge this write.
        cut(&world, 1, 2);
        world.tree(1).put("last", "v").await.expect("written");
        // The watcher does not measure between the delivery and the shutdown.
        world.cluster(0).resume_peer("b").await.expect("resumed");
        sleep(SECOND / 2).await;
        assert_eq!(world.tree(1).get("key-0").expect("delivered").value, "65");
        let began = Instant::now();
        world.sites[1].stop().await;
        assert!(began.elapsed() >= 5 * SECOND, "the shutdown took only {:?}", began.elapsed());
        world.demand_no_silent_stall();
    });
}

#[test]
fn a_stuck_link_is_reported_although_another_relay_delivers_the_origin_that_it_forwards() {
    virtual_time(async {
        // The fifth site is the other relay.
        let [sender, receiver, origin, paused] = [0, 1, 2, 3];
        let mut world = watched(World::with_default_peers(9, 5, &Limits::tiny())).await;
        let pausing = [receiver, origin].map(|at| world.sites[at].cluster().expect("it runs").clone());
        for cluster in &pausing {
            cluster.pause_peer("d").await.expect("paused");
        }
        cut(&world, origin, receiver);
        write_for(&world, &[origin], 10).await;
        // The sender's write depends on one that the receiver cannot get, and blocks the link.
        write_for(&world, &[paused], 1).await;
        write_for(&world, &[sender], 1).await;
        write_for(&world, &[origin], STUCK_SECONDS + 4).await;
        assert_eq!(world.tree(receiver).get("key-2").expect("forwarded").value, "69");
        demand_stall(&world, sender, WorkKind::Sending, ProblemFilter::link("b"), &["holding back"]);
        demand_stall(&world, receiver, WorkKind::Receiving, ProblemFilter::link("a"), &["to receive"]);
        for cluster in &pausing {
            cluster.resume_peer("d").await.expect("resumed");
        }
        demand_recovery(&mut world).await;
    });
}

#[test]
fn a_relay_reports_the_first_writes_of_an_origin_that_it_cannot_forward() {
    virtual_time(async {
        let chain = [(0, 1), (1, 2)].map(|(from, to)| Edge { from, to, forward: true });
        let mut world = World::of_edges(6, 3, &chain, &Limits::tiny());
        // The session from b to c opens before b has heard of a.
        world.start(2).await;
        world.start(1).await;
        sleep(5 * SECOND).await;
        cut(&world, 1, 2);
        let mut world = watched(world).await;
        write_for(&world, &[0], STUCK_SECONDS).await;
        demand_stall(&world, 1, WorkKind::Sending, ProblemFilter::link("c"), &["to send"]);
        world.heal().await;
        world.demand_convergence(120 * SECOND).await;
        assert_eq!(health(&world, 1).reasons, [""; 0]);
    });
}

#[test]
fn a_seed_that_does_not_arrive_is_reported() {
    virtual_time(async {
        let mut world = watched(World::new(7, 2)).await;
        write_for(&world, &[0], 2).await;
        cut(&world, 0, 1);
        world.sites[1].cluster().expect("it runs").reseed("a", None).await.expect("requested");
        sleep(70 * SECOND).await;
        demand_stall(
            &world,
            1,
            WorkKind::Seed,
            problem_kinds::RESEEDING,
            &["waiting for a to send a snapshot", "tidewire peers list"],
        );
        demand_recovery(&mut world).await;
    });
}

#[test]
fn a_dead_letter_is_reported_until_it_is_settled() {
    virtual_time(async {
        let mut world = World::new(8, 2);
        world.sites[1].limit(|limits| limits.max_record_bytes = 2_048);
        let world = watched(world).await;
        world.tree(0).put("large", vec![1; 4_096]).await.expect("written");
        sleep(70 * SECOND).await;
        demand_stall(
            &world,
            1,
            WorkKind::DeadLetters,
            problem_kinds::DEAD_LETTERS,
            &["1 record", "`tidewire dead-letters list t`"],
        );
        let tree = world.tree(1);
        tree.drop_letter(tree.dead_letters()[0].dot()).await.expect("dropped");
        assert_eq!(health(&world, 1).reasons, [""; 0]);
    });
}

#[test]
fn a_page_that_arrives_after_the_end_of_its_session_is_reported_by_its_sender() {
    virtual_time(async {
        let mut world = watched(World::new(4, 2)).await;
        world.network.set_delay(world.sites[0].id(), world.sites[1].id(), SECOND / 5, SECOND / 5);
        world.tree(1).put("in transit", "1").await.expect("written");
        sleep(SECOND / 10).await;
        world.cluster(0).pause_peer("b").await.expect("paused");
        sleep(SECOND).await;
        cut(&world, 0, 1);
        world.cluster(0).resume_peer("b").await.expect("resumed");
        sleep(70 * SECOND).await;
        demand_stall(&world, 1, WorkKind::Sending, ProblemFilter::link("a"), &[]);
        assert!(!world.stalls().contains(&(0, WorkKind::Receiving)), "a has never accepted the page");
        demand_recovery(&mut world).await;
    });
}
