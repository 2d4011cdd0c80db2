//! The protocol by which nodes share a cluster through a store: ownership, leases and the journal.
//!
//! Each cluster has one [`Descriptor`], which names its owner and is replaced only by compare-and-swap. A node goes
//! through three stages:
//!
//! 1. A [`Standby`] polls the descriptor. If it names no owner, or has not changed for a whole lease, the standby swaps
//!    it for one with the next epoch.
//! 2. That gives it a [`Claim`]. The former owner can no longer confirm writes, so the claim can read the old journals
//!    and seal them.
//! 3. Sealing makes the node the [`Owner`]. It writes to its own [`Journal`] and serves reads under a [`Lease`], until it
//!    releases the cluster or resigns.
//!
//! A journal entry is confirmed when it is stored and a later read of the descriptor still shows the owner's epoch. The
//! safety of writes therefore never depends on clocks. Only the freshness of reads does.
//!
//! The store is not trusted to keep what it has confirmed. A claim refuses a journal with a gap, and a standby refuses a
//! store that has gone back in time.

mod ceiling;
mod claim;
mod committer;
mod config;
mod descriptor;
mod evidence;
mod fitness;
mod journal;
mod lease;
mod owner;
mod place;
mod queue;
mod reader;
mod relocation;
mod retry;
mod slot;
mod standby;
mod swapper;
mod term;
#[cfg(test)]
mod tests;

pub use claim::Claim;
pub use config::{ProtocolConfig, min_lease};
pub use descriptor::{CheckpointRef, Descriptor, JournalRange, Moved, NodeInfo, Reservation, StoreRef};
pub(crate) use evidence::{Mark, Memory};
pub(crate) use fitness::FitnessFields;
pub use journal::Journal;
pub use lease::Lease;
pub use owner::{Owner, OwnerStats};
pub(crate) use place::RECOVERY_FROM_NODE;
pub use place::{Folder, Place, StoredDescriptor};
pub use queue::{ConfirmedSlot, EntryId, JournalSize, Room};
pub(crate) use reader::Gap;
pub use reader::JournalReader;
pub use relocation::Hold;
pub use slot::Slot;
pub use standby::{Observation, Standby};
pub use term::{Resignation, ResignationKind};
