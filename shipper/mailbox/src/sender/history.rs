//! [`History`]: the points from which bundles can be resent. Does no I/O.

use std::collections::BTreeSet;

use prost::Message;
use tidewire_core::meta::MetaChange;
use tidewire_core::transport::wire;

use crate::format::StoredId;
use crate::mailbox::MessageId;

/// The number of points that are kept. Beyond it they are thinned out, and a resend starts a little early.
const MAX_POINTS: usize = 128;

/// The sender's position just before a bundle with writes.
#[derive(Clone, PartialEq, prost::Message)]
pub(super) struct ResendPoint {
    /// The bundle.
    #[prost(message, required, tag = "1")]
    pub(super) id: StoredId,
    /// The number after the previous bundle with writes. The bundles from there on started at this position too.
    #[prost(uint64, tag = "2")]
    pub(super) since: u64,
    /// What had been sent before.
    #[prost(message, repeated, tag = "3")]
    pub(super) sent: Vec<wire::OriginWatermarks>,
    /// The position from which the log is needed to resend it.
    #[prost(uint64, tag = "4")]
    pub(super) lsn: u64,
    /// When the bundle was written, in milliseconds since 1970.
    #[prost(uint64, tag = "5")]
    pub(super) written_ms: u64,
    /// When its first write was made.
    #[prost(uint64, tag = "6")]
    pub(super) oldest_ms: u64,
}

impl ResendPoint {
    fn number(&self) -> u64 {
        self.id.get().number
    }
}

/// The resend points, oldest first. Each has its own key, so that a bundle stores only one of them.
#[derive(Debug, Default)]
pub(super) struct History {
    points: Vec<ResendPoint>,
    /// The numbers of the points that are in the metadata store.
    stored: BTreeSet<u64>,
}

impl History {
    pub(super) fn new(points: Vec<ResendPoint>) -> Self {
        Self { stored: points.iter().map(ResendPoint::number).collect(), points }
    }

    pub(super) fn oldest(&self) -> Option<&ResendPoint> {
        self.points.first()
    }

    pub(super) fn push(&mut self, point: ResendPoint) {
        self.points.push(point);
        if self.points.len() > MAX_POINTS {
            // Remove the point whose neighbours are closest, which keeps the rest evenly spaced.
            let distance =
                |at: &usize| self.points[at + 1].number().saturating_sub(self.points[at - 1].number());
            if let Some(at) = (1..self.points.len() - 1).min_by_key(distance) {
                self.points.remove(at);
            }
        }
    }

    pub(super) fn clear(&mut self) {
        self.points.clear();
    }

    /// Removes the points that only serve bundles up to `applied`.
    pub(super) fn release(&mut self, applied: MessageId) {
        self.keep_from_last(|point| point.id.get() <= applied.next());
        // The oldest point is done with if all bundles between `applied` and the next point are without writes.
        if let [oldest, next, ..] = self.points.as_slice()
            && oldest.id.get() <= applied
            && next.since <= applied.next().number
        {
            self.points.remove(0);
        }
    }

    /// Removes the points that only serve bundles written before `cutoff_ms`.
    pub(super) fn expire(&mut self, cutoff_ms: u64) {
        self.keep_from_last(|point| point.written_ms <= cutoff_ms);
    }

    fn keep_from_last(&mut self, is_passed: impl Fn(&ResendPoint) -> bool) {
        let passed = self.points.iter().take_while(|point| is_passed(point)).count();
        self.points.drain(..passed.saturating_sub(1));
    }

    /// Returns the latest point from which bundle `number` can be resent, and removes all later ones.
    pub(super) fn rewind_to(&mut self, number: u64) -> Option<&ResendPoint> {
        self.points.retain(|point| point.since <= number);
        self.points.last()
    }

    /// Returns the changes that bring the store up to date. Call [`mark_stored`](Self::mark_stored) once they are made.
    pub(super) fn changes(&self, prefix: &str) -> Vec<MetaChange> {
        let key = |number: u64| format!("{prefix}{number:020}");
        let current: BTreeSet<u64> = self.points.iter().map(ResendPoint::number).collect();
        let removed = self.stored.difference(&current).map(|number| MetaChange::delete(key(*number)));
        let added = self.points.iter().filter(|point| !self.stored.contains(&point.number()));
        removed
            .chain(added.map(|point| MetaChange::put(key(point.number()), point.encode_to_vec())))
            .collect()
    }

    pub(super) fn mark_stored(&mut self) {
        self.stored = self.points.iter().map(ResendPoint::number).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn id(number: u64) -> MessageId {
        MessageId { series: 1, number }
    }

    fn history(bundles: u64) -> History {
        let mut history = History::default();
        for number in 1..=bundles {
            let id = StoredId::of(id(number));
            history.push(ResendPoint { id, since: number, written_ms: number, ..ResendPoint::default() });
        }
        history
    }

    #[test]
    fn a_long_history_stays_small_and_every_bundle_has_a_point_shortly_before_it() {
        let mut history = history(10_000);
        assert_eq!(history.changes("").len(), MAX_POINTS);
        for number in (1..=10_000).rev() {
            let point = history.rewind_to(number).unwrap().number();
            assert!(point <= number && number - point < 200, "{point} for {number}");
        }
    }

    #[test]
    fn the_point_of_the_first_bundle_that_is_still_needed_is_kept() {
        let mut history = history(9);
        history.mark_stored();
        history.release(id(3));
        assert_eq!(history.oldest().unwrap().number(), 4);
        history.expire(6);
        assert_eq!(history.oldest().unwrap().number(), 6);
        assert_eq!(history.changes("").len(), 5);
        assert!(history.rewind_to(5).is_none());
    }
}
