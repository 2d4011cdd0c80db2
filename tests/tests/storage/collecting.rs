//! Logs that are collected all the time, under faults, keep what a peer or a restart still needs.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use async_trait::async_trait;
use bytes::Bytes;
use tidewire_cluster::config::TreeConfig;
use tidewire_cluster::status::PeerState;
use tidewire_cluster::{Cluster, ClusterConfig};
use tidewire_core::disk::MemDisk;
use tidewire_core::error::MetaError;
use tidewire_core::id::{ClusterId, Lsn};
use tidewire_core::limits::Limits;
use tidewire_core::meta::{MemMeta, MetaChange, MetaStore};
use tidewire_core::random::Random;
use tidewire_core::sink::MemDestination;
use tidewire_core::transport::MemNetwork;
use tidewire_tests::{Site, Workload, World, enough_seeds, seeds, virtual_time};
use tokio::time::sleep;

#[test]
fn f11_no_collector_takes_what_a_peer_or_a_restart_still_needs() {
    let (mut trimmed, mut collected) = (0, 0);
    for seed in seeds(40) {
        virtual_time(async {
            let mut world = World::new(seed, 2 + usize::try_from(seed % 2).expect("0 or 1"));
            world.start_all().await;
            let workload = Workload::start(&world.sites, 3, 12, &world.random);
            for _ in 0..16 {
                tokio::time::sleep(Duration::from_micros(world.random.below(300_000))).await;
                world.fault().await;
                for cluster in world.sites.iter().filter_map(Site::cluster) {
                    // Of two hundred faults one or the other is of the disk: then nothing is taken.
                    collected += u64::from(cluster.gc("t", false).await.is_ok());
                }
            }
            workload.stop().await;
            world.heal().await;
            world.demand_convergence(Duration::from_secs(120)).await;
            for site in &world.sites {
                let status = site.cluster().expect("it runs").status();
                let fell_off = status.peers.iter().find(|peer| peer.state == PeerState::FellOff);
                assert!(fell_off.is_none(), "seed {seed}: {fell_off:?}");
                trimmed += u64::from(site.tree().expect("it runs").bounds().first > Lsn::ZERO);
            }
            for at in 0..world.sites.len() {
                let before = world.sites[at].tree().expect("it runs").digest();
                world.sites[at].crash().await;
                world.start(at).await;
                let after = world.sites[at].tree().expect("it runs").digest();
                assert_eq!(after.digest, before.digest, "seed {seed}, site {at}");
            }
        });
    }
    println!("{collected} passes, {trimmed} logs trimmed at the end");
    if enough_seeds(10) {
        assert!(trimmed > 0 && collected > 0, "{collected} passes, {trimmed} logs trimmed");
    }
}

#[test]
fn metrics_say_how_passes_end_what_stops_them_and_when_the_next_one_comes() {
    virtual_time(async {
        let mut world = World::new(1, 2);
        world.start_all().await;
        world.isolate(0);
        let passes = |site: &Site| {
            ["unchanged", "trimmed", "failed"]
                .map(|outcome| site.sum("tidewire_gc_passes_total", outcome) as u64)
        };
        let (cluster, tree) =
            (world.sites[0].cluster().expect("it runs").clone(), world.sites[0].tree().expect("it runs"));
        for key in 0..200 {
            tree.put(format!("key {key}"), vec![7; 100]).await.expect("written");
        }
        cluster.gc("t", true).await.expect("a dry run");
        assert_eq!(passes(&world.sites[0]), [0, 0, 0]);
        cluster.gc("t", false).await.expect("a pass");
        assert_eq!(passes(&world.sites[0]), [1, 0, 0]);
        let stops =
            ["consumer", ""].map(|reason| world.sites[0].sum("tidewire_gc_stops_total", reason) as u64);
        assert_eq!(stops, [1, 1], "the peer has nothing yet");
        world.heal().await;
        world.demand_convergence(Duration::from_secs(120)).await;
        sleep(Duration::from_secs(5)).await;
        let site = &world.sites[0];
        site.faults.fill();
        cluster.gc("t", false).await.expect_err("the trim point cannot be stored");
        site.faults.heal();
        cluster.gc("t", false).await.expect("a pass");
        assert_eq!(passes(site), [1, 1, 1]);
        let floor = Limits::tiny().gc_floor.as_secs();
        assert!((floor..2 * floor).contains(&site.counter("tidewire_gc_interval_seconds")));

        let seconds = |name: &str| site.sum(&format!("tidewire_{name}_seconds_sum"), "");
        let steps = seconds("commit_wait") + seconds("flush") + seconds("commit_apply");
        assert!(steps > 0.0 && (steps - seconds("commit")).abs() < 1e-6, "the steps of commits add up");
        assert_eq!(
            site.counter("tidewire_commit_apply_seconds_count"),
            site.counter("tidewire_committed_groups_total")
        );
    });
}

/// A cluster without peers, with the tree `t`.
async fn alone(meta: Arc<dyn MetaStore>, limits: Limits, seed: u64) -> Cluster {
    let network = MemNetwork::new(&Random::from_seed(seed));
    let mut config = ClusterConfig::new("a", "/data/a");
    config.trees = vec![TreeConfig::new("t")];
    Cluster::builder(config)
        .disk(Arc::new(MemDisk::new()))
        .meta(meta)
        .transport(Arc::new(network.endpoint(&ClusterId::new("a").expect("a name"))))
        .random(Random::from_seed(seed))
        .limits(limits)
        .simulated(Duration::from_millis(1))
        .open()
        .await
        .expect("opens")
}

#[test]
fn a_burst_after_a_quiet_time_is_trimmed_as_often_as_the_floor_allows_and_no_oftener() {
    for (floor, quiet_seconds, expected) in
        [(30, 600, &[0, 30, 60][..]), (30, 0, &[30, 60]), (50, 600, &[0, 50])]
    {
        virtual_time(async {
            let limits = Limits { gc_floor: Duration::from_secs(floor), ..Limits::tiny() };
            let cluster = alone(Arc::new(MemMeta::default()), limits, 1).await;
            let tree = cluster.tree("t").await.expect("open");
            // The log is needed from the older of two snapshots on.
            for _ in 0..7 {
                tree.put("key", vec![7; 1_000]).await.expect("written");
            }
            tree.snapshot().await.expect("written");
            sleep(Duration::from_secs(quiet_seconds)).await;
            let (began, mut trims, mut trimmed) = (tokio::time::Instant::now(), Vec::new(), 0);
            while began.elapsed() < Duration::from_secs(80) {
                tree.put("key", vec![7; 4_000]).await.expect("written");
                sleep(Duration::from_millis(100)).await;
                if tree.bounds().trimmed_bytes > trimmed {
                    trimmed = tree.bounds().trimmed_bytes;
                    // Between two passes more than a megabyte is written.
                    assert!(tree.bounds().retained_bytes < 64 * 1024, "{:?}", tree.bounds());
                    trims.push((began.elapsed().as_secs() + 1) / 5 * 5);
                }
            }
            assert_eq!(trims, expected, "floor {floor} s, after {quiet_seconds} s");
            cluster.shutdown().await.expect("stops");
        });
    }
}

/// A store whose next look at the consumers of a log is held up by a second.
#[derive(Clone, Default)]
struct Slow {
    inner: MemMeta,
    armed: Arc<AtomicU64>,
}

#[async_trait]
impl MetaStore for Slow {
    async fn get(&self, key: &str) -> Result<Option<Bytes>, MetaError> {
        self.inner.get(key).await
    }

    async fn list(&self, prefix: &str) -> Result<Vec<(String, Bytes)>, MetaError> {
        let listed = self.inner.list(prefix).await;
        let armed = self.armed.load(Ordering::Relaxed);
        if prefix.starts_with("cursor/") && armed > 0 {
            self.armed.store(armed - 1, Ordering::Relaxed);
            sleep(Duration::from_secs(1)).await;
        }
        listed
    }

    async fn commit(&self, changes: Vec<MetaChange>) -> Result<(), MetaError> {
        self.inner.commit(changes).await
    }
}

#[test]
fn f33_a_sink_that_is_added_within_a_pass_finds_what_it_begins_with() {
    // The pass looks at the consumers once or twice; the sink comes between each look and what follows from it.
    for millis in [500, 1_500] {
        virtual_time(async {
            let meta = Slow::default();
            let cluster = alone(Arc::new(meta.clone()), Limits::tiny(), millis).await;
            let tree = cluster.tree("t").await.expect("open");
            for key in 0..200 {
                tree.put(format!("key {key:03}"), vec![7; 100]).await.expect("written");
            }
            meta.armed.store(2, Ordering::Relaxed);
            let destination = MemDestination::new();
            let adding = async {
                sleep(Duration::from_millis(millis)).await;
                cluster.add_sink("t", "out", destination.sink()).await.expect("a new sink");
            };
            let (report, ()) = tokio::join!(cluster.gc("t", false), adding);
            assert!(report.expect("a pass").trimmed_records > 0, "it took what a sink might begin with");
            sleep(Duration::from_secs(30)).await;
            let sinks = cluster.status().sinks;
            assert_eq!(sinks[0].state, "caught_up", "{sinks:?}");
            assert_eq!(destination.held().len(), 200);
            cluster.shutdown().await.expect("stops");
        });
    }
}
