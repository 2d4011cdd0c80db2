//! [`RecoveredRows`]: the rows that a seed has brought although the tree already covered their writes.
//!
//! The tree had dropped those writes, lost them, or kept them outside its interest. Its resolved marks have passed them all
//! the same, so a sink needs this list to tell them from the rows that it merely repeats.

use std::sync::Arc;

use bytes::Bytes;

use crate::dead_letters::DroppedWrites;
use crate::error::Error;
use crate::id::{SeedNumber, TreeName};
use crate::meta::{Codec, MetaStore, StoredValue, keys};
use crate::tree::write::loss_notes::LossNotes;

/// The rows of all seeds, and the tree's seed number before the last one that had any.
#[derive(Default)]
pub(in crate::tree) struct RecoveredRows(StoredValue<StoredRows>);

#[derive(Clone, Default, PartialEq)]
struct StoredRows(SeedNumber, DroppedWrites);

impl Codec for StoredRows {
    fn encode(&self) -> Bytes {
        [&self.0.get().to_le_bytes()[..], &self.1.encode()].concat().into()
    }

    fn decode(bytes: &[u8]) -> Option<Self> {
        let (before, rows) = bytes.split_first_chunk()?;
        Some(Self(SeedNumber::new(u64::from_le_bytes(*before)), DroppedWrites::decode(rows)?))
    }
}

impl RecoveredRows {
    /// Returns the rows that may be new to a sink which has those of the seed `known`.
    pub(in crate::tree) fn since(&self, known: SeedNumber) -> DroppedWrites {
        let StoredRows(before, rows) = &*self.0.lock();
        if known <= *before { rows.clone() } else { DroppedWrites::default() }
    }

    pub(in crate::tree) async fn load(
        &self,
        meta: Arc<dyn MetaStore>,
        tree: &TreeName,
        losses: &LossNotes,
    ) -> Result<(), Error> {
        if let Some(key) = self.0.load(meta, keys::RECOVERED.of(tree)).await? {
            losses.discard_damaged(&key).await;
        }
        Ok(())
    }

    pub(super) async fn add(&self, before: SeedNumber, mut rows: DroppedWrites) -> Result<(), Error> {
        // A stopped sink may still lack the rows of earlier seeds.
        rows.join(&self.0.lock().1, |_| true);
        rows.shrink();
        self.0.update(|stored| *stored = StoredRows(before, rows)).await.map(drop)
    }
}
