//! [`NewestWrite`]: the latest local write before a position, stored with that position in the progress
//! topic.
//!
//! It reveals a log that was restored from an older backup and then written to, because such a log has a
//! different write there.

use rdkafka::message::{BorrowedHeaders, Header, OwnedHeaders};
use tidewire_core::causal::OriginMarks;
use tidewire_core::id::{Hlc, Offset, OriginTag, PartitionId};
use tidewire_core::sink::SinkContext;
use tidewire_core::tree::{Change, Located};

use crate::format::{DOT, HLC};
use crate::kafka::headers::text_of;

/// Identifies one write of the sink's own cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::kafka) struct NewestWrite {
    partition: PartitionId,
    offset: Offset,
    hlc: Hlc,
}

impl NewestWrite {
    /// The last one among some changes.
    pub(in crate::kafka) fn of(own: OriginTag, changes: &[Change]) -> Option<Self> {
        let found = |change: &Change| {
            let dot = change.dot.filter(|dot| dot.origin == own)?;
            Some(Self { partition: dot.partition, offset: dot.offset, hlc: change.version.hlc })
        };
        changes.iter().rev().find_map(found)
    }

    /// As headers of the record, with the name of the cluster.
    pub(in crate::kafka) fn headers(self, cluster: &str) -> OwnedHeaders {
        let dot = format!("{cluster}/{}/{}", self.partition, self.offset);
        let hlc = self.hlc.to_string();
        OwnedHeaders::new_with_capacity(2)
            .insert(Header { key: DOT, value: Some(&dot) })
            .insert(Header { key: HLC, value: Some(&hlc) })
    }

    /// From the headers of a record.
    pub(in crate::kafka) fn read(headers: &BorrowedHeaders) -> Option<Self> {
        let mut dot = text_of(headers, DOT)?.rsplit('/');
        let offset = Offset::new(dot.next()?.parse().ok()?);
        let partition = PartitionId::new(dot.next()?.parse().ok()?);
        Some(Self { partition, offset, hlc: Hlc::new(text_of(headers, HLC)?.parse().ok()?) })
    }

    /// Whether the log has another write in its place, or none.
    ///
    /// # Errors
    /// When the log cannot be read.
    pub(in crate::kafka) async fn is_lost(
        self,
        ctx: &SinkContext,
    ) -> Result<bool, tidewire_core::error::Error> {
        let identity = ctx.log.identity();
        let mut marks = OriginMarks::new(identity.incarnation, identity.partitions);
        marks.advance(self.partition, self.offset.next(), self.hlc);
        let located = ctx.log.locate(identity.origin(), Some(&marks)).await?;
        Ok(matches!(located, Located::WentBack { .. }))
    }
}
