//! A site that comes back with an older log, or with none, harms nobody.

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bytes::Bytes;
use tidewire_cluster::status::{Direction, HealthProblem, PeerState, problem_kinds};
use tidewire_cluster::{Batch, ErrorKind};
use tidewire_core::disk::MemDisk;
use tidewire_core::health::ProblemKind;
use tidewire_core::id::{Offset, OriginTag, PartitionId, Version};
use tidewire_core::limits::Limits;
use tidewire_core::meta::MemMeta;
use tidewire_tests::{Acknowledged, Edge, History, Workload, World, seeds, virtual_time};

/// What the first site says of its sending to each peer.
fn sending(world: &World) -> Vec<(PeerState, String)> {
    let status = world.sites[0].cluster().expect("it runs").status();
    let peers = status.peers.into_iter().filter(|peer| peer.direction == Direction::Send);
    peers.map(|peer| (peer.state, peer.reason.unwrap_or_default())).collect()
}

async fn write_for(world: &World, time: Duration) -> Acknowledged {
    let workload = Workload::start(&world.sites, 2, 10, &world.random);
    tokio::time::sleep(time).await;
    workload.stop().await.0
}

/// Three sites that agree, with the first one's files from half way, and what was acknowledged.
async fn old_friends(seed: u64) -> (World, (MemDisk, MemMeta), Acknowledged) {
    let mut world = World::new(seed, 3);
    world.start_all().await;
    let mut acknowledged = write_for(&world, Duration::from_secs(1)).await;
    world.sites[0].stop().await;
    let backup = world.sites[0].backup();
    world.start_all().await;
    acknowledged.extend(write_for(&world, Duration::from_secs(1)).await);
    world.demand_convergence(Duration::from_secs(60)).await;
    world.sites[0].crash().await;
    (world, backup, acknowledged)
}

/// The logs of the other sites still hold everything, and their states are what they were.
async fn demand_unharmed(world: &World, before: &[tidewire_core::tree::Digest], acknowledged: &Acknowledged) {
    for (site, before) in world.sites[1..].iter().zip(before) {
        let tree = site.tree().expect("it runs");
        let now = tree.digest();
        assert_eq!((now.digest, now.entries), (before.digest, before.entries), "{} changed", site.id());
        let history = History::of(&tree).await;
        for write in acknowledged {
            let there = history
                .entries
                .iter()
                .any(|entry| entry.version == write.version && entry.key == write.key.as_bytes());
            assert!(there, "seed {}: {} lost {write:?}", world.seed, site.id());
        }
    }
}

#[test]
fn f55_a_restored_site_is_stopped_by_name_and_costs_the_others_nothing() {
    for seed in seeds(6) {
        virtual_time(async {
            let (mut world, backup, acknowledged) = old_friends(seed).await;
            let before: Vec<_> =
                world.sites[1..].iter().map(|site| site.tree().expect("it runs").digest()).collect();
            world.sites[0].restore(backup);
            // Without a seed, the copy stays as it is.
            let peers = [1, 2].map(|at| world.sites[at].id().clone());
            peers.iter().for_each(|peer| world.sites[0].exchange(peer, |peer| peer.accept_forwarded = false));
            world.isolate(0);
            world.start(0).await;
            let restored = world.sites[0].tree().expect("it runs");
            for number in 0..50 {
                restored.put(format!("k{}", number % 10), "from an old copy").await.expect("a takes writes");
            }
            world.network.heal_all();
            tokio::time::sleep(Duration::from_secs(40)).await;
            let shown = sending(&world);
            assert_eq!(shown.len(), 2);
            for (state, reason) in shown {
                assert_eq!(state, PeerState::Refused, "{reason}");
                assert!(reason.contains("log_went_back") && reason.contains("Delete nothing"), "{reason}");
            }
            demand_unharmed(&world, &before, &acknowledged).await;

            let [b, c] = [1, 2].map(|at: usize| world.sites[at].tree().expect("it runs"));
            b.put("after", "b").await.expect("b takes writes");
            tokio::time::sleep(Duration::from_secs(2)).await;
            let value = |tree: &tidewire_cluster::Tree| tree.get("after").map(|value| value.value);
            assert_eq!(value(&c), Some("b".into()));
            assert_eq!(
                value(&restored),
                Some("b".into()),
                "the others' writes reach it: {}",
                world.account()
            );
        });
    }
}

#[test]
fn the_links_of_an_older_copy_recover_as_soon_as_its_seed_has_arrived() {
    for seed in seeds(3) {
        virtual_time(async {
            let (mut world, backup, _) = old_friends(seed).await;
            world.sites[0].restore(backup);
            world.start(0).await;
            let is_refused = |(state, _): &(PeerState, String)| *state == PeerState::Refused;
            let is_known = || sending(&world).iter().any(is_refused);
            world
                .eventually(Duration::from_secs(2), Duration::from_millis(1), "a is refused", is_known)
                .await;
            tokio::time::sleep(Duration::from_secs(5)).await;
            assert!(!sending(&world).iter().any(is_refused), "{:?}", sending(&world));
        });
    }
}

#[test]
fn f04_a_site_whose_log_was_created_anew_is_refused_by_name() {
    for seed in seeds(6) {
        virtual_time(async {
            let (mut world, _, acknowledged) = old_friends(seed).await;
            let before: Vec<_> =
                world.sites[1..].iter().map(|site| site.tree().expect("it runs").digest()).collect();
            world.sites[0].restore((MemDisk::new(), MemMeta::new()));
            world.isolate(0);
            world.start(0).await;
            let wiped = world.sites[0].tree().expect("it runs");
            wiped.put("k1", "from an empty log").await.expect("a takes writes");
            world.network.heal_all();
            tokio::time::sleep(Duration::from_secs(40)).await;
            for (state, reason) in sending(&world) {
                assert_eq!(state, PeerState::Refused, "{reason}");
                assert!(reason.contains("incarnation"), "{reason}");
            }
            for site in &world.sites[1..] {
                let peers = site.cluster().expect("it runs").status().peers;
                let from = |direction| {
                    peers
                        .iter()
                        .find(|peer| peer.id == "a" && peer.direction == direction)
                        .expect("a is a peer")
                };
                let receiving = from(Direction::Receive);
                assert_eq!(receiving.state, PeerState::Refused, "{receiving:?}");
                assert!(receiving.reason.as_deref().is_some_and(|why| why.contains("incarnation")));
            }
            demand_unharmed(&world, &before, &acknowledged).await;
        });
    }
}

fn problem(world: &World, at: usize, kind: ProblemKind) -> Option<HealthProblem> {
    world.cluster(at).problems().into_iter().find(|problem| problem.is(kind))
}

/// Tries every kind of write on the first site.
async fn demand_refused_writes(world: &World) {
    let (tree, mut batch) = (world.tree(0), Batch::new());
    batch.put("k", "v");
    let errors = [
        tree.put("k", "v").await.err(),
        tree.delete("k").await.err(),
        tree.delete_range("a", "z").await.err(),
        tree.increment("count", 1).await.err(),
        tree.stream("mail").append("item").await.err(),
        world.cluster(0).batch([("t", batch)]).await.err(),
    ];
    for (index, error) in errors.into_iter().enumerate() {
        assert_eq!(error.map(|error| error.kind()), Some(ErrorKind::Unavailable), "write {index}");
    }
}

#[test]
fn a_wiped_site_refuses_writes_once_it_knows_even_after_a_restart_without_its_peers() {
    for seed in seeds(1) {
        virtual_time(async {
            let (mut world, _, _) = old_friends(seed).await;
            let original = world.sites[0].backup();
            world.sites[0].restore((MemDisk::new(), MemMeta::new()));
            world.isolate(0);
            world.start(0).await;
            world.tree(0).put("early", "v").await.expect("nothing shows the loss yet");
            world.network.heal_all();
            tokio::time::sleep(Duration::from_secs(15)).await;
            for _ in 0..2 {
                demand_refused_writes(&world).await;
                let reported = problem(&world, 0, problem_kinds::LOG_RECREATED).expect("reported");
                assert!(reported.description.ends_with("writes that exist only here: 1"), "{reported}");
                assert!(world.tree(0).get("early").is_some());
                world.sites[0].crash().await;
                world.isolate(0);
                world.start(0).await;
            }
            world.sites[0].crash().await;
            world.sites[0].restore(original);
            world.network.heal_all();
            world.start(0).await;
            world.tree(0).put("back", "v").await.expect("the old log is accepted");
            world.demand_convergence(Duration::from_secs(60)).await;
        });
    }
}

#[test]
fn a_peer_that_has_kept_a_deleted_tree_does_not_stop_the_writes_of_the_others() {
    virtual_time(async {
        let (mut world, _, _) = old_friends(1).await;
        for at in [1, 2] {
            world.sites[at].crash().await;
            world.sites[at].restore((MemDisk::new(), MemMeta::new()));
        }
        for at in [1, 2, 0] {
            world.start(at).await;
            tokio::time::sleep(Duration::from_secs(5)).await;
        }
        world.tree(1).put("new", "v").await.expect("c takes the writes of b");
        assert!(problem(&world, 1, problem_kinds::LINK_REFUSED).is_some());
    });
}

#[test]
fn a_relay_reports_a_wiped_site_whose_writes_its_peer_refuses() {
    virtual_time(async {
        let both_ways =
            |one, other| [(one, other), (other, one)].map(|(from, to)| Edge { from, to, forward: true });
        let mut world = World::of_edges(1, 3, &both_ways(0, 2), &Limits::tiny());
        for at in [0, 2] {
            world.start(at).await;
        }
        world.tree(2).put("old", "v").await.expect("written");
        tokio::time::sleep(Duration::from_secs(2)).await;
        for at in [0, 2] {
            world.sites[at].crash().await;
        }
        // The new relay b meets the wiped site first, so it accepts its log.
        world.sites[2].restore((MemDisk::new(), MemMeta::new()));
        world.link(&[both_ways(0, 1), both_ways(1, 2)].concat());
        for at in [1, 2] {
            world.start(at).await;
        }
        world.tree(2).put("new", "v").await.expect("written");
        tokio::time::sleep(Duration::from_secs(2)).await;
        world.start(0).await;
        tokio::time::sleep(Duration::from_secs(20)).await;
        let reported = problem(&world, 1, problem_kinds::LINK_REFUSED).expect("reported");
        assert!(
            reported.description.contains("writes of c") && world.tree(0).get("new").is_none(),
            "{reported}"
        );
    });
}

#[test]
fn an_older_copy_serves_nothing_until_a_peer_has_seeded_it() {
    virtual_time(async {
        let (mut world, backup, _) = old_friends(2).await;
        let peers = [1, 2].map(|at| world.sites[at].id().clone());
        world.sites[0].restore(backup);
        peers.iter().for_each(|peer| world.sites[0].only_send(peer));
        world.start(0).await;
        tokio::time::sleep(Duration::from_secs(2)).await;
        demand_refused_writes(&world).await;

        world.sites[0].crash().await;
        peers.iter().for_each(|peer| world.sites[0].connect(peer));
        world.isolate(0);
        world.start(0).await;
        tokio::time::sleep(Duration::from_secs(2)).await;
        assert!(
            problem(&world, 0, problem_kinds::LOG_WENT_BACK).is_some()
                && !world.cluster(0).readiness(true).ready
        );
        demand_refused_writes(&world).await;
        assert_eq!(
            world.tree(0).fetch("k1").await.map_err(|error| error.kind()),
            Err(ErrorKind::Unavailable)
        );
        world.network.heal_all();
        world.demand_convergence(Duration::from_secs(60)).await;
        tokio::time::sleep(Duration::from_secs(5)).await;
        assert_eq!(world.cluster(0).readiness(true).problems, []);
        world.tree(0).put("k", "v").await.expect("the gate is open");
    });
}

/// What each log says of every write, by its name: where and when it was committed, and what it does.
async fn names(world: &World) -> BTreeMap<(OriginTag, PartitionId, Offset), (Version, Bytes, Option<Bytes>)> {
    let mut names = BTreeMap::new();
    for site in &world.sites {
        for entry in History::of(&site.tree().expect("it runs")).await.entries {
            let name = (entry.dot.origin, entry.dot.partition, entry.dot.offset);
            let write = (entry.version, entry.key, entry.value);
            let said = names.entry(name).or_insert_with(|| write.clone());
            assert_eq!(*said, write, "seed {}: {name:?} is two writes", world.seed);
        }
    }
    names
}

#[test]
fn f23_a_restored_site_gives_no_write_a_second_name_and_no_name_to_two_writes() {
    for seed in seeds(6) {
        virtual_time(async {
            let (mut world, backup, acknowledged) = old_friends(seed).await;
            world.sites[0].restore(backup);
            world.start(0).await;
            // It has time to send all that it holds once more, if it were to.
            tokio::time::sleep(Duration::from_secs(5)).await;
            let known = names(&world).await;
            world.sites[0].cluster().expect("it runs").reseed("b", None).await.expect("asked");
            world.demand_convergence(Duration::from_secs(60)).await;
            assert_eq!(names(&world).await, known, "seed {seed}: old writes came anew");
            let more = write_for(&world, Duration::from_secs(1)).await;
            world.demand_convergence(Duration::from_secs(60)).await;
            let after = names(&world).await;
            assert!(known.iter().all(|(name, write)| after.get(name) == Some(write)), "seed {seed}");
            let names_of_writes: BTreeSet<_> =
                after.values().map(|(version, key, _)| (version, key)).collect();
            assert_eq!(names_of_writes.len(), after.len(), "seed {seed}: a write has two names");
            let new: Vec<_> = after.iter().filter(|(name, _)| !known.contains_key(name)).collect();
            let newest = known.values().map(|(version, ..)| version.hlc).max().expect("there are writes");
            assert!(
                new.iter().all(|(_, (version, ..))| version.hlc > newest),
                "seed {seed}: old writes came anew"
            );
            let come: BTreeSet<_> = new.iter().map(|(_, (version, ..))| *version).collect();
            assert!(
                more.iter().all(|write| come.contains(&write.version)),
                "seed {seed}: what is new has come"
            );
            let own = world.sites[0].tree().expect("it runs").identity().origin();
            assert!(new.iter().any(|((origin, ..), _)| *origin == own), "the restored site writes again");
            assert!(
                acknowledged
                    .iter()
                    .all(|write| known.values().any(|(version, ..)| *version == write.version))
            );
        });
    }
}
