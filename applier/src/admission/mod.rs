//! Decides which records may enter the tree. Does no I/O.
//!
//! `gate` puts groups in causal order, `faults` and `stale_records` find records that can never be applied, and
//! `budget` limits the buffered bytes. `gaps` and `demand` decide which missing writes to request from peers.

pub(crate) mod batch;
pub(crate) mod budget;
pub(crate) mod demand;
pub(crate) mod faults;
pub(crate) mod gaps;
pub(crate) mod gate;
pub(crate) mod origin_set;
pub(crate) mod sifting;
pub(crate) mod sources;
pub(crate) mod stale_records;
