//! Finds the next item of a consumer. The cost does not depend on how many streams of a pattern have pending items.

use std::collections::BTreeSet;
use std::ops::Bound::{self, Excluded, Included, Unbounded};
use std::sync::Arc;

use super::checkpoints::start;
use super::claims::MAX_ATTEMPTS;
use super::handle::Consumer;
use super::records::{Checkpoint, ConsumerRecord};
use super::source::Source;
use crate::error::{Error, ErrorDetail};
use crate::id::SeedNumber;
use crate::tree::streams::StreamCatalog;
use crate::tree::streams::{HeldItem, Stream, StreamInfo, StreamItem, StreamPosition, StreamStart};

/// The maximum number of consecutive items from one stream while other streams have pending items.
pub(super) const IN_A_ROW: u32 = 100;

/// The next item, with the consumer's checkpoint in its stream.
pub(super) struct Found {
    pub(super) path: Arc<str>,
    pub(super) item: HeldItem,
    pub(super) checkpoint: Checkpoint,
}

impl Found {
    /// Returns whether the item has failed, or has made too many workers disappear.
    pub(super) fn has_failed(&self) -> bool {
        self.checkpoint.failures > 0 || self.checkpoint.attempts >= MAX_ATTEMPTS
    }
}

/// A stream that no longer contains the consumer's position.
pub(super) struct LostPosition {
    pub(super) path: Arc<str>,
    /// The error of the attempt to read there.
    pub(super) error: Error,
}

/// The start of the stored reason of a consumer that has lost its position.
const FELL_OFF: &str = "fell_off: ";

impl LostPosition {
    /// Returns the reason with which the consumer pauses.
    pub(super) fn reason(&self) -> String {
        format!("{FELL_OFF}{}", self.error)
    }
}

/// The result of looking for a consumer's next item.
pub(super) enum Next {
    Item(Found),
    /// There is no next item, or it has not reached this site yet.
    Nothing,
    FellOff(LostPosition),
}

impl Consumer {
    /// Scans all streams that match the pattern for pending items. The scan runs once after the tree is opened, and
    /// again after each seed, because a seed does not list the streams that it changed.
    pub(super) async fn look_through(&self, record: &ConsumerRecord) -> Result<(), Error> {
        let Some((source, seed)) = self.needed_scan(record) else { return Ok(()) };
        for path in self.paths_near_pattern(&source) {
            self.list_if_pending(record, &source, &path);
            tokio::task::yield_now().await;
        }
        self.finish_scan(&source, seed);
        Ok(())
    }

    /// Like [`look_through`](Self::look_through), for callers that cannot wait.
    pub(super) fn look_through_now(&self, record: &ConsumerRecord) {
        let Some((source, seed)) = self.needed_scan(record) else { return };
        self.paths_near_pattern(&source).for_each(|path| self.list_if_pending(record, &source, &path));
        self.finish_scan(&source, seed);
    }

    fn needed_scan(&self, record: &ConsumerRecord) -> Option<(Source, SeedNumber)> {
        let seed = self.tree.0.seeds.joined();
        (*self.slot.looked.lock() != Some(seed)).then(|| (record.options().source, seed))
    }

    fn list_if_pending(&self, record: &ConsumerRecord, source: &Source, path: &str) {
        // A stream that cannot be read is listed, so that its error is reported when it gets its turn.
        if source.is_like(path) && self.is_pending(record, path).unwrap_or(true) {
            self.slot.pending.lock().insert(path.into());
        }
    }

    fn finish_scan(&self, source: &Source, seed: SeedNumber) {
        // The consumer may have been replaced during the scan.
        if let Some(options) = &*self.slot.options.lock()
            && options.source.pattern_rule() == source.pattern_rule()
        {
            *self.slot.looked.lock() = Some(seed);
        }
    }

    /// Returns the paths of all streams that begin like the pattern. The caller checks whether they match it.
    pub(super) fn paths_near_pattern(&self, source: &Source) -> impl Iterator<Item = String> {
        let first =
            source.like().and_then(|_| StreamCatalog::of(&self.tree).next_path(source.prefix(), None));
        std::iter::successors(first, |path| {
            StreamCatalog::of(&self.tree).next_path(source.prefix(), Some(path))
        })
    }

    /// Finds the next item. `done` is an item that is acknowledged in the same write that delivers the next one.
    pub(super) fn next(
        &self,
        record: &ConsumerRecord,
        done: Option<(&str, StreamPosition)>,
    ) -> Result<Next, Error> {
        if record.retries_forever {
            return self.next_ready(record, done);
        }
        let source = record.options().source;
        // An item that has failed and a lost position hold up all other streams, also after a restart.
        if !record.stopped_at.is_empty() && source.has(&record.stopped_at) {
            match self.next_in(record, record.stopped_at.as_str().into(), done)? {
                Next::Item(found) if found.has_failed() => return Ok(Next::Item(found)),
                Next::FellOff(lost) => return Ok(Next::FellOff(lost)),
                _ => {}
            }
        }
        // Version 0.2 did not record the stream in which a position was lost.
        if record.paused.starts_with(FELL_OFF) && record.stopped_at.is_empty() {
            for path in self.in_turn(&source) {
                if let Ok(lost @ Next::FellOff(_)) = self.next_in(record, path, done) {
                    return Ok(lost);
                }
            }
        }
        for path in self.in_turn(&source) {
            match self.next_in(record, path, done)? {
                Next::Nothing => {}
                next => return Ok(next),
            }
        }
        Ok(Next::Nothing)
    }

    /// Returns the item that a worker has, even if its stream has used up its turn, and otherwise the next item.
    pub(super) fn leased_or_next(&self, record: &ConsumerRecord) -> Result<Next, Error> {
        // Of several workers, the operator means the slowest, unless an item has failed or a position is lost.
        if let Some((path, ..)) = self.slowest_lease(record) {
            return match self.next(record, None)? {
                Next::Item(found) if !found.has_failed() => self.next_in(record, path, None),
                next => Ok(next),
            };
        }
        let latest = self.slot.turn.lock().0.clone();
        if !record.holder.is_empty()
            && !latest.is_empty()
            && record.options().source.has(&latest)
            && let Next::Item(found) = self.next_in(record, latest, None)?
            && found.checkpoint.attempts > 0
        {
            return Ok(Next::Item(found));
        }
        self.next(record, None)
    }

    /// Returns the streams that may have pending items, in the order in which they are served.
    ///
    /// The latest stream keeps its turn for up to [`IN_A_ROW`] items. If that is `b`, the order is `b c a`, and then
    /// `c a b`. Each step is one lookup, so the caller pays only for the streams that it takes.
    pub(super) fn in_turn(&self, source: &Source) -> impl Iterator<Item = Arc<str>> {
        let listed: BTreeSet<&str> = source.paths().iter().map(String::as_str).collect();
        let (latest, count) = self.slot.turn.lock().clone();
        let first_from = move |bound: Bound<&str>| {
            #[cfg(test)]
            self.slot.examined.fetch_add(1, std::sync::atomic::Ordering::Relaxed);
            let pending = self.slot.pending.lock().range::<str, _>((bound, Unbounded)).next().cloned();
            let listed = listed.range::<str, _>((bound, Unbounded)).next().map(|path| Arc::from(*path));
            pending.into_iter().chain(listed).min()
        };
        let mut from = if count < IN_A_ROW { Included(latest.clone()) } else { Excluded(latest.clone()) };
        let mut has_wrapped = false;
        std::iter::from_fn(move || {
            let mut found = first_from(from.as_ref().map(|path| &**path));
            if found.is_none() && !has_wrapped {
                (found, has_wrapped) = (first_from(Unbounded), true);
            }
            let is_left = |path: &Arc<str>| if count < IN_A_ROW { *path < latest } else { *path <= latest };
            let path = found.filter(|path| !has_wrapped || is_left(path))?;
            from = Excluded(path.clone());
            Some(path)
        })
    }

    /// Finds the next item in one stream.
    pub(super) fn next_in(
        &self,
        record: &ConsumerRecord,
        path: Arc<str>,
        done: Option<(&str, StreamPosition)>,
    ) -> Result<Next, Error> {
        let stream = self.tree.stream(&*path);
        let Some(beginning) = stream.beginning()? else {
            self.unlist(record, &path);
            return Ok(Next::Nothing);
        };
        let done = done.filter(|(of, _)| **of == *path).map(|(_, position)| position);
        let mut checkpoint = match done {
            Some(position) if stream.has_position(position)? => Checkpoint::behind(position),
            _ => self.checkpoint(&path)?.0,
        };
        match stream.read(start(record, &stream, &checkpoint)?).and_then(|mut reader| reader.peek()) {
            Ok(Some(item)) => {
                if checkpoint.position().is_none() {
                    // Tie the attempts to this stream, so that a later one at the same path does not inherit them.
                    let number = item.position.number - 1;
                    checkpoint.set_start(StreamPosition { number, ..item.position });
                }
                if checkpoint.failures > 0 {
                    self.note_stuck(record, &path);
                }
                Ok(Next::Item(Found { path, item, checkpoint }))
            }
            // Keep the stream listed, because the write that acknowledges its last item may fail.
            Ok(None) if done.is_some() => Ok(Next::Nothing),
            Ok(None) => {
                self.unlist(record, &path);
                Ok(Next::Nothing)
            }
            // The stream was deleted or replaced just now, which wakes the consumer again.
            Err(_) if stream.beginning()? != Some(beginning) => Ok(Next::Nothing),
            Err(error) if error.detail() == Some(ErrorDetail::FellOff) => {
                self.note_stuck(record, &path);
                Ok(Next::FellOff(LostPosition { path, error }))
            }
            Err(error) => Err(error),
        }
    }

    /// Reads an item for a claim. An unreadable item keeps the turn, so that it is the one that an operator skips.
    pub(super) async fn read_claimed(&self, path: &Arc<str>, item: HeldItem) -> Result<StreamItem, Error> {
        self.tree.stream(&**path).visit_for_consumer().await;
        let number = item.position.number;
        item.fetch().await.map_err(|error| {
            *self.slot.turn.lock() = (path.clone(), 0);
            Error::new(error.kind(), format!("cannot deliver item {number} of {path}")).with_source(error)
        })
    }

    /// Removes a stream from the pending list, unless it has pending items or cannot be read.
    pub(super) fn unlist(&self, record: &ConsumerRecord, path: &str) {
        // Check under the lock. An item that arrives later lists the stream again, and a concurrent claim never misses
        // a stream that is only being checked.
        let mut pending = self.slot.pending.lock();
        if pending.contains(path) && !self.is_pending(record, path).unwrap_or(true) {
            pending.remove(path);
        }
    }

    /// Counts a delivered item, so that the streams take turns.
    pub(super) fn served(&self, path: &str) {
        let mut turn = self.slot.turn.lock();
        if *turn.0 == *path {
            turn.1 = turn.1.saturating_add(1);
        } else {
            *turn = (path.into(), 1);
        }
    }

    /// Returns whether a stream has items that the consumer has not processed.
    pub(super) fn is_pending(&self, record: &ConsumerRecord, path: &str) -> Result<bool, Error> {
        let stream = self.tree.stream(path);
        let Some(info) = stream.local_info()? else { return Ok(false) };
        is_behind(start(record, &stream, &self.checkpoint(path)?.0)?, &stream, &info)
    }
}

/// Returns whether a stream has items after `from`, or `from` was rolled back.
pub(super) fn is_behind(from: StreamStart, stream: &Stream, info: &StreamInfo) -> Result<bool, Error> {
    Ok(match from {
        StreamStart::Behind(position) => {
            position.number < info.last.number
                || position.epoch > info.last.epoch
                // The number of a rolled-back item says nothing about the items that took its place.
                || position.epoch < info.last.epoch && !stream.has_position(position)?
        }
        StreamStart::After(number) => number < info.last.number,
        StreamStart::Beginning | StreamStart::Now => info.last.number >= info.first,
    })
}
