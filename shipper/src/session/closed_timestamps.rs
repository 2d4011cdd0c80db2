//! [`ClosedTimestamps`]: decides when a closed timestamp may be sent. Does no I/O.
//!
//! A closed timestamp guarantees that all of an origin's writes up to an HLC lie before certain partition
//! tails. It must therefore be sent after every page with a record before those tails. The timestamp and the
//! tails are read together at the current end of the log, and are held here until the session has read that
//! far.

use tidewire_core::causal::{OriginMarks, VersionVector};
use tidewire_core::id::{Hlc, Lsn, OriginTag};
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::{LogProgress, Progress};

/// A guarantee that all of an origin's writes up to `closed` lie before `tails`.
#[derive(Clone, Debug)]
pub(crate) struct ClosedTimestamp {
    pub(crate) closed: Hlc,
    pub(crate) tails: OriginMarks,
}

/// Closed timestamps that are not sent yet.
#[derive(Debug, Default)]
pub(crate) struct ClosedTimestamps {
    due: SmallMap<OriginTag, ClosedTimestamp>,
    /// The timestamps whose records have all been sent, so that they need not wait for the open batch.
    free: SmallMap<OriginTag, ClosedTimestamp>,
    log_end: Option<(Lsn, Progress)>,
    /// The closed timestamps that the peer has or knows.
    known: VersionVector,
    /// Those of `known` that this session sent. An acknowledgement may raise the others past a queued timestamp.
    #[cfg(debug_assertions)]
    sent: VersionVector,
}

impl ClosedTimestamps {
    /// Records the timestamps that the peer already knows, which need not be sent.
    pub(crate) fn know(&mut self, frontier: &VersionVector) {
        self.known.join(frontier);
    }

    /// Queues a timestamp to send after all pages so far. A later one for the same origin replaces it.
    pub(crate) fn make(&mut self, origin: OriginTag, timestamp: ClosedTimestamp) {
        self.due.insert(origin, timestamp);
    }

    /// Queues the timestamps in `progress` whose records have all been sent, even if the session has not read the log
    /// that far. `empty_marks` is the same as for [`reach`](Self::reach).
    pub(crate) fn free(
        &mut self,
        progress: &Progress,
        empty_marks: impl Fn(OriginTag) -> Option<OriginMarks>,
        has_left: impl Fn(OriginTag, &OriginMarks) -> bool,
    ) {
        let newer = |(origin, closed): &(OriginTag, Hlc)| *closed > self.known.get(*origin);
        for (origin, closed) in progress.frontier.iter().filter(newer) {
            let tails = progress.watermarks.origin(origin).cloned().or_else(|| empty_marks(origin));
            if let Some(tails) = tails.filter(|tails| has_left(origin, tails)) {
                self.free.insert(origin, ClosedTimestamp { closed, tails });
            }
        }
    }

    /// Saves the timestamps at the end of the log. An earlier saved set is kept, because it will be reached sooner.
    pub(crate) fn save(&mut self, log_end: LogProgress) {
        self.log_end.get_or_insert((log_end.end.lsn, log_end.progress));
    }

    /// Makes the saved timestamps due if the session has read the log up to their position. `empty_marks` returns empty
    /// marks for each origin that the link carries.
    pub(crate) fn reach(
        &mut self,
        read_position: Lsn,
        empty_marks: impl Fn(OriginTag) -> Option<OriginMarks>,
    ) {
        let Some((_, progress)) = self.log_end.take_if(|(end, _)| *end <= read_position) else { return };
        for (origin, closed) in progress.frontier.iter() {
            if closed > self.known.get(origin)
                && let Some(empty) = empty_marks(origin)
            {
                let tails = progress.watermarks.origin(origin).cloned().unwrap_or(empty);
                self.due.insert(origin, ClosedTimestamp { closed, tails });
            }
        }
    }

    /// Discards the queued timestamp of an origin, so that its next heartbeat has a newer one.
    pub(crate) fn discard(&mut self, origin: OriginTag) {
        self.due.remove(&origin);
        self.free.remove(&origin);
    }

    /// Whether any may leave.
    pub(crate) fn is_due(&self) -> bool {
        !self.due.is_empty()
    }

    /// Whether one is the first of its origin. Logs are kept only for the sites that are known to receive an origin.
    pub(crate) fn has_first(&self) -> bool {
        self.due.keys().chain(self.free.keys()).any(|origin| self.known.get(*origin) == Hlc::ZERO)
    }

    /// Removes and returns the timestamps that are due. All pages must have been sent.
    pub(crate) fn take(&mut self) -> Vec<(OriginTag, ClosedTimestamp)> {
        let mut due = std::mem::take(&mut self.due);
        // A later one may have left before.
        due.retain(|origin, timestamp| timestamp.closed >= self.known.get(*origin));
        for (origin, timestamp) in std::mem::take(&mut self.free) {
            match due.get(&origin) {
                Some(other) if other.closed >= timestamp.closed => {}
                _ => _ = due.insert(origin, timestamp),
            }
        }
        self.give_out(due)
    }

    /// Removes and returns the timestamps that may be sent while a page is still open.
    pub(crate) fn take_free(&mut self) -> Vec<(OriginTag, ClosedTimestamp)> {
        let free = std::mem::take(&mut self.free);
        self.give_out(free)
    }

    fn give_out(
        &mut self,
        timestamps: SmallMap<OriginTag, ClosedTimestamp>,
    ) -> Vec<(OriginTag, ClosedTimestamp)> {
        for (origin, timestamp) in &timestamps {
            #[cfg(debug_assertions)]
            {
                self.sent.raise(*origin, timestamp.closed);
                debug_assert_eq!(
                    self.sent.get(*origin),
                    timestamp.closed,
                    "a closed timestamp never goes back"
                );
            }
            self.known.raise(*origin, timestamp.closed);
        }
        timestamps.into_iter().collect()
    }
}
