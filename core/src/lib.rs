//! The core of Tidewire: the write-ahead log, the tree that applies it, and the change feed.
//!
//! A write is encoded once, into a [`record::Block`], and the same bytes are stored on every disk and sent over
//! every link. The [`wal`] makes groups of blocks durable. The [`tree`] applies durable groups and serves reads.
//! Everything that consumes the log, such as the shipper that replicates to another site, is a [`sink`] of the
//! [`feed`].
//!
//! This crate contains the [`tree`], batches across trees ([`cross_tree`]) and garbage collection ([`gc`]). It
//! re-exports the other modules from its two lower layers, `tidewire-core-log` and `tidewire-core-feed`. Use this
//! crate to implement a disk, a metadata store, a transport or a sink. To embed Tidewire in a program, use the
//! `tidewire` crate instead.
//!
//! ```
//! use tidewire_core::causal::VersionVector;
//! use tidewire_core::id::{ClusterId, Hlc, Incarnation, Offset, PartitionId};
//! use tidewire_core::record::{Block, BlockBuilder, Mutation};
//!
//! // Encode one write from eu-west as a block, the form in which it is stored and replicated.
//! let (origin, incarnation) = (ClusterId::new("eu-west")?.tag(), Incarnation::new(7));
//! let partition = PartitionId::of(b"order-17", 8);
//! let mut builder = BlockBuilder::new(origin, 8, 0, 256);
//! builder.push(&Mutation::set("order-17", "paid"), partition, Offset::ZERO, Hlc::new(1), false);
//! let sealed = builder.seal(&VersionVector::default(), incarnation);
//!
//! // The receiver verifies the bytes and reads them in place.
//! let block = Block::parse(sealed.bytes().clone())?;
//! block.verify(incarnation)?;
//! let record = block.records().next().expect("the block has one record")?;
//! assert_eq!((record.key, record.value), (&b"order-17"[..], &b"paid"[..]));
//! assert!(block.verify(Incarnation::new(8)).is_err(), "the block belongs to another log");
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

pub mod cross_tree;
pub mod gc;
pub mod tree;

use tidewire_core_feed::contract;
#[doc(inline)]
pub use tidewire_core_feed::{cursors, feed, reports, sink, transport};
#[cfg(any(test, feature = "test-util"))]
#[doc(inline)]
pub use tidewire_core_log::testing;
#[doc(inline)]
pub use tidewire_core_log::{
    backoff, causal, clock, dead_letters, disk, error, health, id, latest, limits, meta, metrics, random,
    record, tasks, units, wal,
};
pub use tidewire_core_log::{heap, logging, opaque, ownership, rarely_set, small_map};
