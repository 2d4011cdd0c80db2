//! Seeding: a tree imports the state of another site's tree when that site's log no longer contains the writes that it
//! needs.
//!
//! The sender (`giver` in the code) sends the entries that it had at one position, in key order and in the snapshot format
//! ([`SeedReader`]). The receiver stages them in a file. Once the file is complete, the receiver merges it with its own
//! entries, first into a snapshot and then in memory ([`Staging`]). The import is atomic with respect to crashes.
//!
//! Seeded rows are not in the receiver's log. [`Floors`] record this for peers that ask for those records, and
//! [`SeedBook`] stores the floors.

mod book;
mod contributions;
#[cfg(any(test, feature = "test-util"))]
mod decoders;
mod difference;
mod dropped;
mod file;
mod findings;
mod floors;
mod giving;
mod import;
mod join;
mod lacking;
mod late;
mod memory;
mod merged_rescue;
mod outgoing;
mod overlap;
mod record;
mod rescue;
mod resume;
mod rules;
mod scope;
mod staging;
mod survey;

#[cfg(test)]
mod dropped_tests;
#[cfg(test)]
mod memory_tests;
#[cfg(test)]
mod rescue_tests;
#[cfg(test)]
pub(in crate::tree) mod tests;

use std::sync::Arc;

use crate::clock::HybridClock;
use crate::contract::TreeIdentity;
use crate::limits::Limits;
use crate::tasks::Tasks;
use crate::tree::Tree;
use crate::tree::write::applied_state::AppliedState;
use crate::wal::Writer;

pub(crate) use book::SeedBook;
#[cfg(any(test, feature = "test-util"))]
pub(crate) use decoders::DECODERS;
pub(crate) use file::SeedFile;
pub(in crate::tree) use findings::RecoveredRows;
pub use lacking::SeedLack;
pub use late::LateRows;
pub(super) use merged_rescue::removal_alone;
pub(crate) use record::SeedRecord;

/// The part of a tree that gives seeds to other sites, and stages and imports theirs.
#[derive(Clone, Copy)]
pub struct Seeds<'a> {
    tree: &'a Tree,
    book: &'a Arc<SeedBook>,
    identity: &'a TreeIdentity,
    limits: &'a Limits,
    clock: &'a Arc<HybridClock>,
    writer: &'a Writer,
    applied: &'a Arc<AppliedState>,
    tasks: &'a Tasks,
}

impl Tree {
    #[doc(hidden)]
    pub fn seeds(&self) -> Seeds<'_> {
        Seeds {
            tree: self,
            book: &self.0.seeds,
            identity: &self.0.identity,
            limits: &self.0.limits,
            clock: &self.0.clock,
            writer: &self.0.writer,
            applied: &self.0.applied,
            tasks: &self.0.tasks,
        }
    }
}
