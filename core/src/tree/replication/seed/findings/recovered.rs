//! [`RecoveredRows`]: the rows that a seed has brought although the tree already covered their writes.
//!
//! The tree had dropped those writes, lost them, or kept them outside its interest. Its resolved marks have passed them all
//! the same, so a sink needs this list to tell them from the rows that it merely repeats.

use parking_lot::Mutex;

use crate::dead_letters::DroppedWrites;
use crate::error::Error;
use crate::id::{SeedNumber, TreeName};
use crate::meta::{MetaChange, MetaStore, keys};
use crate::tree::write::loss_notes::LossNotes;

/// The rows of all seeds, and the tree's seed number before the last one that had any.
#[derive(Default)]
pub(in crate::tree) struct RecoveredRows(Mutex<(SeedNumber, DroppedWrites)>);

fn key_of(tree: &TreeName) -> String {
    keys::RECOVERED.of(tree)
}

impl RecoveredRows {
    /// Returns the rows that may be new to a sink which has those of the seed `known`.
    pub(in crate::tree) fn since(&self, known: SeedNumber) -> DroppedWrites {
        let (before, rows) = &*self.0.lock();
        if known <= *before { rows.clone() } else { DroppedWrites::default() }
    }

    pub(in crate::tree) async fn load(
        &self,
        meta: &dyn MetaStore,
        tree: &TreeName,
        losses: &LossNotes,
    ) -> Result<(), Error> {
        let key = key_of(tree);
        let Some(stored) = meta.get(&key).await? else { return Ok(()) };
        if let Some((before, rows)) = stored.split_first_chunk()
            && let Some(rows) = DroppedWrites::decode(rows)
        {
            *self.0.lock() = (SeedNumber::new(u64::from_le_bytes(*before)), rows);
        } else {
            losses.discard_damaged(&key).await;
        }
        Ok(())
    }

    pub(super) async fn add(
        &self,
        meta: &dyn MetaStore,
        tree: &TreeName,
        before: SeedNumber,
        mut rows: DroppedWrites,
    ) -> Result<(), Error> {
        // A stopped sink may still lack the rows of earlier seeds.
        rows.join(&self.0.lock().1, |_| true);
        rows.shrink();
        let bytes = [&before.get().to_le_bytes()[..], &rows.encode()].concat();
        meta.commit(vec![MetaChange::put(key_of(tree), bytes)]).await?;
        *self.0.lock() = (before, rows);
        Ok(())
    }
}
