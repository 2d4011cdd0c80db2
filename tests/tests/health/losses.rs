//! Data that a site or a destination lacks although all work has finished.

use std::sync::Arc;

use tidewire_cluster::plugin::OnPositionLost;
use tidewire_cluster::status::{HealthState, ProblemSubject, problem_kinds};
use tidewire_cluster::{ErrorKind, Prefer, RepairOptions, SinkOptions, Start};
use tidewire_connectors::KeyPrefixes;
use tidewire_connectors::jsonl::{JsonlConfig, JsonlSink};
use tidewire_core::disk::MemDisk;
use tidewire_core::limits::Limits;
use tidewire_core::meta::MemMeta;
use tidewire_core::record::Kind;
use tidewire_core::sink::MemDestination;
use tidewire_core::tree::ApplyTarget;
use tidewire_tests::{ProblemFilter, ProblemQueries, World, virtual_time};
use tokio::time::sleep;

use super::{SECOND, health};

async fn started(sites: usize) -> World {
    let mut world = World::with_limits(1, sites, &Limits::tiny());
    world.sites[0].compares_by_default = true;
    world.start_all().await;
    sleep(SECOND).await;
    world
}

#[track_caller]
fn demand_healthy(world: &World, at: usize) {
    assert_eq!(health(world, at).state, HealthState::Ok, "{:?}", health(world, at));
}

#[test]
fn rolled_back_items_are_reported_until_they_are_dismissed_or_appended() {
    virtual_time(async {
        let mut world = started(2).await;
        world.tree(1).stream("s").append("first").await.expect("appended");
        world.recover().await;
        world.isolate(0);
        world.tree(1).stream("s").append("only on b").await.expect("appended");
        world.tree(0).stream("s").take_over().await.expect("taken over");
        world.recover().await;
        sleep(30 * SECOND).await;
        let filter =
            || ProblemFilter::of(problem_kinds::STREAM_ROLLED_BACK, ProblemSubject::site().stream("s"));
        for at in 0..2 {
            world.cluster(at).demand_problem(filter(), &["1 acknowledged item", "streams rolled-back"]);
        }

        world.cluster(0).dismiss_rolled_back("t", "s").await.expect("dismissed");
        world.kill_and_start(0).await;
        sleep(30 * SECOND).await;
        demand_healthy(&world, 0);
        assert!(world.cluster(1).has_problem(filter()), "each site decides for itself");

        assert_eq!(world.tree(0).stream("s").append_left_out().await.expect("appended").len(), 1);
        sleep(10 * SECOND).await;
        demand_healthy(&world, 1);
    });
}

async fn restart_with_prefixes(world: &mut World, destination: &MemDestination, prefixes: &[&str]) {
    world.sites[0].stop().await;
    world.start(0).await;
    let sink = KeyPrefixes::new(destination.stateful_sink(), prefixes.iter().map(ToString::to_string));
    world.cluster(0).add_sink("t", "out", sink).await.expect("added");
    sleep(2 * SECOND).await;
}

#[test]
fn existing_keys_under_an_added_prefix_are_delivered_once() {
    virtual_time(async {
        let (mut world, destination) = (started(1).await, MemDestination::new());
        for key in ["eu/1", "us/1", "za/1"] {
            world.tree(0).put(key, "v").await.expect("written");
        }
        for (prefixes, expected) in [
            (&["eu/"][..], &["eu/1"][..]),
            (&["e", "unused/"], &["eu/1"]),
            (&["eu/", "us/"], &["eu/1", "us/1"]),
            (&["eu/", "us/"], &["eu/1", "us/1"]),
            (&[], &["eu/1", "us/1", "za/1"]),
            (&[], &["eu/1", "us/1", "za/1"]),
        ] {
            restart_with_prefixes(&mut world, &destination, prefixes).await;
            assert_eq!(keys_in(&destination), expected, "{prefixes:?}");
            demand_healthy(&world, 0);
        }
    });
}

#[test]
fn a_sink_that_returns_deletes_forgotten_keys_unless_it_is_an_archive() {
    for is_archive in [false, true] {
        virtual_time(async {
            let limits = Limits { gc_floor: SECOND / 7, gc_ceiling: SECOND / 2, ..Limits::tiny() };
            let (mut world, destination) = (World::with_limits(1, 1, &limits), MemDestination::new());
            world.start_all().await;
            let (cluster, tree) = (world.cluster(0), world.tree(0));
            let add = async || {
                let mut options = SinkOptions::default();
                options.settings.expiry_deletes = !is_archive;
                cluster.add_sink_with("t", "out", destination.stateful_sink(), options).await.expect("added");
                sleep(5 * SECOND).await;
            };
            tree.put("gone", "v").await.expect("written");
            add().await;
            cluster.remove_sink("t", "out").await.expect("removed");
            let delete = tree.delete("gone").await.expect("deleted");
            for _ in 0..600 {
                tree.put("filler", "x".repeat(200)).await.expect("written");
                sleep(SECOND).await;
            }
            cluster.gc("t", false).await.expect("collected");
            assert!(tree.progress().reaped >= delete.hlc, "the tree has forgotten the key");
            add().await;
            let changes = destination.changes();
            let is_deleted = changes.iter().any(|change| change.key == "gone" && change.kind == Kind::Delete);
            assert_eq!(
                is_deleted,
                !is_archive,
                "{:?}",
                changes.iter().filter(|it| it.key == "gone").collect::<Vec<_>>()
            );
        });
    }
}

#[test]
fn the_keys_under_an_added_prefix_wait_for_a_paused_sink_across_restarts() {
    virtual_time(async {
        let (mut world, destination) = (started(1).await, MemDestination::new());
        for key in ["eu/1", "us/1"] {
            world.tree(0).put(key, "v").await.expect("written");
        }
        restart_with_prefixes(&mut world, &destination, &["eu/"]).await;
        world.cluster(0).pause_sink("t", "out").await.expect("paused");
        for _ in 0..2 {
            restart_with_prefixes(&mut world, &destination, &["eu/", "us/"]).await;
        }
        world.cluster(0).resume_sink("t", "out").await.expect("resumed");
        sleep(5 * SECOND).await;
        assert_eq!(keys_in(&destination), ["eu/1", "us/1"]);
    });
}

fn keys_in(destination: &MemDestination) -> Vec<bytes::Bytes> {
    destination.changes().into_iter().map(|change| change.key).collect()
}

#[test]
fn prefixes_that_cannot_be_stored_at_the_start_of_a_sink_are_stored_later() {
    let mut added = 0;
    // Each commit of the start fails in turn.
    for commits in 0..8 {
        virtual_time(async {
            let (mut world, destination) = (World::new(1, 1), MemDestination::new());
            world.sites[0].allow_meta_faults();
            world.start_all().await;
            for key in ["eu/1", "us/1"] {
                world.tree(0).put(key, "v").await.expect("written");
            }
            world.sites[0].meta_faults().expect("allowed").fail_commits_after(commits);
            let sink = KeyPrefixes::new(destination.stateful_sink(), ["eu/".to_owned()]);
            if world.cluster(0).add_sink("t", "out", sink).await.is_err() {
                return;
            }
            added += 1;
            world.sites[0].meta_faults().expect("allowed").heal();
            sleep(90 * SECOND).await;
            restart_with_prefixes(&mut world, &destination, &["eu/", "us/"]).await;
            assert!(keys_in(&destination).iter().any(|key| key == "us/1"));
        });
    }
    assert!(added > 0);
}

#[test]
fn missed_deletes_that_cannot_be_stored_at_once_are_stored_later() {
    virtual_time(async {
        let mut world = World::with_limits(1, 1, &Limits::tiny());
        world.sites[0].configure(|tree| tree.wal_retention = Some((60 * SECOND).into()));
        world.sites[0].allow_meta_faults();
        world.start_all().await;
        world.cluster(0).add_sink("t", "out", MemDestination::new().sink()).await.expect("added");
        world.tree(0).put("order", "open").await.expect("written");
        sleep(2 * SECOND).await;
        world.cluster(0).pause_sink("t", "out").await.expect("paused");
        world.tree(0).delete("order").await.expect("deleted");
        for round in 0..45 {
            world.tree(0).put("filler", vec![0; 1_500]).await.expect("written");
            // The check that finds the loss falls into an outage.
            let faults = world.sites[0].meta_faults().expect("allowed");
            faults.fail_next_commits(if round < 30 { u64::MAX } else { 0 });
            sleep(5 * SECOND).await;
            faults.heal();
            world.cluster(0).gc("t", false).await.expect("collected");
        }
        // After the reset, the position no longer shows the loss.
        world.cluster(0).resume_sink("t", "out").await.expect("resumed");
        world.cluster(0).reset_sink("t", "out", Start::Beginning).await.expect("reset");
        sleep(60 * SECOND).await;
        world.kill_and_start(0).await;
        world.cluster(0).add_sink("t", "out", MemDestination::new().sink()).await.expect("added");
        sleep(10 * SECOND).await;
        assert!(world.cluster(0).has_problem(problem_kinds::SINK_INCOMPLETE));
    });
}

#[test]
fn a_file_that_has_missed_forgotten_deletes_is_reported() {
    check_missed_deletes(false);
}

#[test]
fn a_custom_sink_without_state_that_has_missed_forgotten_deletes_is_reported() {
    check_missed_deletes(true);
}

fn check_missed_deletes(is_custom: bool) {
    for (on_position_lost, deletes) in [
        (OnPositionLost::Stop, true),
        (OnPositionLost::Resnapshot, true),
        (OnPositionLost::Resnapshot, false),
    ] {
        virtual_time(async {
            let mut world = World::with_limits(1, 1, &Limits::tiny());
            world.sites[0].configure(|tree| tree.wal_retention = Some((60 * SECOND).into()));
            world.start_all().await;
            let (cluster, tree, mut options) = (world.cluster(0), world.tree(0), SinkOptions::default());
            options.settings.on_position_lost = on_position_lost;
            let sink =
                JsonlSink::on(Arc::new(MemDisk::new()), JsonlConfig::new("/spool/out.jsonl")).expect("valid");
            if is_custom {
                cluster
                    .add_sink_with("t", "out", MemDestination::new().sink(), options)
                    .await
                    .expect("added");
            } else {
                cluster.add_sink_with("t", "out", sink, options).await.expect("added");
            }
            tree.put("order", "open").await.expect("written");
            sleep(2 * SECOND).await;
            cluster.pause_sink("t", "out").await.expect("paused");
            if deletes {
                tree.delete("order").await.expect("deleted");
            }
            for _ in 0..30 {
                tree.put("filler", vec![0; 1_500]).await.expect("written");
                sleep(5 * SECOND).await;
                cluster.gc("t", false).await.expect("collected");
            }
            cluster.resume_sink("t", "out").await.expect("resumed");
            if on_position_lost == OnPositionLost::Stop {
                cluster.reset_sink("t", "out", Start::Beginning).await.expect("reset");
            }
            sleep(10 * SECOND).await;
            assert_eq!(cluster.has_problem(problem_kinds::SINK_INCOMPLETE), deletes);
            cluster.accept_sink("t", "out").await.expect("accepted");
            sleep(10 * SECOND).await;
            demand_healthy(&world, 0);
        });
    }
}

#[test]
fn a_narrower_interest_never_removes_the_only_copy_of_a_key() {
    virtual_time(async {
        let mut world = started(1).await;
        for key in ["eu/1", "us/1"] {
            world.tree(0).put(key, "v").await.expect("written");
        }
        let refused = world.hold_now(0, &["eu/"]).await.expect_err("no peer has us/1");
        assert_eq!(refused.kind(), ErrorKind::Conflict, "{refused}");
        world.kill_and_start(0).await;
        assert!(world.tree(0).get("us/1").is_some());
        world.cluster(0).demand_problem(problem_kinds::INTEREST_NOT_APPLIED, &["no peer has a copy"]);

        world.tree(0).delete("us/1").await.expect("deleted");
        world.hold_now(0, &["eu/"]).await.expect("nothing is lost");
        demand_healthy(&world, 0);
        world.hold(0, &["eu/1"]);
        world.kill_and_start(0).await;
        assert_eq!(world.tree(0).interest().prefixes(), ["eu/1"]);
        demand_healthy(&world, 0);
    });
}

#[test]
fn the_last_site_that_stores_a_key_refuses_to_narrow_its_interest() {
    virtual_time(async {
        let mut world = started(2).await;
        for key in ["eu/1", "us/1"] {
            world.tree(0).put(key, "v").await.expect("written");
        }
        world.recover().await;
        world.hold_now(1, &["eu/"]).await.expect("the other site has all keys");
        sleep(5 * SECOND).await;
        world.hold_now(0, &["eu/"]).await.expect_err("no peer has us/1");
        world.hold_now(0, &["us/"]).await.expect("the peer has eu/1");
        assert!(world.tree(0).get("us/1").is_some());
    });
}

/// Lets the first site lose a key, and demands that `event` makes it report that, also after a restart.
fn demand_comparison_after(event: impl AsyncFnOnce(&mut World)) {
    virtual_time(async {
        let mut world = started(2).await;
        world.tree(1).put("k", "v").await.expect("written");
        world.recover().await;
        event(&mut world).await;
        sleep(10 * SECOND).await;
        world.kill_and_start(0).await;
        sleep(SECOND).await;
        assert!(world.tree(0).lose_key(b"k"));
        sleep(75 * SECOND).await;
        world.cluster(0).demand_problem(problem_kinds::KEYS_DIFFER, &["1 key differs from b"]);

        let options = RepairOptions { prefer: Some(Prefer::There), ..RepairOptions::default() };
        world.cluster(0).repair("t", "b", &options).await.expect("repaired");
        sleep(10 * SECOND).await;
        demand_healthy(&world, 0);
        assert_eq!(
            world.cluster(0).status().trees[0].comparisons[0].every_seconds,
            86_400,
            "the request has ended"
        );
    });
}

#[test]
fn a_site_compares_its_trees_after_a_reseed() {
    demand_comparison_after(async |world| _ = world.cluster(0).reseed("b", None).await.expect("requested"));
}

#[test]
fn a_site_compares_its_trees_after_a_sealed_site_has_returned() {
    demand_comparison_after(async |world| {
        world.sites[1].stop().await;
        sleep(SECOND).await;
        world.cluster(0).seal_peer("b").await.expect("sealed");
        world.cluster(0).resume_peer("b").await.expect("resumed");
        sleep(300 * SECOND).await;
        assert!(!world.cluster(0).has_problem(problem_kinds::COMPARISONS_FAILING), "the peer may be away");
        world.sites[0].stop().await;
        world.start(1).await;
        world.start(0).await;
    });
}

#[test]
fn a_site_compares_its_trees_after_it_has_lost_its_metadata() {
    demand_comparison_after(async |world| {
        world.sites[0].stop().await;
        let (disk, _) = world.sites[0].backup();
        tidewire_core::disk::Disk::remove(&disk, "/data/a/VERSION".as_ref()).expect("removed");
        world.sites[0].restore((disk, MemMeta::new()));
        world.start(0).await;
        world.sites[0].stop().await;
        world.start(0).await;
        world.cluster(0).accept_loss(Some("t")).await.expect("the tree has lost nothing");
        world.cluster(0).demand_problem(problem_kinds::METADATA_LOST, &["problems accept"]);
        world.cluster(0).accept_loss(None).await.expect("accepted");
        world.kill_and_start(0).await;
        assert!(!world.cluster(0).has_problem(problem_kinds::METADATA_LOST));
    });
}

#[test]
fn the_rolled_back_items_of_each_stream_are_accepted_alone() {
    virtual_time(async {
        let mut world = started(2).await;
        for path in ["s", "u"] {
            world.tree(1).stream(path).append("first").await.expect("appended");
        }
        world.recover().await;
        world.isolate(0);
        for path in ["s", "u"] {
            world.tree(1).stream(path).append("only on b").await.expect("appended");
            world.tree(0).stream(path).take_over().await.expect("taken over");
        }
        world.recover().await;
        sleep(30 * SECOND).await;
        let ids =
            |world: &World| Vec::from_iter(world.cluster(0).problems().into_iter().map(|problem| problem.id));
        let before = ids(&world);
        assert_eq!(before.len(), 2);
        world.cluster(0).accept_problem(&before[0]).await.expect("accepted");
        assert_eq!(ids(&world), before[1..]);
        world.kill_and_start(0).await;
        sleep(30 * SECOND).await;
        assert_eq!(ids(&world), before[1..]);
    });
}
