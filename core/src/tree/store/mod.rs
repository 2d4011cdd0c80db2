//! The entries of a tree in memory, and the rule that decides which of two writes wins.
//!
//! [`State`] owns the entries. Its fields are private, and nothing in this folder names `Tree`, so an alternative store
//! only has to provide the exports of this module.

mod cells;
mod counted_tree;
mod deadlines;
mod early_arrivals;
mod element_order;
mod entries;
mod entry;
mod exact_scan;
mod graves;
mod inline_key;
mod key_index;
mod key_order;
mod key_parts;
mod key_table;
mod merged_index;
mod packed_rows;
mod range_sums;
mod range_tombstones;
mod reap_guard;
mod repeat_rule;
mod slots;
mod state;
mod superseded;
mod values;

#[cfg(test)]
mod state_tests;

pub(crate) use element_order::ElementOrder;
pub(crate) use entry::{Entry, NewEntry, ValuePlace};
pub use entry::{Row, Value};
pub(super) use exact_scan::{ExactScan, ScanStatus};
pub use graves::Graves;
pub use key_parts::KeyInfo;
pub(crate) use key_parts::{KeyParts, PlainValue, ValueText};
pub(crate) use key_table::{KeyTable, KeyTablePart, KeyTag};
pub use merged_index::ContributionCounts;
pub(crate) use merged_index::MergedKey;
pub(crate) use packed_rows::{PackedBytes, PackedRow, PackedRows};
pub use range_sums::{KeyRanges, RangeSum, SumTerms};
pub(crate) use range_tombstones::{RangeDeletion, RangeTombstones};
pub(super) use reap_guard::ReapGuard;
pub(super) use repeat_rule::RepeatRule;
#[cfg(test)]
pub(crate) use state::SCANNED;
pub(crate) use state::dead_walk::PageSurvey;
#[cfg(test)]
pub(crate) use state::digest::STEP_BYTES as DIGEST_STEP_BYTES;
pub(crate) use state::held::{HeldChanges, HeldEntry, HeldRow};
pub(crate) use state::image::{EntryImage, RangeImage};
pub(crate) use state::prefetch::FETCH_BYTES;
pub use state::prefetch::{FetchedValues, ValuePrefetch, ValueUse};
pub(super) use state::{ContributionScan, SampledKey};
pub(crate) use state::{GroupOutcome, State};
pub(crate) use superseded::Superseded;
pub(crate) use values::{
    DiskValue, FileUse, HeldValue, RECORD_HEAD_BYTES, REFERENCE_BYTES, StoredValue, ValueDirectory,
    ValueFile, ValueHandle, ValueReference, ValueScanner, is_movable, memory_full, value_digest,
};
pub use values::{VALUES_DIR, ValueFileInfo};

pub use crate::contract::ValueType;
