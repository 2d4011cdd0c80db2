//! The home of a stream is restored or rejoins, and stops waiting for the only site that has its last items.

use tidewire_cluster::retirement::RetirementState;
use tidewire_cluster::status::problem_kinds;
use tidewire_cluster::{Append, Claimed, ConsumerOptions, SagaState, Source, StreamOptions};
use tidewire_core::disk::MemDisk;
use tidewire_core::meta::{MemMeta, MetaChange, MetaStore};
use tidewire_tests::{Items, ProblemQueries, World, stream_items, virtual_time};
use tokio::time::sleep;

use super::returns::complete;
use super::{SECOND, accepting_loss, account, cluster, cut, mesh, put, retire_completely, until};
use crate::sagas::{prepare, sold, state};

/// How a site gets its files back.
#[derive(Clone, Copy, Debug)]
enum Restore {
    Normal,
    Alone,
    ByHand,
}

async fn append(world: &World, values: &[&'static str]) -> Items {
    let mut items = Items::new();
    for value in values {
        items.insert(world.tree(0).stream("s").append(*value).await.expect("appended"), (*value).into());
    }
    items
}

/// Starts `a` with an empty disk until its log is refused, and prepares it to rejoin.
async fn wipe(world: &mut World) {
    world.sites[0].restore((MemDisk::new(), MemMeta::new()));
    world.start(0).await;
    // A simulated site has no peers in its configuration.
    for peer in cluster(world, 0).peers().into_iter().filter_map(|member| member.peer) {
        cluster(world, 0).remove_peer(&peer.id).await.expect("removed");
        cluster(world, 0).keep_peer(peer).await.expect("stored");
    }
    sleep(10 * SECOND).await;
    world.sites[0].stop().await;
    world.sites[0].rejoins = true;
}

#[test]
fn items_that_only_a_retired_site_had_are_not_overwritten() {
    for (seed, rejoins, restarts) in [(0, false, false), (1, false, true), (2, true, false), (3, true, true)]
    {
        virtual_time(async {
            let mut world = mesh(seed, 3, |_| {}).await;
            let mut items = append(&world, &["first"]).await;
            sleep(SECOND).await;
            let backup = world.sites[0].backup();
            cut(&world, 0, 1);
            cut(&world, 1, 2);
            let old = append(&world, &["old 1", "old 2", "old 3"]).await;
            sleep(SECOND).await;
            world.sites[0].crash().await;
            world.sites[2].crash().await;
            world.network.heal_all();
            if rejoins {
                wipe(&mut world).await;
            } else {
                world.sites[0].restore_backup(backup).await;
            }
            world.start(0).await;
            sleep(5 * SECOND).await;
            retire_completely(&world, 1, &["c"], &accepting_loss()).await;
            until(&world, "a accepts writes", || !cluster(&world, 0).has_problem(problem_kinds::RESTORING))
                .await;
            if restarts {
                world.kill_and_start(0).await;
                sleep(5 * SECOND).await;
            }
            let new = append(&world, &["new 1", "new 2"]).await;
            assert!(new.keys().all(|position| !old.contains_key(position)), "{new:?} and {old:?}");
            items.extend(new);
            sleep(SECOND).await;

            world.start(2).await;
            let report = complete(&world, "c").await;
            assert_eq!(report.state, RetirementState::Complete, "{report:?}; {}", account(&world));
            world.demand_convergence(30 * SECOND).await;
            for at in 0..3 {
                // The command has appended the rolled-back items again.
                let (there, left_out) = stream_items(&world.tree(at), "s");
                assert!(there.values().eq(items.values().chain(old.values())), "site {at}: {there:?}");
                assert!(left_out.is_empty(), "site {at}: {left_out:?}");
            }
        });
    }
}

/// Copies the files of `a`, and then lets only `c` receive its writes.
async fn copy_and_cut(world: &World) -> (MemDisk, MemMeta) {
    sleep(SECOND).await;
    let files = world.sites[0].backup();
    cut(world, 0, 1);
    cut(world, 1, 2);
    files
}

/// Kills `a` and `c`, and starts `a` on its older files.
async fn go_back(world: &mut World, files: (MemDisk, MemMeta), how: Restore) {
    sleep(SECOND).await;
    world.sites[0].crash().await;
    world.sites[2].crash().await;
    world.network.heal_all();
    // A copy that starts within seconds of the original can reuse timestamps.
    sleep(30 * SECOND).await;
    match how {
        Restore::Normal => world.sites[0].restore_backup(files).await,
        Restore::Alone => {
            files.1.commit(vec![MetaChange::put("restore_end", "")]).await.expect("stored");
            world.sites[0].restore_alone(files).await;
        }
        Restore::ByHand => world.sites[0].restore(files),
    }
    world.start(0).await;
    sleep(5 * SECOND).await;
}

async fn retire_c(world: &World) {
    retire_completely(world, 1, &["c"], &accepting_loss()).await;
    until(world, "a accepts writes", || !cluster(world, 0).has_problem(problem_kinds::RESTORING)).await;
}

/// Brings `c` back, which appends the rolled-back items again.
async fn bring_back_c(world: &mut World) {
    sleep(SECOND).await;
    world.start(2).await;
    let report = complete(world, "c").await;
    assert_eq!(report.state, RetirementState::Complete, "{report:?}; {}", account(world));
    world.demand_convergence(30 * SECOND).await;
}

#[track_caller]
fn demand_values(world: &World, values: &[&str]) {
    for at in 0..3 {
        let (there, left_out) = stream_items(&world.tree(at), "s");
        let found: Vec<_> = there.values().map(|value| String::from_utf8_lossy(value)).collect();
        assert_eq!(found, values, "site {at}");
        assert!(left_out.is_empty(), "site {at}: {left_out:?}");
        let last = world.tree(at).stream("s").existing().expect("there").last;
        assert_eq!(there.keys().next_back(), Some(&last), "site {at}");
    }
}

#[test]
fn a_site_that_waits_for_no_peer_overwrites_no_item_of_a_retired_site() {
    for (seed, how) in [(0, Restore::ByHand), (1, Restore::Alone)] {
        virtual_time(async {
            let mut world = mesh(seed, 3, |_| {}).await;
            append(&world, &["first"]).await;
            let files = copy_and_cut(&world).await;
            let old = append(&world, &["old 1", "old 2"]).await;
            go_back(&mut world, files, how).await;
            retire_c(&world).await;
            let new = append(&world, &["new"]).await;
            assert!(new.keys().all(|position| !old.contains_key(position)), "{how:?}: {new:?} and {old:?}");
            bring_back_c(&mut world).await;
            demand_values(&world, &["first", "new", "old 1", "old 2"]);
        });
    }
}

#[test]
fn a_copy_reuses_no_position_of_a_site_that_is_no_longer_its_peer() {
    virtual_time(async {
        let mut world = mesh(0, 3, |_| {}).await;
        put(&world, 2, "of c").await;
        append(&world, &["first"]).await;
        let files = copy_and_cut(&world).await;
        let old = append(&world, &["old"]).await;
        go_back(&mut world, files, Restore::ByHand).await;
        cluster(&world, 0).remove_peer("c").await.expect("removed");
        assert_ne!(append(&world, &["new"]).await.keys().next(), old.keys().next());
    });
}

#[test]
fn a_trim_or_a_renewal_after_a_restore_hides_no_item() {
    for (seed, trims) in [(0, true), (1, false)] {
        virtual_time(async {
            let mut world = mesh(seed, 3, |_| {}).await;
            let options = StreamOptions { ttl_seconds: Some(3_600), ..StreamOptions::default() };
            world.tree(0).stream("s").create(options, Append::default()).await.expect("created");
            append(&world, &["first", "second"]).await;
            let files = copy_and_cut(&world).await;
            append(&world, &["old 1", "old 2"]).await;
            go_back(&mut world, files, Restore::Normal).await;
            retire_c(&world).await;
            let stream = world.tree(0).stream("s");
            if trims {
                stream.trim(2).await.expect("trimmed");
            } else {
                // A stream is renewed at most once in a tenth of its time to live.
                sleep(361 * SECOND).await;
                stream.visit().await.expect("renewed");
            }
            bring_back_c(&mut world).await;
            demand_values(&world, &["first", "second", "old 1", "old 2"][usize::from(trims)..]);
        });
    }
}

#[test]
fn a_consumer_pauses_if_its_returning_position_was_rolled_back() {
    virtual_time(async {
        let mut world = mesh(0, 3, |_| {}).await;
        append(&world, &["first"]).await;
        let consumer = world.tree(0).consumer("audit");
        consumer.create(ConsumerOptions::new(Source::pattern("s*"))).await.expect("created");
        let files = copy_and_cut(&world).await;
        let (last, _) = append(&world, &["old 1", "old 2"]).await.pop_last().expect("appended");
        consumer.restart("s", Some(last)).await.expect("moved");
        drop(consumer);
        go_back(&mut world, files, Restore::Normal).await;
        retire_c(&world).await;
        append(&world, &["new"]).await;
        sleep(SECOND).await;

        // Without the rolled-back items, the stream ends before the number of the consumer's position.
        world.start(2).await;
        cluster(&world, 1).resume_peer("c").await.expect("readmitted");
        sleep(30 * SECOND).await;
        cluster(&world, 0).reseed("c", None).await.expect("requested");
        let consumer = world.tree(0).consumer("audit");
        let progress = || consumer.stream("s").expect("readable");
        until(&world, "the position is back", || progress().acknowledged == Some(last)).await;
        sleep(30 * SECOND).await;
        assert!(progress().is_pending, "{:?}", progress());
        let claimed = consumer.claim("worker").await.expect("answered");
        assert!(matches!(&claimed, Claimed::Paused(why) if why.starts_with("fell_off")), "{claimed:?}");
    });
}

#[test]
fn a_commit_that_only_a_retired_site_had_ends_the_restored_saga() {
    virtual_time(async {
        let mut world = mesh(0, 3, |world| world.add_trees(&["stock"])).await;
        let saga = prepare(&cluster(&world, 0), "order", "t", 3_600 * SECOND).await.expect("prepared");
        let files = copy_and_cut(&world).await;
        saga.commit().await.expect("committed");
        drop(saga);
        go_back(&mut world, files, Restore::Normal).await;
        retire_c(&world).await;
        let state_on = |world: &World, at: usize| {
            state(cluster(world, at).find_saga("order", Some("a")).expect("known").info())
        };
        assert_eq!((state_on(&world, 0), sold(&world, 0)), (Ok(SagaState::Open), 0));
        put(&world, 0, "after the restore").await;
        bring_back_c(&mut world).await;
        for at in 0..3 {
            assert_eq!((state_on(&world, at), sold(&world, at)), (Ok(SagaState::Committed), 1), "site {at}");
        }
    });
}
