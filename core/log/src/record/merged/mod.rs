//! The encoding of merged values: counters, collections, and deadlines that can be extended. This module does no I/O.
//!
//! A merged value consists of [`Contribution`]s, which are stored under [`HiddenKey`]s. Records, entries and snapshots
//! use the same bytes, and [`join`] combines them in any order. See `docs/internals/format.md` for the byte layout.

mod contribution;
mod entry_id;
mod key;
mod long_name;
mod number;
mod reading;
mod validation;

#[cfg(test)]
mod tests;

pub use contribution::{
    Contribution, ContributionKind, Contributions, FORMAT_VERSION, Removal, contributions, join,
};
pub use entry_id::EntryId;
pub use key::{AFTER_MERGED_KEYS, HiddenKey, ItemName, MERGED_KEYS, Part, is_merged_key, visible_key};
pub use long_name::{DIGEST_BYTES, DIGEST_PREFIX, SortName, ends_with_digest, is_name_digest, long_name};
pub use number::{Number, Sum, TotalBytes, WideFloat};
pub use reading::{
    Deadline, NEVER, adds_data, discards, element_value, is_implied, newest_value, score, score_order,
    sort_key,
};
pub use validation::check;
