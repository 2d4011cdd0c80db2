//! The items that are public only for the other connector crates.
//!
//! `tidewire-connectors` re-exports every other public module of this crate. An item that programs must not rely on
//! therefore stays out of those modules and is listed here.

#[cfg(feature = "json")]
pub use crate::format::columns::has_no_value;
#[cfg(feature = "json")]
pub use crate::format::event_format::{TableEncoder, check_format};
#[cfg(feature = "json")]
pub use crate::format::events::{
    DecimalEncoding, EventEncoder, EventSettings, ExistingValues, GivenEventSettings, MessageDifference,
    OutboxConfig, TimeEncoding, UnwrapConfig, UnwrapDeletes, ValueContent, event_topic, event_topic_prefix,
    schema_id,
};
#[cfg(feature = "json")]
pub use crate::format::hidden::{ColumnGuard, HiddenColumns};
#[cfg(feature = "avro")]
pub use crate::format::registry::MessageSchema;
#[cfg(feature = "json")]
pub use crate::format::table::{TableLayout, plain_name};
#[cfg(feature = "http")]
pub use crate::http::service::{ServiceClient, ServiceResponse};
pub use crate::lineage::{Hop, Lineage, TreeLineage};
pub use crate::newest_write::NewestWrite;
#[cfg(feature = "tls")]
pub use crate::request::{causes, root_cause, time_limit};
#[cfg(feature = "tls")]
pub use crate::route::{Route, RouteStream};
#[cfg(feature = "json")]
pub use crate::tables::{
    ColumnDefinition, ColumnDescription, Datum, DescriptionWatch, EventParts, EventPlace, EventTable,
    EventTransaction, ExactTable, POSITION_FORMAT_2, ParentLink, RowEvent, RowOperation, Scalar,
    TableDescription, TableEvent, TableState, TypeDescription, TypeKind, ValueKind, check_prefixes,
    is_consistent, is_selected, write_string,
};

/// Walks through JSON text without converting its values.
#[cfg(feature = "json")]
pub mod raw_json {
    pub use crate::format::raw_json::{Child, children, unquote, validate};
}
