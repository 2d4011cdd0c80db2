//! What a database source tells sinks about its tables and its position.

mod description;
mod position;
mod renames;

pub use description::{
    ColumnDefinition, ColumnDescription, ParentLink, TableDescription, TableState, TypeDescription, TypeKind,
};
pub use position::{POSITION_FORMAT_2, is_consistent};
pub use renames::RenameGuard;
