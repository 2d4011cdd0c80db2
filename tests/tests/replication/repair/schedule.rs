//! `verify_every`: scheduled comparisons in status, health and metrics.

use tidewire_cluster::config::{TreeConfig, TreeRight};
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

/// Starts sites with the default schedule.
async fn start_with_daily_comparisons(world: &mut World) {
    world.sites.iter_mut().for_each(|site| site.compares_by_default = true);
    world.start_all().await;
    sleep(10 * SECOND).await;
}

async fn restart_after(world: &mut World, hours: u32) {
    for site in &mut world.sites {
        site.stop().await;
    }
    sleep(hours * 3_600 * SECOND).await;
    world.start_all().await;
}

#[test]
fn sites_that_never_run_for_long_still_find_a_difference_within_a_day() {
    virtual_time(async {
        let mut world = World::with_limits(1, 2, &keeping_tombstones());
        start_with_daily_comparisons(&mut world).await;
        put_all(&mut world, &["k"]).await;
        assert!(world.tree(0).flip_value(b"k"));
        world.tree(0).snapshot().await.expect("written");
        sleep(90 * SECOND).await;
        let first = comparisons(&world).swap_remove(0);
        assert!(first.every_seconds == 86_400 && !first.was_attempted(), "{first:?}");

        let mut reports = Vec::new();
        for _ in 0..5 {
            restart_after(&mut world, 6).await;
            sleep(90 * SECOND).await;
            reports.push(world.cluster(0).has_problem(problem_kinds::KEYS_DIFFER));
        }
        assert!(reports[3] && reports.is_sorted(), "a restart postpones or hides nothing: {reports:?}");
    });
}

#[test]
fn a_restart_does_not_repeat_a_daily_comparison() {
    virtual_time(async {
        let mut world = World::with_limits(1, 2, &keeping_tombstones());
        start_with_daily_comparisons(&mut world).await;
        for (hours, is_due) in [(24, true), (12, false), (12, true)] {
            restart_after(&mut world, hours).await;
            sleep(90 * SECOND).await;
            assert_eq!(comparisons(&world)[0].age_seconds.is_some(), is_due, "after {hours} more hours");
            assert_eq!(gauge(&world, "tidewire_differences"), is_due.then_some(0));
        }
    });
}

#[test]
fn daily_comparisons_raise_no_alarm_for_absent_peers_partial_copies_or_refused_origins() {
    virtual_time(async {
        let mut world = World::with_limits(1, 4, &keeping_tombstones());
        let [b, c, d] = [1, 2, 3].map(|at| world.sites[at].id().clone());
        // Site a accepts the writes of c by no route, b accepts them, and d stores only some keys.
        let read_only = TreeRight { tree: "t".to_owned(), read: true, write: false };
        world.sites[0].exchange(&c, |peer| peer.rights = vec![read_only.clone()]);
        for relay in [&b, &d] {
            world.sites[0].exchange(relay, |peer| peer.accept_forwarded = false);
        }
        world.sites[3].configure(|tree| tree.interest = vec!["eu/".to_owned()]);
        start_with_daily_comparisons(&mut world).await;
        for (at, key) in [(0, "eu/1"), (0, "us/1"), (2, "us/2")] {
            world.tree(at).put(key, "value").await.expect("written");
        }
        sleep(10 * SECOND).await;
        assert!(world.tree(0).get("us/2").is_none() && world.tree(1).get("us/2").is_some());

        restart_after(&mut world, 24).await;
        sleep(10 * SECOND).await;
        world.sites[2].stop().await;
        sleep(200 * SECOND).await;
        for at in [0, 1, 3] {
            let (site, results) =
                (world.cluster(at), world.cluster(at).status().trees.swap_remove(0).comparisons);
            let has_result = |last: &ComparisonStatus| last.age_seconds.is_some() == (last.peer != "c");
            assert!(results.len() >= 2 && results.iter().all(has_result), "{results:?}");
            assert!(!site.has_problem(problem_kinds::KEYS_DIFFER), "{results:?}");
            assert!(!site.has_problem(problem_kinds::COMPARISONS_FAILING), "{results:?}");
            assert!(
                !site.metrics().render().contains("tidewire_last_verified_seconds{tree=\"t\",peer=\"c\"}")
            );
        }
    });
}
