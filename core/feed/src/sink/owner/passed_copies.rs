//! [`PassedCopies`]: keeps a successor from delivering a collected write that the former owner has delivered too.
//!
//! After a takeover of a source of the type `trees`, two sites may have copied the same write. Each site shows its readers
//! only the copy that it got first. The former owner of a sink may have delivered the other one, which this site's log has
//! at a later position.

use std::collections::{BTreeMap, BTreeSet};

use super::progress::SinkProgress;
use crate::contract::Change;
use crate::contract::collected::{PositionName, TreePosition};
use crate::feed::{Batch, Cursor, FeedError};
use crate::id::{OriginTag, Version};
use crate::sink::pump::PumpLog;

/// The last position of each site that a sink has passed, among those that follow its place in the log.
#[derive(Default)]
pub(super) struct PassedCopies(BTreeMap<PositionName, BTreeMap<OriginTag, TreePosition>>);

impl PassedCopies {
    /// Reads the log from `from` to its present end.
    pub(super) async fn read(
        log: &dyn PumpLog,
        from: Cursor,
        progress: &SinkProgress,
    ) -> Result<Self, FeedError> {
        let (mut reader, end, newest) = (log.feed(from), log.end().lsn, progress.newest());
        let mut passed = Self::default();
        while reader.cursor().lsn < end {
            for framed in reader.next().await?.groups().iter().flat_map(|group| group.blocks()) {
                let (block, site) = (&framed.block, framed.block.origin());
                if block.first_hlc() > newest.get(site) {
                    continue;
                }
                for (_, name, position) in
                    TreePosition::all_in(block).filter(|(hlc, ..)| *hlc <= newest.get(site))
                {
                    passed.0.entry(name).or_default().insert(site, position);
                }
            }
        }
        Ok(passed)
    }

    /// Removes the changes that copy a write of which the sink has passed another site's copy.
    pub(super) fn remove_repeats(&self, batch: &Batch, changes: &mut Vec<Change>) {
        if self.0.is_empty() {
            return;
        }
        let mut repeats = BTreeSet::new();
        for framed in batch.groups().iter().flat_map(|group| group.blocks()) {
            let origin = framed.block.origin();
            for (hlc, name, position) in TreePosition::all_in(&framed.block) {
                let mut others = self.0.get(&name).into_iter().flatten();
                if others.any(|(site, passed)| *site != origin && passed.covers_batch_of(&position)) {
                    repeats.insert(Version { hlc, origin });
                }
            }
        }
        changes.retain(|change| !repeats.contains(&change.version));
    }
}
