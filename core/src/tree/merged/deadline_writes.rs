//! The deadlines that a [`Transaction`] writes, so that a key expires as intended whatever other sites do meanwhile.
//!
//! - A new counter or collection gets a *creation*. It outlasts a deadline that another site gives to its predecessor.
//! - An addition to an expiring key repeats the deadline as a *fallback*, in case another site deletes the key.
//! - The deadline of a plain value names its version. Writing the value again would undo a concurrent put or delete.
//! - Removing such a deadline would bring an expired value back, so that value is *discarded* with it.
//!
//! All four need the tree feature `deadlines`. A tree with one writer has no such races, and does not turn it on.

use std::sync::atomic::Ordering;

use super::edit::Removes;
use super::error::OperationError;
use super::overlay::OpenKey;
use super::transaction::Transaction;
use crate::contract::{Feature, FeatureSet};
use crate::id::Version;
use crate::limits::MAX_KEY_BYTES;
use crate::record::merged::{Contribution, ContributionKind, Deadline, HiddenKey, NEVER, Part};
use crate::tree::store::ValueType;

/// Returns whether a key is short enough to have an own entry.
fn can_have_own_entry(key: &[u8]) -> bool {
    HiddenKey::encoded_len(key, &[]) <= MAX_KEY_BYTES
}

impl Transaction<'_> {
    /// Returns whether a tree with these features uses `deadlines`, or will from the first write that needs it.
    pub(super) fn may_merge_deadlines(&self, features: FeatureSet) -> bool {
        features.contains(Feature::Deadlines)
            || self.context.has_peers.load(Ordering::Acquire) && !self.is_single_writer()
    }

    pub(super) fn merges_deadlines(&self) -> bool {
        self.decision.as_ref().is_some_and(|decision| decision.merges_deadlines)
    }

    /// Lets health report that a concurrent write of another site may be undone, or may remove the deadline.
    fn note_unmerged_deadline(&self, key: &[u8]) {
        if !self.is_single_writer() {
            self.context.unmerged_deadline.lock().get_or_insert_with(|| key.to_vec());
        }
    }

    /// Like [`prepare`](Self::prepare), before an increment or a new element. Also records the deadline that it sees.
    pub(super) fn prepare_addition(
        &mut self,
        key: &[u8],
        open: OpenKey,
        wanted: ValueType,
    ) -> Result<(), OperationError> {
        let Some(before) = self.prepare(key, open, wanted)? else {
            return self.write_implied(open, ContributionKind::CREATION, &[]);
        };
        let has_start = wanted == ValueType::Counter
            && self.overlay.has_plain_entry(open)
            && self.adopt_start(key, open)?;
        // A concurrent put may replace a permanent start value with one that expires.
        match before.deadline_ms.or(has_start.then_some(NEVER)) {
            Some(at_ms) => self.write_implied(open, ContributionKind::FALLBACK, &at_ms.to_le_bytes()),
            None => Ok(()),
        }
    }

    /// Makes the plain value of a key the start of its counter. Returns whether there is such a value, expired or not.
    fn adopt_start(&mut self, key: &[u8], open: OpenKey) -> Result<bool, OperationError> {
        let parts = self.parts(open.place);
        let Some(plain) = parts.plain_at(self.now_ms) else { return Ok(parts.plain.is_some()) };
        // These deadlines belong to a value that no longer exists.
        let has_stale = (parts.has_unnamed_deadline || parts.has_creation) && !parts.has_totals;
        // The value's own deadline hides only that value. Without a fallback, the totals need a copy of it.
        let is_shared =
            self.merges_deadlines() || parts.is_extended || (parts.has_unnamed_deadline && !has_stale);
        if let Some(at_ms) = plain.deadline_ms.filter(|_| !is_shared) {
            let copy = Deadline { at_ms, extends: Some(plain.version) };
            self.note_unmerged_deadline(key);
            self.write_deadline(open, copy, Removes::UnnamedDeadlines)?;
        } else if has_stale {
            self.remove_own(open, Removes::UnnamedDeadlines)?;
        }
        Ok(true)
    }

    /// Replaces all deadlines that this site sees of a key that exists.
    pub(super) fn change_deadline(
        &mut self,
        key: &[u8],
        open: OpenKey,
        at_ms: u64,
    ) -> Result<(), OperationError> {
        let parts = self.parts(open.place);
        let Some(plain) = parts.plain_at(self.now_ms) else {
            if self.merges_deadlines() {
                // A counter may have outlived its start value.
                self.discard_plain(open)?;
            } else {
                self.note_unmerged_deadline(key);
            }
            return self.write_deadline(open, Deadline { at_ms, extends: None }, Removes::Deadlines);
        };
        let (mut named, has_totals) = (plain.version, parts.has_totals);
        let is_extension = at_ms >= parts.plain_until && named != self.version;
        let can_name = is_extension || self.merges_deadlines() && can_have_own_entry(key);
        if !can_name {
            if named != self.version {
                self.note_unmerged_deadline(key);
            }
            let value = self.read_plain(plain.value)?.into_owned();
            self.write_plain(open, Some(&value), (at_ms != NEVER).then_some(at_ms))?;
            if !has_totals {
                return self.remove_own(open, Removes::Deadlines);
            }
            named = self.version;
        }
        self.write_deadline(open, Deadline { at_ms, extends: Some(named) }, Removes::Deadlines)?;
        if has_totals {
            // The named deadline stops counting if a concurrent put replaces the start value.
            self.write_implied(open, ContributionKind::FALLBACK, &at_ms.to_le_bytes())?;
        }
        Ok(())
    }

    pub(super) fn write_deadline(
        &mut self,
        open: OpenKey,
        deadline: Deadline,
        removes: Removes,
    ) -> Result<(), OperationError> {
        let named = deadline.extends.and_then(|_| self.parts(open.place).plain);
        let shortens = named.is_some_and(|plain| deadline.at_ms < plain.deadline_ms.unwrap_or(NEVER));
        let kind = if shortens { ContributionKind::SHORTENED } else { ContributionKind::DEADLINE };
        self.write_own(open, removes, Contribution::new(kind, self.version, deadline.encode(&mut [0; 24])))
    }

    /// Writes a creation or a fallback, if the tree uses them.
    fn write_implied(
        &mut self,
        open: OpenKey,
        kind: ContributionKind,
        value: &[u8],
    ) -> Result<(), OperationError> {
        if !self.merges_deadlines() {
            return Ok(());
        }
        self.write_own(open, Removes::Nothing, Contribution::new(kind, self.version, value))
    }

    /// Deletes the plain value of a key, if it has one, because it has expired or another type hides it.
    pub(super) fn discard_plain(&mut self, open: OpenKey) -> Result<(), OperationError> {
        match self.parts(open.place).plain.map(|plain| plain.version) {
            Some(version) if self.merges_deadlines() && version != self.version => {
                self.discard(open, version)
            }
            Some(_) => self.write_plain(open, None, None),
            None => Ok(()),
        }
    }

    /// Deletes the plain value with this version. An ordinary tombstone would also win against a concurrent put.
    pub(super) fn discard(&mut self, open: OpenKey, version: Version) -> Result<(), OperationError> {
        self.overlay.hide_plain(self.state, open, self.version);
        let discard = Contribution::new(ContributionKind::DISCARD, version, &[]).removed_by(self.version);
        self.write_own(open, Removes::Nothing, discard)
    }

    fn write_own(
        &mut self,
        open: OpenKey,
        removes: Removes,
        written: Contribution<'_>,
    ) -> Result<(), OperationError> {
        let own = self.overlay.hidden_entry(self.state, open, Part::Own, &[]);
        self.edit(own, removes, Some(written))
    }
}
