//! Reloaded settings of `[limits]` and `[log]` take effect in open trees and links, and in those created later.

use std::time::Duration;

use tidewire_cluster::config::{ByteSize, ClusterConfig, TreeConfig, restart_reason};
use tidewire_cluster::{ErrorKind, Limits, Tree};
use tidewire_core::disk::Disk;
use tidewire_core::wal::{WalCall, WalFault};
use tidewire_tests::{World, virtual_time};
use tokio::time::{Instant, sleep};

use super::saturation::site_with_faulty_log;

const SECOND: Duration = Duration::from_secs(1);

async fn reload(world: &World, at: usize, keys: &[&str], change: impl FnOnce(&mut ClusterConfig)) {
    let reloaded = world.sites[at].reload_with(change).await.expect("the settings are valid");
    assert_eq!(reloaded.settings, keys);
    assert_eq!(reloaded.needs_restart, [""; 0]);
}

async fn fill(tree: &Tree, count: usize) {
    for number in 0..count {
        tree.put(format!("k{number}"), vec![b'x'; 1_000]).await.expect("written");
    }
}

#[test]
fn range_delete_keys_changes_in_old_and_new_trees_of_one_site() {
    virtual_time(async {
        let mut world = World::new(1, 2);
        world.start_all().await;
        reload(&world, 0, &["limits.range_delete_keys"], |config| config.limits.range_delete_keys = 2).await;
        let later = world.cluster(0).create_tree(TreeConfig::new("later")).await.expect("created");
        for tree in [world.tree(0), later.clone()] {
            fill(&tree, 3).await;
            let error = tree.delete_range("k", "l").await.expect_err("three keys are too many");
            assert_eq!(error.kind(), ErrorKind::TooLarge, "{error}");
        }
        fill(&world.tree(1), 3).await;
        world.tree(1).delete_range("k", "l").await.expect("the other site keeps its limit");
        reload(&world, 0, &["limits.range_delete_keys"], |_| {}).await;
        later.delete_range("k", "l").await.expect("the default is back");
    });
}

#[test]
fn settings_that_need_a_restart_are_named_with_a_reason_and_keep_their_values() {
    virtual_time(async {
        let mut world = World::with_limits(2, 1, &Limits::default());
        world.start_all().await;
        let reloading = world.sites[0].reload_with(|config| {
            config.limits.max_record_bytes = ByteSize::new(1 << 10);
            config.log.pending_bytes = ByteSize::new(64 << 10);
            config.log.linger = Duration::ZERO.into();
        });
        let reloaded = reloading.await.expect("the settings are valid");
        assert_eq!(reloaded.settings, ["log.linger"]);
        assert_eq!(reloaded.needs_restart, ["limits.max_record_bytes", "log.pending_bytes"]);
        assert!(restart_reason(&reloaded.needs_restart[0]).contains("dead letters"));
        world.tree(0).put("large", vec![0; 100 << 10]).await.expect("the old limits apply");
    });
}

#[test]
fn a_shorter_commit_deadline_fails_a_write_that_is_already_hanging() {
    virtual_time(async {
        let limits = Limits { commit_deadline: 600 * SECOND, ..Limits::default() };
        let (world, faults) = site_with_faulty_log(&limits).await;
        faults.order(WalCall::Append, 1, WalFault::Hang);
        let (tree, began) = (world.tree(0), Instant::now());
        let shorten = async {
            sleep(SECOND).await;
            let change = |config: &mut ClusterConfig| config.limits.commit_deadline = (2 * SECOND).into();
            reload(&world, 0, &["limits.commit_deadline"], change).await;
        };
        let (written, ()) = tokio::join!(biased; tree.put("k", "v"), shorten);
        assert_eq!(written.expect_err("the log hangs").kind(), ErrorKind::Unavailable);
        assert!((2 * SECOND..5 * SECOND).contains(&began.elapsed()), "{:?}", began.elapsed());
    });
}

#[test]
fn a_larger_clock_skew_lets_a_refused_link_deliver() {
    virtual_time(async {
        let mut world = World::new(3, 2);
        world.sites[0].clock.set_offset(60_000);
        world.sites[1].clock.set_offset(0);
        world.start_all().await;
        fill(&world.tree(0), 1).await;
        sleep(10 * SECOND).await;
        assert!(world.tree(1).get("k0").is_none(), "the write is too far ahead");
        let change = |config: &mut ClusterConfig| config.limits.max_clock_skew = (120 * SECOND).into();
        reload(&world, 1, &["limits.max_clock_skew"], change).await;
        sleep(35 * SECOND).await;
        assert!(world.tree(1).get("k0").is_some(), "{}", world.account());
    });
}

#[test]
fn a_smaller_cache_is_freed_at_once() {
    virtual_time(async {
        let mut world = World::with_limits(4, 1, &Limits::default());
        world.start_all().await;
        let cached = || world.sites[0].sum("tidewire_buffer_bytes", "buffer=\"recent\"");
        fill(&world.tree(0), 20).await;
        assert!(cached() > 20_000.0, "{}", cached());
        reload(&world, 0, &["log.recent_bytes"], |config| config.log.recent_bytes = ByteSize::new(5_000))
            .await;
        assert!((1.0..=5_000.0).contains(&cached()), "{}", cached());
        let budget = world.sites[0].sum("tidewire_buffer_budget_bytes", "buffer=\"recent\"");
        assert!((budget - 5_000.0).abs() < 1.0, "the gauge shows a capacity of {budget}");
        fill(&world.cluster(0).tree("later").await.expect("created"), 20).await;
        assert!((5_001.0..=10_000.0).contains(&cached()), "{}", cached());
    });
}

#[test]
fn new_segment_sizes_apply_to_an_open_log_which_still_recovers() {
    virtual_time(async {
        let mut world = World::with_limits(5, 1, &Limits::default());
        world.start_all().await;
        let log = format!("/data/{}/trees/t/wal", world.sites[0].id());
        let segments = |world: &World| {
            let names = world.sites[0].disk().list(log.as_ref()).expect("the log exists");
            names.iter().filter(|name| name.rsplit('.').next() == Some("seg")).count()
        };
        fill(&world.tree(0), 30).await;
        assert_eq!(segments(&world), 1);
        reload(&world, 0, &["log.segment_bytes_min", "log.segment_bytes_max"], |config| {
            (config.log.segment_bytes_min, config.log.segment_bytes_max) =
                (ByteSize::new(4 << 10), ByteSize::new(4 << 10));
        })
        .await;
        fill(&world.tree(0), 40).await;
        assert!(segments(&world) > 10, "{}", segments(&world));
        world.sites[0].crash().await;
        world.start(0).await;
        assert_eq!(world.tree(0).size().entries, 40);
    });
}
