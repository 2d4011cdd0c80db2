//! [`KeyStreams`]: the key streams that this site follows, indexed by path and by key prefix.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use parking_lot::Mutex;

use super::bounds::KeyIndex;
use super::source::{KeySource, split_key};
use crate::record::{Group, Kind};
use crate::tree::streams::position::StreamEpoch;

/// The key streams of a tree.
#[derive(Debug, Default)]
pub(in crate::tree::streams) struct KeyStreams {
    indexes: Mutex<Indexes>,
    /// Whether the tree has had a key stream since it was opened. Until then, ordinary keys are not inspected.
    is_used: AtomicBool,
    /// Paths that have received an epoch of a key stream, and may not be indexed yet.
    pub(in crate::tree::streams) discovered: Mutex<BTreeSet<Arc<str>>>,
}

#[derive(Debug, Default)]
struct Indexes {
    by_path: BTreeMap<Arc<str>, Arc<KeyIndex>>,
    by_prefix: BTreeMap<Vec<u8>, Vec<Arc<KeyIndex>>>,
}

impl Indexes {
    fn remove(&mut self, path: &str) {
        let Some(index) = self.by_path.remove(path) else { return };
        let prefix = index.source.prefix.as_bytes();
        if let Some(sharing) = self.by_prefix.get_mut(prefix) {
            sharing.retain(|other| !Arc::ptr_eq(other, &index));
            if sharing.is_empty() {
                self.by_prefix.remove(prefix);
            }
        }
    }
}

impl KeyStreams {
    /// Returns the index of the stream that began in `epoch`. It replaces that of another stream at the same path.
    pub(super) fn index(&self, path: &Arc<str>, epoch: StreamEpoch, source: &KeySource) -> Arc<KeyIndex> {
        let mut indexes = self.indexes.lock();
        if let Some(index) = indexes.by_path.get(path).filter(|index| index.epoch == epoch) {
            return index.clone();
        }
        indexes.remove(path);
        let index = Arc::new(KeyIndex::new(path.clone(), epoch, source.clone()));
        indexes.by_path.insert(path.clone(), index.clone());
        indexes.by_prefix.entry(source.prefix.clone().into_bytes()).or_default().push(index.clone());
        self.is_used.store(true, Ordering::SeqCst);
        index
    }

    pub(super) fn all(&self) -> Vec<Arc<KeyIndex>> {
        self.indexes.lock().by_path.values().cloned().collect()
    }

    /// Drops the index of a deleted stream, unless a new stream has replaced it.
    pub(super) fn release(&self, index: &Arc<KeyIndex>) {
        let mut indexes = self.indexes.lock();
        if indexes.by_path.get(&index.path).is_some_and(|known| Arc::ptr_eq(known, index)) {
            indexes.remove(&index.path);
        }
    }

    pub(super) fn remove(&self, path: &str) {
        self.indexes.lock().remove(path);
    }

    pub(super) fn is_used(&self) -> bool {
        self.is_used.load(Ordering::SeqCst)
    }

    /// Calls `visit` for each stream that `key` belongs to, with the number of its item.
    pub(super) fn with_items(&self, key: &[u8], mut visit: impl FnMut(&KeyIndex, u64)) {
        let Some((prefix, number)) = split_key(key) else { return };
        let indexes = self.indexes.lock();
        for index in indexes.by_prefix.get(prefix).into_iter().flatten() {
            visit(index, index.source.item_number(number));
        }
    }

    /// Notes the numbered keys that a group wrote. Returns the paths of their streams.
    pub(in crate::tree::streams) fn show(&self, group: &Group) -> BTreeSet<Arc<str>> {
        let mut paths = BTreeSet::new();
        if !self.is_used() {
            return paths;
        }
        let indexes = self.indexes.lock();
        for record in group.blocks().iter().flat_map(|framed| framed.block.records().flatten()) {
            let Some((prefix, number)) = split_key(record.key) else { continue };
            for index in indexes.by_prefix.get(prefix).into_iter().flatten() {
                if record.kind == Kind::Set {
                    index.note_put(index.source.item_number(number));
                }
                paths.insert(index.path.clone());
            }
        }
        paths
    }
}
