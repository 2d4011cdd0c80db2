//! The entries of a tree in memory, and the rule that decides which of two writes wins.
//!
//! [`State`] owns the entries. Its fields are private, and nothing in this folder names `Tree`, so an alternative store
//! only has to provide the exports of this module.

mod cells;
mod deadlines;
mod early_arrivals;
mod entries;
mod entry;
mod key_index;
mod key_order;
mod key_table;
mod packed_rows;
mod range_tombstones;
mod reap_guard;
mod slots;
mod state;
mod superseded;

#[cfg(test)]
mod state_tests;

pub(crate) use entry::{Entry, NewEntry};
pub use entry::{Row, Value};
pub(crate) use key_table::{KeyTable, KeyTablePart, KeyTag};
pub(crate) use packed_rows::{PackedBytes, PackedRow, PackedRows};
pub(crate) use range_tombstones::{RangeDeletion, RangeTombstones};
pub(super) use reap_guard::ReapGuard;
#[cfg(test)]
pub(crate) use state::SCANNED;
#[cfg(test)]
pub(crate) use state::digest::STEP_BYTES as DIGEST_STEP_BYTES;
pub(crate) use state::image::{EntryImage, RangeImage};
pub(crate) use state::{GroupOutcome, State};
pub(crate) use superseded::Superseded;
