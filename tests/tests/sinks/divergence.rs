//! After a takeover, the destination equals the tree, or health says that it may not.

use tidewire_core::limits::Limits;
use tidewire_core::sink::OnPoison;
use tidewire_tests::{SharedSink, World, forgetful};

use super::owners::{SINK, TREE, cluster, owned_by_a, put, scenario, seconds};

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
