//! Finds the writes of another site that has also acted as the home of a consumer or a Redis stream.

use super::loss_notes::LossNotes;
use crate::id::{OriginTag, Version};
use crate::record::merged::{contributions, is_merged_key};
use crate::record::{Group, Kind, RecordView};
use crate::tree::Feature;
use crate::tree::consumers::find_rival_progress;
use crate::tree::merged::find_rival_entry;
use crate::tree::store::State;

/// Examines a group that is about to be applied to `state`.
pub(in crate::tree) fn find_rival_writes(state: &State, group: &Group, losses: &LossNotes) {
    if !state.merged_features().contains(Feature::RedisStreams) && !state.has_streams() {
        return;
    }
    for framed in group.blocks().iter().filter(|framed| framed.block.origin() != state.origin()) {
        for record in framed.block.records().flatten().skip(framed.frame.skip.into()) {
            find_rival_write(state, &record, framed.block.origin(), losses);
        }
    }
}

/// Examines a record from the site `origin` that is about to be applied to `state`.
pub(in crate::tree) fn find_rival_write(
    state: &State,
    record: &RecordView<'_>,
    origin: OriginTag,
    losses: &LossNotes,
) {
    if is_merged_key(record.key) && state.merged_features().contains(Feature::RedisStreams) {
        for arriving in contributions(record.value).live() {
            find_rival_entry(state, record.key, &arriving, losses);
        }
    } else if record.kind == Kind::Set {
        find_rival_progress(state, (record.key, record.value), Version { hlc: record.hlc, origin }, losses);
    }
}
