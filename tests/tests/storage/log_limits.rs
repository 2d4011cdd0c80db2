//! The pace of the collector, the limits of a log and the snapshot triggers follow their settings, and status, health and
//! metrics report on them.

use std::time::Duration;

use tidewire_cluster::config::TreeConfig;
use tidewire_cluster::status::{HealthState, LogStatus, PeerState, problem_kinds};
use tidewire_cluster::{Cluster, ClusterConfig, Tree};
use tidewire_core::id::Lsn;
use tidewire_core::limits::Limits;
use tidewire_tests::{ProblemQueries, Site, Workload, World, enough_seeds, seeds, virtual_time};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);

/// Limits with the default pace of the collector, under which the size of the log triggers no snapshots.
fn limits() -> Limits {
    Limits { gc_floor: 30 * SECOND, snapshot_log_bytes: u64::MAX, ..Limits::tiny() }
}

async fn write(tree: &Tree, count: u32) {
    for key in 0..count {
        tree.put(format!("key {}", key % 20), vec![7; 300]).await.expect("written");
    }
}

fn passes(site: &Site) -> u64 {
    site.sum("tidewire_gc_passes_total", "") as u64
}

fn exceeded_seconds(site: &Site, kind: &str) -> u64 {
    site.sum("tidewire_wal_limit_exceeded_seconds", kind) as u64
}

fn cluster(site: &Site) -> &Cluster {
    site.cluster().expect("it runs")
}

fn log(site: &Site) -> LogStatus {
    cluster(site).status().trees[0].log.clone()
}

async fn set_interval(site: &mut Site, interval: &str) {
    site.configure(|tree| tree.gc_interval = Some(interval.parse().expect("a duration")));
    let reloaded = site.reload().await.expect("reloaded");
    assert_eq!(reloaded.settings, ["trees[t].gc_interval"]);
    assert!(reloaded.needs_restart.is_empty(), "{reloaded:?}");
}

#[test]
fn a_collector_that_is_off_runs_only_on_demand_and_health_reports_both_limits() {
    virtual_time(async {
        let limits = Limits { wal_max_bytes: 40_000, wal_retention: 600 * SECOND, ..limits() };
        let mut world = World::with_limits(1, 1, &limits);
        world.start_all().await;
        let tree = world.tree(0);
        let site = &mut world.sites[0];
        set_interval(site, "0s").await;
        write(&tree, 300).await;
        cluster(site).demand_problem(problem_kinds::LOG_TOO_LARGE, &["more than wal_max_bytes"]);
        sleep(3_600 * SECOND).await;
        assert_eq!((passes(site), tree.bounds().first, log(site).collector_off), (0, Lsn::ZERO, true));
        cluster(site).demand_problem(
            problem_kinds::LOG_TOO_OLD,
            &["more than wal_retention = 10m", "collector is off"],
        );
        assert!((3_590..3_610).contains(&exceeded_seconds(site, "size")));
        assert!((2_990..3_010).contains(&exceeded_seconds(site, "age")));
        assert_eq!(site.counter("tidewire_wal_retained_records"), 300);
        assert!((3_590..3_610).contains(&site.counter("tidewire_wal_retained_seconds")));

        let report = cluster(site).gc("t", false).await.expect("a pass");
        let inputs = report.inputs;
        assert_eq!((inputs.wal_retention, inputs.wal_max_bytes), (Some(600 * SECOND), Some(40_000)));
        assert!(inputs.is_collector_off && inputs.aged_before == report.after.next, "{report:?}");
        assert_eq!(cluster(site).status().health.state, HealthState::Ok, "{:?}", cluster(site).problems());
        assert_eq!(exceeded_seconds(site, ""), 0);
        assert_eq!(site.counter("tidewire_wal_retained_records"), 300 - report.trimmed_records);

        set_interval(site, "10s").await;
        sleep(21 * SECOND).await;
        assert_eq!((passes(site), log(site).collector_off), (2, false));
    });
}

#[test]
fn an_idle_collector_wakes_for_a_limit_and_a_slow_one_is_reported() {
    virtual_time(async {
        let mut world = World::with_limits(1, 1, &limits());
        world.sites[0].limit(|limits| limits.wal_max_bytes = 40_000);
        world.start_all().await;
        let tree = world.tree(0);
        let site = &mut world.sites[0];
        sleep(2_200 * SECOND).await;
        write(&tree, 300).await;
        assert_eq!(cluster(site).problems(), [], "the collector has not had its turn yet");
        sleep(10 * SECOND).await;
        assert!(
            tree.bounds().retained_bytes < 40_000 && cluster(site).problems().is_empty(),
            "{:?}",
            cluster(site).problems()
        );

        set_interval(site, "1d").await;
        write(&tree, 300).await;
        sleep(60 * SECOND).await;
        cluster(site).demand_problem(problem_kinds::LOG_TOO_LARGE, &["more than wal_max_bytes"]);
    });
}

#[test]
fn status_says_when_a_peer_falls_off_the_log_and_it_does_so_then() {
    virtual_time(async {
        let mut world = World::with_limits(1, 2, &Limits { wal_retention: 3_600 * SECOND, ..limits() });
        world.start_all().await;
        let tree = world.tree(0);
        write(&tree, 100).await;
        sleep(600 * SECOND).await;
        assert_eq!(log(&world.sites[0]).falls_off, [], "the peer has everything");
        world.sites[1].crash().await;
        write(&tree, 200).await;
        sleep(600 * SECOND).await;
        let site = &world.sites[0];
        let falls_off = log(site).falls_off;
        let [peer] = &falls_off[..] else { panic!("{falls_off:?}") };
        assert!(peer.consumer.starts_with("peer ") && peer.bytes > 60_000, "{peer:?}");
        assert!((2_990..=3_001).contains(&peer.in_seconds), "{peer:?}");

        let has_fallen_off =
            async || cluster(site).gc("t", true).await.expect("a dry run").fell_off().count() > 0;
        sleep(Duration::from_secs(peer.in_seconds - 5)).await;
        assert!(!has_fallen_off().await);
        // No snapshot exists yet, so the collector has to write them.
        sleep(50 * SECOND).await;
        assert!(tree.bounds().first > Lsn::new(100) && has_fallen_off().await);
        assert_eq!((log(site).falls_off, exceeded_seconds(site, "age")), (vec![], 0));
        world.heal().await;
        world.demand_convergence(120 * SECOND).await;
        assert!(cluster(&world.sites[0]).status().peers.iter().all(|link| link.state != PeerState::FellOff));
    });
}

#[test]
fn snapshot_triggers_and_the_pace_change_by_reload_and_by_command() {
    virtual_time(async {
        let mut world = World::with_limits(1, 1, &limits());
        world.start_all().await;
        let (tree, site) = (world.tree(0), &mut world.sites[0]);
        write(&tree, 10).await;
        site.configure(|tree| tree.snapshot_records = Some(10));
        assert_eq!(site.reload().await.expect("reloaded").settings, ["trees[t].snapshot_records"]);

        let settings = TreeConfig::new("created");
        let created = cluster(site).create_tree(settings.clone()).await.expect("created");
        write(&created, 10).await;
        sleep(120 * SECOND).await;
        assert!(tree.last_snapshot().is_some() && created.last_snapshot().is_none());
        let settings = TreeConfig { snapshot_interval: Some((60 * SECOND).into()), ..settings };
        assert!(cluster(site).set_tree(settings, false).await.expect("set").is_empty());
        sleep(SECOND).await;
        assert!(created.last_snapshot().is_some());

        let mut config = ClusterConfig::new(site.id().as_str(), format!("/data/{}", site.id()));
        config.trees = vec![TreeConfig::new("t")];
        (config.log.gc_interval, config.log.snapshot_records) = (Duration::ZERO.into(), 3);
        let reloaded = cluster(site).reload(config).await.expect("reloaded");
        assert!(reloaded.settings.contains(&"log.gc_interval".to_owned()), "{reloaded:?}");
        let before = passes(site);
        write(&tree, 3).await;
        sleep(7_200 * SECOND).await;
        assert_eq!((passes(site), tree.last_snapshot().map(|last| last.number)), (before, Some(1)));
    });
}

#[test]
fn sites_that_crash_again_after_saving_their_replay_resume_it_and_converge() {
    let mut resumed = 0;
    for seed in seeds(6) {
        virtual_time(async {
            let mut world =
                World::with_limits(seed, 2, &Limits { replay_save_interval: Duration::ZERO, ..limits() });
            world.start_all().await;
            let workload = Workload::start(&world.sites, 3, 12, &world.random);
            for _ in 0..6 {
                sleep(Duration::from_millis(world.random.below(600))).await;
                world.fault().await;
                let at = usize::from(world.random.below(2) == 1);
                if world.sites[at].is_up() {
                    world.sites[at].faults.heal();
                    for _ in 0..2 {
                        world.sites[at].crash().await;
                        world.start(at).await;
                    }
                    resumed += world.sites[at].counter("tidewire_replay_resumed_records");
                }
            }
            workload.stop().await;
            world.heal().await;
            world.demand_convergence(120 * SECOND).await;
        });
    }
    if enough_seeds(6) {
        assert!(resumed > 0, "no start resumed");
    }
}
