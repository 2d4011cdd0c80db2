//! What a seed changes in the list of dropped writes: the giver's entries come with it, and those of which the giver knows
//! what became of them go.

use super::rules::MergeRules;
use crate::dead_letters::Dropped;
use crate::error::Error;
use crate::tree::Tree;

impl Tree {
    /// Lists what will be covered here with the seed, and does not come with it. Before the seed is taken over: after a
    /// crash in between the list has too much, never too little.
    pub(super) async fn take_dropped(&self, rules: &MergeRules) -> Result<(), Error> {
        let Some(letters) = &self.0.letters else { return Ok(()) };
        let before = letters.dropped().get().len();
        let lacking = |dropped: Dropped<'_>| {
            rules.dropped_here.lists(dropped) || !rules.covers_dropped(&rules.mine, dropped)
        };
        letters.dropped().change(|list| list.join(&rules.dropped_there, lacking)).await?;
        let more = letters.dropped().get().len().saturating_sub(before);
        if more > 0 {
            tracing::warn!(tree = %self.0.identity.tree, writes = more, "the giver of a snapshot had dropped writes, which are missing here now; a snapshot of a cluster that has them brings them");
        }
        Ok(())
    }

    /// Takes off the list what the giver had, or knows to be deleted.
    pub(super) async fn settle_dropped(&self, rules: &MergeRules) {
        let Some(letters) = &self.0.letters else { return };
        let settled = letters.dropped().change(|list| {
            list.retain(|dropped| {
                rules.dropped_there.lists(dropped) || !rules.covers_dropped(&rules.theirs, dropped)
            });
        });
        if let Err(error) = settled.await {
            tracing::warn!(tree = %self.0.identity.tree, %error, "the list of dropped writes cannot be stored; it goes on naming some that are here");
        }
    }
}
