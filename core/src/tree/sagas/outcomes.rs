//! Notices a saga that has ended twice, for example on a lost site and on its heir.

use bytes::Bytes;

use super::record::{SagaRecord, SagaState};
use crate::limits::SAGA_OUTCOME_MILLIS;
use crate::record::{Group, Kind, SAGA_KEYS};
use crate::tree::store::State;
use crate::tree::write::loss_causes;
use crate::tree::write::loss_notes::LossNotes;

pub(in crate::tree) fn is_saga_record(key: &[u8]) -> bool {
    key.strip_prefix(&SAGA_KEYS[..]).is_some_and(|rest| rest.starts_with(b"r"))
}

/// Examines a group that is about to be applied to `state`.
pub(in crate::tree) fn find_second_outcomes(state: &State, group: &Group, losses: &LossNotes) {
    if !state.has_sagas() {
        return;
    }
    for record in group.blocks().iter().flat_map(|framed| framed.block.records().flatten()) {
        if record.kind == Kind::Set {
            find_second_outcome(state, record.key, record.value, losses);
        }
    }
}

/// Examines a value that is about to be applied to `state`.
pub(in crate::tree) fn find_second_outcome(state: &State, key: &[u8], value: &[u8], losses: &LossNotes) {
    if is_saga_record(key)
        && let Some(stored) = state.find(key).and_then(|entry| entry.resident())
    {
        compare_outcomes(key, stored, value, losses);
    }
}

/// Notes a loss if two values of a saga's record describe separate endings, of which at least one is a commit.
pub(in crate::tree) fn compare_outcomes(key: &[u8], stored: &[u8], arriving: &[u8], losses: &LossNotes) {
    let ended = |value: &[u8]| {
        let record = SagaRecord::parse(key, &Bytes::copy_from_slice(value))?;
        (record.stored_state() != SagaState::Open).then(|| record.info(0))
    };
    let Some(one) = ended(stored) else { return };
    let Some(other) = ended(arriving).filter(|other| other.version != one.version) else { return };
    let is_conflict = match (one.state, other.state) {
        // A restored site may have begun the saga again, with another deadline. Once the first outcome has been
        // forgotten, the name is free for a new saga.
        (SagaState::Committed, SagaState::Committed) => {
            let forgotten_ms = one.deadline_ms.min(other.deadline_ms).saturating_add(SAGA_OUTCOME_MILLIS);
            one.version.hlc.max(other.version.hlc).millis() < forgotten_ms
        }
        (SagaState::Committed, _) | (_, SagaState::Committed) => one.deadline_ms == other.deadline_ms,
        _ => false,
    };
    if is_conflict {
        let (first, second) = (one.state.name(), other.state.name());
        losses.note(loss_causes::SAGA_ENDED_TWICE.id, || {
            format!("{:?} of {} ({first} and {second})", one.name, one.site)
        });
    }
}
