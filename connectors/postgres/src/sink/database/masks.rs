//! [`ColumnMasks`]: what `exclude_fields` and `mask_fields` mean for the columns of a source's tables. Does no I/O.

use tidewire_connectors_base::internal::TableDescription;
use tidewire_core::error::SinkError;

use crate::PostgresSinkConfig;
use crate::sink::errors::misconfigured;

#[derive(Clone)]
struct MaskRule {
    /// `None` stands for every column.
    column: Option<String>,
    /// The rest of the pointer, if it leads into a JSON column or an array.
    inner: Option<String>,
    excludes: bool,
}

/// A pointer applies to the column of that name in every table.
#[derive(Clone)]
pub(super) struct ColumnMasks(Vec<MaskRule>);

impl ColumnMasks {
    pub(super) fn new(config: &PostgresSinkConfig) -> Self {
        let rule = |pointer: &String, excludes| {
            let mut parts = pointer.splitn(3, '/').skip(1);
            let column = parts.next().filter(|name| *name != "*");
            let column = column.map(|name| name.replace("~1", "/").replace("~0", "~"));
            MaskRule { column, inner: parts.next().map(str::to_owned), excludes }
        };
        let excluded = config.exclude_fields.iter().map(|pointer| rule(pointer, true));
        Self(excluded.chain(config.mask_fields.iter().map(|pointer| rule(pointer, false))).collect())
    }

    fn rules<'a>(&'a self, column: &'a str) -> impl Iterator<Item = &'a MaskRule> {
        self.0.iter().filter(move |rule| rule.column.as_ref().is_none_or(|name| name == column))
    }

    /// Returns whether the whole column is masked or excluded.
    pub(super) fn hides(&self, column: &str) -> bool {
        self.rules(column).any(|rule| rule.inner.is_none())
    }

    pub(super) fn excludes(&self, column: &str) -> bool {
        self.rules(column).any(|rule| rule.inner.is_none() && rule.excludes)
    }

    /// Fails if a hidden value would reach the destination in a key, or under a new name.
    pub(super) fn check(&self, table: &TableDescription) -> Result<(), SinkError> {
        for column in &table.columns {
            let (name, table_name) = (&column.name, table.display_name());
            let is_nested = column.data_type.base().name == "jsonb" || column.data_type.element().is_some();
            if table.key.contains(name) && self.rules(name).any(|rule| is_nested || rule.inner.is_none()) {
                return Err(misconfigured(format!(
                    "column {name:?} is part of the key of table {table_name}, so it cannot be hidden; remove it from \
                     exclude_fields and mask_fields and reload the configuration, or publish only the other tables \
                     and reset the sink"
                )));
            }
            let is_kept =
                |old: &MaskRule| self.hides(name) || self.rules(name).any(|new| new.inner == old.inner);
            if let Some(former) = column.former_names.iter().find(|former| !self.rules(former).all(is_kept)) {
                return Err(misconfigured(format!(
                    "the hidden column {former:?} of table {table_name} was renamed to {name:?}; add the new name to \
                     exclude_fields or mask_fields, and reload the configuration"
                )));
            }
        }
        Ok(())
    }

    /// Returns the visible columns that a table with hidden columns has gained. They may hold copies of those.
    pub(super) fn new_columns<'a>(&self, old: &TableDescription, new: &'a TableDescription) -> Vec<&'a str> {
        let has_hidden = old.columns.iter().any(|column| self.rules(&column.name).next().is_some());
        let names = new.columns.iter().map(|column| column.name.as_str());
        names.filter(|name| has_hidden && old.column(name).is_none() && !self.hides(name)).collect()
    }
}
