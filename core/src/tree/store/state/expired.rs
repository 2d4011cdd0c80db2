//! Lists the expired values of a [`State`], for sinks that delete them at their destination.

use bytes::Bytes;

use super::State;
use crate::contract::stream_keys::is_stream_key;
use crate::feed::StateRow;
use crate::id::Lsn;
use crate::tree::store::entry::Entry;

impl State {
    /// Returns a delete for each plain value in up to `most` slots, starting at `from`, that was written before `below`
    /// and has a deadline in `(after, until]`. Also returns the next slot, or `None` at the end.
    pub(in crate::tree) fn expired_rows(
        &self,
        (after, until): (u64, u64),
        below: Lsn,
        from: usize,
        most: usize,
    ) -> (Vec<StateRow>, Option<usize>) {
        if !self.expires_between(after, until) {
            return (Vec::new(), None);
        }
        let end = self.entries.len().min(from + most);
        let rows = (from..end).map(|slot| self.entries.get(slot)).filter(|entry| {
            !entry.is_gone()
                && entry.deadline_ms().is_some_and(|deadline| after < deadline && deadline <= until)
                && entry.lsn < below
                && self.ends_with_own_deadline(entry)
        });
        let rows = rows.map(|entry| StateRow {
            key: Bytes::copy_from_slice(entry.key()),
            value: None,
            deadline_ms: None,
            version: entry.version,
        });
        (rows.collect(), (end < self.entries.len()).then_some(end))
    }

    /// Returns whether an entry is a user's value whose deadline was not extended, and that has not become a counter.
    fn ends_with_own_deadline(&self, entry: &Entry<'_>) -> bool {
        let key = entry.key();
        if is_stream_key(key) || !self.interest.contains(key) {
            return false;
        }
        let parts = self.is_merged(key).then(|| self.parts(key));
        parts.is_none_or(|parts| !parts.is_extended && !parts.has_totals)
    }
}
