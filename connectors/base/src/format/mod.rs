//! Message formats, which determine how a change appears to other systems.
//!
//! A [`Format`] encodes the value of a message. An [`Encoder`] produces all messages of a change, with their keys and
//! headers.
//!
//! The sinks, the HTTP change stream and `tidewire watch` all use this module, so a format is the same everywhere. A
//! custom sink creates an encoder for each run and passes it one change at a time.

mod avro_binary;
#[cfg(test)]
mod column_tests;
pub(crate) mod columns;
mod contract;
mod debezium;
mod encoder;
pub(crate) mod event_format;
pub(crate) mod events;
mod exact;
mod headers;
pub(crate) mod hidden;
pub mod json;
mod message;
mod plain;
mod pointer;
pub(crate) mod raw_json;
mod redaction;
#[cfg(test)]
mod redaction_tests;
#[cfg(feature = "avro")]
pub(crate) mod registry;
mod row;
mod schema;
mod settings;
pub(crate) mod table;
#[cfg(test)]
mod tests;

pub use columns::{Cell, Column, Columns, Decimal, rfc3339};
pub use columns::{ColumnType, ScalarType};
pub use contract::Format;
pub use encoder::Encoder;
pub use headers::{DEADLINE, DOT, HLC, Headers, OP, ORIGIN, POSITION, TREE, TX, TX_TREES};
pub use hidden::RowRedactor;
pub use hidden::{OnNewColumn, TableRules};
pub use message::Message;
pub use redaction::Redaction;
#[cfg(feature = "avro")]
pub use registry::check_schema_file;
pub use settings::{FormatName, FormatSettings, HeaderName, SetOp};
