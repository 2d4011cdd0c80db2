//! Clocks that are wrong: refused in time, never believed, never repeated.

use std::sync::Arc;
use std::time::Duration;

use tidewire_cluster::status::{Direction, HealthState, PeerState, ProblemKind, problem_kinds};
use tidewire_core::clock::{CeilingStore, WallClock};
use tidewire_core::meta::StoredCeiling;
use tidewire_core::tree::ApplyTarget;
use tidewire_tests::{ProblemQueries, World, virtual_time};

const SECOND: Duration = Duration::from_secs(1);
const YEAR_MS: i64 = 366 * 24 * 3_600_000;

/// How far a version of a site is ahead of true time, in milliseconds.
async fn ahead(world: &World, at: usize) -> i64 {
    let tree = world.sites[at].tree().expect("it runs");
    let version = tree.put("probe", "p").await.expect("it takes writes");
    i64::try_from(version.hlc.millis()).expect("small") - i64::try_from(wall(world, at)).expect("small")
}

fn wall(world: &World, at: usize) -> u64 {
    world.sites[at].clock.now_millis()
}

async fn right_clocks(seed: u64, sites: usize) -> World {
    let mut world = World::new(seed, sites);
    for site in &world.sites {
        site.clock.set_offset(0);
    }
    world.start_all().await;
    world
}

/// Returns whether a site is ready.
fn is_ready(world: &World, at: usize) -> bool {
    world.cluster(at).readiness(true).ready
}

/// Fails unless a problem of this kind keeps the first site from being ready, and its text contains all `parts`.
#[track_caller]
fn demand_unready(world: &World, kind: ProblemKind, parts: &[&str]) {
    world.cluster(0).demand_problem(kind, parts);
    assert!(world.cluster(0).readiness(true).problems.iter().any(|problem| problem.is(kind)));
}

async fn restart(world: &mut World, at: usize) {
    world.sites[at].stop().await;
    world.start(at).await;
}

/// Stops a site, changes its clock, and has an operator confirm that.
async fn restart_accepting(world: &mut World, at: usize, offset_ms: i64) {
    world.sites[at].stop().await;
    world.sites[at].clock.set_offset(offset_ms);
    world.sites[at].accept_clock();
    world.start(at).await;
}

#[test]
fn f20_a_clock_that_jumps_stops_writes_until_it_is_back_and_everything_else_goes_on() {
    virtual_time(async {
        let mut world = right_clocks(5, 3).await;
        let trees = [0, 1, 2].map(|at: usize| world.sites[at].tree().expect("it runs"));
        trees[0].put("k", "1").await.expect("a takes writes");
        for offset in [60_000, 10 * YEAR_MS, -60_000] {
            tokio::time::sleep(2 * SECOND).await;
            world.sites[0].clock.set_offset(offset);
            let error = trees[0].put("k", "wrong time").await.expect_err("its clock has jumped");
            assert_eq!(error.http_status(), 503);
            assert!(error.to_string().contains("--accept-clock"), "{error}");
            tokio::time::sleep(2 * SECOND).await;
            demand_unready(&world, problem_kinds::CLOCK_DISTRUSTED, &["the local clock was set"]);
            assert_eq!([1, 2].map(|at| is_ready(&world, at)), [true; 2], "the others are well");
            let there = trees[1].put("of b", offset.to_string()).await.expect("b takes writes");
            tokio::time::sleep(SECOND).await;
            assert_eq!(trees[0].get("of b").map(|value| value.version), Some(there), "reads and links go on");
            world.sites[0].clock.set_offset(0);
            trees[0].put("k", "2").await.expect("it is back");
            assert!(is_ready(&world, 0));
            assert!(ahead(&world, 0).await < 1_000, "nothing is left of it");
        }
        world.demand_convergence(10 * SECOND).await;
    });
}

#[test]
fn a_start_in_another_decade_takes_no_writes_and_leaves_nothing_behind() {
    virtual_time(async {
        let mut world = right_clocks(6, 2).await;
        world.sites[0].tree().expect("it runs").put("k", "1").await.expect("a takes writes");
        for offset in [10 * YEAR_MS, -50 * YEAR_MS] {
            world.sites[0].stop().await;
            world.sites[0].clock.set_offset(offset);
            world.start(0).await;
            let a = world.sites[0].tree().expect("it runs");
            for _ in 0..5 {
                a.put("k", "wrong time").await.expect_err("nobody agrees with its clock");
                tokio::time::sleep(10 * SECOND).await;
            }
            demand_unready(&world, problem_kinds::CLOCK_DISTRUSTED, &["the local clock is"]);
            assert!(is_ready(&world, 1));
            world.sites[0].clock.set_offset(0);
            a.put("k", "2").await.expect("it was set");
            assert!(ahead(&world, 0).await < 5_000);
            world.demand_convergence(40 * SECOND).await;
        }
    });
}

#[test]
fn sites_that_were_off_for_weeks_take_writes_as_soon_as_one_has_heard_the_other() {
    virtual_time(async {
        let mut world = right_clocks(7, 2).await;
        world.sites[0].tree().expect("it runs").put("k", "1").await.expect("a takes writes");
        for at in [0, 1] {
            world.sites[at].stop().await;
        }
        tokio::time::sleep(Duration::from_hours(40 * 24)).await;
        world.start(0).await;
        let a = world.sites[0].tree().expect("it runs");
        let error = a.put("k", "2").await.expect_err("it asks its peer first");
        assert!(error.to_string().contains("40 days"), "{error}");
        tokio::time::sleep(60 * SECOND).await;
        a.put("k", "2").await.expect_err("nobody has confirmed its clock");
        world.start(1).await;
        tokio::time::sleep(2 * SECOND).await;
        a.put("k", "2").await.expect("b says the same");
        world.sites[1].tree().expect("it runs").put("k", "3").await.expect("a says the same");
        world.demand_convergence(40 * SECOND).await;

        world.sites[1].stop().await;
        world.sites[0].stop().await;
        tokio::time::sleep(Duration::from_hours(2 * 24)).await;
        restart_accepting(&mut world, 0, 0).await;
        world.sites[0].tree().expect("it runs").put("k", "4").await.expect("an operator has confirmed it");
    });
}

/// The way out that `docs/operate/clocks.md` describes.
#[test]
fn writes_from_the_future_reach_the_peers_once_every_site_has_accepted_them_and_later_writes_win() {
    virtual_time(async {
        let mut world = right_clocks(8, 2).await;
        // Alone it cuts nobody off, so nobody stops it.
        // A new site would stay unready while it refuses its peer, so let both catch up first.
        tokio::time::sleep(SECOND).await;
        world.sites[0].stop().await;
        let (b, month) = (world.sites[1].id().clone(), 30 * 24 * 3_600_000);
        world.sites[0].alone();
        world.start(0).await;
        world.sites[0].clock.set_offset(month);
        let early = world.sites[0].tree().expect("it runs").put("k", "of the future").await.expect("written");
        assert!(early.hlc.millis() > wall(&world, 1) + 29 * 24 * 3_600_000);
        world.sites[0].stop().await;
        world.sites[0].clock.set_offset(0);
        world.sites[0].connect(&b);
        world.start(0).await;
        let refused = world.sites[0].tree().expect("it runs").put("k", "now").await.expect_err("far from it");
        assert!(refused.to_string().contains("30 days behind the last write"), "{refused}");

        restart_accepting(&mut world, 0, 0).await;
        world.sites[0].tree().expect("it runs").put("of a", "1").await.expect("confirmed");
        tokio::time::sleep(5 * SECOND).await;
        demand_unready(
            &world,
            problem_kinds::CLOCK_SKEWED,
            &["this site's writes do not reach b", " ms ahead"],
        );
        assert!(is_ready(&world, 1), "b is well");

        restart_accepting(&mut world, 1, 0).await;
        world.demand_convergence(60 * SECOND).await;
        let b = world.sites[1].tree().expect("it runs");
        assert_eq!(b.get("k").map(|value| value.version), Some(early));
        assert!(b.put("k", "later").await.expect("b takes writes") > early);
        world.demand_convergence(60 * SECOND).await;

        // From here on nobody has to confirm anything.
        for at in [0, 1] {
            restart(&mut world, at).await;
        }
        for (at, key) in [(0, "of a"), (1, "of b")] {
            world.sites[at].tree().expect("it runs").put(key, "after").await.expect("it takes writes");
        }
        world.demand_convergence(60 * SECOND).await;
        assert_eq!([0, 1].map(|at| is_ready(&world, at)), [true; 2]);
        let a = world.sites[0].tree().expect("it runs");
        assert_eq!(a.get("k").map(|value| value.value), Some("later".into()));
    });
}

#[test]
fn f20_writes_of_a_clock_that_is_ahead_are_refused_with_its_figure_and_go_on_when_it_is_right() {
    virtual_time(async {
        let mut world = right_clocks(1, 3).await;
        world.sites[0].tree().expect("it runs").put("before", "1").await.expect("a takes writes");
        tokio::time::sleep(SECOND).await;
        // An operator insists.
        restart_accepting(&mut world, 0, 60_000).await;
        let trees = [0, 1, 2].map(|at: usize| world.sites[at].tree().expect("it runs"));
        trees[0].put("early", "1").await.expect("a takes writes");
        tokio::time::sleep(5 * SECOND).await;
        demand_unready(&world, problem_kinds::CLOCK_SKEWED, &["this site's writes do not reach b, c"]);
        assert_eq!([1, 2].map(|at| is_ready(&world, at)), [true; 2], "one bad peer leaves the others ready");

        for at in [1, 2] {
            assert!(trees[at].get("before").is_some());
            assert!(trees[at].get("early").is_none(), "a write 60 s ahead was taken");
            assert!(ahead(&world, at).await < 1_000, "the clock of {at} was poisoned");
        }
        for at in [1, 2] {
            let health = world.cluster(at).status().health;
            assert_eq!(health.state, HealthState::Degraded, "{health:?}");
            world
                .cluster(at)
                .demand_problem(problem_kinds::LINK_REFUSED, &["the clock of a is", " ms ahead"]);
        }
        let status = world.sites[0].cluster().expect("it runs").status();
        let sending: Vec<_> = status.peers.iter().filter(|peer| peer.direction == Direction::Send).collect();
        assert_eq!(sending.len(), 2);
        for peer in sending {
            let reason = peer.reason.clone().unwrap_or_default();
            assert_eq!(peer.state, PeerState::Refused, "{reason}");
            assert!(reason.contains("clock_skew"), "{reason}");
            let figure = reason.split(|c: char| !c.is_ascii_digit()).any(|number| {
                number.parse::<u64>().is_ok_and(|n| (50..=60).contains(&n) || (50_000..=60_000).contains(&n))
            });
            assert!(figure, "the figure is missing: {reason}");
        }

        world.sites[0].clock.set_offset(0);
        tokio::time::sleep(65 * SECOND).await;
        world.demand_convergence(60 * SECOND).await;
        assert!(trees[1].get("early").is_some() && trees[2].get("early").is_some());
    });
}

#[test]
fn f03_a_wall_clock_set_back_over_a_restart_breaks_no_promise() {
    virtual_time(async {
        let mut world = right_clocks(2, 2).await;
        let origin = world.sites[0].id().tag();
        let [a, b] = [0, 1].map(|at: usize| world.sites[at].tree().expect("it runs"));
        a.put("k", "1").await.expect("a takes writes");
        // Long enough for promises without records, which no log keeps.
        tokio::time::sleep(10 * SECOND).await;
        let promised = b.progress().frontier.get(origin);
        drop(a);
        world.sites[0].crash().await;
        world.sites[0].clock.set_offset(-60_000);
        world.start(0).await;
        let a = world.sites[0].tree().expect("it runs");
        let version = a.put("k", "2").await.expect("a takes writes");
        assert!(version.hlc > promised, "{} was promised, {} given out", promised, version.hlc);
        world.demand_convergence(60 * SECOND).await;
        assert_eq!(b.get("k").map(|value| value.value), Some("2".into()));
    });
}

#[test]
fn after_a_restart_a_write_wins_over_what_it_replaces() {
    virtual_time(async {
        let mut world = right_clocks(3, 2).await;
        world.sites[0].clock.set_offset(20_000);
        let a = world.sites[0].tree().expect("it runs");
        a.put("k", "of a clock that is ahead").await.expect("a takes writes");
        // Power is lost the moment it is visible: no promise of b has carried its stored ceiling that far yet.
        while world.sites[1].tree().expect("it runs").get("k").is_none() {
            tokio::time::sleep(Duration::from_micros(100)).await;
        }
        world.sites[1].crash().await;
        world.start(1).await;
        let b = world.sites[1].tree().expect("it runs");
        b.put("k", "of who had read it").await.expect("b takes writes");
        world.demand_convergence(60 * SECOND).await;
        for tree in [a, b] {
            assert_eq!(tree.get("k").map(|value| value.value), Some("of who had read it".into()));
        }
    });
}

#[test]
fn f56_thirty_kills_in_a_row_leave_the_clock_less_than_five_seconds_ahead() {
    virtual_time(async {
        let mut world = right_clocks(4, 2).await;
        for _ in 0..30 {
            ahead(&world, 0).await;
            world.sites[0].crash().await;
            world.start(0).await;
        }
        let ahead = ahead(&world, 0).await;
        assert!((0..5_000).contains(&ahead), "{ahead} ms ahead");
        world.demand_convergence(60 * SECOND).await;
    });
}

/// Returns how often the first site's ceiling changes in a minute, with or without writes.
async fn renewals_in_a_minute(world: &World, writes: bool) -> usize {
    let mut ceilings = std::collections::BTreeSet::new();
    for _ in 0..120 {
        if writes {
            world.tree(0).put("key", "value").await.expect("written");
        }
        tokio::time::sleep(SECOND / 2).await;
        ceilings.insert(stored_ceiling(world).await);
    }
    ceilings.len() - 1
}

async fn stored_ceiling(world: &World) -> u64 {
    let ceiling = StoredCeiling::new(Arc::new(world.sites[0].meta_faults().expect("it was allowed").clone()));
    ceiling.load().await.expect("readable").millis()
}

#[test]
fn an_idle_site_rarely_stores_its_ceiling_and_still_closes_timestamps() {
    virtual_time(async {
        let mut world = World::new(1, 2);
        world.sites[0].allow_meta_faults();
        world.start_all().await;
        assert!(renewals_in_a_minute(&world, true).await > 30);
        tokio::time::sleep(35 * SECOND).await;
        let renewals = renewals_in_a_minute(&world, false).await;
        assert!(renewals <= 6, "{renewals} renewals");
        world.tree(1).reports().freshness().request();
        for _ in 0..30 {
            tokio::time::sleep(SECOND / 2).await;
            let closed = world.tree(1).progress().frontier.get(world.sites[0].id().tag()).millis();
            assert!(closed + 1_500 > wall(&world, 0) && closed <= stored_ceiling(&world).await);
        }
    });
}

#[test]
fn f56_an_idle_site_that_crashes_resumes_above_its_closed_timestamps_and_near_the_wall_clock() {
    for (idle, set_back) in (40..52).zip([0, 8_000].into_iter().cycle()) {
        virtual_time(async {
            let mut world = right_clocks(1, 2).await;
            tokio::time::sleep(idle * SECOND).await;
            world.sites[0].crash().await;
            let closed = world.tree(1).progress().frontier.get(world.sites[0].id().tag());
            world.sites[0].clock.set_offset(-set_back);
            world.start(0).await;
            assert!(world.tree(0).put("first", "value").await.expect("written").hlc > closed);
            let ahead = ahead(&world, 0).await;
            assert!(ahead <= 2_001 + set_back, "{ahead} ms ahead after {idle} s");
        });
    }
}
