//! Finds the streams that have expired although this site was using them.
//!
//! The record of the deletion decides, because it has the home's last renewal and the time. The answer that a stream is
//! missing is not enough: it may have been deleted on purpose, or a checkpoint that is on its way may still save it.

use std::sync::Arc;

use super::missed::MissedVisit;
use crate::record::{Group, Kind};
use crate::tree::store::State;
use crate::tree::streams::board::Slot;
use crate::tree::streams::keys::{self, Part};
use crate::tree::streams::records::{StreamState, read};
use crate::tree::streams::{Stream, StreamEpoch, Streams, path_of_state};
use crate::tree::write::loss_causes;
use crate::tree::write::loss_notes::LossNotes;

/// Tells whether the record of a stream's deletion has overtaken the answer to a visit.
pub(super) struct DeletionWatch {
    slot: Arc<Slot>,
    visited: StreamEpoch,
    deleted_before: Option<StreamEpoch>,
}

impl DeletionWatch {
    pub(super) fn new(stream: &Stream, visited: StreamEpoch) -> Self {
        let deleted_before = *stream.slot.deleted_epoch.lock();
        Self { slot: stream.slot.clone(), visited, deleted_before }
    }

    pub(super) fn was_examined(&self) -> bool {
        let deleted = *self.slot.deleted_epoch.lock();
        // The stream may have moved to another epoch before it was deleted.
        deleted == Some(self.visited) || deleted != self.deleted_before
    }
}

impl MissedVisit {
    /// Returns whether this visit lengthens the life of a stream that was last renewed at `touched_ms`.
    fn extends(&self, touched_ms: u64) -> bool {
        let idle_end_ms = touched_ms.saturating_add(self.ttl_ms).saturating_add(self.ttl_ms / 10);
        self.is_after_renewal(touched_ms) && self.expires_at_ms.is_none_or(|at_ms| idle_end_ms < at_ms)
    }

    /// Returns whether this visit may have kept a stream that was deleted at an unknown time before `now_ms`.
    pub(super) fn may_have_kept(&self, now_ms: u64) -> bool {
        // A stream that is gone before its time was deleted on purpose.
        now_ms.saturating_sub(self.touched_ms) >= self.ttl_ms && self.extends(self.touched_ms)
    }

    /// Returns whether this visit would have kept a stream that was last renewed and then deleted at these times.
    fn would_have_kept(&self, touched_ms: u64, deleted_ms: u64) -> bool {
        let has_expired =
            deleted_ms.saturating_sub(touched_ms) >= self.ttl_ms.saturating_add(self.ttl_ms / 10);
        // The home deletes a stream up to a minute after it has stopped serving it.
        let is_early = self.was_gone || deleted_ms < self.end_ms();
        touched_ms >= self.touched_ms && self.extends(touched_ms) && has_expired && is_early
    }
}

impl Streams {
    /// Examines a group that is about to be applied, and ends the visits to the streams that it deletes.
    pub(in crate::tree) fn find_early_expiries(&self, before: &State, group: &Group, losses: &LossNotes) {
        if !self.missed_visits.is_watching() {
            return;
        }
        for block in group.blocks().iter().map(|framed| &framed.block) {
            for record in block.records().flatten().filter(|record| record.kind == Kind::Set) {
                let Some(path) = path_of_state(record.key) else { continue };
                let Ok(state) = read::<StreamState>(path, record.value) else { continue };
                if !state.deleted {
                    continue;
                }
                let forwarded = self.find_slot(path).and_then(|slot| {
                    *slot.deleted_epoch.lock() = keys::parse(record.key).map(|(_, epoch, _)| epoch);
                    slot.timely_visit.lock().take()
                });
                // This record says nothing about an earlier stream at the path. The next round ends a visit to that one.
                let exists = |epoch: StreamEpoch| {
                    before.get(&keys::of_part(path, epoch, Part::Record), || 0).is_some()
                };
                let missed = self.missed_visits.get(path);
                let missed = missed.filter(|visit| StreamEpoch::from_bytes(&visit.epoch).is_none_or(exists));
                let mut visits = forwarded.iter().chain(missed.as_deref());
                if visits.any(|visit| visit.would_have_kept(state.touched_ms, record.hlc.millis())) {
                    losses.note(loss_causes::EXPIRED_STREAM.id, || format!("{path:?}"));
                }
                if let Some(visit) = &missed {
                    self.missed_visits.remove(visit);
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_visit_keeps_a_stream_whose_fixed_expiry_comes_first() {
        for (expires_at_ms, is_lost) in [(None, true), (Some(900), true), (Some(660), false)] {
            let visit = MissedVisit { read_ms: 400, ttl_ms: 600, expires_at_ms, ..MissedVisit::default() };
            assert_eq!([visit.would_have_kept(0, 700), visit.may_have_kept(700)], [is_lost; 2]);
        }
    }
}
