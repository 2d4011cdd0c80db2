//! Finds the keys in which two sites differ, while both keep accepting writes.
//!
//! Each site computes a checksum for each of the ranges of keys (`sums`). For the ranges whose checksums differ, it
//! lists its entries together with its progress before reading them (`listing`). A key differs only if one site has an
//! older value although it has applied the newer write (`difference`). Other mismatches are writes in transit, and are
//! checked again (`run`), unless the site that lacks them refuses the writes of their origin (`background`).
//!
//! The sites therefore need no common point in time, and a broken link causes no false differences. `pace` limits the
//! cost of comparisons, and `repair` fixes the keys that differ.

mod background;
mod contributions;
#[cfg(any(test, feature = "test-util"))]
mod damage;
mod descriptions;
mod difference;
mod listing;
mod pace;
mod repair;
mod run;
mod sums;
mod unreadable;

#[cfg(test)]
mod model_tests;
#[cfg(test)]
pub(in crate::tree) mod tests;

use std::sync::Arc;

use crate::contract::TreeIdentity;
use crate::limits::Limits;
use crate::tasks::Tasks;
use crate::tree::Tree;
use crate::tree::replication::seed::SeedBook;
use crate::tree::write::applied_state::AppliedState;

pub use difference::Difference;
pub use listing::{DeletedRange, ListedKey, Listing, Reach};
pub use repair::{KeyRepair, Prefer, RepairOptions, RepairOutcome, RepairReport};
pub use run::Comparison;
pub(in crate::tree) use run::ComparisonState;
pub use run::{KeyDifference, Replica, Verified};
pub(in crate::tree) use sums::Era;
pub use sums::RangeSums;

/// The part of a tree that compares it with other sites, and repairs the keys that differ.
#[derive(Clone, Copy)]
pub struct Comparisons<'a> {
    tree: &'a Tree,
    state: &'a ComparisonState,
    identity: &'a TreeIdentity,
    limits: &'a Limits,
    applied: &'a Arc<AppliedState>,
    seeds: &'a Arc<SeedBook>,
    tasks: &'a Tasks,
}

impl Tree {
    #[doc(hidden)]
    pub fn comparisons(&self) -> Comparisons<'_> {
        Comparisons {
            tree: self,
            state: &self.0.comparisons,
            identity: &self.0.identity,
            limits: &self.0.limits,
            applied: &self.0.applied,
            seeds: &self.0.seeds,
            tasks: &self.0.tasks,
        }
    }
}
