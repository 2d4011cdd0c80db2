//! Finds what there is for a consumer.

use std::sync::Arc;

use super::claims::MAX_ATTEMPTS;
use super::handle::{Consumer, ConsumerState, ConsumerStream};
use super::records::{Checkpoint, ConsumerRecord};
use crate::error::{Error, ErrorDetail};
use crate::tree::read::token::Token;
use crate::tree::streams::{Stream, StreamInfo, StreamItem, StreamPosition, StreamStart};

/// Items of one stream in a row while others have some, too.
const IN_A_ROW: u32 = 100;

/// The next item, with how far the consumer is in its stream.
pub(super) struct Found {
    pub(super) path: Arc<str>,
    pub(super) item: StreamItem,
    pub(super) checkpoint: Checkpoint,
}

/// What there is for a consumer.
pub(super) enum Next {
    Item(Found),
    /// Nothing, or an item that has not arrived here.
    Nothing,
    /// Its place in a stream is gone.
    FellOff(String),
}

impl Consumer {
    /// Looks through all streams that are like the pattern, if that was not done since the tree was opened, or since a seed, whose
    /// items wake nobody.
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

    /// The next item. `done` is one that will be acknowledged in the same write as the next one is handed out.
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
        // The stream that was served last goes on for a while. Then those behind it have their turn.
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
                // It stays on the list for now: the write that ends its last item may fail.
                Ok(None) if done.is_some() => {}
                Ok(None) => self.unlist(record, &path),
                // It was deleted: there is nothing to deal with.
                Err(_) if stream.info()?.is_none() => _ = self.slot.pending.lock().remove(&path),
                Err(error) if error.detail() == Some(ErrorDetail::FellOff) => {
                    return Ok(Next::FellOff(error.to_string()));
                }
                Err(error) => return Err(error),
            }
        }
        Ok(Next::Nothing)
    }

    /// Takes a stream off the list, unless it has something for the consumer or cannot be read.
    pub(super) fn unlist(&self, record: &ConsumerRecord, path: &str) {
        let Some(path) = self.slot.pending.lock().take(path) else { return };
        // Looked at when it is off the list: an item may have come meanwhile or be missing here, or the checkpoint was set back.
        if self.is_pending(record, &path).unwrap_or(true) {
            self.slot.pending.lock().insert(path);
        }
    }

    /// Counts an item of a stream that was handed out, for the turns of the streams.
    pub(super) fn served(&self, path: &str) {
        let mut turn = self.slot.turn.lock();
        if *turn.0 == *path {
            turn.1 += 1;
        } else {
            *turn = (path.into(), 1);
        }
    }

    /// Whether a stream has something for it.
    pub(super) fn is_pending(&self, record: &ConsumerRecord, path: &str) -> Result<bool, Error> {
        let stream = self.tree.stream(path);
        let Some(info) = stream.info()? else { return Ok(false) };
        Ok(is_behind(start(record, &stream, &self.checkpoint(path)?.0)?, &info))
    }

    /// What it does.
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

    /// How far it is in its streams, those first that have something for it, at most `limit`.
    ///
    /// # Errors
    /// As [`info`](Self::info); `NotFound` without such a consumer.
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

/// Whether a stream has more behind a place.
fn is_behind(from: StreamStart, info: &StreamInfo) -> bool {
    match from {
        StreamStart::Behind(position) => {
            position.number < info.last.number || position.epoch > info.last.epoch
        }
        _ => info.last.number >= info.first,
    }
}

/// Where a consumer goes on in a stream.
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
    // Versions rise with the numbers: the first item is looked for that was not there.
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
