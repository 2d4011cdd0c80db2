//! Notices that another site has also processed items as the home of a consumer.
//!
//! Only a site that took part reports this. On any other site, the writes of successive homes can arrive in any order.
//! A former home also examines its own copy before it exchanges anything with its heir.

use prost::Message;

use super::epochs::stored_rank;
use crate::contract::stream_keys::is_ordinary_key;
use crate::id::Version;
use crate::tree::consumers::keys::{self, ConsumerKeys, FAILOVERS, Part};
use crate::tree::consumers::methods::ConsumerAdmin;
use crate::tree::consumers::records::{Checkpoint, ConsumerRecord, Placement};
use crate::tree::formats::stream_keys::parse_item;
use crate::tree::store::State;
use crate::tree::streams::{StreamEpoch, read};
use crate::tree::write::loss_causes;
use crate::tree::write::loss_notes::LossNotes;

/// Examines a value from another site that is about to be applied to `state`.
pub(in crate::tree) fn find_rival_progress(
    state: &State,
    (key, value): (&[u8], &[u8]),
    version: Version,
    losses: &LossNotes,
) {
    let Some((name, epoch, Part::Checkpoint(path))) = keys::parse(key) else { return };
    let progress = || read::<Checkpoint>(name, value).ok().filter(Checkpoint::has_progress);
    let is_rival = if was_taken_over_here(state, name, epoch) {
        // The takeover copied the stored checkpoint, so this site repeats the items after it.
        let copied = stored::<Checkpoint>(state, key).unwrap_or_default();
        progress().is_some_and(|arriving| arriving.position() > copied.position())
    } else {
        epoch.is_none() && was_also_run_here(state, name, key, version) && progress().is_some()
    };
    if is_rival {
        losses.note(loss_causes::RIVAL_CONSUMER.id, || format!("consumer {name:?} in stream {path:?}"));
    }
}

impl ConsumerAdmin<'_> {
    /// Returns whether this site may have committed effects after `last_write`, for a consumer that an heir has continued
    /// since. Effects look like any other writes, so it is enough that there are both progress and such writes.
    pub fn has_effects_that_heir_repeats(
        self,
        last_write: Version,
        is_inherited: &dyn Fn(&str) -> bool,
    ) -> bool {
        let state = self.tree.0.applied.read();
        let is_progress = |key: &[u8]| {
            let Some((name, epoch, Part::Checkpoint(_))) = keys::parse(key) else { return false };
            let record = stored::<ConsumerRecord>(&state, &ConsumerKeys::new(name, epoch).record);
            // A checkpoint or consumer that has been deleted since may have had progress too.
            is_inherited(name)
                && record.is_none_or(|record| record.created_ms <= last_write.hlc.millis())
                && stored::<Checkpoint>(&state, key).is_none_or(|checkpoint| checkpoint.has_progress())
        };
        state.keys_written_after(last_write).any(is_progress)
            && state
                .keys_written_after(last_write)
                .any(|key| is_ordinary_key(key) || parse_item(key).is_some())
    }
}

fn stored<M: Message + Default>(state: &State, key: &[u8]) -> Option<M> {
    read("", state.find(key)?.resident()?).ok()
}

/// Returns whether this site has made progress in its own consumer of that name, without knowing the checkpoint `arriving`.
/// Of two sites that have created a consumer, this holds for the one with the newer checkpoint.
fn was_also_run_here(state: &State, name: &str, key: &[u8], arriving: Version) -> bool {
    state.find(key).is_some_and(|here| here.version.origin == state.origin() && here.version > arriving)
        // Until a consumer moves, only its creator writes checkpoints.
        && stored::<Placement>(state, &ConsumerKeys::new(name, None).record).is_some_and(|record| record.moves == 0)
        // A deleted checkpoint belongs to an earlier consumer, which was removed.
        && state.range_tombstones().covering(key).is_none_or(|removal| removal.version < arriving)
        && stored::<Checkpoint>(state, key).is_some_and(|here| here.has_progress())
}

/// Returns whether this site has made the latest failover of a consumer, and `epoch` is superseded.
fn was_taken_over_here(state: &State, name: &str, epoch: Option<StreamEpoch>) -> bool {
    let marker = state.find(&keys::of_prefix(FAILOVERS, name));
    let Some(marker) = marker.filter(|marker| marker.version.origin == state.origin()) else { return false };
    let Some(epoch) = epoch else { return true };
    // The checkpoints of a new epoch arrive before its failover. The epoch that this site began needs no search either.
    let failover = state.find(&keys::of_epoch(FAILOVERS, name, epoch));
    let Some(failover) = failover.filter(|failover| failover.version != marker.version) else { return false };
    let (rank, prefix) = (failover.resident().map(stored_rank), keys::of_name(FAILOVERS, name));
    let (rows, _) = state.scan(&prefix, None, (usize::MAX, usize::MAX), 0);
    rows.into_iter().filter_map(|row| row.read().ok()).any(|row| Some(stored_rank(&row.value)) > rank)
}
