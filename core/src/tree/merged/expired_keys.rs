//! Finds the keys that have expired within a period. Expiry writes no record, so this takes a scan.

use bytes::Bytes;

use super::transaction::{FIRST_MERGED_CURSOR, Transaction};

/// The number of slots that one step of the scan examines.
const STEP_SLOTS: usize = 2_048;

impl Transaction<'_> {
    /// Returns whether a stored key of any type expires later than `after` and no later than `until`.
    #[doc(hidden)]
    pub fn has_expired_keys(&self, after: u64, until: u64) -> bool {
        self.state.visible_keys(after) > self.state.visible_keys(until)
    }

    /// Returns some of those keys, and the cursor for the next call. A scan begins and ends with the cursor 0.
    #[doc(hidden)]
    pub fn expired_keys(&self, after: u64, until: u64, cursor: u64) -> (Vec<Bytes>, u64) {
        let end = FIRST_MERGED_CURSOR + self.state.merged_id_limit() as u64;
        let mut cursors =
            (cursor..self.state.slot_limit().into()).chain(cursor.max(FIRST_MERGED_CURSOR)..end);
        let keys = cursors.by_ref().take(STEP_SLOTS).filter_map(|at| self.key_at(at));
        let expired = keys.filter(|key| (after + 1..=until).contains(&self.state.parts(key).until()));
        (expired.map(Bytes::copy_from_slice).collect(), cursors.next().unwrap_or(0))
    }
}
