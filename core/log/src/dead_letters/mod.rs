//! Dead letters: records that cannot be applied or delivered, and are set aside so that later records can proceed.
//!
//! [`LetterStore`] is a durable, size-limited store of named byte strings. Sinks use it for records that their
//! destination rejects, and trees use it, through [`TreeLetters`], for records that they cannot apply.
//!
//! A tree stores a dead letter durably before it appends the block that contains the record. The block enters the log
//! unchanged, so a relay forwards everything it received, and only the local state lacks the record. [`Parked`]
//! determines which records to skip when a block is applied, and how far the tree may claim to be complete.
//!
//! A dropped record counts as seen although it was never applied. Every seed includes a list of these records, so that
//! the seed does not delete them on other sites.

mod dropped;
mod dropped_store;
mod fault;
mod letter;
mod parked;
mod store;
mod tree_letters;

pub use dropped::{Dropped, DroppedWrites};
pub use dropped_store::DroppedStore;
pub use fault::RecordFault;
pub use letter::{Fate, Letter, Stretch};
pub use parked::{LeftOut, Parked};
pub use store::LetterStore;
pub use tree_letters::TreeLetters;
