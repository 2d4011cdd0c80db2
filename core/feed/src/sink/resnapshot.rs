//! Re-snapshot: a sink whose position is lost gets the rows of the state, then the log. What the destination has kept of
//! keys that the tree does not know any more is deleted there.
//!
//! A key that the state knows as deleted is among the rows. So only keys are left that the state does not hold at all, and
//! they are deleted at the place of the rows, before anything newer is delivered.

use bytes::Bytes;

use super::contract::Sink;
use super::fault::RunFault;
use super::pump::worker::PumpWorker;
use crate::error::SinkErrorKind;
use crate::feed::{Batch, Cursor, StateRow};
use crate::id::Version;

/// What a sink does whose position is lost: the destination is another one, or the log does not hold the position.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum OnPositionLost {
    /// It halts and names the command that lets it begin anew.
    #[default]
    Stop,
    /// It begins anew by itself, with all that the tree holds.
    Resnapshot,
}

impl PumpWorker {
    /// Deletes at the destination what the tree does not know; false when the pump is stopped meanwhile.
    pub(super) async fn remove_stale(&mut self, sink: &mut dyn Sink, at: Cursor) -> Result<bool, RunFault> {
        let (mut after, mut removed) = (None, 0);
        loop {
            let Some(destination) = sink.stateful() else {
                self.cannot_list("its type does not tell what it holds");
                return Ok(true);
            };
            let Some(listed) = self.unless_stopped(destination.keys(after.take())).await else {
                return Ok(false);
            };
            let keys = match listed {
                Err(error) if error.kind() == SinkErrorKind::Config && !error.is_destination_changed() => {
                    self.cannot_list(&error.to_string());
                    return Ok(true);
                }
                keys => keys?,
            };
            let Some((last, _)) = keys.last() else { break };
            after = Some(last.clone());
            let stale = self.stale(keys);
            if !stale.is_empty() {
                removed += stale.len();
                if !self.write(sink, Batch::of_rows(stale, at)).await? || self.synced(sink).await?.is_none() {
                    return Ok(false);
                }
            }
        }
        tracing::info!(
            consumer = self.pump.name,
            removed,
            "keys that the tree does not have are gone at the destination"
        );
        Ok(true)
    }

    /// Deletes of those keys that the tree would have, and does not know.
    fn stale(&self, keys: Vec<(Bytes, Version)>) -> Vec<StateRow> {
        let Some(whole) = self.pump.log.whole() else { return Vec::new() };
        let unknown = keys.into_iter().filter(|(key, _)| whole.contains(key) && !self.pump.log.knows(key));
        unknown.map(|(key, version)| StateRow { key, value: None, deadline_ms: None, version }).collect()
    }

    fn cannot_list(&self, reason: &str) {
        tracing::warn!(
            consumer = self.pump.name,
            reason,
            "keys that were deleted while the sink could not see it may be left at the destination"
        );
    }
}
