//! After a takeover, the destination equals the tree, or health says that it may not.

use tidewire_cluster::Start;
use tidewire_cluster::status::problem_kinds::SINK_MAY_DIFFER;
use tidewire_core::limits::Limits;
use tidewire_core::sink::{MemDestination, OnPoison};
use tidewire_tests::{SharedSink, World, forgetful, seeds, virtual_time};

use super::owners::{
    SINK, TREE, cluster, demand_sink_problem, owned_by_a, put, scenario, seconds, three_sites,
};

/// Site b deletes `k1`, and the paused owner a then deletes a range around it. Each applies its own write first.
async fn lose_a_delete_to_a_range_delete(world: &mut World, sink: &SharedSink) {
    put(world, 0, "k1", "old").await;
    put(world, 0, "k2", "old").await;
    sink.demand_complete(world).await;
    cluster(world, 0).pause_sink(TREE, SINK).await.expect("paused");
    world.isolate(0);
    world.tree(1).delete("k1").await.expect("deleted");
    seconds(1).await;
    world.tree(0).delete_range("k", "l").await.expect("deleted");
    world.heal().await;
    seconds(40).await;
}

#[test]
fn a_successor_deletes_a_left_out_key_that_it_had_deleted_before_the_range() {
    // With 1,000 more keys, the owner cannot list those that it leaves out.
    for (more, limits) in [(0, forgetful()), (1_000, Limits::default())] {
        let sink = || SharedSink::new(SINK, "a", 2).without_ranges();
        scenario(&limits, sink, async |world, sink| {
            lose_a_delete_to_a_range_delete(world, sink).await;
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
        });
    }
}

#[test]
fn a_standby_keeps_the_tombstone_of_a_delete_that_lost_to_an_undelivered_range() {
    let parks = || {
        let mut sink = owned_by_a().without_ranges();
        sink.options.settings.pump.on_poison = OnPoison::DeadLetter;
        sink
    };
    scenario(&forgetful(), parks, async |world, sink| {
        lose_a_delete_to_a_range_delete(world, sink).await;
        sink.faults.reject(|change| change.end_key.is_some());
        cluster(world, 0).resume_sink(TREE, SINK).await.expect("resumed");
        seconds(60).await;
        assert_eq!(sink.contents().len(), 2);
        sink.faults.heal();
        sink.take_over(&world.sites[1]).await.expect("a standby");
        sink.demand_equal(world).await;
    });
}

#[test]
fn a_successor_corrects_a_counter_that_included_a_lost_write_without_min_replicas() {
    let commits_each_batch = || {
        let mut sink = owned_by_a();
        sink.options.settings.pump.window_bytes = 1;
        sink
    };
    scenario(&Limits::tiny(), commits_each_batch, async |world, sink| {
        cluster(world, 0).pause_sink(TREE, SINK).await.expect("paused");
        world.tree(0).increment("n", 5).await.expect("incremented");
        seconds(2).await;
        put(world, 0, "other", "refused").await;
        seconds(2).await;
        world.isolate(0);
        world.tree(0).increment("n", 100).await.expect("incremented");
        // The owner halts between the two increments.
        sink.faults.reject(|change| change.value == "refused");
        cluster(world, 0).resume_sink(TREE, SINK).await.expect("resumed");
        seconds(10).await;
        assert_eq!(sink.contents()[&b"n"[..]], "105");
        world.sites[0].crash().await;
        sink.faults.heal();
        sink.take_over(&world.sites[1]).await.expect("a standby");
        sink.demand_complete(world).await;
    });
}

async fn add_unfenced(world: &World, at: usize, destination: &MemDestination) {
    let added = cluster(world, at).add_sink_with(TREE, SINK, destination.sink(), owned_by_a().options);
    added.await.expect("a new sink");
}

/// Runs a scenario with a sink that cannot fence its former owner, and that has delivered `k`.
fn unfenced_scenario(run: impl AsyncFn(&mut World, &MemDestination)) {
    for seed in seeds(1) {
        virtual_time(async {
            let (mut world, destination) = (three_sites(seed, &Limits::tiny()).await, MemDestination::new());
            for at in 0..3 {
                add_unfenced(&world, at, &destination).await;
            }
            put(&world, 0, "k", "1").await;
            seconds(10).await;
            run(&mut world, &destination).await;
        });
    }
}

fn doubting_sites(world: &World) -> Vec<usize> {
    let doubts = |at: &usize| {
        let problems = world.sites[*at].cluster().map(tidewire_cluster::Cluster::problems);
        problems.into_iter().flatten().any(|problem| problem.is(SINK_MAY_DIFFER))
    };
    (0..3).filter(doubts).collect()
}

#[test]
fn a_lost_owner_without_fencing_or_replicas_is_reported_until_the_sink_is_reset() {
    unfenced_scenario(async |world, destination| {
        world.isolate(0);
        put(world, 0, "k", "lost").await;
        seconds(2).await;
        world.sites[0].crash().await;
        cluster(world, 1).take_over_sink(TREE, SINK).await.expect("a standby");
        world.kill_and_start(1).await;
        add_unfenced(world, 1, destination).await;
        seconds(10).await;
        demand_sink_problem(world, 1, SINK_MAY_DIFFER, &["former owner a", "sinks reset out --to beginning"]);
        cluster(world, 1).reset_sink(TREE, SINK, Start::Beginning).await.expect("the owner");
        seconds(10).await;
        assert_eq!(destination.changes().pop().expect("a change").value, "1");
        assert_eq!(doubting_sites(world), [0; 0]);
    });
}

#[test]
fn a_former_owner_that_kept_delivering_says_so_until_the_destination_is_accepted() {
    for (restarts, accepts_singly) in [(false, false), (true, false), (false, true)] {
        unfenced_scenario(async |world, destination| {
            cluster(world, 0).pause_sink(TREE, SINK).await.expect("paused");
            put(world, 0, "k", "2").await;
            seconds(2).await;
            world.isolate(0);
            cluster(world, 1).take_over_sink(TREE, SINK).await.expect("a standby");
            put(world, 1, "k", "3").await;
            seconds(5).await;
            cluster(world, 0).resume_sink(TREE, SINK).await.expect("resumed");
            seconds(10).await;
            assert_eq!(destination.changes().pop().expect("a change").value, "2");
            if restarts {
                world.kill_and_start(0).await;
                add_unfenced(world, 0, destination).await;
            }
            world.heal().await;
            seconds(60).await;
            assert_eq!(doubting_sites(world), [0]);
            demand_sink_problem(world, 0, SINK_MAY_DIFFER, &["kept delivering after b"]);
            if accepts_singly {
                let doubt =
                    cluster(world, 0).problems().into_iter().find(|problem| problem.is(SINK_MAY_DIFFER));
                cluster(world, 0).accept_problem(&doubt.expect("reported").id).await.expect("accepted");
                world.kill_and_start(0).await;
                add_unfenced(world, 0, destination).await;
            } else {
                cluster(world, 1).accept_sink(TREE, SINK).await.expect("the owner");
            }
            seconds(20).await;
            assert_eq!(doubting_sites(world), [0; 0]);
        });
    }
}

#[test]
fn a_takeover_from_an_owner_that_runs_is_paused_or_returns_leaves_no_doubt() {
    unfenced_scenario(async |world, destination| {
        cluster(world, 1).take_over_sink(TREE, SINK).await.expect("a standby");
        assert_eq!(doubting_sites(world), [0; 0]);
        put(world, 0, "k", "2").await;
        seconds(5).await;
        cluster(world, 1).pause_sink(TREE, SINK).await.expect("paused");
        cluster(world, 2).take_over_sink(TREE, SINK).await.expect("a standby");
        put(world, 0, "k", "3").await;
        seconds(40).await;
        assert_eq!(doubting_sites(world), [0; 0]);
        cluster(world, 1).resume_sink(TREE, SINK).await.expect("resumed");

        world.sites[2].crash().await;
        cluster(world, 0).take_over_sink(TREE, SINK).await.expect("a standby");
        world.start(2).await;
        add_unfenced(world, 2, destination).await;
        seconds(60).await;
        assert_eq!(doubting_sites(world), [0; 0]);
    });
}

#[test]
fn dropping_more_delivered_writes_than_can_be_resent_is_reported_on_the_owner() {
    virtual_time(async {
        let (mut world, sink) = (World::with_limits(1, 3, &Limits::default()), owned_by_a());
        world.sites[1].limit(|limits| limits.max_record_bytes = 2_048);
        world.start_all().await;
        sink.add_to_all(&world).await;
        for number in 0..70 {
            put(&world, 0, &format!("{number:01000}"), &"x".repeat(4_096)).await;
        }
        for _ in 0..100 {
            if world.tree(1).dead_letters().len() < 70 {
                seconds(30).await;
            }
        }
        for letter in world.tree(1).dead_letters() {
            world.tree(1).drop_letter(letter.dot()).await.expect("dropped");
        }
        assert_eq!(doubting_sites(&world), [0; 0], "the destination equals the tree of the owner");
        sink.take_over(&world.sites[1]).await.expect("a standby");
        seconds(10).await;
        demand_sink_problem(&world, 1, SINK_MAY_DIFFER, &["dropped writes"]);
        cluster(&world, 1).reset_sink(TREE, SINK, Start::Beginning).await.expect("the owner");
        sink.demand_equal(&world).await;
        seconds(5).await;
        assert_eq!(doubting_sites(&world), [0; 0]);
    });
}

#[test]
fn a_write_that_was_dropped_before_the_site_had_the_sink_is_corrected_after_a_takeover() {
    virtual_time(async {
        let (mut world, destination) = (World::with_limits(1, 3, &Limits::default()), MemDestination::new());
        world.sites[1].limit(|limits| limits.max_record_bytes = 2_048);
        world.start_all().await;
        add_unfenced(&world, 0, &destination).await;
        put(&world, 0, "k", "small").await;
        seconds(10).await;
        put(&world, 0, "k", &"x".repeat(4_096)).await;
        for _ in 0..100 {
            if world.tree(1).dead_letters().is_empty() {
                seconds(30).await;
            }
        }
        let letter = world.tree(1).dead_letters().pop().expect("a dead letter");
        world.tree(1).drop_letter(letter.dot()).await.expect("dropped");

        add_unfenced(&world, 1, &destination).await;
        seconds(60).await;
        assert_eq!(destination.changes().pop().expect("a change").value.len(), 4_096);
        cluster(&world, 1).take_over_sink(TREE, SINK).await.expect("a standby");
        seconds(30).await;
        assert_eq!(destination.changes().pop().expect("a change").value, "small");
        assert_eq!(doubting_sites(&world), [0; 0]);
    });
}

#[test]
fn deletes_that_were_dropped_before_the_site_had_the_sink_are_corrected_after_a_takeover() {
    virtual_time(async {
        let (mut world, sink) = (World::with_limits(1, 3, &Limits::default()), owned_by_a());
        world.start_all().await;
        sink.add_to(&world.sites[0]).await;
        let [key, range, counter] = ["k", "r", "n"].map(|letter| letter.repeat(3_000));
        put(&world, 0, &key, "kept").await;
        put(&world, 0, "s", "kept").await;
        world.tree(0).increment(counter.clone(), 5).await.expect("incremented");
        seconds(10).await;
        world.sites[1].limit(|limits| limits.max_record_bytes = 2_048);
        world.kill_and_start(1).await;
        world.tree(0).delete(key).await.expect("deleted");
        world.tree(0).delete(counter).await.expect("deleted");
        world.tree(0).delete_range(range, "t").await.expect("deleted");
        for _ in 0..20 {
            seconds(30).await;
            for letter in world.tree(1).dead_letters() {
                world.tree(1).drop_letter(letter.dot()).await.expect("dropped");
            }
        }
        world.kill_and_start(1).await;
        sink.add_to(&world.sites[1]).await;
        seconds(60).await;
        assert!(sink.contents().is_empty());
        sink.take_over(&world.sites[1]).await.expect("a standby");
        seconds(30).await;
        assert_eq!(Vec::from_iter(sink.contents().into_values()), ["kept", "5", "kept"]);
        assert_eq!(doubting_sites(&world), [0; 0]);
    });
}

#[test]
fn dropped_deletes_that_are_inherited_through_a_seed_are_corrected_after_a_takeover() {
    for has_sink in [true, false] {
        virtual_time(async {
            let (mut world, sink) = (World::with_limits(1, 3, &Limits::default()), owned_by_a());
            world.start_all().await;
            sink.add_to(&world.sites[0]).await;
            if has_sink {
                sink.add_to(&world.sites[2]).await;
            }
            let [key, counter] = ["k", "n"].map(|letter| letter.repeat(3_000));
            put(&world, 0, &key, "kept").await;
            world.tree(0).increment(counter.clone(), 5).await.expect("incremented");
            seconds(10).await;
            world.isolate(2);
            world.sites[1].limit(|limits| limits.max_record_bytes = 2_048);
            world.kill_and_start(1).await;
            world.tree(0).delete(key).await.expect("deleted");
            world.tree(0).delete(counter).await.expect("deleted");
            for _ in 0..20 {
                seconds(30).await;
                for letter in world.tree(1).dead_letters() {
                    world.tree(1).drop_letter(letter.dot()).await.expect("dropped");
                }
            }
            assert!(!world.tree(1).letters().unaccepted_drops().is_empty(), "health reports dropped deletes");
            cluster(&world, 2).reseed("b", None).await.expect("requested");
            world.network.heal(world.sites[1].id(), world.sites[2].id());
            seconds(60).await;
            world.network.heal_all();
            world.kill_and_start(2).await;
            sink.add_to(&world.sites[2]).await;
            seconds(60).await;
            assert!(sink.contents().is_empty());
            sink.take_over(&world.sites[2]).await.expect("a standby");
            seconds(30).await;
            assert_eq!(Vec::from_iter(sink.contents().into_values()), ["kept", "5"], "{has_sink}");
        });
    }
}
