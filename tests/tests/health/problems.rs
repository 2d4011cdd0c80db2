//! The start times and levels of problems, and what is derived from problems.

use std::collections::BTreeSet;

use tidewire_cluster::status::{HealthProblem, HealthState, ProblemSubject, Status, problem_kinds};
use tidewire_cluster::{ConsumerOptions, Source};
use tidewire_core::clock::WallClock;
use tidewire_core::health::{ProblemKind, ProblemSeverity};
use tidewire_tests::{ProblemQueries, World, virtual_time};
use tokio::time::sleep;

use super::{SECOND, demand_recovery, write_for};

/// Starts two sites without the stall watcher, so that only the test asks for their problems.
async fn two_sites() -> World {
    let mut world = World::new(1, 2);
    world.start_all().await;
    sleep(10 * SECOND).await;
    world
}

/// Cuts the link, makes the first site write and ask for a seed, and returns the time of that on its clock.
async fn cause_problems(world: &World) -> u64 {
    world.network.cut(world.sites[0].id(), world.sites[1].id());
    let began_ms = world.sites[0].clock.now_millis();
    write_for(world, &[0], 1).await;
    world.cluster(0).reseed("b", None).await.expect("requested");
    began_ms
}

fn starts(problems: &[HealthProblem]) -> Vec<(&str, u64)> {
    problems.iter().map(|problem| (problem.kind.as_str(), problem.since_ms)).collect()
}

#[test]
fn a_problem_is_dated_from_its_beginning_although_nobody_asks_and_keeps_that_time() {
    virtual_time(async {
        let mut world = two_sites().await;
        for _ in 0..2 {
            let began_ms = cause_problems(&world).await;
            sleep(300 * SECOND).await;
            let first = world.cluster(0).problems();
            // The link knows how long it has been stalled, and the seed is noticed by the next sample.
            for kind in [problem_kinds::LINK_STALLED, problem_kinds::RESEEDING] {
                let since_ms = first.iter().find(|problem| problem.is(kind)).expect(kind.name).since_ms;
                assert!((began_ms..=began_ms + 7_000).contains(&since_ms), "{began_ms}: {first:#?}");
            }
            sleep(60 * SECOND).await;
            assert_eq!(starts(&world.cluster(0).problems()), starts(&first));
            demand_recovery(&mut world).await;
        }
    });
}

#[test]
fn the_same_seed_gives_the_same_problems() {
    let run = || {
        virtual_time(async {
            let world = two_sites().await;
            cause_problems(&world).await;
            sleep(60 * SECOND).await;
            world.cluster(0).problems()
        })
    };
    let first = run();
    assert!(!first.is_empty());
    assert_eq!(first, run());
}

#[test]
fn health_readiness_and_the_json_agree_with_the_problems() {
    virtual_time(async {
        let world = two_sites().await;
        cause_problems(&world).await;
        sleep(60 * SECOND).await;
        let (cluster, reseeding) =
            (world.cluster(0), world.cluster(0).problems_like(problem_kinds::RESEEDING));
        let status = cluster.status();
        assert_eq!(status.health.state, HealthState::Degraded);
        assert_eq!(cluster.readiness(true).problems, reseeding);
        assert!(!cluster.readiness(true).ready);

        let link = ProblemSubject::of_tree("t").peer("b").direction("send");
        let at =
            status.problems.iter().position(|problem| problem.is_about(problem_kinds::LINK_STALLED, &link));
        let (at, json) = (at.expect("the link is stalled"), serde_json::to_value(&status).expect("JSON"));
        let stalled = &status.problems[at];
        let expected = serde_json::json!({
            "kind": "link_stalled", "subject": {"tree": "t", "peer": "b", "direction": "send"}, "severity": "degraded",
            "id": stalled.id, "cause": "link.unreachable", "actions": ["tidewire peers retire b"],
            "blocks_readiness": false, "since_ms": stalled.since_ms, "description": stalled.description,
            "advice": "check that b is running and reachable with a valid certificate, or run `tidewire peers retire b` if it is lost",
        });
        assert_eq!(json["problems"][at], expected);
        assert_eq!(json["health"]["reasons"][at], stalled.to_string());
        assert_eq!(serde_json::from_value::<Status>(json).expect("it reads back"), status);
    });
}

#[test]
fn the_problem_of_a_background_loop_is_in_health_until_a_round_succeeds() {
    const EXPORT_FAILING: ProblemKind = ProblemKind::new("export_failing", ProblemSeverity::Degraded);
    virtual_time(async {
        let world = two_sites().await;
        let (cluster, began_ms) = (world.cluster(0), world.sites[0].clock.now_millis());
        let tree = cluster.tree("t").await.expect("open");
        let mut rounds = tree.tasks().background_loop(SECOND).with_grace(30 * SECOND);
        let problem = HealthProblem::new(EXPORT_FAILING, ProblemSubject::of_tree("t"), "the disk is full");
        for _ in 0..30 {
            rounds.report(problem.clone());
            assert_eq!(cluster.status().health.state, HealthState::Ok);
            assert!(rounds.next_round().await);
        }
        rounds.report(problem.clone());
        assert_eq!(cluster.problems(), [problem.since(began_ms)]);
        assert_eq!(cluster.status().health.state, HealthState::Degraded);
        rounds.succeeded();
        assert_eq!(cluster.status().health.state, HealthState::Ok);
    });
}

#[test]
fn a_seed_is_a_notice_until_it_is_stuck_and_blocks_readiness_throughout() {
    virtual_time(async {
        let mut world = two_sites().await;
        world.network.cut(world.sites[0].id(), world.sites[1].id());
        world.cluster(0).reseed("b", None).await.expect("requested");
        let mut ids = Vec::new();
        for state in [HealthState::Ok, HealthState::Degraded] {
            sleep(20 * SECOND).await;
            assert_eq!(world.cluster(0).status().health.state, state);
            assert!(!world.cluster(0).readiness(true).ready);
            ids.push(world.cluster(0).problems_like(problem_kinds::RESEEDING).remove(0).id);
        }
        assert_ne!(ids[0], ids[1], "accepting the notice must not hide the problem");
        demand_recovery(&mut world).await;
    });
}

#[test]
fn a_paused_consumer_is_not_advised_to_resume_while_its_home_is_down() {
    virtual_time(async {
        let mut world = two_sites().await;
        world.tree(0).consumer("c").create(ConsumerOptions::new(Source::stream("s"))).await.expect("created");
        world.tree(0).consumer("c").pause("maintenance").await.expect("paused");
        sleep(5 * SECOND).await;
        let actions =
            |world: &World| world.cluster(1).problems_like(problem_kinds::CONSUMER_PAUSED).remove(0).actions;
        assert_eq!(actions(&world)[0], "tidewire consumers resume c --tree t");
        world.sites[0].stop().await;
        sleep(30 * SECOND).await;
        assert_eq!(actions(&world), ["tidewire peers retire a"]);
    });
}

#[test]
fn no_kind_or_cause_is_declared_twice() {
    let kinds = problem_kinds::ALL.iter().map(|kind| kind.name);
    let mut names = BTreeSet::new();
    for name in kinds.chain(tidewire_cluster::status::causes::all().map(|cause| cause.id)) {
        assert!(names.insert(name), "{name}");
    }
}
