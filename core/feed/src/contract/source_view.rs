//! [`SourceView`]: what sinks can learn about the sources that write a tree.

use bytes::Bytes;

use super::change::Change;
use crate::feed::Batch;
use crate::id::{Lsn, OriginTag, Version};

/// What a [`SourceRecord`] holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SourceRecordKind {
    /// One site's claim to the source, and its position. Every batch of the source writes it.
    Site,
    /// The description of a table.
    Description,
}

/// A write to one of the reserved keys of a source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SourceRecord {
    /// The name of the source.
    pub source: String,
    /// What the value holds.
    pub kind: SourceRecordKind,
    /// The name of the site, or the prefix of the table's keys.
    pub name: Bytes,
    /// The value, or `None` if the record was deleted.
    pub value: Option<Bytes>,
    /// The version, which the record shares with the changes of its atomic batch.
    pub version: Version,
    /// The position in the local log, or 0 if the record came with a seed.
    pub lsn: Lsn,
}

/// The records of a tree's sources, which [`ChangeView::try_decode`](super::ChangeView::try_decode) leaves out, and the facts
/// that a sink needs to reassemble their transactions.
pub trait SourceView: Send + Sync {
    /// Returns the records in `batch` that took effect, in log order. After a takeover, they include those that the
    /// sink's former owner has seen.
    fn records_in(&self, batch: &Batch) -> Vec<SourceRecord>;

    /// Returns the records that the tree has now, which apply to snapshot rows.
    fn current_records(&self) -> Vec<SourceRecord>;

    /// Returns a number that grows whenever a description is written. It is cheap enough to call for each change.
    fn description_writes(&self) -> u64;

    /// Returns whether a seed is partly merged, so that snapshot rows may be newer than their descriptions.
    fn is_merging_seed(&self) -> bool {
        false
    }

    /// Returns the records and the ordinary writes in `batch` that lost on arrival, in log order.
    fn superseded_in(&self, batch: &Batch) -> (Vec<SourceRecord>, Vec<Change>);

    /// Returns up to `limit` keys after `after` that the tree knows within a range delete, whether they are live or
    /// deleted. Returns `None` if the tree may have forgotten some of the keys that it deleted.
    fn known_keys(&self, range: &Change, after: Option<&[u8]>, limit: usize) -> Option<Vec<Bytes>>;

    /// Returns a log position that follows every write in the tree, or `None` while a seed is ahead of the log.
    fn settled_end(&self) -> Option<Lsn>;

    /// Returns whether writes of `origin` are waiting as dead letters of the tree.
    fn has_dead_letters_from(&self, origin: OriginTag) -> bool;
}
