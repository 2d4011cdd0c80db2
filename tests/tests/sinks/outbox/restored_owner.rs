//! A sink moves to or from a restored copy, whose writes reuse the offsets of lost ones.

use tidewire_cluster::status::problem_kinds::SINK_MAY_DIFFER;
use tidewire_tests::ProblemQueries;

use super::super::owners::{put, scenario};
use super::*;

fn eager_outbox() -> SharedSink {
    let mut sink = outbox();
    sink.options.settings.min_replicas = 1;
    sink
}

/// Leaves `a` restored and isolated, with watermarks in the destination that cover lost, undelivered items.
async fn deliver_on_a_restored_copy(world: &mut World, sink: &SharedSink) {
    append(world, 0, "out/s", 2).await;
    demand_items(world, sink, "out/s", 1..=2).await;
    seconds(10).await;
    let backup = world.sites[0].take_backup().await.expect("backed up");
    cluster(world, 0).pause_sink(TREE, SINK).await.expect("paused");
    // These are enough for the peers to have every offset that the copy uses, in every partition.
    append(world, 0, "out/lost", 100).await;
    seconds(10).await;
    world.sites[0].crash().await;
    world.sites[0].restore_alone(backup).await;
    world.isolate(0);
    world.start(0).await;
    sink.add_to(&world.sites[0]).await;
    put(world, 0, "order", "reuses an offset").await;
    append(world, 0, "out/s", 1).await;
    demand_items(world, sink, "out/s", 1..=3).await;
}

async fn recover_lost_writes(world: &World) {
    world.network.heal_all();
    cluster(world, 0).reseed("b", None).await.expect("a peer");
    seconds(60).await;
}

#[test]
fn every_successor_halts_whether_or_not_the_restored_owner_has_recovered() {
    for recovers in [true, false] {
        scenario(&keeping_tombstones(), eager_outbox, async |world, sink| {
            deliver_on_a_restored_copy(world, sink).await;
            if recovers {
                recover_lost_writes(world).await;
            } else {
                world.sites[0].crash().await;
            }
            for at in [1, 2] {
                sink.take_over(&world.sites[at]).await.expect("a standby");
                demand_halt(world, sink, &["not known exactly", "sinks accept out"]).await;
            }
            assert_eq!(sink.destination.changes().len(), 3);

            accept(world, 2).await;
            append(world, 2, "out/later", 1).await;
            demand_items(world, sink, "out/later", [1]).await;
        });
    }
}

#[test]
fn a_restored_owner_that_could_not_warn_its_successor_reports_that() {
    scenario(&keeping_tombstones(), eager_outbox, async |world, sink| {
        deliver_on_a_restored_copy(world, sink).await;
        // A paused sink does not renew its report.
        cluster(world, 0).pause_sink(TREE, SINK).await.expect("paused");
        recover_lost_writes(world).await;
        sink.take_over(&world.sites[1]).await.expect("a standby");
        seconds(30).await;
        demand_sink_problem(world, 0, SINK_MAY_DIFFER, &["skipped or repeated items"]);

        accept(world, 1).await;
        seconds(30).await;
        assert!(!cluster(world, 0).has_problem(SINK_MAY_DIFFER));
    });
}

#[test]
fn a_restored_standby_reports_only_if_it_wrote_before_it_recovered() {
    for writes in [true, false] {
        scenario(&keeping_tombstones(), outbox, async |world, sink| {
            append(world, 2, "out/s", 2).await;
            seconds(10).await;
            let backup = world.sites[2].take_backup().await.expect("backed up");
            append(world, 2, "out/lost", 20).await;
            demand_items(world, sink, "out/lost", 1..=20).await;
            world.sites[2].crash().await;
            world.sites[2].restore_alone(backup).await;
            world.isolate(2);
            world.start(2).await;
            sink.add_to(&world.sites[2]).await;
            if writes {
                put(world, 2, "order", "reuses an offset").await;
            }
            seconds(5).await;
            world.network.heal_all();
            cluster(world, 2).reseed("b", None).await.expect("a peer");
            seconds(60).await;
            sink.take_over(&world.sites[2]).await.expect("a standby");
            seconds(30).await;
            restart(world, sink, 2).await;
            seconds(10).await;
            assert_eq!(cluster(world, 2).has_problem(SINK_MAY_DIFFER), writes, "seed {}", world.seed);

            accept(world, 2).await;
            seconds(10).await;
            assert!(!cluster(world, 2).has_problem(SINK_MAY_DIFFER));
        });
    }
}

#[test]
fn a_restored_site_without_the_sink_reports_that_it_wrote_before_it_recovered() {
    scenario(&keeping_tombstones(), outbox, async |world, sink| {
        append(world, 2, "out/s", 2).await;
        seconds(10).await;
        let backup = world.sites[2].take_backup().await.expect("backed up");
        append(world, 2, "out/lost", 20).await;
        demand_items(world, sink, "out/lost", 1..=20).await;
        world.sites[2].crash().await;
        world.sites[2].restore_alone(backup).await;
        world.isolate(2);
        world.start(2).await;
        put(world, 2, "order", "reuses an offset").await;
        seconds(5).await;
        world.network.heal_all();
        cluster(world, 2).reseed("b", None).await.expect("a peer");
        seconds(60).await;
        cluster(world, 2).demand_problem(SINK_MAY_DIFFER, &["sinks of other sites", SINK]);
        cluster(world, 2).accept_loss(None).await.expect("accepted");
        assert!(!cluster(world, 2).has_problem(SINK_MAY_DIFFER));
    });
}
