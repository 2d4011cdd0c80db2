//! Stores the [`Findings`] of sinks, and exchanges their marks and risks with the other sites.

use tidewire_core::error::Error;
use tidewire_core::sink::{Findings, stored_promise_key};
use tidewire_core::tree::Tree;

use super::marks::exchange_marks;
use super::risks::{attach_risks, exchange_risks};
use super::{SinkKey, Sinks};
use crate::cluster::peers::links::Links;

impl Sinks {
    /// Applies `change` to the findings of a sink, and stores them if they have changed.
    pub(super) async fn update_findings(
        &self,
        (tree, name): &SinkKey,
        change: impl FnOnce(&Findings),
    ) -> Result<(), Error> {
        let _one = self.gaps.storing_findings.lock().await;
        let Ok(handle) = self.handle(tree, name) else { return Ok(()) };
        let (findings, key) = (handle.findings(), stored_promise_key(tree, name));
        if !findings.is_loaded() {
            findings.load(&self.meta.get(&key).await?.unwrap_or_default());
        }
        change(findings);
        findings.store(self.meta.as_ref(), key).await
    }

    /// Stores the findings of a tree's sinks, and exchanges them with the other sites. The next call repeats what has
    /// failed.
    pub(super) async fn share_findings(&self, tree: &Tree, links: &Links) {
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
        let attached = attach_risks(tree, &risks).and(self.attach_marks(tree, &marks, links));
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
