//! `trees move`, and what the successor waits for.

use std::sync::Arc;
use std::sync::atomic::{AtomicU32, Ordering};

use tidewire_cluster::status::problem_kinds::{
    HOME_WAITING, INTEREST_NOT_APPLIED, MAILBOX_SILENT, RIVAL_HOMES,
};
use tidewire_cluster::{ErrorKind, Outcome, Source, TreeHome};
use tidewire_core::meta::{MetaChange, MetaStore};
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::wal::{FaultySource, MemSource, WalCall, WalFault, WalFaults};
use tidewire_tests::{ProblemFilter, ProblemQueries, World, virtual_time};
use tokio::time::sleep;

use super::{SECOND, begin_move, demand_refusal, is_home, mesh, move_tree, put, set_home, until, until_home};

async fn refusal(world: &World, at: usize, to: &str) -> ErrorKind {
    world.cluster(at).move_tree("t", to).await.expect_err("refused").kind()
}

#[test]
fn a_move_that_could_not_finish_is_refused_and_changes_nothing() {
    virtual_time(async {
        let mut world = mesh(0, 3, |world| world.hold(2, &["eu/"])).await;
        assert_eq!(refusal(&world, 1, "b").await, ErrorKind::Conflict);
        assert_eq!(refusal(&world, 0, "c").await, ErrorKind::Refused);
        assert_eq!(refusal(&world, 0, "nobody").await, ErrorKind::Refused);
        assert!(!world.cluster(0).move_tree("t", "a").await.expect("nothing to do").changed);
        world.sites[2].crash().await;
        assert_eq!(refusal(&world, 0, "b").await, ErrorKind::Unavailable);
        assert!(is_home(&world, 0));
    });
}

#[test]
fn a_successor_that_hears_of_the_move_through_others_waits_for_the_last_writes() {
    virtual_time(async {
        let mut world = mesh(0, 3, |_| {}).await;
        put(&world, 0, "first").await;
        sleep(SECOND).await;
        tokio::join!(begin_move(&world, 0, 1), async {
            world.network.cut(world.sites[0].id(), world.sites[1].id());
            put(&world, 0, "last").await;
        });
        for _ in 0..2 {
            sleep(30 * SECOND).await;
            demand_refusal(&world, 0).await;
            demand_refusal(&world, 1).await;
            world.cluster(2).demand_problem(HOME_WAITING, &["writes of a"]);
            world.kill_and_start(1).await;
        }
        world.network.heal_all();
        until_home(&world, 1).await;
        assert!(world.tree(1).get("last").is_some());
    });
}

#[test]
fn a_write_that_the_disk_holds_up_during_a_move_reaches_the_successor_before_it_starts() {
    virtual_time(async {
        let faults = WalFaults::from_seed(0);
        let log = FaultySource::new(Arc::new(MemSource::new(1)), faults.clone(), Tasks::new(Threads::Inline));
        let slow_log = |world: &mut World| {
            world.sites[0].store_log_with(Arc::new(log));
            world.sites[0].limit(|limits| limits.commit_deadline = 60 * SECOND);
        };
        let world = mesh(0, 2, slow_log).await;
        let tree = world.tree(0);
        faults.order(WalCall::Append, 1, WalFault::Late(12 * SECOND));
        let (written, ()) = tokio::join!(tree.put("slow", "v"), async {
            begin_move(&world, 0, 1).await;
            sleep(5 * SECOND).await;
            demand_refusal(&world, 1).await;
        });
        written.expect("it had its position before the move");
        until_home(&world, 1).await;
        assert!(world.tree(1).get("slow").is_some());
    });
}

#[test]
fn a_home_that_is_restored_to_before_its_move_never_accepts_a_write() {
    for is_alone in [false, true] {
        virtual_time(async {
            let mut world = mesh(0, 3, |_| {}).await;
            let backup = world.sites[0].take_backup().await.expect("backed up");
            move_tree(&world, 0, 1).await;
            world.sites[0].crash().await;
            if is_alone {
                backup.1.commit(vec![MetaChange::put("restore_end", "")]).await.expect("stored");
                world.sites[0].restore_alone(backup).await;
            } else {
                world.sites[0].restore_backup(backup).await;
            }
            world.start(0).await;
            let has_learned = || {
                assert_ne!(world.tree(0).home(), TreeHome::Here);
                is_home(&world, 1)
            };
            until(&world, "a learns of the move", has_learned).await;
            assert!(!world.cluster(0).has_problem(RIVAL_HOMES));
        });
    }
}

#[test]
fn a_home_whose_older_files_were_copied_back_by_hand_is_reported() {
    virtual_time(async {
        let mut world = mesh(0, 2, |_| {}).await;
        let copy = world.sites[0].backup();
        move_tree(&world, 0, 1).await;
        world.sites[0].crash().await;
        world.sites[0].restore(copy);
        world.start(0).await;
        until_home(&world, 1).await;
        assert!(world.cluster(0).has_problem(RIVAL_HOMES));
    });
}

#[test]
fn a_home_moves_through_mailboxes_unless_their_mail_is_overdue() {
    virtual_time(async {
        let mut world = mesh(0, 2, |world| _ = world.link_by_mailboxes(0, 1)).await;
        sleep(30 * SECOND).await;
        put(&world, 0, "k").await;
        world.cluster(0).move_tree("t", "b").await.expect("moved");
        until_home(&world, 1).await;
        assert!(world.tree(1).get("k").is_some());

        world.sites[0].crash().await;
        until(&world, "the mail is overdue", || world.cluster(1).has_problem(MAILBOX_SILENT)).await;
        assert_eq!(refusal(&world, 1, "a").await, ErrorKind::Unavailable);
    });
}

#[test]
fn a_successor_does_not_wait_for_a_write_that_nobody_accepts() {
    virtual_time(async {
        let reader_behind_a = |world: &mut World| {
            let [b, c] = [1, 2].map(|at| world.sites[at].id().clone());
            world.sites[0].link(&c, true, true);
            world.sites[0].only_send(&c);
            world.sites[1].forget(&c);
            world.sites[2].forget(&b);
        };
        let mut world = World::new(0, 3);
        reader_behind_a(&mut world);
        world.start(2).await;
        put(&world, 2, "local").await;
        world.sites.iter_mut().for_each(|site| set_home(site, Some("a")));
        world.start_all().await;
        sleep(10 * SECOND).await;
        move_tree(&world, 0, 1).await;
    });
}

#[test]
fn a_successor_keeps_all_keys_whatever_its_interest_says() {
    virtual_time(async {
        let mut world = mesh(0, 2, |_| {}).await;
        move_tree(&world, 0, 1).await;
        _ = world.hold_now(1, &["eu/"]).await;
        put(&world, 1, "after a reload").await;
        world.kill_and_start(1).await;
        sleep(10 * SECOND).await;
        put(&world, 1, "after a restart").await;
        world.cluster(1).demand_problem(INTEREST_NOT_APPLIED, &["tidewire trees move t"]);
    });
}

#[test]
fn a_consumer_that_writes_keys_away_from_the_home_waits_instead_of_repeating_its_item() {
    virtual_time(async {
        let (world, runs) = (mesh(0, 2, |_| {}).await, Arc::new(AtomicU32::new(0)));
        let (tree, counted) = (world.tree(1), runs.clone());
        tree.stream("s").append("item").await.expect("appended");
        let consuming = tree.consume("mailer", Source::stream("s"), move |_, effects| {
            counted.fetch_add(1, Ordering::Relaxed);
            effects.put("sent", "v");
            async { Outcome::Ack }
        });
        consuming.await.expect("started");
        sleep(90 * SECOND).await;
        assert!(world.cluster(1).has_problem(ProblemFilter::consumer("mailer")));
        move_tree(&world, 0, 1).await;
        until(&world, "the effect is written", || tree.get("sent").is_some()).await;
        assert_eq!(runs.load(Ordering::Relaxed), 2);
    });
}
