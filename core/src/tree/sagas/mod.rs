//! Sagas: writes that are prepared in steps, and later committed or aborted together.
//!
//! A saga consists of ordinary entries under reserved keys (`keys`), so logs, snapshots, seeds and backups need no
//! special handling. Each tree of a saga holds the same `record`, and the `plan` of each step that concerns the tree.
//!
//! Every change is one batch over all trees of the saga (`update`), which takes effect only if their records are still
//! the ones that were read. A commit therefore happens at most once on a site, and any site can tell from the records
//! whether it has the same steps in all trees.

mod ending;
mod handle;
mod host;
mod listing;
mod outcomes;
mod plan;
mod prepare;
mod record;
mod stored;
mod update;

#[cfg(test)]
mod outcome_tests;
#[cfg(test)]
mod tests;

use super::formats::saga_keys as keys;
pub use handle::Saga;
pub use host::{SagaHost, SagaLocks, SagaPart};
pub(super) use keys::describe_saga_key;
pub use listing::PreparedWrite;
pub(super) use outcomes::{compare_outcomes, find_second_outcome, find_second_outcomes, is_saga_record};
pub use record::{SagaInfo, SagaState};
pub use update::FailedStep;
