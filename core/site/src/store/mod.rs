//! The [`Store`] trait, for storage that several machines share, and the stores that need no network.
//!
//! The stores on S3, Azure Blob Storage, Google Cloud Storage and PostgreSQL are in `tidewire-connectors`.

mod check;
#[cfg(any(test, feature = "test-util"))]
mod conformance;
mod contract;
mod dir;
mod error;
#[cfg(any(test, feature = "test-util"))]
mod faults;
#[cfg(any(test, feature = "test-util"))]
mod faulty;
#[cfg(any(test, feature = "test-util"))]
mod mem;
mod metered;
mod patient;
mod prefixed;
mod report;
mod request;
#[cfg(test)]
mod tests;

pub use check::{CheckDepth, check};
pub use contract::{Latency, NamedStore, Store, Swapped, Tag};
pub use dir::DirStore;
pub use error::{StoreError, StoreErrorKind};
pub use metered::StoreMetrics;
pub(crate) use patient::Patience;
pub use prefixed::PrefixedStore;
pub use report::{CheckReport, CheckStep, RequestLatency};
pub use request::{RequestKind, validate_name, validate_prefix};
#[cfg(any(test, feature = "test-util"))]
pub use {
    conformance::store_conformance,
    faults::{Fault, FaultRates, Listing, RequestCounts, StoreFaults},
    faulty::FaultyStore,
    mem::MemStore,
};
