//! Sagas as steps. Each writes a pair, which must be invisible until the saga is committed, and whole afterwards.

use std::time::Duration;

use tidewire_cluster::{Cluster, Error, SagaInfo};
use tidewire_core::clock::WallClock;
use tokio::time::sleep;

use super::SECOND;
use super::batches::parts_of;
use super::ledger::Write;
use super::run::Run;
use super::steps::Step;

impl Run {
    /// Returns `None` if there is no saga for this step.
    pub(super) fn saga_step(&mut self, step: Step, at: usize) -> Option<()> {
        if matches!(step, Step::PrepareSaga | Step::ExpireSaga) {
            self.prepare_saga(step, at);
            return Some(());
        }
        let is_heir_up = self.world.sites[self.round.heir].is_up();
        let at = if step == Step::InheritSaga && is_heir_up { self.round.heir } else { at };
        // Now and then a site tries to end a saga that it has not inherited.
        let tries_anyway = self.world.random.chance(0.05);
        let mut sagas = self.cluster(at).open_sagas();
        sagas.retain(|saga| {
            let owner = self.index(&saga.site).expect("a site began it");
            let is_inherited = owner != at && (tries_anyway || is_heir(&self.cluster(at), &saga.site));
            let fits = if step == Step::InheritSaga { is_inherited } else { owner == at };
            fits && self.ledger.lock().pairs[pair_of(saga)].saga_steps > 0
        });
        let saga = self.pick(&sagas.iter().collect::<Vec<_>>())?;
        let commits = step == Step::CommitSaga || step == Step::InheritSaga && self.world.random.chance(0.6);
        self.end_saga(step, at, saga, commits);
        Some(())
    }

    /// Prepares a saga in one step or in two. If it is left to expire, a later commit has to fail.
    fn prepare_saga(&mut self, step: Step, at: usize) {
        let (expires, steps) = (step == Step::ExpireSaga, 1 + usize::from(self.world.random.chance(0.5)));
        let (number, key) = self.add_pair(false, if expires { 0 } else { steps });
        let (cluster, name, parts) = (self.cluster(at), format!("pair-{number}"), parts_of(&key));
        let clock = self.world.sites[at].clock.clone();
        self.issue((step, at, key.as_str()), |_| true, async move {
            let saga = cluster.saga(&name, if expires { SECOND } else { 3_600 * SECOND }).await?;
            for index in 0..steps {
                let of_step = if steps == 1 { parts.clone() } else { vec![parts[index].clone()] };
                saga.prepare(&format!("step-{index}"), of_step).await?;
            }
            if expires {
                // After a restart, the site's timestamps and so the deadline may be ahead of its wall clock.
                let left = saga.info()?.deadline_ms.saturating_sub(clock.now_millis());
                sleep(Duration::from_millis(left + 1)).await;
                let late = saga.commit().await;
                assert!(late.is_err(), "{name} was committed after its deadline: {late:?}");
            }
            Ok::<_, Error>(saga.info()?.state)
        });
    }

    fn end_saga(&mut self, step: Step, at: usize, info: &SagaInfo, commits: bool) {
        let (cluster, tree, ledger) = (self.cluster(at), self.world.tree(at), self.ledger.clone());
        let number = pair_of(info);
        let was_lost = self.index(&info.site).is_some_and(|owner| self.states[owner].was_lost);
        let (key, steps) = {
            let pair = &mut ledger.lock().pairs[number];
            pair.may_be_visible |= commits;
            (pair.key.clone(), pair.saga_steps)
        };
        let (name, owner) = (info.name.clone(), info.site.clone());
        let arguments = format!("{} {key} of {owner}", if commits { "commits" } else { "aborts" });
        self.issue((step, at, arguments.as_str()), |_| true, async move {
            let is_allowed = || owner == cluster.id().as_str() || is_heir(&cluster, &owner);
            let (saga, was_allowed) = (cluster.find_saga(&name, Some(owner.as_str()))?, is_allowed());
            // The last step may have failed, or may not have reached this site.
            let result = if commits { saga.commit_steps(steps).await } else { saga.abort().await };
            if result.as_ref().is_err_and(|error| error.to_string().contains("was retired after it began")) {
                assert!(was_lost, "{owner} was never retired: {result:?}");
                ledger.lock().pairs[number].is_orphaned = true;
            }
            let ended = result?;
            assert!(
                was_allowed || is_allowed(),
                "{} ended {name}, although it is not the heir of {owner}",
                cluster.id()
            );
            if commits {
                let found = tree.get(&key).expect("a committed saga is visible");
                ledger.lock().writes.push(Write::acknowledged(&tree, key, found.version));
            }
            Ok::<_, Error>(ended.state)
        });
    }

    /// Returns the open sagas that a site knows, except those that can only expire.
    pub(super) fn sagas_to_end(&self, at: usize) -> Vec<SagaInfo> {
        let mut sagas = self.cluster(at).open_sagas();
        sagas.retain(|saga| !self.ledger.lock().pairs[pair_of(saga)].is_orphaned);
        sagas
    }

    /// Aborts a site's open sagas. The heir also aborts those of destroyed sites.
    pub(super) fn attend_to_sagas(&mut self, at: usize) {
        for saga in self.sagas_to_end(at) {
            let owner = self.index(&saga.site).expect("a site began it");
            if owner == at {
                self.end_saga(Step::AbortSaga, at, &saga, false);
            } else if !self.members.contains(&owner) && is_heir(&self.cluster(at), &saga.site) {
                self.end_saga(Step::InheritSaga, at, &saga, false);
            }
        }
    }
}

fn is_heir(cluster: &Cluster, site: &str) -> bool {
    cluster.retirements().iter().any(|retired| retired.id == site && retired.heir == cluster.id().as_str())
}

fn pair_of(saga: &SagaInfo) -> usize {
    saga.name.strip_prefix("pair-").and_then(|number| number.parse().ok()).expect("the name of a pair")
}
