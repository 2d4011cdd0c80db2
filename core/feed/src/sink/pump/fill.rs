//! [`Fill`]: delivery of the snapshot rows that a sink needs because their writes are not in the log.
//!
//! The rows of a seed are not in the log, and a new sink may start after the log was trimmed. In both cases the pump
//! delivers snapshot rows at one log position: after every record that may be older than a row, and before every record
//! that may be newer. It skips a row that is overwritten in the meantime, because the log delivers the newer write.
//! After an interruption it starts again from the first row, unless the destination stores its snapshot position.
//! After a repair or a replayed dead letter, a sink that has all earlier rows gets only those of the changed keys.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;

use bytes::Bytes;

use super::worker::PumpWorker;
use crate::contract::ELEMENT_SEPARATOR;
use crate::dead_letters::DroppedWrites;
use crate::feed::{Batch, Cursor, FeedError, SnapshotPosition, StateRow};
use crate::id::{Lsn, SeedNumber};
use crate::sink::contract::Sink;
use crate::sink::fault::RunFault;
use crate::sink::owner::items::scan::ItemCheck;

/// A callback that runs when a sink has received all rows of a seed.
pub type OnFilled = Arc<dyn Fn(SeedNumber) + Send + Sync>;

/// Describes the snapshot rows that a sink needs.
#[derive(Clone)]
pub struct Fill {
    /// The last seed whose rows the sink has.
    pub seed: SeedNumber,
    /// For a new sink, the log position before which it also needs all data.
    pub below: Option<Lsn>,
    /// Called when the sink has all rows.
    pub on_filled: OnFilled,
}

impl fmt::Debug for Fill {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { seed, below, .. } = self;
        f.debug_struct("Fill").field("seed", seed).field("below", below).finish_non_exhaustive()
    }
}

impl Fill {
    /// Whether the sink needs rows, given the last seed that the tree imported.
    pub(super) fn is_due(&self, seeded: SeedNumber) -> bool {
        self.below.is_some() || self.seed < seeded
    }
}

/// Rows that are handed over at one place of the log.
struct DueRows {
    at: Cursor,
    /// Only rows last written before this position are due.
    below: Lsn,
    /// The tree's last seed. A newer seed aborts the delivery.
    seeded: SeedNumber,
    /// The rows that the destination already has.
    snapshot: SnapshotPosition,
    /// If set, only the rows of these keys are due.
    patched: Option<BTreeSet<Bytes>>,
    /// The rows that are new although earlier marks may cover them.
    recovered: DroppedWrites,
}

/// Returns whether `key`, or the collection that it is an element of, is among `keys`.
pub(in crate::sink) fn is_among(keys: &BTreeSet<Bytes>, key: &[u8]) -> bool {
    let mut separators = (0..key.len()).filter(|at| key[*at] == ELEMENT_SEPARATOR);
    keys.contains(key) || separators.any(|at| keys.contains(&key[..at]))
}

impl PumpWorker {
    /// Whether the sink needs snapshot rows.
    pub(crate) fn owes_rows(&self) -> bool {
        self.pump.fill.as_ref().is_some_and(|fill| fill.is_due(self.pump.log.seeded()))
            || self.item_check().is_some_and(ItemCheck::is_due)
    }

    /// Delivers the log records that precede the snapshot rows, and then the rows. Returns the position to continue
    /// from, or `None` if the pump was stopped.
    pub(super) async fn fill(
        &mut self,
        sink: &mut dyn Sink,
        from: Cursor,
    ) -> Result<Option<Cursor>, RunFault> {
        let tenure = self.tenure().cloned();
        if let Some(check) = tenure.as_deref().and_then(ItemCheck::of) {
            return Ok(self.fill_items(sink, check, from).await?.then_some(from));
        }
        let Some(fill) = self.pump.fill.clone() else { return Ok(Some(from)) };
        let due = self.due_rows(&fill, from);
        if !self.begin_rows(due.snapshot.seed).await {
            return Ok(None);
        }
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
        self.end_rows();
        self.clear_failures();
        self.known.resnapshot = false;
        tracing::info!(
            consumer = self.pump.name,
            %seed,
            lsn = %at.lsn,
            "snapshot rows delivered"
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
        // Rows from a seed are treated as if written at the first log position.
        let (seeds, handed) = (Lsn::ZERO.next(), from.lsn.max(Lsn::ZERO.next()));
        let (at, below, snapshot) = match (fill.below, self.snapshot.take()) {
            (_, Some(has)) if has.seed == seed && has.complete => (from, seeds, has),
            // The log resumes at the position where the first rows were delivered.
            (Some(_), Some(has)) if has.seed == seed => (from, handed, has),
            (None, Some(has)) if has.seed == seed => (end, seeds, has),
            // Deliver after every record that the seed may have superseded.
            (Some(_), Some(_)) => (end, handed, SnapshotPosition { seed, ..SnapshotPosition::default() }),
            (None, _) => (end, seeds, SnapshotPosition { seed, ..SnapshotPosition::default() }),
            // A new sink was handed nothing yet.
            (Some(below), None) => (from, below, SnapshotPosition { seed, ..SnapshotPosition::default() }),
        };
        let has_earlier_rows = fill.below.is_none() && !self.known.resnapshot;
        let patched = has_earlier_rows.then(|| self.pump.log.patched_since(fill.seed)).flatten();
        let recovered = if has_earlier_rows {
            self.pump.log.recovered_since(fill.seed)
        } else {
            DroppedWrites::default()
        };
        DueRows { at, below, seeded, snapshot, patched, recovered }
    }

    /// Delivers the rows and, if the sink is starting over, deletes stale keys. Returns false if the pump was stopped.
    async fn deliver_snapshot(&mut self, sink: &mut dyn Sink, due: DueRows) -> Result<bool, RunFault> {
        let (at, seed) = (due.at, due.snapshot.seed);
        if !self.hand_over_rows(sink, due).await? {
            return Ok(false);
        }
        if self.known.resnapshot && !self.known.emptied && !self.remove_stale(sink, at).await? {
            return Ok(false);
        }
        // The transaction that completes the snapshot must already say so to a successor.
        self.end_rows();
        if sink.stateful().is_none() {
            return Ok(true);
        }
        let complete = SnapshotPosition { seed, after: None, complete: true };
        let written = self.write(sink, Batch::of_rows(Vec::new(), at).up_to(complete)).await?;
        Ok(written && self.synced(sink).await?.is_some())
    }

    /// Hands over the rows that belong to a place; false when the pump is stopped meanwhile.
    async fn hand_over_rows(&mut self, sink: &mut dyn Sink, due: DueRows) -> Result<bool, RunFault> {
        let DueRows { at, below, seeded, mut snapshot, patched, recovered } = due;
        let recovered_keys: BTreeSet<Bytes> = recovered.writes().map(|(_, key)| key.clone()).collect();
        let is_new = |row: &&StateRow| {
            patched.is_some()
                || recovered_keys.contains(&row.key)
                || recovered.contains(row.version, &row.key)
        };
        let Some(delivered) = self.list_delivered(sink).await? else { return Ok(false) };
        let mut bytes = 0;
        loop {
            let (log, after) = (self.pump.log.clone(), snapshot.after.clone());
            let read = self.tasks.blocking(move || log.try_rows(below, after.as_deref())).await;
            let mut some = read.and_then(|rows| rows).map_err(FeedError::Failed)?;
            if self.pump.log.seeded() != seeded {
                // The rows of the new seed may belong after later log records.
                return Err(FeedError::Seeded.into());
            }
            let more = some.after.is_some();
            snapshot.after =
                some.after.or_else(|| some.rows.last().map(|row| row.key.clone())).or(snapshot.after);
            if let Some(keys) = &patched {
                some.rows.retain(|row| is_among(keys, &row.key));
            }
            self.skip_delivered(&delivered, &mut some.rows, at)?;
            if let Some(identity) = &self.identity {
                let new: Vec<StateRow> = some.rows.iter().filter(is_new).cloned().collect();
                identity.board.findings.examine_patches(&new, self.pump.log.as_ref(), sink, &self.pump.name);
            }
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
                // An earlier cursor would be stored as the checkpoint, but the rows that follow it would not be
                // redelivered.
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
