//! Consumers, which deliver stream items in order to workers and store their progress.
//!
//! Like a stream, a consumer is stored in ordinary keys of its tree. They hold the current worker and a checkpoint for
//! each stream. A worker's writes to the same tree are committed atomically with the checkpoint, so they happen exactly
//! once, even across crashes.
//!
//! One site, the consumer's home, grants the leases. Each lease has a new epoch, which is used to reject the writes of
//! earlier workers. Other sites forward their workers' calls to the home. An idle consumer has no task of its own.
//!
//! [`Consumer`] has the operations on one consumer. [`Consumers`] holds what a tree keeps in memory about all of them,
//! and `catalog` finds the stored ones. `methods` has the methods of the tree, which delegate to these.

mod catalog;
mod checkpoints;
mod claims;
mod effects;
mod handle;
mod handler;
mod homes;
mod methods;
mod metrics;
mod needs;
mod operators;
mod pending;
mod progress;
mod records;
mod registry;
mod retries;
mod settling;
mod sharing;
mod source;
mod stalls;
mod transfer;
mod upkeep;
mod waking;
mod webhooks;
mod workers;

#[cfg(test)]
mod growth_tests;
#[cfg(test)]
mod position_tests;
#[cfg(test)]
mod tests;

use super::formats::consumer_keys as keys;
pub use claims::{Claimed, Delivery, Lease};
pub use effects::{Effects, Outcome};
pub use handle::{Consumer, ConsumerInfo, ConsumerOptions, ConsumerState, ConsumerStream};
pub use handler::Handling;
pub use handler::ItemHandler;
pub(super) use homes::find_rival_progress;
pub(super) use keys::describe_consumer_key;
pub(super) use metrics::ConsumerGauges;
pub use operators::SkippedItem;
pub(super) use registry::Consumers;
pub use retries::StuckStream;
pub use source::Source;
pub(super) use transfer::current_rows;
pub(super) use upkeep::resume_upkeep;
pub use webhooks::{WebhookAllowList, WebhookReply, WebhookSender, WebhookService, WebhookUrl, WebhookWake};
