//! A sink that delivers the changes of a tree to a Kafka topic, and a [source](KafkaSource) that reads one.
//!
//! Delivery is at least once or exactly once. Apart from duplicates, the messages for each key are in log order, and
//! none is skipped. Writes that lost a conflict produce no message. `docs/connect/kafka.md` explains what this means
//! for consumers of the topic.
//!
//! This crate is a part of `tidewire-connectors`, which re-exports it. It also has the [mailbox](KafkaMailbox) in a topic.
//!
//! # Implementation
//!
//! Each module uses only those before it: `config`, `client` (the only user of `rdkafka`), `audit`, `sink`, `source` and
//! `mailbox`.

// The dependency only selects the release of librdkafka.
use rdkafka_sys as _;

mod audit;
#[doc(hidden)]
pub mod causes;
mod client;
mod config;
mod mailbox;
mod partitioner;
mod sink;
mod source;
#[cfg(test)]
mod tests;

pub use config::oauth::KafkaOAuth;
pub use config::registry::SchemaRegistryConfig;
pub use config::source::{KafkaSourceConfig, KafkaStart, OnInvalidMessage, OnMissingKey};
pub use config::{
    Compression, KafkaConfig, KafkaDelivery, KafkaMode, KafkaSecurity, SecurityProtocol, ValueFormat,
};
pub use mailbox::{KafkaMailbox, KafkaMailboxConfig};
/// The Kafka client library, re-exported with the version and features that the sink uses.
pub use rdkafka;
pub use sink::KafkaSink;
pub use source::KafkaSource;
pub use tidewire_connectors_base::internal::{
    DecimalEncoding, OutboxConfig, TimeEncoding, UnwrapConfig, UnwrapDeletes,
};
