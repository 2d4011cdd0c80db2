//! [`StreamItems`]: what a sink of stream items needs from its tree.

use async_trait::async_trait;

use crate::causal::VersionVector;
use crate::contract::{Change, LogProgress};
use crate::error::Error;
use crate::feed::{Batch, StateRows};
use crate::id::{Dot, Hlc, Lsn, SeedNumber};
use crate::record::RecordView;

/// The items that a scan delivers. Each vector has the timestamp of the last write of each origin.
#[derive(Clone, Debug)]
pub struct ScanBounds {
    /// The writes that the sink had passed before.
    pub passed: VersionVector,
    /// The writes that it has passed afterwards.
    pub target: VersionVector,
    /// For a new sink, the writes and the reaping horizon of the tree when it was added. Earlier trims leave no gap.
    pub added_at: Option<(VersionVector, Hlc)>,
    /// Whether a page ends after one item, so that a rejection identifies the item.
    pub one_by_one: bool,
}

/// A moment at which the state of a tree has exactly the writes that its watermarks cover.
#[derive(Clone, Debug)]
pub struct SettledTree {
    /// The last seed.
    pub seed: SeedNumber,
    /// The watermarks.
    pub standing: LogProgress,
}

/// The items of the streams that a sink selects, each under the key `PATH/POSITION`. Rolled-back items are left out.
#[async_trait]
pub trait StreamItems: Send + Sync + 'static {
    /// Returns whether a record of the log appends to one of the streams.
    fn selects(&self, record: &RecordView<'_>) -> bool;

    /// Returns whether the key `PATH/POSITION` names one of the items.
    fn includes(&self, key: &[u8]) -> bool;

    /// Like [`includes`](Self::includes), for the key under which the tree stores an item.
    fn includes_stored(&self, key: &[u8]) -> bool;

    /// Returns the items of a batch at or after `from`, even if they were trimmed since. Dropped dead letters are
    /// left out.
    ///
    /// # Errors
    /// Fails if a newer version of Tidewire has written the stream.
    fn decode(&self, batch: &Batch, from: Lsn) -> Result<Vec<Change>, Error>;

    /// Returns whether the tree stores an item of a stream that matches none of the patterns `except`.
    fn has_items(&self, except: &[String]) -> bool;

    /// Returns the last write of each origin and partition that came with a seed, and so is not in the log.
    fn seeded_writes(&self) -> Vec<Dot>;

    /// Returns the timestamp of the last write that this site had lost and a seed has brought back, or zero.
    fn recovered_until(&self) -> Hlc;

    /// Waits a few seconds for a moment at which a scan can start.
    ///
    /// # Errors
    /// Returns `Unavailable`, with the reason, if none comes.
    async fn settled(&self) -> Result<SettledTree, Error>;

    /// Describes why a scan may miss an item, if it may.
    fn find_gap(&self, bounds: &ScanBounds) -> Option<String>;

    /// Returns the next page of a scan, and why that page may lack an item. `after` comes from the previous page.
    ///
    /// # Errors
    /// Fails if a value is unreadable, or while the tree has only a part of a seed.
    async fn page(
        &self,
        bounds: &ScanBounds,
        after: Option<&[u8]>,
    ) -> Result<(StateRows, Option<String>), Error>;
}
