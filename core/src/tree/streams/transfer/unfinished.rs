//! [`UnfinishedLoads`]: the streams whose import has begun and has not ended, for the site's health.
//!
//! Suppose that `tidewire load` imports the stream `events` with 1,000 items, and is killed after item 600. An
//! import creates the stream before its items, so the stream already claims to end at item 1,000. Its readers stop
//! at the missing item 601, and without this list the site's health would not say why.
//!
//! 1. Creating the stream adds `events` to the list, and each batch of new items updates the time of its last
//!    progress.
//! 2. After 30 seconds without progress, the health check looks up item 1,000. Items are imported in order, so this
//!    one lookup is enough. The item is missing, and the site reports `stream.partly_loaded`.
//! 3. The entry is removed when a second `load` finishes, or when the check finds that the stream was deleted or
//!    trimmed past the missing items.
//!
//! If the file lacks only item 250, the last item does arrive. The import then fails in its final check and notes
//! the number 250, so that the health check looks up that item too.
//!
//! The list is kept in memory. After a restart, the first check of all streams finds those that lack their last
//! item. It does not find a gap such as item 250.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tokio::time::Instant;

use crate::error::Error;
use crate::tree::streams::handle::Stream;

/// The progress of the import of one stream.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
struct LoadProgress {
    /// When a record was last imported, or `None` if that was before the tree was opened.
    last_record: Option<Instant>,
    /// The number of an item that was missing when the import tried to finish.
    gap: Option<u64>,
}

/// The unfinished imports of a tree, by the path of the stream.
#[derive(Debug, Default)]
pub(in crate::tree::streams) struct UnfinishedLoads(Mutex<BTreeMap<Arc<str>, LoadProgress>>);

impl UnfinishedLoads {
    /// Returns the paths of the streams that lack items and whose import has made no progress for `after`. `open`
    /// returns the stream at a path.
    pub(in crate::tree::streams) fn stalled(
        &self,
        after: Duration,
        open: impl Fn(&str) -> Stream,
    ) -> Vec<String> {
        let loads = &self.0;
        let mut idle = loads.lock().clone();
        idle.retain(|_, load| load.last_record.is_none_or(|last| last.elapsed() >= after));
        let mut paths = Vec::new();
        for (path, load) in idle {
            if open(&path).lacks_items(load.gap).unwrap_or(false) {
                paths.push(path.to_string());
                continue;
            }
            // The stream was deleted, or trimmed past the missing items. Keep an import that has resumed since.
            let mut loads = loads.lock();
            if loads.get(&path) == Some(&load) {
                loads.remove(&path);
            }
        }
        paths
    }
}

impl Stream {
    /// Notes that a record of this stream is being imported.
    pub(super) fn note_loading(&self) {
        let mut loads = self.tree.0.streams.loads.0.lock();
        loads.entry(self.path.clone()).or_default().last_record = Some(Instant::now());
    }

    /// Notes that the import cannot finish, because the item with this number is missing.
    pub(super) fn note_gap(&self, number: u64) {
        let load = LoadProgress { last_record: Some(Instant::now()), gap: Some(number) };
        self.tree.0.streams.loads.0.lock().insert(self.path.clone(), load);
    }

    /// Notes that the import has finished.
    pub(super) fn note_loaded(&self) {
        self.tree.0.streams.loads.0.lock().remove(&self.path);
    }

    /// Notes the stream if its import was interrupted before the tree was opened.
    pub(in crate::tree::streams) fn find_unfinished_load(&self) {
        if self.lacks_items(None).unwrap_or(false) {
            self.tree.0.streams.loads.0.lock().entry(self.path.clone()).or_default();
        }
    }

    /// Returns whether this site is the stream's home and lacks the item `gap`, or the last item of an epoch. Items are
    /// imported in order, so an interrupted import always leaves the last one of an epoch missing.
    fn lacks_items(&self, gap: Option<u64>) -> Result<bool, Error> {
        let chain = self.chain()?;
        let Some(now) = chain.stretches.last().filter(|now| self.check_home(now).is_ok()) else {
            return Ok(false);
        };
        if now.options.keys.is_some() {
            return Ok(false);
        }
        let ends = chain
            .stretches
            .iter()
            .filter(|stretch| stretch.path.is_none())
            .filter_map(|stretch| stretch.last);
        let is_missing = |number: &u64| {
            let stretch = chain.stretch_of(*number).filter(|stretch| stretch.path.is_none());
            stretch
                .is_some_and(|stretch| self.tree.stored_version(stretch.item(self.path(), *number)).is_none())
        };
        let Some(missing) = ends.chain(gap).filter(is_missing).max() else { return Ok(false) };
        // A trim or a deletion updates the state before it removes items, so read the state last.
        let state = self.state(now)?;
        Ok(missing >= state.first && !state.deleted && !self.has_expired(now, &state))
    }
}
