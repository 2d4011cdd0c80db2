//! Lists the expired values of a [`State`], for sinks that delete them at their destination.

use bytes::Bytes;

use super::State;
use crate::contract::stream_keys::is_stream_key;
use crate::feed::StateRow;
use crate::id::Lsn;
use crate::record::merged::{ContributionKind, Deadline, HiddenKey, contributions, is_merged_key};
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
        let entries = (from..end).map(|slot| self.entries.get(slot));
        let rows = entries.filter(|entry| !entry.is_gone() && entry.lsn < below).filter_map(|entry| {
            let value = if is_merged_key(entry.key()) {
                self.shortened_value(entry, is_due).filter(|value| value.lsn < below)?
            } else {
                (entry.deadline_ms().is_some_and(is_due) && self.ends_with_own_deadline(&entry))
                    .then_some(entry)?
            };
            Some(StateRow {
                key: Bytes::copy_from_slice(value.key()),
                value: None,
                deadline_ms: None,
                version: value.version.max(entry.version),
            })
        });
        (rows.collect(), (end < self.entries.len()).then_some(end))
    }

    /// Returns the plain value whose deadline a hidden entry shortens, if it is due and has not become a counter.
    fn shortened_value(&self, hidden: Entry<'_>, is_due: impl Fn(u64) -> bool) -> Option<Entry<'_>> {
        let shortened =
            contributions(hidden.resident()?).filter(|each| each.kind == ContributionKind::SHORTENED);
        shortened.filter_map(|each| Deadline::of(&each)).find(|deadline| is_due(deadline.at_ms))?;
        let key = HiddenKey::parse(hidden.key())?.key;
        let parts = self.parts(&key);
        let has_ended = parts.is_shortened() && is_due(parts.plain_until) && !parts.has_totals;
        self.find(&key).filter(|_| has_ended && self.interest.contains(&key))
    }

    /// Returns whether an entry is a user's value whose deadline was not changed, and that has not become a counter.
    fn ends_with_own_deadline(&self, entry: &Entry<'_>) -> bool {
        let key = entry.key();
        if is_stream_key(key) || !self.interest.contains(key) {
            return false;
        }
        let parts = self.is_merged(key).then(|| self.parts(key));
        parts.is_none_or(|parts| !parts.is_extended && !parts.has_totals)
    }
}
