//! [`ForkSearch`]: tells whether an epoch still has forks, without walking past all of its deleted ones.
//!
//! Each deleted fork leaves a tombstone among the fork keys of its source. If forks are deleted from oldest to newest,
//! a search from the first key would pass all earlier tombstones each time, which takes quadratic time.

use bytes::Bytes;
use parking_lot::Mutex;

use crate::tree::store::State;

/// The key at which the last search found its first fork. It only shortens a search, and never changes the result.
#[derive(Debug, Default)]
pub(super) struct ForkSearch(Mutex<Bytes>);

impl ForkSearch {
    /// Returns whether at least `count` live keys start with `prefix`, the prefix of an epoch's fork keys.
    pub(super) fn finds(&self, state: &State, prefix: &[u8], count: usize) -> bool {
        let finds_after = |after: Option<&[u8]>| {
            let rows = state.scan(prefix, after, (count, usize::MAX), 0).0;
            if let Some(first) = rows.first() {
                *self.0.lock() = first.key.clone();
            }
            rows.len() == count
        };
        let last_found = self.0.lock().clone();
        // Without its last byte, the key sorts just before itself.
        let resume = last_found.split_last().map(|(_, before)| before).filter(|key| key.starts_with(prefix));
        resume.is_some() && finds_after(resume) || finds_after(None)
    }
}
