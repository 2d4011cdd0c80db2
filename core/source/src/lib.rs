//! Sources bring the changes of another system into a tree, exactly once.
//!
//! A [`Source`] reads the other system and writes [`SourceBatch`]es through its [`SourceContext`]. Each batch is stored
//! atomically with the source's position in that system. After a crash, or on another site after a takeover, the
//! source resumes from the position of the last batch that the tree contains.

mod batch;
mod blocks;
#[doc(hidden)]
pub mod causes;
mod context;
mod error;
mod finding;
mod host;
mod observer;
mod ownership;
mod progress;
mod record;
mod removal;
mod run;
mod runner;
mod settings;
mod slot;
mod source;
mod table;
#[cfg(any(test, feature = "test-util"))]
pub mod testing;
mod trees;

#[cfg(test)]
mod tests;

pub use batch::{BatchLimits, SourceBatch};
pub use blocks::{BlockLimits, BlockWriter};
pub use context::{SourceContext, StoredValue};
pub use error::{SourceError, SourceErrorKind};
pub use finding::SourceFinding;
pub use host::SourceHost;
pub use observer::SourceObserver;
pub use ownership::SourceOwner;
pub use progress::{Confirmed, SourceLag, SourcePhase, SourceReporter};
pub use runner::{SourceHandle, SourceReport, SourceState};
pub use settings::SourceSettings;
pub use slot::{ReplicationSlot, StoredSource};
pub use source::Source;
pub use table::{SourceTable, TableEventCounts};
#[doc(hidden)]
pub use trees::{OpenTrees, TreesSource, matches_tree};
