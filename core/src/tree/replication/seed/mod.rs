//! Seeding: a tree takes over the state of another cluster's tree, when that cluster's log no longer holds the entries
//! that it lacks.
//!
//! The giver notes its position, then sends the entries in key order, in the bytes of a snapshot ([`SeedReader`]). The
//! receiver stages them in a file. Once they are complete it merges them with its own entries, first into a snapshot,
//! then in memory ([`Staging`]). A crash leaves it before the import or after it, never in between. Seeded rows are not
//! in the log here: [`Floors`] say so to peers that want them from here, and [`SeedBook`] stores the floors.

mod book;
#[cfg(any(test, feature = "test-util"))]
mod decoders;
mod dropped;
mod floors;
mod giving;
mod import;
mod join;
mod lacking;
mod late;
mod record;
mod rescue;
mod rules;
mod staging;
mod survey;

#[cfg(test)]
mod dropped_tests;
#[cfg(test)]
mod tests;

pub(crate) use book::SeedBook;
#[cfg(any(test, feature = "test-util"))]
pub(crate) use decoders::DECODERS;
pub use lacking::SeedLack;
pub use late::LateRows;
pub(crate) use record::SeedRecord;
