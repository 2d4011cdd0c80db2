//! [`Draft`]: collects the shipper's frames for the next bundle. Does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use tidewire_core::causal::{Watermark, Watermarks};
use tidewire_core::error::LinkError;
use tidewire_core::id::{Hlc, Incarnation, Offset, OriginTag, PartitionId};
use tidewire_core::record::Block;
use tidewire_core::transport::marks::decode_offsets;
use tidewire_core::transport::wire::{self, frame::Body};

use crate::format::{ReportSet, append_frame};
use crate::marks::{marks_at, raise_mark};

/// The frames of one unit.
#[derive(Debug, Default)]
pub(super) struct Unit {
    pub(super) body: Vec<u8>,
    /// The watermarks that its pages reach.
    pub(super) through: Watermarks,
    /// When its first write was made, in milliseconds since 1970.
    pub(super) oldest_ms: Option<u64>,
}

/// The next unit, and the frames that every unit repeats: the newest holdings, heartbeats and reports. Repeating them
/// makes it harmless to lose a bundle without pages.
#[derive(Debug, Default)]
pub(super) struct Draft {
    unit: Unit,
    /// The blocks of a page whose last part has not arrived.
    open_page: Option<Vec<Block>>,
    holdings: Option<wire::Holdings>,
    /// Whether the newest holdings have not been appended to any unit.
    has_unsent_holdings: bool,
    heartbeats: BTreeMap<u64, wire::Heartbeat>,
    /// The origins whose newest heartbeat has not been appended to any unit.
    unsent_heartbeats: BTreeSet<u64>,
    pub(super) reports: ReportSet,
}

impl Draft {
    /// Returns the size of the pages so far, which is 0 if there are none.
    pub(super) fn size(&self) -> usize {
        self.unit.body.len()
    }

    pub(super) fn is_within_page(&self) -> bool {
        self.open_page.is_some()
    }

    pub(super) fn has_unsent_heartbeats(&self) -> bool {
        !self.unsent_heartbeats.is_empty()
    }

    pub(super) fn set_holdings(&mut self, holdings: wire::Holdings) {
        (self.holdings, self.has_unsent_holdings) = (Some(holdings), true);
    }

    pub(super) fn add_heartbeat(&mut self, heartbeat: wire::Heartbeat) {
        // The receiver would take an old clock reading for a wrong clock, and measure the delay as latency.
        let heartbeat = wire::Heartbeat { clock_ms: 0, canary: false, ..heartbeat };
        self.unsent_heartbeats.insert(heartbeat.origin);
        self.heartbeats.insert(heartbeat.origin, heartbeat);
    }

    /// Adds a part of a page.
    pub(super) fn add_page(&mut self, part: wire::Page, partitions: u16) -> Result<(), LinkError> {
        if self.open_page.is_none() {
            if self.unit.body.is_empty() || self.has_unsent_holdings {
                self.append_holdings();
            }
            // The page may depend on these heartbeats, and the applier may have no room to read on until it is applied.
            for origin in std::mem::take(&mut self.unsent_heartbeats) {
                append_frame(&mut self.unit.body, Body::Heartbeat(self.heartbeats[&origin].clone()));
            }
        }
        let mut blocks = self.open_page.take().unwrap_or_default();
        // A damaged block is passed on, so that the applier refuses it as it would on a live link.
        let encoded = part.groups.iter().flat_map(|group| &group.blocks);
        blocks.extend(encoded.filter_map(|block| Block::parse(Bytes::clone(block)).ok()));
        self.unit.oldest_ms =
            self.unit.oldest_ms.or_else(|| blocks.first().map(|block| block.first_hlc().millis()));
        if part.last {
            self.cover(&part, &blocks, partitions)?;
        } else {
            self.open_page = Some(blocks);
        }
        append_frame(&mut self.unit.body, Body::Page(part));
        Ok(())
    }

    /// Raises the unit's watermarks to the end of a page, with the HLCs of its last records.
    fn cover(&mut self, last: &wire::Page, blocks: &[Block], partitions: u16) -> Result<(), LinkError> {
        let ends: BTreeMap<PartitionId, Offset> =
            decode_offsets(&last.through, partitions)?.into_iter().collect();
        let (origin, incarnation) = (OriginTag::new(last.origin), Incarnation::new(last.incarnation));
        let marks = self.unit.through.origin_mut(origin, incarnation, partitions);
        for (partition, next) in &ends {
            raise_mark(marks, *partition, Watermark { next: *next, hlc: Hlc::ZERO });
        }
        let end = |partition: PartitionId| ends.get(&partition).copied().unwrap_or_default();
        for (partition, mark) in blocks.iter().flat_map(|block| marks_at(block, end)) {
            raise_mark(marks, partition, mark);
        }
        Ok(())
    }

    fn append_holdings(&mut self) {
        self.has_unsent_holdings = false;
        if let Some(holdings) = &self.holdings {
            append_frame(&mut self.unit.body, Body::Holdings(holdings.clone()));
        }
    }

    /// Completes the unit and returns it. No page may be incomplete.
    pub(super) fn finish(&mut self) -> Unit {
        self.append_holdings();
        self.unsent_heartbeats.clear();
        for heartbeat in self.heartbeats.values() {
            append_frame(&mut self.unit.body, Body::Heartbeat(heartbeat.clone()));
        }
        self.reports.append_to(&mut self.unit.body, usize::MAX);
        std::mem::take(&mut self.unit)
    }

    /// Collects the next unit in an empty `buffer`. Call this only while the draft is empty.
    pub(super) fn use_buffer(&mut self, buffer: Vec<u8>) {
        self.unit.body = buffer;
    }

    /// Drops the pages, and the heartbeats, which may refer to them. The shipper's next session sends both again.
    pub(super) fn discard(&mut self) {
        *self = Self { reports: std::mem::take(&mut self.reports), ..Self::default() };
    }
}
