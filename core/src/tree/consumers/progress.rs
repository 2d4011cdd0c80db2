//! Reports the state of a consumer and its progress in its streams.

use std::collections::BTreeMap;

use super::checkpoints::start;
use super::handle::{Consumer, ConsumerInfo, ConsumerState, ConsumerStream};
use super::pending::{Found, Next, is_behind};
use super::records::{Checkpoint, ConsumerRecord};
use crate::error::Error;
use crate::tree::streams::StreamStart;

/// The number of stuck streams that describe a consumer.
const LISTED_STUCK_STREAMS: usize = 20;

impl Consumer {
    /// Returns the options and state of the consumer, or `None` if it does not exist.
    ///
    /// # Errors
    /// Returns `Unavailable` if the tree is known to be incomplete, `Conflict` if the consumer was written by a newer
    /// version of Tidewire, and `NotFound` if the tree was deleted.
    pub fn info(&self) -> Result<Option<ConsumerInfo>, Error> {
        self.tree.check_complete()?;
        self.local_info()
    }

    /// Like [`info`](Self::info), for Tidewire's own work, which also looks at an incomplete tree.
    ///
    /// # Errors
    /// Fails like [`info`](Self::info), except for an incomplete tree.
    #[doc(hidden)]
    pub fn local_info(&self) -> Result<Option<ConsumerInfo>, Error> {
        self.current().describe()
    }

    /// Like [`info`](Self::info), for the epoch of this handle.
    pub(super) fn describe(&self) -> Result<Option<ConsumerInfo>, Error> {
        let Some((mut record, _)) = self.record()? else { return Ok(None) };
        if self.is_home(&record) {
            self.add_departures(&mut record);
        }
        let (state, has_left) = (self.state(&record)?, !record.last_worker.is_empty());
        let mut info = ConsumerInfo {
            name: self.name.to_string(),
            home: record.home.clone(),
            options: record.options(),
            created_ms: record.created_ms,
            epoch: record.epoch,
            last_worker: has_left.then(|| record.last_worker.clone()),
            worker_left_ms: has_left.then_some(record.left_ms),
            items_without_worker: self.items_without_worker(&record, &state),
            state,
            failed_in: None,
            fell_off_in: None,
            has_lost_keys: false,
            stuck_streams: self.stuck_streams(&record).into_iter().take(LISTED_STUCK_STREAMS).collect(),
        };
        if !record.paused.is_empty() && !record.retries_forever {
            // A paused consumer is still reported if one of its streams cannot be read.
            match self.next(&record, None) {
                Ok(Next::Item(found)) if found.has_failed() => info.failed_in = Some(found.path.to_string()),
                Ok(Next::FellOff(lost)) => {
                    let stream = self.tree.stream(&*lost.path).local_info().ok().flatten();
                    info.has_lost_keys = stream.is_some_and(|stream| stream.options.keys.is_some());
                    info.fell_off_in = Some(lost.path.to_string());
                }
                _ => {}
            }
        }
        Ok(Some(info))
    }

    /// Returns the current activity of the consumer.
    pub(super) fn state(&self, record: &ConsumerRecord) -> Result<ConsumerState, Error> {
        if !record.paused.is_empty() {
            return Ok(ConsumerState::Paused(record.paused.clone()));
        }
        let is_active = || if self.is_home(record) { self.is_alive(record) } else { !record.is_abandoned };
        if !record.holder.is_empty() && is_active() {
            return Ok(ConsumerState::Leased(record.holder.clone()));
        }
        self.look_through_now(record);
        if record.is_shared
            && let Some(workers) = self.stream_workers(record)
        {
            return Ok(ConsumerState::Leased(workers));
        }
        Ok(match self.next(record, None)? {
            Next::Item(Found { path, .. }) if record.webhook_failures > 0 => ConsumerState::BackingOff {
                stream: path.to_string(),
                failures: record.webhook_failures,
                until_ms: record.webhook_retry_ms,
                error: record.webhook_error.clone(),
            },
            Next::Item(Found { path, checkpoint, .. })
                if checkpoint.retry_ms > self.tree.0.clock.shown_millis() =>
            {
                let Checkpoint { failures, retry_ms: until_ms, error, .. } = checkpoint;
                ConsumerState::BackingOff { stream: path.to_string(), failures, until_ms, error }
            }
            Next::Nothing => ConsumerState::Idle,
            Next::FellOff(_) if record.retries_forever => ConsumerState::Idle,
            _ => ConsumerState::Waking,
        })
    }

    /// Returns the consumer's progress in up to `limit` streams. Streams with pending items come first. Other
    /// sites than the home report the progress that has been replicated to them.
    ///
    /// # Errors
    /// Fails like [`info`](Self::info). Returns `NotFound` if the consumer does not exist.
    pub async fn streams(&self, limit: usize) -> Result<Vec<ConsumerStream>, Error> {
        let streams = self.current().list_streams(limit, true).await;
        self.tree.checked_read(streams).await
    }

    /// Like [`streams`](Self::streams), but leaves out the streams of the pattern that never had an item for the
    /// consumer. Its cost depends only on `limit`, and not on the number of streams in the tree.
    ///
    /// # Errors
    /// Fails like [`streams`](Self::streams).
    pub async fn active_streams(&self, limit: usize) -> Result<Vec<ConsumerStream>, Error> {
        let streams = self.current().list_streams(limit, false).await;
        self.tree.checked_read(streams).await
    }

    /// Returns the consumer's progress in one stream.
    ///
    /// # Errors
    /// Fails like [`streams`](Self::streams).
    pub fn stream(&self, path: &str) -> Result<ConsumerStream, Error> {
        let this = self.current();
        let (record, _) = this.existing_record()?;
        this.progress(&record, path, record.options().source.lists(path))
    }

    async fn list_streams(&self, limit: usize, with_unused: bool) -> Result<Vec<ConsumerStream>, Error> {
        let (record, _) = self.existing_record()?;
        self.look_through(&record).await?;
        let (source, mut found) = (record.options().source, BTreeMap::new());
        let mut in_turn = self.in_turn(&source);
        while found.len() < limit
            && let Some(path) = in_turn.next()
        {
            let progress = self.progress(&record, &path, source.lists(&path))?;
            if progress.is_pending {
                found.insert(path.to_string(), progress);
            } else {
                self.unlist(&record, &path);
            }
        }
        let mut listed = source.paths().to_vec();
        listed.sort_unstable();
        let unused = with_unused.then(|| self.paths_near_pattern(&source)).into_iter().flatten();
        let mut others = listed.into_iter().chain(self.checkpointed()).chain(unused);
        while found.len() < limit
            && let Some(path) = others.next()
        {
            if source.has(&path) && !found.contains_key(&path) {
                let progress = self.progress(&record, &path, source.lists(&path))?;
                if progress.is_named || progress.last.is_some() {
                    found.insert(path, progress);
                }
            }
        }
        let mut found: Vec<ConsumerStream> = found.into_values().collect();
        found.sort_by_key(|stream| !stream.is_pending);
        Ok(found)
    }

    pub(super) fn progress(
        &self,
        record: &ConsumerRecord,
        path: &str,
        is_named: bool,
    ) -> Result<ConsumerStream, Error> {
        let stream = self.tree.stream(path);
        let (info, from) = (stream.local_info()?, start(record, &stream, &self.checkpoint(path)?.0)?);
        Ok(ConsumerStream {
            path: path.to_owned(),
            is_named,
            acknowledged: match from {
                StreamStart::Behind(position) if position.number > 0 => Some(position),
                _ => None,
            },
            is_pending: info.as_ref().map_or(Ok(false), |info| is_behind(from, &stream, info))?,
            last: info.map(|info| info.last),
        })
    }
}
