//! Streams: ordered items under a path.
//!
//! A stream is ordinary keys of its tree, below a prefix of their own, and nothing about it lives anywhere else: the log, the
//! links, relays, seeds, snapshots and the collector carry it as they carry everything. One cluster, its home, gives the
//! numbers, in the round in which it decides about conditions; all others read.
//!
//! An *epoch* is a stretch of a stream in which one cluster gave the numbers without a doubt about what it gave before. Its keys
//! have one writer. A position names its epoch, so it means one item everywhere and for ever.

mod append;
mod board;
mod chain;
mod decision;
mod elsewhere;
mod expiring;
mod fork;
mod handle;
mod keys;
mod metrics;
mod moving;
mod position;
mod reader;
mod records;
mod removing;
mod room;
mod rules;

#[cfg(test)]
mod fork_tests;
#[cfg(test)]
mod room_tests;
#[cfg(test)]
mod tests;

pub use append::{Append, Appended, StreamProducer};
pub(super) use append::{Prepared, Wanted};
pub(super) use board::Streams;
pub(super) use decision::Verdict;
pub use fork::{Fork, ForkPart, ForkedFrom};
pub use handle::{Stream, StreamInfo, StreamOptions};
pub(super) use keys::{MAX_PATH_BYTES, path_of_state};
pub(super) use metrics::StreamMetrics;
pub use position::{StreamEpoch, StreamPosition};
pub use reader::{StreamItem, StreamReader, StreamStart};
pub(super) use records::{read, write};
