//! A standby leaves all reports about a sink to its owner, for as long as that is connected and has the sink.

use tidewire_cluster::status::problem_kinds;
use tidewire_core::limits::Limits;
use tidewire_tests::{Edge, World, virtual_time};

use super::owners::{SINK, TREE, cluster, demand_sink_problem, owned_by_a, put, scenario, seconds};

/// Stops the delivery, and checks that only the owner `a` says so.
async fn demand_quiet_standbys(world: &World) {
    cluster(world, 0).pause_sink(TREE, SINK).await.expect("paused");
    put(world, 0, "k", "1").await;
    for _ in 0..60 {
        seconds(2).await;
        for at in [1, 2] {
            assert_eq!(cluster(world, at).problems(), []);
            assert_eq!(cluster(world, at).status().sinks[0].reason, None);
        }
    }
    demand_sink_problem(world, 0, problem_kinds::SINK_STALLED, &["paused"]);
}

#[test]
fn standbys_speak_only_once_the_owner_is_gone() {
    scenario(&Limits::tiny(), owned_by_a, async |world, _| {
        demand_quiet_standbys(world).await;
        world.sites[0].crash().await;
        seconds(40).await;
        demand_sink_problem(world, 1, problem_kinds::SINK_OWNER_UNREACHABLE, &["sinks takeover"]);
    });
}

#[test]
fn a_standby_speaks_if_the_connected_owner_no_longer_has_the_sink() {
    scenario(&Limits::tiny(), owned_by_a, async |world, _| {
        cluster(world, 0).remove_sink(TREE, SINK).await.expect("removed");
        put(world, 0, "k", "1").await;
        seconds(40).await;
        demand_sink_problem(world, 1, problem_kinds::SINK_WAITING, &["`tidewire sinks list` on a"]);
    });
}

#[test]
fn an_owner_behind_a_relay_counts_as_connected_until_it_falls_silent() {
    virtual_time(async {
        let edges = [(0, 1), (1, 0), (1, 2), (2, 1)].map(|(from, to)| Edge { from, to, forward: true });
        let (mut world, sink) = (World::of_edges(1, 3, &edges, &Limits::tiny()), owned_by_a());
        for (at, other) in [(0, 2), (2, 0)] {
            let other = world.sites[other].id().clone();
            world.sites[at].forget(&other);
        }
        world.start_all().await;
        sink.add_to_all(&world).await;
        seconds(10).await;
        demand_quiet_standbys(&world).await;
        world.sites[0].crash().await;
        seconds(45).await;
        demand_sink_problem(&world, 2, problem_kinds::SINK_WAITING, &["sinks takeover"]);
    });
}
