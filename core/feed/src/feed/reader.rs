//! [`FeedSource`] and [`FeedReader`]: the traits for reading a log from a cursor.

use async_trait::async_trait;

use super::batch::Batch;
use super::cursor::Cursor;
use crate::error::Error;
use crate::id::Lsn;

/// The reason why a feed ended.
#[derive(Clone, Debug, thiserror::Error)]
pub enum FeedError {
    /// The log no longer contains the cursor's position.
    #[error("the log begins at {lowest}, after the cursor: take a snapshot and continue from there")]
    FellOff {
        /// The lowest position that is retained.
        lowest: Lsn,
    },
    /// The cursor belongs to another log or is past the end of this one.
    #[error("cursor {cursor} does not belong to this log; start from a snapshot or from the beginning")]
    Foreign {
        /// The cursor.
        cursor: Cursor,
    },
    /// The tree imported a seed after the read started. The seed's rows are not in the log, so continuing would miss
    /// them.
    #[error("the tree was seeded from another site during this read; start a new read")]
    Seeded,
    /// The log could not be read.
    #[error(transparent)]
    Failed(#[from] Error),
}

/// Reads a log in order, one [`Batch`] at a time. Create one with [`FeedSource::feed`].
///
/// # Examples
///
/// This example uses the in-memory log of the `test-util` feature.
///
/// ```
/// # #[tokio::main(flavor = "current_thread")]
/// # async fn main() {
/// # #[cfg(feature = "test-util")] {
/// # use tidewire_core_feed::{contract::LogView, feed::FeedSource, sink::MemFeed};
/// let log = MemFeed::sample();
/// let mut reader = log.feed(log.first());
/// log.put("order-17", 100);
///
/// let batch = reader.next().await.unwrap();
/// assert_eq!(batch.records(), 1);
/// assert_eq!(reader.cursor(), batch.end());
/// # }}
/// ```
#[async_trait]
pub trait FeedReader: Send {
    /// Returns the next groups, waiting if there are none yet.
    ///
    /// This method is cancel-safe: the position advances only when a batch is returned.
    ///
    /// # Errors
    /// Any error ends the read. Create a new reader to continue.
    async fn next(&mut self) -> Result<Batch, FeedError>;

    /// Returns an empty batch with a closed timestamp, or `None` if records remain to be read or a write is in flight.
    ///
    /// This method is cancel-safe.
    ///
    /// # Errors
    /// Fails if the clock has no durable ceiling, without which it cannot close a timestamp.
    async fn idle(&mut self) -> Result<Option<Batch>, FeedError>;

    /// Returns the position of the next record to read.
    fn cursor(&self) -> Cursor;
}

/// A log that can be read from a cursor. A tree implements this trait.
pub trait FeedSource: Send + Sync + 'static {
    /// Returns a reader that starts at `from`.
    fn feed(&self, from: Cursor) -> Box<dyn FeedReader>;
}
