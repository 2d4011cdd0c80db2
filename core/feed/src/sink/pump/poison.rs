//! Handling of a rejected record: the worker finds it and, if the policy allows, stores it as a dead letter.

use super::OnPoison;
use super::isolation::{PoisonSearch, Refused};
use super::worker::PumpWorker;
use crate::error::{SinkError, SinkErrorKind};
use crate::feed::Cursor;
use crate::logging::redacted;
use crate::sink::dead_letter::DeadLetter;
use crate::sink::fault::RunFault;

/// The worker's next step after a failed run.
pub(super) enum Next {
    /// Start another run immediately.
    Again,
    /// Start another run after a wait that depends on the fault.
    Wait(RunFault),
}

impl PumpWorker {
    /// A record is to blame: looks for it in smaller pieces, and parks it when it is found, if that is the policy.
    pub(super) async fn isolate(&mut self, fault: RunFault) -> Next {
        let Some(error) = fault.record().cloned() else { return Next::Wait(fault) };
        if self.takes_blocks() {
            // The next run drops the block and the source sends it again, so a search would never end.
            let message = format!(
                "the destination refuses a change event, which cannot be skipped: {error}; fix the destination and \
                 restart the sink"
            );
            return Next::Wait(SinkError::new(SinkErrorKind::Config, message).into());
        }
        let durable = self.durable();
        let Some(isolation) = &mut self.isolation else {
            let records = self.written.since(durable.lsn);
            if records == 0 {
                return Next::Wait(fault);
            }
            tracing::info!(
                consumer = self.pump.name,
                records,
                error = redacted(&error),
                "searching for a rejected record"
            );
            self.isolation.insert(PoisonSearch::new(self.written, records)).suspect(error.suspect());
            return Next::Again;
        };
        isolation.suspect(error.suspect());
        match isolation.refused() {
            Refused::Nothing => Next::Wait(fault),
            Refused::Narrowed => Next::Again,
            Refused::Found(lsn) => match self.found(Cursor { lsn, ..durable }, error).await {
                Ok(()) => Next::Again,
                Err(fault) => Next::Wait(fault),
            },
        }
    }

    /// Applies the poison policy to the rejected record at `at`.
    async fn found(&mut self, at: Cursor, error: SinkError) -> Result<(), RunFault> {
        let batch = self.pump.log.feed(at).next().await?;
        let changes = self
            .decoder()
            .try_decode(&batch.slice(at.lsn, at.lsn.next()), at.lsn)
            .map_err(SinkError::unreadable_value)?;
        let change = changes.first();
        let dot = change
            .and_then(|change| change.dot)
            .map(|dot| format!("{}/{}/{}", self.pump.log.origin_name(dot.origin), dot.partition, dot.offset));
        let parking = self.pump.settings.on_poison == OnPoison::DeadLetter;
        let named = change.and_then(|change| Some((change, change.dot?)));
        let Some((named, (letters, wall))) = named.zip(self.pump.letters.as_ref()) else {
            return Err(RunFault::Poison { lsn: at.lsn, dot, error });
        };
        let letter = DeadLetter::new(at, named, error.to_string(), wall.now_millis());
        if !parking {
            self.identity.iter().for_each(|identity| identity.board.asked.refuse(letter.clone()));
            return Err(RunFault::Poison { lsn: at.lsn, dot, error });
        }
        letters.park(&letter).await.map_err(RunFault::Parking)?;
        tracing::warn!(
            consumer = self.pump.name, lsn = %at.lsn, dot, error = redacted(&error),
            "record stored as a dead letter"
        );
        Ok(())
    }
}
