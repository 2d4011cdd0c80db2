//! [`Fill`]: the rows of the state that a sink needs because the log does not hold them, and how a pump delivers them.
//!
//! Rows of a seed are in no log, and a new sink may start above trimmed entries. In both cases the pump delivers rows
//! of the state, at one position of the log: after every record that may be older than a row, and before every record
//! that may be newer. A row that the log overwrites meanwhile is left out, because the log delivers the newer write.
//! After an interruption the rows are delivered again from the first, unless the destination knows which ones it has.

use std::fmt;
use std::sync::Arc;

use super::worker::PumpWorker;
use crate::feed::{Batch, Cursor, FeedError, SnapshotPosition};
use crate::id::{Lsn, SeedNumber};
use crate::sink::contract::Sink;
use crate::sink::fault::RunFault;

/// Called when a sink has the rows of a seed.
pub type OnFilled = Arc<dyn Fn(SeedNumber) + Send + Sync>;

/// The rows that a sink needs.
#[derive(Clone)]
pub struct Fill {
    /// The last seed whose rows the sink has.
    pub seed: SeedNumber,
    /// It is new: it lacks what lies below this position, too.
    pub below: Option<Lsn>,
    /// Called when it has all of them.
    pub on_filled: OnFilled,
}

impl fmt::Debug for Fill {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { seed, below, .. } = self;
        f.debug_struct("Fill").field("seed", seed).field("below", below).finish_non_exhaustive()
    }
}

impl Fill {
    /// Whether something is lacking while the state holds a seed.
    pub(super) fn is_due(&self, seeded: SeedNumber) -> bool {
        self.below.is_some() || self.seed < seeded
    }
}

/// Rows that are handed over at one place of the log.
struct DueRows {
    at: Cursor,
    /// Those that were written last below this position.
    below: Lsn,
    /// The last seed of the state: another one ends it.
    seeded: SeedNumber,
    /// What the destination has already.
    snapshot: SnapshotPosition,
}

impl PumpWorker {
    /// Whether the sink lacks something that the log does not hold.
    pub(crate) fn owes_rows(&self) -> bool {
        self.pump.fill.as_ref().is_some_and(|fill| fill.is_due(self.pump.log.seeded()))
    }

    /// Hands over what the sink lacks that the log does not hold, and everything of the log that comes before it. Answers
    /// where to go on; None when the pump is stopped meanwhile.
    pub(super) async fn fill(
        &mut self,
        sink: &mut dyn Sink,
        from: Cursor,
    ) -> Result<Option<Cursor>, RunFault> {
        let Some(fill) = self.pump.fill.clone() else { return Ok(Some(from)) };
        let due = self.due_rows(&fill, from);
        if from.lsn < due.at.lsn {
            let reader = self.pump.log.feed(from);
            self.feed(sink, reader, Some(due.at.lsn)).await?;
        }
        if self.is_stopped() {
            return Ok(None);
        }
        let DueRows { at, snapshot: SnapshotPosition { seed, complete, .. }, .. } = due;
        if !complete && !self.deliver_snapshot(sink, due).await? {
            return Ok(None);
        }
        self.known.resnapshot = false;
        tracing::info!(
            consumer = self.pump.name,
            %seed,
            lsn = %at.lsn,
            "what the log does not hold is delivered"
        );
        (fill.on_filled)(seed);
        self.pump.fill = Some(Fill { seed, below: None, ..fill });
        Ok(Some(at))
    }

    /// Which rows are due, and where.
    fn due_rows(&mut self, fill: &Fill, from: Cursor) -> DueRows {
        let (seeded, end) = (self.pump.log.seeded(), self.pump.log.end());
        // A new sink has the state of the moment in which it looked for its first position.
        let seed = if fill.below.is_some() { fill.seed } else { seeded };
        // Rows of a seed count as lying at the first position.
        let (seeds, handed) = (Lsn::ZERO.next(), from.lsn.max(Lsn::ZERO.next()));
        let (at, below, snapshot) = match (fill.below, self.snapshot.take()) {
            (_, Some(has)) if has.seed == seed && has.complete => (from, seeds, has),
            // The log goes on where the first rows were handed over.
            (Some(_), Some(has)) if has.seed == seed => (from, handed, has),
            (None, Some(has)) if has.seed == seed => (end, seeds, has),
            // Behind everything that the seed may have overtaken.
            (Some(_), Some(_)) => (end, handed, SnapshotPosition { seed, ..SnapshotPosition::default() }),
            (None, _) => (end, seeds, SnapshotPosition { seed, ..SnapshotPosition::default() }),
            // A new sink was handed nothing yet.
            (Some(below), None) => (from, below, SnapshotPosition { seed, ..SnapshotPosition::default() }),
        };
        DueRows { at, below, seeded, snapshot }
    }

    /// Hands over the rows, and deletes what only the destination has if the sink begins anew; false when the pump is stopped
    /// meanwhile.
    async fn deliver_snapshot(&mut self, sink: &mut dyn Sink, due: DueRows) -> Result<bool, RunFault> {
        let (at, seed) = (due.at, due.snapshot.seed);
        if !self.hand_over_rows(sink, due).await? {
            return Ok(false);
        }
        if self.known.resnapshot && !self.known.emptied && !self.remove_stale(sink, at).await? {
            return Ok(false);
        }
        if sink.stateful().is_none() {
            return Ok(true);
        }
        let complete = SnapshotPosition { seed, after: None, complete: true };
        let written = self.write(sink, Batch::of_rows(Vec::new(), at).up_to(complete)).await?;
        Ok(written && self.synced(sink).await?.is_some())
    }

    /// Hands over the rows that belong to a place; false when the pump is stopped meanwhile.
    async fn hand_over_rows(&mut self, sink: &mut dyn Sink, due: DueRows) -> Result<bool, RunFault> {
        let DueRows { at, below, seeded, mut snapshot } = due;
        let mut bytes = 0;
        loop {
            let some = self.pump.log.rows(below, snapshot.after.as_deref());
            if self.pump.log.seeded() != seeded {
                // Rows of a seed that came just now may belong behind later log entries.
                return Err(FeedError::Seeded.into());
            }
            let more = some.after.is_some();
            snapshot.after =
                some.after.or_else(|| some.rows.last().map(|row| row.key.clone())).or(snapshot.after);
            if !some.rows.is_empty() {
                let batch = Batch::of_rows(some.rows, at).up_to(snapshot.clone());
                bytes += batch.bytes();
                self.owe(bytes);
                if !self.write(sink, batch).await.map_err(RunFault::of_row)? {
                    return Ok(false);
                }
            }
            if bytes > 0 && (!more || bytes >= self.pump.settings.window_bytes) {
                let synced = self.synced(sink).await.map_err(RunFault::of_row)?;
                let Some(cursor) = synced else { return Ok(false) };
                // Less would be stored as where to go on, with rows behind it that are not handed over again.
                if cursor != at {
                    return Err(RunFault::Claim(cursor));
                }
                bytes = 0;
                self.owe(bytes);
            }
            if !more {
                return Ok(true);
            }
            tokio::task::yield_now().await;
            if self.is_stopped() {
                return Ok(false);
            }
        }
    }
}
