//! Changes a tree's interest, the key prefixes that it stores, at run time.

use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::TreeName;
use tidewire_core::random::Random;
use tidewire_core::record::Interest;

use crate::cluster::handle::Cluster;
use crate::cluster::peers::links::Links;

impl Links {
    /// Has a tree hold these keys from now on; says whether it held others before. Its links rest meanwhile, both ways,
    /// and begin anew with the new keys: both sides had agreed on the old ones.
    ///
    /// # Errors
    /// As [`Applier::hold`](tidewire_applier::Applier::hold); the links begin anew in any case.
    pub(in crate::cluster) async fn hold(
        &self,
        tree: &TreeName,
        interest: Interest,
        random: &Random,
    ) -> Result<bool, Error> {
        let _one = self.changing.lock().await;
        let enrolled = self.state.lock().trees.get(tree).cloned().ok_or_else(|| {
            Error::new(ErrorKind::NotFound, format!("tree {tree} does not take part in the exchange"))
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
    /// One reason for each tree whose keys are being removed.
    pub(in crate::cluster) fn dropping(&self) -> Vec<String> {
        let dropping = self.trees().into_iter().filter(|tree| tree.is_dropping());
        dropping
            .map(|tree| {
                let (name, held) = (&tree.identity().tree, tree.interest());
                format!("tree {name}: only {held} is held from now on, other keys are being dropped; its links rest until then")
            })
            .collect()
    }
}
