//! Types for reading a tree's log through a filter or by partition offset, and for its dead letters.
//!
//! A [`Feed`](crate::Feed) is the simplest way to follow a tree.
//! [`Tree::feed_with`](crate::Tree::feed_with) skips the records that a [`Filter`] excludes without reading their
//! values, and [`Tree::read_partition`](crate::Tree::read_partition) looks up records by offset.

pub use tidewire_core::dead_letters::{Fate, Letter, Stretch};
pub use tidewire_core::feed::{FeedError, FeedOptions, FilteredBatch};
pub use tidewire_core::id::{Incarnation, Lsn, Offset, OriginTag, PartitionId};
pub use tidewire_core::tree::{FilteredFeed, PartitionPage};
pub use tidewire_core::wal::{Filter, PartitionExtent, Selected, Selection};
