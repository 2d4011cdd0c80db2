//! Finds the writes of an older copy that the sender of a seed may lack, although it has reaped past their timestamps.
//!
//! The run history names the first write that had not been sent. That write may have been made on the copy with a slow
//! clock. It may also have been made before the copy was taken, and sent by the original afterwards. Only the seed can
//! tell the two apart: if it contains a write of some run, then the original had that run and all earlier ones.

use std::sync::Arc;

use super::Seeds;
use super::floors::Floors;
use super::join::{Join, JoinedKey};
use crate::causal::OriginMarks;
use crate::error::Error;
use crate::id::{Hlc, Lsn, OriginTag, PartitionId};
use crate::record::merged::is_merged_key;
use crate::tree::replication::contribution_pairs::pairs;
use crate::tree::snapshot::{SnapshotFault, SnapshotFile};

impl Seeds<'_> {
    /// Returns a timestamp from which the sender of a seed may lack the writes in this log, although its watermarks
    /// `held` show newer writes from this site.
    pub(super) async fn first_unshared_write(
        self,
        file: &Arc<SnapshotFile>,
        held: Option<&OriginMarks>,
    ) -> Result<Option<Hlc>, Error> {
        if self.tree.history().unsent_since(held, Hlc::ZERO).await?.is_none() {
            return Ok(None);
        }
        let (own, partitions) = (self.identity.origin(), self.identity.partitions);
        let (applied, floors) = (self.applied.clone(), self.book.floors());
        let mut join = Join::new(file, &self.tree.interest());
        let scan = self.tasks.blocking(move || {
            let mut newest = None;
            while let Some(pair) = join.next(&applied)? {
                newest = newest.max(shared_write(&pair, own, partitions, &floors));
            }
            Ok::<_, SnapshotFault>(newest.unwrap_or_default())
        });
        let shared = scan.await?.map_err(|fault| self.unusable(&fault))?;
        self.tree.history().unsent_since(held, shared).await
    }
}

/// Returns the timestamp of the newest write of `own` that both sides have for a key. Writes that an earlier seed may
/// have brought back do not count, because they were not made in a run of this log.
fn shared_write(pair: &JoinedKey, own: OriginTag, partitions: u16, floors: &Floors) -> Option<Hlc> {
    let here = pair.here.as_ref().filter(|_| pair.row.is_some())?;
    if !is_merged_key(&pair.key) {
        let is_same = pair.is_same_write();
        return (is_same && here.version.origin == own && here.lsn != Lsn::ZERO).then_some(here.version.hlc);
    }
    let (here, row) = pair.values();
    let shared = pairs(here, row).filter_map(|(here, row)| {
        let (here, row) = here.zip(row).filter(|(here, _)| here.site == own)?;
        // Two states of one total have at least its first write in common.
        if (here.hlc, here.value) == (row.hlc, row.value) { Some(here.hlc) } else { here.instance }
    });
    shared.max().filter(|hlc| *hlc > floors.get(own, PartitionId::of(&pair.key, partitions)).hlc)
}
