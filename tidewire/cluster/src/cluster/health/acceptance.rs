//! Lists the possible losses of all components, and ends the reports that an operator has accepted.

use std::sync::Arc;

use tidewire_core::error::{Error, ErrorKind};

use super::losses::{DroppedLetters, LostMetadata, NotedLosses};
use crate::cluster::Cluster;
use crate::cluster::findings::FindingSource;
use crate::cluster::site::parts::Inner;
use crate::status::{HealthProblem, ProblemSeverity, problem_kinds};

/// The sources of the losses that [`Cluster::accept_loss`] covers.
fn of_trees(site: &Inner) -> [Arc<dyn FindingSource>; 5] {
    [
        Arc::new(LostMetadata(site.context.clone())),
        site.log_ends.clone(),
        site.batches.clone(),
        Arc::new(DroppedLetters(site.trees.clone())),
        Arc::new(NotedLosses(site.trees.clone())),
    ]
}

/// Returns every component that records possible losses.
fn all_sources(site: &Inner) -> Vec<Arc<dyn FindingSource>> {
    let mut sources = Vec::from(of_trees(site));
    #[cfg(feature = "server")]
    sources.push(site.backups.clone());
    let others: [Arc<dyn FindingSource>; 5] = [
        site.recovery.clone(),
        site.links.clone(),
        site.rolled_back.clone(),
        site.sinks.clone(),
        site.sources.clone(),
    ];
    sources.extend(others);
    sources
}

/// Returns the open findings of a site.
pub(super) fn findings(cluster: &Cluster) -> Vec<HealthProblem> {
    all_sources(&cluster.0).iter().flat_map(|source| source.list()).collect()
}

/// The description stays out of the log, because it may name keys.
fn logged(problem: HealthProblem) -> HealthProblem {
    let HealthProblem { id, cause, subject, .. } = &problem;
    tracing::info!(id, cause, tree = subject.tree, sink = subject.sink, "an operator has accepted a report");
    problem
}

impl Cluster {
    /// Ends the report of one possible loss, or acknowledges a notice, and returns it. `id` is that of one of the
    /// [`problems`](Self::problems). This changes no data, and outlasts restarts.
    ///
    /// # Errors
    /// Returns `NotFound` if no problem has this ID, for example because the loss has occurred again since it was listed.
    /// Returns `Conflict` if the problem has to be fixed instead, and `Unavailable` if the decision cannot be stored.
    pub async fn accept_problem(&self, id: &str) -> Result<HealthProblem, Error> {
        let find = |problems: Vec<HealthProblem>| problems.into_iter().find(|problem| problem.id == id);
        let missing = || {
            let message = format!(
                "site {} has no problem with the ID {id:?}; it is mistyped, has ended, has occurred again under a new \
                 ID, or belongs to another site; run `tidewire problems` for the current list",
                self.id()
            );
            Error::new(ErrorKind::NotFound, message)
        };
        let problem = find(self.problems()).ok_or_else(missing)?;
        for source in all_sources(&self.0) {
            if find(source.list()).is_some() {
                return source.accept(&problem).await?.then(|| logged(problem)).ok_or_else(missing);
            }
        }
        // A finding that has changed just now must not pass for a standing notice.
        find(self.problems()).ok_or_else(missing)?;
        // Other sites keep reporting rival homes for a day, so this site can only acknowledge them.
        let is_standing =
            problem.severity == ProblemSeverity::Notice || problem.is(problem_kinds::RIVAL_HOMES);
        if !is_standing || problem.blocks_readiness {
            let message =
                format!("{id} cannot be accepted, because it lasts as long as its cause: {problem}");
            return Err(Error::new(ErrorKind::Conflict, message));
        }
        self.0.health.notices.acknowledge(self.0.context.meta.as_ref(), id).await?;
        Ok(logged(problem))
    }

    /// Accepts all reported losses of a tree's own data at once, and returns them. Without a tree, this covers all trees and
    /// the site's metadata. Afterwards a backup may replace an earlier one that still has the data.
    ///
    /// The reports of sinks, sources, mailboxes and rolled-back items stay. [`accept_problem`](Self::accept_problem) ends any one report.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such tree, `Corrupt` if it is damaged, and `Unavailable` if the decision cannot
    /// be stored.
    pub async fn accept_loss(&self, tree: Option<&str>) -> Result<Vec<HealthProblem>, Error> {
        if let Some(name) = tree {
            self.0.trees.check_intact(name)?;
            let missing = || Error::new(ErrorKind::NotFound, format!("no tree {name:?} on {}", self.id()));
            self.find_tree(name).ok_or_else(missing)?;
        }
        let mut accepted = Vec::new();
        for source in of_trees(&self.0) {
            let is_meant =
                |problem: &HealthProblem| tree.is_none() || problem.subject.tree.as_deref() == tree;
            for listed in source.list().into_iter().filter(is_meant) {
                // It may have occurred again, under another ID, while the previous decision was being stored.
                let is_same =
                    |now: &HealthProblem| now.cause == listed.cause && now.subject == listed.subject;
                if let Some(problem) = source.list().into_iter().find(is_same)
                    && source.accept(&problem).await?
                {
                    accepted.push(logged(problem));
                }
            }
        }
        Ok(accepted)
    }
}
