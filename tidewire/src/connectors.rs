//! The parts of the built-in connectors that a program uses directly. To run any other sink, source or store, describe it
//! in the [configuration](crate::config).

/// Encodes changes as the built-in sinks do, and hides their fields.
#[cfg(any(feature = "server", feature = "jsonl", feature = "http", feature = "kafka", feature = "postgres"))]
pub mod format {
    #[doc(inline)]
    pub use tidewire_connectors_base::format::{
        ColumnType, Encoder, Format, FormatName, FormatSettings, HeaderName, Headers, Message, OnNewColumn,
        Redaction, ScalarType, SetOp, TableRules,
    };
}

/// The sink that delivers the changes of a tree to a Kafka topic.
///
/// Delivery is at least once or exactly once. The messages for each key are in log order, and none is skipped.
/// `docs/connect/kafka.md` explains what this means for consumers of the topic.
#[cfg(feature = "kafka")]
pub mod kafka {
    /// The Kafka client library, with the version and features that the sink uses.
    pub use tidewire_connectors::kafka::rdkafka;
    #[doc(inline)]
    pub use tidewire_connectors::kafka::{
        Compression, DecimalEncoding, KafkaConfig, KafkaDelivery, KafkaMode, KafkaOAuth, KafkaSecurity,
        KafkaSink, OutboxConfig, SchemaRegistryConfig, SecurityProtocol, TimeEncoding, UnwrapConfig,
        UnwrapDeletes, ValueFormat,
    };
}

/// The certificates of a transport or a port.
#[cfg(any(feature = "grpc", feature = "server"))]
pub mod tls {
    #[doc(inline)]
    pub use tidewire_connectors_base::tls::{Credentials, ServerCertificate, TlsFiles};
}

/// The built-in transport, which a custom one can wrap.
#[cfg(feature = "grpc")]
pub mod transports {
    /// Links between sites over gRPC.
    pub mod grpc {
        #[doc(inline)]
        pub use tidewire_connectors_base::transports::grpc::{GrpcConfig, GrpcTransport};
    }
}
