//! Changes a tree's interest, the key prefixes that it stores, at run time.

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::TreeName;
use tidewire_core::random::Random;
use tidewire_core::record::Interest;
use tidewire_core::tree::Tree;

use crate::cluster::handle::Cluster;
use crate::cluster::peers::links::Links;
use crate::status::{HealthProblem, ProblemSubject, problem_kinds};

impl Links {
    /// Sets a tree's interest and returns whether it changed. The tree's links are closed and then reopened, because
    /// both sides had agreed on the old interest.
    ///
    /// # Errors
    /// Fails like [`Applier::hold`](tidewire_applier::Applier::hold). The links are reopened in any case.
    pub(in crate::cluster) async fn hold(
        &self,
        tree: &TreeName,
        interest: Interest,
        random: &Random,
    ) -> Result<bool, Error> {
        let _one = self.changing.lock().await;
        let enrolled =
            self.state.lock().trees.get(tree).cloned().ok_or_else(|| {
                Error::new(ErrorKind::NotFound, format!("tree {tree} is not being replicated"))
            })?;
        if enrolled.tree.interest() == interest {
            return Ok(false);
        }
        self.end_shippers_of(tree).await;
        let held = enrolled.applier.hold(interest).await;
        if !self.is_stopping() {
            self.start_missing(random).await?;
        }
        held.map(|()| true)
    }
}

impl Cluster {
    /// Returns a health problem for each tree whose keys are being removed.
    pub(in crate::cluster) fn dropping(&self) -> Vec<HealthProblem> {
        let describe = |tree: &Tree| {
            let (name, held) = (&tree.identity().tree, tree.interest());
            let description = format!(
                "tree {name}: keys outside {held} are being dropped; its links are paused until that is done"
            );
            HealthProblem::new(problem_kinds::DROPPING_KEYS, ProblemSubject::of_tree(name), description)
        };
        self.trees().iter().filter(|tree| tree.is_dropping()).map(describe).collect()
    }
}
