//! Resending of keys: the pump delivers their current state as snapshot rows between two batches.
//!
//! The rows come after all records written so far and before all later ones. A key that a later record changes is
//! skipped, because the log delivers that change. The destination therefore never sees a key's version decrease.

use super::in_flight::InFlightBatches;
use super::requests::Resent;
use super::worker::PumpWorker;
use crate::error::{Error, ErrorKind, SinkError, SinkErrorKind};
use crate::feed::{Batch, Cursor, FeedError};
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
        let mut found = match self.pump.log.try_rows_of(&keys, at.lsn.max(Lsn::ZERO.next())) {
            Ok(found) => found,
            Err(unreadable) => {
                // Only the request fails, because the log can still be delivered.
                board.asked.answer(Err(unreadable));
                return Ok(());
            }
        };
        // A skipped key would never be sent if its pending write were lost with this site.
        if !self.wait_for_pending_writes(at).await {
            return Ok(());
        }
        if self.owes_rows() {
            // The rows of the new seed may belong after later log records.
            return Err(FeedError::Seeded.into());
        }
        found.rows.retain(|row| sink.wants(&row.key));
        let count = found.rows.len() as u64;
        if count > 0 {
            let batch = Batch::of_rows(found.rows, at);
            self.owe(batch.bytes());
            let sent = match self.write(sink, batch).await {
                Ok(true) => self.synced(sink).await,
                Ok(false) => return Ok(()),
                Err(fault) => Err(fault),
            };
            match sent {
                Err(RunFault::Sink(error)) if error.kind() == SinkErrorKind::Record => {
                    let said = format!("the destination refuses a key: {error}");
                    board.asked.answer(Err(Error::new(ErrorKind::Conflict, said)));
                    return Err(SinkError::new_run("the destination refuses a resent key").into());
                }
                Err(fault) => return Err(fault),
                Ok(None) => return Ok(()),
                Ok(Some(durable)) => self.advance(taken, durable)?,
            }
            self.owe(0);
            self.clear_failures();
        }
        let rest = found.after.map(|after| keys.after(&after));
        board.asked.answer(Ok(Resent { keys: count, rest }));
        Ok(())
    }
}
