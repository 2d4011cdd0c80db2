//! [`RepeatRule`]: decides which site writes the removal point of a live total again, and when. Does no I/O.

use std::collections::BTreeSet;

use crate::id::{Hlc, OriginTag};
use crate::record::merged::Contribution;

/// Returns whether a contribution is a live total whose own site has not yet written its removal point. Some sites may
/// have the total without that point.
pub(super) fn has_unconfirmed_removal(total: &Contribution<'_>) -> bool {
    // A removal that a seed has inferred carries the version of the value itself.
    total.removal.is_some_and(|removal| removal.by.origin != total.site || removal.by.hlc <= removal.up_to)
        && total.instance.is_some()
        && total.is_live()
}

/// The knowledge with which a site decides whether to repeat an unconfirmed removal point.
#[derive(Clone, Debug, Default)]
pub(in crate::tree) struct RepeatRule {
    pub(in crate::tree) own: OriginTag,
    /// The members that receive this site's writes, and so can confirm a repetition.
    pub(in crate::tree) confirming: BTreeSet<OriginTag>,
    /// The time at which the tree was opened, or a site was last sealed.
    pub(in crate::tree) last_seal: Hlc,
    /// The sites have had time to confirm the removals up to this HLC.
    pub(in crate::tree) overdue: Hlc,
}

impl RepeatRule {
    /// Returns the rule that covers only the totals of `own`.
    pub(in crate::tree) fn own_totals(own: OriginTag) -> Self {
        Self { own, ..Self::default() }
    }

    /// Returns whether this site has to repeat the removal point of a contribution, now or later.
    ///
    /// If no confirmation can come, the removal only has to be newer than the total and than the last seal. A site that
    /// reaps it before it gets the total then treats the total as stale.
    pub(super) fn is_open(&self, total: &Contribution<'_>) -> bool {
        let may_be_confirmed = total.site == self.own || self.confirming.contains(&total.site);
        has_unconfirmed_removal(total)
            && (may_be_confirmed
                || total.removal.is_some_and(|removal| removal.by.hlc < total.hlc.max(self.last_seal)))
    }

    /// Returns whether this site has to repeat it now. The total's own site does so at once, which confirms it. The
    /// others leave it time for that, because a concurrent repetition can replace the confirmation.
    pub(in crate::tree) fn is_due(&self, total: &Contribution<'_>) -> bool {
        self.is_open(total)
            && (total.site == self.own || total.removal.is_some_and(|removal| removal.by.hlc <= self.overdue))
    }
}
