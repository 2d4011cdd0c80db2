//! [`MemoryUpstream`]: a log of transactions in memory, which is also the source that reads it.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_core::error::Error;
use tidewire_core::latest::Latest;

use crate::{Source, SourceBatch, SourceContext, SourceError, SourceLag, SourcePhase};

#[derive(Debug, Default)]
struct UpstreamState {
    transactions: Vec<SourceBatch>,
    confirmed: u64,
    failure: Option<SourceError>,
}

/// A log of transactions in memory, and a [`Source`] that reads it. Clones refer to the same log.
///
/// The position is the number of transactions read, as decimal text. Like a replication slot, the log refuses to resume
/// before the position that was confirmed to it. A reset makes all transactions available again.
#[derive(Clone, Debug)]
pub struct MemoryUpstream {
    state: Arc<Mutex<UpstreamState>>,
    changed: Arc<Latest<()>>,
}

impl Default for MemoryUpstream {
    fn default() -> Self {
        Self { state: Arc::default(), changed: Arc::new(Latest::new(())) }
    }
}

impl MemoryUpstream {
    /// Creates an empty log.
    pub fn new() -> Self {
        Self::default()
    }

    /// Appends a transaction, and returns the position after it.
    pub fn commit(&self, mut transaction: SourceBatch) -> u64 {
        let mut state = self.state.lock();
        let position = state.transactions.len() as u64 + 1;
        transaction.set_position(position.to_string());
        state.transactions.push(transaction);
        self.changed.set(());
        position
    }

    /// Appends a transaction that sets one key, and returns the position after it.
    pub fn put(&self, key: impl Into<Bytes>, value: impl Into<Bytes>) -> u64 {
        let mut transaction = SourceBatch::new();
        transaction.put(key, value);
        self.commit(transaction)
    }

    /// Returns the position after the last transaction.
    pub fn end(&self) -> u64 {
        self.state.lock().transactions.len() as u64
    }

    /// Returns the highest position that a source has confirmed.
    pub fn confirmed(&self) -> u64 {
        self.state.lock().confirmed
    }

    /// Makes every run and reset fail with `failure`, or lets them work again.
    pub fn set_failure(&self, failure: Option<SourceError>) {
        self.state.lock().failure = failure;
        self.changed.set(());
    }

    /// Returns the transaction after `position`, if there is one yet.
    pub(crate) fn read(&self, position: u64) -> Result<Option<SourceBatch>, SourceError> {
        let state = self.state.lock();
        state.failure.clone().map_or(Ok(()), Err)?;
        if position < state.confirmed {
            let message = format!("position {position} is gone, because {} was confirmed", state.confirmed);
            return Err(SourceError::halt(message));
        }
        Ok(usize::try_from(position).ok().and_then(|index| state.transactions.get(index)).cloned())
    }

    pub(crate) fn confirm(&self, position: u64) {
        let mut state = self.state.lock();
        state.confirmed = state.confirmed.max(position);
    }
}

pub(crate) fn parse_position(position: Option<Bytes>) -> Result<u64, SourceError> {
    let parse = |text: Bytes| std::str::from_utf8(&text).ok()?.parse().ok();
    position.map_or(Some(0), parse).ok_or_else(|| SourceError::halt("the position is not a number"))
}

#[async_trait]
impl Source for MemoryUpstream {
    fn kind(&self) -> &str {
        "memory"
    }

    async fn run(&self, ctx: &mut SourceContext) -> Result<(), SourceError> {
        let (mut position, mut confirmed) = (parse_position(ctx.position())?, ctx.confirmed());
        loop {
            let changed = self.changed.follow();
            let next = self.read(position)?;
            self.confirm(parse_position(confirmed.get())?);
            ctx.reporter().set_phase(SourcePhase::Streaming);
            ctx.reporter().set_lag(SourceLag {
                entries: Some(self.end().saturating_sub(position)),
                ..SourceLag::default()
            });
            if let Some(transaction) = next {
                ctx.write(transaction).await?;
                position += 1;
                continue;
            }
            tokio::select! { biased;
                () = changed.changed() => {}
                _ = confirmed.changed() => {}
            }
        }
    }

    /// The log has no tables, so a resync only leaves its request in the timeline and restarts the run.
    fn timeline_for_resync(&self, _timeline: &[u8], table: Option<&str>) -> Result<Bytes, Error> {
        Ok(format!("resync {}", table.unwrap_or("all")).into())
    }

    async fn reset(&self) -> Result<(), SourceError> {
        let mut state = self.state.lock();
        state.failure.clone().map_or(Ok(()), Err)?;
        state.confirmed = 0;
        Ok(())
    }
}
