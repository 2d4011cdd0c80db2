//! Notices when an item of a key stream gets a second value, which the readers that have passed it never see.

use super::bounds::{KeyIndex, Known};
use super::registry::KeyStreams;
use crate::id::Version;
use crate::record::{Group, Kind};
use crate::tree::store::State;
use crate::tree::streams::Streams;
use crate::tree::write::loss_causes;
use crate::tree::write::loss_notes::LossNotes;

impl KeyIndex {
    /// Notes a loss if readers can have passed `item`, and `is_replaced` holds.
    fn check_item(&self, item: u64, losses: &LossNotes, is_replaced: impl FnOnce(&Known) -> bool) {
        let known = self.known.lock();
        if (known.floor.max(1)..=known.last).contains(&item) && is_replaced(&known) {
            let describe = || format!("the key {:?} of the stream {:?}", self.source.key_of(item), self.path);
            losses.note(loss_causes::OVERWRITTEN_ITEM.id, describe);
        }
    }
}

impl KeyStreams {
    pub(super) fn find_overwrites(&self, state: &State, group: &Group, losses: &LossNotes) {
        if !self.is_used() {
            return;
        }
        for block in group.blocks().iter().map(|framed| &framed.block) {
            let origin = block.origin();
            for record in block.records().flatten().filter(|record| record.kind == Kind::Set) {
                self.check_put(state, record.key, record.value, Version { hlc: record.hlc, origin }, losses);
            }
        }
    }

    fn check_put(&self, state: &State, key: &[u8], value: &[u8], version: Version, losses: &LossNotes) {
        let is_replaced = |known: &Known| match state.find(key) {
            // If this write loses, readers on its own site may have passed it.
            Some(entry) if entry.is_live() => !entry.has_value(value),
            Some(tombstone) => tombstone.version < version,
            // A repair or a dead letter can bring the item's first value.
            None if version.hlc <= known.writes.get(version.origin) => false,
            // Unless its first value is still on its way, the item was removed and its tombstone is gone.
            None => state.interest().contains(key) && state.progress().frontier.covers(&known.writes),
        };
        self.with_items(key, |index, item| index.check_item(item, losses, is_replaced));
    }
}

impl Streams {
    /// Examines a group that is about to be applied to `state`.
    pub(in crate::tree) fn find_overwrites(&self, state: &State, group: &Group, losses: &LossNotes) {
        self.key_streams.find_overwrites(state, group, losses);
    }

    /// Examines a value that a repair or a dead letter is about to add to `state`.
    pub(in crate::tree) fn find_overwrite(
        &self,
        state: &State,
        key: &[u8],
        value: &[u8],
        version: Version,
        losses: &LossNotes,
    ) {
        self.key_streams.check_put(state, key, value, version, losses);
    }

    /// Returns the path of each key stream that `key` belongs to, with the number of its item.
    pub(in crate::tree) fn items_of_key(&self, key: &[u8]) -> Vec<(String, u64)> {
        let mut items = Vec::new();
        self.key_streams.with_items(key, |index, item| items.push((index.path.to_string(), item)));
        items
    }

    /// Notes that a seed has another value for `key` than this site.
    pub(in crate::tree) fn note_replaced_key(&self, key: &[u8], losses: &LossNotes) {
        self.key_streams.with_items(key, |index, item| index.check_item(item, losses, |_| true));
    }
}
