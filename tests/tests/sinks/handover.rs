//! What a successor and a standby must know about the work that an owner has left unfinished.

use std::time::Duration;

use tidewire_cluster::status::problem_kinds;
use tidewire_cluster::{ErrorKind, KeyRange};
use tidewire_core::limits::Limits;
use tidewire_core::sink::SinkHost;
use tidewire_core::sink::{SinkCall, SinkFault};
use tidewire_tests::{SharedSink, World, forgetful, seeds, virtual_time};
use tokio::time::sleep;

use super::owners::{
    SINK, TREE, cluster, demand_sink_problem, owned_by_a, put, scenario, seconds, state, three_sites,
};

#[test]
fn a_sink_that_gains_an_owner_with_a_backlog_is_taken_over_from_the_log() {
    for seed in seeds(1) {
        virtual_time(async {
            let (mut world, mut sink) = (three_sites(seed, &Limits::tiny()).await, owned_by_a());
            let owner = sink.options.settings.owner.take();
            sink.add_to(&world.sites[0]).await;
            put(&world, 0, "delivered", "1").await;
            put(&world, 2, "k", "1").await;
            seconds(5).await;
            world.kill_and_start(0).await;
            sink.faults.reject(|change| change.value == "refused");
            put(&world, 0, "k", "refused").await;
            seconds(3).await;
            put(&world, 2, "k", "3").await;
            seconds(3).await;

            // The takeover comes before the owner's first transaction and its first checkpoint.
            sink.options.settings.owner = owner;
            sink.add_to_all(&world).await;
            for _ in 0..3_000 {
                let standby = sink.status(&world.sites[1]).expect("it runs");
                let has_report = world.tree(1).heard_sinks().iter().any(|(_, it)| it.progress.is_some());
                if state(&sink, &world, 0) == "halted" && standby.owner_epoch == Some(1) && has_report {
                    break;
                }
                sleep(Duration::from_millis(20)).await;
            }
            sink.faults.heal();
            sink.take_over(&world.sites[1]).await.expect("a standby");
            sink.demand_complete(&world).await;
            let changes = sink.destination.changes();
            let is_exact = changes.len() == 4 && changes.iter().all(|change| change.dot.is_some());
            assert!(is_exact, "seed {seed}: {changes:#?}");
        });
    }
}

/// Lets the owner deliver one more write and then stall for over a minute, with a write of site c pending.
async fn stall_the_owner(world: &World) {
    put(world, 0, "delivered", "1").await;
    seconds(3).await;
    cluster(world, 0).pause_sink(TREE, SINK).await.expect("paused");
    put(world, 2, "pending", "1").await;
    seconds(70).await;
}

/// Lets site c hear the owner's old progress, and then stops the owner. Fails unless c reports the whole stall at once.
async fn demand_stall_reported(world: &mut World) {
    for _ in 0..300 {
        sleep(Duration::from_millis(200)).await;
        if cluster(world, 2).problems().is_empty() {
            break;
        }
    }
    seconds(2).await;
    assert_eq!(cluster(world, 2).problems(), [], "the owner reports its pause");
    world.sites[0].crash().await;
    seconds(3).await;
    demand_sink_problem(world, 2, problem_kinds::SINK_WAITING, &["the owner a has not reported"]);
}

#[test]
fn a_standby_that_was_paused_does_not_mistake_old_progress_for_new() {
    scenario(&Limits::tiny(), owned_by_a, async |world, _| {
        cluster(world, 2).pause_sink(TREE, SINK).await.expect("paused");
        stall_the_owner(world).await;
        cluster(world, 2).resume_sink(TREE, SINK).await.expect("resumed");
        demand_stall_reported(world).await;
    });
}

#[test]
fn a_standby_that_was_cut_off_does_not_mistake_old_progress_for_new() {
    scenario(&Limits::tiny(), owned_by_a, async |world, _| {
        world.isolate(2);
        stall_the_owner(world).await;
        world.heal().await;
        demand_stall_reported(world).await;
    });
}

#[test]
fn dropping_a_write_that_a_former_owner_delivered_corrects_the_destination() {
    for seed in seeds(1) {
        for drops_as_standby in [false, true] {
            virtual_time(async {
                let (mut world, sink) = (World::new(seed, 3), owned_by_a());
                world.sites[1].limit(|limits| limits.max_record_bytes = 2_048);
                world.start_all().await;
                sink.add_to_all(&world).await;
                put(&world, 0, "replaced", "small").await;
                for key in ["replaced", "new"] {
                    put(&world, 0, key, &"x".repeat(4_096)).await;
                    seconds(30).await;
                }
                let drop_all = async |world: &World| {
                    let (tree, letters) = (world.tree(1), world.tree(1).dead_letters());
                    assert_eq!((letters.len(), sink.contents().len()), (2, 2), "seed {seed}");
                    for letter in letters {
                        tree.drop_letter(letter.dot()).await.expect("dropped");
                    }
                };
                if drops_as_standby {
                    drop_all(&world).await;
                    world.kill_and_start(1).await;
                    sink.add_to(&world.sites[1]).await;
                }
                sink.take_over(&world.sites[1]).await.expect("a standby");
                if !drops_as_standby {
                    seconds(5).await;
                    drop_all(&world).await;
                }
                sink.demand_equal(&world).await;
                assert_eq!(
                    sink.contents().into_iter().collect::<Vec<_>>(),
                    [("replaced".into(), "small".into())]
                );
            });
        }
    }
}

/// Site b takes over from a snapshot. The delivered writes of `new` and `replaced` are too large for it.
async fn take_over_with_dead_letters(seed: u64) -> (World, SharedSink) {
    let (mut world, sink) = (World::with_limits(seed, 3, &forgetful()), owned_by_a());
    world.sites[1].limit(|limits| limits.max_record_bytes = 2_048);
    world.start_all().await;
    sink.add_to(&world.sites[0]).await;
    // Once a tombstone is gone, a successor looks for stale keys in the destination.
    world.tree(0).delete("reaped").await.expect("deleted");
    seconds(10).await;
    world.isolate(1);
    put(&world, 0, "replaced", "small").await;
    cluster(&world, 1).reseed("a", None).await.expect("a is a peer");
    world.heal().await;
    seconds(10).await;
    for key in ["new", "replaced"] {
        put(&world, 0, key, &"x".repeat(4_096)).await;
        seconds(30).await;
    }
    assert_eq!((world.tree(1).dead_letters().len(), sink.contents().len()), (2, 2), "seed {seed}");
    cluster(&world, 0).pause_sink(TREE, SINK).await.expect("paused");
    put(&world, 1, "pending", "1").await;
    sink.add_to(&world.sites[1]).await;
    sink.take_over(&world.sites[1]).await.expect("a standby");
    seconds(5).await;
    assert_eq!(sink.contents().into_keys().collect::<Vec<_>>(), ["pending", "replaced"], "seed {seed}");
    let changes = sink.destination.changes();
    assert_eq!(changes.iter().filter(|change| change.key == "replaced").count(), 2, "seed {seed}");
    (world, sink)
}

/// Restarts site b with a higher limit, and replays its dead letters one at a time, in the order of their keys.
async fn replay_on_the_successor(world: &mut World, sink: &SharedSink) {
    world.sites[1].limit(|limits| limits.max_record_bytes = forgetful().max_record_bytes);
    world.kill_and_start(1).await;
    sink.add_to(&world.sites[1]).await;
    let mut letters = world.tree(1).dead_letters();
    letters.sort_by_key(|letter| letter.parsed().next().map(|record| record.key.to_vec()));
    for letter in letters {
        world.tree(1).replay_letter(letter.dot()).await.expect("replayed");
        seconds(30).await;
    }
}

#[test]
fn a_successor_delivers_a_covered_write_again_after_it_removed_the_key_as_stale() {
    for seed in seeds(1) {
        virtual_time(async {
            let (mut world, sink) = take_over_with_dead_letters(seed).await;
            // The replay of `new` must not bring back the older value of `replaced`.
            replay_on_the_successor(&mut world, &sink).await;
            sink.demand_complete(&world).await;
            assert_eq!(sink.contents().len(), 3, "seed {seed}");
        });
    }
}

#[test]
fn a_successor_delivers_a_covered_write_again_after_it_resent_an_older_value() {
    for seed in seeds(1) {
        virtual_time(async {
            let (mut world, sink) = take_over_with_dead_letters(seed).await;
            cluster(&world, 1).resend_sink(TREE, SINK, KeyRange::one("replaced")).await.expect("resent");
            assert_eq!(sink.contents()[&b"replaced"[..]], "small", "seed {seed}");
            replay_on_the_successor(&mut world, &sink).await;
            sink.demand_equal(&world).await;
            assert_eq!(sink.contents()[&b"replaced"[..]].len(), 4_096, "seed {seed}");
        });
    }
}

/// The owner delivers a range delete of `k1` and `k2`, but leaves out `k1`. It is lost with the only copy of the new
/// `k1` and of `more` other keys in the range.
async fn lose_the_writes_after_a_range_delete(world: &mut World, sink: &SharedSink, more: u32) {
    put(world, 0, "k1", "old").await;
    put(world, 0, "k2", "old").await;
    sink.demand_complete(world).await;
    cluster(world, 0).pause_sink(TREE, SINK).await.expect("paused");
    world.tree(0).delete_range("k", "l").await.expect("deleted");
    seconds(2).await;
    world.isolate(0);
    put(world, 0, "k1", "lost").await;
    for number in 0..more {
        put(world, 0, &format!("k0-{number}"), "lost").await;
    }
    cluster(world, 0).resume_sink(TREE, SINK).await.expect("resumed");
    seconds(2).await;
    assert_eq!(sink.contents().into_keys().collect::<Vec<_>>(), ["k1"]);
    world.sites[0].crash().await;
    sink.take_over(&world.sites[1]).await.expect("a standby");
    sink.demand_equal(world).await;
}

fn with_two_replicas() -> SharedSink {
    SharedSink::new(SINK, "a", 2).without_ranges()
}

#[test]
fn a_successor_sends_only_the_deletes_that_a_range_delete_left_out() {
    scenario(&Limits::tiny(), with_two_replicas, async |world, sink| {
        lose_the_writes_after_a_range_delete(world, sink, 3).await;
        sink.demand_each_change_once(world.seed);
    });
}

#[test]
fn a_successor_repeats_a_range_delete_that_left_out_too_many_keys_to_list() {
    scenario(&Limits::default(), with_two_replicas, async |world, sink| {
        lose_the_writes_after_a_range_delete(world, sink, 1_000).await;
    });
}

/// Pauses and resumes the sink in the middle of a long wait. Health must name the cause without a new grace period.
async fn demand_reported_after_a_pause(world: &World, at: usize, cause: &str) {
    seconds(40).await;
    cluster(world, at).pause_sink(TREE, SINK).await.expect("paused");
    cluster(world, at).resume_sink(TREE, SINK).await.expect("resumed");
    seconds(7).await;
    demand_sink_problem(world, at, problem_kinds::SINK_WAITING, &[cause]);
}

#[test]
fn a_pause_does_not_hide_that_a_takeover_is_waiting() {
    scenario(&Limits::tiny(), owned_by_a, async |world, sink| {
        world.isolate(1);
        put(world, 0, "k", "1").await;
        seconds(2).await;
        assert!(sink.take_over(&world.sites[1]).await.expect("a standby").waiting.is_some());
        demand_reported_after_a_pause(world, 1, "1 write from a").await;
    });
}

#[test]
fn neither_a_takeover_nor_a_pause_hides_that_snapshot_rows_are_waiting_for_replicas() {
    const CAUSE: &str = "until 2 sites have the next write";
    for seed in seeds(1) {
        virtual_time(async {
            let (world, sink) = (three_sites(seed, &Limits::tiny()).await, with_two_replicas());
            sink.add_to(&world.sites[0]).await;
            put(&world, 0, "seeded", "1").await;
            // A standby that is added after a seed has no position, so it takes over from a snapshot.
            cluster(&world, 1).reseed("a", None).await.expect("a is a peer");
            seconds(10).await;
            for (from, to) in [(0, 1), (1, 0), (1, 2), (2, 1)] {
                world.cut_tree(from, to, TREE);
            }
            put(&world, 0, "delivered", "1").await;
            put(&world, 1, "unreplicated", "1").await;
            seconds(3).await;
            sink.add_to(&world.sites[1]).await;
            assert!(sink.take_over(&world.sites[1]).await.expect("a standby").waiting.is_some());
            seconds(40).await;

            // The successor gets the missing write, but still cannot send its own.
            world.heal_tree(0, 1, TREE);
            for _ in 0..60 {
                seconds(1).await;
                if state(&sink, &world, 1) == "running" {
                    break;
                }
            }
            demand_sink_problem(&world, 1, problem_kinds::SINK_WAITING, &[CAUSE]);
            demand_reported_after_a_pause(&world, 1, CAUSE).await;
            world.heal_trees();
            sink.demand_complete(&world).await;
            seconds(30).await;
            assert_eq!(cluster(&world, 1).status().health.reasons, [""; 0], "seed {seed}");
        });
    }
}

#[test]
fn a_pause_does_not_hide_that_a_write_is_waiting_for_replicas() {
    scenario(&Limits::tiny(), with_two_replicas, async |world, _| {
        // A paused peer does not count as lost, so only the wait of the write is reported.
        for peer in ["b", "c"] {
            cluster(world, 0).pause_peer(peer).await.expect("paused");
        }
        put(world, 0, "k", "1").await;
        demand_reported_after_a_pause(world, 0, "until 2 sites have the next write").await;
    });
}

/// The owner delivers writes to a set and to `counters` counters with values that include its later writes. It is lost
/// with the only copy of those.
async fn lose_writes_that_delivered_values_include(world: &mut World, sink: &SharedSink, counters: u32) {
    let owner = world.tree(0);
    let increment_all = async |by| {
        for number in 0..counters {
            owner.increment(format!("counter-{number}"), by).await.expect("incremented");
        }
    };
    cluster(world, 0).pause_sink(TREE, SINK).await.expect("paused");
    world.tree(2).add("set", ["member"]).await.expect("added");
    increment_all(2).await;
    increment_all(3).await;
    seconds(5).await;
    world.isolate(0);
    owner.remove("set", ["member"]).await.expect("removed");
    increment_all(100).await;
    cluster(world, 0).resume_sink(TREE, SINK).await.expect("resumed");
    seconds(5).await;
    assert_eq!(sink.contents()[&b"counter-0"[..]], "105");
    assert!(!sink.contents().contains_key(&b"set\x1fmember"[..]));
    world.sites[0].crash().await;
    sink.take_over(&world.sites[1]).await.expect("a standby");
    sink.demand_complete(world).await;
    assert_eq!(sink.contents()[&b"counter-0"[..]], "5");
}

#[test]
fn a_successor_corrects_merged_values_that_included_lost_writes() {
    scenario(&Limits::tiny(), with_two_replicas, async |world, sink| {
        put(world, 0, "plain", "value").await;
        lose_writes_that_delivered_values_include(world, sink, 1).await;
        let changes = sink.destination.changes();
        let increments: Vec<_> =
            changes.iter().filter_map(|change| change.merged.as_ref()?.increment.as_deref()).collect();
        assert_eq!(increments, ["2", "3"]);
        assert_eq!(changes.iter().filter(|change| change.dot.is_none()).count(), 2, "one row for each value");
    });
}

#[test]
fn a_successor_delivers_every_key_if_too_many_merged_values_included_lost_writes() {
    scenario(&Limits::tiny(), with_two_replicas, async |world, sink| {
        lose_writes_that_delivered_values_include(world, sink, 1_010).await;
    });
}

#[test]
fn a_successor_delivers_a_row_that_was_skipped_for_a_lost_write() {
    for seed in seeds(1) {
        virtual_time(async {
            let (mut world, sink) = (three_sites(seed, &Limits::default()).await, with_two_replicas());
            // These keys fill the first page of rows.
            for number in 0..1_100 {
                put(&world, 0, &format!("k{number}"), "1").await;
            }
            put(&world, 0, "skipped", "old").await;
            seconds(5).await;
            // A sink that is added after a seed starts with a snapshot.
            cluster(&world, 0).reseed("b", None).await.expect("b is a peer");
            seconds(10).await;
            sink.faults.order(SinkCall::Write, 0, SinkFault::Late(Duration::from_secs(15)));
            sink.add_to_all(&world).await;
            seconds(8).await;
            put(&world, 0, "replicated", "1").await;
            seconds(3).await;
            world.isolate(0);
            put(&world, 0, "skipped", "lost").await;
            seconds(20).await;
            assert!(sink.contents().contains_key(&b"replicated"[..]), "seed {seed}");
            assert!(!sink.contents().contains_key(&b"skipped"[..]), "seed {seed}");

            world.sites[0].crash().await;
            sink.take_over(&world.sites[1]).await.expect("a standby");
            sink.demand_complete(&world).await;
            assert_eq!(sink.contents()[&b"skipped"[..]], "old", "seed {seed}");
        });
    }
}

#[test]
fn a_resend_is_not_confirmed_while_it_skips_a_key_for_an_unreplicated_write() {
    scenario(&Limits::tiny(), with_two_replicas, async |world, sink| {
        put(world, 0, "k", "old").await;
        sink.demand_complete(world).await;
        world.isolate(0);
        put(world, 0, "k", "new").await;
        let resent = cluster(world, 0).resend_sink(TREE, SINK, KeyRange::one("k")).await;
        assert_eq!(resent.expect_err("only a has the write").kind(), ErrorKind::Unavailable);
        world.heal().await;
        sink.demand_complete(world).await;
    });
}
