//! What a database source tells sinks about its tables and its position.
//!
//! To copy a whole database, a source and its sinks communicate only through the tree. The source stores its position and a
//! description of each table there, and sinks read them in log order. The Kafka sink derives a topic and a schema from each
//! description, and the PostgreSQL sink stages changes until the position is consistent.

mod description;
mod event_parts;
mod events;
mod position;
mod selection;
mod values;
mod watch;

pub use description::{
    ColumnDefinition, ColumnDescription, ParentLink, TableDescription, TableState, TypeDescription, TypeKind,
};
pub use event_parts::EventParts;
pub use events::{
    Datum, EventPlace, EventTable, EventTransaction, ExactTable, RowEvent, RowOperation, TableEvent,
};
pub use position::{POSITION_FORMAT_2, is_consistent};
pub use selection::{check_prefixes, is_selected};
pub(crate) use values::split_quoted;
pub use values::{Scalar, ValueKind, write_string};
pub use watch::DescriptionWatch;
pub(crate) use watch::descriptions_in;
