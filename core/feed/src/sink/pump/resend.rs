//! Resending of keys: the pump delivers their current state as snapshot rows between two batches.
//!
//! The rows come after all records written so far and before all later ones. A key that a later record changes is
//! skipped, because the log delivers that change. The destination therefore never sees a key's version decrease.

use super::in_flight::InFlightBatches;
use super::requests::Resent;
use super::worker::PumpWorker;
use crate::error::{Error, ErrorKind, SinkError, SinkErrorKind};
use crate::feed::{Batch, Cursor, FeedError, StateRow};
use crate::id::Lsn;
use crate::sink::contract::Sink;
use crate::sink::fault::RunFault;

impl PumpWorker {
    /// Ready when keys are to be sent once more. Cancel-safe.
    pub(super) async fn asked(&self) {
        match &self.identity {
            Some(identity) => identity.board.asked.comes().await,
            None => std::future::pending().await,
        }
    }

    /// Clears the rejected record, which the new run retries.
    pub(super) fn begin_run(&self) {
        self.identity.iter().for_each(|identity| identity.board.asked.begin_run());
    }

    /// Resends the requested keys at `at`, the end of the records written so far. A request completes when its keys
    /// are durable or one is rejected. After any other failure, the next run retries it.
    pub(super) async fn resend(
        &mut self,
        sink: &mut dyn Sink,
        at: Cursor,
        taken: &mut InFlightBatches,
    ) -> Result<(), RunFault> {
        // Sync first, so that a later rejection cannot be caused by a log record.
        let Some(durable) = self.synced(sink).await? else { return Ok(()) };
        self.advance(taken, durable)?;
        let Some(board) = self.identity.as_ref().map(|identity| identity.board.clone()) else {
            return Ok(());
        };
        let Some(keys) = board.asked.first() else { return Ok(()) };
        let found = match self.pump.log.try_rows_of(&keys, at.lsn.max(Lsn::ZERO.next())) {
            Ok(found) => found,
            Err(unreadable) => {
                // Only the request fails, because the log can still be delivered.
                board.asked.answer(Err(unreadable));
                return Ok(());
            }
        };
        match self.send_rows(sink, found.rows, at, taken).await {
            Ok(Some(count)) => {
                let rest = found.after.map(|after| keys.after(&after));
                board.asked.answer(Ok(Resent { keys: count, rest }));
                Ok(())
            }
            Err(RunFault::Sink(error)) if error.kind() == SinkErrorKind::Record => {
                let said = format!("the destination refuses a key: {error}");
                board.asked.answer(Err(Error::new(ErrorKind::Conflict, said)));
                Err(SinkError::new_run("the destination refuses a resent key").into())
            }
            other => other.map(drop),
        }
    }

    /// Sends the next page of the rows that the sink itself has asked for. Returns whether more pages follow.
    pub(super) async fn resend_requested(
        &mut self,
        sink: &mut dyn Sink,
        at: Cursor,
        taken: &mut InFlightBatches,
    ) -> Result<bool, RunFault> {
        let Some((keys, mut selector)) = self.requested_rows.take() else { return Ok(false) };
        let page = self.pump.log.try_rows_of(&keys, at.lsn.max(Lsn::ZERO.next()));
        let mut page = page.map_err(SinkError::unreadable_value)?;
        selector.select(&mut page.rows, at)?;
        if !page.rows.is_empty() {
            let Some(durable) = self.synced(sink).await? else { return Ok(false) };
            self.advance(taken, durable)?;
        }
        if self.send_rows(sink, page.rows, at, taken).await.map_err(RunFault::of_row)?.is_none() {
            return Ok(false);
        }
        match page.after {
            Some(after) => self.requested_rows.continue_with((keys.after(&after), selector)),
            None => selector.finish(),
        }
        Ok(self.requested_rows.is_pending())
    }

    /// Makes those of the rows durable that the sink wants. Returns their number, or `None` if the pump was stopped.
    async fn send_rows(
        &mut self,
        sink: &mut dyn Sink,
        mut rows: Vec<StateRow>,
        at: Cursor,
        taken: &mut InFlightBatches,
    ) -> Result<Option<u64>, RunFault> {
        // A skipped key would never be sent if its pending write were lost with this site.
        if !self.wait_for_pending_writes(at).await {
            return Ok(None);
        }
        if self.owes_rows() {
            // The rows of the new seed may belong after later log records.
            return Err(FeedError::Seeded.into());
        }
        rows.retain(|row| sink.wants(&row.key));
        let count = rows.len() as u64;
        if count > 0 {
            let batch = Batch::of_rows(rows, at);
            self.owe(batch.bytes());
            if !self.write(sink, batch).await? {
                return Ok(None);
            }
            let Some(durable) = self.synced(sink).await? else { return Ok(None) };
            self.advance(taken, durable)?;
            self.owe(0);
            self.clear_failures();
        }
        Ok(Some(count))
    }
}
