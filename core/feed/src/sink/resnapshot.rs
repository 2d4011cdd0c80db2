//! Resnapshots. A sink whose position is lost receives all snapshot rows and then the log, and stale keys are deleted
//! from its destination.
//!
//! The rows include keys that still have a tombstone. The remaining stale keys are those that the tree does not know at
//! all. They are deleted at the same log position as the rows, before any newer change is delivered.

use bytes::Bytes;

use super::causes::UNLISTED_KEYS;
use super::contract::Sink;
use super::fault::RunFault;
use super::pump::worker::PumpWorker;
use crate::error::SinkErrorKind;
use crate::feed::{Batch, Cursor, StateRow};
use crate::id::Version;
use crate::logging::redacted;

/// The policy for a sink whose position is lost, because the destination changed or the log does not contain the
/// position.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnPositionLost {
    /// The sink halts, and its status names the command that resets it.
    #[default]
    Stop,
    /// The sink automatically starts over from a snapshot of the whole tree.
    Resnapshot,
}

impl PumpWorker {
    /// Deletes the destination's keys that the tree does not know. Returns false if the pump was stopped.
    pub(super) async fn remove_stale(&mut self, sink: &mut dyn Sink, at: Cursor) -> Result<bool, RunFault> {
        let (mut after, mut removed) = (None, 0);
        loop {
            let Some(destination) = sink.stateful() else {
                self.cannot_list("this type of sink cannot list its keys");
                return Ok(true);
            };
            let Some(listed) = self.unless_stopped(destination.keys(after.take())).await else {
                return Ok(false);
            };
            let keys = match listed {
                Err(error) if error.kind() == SinkErrorKind::Config && !error.is_destination_changed() => {
                    self.cannot_list(&error.to_string());
                    if !destination.is_checked_without_listing() {
                        self.note_refused_listing();
                    }
                    break;
                }
                keys => keys?,
            };
            let Some((last, _)) = keys.last() else {
                tracing::info!(consumer = self.pump.name, removed, "deleted stale keys from the destination");
                break;
            };
            after = Some(last.clone());
            let stale = self.stale(keys);
            if !stale.is_empty() {
                removed += stale.len();
                if !self.write(sink, Batch::of_rows(stale, at)).await? || self.synced(sink).await?.is_none() {
                    return Ok(false);
                }
            }
        }
        // No later run repeats the listing, so a risk that it has revealed must survive a crash.
        self.store_findings().await?;
        Ok(true)
    }

    /// Returns a delete for each key that the tree does not know, among those for which this site has complete data.
    fn stale(&self, keys: Vec<(Bytes, Version)>) -> Vec<StateRow> {
        let Some(whole) = self.pump.log.whole() else { return Vec::new() };
        let unknown = keys.into_iter().filter(|(key, _)| whole.contains(key) && !self.pump.log.knows(key));
        unknown.map(|(key, version)| StateRow { key, value: None, deadline_ms: None, version }).collect()
    }

    /// Tells health that stale keys may remain. Stream items are never deleted from a destination.
    fn note_refused_listing(&self) {
        if let Some(identity) = &self.identity
            && self.item_check().is_none()
        {
            identity.board.findings.raise(&UNLISTED_KEYS, &[("destination", &"its destination")]);
        }
    }

    fn cannot_list(&self, reason: &str) {
        tracing::info!(
            consumer = self.pump.name,
            reason = redacted(reason),
            "cannot list the destination's keys; keys whose deletes the sink missed may remain there"
        );
    }
}
