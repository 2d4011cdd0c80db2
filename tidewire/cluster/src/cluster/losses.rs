//! Ends the reports of lost data, once an operator has accepted the loss. No restart or handover does that.

use tidewire_core::error::{Error, ErrorKind};

use super::handle::Cluster;
use crate::status::HealthProblem;

impl Cluster {
    /// Continues without the data that health reports as lost, and returns the problems that this has ended.
    ///
    /// These are `log_shortened` and `batch_incomplete` of one tree. Without a tree, they are those of all trees, and
    /// `metadata_lost`. Afterwards a backup may replace an earlier one that still has the data.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such tree, `Corrupt` if it is damaged, and `Unavailable` if the decision cannot
    /// be stored.
    pub async fn accept_loss(&self, tree: Option<&str>) -> Result<Vec<HealthProblem>, Error> {
        let mut accepted = Vec::new();
        let mut note = |problem: HealthProblem| {
            tracing::warn!(kind = %problem.kind, loss = %problem.description, "an operator has accepted a loss");
            accepted.push(problem);
        };
        let trees = if let Some(name) = tree {
            self.0.check_intact(name)?;
            let missing = || Error::new(ErrorKind::NotFound, format!("no tree {name:?} on {}", self.id()));
            vec![self.find_tree(name).ok_or_else(missing)?]
        } else {
            let meta = self.0.meta.store();
            self.0.directory.accept_lost_metadata(meta.as_ref()).await?.into_iter().for_each(&mut note);
            self.trees()
        };
        for tree in &trees {
            self.0.log_ends.accept(tree, self.0.meta.store().as_ref()).await?.into_iter().for_each(&mut note);
            self.accept_split_batches(tree).await?.into_iter().for_each(&mut note);
        }
        Ok(accepted)
    }
}
