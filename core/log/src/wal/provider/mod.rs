//! Log providers, which store the groups of a log: the [`WalStorage`] trait, its result types, and its conformance
//! suite.
//!
//! The file-based provider is in the `file` module. The in-memory and fault-injecting providers are for tests.

pub(crate) mod completion;
#[cfg(any(test, feature = "test-util"))]
mod conformance;
mod copied_file;
#[cfg(any(test, feature = "test-util"))]
mod faults;
#[cfg(any(test, feature = "test-util"))]
mod faulty;
#[cfg(any(test, feature = "test-util"))]
mod faulty_source;
mod identity;
#[cfg(any(test, feature = "test-util"))]
mod mem_source;
#[cfg(any(test, feature = "test-util"))]
mod memory;
pub(crate) mod outcome;
pub(super) mod redo;
#[cfg(any(test, feature = "test-util"))]
mod source_conformance;
pub(crate) mod storage;

pub use completion::Completion;
#[cfg(any(test, feature = "test-util"))]
pub use conformance::{WalSubject, conformance};
pub use copied_file::CopiedFile;
#[cfg(any(test, feature = "test-util"))]
pub use faults::{WalCall, WalFault, WalFaults};
#[cfg(any(test, feature = "test-util"))]
pub use faulty::FaultyStorage;
#[cfg(any(test, feature = "test-util"))]
pub use faulty_source::FaultySource;
pub use identity::LogIdentity;
#[cfg(any(test, feature = "test-util"))]
pub use mem_source::MemSource;
#[cfg(any(test, feature = "test-util"))]
pub use memory::MemStorage;
pub use outcome::StorageOutcome;
#[cfg(any(test, feature = "test-util"))]
pub use source_conformance::{LogSourceSubject, log_source_conformance};
pub use storage::{Bounds, WalStorage};
