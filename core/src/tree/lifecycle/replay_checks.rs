//! [`ReplayChecks`]: finds the losses in a replayed log again, because a crash may have prevented storing their notes.

use crate::id::Lsn;
use crate::record::Group;
use crate::tree::Feature;
use crate::tree::commit::rival_writes::find_rival_writes;
use crate::tree::handle::Tree;
use crate::tree::sagas::find_second_outcomes;
use crate::tree::store::State;
use crate::tree::streams::ReplayedKeyStreams;
use crate::tree::write::loss_notes::{LossNotes, ReplayedLosses};

/// The checks of one replay, and their findings.
#[derive(Default)]
pub(super) struct ReplayChecks {
    pub(super) key_streams: ReplayedKeyStreams,
    /// The snapshot may contain the writes up to here. Their notes were stored before it was finished.
    snapshot_end: Lsn,
    found: ReplayedLosses,
}

impl ReplayChecks {
    pub(super) fn new(state: &State, snapshot_end: Lsn) -> Self {
        Self { key_streams: ReplayedKeyStreams::of(state), snapshot_end, found: ReplayedLosses::new() }
    }

    /// Examines a group that is about to be applied to `state`.
    pub(super) fn examine(&mut self, state: &State, group: &Group) {
        let at = group.first_lsn();
        if state.has_streams() || state.has_sagas() || state.merged_features().contains(Feature::RedisStreams)
        {
            let notes = LossNotes::default();
            if at >= self.snapshot_end {
                self.key_streams.find_overwrites(state, group, &notes);
                find_rival_writes(state, group, &notes);
            }
            // The order of two outcomes does not matter, and the snapshot of a repair can have one that this group never met.
            find_second_outcomes(state, group, &notes);
            self.found.extend(notes.all().into_iter().map(|(kind, text)| (kind, (at, text))));
        }
    }

    pub(super) fn has_findings(&self) -> bool {
        !self.found.is_empty()
    }

    pub(super) fn hand_over(self, tree: &Tree) {
        self.key_streams.hand_over(tree);
        tree.loss_notes().set_replayed(self.found);
    }
}
