//! A sink with an owner and standbys, one situation at a time.

use std::time::Duration;

use tidewire_cluster::status::{HealthState, OwnedSink, ProblemKind, ProblemSubject, problem_kinds};
use tidewire_cluster::{Cluster, ErrorKind, Start};
use tidewire_core::limits::Limits;
use tidewire_core::sink::{MemDestination, OnPoison};
use tidewire_tests::{
    ProblemFilter, ProblemQueries, SharedSink, World, forgetful, seeds, values, virtual_time,
};
use tokio::time::sleep;

pub(super) const TREE: &str = "t";
pub(super) const SINK: &str = "out";

pub(super) async fn seconds(count: u64) {
    sleep(Duration::from_secs(count)).await;
}

pub(super) async fn three_sites(seed: u64, limits: &Limits) -> World {
    let mut world = World::with_default_peers(seed, 3, limits);
    world.start_all().await;
    world
}

/// Runs a scenario on the sites `a`, `b` and `c`, which all have the sink.
pub(super) fn scenario(
    limits: &Limits,
    sink: impl Fn() -> SharedSink,
    run: impl AsyncFn(&mut World, &SharedSink),
) {
    for seed in seeds(1) {
        virtual_time(async {
            let (mut world, sink) = (three_sites(seed, limits).await, sink());
            sink.add_to_all(&world).await;
            seconds(3).await;
            run(&mut world, &sink).await;
        });
    }
}

pub(super) fn owned_by_a() -> SharedSink {
    SharedSink::new(SINK, "a", 1)
}

pub(super) fn cluster(world: &World, at: usize) -> &Cluster {
    world.sites[at].cluster().expect("it runs")
}

pub(super) async fn put(world: &World, at: usize, key: &str, value: &str) {
    world.tree(at).put(key.to_owned(), value.to_owned()).await.expect("written");
}

pub(super) fn state(sink: &SharedSink, world: &World, at: usize) -> String {
    sink.status(&world.sites[at]).expect("the site has the sink").state
}

/// Fails unless a site is degraded, and reports a problem of this kind with the sink whose text contains all `parts`.
#[track_caller]
pub(super) fn demand_sink_problem(world: &World, at: usize, kind: ProblemKind, parts: &[&str]) {
    cluster(world, at)
        .demand_problem(ProblemFilter::of(kind, ProblemSubject::of_tree(TREE).sink(SINK)), parts);
    assert_eq!(cluster(world, at).status().health.state, HealthState::Degraded);
}

#[test]
fn a_planned_takeover_moves_the_owner_on_every_site_and_can_be_repeated() {
    scenario(&Limits::tiny(), owned_by_a, async |world, sink| {
        put(world, 2, "k", "1").await;
        sink.demand_complete(world).await;
        let standbys = vec!["b".to_owned(), "c".to_owned()];
        let listed =
            OwnedSink { tree: TREE.into(), name: SINK.into(), owner: "a".into(), epoch: 1, standbys };
        assert_eq!(cluster(world, 2).sinks_owned_by("a"), [listed]);
        let refused = cluster(world, 1).reset_sink(TREE, SINK, Start::Now).await.expect_err("a standby");
        assert!(
            refused.kind() == ErrorKind::Conflict && refused.to_string().contains("owner, a"),
            "{refused}"
        );

        let taken = sink.take_over(&world.sites[1]).await.expect("a standby");
        assert_eq!((taken.epoch, taken.former_owner.as_deref(), taken.waiting), (2, Some("a"), None));
        let again = sink.take_over(&world.sites[1]).await.expect("the owner");
        assert_eq!((again.epoch, again.former_owner), (2, None));
        put(world, 0, "k", "2").await;
        seconds(60).await;
        assert_eq!([0, 1, 2].map(|at| state(sink, world, at)), ["standby", "caught_up", "standby"]);
        assert_eq!(sink.destination.changes().len(), 2, "the owner key is not a change");
        assert_eq!(values(&world.tree(2)).len(), 1, "nor is it a row");
        for at in 0..3 {
            assert_eq!(cluster(world, at).status().health.reasons, [""; 0]);
        }
        let metrics = cluster(world, 0).metrics().render();
        assert!(metrics.contains("tidewire_sink_owner{tree=\"t\",sink=\"out\"} 0"), "{metrics}");

        // The key alone is enough for a site that has nothing else, and takes precedence over the settings.
        cluster(world, 0).remove_sink(TREE, SINK).await.expect("removed");
        world.isolate(0);
        world.kill_and_start(0).await;
        assert_eq!(cluster(world, 0).sinks_owned_by("b").len(), 1);
        sink.add_to(&world.sites[0]).await;
        seconds(1).await;
        assert_eq!(state(sink, world, 0), "standby");
    });
}

#[test]
fn a_former_owner_that_returns_becomes_a_standby_without_fencing_anyone() {
    scenario(&Limits::tiny(), owned_by_a, async |world, sink| {
        put(world, 0, "k", "1").await;
        seconds(2).await;
        world.sites[0].crash().await;
        seconds(40).await;
        demand_sink_problem(
            world,
            1,
            problem_kinds::SINK_OWNER_UNREACHABLE,
            &["owner a is unreachable", "sinks takeover out"],
        );
        assert_eq!(cluster(world, 1).readiness(true).problems, []);
        sink.take_over(&world.sites[1]).await.expect("a standby");
        put(world, 1, "k", "2").await;
        sink.demand_complete(world).await;

        let fencings = sink.destination.fencings();
        world.isolate(0);
        world.start(0).await;
        sink.add_to(&world.sites[0]).await;
        put(world, 0, "late", "1").await;
        seconds(5).await;
        let status = sink.status(&world.sites[0]).expect("it runs");
        assert_eq!((status.state.as_str(), status.owner.as_deref()), ("standby", Some("b")));
        assert_eq!(sink.destination.fencings(), fencings);
        world.recover().await;
        sink.demand_complete(world).await;
    });
}

#[test]
fn delivered_writes_that_no_survivor_has_halt_the_sink_until_it_is_reset() {
    scenario(&Limits::tiny(), owned_by_a, async |world, sink| {
        put(world, 0, "kept", "1").await;
        seconds(2).await;
        world.isolate(0);
        put(world, 0, "kept", "lost").await;
        put(world, 0, "lost", "1").await;
        seconds(1).await;
        world.sites[0].crash().await;
        let taken = sink.take_over(&world.sites[1]).await.expect("a standby");
        assert!(taken.waiting.is_some_and(|reason| reason.contains("2 writes from a")));
        seconds(10).await;
        assert_eq!(state(sink, world, 1), "taking_over");
        demand_sink_problem(world, 1, problem_kinds::SINK_WAITING, &["2 writes from a"]);

        cluster(world, 1).seal_peer("a").await.expect("sealed");
        world.kill_and_start(1).await;
        sink.add_to(&world.sites[1]).await;
        seconds(2).await;
        demand_sink_problem(
            world,
            1,
            problem_kinds::SINK_HALTED,
            &["tidewire sinks reset out --to beginning"],
        );
        cluster(world, 1).reset_sink(TREE, SINK, Start::Beginning).await.expect("the owner");
        sink.demand_equal(world).await;
        assert_eq!(sink.contents().into_iter().collect::<Vec<_>>(), [("kept".into(), "1".into())]);

        // The watermarks have forgotten the lost writes, so the next takeover does not wait for them.
        seconds(5).await;
        let before = sink.destination.changes().len();
        assert_eq!(sink.take_over(&world.sites[2]).await.expect("a standby").waiting, None);
        sink.demand_equal(world).await;
        assert_eq!(sink.destination.changes().len(), before);
    });
}

#[test]
fn min_replicas_holds_writes_back_and_health_says_when_too_few_sites_remain() {
    let alone = || {
        let mut sink = SharedSink::new(SINK, "a", 3);
        sink.options.settings.owner = None;
        sink
    };
    for seed in seeds(1) {
        virtual_time(async {
            let (mut world, sink) = (three_sites(seed, &Limits::tiny()).await, alone());
            sink.add_to(&world.sites[0]).await;
            put(&world, 0, "k", "1").await;
            seconds(3).await;
            world.sites[2].crash().await;
            put(&world, 0, "k", "2").await;
            seconds(45).await;
            assert_eq!(sink.destination.changes().len(), 1);
            demand_sink_problem(
                &world,
                0,
                problem_kinds::SINK_LACKS_REPLICAS,
                &["min_replicas is 3", "only 2 sites remain", "reconnect c"],
            );
            world.recover().await;
            seconds(6).await;
            assert_eq!(sink.destination.changes().len(), 2);
            assert_eq!(cluster(&world, 0).status().health.reasons, [""; 0]);
        });
    }
}

#[test]
fn a_standby_keeps_its_log_and_tombstones_until_the_owner_has_passed_them() {
    scenario(&forgetful(), owned_by_a, async |world, sink| {
        let retained =
            |world: &World| (world.tree(1).size().log.first, world.tree(1).size().graves.tombstones);
        put(world, 2, "gone", "1").await;
        seconds(5).await;
        cluster(world, 0).pause_sink(TREE, SINK).await.expect("paused");
        let paused_at = world.tree(1).size().log.next;
        world.tree(2).delete("gone").await.expect("deleted");
        for _ in 0..4 {
            world.outlast_the_logs(2).await;
        }
        seconds(10).await;
        assert!(retained(world).0 <= paused_at && retained(world).1 == 1, "{:?}", retained(world));
        assert_eq!(cluster(world, 1).problems(), [], "the owner reports the pause");

        sink.take_over(&world.sites[2]).await.expect("a standby");
        sink.demand_complete(world).await;
        assert!(sink.destination.changes().iter().all(|change| change.dot.is_some()));
        seconds(20).await;
        assert!(retained(world).0 > paused_at && retained(world).1 == 0, "{:?}", retained(world));
    });
}

#[test]
fn a_successor_delivers_the_dead_letters_of_the_former_owner() {
    let parks = || {
        let mut sink = owned_by_a();
        sink.options.settings.pump.on_poison = OnPoison::DeadLetter;
        sink
    };
    scenario(&Limits::tiny(), parks, async |world, sink| {
        sink.faults.reject(|change| change.value == "refused");
        for (key, value) in [("a", "1"), ("b", "refused"), ("c", "refused"), ("c", "2"), ("d", "3")] {
            put(world, 0, key, value).await;
            seconds(2).await;
        }
        assert_eq!(cluster(world, 0).dead_letters(TREE, SINK).await.expect("listed").len(), 2);
        sink.faults.heal();
        sink.take_over(&world.sites[1]).await.expect("a standby");
        sink.demand_complete(world).await;
        assert_eq!(sink.destination.changes().len(), 4, "the refused value of c is obsolete");
        seconds(5).await;
        assert_eq!(cluster(world, 0).dead_letters(TREE, SINK).await.expect("listed"), []);
    });
}

#[test]
fn an_idle_standby_names_the_dead_letter_that_holds_its_log_unless_the_owner_does() {
    let parks = || {
        let mut sink = owned_by_a();
        sink.options.settings.pump.on_poison = OnPoison::DeadLetter;
        sink
    };
    scenario(&Limits::tiny(), parks, async |world, sink| {
        sink.faults.reject(|change| change.value == "refused");
        put(world, 0, "a", "refused").await;
        put(world, 2, "b", "1").await;
        seconds(30).await;
        demand_sink_problem(world, 0, problem_kinds::SINK_DEAD_LETTERS, &[]);
        assert_eq!(cluster(world, 1).problems(), []);
        world.sites[0].crash().await;
        seconds(30).await;
        demand_sink_problem(world, 1, problem_kinds::SINK_OWNER_UNREACHABLE, &[]);
        let reason = cluster(world, 1).status().sinks.remove(0).reason.expect("a reason");
        assert!(reason.contains("`tidewire dead-letters list t --sink out` on a"), "{reason}");
    });
}

#[test]
fn a_misspelled_owner_is_reported_and_can_be_corrected() {
    let misspelled = || SharedSink::new(SINK, "aa", 1);
    scenario(&Limits::tiny(), misspelled, async |world, _| {
        put(world, 0, "k", "1").await;
        seconds(30).await;
        demand_sink_problem(
            world,
            1,
            problem_kinds::SINK_OWNER_UNREACHABLE,
            &["owner aa is not a known site"],
        );
        let corrected = owned_by_a();
        for at in 0..3 {
            world.kill_and_start(at).await;
        }
        corrected.add_to_all(world).await;
        corrected.demand_complete(world).await;
    });
}

#[test]
fn a_range_delete_removes_a_delivered_key_that_the_successor_never_had() {
    scenario(
        &Limits::tiny(),
        || owned_by_a().without_ranges(),
        async |world, sink| {
            world.isolate(1);
            put(world, 0, "k1", "delivered").await;
            seconds(2).await;
            world.tree(1).delete_range("k", "l").await.expect("deleted");
            assert!(sink.take_over(&world.sites[1]).await.expect("a standby").waiting.is_some());
            world.recover().await;
            sink.demand_complete(world).await;
            assert_eq!((sink.destination.changes().len(), sink.contents().len()), (2, 0));
        },
    );
}

#[test]
fn a_successor_that_delivers_snapshot_rows_removes_a_key_that_only_a_range_delete_hides() {
    for seed in seeds(1) {
        virtual_time(async {
            let (mut world, sink) = (three_sites(seed, &forgetful()).await, owned_by_a());
            sink.add_to(&world.sites[0]).await;
            for _ in 0..3 {
                world.outlast_the_logs(2).await;
            }
            // Without `c`, no tombstone is removed that is newer than the last delivered write of `b`.
            world.sites[2].crash().await;
            put(&world, 1, "recent", "delivered").await;
            seconds(3).await;
            world.isolate(1);
            put(&world, 0, "k1", "delivered").await;
            seconds(3).await;
            cluster(&world, 0).pause_sink(TREE, SINK).await.expect("paused");
            world.tree(1).delete_range("k", "l").await.expect("deleted");
            world.network.heal_all();
            seconds(30).await;
            world.sites[0].crash().await;
            assert!(sink.contents().contains_key(&b"k1"[..]));
            assert!(world.tree(1).size().log.first.get() > 0, "the log was trimmed");
            sink.add_to(&world.sites[1]).await;
            sink.take_over(&world.sites[1]).await.expect("a standby");
            sink.demand_complete(&world).await;
        });
    }
}

#[test]
fn a_successor_refills_a_destination_that_lost_transactions() {
    scenario(&Limits::tiny(), owned_by_a, async |world, sink| {
        put(world, 0, "first", "1").await;
        seconds(2).await;
        let copy = sink.destination.copy();
        put(world, 0, "second", "2").await;
        seconds(5).await;
        world.sites[0].crash().await;
        sink.destination.restore(&copy);
        sink.take_over(&world.sites[1]).await.expect("a standby");
        sink.demand_complete(world).await;
    });
}

#[test]
fn a_sink_that_gains_an_owner_continues_and_a_late_standby_sends_only_what_is_missing() {
    for seed in seeds(1) {
        virtual_time(async {
            let (mut world, mut sink) = (three_sites(seed, &forgetful()).await, owned_by_a());
            let owner = sink.options.settings.owner.take();
            sink.add_to(&world.sites[0]).await;
            for _ in 0..3 {
                world.outlast_the_logs(2).await;
            }
            let refused = sink.take_over(&world.sites[0]).await.expect_err("no owner");
            assert!(refused.to_string().contains("set `owner`"), "{refused}");
            world.kill_and_start(0).await;
            sink.options.settings.owner = owner;
            sink.add_to(&world.sites[0]).await;
            put(&world, 0, "delivered", "1").await;
            seconds(10).await;
            world.sites[0].crash().await;

            let before = sink.destination.changes().len();
            put(&world, 2, "missing", "1").await;
            seconds(1).await;
            assert!(world.tree(1).size().log.first.get() > 0, "the log was trimmed");
            sink.add_to(&world.sites[1]).await;
            sink.take_over(&world.sites[1]).await.expect("a standby");
            sink.demand_complete(&world).await;
            assert_eq!(sink.destination.changes().len(), before + 1);
        });
    }
}

#[test]
fn a_site_with_another_interest_cannot_take_over() {
    for seed in seeds(1) {
        virtual_time(async {
            let (mut world, sink) = (World::with_default_peers(seed, 3, &Limits::tiny()), owned_by_a());
            for (site, prefix) in world.sites.iter_mut().zip(["eu/", "eu/", "us/"]) {
                site.configure(|tree| tree.interest = vec![prefix.to_owned()]);
            }
            world.start_all().await;
            sink.add_to_all(&world).await;
            put(&world, 0, "eu/1", "1").await;
            seconds(30).await;
            let refused = sink.take_over(&world.sites[2]).await.expect_err("other keys");
            assert!(refused.to_string().contains("the same interest"), "{refused}");
            demand_sink_problem(&world, 2, problem_kinds::SINK_WAITING, &["the same interest"]);
            // These sites cannot hold the owner key, so the reports carry the owner.
            assert_eq!(sink.take_over(&world.sites[1]).await.expect("a standby").waiting, None);
            put(&world, 0, "eu/2", "2").await;
            seconds(5).await;
            sink.demand_complete(&world).await;
            assert_eq!(
                (state(&sink, &world, 0), sink.destination.changes().len()),
                ("standby".to_owned(), 2)
            );
        });
    }
}

#[test]
fn a_sink_without_transactions_takes_over_at_least_once() {
    for seed in seeds(3) {
        virtual_time(async {
            let (mut world, destination) = (three_sites(seed, &Limits::tiny()).await, MemDestination::new());
            let add = async |world: &World, at: usize| {
                let added =
                    cluster(world, at).add_sink_with(TREE, SINK, destination.sink(), owned_by_a().options);
                added.await.expect("a new sink");
            };
            let write = async |world: &World, at: usize, from: u32| {
                for number in from..from + 20 {
                    put(world, at, "k", &number.to_string()).await;
                    sleep(Duration::from_millis(world.random.below(200))).await;
                }
            };
            let delivered = || -> Vec<u32> {
                let values = destination.changes().into_iter().map(|change| change.value);
                values.map(|value| String::from_utf8_lossy(&value).parse().expect("a number")).collect()
            };
            for at in 0..3 {
                add(&world, at).await;
            }
            seconds(3).await;
            write(&world, 2, 0).await;
            let (taken, ()) =
                tokio::join!(cluster(&world, 1).take_over_sink(TREE, SINK), write(&world, 2, 20));
            assert_eq!(taken.expect("a standby").waiting, None);
            seconds(3).await;
            assert_eq!(
                delivered(),
                (0..40).collect::<Vec<_>>(),
                "an owner that runs hands over without repeats"
            );

            write(&world, 2, 40).await;
            world.sites[1].crash().await;
            cluster(&world, 0).take_over_sink(TREE, SINK).await.expect("a standby");
            write(&world, 2, 60).await;
            seconds(3).await;
            let before = delivered();
            assert!(
                (0..80).all(|number| before.contains(&number)) && before.last() == Some(&79),
                "{before:?}"
            );
            world.start(1).await;
            add(&world, 1).await;
            seconds(20).await;
            assert_eq!(delivered(), before, "the former owner does not deliver its backlog");
        });
    }
}
