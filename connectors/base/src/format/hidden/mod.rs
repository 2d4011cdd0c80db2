//! The hidden columns of a source's tables, for every sink and format.
//!
//! [`HiddenColumns`] says what the settings mean for each column of one table, and [`RowRedactor`] applies that to rows.
//! [`ColumnGuard`] halts a sink if the settings may fail to hide what they were meant to, as after a typo or a migration.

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
pub(super) use self::rows::OTHER_TABLES;
pub use self::rows::RowRedactor;
pub use self::settings::{OnNewColumn, TableRules};
