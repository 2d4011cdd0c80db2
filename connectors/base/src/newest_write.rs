//! [`NewestWrite`]: the latest local write before a position, stored with that position at the destination.
//!
//! It reveals a log that was restored from an older backup and then written to, because such a log has a
//! different write there.

use serde::{Deserialize, Serialize};
use tidewire_core::causal::OriginMarks;
use tidewire_core::id::{Hlc, Offset, OriginTag, PartitionId};
use tidewire_core::sink::SinkContext;
use tidewire_core::tree::{Change, Located};

/// Identifies one write of the sink's own site.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(from = "(u16, u64, u64)", into = "(u16, u64, u64)")]
pub struct NewestWrite {
    /// The partition that the write belongs to.
    pub partition: PartitionId,
    /// Its offset in that partition.
    pub offset: Offset,
    /// Its timestamp.
    pub hlc: Hlc,
}

impl From<(u16, u64, u64)> for NewestWrite {
    fn from((partition, offset, hlc): (u16, u64, u64)) -> Self {
        Self { partition: PartitionId::new(partition), offset: Offset::new(offset), hlc: Hlc::new(hlc) }
    }
}

impl From<NewestWrite> for (u16, u64, u64) {
    fn from(write: NewestWrite) -> Self {
        (write.partition.get(), write.offset.get(), write.hlc.get())
    }
}

impl NewestWrite {
    /// The last one among some changes.
    pub fn of(own: OriginTag, changes: &[Change]) -> Option<Self> {
        let found = |change: &Change| {
            let dot = change.dot.filter(|dot| dot.origin == own)?;
            Some(Self { partition: dot.partition, offset: dot.offset, hlc: change.version.hlc })
        };
        changes.iter().rev().find_map(found)
    }

    /// Whether the log has another write in its place, or none.
    ///
    /// # Errors
    /// When the log cannot be read.
    pub async fn is_lost(self, ctx: &SinkContext) -> Result<bool, tidewire_core::error::Error> {
        let identity = ctx.log.identity();
        let mut marks = OriginMarks::new(identity.incarnation, identity.partitions);
        marks.advance(self.partition, self.offset.next(), self.hlc);
        let located = ctx.log.locate(identity.origin(), Some(&marks)).await?;
        Ok(matches!(located, Located::WentBack { .. }))
    }
}
