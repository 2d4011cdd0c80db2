//! A sink with `failover_after` moves by itself, but only when it has to, and only to a site that can continue it.

use std::collections::BTreeSet;
use std::time::Duration;

use bytes::Bytes;
use tidewire_cluster::ErrorKind;
use tidewire_cluster::status::problem_kinds::SINK_FAILOVER_BLOCKED;
use tidewire_core::error::SinkErrorKind;
use tidewire_core::limits::Limits;
use tidewire_core::sink::{MemDestination, SinkCall, SinkFault};
use tidewire_tests::{ProblemQueries, SharedSink, Site, World, seeds, virtual_time};
use tokio::time::{Instant, sleep};

use super::owners::{SINK, TREE, cluster, demand_sink_problem, put, scenario, seconds, state, three_sites};

const AFTER: u64 = 10;
/// Long enough for the last standby to have had its turn.
const ALL_TURNS: u64 = AFTER + 20;

fn automatic() -> SharedSink {
    let mut sink = SharedSink::new(SINK, "a", 2);
    sink.options.settings.failover_after = Some(Duration::from_secs(AFTER));
    sink
}

/// Fails unless the site `at` knows this owner and epoch.
#[track_caller]
fn demand_owner(world: &World, sink: &SharedSink, at: usize, owner: &str, epoch: u64) {
    let status = sink.status(&world.sites[at]).expect("the site has the sink");
    let found = (status.owner.as_deref(), status.owner_epoch);
    assert_eq!(
        found,
        (Some(owner), Some(epoch)),
        "seed {}: {:#?}",
        world.seed,
        cluster(world, at).problems()
    );
}

/// Fails unless both standbys leave the sink to `a`, and give this reason.
#[track_caller]
fn demand_blocked(world: &World, sink: &SharedSink, reason: &str) {
    for at in [1, 2] {
        demand_owner(world, sink, at, "a", 1);
        demand_sink_problem(world, at, SINK_FAILOVER_BLOCKED, &[reason, "tidewire sinks takeover out"]);
    }
}

/// Delivers one write, and waits until the standbys know that.
async fn deliver_one(world: &World) {
    put(world, 0, "first", "1").await;
    seconds(4).await;
}

fn cut(world: &World, one: usize, other: usize) {
    world.network.cut(world.sites[one].id(), world.sites[other].id());
}

async fn restart(world: &mut World, sink: &SharedSink, at: usize) {
    world.kill_and_start(at).await;
    sink.add_to(&world.sites[at]).await;
}

/// Restarts the sites so that they accept neither writes nor reports through a relay.
async fn forbid_relays(world: &mut World, sink: &SharedSink) {
    let ids: Vec<_> = world.sites.iter().map(|site| site.id().clone()).collect();
    for at in 0..ids.len() {
        for id in &ids {
            world.sites[at]
                .exchange(id, |peer| (peer.forward, peer.accept_forwarded) = (false.into(), false));
        }
        restart(world, sink, at).await;
    }
    seconds(10).await;
}

#[test]
fn the_first_standby_takes_over_after_the_wait_and_nothing_moves_back() {
    scenario(&Limits::tiny(), automatic, async |world, sink| {
        deliver_one(world).await;
        world.sites[0].crash().await;
        seconds(120).await;
        demand_owner(world, sink, 1, "a", 1);
        assert!(!cluster(world, 1).has_problem(SINK_FAILOVER_BLOCKED), "there is nothing to deliver");

        put(world, 2, "k", "2").await;
        seconds(AFTER).await;
        demand_owner(world, sink, 1, "a", 1);
        seconds(4).await;
        demand_owner(world, sink, 2, "b", 2);
        sink.demand_complete(world).await;

        world.recover().await;
        sink.add_to_all(world).await;
        put(world, 0, "k", "3").await;
        seconds(120).await;
        for at in 0..3 {
            demand_owner(world, sink, at, "b", 2);
            assert_eq!(cluster(world, at).status().health.reasons, [""; 0]);
        }
        assert_eq!(sink.destination.changes().len(), 3);
    });
}

#[test]
fn a_sink_that_has_never_delivered_fails_over_too_but_not_without_the_setting() {
    for (is_set, owner, epoch) in [(true, "b", 2), (false, "a", 1)] {
        let sink = || if is_set { automatic() } else { SharedSink::new(SINK, "a", 2) };
        scenario(&Limits::tiny(), sink, async |world, sink| {
            world.sites[0].crash().await;
            put(world, 2, "k", "1").await;
            seconds(ALL_TURNS).await;
            demand_owner(world, sink, 2, owner, epoch);
        });
    }
}

#[test]
fn an_owner_that_is_heard_keeps_the_sink_even_through_a_relay() {
    scenario(&Limits::tiny(), automatic, async |world, sink| {
        deliver_one(world).await;
        sink.faults.order(SinkCall::Write, 0, SinkFault::Hang);
        put(world, 2, "k", "1").await;
        seconds(2 * ALL_TURNS).await;
        cut(world, 0, 1);
        for number in 0..2 * ALL_TURNS {
            put(world, 2, "k", &number.to_string()).await;
            seconds(1).await;
        }
        demand_owner(world, sink, 1, "a", 1);
    });
}

#[test]
fn an_owner_that_commits_keeps_the_sink_although_a_standby_cannot_hear_it() {
    scenario(&Limits::tiny(), automatic, async |world, sink| {
        forbid_relays(world, sink).await;
        cut(world, 0, 1);
        for number in 0..ALL_TURNS {
            put(world, 2, "k", &number.to_string()).await;
            seconds(4).await;
        }
        seconds(ALL_TURNS).await;
        demand_owner(world, sink, 1, "a", 1);
        assert!(!cluster(world, 1).has_problem(SINK_FAILOVER_BLOCKED));
    });
}

#[test]
fn a_standby_waits_until_it_has_reached_the_destination_and_a_replica_for_the_whole_time() {
    for hides_record in [false, true] {
        scenario(&Limits::tiny(), automatic, async |world, sink| {
            deliver_one(world).await;
            world.sites[0].crash().await;
            put(world, 2, "k", "1").await;
            seconds(1).await;
            sink.destination.hide_record(hides_record);
            if !hides_record {
                cut(world, 1, 2);
            }
            seconds(2 * ALL_TURNS).await;
            demand_blocked(world, sink, if hides_record { "cannot read" } else { "min_replicas is 2" });

            sink.destination.hide_record(false);
            world.network.heal_all();
            seconds(AFTER - 1).await;
            demand_owner(world, sink, 1, "a", 1);
            seconds(2 * ALL_TURNS).await;
            sink.demand_complete(world).await;
            assert!(!cluster(world, 2).has_problem(SINK_FAILOVER_BLOCKED));
        });
    }
}

#[test]
fn a_paused_or_halted_sink_does_not_move_even_after_its_standbys_restart() {
    for stoppage in ["paused", "halted"] {
        scenario(&Limits::tiny(), automatic, async |world, sink| {
            deliver_one(world).await;
            // This standby can learn of it only from the other one.
            world.sites[1].crash().await;
            if stoppage == "paused" {
                cluster(world, 0).pause_sink(TREE, SINK).await.expect("paused");
            } else {
                sink.faults.reject(|change| change.value == "refused");
            }
            put(world, 2, "k", "refused").await;
            seconds(4).await;
            assert_eq!(state(sink, world, 0), stoppage);
            world.sites[0].stop().await;
            sink.faults.heal();
            restart(world, sink, 2).await;
            world.start(1).await;
            sink.add_to(&world.sites[1]).await;
            seconds(2 * ALL_TURNS).await;
            demand_blocked(world, sink, stoppage);

            // Once the owner delivers again, its next failure moves the sink.
            world.recover().await;
            sink.add_to_all(world).await;
            cluster(world, 0).resume_sink(TREE, SINK).await.expect("resumed");
            sink.demand_complete(world).await;
            seconds(3).await;
            world.sites[0].stop().await;
            put(world, 2, "k", "2").await;
            seconds(ALL_TURNS).await;
            demand_owner(world, sink, 2, "b", 2);
        });
    }
}

#[test]
fn an_older_report_does_not_end_a_pause_and_an_older_pause_does_not_outlast_a_resume() {
    for is_resumed in [false, true] {
        scenario(&Limits::tiny(), automatic, async |world, sink| {
            deliver_one(world).await;
            if is_resumed {
                cluster(world, 0).pause_sink(TREE, SINK).await.expect("paused");
                seconds(4).await;
            }
            // From here on, `c` keeps a report that is out of date.
            world.isolate(2);
            if is_resumed {
                cluster(world, 0).resume_sink(TREE, SINK).await.expect("resumed");
            } else {
                cluster(world, 0).pause_sink(TREE, SINK).await.expect("paused");
            }
            seconds(4).await;
            world.sites[0].crash().await;
            restart(world, sink, 1).await;
            world.network.heal(world.sites[1].id(), world.sites[2].id());
            put(world, 1, "k", "1").await;
            seconds(3 * ALL_TURNS).await;
            if is_resumed {
                demand_owner(world, sink, 2, "b", 2);
            } else {
                demand_blocked(world, sink, "paused");
            }
        });
    }
}

#[test]
fn a_restart_of_the_owner_does_not_end_its_halt() {
    scenario(&Limits::tiny(), automatic, async |world, sink| {
        deliver_one(world).await;
        sink.faults.reject(|change| change.value == "refused");
        put(world, 2, "k", "refused").await;
        seconds(4).await;
        sink.faults.order(SinkCall::Resume, 0, SinkFault::Hang);
        restart(world, sink, 0).await;
        seconds(10).await;
        world.sites[0].crash().await;
        seconds(ALL_TURNS).await;
        demand_blocked(world, sink, "halted");
    });
}

#[test]
fn a_standby_that_loses_its_replica_during_the_wait_stays_one() {
    scenario(&Limits::tiny(), automatic, async |world, sink| {
        deliver_one(world).await;
        world.sites[0].crash().await;
        put(world, 2, "k", "1").await;
        seconds(4).await;
        cut(world, 1, 2);
        seconds(ALL_TURNS).await;
        demand_blocked(world, sink, "min_replicas is 2");
    });
}

#[test]
fn a_paused_standby_leaves_its_turn_to_the_next() {
    scenario(&Limits::tiny(), automatic, async |world, sink| {
        deliver_one(world).await;
        cluster(world, 1).pause_sink(TREE, SINK).await.expect("paused");
        world.sites[0].crash().await;
        put(world, 1, "k", "1").await;
        seconds(ALL_TURNS).await;
        demand_owner(world, sink, 1, "c", 2);
        sink.demand_complete(world).await;
    });
}

#[test]
fn a_standby_that_lacks_a_delivered_write_stays_one() {
    scenario(&Limits::tiny(), automatic, async |world, sink| {
        forbid_relays(world, sink).await;
        cluster(world, 2).pause_sink(TREE, SINK).await.expect("paused");
        cut(world, 0, 1);
        deliver_one(world).await;
        world.sites[0].crash().await;
        put(world, 1, "k", "1").await;
        seconds(2 * ALL_TURNS).await;
        demand_owner(world, sink, 1, "a", 1);
        demand_sink_problem(world, 1, SINK_FAILOVER_BLOCKED, &["lacks 1 of the writes from a"]);
    });
}

#[test]
fn a_destination_without_exact_watermarks_is_left_to_the_operator() {
    scenario(&Limits::tiny(), automatic, async |world, sink| {
        deliver_one(world).await;
        let copy = sink.destination.copy();
        deliver_one(world).await;
        world.sites[0].crash().await;
        sink.destination.restore(&copy);
        put(world, 2, "k", "1").await;
        seconds(2 * ALL_TURNS).await;
        demand_blocked(world, sink, "no exact watermarks");
        sink.take_over(&world.sites[1]).await.expect("a standby");
        sink.demand_equal(world).await;
    });
}

fn keeping_tombstones() -> Limits {
    Limits { reap_after: Duration::from_hours(1), ..Limits::tiny() }
}

/// Loses the owner, and seeds `b` with writes that the destination lacks. Leaves the sink paused on `c`.
async fn seed_the_first_standby(world: &mut World, deletes_a_range: bool) {
    put(world, 2, "first", "1").await;
    seconds(4).await;
    cluster(world, 2).pause_sink(TREE, SINK).await.expect("paused");
    cluster(world, 1).pause_sink(TREE, SINK).await.expect("paused");
    world.sites[0].crash().await;
    cut(world, 1, 2);
    put(world, 2, "k", "1").await;
    put(world, 2, "k", "2").await;
    if deletes_a_range {
        world.tree(2).delete_range("f", "g").await.expect("deleted");
    }
    cluster(world, 1).reseed("c", None).await.expect("a peer");
    world.network.heal_all();
    seconds(ALL_TURNS).await;
    cluster(world, 1).resume_sink(TREE, SINK).await.expect("resumed");
}

#[test]
fn a_freshly_seeded_standby_lets_one_with_a_log_go_first() {
    scenario(&keeping_tombstones(), automatic, async |world, sink| {
        seed_the_first_standby(world, false).await;
        cluster(world, 2).resume_sink(TREE, SINK).await.expect("resumed");
        seconds(ALL_TURNS).await;
        demand_owner(world, sink, 1, "c", 2);
        sink.demand_complete(world).await;
        assert_eq!(sink.destination.changes().len(), 3, "no value was skipped");
    });
}

#[test]
fn a_freshly_seeded_standby_takes_over_only_if_it_cannot_have_missed_a_delete() {
    for deletes_a_range in [false, true] {
        scenario(&keeping_tombstones(), automatic, async |world, sink| {
            seed_the_first_standby(world, deletes_a_range).await;
            seconds(ALL_TURNS).await;
            if deletes_a_range {
                demand_owner(world, sink, 1, "a", 1);
                demand_sink_problem(world, 1, SINK_FAILOVER_BLOCKED, &["may lack deletes"]);
            } else {
                demand_owner(world, sink, 1, "b", 2);
                sink.demand_complete(world).await;
            }
        });
    }
}

#[test]
fn a_takeover_outranks_an_owner_that_only_the_destination_names() {
    for seed in seeds(1) {
        virtual_time(async {
            let (mut world, sink) = (World::with_default_peers(seed, 4, &Limits::tiny()), automatic());
            world.start_all().await;
            sink.add_to_all(&world).await;
            seconds(3).await;
            deliver_one(&world).await;
            // `d` takes the sink, and is lost before any other site hears of it.
            world.sites[0].crash().await;
            world.isolate(3);
            sink.take_over(&world.sites[3]).await.expect("a standby");
            world.sites[3].crash().await;
            put(&world, 2, "k", "1").await;
            seconds(AFTER).await;
            demand_owner(&world, &sink, 1, "d", 2);
            seconds(ALL_TURNS).await;
            demand_owner(&world, &sink, 2, "b", 3);
            sink.demand_complete(&world).await;
        });
    }
}

/// Returns the times at which the epoch rises, as the site `c` sees it.
async fn takeovers_within(world: &World, sink: &SharedSink, duration: u64) -> Vec<Instant> {
    let epoch = || sink.status(&world.sites[2]).and_then(|status| status.owner_epoch);
    let (mut known, mut times) = (epoch(), Vec::new());
    for _ in 0..duration {
        seconds(1).await;
        if std::mem::replace(&mut known, epoch()) != known {
            times.push(Instant::now());
        }
    }
    times
}

#[test]
fn two_sites_that_cannot_hear_each_other_double_their_waits_until_one_delivers() {
    scenario(&Limits::tiny(), automatic, async |world, sink| {
        forbid_relays(world, sink).await;
        deliver_one(world).await;
        // Every run takes five times as long to start as the standbys wait at first.
        sink.faults.order(SinkCall::Write, 0, SinkFault::Fail(SinkErrorKind::Transient));
        sink.faults.order_next(SinkCall::Resume, 100, SinkFault::Late(Duration::from_secs(5 * AFTER)));
        put(world, 2, "k", "1").await;
        seconds(1).await;
        cut(world, 0, 1);
        let takeovers = takeovers_within(world, sink, 400).await;
        assert!((3..=7).contains(&takeovers.len()), "seed {}: {takeovers:?}", world.seed);
        assert_eq!(sink.destination.changes().len(), 2, "seed {}", world.seed);

        // The watermarks have advanced, so the next failure is noticed in the usual time.
        sink.faults.heal();
        world.recover().await;
        seconds(10).await;
        let owner = sink.owner(world).expect("all sites run");
        world.sites[owner].crash().await;
        put(world, 2, "k", "2").await;
        assert_eq!(takeovers_within(world, sink, AFTER + 4).await.len(), 1, "seed {}", world.seed);
        sink.demand_complete(world).await;
    });
}

#[test]
fn the_setting_needs_an_owner_two_replicas_and_a_destination_that_fences() {
    for seed in seeds(1) {
        virtual_time(async {
            let (world, sink) = (three_sites(seed, &Limits::tiny()).await, automatic());
            let (site, [mut alone, mut eager]) = (cluster(&world, 0), [(); 2].map(|()| sink.options.clone()));
            (alone.settings.owner, eager.settings.min_replicas) = (None, 1);
            let unfenced = MemDestination::new().sink();
            for (added, part) in [
                (site.add_sink_with(TREE, SINK, sink.destination.sink(), alone).await, "set owner"),
                (site.add_sink_with(TREE, SINK, sink.destination.sink(), eager).await, "min_replicas = 2"),
                (site.add_sink_with(TREE, SINK, unfenced, sink.options.clone()).await, "fences"),
            ] {
                let error = added.expect_err(part);
                assert!(error.kind() == ErrorKind::Invalid && error.to_string().contains(part), "{error}");
            }
        });
    }
}

/// Writes a new key on every running site twice a second, and adds the acknowledged ones to `written`.
async fn write_for(world: &World, duration: u64, written: &mut BTreeSet<Bytes>) {
    for _ in 0..2 * duration {
        for tree in world.sites.iter().filter_map(Site::tree) {
            let key = Bytes::from(format!("key-{}", written.len()));
            tree.put(key.clone(), "value").await.expect("no disk fails");
            written.insert(key);
        }
        sleep(Duration::from_millis(500)).await;
    }
}

#[test]
fn each_write_arrives_once_while_owners_fail_and_nobody_gives_a_command() {
    for seed in seeds(1) {
        virtual_time(async {
            let (mut world, sink) = (three_sites(seed, &Limits::tiny()).await, automatic());
            let mut written = BTreeSet::new();
            sink.add_to_all(&world).await;
            world.watch_stalls();
            for _ in 0..4 {
                write_for(&world, 3 + world.random.below(10), &mut written).await;
                let owner = sink.owner(&world).expect("all sites run");
                match world.random.below(4) {
                    0 => world.sites[owner].crash().await,
                    1 => world.sites[owner].stop().await,
                    2 => world.isolate(owner),
                    _ => {
                        // Its last writes reach only one of the standbys.
                        cut(&world, owner, (owner + 1) % 3);
                        write_for(&world, 1, &mut written).await;
                        world.sites[owner].crash().await;
                    }
                }
                // A short outage may end in the middle of a takeover.
                let is_long = world.random.chance(0.6);
                let outage = if is_long { 2 * ALL_TURNS } else { AFTER + world.random.below(6) };
                write_for(&world, outage, &mut written).await;
                let successor = sink.owner(&world).filter(|now| *now != owner);
                assert!(
                    !is_long || successor.is_some(),
                    "seed {seed}: {:#?}",
                    cluster(&world, (owner + 1) % 3).problems()
                );
                world.recover().await;
                sink.add_to_all(&world).await;
            }
            sink.demand_complete(&world).await;
            let mut arrived: Vec<Bytes> =
                sink.destination.changes().into_iter().map(|change| change.key).collect();
            arrived.sort();
            assert!(
                arrived.iter().eq(&written),
                "seed {seed}: {} of {} writes",
                arrived.len(),
                written.len()
            );
        });
    }
}
