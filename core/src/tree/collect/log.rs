//! Follows the log of a collected tree.

use super::batch::Draft;
use super::{CopyActivity, TreeCopier};
use crate::contract::{Change, decode_records};
use crate::error::Error;
use crate::feed::{Batch, FeedError, FeedReader};
use crate::id::{Incarnation, OriginTag, Version};
use crate::record::Kind;
use crate::tree::formats::stream_keys::parse_item;

impl TreeCopier<'_> {
    /// Copies the log, and compares the trees when that is due, until the reader fails.
    pub(super) async fn follow(&mut self, mut reader: Box<dyn FeedReader>) -> Result<(), FeedError> {
        let mut is_shown = false;
        loop {
            if !is_shown && reader.cursor().lsn >= self.pair.tree.0.applied.shown().next_lsn {
                self.show(CopyActivity::Following);
                is_shown = true;
            }
            let copied = tokio::select! { biased;
                _turn = self.comparison_due() => {
                    is_shown = false;
                    self.compare().await
                }
                batch = reader.next() => {
                    let copied = self.copy_batch(&batch?).await;
                    if copied.is_ok() && !std::mem::replace(&mut is_shown, true) {
                        self.show(CopyActivity::Following);
                    }
                    copied
                }
            };
            copied.map_err(FeedError::Failed)?;
        }
    }

    pub(super) fn log_of(&self, origin: OriginTag) -> Incarnation {
        let known = self.pair.tree.0.known.get();
        known.incarnation_of(origin).unwrap_or(known.incarnation)
    }

    pub(super) fn is_copied(&self, write: Version) -> bool {
        self.position.covers(write, self.log_of(write.origin))
    }

    /// Returns the changes of keys that took effect, and the records of items, in the order of the log.
    async fn changes_in(&self, batch: &Batch) -> Result<Vec<Change>, Error> {
        let from = batch.start().lsn;
        let mut changes = self.pair.tree.held_changes(batch, from).fetch_all().await?;
        // These are the values that have survived a range delete, which the copy keeps anyway.
        changes.retain(|change| change.dot.is_some());
        for framed in batch.groups().iter().flat_map(|group| group.blocks()) {
            decode_records(
                framed,
                Incarnation::ZERO,
                batch,
                from,
                |_, key| parse_item(key).is_some(),
                &mut changes,
            );
        }
        changes.sort_by_key(|change| change.lsn);
        Ok(changes)
    }

    async fn copy_batch(&mut self, batch: &Batch) -> Result<(), Error> {
        let (changes, before) = (self.changes_in(batch).await?, self.position.clone());
        // The last write waits for the offsets, so that they need no batch of their own.
        let mut last = None;
        for changes in changes.chunk_by(|left, right| left.version == right.version) {
            let write = changes[0].version;
            if self.is_copied(write) {
                continue;
            }
            if let Some((draft, write)) = last.take() {
                self.send(draft, Some(write)).await?;
            }
            let draft = self.draft_of(changes).await?;
            self.position.pass(write, self.log_of(write.origin));
            last = (!draft.is_empty()).then_some((draft, write));
        }
        for framed in batch.groups().iter().flat_map(|group| group.blocks()) {
            let origin = framed.block.origin();
            let log = self.log_of(origin);
            self.position.pass(Version { hlc: framed.block.last_hlc(), origin }, log);
            framed
                .block
                .runs()
                .for_each(|run| self.position.pass_offsets(origin, log, run.partition, run.end()));
        }
        match last {
            Some((draft, write)) => self.send(draft, Some(write)).await,
            None if self.position != before => self.send(Draft::default(), None).await,
            None => Ok(()),
        }
    }

    /// Builds the batch for the changes of one write.
    async fn draft_of(&mut self, changes: &[Change]) -> Result<Draft, Error> {
        let mut draft = Draft::default();
        let is_item = |change: &Change| parse_item(&change.key).is_some();
        for range in changes.iter().filter(|change| self.terms.deletes && !is_item(change)) {
            if let Some(end) = &range.end_key {
                self.delete_range(&mut draft, &range.key, end).await?;
            }
        }
        for change in changes.iter().filter(|change| change.end_key.is_none()) {
            let Change { key, value, version, merged, .. } = change;
            let deadline_ms = change.deadline_ms.or(merged.as_ref().and_then(|it| it.collection_deadline_ms));
            match change.kind {
                Kind::Set if is_item(change) => self.append(&mut draft, *version, key, value)?,
                _ if is_item(change) || self.is_outdated(change) => {}
                // Its elements have no change of their own when they expire.
                Kind::Set if merged.as_ref().is_some_and(|it| it.describes_collection()) => {
                    self.note_deadline(deadline_ms);
                }
                Kind::Set => self.put(&mut draft, key, value.clone(), deadline_ms)?,
                _ => self.delete(&mut draft, key),
            }
        }
        Ok(draft)
    }

    /// Returns whether a newer write of the key was copied. A former owner may have received the two in the other order.
    fn is_outdated(&self, change: &Change) -> bool {
        if change.merged.is_some() || self.position.last_writes().all(|(last, _)| last < change.version) {
            return false;
        }
        let newest = self.pair.tree.0.applied.read().find(&change.key).map(|entry| entry.version);
        newest.is_some_and(|newest| newest > change.version && self.is_copied(newest))
    }
}
