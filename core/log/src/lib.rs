//! The write-ahead log of Tidewire, and the basic types that every other crate uses.
//!
//! A write is encoded once, into a [`record::Block`]. The [`wal`] makes groups of blocks durable on a [`disk`], and
//! [`meta`] stores small values that must survive a restart. Programs use these modules through `tidewire-core`, which
//! re-exports them.

pub mod backoff;
pub mod causal;
pub mod clock;
pub mod dead_letters;
pub mod disk;
pub mod error;
pub mod health;
#[doc(hidden)]
pub mod heap;
pub mod id;
pub mod latest;
pub mod limits;
#[doc(hidden)]
pub mod logging;
pub mod meta;
pub mod metrics;
#[doc(hidden)]
pub mod opaque;
#[doc(hidden)]
pub mod ownership;
pub mod random;
#[doc(hidden)]
pub mod rarely_set;
pub mod record;
#[doc(hidden)]
pub mod small_map;
pub mod tasks;
#[cfg(any(test, feature = "test-util"))]
pub mod testing;
pub mod units;
pub mod wal;
