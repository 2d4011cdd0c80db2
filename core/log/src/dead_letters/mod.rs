//! Dead letters: records that can never be applied or delivered, stored aside so that the records behind them go on.
//!
//! [`LetterStore`] keeps named pieces of bytes durably and within a bound. It has two users: a sink parks the records
//! that its destination refuses, a tree those that it cannot apply. [`TreeLetters`] are the dead letters of a tree. A
//! tree stores a dead letter durably before it appends the block that holds the record. The block enters the log
//! unchanged, so a relay passes on everything it received, and only the state here lacks the record. [`Parked`] answers
//! the two questions that follow: which records to leave out when a block is applied, and how far the tree may claim to
//! be complete. What was dropped counts as seen and was never applied: a list of it goes with every seed, so that none deletes
//! it elsewhere.

mod dropped;
mod dropped_store;
mod fault;
mod letter;
mod parked;
mod store;
mod tree_letters;

#[doc(hidden)]
pub use dropped::{Dropped, DroppedWrites};
#[doc(hidden)]
pub use dropped_store::DroppedStore;
pub use fault::RecordFault;
pub use letter::{Fate, Letter, Stretch};
pub use parked::{LeftOut, Parked};
pub use store::LetterStore;
pub use tree_letters::TreeLetters;
