//! Durable metadata: the [`MetaStore`] trait, an implementation on redb, and stores for tests.
//!
//! The store holds the site's identity, the clock's ceiling, cursors, leases and registrations, but never records.
//! Every change is a transaction that is durable when it returns, so any value read from the store survives a crash.
//! Keys are plain-text paths such as `cursor/<tree>/<consumer>`, and `keys.rs` declares all of them.

mod ceiling;
#[cfg(any(test, feature = "test-util"))]
mod conformance;
mod contract;
mod family;
#[cfg(test)]
mod family_tests;
#[cfg(any(test, feature = "test-util"))]
mod faulty_meta;
#[doc(hidden)]
pub mod keys;
#[cfg(any(test, feature = "test-util"))]
mod mem_meta;
mod meta_file;
mod redb_meta;
mod redb_worker;
mod stored_value;
#[cfg(test)]
mod stored_value_tests;
#[cfg(test)]
mod tests;

pub use ceiling::StoredCeiling;
#[cfg(any(test, feature = "test-util"))]
pub use conformance::conformance;
pub use contract::{MetaChange, MetaStore};
pub use family::{BackupRule, KeyFamily};
#[cfg(any(test, feature = "test-util"))]
pub use faulty_meta::FaultyMeta;
#[cfg(any(test, feature = "test-util"))]
pub use mem_meta::MemMeta;
pub use redb_meta::RedbMeta;
pub use stored_value::{Codec, StoredValue};
