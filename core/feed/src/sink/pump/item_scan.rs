//! Delivers the stream items that a sink needs and that are not in the log.
//!
//! Unlike the snapshot rows of keys, they come before the rest of the log, which then skips the items that they include.

use std::ops::Range;

use bytes::Bytes;

use super::worker::PumpWorker;
use crate::contract::stream_keys::BEHIND_STREAMS;
use crate::error::{SinkError, SinkErrorKind};
use crate::feed::{Batch, Cursor, FeedError, SnapshotPosition};
use crate::sink::contract::Sink;
use crate::sink::fault::RunFault;
use crate::sink::owner::items::contract::ScanBounds;
use crate::sink::owner::items::scan::{ItemCheck, ScanPlan};

impl PumpWorker {
    /// Returns the checks of a sink of stream items, or `None` for a sink of keys.
    pub(in crate::sink) fn item_check(&self) -> Option<ItemCheck<'_>> {
        ItemCheck::of(self.tenure()?)
    }

    /// Returns whether the items are blocks of change events.
    pub(super) fn takes_blocks(&self) -> bool {
        self.item_check().is_some_and(|check| check.items.block_source.is_some())
    }

    /// Halts if the destination resumes before an item that it has acknowledged, as a plugin's database does after a
    /// restore. A sink of keys repeats the log from there, but the watermarks would hide the items.
    pub(super) async fn check_acknowledged_items(
        &self,
        from: Cursor,
        checkpoint: Cursor,
    ) -> Result<(), RunFault> {
        // `sinks accept` sets `unseen`, and a reset to the beginning makes a scan due. Blocks are read again from their source.
        let applies = from.lsn < checkpoint.lsn && !self.known.unseen && !self.takes_blocks();
        let Some(check) = self.item_check().filter(|check| applies && !check.is_due()) else { return Ok(()) };
        let (mut reader, mut at) = (self.pump.log.feed(from), from.lsn);
        while at < checkpoint.lsn {
            let batch = reader.next().await?.slice(at, checkpoint.lsn);
            at = batch.end().lsn;
            let parts = match &self.pump.letters {
                Some((letters, _)) => letters.without_parked(batch),
                None => vec![batch],
            };
            for part in parts {
                if !check.items.source.decode(&part, part.start().lsn).map_err(FeedError::Failed)?.is_empty()
                {
                    let found = format!("its position {from} is before items that it has acknowledged");
                    return Err(SinkError::destination_changed(found).into());
                }
            }
            tokio::task::yield_now().await;
        }
        Ok(())
    }

    /// Delivers what the log lacks at the position `at`. Returns false if the pump was stopped.
    pub(super) async fn fill_items(
        &mut self,
        sink: &mut dyn Sink,
        check: ItemCheck<'_>,
        at: Cursor,
    ) -> Result<bool, RunFault> {
        let Some(mut fill) = self.pump.fill.clone() else { return Ok(true) };
        // A seed may have arrived since the run began, and its writes must not count as passed.
        self.begin_shared_run();
        let found = self.snapshot.take();
        let Some(plan) = self.unless_stopped(check.plan(found, fill.seed)).await else { return Ok(false) };
        let ScanPlan { position, bounds } = plan?;
        fill.seed = position.seed;
        if let Some(bounds) = bounds {
            let is_replicated = self.wait_for_replicas(&bounds.target).await;
            if !is_replicated || !self.scan_items(sink, check, &bounds, (at, position)).await? {
                return Ok(false);
            }
            tracing::info!(consumer = self.pump.name, seed = %fill.seed, "stored items delivered");
        }
        self.suspect_items = None;
        check.pass_scan();
        if sink.stateful().is_some() {
            let complete = SnapshotPosition { seed: fill.seed, after: None, complete: true };
            let written = self.write(sink, Batch::of_rows(Vec::new(), at).up_to(complete)).await?;
            if !written || self.synced(sink).await?.is_none() {
                return Ok(false);
            }
        }
        self.report(at, true);
        check.finish().await?;
        (fill.on_filled)(fill.seed);
        self.pump.fill = Some(fill);
        self.begin_shared_run();
        Ok(true)
    }

    /// Makes the rest of a scan durable. Returns false if the pump was stopped.
    async fn scan_items(
        &mut self,
        sink: &mut dyn Sink,
        check: ItemCheck<'_>,
        bounds: &ScanBounds,
        (at, mut position): (Cursor, SnapshotPosition),
    ) -> Result<bool, RunFault> {
        let (mut bytes, mut count, mut has_begun) = (0, 0, position.after.is_some());
        let (mut bounds, mut durable, mut last_key) = (bounds.clone(), position.after.clone(), Bytes::new());
        check.items.set_scanning(true);
        loop {
            bounds.one_by_one =
                self.suspect_items.as_ref().is_some_and(|range| range.contains(&position.after));
            let page = self.unless_stopped(check.items.source.page(&bounds, position.after.as_deref())).await;
            let Some((page, gap)) = page.transpose().map_err(FeedError::Failed)? else { return Ok(false) };
            check.check_gap(position.seed, gap, has_begun)?;
            let is_last = page.after.is_none();
            // After the last page, a scan that resumes must find nothing.
            position.after = page.after.or(Some(Bytes::from_static(&BEHIND_STREAMS)));
            let pending = durable.clone()..position.after.clone();
            if let Some(row) = page.rows.last() {
                last_key.clone_from(&row.key);
                (count, has_begun) = (count + page.rows.len() as u64, true);
                let batch = Batch::of_rows(page.rows, at).up_to(position.clone());
                bytes += batch.bytes();
                self.owe(bytes);
                let written = self.write(sink, batch).await;
                if !written.map_err(|fault| self.scan_fault(fault, &pending, count, &last_key))? {
                    return Ok(false);
                }
            }
            if bytes > 0 && (is_last || bounds.one_by_one || bytes >= self.pump.settings.window_bytes) {
                let synced = self.synced(sink).await;
                match synced.map_err(|fault| self.scan_fault(fault, &pending, count, &last_key))? {
                    None => return Ok(false),
                    Some(cursor) if cursor != at => return Err(RunFault::Claim(cursor)),
                    Some(_) => self.identity.iter().for_each(|identity| identity.board.count_items(count)),
                }
                (bytes, count, durable) = (0, 0, pending.end);
                self.owe(0);
            }
            if is_last {
                return Ok(true);
            }
            tokio::task::yield_now().await;
        }
    }

    /// Handles a fault while the `count` items in `pending` are not durable. If the destination rejects several, the next
    /// run sends them one by one. That finds the item, and delivers the earlier ones, which a trim would remove too.
    fn scan_fault(
        &mut self,
        fault: RunFault,
        pending: &Range<Option<Bytes>>,
        count: u64,
        last_key: &[u8],
    ) -> RunFault {
        let (Some(error), Some(identity)) = (fault.record().cloned(), &self.identity) else { return fault };
        if count > 1 {
            // The range only grows, so the search ends even if the pages of the next run differ.
            let Range { start, end } = self.suspect_items.take().unwrap_or_else(|| pending.clone());
            self.suspect_items = Some(start.min(pending.start.clone())..end.max(pending.end.clone()));
            return SinkError::new_run("it searches for a rejected item").into();
        }
        let key = String::from_utf8_lossy(last_key);
        let number = key.rsplit_once('_').and_then(|(_, number)| number.parse::<u64>().ok());
        let Some(((path, _), number)) = key.rsplit_once('/').zip(number) else { return fault.of_row() };
        let (name, tree) = (&identity.name, &self.pump.log.identity().tree);
        let message = format!(
            "the destination refuses item {number} of stream {path:?}: {error}; fix the destination and restart the sink, \
             or delete the items up to that one on every site with `tidewire streams trim '{}' {} --tree {tree}`, and \
             then permit gaps and repeats with `tidewire sinks accept {name} --tree {tree}`",
            path.replace('\'', r"'\''"),
            number.saturating_add(1)
        );
        SinkError::new(SinkErrorKind::Config, message).into()
    }

    /// Returns the text of a fault if the advice for keys does not apply to items.
    pub(in crate::sink) fn explain_for_items(&self, fault: &RunFault) -> Option<String> {
        let name = &self.item_check().and(self.identity.as_ref())?.name;
        let accept = format!("`tidewire sinks accept {name}`");
        match fault {
            RunFault::Feed(FeedError::FellOff { .. }) => Some(format!(
                "the log was trimmed past the sink's position; run `tidewire sinks takeover {name}` on a site that still \
                 has the log, or continue with the retained items, and permit gaps, with {accept}"
            )),
            RunFault::Poison { dot: Some(dot), error, .. } => Some(format!(
                "the destination refuses an item (dot {dot}): {error}; fix the destination and restart the sink, or \
                 leave the item out permanently with `tidewire sinks skip {name} {dot} --tree {}`",
                self.pump.log.identity().tree
            )),
            RunFault::Sink(error) if error.is_log_went_back() && self.takes_blocks() => {
                Some(format!("{}; {accept} continues after the last delivered event", fault.text()))
            }
            RunFault::Sink(error) if error.is_log_went_back() => Some(format!(
                "{}; {accept} keeps them and continues from the restored position, which repeats any items \
                 that this site gets back from its peers",
                fault.text()
            )),
            RunFault::Sink(error) if error.is_destination_changed() && self.takes_blocks() => Some(format!(
                "{error}; restore the destination, or continue without the events that it has lost with {accept}, and \
                 then resync the source if consumers need their rows"
            )),
            fault if fault.is_destination_gone() => Some(format!(
                "{}; restore the destination, continue with the next item with {accept}, or deliver the retained items \
                 again with `tidewire sinks reset {name} --to beginning`",
                fault.text()
            )),
            _ => None,
        }
    }
}
