//! The public interface of tidewire-connectors.
//! Written by `scripts/record-interface`.

use bytes::Bytes;
use rustls::crypto::CryptoProvider;
use serde::de::Deserialize;
use serde::ser::Serialize;
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::fmt::Display;
use std::iter::IntoIterator;
use std::iter::Iterator;
use std::path::Path;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tidewire_connectors::InvalidSettings;
use tidewire_connectors::KeyPrefixes;
use tidewire_connectors::format::ColumnType;
use tidewire_connectors::format::Encoder;
use tidewire_connectors::format::Format;
use tidewire_connectors::format::FormatName;
use tidewire_connectors::format::FormatSettings;
use tidewire_connectors::format::HeaderName;
use tidewire_connectors::format::Headers;
use tidewire_connectors::format::Message;
use tidewire_connectors::format::Redaction;
use tidewire_connectors::format::ScalarType;
use tidewire_connectors::format::SetOp;
use tidewire_connectors::http::HttpConfig;
use tidewire_connectors::http::HttpSink;
use tidewire_connectors::jsonl::JsonlConfig;
use tidewire_connectors::jsonl::JsonlSink;
use tidewire_connectors::kafka::Compression;
use tidewire_connectors::kafka::KafkaConfig;
use tidewire_connectors::kafka::KafkaDelivery;
use tidewire_connectors::kafka::KafkaMode;
use tidewire_connectors::kafka::KafkaOAuth;
use tidewire_connectors::kafka::KafkaSecurity;
use tidewire_connectors::kafka::KafkaSink;
use tidewire_connectors::kafka::KafkaSource;
use tidewire_connectors::kafka::KafkaSourceConfig;
use tidewire_connectors::kafka::KafkaStart;
use tidewire_connectors::kafka::OnInvalidMessage;
use tidewire_connectors::kafka::OnMissingKey;
use tidewire_connectors::kafka::SchemaRegistryConfig;
use tidewire_connectors::kafka::SecurityProtocol;
use tidewire_connectors::kafka::ValueFormat;
use tidewire_connectors::kafka::rdkafka::config::ClientConfig;
use tidewire_connectors::mailboxes::DirMailbox;
use tidewire_connectors::mailboxes::KafkaMailbox;
use tidewire_connectors::mailboxes::KafkaMailboxConfig;
use tidewire_connectors::mailboxes::StoreMailbox;
use tidewire_connectors::postgres::OnLargeRow;
use tidewire_connectors::postgres::OnMigration;
use tidewire_connectors::postgres::OnTransientRow;
use tidewire_connectors::postgres::PostgresSink;
use tidewire_connectors::postgres::PostgresSinkConfig;
use tidewire_connectors::postgres::PostgresSource;
use tidewire_connectors::postgres::PostgresSourceConfig;
use tidewire_connectors::postgres::PostgresSourceMode;
use tidewire_connectors::stores::CredentialSource;
use tidewire_connectors::stores::StoreConfig;
use tidewire_connectors::stores::StoreType;
use tidewire_connectors::tls::Credentials;
use tidewire_connectors::tls::Renewable;
use tidewire_connectors::tls::ServerCertificate;
use tidewire_connectors::tls::TlsFiles;
use tidewire_connectors::transports::grpc::GrpcConfig;
use tidewire_connectors::transports::grpc::GrpcTransport;
use tidewire_core::disk::Disk;
use tidewire_core::error::Error;
use tidewire_core::error::LinkError;
use tidewire_core::error::SinkError;
use tidewire_core::id::TreeName;
use tidewire_core::sink::Sink;
use tidewire_core::tasks::Tasks;
use tidewire_core::transport::PeerIdentity;
use tidewire_core::tree::Change;
use tidewire_core::tree::ChangeView;
use tidewire_core::tree::TreeIdentity;
use tidewire_core::units::ByteSize;
use tidewire_core::units::HumanDuration;
use tidewire_mailbox::Mailbox;
use tidewire_site::store::Store;
use tidewire_source::SourceError;

// tidewire_connectors::InvalidSettings
use tidewire_connectors::InvalidSettings as _;
const _: () = { fn unless_empty(problems: Vec<(String, String)>) -> Result<(), InvalidSettings> { <InvalidSettings>::unless_empty(problems) } };
const _: () = { fn form(message: impl Into<String>) -> InvalidSettings { <InvalidSettings>::form(message) } };
const _: () = { fn problems<'it>(it: &'it InvalidSettings) -> &'it [(String, String)] { <InvalidSettings>::problems(it) } };

// tidewire_connectors::KeyPrefixes
use tidewire_connectors::KeyPrefixes as _;
const _: () = { fn new<S: Sink>(sink: S, prefixes: impl IntoIterator<Item = String>) -> KeyPrefixes<S> { <KeyPrefixes<S>>::new(sink, prefixes) } };
use tidewire_connectors::format as _;

// tidewire_connectors::format::ColumnType
use tidewire_connectors::format::ColumnType as _;
const _: () = { fn exhaustive(it: ColumnType) { match it { ColumnType::String { .. } => {} ColumnType::Long { .. } => {} ColumnType::Double { .. } => {} ColumnType::Boolean { .. } => {} ColumnType::Json { .. } => {} ColumnType::Timestamp { .. } => {} ColumnType::Decimal { .. } => {} ColumnType::AnyDecimal { .. } => {} ColumnType::Array { .. } => {} } } };
const _: () = { fn build(it: ColumnType) { let _: ColumnType = ColumnType::String; } };
const _: () = { fn build(it: ColumnType) { let _: ColumnType = ColumnType::Long; } };
const _: () = { fn build(it: ColumnType) { let _: ColumnType = ColumnType::Double; } };
const _: () = { fn build(it: ColumnType) { let _: ColumnType = ColumnType::Boolean; } };
const _: () = { fn build(it: ColumnType) { let _: ColumnType = ColumnType::Json; } };
const _: () = { fn build(it: ColumnType) { let _: ColumnType = ColumnType::Timestamp; } };
const _: () = { fn build(it: ColumnType) { let _: ColumnType = ColumnType::Decimal { precision: crate::any::<u8>(), scale: crate::any::<u8>() }; } };
const _: () = { fn build(it: ColumnType) { let _: ColumnType = ColumnType::AnyDecimal; } };
const _: () = { fn build(it: ColumnType) { let _: ColumnType = ColumnType::Array(crate::any::<ScalarType>()); } };
const _: () = { const fn scalar(it: ColumnType) -> ScalarType { <ColumnType>::scalar(it) } };

// tidewire_connectors::format::DEADLINE
use tidewire_connectors::format::DEADLINE as _;
const _: &str = tidewire_connectors::format::DEADLINE;

// tidewire_connectors::format::DOT
use tidewire_connectors::format::DOT as _;
const _: &str = tidewire_connectors::format::DOT;

// tidewire_connectors::format::Encoder
use tidewire_connectors::format::Encoder as _;
const _: () = { fn new(settings: &FormatSettings, identity: &TreeIdentity, view: Arc<dyn ChangeView>) -> Encoder { <Encoder>::new(settings, identity, view) } };
const _: () = { fn with(format: Box<dyn Format>, view: Arc<dyn ChangeView>) -> Encoder { <Encoder>::with(format, view) } };
const _: () = { fn with_settings(it: Encoder, settings: &FormatSettings) -> Encoder { <Encoder>::with_settings(it, settings) } };
const _: () = { fn with_tombstones(it: Encoder) -> Encoder { <Encoder>::with_tombstones(it) } };
const _: () = { fn with_tree_header(it: Encoder, identity: &TreeIdentity) -> Encoder { <Encoder>::with_tree_header(it, identity) } };
const _: () = { fn begin<'it>(it: &'it mut Encoder, change: &Change) { <Encoder>::begin(it, change) } };
const _: () = { fn next<'it>(it: &'it mut Encoder, message: &mut Message) -> Result<bool, SinkError> { <Encoder>::next(it, message) } };

// tidewire_connectors::format::Format
use tidewire_connectors::format::Format as _;
const _: () = { fn object(_: &dyn Format) {} };
const _: () = { fn has<This: ?Sized + Send + Sync>() {} fn supertraits<This: ?Sized + Format>() { has::<This>() } };
const _: () = { fn encode<'it, This: ?Sized + Format>(it: &'it This, change: &Change, message: &mut Message) -> Result<(), SinkError> { <This as Format>::encode(it, change, message) } };
const _: () = { fn encode_redacted<'it, This: ?Sized + Format>(it: &'it This, change: &Change, message: &mut Message) -> Result<(), SinkError> { <This as Format>::encode_redacted(it, change, message) } };
const _: () = { fn has_ranges<'it, This: ?Sized + Format>(it: &'it This) -> bool { <This as Format>::has_ranges(it) } };
const _: () = { fn has_deletes<'it, This: ?Sized + Format>(it: &'it This) -> bool { <This as Format>::has_deletes(it) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl Format for Own {
    fn encode(self: &Self, _: &Change, _: &mut Message) -> Result<(), SinkError> { crate::any() }
} };

// tidewire_connectors::format::FormatName
use tidewire_connectors::format::FormatName as _;
const _: () = { fn exhaustive(it: FormatName) { match it { FormatName::Value { .. } => {} FormatName::Json { .. } => {} FormatName::Flat { .. } => {} FormatName::Debezium { .. } => {} FormatName::Avro { .. } => {} FormatName::JsonSchema { .. } => {} } } };
const _: () = { fn build(it: FormatName) { let _: FormatName = FormatName::Value; } };
const _: () = { fn build(it: FormatName) { let _: FormatName = FormatName::Json; } };
const _: () = { fn build(it: FormatName) { let _: FormatName = FormatName::Flat; } };
const _: () = { fn build(it: FormatName) { let _: FormatName = FormatName::Debezium; } };
const _: () = { fn build(it: FormatName) { let _: FormatName = FormatName::Avro; } };
const _: () = { fn build(it: FormatName) { let _: FormatName = FormatName::JsonSchema; } };

// tidewire_connectors::format::FormatSettings
use tidewire_connectors::format::FormatSettings as _;
const _: () = { fn field(it: FormatSettings) { let _: &FormatName = &it.format; } };
const _: () = { fn field(it: FormatSettings) { let _: &Option<bool> = &it.schemas_enable; } };
const _: () = { fn field(it: FormatSettings) { let _: &BTreeMap<String, ColumnType> = &it.columns; } };
const _: () = { fn field(it: FormatSettings) { let _: &Vec<String> = &it.exclude_fields; } };
const _: () = { fn field(it: FormatSettings) { let _: &Vec<String> = &it.mask_fields; } };
const _: () = { fn field(it: FormatSettings) { let _: &Option<SetOp> = &it.set_op; } };
const _: () = { fn field(it: FormatSettings) { let _: &Option<Vec<HeaderName>> = &it.message_headers; } };
const _: () = { fn update(it: FormatSettings) { let _ = FormatSettings { ..it }; } };
const _: () = { fn new(format: FormatName) -> FormatSettings { <FormatSettings>::new(format) } };
const _: () = { fn problems<'it>(it: &'it FormatSettings) -> Vec<(&'static str, String)> { <FormatSettings>::problems(it) } };
const _: () = { fn redaction<'it>(it: &'it FormatSettings) -> Redaction { <FormatSettings>::redaction(it) } };

// tidewire_connectors::format::HLC
use tidewire_connectors::format::HLC as _;
const _: &str = tidewire_connectors::format::HLC;

// tidewire_connectors::format::HeaderName
use tidewire_connectors::format::HeaderName as _;
const _: () = { fn exhaustive(it: HeaderName) { match it { HeaderName::Origin { .. } => {} HeaderName::Hlc { .. } => {} HeaderName::Dot { .. } => {} HeaderName::Op { .. } => {} HeaderName::Deadline { .. } => {} HeaderName::Tx { .. } => {} } } };
const _: () = { fn build(it: HeaderName) { let _: HeaderName = HeaderName::Origin; } };
const _: () = { fn build(it: HeaderName) { let _: HeaderName = HeaderName::Hlc; } };
const _: () = { fn build(it: HeaderName) { let _: HeaderName = HeaderName::Dot; } };
const _: () = { fn build(it: HeaderName) { let _: HeaderName = HeaderName::Op; } };
const _: () = { fn build(it: HeaderName) { let _: HeaderName = HeaderName::Deadline; } };
const _: () = { fn build(it: HeaderName) { let _: HeaderName = HeaderName::Tx; } };

// tidewire_connectors::format::Headers
use tidewire_connectors::format::Headers as _;
const _: () = { fn iter<'it>(it: &'it Headers) -> impl Iterator<Item = (&'static str, &'it str)> { <Headers>::iter(it) } };
const _: () = { fn get<'it>(it: &'it Headers, name: &str) -> Option<&'it str> { <Headers>::get(it, name) } };
const _: () = { fn len<'it>(it: &'it Headers) -> usize { <Headers>::len(it) } };
const _: () = { fn is_empty<'it>(it: &'it Headers) -> bool { <Headers>::is_empty(it) } };

// tidewire_connectors::format::Message
use tidewire_connectors::format::Message as _;
const _: () = { fn key<'it>(it: &'it Message) -> Option<&'it [u8]> { <Message>::key(it) } };
const _: () = { fn value<'it>(it: &'it Message) -> Option<&'it [u8]> { <Message>::value(it) } };
const _: () = { fn headers<'it>(it: &'it Message) -> &'it Headers { <Message>::headers(it) } };
const _: () = { fn len<'it>(it: &'it Message) -> usize { <Message>::len(it) } };
const _: () = { fn is_empty<'it>(it: &'it Message) -> bool { <Message>::is_empty(it) } };
const _: () = { fn share<'it>(it: &'it mut Message, value: Bytes) { <Message>::share(it, value) } };
const _: () = { fn write<'it>(it: &'it mut Message) -> &'it mut Vec<u8> { <Message>::write(it) } };
const _: () = { fn clear<'it>(it: &'it mut Message) { <Message>::clear(it) } };

// tidewire_connectors::format::OP
use tidewire_connectors::format::OP as _;
const _: &str = tidewire_connectors::format::OP;

// tidewire_connectors::format::ORIGIN
use tidewire_connectors::format::ORIGIN as _;
const _: &str = tidewire_connectors::format::ORIGIN;

// tidewire_connectors::format::POSITION
use tidewire_connectors::format::POSITION as _;
const _: &str = tidewire_connectors::format::POSITION;

// tidewire_connectors::format::Redaction
use tidewire_connectors::format::Redaction as _;
const _: () = { fn is_empty<'it>(it: &'it Redaction) -> bool { <Redaction>::is_empty(it) } };
const _: () = { fn apply<'it, 'a>(it: &'it Redaction, change: &'a Change) -> Result<Cow<'a, Change>, SinkError> { <Redaction>::apply(it, change) } };

// tidewire_connectors::format::ScalarType
use tidewire_connectors::format::ScalarType as _;
const _: () = { fn exhaustive(it: ScalarType) { match it { ScalarType::String { .. } => {} ScalarType::Long { .. } => {} ScalarType::Double { .. } => {} ScalarType::Boolean { .. } => {} ScalarType::Json { .. } => {} ScalarType::Timestamp { .. } => {} ScalarType::Decimal { .. } => {} ScalarType::AnyDecimal { .. } => {} } } };
const _: () = { fn build(it: ScalarType) { let _: ScalarType = ScalarType::String; } };
const _: () = { fn build(it: ScalarType) { let _: ScalarType = ScalarType::Long; } };
const _: () = { fn build(it: ScalarType) { let _: ScalarType = ScalarType::Double; } };
const _: () = { fn build(it: ScalarType) { let _: ScalarType = ScalarType::Boolean; } };
const _: () = { fn build(it: ScalarType) { let _: ScalarType = ScalarType::Json; } };
const _: () = { fn build(it: ScalarType) { let _: ScalarType = ScalarType::Timestamp; } };
const _: () = { fn build(it: ScalarType) { let _: ScalarType = ScalarType::Decimal { precision: crate::any::<u8>(), scale: crate::any::<u8>() }; } };
const _: () = { fn build(it: ScalarType) { let _: ScalarType = ScalarType::AnyDecimal; } };

// tidewire_connectors::format::SetOp
use tidewire_connectors::format::SetOp as _;
const _: () = { fn exhaustive(it: SetOp) { match it { SetOp::Update { .. } => {} SetOp::Create { .. } => {} } } };
const _: () = { fn build(it: SetOp) { let _: SetOp = SetOp::Update; } };
const _: () = { fn build(it: SetOp) { let _: SetOp = SetOp::Create; } };

// tidewire_connectors::format::TREE
use tidewire_connectors::format::TREE as _;
const _: &str = tidewire_connectors::format::TREE;

// tidewire_connectors::format::TX
use tidewire_connectors::format::TX as _;
const _: &str = tidewire_connectors::format::TX;

// tidewire_connectors::format::TX_TREES
use tidewire_connectors::format::TX_TREES as _;
const _: &str = tidewire_connectors::format::TX_TREES;
use tidewire_connectors::format::json as _;

// tidewire_connectors::format::json::text_or_base64
use tidewire_connectors::format::json::text_or_base64 as _;
const _: () = { fn text_or_base64(bytes: &[u8]) -> (Option<&str>, Option<String>) { tidewire_connectors::format::json::text_or_base64(bytes) } };

// tidewire_connectors::format::json::write_change
use tidewire_connectors::format::json::write_change as _;
const _: () = { fn write_change(into: &mut Vec<u8>, tree: &TreeName, view: &dyn ChangeView, change: &Change) { tidewire_connectors::format::json::write_change(into, tree, view, change) } };

// tidewire_connectors::format::json::write_change_at
use tidewire_connectors::format::json::write_change_at as _;
const _: () = { fn write_change_at(into: &mut Vec<u8>, tree: &TreeName, view: &dyn ChangeView, change: &Change, cursor: &dyn Display) { tidewire_connectors::format::json::write_change_at(into, tree, view, change, cursor) } };
use tidewire_connectors::http as _;

// tidewire_connectors::http::HttpConfig
use tidewire_connectors::http::HttpConfig as _;
const _: () = { fn field(it: HttpConfig) { let _: &String = &it.url; } };
const _: () = { fn field(it: HttpConfig) { let _: &u32 = &it.batch; } };
const _: () = { fn field(it: HttpConfig) { let _: &Option<PathBuf> = &it.secret_file; } };
const _: () = { fn field(it: HttpConfig) { let _: &Option<PathBuf> = &it.ca_file; } };
const _: () = { fn field(it: HttpConfig) { let _: &HumanDuration = &it.timeout; } };
const _: () = { fn field(it: HttpConfig) { let _: &Option<FormatName> = &it.format; } };
const _: () = { fn field(it: HttpConfig) { let _: &Option<bool> = &it.schemas_enable; } };
const _: () = { fn field(it: HttpConfig) { let _: &BTreeMap<String, ColumnType> = &it.columns; } };
const _: () = { fn field(it: HttpConfig) { let _: &Vec<String> = &it.exclude_fields; } };
const _: () = { fn field(it: HttpConfig) { let _: &Vec<String> = &it.mask_fields; } };
const _: () = { fn field(it: HttpConfig) { let _: &Option<SetOp> = &it.set_op; } };
const _: () = { fn field(it: HttpConfig) { let _: &bool = &it.resolved; } };
const _: () = { fn update(it: HttpConfig) { let _ = HttpConfig { ..it }; } };
const _: () = { fn new(url: impl Into<String>) -> HttpConfig { <HttpConfig>::new(url) } };
const _: () = { fn validate(it: HttpConfig) -> Result<HttpConfig, InvalidSettings> { <HttpConfig>::validate(it) } };

// tidewire_connectors::http::HttpSink
use tidewire_connectors::http::HttpSink as _;
const _: () = { fn new(config: HttpConfig) -> Result<HttpSink, InvalidSettings> { <HttpSink>::new(config) } };
use tidewire_connectors::json as _;

// tidewire_connectors::json::text_or_base64
use tidewire_connectors::json::text_or_base64 as _;
const _: () = { fn text_or_base64(bytes: &[u8]) -> (Option<&str>, Option<String>) { tidewire_connectors::json::text_or_base64(bytes) } };

// tidewire_connectors::json::write_change
use tidewire_connectors::json::write_change as _;
const _: () = { fn write_change(into: &mut Vec<u8>, tree: &TreeName, view: &dyn ChangeView, change: &Change) { tidewire_connectors::json::write_change(into, tree, view, change) } };

// tidewire_connectors::json::write_change_at
use tidewire_connectors::json::write_change_at as _;
const _: () = { fn write_change_at(into: &mut Vec<u8>, tree: &TreeName, view: &dyn ChangeView, change: &Change, cursor: &dyn Display) { tidewire_connectors::json::write_change_at(into, tree, view, change, cursor) } };
use tidewire_connectors::jsonl as _;

// tidewire_connectors::jsonl::JsonlConfig
use tidewire_connectors::jsonl::JsonlConfig as _;
const _: () = { fn field(it: JsonlConfig) { let _: &PathBuf = &it.path; } };
const _: () = { fn field(it: JsonlConfig) { let _: &Option<FormatName> = &it.format; } };
const _: () = { fn field(it: JsonlConfig) { let _: &Option<bool> = &it.schemas_enable; } };
const _: () = { fn field(it: JsonlConfig) { let _: &BTreeMap<String, ColumnType> = &it.columns; } };
const _: () = { fn field(it: JsonlConfig) { let _: &Vec<String> = &it.exclude_fields; } };
const _: () = { fn field(it: JsonlConfig) { let _: &Vec<String> = &it.mask_fields; } };
const _: () = { fn field(it: JsonlConfig) { let _: &Option<SetOp> = &it.set_op; } };
const _: () = { fn field(it: JsonlConfig) { let _: &bool = &it.resolved; } };
const _: () = { fn update(it: JsonlConfig) { let _ = JsonlConfig { ..it }; } };
const _: () = { fn new(path: impl Into<PathBuf>) -> JsonlConfig { <JsonlConfig>::new(path) } };
const _: () = { fn validate(it: JsonlConfig) -> Result<JsonlConfig, InvalidSettings> { <JsonlConfig>::validate(it) } };
const _: () = { fn file<'it>(it: &'it JsonlConfig) -> Option<&'it Path> { <JsonlConfig>::file(it) } };

// tidewire_connectors::jsonl::JsonlSink
use tidewire_connectors::jsonl::JsonlSink as _;
const _: () = { fn new(config: JsonlConfig) -> Result<JsonlSink, InvalidSettings> { <JsonlSink>::new(config) } };
const _: () = { fn on(disk: Arc<dyn Disk>, config: JsonlConfig) -> Result<JsonlSink, InvalidSettings> { <JsonlSink>::on(disk, config) } };
use tidewire_connectors::kafka as _;

// tidewire_connectors::kafka::Compression
use tidewire_connectors::kafka::Compression as _;
const _: () = { fn exhaustive(it: Compression) { match it { Compression::None { .. } => {} Compression::Lz4 { .. } => {} Compression::Snappy { .. } => {} Compression::Zstd { .. } => {} } } };
const _: () = { fn build(it: Compression) { let _: Compression = Compression::None; } };
const _: () = { fn build(it: Compression) { let _: Compression = Compression::Lz4; } };
const _: () = { fn build(it: Compression) { let _: Compression = Compression::Snappy; } };
const _: () = { fn build(it: Compression) { let _: Compression = Compression::Zstd; } };

// tidewire_connectors::kafka::KafkaConfig
use tidewire_connectors::kafka::KafkaConfig as _;
const _: () = { fn field(it: KafkaConfig) { let _: &String = &it.brokers; } };
const _: () = { fn field(it: KafkaConfig) { let _: &String = &it.topic; } };
const _: () = { fn field(it: KafkaConfig) { let _: &Option<String> = &it.source; } };
const _: () = { fn field(it: KafkaConfig) { let _: &KafkaMode = &it.mode; } };
const _: () = { fn field(it: KafkaConfig) { let _: &bool = &it.send_truncates; } };
const _: () = { fn field(it: KafkaConfig) { let _: &ValueFormat = &it.value; } };
const _: () = { fn field(it: KafkaConfig) { let _: &Option<FormatName> = &it.format; } };
const _: () = { fn field(it: KafkaConfig) { let _: &Option<bool> = &it.schemas_enable; } };
const _: () = { fn field(it: KafkaConfig) { let _: &BTreeMap<String, ColumnType> = &it.columns; } };
const _: () = { fn field(it: KafkaConfig) { let _: &Option<SchemaRegistryConfig> = &it.schema_registry; } };
const _: () = { fn field(it: KafkaConfig) { let _: &Option<PathBuf> = &it.schema_file; } };
const _: () = { fn field(it: KafkaConfig) { let _: &bool = &it.strict_schema; } };
const _: () = { fn field(it: KafkaConfig) { let _: &Vec<String> = &it.exclude_fields; } };
const _: () = { fn field(it: KafkaConfig) { let _: &Vec<String> = &it.mask_fields; } };
const _: () = { fn field(it: KafkaConfig) { let _: &Option<SetOp> = &it.set_op; } };
const _: () = { fn field(it: KafkaConfig) { let _: &Option<Vec<HeaderName>> = &it.message_headers; } };
const _: () = { fn field(it: KafkaConfig) { let _: &bool = &it.create_topic; } };
const _: () = { fn field(it: KafkaConfig) { let _: &Option<u32> = &it.partitions; } };
const _: () = { fn field(it: KafkaConfig) { let _: &Option<u16> = &it.replication; } };
const _: () = { fn field(it: KafkaConfig) { let _: &BTreeMap<String, String> = &it.topic_config; } };
const _: () = { fn field(it: KafkaConfig) { let _: &Compression = &it.compression; } };
const _: () = { fn field(it: KafkaConfig) { let _: &KafkaDelivery = &it.delivery; } };
const _: () = { fn field(it: KafkaConfig) { let _: &HumanDuration = &it.transaction_interval; } };
const _: () = { fn field(it: KafkaConfig) { let _: &Option<String> = &it.progress_topic; } };
const _: () = { fn field(it: KafkaConfig) { let _: &bool = &it.resolved; } };
const _: () = { fn field(it: KafkaConfig) { let _: &ByteSize = &it.queue_bytes; } };
const _: () = { fn field(it: KafkaConfig) { let _: &HumanDuration = &it.stall_after; } };
const _: () = { fn field(it: KafkaConfig) { let _: &HumanDuration = &it.connect_timeout; } };
const _: () = { fn field(it: KafkaConfig) { let _: &HumanDuration = &it.partition_check; } };
const _: () = { fn field(it: KafkaConfig) { let _: &Option<KafkaSecurity> = &it.security; } };
const _: () = { fn field(it: KafkaConfig) { let _: &Option<KafkaOAuth> = &it.oauth; } };
const _: () = { fn field(it: KafkaConfig) { let _: &BTreeMap<String, String> = &it.librdkafka; } };
const _: () = { fn update(it: KafkaConfig) { let _ = KafkaConfig { ..it }; } };
const _: () = { fn new(brokers: impl Into<String>, topic: impl Into<String>) -> KafkaConfig { <KafkaConfig>::new(brokers, topic) } };
const _: () = { fn client<'it>(it: &'it KafkaConfig) -> Result<ClientConfig, SinkError> { <KafkaConfig>::client(it) } };
const _: () = { fn validate(it: KafkaConfig) -> Result<KafkaConfig, InvalidSettings> { <KafkaConfig>::validate(it) } };

// tidewire_connectors::kafka::KafkaDelivery
use tidewire_connectors::kafka::KafkaDelivery as _;
const _: () = { fn exhaustive(it: KafkaDelivery) { match it { KafkaDelivery::AtLeastOnce { .. } => {} KafkaDelivery::ExactlyOnce { .. } => {} } } };
const _: () = { fn build(it: KafkaDelivery) { let _: KafkaDelivery = KafkaDelivery::AtLeastOnce; } };
const _: () = { fn build(it: KafkaDelivery) { let _: KafkaDelivery = KafkaDelivery::ExactlyOnce; } };

// tidewire_connectors::kafka::KafkaMode
use tidewire_connectors::kafka::KafkaMode as _;
const _: () = { fn build(it: KafkaMode) { let _: KafkaMode = KafkaMode::Rows; } };
const _: () = { fn build(it: KafkaMode) { let _: KafkaMode = KafkaMode::Changes; } };

// tidewire_connectors::kafka::KafkaOAuth
use tidewire_connectors::kafka::KafkaOAuth as _;
const _: () = { fn field(it: KafkaOAuth) { let _: &Option<String> = &it.token_url; } };
const _: () = { fn field(it: KafkaOAuth) { let _: &Option<String> = &it.client_id; } };
const _: () = { fn field(it: KafkaOAuth) { let _: &Option<PathBuf> = &it.client_secret_file; } };
const _: () = { fn field(it: KafkaOAuth) { let _: &Option<String> = &it.scope; } };
const _: () = { fn field(it: KafkaOAuth) { let _: &Option<String> = &it.audience; } };
const _: () = { fn field(it: KafkaOAuth) { let _: &Option<PathBuf> = &it.ca_file; } };
const _: () = { fn field(it: KafkaOAuth) { let _: &Option<PathBuf> = &it.token_file; } };
const _: () = { fn update(it: KafkaOAuth) { let _ = KafkaOAuth { ..it }; } };

// tidewire_connectors::kafka::KafkaSecurity
use tidewire_connectors::kafka::KafkaSecurity as _;
const _: () = { fn field(it: KafkaSecurity) { let _: &SecurityProtocol = &it.protocol; } };
const _: () = { fn field(it: KafkaSecurity) { let _: &Option<PathBuf> = &it.ca_file; } };
const _: () = { fn field(it: KafkaSecurity) { let _: &Option<PathBuf> = &it.certificate_file; } };
const _: () = { fn field(it: KafkaSecurity) { let _: &Option<PathBuf> = &it.key_file; } };
const _: () = { fn field(it: KafkaSecurity) { let _: &Option<String> = &it.mechanism; } };
const _: () = { fn field(it: KafkaSecurity) { let _: &Option<String> = &it.username; } };
const _: () = { fn field(it: KafkaSecurity) { let _: &Option<PathBuf> = &it.password_file; } };
const _: () = { fn build(it: KafkaSecurity) { let _: KafkaSecurity = KafkaSecurity { protocol: crate::any::<SecurityProtocol>(), ca_file: crate::any::<Option<PathBuf>>(), certificate_file: crate::any::<Option<PathBuf>>(), key_file: crate::any::<Option<PathBuf>>(), mechanism: crate::any::<Option<String>>(), username: crate::any::<Option<String>>(), password_file: crate::any::<Option<PathBuf>>() }; } };

// tidewire_connectors::kafka::KafkaSink
use tidewire_connectors::kafka::KafkaSink as _;
const _: () = { fn new(config: KafkaConfig) -> Result<KafkaSink, InvalidSettings> { <KafkaSink>::new(config) } };

// tidewire_connectors::kafka::KafkaSource
use tidewire_connectors::kafka::KafkaSource as _;
const _: () = { fn new(config: KafkaSourceConfig) -> Result<KafkaSource, InvalidSettings> { <KafkaSource>::new(config) } };

// tidewire_connectors::kafka::KafkaSourceConfig
use tidewire_connectors::kafka::KafkaSourceConfig as _;
const _: () = { fn field(it: KafkaSourceConfig) { let _: &String = &it.brokers; } };
const _: () = { fn field(it: KafkaSourceConfig) { let _: &String = &it.topic; } };
const _: () = { fn field(it: KafkaSourceConfig) { let _: &KafkaStart = &it.start; } };
const _: () = { fn field(it: KafkaSourceConfig) { let _: &OnInvalidMessage = &it.on_invalid; } };
const _: () = { fn field(it: KafkaSourceConfig) { let _: &OnMissingKey = &it.on_missing_key; } };
const _: () = { fn field(it: KafkaSourceConfig) { let _: &bool = &it.skip_own_messages; } };
const _: () = { fn field(it: KafkaSourceConfig) { let _: &ByteSize = &it.queue_bytes; } };
const _: () = { fn field(it: KafkaSourceConfig) { let _: &HumanDuration = &it.connect_timeout; } };
const _: () = { fn field(it: KafkaSourceConfig) { let _: &Option<KafkaSecurity> = &it.security; } };
const _: () = { fn field(it: KafkaSourceConfig) { let _: &Option<KafkaOAuth> = &it.oauth; } };
const _: () = { fn field(it: KafkaSourceConfig) { let _: &BTreeMap<String, String> = &it.librdkafka; } };
const _: () = { fn update(it: KafkaSourceConfig) { let _ = KafkaSourceConfig { ..it }; } };
const _: () = { fn new(brokers: impl Into<String>, topic: impl Into<String>) -> KafkaSourceConfig { <KafkaSourceConfig>::new(brokers, topic) } };
const _: () = { fn client<'it>(it: &'it KafkaSourceConfig) -> Result<ClientConfig, SourceError> { <KafkaSourceConfig>::client(it) } };
const _: () = { fn validate(it: KafkaSourceConfig) -> Result<KafkaSourceConfig, InvalidSettings> { <KafkaSourceConfig>::validate(it) } };

// tidewire_connectors::kafka::KafkaStart
use tidewire_connectors::kafka::KafkaStart as _;
const _: () = { fn build(it: KafkaStart) { let _: KafkaStart = KafkaStart::Earliest; } };
const _: () = { fn build(it: KafkaStart) { let _: KafkaStart = KafkaStart::Latest; } };

// tidewire_connectors::kafka::OnInvalidMessage
use tidewire_connectors::kafka::OnInvalidMessage as _;
const _: () = { fn build(it: OnInvalidMessage) { let _: OnInvalidMessage = OnInvalidMessage::Halt; } };
const _: () = { fn build(it: OnInvalidMessage) { let _: OnInvalidMessage = OnInvalidMessage::Skip; } };

// tidewire_connectors::kafka::OnMissingKey
use tidewire_connectors::kafka::OnMissingKey as _;
const _: () = { fn build(it: OnMissingKey) { let _: OnMissingKey = OnMissingKey::Report; } };
const _: () = { fn build(it: OnMissingKey) { let _: OnMissingKey = OnMissingKey::Delete; } };
const _: () = { fn build(it: OnMissingKey) { let _: OnMissingKey = OnMissingKey::Keep; } };

// tidewire_connectors::kafka::SchemaRegistryConfig
use tidewire_connectors::kafka::SchemaRegistryConfig as _;
const _: () = { fn field(it: SchemaRegistryConfig) { let _: &String = &it.url; } };
const _: () = { fn field(it: SchemaRegistryConfig) { let _: &Option<String> = &it.username; } };
const _: () = { fn field(it: SchemaRegistryConfig) { let _: &Option<PathBuf> = &it.password_file; } };
const _: () = { fn field(it: SchemaRegistryConfig) { let _: &Option<PathBuf> = &it.ca_file; } };
const _: () = { fn update(it: SchemaRegistryConfig) { let _ = SchemaRegistryConfig { ..it }; } };
const _: () = { fn new(url: impl Into<String>) -> SchemaRegistryConfig { <SchemaRegistryConfig>::new(url) } };

// tidewire_connectors::kafka::SecurityProtocol
use tidewire_connectors::kafka::SecurityProtocol as _;
const _: () = { fn exhaustive(it: SecurityProtocol) { match it { SecurityProtocol::Ssl { .. } => {} SecurityProtocol::SaslSsl { .. } => {} SecurityProtocol::SaslPlaintext { .. } => {} } } };
const _: () = { fn build(it: SecurityProtocol) { let _: SecurityProtocol = SecurityProtocol::Ssl; } };
const _: () = { fn build(it: SecurityProtocol) { let _: SecurityProtocol = SecurityProtocol::SaslSsl; } };
const _: () = { fn build(it: SecurityProtocol) { let _: SecurityProtocol = SecurityProtocol::SaslPlaintext; } };

// tidewire_connectors::kafka::ValueFormat
use tidewire_connectors::kafka::ValueFormat as _;
const _: () = { fn exhaustive(it: ValueFormat) { match it { ValueFormat::Value { .. } => {} ValueFormat::Json { .. } => {} } } };
const _: () = { fn build(it: ValueFormat) { let _: ValueFormat = ValueFormat::Value; } };
const _: () = { fn build(it: ValueFormat) { let _: ValueFormat = ValueFormat::Json; } };
use tidewire_connectors::kafka::rdkafka as _;
use tidewire_connectors::mailboxes as _;

// tidewire_connectors::mailboxes::DirMailbox
use tidewire_connectors::mailboxes::DirMailbox as _;
const _: () = { fn new(directory: impl Into<PathBuf>) -> DirMailbox { <DirMailbox>::new(directory) } };

// tidewire_connectors::mailboxes::KafkaMailbox
use tidewire_connectors::mailboxes::KafkaMailbox as _;
const _: () = { fn new(settings: KafkaMailboxConfig) -> Result<KafkaMailbox, InvalidSettings> { <KafkaMailbox>::new(settings) } };
const _: () = { fn write_only(it: KafkaMailbox) -> KafkaMailbox { <KafkaMailbox>::write_only(it) } };

// tidewire_connectors::mailboxes::KafkaMailboxConfig
use tidewire_connectors::mailboxes::KafkaMailboxConfig as _;
const _: () = { fn field(it: KafkaMailboxConfig) { let _: &String = &it.address; } };
const _: () = { fn field(it: KafkaMailboxConfig) { let _: &String = &it.brokers; } };
const _: () = { fn field(it: KafkaMailboxConfig) { let _: &Option<u16> = &it.replication; } };
const _: () = { fn field(it: KafkaMailboxConfig) { let _: &Option<ByteSize> = &it.max_message_bytes; } };
const _: () = { fn field(it: KafkaMailboxConfig) { let _: &Option<KafkaSecurity> = &it.security; } };
const _: () = { fn field(it: KafkaMailboxConfig) { let _: &Option<KafkaOAuth> = &it.oauth; } };
const _: () = { fn field(it: KafkaMailboxConfig) { let _: &BTreeMap<String, String> = &it.librdkafka; } };
const _: () = { fn new(brokers: impl Into<String>, topic: impl Into<String>) -> KafkaMailboxConfig { <KafkaMailboxConfig>::new(brokers, topic) } };

// tidewire_connectors::mailboxes::StoreMailbox
use tidewire_connectors::mailboxes::StoreMailbox as _;
const _: () = { fn new(store: Arc<dyn Store>, name: &str) -> Result<StoreMailbox, Error> { <StoreMailbox>::new(store, name) } };
const _: () = { fn with_shared_listing(it: StoreMailbox, shortest: Duration, longest: Duration) -> StoreMailbox { <StoreMailbox>::with_shared_listing(it, shortest, longest) } };
use tidewire_connectors::postgres as _;

// tidewire_connectors::postgres::OnLargeRow
use tidewire_connectors::postgres::OnLargeRow as _;
const _: () = { fn build(it: OnLargeRow) { let _: OnLargeRow = OnLargeRow::Halt; } };
const _: () = { fn build(it: OnLargeRow) { let _: OnLargeRow = OnLargeRow::Skip; } };

// tidewire_connectors::postgres::OnMigration
use tidewire_connectors::postgres::OnMigration as _;
const _: () = { fn build(it: OnMigration) { let _: OnMigration = OnMigration::Report; } };
const _: () = { fn build(it: OnMigration) { let _: OnMigration = OnMigration::Resync; } };
const _: () = { fn build(it: OnMigration) { let _: OnMigration = OnMigration::Auto; } };

// tidewire_connectors::postgres::OnTransientRow
use tidewire_connectors::postgres::OnTransientRow as _;
const _: () = { fn build(it: OnTransientRow) { let _: OnTransientRow = OnTransientRow::Report; } };
const _: () = { fn build(it: OnTransientRow) { let _: OnTransientRow = OnTransientRow::Deliver; } };
const _: () = { fn build(it: OnTransientRow) { let _: OnTransientRow = OnTransientRow::Skip; } };

// tidewire_connectors::postgres::PostgresSink
use tidewire_connectors::postgres::PostgresSink as _;
const _: () = { fn new(config: PostgresSinkConfig) -> Result<PostgresSink, InvalidSettings> { <PostgresSink>::new(config) } };

// tidewire_connectors::postgres::PostgresSinkConfig
use tidewire_connectors::postgres::PostgresSinkConfig as _;
const _: () = { fn field(it: PostgresSinkConfig) { let _: &String = &it.url; } };
const _: () = { fn field(it: PostgresSinkConfig) { let _: &String = &it.table; } };
const _: () = { fn field(it: PostgresSinkConfig) { let _: &Option<String> = &it.source; } };
const _: () = { fn field(it: PostgresSinkConfig) { let _: &bool = &it.create_tables; } };
const _: () = { fn field(it: PostgresSinkConfig) { let _: &Option<PathBuf> = &it.password_file; } };
const _: () = { fn field(it: PostgresSinkConfig) { let _: &Option<PathBuf> = &it.ca_file; } };
const _: () = { fn field(it: PostgresSinkConfig) { let _: &String = &it.key_column; } };
const _: () = { fn field(it: PostgresSinkConfig) { let _: &String = &it.version_column; } };
const _: () = { fn field(it: PostgresSinkConfig) { let _: &BTreeMap<String, ColumnType> = &it.columns; } };
const _: () = { fn field(it: PostgresSinkConfig) { let _: &bool = &it.match_columns; } };
const _: () = { fn field(it: PostgresSinkConfig) { let _: &Vec<String> = &it.exclude_fields; } };
const _: () = { fn field(it: PostgresSinkConfig) { let _: &Vec<String> = &it.mask_fields; } };
const _: () = { fn field(it: PostgresSinkConfig) { let _: &Option<String> = &it.progress_table; } };
const _: () = { fn field(it: PostgresSinkConfig) { let _: &bool = &it.mark_transactions; } };
const _: () = { fn field(it: PostgresSinkConfig) { let _: &HumanDuration = &it.timeout; } };
const _: () = { fn new(url: impl Into<String>, table: impl Into<String>) -> PostgresSinkConfig { <PostgresSinkConfig>::new(url, table) } };
const _: () = { fn for_source(url: impl Into<String>, source: impl Into<String>) -> PostgresSinkConfig { <PostgresSinkConfig>::for_source(url, source) } };

// tidewire_connectors::postgres::PostgresSource
use tidewire_connectors::postgres::PostgresSource as _;
const _: () = { fn new(config: PostgresSourceConfig) -> Result<PostgresSource, InvalidSettings> { <PostgresSource>::new(config) } };

// tidewire_connectors::postgres::PostgresSourceConfig
use tidewire_connectors::postgres::PostgresSourceConfig as _;
const _: () = { fn field(it: PostgresSourceConfig) { let _: &String = &it.url; } };
const _: () = { fn field(it: PostgresSourceConfig) { let _: &String = &it.publication; } };
const _: () = { fn field(it: PostgresSourceConfig) { let _: &String = &it.slot; } };
const _: () = { fn field(it: PostgresSourceConfig) { let _: &Option<PathBuf> = &it.password_file; } };
const _: () = { fn field(it: PostgresSourceConfig) { let _: &Option<PathBuf> = &it.ca_file; } };
const _: () = { fn field(it: PostgresSourceConfig) { let _: &PostgresSourceMode = &it.mode; } };
const _: () = { fn field(it: PostgresSourceConfig) { let _: &bool = &it.first_copy; } };
const _: () = { fn field(it: PostgresSourceConfig) { let _: &String = &it.key_prefix; } };
const _: () = { fn field(it: PostgresSourceConfig) { let _: &OnTransientRow = &it.on_transient_row; } };
const _: () = { fn field(it: PostgresSourceConfig) { let _: &OnMigration = &it.on_migration; } };
const _: () = { fn field(it: PostgresSourceConfig) { let _: &OnLargeRow = &it.on_large_row; } };
const _: () = { fn field(it: PostgresSourceConfig) { let _: &HumanDuration = &it.timeout; } };
const _: () = { fn update(it: PostgresSourceConfig) { let _ = PostgresSourceConfig { ..it }; } };
const _: () = { fn new(url: impl Into<String>, publication: impl Into<String>, slot: impl Into<String>) -> PostgresSourceConfig { <PostgresSourceConfig>::new(url, publication, slot) } };
const _: () = { fn validate(it: PostgresSourceConfig) -> Result<PostgresSourceConfig, InvalidSettings> { <PostgresSourceConfig>::validate(it) } };

// tidewire_connectors::postgres::PostgresSourceMode
use tidewire_connectors::postgres::PostgresSourceMode as _;
const _: () = { fn build(it: PostgresSourceMode) { let _: PostgresSourceMode = PostgresSourceMode::Rows; } };
const _: () = { fn build(it: PostgresSourceMode) { let _: PostgresSourceMode = PostgresSourceMode::Changes; } };
use tidewire_connectors::stores as _;

// tidewire_connectors::stores::CredentialSource
use tidewire_connectors::stores::CredentialSource as _;
const _: () = { fn build(it: CredentialSource) { let _: CredentialSource = CredentialSource::File; } };
const _: () = { fn build(it: CredentialSource) { let _: CredentialSource = CredentialSource::Environment; } };

// tidewire_connectors::stores::StoreConfig
use tidewire_connectors::stores::StoreConfig as _;
const _: () = { fn field(it: StoreConfig) { let _: &StoreType = &it.kind; } };
const _: () = { fn field(it: StoreConfig) { let _: &String = &it.url; } };
const _: () = { fn field(it: StoreConfig) { let _: &Option<PathBuf> = &it.path; } };
const _: () = { fn field(it: StoreConfig) { let _: &Option<String> = &it.endpoint; } };
const _: () = { fn field(it: StoreConfig) { let _: &Option<String> = &it.region; } };
const _: () = { fn field(it: StoreConfig) { let _: &Option<CredentialSource> = &it.credentials; } };
const _: () = { fn field(it: StoreConfig) { let _: &Option<PathBuf> = &it.credentials_file; } };
const _: () = { fn field(it: StoreConfig) { let _: &Option<String> = &it.proxy; } };
const _: () = { fn field(it: StoreConfig) { let _: &Option<PathBuf> = &it.password_file; } };
const _: () = { fn field(it: StoreConfig) { let _: &Option<String> = &it.table; } };
const _: () = { fn field(it: StoreConfig) { let _: &bool = &it.allow_fsync_off; } };
const _: () = { fn field(it: StoreConfig) { let _: &Option<PathBuf> = &it.ca_file; } };
const _: () = { fn field(it: StoreConfig) { let _: &HumanDuration = &it.timeout; } };
const _: () = { fn new(kind: StoreType, url: impl Into<String>) -> StoreConfig { <StoreConfig>::new(kind, url) } };
const _: () = { fn validate<'it>(it: &'it StoreConfig) -> Result<(), InvalidSettings> { <StoreConfig>::validate(it) } };

// tidewire_connectors::stores::StoreType
use tidewire_connectors::stores::StoreType as _;
const _: () = { fn build(it: StoreType) { let _: StoreType = StoreType::S3; } };
const _: () = { fn build(it: StoreType) { let _: StoreType = StoreType::Azure; } };
const _: () = { fn build(it: StoreType) { let _: StoreType = StoreType::Gcs; } };
const _: () = { fn build(it: StoreType) { let _: StoreType = StoreType::Postgres; } };
const _: () = { fn build(it: StoreType) { let _: StoreType = StoreType::Dir; } };

// tidewire_connectors::stores::open
use tidewire_connectors::stores::open as _;
const _: () = { fn open(config: &StoreConfig) -> Result<Arc<dyn Store>, Error> { tidewire_connectors::stores::open(config) } };
use tidewire_connectors::tls as _;

// tidewire_connectors::tls::Credentials
use tidewire_connectors::tls::Credentials as _;
const _: () = { fn read(files: TlsFiles) -> Result<Credentials, LinkError> { <Credentials>::read(files) } };
const _: () = { fn refresh<'it>(it: &'it Credentials) -> Result<bool, LinkError> { <Credentials>::refresh(it) } };
const _: () = { fn identity<'it>(it: &'it Credentials) -> PeerIdentity { <Credentials>::identity(it) } };
const _: () = { fn check_issuer<'it>(it: &'it Credentials) -> Result<(), LinkError> { <Credentials>::check_issuer(it) } };

// tidewire_connectors::tls::Renewable
use tidewire_connectors::tls::Renewable as _;
const _: () = { fn object(_: &dyn Renewable) {} };
const _: () = { fn has<This: ?Sized + Send + Sync>() {} fn supertraits<This: ?Sized + Renewable>() { has::<This>() } };
const _: () = { fn refresh<'it, This: ?Sized + Renewable>(it: &'it This) -> Result<bool, LinkError> { <This as Renewable>::refresh(it) } };
const _: () = { fn identity<'it, This: ?Sized + Renewable>(it: &'it This) -> PeerIdentity { <This as Renewable>::identity(it) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl Renewable for Own {
    fn refresh(self: &Self) -> Result<bool, LinkError> { crate::any() }
    fn identity(self: &Self) -> PeerIdentity { crate::any() }
} };

// tidewire_connectors::tls::ServerCertificate
use tidewire_connectors::tls::ServerCertificate as _;
const _: () = { fn read(certificate: PathBuf, key: PathBuf) -> Result<ServerCertificate, LinkError> { <ServerCertificate>::read(certificate, key) } };

// tidewire_connectors::tls::TlsFiles
use tidewire_connectors::tls::TlsFiles as _;
const _: () = { fn field(it: TlsFiles) { let _: &PathBuf = &it.certificate; } };
const _: () = { fn field(it: TlsFiles) { let _: &PathBuf = &it.key; } };
const _: () = { fn field(it: TlsFiles) { let _: &PathBuf = &it.ca; } };
const _: () = { fn build(it: TlsFiles) { let _: TlsFiles = TlsFiles { certificate: crate::any::<PathBuf>(), key: crate::any::<PathBuf>(), ca: crate::any::<PathBuf>() }; } };

// tidewire_connectors::tls::cryptography
use tidewire_connectors::tls::cryptography as _;
const _: () = { fn cryptography() -> CryptoProvider { tidewire_connectors::tls::cryptography() } };

// tidewire_connectors::tls::keep_current
use tidewire_connectors::tls::keep_current as _;
const _: () = { fn keep_current(certificate: Arc<dyn Renewable>, tasks: Tasks) { crate::sent(tidewire_connectors::tls::keep_current(certificate, tasks)) } };
use tidewire_connectors::transports as _;
use tidewire_connectors::transports::grpc as _;

// tidewire_connectors::transports::grpc::CLOSE_GRACE
use tidewire_connectors::transports::grpc::CLOSE_GRACE as _;
const _: Duration = tidewire_connectors::transports::grpc::CLOSE_GRACE;

// tidewire_connectors::transports::grpc::CONNECTION_WINDOW_BYTES
use tidewire_connectors::transports::grpc::CONNECTION_WINDOW_BYTES as _;
const _: u32 = tidewire_connectors::transports::grpc::CONNECTION_WINDOW_BYTES;

// tidewire_connectors::transports::grpc::CONNECT_TIMEOUT
use tidewire_connectors::transports::grpc::CONNECT_TIMEOUT as _;
const _: Duration = tidewire_connectors::transports::grpc::CONNECT_TIMEOUT;

// tidewire_connectors::transports::grpc::FRAME_BYTES
use tidewire_connectors::transports::grpc::FRAME_BYTES as _;
const _: u32 = tidewire_connectors::transports::grpc::FRAME_BYTES;

// tidewire_connectors::transports::grpc::GrpcConfig
use tidewire_connectors::transports::grpc::GrpcConfig as _;
const _: () = { fn field(it: GrpcConfig) { let _: &String = &it.listen; } };
const _: () = { fn field(it: GrpcConfig) { let _: &usize = &it.max_record_bytes; } };
const _: () = { fn update(it: GrpcConfig) { let _ = GrpcConfig { ..it }; } };
const _: () = { fn validate(it: GrpcConfig) -> Result<GrpcConfig, LinkError> { <GrpcConfig>::validate(it) } };

// tidewire_connectors::transports::grpc::GrpcTransport
use tidewire_connectors::transports::grpc::GrpcTransport as _;
const _: () = { fn new(config: GrpcConfig) -> Result<GrpcTransport, LinkError> { <GrpcTransport>::new(config) } };
const _: () = { fn with_tls(it: GrpcTransport, credentials: Arc<Credentials>, plaintext: bool) -> GrpcTransport { <GrpcTransport>::with_tls(it, credentials, plaintext) } };
const _: () = { fn renewing_after(it: GrpcTransport, max_age: Duration) -> GrpcTransport { <GrpcTransport>::renewing_after(it, max_age) } };
const _: () = { fn connections<'it>(it: &'it GrpcTransport) -> usize { <GrpcTransport>::connections(it) } };

// tidewire_connectors::transports::grpc::HEADER_BYTES
use tidewire_connectors::transports::grpc::HEADER_BYTES as _;
const _: u32 = tidewire_connectors::transports::grpc::HEADER_BYTES;

// tidewire_connectors::transports::grpc::HELLO_BYTES
use tidewire_connectors::transports::grpc::HELLO_BYTES as _;
const _: usize = tidewire_connectors::transports::grpc::HELLO_BYTES;

// tidewire_connectors::transports::grpc::HELLO_DEADLINE
use tidewire_connectors::transports::grpc::HELLO_DEADLINE as _;
const _: Duration = tidewire_connectors::transports::grpc::HELLO_DEADLINE;

// tidewire_connectors::transports::grpc::KEEP_ALIVE
use tidewire_connectors::transports::grpc::KEEP_ALIVE as _;
const _: Duration = tidewire_connectors::transports::grpc::KEEP_ALIVE;

// tidewire_connectors::transports::grpc::MAX_CONNECTION_AGE
use tidewire_connectors::transports::grpc::MAX_CONNECTION_AGE as _;
const _: Duration = tidewire_connectors::transports::grpc::MAX_CONNECTION_AGE;

// tidewire_connectors::transports::grpc::MAX_STRANGERS
use tidewire_connectors::transports::grpc::MAX_STRANGERS as _;
const _: usize = tidewire_connectors::transports::grpc::MAX_STRANGERS;

// tidewire_connectors::transports::grpc::MAX_STREAMS
use tidewire_connectors::transports::grpc::MAX_STREAMS as _;
const _: u32 = tidewire_connectors::transports::grpc::MAX_STREAMS;

// tidewire_connectors::transports::grpc::STRANGER_BUDGET
use tidewire_connectors::transports::grpc::STRANGER_BUDGET as _;
const _: usize = tidewire_connectors::transports::grpc::STRANGER_BUDGET;

// tidewire_connectors::transports::grpc::STRANGER_BYTES
use tidewire_connectors::transports::grpc::STRANGER_BYTES as _;
const _: usize = tidewire_connectors::transports::grpc::STRANGER_BYTES;

// tidewire_connectors::transports::grpc::STREAM_WINDOW_BYTES
use tidewire_connectors::transports::grpc::STREAM_WINDOW_BYTES as _;
const _: u32 = tidewire_connectors::transports::grpc::STREAM_WINDOW_BYTES;

// Trait implementations
const _: () = { fn traits() where DirMailbox: Clone + Send + Sync + Unpin + Debug + Mailbox {} };
const _: () = { fn traits() where StoreMailbox: Clone + Send + Sync + Unpin + Debug + Mailbox {} };
const _: () = { fn traits() where CredentialSource: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where StoreConfig: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where StoreType: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug + Display {} };
