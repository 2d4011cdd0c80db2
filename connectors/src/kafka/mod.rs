//! Kafka: every effective change of a tree as a message of a topic. At least once or exactly once, in the order of the log
//! for each key, and no message left out: `docs/kafka.md` says what that means for consumers of the topic.
//!
//! A run numbers its messages from 0 and hands them to the client of librdkafka (`run::KafkaRun`), a thread polls the
//! client (`producer::Producer`) and notes which numbers have arrived (`delivery_tracker::DeliveryTracker`, `delivered::DeliveredSet`);
//! a group of the log is durable when every number below its end has arrived (`ledger::Ledger`). A topic that was replaced
//! under its name is noticed at the start of a run (`topic::state::TopicState`) and during it (`topic::continuity::Continuity`).
//!
//! Exactly once (`transactions::exactly_once::ExactlyOnce`): messages are sent in transactions (`transactions`), and each one ends with the
//! position of the sink (`progress_topic::record::ProgressRecord`) in a topic of its own (`progress_topic::ProgressTopic`).
//!
//! Invariants: a position is durable only after all required brokers have acknowledged its messages; a refused message
//! ends the run, and no later one of its partition arrives before it is sent again; at the bound of the queue the sink
//! waits; no call blocks a worker of the runtime.

mod client;
mod config;
mod delivered;
mod delivery_tracker;
mod error_codes;
mod faults;
mod headers;
mod ledger;
mod partitioner;
mod producer;
mod progress_topic;
mod run;
mod sent_versions;
mod sink;
mod stall;
mod startup;
#[cfg(test)]
mod tests;
mod topic;
mod transactions;

pub use config::{Compression, KafkaConfig, KafkaDelivery, KafkaSecurity, SecurityProtocol, ValueFormat};
/// The client library, in the version and with the features of the sink.
pub use rdkafka;
pub use sink::KafkaSink;
