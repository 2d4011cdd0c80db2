//! The built-in mailboxes, which carry replication between sites that have no connection: a directory, a store, and a
//! Kafka topic.

mod dir;
mod shared_listing;
mod store;
#[cfg(test)]
mod tests;

pub use dir::DirMailbox;
pub use store::StoreMailbox;
#[cfg(feature = "kafka")]
pub use tidewire_connectors_kafka::{KafkaMailbox, KafkaMailboxConfig};
use tidewire_mailbox::MessageId;

/// Returns the lowest IDs at or above `from`. Other names, such as the temporary files of a copying tool, are ignored.
fn lowest_ids<'a>(names: impl Iterator<Item = &'a str>, from: MessageId, limit: usize) -> Vec<MessageId> {
    let mut ids: Vec<MessageId> =
        names.filter_map(|name| name.parse().ok()).filter(|id| *id >= from).collect();
    ids.sort_unstable();
    ids.dedup();
    ids.truncate(limit);
    ids
}
