//! More keys than before come with a seed: who is waited for is named, and nobody is waited for in vain.

use std::time::Duration;

use tidewire_cluster::status::problem_kinds;
use tidewire_core::limits::Limits;
use tidewire_tests::{ProblemFilter, ProblemQueries, World, forgetful, seeds, virtual_time};
use tokio::time::{Instant, sleep};

async fn write(world: &World, at: usize, name: &str, count: u32) {
    let tree = world.sites[at].tree().expect("it runs");
    for number in 0..count {
        tree.put(format!("{name}{number}"), vec![7; 100]).await.expect("written");
    }
}

fn keys(world: &World, at: usize, prefix: &str) -> usize {
    world.sites[at].tree().expect("it runs").scan(prefix.as_bytes(), None, usize::MAX).len()
}

fn counter(world: &World, at: usize, name: &str) -> u64 {
    world.sites[at].counter(name)
}

fn reseeds(world: &World, at: usize) -> u64 {
    counter(world, at, "tidewire_reseeds_total")
}

/// Returns what a site says about the seeds and the writes that it waits for, and about its links.
fn says(world: &World, at: usize) -> String {
    let waits = [
        problem_kinds::RESEEDING,
        problem_kinds::WRITES_MISSING,
        problem_kinds::WRITES_HELD_BACK,
        problem_kinds::LINK_REFUSED,
        problem_kinds::LINK_STALLED,
    ];
    let links = world.cluster(at).status().peers.into_iter().filter_map(|peer| peer.reason);
    links
        .chain([world.cluster(at).problem_text(ProblemFilter::any_of(&waits))])
        .collect::<Vec<_>>()
        .join("\n")
}

async fn until(world: &World, what: &str, patience: Duration, is: impl Fn(&World) -> bool) {
    let end = Instant::now() + patience;
    while !is(world) {
        let said: Vec<_> =
            (0..world.sites.len()).filter(|at| world.sites[*at].is_up()).map(|at| says(world, at)).collect();
        assert!(Instant::now() < end, "{what}: {said:#?}\n{}", world.account());
        sleep(Duration::from_millis(250)).await;
    }
}

/// The second of three sites holds some of the keys, and has got writes of the third that the first never gets: that one
/// died, and now the second is to hold more.
async fn widened_behind_a_dead_origin() -> World {
    let mut world = World::with_limits(3, 3, &Limits::tiny());
    world.hold(1, &["eu/"]);
    world.start_all().await;
    write(&world, 0, "us/", 30).await;
    write(&world, 2, "us/early", 5).await;
    world.demand_held(Duration::from_secs(60)).await;
    world.network.cut(world.sites[2].id(), world.sites[0].id());
    write(&world, 2, "us/late", 5).await;
    write(&world, 2, "eu/late", 5).await;
    until(&world, "one gets the last writes", Duration::from_secs(30), |world| {
        keys(world, 1, "eu/late") == 5
    })
    .await;
    sleep(Duration::from_secs(2)).await;
    world.sites[2].crash().await;
    world.sites[1].stop().await;
    world.hold(1, &["eu/", "us/"]);
    world.start(1).await;
    world
}

#[test]
fn a_widening_names_the_origin_that_it_waits_for_and_goes_on_when_that_is_sealed_out() {
    virtual_time(async {
        let world = widened_behind_a_dead_origin().await;
        let gone = world.sites[2].id().to_string();
        sleep(Duration::from_secs(120)).await;
        assert_eq!(reseeds(&world, 1), 0);
        let said = says(&world, 1);
        let named = format!("{} has not yet received writes from {gone}", world.sites[0].id());
        assert!(said.contains(&named) && said.contains(&format!("peers seal {gone}")), "{said}");
        assert!(said.contains("; for 1"), "since when: {said}");
        world.sites[1].cluster().expect("it runs").seal_peer(&gone).await.expect("it is away");
        until(&world, "the seed comes", Duration::from_secs(90), |world| reseeds(world, 1) == 1).await;
        assert_eq!((keys(&world, 1, "us/"), keys(&world, 1, "eu/late")), (35, 5), "all that there is");
        until(&world, "nothing is wrong", Duration::from_secs(60), |world| {
            !world.cluster(1).has_problem(problem_kinds::RESEEDING)
        })
        .await;
    });
}

#[test]
fn an_origin_that_returns_brings_what_a_widening_went_without_while_it_was_sealed_out() {
    virtual_time(async {
        let mut world = widened_behind_a_dead_origin().await;
        let gone = world.sites[2].id().to_string();
        world.sites[1].cluster().expect("it runs").seal_peer(&gone).await.expect("it is away");
        until(&world, "the seed comes", Duration::from_secs(90), |world| reseeds(world, 1) == 1).await;
        // That what it wrote is lacking is remembered.
        world.sites[1].crash().await;
        world.start(1).await;
        sleep(Duration::from_secs(5)).await;
        assert_eq!(keys(&world, 1, "us/late"), 0);
        world.sites[1].cluster().expect("it runs").resume_peer(&gone).await.expect("let return");
        world.heal().await;
        world.demand_held(Duration::from_secs(180)).await;
        assert_eq!((keys(&world, 1, "us/late"), reseeds(&world, 1)), (5, 1));
        world.demand_reference().await;
    });
}

/// Lets the second site widen its interest without the last writes of the sealed third one, and then seed the first.
async fn seeded_without_the_last_writes_of_a_sealed_site() -> World {
    let mut world = widened_behind_a_dead_origin().await;
    world.hold_now(1, &[]).await.expect("widened");
    let c = world.sites[2].id().to_string();
    world.sites[1].cluster().expect("it runs").seal_peer(&c).await.expect("sealed");
    until(&world, "b is seeded", Duration::from_secs(90), |world| reseeds(world, 1) >= 1).await;
    sleep(Duration::from_secs(10)).await;
    reseed(&world, 0, 1).await;
    assert_eq!([0, 1].map(|at| [keys(&world, at, "eu/late"), keys(&world, at, "us/late")]), [[5, 0]; 2]);
    world
}

/// Has a site request a seed from another, and waits for it.
async fn reseed(world: &World, at: usize, from: usize) {
    let (before, giver) = (reseeds(world, at), world.sites[from].id().to_string());
    world.sites[at].cluster().expect("it runs").reseed(&giver, None).await.expect("requested");
    until(world, "the seed arrives", Duration::from_secs(120), |world| reseeds(world, at) > before).await;
}

#[test]
fn a_returning_site_keeps_the_writes_that_a_widened_site_had_filtered_out() {
    virtual_time(async {
        let mut world = seeded_without_the_last_writes_of_a_sealed_site().await;
        world.tree(0).delete("us/early0").await.expect("deleted");
        world.heal().await;
        reseed(&world, 2, 0).await;
        assert_eq!(keys(&world, 2, "us/late"), 5, "the seed has deleted the only copy");
        assert_eq!(keys(&world, 2, "us/early"), 4);

        // The first site is the only one that b can reach, and passes on that it lacks the writes too.
        let [b, c] = [1, 2].map(|at| world.sites[at].id().clone());
        world.network.cut(&c, &b);
        world.sites[1].cluster().expect("it runs").resume_peer(c.as_str()).await.expect("resumed");
        until(&world, "a seeds b", Duration::from_secs(120), |world| reseeds(world, 1) >= 2).await;
        world.network.heal_all();
        reseed(&world, 2, 1).await;
        assert_eq!(keys(&world, 2, "us/late"), 5, "the second seed has deleted the only copy");

        for at in [0, 1] {
            reseed(&world, at, 2).await;
        }
        world.demand_convergence(Duration::from_secs(180)).await;
        assert_eq!([0, 1, 2].map(|at| keys(&world, at, "us/late")), [5; 3]);
    });
}

#[test]
fn a_site_that_no_peer_can_seed_says_why_and_is_seeded_when_one_comes_that_can() {
    virtual_time(async {
        let mut world = World::with_limits(5, 3, &Limits::tiny());
        world.hold(0, &["eu/"]);
        world.hold(1, &["eu/de/"]);
        world.sites[2].stop().await;
        world.start(0).await;
        world.start(1).await;
        let third = world.sites[2].id().clone();
        write(&world, 0, "eu/", 20).await;
        world.sites[1].stop().await;
        for at in [0, 1] {
            world.sites[at].forget(&third);
        }
        world.hold(1, &[]);
        world.start(1).await;
        sleep(Duration::from_secs(20)).await;
        let said = says(&world, 1);
        let why = format!("{} holds only the keys under \"eu/\"", world.sites[0].id());
        assert!(said.contains(&why) && said.contains("no remaining peer"), "{said}");
        assert_eq!(reseeds(&world, 1), 0);
        world.sites[0].stop().await;
        world.hold(0, &[]);
        world.start(0).await;
        sleep(Duration::from_secs(20)).await;
        // Each waits for the other: neither has what it left out.
        let said = says(&world, 1);
        assert!(said.contains("is waiting for a snapshot itself"), "{said}");
    });
}

#[test]
fn a_seed_that_is_wanted_of_a_site_that_holds_too_little_comes_from_another() {
    virtual_time(async {
        let mut world = World::with_limits(6, 3, &Limits::tiny());
        world.hold(1, &["eu/"]);
        world.start_all().await;
        write(&world, 0, "us/", 30).await;
        world.demand_held(Duration::from_secs(60)).await;
        let narrow = world.sites[1].id().to_string();
        let asked = world.sites[2].cluster().expect("it runs").reseed(&narrow, None).await;
        assert_eq!(asked.expect("ordered"), ["t"]);
        until(&world, "the seed comes", Duration::from_secs(60), |world| reseeds(world, 2) == 1).await;
        world.demand_held(Duration::from_secs(60)).await;
        assert!(!world.cluster(2).has_problem(problem_kinds::RESEEDING));
    });
}

#[test]
fn a_site_that_holds_too_little_to_seed_another_says_on_both_ends_what_to_do() {
    virtual_time(async {
        let limits = Limits {
            gc_floor: Duration::from_millis(200),
            gc_ceiling: Duration::from_secs(1),
            snapshot_log_bytes: 4 * 1024,
            wal_retention: Duration::from_secs(2),
            ..Limits::tiny()
        };
        let mut world = World::with_limits(1, 3, &limits);
        world.hold(1, &["eu/"]);
        world.start(0).await;
        world.start(1).await;
        write(&world, 0, "us/", 150).await;
        write(&world, 1, "eu/", 150).await;
        sleep(Duration::from_secs(10)).await;
        world.network.cut(world.sites[0].id(), world.sites[2].id());
        world.network.cut(world.sites[2].id(), world.sites[0].id());
        world.start(2).await;
        sleep(Duration::from_secs(20)).await;
        for at in [1, 2] {
            let said = says(&world, at);
            assert!(said.contains("peers reseed OTHER") && !said.contains("forward = false"), "{at}: {said}");
        }
        assert_eq!(keys(&world, 2, ""), 0, "nothing that would pass for all");
        world.heal().await;
        world.demand_held(Duration::from_secs(180)).await;
        assert_eq!(keys(&world, 2, ""), 300);
    });
}

/// Returns three sites that trim their logs after 2 s, even if a peer still needs the records.
fn with_short_logs(seed: u64) -> World {
    World::with_limits(seed, 3, &Limits { wal_retention: Duration::from_secs(2), ..forgetful() })
}

/// Has the third site delete `eu/0` and write 150 keys, and waits until its log has been trimmed.
async fn write_and_trim(world: &World) {
    world.tree(2).delete("eu/0").await.expect("deleted");
    write(world, 2, "eu/late", 150).await;
    sleep(Duration::from_secs(10)).await;
}

#[test]
fn widening_delivers_the_writes_that_a_site_trimmed_before_it_sent_them() {
    for seed in seeds(2) {
        virtual_time(async {
            let mut world = with_short_logs(seed);
            world.hold(2, &["eu/"]);
            world.start_all().await;
            write(&world, 0, "eu/", 5).await;
            write(&world, 0, "us/", 30).await;
            world.demand_held(Duration::from_secs(60)).await;
            world.isolate(2);
            // End the open sessions, whose queued frames would otherwise arrive when the network heals.
            world.kill_and_start(2).await;
            world.tree(1).delete("eu/1").await.expect("deleted");
            write_and_trim(&world).await;
            world.heal().await;
            until(&world, "the link is refused", Duration::from_secs(90), |world| {
                says(world, 2).contains("let this site hold those keys")
            })
            .await;

            if seed.is_multiple_of(2) {
                world.hold_now(2, &[]).await.expect("widened");
            } else {
                world.hold(2, &[]);
                world.kill_and_start(2).await;
            }
            write(&world, 2, "us/new", 3).await;
            world.demand_convergence(Duration::from_secs(180)).await;
            for at in 0..3 {
                let found = ["eu/", "eu/late", "us/"].map(|prefix| keys(&world, at, prefix));
                assert_eq!(found, [153, 150, 33], "seed {seed}, site {at}");
            }
        });
    }
}

#[test]
fn a_site_that_dropped_its_own_writes_waits_for_the_operator_to_choose_a_seed() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = with_short_logs(seed);
            world.hold(2, &["eu/", "us/"]);
            world.start_all().await;
            let [a, b, c] = [0, 1, 2].map(|at| world.sites[at].id().clone());
            write(&world, 0, "eu/", 5).await;
            world.demand_held(Duration::from_secs(60)).await;
            world.isolate(1);
            write(&world, 2, "us/own", 5).await;
            until(&world, "a has the writes", Duration::from_secs(30), |world| keys(world, 0, "us/") == 5)
                .await;
            world.hold_now(2, &["eu/"]).await.expect("narrowed");
            world.sites[0].stop().await;
            write_and_trim(&world).await;
            world.hold_now(2, &[]).await.expect("widened");

            // Only a has the keys under `us/`. After a seed from b, c would make a delete them.
            let offers =
                |world: &World, peer| says(world, 2).contains(&format!("`tidewire peers reseed {peer}`"));
            world.network.heal_all();
            until(&world, "b is refused", Duration::from_secs(90), |world| offers(world, &b)).await;
            world.start(0).await;
            until(&world, "a is refused", Duration::from_secs(90), |world| offers(world, &a)).await;
            sleep(Duration::from_secs(60)).await;
            let message = says(&world, 2);
            assert!(!message.contains(&format!("peers seal {c}")), "seed {seed}: {message}");
            assert_eq!(reseeds(&world, 2), 0, "seed {seed}");

            world.sites[2].cluster().expect("it runs").reseed(a.as_str(), None).await.expect("requested");
            world.demand_convergence(Duration::from_secs(180)).await;
            for at in 0..3 {
                let found = ["eu/", "eu/late", "us/own"].map(|prefix| keys(&world, at, prefix));
                assert_eq!(found, [154, 150, 5], "seed {seed}, site {at}");
            }
        });
    }
}

#[test]
fn two_sites_that_wait_for_each_others_trimmed_writes_say_so_and_a_temporary_seal_frees_them() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = with_short_logs(seed);
            world.hold(1, &["eu/"]);
            world.hold(2, &["eu/"]);
            world.start_all().await;
            let [a, b, c] = [0, 1, 2].map(|at| world.sites[at].id().to_string());
            write(&world, 0, "us/", 30).await;
            world.demand_held(Duration::from_secs(60)).await;
            world.sites[0].stop().await;
            write(&world, 1, "eu/early", 150).await;
            write_and_trim(&world).await;
            for at in [1, 2] {
                world.hold_now(at, &[]).await.expect("widened");
            }
            world.start(0).await;
            for (at, other) in [(1, &c), (2, &b)] {
                let reason = format!("{a} has not yet received writes from {other}");
                until(&world, &reason, Duration::from_secs(90), |world| says(world, at).contains(&reason))
                    .await;
            }
            sleep(Duration::from_secs(30)).await;
            assert_eq!([0, 1, 2].map(|at| reseeds(&world, at)), [0; 3], "seed {seed}");

            let cluster = world.sites[1].cluster().expect("it runs").clone();
            world.sites[2].stop().await;
            cluster.seal_peer(&c).await.expect("sealed");
            until(&world, "b seeds a", Duration::from_secs(180), |world| keys(world, 0, "eu/") == 300).await;
            cluster.resume_peer(&c).await.expect("resumed");
            world.start(2).await;
            world.demand_convergence(Duration::from_secs(180)).await;
            for at in 0..3 {
                assert_eq!(
                    ["eu/", "us/"].map(|prefix| keys(&world, at, prefix)),
                    [300, 30],
                    "seed {seed}, site {at}"
                );
            }
        });
    }
}

#[test]
fn what_is_left_out_and_what_is_dropped_is_counted_on_both_ends() {
    virtual_time(async {
        let mut world = World::with_limits(8, 2, &Limits::tiny());
        world.hold(1, &["eu/"]);
        world.start_all().await;
        write(&world, 0, "us/", 30).await;
        write(&world, 0, "eu/", 20).await;
        world.demand_held(Duration::from_secs(60)).await;
        assert_eq!(counter(&world, 0, "tidewire_interest_left_out_records_total"), 30);
        assert_eq!(counter(&world, 1, "tidewire_interest_covered_records_total"), 30);
        assert_eq!(counter(&world, 1, "tidewire_applied_records_total"), 20, "what covers is no record");
        world.sites[1].tree().expect("it runs").snapshot().await.expect("written");
        write(&world, 0, "eu/2", 3).await;
        world.demand_held(Duration::from_secs(60)).await;
        world.sites[1].crash().await;
        world.hold(1, &["eu/1"]);
        world.start(1).await;
        sleep(Duration::from_secs(3)).await;
        assert_eq!(keys(&world, 1, ""), 11);
        assert_eq!(counter(&world, 1, "tidewire_interest_dropped_keys_total"), 12);
        world.kill_and_start(1).await;
        assert_eq!(counter(&world, 1, "tidewire_interest_dropped_keys_total"), 9, "of the snapshot");
        assert!(counter(&world, 1, "tidewire_interest_passed_over_records_total") >= 3, "of the log");
    });
}
