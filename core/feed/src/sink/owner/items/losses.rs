//! Raises doubts about stream items that a sink may skip or repeat although its watermarks look exact.

use crate::dead_letters::{DroppedWrites, Letter};
use crate::error::Error;
use crate::id::Version;
use crate::record::Kind;
use crate::sink::owner::doubts::Doubt;
use crate::sink::owner::owned_sink::OwnedSink;

impl OwnedSink {
    /// Returns whether a write to the stored key `key` is an item that the sink is not known to have passed.
    fn is_pending_item(&self, version: Version, key: &[u8]) -> bool {
        self.items.as_ref().is_some_and(|items| items.source.includes_stored(key))
            && self.state.lock().progress.as_ref().is_none_or(|progress| !progress.covers_version(version))
    }

    /// Raises a doubt if a dead letter that is about to be dropped may have a pending item. This site leaves the item
    /// out for as long as it remembers the drop, but another owner would deliver it.
    pub(in crate::sink::owner) async fn note_dropped_items(&self, letter: &Letter) -> Result<(), Error> {
        if self.items.is_none() || self.block_source().is_some() {
            return Ok(());
        }
        let is_unreadable = (letter.parsed().count() as u64) < letter.records();
        let has_item = letter.parsed().any(|record| {
            let version = Version { hlc: record.hlc, origin: letter.origin };
            record.kind == Kind::Set && self.is_pending_item(version, record.key)
        });
        if is_unreadable || has_item { self.doubt(Doubt::DroppedItems).await } else { Ok(()) }
    }

    /// Raises a doubt if a seed lacks a pending item because its sender has dropped it.
    pub(in crate::sink::owner) async fn note_unseeded_items(
        &self,
        dropped: &DroppedWrites,
    ) -> Result<(), Error> {
        let has_item = dropped.writes().any(|(version, key)| self.is_pending_item(*version, key));
        if has_item { self.doubt(Doubt::DroppedItems).await } else { Ok(()) }
    }
}
