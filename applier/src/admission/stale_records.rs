//! Handles stale records, which are older than tombstones that this site has removed and could restore deleted keys.
//!
//! Each stale record becomes a dead letter, and the link continues. If there is no room for the dead letters, the
//! origin's direct link is refused until there is. Links from relays skip only that origin, which [`LeftOut`] tracks.

use crate::admission::faults::TOO_MUCH;

use parking_lot::Mutex;
use tidewire_core::causal::OriginMarks;
use tidewire_core::dead_letters::Letter;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, Offset, OriginTag, PartitionId};
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::{ApplyTarget, Parking};

use crate::protocol::refusal::{Refusal, RefusalKind};

/// The minimum size of a dead letter, excluding its record bytes and its reason.
const LETTER_BYTES: u64 = 64;

#[derive(Debug)]
struct Late {
    /// The origin's watermarks when the stale records arrived.
    marks: Option<OriginMarks>,
    /// Bytes of the dead letters for which there was no room.
    bytes: u64,
    detail: String,
}

/// The origins that links leave out, because there was no room to park their stale records.
#[derive(Debug, Default)]
pub(crate) struct LeftOut(Mutex<SmallMap<OriginTag, Late>>);

impl LeftOut {
    /// Excludes an origin, starting with the next session. Returns a human-readable reason.
    pub(crate) fn note(
        &self,
        origin: OriginTag,
        marks: Option<&OriginMarks>,
        late: &[Letter],
        why: &Error,
    ) -> String {
        let detail = format!(
            "{} of its records arrived too late and could restore deleted keys, because tombstones of that \
             age were removed here. They cannot be stored as dead letters: {why}. Alternatively, seal the \
             origin here (tidewire peers seal)",
            late.len()
        );
        let cost = |letter: &Letter| (letter.bytes.len() + letter.reason.len()) as u64 + LETTER_BYTES;
        let bytes = late.iter().map(cost).sum();
        self.0.lock().insert(origin, Late { marks: marks.cloned(), bytes, detail: detail.clone() });
        detail
    }

    /// Why an origin is left out of a session that begins now, if it is. It is tried again when there is room, or when
    /// another link has brought the records.
    pub(crate) fn refusal(&self, origin: &ClusterId, target: &dyn ApplyTarget) -> Option<Refusal> {
        let mut all = self.0.lock();
        let late = all.get(&origin.tag())?;
        let room = |Parking { bytes, most_bytes, .. }| bytes + late.bytes <= most_bytes;
        let progress = target.progress();
        let moved = progress.watermarks.origin(origin.tag()) != late.marks.as_ref();
        if moved || target.parking().is_some_and(room) {
            all.remove(&origin.tag());
            return None;
        }
        Some(Refusal::new(RefusalKind::Reaped, late.detail.clone()))
    }
}

/// Builds the refusal for an origin's direct link. Resetting the origin right away would lose data that only it has.
pub(crate) fn no_room(origin: &ClusterId, late: usize, why: &Error) -> Refusal {
    let keeps_none = why.kind() == ErrorKind::Refused;
    let kind = if keeps_none { RefusalKind::Reaped } else { RefusalKind::DeadLettersFull };
    let again = if keeps_none {
        "set dead_letter_bytes for the tree here and restart"
    } else {
        "they are retried as soon as there is room, so replay or drop other dead letters (tidewire \
         dead-letters list) or raise dead_letter_bytes for the tree here"
    };
    let detail = format!(
        "{late} records from {origin} arrived too late and could restore deleted keys: tombstones of that \
         age were removed here while {origin} was not a member. They cannot be stored as dead letters: \
         {why}. The records are not lost: {again}. {TOO_MUCH}"
    );
    Refusal::new(kind, detail)
}

pub(crate) fn name_of(letter: &Letter) -> (PartitionId, Offset) {
    (letter.dot().partition, letter.dot().offset)
}
