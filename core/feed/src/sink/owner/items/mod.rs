//! Sinks that deliver the items of streams instead of keys.
//!
//! An item is written once, and a causal tree stores a stream's items in their order on every site. The watermarks of the
//! sink therefore say exactly which items it has delivered, and none of the rules for keys that change apply:
//!
//! - From the log, the sink delivers every item that its watermarks do not cover (`view`).
//! - If the log lacks writes that they do not cover, a *scan* first delivers the stored items between those watermarks and
//!   the site's own (`scan`). Its position is a key, so no other site can resume it.
//! - The sink halts if a scan could miss a trimmed item, or if its watermarks are not exact.
//!
//! `placement` chooses where a new sink, a successor and an accepted sink start.

pub(crate) mod contract;
mod losses;
mod placement;
pub(crate) mod scan;
pub(super) mod state;
pub(super) mod view;

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use self::contract::StreamItems;
use self::placement::Baseline;
use super::host::SinkHost;
use super::owned_sink::OwnedSink;
use super::progress::{interest_checksum, key_checksum};
use crate::sink::blocks::block_source;
use crate::sink::runner::SinkRunner;

/// The part of an [`OwnedSink`] that exists only if it has the setting `streams`.
pub(crate) struct ItemDelivery {
    pub(crate) source: Arc<dyn StreamItems>,
    /// The name of the source, if the items are its blocks of change events.
    pub(crate) block_source: Option<String>,
    /// A checksum of the patterns, by which two sites notice that they select different streams.
    checksum: u64,
    /// The tree when the sink was added. A new sink starts there, however long its first run takes to begin.
    opened: Baseline,
    /// Whether the destination may have a part of a scan, so that the watermarks committed there are not exact.
    is_scanning: AtomicBool,
    /// Set while a successor has not checked its scan. Writing the owner key could fail that check, because the write
    /// would follow a long silence of this site.
    withholds_owner_key: AtomicBool,
}

impl ItemDelivery {
    pub(super) fn of(runner: &SinkRunner, host: &dyn SinkHost) -> Option<Self> {
        let mut patterns = Some(runner.settings.streams.clone()).filter(|patterns| !patterns.is_empty())?;
        patterns.sort_unstable();
        patterns.dedup();
        let source = host.stream_items(&patterns);
        Some(Self {
            checksum: key_checksum(patterns.join("\0").as_bytes()),
            opened: Baseline::of(runner.log.as_ref(), source.as_ref()),
            source,
            block_source: block_source(&patterns).map(str::to_owned),
            is_scanning: AtomicBool::new(false),
            withholds_owner_key: AtomicBool::new(false),
        })
    }

    pub(super) fn is_scanning(&self) -> bool {
        self.is_scanning.load(Ordering::Relaxed)
    }

    pub(crate) fn set_scanning(&self, is_scanning: bool) {
        self.is_scanning.store(is_scanning, Ordering::Relaxed);
    }

    pub(super) fn withholds_owner_key(&self) -> bool {
        self.withholds_owner_key.load(Ordering::Relaxed)
    }

    pub(super) fn withhold_owner_key(&self, withholds: bool) {
        self.withholds_owner_key.store(withholds, Ordering::Relaxed);
    }
}

impl OwnedSink {
    /// Returns the source whose blocks the sink delivers, if it does.
    pub(crate) fn block_source(&self) -> Option<&str> {
        self.items.as_ref()?.block_source.as_deref()
    }

    /// Returns a checksum of what the sink can deliver on this site.
    pub(super) fn selection_checksum(&self) -> u64 {
        interest_checksum(&self.log.interest()) ^ self.items.as_ref().map_or(0, |items| items.checksum)
    }

    /// Returns whether the sink cannot continue from its position in the log alone.
    pub(crate) fn owes_items(&self) -> bool {
        self.items.is_some() && self.state.lock().items.is_owing()
    }

    /// Returns whether this site's own watermarks count writes that it made on a restored copy, before it recovered
    /// its lost writes. On other sites, the same offsets belong to the lost writes.
    pub(super) fn has_passed_reused_offsets(&self) -> bool {
        let Some(items) = &self.items else { return false };
        let recovered = items.source.recovered_until();
        let state = self.state.lock();
        state.items.recovered.is_some_and(|known| known != recovered)
            && state.progress.as_ref().is_some_and(|progress| {
                progress.author.site == self.site && progress.newest().get(self.site.tag()) > recovered
            })
    }

    /// Returns whether the sink has dead letters that the next owner delivers. A skipped item stays skipped, because it
    /// would arrive out of order.
    pub(super) fn has_letters_to_hand_over(&self) -> bool {
        self.items.is_none() && self.letters.count() > 0
    }
}
