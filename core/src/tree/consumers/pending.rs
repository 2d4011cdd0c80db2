//! Finds the pending items of a consumer.

use std::sync::Arc;

use super::claims::MAX_ATTEMPTS;
use super::handle::{Consumer, ConsumerState, ConsumerStream};
use super::records::{Checkpoint, ConsumerRecord};
use crate::error::{Error, ErrorDetail};
use crate::tree::read::token::Token;
use crate::tree::streams::{Stream, StreamInfo, StreamItem, StreamPosition, StreamStart};

/// The maximum number of consecutive items from one stream while other streams have pending items.
const IN_A_ROW: u32 = 100;

/// The next item, with the consumer's checkpoint in its stream.
pub(super) struct Found {
    pub(super) path: Arc<str>,
    pub(super) item: StreamItem,
    pub(super) checkpoint: Checkpoint,
}

/// The result of looking for a consumer's next item.
pub(super) enum Next {
    Item(Found),
    /// There is no next item, or it has not reached this site yet.
    Nothing,
    /// The consumer's position in a stream no longer exists.
    FellOff(String),
}

impl Consumer {
    /// Scans all streams that match the pattern for pending items. The scan runs once after the tree is opened, and
    /// again after each seed, because items from a seed do not wake consumers.
    pub(super) async fn look_through(&self, record: &ConsumerRecord) -> Result<(), Error> {
        let source = record.options().source;
        let seed = self.tree.0.seeds.joined();
        if source.like().is_none() || *self.slot.looked.lock() == Some(seed) {
            return Ok(());
        }
        let mut after = None;
        while let Some(path) = self.tree.next_path(source.prefix(), after.as_deref()) {
            if source.is_like(&path) && self.is_pending(record, &path)? {
                self.slot.pending.lock().insert((&*path).into());
            }
            after = Some(path);
            tokio::task::yield_now().await;
        }
        *self.slot.looked.lock() = Some(seed);
        Ok(())
    }

    /// Finds the next item. `done` is an item that is acknowledged in the same write that delivers the next one.
    pub(super) fn next(
        &self,
        record: &ConsumerRecord,
        done: Option<(&str, StreamPosition)>,
    ) -> Result<Next, Error> {
        let mut paths: Vec<Arc<str>> =
            record.options().source.paths().iter().map(|path| (**path).into()).collect();
        paths.extend(self.slot.pending.lock().iter().cloned());
        paths.sort_unstable();
        paths.dedup();
        let (last, count) = self.slot.turn.lock().clone();
        // Stay with the latest stream for up to `IN_A_ROW` items, then continue with the streams after it.
        let passed =
            paths.iter().take_while(|path| if count < IN_A_ROW { **path != last } else { **path <= last });
        let passed = passed.count();
        let at = if passed == paths.len() { 0 } else { passed };
        paths.rotate_left(at);
        // An item that has failed holds up all others, also after a restart.
        if let Some(at) = paths.iter().position(|path| **path == record.stopped_at) {
            let Checkpoint { failures, attempts, .. } = self.checkpoint(&paths[at])?.0;
            paths.rotate_left(if failures > 0 || attempts >= MAX_ATTEMPTS { at } else { 0 });
        }
        for path in paths {
            let (mut checkpoint, _) = self.checkpoint(&path)?;
            let stream = self.tree.stream(&*path);
            let done = done.filter(|(of, _)| **of == *path);
            let from = match done {
                Some((_, position)) => {
                    checkpoint = Checkpoint::behind(position);
                    StreamStart::Behind(position)
                }
                None => start(record, &stream, &checkpoint)?,
            };
            match stream.read(from).and_then(|mut reader| reader.take()) {
                Ok(Some(item)) => {
                    return Ok(Next::Item(Found { path, item, checkpoint }));
                }
                // Keep the stream listed, because the write that acknowledges its last item may fail.
                Ok(None) if done.is_some() => {}
                Ok(None) => self.unlist(record, &path),
                // The stream was deleted, so it has nothing to process.
                Err(_) if stream.info()?.is_none() => _ = self.slot.pending.lock().remove(&path),
                Err(error) if error.detail() == Some(ErrorDetail::FellOff) => {
                    return Ok(Next::FellOff(error.to_string()));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(Next::Nothing)
    }

    /// Removes a stream from the pending list, unless it has pending items or cannot be read.
    pub(super) fn unlist(&self, record: &ConsumerRecord, path: &str) {
        let Some(path) = self.slot.pending.lock().take(path) else { return };
        // Check after the removal: an item may have just arrived or still be in transit, or the checkpoint may have
        // been rewound.
        if self.is_pending(record, &path).unwrap_or(true) {
            self.slot.pending.lock().insert(path);
        }
    }

    /// Counts a delivered item, so that the streams take turns.
    pub(super) fn served(&self, path: &str) {
        let mut turn = self.slot.turn.lock();
        if *turn.0 == *path {
            turn.1 += 1;
        } else {
            *turn = (path.into(), 1);
        }
    }

    /// Returns whether a stream has items that the consumer has not processed.
    pub(super) fn is_pending(&self, record: &ConsumerRecord, path: &str) -> Result<bool, Error> {
        let stream = self.tree.stream(path);
        let Some(info) = stream.info()? else { return Ok(false) };
        Ok(is_behind(start(record, &stream, &self.checkpoint(path)?.0)?, &info))
    }

    /// Returns the current activity of the consumer.
    pub(super) fn state(&self, record: &ConsumerRecord) -> Result<ConsumerState, Error> {
        if !record.paused.is_empty() {
            return Ok(ConsumerState::Paused(record.paused.clone()));
        }
        let is_home = record.home == self.tree.identity().cluster.as_str();
        if !record.holder.is_empty() && (!is_home || self.is_alive(record)) {
            return Ok(ConsumerState::Leased(record.holder.clone()));
        }
        Ok(match self.next(record, None)? {
            Next::Item(Found { path, checkpoint, .. })
                if checkpoint.retry_ms > self.tree.0.clock.shown_millis() =>
            {
                let Checkpoint { failures, retry_ms: until_ms, error, .. } = checkpoint;
                ConsumerState::BackingOff { stream: path.to_string(), failures, until_ms, error }
            }
            Next::Nothing => ConsumerState::Idle,
            _ => ConsumerState::Waking,
        })
    }

    /// Returns the consumer's progress in up to `limit` streams. Streams with pending items come first.
    ///
    /// # Errors
    /// Fails like [`info`](Self::info). Returns `NotFound` if the consumer does not exist, and `Unavailable` if this
    /// site is not its home.
    pub async fn streams(&self, limit: usize) -> Result<Vec<ConsumerStream>, Error> {
        let (record, _) = self.own_record()?;
        self.look_through(&record).await?;
        let source = record.options().source;
        let mut paths: Vec<String> = source.paths().to_vec();
        paths.extend(self.slot.pending.lock().iter().map(|path| path.to_string()));
        paths.extend(self.checkpointed(None, limit));
        let mut after = None;
        while let (Some(_), true) = (source.like(), paths.len() < limit) {
            let Some(path) = self.tree.next_path(source.prefix(), after.as_deref()) else { break };
            paths.extend(source.is_like(&path).then(|| path.clone()));
            after = Some(path);
        }
        paths.sort_unstable();
        paths.dedup();
        let mut found = Vec::new();
        for path in paths.into_iter().filter(|path| source.has(path)) {
            let stream = self.tree.stream(&*path);
            let (info, checkpoint) = (stream.info()?, self.checkpoint(&path)?.0);
            let from = start(&record, &stream, &checkpoint)?;
            found.push(ConsumerStream {
                is_named: source.paths().contains(&path),
                acknowledged: if let StreamStart::Behind(position) = from { Some(position) } else { None },
                is_pending: info.as_ref().is_some_and(|info| is_behind(from, info)),
                last: info.map(|info| info.last),
                path,
            });
        }
        found.sort_by_key(|stream| !stream.is_pending);
        found.truncate(limit);
        Ok(found)
    }
}

/// Returns whether a stream has items after `from`.
fn is_behind(from: StreamStart, info: &StreamInfo) -> bool {
    match from {
        StreamStart::Behind(position) => {
            position.number < info.last.number || position.epoch > info.last.epoch
        }
        _ => info.last.number >= info.first,
    }
}

/// Returns the position at which a consumer resumes in a stream.
pub(super) fn start(
    record: &ConsumerRecord,
    stream: &Stream,
    checkpoint: &Checkpoint,
) -> Result<StreamStart, Error> {
    if let Some(position) = checkpoint.position() {
        return Ok(StreamStart::Behind(position));
    }
    if record.passed.is_empty() {
        return Ok(StreamStart::Beginning);
    }
    let passed: Token = record.passed.parse()?;
    let Some(info) = stream.info()? else { return Ok(StreamStart::Beginning) };
    // Versions increase with item numbers. Binary-search for the first item appended after the consumer's creation.
    let (mut from, mut to) = (info.first, info.last.number + 1);
    while from < to {
        let middle = from + (to - from) / 2;
        let version = stream.item_version(middle)?;
        let was_there = version.is_some_and(|version| passed.frontier().get(version.origin) >= version.hlc);
        (from, to) = if was_there { (middle + 1, to) } else { (from, middle) };
    }
    if from <= info.first {
        return Ok(StreamStart::Beginning);
    }
    Ok(stream.position_of(from - 1)?.map_or(StreamStart::Beginning, StreamStart::Behind))
}
