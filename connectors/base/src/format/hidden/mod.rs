//! The hidden columns of a source's tables, for every sink and format.
//!
//! [`HiddenColumns`] resolves the rules for each column of one table, and [`RowRedactor`] applies them to rows.
//! [`ColumnGuard`] halts a sink if the settings may miss a sensitive column, as after a typo or a migration.

mod columns;
mod guard;
mod memory;
mod references;
mod resend;
mod review;
mod rows;
mod settings;
#[cfg(test)]
mod tests;

pub use self::columns::HiddenColumns;
pub(super) use self::columns::{ColumnHiding, hide_in_text};
pub use self::guard::ColumnGuard;
pub use self::rows::RowRedactor;
pub(super) use self::rows::{OTHER_TABLES, write_column};
pub use self::settings::{OnNewColumn, TableRules};
