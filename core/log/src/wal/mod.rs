//! The write-ahead log of a tree. A write is safe once it is durable in this log.
//!
//! [`Writer`] assigns positions, collects writes into groups, and commits the groups in order. [`WalStorage`] stores
//! them, and [`LogSource`] finds and opens the log. Each tree has one log, so all of its partitions share one writer,
//! one sync and one sequence of positions. Only the tree writes to the log, and only the feed and the tree's recovery
//! read it.
//!
//! To test your own log provider, run `log_source_conformance` on it (feature `test-util`).

mod commit;
pub mod file;
mod metrics;
mod mirror;
mod provider;
mod read;
mod source;

#[cfg(test)]
mod sharing_tests;
#[cfg(test)]
mod tests;

pub use commit::{
    Chain, CommitRunner, Conditional, Decide, DurableGroups, Found, Handed, LogSaturation, LogState, Lookup,
    Writer, WriterConfig, WriterStart,
};
pub use metrics::WalMetrics;
pub use mirror::{Mirror, TreeFile};
pub use provider::{Bounds, Completion, CopiedFile, LogIdentity, StorageOutcome, WalStorage};
#[cfg(any(test, feature = "test-util"))]
pub use provider::{
    FaultySource, FaultyStorage, LogSourceSubject, MemSource, MemStorage, WalCall, WalFault, WalFaults,
    WalSubject, conformance, log_source_conformance,
};
pub use read::{Filter, GroupReader, Log, LogSelector, PartitionExtent, PartitionKey, Selected, Selection};

pub use source::{FoundLog, LogSource, LogStart, Visitor};

pub use {
    commit::{
        ClosedLog, Decider, DraftGroup, EventLoop, Job, JobProgress, LogPart, OpenRound, RestingGroup,
        SubmittedJob, WritePause,
    },
    provider::redo::{FileWrite, RedoStorage},
};
