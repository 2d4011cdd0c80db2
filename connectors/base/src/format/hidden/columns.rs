//! [`HiddenColumns`]: the hidden part of each column of one table. Does no I/O.

use std::borrow::Cow;
use std::collections::BTreeMap;

use tidewire_core::error::{SinkError, SinkErrorKind};

use crate::format::pointer::Segment;
use crate::format::redaction::{Action, Redaction};
use crate::format::{FormatSettings, raw_json};
use crate::tables::{ColumnDescription, TableDescription, TypeDescription, TypeKind};

/// The part of a column that is hidden. The rules in a variant start within the column.
#[derive(Clone, Debug)]
pub(in crate::format) enum ColumnHiding {
    Nothing,
    Excluded,
    /// A pointer selects the column, or leads into a type that cannot be searched.
    Masked,
    /// Only Debezium's change events turn an `hstore` into JSON. Elsewhere, it is masked.
    InHstore(Redaction),
    InJson(Redaction),
    /// See [`hide_in_text`].
    InText(Redaction),
    /// Only pointers such as `/*/card` reach the column. They apply to any JSON in it, and leave other values alone.
    InAnyJson(Redaction),
}

impl ColumnHiding {
    /// Returns whether the column is meant to hold something that is hidden.
    pub(in crate::format) fn is_hidden(&self) -> bool {
        !matches!(self, Self::Nothing | Self::InAnyJson(_))
    }
}

/// Applies rules to text that is a JSON object or array. Returns `None` for other text.
pub(in crate::format) fn hide_in_text<'a>(rules: &Redaction, text: &'a str) -> Option<Cow<'a, str>> {
    let is_document =
        text.trim_start().starts_with(['{', '[']) && raw_json::validate(text.as_bytes()).is_some();
    is_document.then(|| rules.apply_to_json(text))
}

/// The settings of one sink, applied to one description of a table.
#[derive(Clone, Debug)]
pub struct HiddenColumns {
    /// The pointers for all tables and those for this one.
    pub(super) pointers: Redaction,
    /// The setting `columns` of each entry of `tables` that applies.
    lists: Vec<Vec<String>>,
    described: BTreeMap<String, ColumnHiding>,
}

impl HiddenColumns {
    /// Applies the settings to a table.
    pub fn new(settings: &FormatSettings, table: &TableDescription) -> Self {
        let (mut pointers, mut lists) = (settings.redaction(), Vec::new());
        for (_, rules) in settings.rules_of(table) {
            pointers.add(&rules.exclude_fields, &rules.mask_fields);
            lists.extend(rules.columns.clone());
        }
        let mut hidden = Self { pointers, lists, described: BTreeMap::new() };
        let hiding =
            |column: &ColumnDescription| (column.name.clone(), hidden.decide(&column.name, Some(table)));
        hidden.described = table.columns.iter().map(hiding).collect();
        hidden
    }

    /// Returns the hidden part of a column. An older row can have names that the description lacks.
    pub(in crate::format) fn of(&self, name: &str) -> ColumnHiding {
        self.described.get(name).cloned().unwrap_or_else(|| self.decide(name, None))
    }

    /// Returns whether rows lack a column.
    pub fn excludes(&self, name: &str) -> bool {
        matches!(self.of(name), ColumnHiding::Excluded)
    }

    /// Returns whether rows lack a column, or have `***` in its place.
    pub fn hides(&self, name: &str) -> bool {
        matches!(self.of(name), ColumnHiding::Excluded | ColumnHiding::Masked | ColumnHiding::InHstore(_))
    }

    /// Returns whether the settings have a rule for a column, so that it cannot be sent by oversight.
    pub(super) fn cover(&self, name: &str) -> bool {
        !self.lists.is_empty() || self.pointers.names(name) || self.hides(name)
    }

    /// Returns whether a column is sent although a pointer has its name in another case.
    pub(super) fn misses_by_case(&self, name: &str) -> bool {
        self.pointers.first_names().any(|own| own.to_lowercase() == name.to_lowercase())
            && !self.pointers.names(name)
            && !self.hides(name)
    }

    /// Returns each column that is sent because it is listed, with each of its former names that is not.
    pub(super) fn listed_after_rename<'a>(
        &'a self,
        table: &'a TableDescription,
    ) -> impl Iterator<Item = (&'a str, &'a str)> {
        table.columns.iter().filter(|column| !self.hides(&column.name)).flat_map(move |column| {
            let unlisted = column.former_names.iter().filter(move |name| !self.is_listed(name));
            unlisted.map(|former| (column.name.as_str(), former.as_str()))
        })
    }

    /// Returns whether `columns` allows a name, as it does if it is not set.
    fn is_listed(&self, name: &str) -> bool {
        self.lists.iter().all(|list| list.iter().any(|sent| sent == name))
    }

    fn decide(&self, name: &str, table: Option<&TableDescription>) -> ColumnHiding {
        let action = self.pointers.action_at(&[Segment::named(name)]).map(|(action, _)| action);
        if action == Some(Action::Exclude) || !self.is_listed(name) {
            return ColumnHiding::Excluded;
        }
        if action.is_some() || self.pointers.is_invalid {
            return ColumnHiding::Masked;
        }
        let (inner, is_named) = (self.pointers.within(name), self.pointers.names(name));
        if inner.is_empty() {
            return ColumnHiding::Nothing;
        }
        let Some((table, column)) = table.and_then(|table| Some((table, table.column(name)?))) else {
            return if is_named { ColumnHiding::Masked } else { ColumnHiding::InAnyJson(inner) };
        };
        let (base, element) =
            (column.data_type.base(), column.data_type.element().map(TypeDescription::base));
        let is_list = element.is_some() || matches!(base.name.as_str(), "vector" | "halfvec");
        match base.name.as_str() {
            _ if is_json(base) => ColumnHiding::InJson(inner),
            "hstore" => ColumnHiding::InHstore(inner),
            "text" | "varchar" | "bpchar" | "citext" if is_named => ColumnHiding::InText(inner),
            _ if is_named || has_fields(table, name, element.unwrap_or(base)) => ColumnHiding::Masked,
            _ if is_list && inner.selects_items() => ColumnHiding::Masked,
            _ if table.key.contains(&column.name) => ColumnHiding::Nothing,
            _ => ColumnHiding::InAnyJson(inner),
        }
    }

    /// Fails if a column of the key is hidden, because every message or row contains its key. `alternative` is the way
    /// to leave the table out.
    ///
    /// # Errors
    /// Returns a `Config` error, which `on_poison` cannot skip.
    pub fn check_key(&self, table: &TableDescription, alternative: &str) -> Result<(), SinkError> {
        let is_hidden = |name: &&String| self.described.get(*name).is_some_and(ColumnHiding::is_hidden);
        let Some(column) = table.key.iter().find(is_hidden) else { return Ok(()) };
        let remedy = if self.is_listed(column) {
            "remove it from mask_fields and exclude_fields"
        } else {
            "add it to columns"
        };
        let message = format!(
            "column {column:?} cannot be hidden, because it is part of the key of table {:?}, which the sink always \
             sends; {remedy}, or {alternative}, and reload the configuration",
            table.display_name()
        );
        Err(SinkError::new(SinkErrorKind::Config, message))
    }

    /// Fails if a column that has or had this name is hidden only under another one.
    ///
    /// # Errors
    /// Returns a `Config` error, which `on_poison` cannot skip.
    pub fn check_name(&self, table: &TableDescription, name: &str) -> Result<(), SinkError> {
        let has_name = |column: &&ColumnDescription| {
            column.name == name || column.former_names.iter().any(|own| own == name)
        };
        let columns = table.columns.iter().filter(has_name).filter(|_| !self.excludes(name));
        let others = columns.flat_map(|column| column.former_names.iter().chain([&column.name]));
        for other in others.filter(|other| *other != name) {
            if let Some((setting, pointer)) = self.pointers.missing_after_rename(other, name) {
                let message = format!(
                    "a column of table {:?} was renamed: {setting} hides it as {other:?}, but a row has it as {name:?}; \
                     add {pointer:?} to {setting}, and reload the configuration",
                    table.display_name()
                );
                return Err(SinkError::new(SinkErrorKind::Config, message));
            }
        }
        Ok(())
    }

    /// Checks the key and the names of rows that have exactly the columns of `table`.
    ///
    /// # Errors
    /// Fails as [`check_key`](Self::check_key) and [`check_name`](Self::check_name) do.
    pub fn check(&self, table: &TableDescription, alternative: &str) -> Result<(), SinkError> {
        table.columns.iter().try_for_each(|column| self.check_name(table, &column.name))?;
        self.check_key(table, alternative)
    }
}

fn is_json(base: &TypeDescription) -> bool {
    base.is_builtin() && matches!(base.name.as_str(), "json" | "jsonb")
}

/// Returns whether values of a column's type, or its items, may have named fields.
fn has_fields(table: &TableDescription, column: &str, base: &TypeDescription) -> bool {
    let is_composite = || {
        let definition = table.definitions.get(column);
        definition.is_none_or(|definition| definition.parts.iter().any(|(path, _)| path.contains('.')))
    };
    is_json(base)
        || base.name == "hstore"
        || *base == TypeDescription::unknown()
        || !base.is_builtin() && base.kind == TypeKind::Plain && is_composite()
}
