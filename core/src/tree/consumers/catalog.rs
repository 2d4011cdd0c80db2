//! [`ConsumerCatalog`]: finds the stored consumers of a tree, and their current epochs. It only reads, and opens no
//! consumer.

mod active;
mod source_index;
mod stored_sources;

use std::sync::Arc;

pub(super) use active::ActiveConsumers;
pub(super) use source_index::SourceIndex;
pub(super) use stored_sources::StoredSources;

use super::homes::stored_rank;
use super::keys::{self, ConsumerKeys, FAILOVERS, FIRST_EPOCH};
use super::records::{ConsumerRecord, read};
use crate::tree::handle::Tree;
use crate::tree::read::keys::KeyReader;

/// A view of the consumers in the state of a tree.
#[derive(Clone, Copy)]
pub(super) struct ConsumerCatalog<'t> {
    keys: KeyReader<'t>,
    active: &'t ActiveConsumers,
}

impl<'t> ConsumerCatalog<'t> {
    pub(super) fn of(tree: &'t Tree) -> Self {
        Self { keys: tree.key_reader(), active: &tree.0.consumers.active }
    }

    /// Returns false if the tree has neither streams nor consumers. This is cheaper than a search for a name.
    pub(super) fn may_have_any(self) -> bool {
        self.keys.applied.read().has_streams()
    }

    /// Returns the names of all consumers, in order. A consumer that was removed after a failover is included.
    pub(super) fn names(self) -> impl Iterator<Item = String> {
        std::iter::successors(self.next_name("", None), move |name| self.next_name("", Some(name)))
    }

    /// Like [`names`](Self::names), without the consumers that are known to be idle.
    pub(super) fn active_names(self) -> Vec<Arc<str>> {
        if !self.may_have_any() {
            return Vec::new();
        }
        self.active.names().unwrap_or_else(|| self.names().map(Arc::from).collect())
    }

    /// Returns the first consumer name with `prefix` that sorts after `after`.
    pub(super) fn next_name(self, prefix: &str, after: Option<&str>) -> Option<String> {
        let next_in = |range| {
            // Skip all keys of the consumer `after`.
            let after = after.map(|after| [&keys::of_prefix(range, after)[..], &[1]].concat());
            let row = self.keys.scan(&keys::of_prefix(range, prefix), after.as_deref(), 1).pop()?;
            keys::parse(&row.key).map(|(name, ..)| name.to_owned())
        };
        [FIRST_EPOCH, FAILOVERS].into_iter().filter_map(next_in).min()
    }

    /// Returns the keys of a consumer in its current epoch.
    pub(super) fn keys_of(self, name: &str) -> ConsumerKeys {
        // Every call of a worker gets here. The marker spares most consumers the scan, which has to sort new keys first.
        if self.keys.get(keys::of_prefix(FAILOVERS, name)).is_none() {
            return ConsumerKeys::new(name, None);
        }
        let rows = self.keys.scan(&keys::of_name(FAILOVERS, name), None, usize::MAX);
        let ranked = rows.iter().filter_map(|row| Some((stored_rank(&row.value), keys::parse(&row.key)?.1?)));
        ConsumerKeys::new(name, ranked.max().map(|(_, epoch)| epoch))
    }

    /// Returns the name and reason of each consumer that is paused or cannot be read.
    pub(super) fn paused(self) -> Vec<(String, String)> {
        let mut paused = Vec::new();
        for name in self.active_names() {
            let Some(found) = self.keys.get(self.keys_of(&name).record) else { continue };
            let record = read::<ConsumerRecord>(&name, &found.value);
            let reason = record.map_or_else(|error| error.to_string(), |record| record.paused);
            if !reason.is_empty() {
                paused.push((name.to_string(), reason));
            }
        }
        paused
    }
}
