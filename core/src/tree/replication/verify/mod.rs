//! Comparing: names the keys in which two sites differ, while both take writes.
//!
//! Each site sums its entries by [`KeyRanges`] (`sums`); the entries of unequal ranges are listed with how far the site
//! had applied every origin before the first of them was read (`listing`). A key differs only if one site shows an older
//! value although it had the newer write (`difference`, pure). All other keys are on their way, and are asked for again
//! (`run`). So the two sites need no common moment, and a cut link makes no difference. `pace` bounds what that costs.

#[cfg(any(test, feature = "test-util"))]
mod damage;
mod difference;
mod listing;
mod pace;
mod ranges;
mod run;
mod sums;

#[cfg(test)]
mod model_tests;
#[cfg(test)]
mod tests;

pub use difference::Difference;
pub(in crate::tree) use listing::Collected;
pub use listing::{DeletedRange, ListedKey, Listing, Reach};
pub(in crate::tree) use pace::ComparisonPace;
pub use ranges::{KeyRanges, RangeSum};
pub(in crate::tree) use run::FindReplica;
pub use run::{KeyDifference, Replica, Verified};
pub use sums::{RangeSums, SumTerms};
