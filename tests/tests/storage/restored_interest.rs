//! A site that holds only some keys cannot give a restored site its later writes back.

use std::time::Duration;

use tidewire_cluster::retirement::{RetireOptions, RetirementState};
use tidewire_cluster::status::problem_kinds::{RESEEDING, RESTORE_BLOCKED};
use tidewire_core::limits::Limits;
use tidewire_tests::{ProblemQueries, World, virtual_time};
use tokio::time::sleep;

const SECOND: Duration = Duration::from_secs(1);
const RESTORED: usize = 0;

/// Restores the first site. Its last write has reached only the second, which holds some keys, and not the others.
async fn restore_with_a_write_on_a_partial_site(sites: usize) -> World {
    let mut world = World::with_default_peers(1, sites, &Limits::tiny());
    world.hold(1, &["eu/"]);
    world.start_all().await;
    world.tree(RESTORED).put("eu/before", "1").await.expect("written");
    sleep(3 * SECOND).await;
    let backup = world.sites[RESTORED].take_backup().await.expect("backed up");
    (2..sites).for_each(|at| world.isolate(at));
    world.tree(RESTORED).put("eu/after", "1").await.expect("written");
    sleep(SECOND).await;
    assert!(world.tree(1).get("eu/after").is_some(), "{}", world.account());
    world.sites[RESTORED].crash().await;
    world.sites[RESTORED].restore_backup(backup).await;
    world.network.heal_all();
    world.start(RESTORED).await;
    world
}

#[test]
fn a_restored_site_whose_later_writes_cannot_come_back_says_how_to_continue() {
    for sites in [2, 3] {
        virtual_time(async {
            let mut world = restore_with_a_write_on_a_partial_site(sites).await;
            sleep(90 * SECOND).await;
            let refused = world.tree(RESTORED).put("eu/new", "1").await.expect_err("b has a later write");
            let seeds = world.sites[RESTORED].counter("tidewire_reseeds_total");
            assert!(seeds <= 4, "{seeds} seeds were imported in vain");
            for text in ["because b holds only the keys under", "`tidewire peers retire b`"] {
                assert!(refused.to_string().contains(text), "{sites} sites: {refused}");
            }

            world.sites[1].stop().await;
            sleep(2 * SECOND).await;
            let report = world.cluster(RESTORED).retire_peers(&["b"], &RetireOptions::default()).await;
            let report = report.expect("retired");
            assert_eq!(report.state, RetirementState::Complete, "{sites} sites: {report:?}");
            sleep(10 * SECOND).await;
            world.tree(RESTORED).put("eu/new", "1").await.expect("the advice works");
            sleep(2 * SECOND).await;
            for at in (0..sites).filter(|at| *at != 1) {
                let found = ["eu/before", "eu/after", "eu/new"].map(|key| world.tree(at).get(key).is_some());
                assert_eq!(found, [true, false, true], "{}", world.account());
                assert_eq!(world.cluster(at).status().health.reasons, [""; 0], "{sites} sites");
            }
        });
    }
}

#[test]
fn the_advice_still_works_after_the_partial_site_has_widened_its_interest() {
    virtual_time(async {
        let mut world = restore_with_a_write_on_a_partial_site(2).await;
        sleep(20 * SECOND).await;
        world.hold_now(1, &[]).await.expect("widened");
        sleep(90 * SECOND).await;
        world
            .cluster(1)
            .demand_problem(RESEEDING, &["catching up after a restore", "`tidewire status` there"]);
        let advice = [
            "b is waiting for a snapshot itself",
            "even with a wider interest",
            "`tidewire dump t FILE --allow-incomplete`",
            "`tidewire peers retire b`",
        ];
        world.cluster(RESTORED).demand_problem(RESTORE_BLOCKED, &advice);

        world.sites[1].stop().await;
        sleep(2 * SECOND).await;
        let report = world.cluster(RESTORED).retire_peers(&["b"], &RetireOptions::default()).await;
        assert_eq!(report.expect("retired").state, RetirementState::Complete);
        sleep(10 * SECOND).await;
        world.tree(RESTORED).put("eu/new", "1").await.expect("the advice works");
        assert_eq!(world.cluster(RESTORED).status().health.reasons, [""; 0]);
    });
}

#[test]
fn a_site_restored_with_a_wider_interest_than_its_backup_says_how_to_continue() {
    virtual_time(async {
        let mut world = World::with_default_peers(1, 2, &Limits::tiny());
        world.hold(RESTORED, &["eu/"]);
        world.hold(1, &["eu/"]);
        world.start_all().await;
        world.tree(1).put("eu/before", "1").await.expect("written");
        sleep(3 * SECOND).await;
        let backup = world.sites[RESTORED].take_backup().await.expect("backed up");
        world.sites[RESTORED].crash().await;
        world.sites[RESTORED].restore_backup(backup).await;
        world.hold(RESTORED, &[]);
        world.start(RESTORED).await;
        sleep(30 * SECOND).await;
        world.cluster(RESTORED).demand_problem(RESEEDING, &["set it to its earlier value"]);

        world.hold_now(RESTORED, &["eu/"]).await.expect("narrowed");
        sleep(90 * SECOND).await;
        world.tree(RESTORED).put("eu/new", "1").await.expect("the advice works");
        assert!(world.tree(RESTORED).get("eu/before").is_some(), "{}", world.account());
    });
}
