//! A sink that delivers the changes of a tree to a Kafka topic, and a [source](KafkaSource) that reads one.
//!
//! Delivery is at least once or exactly once. The messages for each key are in log order, and none is skipped. Writes
//! that lost a conflict produce no message. `docs/connect/kafka.md` explains what this means for consumers of the topic.

pub use tidewire_connectors_kafka::causes;
/// The Kafka client library, re-exported with the version and features that the sink uses.
pub use tidewire_connectors_kafka::rdkafka;
pub use tidewire_connectors_kafka::{
    Compression, DecimalEncoding, KafkaConfig, KafkaDelivery, KafkaMode, KafkaOAuth, KafkaSecurity,
    KafkaSink, KafkaSource, KafkaSourceConfig, KafkaStart, OnInvalidMessage, OnMissingKey, OutboxConfig,
    SchemaRegistryConfig, SecurityProtocol, TimeEncoding, UnwrapConfig, UnwrapDeletes, ValueFormat,
};
