//! Lists, accepts and stores the [`Findings`] of sinks, and exchanges their marks and risks with the other sites.

use tidewire_core::error::Error;
use tidewire_core::id::SinkName;
use tidewire_core::sink::causes::LATE_WRITES;
use tidewire_core::sink::{Findings, stored_promise_key};
use tidewire_core::tree::Tree;

use super::marks::exchange_marks;
use super::risks::{attach_risks, exchange_risks};
use super::{SinkKey, Sinks};
use crate::cluster::findings::{Accepting, FindingSource};
use crate::status::{HealthProblem, causes};

impl FindingSource for Sinks {
    fn list(&self) -> Vec<HealthProblem> {
        let catalogue = causes::all().collect::<Vec<_>>();
        let (running, mut problems) = (self.running.lock().clone(), Vec::new());
        for (place, handle) in &running {
            let found = self.prefix_problem(place).into_iter().chain(handle.findings().problems(&catalogue));
            problems.extend(
                found.filter(|problem| problem.has_cause(&LATE_WRITES) || handle.check_owner().is_ok()),
            );
            problems.extend(handle.doubts());
        }
        problems
    }

    fn accept<'a>(&'a self, problem: &'a HealthProblem) -> Accepting<'a> {
        Box::pin(async move {
            let HealthProblem { id, subject, .. } = problem;
            let (Some(tree), Some(name)) = (self.trees.tree_of(problem), subject.sink.as_deref()) else {
                return Ok(false);
            };
            let place = (tree.identity().tree.clone(), SinkName::new(name)?);
            if self.prefix_problem(&place).is_some_and(|current| current.id == *id) {
                return self.settle_prefixes(&place).await.map(|()| true);
            }
            if self.handle(&place.0, &place.1)?.accept_doubt(id).await? {
                return Ok(true);
            }
            let (catalogue, mut is_accepted) = (causes::all().collect::<Vec<_>>(), false);
            self.update_findings(&place, |findings| is_accepted = findings.accept(id, &catalogue)).await?;
            self.share_findings(&tree).await;
            Ok(is_accepted)
        })
    }
}

impl Sinks {
    /// Returns the notices that end with their conditions, for the sinks that this site delivers.
    pub(super) fn standing_notices(&self) -> Vec<HealthProblem> {
        let running = self.running.lock().clone();
        let delivering = running.values().filter(|handle| handle.check_owner().is_ok());
        delivering.flat_map(|handle| handle.findings().standing_notices()).collect()
    }

    /// Returns the findings of a sink, unless it was removed.
    pub(super) async fn load_findings(&self, (tree, name): &SinkKey) -> Result<Option<Findings>, Error> {
        let Ok(handle) = self.handle(tree, name) else { return Ok(None) };
        let findings = handle.findings().clone();
        if !findings.is_loaded() {
            findings.load(&self.context.meta.get(&stored_promise_key(tree, name)).await?.unwrap_or_default());
        }
        Ok(Some(findings))
    }

    /// Applies `change` to the findings of a sink, and stores them if they have changed.
    pub(super) async fn update_findings(
        &self,
        place: &SinkKey,
        change: impl FnOnce(&Findings),
    ) -> Result<(), Error> {
        let _one = self.gaps.storing_findings.lock().await;
        let Some(findings) = self.load_findings(place).await? else { return Ok(()) };
        change(&findings);
        findings.store(self.context.meta.as_ref(), stored_promise_key(&place.0, &place.1)).await
    }

    /// Stores the findings of a tree's sinks, and exchanges them with the other sites. The next call repeats what has
    /// failed.
    pub(super) async fn share_findings(&self, tree: &Tree) {
        let (mut marks, mut risks, mut outcomes) = (Vec::<String>::new(), Vec::<String>::new(), Vec::new());
        let names = self.of_tree(&tree.identity().tree);
        for name in names {
            let place = (tree.identity().tree.clone(), name);
            let status = self.handle(&place.0, &place.1).ok().and_then(|handle| handle.ownership());
            let has_owner = status.is_some();
            let exchange = |findings: &Findings| {
                let Some(status) = status else { return };
                marks.extend(exchange_marks(tree, &place.1, &status, findings));
                risks.extend(exchange_risks(tree, &place.1, &status, findings));
            };
            let failure = self.update_findings(&place, exchange).await.err();
            outcomes.push((place, has_owner, failure.map(|error| format!("cannot be stored: {error}"))));
        }
        // The risks come first, because the size of a report is limited.
        let attached = attach_risks(tree, &risks).and(self.attach_marks(tree, &marks));
        let unshared = attached.err().map(|error| format!("cannot be shared with its other sites: {error}"));
        for (place, has_owner, unstored) in outcomes {
            self.note_outcome(&place, unstored.or_else(|| unshared.clone().filter(|_| has_owner)));
        }
    }

    /// Remembers a failure until an attempt succeeds, and logs the first one.
    fn note_outcome(&self, place: &SinkKey, failure: Option<String>) {
        let mut failures = self.gaps.unsaved_findings.lock();
        let Some(failure) = failure else {
            failures.remove(place);
            return;
        };
        if !failures.contains_key(place) {
            tracing::warn!(tree = %place.0, sink = %place.1, "the marks and risks of a sink {failure}; retrying");
        }
        failures.insert(place.clone(), failure);
    }
}
