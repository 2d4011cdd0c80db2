//! Notices a consumer that two sites have created independently, so that both can have delivered its items.

use crate::id::OriginTag;
use crate::record::{Group, Kind};
use crate::tree::consumers::Consumers;
use crate::tree::consumers::keys::{self, Part};
use crate::tree::consumers::records::{ConsumerRecord, read};
use crate::tree::store::State;
use crate::tree::write::loss_notes::{LossKind, LossNotes};

/// Returns the home in a record, if that site has created the consumer and can have granted a lease.
fn active_creator(name: &str, value: &[u8]) -> Option<String> {
    let record: ConsumerRecord = read(name, value).ok()?;
    // The record of a shared consumer does not show its leases.
    let is_active = record.epoch > 0 || record.is_shared;
    (is_active && record.moves == 0 && !record.is_superseded).then_some(record.home)
}

impl Consumers {
    /// Examines a group that is about to be applied to `state`.
    ///
    /// Only the home removes or moves a consumer. So while this site is still the first home, a record of another first
    /// home cannot belong to a successor.
    pub(in crate::tree) fn find_duplicates(state: &State, group: &Group, own: OriginTag, losses: &LossNotes) {
        if !state.has_streams() {
            return;
        }
        for block in group.blocks().iter().map(|framed| &framed.block).filter(|block| block.origin() != own) {
            for record in block.records().flatten().filter(|record| record.kind == Kind::Set) {
                if let Some((name, None, Part::Consumer)) = keys::parse(record.key)
                    && let Some(stored) = state.get(record.key, || 0)
                    && stored.version.origin == own
                    && let Some(here) = active_creator(name, &stored.value)
                    && let Some(there) = active_creator(name, record.value)
                    && here != there
                {
                    losses.note(LossKind::DuplicateConsumer, || format!("{name:?} on {here} and {there}"));
                }
            }
        }
    }
}
