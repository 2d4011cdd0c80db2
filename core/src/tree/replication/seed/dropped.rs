//! Updates the list of dropped writes from a seed. The sender's dropped writes are added, and writes whose outcome the
//! sender knows are removed.

use super::rules::MergeRules;
use crate::dead_letters::Dropped;
use crate::error::Error;
use crate::tree::Tree;

impl Tree {
    /// Adds the writes that the seed covers but does not contain. This runs before the seed is imported, so after a
    /// crash the list may have extra entries but never too few.
    pub(super) async fn take_dropped(&self, rules: &MergeRules) -> Result<(), Error> {
        let Some(letters) = &self.0.letters else { return Ok(()) };
        let before = letters.dropped().get().len();
        let lacking = |dropped: Dropped<'_>| {
            rules.dropped_here.lists(dropped) || !rules.covers_dropped(&rules.mine, dropped)
        };
        letters.dropped().change(|list| list.join(&rules.dropped_there, lacking)).await?;
        let more = letters.dropped().get().len().saturating_sub(before);
        if more > 0 {
            tracing::warn!(
                tree = %self.0.identity.tree,
                writes = more,
                "the sender of a seed had dropped writes, so this site lacks them too; reseed from a site that has them"
            );
        }
        Ok(())
    }

    /// Removes the writes that the sender had or knows to be deleted.
    pub(super) async fn settle_dropped(&self, rules: &MergeRules) {
        let Some(letters) = &self.0.letters else { return };
        let settled = letters.dropped().change(|list| {
            list.retain(|dropped| {
                rules.dropped_there.lists(dropped) || !rules.covers_dropped(&rules.theirs, dropped)
            });
        });
        if let Err(error) = settled.await {
            tracing::warn!(
                tree = %self.0.identity.tree,
                %error,
                "cannot store the list of dropped writes; it still lists some writes that this site has"
            );
        }
    }
}
