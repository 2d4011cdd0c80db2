//! A retirement names what keeps the survivors from agreeing, and continues when that is gone or accepted.

use tidewire_cluster::ErrorKind;
use tidewire_cluster::retirement::{RetireOptions, RetirementStage, RetirementState};
use tidewire_cluster::status::{ProblemSubject, problem_kinds};
use tidewire_tests::{ProblemFilter, ProblemQueries, World, virtual_time};
use tokio::time::sleep;

use super::{
    SECOND, accepting_loss, account, cluster, count, is_healthy, lose_last_site, mesh, put, retire,
    retire_completely, stage, until,
};

/// Checks that a dry run and the command itself, both on `a`, name an obstacle, and that nothing is sealed.
async fn demand_blocked_by(world: &World, obstacle: &str) {
    for (dry_run, state) in [(true, RetirementState::Planned), (false, RetirementState::Blocked)] {
        let report = retire(world, 0, &["c"], &RetireOptions { dry_run, ..RetireOptions::default() }).await;
        let is_named = report.obstacles.iter().any(|named| named.contains(obstacle));
        assert!(report.state == state && is_named, "{report:?}; {}", account(world));
    }
    assert_eq!(stage(world, 0, "c"), Some(RetirementStage::Announced));
}

async fn until_complete(world: &World) {
    let is_complete = |at| stage(world, at, "c") == Some(RetirementStage::Complete) && is_healthy(world, at);
    until(world, "the retirement is complete", || (0..2).all(is_complete)).await;
}

#[test]
fn an_absent_survivor_delays_a_retirement_and_the_lost_site_is_refused_meanwhile() {
    virtual_time(async {
        let mut world = mesh(1, 3, |_| {}).await;
        lose_last_site(&mut world, 1).await;
        world.sites[1].crash().await;
        demand_blocked_by(&world, "b has not answered").await;
        world.kill_and_start(0).await;
        sleep(35 * SECOND).await;
        let waits_for_b = ProblemFilter::of(
            problem_kinds::RETIREMENT_STALLED,
            ProblemSubject::site().origin("c").peer("b"),
        );
        cluster(&world, 0).demand_problem(waits_for_b, &["is not finished: b has not answered"]);

        world.start(2).await;
        sleep(5 * SECOND).await;
        assert_eq!(count(&world, 0, "lost/"), 1, "a takes nothing from c itself");
        world.sites[2].crash().await;
        world.start(1).await;
        until_complete(&world).await;
        assert_eq!(count(&world, 0, "lost/"), 2);
    });
}

#[test]
fn a_survivor_that_learns_of_a_retirement_during_its_own_command_keeps_the_heir() {
    virtual_time(async {
        let mut world = mesh(8, 3, |_| {}).await;
        lose_last_site(&mut world, 0).await;
        world.sites[1].crash().await;
        retire_completely(&world, 0, &["c"], &accepting_loss()).await;
        world.start(1).await;
        assert_eq!(stage(&world, 1, "c"), None);
        let report = retire_completely(&world, 1, &["c"], &RetireOptions::default()).await;
        assert_eq!(report.sites[0].heir, "a");
    });
}

#[test]
fn accepting_loss_finishes_without_an_absent_survivor_whose_writes_follow_when_it_returns() {
    virtual_time(async {
        let mut world = mesh(2, 3, |_| {}).await;
        lose_last_site(&mut world, 1).await;
        world.sites[1].crash().await;
        let report = retire_completely(&world, 0, &["c"], &accepting_loss()).await;
        assert!(
            report.warnings[0].contains("b has not answered") && report.obstacles.is_empty(),
            "{report:?}"
        );
        assert_eq!(report.sites[0].trees[0].writes, 1);
        world.start(1).await;
        until_complete(&world).await;
        until(&world, "a has the last write", || count(&world, 0, "lost/") == 2).await;
    });
}

#[test]
fn an_absent_heir_is_retired_too_and_its_own_heir_inherits_from_both() {
    virtual_time(async {
        let mut world = mesh(3, 3, |_| {}).await;
        world.tree(2).stream("s").append("1").await.expect("appended");
        lose_last_site(&mut world, 0).await;
        world.sites[1].crash().await;
        let to_b = RetireOptions { heir: Some("b".to_owned()), ..RetireOptions::default() };
        assert_eq!(retire(&world, 0, &["c"], &to_b).await.state, RetirementState::Blocked);
        retire_completely(&world, 0, &["b"], &RetireOptions::default()).await;
        until(&world, "c is retired", || stage(&world, 0, "c") == Some(RetirementStage::Complete)).await;
        world.tree(0).stream("s").append("2").await.expect("a is the home");
    });
}

#[test]
fn a_survivor_that_accepts_no_forwarded_writes_takes_no_notice_and_is_named() {
    virtual_time(async {
        let mut world = mesh(4, 3, |world| {
            let a = world.sites[0].id().clone();
            world.sites[1].exchange(&a, |peer| peer.accept_forwarded = false);
        })
        .await;
        lose_last_site(&mut world, 0).await;
        demand_blocked_by(&world, "accept_forwarded = true").await;
        assert_eq!(stage(&world, 1, "c"), None);
        let declined = ProblemFilter::of(
            problem_kinds::RETIREMENT_DISPUTED,
            ProblemSubject::site().peer("a").origin("c"),
        );
        cluster(&world, 1).demand_problem(declined, &["a has retired c"]);

        let a = world.sites[0].id().clone();
        world.sites[1].exchange(&a, |peer| peer.accept_forwarded = true);
        world.kill_and_start(1).await;
        until_complete(&world).await;
        assert_eq!(count(&world, 1, "lost/"), 2);
    });
}

#[test]
fn an_earlier_seal_is_named_with_a_reseed_that_removes_the_obstacle() {
    virtual_time(async {
        let mut world = mesh(5, 3, |_| {}).await;
        lose_last_site(&mut world, 0).await;
        world.sites[0].crash().await;
        until(&world, "b has noticed", || !cluster(&world, 1).status().peers.iter().any(is_connected)).await;
        let sealed = cluster(&world, 1).seal_peer("c").await.expect("sealed");
        assert!(sealed.unfetched[0].contains("peers reseed a"), "{sealed:?}");
        world.start(0).await;
        sleep(5 * SECOND).await;
        demand_blocked_by(&world, "sealed c earlier, so run `tidewire peers reseed a --tree t` on b").await;
        cluster(&world, 1).reseed("a", Some("t")).await.expect("requested");
        until_complete(&world).await;
        assert_eq!(count(&world, 1, "lost/"), 2);
    });
}

fn is_connected(link: &tidewire_cluster::status::PeerStatus) -> bool {
    link.state != tidewire_cluster::status::PeerState::Connecting
}

#[test]
fn writes_that_only_a_site_with_an_interest_has_are_named_and_can_be_given_up() {
    virtual_time(async {
        let mut world = mesh(6, 3, |world| world.hold(1, &["lost/", "kept/"])).await;
        world.tree(2).stream("s").append("1").await.expect("appended");
        lose_last_site(&mut world, 1).await;
        put(&world, 1, "kept/1").await;
        let to_b = RetireOptions { heir: Some("b".to_owned()), ..RetireOptions::default() };
        until(&world, "c is gone", || {
            let links = (0..2).flat_map(|at| cluster(&world, at).status().peers);
            !links.filter(|link| link.id == "c").any(|link| is_connected(&link))
        })
        .await;
        let refused = cluster(&world, 0).retire_peers(&["c"], &to_b).await.expect_err("b cannot be a home");
        assert_eq!((refused.kind(), stage(&world, 0, "c")), (ErrorKind::Refused, None), "{refused}");

        demand_blocked_by(&world, "a lacks 1 write of c that b has; b holds only some keys").await;
        assert_eq!(count(&world, 0, "kept/"), 0, "it depends on the missing write");
        retire_completely(&world, 0, &["c"], &accepting_loss()).await;
        until(&world, "the wait is over", || count(&world, 0, "kept/") == 1).await;
        sleep(40 * SECOND).await;
        until_complete(&world).await;
    });
}

#[test]
fn wrong_arguments_change_nothing() {
    virtual_time(async {
        let mut world = mesh(7, 3, |_| {}).await;
        world.sites[2].crash().await;
        for (lost, heir, kind) in [
            (&[][..], None, ErrorKind::Invalid),
            (&["a"][..], None, ErrorKind::Invalid),
            (&["C!"][..], None, ErrorKind::Invalid),
            (&["c"][..], Some("c"), ErrorKind::Invalid),
            (&["c", "nobody"][..], None, ErrorKind::NotFound),
            (&["c"][..], Some("nobody"), ErrorKind::NotFound),
            (&["b", "c"][..], None, ErrorKind::Conflict),
        ] {
            let options = RetireOptions { heir: heir.map(str::to_owned), ..RetireOptions::default() };
            let error = cluster(&world, 0).retire_peers(lost, &options).await.expect_err("refused");
            assert_eq!(
                (error.kind(), cluster(&world, 0).retirements()),
                (kind, Vec::new()),
                "{lost:?}: {error}"
            );
        }
    });
}
