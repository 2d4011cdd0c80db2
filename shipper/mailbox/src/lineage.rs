//! [`Lineage`]: the bundles that a sender remembers having written. Does no I/O.
//!
//! A sender stores each ID before it writes the bundle. So a bundle of that site which it does not remember was written
//! in another life: after the backup from which it was restored, before its disk was wiped, or by a clone.

use crate::format::StoredId;
use crate::mailbox::MessageId;

/// The number of series that a sender remembers.
pub(crate) const MAX_SERIES: usize = 16;
/// The number of series whose last bundle it remembers. Each adds about 15 bytes to a header.
pub(crate) const MAX_SERIES_ENDS: usize = 64;
/// The number of deleted logs that a site remembers for each tree and peer.
const MAX_DELETED_LOGS: usize = 8;

/// The latest series of a sender, oldest first, and the last bundle of these and some earlier ones. Release 0.3
/// records no ends.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Lineage<'a> {
    pub(crate) series: &'a [u64],
    pub(crate) ends: &'a [StoredId],
}

impl Lineage<'_> {
    /// Returns whether the sender has written a bundle, or `None` if it cannot tell.
    pub(crate) fn has_written(self, id: MessageId) -> Option<bool> {
        if let Some(end) = self.ends.iter().map(|end| end.get()).find(|end| end.series == id.series) {
            return Some(id <= end);
        }
        let is_too_old = self.series.len() >= MAX_SERIES && id.series < self.series[0];
        (!is_too_old && !self.series.contains(&id.series)).then_some(false)
    }

    /// Returns whether the sender has written a bundle, or has used its series under release 0.3.
    pub(crate) fn vouches_for(self, id: MessageId) -> bool {
        self.has_written(id).unwrap_or_else(|| self.series.contains(&id.series))
    }

    /// Returns the series from which on a bundle that `ends` does not cover counts as forgotten. That includes series
    /// which are too old to be listed.
    pub(crate) fn known_from(self) -> u64 {
        let has_no_end = |series: &&u64| self.ends.iter().all(|end| end.get().series != **series);
        let unrecorded = self.series.iter().filter(has_no_end).map(|series| series.saturating_add(1));
        unrecorded.max().unwrap_or(0)
    }
}

/// Adds an incarnation to a list of deleted logs. The incarnation 0 stands for none.
pub(crate) fn add_deleted_log(logs: &mut Vec<u64>, incarnation: u64) {
    if incarnation != 0 && !logs.contains(&incarnation) {
        logs.push(incarnation);
        logs.drain(..logs.len().saturating_sub(MAX_DELETED_LOGS));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bundle_is_forgotten_only_if_the_sender_would_remember_it() {
        let ends = [StoredId::of(MessageId { series: 20, number: 5 })];
        let has_written = |known: &[u64], series, number| {
            Lineage { series: known, ends: &ends }.has_written(MessageId { series, number })
        };
        assert_eq!([5, 6].map(|number| has_written(&[10, 20], 20, number)), [Some(true), Some(false)]);
        assert_eq!(
            [5, 10, 15].map(|series| has_written(&[10, 20], series, 1)),
            [Some(false), None, Some(false)]
        );
        let full: Vec<u64> = (10..).take(MAX_SERIES).collect();
        assert_eq!(has_written(&full, 5, 1), None);
    }
}
