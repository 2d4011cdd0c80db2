//! After a site is retired, its heir and no other site can end its sagas.

use std::time::Duration;

use tidewire_cluster::SagaState;
use tidewire_cluster::retirement::RetireOptions;
use tidewire_cluster::status::problem_kinds::SAGA_ENDED_TWICE;
use tidewire_tests::{ProblemQueries, World, costly_seeds, virtual_time};
use tokio::time::sleep;

use super::{SECOND, cluster, cut, mesh, retire_completely, stage, until};
use crate::sagas::{assert_conflict, prepare, sale, sold, state};

const HOUR: Duration = Duration::from_secs(3_600);
/// The timeout of the saga that is left to expire.
const SHORT_TIMEOUT: Duration = Duration::from_secs(180);

#[test]
fn only_the_heir_ends_the_sagas_of_a_retired_site() {
    for seed in costly_seeds(1) {
        virtual_time(async {
            let mut world = mesh(seed, 3, |world| world.add_trees(&["stock"])).await;
            let lost = cluster(&world, 2);
            let partial = prepare(&lost, "partial", "stock", HOUR).await.expect("prepared");
            let finished = prepare(&lost, "finished", "stock", HOUR).await.expect("prepared");
            prepare(&lost, "ignored", "stock", SHORT_TIMEOUT).await.expect("prepared");
            sleep(SECOND).await;
            // Only b gets the next writes, and no survivor gets the last one.
            cut(&world, 0, 2);
            finished.commit().await.expect("committed");
            prepare(&lost, "whole", "stock", HOUR).await.expect("prepared");
            sleep(SECOND).await;
            cut(&world, 1, 2);
            partial.prepare("third", sale("stock")).await.expect("prepared");
            drop((lost, partial, finished));
            world.sites[2].crash().await;
            world.network.heal_all();
            let saga =
                |world: &World, at, name: &str| cluster(world, at).find_saga(name, None).expect("known");
            assert_conflict(saga(&world, 0, "partial").abort().await, "belongs to c");

            let report = retire_completely(&world, 0, &["c"], &RetireOptions::default()).await;
            let expected = "c has 3 open sagas, which a can commit or abort";
            assert!(report.warnings.iter().any(|warning| warning.starts_with(expected)), "{report:?}");
            assert_conflict(saga(&world, 1, "whole").commit_steps(2).await, "its heir a");
            assert_conflict(saga(&world, 0, "whole").commit().await, "may have been lost");
            assert_conflict(saga(&world, 0, "partial").commit_steps(3).await, "has 2 of its steps");
            assert_eq!(state(saga(&world, 0, "partial").abort().await), Ok(SagaState::Aborted));
            for name in ["whole", "finished"] {
                assert_eq!(state(saga(&world, 0, name).commit_steps(2).await), Ok(SagaState::Committed));
            }
            until(&world, "b has the heir's commit", || sold(&world, 1) >= 2).await;
            assert_eq!((sold(&world, 0), sold(&world, 1)), (2, 2));

            // The site returns, and cannot know whether all that its heir did has arrived.
            cluster(&world, 0).resume_peer("c").await.expect("readmitted");
            world.start(2).await;
            until(&world, "b knows", || stage(&world, 1, "c").is_none()).await;
            world.demand_convergence(120 * SECOND).await;
            sleep(5 * SECOND).await;
            assert_conflict(saga(&world, 2, "ignored").commit().await, "was retired after it began");
            assert_conflict(saga(&world, 2, "ignored").abort().await, "was retired after it began");
            assert_conflict(saga(&world, 0, "ignored").abort().await, "belongs to c");
            assert_conflict(saga(&world, 2, "partial").commit().await, "was aborted");
            assert_eq!(state(saga(&world, 2, "whole").commit().await), Ok(SagaState::Committed));
            let new = prepare(&cluster(&world, 2), "new", "stock", HOUR).await.expect("prepared");
            new.commit().await.expect("committed");
            world.demand_convergence(60 * SECOND).await;
            sleep(SHORT_TIMEOUT).await;
            for at in 0..3 {
                assert_eq!(state(saga(&world, at, "ignored").info()), Ok(SagaState::Expired));
                assert_eq!((cluster(&world, at).open_sagas(), sold(&world, at)), (Vec::new(), 3));
                assert!(!world.cluster(at).has_problem(SAGA_ENDED_TWICE));
            }
        });
    }
}

#[test]
fn a_saga_that_a_readmitted_site_and_its_heir_have_both_ended_is_reported() {
    for heir_commits in [true, false] {
        virtual_time(async {
            let mut world = mesh(1, 3, |world| world.add_trees(&["stock"])).await;
            world.tree(2).increment("sold", 0).await.expect("written");
            let saga = prepare(&cluster(&world, 2), "order", "t", HOUR).await.expect("prepared");
            sleep(SECOND).await;
            world.isolate(2);
            saga.commit().await.expect("committed");
            drop(saga);
            world.sites[2].crash().await;
            world.network.heal_all();
            retire_completely(&world, 0, &["c"], &RetireOptions::default()).await;
            let saga = cluster(&world, 0).find_saga("order", None).expect("known");
            let ended = if heir_commits { saga.commit_steps(2).await } else { saga.abort().await };
            ended.expect("ended");
            let is_reported = |world: &World, at| world.cluster(at).has_problem(SAGA_ENDED_TWICE);
            assert!(!is_reported(&world, 0));

            cluster(&world, 0).resume_peer("c").await.expect("readmitted");
            world.start(2).await;
            until(&world, "a site has both outcomes", || (0..3).any(|at| is_reported(&world, at))).await;
        });
    }
}
