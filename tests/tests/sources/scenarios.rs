//! A source among the other features of a site, one situation at a time.

use tidewire_cluster::ErrorKind;
use tidewire_cluster::retirement::{RetireOptions, RetirementState};
use tidewire_cluster::status::ProblemSeverity;
use tidewire_cluster::status::problem_kinds::{SOURCE_DISCARDED_ROWS, SOURCE_STALLED};
use tidewire_tests::{ProblemQueries, seeds, values, virtual_time};

use super::*;

fn scenario(run: impl AsyncFn(&mut World, &Upstream)) {
    for seed in seeds(1) {
        virtual_time(async {
            let (mut world, upstream) = three_sites(seed).await;
            run(&mut world, &upstream).await;
        });
    }
}

/// Kills `a` after it has confirmed transactions that `c` has and `b` lacks.
async fn lose_owner(world: &mut World, upstream: &Upstream) {
    world.network.cut(world.sites[0].id(), world.sites[1].id());
    upstream.produce(5);
    until(world, "c has them", || upstream.is_confirmed()).await;
    assert!(!upstream.has_reached(&world.tree(1)));
    world.sites[0].crash().await;
    upstream.produce(5);
}

#[test]
fn an_owner_that_is_cut_off_confirms_nothing_even_after_a_restart() {
    scenario(async |world, upstream| {
        let owner = status(world, 0);
        assert_eq!((owner.state.as_str(), owner.min_replicas, owner.owner_epoch), ("running", 2, Some(1)));
        assert_eq!(owner.standbys, ["b", "c"]);
        world.isolate(0);
        upstream.produce(5);
        sleep(SECOND).await;
        world.kill_and_start(0).await;
        upstream.add_to_all(world).await;
        upstream.produce(5);
        let is_stalled_by = |at, cause| cluster(world, at).problem_text(SOURCE_STALLED).contains(cause);
        until(world, "both complain", || {
            is_stalled_by(0, "fewer than 2") && is_stalled_by(1, "a is unreachable")
        })
        .await;
        assert!(upstream.has_reached(&world.tree(0)) && upstream.slot().confirmed == 5);
        world.heal().await;
        upstream.demand_each_once(world).await;
    });
}

#[test]
fn a_planned_takeover_under_load_is_quick_and_can_be_repeated() {
    scenario(async |world, upstream| {
        let refused = cluster(world, 1).reset_source(TREE, SOURCE).await.expect_err("a standby");
        assert!(refused.kind() == ErrorKind::Conflict && refused.to_string().contains("a owns"), "{refused}");
        upstream.produce(2_000);
        sleep(SECOND / 4).await;
        let began = Instant::now();
        let taken = cluster(world, 1).take_over_source(TREE, SOURCE).await.expect("taken over");
        assert_eq!((taken.from.as_deref(), taken.epoch, taken.waiting), (Some("a"), 2, None));
        assert!(began.elapsed() < 4 * SECOND);
        let again = cluster(world, 1).take_over_source(TREE, SOURCE).await.expect("the owner");
        assert_eq!((again.from, again.epoch), (None, 2));
        upstream.produce(5);
        upstream.demand_each_once(world).await;
    });
}

#[test]
fn a_successor_waits_for_confirmed_writes_that_only_a_third_site_has() {
    scenario(async |world, upstream| {
        lose_owner(world, upstream).await;
        cluster(world, 1).take_over_source(TREE, SOURCE).await.expect("taken over");
        upstream.demand_each_once(world).await;
        world.heal().await;
        upstream.add_to_all(world).await;
        upstream.produce(5);
        upstream.demand_each_once(world).await;
        assert_eq!(status(world, 0).state, "standby");
    });
}

#[test]
fn the_heir_of_a_retired_site_takes_its_source_if_it_is_a_standby() {
    for is_standby in [true, false] {
        scenario(async |world, upstream| {
            if !is_standby {
                cluster(world, 1).remove_source(TREE, SOURCE, false).await.expect("removed");
            }
            lose_owner(world, upstream).await;
            sleep(60 * SECOND).await;
            let heir = cluster(world, 1);
            let dry_run = RetireOptions { dry_run: true, ..RetireOptions::default() };
            let plan = heir.retire_peers(&["a"], &dry_run).await.expect("planned");
            let report = heir.retire_peers(&["a"], &RetireOptions::default()).await.expect("retired");
            assert_eq!(report.state, RetirementState::Complete, "{report:?}");
            let moved: &[&str] = if is_standby { &[SOURCE] } else { &[] };
            for summary in [&plan, &report] {
                let sources = &summary.sites[0].trees[0].sources;
                assert!(sources.names == moved && sources.count == moved.len() as u64, "{summary:?}");
            }
            let advice =
                report.warnings.iter().find(|warning| warning.contains("sources takeover in --tree t` on c"));
            assert_eq!(advice.is_none(), is_standby, "{report:?}");
            if !is_standby {
                until(world, "c complains", || status(world, 2).problem.is_some()).await;
                cluster(world, 2).take_over_source(TREE, SOURCE).await.expect("taken over");
            }
            upstream.demand_each_once(world).await;
        });
    }
}

#[test]
fn a_pause_survives_a_restart_and_ends_with_the_source_or_its_tree() {
    scenario(async |world, upstream| {
        cluster(world, 0).pause_source(TREE, SOURCE).await.expect("paused");
        upstream.produce(5);
        world.sites[0].stop().await;
        world.start(0).await;
        upstream.add_to_all(world).await;
        cluster(world, 0).stop_source(TREE, SOURCE).await.expect("stopped");
        upstream.add_to_all(world).await;
        sleep(10 * SECOND).await;
        assert_eq!(
            (status(world, 0).state.as_str(), status(world, 0).position.as_deref()),
            ("paused", Some("0/5"))
        );
        // The standbys need the position, so it stays.
        cluster(world, 0).remove_source(TREE, SOURCE, false).await.expect("removed");
        upstream.add_to_all(world).await;
        upstream.demand_each_once(world).await;

        let site = cluster(world, 2);
        let add = async |name| {
            site.add_source("other", name, Upstream::default()).await.map_err(|error| error.kind())
        };
        assert_eq!(
            [add("x").await, add("x").await, add("No").await],
            [Ok(()), Err(ErrorKind::Conflict), Err(ErrorKind::Invalid)]
        );
        site.pause_source("other", "x").await.expect("paused");
        let needed = site.delete_tree("other", false).await.expect_err("it has a source");
        assert!(needed.to_string().contains("source x"), "{needed}");
        site.delete_tree("other", true).await.expect("deleted");
        assert_eq!(site.pause_source("other", "x").await.expect_err("gone").kind(), ErrorKind::NotFound);
        assert_eq!((add("x").await, status(world, 2).state.as_str()), (Ok(()), "starting"));
    });
}

#[test]
fn the_position_is_hidden_from_users_and_from_a_site_with_a_narrower_interest() {
    scenario(async |world, upstream| {
        cluster(world, 2).remove_source(TREE, SOURCE, false).await.expect("removed");
        world.hold_now(2, &["last"]).await.expect("narrowed");
        let tree = world.tree(0);
        tree.delete_range(vec![0], vec![255; 20]).await.expect("deleted");
        assert_eq!((values(&tree).len(), status(world, 0).position.as_deref()), (0, Some("0/5")));
        assert!(
            tree.transfers().export_streams().expect("an export").next_page().expect("a page").is_empty()
        );

        // A site that drops the position is no replica of it.
        world.network.cut(world.sites[0].id(), world.sites[1].id());
        upstream.produce(2);
        sleep(10 * SECOND).await;
        assert!(upstream.has_reached(&world.tree(2)) && !upstream.is_confirmed());
        world.heal().await;
        until(world, "b has them", || upstream.is_confirmed()).await;
        for peer in ["b", "c"] {
            assert_eq!(tree.verify(peer).await.expect("compared").differences, []);
        }
        upstream.add_to_all(world).await;
        cluster(world, 2).take_over_source(TREE, SOURCE).await.expect_err("it cannot store a position");
    });
}

#[test]
fn a_restored_owner_waits_for_its_later_position_instead_of_repeating_changes() {
    scenario(async |world, upstream| {
        let backup = world.sites[0].take_backup().await.expect("a backup");
        upstream.produce(5);
        upstream.demand_each_once(world).await;
        world.sites[0].crash().await;
        world.sites[0].restore_backup(backup).await;
        world.isolate(0);
        world.start(0).await;
        upstream.add_to_all(world).await;
        upstream.produce(5);
        sleep(20 * SECOND).await;
        let waiting = status(world, 0);
        assert_eq!((waiting.state.as_str(), waiting.position.as_deref()), ("waiting", Some("0/5")));
        cluster(world, 0).demand_problem(SOURCE_STALLED, &["restored"]);
        world.heal().await;
        until(world, "it continues", || upstream.is_confirmed()).await;
        assert_eq!(status(world, 0).applied, 2 * 5);
        // Its own log lacks the changes that came back in a seed.
        world.sites[0].stop().await;
        upstream.demand_each_once(world).await;
    });
}

#[test]
fn a_standby_that_was_seeded_can_take_over() {
    scenario(async |world, upstream| {
        world.isolate(2);
        upstream.produce(5);
        until(world, "b has them", || upstream.is_confirmed()).await;
        cluster(world, 2).reseed("b", Some(TREE)).await.expect("requested");
        world.sites[0].crash().await;
        world.network.heal_all();
        until(world, "c is seeded", || upstream.has_reached(&world.tree(2))).await;
        sleep(SECOND).await;
        cluster(world, 2).take_over_source(TREE, SOURCE).await.expect("taken over");
        upstream.produce(5);
        until(world, "it continues", || upstream.is_confirmed()).await;
        assert_eq!((status(world, 2).applied, values(&world.tree(2)).len()), (2 * 5, 16));
    });
}

#[test]
fn discarded_rows_are_only_a_notice() {
    scenario(async |world, upstream| {
        upstream.0.lock().has_discarded_rows = true;
        let site = cluster(world, 0);
        until(world, "health has the notice", || site.has_problem(SOURCE_DISCARDED_ROWS)).await;
        site.demand_problem(SOURCE_DISCARDED_ROWS, &["source in", "table items"]);
        assert_eq!(site.problems_like(SOURCE_DISCARDED_ROWS)[0].severity, ProblemSeverity::Notice);
        assert_eq!(status(world, 0).problem, None);
    });
}

#[test]
fn a_loss_that_the_owner_has_accepted_ends_on_all_sites_and_stays_ended() {
    scenario(async |world, upstream| {
        let losses = |world: &World, at| cluster(world, at).problems_like(OTHER_LOSS.kind);
        upstream.0.lock().reports_resyncs = true;
        upstream.produce(1);
        sleep(10 * SECOND).await;
        let mut ids = Vec::new();
        for _ in 0..2 {
            cluster(world, 0).resync_source(TREE, SOURCE, None).await.expect("the owner");
            sleep(10 * SECOND).await;
            ids.push(losses(world, 0).remove(0).id);
            assert_eq!(losses(world, 1), [], "a standby leaves the report to a connected owner");
        }
        world.isolate(0);
        until(world, "the standby reports the loss", || !losses(world, 1).is_empty()).await;
        let outdated = cluster(world, 0).accept_problem(&ids[0]).await.expect_err("it has occurred again");
        let on_standby = cluster(world, 1).accept_problem(&ids[1]).await.expect_err("a standby");
        assert_eq!([outdated.kind(), on_standby.kind()], [ErrorKind::NotFound, ErrorKind::Conflict]);

        world.network.heal_all();
        cluster(world, 0).accept_problem(&ids[1]).await.expect("accepted");
        world.kill_and_start(0).await;
        upstream.add_to_all(world).await;
        sleep(30 * SECOND).await;
        cluster(world, 1).take_over_source(TREE, SOURCE).await.expect("a standby");
        upstream.produce(1);
        sleep(30 * SECOND).await;
        world.isolate(1);
        sleep(60 * SECOND).await;
        assert!((0..3).all(|at| losses(world, at).is_empty()));
    });
}
