//! Connections between sites: frames, the links that carry them, and the transports that open links.
//!
//! This module defines the messages ([`wire`]) and the traits ([`Transport`], [`Listener`], [`LinkSender`],
//! [`LinkReceiver`]). It also provides an in-memory transport for tests and simulation ([`MemNetwork`]), a wrapper that
//! cuts and delays any transport ([`CuttableTransport`]), and a conformance suite for transports. The shipper dials and
//! the applier listens, and those two define the meaning of the frames. Real transports are in the connectors crate.
//!
//! [`StreamLinks`] turns any byte stream into a link, and [`MessageLinks`] builds links from small, unreliable messages.
//!
//! A link either delivers whole frames in order or breaks. The bytes in flight on it are bounded, and a sender waits at
//! that bound.

#[doc(hidden)]
pub mod append_parts;
#[cfg(any(test, feature = "test-util"))]
pub mod conformance;
mod cuttable;
mod cuttable_link;
#[cfg(test)]
mod cuttable_tests;
#[cfg(any(test, feature = "test-util"))]
mod decoders;
mod encoding;
#[doc(hidden)]
pub mod fragments;
#[doc(hidden)]
pub mod frame_checksum;
mod identity;
mod link;
pub mod marks;
mod memory;
mod message;
#[doc(hidden)]
pub mod offers;
mod packing;
pub mod pages;
#[cfg(any(test, feature = "test-util"))]
mod payloads;
mod protocol;
#[doc(hidden)]
pub mod refusal;
mod reports;
mod seam;
mod stream;
#[cfg(any(test, feature = "test-util"))]
mod suite;
#[cfg(any(test, feature = "test-util"))]
mod tapped;
pub mod wire;

pub use crate::limits::extend_timeout;
pub use cuttable::CuttableTransport;
#[cfg(any(test, feature = "test-util"))]
pub use decoders::DECODERS;
pub use identity::{CertificateNames, PeerIdentity};
pub use link::{Link, LinkReceiver, LinkSender};
pub use memory::{MemNetwork, MemTransport};
pub use message::names_lost_message;
#[cfg(any(test, feature = "test-util"))]
pub use message::{MediumFaults, MemMedium};
pub use message::{MessageLinks, MessageSocket};
pub use packing::{Packer, ZSTD};
pub use protocol::{PROTOCOLS, Protocols, common_capabilities};
pub use protocol::{is_older_release, upgrade_advice};
pub use reports::{PeerPace, ReportLink};
pub use seam::{DialTarget, Listener, Transport};
pub use stream::StreamLinks;
#[cfg(any(test, feature = "test-util"))]
pub use suite::TransportSuite;
#[cfg(any(test, feature = "test-util"))]
pub use tapped::TappedTransport;
