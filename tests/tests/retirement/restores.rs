//! A site is restored from a backup that was taken while another site was sealed or retired.

use tidewire_cluster::retirement::RetireOptions;
use tidewire_cluster::status::problem_kinds;
use tidewire_core::disk::MemDisk;
use tidewire_core::meta::{MemMeta, MetaChange, MetaStore};
use tidewire_tests::{ProblemQueries, World, seeds, virtual_time};
use tokio::time::sleep;

use super::late_seeds::{demand_only_the_kept_key, reaping_mesh, until_reaped, write_and_delete};
use super::{SECOND, account, cluster, count, cut, mesh, put, retire_completely, until};

/// Restores the first site, `a`, and starts it.
pub(super) async fn restore(world: &mut World, backup: (MemDisk, MemMeta)) {
    world.sites[0].crash().await;
    backup.1.commit(vec![MetaChange::put("restored", "1")]).await.expect("stored");
    world.sites[0].restore(backup);
    world.start(0).await;
}

/// Returns why the restored site accepts no writes yet.
fn restore_reason(world: &World) -> String {
    cluster(world, 0).problem_text(problem_kinds::RESTORING)
}

pub(super) async fn until_writable(world: &World) {
    until(world, "a accepts writes", || !cluster(world, 0).has_problem(problem_kinds::RESTORING)).await;
    put(world, 0, "new").await;
}

/// Backs `a` up while the last site is retired, or sealed on `a`. Then readmits that site, and writes `later` on `a`.
async fn backup_before_readmission(world: &World, retires: bool) -> (MemDisk, MemMeta) {
    let last = world.sites.len() - 1;
    let id = world.sites[last].id().as_str();
    put(world, 0, "earlier").await;
    (0..last).for_each(|at| cut(world, at, last));
    sleep(40 * SECOND).await;
    if retires {
        retire_completely(world, 0, &[id], &RetireOptions::default()).await;
    } else {
        cluster(world, 0).seal_peer(id).await.expect("sealed");
    }
    let backup = world.sites[0].backup();
    world.network.heal_all();
    cluster(world, 0).resume_peer(id).await.expect("readmitted");
    put(world, 0, "later").await;
    until(world, "all have the write", || (0..=last).all(|at| count(world, at, "later") == 1)).await;
    sleep(5 * SECOND).await;
    backup
}

#[test]
fn a_restored_site_names_a_pause_from_its_backup_instead_of_advising_a_seal() {
    for seed in seeds(2) {
        virtual_time(async {
            let mut world = mesh(seed, 2, |_| {}).await;
            put(&world, 0, "earlier").await;
            cluster(&world, 0).pause_peer("b").await.expect("paused");
            let backup = world.sites[0].backup();
            cluster(&world, 0).resume_peer("b").await.expect("resumed");
            put(&world, 0, "later").await;
            until(&world, "b has the write", || count(&world, 1, "later") == 1).await;
            restore(&mut world, backup).await;
            sleep(5 * SECOND).await;
            let reasons = restore_reason(&world);
            assert!(reasons.contains("the link is paused; run `tidewire peers resume b`"), "{reasons}");
            assert!(!reasons.contains("seal it"), "{reasons}");
            cluster(&world, 0).resume_peer("b").await.expect("resumed");
            until_writable(&world).await;
            assert_eq!(count(&world, 0, "later"), 1);
        });
    }
}

#[test]
fn a_restored_site_accepts_no_writes_while_a_site_that_its_backup_seals_has_later_ones() {
    for (seed, retires) in seeds(1).flat_map(|seed| [(seed, false), (seed, true)]) {
        virtual_time(async {
            let mut world = mesh(seed, 2, |_| {}).await;
            let backup = backup_before_readmission(&world, retires).await;
            restore(&mut world, backup).await;
            sleep(10 * SECOND).await;
            let refused = world.tree(0).put("fork", "v").await.expect_err("b has a later write");
            assert!(refused.to_string().contains("`tidewire peers resume b` here"), "{refused}");
            assert!(restore_reason(&world).contains("it has later writes"), "{}", account(&world));

            cluster(&world, 0).resume_peer("b").await.expect("readmitted");
            until_writable(&world).await;
            assert_eq!(count(&world, 0, "later"), 1, "{}", account(&world));
            until(&world, "b has the new write", || count(&world, 1, "new") == 1).await;
        });
    }
}

#[test]
fn a_seal_from_a_backup_stands_if_it_is_repeated_or_its_site_is_down_or_has_no_later_writes() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = mesh(seed, 2, |_| {}).await;
            let backup = backup_before_readmission(&world, true).await;
            restore(&mut world, backup).await;
            until(&world, "a doubts the seal", || restore_reason(&world).contains("`tidewire peers seal b`"))
                .await;
            cluster(&world, 0).seal_peer("b").await.expect("sealed again");
            until_writable(&world).await;

            put(&world, 0, "newest").await;
            for is_down in [false, true] {
                if is_down {
                    world.sites[1].crash().await;
                }
                let backup = world.sites[0].backup();
                restore(&mut world, backup).await;
                until_writable(&world).await;
                assert_eq!(cluster(&world, 0).has_problem(problem_kinds::LOSS_CHECK_UNAVAILABLE), is_down);
            }
        });
    }
}

#[test]
fn reused_positions_are_reported_once_a_site_that_could_not_be_asked_is_resumed() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = mesh(seed, 2, |_| {}).await;
            let backup = backup_before_readmission(&world, false).await;
            world.sites[1].crash().await;
            restore(&mut world, backup).await;
            until_writable(&world).await;
            // The same key has the same partition, so this write takes the position of the lost one.
            put(&world, 0, "later").await;
            world.start(1).await;
            cluster(&world, 0).resume_peer("b").await.expect("readmitted");
            until(&world, "a reports it", || cluster(&world, 0).has_problem(problem_kinds::LOG_WENT_BACK))
                .await;
        });
    }
}

#[test]
fn a_restored_site_learns_a_readmission_from_another_peer_before_it_accepts_writes() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = mesh(seed, 3, |_| {}).await;
            let backup = backup_before_readmission(&world, true).await;
            cut(&world, 0, 1);
            put(&world, 0, "only/c").await;
            until(&world, "c has the write", || count(&world, 2, "only/") == 1).await;
            world.sites[2].crash().await;
            restore(&mut world, backup).await;
            world.network.heal_all();
            until(&world, "a waits for c", || restore_reason(&world).contains("has not heard from c")).await;

            world.start(2).await;
            until_writable(&world).await;
            assert_eq!(count(&world, 0, "only/"), 1, "{}", account(&world));
        });
    }
}

#[test]
fn a_restored_site_accepts_a_seed_with_the_old_writes_of_a_site_that_was_readmitted_after_the_backup() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = reaping_mesh(seed, 3).await;
            (0..2).for_each(|at| cut(&world, at, 2));
            write_and_delete(&world, 0).await;
            retire_completely(&world, 0, &["c"], &RetireOptions::default()).await;
            until_reaped(&world, 0).await;
            world.tree(0).snapshot().await.expect("written");
            let backup = world.sites[0].backup();

            world.network.heal_all();
            cluster(&world, 0).resume_peer("c").await.expect("readmitted");
            put(&world, 0, "later").await;
            until(&world, "c has caught up", || count(&world, 2, "later") == 1).await;
            cut(&world, 0, 1);
            restore(&mut world, backup).await;
            cluster(&world, 0).resume_peer("c").await.expect("readmitted again");
            until(&world, "a has imported a seed", || count(&world, 0, "later") == 1).await;
            demand_only_the_kept_key(&world, 0);
        });
    }
}

#[test]
fn a_site_that_a_restore_could_not_ask_is_reported_until_it_is_resumed_or_sealed_again() {
    let kind = problem_kinds::LOSS_CHECK_UNAVAILABLE;
    for (retires, resumes) in [(false, false), (false, true), (true, false), (true, true)] {
        virtual_time(async {
            let mut world = mesh(1, 2, |_| {}).await;
            let backup = backup_before_readmission(&world, retires).await;
            world.sites[1].crash().await;
            restore(&mut world, backup).await;
            until_writable(&world).await;
            assert!(cluster(&world, 0).has_problem(kind), "{}", account(&world));
            world.sites[0].crash().await;
            world.start(0).await;
            cluster(&world, 0).demand_problem(kind, &["peers resume b`", "problems accept"]);

            if resumes {
                cluster(&world, 0).resume_peer("b").await.expect("readmitted");
            } else {
                cluster(&world, 0).seal_peer("b").await.expect("sealed again");
                assert_eq!(cluster(&world, 0).retirements().len(), usize::from(retires));
            }
            assert!(!cluster(&world, 0).has_problem(kind), "{}", account(&world));
            let (_, meta) = world.sites[0].backup();
            assert!(meta.list("unchecked_seals/").await.expect("listed").is_empty());
        });
    }
}

#[test]
fn a_restore_gives_no_notice_of_a_retirement_that_all_peers_still_report() {
    for was_readmitted in [false, true] {
        virtual_time(async {
            let mut world = mesh(1, 3, |_| {}).await;
            let earlier = backup_before_readmission(&world, true).await;
            world.sites[2].crash().await;
            retire_completely(&world, 1, &["c"], &RetireOptions::default()).await;
            sleep(5 * SECOND).await;
            let backup = if was_readmitted { earlier } else { world.sites[0].backup() };
            restore(&mut world, backup).await;
            until_writable(&world).await;
            let has_notice = cluster(&world, 0).has_problem(problem_kinds::LOSS_CHECK_UNAVAILABLE);
            assert_eq!(has_notice, was_readmitted, "{}", account(&world));
        });
    }
}
