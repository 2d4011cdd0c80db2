//! The core of Tidewire: a write-ahead log, the tree that applies it, and the feed that everything else reads.
//!
//! A write is encoded once, into a [`record::Block`], and the block keeps its bytes on every disk and every link. The
//! [`wal`] makes groups of blocks durable; the [`tree`] applies what is durable and answers reads; every consumer of
//! the log, for example the shipper to another cluster, is a [`sink`] of the [`feed`].
//!
//! This crate holds the [`tree`] and garbage collection ([`gc`]). It re-exports the other modules from its two lower
//! layers, `tidewire-core-log` and `tidewire-core-feed`. Programs that embed Tidewire use the crate `tidewire`. This one
//! is for code that implements a disk, a metadata store, a transport or a sink.
//!
//! ```
//! use tidewire_core::causal::VersionVector;
//! use tidewire_core::id::{ClusterId, Hlc, Incarnation, Offset, PartitionId};
//! use tidewire_core::record::{Block, BlockBuilder, Mutation};
//!
//! // A block of one write of eu-west, as it lies in the log and travels to other clusters.
//! let (origin, incarnation) = (ClusterId::new("eu-west")?.tag(), Incarnation::new(7));
//! let partition = PartitionId::of(b"order-17", 8);
//! let mut builder = BlockBuilder::new(origin, 8, 0, 256);
//! builder.push(&Mutation::set("order-17", "paid"), partition, Offset::ZERO, Hlc::new(1), false);
//! let sealed = builder.seal(&VersionVector::default(), incarnation);
//!
//! // The receiver checks the bytes and reads them in place.
//! let block = Block::parse(sealed.bytes().clone())?;
//! block.verify(incarnation)?;
//! let record = block.records().next().expect("there is one")?;
//! assert_eq!((record.key, record.value), (&b"order-17"[..], &b"paid"[..]));
//! assert!(block.verify(Incarnation::new(8)).is_err(), "of another log");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

pub mod gc;
pub mod tree;

use tidewire_core_feed::contract;
#[doc(inline)]
pub use tidewire_core_feed::{cursors, feed, sink, transport};
#[cfg(any(test, feature = "test-util"))]
#[doc(inline)]
pub use tidewire_core_log::testing;
#[doc(inline)]
pub use tidewire_core_log::{
    causal, clock, dead_letters, disk, error, id, latest, limits, meta, metrics, random, record, tasks,
    units, wal,
};

// Names of earlier versions.
#[doc(hidden)]
pub use dead_letters as letters;
#[cfg(any(test, feature = "test-util"))]
#[doc(hidden)]
pub use testing as trials;
