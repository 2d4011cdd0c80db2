//! Who may end a saga, and that it ends in exactly one way.

use std::time::Duration;

use tidewire_cluster::config::TreeConfig;
use tidewire_cluster::{ErrorKind, SagaState};
use tidewire_core::limits::Limits;
use tidewire_tests::{seeds, virtual_time};
use tokio::time::sleep;

use super::{HOUR, SECOND, assert_conflict, mesh, order, prepare, sale, sold, state};

#[test]
fn a_commit_that_races_an_abort_and_the_deadline_has_one_outcome() {
    for seed in seeds(2) {
        virtual_time(async {
            let world = mesh(seed, 1, &Limits::tiny()).await;
            let (cluster, mut commits) = (world.cluster(0), 0);
            for number in 0..24 {
                let (name, tree) = (format!("order-{number}"), if number % 2 == 0 { "stock" } else { "t" });
                let saga = prepare(&cluster, &name, tree, SECOND).await.expect("prepared");
                let deadline_ms = saga.info().expect("open").deadline_ms;
                let left = deadline_ms - world.tree(0).view(|view| view.now_ms());
                sleep(Duration::from_millis(left - 4)).await;
                let delay = || sleep(Duration::from_millis(world.random.below(6)));
                let commit = async {
                    delay().await;
                    // The commit has to wait for this write, so the deadline may pass after it was first checked.
                    let busy = world.tree(0);
                    futures::join!(busy.put("busy", "1"), saga.commit()).1
                };
                let abort = async {
                    delay().await;
                    delay().await;
                    saga.abort().await
                };
                let (committed, aborted) = futures::join!(commit, abort);
                let info = saga.info().expect("remembered");
                match (committed, aborted) {
                    (Ok(committed), Err(_)) => {
                        assert!(committed.version.hlc.millis() < deadline_ms, "seed {seed}: {committed:?}");
                        assert_eq!(world.tree(0).get(&name).map(|found| found.version), Some(info.version));
                        commits += 1;
                    }
                    (refused @ Err(_), Ok(aborted)) => {
                        assert_conflict(refused, "none of its writes took effect");
                        assert_eq!((aborted, world.tree(0).get(&name)), (info, None));
                    }
                    both => panic!("seed {seed}: {both:?}"),
                }
                assert_eq!(sold(&world, 0), commits, "seed {seed}: {name}");
            }
        });
    }
}

#[test]
fn an_abandoned_saga_expires_on_every_site() {
    virtual_time(async {
        let mut world = mesh(1, 2, &Limits::tiny()).await;
        drop(prepare(&world.cluster(0), "order", "stock", 20 * SECOND).await.expect("prepared"));
        sleep(2 * SECOND).await;
        assert_eq!(world.cluster(1).open_sagas().len(), 1);
        world.kill_and_start(0).await;
        sleep(30 * SECOND).await;
        for at in 0..2 {
            let cluster = world.cluster(at);
            assert_eq!(cluster.open_sagas(), []);
            assert_eq!(
                state(cluster.find_saga("order", None).expect("known").info()),
                Ok(SagaState::Expired)
            );
        }
        let saga = world.cluster(0).saga("order", HOUR).await.expect("resumed");
        assert_conflict(saga.prepare("late", sale("t")).await, "has expired");
        assert_conflict(saga.commit().await, "has expired");
        assert_eq!((state(saga.abort().await), sold(&world, 0)), (Ok(SagaState::Expired), 0));
    });
}

#[test]
fn a_saga_belongs_to_the_site_that_began_it() {
    virtual_time(async {
        let mut world = mesh(2, 3, &Limits::tiny()).await;
        let [a, b, c] = [0, 1, 2].map(|at| world.cluster(at));
        let first = prepare(&a, "first", "stock", HOUR).await.expect("prepared");
        sleep(SECOND).await;
        assert_conflict(b.saga("first", HOUR).await, "continue it on a");
        let foreign = b.find_saga("first", None).expect("replicated");
        assert_eq!(foreign.info().expect("open"), first.info().expect("open"));
        assert_conflict(foreign.prepare("more", sale("t")).await, "only a can add steps");
        assert_conflict(foreign.commit_steps(2).await, "belongs to a");
        assert_conflict(foreign.abort().await, "belongs to a");

        // Sites that use one name without knowing of each other have two sagas.
        world.isolate(1);
        let of_a = prepare(&a, "second", "stock", HOUR).await.expect("prepared");
        let of_b = prepare(&b, "second", "t", HOUR).await.expect("prepared");
        world.recover().await;
        assert_conflict(c.find_saga("second", None), "several sites");
        assert_eq!(c.open_sagas().len(), 3);
        of_a.abort().await.expect("aborted");
        assert_eq!(b.find_saga("second", None).expect("its own").info().expect("open").site, "b");
        of_b.commit().await.expect("committed");
        world.recover().await;
        let states = ["a", "b"].map(|site| state(c.find_saga("second", Some(site)).expect("known").info()));
        assert_eq!((states, sold(&world, 2)), ([Ok(SagaState::Aborted), Ok(SagaState::Committed)], 1));
    });
}

#[test]
fn concurrent_first_steps_in_different_trees_form_one_saga() {
    virtual_time(async {
        let world = mesh(3, 1, &Limits::tiny()).await;
        let cluster = world.cluster(0);
        let (one, other) = (cluster.saga("order", HOUR).await, cluster.saga("order", SECOND).await);
        let (one, other) = (one.expect("new"), other.expect("new"));
        futures::try_join!(one.prepare("order", order("order")), other.prepare("sale", sale("stock")))
            .expect("prepared");
        let committed = other.commit_steps(2).await.expect("committed");
        assert_eq!(committed.trees, ["stock", "t"]);
        assert_eq!((world.tree(0).get("order").is_some(), sold(&world, 0)), (true, 1));
    });
}

#[test]
fn a_saga_whose_tree_was_deleted_can_only_be_aborted() {
    virtual_time(async {
        let world = mesh(4, 1, &Limits::tiny()).await;
        let cluster = world.cluster(0);
        cluster.create_tree(TreeConfig::new("gone")).await.expect("created");
        let saga = prepare(&cluster, "order", "gone", HOUR).await.expect("prepared");
        cluster.delete_tree("gone", true).await.expect("deleted");
        assert_eq!(state(saga.prepare("more", sale("gone")).await), Err(ErrorKind::NotFound));
        assert_conflict(saga.commit().await, "tree gone was deleted");
        cluster.create_tree(TreeConfig::new("gone")).await.expect("created again");
        assert_conflict(saga.prepare("more", sale("gone")).await, "tree gone was deleted");
        assert_conflict(saga.commit().await, "tree gone was deleted");
        assert_eq!(state(saga.abort().await), Ok(SagaState::Aborted));
        assert_eq!((world.tree(0).get("order"), cluster.open_sagas()), (None, Vec::new()));
    });
}
