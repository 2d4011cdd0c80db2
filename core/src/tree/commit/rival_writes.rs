//! Finds the writes of another site that has also acted as the home of a consumer or a Redis stream.

use crate::id::{OriginTag, Version};
use crate::record::merged::{Contribution, EntryId, HiddenKey, Part, contributions, is_merged_key};
use crate::record::{Group, Kind, RecordView};
use crate::tree::Feature;
use crate::tree::consumers::find_rival_progress;
use crate::tree::formats::field_list::FieldList;
use crate::tree::merged::StreamHead;
use crate::tree::store::{KeyTag, State};
use crate::tree::write::loss_causes;
use crate::tree::write::loss_notes::LossNotes;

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

/// Examines a contribution from another site that is about to be applied to `state`.
///
/// A new home waits for all writes of its predecessors. So if an entry arrives that is older than the last one that this
/// site has added, both sites have assigned IDs. On at least one of them, an entry lands at or below the last ID.
pub(in crate::tree) fn find_rival_entry(
    state: &State,
    hidden_key: &[u8],
    arriving: &Contribution<'_>,
    losses: &LossNotes,
) {
    let Some(hidden) = HiddenKey::parse(hidden_key).filter(|hidden| hidden.part == Part::Stream) else {
        return;
    };
    let merged = state.merged_id(KeyTag::of(&hidden.key), &hidden.key).and_then(|id| state.merged_key(id));
    let newer = merged.filter(|merged| merged.version > arriving.version());
    let Some(order) = newer.and_then(|merged| merged.order(Part::Stream)) else { return };
    let Some(id) = EntryId::from_name(hidden.name).filter(|id| *id != EntryId::ZERO) else { return };
    let conflicts_with = |rank: usize| {
        let element = state.entry(order.slot_at(rank)?);
        let own = contributions(element.resident()?)
            .live()
            .find(|own| own.site == state.origin() && own.version() > arriving.version())?;
        // The head stands for the entries that were removed.
        let is_entry = EntryId::from_name(HiddenKey::parse(element.key())?.name)? != EntryId::ZERO;
        Some(is_entry || id <= StreamHead::of(&FieldList::decode(own.value)?)?.last_id)
    };
    let stored = state.find(hidden_key).and_then(|entry| entry.resident()).unwrap_or_default();
    let is_known = contributions(stored).any(|known| {
        known.value == arriving.value || known.site == arriving.site && known.hlc >= arriving.hlc
    });
    if !is_known && [0, order.len().saturating_sub(1)].map(conflicts_with).contains(&Some(true)) {
        losses.note(loss_causes::RIVAL_ENTRIES.id, || {
            format!("\"{}\" near the ID {id}", hidden.key.escape_ascii())
        });
    }
}
