//! Two sites compare a tree while both take writes: they name what really differs, and nothing else.

use std::time::Duration;
use tidewire_core::tree::Batch;

use tidewire_cluster::config::TreeRight;
use tidewire_cluster::{Difference, ErrorKind, KeyDifference, Operation, RepairOptions, RepairOutcome};
use tidewire_core::limits::Limits;
use tidewire_tests::{Mix, Topology, Workload, World, enough_seeds, seeds, virtual_time};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);

/// Collectors that come several times a second, so that deletes are forgotten all the time.
fn reaping() -> Limits {
    Limits { gc_floor: SECOND / 7, gc_ceiling: SECOND / 2, snapshot_log_bytes: 16 * 1024, ..Limits::tiny() }
}

fn pick(world: &World, count: usize) -> usize {
    usize::try_from(world.random.below(count as u64)).expect("few")
}

fn named(found: &[KeyDifference]) -> Vec<(String, Option<Difference>)> {
    found.iter().map(|key| (String::from_utf8_lossy(&key.key).into_owned(), key.difference)).collect()
}

/// Sites that are linked somehow; every other time each with each, and then one of them hears nothing of another.
fn linked(seed: u64) -> World {
    if seed.is_multiple_of(2) {
        return World::with_limits(seed, 3, &reaping());
    }
    World::of_topology_with(seed, Topology::ALL[usize::try_from(seed / 2 % 7).expect("few")], &reaping())
}

#[test]
fn a_write_on_its_way_is_no_difference() {
    let (mut compared, mut on_their_way, mut refused, mut reaped) = (0, 0, 0, 0);
    for seed in seeds(4) {
        virtual_time(async {
            let mut world = linked(seed);
            world.start_all().await;
            let keys = 3 + seed % 12;
            let workload = Workload::start_slow(&world.sites, keys, Mix::Everything, &world.random);
            for _ in 0..6 {
                let here = pick(&world, world.sites.len());
                let there = (here + 1 + pick(&world, world.sites.len() - 1)) % world.sites.len();
                if seed.is_multiple_of(2) && world.random.chance(0.7) {
                    world.heal().await;
                    let third = world.sites[3 - here - there].id();
                    world.network.cut(third, world.sites[[here, there][pick(&world, 2)]].id());
                } else if world.random.chance(0.5) {
                    world.heal().await;
                } else {
                    world.fault().await;
                }
                sleep(Duration::from_millis(world.random.below(1_500))).await;
                let Some(tree) = world.sites[here].tree() else { continue };
                match tree.verify(world.sites[there].id().as_str()).await {
                    Ok(found) => {
                        let said = &found.differences;
                        assert!(said.is_empty(), "seed {seed}: a false alarm: {said:?}");
                        compared += 1;
                        on_their_way += found.on_their_way.len();
                    }
                    // Not linked, cut, down, or being seeded.
                    Err(_) => refused += 1,
                }
            }
            workload.stop().await;
            let up = world.sites.iter().filter(|site| site.is_up());
            reaped += up.map(|site| site.counter("tidewire_reaped_total")).sum::<u64>();
        });
    }
    println!(
        "{compared} comparisons, {on_their_way} writes on their way, {refused} refused, {reaped} reaped"
    );
    if enough_seeds(4) {
        assert!(compared > 4 && reaped > 50, "too little happened");
    }
}

#[test]
fn a_write_that_a_cut_link_holds_up_is_named_as_such() {
    virtual_time(async {
        let mut world = World::new(3, 3);
        world.start_all().await;
        let [a, b, c] = [0, 1, 2].map(|at: usize| world.sites[at].tree().expect("it runs"));
        a.put("k", "1").await.expect("written");
        b.put("gone", "1").await.expect("written");
        world.demand_convergence(60 * SECOND).await;
        world.network.cut(world.sites[0].id(), world.sites[2].id());
        c.put("k", "2").await.expect("written");
        c.delete("gone").await.expect("written");
        sleep(600 * SECOND).await;
        assert_eq!(a.verify("b").await.expect("compared").digests, (a.digest().digest, b.digest().digest));
        for (one, two) in [(&a, "b"), (&b, "a")] {
            let found = one.verify(two).await.expect("compared");
            let way = [("gone".to_owned(), None), ("k".to_owned(), None)];
            assert_eq!((named(&found.differences), named(&found.on_their_way)), (vec![], way.to_vec()));
        }
        world.network.heal_all();
        drop((a, b, c));
        world.demand_convergence(60 * SECOND).await;
        let found = world.sites[0].tree().expect("it runs").verify("b").await.expect("compared");
        assert!(found.differences.is_empty() && found.on_their_way.is_empty(), "{found:?}");
    });
}

#[test]
fn a_lasting_difference_is_found() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = World::with_limits(seed, 3, &reaping());
            world.start_all().await;
            let tree = world.sites[0].tree().expect("it runs");
            for number in 0..400 {
                tree.put(format!("still {number:03}"), format!("{number}")).await.expect("written");
            }
            tree.delete("still 200").await.expect("written");
            world.demand_convergence(60 * SECOND).await;
            let workload = Workload::start_slow(&world.sites, 40, Mix::Plain, &world.random);
            sleep(SECOND).await;
            let (flipped, lost) =
                (format!("still {:03}", seed % 100), format!("still {:03}", 100 + seed % 100));
            let other = world.sites[1].tree().expect("it runs");
            assert!(other.flip_value(flipped.as_bytes()) && !other.flip_value(b"still 200"));
            let wanted = vec![(flipped, Some(Difference::Corrupt))];
            for (one, two) in [(&tree, "b"), (&other, "a"), (&other, "c")] {
                let found = one.verify(two).await.expect("compared");
                assert_eq!((named(&found.differences), found.left_out), (wanted.clone(), 0), "seed {seed}");
            }
            let (a, c) = (world.sites[0].id(), world.sites[2].id());
            world.network.cut(a, c);
            assert!(other.lose_write(lost.as_bytes()));
            let wanted = [wanted, vec![(lost, Some(Difference::Different))]].concat();
            assert_eq!(named(&tree.verify("b").await.expect("compared").differences), wanted, "seed {seed}");
            workload.stop().await;
        });
    }
}

#[test]
fn a_flipped_byte_is_found_among_a_million_keys_under_writes() {
    virtual_time(async {
        let mut world = World::with_limits(1, 2, &Limits::default());
        world.start_all().await;
        let [a, b] = [0, 1].map(|at: usize| world.sites[at].tree().expect("it runs"));
        for first in (0..1_000_000).step_by(10_000) {
            let set = |number| Operation::Set(format!("still {number:06}").into(), "v".into());
            let version =
                a.commit(Batch::from_iter((first..first + 10_000).map(set))).await.expect("written").version;
            b.wait_for(&a.token(version), 60 * SECOND).await.expect("it arrives");
        }
        let workload = Workload::start_slow(&world.sites, 40, Mix::Plain, &world.random);
        sleep(SECOND).await;
        assert!(b.flip_value(b"still 765432"));
        let found = a.verify("b").await.expect("compared");
        assert_eq!(named(&found.differences), [("still 765432".to_owned(), Some(Difference::Corrupt))]);
        assert!(found.keys > 1_000_000 && found.left_out == 0, "{} keys", found.keys);
        workload.stop().await;
    });
}

#[test]
fn only_who_may_read_a_tree_compares_it() {
    virtual_time(async {
        let mut world = World::new(1, 2);
        let b = world.sites[1].id().clone();
        let right = TreeRight { tree: "t".to_owned(), read: false, write: true };
        world.sites[0].exchange(&b, |peer| peer.rights = vec![right.clone()]);
        world.start_all().await;
        let [a, b] = [0, 1].map(|at: usize| world.sites[at].tree().expect("it runs"));
        b.put("k", "v").await.expect("written");
        sleep(5 * SECOND).await;
        let refused = b.verify("a").await.expect_err("it may only write there");
        assert!(
            refused.kind() == ErrorKind::Refused && refused.to_string().contains("b may not read"),
            "{refused}"
        );
        // Nothing is sent to b, so there is nothing to compare.
        assert_eq!(a.verify("b").await.expect_err("not sent").kind(), ErrorKind::NotFound);
        assert_eq!(a.verify("nobody").await.expect_err("no peer").kind(), ErrorKind::NotFound);
    });
}

#[test]
fn a_peer_that_has_not_answered_is_not_asked() {
    virtual_time(async {
        let mut world = World::new(1, 2);
        world.start(0).await;
        let early = world.tree(0).verify("b").await.expect_err("it has not answered yet");
        assert!(
            early.kind() == ErrorKind::Unavailable && early.to_string().contains("not been reached"),
            "{early}"
        );
    });
}

#[test]
fn a_write_that_one_site_refuses_is_a_difference_from_both_sides() {
    virtual_time(async {
        let mut world = World::new(1, 3);
        world.start_all().await;
        let [a, b, c] = [0, 1, 2].map(|at: usize| world.tree(at));
        sleep(5 * SECOND).await;
        world.network.cut(world.sites[0].id(), world.sites[2].id());
        sleep(120 * SECOND).await;
        world.cluster(0).seal_peer("c").await.expect("sealed");
        c.put("k", "1").await.expect("written");
        c.increment("n", 1).await.expect("written");
        sleep(5 * SECOND).await;
        let refused = ["k", "n"].map(|key| (key.to_owned(), Some(Difference::DeadLetter)));
        for (tree, peer) in [(&a, "b"), (&b, "a")] {
            let found = tree.verify(peer).await.expect("compared");
            assert_eq!((named(&found.differences), named(&found.on_their_way)), (refused.to_vec(), vec![]));
        }
        let report = world.cluster(0).repair("t", "b", &RepairOptions::default()).await.expect("it runs");
        assert_eq!((report.count(RepairOutcome::Refused), report.remaining(), a.get("k")), (2, 2, None));
        let sealed = a.verify("c").await.expect_err("it is sealed");
        assert!(sealed.to_string().contains("c is sealed"), "{sealed}");

        // The advice is to write the keys again.
        for key in ["k", "n"] {
            b.put(key, "1").await.expect("written");
        }
        sleep(5 * SECOND).await;
        let found = a.verify("b").await.expect("compared");
        assert_eq!((found.differences, found.on_their_way), (vec![], vec![]));
    });
}

#[test]
fn the_writes_of_a_peer_that_may_not_write_are_not_in_flight() {
    virtual_time(async {
        let mut world = World::new(1, 2);
        let b = world.sites[1].id().clone();
        world.sites[0].exchange(&b, |peer| peer.receive = false);
        world.start_all().await;
        world.tree(1).put("k", "v").await.expect("written");
        sleep(5 * SECOND).await;
        let found = world.tree(0).verify("b").await.expect("compared");
        assert_eq!(named(&found.differences), [("k".to_owned(), Some(Difference::DeadLetter))]);
    });
}
