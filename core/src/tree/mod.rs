//! The tree: takes writes into its log, applies what is durable, answers reads.
//!
//! Nothing else writes its log, and nothing outside changes its state but through [`ApplyTarget::apply`]. A durable
//! group is applied whole, in log order, before its writers are woken: if a caller drops its write, the write happens
//! wholly or not at all, and the state agrees with the log either way.

mod applied;
mod apply;
mod batch;
mod cells;
mod changes;
mod conditions;
mod consumers;
mod copying;
mod core;
mod deadlines;
#[cfg(any(test, feature = "test-util"))]
mod decoders;
mod dropping;
mod ending;
mod entries;
mod entry;
mod feeding;
mod filtered;
mod gc_metrics;
mod holding;
mod image;
mod index;
mod key_order;
mod key_table;
mod known_origins;
mod members;
#[cfg(any(test, feature = "test-util"))]
mod memory;
mod metrics;
mod named;
mod observer;
mod open;
mod operation;
mod packed;
mod parking;
mod position;
mod range_delete;
mod ranges;
mod reaping;
mod recovery;
mod replay;
mod replica;
mod retention;
mod seed;
mod seen;
mod slots;
mod snapshot;
mod state;
mod streams;
mod superseded;
mod token;
mod verify;
mod write_times;

#[cfg(test)]
mod changes_tests;
#[cfg(test)]
mod holding_tests;
#[cfg(test)]
mod observer_tests;
#[cfg(test)]
mod reading_tests;
#[cfg(test)]
mod relay_tests;
#[cfg(test)]
mod state_tests;
#[cfg(test)]
mod tests;

#[doc(hidden)]
pub use crate::contract::RestoredTree;
pub use crate::contract::{
    Applied, ApplyTarget, Applying, Imported, Located, LogView, Parking, Progress, SEED_PIECE_BYTES,
    SeedReader, SeedWish, Staging, Standing, Start,
};
pub use crate::contract::{BatchPart, Change, ChangeView};
pub use crate::contract::{Consistency, TreeIdentity};
pub use batch::{Batch, Committed};
pub use changes::{Changes, Event};
pub use conditions::Condition;
pub use consumers::{
    Claimed, Consumer, ConsumerInfo, ConsumerOptions, ConsumerState, ConsumerStream, Delivery, Effects,
    Handling, Lease, Outcome, SkippedItem, Source,
};
#[doc(hidden)]
pub use copying::settle_restored;
pub use core::{Digest, Page, Tree, TreeSize};
#[cfg(any(test, feature = "test-util"))]
pub use decoders::DECODERS;
pub use entry::{Row, Value};
pub use filtered::{FilteredFeed, PartitionPage};
pub use members::Members;
#[cfg(any(test, feature = "test-util"))]
pub use memory::MemTarget;
pub use metrics::TreeMetrics;
pub use named::{NamedChanges, NamedStart};
pub use observer::{ObservedWrite, Observer, Observing};
pub use open::TreeConfig;
pub use operation::{Operation, PutOptions};
pub use position::ReadPosition;
pub use reaping::{Graves, ReapHold, ReapReport, ReapTerms};
pub use seed::{LateRows, SeedLack};
pub use snapshot::{SnapshotInfo, SnapshotReport};
pub use streams::{
    Append, Appended, Fork, ForkPart, ForkedFrom, Stream, StreamEpoch, StreamInfo, StreamItem, StreamOptions,
    StreamPosition, StreamProducer, StreamReader, StreamStart,
};
pub use token::Token;
pub use verify::{
    DeletedRange, Difference, KeyDifference, KeyRanges, ListedKey, Listing, RangeSum, RangeSums, Reach,
    Replica, SumTerms, Verified,
};

pub use crate::record::{MergeMode, ReadyGroup};
