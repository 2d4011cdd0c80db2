//! Nodes whose disks are full or whose clocks are wrong. All checks of the random simulation apply too.

use tidewire_cluster::status::problem_kinds;
use tidewire_tests::nodes::DiskFate;
use tidewire_tests::{ProblemQueries, costly_seeds, virtual_time};

use super::run::Run;
use super::{SECOND, random_plan};

const HOUR_MS: i64 = 3_600_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Flaw {
    Disk,
    ClockAhead,
    ClockBehind,
}

impl Run {
    fn spoil(&self, at: usize, flaw: Flaw) {
        self.note(&format!("node {at} becomes unfit: {flaw:?}"));
        let node = &self.world.nodes[at];
        match flaw {
            Flaw::Disk => node.disk_faults().fill(),
            Flaw::ClockAhead => node.clock().set_offset(HOUR_MS),
            Flaw::ClockBehind => node.clock().set_offset(-HOUR_MS),
        }
    }

    fn spoil_randomly(&self, at: usize) {
        self.spoil(at, self.pick(&[Flaw::Disk, Flaw::ClockAhead, Flaw::ClockBehind]));
    }

    /// Lets time pass until `wanted` owns the site. No other standby may get it meanwhile.
    async fn demand_owner(&mut self, former: usize, wanted: usize, seconds: u32) {
        for _ in 0..seconds {
            self.pass(SECOND).await;
            match self.world.owner() {
                Some((at, _)) if at == wanted => return,
                Some((at, _)) => assert_eq!(at, former, "an unfit standby has taken over"),
                None => {}
            }
        }
        assert_eq!(self.world.owner().map(|(at, _)| at), Some(wanted), "the fit standby has not taken over");
    }
}

async fn simulate(seed: u64) {
    let mut run = Run::start(seed, 3, random_plan(seed)).await;
    run.pass(10 * SECOND).await;
    let (owner, opened) = run.await_owner().await;
    let (fit, other) = ((owner + 1) % 3, (owner + 2) % 3);
    run.spoil_randomly(other);
    run.pass(12 * SECOND).await;
    assert!(
        opened.cluster.has_problem(problem_kinds::NODE_UNFIT)
            || opened.cluster.has_problem(problem_kinds::STANDBY_FAILING)
    );
    run.ledger.lock().is_open = true;
    match seed % 3 {
        0 => {
            run.spoil_randomly(owner);
            run.demand_owner(owner, fit, 25).await;
        }
        1 => {
            run.world.nodes[owner].crash(DiskFate::Kept).await;
            run.demand_owner(owner, fit, 15).await;
        }
        _ => {
            run.spoil_randomly(fit);
            run.pass(10 * SECOND).await;
            // A full disk can also end an ownership by itself, which is not a handover.
            run.spoil(owner, run.pick(&[Flaw::ClockAhead, Flaw::ClockBehind]));
            run.pass(25 * SECOND).await;
            let epoch = run.world.owner().map(|(_, now)| now.epoch);
            assert_eq!(epoch, Some(opened.epoch), "all nodes are unfit, but the owner has handed over");
            assert!(opened.cluster.has_problem(problem_kinds::NODE_UNFIT));
            run.world.nodes[fit].heal();
            run.demand_owner(owner, fit, 25).await;
        }
    }
    run.finish().await;
}

#[test]
fn an_unfit_owner_yields_only_to_a_fit_standby() {
    for seed in costly_seeds(3) {
        virtual_time(Box::pin(simulate(seed)));
    }
}
