//! The [`Store`] trait, for storage that several machines share.

mod contract;
mod error;

pub use contract::{Latency, NamedStore, Store, Swapped, Tag};
pub use error::{StoreError, StoreErrorKind};
