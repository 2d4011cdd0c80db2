//! Batches across trees: the [`Coordinator`] makes writes to several trees of a site durable and visible together.
//!
//! The writes of a batch in one tree are called its *part*. The coordinator takes all waiting batches at once, and
//! commits them in a *cycle*:
//!
//! 1. It closes the logs of their trees. A closed log has applied all its writes, and takes no others.
//! 2. It decides each batch, with one HLC for all its parts.
//! 3. It stores the parts in the file `INTENTS`. From then on the batches will happen, even after a crash.
//! 4. It appends one group to each log. A small group needs no sync, because `INTENTS` has its exact bytes. Otherwise
//!    the logs sync in parallel. Each group rests until all are written.
//! 5. It applies all groups under the locks of all states, and opens the logs.
//!
//! Parts that arrive from other sites take the same path, without the second step.

mod batch;
mod coordinator;
mod cycle;
mod decision;
#[cfg(any(test, feature = "test-util"))]
mod decoders;
mod intent;
mod intent_file;
mod metrics;
mod queue;
mod recovery;
mod redo;
mod set_aside;
mod unsynced_logs;
mod worker;

pub use batch::{CommittedBatch, FailedPart, PartTransaction, ReceivedPart};
pub use coordinator::{Coordinator, CoordinatorConfig, CoordinatorStatus, Paused};
#[cfg(any(test, feature = "test-util"))]
pub use decoders::DECODERS;
pub use intent_file::INTENTS_FILE;
pub use recovery::read_intents;
pub use redo::redo_intents;

pub use crate::limits::MAX_BATCH_TREES;
pub use crate::tree::DecidePart;
