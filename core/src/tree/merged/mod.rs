//! Merged values: counters, sets, maps, sorted sets and lists, and deadlines that can be extended.
//!
//! Every operation is written once, against [`Transaction`]. A round of the log runs transactions one after the other
//! (`decider`). Each sees the applied state through an `overlay` with the results of those before it, and its writes
//! become records with one HLC. The store joins these records when their group is durable.

mod cleanup;
mod collection;
mod context;
mod deadline_writes;
mod decider;
mod edit;
mod element_writes;
mod error;
mod expired_keys;
mod home_gate;
mod increments;
mod instance_floors;
mod key_watch;
mod key_writes;
mod large_removal;
mod long_names;
mod methods;
mod operation;
mod overlay;
mod part_decider;
mod pipeline;
mod redis_stream;
pub(super) mod refusals;
mod repetition;
mod seed_status;
mod transaction;

#[cfg(test)]
mod tests;

pub(super) use cleanup::{CleanupRules, Outdated};
pub use collection::{Collection, Element, ElementRef};
pub(super) use context::MergeContext;
pub(super) use decider::RoundDecider;
pub use element_writes::ListEnd;
pub use error::OperationError;
pub use home_gate::TreeHome;
pub use key_watch::KeyWatch;
pub use key_writes::Expiry;
pub use long_names::stored_name;
pub use operation::{MergeAnswer, MergeOperation};
pub(super) use overlay::Overlay;
pub(crate) use part_decider::PartDecider;
pub(super) use pipeline::KeysRead;
pub use pipeline::{Decided, Finished, Lane, Pipeline, Submitted};
pub use redis_stream::{RedisStream, StreamHead};
pub(super) use seed_status::SeedStatus;
pub use transaction::Transaction;
