//! Lists the expired values of a [`State`], for sinks that delete them at their destination.

use bytes::Bytes;

use super::State;
use crate::contract::stream_keys::is_stream_key;
use crate::feed::StateRow;
use crate::id::Lsn;
use crate::record::merged::Part;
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
        let is_due = |deadline: u64| after < deadline && deadline <= until;
        let has_shortened =
            self.merged.as_ref().is_some_and(|index| index.has_shortened_between(after, until));
        let rows = (from..end).map(|slot| self.entries.get(slot)).filter_map(|entry| {
            if entry.is_gone() || !(has_shortened || entry.deadline_ms().is_some_and(is_due)) {
                return None;
            }
            let (deadline, holder) = self.silent_deadline(entry)?;
            (is_due(deadline) && entry.lsn.max(holder.lsn) < below).then(|| StateRow {
                key: Bytes::copy_from_slice(entry.key()),
                value: None,
                deadline_ms: None,
                version: entry.version.max(holder.version),
            })
        });
        (rows.collect(), (end < self.entries.len()).then_some(end))
    }

    /// Returns when a user's value expires, and the entry that says so. Returns `None` if its deadline was extended or
    /// it has become a counter, because sinks then wait for the write that removes it.
    fn silent_deadline<'s>(&'s self, entry: Entry<'s>) -> Option<(u64, Entry<'s>)> {
        let key = entry.key();
        if is_stream_key(key) || !self.interest.contains(key) {
            return None;
        }
        match self.is_merged(key).then(|| self.parts(key)) {
            Some(parts) if parts.is_shortened() && !parts.has_totals => {
                Some((parts.plain_until, self.hidden_entry(key, Part::Own, &[])?))
            }
            Some(parts) if parts.is_extended || parts.has_totals => None,
            _ => Some((entry.deadline_ms()?, entry)),
        }
    }
}
