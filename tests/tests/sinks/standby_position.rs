//! A standby that has lost its position finds a new one, even if the owner reports only once and the tree is then idle.

use std::time::Duration;

use tidewire_tests::{World, forgetful, seeds, virtual_time};

use super::owners::{SINK, TREE, cluster, owned_by_a, put, seconds};

/// Reseeds site b. The rows of a seed are not in the log, so its standby loses its position.
async fn reseed_the_standby(world: &World) {
    cluster(world, 1).reseed("a", None).await.expect("a is a peer");
    seconds(10).await;
    assert!(world.tree(1).seed_wish().is_none(), "seed {}: the reseed has not finished", world.seed);
}

/// Runs `meanwhile` while the standby b has no position and the owner a is paused. The owner then delivers its whole
/// backlog between two reports.
///
/// There is no third site, because it would relay the last report and so wake the standby a second time.
fn demand_recovery_after(meanwhile: impl AsyncFn(&World)) {
    for seed in seeds(1) {
        virtual_time(async {
            let (mut world, sink) = (World::with_default_peers(seed, 2, &forgetful()), owned_by_a());
            world.sites[1].limit(|limits| limits.wal_retention = Duration::from_secs(60));
            world.start_all().await;
            sink.add_to_all(&world).await;
            put(&world, 0, "delivered", "1").await;
            seconds(10).await;
            cluster(&world, 0).pause_sink(TREE, SINK).await.expect("paused");
            put(&world, 0, "pending", "1").await;
            seconds(3).await;
            reseed_the_standby(&world).await;
            meanwhile(&world).await;
            seconds(20).await;
            assert_eq!(cluster(&world, 1).problems(), [], "seed {seed}: the owner reports the pause");

            cluster(&world, 0).resume_sink(TREE, SINK).await.expect("resumed");
            sink.demand_complete(&world).await;
            seconds(30).await;
            assert_eq!(cluster(&world, 1).status().health.reasons, [""; 0], "seed {seed}");

            // With a position, the standby takes over from its log, and delivers only the new write.
            let before = sink.destination.changes().len();
            world.sites[0].crash().await;
            put(&world, 1, "last", "1").await;
            sink.take_over(&world.sites[1]).await.expect("a standby");
            sink.demand_complete(&world).await;
            let added = sink.destination.changes().split_off(before);
            assert!(added.len() == 1 && added[0].dot.is_some(), "seed {seed}: {added:#?}");
        });
    }
}

#[test]
fn a_standby_without_a_position_passes_the_writes_that_arrived_while_it_waited() {
    demand_recovery_after(async |world| put(world, 0, "later", "1").await);
}

#[test]
fn a_standby_without_a_position_finds_one_after_another_seed() {
    demand_recovery_after(async |world| reseed_the_standby(world).await);
}

#[test]
fn a_standby_without_a_position_finds_one_after_its_log_was_trimmed() {
    demand_recovery_after(async |world| {
        let end = world.tree(1).size().log.next;
        for _ in 0..2 {
            world.outlast_the_logs(0).await;
            seconds(70).await;
        }
        assert!(world.tree(1).size().log.first > end, "seed {}: the log was not trimmed", world.seed);
    });
}
