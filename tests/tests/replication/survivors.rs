//! When a site is lost, the others fetch its last writes from each other and keep replicating without a command.

use std::time::Duration;

use tidewire_cluster::config::{Consistency, Forward, TreeRight};
use tidewire_cluster::status::{Direction, HealthState, Lag, problem_kinds};
use tidewire_core::limits::Limits;
use tidewire_core::tree::ApplyTarget;
use tidewire_tests::{ProblemFilter, ProblemQueries, Workload, World, seeds, virtual_time};
use tokio::time::sleep;

pub(super) const SECOND: Duration = Duration::from_secs(1);
const A: usize = 0;
const B: usize = 1;
const LOST: usize = 2;

/// Limits under which a log is trimmed within seconds, even if a peer still needs it.
pub(super) fn short_retention() -> Limits {
    Limits {
        gc_floor: Duration::from_millis(200),
        gc_ceiling: 2 * SECOND,
        wal_retention: 2 * SECOND,
        snapshot_log_bytes: 4 * 1024,
        reap_after: Duration::from_hours(1),
        ..Limits::tiny()
    }
}

pub(super) async fn write(world: &World, at: usize, prefix: &str, count: u32) {
    for number in 0..count {
        world.tree(at).put(format!("{prefix} {number}"), vec![7; 100]).await.expect("written");
    }
}

pub(super) fn has(world: &World, at: usize, key: &str) -> bool {
    world.tree(at).get(key).is_some()
}

/// Returns what a site says about the writes that it lacks, and about those that wait for them.
fn waits(world: &World, at: usize) -> String {
    world.cluster(at).problem_text(ProblemFilter::any_of(&[
        problem_kinds::WRITES_MISSING,
        problem_kinds::WRITES_HELD_BACK,
    ]))
}

pub(super) fn reseeds(world: &World, at: usize) -> u64 {
    world.sites[at].counter("tidewire_reseeds_total")
}

pub(super) async fn within(world: &World, seconds: u32, what: &str, holds: impl Fn() -> bool) {
    world.eventually(seconds * SECOND, SECOND / 20, what, holds).await;
}

fn cut(world: &World, one: usize, other: usize) {
    world.network.cut(world.sites[one].id(), world.sites[other].id());
}

/// Starts all sites and lets them exchange a write each. Then cuts `b` off from the site that will be lost.
async fn start_and_cut(world: &mut World) {
    world.start_all().await;
    world.watch_stalls();
    for at in [A, B, LOST] {
        write(world, at, &format!("early {at}"), 1).await;
    }
    sleep(2 * SECOND).await;
    cut(world, B, LOST);
}

/// The lost site makes its last writes, which reach only `a`.
async fn lose(world: &mut World, writes: u32) {
    write(world, LOST, "last", writes).await;
    within(world, 2, "a gets the last writes", || has(world, A, &format!("last {}", writes - 1))).await;
    world.sites[LOST].crash().await;
}

fn eventual(mut world: World) -> World {
    world.sites.iter_mut().for_each(|site| site.configure(|tree| tree.consistency = Consistency::Eventual));
    world
}

#[test]
fn survivors_show_each_others_writes_without_a_command() {
    for seed in seeds(3) {
        virtual_time(async {
            let world = World::with_default_peers(seed, 3, &Limits::tiny());
            let mut world = if seed % 3 == 2 { eventual(world) } else { world };
            world.start_all().await;
            world.watch_stalls();
            let workload = Workload::start(&world.sites, 1, 20, &world.random);
            sleep(Duration::from_millis(100 + world.random.below(300))).await;
            // One survivor misses the last writes, and the other builds on them.
            let lost = usize::try_from(world.random.below(3)).expect("small");
            let survivors = [(lost + 1) % 3, (lost + 2) % 3];
            cut(&world, lost, survivors[usize::from(world.random.chance(0.5))]);
            sleep(Duration::from_millis(world.random.below(200))).await;
            world.sites[lost].crash().await;
            sleep(SECOND / 10).await;
            workload.stop().await;
            for at in survivors {
                write(&world, at, &format!("after {at}"), 1).await;
            }
            let agree = || {
                let [one, other] = survivors.map(|at| world.tree(at).digest().digest);
                one == other && survivors.iter().all(|at| has(&world, survivors[0], &format!("after {at} 0")))
            };
            within(&world, 8, "the survivors have the same data", agree).await;
            write(&world, survivors[0], "later", 1).await;
            within(&world, 1, "later writes do not wait", || has(&world, survivors[1], "later 0")).await;
            assert_eq!(survivors.map(|at| reseeds(&world, at)), [0, 0], "seed {seed}: the logs suffice");

            world.heal().await;
            world.demand_convergence(60 * SECOND).await;
        });
    }
}

#[test]
fn the_last_writes_of_a_lost_site_spread_although_nothing_depends_on_them() {
    for seed in seeds(4) {
        virtual_time(async {
            let world = World::with_default_peers(seed, 3, &Limits::tiny());
            let mut world = if seed % 2 == 0 { eventual(world) } else { world };
            start_and_cut(&mut world).await;
            if seed % 4 >= 2 {
                world.disturb(A, B);
            }
            lose(&mut world, 3).await;
            sleep(3 * SECOND).await;
            assert!(!has(&world, B, "last 0"), "seed {seed}: b asked before relay_after");
            world.network.heal(world.sites[A].id(), world.sites[B].id());
            let patience = if seed % 4 >= 2 { 60 } else { 5 };
            within(&world, patience, "b gets the last writes", || has(&world, B, "last 2")).await;
        });
    }
}

#[test]
fn a_relay_that_is_asked_for_an_unknown_origin_forwards_it_as_soon_as_it_has_it() {
    const NEW: usize = 3;
    for seed in seeds(2) {
        virtual_time(async {
            let mut world = World::with_default_peers(seed, 4, &Limits::tiny());
            for at in [A, B, LOST] {
                world.start(at).await;
            }
            sleep(2 * SECOND).await;
            cut(&world, B, LOST);
            lose(&mut world, 1).await;
            write(&world, A, "effect", 1).await;
            sleep(SECOND).await;
            cut(&world, A, B);
            cut(&world, A, NEW);
            sleep(6 * SECOND).await;
            // `b` asks the new site for the lost site's writes before the new site has heard of them.
            world.start(NEW).await;
            sleep(3 * SECOND).await;
            assert!(!has(&world, B, "last 0") && !has(&world, NEW, "last 0"));
            world.network.heal(world.sites[A].id(), world.sites[NEW].id());
            within(&world, 20, "the new site gets the last write", || has(&world, NEW, "last 0")).await;
            within(&world, 3, "it forwards that write", || has(&world, B, "last 0")).await;
        });
    }
}

#[test]
fn a_survivor_is_seeded_once_if_the_other_has_trimmed_the_last_writes() {
    for seed in seeds(2) {
        virtual_time(async {
            let mut world = World::with_default_peers(seed, 3, &short_retention());
            start_and_cut(&mut world).await;
            world.sites[B].crash().await;
            lose(&mut world, 200).await;
            sleep(10 * SECOND).await;
            world.start(B).await;
            within(&world, 10, "b gets the last writes", || has(&world, B, "last 199")).await;
            write(&world, A, "later", 1).await;
            sleep(40 * SECOND).await;
            assert!(has(&world, B, "later 0") && has(&world, B, "last 0"), "seed {seed}");
            assert_eq!(reseeds(&world, B), 1, "seed {seed}");
            // The links with the lost site may be stalled, but the tree has no problem of its own.
            let mut problems = world.cluster(B).problems();
            problems.retain(|problem| problem.subject.direction.is_none());
            assert_eq!(problems, [], "seed {seed}");
        });
    }
}

#[test]
fn a_seed_that_would_be_refused_is_not_requested_and_the_gap_is_reported() {
    virtual_time(async {
        let mut world = eventual(World::with_default_peers(4, 3, &short_retention()));
        // b does not know the lost site, and has removed tombstones that are newer than its writes.
        let lost = world.sites[LOST].id().clone();
        world.sites[B].forget(&lost);
        world.sites[B].limit(|limits| limits.reap_after = Duration::ZERO);
        world.start(A).await;
        world.start(B).await;
        write(&world, A, "early", 1).await;
        sleep(2 * SECOND).await;
        let b = world.sites[B].id().clone();
        world.sites[A].stop().await;
        world.sites[A].exchange(&b, |peer| peer.forward = Forward::Never);
        world.start(A).await;
        world.start(LOST).await;
        lose(&mut world, 200).await;
        sleep(15 * SECOND).await;
        assert!(world.tree(B).progress().reaped > world.tree(A).frontier().get(lost.tag()));

        world.sites[A].stop().await;
        world.sites[A].exchange(&b, |peer| peer.forward = Forward::OnDemand);
        world.start(A).await;
        sleep(35 * SECOND).await;
        write(&world, A, "later", 1).await;
        within(&world, 2, "the link still works", || has(&world, B, "later 0")).await;
        assert_eq!(world.sites[B].cluster().expect("it runs").readiness(true).problems, []);
        let reasons = waits(&world, B);
        assert!(
            reasons.contains("a has 200 records from c") && reasons.contains("were trimmed"),
            "{reasons}"
        );
    });
}

#[test]
fn a_gap_that_no_peer_closes_is_reported_with_the_peer_that_could() {
    virtual_time(async {
        let mut world = eventual(World::with_default_peers(1, 3, &Limits::tiny()));
        let b = world.sites[B].id().clone();
        world.sites[A].link(&b, true, Forward::Never);
        start_and_cut(&mut world).await;
        lose(&mut world, 3).await;
        sleep(40 * SECOND).await;
        assert!(!has(&world, B, "last 0") && reseeds(&world, B) == 0, "forward = false keeps its meaning");
        let reasons = waits(&world, B);
        for part in [
            "tree t: a has 3 records from c that this site lacks. Waiting ",
            " s for writes from c, which is unreachable. a could forward them if you set forward = \"on_demand\"",
            "If c is lost, run `tidewire peers retire c`; check the links",
        ] {
            assert!(reasons.contains(part), "{part:?} is not in: {reasons}");
        }
        world.sites[A].stop().await;
        world.sites[A].link(&b, true, Forward::OnDemand);
        world.start(A).await;
        within(&world, 3, "the advice works", || has(&world, B, "last 2")).await;
        assert_eq!(world.sites[B].cluster().expect("it runs").status().health.state, HealthState::Ok);
    });
}

#[test]
fn an_origin_that_is_barred_or_has_a_dead_letter_is_never_requested() {
    for is_barred in [true, false] {
        virtual_time(async {
            let mut world = World::with_default_peers(2, 3, &Limits::tiny());
            let lost = world.sites[LOST].id().clone();
            world.sites[B].limit(|limits| limits.max_record_bytes = 2_048);
            if is_barred {
                let right = TreeRight { tree: "t".to_owned(), read: true, write: false };
                world.sites[B].exchange(&lost, |peer| peer.rights = vec![right.clone()]);
            }
            world.start_all().await;
            world.tree(LOST).put("too large for b", vec![1; 4_096]).await.expect("written");
            sleep(20 * SECOND).await;
            cut(&world, B, LOST);
            lose(&mut world, 1).await;
            write(&world, A, "effect", 1).await;
            sleep(40 * SECOND).await;
            let status = world.sites[B].cluster().expect("it runs").status();
            let [waiting] = &status.trees[0].waiting[..] else { panic!("{}", world.account()) };
            assert!(!waiting.waits_for.asked && !has(&world, B, "last 0"), "{}", world.account());
            let cause =
                if is_barred { "may not write to this tree" } else { "until the dead letters from c" };
            assert!(waits(&world, B).contains(cause), "{}", waits(&world, B));
            if !is_barred {
                world.tree(B).drop_letter(world.tree(B).dead_letters()[0].dot()).await.expect("dropped");
                within(&world, 3, "b asks without the dead letter", || has(&world, B, "effect 0")).await;
            }
        });
    }
}

#[test]
fn a_pause_is_not_bypassed_through_a_third_site() {
    const C: usize = 2;
    for is_causal in [true, false] {
        virtual_time(async {
            let world = World::with_default_peers(4, 3, &Limits::tiny());
            let mut world = if is_causal { world } else { eventual(world) };
            world.start_all().await;
            sleep(2 * SECOND).await;
            world.sites[A].cluster().expect("it runs").pause_peer("c").await.expect("paused");
            write(&world, A, "from a", 1).await;
            write(&world, C, "from c", 1).await;
            within(&world, 2, "b gets both", || has(&world, B, "from a 0") && has(&world, B, "from c 0"))
                .await;
            write(&world, B, "effect", 1).await;
            let are_apart = |world: &World| !has(world, A, "from c 0") && !has(world, C, "from a 0");
            sleep(40 * SECOND).await;
            assert!(are_apart(&world), "{}", world.account());
            assert_eq!([A, C].map(|at| has(&world, at, "effect 0")), [!is_causal; 2]);
            if is_causal {
                let (at_a, at_c) = (waits(&world, A), waits(&world, C));
                assert!(at_a.contains("which is paused") && !at_a.contains("could forward"), "{at_a}");
                assert!(at_c.contains("`tidewire peers resume c` on a"), "{at_c}");
            }

            for at in [A, C] {
                world.sites[at].crash().await;
                sleep(40 * SECOND).await;
                world.start(at).await;
                sleep(20 * SECOND).await;
                assert!(are_apart(&world), "after a crash of site {at}: {}", world.account());
            }

            // After the pause, a cut link is bypassed as usual.
            world.sites[A].cluster().expect("it runs").resume_peer("c").await.expect("resumed");
            world.demand_convergence(60 * SECOND).await;
            cut(&world, A, C);
            write(&world, A, "later a", 1).await;
            write(&world, C, "later c", 1).await;
            let are_forwarded = || has(&world, A, "later c 0") && has(&world, C, "later a 0");
            within(&world, 15, "b forwards again", are_forwarded).await;
        });
    }
}

#[test]
fn f51_both_ends_of_a_link_report_the_same_lag_while_its_writes_wait() {
    fn lag(world: &World, at: usize, peer: &str, direction: Direction) -> Lag {
        let links = world.sites[at].cluster().expect("it runs").status().peers;
        links.into_iter().find(|link| link.id == peer && link.direction == direction).expect("a link").lag
    }
    virtual_time(async {
        let mut world = World::new(3, 3);
        start_and_cut(&mut world).await;
        lose(&mut world, 1).await;
        for round in 1..=3 {
            write(&world, A, "effect", 100).await;
            sleep(12 * SECOND).await;
            let (sent, received) =
                (lag(&world, A, "b", Direction::Send), lag(&world, B, "a", Direction::Receive));
            assert_eq!(
                (sent.entries, received.entries, received.bytes),
                (round * 100, round * 100, sent.bytes)
            );
            assert!((sent.seconds - received.seconds).abs() < 2.0, "{sent:?} {received:?}");
        }
        world.heal().await;
        world.demand_convergence(60 * SECOND).await;
    });
}
