//! Retires the site with fewer keys if it alone has the last writes of a restored site, as the manual advises.
//!
//! The step that restores a site avoids this, but cannot see the writes that are still on their way.

use tidewire_cluster::retirement::{RetireOptions, RetirementStage};
use tidewire_cluster::status::{ProblemSubject, problem_kinds};
use tidewire_tests::{ProblemFilter, ProblemQueries, virtual_time};

use super::SECOND;
use super::run::{PARTIAL, Run};
use super::steps::Step;

impl Run {
    pub(super) async fn attend_to_partial_site(&mut self) {
        let Some(restored) = self.round.restored else { return };
        let (cluster, partial) = (self.cluster(restored), self.id(PARTIAL));
        let is_advised = cluster.has_problem(ProblemFilter::of(
            problem_kinds::RESTORE_BLOCKED,
            ProblemSubject::site().peer(&partial),
        ));
        if is_advised && self.members.contains(&PARTIAL) {
            self.observe();
            let origin = self.id(restored).tag();
            let records = |at: usize| {
                [&self.states[at].records, &self.states[at].second_records].map(|all| all.get(&origin))
            };
            let has_most = |tree: usize| {
                self.full_members().into_iter().all(|at| records(at)[tree] < records(PARTIAL)[tree])
            };
            assert!(
                has_most(0) || has_most(1),
                "{partial} is to be retired, although another site has as much"
            );
            self.stop(PARTIAL, false).await;
            self.members.retain(|at| *at != PARTIAL);
            self.round.has_stopped_partial_site = true;
        }
        if self.is_retiring_partial_site() && self.states[restored].commands.is_empty() {
            let command = async move {
                let report = cluster.retire_peers(&[partial.as_str()], &RetireOptions::default()).await;
                report.map(|report| (report.state, report.obstacles))
            };
            self.issue((Step::Retire, restored, "the site with fewer keys"), |_| false, command);
        }
    }

    pub(super) fn is_retiring_partial_site(&self) -> bool {
        let is_done = |at: &usize| {
            let mut retirements = self.cluster(*at).retirements().into_iter();
            retirements.any(|retired| {
                retired.id == self.id(PARTIAL).as_str() && retired.stage == RetirementStage::Complete
            })
        };
        self.round.has_stopped_partial_site && !self.members.iter().all(is_done)
    }
}

#[test]
fn every_promise_holds_if_only_the_site_with_fewer_keys_has_writes_of_a_restored_site() {
    virtual_time(Box::pin(async {
        let mut run = Run::new(2);
        run.begin().await;
        run.begin_round();
        let at = run.round.heir;
        run.states[at].backup = Some(run.world.sites[at].backup());
        for other in run.full_members().into_iter().filter(|other| *other != at) {
            run.world.network.cut(&run.id(at), &run.id(other));
        }
        run.write_pair(at);
        run.pass(SECOND).await;
        run.restore_backup(at).await.expect("it has a backup");
        run.recover().await;
        assert!(run.round.has_stopped_partial_site);
        run.check_round().await;
    }));
}
