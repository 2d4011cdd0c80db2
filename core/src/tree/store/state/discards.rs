//! Applies *discards* to a [`State`]: deletes of one version of a plain value, which travel in the key's own entry.
//!
//! The tombstone gets the version of the value and wins the tie, so a concurrent put survives. The discard stays in the
//! own entry like any removed contribution, and tells when the tombstone was really written.

use super::State;
use crate::id::{Lsn, Version};
use crate::record::merged::{Contribution, HiddenKey, discards};
use crate::tree::store::entry::NewEntry;

impl State {
    /// Deletes the plain value that a record of a hidden key discards, if any. Returns whether that changed the state.
    pub(super) fn apply_discards(&mut self, hidden_key: &[u8], record: &[u8], lsn: Lsn) -> bool {
        let Some(version) = discards(record).map(|discard| discard.version()).max() else { return false };
        let Some(HiddenKey { key, .. }) = HiddenKey::parse(hidden_key) else { return false };
        // Without causal order, the value itself may still be on its way.
        let wins = self.find(&key).is_none_or(|entry| (entry.version, !entry.is_live()) < (version, true));
        if wins {
            self.overwrite(&NewEntry::new(&key, None, None, version, lsn));
        }
        wins
    }

    /// Returns the discard of the plain value with this version, unless there is none or it was reaped.
    pub(in crate::tree) fn discard_of(&self, key: &[u8], version: Version) -> Option<Contribution<'_>> {
        let own = self.is_merged(key).then(|| self.parts(key).own)?;
        discards(own).find(|discard| discard.version() == version)
    }
}
