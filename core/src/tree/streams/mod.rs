//! Streams: append-only sequences of numbered items under a path.
//!
//! A stream is stored entirely in ordinary keys of its tree, under a reserved prefix. The log, links, relays, seeds,
//! snapshots and garbage collection treat these keys like any others. One site, the stream's home, assigns the item
//! numbers in the same round in which it checks conditional writes. The other sites only read.
//!
//! An *epoch* is a section of a stream in which one site assigned the numbers and was certain which numbers it had
//! already used. The keys of an epoch have a single writer. A position includes its epoch, so it identifies the same
//! item on every site and is never reused.
//!
//! [`Stream`] has the operations on one stream. [`Streams`] holds what a tree keeps in memory about all of them,
//! [`StreamCatalog`] finds the stored ones, and [`CreationChecks`] decides when a new one may be created. `methods` has
//! the methods of the tree, which delegate to these.

mod append;
mod board;
mod catalog;
mod chain;
mod collected;
mod consumed;
mod creation;
mod decision;
mod elsewhere;
mod expiring;
mod failover;
mod fork;
mod fork_search;
mod handle;
mod json;
mod key_streams;
mod methods;
mod metrics;
mod moving;
mod reader;
mod records;
mod removing;
mod room;
mod rules;
mod transfer;
mod visits;

#[cfg(test)]
mod fork_tests;
#[cfg(test)]
mod room_tests;
#[cfg(test)]
mod tests;

pub(super) use super::formats::values::{read, write};
use super::formats::{stream_keys as keys, stream_position as position};
pub(super) use append::Wanted;
pub use append::{Append, Appended, StreamProducer};
pub(super) use board::Streams;
pub(super) use catalog::StreamCatalog;
pub(super) use collected::StreamCopy;
pub use consumed::OldestTrim;
pub(super) use creation::CreationChecks;
pub(super) use decision::Verdict;
pub(super) use expiring::resume_upkeep;
pub(super) use failover::{FailoverRank, Rollbacks};
pub use fork::{Fork, ForkPart, ForkedFrom};
pub use handle::{Stream, StreamInfo, StreamOptions};
pub use key_streams::{KeyGap, KeySource};
pub(super) use key_streams::{ReplayedKeyStreams, key_stream_ends};
pub(super) use keys::{MAX_PATH_BYTES, describe_stream_key, path_of_state};
pub(super) use metrics::StreamGauges;
pub use position::{StreamEpoch, StreamPosition};
pub(super) use reader::HeldItem;
pub use reader::{StreamItem, StreamReader, StreamStart};
pub(super) use transfer::{StreamDump, end_of_items, stream_of_key};
