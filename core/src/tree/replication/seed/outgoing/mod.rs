//! The source of the chunks of an outgoing seed.
//!
//! The chunks hold exactly the state at the seed's position, so the sender must keep the old entries of the keys that
//! change before its [`scan`] reaches them. It therefore scans into a file at the speed of its disk, the
//! [`spool`], and sends from there. A slow link then holds no memory, and an interrupted seed resumes from the file.
//! If the disk has no room, the sender sends straight from the scan, and the seed cannot resume.

mod keeper;
mod scan;
mod spool;

#[cfg(test)]
mod tests;

pub(super) use scan::{SealedRows, SeedScan};
pub(super) use spool::{SpoolHead, SpoolPlace, SpoolReader, Spools};
