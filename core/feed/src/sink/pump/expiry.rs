//! Deletes expired values at the destination of a sink that has `expiry_deletes`.
//!
//! The log has no record of an expiry, so the pump maintains a *mark*: the destination has no value whose deadline is at
//! or before it. Two rules keep that true:
//!
//! - Before the pump raises the mark, it scans the tree for delivered values with a deadline in between, and delivers
//!   their deletes as snapshot rows. It skips keys with a write that it has not delivered yet.
//! - A write whose deadline is already at or before the mark is delivered as a delete.
//!
//! The tree keeps expired values until the stored mark has passed them, so the sink itself remembers no keys. After a
//! crash or a takeover, the deletes since the last stored or reported mark are repeated.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use bytes::Bytes;
use tokio::time::{Instant, sleep_until};

use super::in_flight::InFlightBatches;
use super::worker::PumpWorker;
use crate::contract::{Change, ChangeView, SourceView};
use crate::cursors::consumer_of;
use crate::error::Error;
use crate::feed::{Batch, Cursor, FeedError, KeyRange, StateRow, StateRows};
use crate::id::{Lsn, OriginTag, SeedNumber, TreeTag};
use crate::record::Kind;
use crate::sink::contract::Sink;
use crate::sink::fault::RunFault;

/// The shortest pause between two scans.
const SCAN_PAUSE: Duration = Duration::from_secs(1);
/// The pause is at least this many times as long as the scan, so that a large tree does not keep a core busy.
const PAUSE_PER_SCAN: u32 = 9;
/// Deletes are collected until there are this many, so that a sparse scan does not write tiny batches.
const ROWS_PER_BATCH: usize = 1_024;

/// The expiry state of one pump.
pub(crate) struct ExpiryDeletes {
    /// The mark in milliseconds since 1970, shared with the sink's view.
    mark: Arc<AtomicU64>,
    next_scan: Instant,
}

impl ExpiryDeletes {
    pub(crate) fn new(mark: u64) -> Self {
        Self { mark: Arc::new(AtomicU64::new(mark)), next_scan: Instant::now() }
    }

    /// Returns a view that turns expired writes into deletes.
    pub(crate) fn view(&self, view: Arc<dyn ChangeView>) -> Arc<dyn ChangeView> {
        Arc::new(ExpiryView { view, mark: self.mark.clone() })
    }
}

impl PumpWorker {
    pub(crate) fn expiry(&self) -> Option<&ExpiryDeletes> {
        self.identity.as_ref()?.expiry.as_ref()
    }

    /// Returns whether the tree has a value whose delete the sink has yet to deliver. Only a write or a seed adds one.
    pub(super) fn awaits_expiry(&self) -> bool {
        let mark = self.expiry().map(|expiry| expiry.mark.load(Ordering::Relaxed));
        mark.is_some_and(|mark| self.pump.log.has_deadline_within(mark, u64::MAX))
    }

    /// Completes when it is time to look for expired values. Cancel-safe.
    pub(super) async fn expiry_due(&self) {
        match self.expiry() {
            Some(expiry) => sleep_until(expiry.next_scan).await,
            None => std::future::pending().await,
        }
    }

    /// Delivers the deletes of newly expired values at `at`, the end of the records written so far.
    pub(super) async fn delete_expired(
        &mut self,
        sink: &mut dyn Sink,
        at: Cursor,
        taken: &mut InFlightBatches,
    ) -> Result<(), RunFault> {
        let Some(mark) = self.expiry().map(|expiry| expiry.mark.load(Ordering::Relaxed)) else {
            return Ok(());
        };
        let (log, mut scan_time) = (self.pump.log.clone(), Duration::ZERO);
        let now = log.expiry_clock();
        // A sink that is behind follows the time of the log, so that it delivers a value before its delete.
        let until = log.written_ms(at.lsn).map_or(now, |written| written.min(now));
        // The scan leaves later records to the log, but a successor skips those that the former owner has delivered.
        let must_wait =
            self.isolation.is_some() || self.tenure().is_some_and(|tenure| tenure.is_among_inherited());
        if now < mark {
            // The clock was set back. New values must not be taken for expired ones.
            self.set_mark(now).await?;
        } else if !must_wait && (mark == 0 || log.has_deadline_within(mark, until)) {
            let Some(time) = self.deliver_expired(sink, (mark, until), at, taken).await? else {
                return Ok(());
            };
            scan_time = time;
            self.set_mark(until).await?;
        }
        if let Some(expiry) = self.identity.as_mut().and_then(|identity| identity.expiry.as_mut()) {
            expiry.next_scan = Instant::now() + SCAN_PAUSE.max(scan_time * PAUSE_PER_SCAN);
        }
        Ok(())
    }

    /// Durably deletes the values with a deadline in `(after, until]`. Returns the time spent on reading the tree, or
    /// `None` if the pump was stopped.
    async fn deliver_expired(
        &mut self,
        sink: &mut dyn Sink,
        deadlines: (u64, u64),
        at: Cursor,
        taken: &mut InFlightBatches,
    ) -> Result<Option<Duration>, RunFault> {
        let (mut next, mut rows, mut scan_time) = (Some(0), Vec::new(), Duration::ZERO);
        while let Some(from) = next {
            let began = Instant::now();
            // Entries that are not in the log count as being at its first position.
            let (found, rest) = self.pump.log.expired_rows(deadlines, at.lsn.max(Lsn::ZERO.next()), from);
            (next, scan_time) = (rest, scan_time + began.elapsed());
            rows.extend(found.into_iter().filter(|row| sink.wants(&row.key)));
            let is_ready = rows.len() >= ROWS_PER_BATCH || next.is_none() && !rows.is_empty();
            if is_ready && !self.deliver_deletes(sink, std::mem::take(&mut rows), at, taken).await? {
                return Ok(None);
            }
            tokio::task::yield_now().await;
            if self.is_stopped() {
                return Ok(None);
            }
        }
        Ok(Some(scan_time))
    }

    /// Writes and syncs one batch of deletes. Returns false if the pump was stopped.
    async fn deliver_deletes(
        &mut self,
        sink: &mut dyn Sink,
        mut rows: Vec<StateRow>,
        at: Cursor,
        taken: &mut InFlightBatches,
    ) -> Result<bool, RunFault> {
        if self.owes_rows() {
            // The rows of the new seed may belong after later log records.
            return Err(FeedError::Seeded.into());
        }
        if !taken.is_empty() {
            // Sync first, so that a later rejection cannot be caused by a log record.
            let Some(durable) = self.synced(sink).await? else { return Ok(false) };
            self.advance(taken, durable)?;
        }
        rows.sort_unstable_by(|left, right| left.key.cmp(&right.key));
        let batch = Batch::of_rows(rows, at);
        self.owe(batch.bytes());
        if !self.write(sink, batch).await.map_err(RunFault::of_row)? {
            return Ok(false);
        }
        let Some(durable) = self.synced(sink).await.map_err(RunFault::of_row)? else { return Ok(false) };
        self.advance(taken, durable)?;
        self.owe(0);
        // This is progress although the position has not moved, so it clears the error of an earlier run.
        self.report(taken.durable(), true);
        Ok(true)
    }

    async fn set_mark(&self, mark: u64) -> Result<(), RunFault> {
        let Some((identity, expiry)) = self.identity.as_ref().zip(self.expiry()) else { return Ok(()) };
        // The view goes first: a store that fails may still have taken effect.
        expiry.mark.store(mark, Ordering::Relaxed);
        let (consumer, fence) = (consumer_of(&identity.name), Some(identity.fence.clone()));
        let stored = identity.cursors.expiry_marks().store(&consumer, mark, fence).await;
        Ok(stored.map_err(FeedError::Failed)?)
    }
}

/// The changes of a tree, with deletes in place of the writes that no later scan would find.
struct ExpiryView {
    view: Arc<dyn ChangeView>,
    mark: Arc<AtomicU64>,
}

impl ExpiryView {
    fn with_deletes(&self, mut changes: Vec<Change>) -> Vec<Change> {
        let mark = self.mark.load(Ordering::Relaxed);
        // Merged values and extended deadlines are removed by writes, which reach the sink through the log.
        for change in changes.iter_mut().filter(|change| change.merged.is_none()) {
            if change.deadline_ms.is_some_and(|deadline| deadline <= mark || self.view.is_forgotten(change)) {
                (change.kind, change.value, change.deadline_ms) = (Kind::Delete, Bytes::new(), None);
            }
        }
        changes
    }
}

impl ChangeView for ExpiryView {
    fn try_decode(&self, batch: &Batch, from: Lsn) -> Result<Vec<Change>, Error> {
        Ok(self.with_deletes(self.view.try_decode(batch, from)?))
    }

    fn removed(&self, change: &Change, after: Option<&[u8]>, limit: usize) -> Vec<Bytes> {
        self.view.removed(change, after, limit)
    }

    fn is_forgotten(&self, change: &Change) -> bool {
        self.view.is_forgotten(change)
    }

    fn seeded(&self) -> SeedNumber {
        self.view.seeded()
    }

    fn try_rows(&self, below: Lsn, after: Option<&[u8]>) -> Result<StateRows, Error> {
        self.view.try_rows(below, after)
    }

    fn try_rows_of(&self, keys: &KeyRange, below: Lsn) -> Result<StateRows, Error> {
        self.view.try_rows_of(keys, below)
    }

    fn knows(&self, key: &[u8]) -> bool {
        self.view.knows(key)
    }

    fn sources(&self) -> Option<&dyn SourceView> {
        self.view.sources()
    }

    fn origin_name(&self, origin: OriginTag) -> String {
        self.view.origin_name(origin)
    }

    fn tree_name(&self, tree: TreeTag) -> String {
        self.view.tree_name(tree)
    }
}
