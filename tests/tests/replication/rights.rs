//! What a peer has no right to bring does not come, over no link and by no seed; and nobody claims to have it.

use std::time::Duration;

use tidewire_cluster::config::{Consistency, TreeRight};
use tidewire_cluster::status::problem_kinds;
use tidewire_core::disk::MemDisk;
use tidewire_core::meta::MemMeta;
use tidewire_tests::{
    Edge, ProblemQueries, Topology, Workload, World, costly_seeds, enough_seeds, virtual_time,
};

const SMALL: usize = 2 * 1024;
const LARGE: usize = 4 * 1024;
const SECOND: Duration = Duration::from_secs(1);

async fn until(what: &str, world: &World, mut holds: impl FnMut(&World) -> bool) {
    world.eventually(240 * SECOND, SECOND / 5, what, || holds(world)).await;
}

fn has(world: &World, at: usize, key: &str) -> bool {
    world.sites[at].tree().is_some_and(|tree| tree.get(key).is_some())
}

async fn put(world: &World, at: usize, key: &'static str) {
    world.sites[at].tree().expect("it runs").put(key, "1").await.expect("it takes writes");
}

fn says(world: &World, at: usize, words: &str) -> bool {
    let status = world.sites[at].cluster().expect("it runs").status();
    status.peers.iter().filter_map(|peer| peer.reason.as_ref()).any(|reason| reason.contains(words))
}

/// From the next start on, a site takes from another one what others wrote, or not.
fn accept_forwarded(world: &mut World, at: usize, from: usize, accept: bool) {
    let from = world.sites[from].id().clone();
    world.sites[at].exchange(&from, |peer| peer.accept_forwarded = accept);
}

#[test]
fn what_a_cluster_may_not_write_comes_over_no_link_and_by_no_seed() {
    virtual_time(async {
        let mut world = World::of_topology(1, Topology::Flood);
        let b = world.sites[1].id().clone();
        let right = |write| TreeRight { tree: "t".to_owned(), read: true, write };
        world.sites[0].exchange(&b, |peer| peer.rights = vec![right(false)]);
        for site in &mut world.sites {
            site.configure(|tree| tree.consistency = Consistency::Eventual);
        }
        world.start_all().await;
        for (at, key) in [(0, "from a"), (1, "from b"), (2, "from c")] {
            put(&world, at, key).await;
        }
        until("the others arrive", &world, |world| {
            has(world, 1, "from a") && has(world, 2, "from b") && has(world, 0, "from c")
        })
        .await;
        until("b knows why", &world, |world| says(world, 1, "b may not write to tree t on a")).await;
        assert!(!says(&world, 0, "b may not write"), "what was decided here is no fault");
        world.sites[0].cluster().expect("it runs").reseed("c", None).await.expect("asked");
        until("the seed is refused", &world, |world| says(world, 0, "may contain writes from b")).await;
        assert!(!has(&world, 0, "from b"), "it may not write here");

        world.sites[0].stop().await;
        world.sites[0].exchange(&b, |peer| peer.rights = vec![right(true)]);
        world.start(0).await;
        world.demand_convergence(60 * SECOND).await;
        assert!(has(&world, 0, "from b"));
    });
}

#[test]
fn who_may_bring_only_its_own_writes_seeds_nothing() {
    virtual_time(async {
        let mut world = World::of_topology(2, Topology::Flood);
        accept_forwarded(&mut world, 0, 1, false);
        world.start_all().await;
        let [a, c] = [0, 2].map(|at: usize| world.sites[at].id().clone());
        world.network.cut(&a, &c);
        put(&world, 2, "from c").await;
        until("b has it", &world, |world| has(world, 1, "from c")).await;
        world.sites[0].cluster().expect("it runs").reseed("b", None).await.expect("asked");
        tokio::time::sleep(30 * SECOND).await;
        assert!(!has(&world, 0, "from c"), "b may not bring it");
        assert!(says(&world, 0, "a accepts only b's own writes from b"), "{}", world.account());
        world.cluster(0).demand_problem(problem_kinds::RESEEDING, &["b may send only its own writes"]);
        world.network.heal_all();
        world.demand_convergence(60 * SECOND).await;
    });
}

#[test]
fn a_peer_without_the_right_fixes_no_incarnation_of_another_cluster() {
    virtual_time(async {
        let mut world = World::of_topology(3, Topology::Flood);
        let edge = |from, to| Edge { from, to, forward: true };
        world.link(&[edge(0, 1), edge(1, 0), edge(1, 2), edge(2, 1)]);
        accept_forwarded(&mut world, 0, 1, false);
        world.start_all().await;
        put(&world, 2, "old").await;
        until("b has it", &world, |world| has(world, 1, "old")).await;
        until("b names c to a", &world, |world| says(world, 0, "writes from c are not accepted through b"))
            .await;

        // c loses its files, and is linked with a alone.
        world.sites[2].crash().await;
        world.sites[2].restore((MemDisk::new(), MemMeta::new()));
        world.link(&[edge(0, 1), edge(1, 0), edge(0, 2), edge(2, 0)]);
        world.start(2).await;
        put(&world, 2, "new").await;
        until("a takes it", &world, |world| has(world, 0, "new")).await;
    });
}

/// Has a site seeded by another one.
async fn reseed(world: &World, at: usize, giver: &str) {
    let seeds = || world.sites[at].counter("tidewire_reseeds_total");
    let before = seeds();
    world.sites[at].cluster().expect("it runs").reseed(giver, None).await.expect("asked");
    until("it is seeded", world, |world| {
        seeds() > before && world.sites[at].tree().expect("it runs").seed_wish().is_none()
    })
    .await;
}

/// Does one thing that has to do with rights and coverage, in a random place.
async fn event(world: &mut World, round: u64) {
    let random = world.random.fork();
    let below = |most: usize| usize::try_from(random.below(most as u64)).expect("small");
    let at = below(3);
    let others = [(at + 1) % 3, (at + 2) % 3];
    match below(4) {
        0 => {
            // One of the two may bring everything.
            let limited = below(3);
            for (place, from) in others.into_iter().enumerate() {
                accept_forwarded(world, at, from, place != limited);
            }
            if world.sites[at].is_up() {
                world.sites[at].crash().await;
            }
            world.sites[at].faults.heal();
            world.start(at).await;
        }
        1 => {
            let giver = world.sites[others[below(2)]].id().to_string();
            if let Some(cluster) = world.sites[at].cluster() {
                // A disk that fails may refuse the order.
                let _asked = cluster.reseed(&giver, None).await;
            }
        }
        2 => {
            let Some(tree) = world.sites[2].tree() else { return };
            for letter in tree.dead_letters() {
                let _dropped = tree.drop_letter(letter.dot()).await;
            }
        }
        _ => {
            let Some(tree) = world.sites[below(2)].tree() else { return };
            let write = tree.put(format!("large{round}"), vec![1; LARGE]);
            let _written = tokio::time::timeout(SECOND, write).await;
        }
    }
}

#[test]
fn coverage_has_one_meaning_over_rights_relays_seeds_and_dropped_letters() {
    let mut large = 0;
    for seed in costly_seeds(6) {
        virtual_time(async {
            let mut world = World::of_topology(seed, Topology::Flood);
            world.sites[2].limit(|limits| limits.max_record_bytes = SMALL);
            world.start_all().await;
            let workload = Workload::start(&world.sites, 2, 20, &world.random);
            for round in 0..24 {
                if round % 3 == 0 {
                    world.fault().await;
                }
                event(&mut world, round).await;
                tokio::time::sleep(SECOND / 2).await;
            }
            let unanswered = workload.unanswered();
            let (acknowledged, _) = workload.stop().await;
            world.heal().await;
            let small = |world: &World, at: usize| {
                let rows = world.sites[at].tree().expect("it runs").scan(b"", None, usize::MAX).into_iter();
                rows.filter(|row| !row.key.starts_with(b"large")).collect::<Vec<_>>()
            };
            until("all but the large records agree", &world, |world| {
                let first = small(world, 0);
                (1..3).all(|at| small(world, at) == first)
            })
            .await;

            // What the last site dropped may be lacking where it gave a seed, too. Where one has it, a seed brings it back.
            for at in 0..3 {
                world.sites[at].stop().await;
                world.sites[at].limit(|limits| limits.max_record_bytes = 64 * 1024);
                (0..3)
                    .filter(|from| *from != at)
                    .for_each(|from| accept_forwarded(&mut world, at, from, true));
            }
            world.start_all().await;
            for (at, giver) in [(0, "b"), (1, "a"), (2, "a")] {
                reseed(&world, at, giver).await;
            }
            let tree = world.sites[2].tree().expect("it runs");
            for letter in tree.dead_letters() {
                tree.replay_letter(letter.dot()).await.expect("it can be applied now");
            }
            large += tree.scan(b"large", None, usize::MAX).len();
            drop(tree);
            world.demand_convergence(120 * SECOND).await;
            world.demand_winners(&acknowledged, &unanswered);
        });
    }
    if enough_seeds(10) {
        assert!(large > 0, "no large record was written, so nothing was shown");
    }
}
