//! [`ReplayedKeyStreams`]: follows the key streams while a tree is being opened. Overwrites are thus noticed during the
//! replay, and from the first write after it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use super::registry::KeyStreams;
use crate::record::Group;
use crate::tree::handle::Tree;
use crate::tree::store::{Entry, State};
use crate::tree::streams::catalog::epoch_rows;
use crate::tree::streams::chain::{Chain, Epoch};
use crate::tree::streams::keys::{self, Part};
use crate::tree::streams::position::StreamEpoch;
use crate::tree::streams::records::{EpochRecord, StreamState, read};
use crate::tree::write::loss_notes::LossNotes;

/// The number of keys of one epoch after which seeking the next epoch is faster than walking to it.
const MAX_WALKED_KEYS: usize = 32;

/// The key streams of a state that is being replayed.
#[derive(Default)]
pub(in crate::tree) struct ReplayedKeyStreams {
    /// The epochs of each path that has had a key stream. Scanning for them would make the replay sort its keys.
    epochs: BTreeMap<Arc<str>, BTreeSet<StreamEpoch>>,
    indexes: KeyStreams,
}

/// Returns the path and the epoch if `key` is the given part of an epoch.
fn parse_part(key: &[u8], part: Part) -> Option<(&str, StreamEpoch)> {
    let (path, epoch, rest) = keys::parse(key.strip_suffix(&[part as u8])?)?;
    rest.is_empty().then_some((path, epoch))
}

fn has_key_prefix(path: &str, record: &[u8]) -> bool {
    read::<EpochRecord>(path, record).is_ok_and(|record| !record.key_prefix.is_empty())
}

/// Returns the paths that have an epoch of a key stream.
///
/// Such an epoch has only a record and a state. A third key rules it out, so the values of ordinary streams stay
/// compressed.
fn stored_paths(state: &State) -> BTreeSet<Arc<str>> {
    let (mut paths, streams) = (BTreeSet::new(), keys::of_prefix(""));
    let mut examine = |candidate: Option<Entry<'_>>| {
        if let Some(entry) = candidate
            && let Some((path, _)) = parse_part(entry.key(), Part::Record)
            && entry.resident().is_some_and(|record| has_key_prefix(path, record))
        {
            paths.insert(Arc::<str>::from(path));
        }
    };
    let mut next = Some(streams.clone());
    while let Some(from) = next.take() {
        let mut epoch_prefix: &[u8] = &[];
        let (mut candidate, mut walked) = (None, 0_usize);
        state.walk(
            |key| key < &from[..],
            |entry| {
                let key = entry.key();
                if epoch_prefix.is_empty() || !key.starts_with(epoch_prefix) {
                    let Some((_, _, rest)) = keys::parse(key) else { return key.starts_with(&streams) };
                    examine(Option::replace(&mut candidate, entry));
                    (epoch_prefix, walked) = (&key[..key.len() - rest.len()], 0);
                }
                walked += 1;
                if walked > 2 {
                    candidate = None;
                }
                if walked == MAX_WALKED_KEYS {
                    next = Some([epoch_prefix, &[u8::MAX]].concat()).filter(|end| key < &end[..]);
                }
                next.is_none()
            },
        );
        examine(candidate);
    }
    paths
}

impl ReplayedKeyStreams {
    /// Finds the key streams in a state that was just loaded from a snapshot.
    pub(in crate::tree) fn of(state: &State) -> Self {
        let mut streams = Self::default();
        if state.has_streams() {
            for path in stored_paths(state) {
                let epochs = epoch_rows(state, &path).map(|(epoch, _)| epoch).collect();
                streams.epochs.insert(path.clone(), epochs);
                streams.refresh(state, &path);
            }
        }
        streams
    }

    /// Examines a group that is about to be applied. Only the items that their home has recorded count as read.
    pub(in crate::tree) fn find_overwrites(&self, state: &State, group: &Group, losses: &LossNotes) {
        self.indexes.find_overwrites(state, group, losses);
    }

    /// Updates the key streams that an applied group has created, advanced, trimmed or deleted.
    pub(in crate::tree) fn follow(&mut self, state: &State, group: &Group) {
        if !state.has_streams() {
            return;
        }
        for record in group.blocks().iter().flat_map(|framed| framed.block.records().flatten()) {
            if let Some((path, epoch)) = parse_part(record.key, Part::Record) {
                if self.epochs.contains_key(path) || has_key_prefix(path, record.value) {
                    self.epochs.entry(path.into()).or_default().insert(epoch);
                    self.refresh(state, path);
                }
            } else if !self.epochs.is_empty()
                && let Some(path) = keys::path_of_state(record.key)
            {
                self.refresh(state, path);
            }
        }
    }

    fn refresh(&self, state: &State, path: &str) {
        let Some((path, ids)) = self.epochs.get_key_value(path) else { return };
        let stored = |id: StreamEpoch, part: Part| state.get(&keys::of_part(path, id, part), || 0);
        let state_of = |id: StreamEpoch| {
            let found = stored(id, Part::State);
            found.and_then(|found| read::<StreamState>(path, &found.value).ok()).unwrap_or_default()
        };
        let epoch_of = |id: &StreamEpoch| {
            let record = read::<EpochRecord>(path, &stored(*id, Part::Record)?.value).ok()?;
            Some(Epoch::new(*id, record, &state_of(*id)))
        };
        let chain = Chain::of(&ids.iter().filter_map(epoch_of).collect::<Vec<_>>());
        if let (Some(source), Some(beginning), Some(now)) =
            (chain.key_source(), chain.beginning(), chain.stretches.last())
        {
            let recorded = state_of(now.epoch).keys.unwrap_or_default();
            self.indexes.index(path, beginning.epoch, source).set_recorded(&recorded);
        } else {
            self.indexes.remove(path);
        }
    }

    /// Passes the key streams to the tree. Call it before the first write.
    pub(in crate::tree) fn hand_over(self, tree: &Tree) {
        for replayed in self.indexes.all() {
            let index = tree.0.streams.key_streams.index(&replayed.path, replayed.epoch, &replayed.source);
            index.restore(tree, &replayed);
        }
    }
}
