//! Retired sites that return, readmissions, and notices that contradict each other.

use tidewire_cluster::retirement::{RetireOptions, RetirementStage};
use tidewire_cluster::status::{HealthState, ProblemSubject, problem_kinds};
use tidewire_tests::{ProblemFilter, ProblemQueries, World, seeds, virtual_time};
use tokio::time::sleep;

use super::{
    SECOND, accepting_loss, account, cluster, count, cut, is_healthy, lose_last_site, mesh, put, retire,
    retire_completely, stage, until,
};

async fn demand_writes_refused(world: &World, at: usize) {
    let error = world.tree(at).put("refused", "v").await.expect_err("the site is retired");
    assert!(error.to_string().contains("tidewire peers resume"), "{error}");
    let site = cluster(world, at);
    assert!(site.status().health.state == HealthState::Failing && !site.readiness(true).ready);
    assert!(
        site.metrics()
            .render()
            .lines()
            .any(|line| line.starts_with("tidewire_retired") && line.ends_with('1'))
    );
}

async fn until_nobody_is_retired(world: &World) {
    let is_back = |at| cluster(world, at).retirements().is_empty() && is_healthy(world, at);
    until(world, "the site is readmitted", || (0..world.sites.len()).all(is_back)).await;
}

/// Returns whether a site reports that it ignores a notice of its own retirement.
fn is_in_dispute(world: &World, at: usize) -> bool {
    let own = ProblemSubject::site().origin(world.sites[at].id());
    cluster(world, at).has_problem(ProblemFilter::of(problem_kinds::RETIREMENT_DISPUTED, own))
}

#[test]
fn a_retired_site_that_returns_refuses_writes_until_any_survivor_readmits_it() {
    for seed in seeds(2) {
        virtual_time(async {
            let mut world = mesh(seed, 3, |_| {}).await;
            for round in 1..=2 {
                lose_last_site(&mut world, 0).await;
                retire_completely(&world, 0, &["c"], &RetireOptions::default()).await;
                if seed % 2 == 1 {
                    cluster(&world, 0).remove_peer("c").await.expect("removed");
                    cut(&world, 1, 2);
                }
                put(&world, 0, &format!("kept/{round}")).await;
                world.start(2).await;
                sleep(SECOND).await;
                demand_writes_refused(&world, 2).await;

                world.isolate(2);
                world.kill_and_start(2).await;
                demand_writes_refused(&world, 2).await;
                cluster(&world, 2).resume_peer("c").await.expect_err("only a survivor may readmit it");

                // The site that retired it is away, and learns of the readmission later.
                world.sites[0].crash().await;
                world.network.heal_all();
                cluster(&world, 1).resume_peer("c").await.expect("readmitted");
                until(&world, "c knows", || stage(&world, 2, "c").is_none()).await;
                put(&world, 2, &format!("back/{round}")).await;
                world.start(0).await;
                until_nobody_is_retired(&world).await;
                world.demand_convergence(60 * SECOND).await;
                assert_eq!((count(&world, 0, "back/"), count(&world, 2, "kept/")), (round, round));
                assert!(cluster(&world, 0).metrics().render().contains("peer=\"c\""));
            }
        });
    }
}

#[test]
fn two_commands_with_the_same_number_agree_on_one_heir() {
    virtual_time(async {
        let mut world = mesh(2, 3, |_| {}).await;
        world.tree(2).stream("s").append("1").await.expect("appended");
        lose_last_site(&mut world, 0).await;
        cut(&world, 0, 1);
        for at in 0..2 {
            retire(&world, at, &["c"], &RetireOptions::default()).await;
        }
        world.network.heal_all();
        let is_complete = |at| stage(&world, at, "c") == Some(RetirementStage::Complete);
        until(&world, "the retirement is complete", || (0..2).all(is_complete)).await;
        sleep(SECOND).await;
        for at in 0..2 {
            let stream = world.tree(at).stream("s").info().expect("readable").expect("it exists");
            assert_eq!((&*cluster(&world, at).retirements()[0].heir, &*stream.home), ("b", "b"));
        }
    });
}

#[test]
fn sites_that_retire_each_other_both_keep_working_and_say_so() {
    virtual_time(async {
        let mut world = mesh(3, 2, |_| {}).await;
        cut(&world, 0, 1);
        retire_completely(&world, 0, &["b"], &RetireOptions::default()).await;
        retire_completely(&world, 1, &["a"], &RetireOptions::default()).await;
        world.network.heal_all();
        until(&world, "both have noticed", || (0..2).all(|at| is_in_dispute(&world, at))).await;
        for at in 0..2 {
            put(&world, at, &format!("apart/{at}")).await;
        }

        cluster(&world, 0).resume_peer("b").await.expect("readmitted");
        sleep(5 * SECOND).await;
        put(&world, 0, "readmitting b has not retired a").await;
        cluster(&world, 1).resume_peer("a").await.expect("readmitted");
        until_nobody_is_retired(&world).await;
        world.demand_convergence(60 * SECOND).await;
        assert_eq!(count(&world, 0, "apart/"), 2);
    });
}

#[test]
fn a_site_that_was_cut_off_cannot_retire_those_that_retired_it() {
    virtual_time(async {
        let world = mesh(4, 3, |_| {}).await;
        world.isolate(2);
        retire_completely(&world, 2, &["a", "b"], &accepting_loss()).await;
        retire_completely(&world, 0, &["c"], &RetireOptions::default()).await;
        world.network.heal_all();
        until(&world, "a has noticed", || is_in_dispute(&world, 0)).await;
        for at in 0..2 {
            let retired: Vec<String> =
                cluster(&world, at).retirements().into_iter().map(|site| site.id).collect();
            assert_eq!(retired, ["c"], "{}", account(&world));
            put(&world, at, "kept").await;
        }
    });
}

#[test]
fn a_peer_with_rights_to_one_tree_cannot_retire_a_site_from_another() {
    virtual_time(async {
        let mut world = mesh(5, 3, |world| {
            let a = world.sites[0].id().clone();
            world.sites[1].exchange(&a, |peer| peer.trees = vec!["t".to_owned()]);
        })
        .await;
        cluster(&world, 1).tree("private").await.expect("created");
        world.sites[2].crash().await;
        retire_completely(&world, 0, &["c"], &accepting_loss()).await;
        sleep(5 * SECOND).await;
        assert_eq!(stage(&world, 1, "c"), None);
        assert!(cluster(&world, 1).peers().iter().all(|member| !member.sealed));
    });
}
