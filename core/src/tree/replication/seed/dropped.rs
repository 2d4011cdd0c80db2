//! Updates the list of dropped writes from a seed. The sender's dropped writes are added, and writes whose outcome the
//! sender knows are removed.
//!
//! The list also records the writes of a sealed origin that a widened interest went without. This site filtered them out
//! and the sender never got them, so it covers them but cannot tell whether they were deleted. They are stored as an open
//! span, which begins after the sender's frontier and ends with the highest HLC. A seed for the added keys lists that
//! span up to the last write that this site covers.

use super::Seeds;
use super::record::SeedRecord;
use super::rules::MergeRules;
use crate::contract::Progress;
use crate::dead_letters::{Dropped, DroppedWrites};
use crate::error::Error;
use crate::id::{ClusterId, Hlc, OriginTag, Version};
use crate::record::Interest;
use crate::tree::write::loss_causes;

/// Returns the end of an origin's open span.
fn open_end(origin: OriginTag) -> Version {
    Version { hlc: Hlc::MAX, origin }
}

impl Seeds<'_> {
    /// Adds the writes that the seed covers but does not contain. This runs before the seed is imported, so after a
    /// crash the list may have extra entries but never too few.
    pub(super) async fn take_dropped(self, rules: &MergeRules) -> Result<(), Error> {
        let Some(letters) = &self.tree.0.letters else { return Ok(()) };
        let mut forgone = DroppedWrites::default();
        for owed in self.book.owes(&rules.theirs.watermarks).iter().filter(|owed| owed.origin != rules.own) {
            forgone.insert_span(owed.origin, rules.theirs.frontier.get(owed.origin).next(), Hlc::MAX);
        }
        letters.dropped().change(|list| list.join(&forgone, |_| true)).await?;
        let before = letters.dropped().get().len();
        let lacking = |dropped: Dropped<'_>| {
            rules.dropped_here.lists(dropped)
                || !rules.covers_dropped(&rules.mine, dropped)
                || self.may_have_filtered_out(rules, dropped)
        };
        // After a restore, the sender also lists the writes of the backup that are dead letters there.
        let is_kept = |dropped: Dropped<'_>| {
            matches!(dropped, Dropped::Write(version, _) if version.origin == rules.own)
                && !self.applied.read().lacks(dropped)
        };
        let is_new = |dropped: Dropped<'_>| lacking(dropped) && !is_kept(dropped);
        let mut inherited = rules.dropped_there.clone();
        inherited.retain(|dropped| is_new(dropped) && !rules.dropped_here.lists(dropped));
        self.tree.tell_sinks_of_seed(&inherited).await?;
        self.note_inherited_drops(inherited).await?;
        letters.dropped().change(|list| list.join(&rules.dropped_there, is_new)).await?;
        let more = letters.dropped().get().len().saturating_sub(before);
        if more > 0 {
            tracing::warn!(
                tree = %self.identity.tree,
                writes = more,
                "the sender of a seed had dropped writes, so this site lacks them too; run `tidewire verify --repair` with a site that has them"
            );
        }
        Ok(())
    }

    /// Durably notes the loss. This must precede the change of the list, after which the writes no longer count as new.
    async fn note_inherited_drops(self, mut inherited: DroppedWrites) -> Result<(), Error> {
        inherited.retain(|dropped| self.applied.read().lacks(dropped));
        if inherited.is_empty() {
            return Ok(());
        }
        self.tree.loss_notes().note(loss_causes::INHERITED_DROP.id, || {
            let Some((_, key)) = inherited.writes().next() else {
                return "their keys are unknown".to_owned();
            };
            let others = if inherited.len() > 1 { " and others" } else { "" };
            format!("\"{}\"{others}", key.escape_ascii())
        });
        self.tree.loss_notes().store().await
    }

    /// Returns whether a write may belong to the keys that this seed adds to the interest. This site then lacks it even
    /// if it covers it.
    fn may_have_filtered_out(self, rules: &MergeRules, dropped: Dropped<'_>) -> bool {
        match dropped {
            Dropped::Write(_, key) => !SeedRecord::is_whole(rules.widening.as_ref(), key),
            Dropped::Until(last) => {
                rules.widening.is_some() && (last.origin != rules.own || !self.book.never_narrowed())
            }
        }
    }

    /// Replaces the open spans in `list` with the writes that this site covers according to `progress` and may lack
    /// within `interest`.
    pub(in crate::tree::replication) fn close_spans(
        self,
        list: &mut DroppedWrites,
        progress: &Progress,
        interest: &Interest,
    ) {
        for origin in self.book.forgone_within(interest) {
            // Earlier releases did not record where the missing writes begin.
            let first = list.span_start(open_end(origin)).unwrap_or(Hlc::ZERO);
            let marks = progress.watermarks.origin(origin).into_iter().flat_map(|marks| marks.iter());
            let last = marks.map(|(_, mark)| mark.hlc).fold(progress.frontier.get(origin), Hlc::max);
            list.insert_span(origin, first, last);
        }
        list.retain(|dropped| !matches!(dropped, Dropped::Until(last) if last.hlc == Hlc::MAX));
    }

    /// Removes the open span of a returning site. Call this once the seed record shows the keys as incomplete again. The
    /// span applies to all keys, so it would let the next seed restore deleted keys that this site has always held.
    pub(super) async fn remove_open_span(self, cluster: &ClusterId) -> Result<(), Error> {
        let Some(letters) = &self.tree.0.letters else { return Ok(()) };
        let (origin, open) = (cluster.tag(), Dropped::Until(open_end(cluster.tag())));
        letters.dropped().change(|list| list.retain(|dropped| dropped != open)).await?;
        let mut left = letters.dropped().get();
        left.retain(|dropped| matches!(dropped, Dropped::Until(last) if last.origin == origin));
        let accepted = letters.accepted_drops().get();
        left.retain(|dropped| !accepted.lists(dropped));
        if !left.is_empty() {
            tracing::warn!(
                tree = %self.identity.tree,
                %cluster,
                "this site may lack writes of the returning site that it will not send again; reseed from it"
            );
            let describe = || format!("those of {cluster}, which has returned and will not send them again");
            self.tree.loss_notes().note(loss_causes::INHERITED_DROP.id, describe);
            self.tree.loss_notes().store().await?;
        }
        Ok(())
    }

    /// Removes the writes that the sender had or knows to be deleted.
    pub(super) async fn settle_dropped(self, rules: &MergeRules) {
        let Some(letters) = &self.tree.0.letters else { return };
        let settled = letters.dropped().change(|list| {
            list.retain(|dropped| {
                rules.dropped_there.lists(dropped) || !rules.covers_dropped(&rules.theirs, dropped)
            });
        });
        // A listed key leaves the dropped deletes when it is gone, but only a seed can end a span.
        let spans = letters.dropped_deletes().change(|list| {
            list.retain(|delete| {
                matches!(delete, Dropped::Write(..))
                    || rules.dropped_there.lists(delete)
                    || !rules.covers_dropped(&rules.theirs, delete)
            });
        });
        if let Err(error) = settled.await.and(spans.await) {
            tracing::warn!(
                tree = %self.identity.tree,
                %error,
                "cannot store the list of dropped writes; it still lists some writes that this site has"
            );
        }
    }
}
