//! One command brings a site back, recovers what only that site had, and stops before it would discard anything.

use std::time::Duration;

use tidewire_cluster::retirement::{RetireOptions, RetirementState, ReturnMode, ReturnSummary};
use tidewire_cluster::{ConsumerOptions, ErrorKind, Source};
use tidewire_core::disk::MemDisk;
use tidewire_core::limits::Limits;
use tidewire_core::meta::MemMeta;
use tidewire_core::tree::KeyRanges;
use tidewire_tests::{SharedSink, Topology, World, seeds, virtual_time};
use tokio::time::{Instant, sleep};

use super::late_seeds::{demand_only_the_kept_key, reaping_mesh, until_reaped, write_and_delete};
use super::{SECOND, account, cluster, count, cut, is_healthy, mesh, put, retire_completely, stage, until};
use crate::sagas::prepare;

/// Runs the command for `site` on the first site. Returns its last report, with the steps of all calls.
pub(super) async fn complete(world: &World, site: &str) -> ReturnSummary {
    let (began, mut mode, mut done) = (Instant::now(), ReturnMode::Begin, Vec::new());
    loop {
        let mut report = cluster(world, 0).complete_return(site, mode).await.expect("a report");
        done.append(&mut report.done);
        if report.state != RetirementState::InProgress {
            report.done = done;
            return report;
        }
        assert!(began.elapsed() < 180 * SECOND, "{done:?} {report:?}; {}", account(world));
        mode = ReturnMode::Continue;
    }
}

/// Checks that the command completes, that the sites then agree and are healthy, and that a second run does nothing.
async fn demand_return(world: &mut World, site: &str) -> Vec<String> {
    let report = complete(world, site).await;
    assert_eq!(report.state, RetirementState::Complete, "{report:?}; {}", account(world));
    assert!((0..world.sites.len()).all(|at| world.tree(at).dead_letters().is_empty()), "{report:?}");
    world.demand_convergence(30 * SECOND).await;
    until(world, "all are healthy", || (0..world.sites.len()).all(|at| is_healthy(world, at))).await;
    let again = complete(world, site).await;
    assert_eq!((again.state, &again.done[..]), (RetirementState::Complete, &[][..]), "{again:?}");
    report.done
}

/// Retires `c` while it is cut off and has writes of its own, and removes tombstones that are newer than those.
async fn retire_with_stale_writes(world: &World) {
    (0..2).for_each(|at| cut(world, at, 2));
    write_and_delete(world, 0).await;
    retire_completely(world, 0, &["c"], &RetireOptions::default()).await;
    for at in 0..2 {
        until_reaped(world, at).await;
    }
    world.network.heal_all();
}

/// Readmits `c` without completing its return, and waits for its dead letters.
async fn readmit_with_dead_letters(world: &World) {
    retire_with_stale_writes(world).await;
    cluster(world, 0).resume_peer("c").await.expect("readmitted");
    until(world, "the writes arrive", || (0..2).all(|at| world.tree(at).dead_letters().len() == 2)).await;
}

#[test]
fn one_command_recovers_the_keys_counters_and_stream_items_of_a_retired_site_on_all_sites() {
    for seed in seeds(2) {
        virtual_time(async {
            let mut world = reaping_mesh(seed, 3).await;
            world.tree(2).stream("s").append("shared").await.expect("appended");
            sleep(SECOND).await;
            (0..2).for_each(|at| cut(&world, at, 2));
            world.tree(2).stream("s").append("only on c").await.expect("appended");
            world.tree(2).increment("visits", 5).await.expect("counted");
            retire_with_stale_writes(&world).await;
            world.tree(0).stream("s").append("on the heir").await.expect("appended");
            world.tree(1).increment("visits", 2).await.expect("counted");

            let plan = cluster(&world, 0).complete_return("c", ReturnMode::DryRun).await.expect("a plan");
            assert!(plan.planned[0].contains("readmit c") && stage(&world, 0, "c").is_some(), "{plan:?}");
            let done = demand_return(&mut world, "c").await;
            assert!(done.iter().any(|step| step.starts_with("b: requested a snapshot")), "{done:?}");
            for at in 0..3 {
                demand_only_the_kept_key(&world, at);
                assert_eq!(world.tree(at).get("visits").expect("a counter").value, "7");
                let items = tidewire_tests::stream_items(&world.tree(at), "s").0;
                assert_eq!(items.len(), 3, "{items:?}");
            }
        });
    }
}

#[test]
fn a_dry_run_changes_nothing_and_the_command_survives_restarts_after_every_call() {
    for seed in seeds(2) {
        virtual_time(async {
            let mut world = reaping_mesh(seed, 3).await;
            readmit_with_dead_letters(&world).await;
            sleep(5 * SECOND).await;
            let plan = cluster(&world, 0).complete_return("c", ReturnMode::DryRun).await.expect("a plan");
            assert_eq!((plan.state, plan.planned.len()), (RetirementState::Planned, 2), "{plan:?}");
            sleep(20 * SECOND).await;
            assert!(
                (0..2).all(|at| world.tree(at).dead_letters().len() == 2 && count(&world, at, "lost/") == 0)
            );

            for call in 0..6 {
                cluster(&world, 0).complete_return("c", ReturnMode::Begin).await.expect("a report");
                world.kill_and_start((seed as usize + call) % 3).await;
                sleep(3 * SECOND).await;
            }
            demand_return(&mut world, "c").await;
            (0..3).for_each(|at| demand_only_the_kept_key(&world, at));
        });
    }
}

/// Starts a mesh whose sites all have `precious` and have removed a later tombstone, and then cuts `c` off.
async fn mesh_with_old_value(letter_bytes: &str) -> World {
    let limits =
        Limits { gc_floor: SECOND, gc_ceiling: SECOND, reap_after: Duration::ZERO, ..Limits::tiny() };
    let mut world = World::with_limits(1, 3, &limits);
    for site in &mut world.sites {
        site.configure(|tree| tree.dead_letter_bytes = letter_bytes.parse().expect("a size"));
    }
    world.start_all().await;
    sleep(2 * SECOND).await;
    for key in ["precious", "range/1", "brief"] {
        put(&world, 0, key).await;
    }
    world.tree(0).delete("brief").await.expect("deleted");
    sleep(2 * SECOND).await;
    for at in 0..3 {
        until_reaped(&world, at).await;
    }
    (0..2).for_each(|at| cut(&world, at, 2));
    world
}

/// Checks that the command stops because `c` has lost `precious`, and that it completes once that key is written again.
async fn demand_that_the_lost_value_stays(world: &mut World) {
    world.tree(2).lose_key(b"precious");
    let report = complete(world, "c").await;
    assert_eq!(report.state, RetirementState::Blocked, "{report:?}");
    assert!(report.obstacles[0].contains("would delete values"), "{report:?}");
    sleep(30 * SECOND).await;
    if !report.waiting.is_empty() {
        // A site that was still comparing reports its refusal to the next command.
        assert!(complete(world, "c").await.obstacles[0].contains("would delete values"));
    }
    assert!((0..2).all(|at| count(world, at, "precious") == 1));

    put(world, 0, "precious").await;
    sleep(2 * SECOND).await;
    demand_return(world, "c").await;
    assert!((0..3).all(|at| count(world, at, "precious") == 1));
}

#[test]
fn more_stale_writes_than_the_dead_letter_store_holds_are_recovered_without_spreading_a_loss() {
    for loses in [false, true] {
        virtual_time(async {
            let mut world = mesh_with_old_value("4KiB").await;
            for number in 0..200 {
                put(&world, 2, &format!("many/{number}")).await;
            }
            retire_with_stale_writes(&world).await;
            if loses {
                demand_that_the_lost_value_stays(&mut world).await;
            } else {
                demand_return(&mut world, "c").await;
            }
            assert!((0..3).all(|at| count(&world, at, "many/") == 200));
        });
    }
}

#[test]
fn a_stale_range_delete_explains_only_the_missing_keys_in_its_range() {
    virtual_time(async {
        let mut world = mesh_with_old_value("1MiB").await;
        world.tree(2).delete_range("range/", "range0").await.expect("deleted");
        retire_with_stale_writes(&world).await;
        demand_that_the_lost_value_stays(&mut world).await;
        assert!((0..3).all(|at| count(&world, at, "range/") == 0));
    });
}

#[test]
fn it_requests_no_seed_from_a_site_that_has_lost_a_value() {
    virtual_time(async {
        let world = reaping_mesh(2, 3).await;
        put(&world, 0, "precious").await;
        sleep(SECOND).await;
        readmit_with_dead_letters(&world).await;
        world.tree(2).lose_key(b"precious");
        let report = complete(&world, "c").await;
        assert_eq!(report.state, RetirementState::Blocked, "{report:?}");
        assert!(report.obstacles[0].contains("would delete values"), "{report:?}");
        sleep(30 * SECOND).await;
        assert!(
            (0..2).all(|at| count(&world, at, "precious") == 1 && world.tree(at).dead_letters().len() == 2)
        );
    });
}

#[test]
fn it_compares_all_keys_before_a_seed_even_if_one_comparison_cannot() {
    for loses in [true, false] {
        virtual_time(async {
            let limits = Limits {
                gc_floor: SECOND,
                gc_ceiling: SECOND,
                reap_after: Duration::ZERO,
                ..Limits::default()
            };
            let mut world = World::with_limits(1, 3, &limits);
            world.start_all().await;
            // These keys fill several listings, and the later writes of c make all their ranges differ.
            let keys: Vec<String> = (0..900).map(|number| format!("old/{number:04000}")).collect();
            for key in &keys {
                put(&world, 0, key).await;
            }
            world.demand_convergence(30 * SECOND).await;
            (0..2).for_each(|at| cut(&world, at, 2));
            for number in 0..200 {
                put(&world, 2, &format!("many/{number}")).await;
            }
            retire_with_stale_writes(&world).await;
            world.sites[1].stop().await;
            retire_completely(&world, 0, &["b"], &RetireOptions::default()).await;
            if loses {
                let ranges = KeyRanges::for_keys(900);
                let last = keys.iter().max_by_key(|key| ranges.of(key.as_bytes())).expect("a key");
                world.tree(2).lose_key(last.as_bytes());
            }
            let report = complete(&world, "c").await;
            assert_eq!(count(&world, 0, "old/"), 900, "{report:?}");
            assert_eq!(
                report.obstacles.iter().any(|text| text.contains("would delete")),
                loses,
                "{report:?}"
            );
            assert_eq!(count(&world, 0, "many/"), if loses { 0 } else { 200 }, "{report:?}");
        });
    }
}

#[test]
fn it_keeps_dead_letters_that_their_origin_has_lost() {
    virtual_time(async {
        let mut world = reaping_mesh(3, 3).await;
        let older = world.sites[2].backup();
        readmit_with_dead_letters(&world).await;
        world.sites[2].crash().await;
        world.sites[2].restore(older);
        world.start(2).await;
        let report = complete(&world, "c").await;
        assert_eq!(report.state, RetirementState::Blocked, "{report:?}");
        assert!((0..2).all(|at| world.tree(at).dead_letters().len() == 2), "{report:?}");
    });
}

#[test]
fn it_stops_at_open_sagas_and_at_a_site_that_does_not_answer() {
    virtual_time(async {
        let mut world = mesh(4, 3, |world| world.add_trees(&["stock"])).await;
        prepare(&cluster(&world, 2), "open", "stock", 3_600 * SECOND).await.expect("prepared");
        sleep(SECOND).await;
        world.sites[2].crash().await;
        retire_completely(&world, 0, &["c"], &RetireOptions::default()).await;
        let report = complete(&world, "c").await;
        assert!(report.obstacles[0].contains("open sagas") && stage(&world, 0, "c").is_some(), "{report:?}");

        cluster(&world, 0).find_saga("open", None).expect("known").abort().await.expect("aborted");
        let report = complete(&world, "c").await;
        assert_eq!(report.state, RetirementState::Blocked, "{report:?}");
        assert!(report.waiting.iter().any(|wait| wait.starts_with("c has not answered")), "{report:?}");

        retire_completely(&world, 0, &["c"], &RetireOptions::default()).await;
        let late = cluster(&world, 0).complete_return("c", ReturnMode::Continue).await.expect_err("retired");
        let unknown = cluster(&world, 0).complete_return("z", ReturnMode::Begin).await.expect_err("unknown");
        assert_eq!((late.kind(), unknown.kind()), (ErrorKind::Conflict, ErrorKind::NotFound));
    });
}

#[test]
fn it_lifts_seals_and_pauses_on_all_sites_and_reseeds_an_older_copy() {
    virtual_time(async {
        let mut world = mesh(5, 3, |world| world.add_trees(&["u"])).await;
        let older = world.sites[2].backup();
        put(&world, 2, "after the copy").await;
        sleep(SECOND).await;
        world.sites[2].crash().await;
        sleep(30 * SECOND).await;
        cluster(&world, 0).pause_peer("c").await.expect("paused");
        cluster(&world, 1).seal_peer("c").await.expect("sealed");
        world.sites[2].restore(older);
        world.start(2).await;
        let done = demand_return(&mut world, "c").await;
        assert!(done.iter().any(|step| step == "b: resumed c"), "{done:?}");
        assert_eq!(count(&world, 2, "after the copy"), 1);
    });
}

#[test]
fn an_older_copy_recovers_without_a_command_even_if_its_later_deletes_are_forgotten() {
    for (sites, reap_after) in [(2, 3_600), (2, 0), (3, 0)] {
        virtual_time(async {
            let limits = Limits {
                gc_floor: SECOND,
                gc_ceiling: SECOND,
                reap_after: reap_after * SECOND,
                ..Limits::tiny()
            };
            let mut world = World::with_limits(1, sites, &limits);
            world.start_all().await;
            for key in ["precious", "deleted/0", "deleted/1"] {
                put(&world, 0, key).await;
            }
            sleep(5 * SECOND).await;
            let older = world.sites[1].backup();
            for at in 0..2 {
                world.tree(at).delete(format!("deleted/{at}")).await.expect("deleted");
            }
            sleep(20 * SECOND).await;
            world.sites[1].crash().await;
            world.sites[1].restore(older);
            world.isolate(1);
            world.start(1).await;
            put(&world, 1, "on the copy").await;
            world.network.heal_all();
            sleep(40 * SECOND).await;
            assert_eq!(["precious", "on the copy", "deleted/"].map(|key| count(&world, 1, key)), [1, 1, 0]);
        });
    }
}

#[test]
fn it_reaches_sites_behind_relays() {
    virtual_time(async {
        let mut world = World::of_topology(6, Topology::Chain);
        world.start_all().await;
        sleep(5 * SECOND).await;
        world.tree(3).stream("s").append("shared").await.expect("appended");
        sleep(5 * SECOND).await;
        cut(&world, 2, 3);
        put(&world, 3, "lost/kept").await;
        retire_completely(&world, 0, &["d"], &RetireOptions::default()).await;
        world.network.heal_all();
        demand_return(&mut world, "d").await;
        (0..4).for_each(|at| demand_only_the_kept_key(&world, at));
    });
}

#[test]
fn a_site_obeys_no_peer_that_may_not_seed_it() {
    virtual_time(async {
        let world = mesh(7, 3, |world| {
            let a = world.sites[0].id().clone();
            world.sites[1].exchange(&a, |peer| peer.accept_forwarded = false);
        })
        .await;
        cluster(&world, 1).pause_peer("c").await.expect("paused");
        let report = complete(&world, "c").await;
        assert!(report.obstacles.iter().any(|text| text.ends_with("run the command on b")), "{report:?}");
        assert!(cluster(&world, 1).peers().iter().any(|member| member.paused));
    });
}

#[test]
fn a_retirement_waits_for_the_links_of_a_frozen_site_and_names_work_that_cannot_continue() {
    for heir in ["a", "b"] {
        virtual_time(async {
            let world = mesh(8, 3, |_| {}).await;
            SharedSink::new("out", "c", 3).add_to_all(&world).await;
            let c = world.tree(2);
            c.stream("s").append("1").await.expect("appended");
            c.consumer("reader").create(ConsumerOptions::new(Source::stream("s"))).await.expect("created");
            c.consumer("reader").pause("maintenance").await.expect("paused");
            sleep(3 * SECOND).await;
            let options = RetireOptions { heir: Some(heir.to_owned()), ..RetireOptions::default() };
            let began = Instant::now();
            cluster(&world, 0).retire_peers(&["c"], &options).await.expect_err("c responds");
            assert!(began.elapsed() < 3 * SECOND);

            world.isolate(2);
            cluster(&world, 0).retire_peers(&["c"], &options).await.expect("the links time out");
            let report = retire_completely(&world, 0, &["c"], &options).await;
            for part in ["consumer reader", "min_replicas is 3"] {
                let is_named =
                    |text: &String| text.starts_with(&format!("on the heir {heir}")) && text.contains(part);
                assert!(report.warnings.iter().any(is_named), "{part}: {report:?}");
            }
        });
    }
}

/// Stores the peers of `c` for its next start, because a simulated site has none in its configuration.
async fn store_peers(world: &World) {
    for peer in cluster(world, 2).peers().into_iter().filter_map(|member| member.peer) {
        cluster(world, 2).remove_peer(&peer.id).await.expect("removed");
        cluster(world, 2).keep_peer(peer).await.expect("stored");
    }
}

/// Starts `c` with an empty disk until its log is refused, and stops it again.
async fn wipe_last_site(world: &mut World, early_write: Option<&str>) {
    world.sites[2].crash().await;
    world.sites[2].restore((MemDisk::new(), MemMeta::new()));
    world.isolate(2);
    world.start(2).await;
    store_peers(world).await;
    if let Some(key) = early_write {
        put(world, 2, key).await;
    }
    world.network.heal_all();
    let report = complete(world, "c").await;
    assert!(report.obstacles.iter().any(|text| text.contains("serve --rejoin")), "{report:?}");
    world.sites[2].stop().await;
    world.sites[2].rejoins = true;
}

#[test]
fn a_site_that_has_lost_its_disk_rejoins_under_its_id() {
    for seed in seeds(2) {
        virtual_time(async {
            let (mut world, sink) = (reaping_mesh(seed, 3).await, SharedSink::new("out", "c", 2));
            sink.add_to_all(&world).await;
            world.tree(2).stream("s").append("before").await.expect("appended");
            world.tree(2).increment("visits", 5).await.expect("counted");
            write_and_delete(&world, 0).await;
            // Only b has the last write.
            cut(&world, 0, 2);
            put(&world, 2, "last").await;
            sleep(SECOND).await;
            wipe_last_site(&mut world, None).await;
            world.start(2).await;
            world.tree(2).put("early", "v").await.expect_err("it lacks its own writes");
            if seed % 2 == 1 {
                world.kill_and_start(2).await;
            }
            sink.add_to_all(&world).await;
            demand_return(&mut world, "c").await;
            put(&world, 0, "for the sink").await;
            sink.demand_complete(&world).await;

            world.tree(2).stream("s").append("after").await.expect("appended");
            world.tree(2).increment("visits", 2).await.expect("counted");
            // The confirmation leaves a working tree alone.
            store_peers(&world).await;
            world.sites[2].rejoins = true;
            world.kill_and_start(2).await;
            world.demand_convergence(30 * SECOND).await;
            for at in 0..3 {
                demand_only_the_kept_key(&world, at);
                let (tree, last) = (world.tree(at), count(&world, at, "last"));
                assert_eq!((last, tidewire_tests::stream_items(&tree, "s").0.len()), (1, 2));
                assert_eq!(tree.get("visits").expect("a counter").value, "7");
            }
        });
    }
}

#[test]
fn a_wiped_site_that_has_accepted_writes_keeps_them_instead_of_rejoining() {
    virtual_time(async {
        let mut world = mesh(9, 3, |_| {}).await;
        put(&world, 2, "before").await;
        sleep(SECOND).await;
        wipe_last_site(&mut world, Some("only here")).await;
        let refusal = world.sites[2].start().await.expect_err("that would discard a write");
        assert!(refusal.to_string().contains("exist only here (1)"), "{refusal}");
        world.start(2).await;
        assert_eq!(count(&world, 2, "only here"), 1);
    });
}

#[test]
fn a_site_without_peers_cannot_rejoin() {
    virtual_time(async {
        let mut world = World::with_limits(10, 1, &Limits::tiny());
        world.sites[0].rejoins = true;
        let refusal =
            world.sites[0].start().await.expect_err("it would accept writes for a log that is refused");
        assert!(refusal.to_string().contains("no peer to ask"), "{refusal}");
    });
}
