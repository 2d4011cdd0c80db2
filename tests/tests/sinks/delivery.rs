//! Destinations end with what the tree holds, whatever concurrent writes, crashes and restarts did on the way.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use tidewire_cluster::Tree;
use tidewire_connectors::KeyPrefixes;
use tidewire_connectors::format::FormatName;
use tidewire_connectors::jsonl::{JsonlConfig, JsonlSink};
use tidewire_core::disk::{MemDisk, read_whole};
use tidewire_core::error::SinkErrorKind;
use tidewire_core::id::{Dot, Version};
use tidewire_core::record::Kind;
use tidewire_core::sink::{MemDestination, SinkCall, SinkFault, SinkFaults};
use tidewire_core::tree::Start;
use tidewire_tests::{Site, Workload, World, enough_seeds, seeds, values, virtual_time};
use tokio::time::Instant;

const SINK: &str = "out";

/// Every site feeds a destination of its own, through a sink that fails now and then.
async fn feed(site: &Site, tree: &str, destination: &MemDestination, faults: &SinkFaults) {
    let cluster = site.cluster().expect("it runs");
    cluster.add_sink(tree, SINK, faults.wrap(destination.sink())).await.expect("a new sink");
}

async fn caught_up(site: &Site) {
    let end = Instant::now() + Duration::from_secs(300);
    loop {
        let sinks = site.cluster().expect("it runs").status().sinks;
        if sinks.iter().all(|sink| sink.state == "caught_up") {
            return;
        }
        assert!(Instant::now() < end, "{sinks:?}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

/// Without what came again: the versions of each key rise, and its last change is what the tree holds.
fn demand(seed: u64, tree: &Tree, destination: &MemDestination) -> u64 {
    let mut last: BTreeMap<Vec<u8>, (Version, Option<Vec<u8>>)> = BTreeMap::new();
    let mut seen: BTreeMap<Dot, Vec<u8>> = BTreeMap::new();
    let mut again = 0;
    for change in destination.changes() {
        let dot = change.dot.expect("nothing was seeded");
        if seen.insert(dot, change.key.to_vec()).is_some() {
            again += 1;
            continue;
        }
        let value = (change.kind == Kind::Set).then(|| change.value.to_vec());
        if let Some((before, _)) = last.insert(change.key.to_vec(), (change.version, value)) {
            assert!(before < change.version, "seed {seed}: {change:?} comes after {before:?}");
        }
    }
    let ended: BTreeMap<Vec<u8>, Vec<u8>> =
        last.into_iter().filter_map(|(key, (_, value))| Some((key, value?))).collect();
    assert_eq!(ended, values(tree), "seed {seed}");
    again
}

#[test]
fn f61_a_destination_ends_with_what_the_tree_holds_and_the_versions_of_a_key_rise() {
    let (mut again, mut conflicts) = (0, 0);
    for seed in seeds(12) {
        virtual_time(async {
            let mut world = World::new(seed, 3);
            world.start_all().await;
            let tree = world.sites[0].tree().expect("it runs").identity().tree.to_string();
            let destinations: Vec<MemDestination> =
                world.sites.iter().map(|_| MemDestination::new()).collect();
            let faults: Vec<SinkFaults> = world.sites.iter().map(|_| SinkFaults::new()).collect();
            for at in 0..3 {
                feed(&world.sites[at], &tree, &destinations[at], &faults[at]).await;
            }
            // Two keys and many writers: most writes lose to another one somewhere.
            let workload = Workload::start(&world.sites, 2, 2, &world.random);
            for round in 0..8_u64 {
                tokio::time::sleep(Duration::from_micros(world.random.below(300_000))).await;
                let at = usize::try_from(world.random.below(3)).expect("small");
                match round % 4 {
                    0 => faults[at].order(SinkCall::Write, 2, SinkFault::Fail(SinkErrorKind::Transient)),
                    1 => faults[at].order(SinkCall::Write, 1, SinkFault::Panic),
                    2 => {
                        world.sites[at].crash().await;
                        world.start_all().await;
                        feed(&world.sites[at], &tree, &destinations[at], &faults[at]).await;
                    }
                    _ => world.disturb(at, (at + 1) % 3),
                }
            }
            workload.stop().await;
            faults.iter().for_each(SinkFaults::heal);
            world.heal().await;
            world.demand_convergence(Duration::from_secs(120)).await;
            for (site, destination) in world.sites.iter().zip(&destinations) {
                caught_up(site).await;
                let tree = site.tree().expect("it runs");
                again += demand(seed, &tree, destination);
                let records = tree.size().log.next.get();
                let kinds = destination
                    .changes()
                    .iter()
                    .filter_map(|change| change.dot)
                    .collect::<std::collections::BTreeSet<_>>();
                conflicts += records.saturating_sub(kinds.len() as u64);
            }
        });
    }
    if enough_seeds(10) {
        assert!(again > 0, "no sink delivered anything twice, so no fault met one");
        assert!(conflicts > 0, "no write lost on arrival");
    }
}

#[test]
fn a_cluster_that_stops_in_order_delivers_first_and_goes_on_where_it_was() {
    virtual_time(async {
        let mut world = World::new(3, 1);
        world.start_all().await;
        let tree = world.sites[0].tree().expect("it runs");
        let name = tree.identity().tree.to_string();
        let (destination, faults) = (MemDestination::new(), SinkFaults::new());
        feed(&world.sites[0], &name, &destination, &faults).await;
        for n in 0..200 {
            tree.put(format!("k{n}"), "v").await.expect("written");
        }
        drop(tree);
        world.sites[0].stop().await;
        assert_eq!(destination.changes().len(), 200, "everything was delivered before the stop");
        world.start_all().await;
        feed(&world.sites[0], &name, &destination, &faults).await;
        world.sites[0].tree().expect("it runs").put("last", "v").await.expect("written");
        caught_up(&world.sites[0]).await;
        assert_eq!(destination.changes().len(), 201, "nothing came again");
        let cluster = world.sites[0].cluster().expect("it runs").clone();
        cluster.remove_sink(&name, SINK).await.expect("removed");
        assert!(cluster.status().sinks.is_empty());
        cluster.remove_sink(&name, SINK).await.expect_err("it is gone");
        world.sites[0].stop().await;
    });
}

#[test]
fn a_restart_leaves_a_paused_sink_paused() {
    virtual_time(async {
        let mut world = World::new(5, 1);
        world.start_all().await;
        let (site, destination) = (&world.sites[0], MemDestination::new());
        let tree = site.tree().expect("it runs").identity().tree.to_string();
        feed(site, &tree, &destination, &SinkFaults::new()).await;
        let cluster = site.cluster().expect("it runs");
        cluster.pause_sink(&tree, SINK).await.expect("paused");
        cluster.restart_sink(&tree, SINK).expect("nothing to do");
        site.tree().expect("it runs").put("k", "v").await.expect("written");
        tokio::time::sleep(Duration::from_secs(60)).await;
        assert_eq!((cluster.status().sinks[0].state.as_str(), destination.changes().len()), ("paused", 0));
    });
}

/// Waits until the only sink is in this state, and answers the reason.
async fn in_state(site: &Site, state: &str) -> String {
    let end = Instant::now() + Duration::from_secs(60);
    loop {
        let sinks = site.cluster().expect("it runs").status().sinks;
        if let [sink] = &sinks[..]
            && sink.state == state
        {
            return sink.reason.clone().unwrap_or_default();
        }
        assert!(Instant::now() < end, "never {state}: {sinks:?}");
        tokio::time::sleep(Duration::from_millis(200)).await;
    }
}

#[test]
fn a_paused_sink_notices_that_its_log_was_cut_though_the_log_has_grown_past_its_position() {
    virtual_time(async {
        let mut world = World::new(7, 1);
        world.start_all().await;
        let (destination, faults) = (MemDestination::new(), SinkFaults::new());
        let tree = world.sites[0].tree().expect("it runs").identity().tree.to_string();
        let put = async |site: &Site, keys: std::ops::Range<u32>| {
            let tree = site.tree().expect("it runs");
            for key in keys {
                tree.put(format!("k{key}"), "v").await.expect("written");
            }
        };
        feed(&world.sites[0], &tree, &destination, &faults).await;
        put(&world.sites[0], 0..5).await;
        caught_up(&world.sites[0]).await;
        let (cut, _) = world.sites[0].backup();
        put(&world.sites[0], 5..10).await;
        caught_up(&world.sites[0]).await;
        world.sites[0].cluster().expect("it runs").pause_sink(&tree, SINK).await.expect("paused");
        world.sites[0].stop().await;
        // The end of the log is gone, and the metadata is not.
        let (_, meta) = world.sites[0].backup();
        world.sites[0].restore((cut, meta));
        world.start_all().await;
        feed(&world.sites[0], &tree, &destination, &faults).await;
        put(&world.sites[0], 20..40).await;
        for _ in 0..2 {
            in_state(&world.sites[0], "paused").await;
            world.sites[0].crash().await;
            world.start_all().await;
            feed(&world.sites[0], &tree, &destination, &faults).await;
        }
        let cluster = world.sites[0].cluster().expect("it runs").clone();
        cluster.resume_sink(&tree, SINK).await.expect("resumed");
        let reason = in_state(&world.sites[0], "halted").await;
        assert!(reason.contains("changes that this tree lost"), "{reason}");
        assert_eq!(destination.changes().len(), 10);
        cluster.accept_sink(&tree, SINK).await.expect("accepted");
        caught_up(&world.sites[0]).await;
        let keys: Vec<_> = destination.changes().into_iter().skip(10).map(|change| change.key).collect();
        let expected: Vec<_> = (20..40).map(|key| format!("k{key}")).collect();
        assert_eq!(keys, expected, "all that the tree has and the destination lacks");
    });
}

/// Gives an order about a sink that has something to close, and hangs up before that is done.
async fn hang_up<T>(site: &Site, faults: &SinkFaults, order: impl Future<Output = T>) {
    faults.order_next(SinkCall::Close, 1, SinkFault::Late(Duration::from_millis(500)));
    site.tree().expect("it runs").put("k", "v").await.expect("written");
    caught_up(site).await;
    let answered = tokio::time::timeout(Duration::from_millis(100), order).await;
    assert!(answered.is_err(), "it was over before the caller hung up");
    tokio::time::sleep(Duration::from_secs(10)).await;
}

#[test]
fn an_order_about_a_sink_goes_on_to_its_end_though_its_caller_hangs_up() {
    virtual_time(async {
        let mut world = World::new(8, 1);
        world.start_all().await;
        let (site, destination, faults) = (&world.sites[0], MemDestination::new(), SinkFaults::new());
        let tree = site.tree().expect("it runs").identity().tree.to_string();
        feed(site, &tree, &destination, &faults).await;
        let cluster = site.cluster().expect("it runs");
        hang_up(site, &faults, cluster.reset_sink(&tree, SINK, Start::Beginning)).await;
        assert_eq!(destination.changes().len(), 2, "everything came again");
        hang_up(site, &faults, cluster.pause_sink(&tree, SINK)).await;
        in_state(site, "paused").await;
        cluster.resume_sink(&tree, SINK).await.expect("resumed");
        hang_up(site, &faults, cluster.remove_sink(&tree, SINK)).await;
        assert!(cluster.status().sinks.is_empty());
        let before = destination.changes().len();
        feed(site, &tree, &destination, &SinkFaults::new()).await;
        caught_up(site).await;
        assert!(destination.changes().len() > before, "nothing of it was left, so it begins anew");
    });
}

#[test]
fn a_file_of_rows_ends_with_what_the_tree_holds_below_its_prefix() {
    const PATH: &str = "/out/rows";
    for seed in seeds(6) {
        virtual_time(async {
            let mut world = World::new(seed, 1);
            world.start_all().await;
            let (site, random, disk) = (&world.sites[0], world.random.fork(), MemDisk::new());
            let tree = site.tree().expect("it runs");
            let config = JsonlConfig { format: Some(FormatName::Flat), ..JsonlConfig::new(PATH) };
            let sink = JsonlSink::on(Arc::new(disk.clone()), config).expect("settings");
            let sink = KeyPrefixes::new(sink, ["b".to_owned()]);
            let cluster = site.cluster().expect("it runs");
            cluster.add_sink(tree.identity().tree.as_str(), SINK, sink).await.expect("a new sink");
            let key = || format!("{}{:02}", ["a", "b", "c"][random.below(3) as usize], random.below(20));
            for n in 0..300 {
                let (one, other) = (key(), key());
                match random.below(20) {
                    0 if one < other => tree.delete_range(one, other).await.expect("deleted"),
                    0..4 => tree.delete(one).await.expect("deleted"),
                    _ => tree.put(one, n.to_string()).await.expect("written"),
                };
            }
            caught_up(site).await;
            let text = String::from_utf8(read_whole(&disk, Path::new(PATH)).expect("a file")).expect("text");
            let mut rows = BTreeMap::new();
            for line in text.lines() {
                // {"key":"b07","value":"12",... or null in place of a value.
                let parts: Vec<&str> = line.split('"').collect();
                let (key, value) = (parts[3].as_bytes().to_vec(), parts[7].as_bytes().to_vec());
                match line.contains(r#""__deleted":"true""#) {
                    true => rows.remove(&key),
                    false => rows.insert(key, value),
                };
            }
            let mut held = values(&tree);
            held.retain(|key, _| key.starts_with(b"b"));
            assert_eq!(rows, held, "seed {seed}");
        });
    }
}
