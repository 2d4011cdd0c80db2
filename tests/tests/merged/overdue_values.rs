//! In a cache or a tree with a home, nearly full sites free expired values without a silent peer. They converge, and lose
//! only that peer's extensions.

use std::sync::Arc;
use std::time::Duration;

use tidewire_cluster::config::{ByteSize, ValueStorage};
use tidewire_cluster::status::problem_kinds::EXPIRED_EARLY;
use tidewire_cluster::{MemoryBound, RepairOptions, Tree};
use tidewire_core::limits::Limits;
use tidewire_core::record::Kind;
use tidewire_core::tree::PutOptions;
use tidewire_tests::{ProblemQueries, SharedSink, World, forgetful, seeds, virtual_time};
use tokio::time::sleep;

use super::edits::{Edit, text};
use super::{SECOND, demand_everywhere, enable_merged_values, pick, reseed, skew_clock, started, write};

const TTL: Duration = Duration::from_secs(40);
/// After this time, a value is more than a minute past its deadline.
const OVERDUE: Duration = Duration::from_secs(120);
const DAY: Duration = Duration::from_hours(24);
/// The kinds of expiring values, which also serve as their keys. The first three are plain.
const KINDS: [&str; 5] = ["string", "extended", "shortened", "counter", "hash"];

fn limits() -> Limits {
    Limits { gc_floor: 3 * SECOND, gc_ceiling: DAY, reap_after: 60 * SECOND, ..forgetful() }
}

fn use_memory(world: &mut World, at: usize, percent: u64) {
    let bound = Arc::new(MemoryBound::new((100 << 30) / percent, || Some(1 << 30)));
    bound.look();
    world.sites[at].limit(|limits| limits.memory = bound);
}

/// Unless the tree has a home, gives it a budget for eviction that it never reaches.
fn allow_freeing(world: &mut World) {
    for site in &mut world.sites {
        site.configure(|tree| {
            tree.evict_above = tree.home.is_none().then(|| ByteSize::new(1 << 30));
            tree.evict_from_sinks = tree.evict_above.map(|_| true);
        });
    }
}

/// Starts sites of which the first is nearly full.
async fn sites(count: usize, configure: impl FnOnce(&mut World)) -> World {
    let mut world = World::with_limits(0, count, &limits());
    use_memory(&mut world, 0, 95);
    configure(&mut world);
    allow_freeing(&mut world);
    let mut world = started(world).await;
    sleep(20 * SECOND).await;
    enable_merged_values(&mut world).await;
    world
}

async fn create(tree: &Tree, key: &str, kind: &str) {
    let value = "v".repeat(1_000);
    let put = async |ttl| tree.put_with(key.to_owned(), value.clone(), PutOptions { ttl }).await.map(drop);
    let written = match kind {
        "string" => return put(Some(TTL)).await.expect("written"),
        "extended" => put(Some(TTL / 2)).await,
        "shortened" => put(None).await,
        "counter" => Edit::Increment(5).apply(tree, key).await,
        _ => Edit::SetField("field".into(), value.clone()).apply(tree, key).await,
    };
    written.expect("written");
    extend(tree, key, TTL).await;
}

async fn extend(tree: &Tree, key: &str, ttl: Duration) {
    assert!(tree.expire(key.to_owned(), ttl).await.expect("written").value, "{key} exists");
}

async fn create_all(world: &World, at: usize) {
    for kind in KINDS {
        create(&world.tree(at), kind, kind).await;
    }
    sleep(15 * SECOND).await;
}

fn expired(world: &World, at: usize) -> u64 {
    world.tree(at).last_reaping().expect("a pass has run").left.expired
}

fn is_reported(world: &World) -> bool {
    (0..world.sites.len()).any(|at| world.cluster(at).has_problem(EXPIRED_EARLY))
}

#[test]
fn every_kind_of_value_is_freed_without_a_stopped_peer_only_above_ninety_percent() {
    for (percent, restarts, storage) in [
        (85, false, ValueStorage::Memory),
        (95, false, ValueStorage::Memory),
        (95, true, ValueStorage::Memory),
        (95, true, ValueStorage::Disk),
    ] {
        virtual_time(async {
            let configure = |world: &mut World| {
                use_memory(world, 0, percent);
                world.sites[0].store_values(storage);
            };
            let mut world = sites(2, configure).await;
            create_all(&world, 1).await;
            world.sites[1].crash().await;
            if restarts {
                world.kill_and_start(0).await;
            }
            sleep(OVERDUE).await;
            assert_eq!(expired(&world, 0) == 0, percent > 90, "{percent}%, {restarts}");
            assert_eq!(world.tree(0).size().state_bytes < 1_500, percent > 90);
            world.recover().await;
            assert!(!is_reported(&world));
        });
    }
}

#[test]
fn a_late_extension_is_lost_on_every_site_and_in_its_sinks() {
    for (number, kind) in KINDS.into_iter().chain(KINDS).enumerate() {
        virtual_time(async {
            let mut world = sites(2, |_| ()).await;
            let mut sink = SharedSink::new("out", "b", 0);
            sink.options.settings.expiry_deletes = true;
            sink.add_to(&world.sites[1]).await;
            create_all(&world, 0).await;
            world.isolate(1);
            if number < KINDS.len() {
                extend(&world.tree(1), kind, DAY).await;
            } else {
                assert!(world.tree(1).persist(kind).await.expect("written").value);
            }
            sleep(3 * OVERDUE).await;
            demand_everywhere(&mut world, kind, None).await;
            sleep(15 * SECOND).await;
            assert!(!is_reported(&world), "{kind}");
            let last = sink.destination.changes().into_iter().rfind(|change| change.key == kind);
            assert_eq!(last.map(|change| change.kind), Some(Kind::Delete), "{kind}");
            assert!(world.tree(0).verify("b").await.expect("compared").differences.is_empty());
        });
    }
}

#[test]
fn a_freed_value_defeats_an_older_put_and_spares_a_newer_one() {
    virtual_time(async {
        let mut world = sites(2, |_| ()).await;
        create_all(&world, 0).await;
        world.isolate(1);
        for key in KINDS.into_iter().chain(["replaced"]) {
            write(&world, 1, key, Edit::Put("of b".into())).await;
        }
        sleep(5 * SECOND).await;
        create(&world.tree(0), "replaced", "string").await;
        sleep(OVERDUE).await;
        assert_eq!(expired(&world, 0), 0);
        world.tree(0).snapshot().await.expect("written");
        world.kill_and_start(0).await;
        demand_everywhere(&mut world, "replaced", None).await;
        for kind in KINDS {
            demand_everywhere(&mut world, kind, Some("of b")).await;
        }
        assert!(!is_reported(&world));
    });
}

#[test]
fn freed_values_are_no_difference_to_a_site_that_still_has_them() {
    virtual_time(async {
        let world = sites(3, |_| ()).await;
        world.isolate(2);
        create_all(&world, 1).await;
        sleep(OVERDUE).await;
        assert!(expired(&world, 0) == 0 && expired(&world, 1) > 0);
        for (at, peer) in [(0, "b"), (1, "a")] {
            assert!(world.tree(at).verify(peer).await.expect("compared").differences.is_empty());
            world.cluster(at).repair("t", peer, &RepairOptions::default()).await.expect("it runs");
        }
        assert_eq!(world.tree(0).size().graves.expired, 0);
    });
}

#[test]
fn a_discard_reaches_a_peer_behind_a_mailbox() {
    virtual_time(async {
        let mut world = sites(2, |world| drop(world.link_by_mailboxes(0, 1))).await;
        create_all(&world, 0).await;
        world.sites[0].crash().await;
        extend(&world.tree(1), "string", DAY).await;
        world.sites[1].crash().await;
        world.start(0).await;
        sleep(OVERDUE).await;
        assert_eq!(expired(&world, 0), 0);
        demand_everywhere(&mut world, "string", None).await;
        assert!(!is_reported(&world));
    });
}

#[test]
fn a_tree_with_streams_skips_any_silent_site_but_its_home() {
    for silent in [0, 2] {
        virtual_time(async {
            let configure = |world: &mut World| {
                use_memory(world, 1, 95);
                world.sites.iter_mut().for_each(|site| site.configure(|tree| tree.home = Some("a".into())));
            };
            let mut world = sites(3, configure).await;
            world.tree(0).stream("events").append("item").await.expect("written");
            create_all(&world, 0).await;
            world.isolate(silent);
            extend(&world.tree(0), "string", DAY).await;
            sleep(OVERDUE).await;
            assert_eq!([0, 1].map(|at| expired(&world, at) == 0), [true, silent != 0]);
            demand_everywhere(&mut world, "string", Some(&"v".repeat(1_000))).await;
            assert!(!is_reported(&world));
        });
    }
}

#[test]
fn a_full_copy_keeps_a_value_whose_first_extension_is_in_the_backlog_of_its_home() {
    virtual_time(async {
        let (mut world, bound) = (World::with_limits(0, 2, &limits()), Arc::new(MemoryBound::default()));
        world.sites[1].limit(|limits| limits.memory = bound.clone());
        world.sites.iter_mut().for_each(|site| site.configure(|tree| tree.home = Some("a".into())));
        let mut world = started(world).await;
        sleep(20 * SECOND).await;
        create(&world.tree(0), "string", "string").await;
        sleep(5 * SECOND).await;
        bound.resize(&MemoryBound::new(1, || Some(2)));
        sleep(5 * SECOND).await;
        world.tree(0).put("refused", "v".repeat(5_000)).await.expect("written");
        sleep(5 * SECOND).await;
        extend(&world.tree(0), "string", DAY).await;
        sleep(2 * OVERDUE).await;
        assert_eq!(world.tree(1).get("refused"), None);
        bound.resize(&MemoryBound::default());
        demand_everywhere(&mut world, "string", Some(&"v".repeat(1_000))).await;
        assert!(!is_reported(&world));
    });
}

/// Cuts one site off while values expire. Returns the keys whose outcome is certain, and whether each must exist.
async fn random_outage(world: &mut World, round: usize) -> Vec<(String, bool)> {
    let keys: Vec<_> = (0..20).map(|number| format!("{round}/{number}")).collect();
    for (key, kind) in keys.iter().zip(KINDS.into_iter().cycle()) {
        create(&world.tree(pick(&world.random, 3)), key, kind).await;
    }
    sleep(10 * SECOND).await;
    let (silent, mut certain) = (pick(&world.random, 3), Vec::new());
    let is_stopped = world.random.chance(0.5);
    world.isolate(silent);
    for key in keys {
        let at = pick(&world.random, 3);
        match world.random.below(4) {
            0 => certain.push((key, false)),
            1 => {
                extend(&world.tree((at + 1) % 3), &key, DAY).await;
                write(world, at, &key, Edit::Put("new".into())).await;
                certain.push((key, true));
            }
            _ => {
                extend(&world.tree(at), &key, DAY).await;
                // To a site that keeps running, the others are the silent ones.
                certain.extend((at != silent && is_stopped).then_some((key, true)));
            }
        }
    }
    if is_stopped {
        world.sites[silent].crash().await;
    }
    for _ in 0..5 {
        sleep(TTL).await;
        let at = (silent + 1 + pick(&world.random, 2)) % 3;
        match world.random.below(4) {
            0 => world.kill_and_start(at).await,
            1 => drop(world.tree(at).snapshot().await),
            2 => reseed(world, at, 3 - at - silent).await,
            _ => {}
        }
    }
    certain
}

#[test]
fn merging_sites_converge_and_lose_only_the_extensions_of_a_silent_site() {
    for seed in seeds(4) {
        virtual_time(async {
            // With short logs, the returning site gives and takes seeds.
            let wal_retention = if seed % 2 == 0 { Duration::ZERO } else { 20 * SECOND };
            let mut world = World::with_default_peers(seed, 3, &Limits { wal_retention, ..limits() });
            for at in 0..3 {
                let percent = if world.random.chance(0.7) { 95 } else { 10 };
                use_memory(&mut world, at, percent);
                skew_clock(&world, at);
            }
            allow_freeing(&mut world);
            let mut world = started(world).await;
            enable_merged_values(&mut world).await;
            for round in 0..2 {
                let certain = random_outage(&mut world, round).await;
                // At first, one site has to relay between the other two.
                let relay = pick(&world.random, 3);
                world.heal().await;
                world.network.cut(world.sites[(relay + 1) % 3].id(), world.sites[(relay + 2) % 3].id());
                sleep(TTL / 2).await;
                world.recover().await;
                for (key, exists) in certain {
                    let found = [0, 1, 2].map(|at| text(&world.tree(at), &key).is_some());
                    assert_eq!(found, [exists; 3], "seed {seed}: {key}");
                }
            }
        });
    }
}
