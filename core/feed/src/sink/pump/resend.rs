//! How a pump sends keys once more: their present state, as rows, between two batches.
//!
//! The rows belong behind everything that was handed over, and before everything that is to come. A key that something to
//! come changes is left out, because the log brings that. So the versions of a key only rise at the destination.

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

    /// Whether a record is refused is open again.
    pub(super) fn begin_run(&self) {
        self.identity.iter().for_each(|identity| identity.board.asked.begin_run());
    }

    /// Sends the keys that are asked for. `at` is the end of what was handed over. A request is answered when its keys are
    /// durable, or one of them is refused; after any other failure the next run takes it up again.
    pub(super) async fn resend(
        &mut self,
        sink: &mut dyn Sink,
        at: Cursor,
        taken: &mut InFlightBatches,
    ) -> Result<(), RunFault> {
        // Before that, a refusal could be that of a record.
        let Some(durable) = self.synced(sink).await? else { return Ok(()) };
        self.advance(taken, durable)?;
        let Some(board) = self.identity.as_ref().map(|identity| identity.board.clone()) else {
            return Ok(());
        };
        let Some(keys) = board.asked.first() else { return Ok(()) };
        let mut found = self.pump.log.rows_of(&keys, at.lsn.max(Lsn::ZERO.next()));
        if self.owes_rows() {
            // Rows of a seed that came just now may belong behind later log entries.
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
                    let said = format!("the destination refuses it: {error}");
                    board.asked.answer(Err(Error::new(ErrorKind::Conflict, said)));
                    return Err(SinkError::new_run("a key that was to be sent once more is refused").into());
                }
                Err(fault) => return Err(fault),
                Ok(None) => return Ok(()),
                Ok(Some(durable)) => self.advance(taken, durable)?,
            }
            self.owe(0);
        }
        let rest = found.after.map(|after| keys.after(&after));
        board.asked.answer(Ok(Resent { keys: count, rest }));
        Ok(())
    }
}
