//! [`TableRules`] and [`OnNewColumn`]: the settings for hidden columns, in addition to the pointers for all tables.

use serde::{Deserialize, Serialize};

use crate::format::{FormatSettings, pointer};
use crate::tables::TableDescription;

/// Hides columns of one table of a PostgreSQL source, and of its partitions and children.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct TableRules {
    /// The names of the only columns that are sent. Defaults to all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub columns: Option<Vec<String>>,
    /// Like the sink's `exclude_fields`, which apply too.
    pub exclude_fields: Vec<String>,
    /// Like the sink's `mask_fields`, which apply too.
    pub mask_fields: Vec<String>,
}

/// A sink's response when a table with hidden columns gains a column, which may hold a copy of a hidden one.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum OnNewColumn {
    /// The sink halts until the column is hidden or accepted.
    #[default]
    Stop,
    /// The sink sends the column.
    Send,
}

/// Returns whether a key of the setting `tables` names the table or one of its ancestors.
pub(super) fn names_table(name: &str, table: &TableDescription) -> bool {
    let ancestors = table.ancestry.iter().map(|link| (&link.parent.0, &link.parent.1));
    ancestors.chain([(&table.schema, &table.name)]).any(|(schema, own)| {
        let start = name.strip_suffix(own.as_str());
        start.is_some_and(|start| {
            start.strip_suffix('.') == Some(schema) || start.is_empty() && schema == "public"
        })
    })
}

impl FormatSettings {
    /// Returns whether there are any rules that hide fields or columns.
    #[doc(hidden)]
    pub fn hides_fields(&self) -> bool {
        !(self.exclude_fields.is_empty() && self.mask_fields.is_empty() && self.tables.is_empty())
    }

    /// Returns the entries of `tables` that apply to a table.
    pub(super) fn rules_of<'a>(
        &'a self,
        table: &'a TableDescription,
    ) -> impl Iterator<Item = (&'a String, &'a TableRules)> {
        self.tables.iter().filter(|(name, _)| names_table(name, table))
    }

    /// Returns a message for each mistake in `tables`.
    pub(in crate::format) fn table_problems(&self) -> Vec<String> {
        let mut problems = Vec::new();
        for (name, rules) in &self.tables {
            let pointers = rules.exclude_fields.iter().chain(&rules.mask_fields);
            let invalid = pointers.filter_map(|text| pointer::parse(text).err());
            let empty = rules.columns.as_ref().filter(|columns| columns.is_empty());
            let empty = empty
                .map(|_| "columns is empty; list the columns to send, or remove it to send all".to_owned());
            problems.extend(invalid.chain(empty).map(|problem| format!("table {name:?}: {problem}")));
        }
        problems
    }
}
