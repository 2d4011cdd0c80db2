//! Shared consumers, which lease each stream separately so that several workers can process items at the same time.
//!
//! A stream's lease is stored in its checkpoint. Claims and acknowledgements therefore write only the keys of their own
//! stream, and workers do not make each other retry.

mod claiming;
mod leases;
mod settling;

#[cfg(test)]
mod tests;

pub(super) use claiming::FreeStream;
pub(super) use leases::{StreamLease, without_lease};
