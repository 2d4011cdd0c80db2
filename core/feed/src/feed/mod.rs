//! The change feed, which reads a tree's log from a cursor and returns whole groups in log order.

mod batch;
mod cursor;
mod filtered;
mod key_range;
mod reader;
mod rows;
mod snapshot_position;

pub use batch::{Batch, Resolved};
pub use cursor::Cursor;
pub use filtered::{FeedOptions, FilteredBatch};
pub use key_range::KeyRange;
pub use reader::{FeedError, FeedReader, FeedSource};
pub use rows::{StateRow, StateRows};
pub use snapshot_position::SnapshotPosition;
