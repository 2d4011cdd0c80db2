//! A prepared saga survives crashes, seeds and restores, and takes effect once.

use std::time::Duration;

use futures::FutureExt;
use tidewire_cluster::{ErrorKind, SagaState};
use tidewire_core::disk::DiskOperation;
use tidewire_core::limits::Limits;
use tidewire_tests::{World, forgetful, seeds, virtual_time};
use tokio::time::{sleep, timeout};

use super::{HOUR, SECOND, assert_conflict, mesh, prepare, sold, state};

/// Checks that every site shows one sale for each order.
fn assert_whole(world: &World) {
    for at in 0..world.sites.len() {
        let orders = world.tree(at).scan(b"order-", None, usize::MAX).len() as u64;
        assert_eq!(sold(world, at), orders, "seed {}, site {at}", world.seed);
    }
}

#[test]
fn a_saga_that_is_repeated_after_failures_takes_effect_once() {
    for seed in seeds(3) {
        virtual_time(async {
            let mut world = mesh(seed, 2, &Limits::tiny()).await;
            for number in 0..8 {
                let (name, tree) = (format!("order-{number}"), if number % 2 == 0 { "stock" } else { "t" });
                for attempt in 0.. {
                    assert!(attempt < 100, "seed {seed}: {name} is never committed; {}", world.account());
                    let cluster = world.cluster(0);
                    let program = async { prepare(&cluster, &name, tree, HOUR).await?.commit_steps(2).await };
                    let fault = if attempt < 20 { world.random.below(4) } else { 4 };
                    let mut patience = Duration::from_millis(world.random.below(4));
                    if fault >= 3 {
                        patience = 30 * SECOND;
                    }
                    if fault == 3 {
                        world.sites[0].faults.fail_nth(DiskOperation::Sync, 1 + world.random.below(4));
                    }
                    let outcome = timeout(patience, program).await;
                    drop(cluster);
                    world.sites[0].faults.heal();
                    if fault == 0 {
                        world.kill_and_start(0).await;
                    }
                    assert_whole(&world);
                    match outcome {
                        Ok(Ok(_)) => break,
                        Ok(Err(error)) => {
                            assert_eq!(error.kind(), ErrorKind::Unavailable, "seed {seed}: {error}");
                            sleep(SECOND).await;
                        }
                        // The next attempt begins while the write of this one may be in flight.
                        Err(_) => {}
                    }
                }
                assert_eq!(sold(&world, 0), number + 1, "seed {seed}: {name} was acknowledged");
            }
            world.recover().await;
            assert_eq!((sold(&world, 1), world.cluster(1).open_sagas()), (8, Vec::new()));
        });
    }
}

#[test]
fn a_commit_that_is_repeated_while_the_first_is_in_flight_takes_effect_once() {
    virtual_time(async {
        let world = mesh(5, 1, &Limits::tiny()).await;
        for (number, tree) in (1..).zip(["t", "stock", "t", "stock"]) {
            let name = format!("order-{number}");
            let saga = prepare(&world.cluster(0), &name, tree, HOUR).await.expect("prepared");
            // The first two commits give the trees the feature `merge`, after which a dropped one still takes effect.
            assert!(saga.commit().now_or_never().is_none(), "the commit waits for the disk");
            assert_eq!(state(saga.commit().await), Ok(SagaState::Committed));
            sleep(SECOND).await;
            assert_eq!(sold(&world, 0), number, "in {tree}");
        }
    });
}

#[test]
fn an_open_saga_holds_no_log_and_arrives_in_a_seed() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = mesh(seed, 2, &Limits { wal_retention: 2 * SECOND, ..forgetful() }).await;
            world.tree(0).increment("sold", 0).await.expect("written");
            for tree in ["t", "stock"] {
                world
                    .tree_named(0, tree)
                    .upgrades()
                    .enable_cross_tree()
                    .await
                    .expect("the peer has answered");
            }
            world.isolate(1);
            let prepared = prepare(&world.cluster(0), "order", "t", HOUR).await.expect("prepared").info();
            let (prepared, end) = (prepared.expect("open"), world.tree(0).size().log.next);
            for _ in 0..10 {
                if world.tree(0).size().log.first < end {
                    world.outlast_the_logs(0).await;
                }
            }
            assert!(world.tree(0).size().log.first >= end, "seed {seed}: the log is still retained");
            world.kill_and_start(0).await;
            world.recover().await;
            for at in 0..2 {
                assert_eq!(world.cluster(at).open_sagas(), std::slice::from_ref(&prepared), "site {at}");
                assert_eq!(
                    state(world.cluster(at).find_saga("order", None).expect("known").info()),
                    Ok(SagaState::Open)
                );
                assert_eq!((world.tree(at).get("order"), world.tree(at).size().entries), (None, 2));
            }
            let saga = prepare(&world.cluster(0), "order", "t", SECOND).await.expect("resumed");
            let committed = saga.commit().await.expect("committed");
            drop(saga);
            world.recover().await;
            assert_eq!(world.tree(1).get("order").map(|found| found.version), Some(committed.version));
            assert_eq!(sold(&world, 1), 1);
        });
    }
}

#[test]
fn a_restored_backup_does_not_reopen_a_committed_saga() {
    for seed in seeds(1) {
        virtual_time(async {
            let mut world = mesh(seed, 2, &Limits::tiny()).await;
            let saga = prepare(&world.cluster(0), "order", "stock", HOUR).await.expect("prepared");
            let backup = world.sites[0].take_backup().await.expect("a backup");
            let committed = saga.commit().await.expect("committed");
            drop(saga);
            world.recover().await;
            world.sites[0].crash().await;
            world.sites[0].restore_backup(backup).await;
            world.isolate(0);
            world.start(0).await;

            let saga = world.cluster(0).find_saga("order", None).expect("it is in the backup");
            assert_eq!(state(saga.info()), Ok(SagaState::Open));
            assert_eq!(state(saga.commit().await), Err(ErrorKind::Unavailable));
            assert_eq!(state(saga.abort().await), Err(ErrorKind::Unavailable));
            world.network.heal_all();
            for attempt in 0.. {
                match saga.commit().await {
                    Ok(again) => {
                        assert_eq!(again, committed);
                        break;
                    }
                    Err(error) => assert!(attempt < 600, "seed {seed}: {error}; {}", world.account()),
                }
                sleep(SECOND / 5).await;
            }
            assert_conflict(saga.abort().await, "already been committed");
            drop(saga);
            world.recover().await;
            assert_eq!((sold(&world, 0), sold(&world, 1)), (1, 1));
        });
    }
}

#[test]
fn a_saga_that_has_ended_in_one_of_its_trees_is_not_listed_as_open() {
    virtual_time(async {
        let world = mesh(1, 2, &Limits::tiny()).await;
        let saga = prepare(&world.cluster(0), "order", "stock", HOUR).await.expect("prepared");
        sleep(SECOND).await;
        assert_eq!(world.cluster(1).open_sagas().len(), 1);
        world.cut_tree(0, 1, "stock");
        saga.commit().await.expect("committed");
        world.cluster(1).reseed("a", Some("t")).await.expect("requested");
        sleep(5 * SECOND).await;
        assert_eq!(world.tree_named(1, "stock").open_saga_count(), 1, "this tree lacks the commit");
        let found = world.cluster(1).find_saga("order", Some("a")).expect("known");
        assert_eq!(state(found.info()), Ok(SagaState::Committed));
        let listed = world.cluster(1).open_sagas();
        assert!(listed.is_empty(), "{listed:?}");
    });
}
