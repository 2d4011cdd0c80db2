//! `verify_every`: scheduled comparisons in status, health and metrics.

use tidewire_cluster::config::TreeConfig;
use tidewire_cluster::status::{ComparisonStatus, HealthState, ProblemSubject, problem_kinds};
use tidewire_tests::{ProblemFilter, ProblemQueries, World, virtual_time};
use tokio::time::sleep;

use super::{SECOND, keeping_tombstones, put_all, repair, started};

async fn set_interval(world: &mut World, seconds: Option<u32>) {
    world.sites[0].configure(|tree| tree.verify_every = seconds.map(|seconds| (seconds * SECOND).into()));
    let reloaded = world.sites[0].reload().await.expect("reloaded");
    assert!(
        reloaded.needs_restart.is_empty() && reloaded.settings == ["trees[t].verify_every"],
        "{reloaded:?}"
    );
}

fn comparisons(world: &World) -> Vec<ComparisonStatus> {
    world.cluster(0).status().trees.swap_remove(0).comparisons
}

fn gauge(world: &World, name: &str) -> Option<u64> {
    let (text, series) = (world.cluster(0).metrics().render(), format!("{name}{{tree=\"t\",peer=\"b\"}} "));
    text.lines().find_map(|line| line.strip_prefix(&series)?.parse().ok())
}

#[test]
fn a_scheduled_comparison_degrades_health_until_the_difference_is_repaired() {
    virtual_time(async {
        let mut world = started(2, &keeping_tombstones()).await;
        put_all(&mut world, &["k"]).await;
        assert!(comparisons(&world).is_empty());
        set_interval(&mut world, Some(100)).await;
        assert_eq!(comparisons(&world)[0].age_seconds, None);
        sleep(70 * SECOND).await;
        assert!(comparisons(&world)[0].age_seconds.is_some());
        assert_eq!(world.cluster(0).status().health.state, HealthState::Ok);

        assert!(world.tree(0).lose_key(b"k"));
        sleep(110 * SECOND).await;
        assert_eq!(world.cluster(0).status().health.state, HealthState::Degraded);
        world.cluster(0).demand_problem(
            ProblemFilter::of(problem_kinds::KEYS_DIFFER, ProblemSubject::site().peer("b")),
            &["1 key differs"],
        );
        assert_eq!((gauge(&world, "tidewire_differences"), world.tree(0).get("k")), (Some(1), None));

        // While the peer is away, the result only gets older.
        world.sites[1].stop().await;
        sleep(150 * SECOND).await;
        let last = comparisons(&world).swap_remove(0);
        assert!(last.differences == 1 && last.error.is_some(), "{last:?}");
        assert!(gauge(&world, "tidewire_last_verified_seconds") >= Some(150));

        world.start(1).await;
        sleep(40 * SECOND).await;
        repair(&world, 0, "b", None).await;
        assert_eq!(world.cluster(0).status().health.state, HealthState::Ok);
        assert_eq!(gauge(&world, "tidewire_differences"), Some(0));

        set_interval(&mut world, None).await;
        assert_eq!((comparisons(&world), gauge(&world, "tidewire_differences")), (Vec::new(), None));
    });
}

#[test]
fn comparisons_that_keep_failing_degrade_health_until_one_succeeds() {
    virtual_time(async {
        let mut world = started(2, &keeping_tombstones()).await;
        put_all(&mut world, &["k"]).await;
        world.sites[1].stop().await;
        set_interval(&mut world, Some(3_000)).await;
        sleep(200 * SECOND).await;
        assert!(comparisons(&world)[0].error.is_some());
        assert_eq!(world.cluster(0).status().health.reasons, [""; 0], "one failure is no stall");
        sleep(300 * SECOND).await;
        let health = world.cluster(0).status().health;
        assert_eq!(health.state, HealthState::Degraded);
        world.cluster(0).demand_problem(
            ProblemFilter::of(problem_kinds::COMPARISONS_FAILING, ProblemSubject::site().peer("b")),
            &["the last 2 "],
        );
        world.start(1).await;
        sleep(320 * SECOND).await;
        assert_eq!(world.cluster(0).status().health.reasons, [""; 0]);
    });
}

#[test]
fn trees_set_schedules_comparisons_with_the_peers_that_exchange_the_tree_in_both_directions() {
    virtual_time(async {
        let mut world = World::new(1, 3);
        let c = world.sites[2].id().clone();
        world.sites[0].exchange(&c, |peer| peer.receive = false);
        world.start_all().await;
        for at in 0..3 {
            world.cluster(at).create_tree(TreeConfig::new("added")).await.expect("created");
        }
        let settings = TreeConfig { verify_every: Some((10 * SECOND).into()), ..TreeConfig::new("added") };
        assert!(
            world.cluster(0).set_tree(settings, false).await.expect("set").is_empty(),
            "no restart is needed"
        );
        sleep(40 * SECOND).await;
        let results = comparisons(&world);
        let peers: Vec<_> =
            results.iter().map(|last| (last.peer.as_str(), last.age_seconds.is_some())).collect();
        assert_eq!(peers, [("b", true)], "{results:?}");
    });
}

#[test]
fn a_comparison_with_writes_in_flight_is_no_result() {
    virtual_time(async {
        let mut world = started(2, &keeping_tombstones()).await;
        put_all(&mut world, &["k"]).await;
        world.cut_tree(1, 0, "t");
        world.tree(1).put("k", "held up").await.expect("written");
        set_interval(&mut world, Some(3_000)).await;
        sleep(100 * SECOND).await;
        let last = comparisons(&world).swap_remove(0);
        assert!(last.age_seconds.is_none(), "{last:?}");
        assert!(last.error.is_some_and(|error| error.contains("could not be compared")));
    });
}
