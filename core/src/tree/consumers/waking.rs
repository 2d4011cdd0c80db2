//! Announces leases by appending an item to a consumer's wake stream when there is work to claim.

use super::claims::unless_changed;
use super::handle::Consumer;
use super::pending::{Found, Next};
use crate::error::{Error, ErrorDetail};
use crate::record::Mutation;
use crate::tree::streams::{quoted, write};
use crate::tree::write::batch::Batch;

impl Consumer {
    /// Announces the next lease if there is work to claim, and pauses the consumer if it has lost its position. Returns
    /// whether an announcement waits for a lease to end, for a retry, or for the wake stream to be created.
    pub(super) async fn wake(&self, was_polled: bool) -> Result<bool, Error> {
        let Some((mut record, bytes)) = self.record()? else { return Ok(false) };
        let stream = record.options().wake_stream;
        if !self.is_home(&record) {
            return Ok(false);
        }
        // After a restart, the gauges also need this scan, even before the first claim.
        self.look_through(&record).await?;
        if !record.paused.is_empty() {
            return Ok(false);
        }
        if !record.holder.is_empty() && self.is_alive(&record) {
            return Ok(!stream.is_empty());
        }
        let Found { path, checkpoint, .. } = match self.next(&record, None)? {
            Next::Item(found) if !stream.is_empty() && !record.is_woken => found,
            Next::Item(_) | Next::Nothing => return Ok(false),
            Next::FellOff(lost) => {
                self.pause_if(&record, &bytes, &lost.reason(), &lost.path).await?;
                return Ok(false);
            }
        };
        let now = self.tree.0.clock.shown_millis();
        if checkpoint.retry_ms > now {
            return Ok(true);
        }
        if self.tree.stream(&*stream).info()?.is_none() {
            if !was_polled {
                tracing::warn!(consumer = %self.name, stream, "a wake stream is missing; create it");
            }
            return Ok(true);
        }
        let has_vanished = !record.holder.is_empty();
        record.lease("nobody yet", self.least_epoch());
        record.holder.clear();
        record.is_woken = true;
        let event = format!(
            r#"{{"type":"wake","subscription_id":{},"stream":{},"generation":{},"ts":{now}}}"#,
            quoted(&self.name),
            quoted(&path),
            record.epoch
        );
        let mut batch = Batch::new();
        batch.append(stream, event);
        let mutation = Mutation::set(self.key(), write(&record));
        let (write, _) = unless_changed(vec![(self.key(), Some(bytes))], vec![mutation]);
        match self.tree.commit_with(batch, Some(write)).await {
            Ok(_) => {
                self.tree.0.consumers.gauges.takeovers.inc_by(u64::from(has_vanished));
                Ok(false)
            }
            Err(error) if error.detail() == Some(ErrorDetail::ConditionFailed) => Ok(true),
            Err(error) => Err(error),
        }
    }
}
