//! Notices when an item of a key stream gets a second value, which the readers that have passed it never see.

use super::bounds::{KeyIndex, Known};
use super::registry::KeyStreams;
use crate::id::Version;
use crate::record::{Group, Kind};
use crate::tree::store::State;
use crate::tree::streams::Streams;
use crate::tree::write::loss_notes::{LossKind, LossNotes};

impl KeyIndex {
    /// Notes a loss if readers can have passed `item`, and `is_replaced` holds.
    fn check_item(&self, item: u64, losses: &LossNotes, is_replaced: impl FnOnce(&Known) -> bool) {
        let known = self.known.lock();
        if (known.floor.max(1)..=known.last).contains(&item) && is_replaced(&known) {
            let describe = || format!("the key {:?} of the stream {:?}", self.source.key_of(item), self.path);
            losses.note(LossKind::OverwrittenItem, describe);
        }
    }
}

impl KeyStreams {
    pub(super) fn find_overwrites(&self, state: &State, group: &Group, losses: &LossNotes) {
        if !self.is_used() {
            return;
        }
        for block in group.blocks().iter().map(|framed| &framed.block) {
            let (origin, progress) = (block.origin(), state.progress());
            for record in block.records().flatten().filter(|record| record.kind == Kind::Set) {
                let version = Version { hlc: record.hlc, origin };
                let is_replaced = |known: &Known| match state.find(record.key) {
                    // If this write loses, readers on its own site may have passed it.
                    Some(entry) if entry.is_live() => !entry.has_value(record.value),
                    Some(tombstone) => tombstone.version < version,
                    // Unless its first value is still on its way, the item was removed and its tombstone is gone.
                    None => state.interest().contains(record.key) && progress.frontier.covers(&known.writes),
                };
                self.with_items(record.key, |index, item| index.check_item(item, losses, is_replaced));
            }
        }
    }
}

impl Streams {
    /// Examines a group that is about to be applied to `state`.
    pub(in crate::tree) fn find_overwrites(&self, state: &State, group: &Group, losses: &LossNotes) {
        self.key_streams.find_overwrites(state, group, losses);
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
