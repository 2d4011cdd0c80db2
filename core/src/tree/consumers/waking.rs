//! Announces leases by appending an item to a consumer's wake stream when there is work to claim.

use std::time::Duration;

use bytes::Bytes;

use super::claims::{Claimed, unless_changed};
use super::handle::Consumer;
use super::pending::{Found, Next};
use super::records::ConsumerRecord;
use super::sharing::FreeStream;
use crate::error::{Error, ErrorDetail, ErrorKind};
use crate::record::Mutation;
use crate::tree::formats::json::quoted;
use crate::tree::streams::write;
use crate::tree::write::batch::Batch;

/// How long the background task waits for the home of a wake stream. The tree's other consumers wait meanwhile.
const FORWARDING_TIMEOUT: Duration = Duration::from_secs(6);

impl Consumer {
    /// Announces the next lease if there is work to claim, and pauses the consumer if it has lost its position. Returns
    /// whether an announcement waits for a lease to end or for a retry.
    pub(super) async fn wake(&self) -> Result<bool, Error> {
        let Some((record, bytes)) = self.record()? else { return Ok(false) };
        let stream = record.options().wake_stream;
        if !self.is_home(&record) {
            return Ok(false);
        }
        // After a restart, the gauges also need this scan, even before the first claim.
        self.look_through(&record).await?;
        if !record.paused.is_empty() {
            return Ok(false);
        }
        if record.is_webhook() {
            self.start_webhook(&record);
            return Ok(false);
        }
        if !record.holder.is_empty() && self.is_alive(&record) {
            return Ok(!stream.is_empty());
        }
        let next = match record.is_shared.then(|| self.free_stream(&record)).transpose()? {
            None => self.next(&record, None)?,
            Some(FreeStream::Found(found)) => Next::Item(found),
            Some(FreeStream::FellOff(lost)) => Next::FellOff(lost),
            Some(FreeStream::None(claimed)) => return Ok(!stream.is_empty() && claimed != Claimed::Nothing),
        };
        let Found { path, checkpoint, .. } = match next {
            Next::Item(found) if !stream.is_empty() && !record.is_woken => found,
            Next::Item(_) | Next::Nothing => return Ok(false),
            Next::FellOff(_) if record.retries_forever => return Ok(false),
            Next::FellOff(lost) => {
                self.pause_if(&record, &bytes, &lost.reason(), &lost.path).await?;
                return Ok(false);
            }
        };
        if checkpoint.retry_ms > self.tree.0.clock.shown_millis() {
            return Ok(true);
        }
        self.announce(record, bytes, &path).await
    }

    /// Announces a lease for the item of the stream `path`. Returns true if the consumer was changed concurrently.
    async fn announce(&self, mut record: ConsumerRecord, bytes: Bytes, path: &str) -> Result<bool, Error> {
        let (stream, now) = (record.options().wake_stream, self.tree.0.clock.shown_millis());
        let Some(info) = self.tree.stream(&*stream).local_info()? else {
            let message = format!(
                "its wake stream {stream:?} does not exist; run `tidewire streams create {stream} --type \
                 application/json --tree {}`",
                self.tree.identity().tree
            );
            return Err(Error::new(ErrorKind::NotFound, message));
        };
        let has_vanished = !record.holder.is_empty();
        self.add_departures(&mut record);
        let least_epoch = if record.is_shared { self.issue_epoch(&record) } else { self.least_epoch() };
        record.lease("nobody yet", least_epoch);
        record.holder.clear();
        record.is_woken = true;
        let event = format!(
            r#"{{"type":"wake","subscription_id":{},"stream":{},"generation":{},"ts":{now}}}"#,
            quoted(&self.name),
            quoted(path),
            record.epoch
        );
        let mut batch = Batch::new();
        let failed =
            |error: Error| error.reworded(format!("cannot append to its wake stream {stream:?}: {error}"));
        if info.home == record.home {
            batch.append(stream.as_str(), event);
        } else {
            // An append that is forwarded cannot be part of a batch. If the next write fails, the event is repeated.
            let wake_stream = self.tree.stream(&*stream);
            let late =
                || Error::new(ErrorKind::Unavailable, format!("its home {} does not respond", info.home));
            let limit = self.tree.timeout_for(&info.home, FORWARDING_TIMEOUT);
            let appended = tokio::time::timeout(limit, wake_stream.append(event)).await;
            appended.unwrap_or_else(|_| Err(late())).map_err(failed)?;
        }
        let mutation = Mutation::set(self.key(), write(&record));
        let (write, _) = unless_changed(vec![(self.key(), Some(bytes))], vec![mutation]);
        match self.tree.commit_with(batch, Some(write)).await {
            Ok(_) => {
                self.tree.0.consumers.gauges.takeovers.inc_by(u64::from(has_vanished));
                Ok(false)
            }
            Err(error) if error.detail() == Some(ErrorDetail::ConditionFailed) => Ok(true),
            Err(error) => Err(failed(error)),
        }
    }
}
