//! The durable positions of a log's consumers. Garbage collection decides from these positions alone how much of the
//! log to trim.

#[cfg(any(test, feature = "test-util"))]
mod decoders;
mod expiry_marks;
mod reader_user;
mod readers;
mod registry;
mod stored_reader;
mod stored_sink;

#[cfg(any(test, feature = "test-util"))]
pub use decoders::DECODERS;
pub use expiry_marks::ExpiryMarks;
pub use reader_user::ReaderUser;
pub use readers::{OpenReader, READER, ReaderInfo, Readers, consumer_of_reader};
pub use registry::{Consumer, Registry, ReportOutcome, SINK, SOURCE, Window, consumer_of};
pub use stored_sink::StoredSink;

/// The prefix of a peer's name among the consumers of a log.
pub const PEER: &str = "peer ";
