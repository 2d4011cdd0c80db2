//! Finds the streams that have expired although this site was using them.
//!
//! The record of the deletion decides, because it has the home's last renewal and the time. The answer that a stream is
//! missing is not enough: it may have been deleted on purpose, or a checkpoint that is on its way may still save it.

use super::missed::MissedVisit;
use crate::record::{Group, Kind};
use crate::tree::streams::records::{StreamState, read};
use crate::tree::streams::{Streams, path_of_state};
use crate::tree::write::loss_notes::{LossKind, LossNotes};

impl MissedVisit {
    /// Returns whether this visit would have kept a stream that was last renewed and then deleted at these times.
    fn would_have_kept(&self, touched_ms: u64, deleted_ms: u64) -> bool {
        let has_expired =
            deleted_ms.saturating_sub(touched_ms) >= self.ttl_ms.saturating_add(self.ttl_ms / 10);
        // The home deletes a stream up to a minute after it has stopped serving it.
        let is_early = self.was_gone || deleted_ms < self.end_ms();
        touched_ms >= self.touched_ms && self.is_after_renewal(touched_ms) && has_expired && is_early
    }
}

impl Streams {
    /// Examines a group that is about to be applied, and ends the visits to the streams that it deletes.
    pub(in crate::tree) fn find_early_expiries(&self, group: &Group, losses: &LossNotes) {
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
                let forwarded = self.find_slot(path).and_then(|slot| slot.timely_visit.lock().take());
                let mut visits = forwarded.into_iter().chain(self.missed_visits.take(path));
                if visits.any(|visit| visit.would_have_kept(state.touched_ms, record.hlc.millis())) {
                    losses.note(LossKind::ExpiredStream, || format!("{path:?}"));
                }
            }
        }
    }
}
