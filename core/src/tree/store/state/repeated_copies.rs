//! [`CopyBatches`]: hides from readers the second copy of a write that two sites have collected.
//!
//! Suppose that the hub A copies `k = 1` and `k = 2` from a shop's tree and fails before B has these batches. B takes the
//! source over and copies both again. When A returns, each site applies all four by their versions, so that the states
//! converge. Its readers, however, get only the two that it had first. The others count as superseded, even if they win.

use prost::Message;

use super::State;
use crate::contract::collected::{COLLECTED, PositionName, TreePosition};
use crate::id::{Hlc, OriginTag};
use crate::record::{Block, Kind, RecordView};
use crate::tree::formats::stream_keys::parse_item;

/// The timestamps of a block's collected batches, each with whether another site has copied the same write.
#[derive(Default)]
pub(super) struct CopyBatches(Vec<(Hlc, bool)>);

impl CopyBatches {
    /// Examines a block that is about to be applied to `state`.
    pub(super) fn of(block: &Block, state: &State) -> Self {
        let sites =
            || state.progress.watermarks.iter().map(|(site, _)| site).filter(|it| *it != block.origin());
        if sites().next().is_none() || state.find(&COLLECTED).is_none() {
            return Self::default();
        }
        let stored =
            |name: &PositionName, site| TreePosition::decode(state.find(&name.key(site))?.resident()?).ok();
        let batches = TreePosition::all_in(block).map(|(hlc, name, position)| {
            (
                hlc,
                sites().filter_map(|site| stored(&name, site)).any(|other| other.covers_batch_of(&position)),
            )
        });
        Self(batches.collect())
    }

    /// Returns whether the readers of `state` already have the change in a record of `origin`. Call it before applying the record.
    #[inline]
    pub(super) fn is_repeat(&self, record: &RecordView<'_>, origin: OriginTag, state: &State) -> bool {
        !self.0.is_empty() && self.examine(record, origin, state)
    }

    fn examine(&self, record: &RecordView<'_>, origin: OriginTag, state: &State) -> bool {
        let Ok(index) = self.0.binary_search_by_key(&record.hlc, |(hlc, _)| *hlc) else { return false };
        let Some(entry) = state.find(record.key) else { return false };
        let is_other_copy = entry.version.origin != origin;
        // If readers have this site's previous copy of the key, the other site's next one has lost against it.
        let continues_hidden = is_other_copy || state.superseded.contains(entry.lsn);
        self.0[index].1 && continues_hidden
            || parse_item(record.key).is_some()
            || is_other_copy && record.kind == Kind::Delete && !entry.is_live()
    }
}
