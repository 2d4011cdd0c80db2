//! Links between clusters: the frames, the links that carry them, and the transports that open links.
//!
//! Owns the messages ([`wire`]), the traits ([`Transport`], [`Listener`], [`LinkSender`], [`LinkReceiver`]), a
//! transport in memory for tests and simulation ([`MemNetwork`]), a wrapper that cuts and slows any transport
//! ([`CuttableTransport`]) and the conformance suite that every transport passes. The shipper dials and the applier
//! listens; they define what the frames mean. Real transports live in the connectors crate.
//!
//! Invariants: a link delivers whole frames in order, or breaks; the bytes in flight on it are bounded, and at the
//! bound a sender waits.

#[cfg(any(test, feature = "test-util"))]
pub mod conformance;
mod cuttable;
mod cuttable_link;
#[cfg(test)]
mod cuttable_tests;
#[cfg(any(test, feature = "test-util"))]
mod decoders;
mod identity;
mod link;
pub mod marks;
mod memory;
mod packing;
pub mod pages;
mod protocol;
mod seam;
pub mod wire;

pub use cuttable::CuttableTransport;
#[cfg(any(test, feature = "test-util"))]
pub use decoders::DECODERS;
pub use identity::{CertificateNames, PeerIdentity};
pub use link::{Link, LinkReceiver, LinkSender};
pub use memory::{MemNetwork, MemTransport};
pub use packing::{Packer, ZSTD};
pub use protocol::{PROTOCOLS, Protocols, common_capabilities};
pub use seam::{DialTarget, Listener, Transport};
