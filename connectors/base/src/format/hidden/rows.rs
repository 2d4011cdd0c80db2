//! [`RowRedactor`]: hides the fields of any change, with the rules and types of its table if it is the row of one.

use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::Arc;

use bytes::Bytes;
use tidewire_core::error::SinkError;
use tidewire_core::record::Kind;
use tidewire_core::tree::{Change, ChangeView};

use super::columns::{ColumnHiding, HiddenColumns, hide_in_text};
use crate::format::redaction::{MASK, Redaction};
use crate::format::row::write_json;
use crate::format::{FormatSettings, raw_json};
use crate::tables::{DescriptionWatch, TableDescription};

/// How a sink of keys can leave out a table whose key is hidden.
pub(in crate::format) const OTHER_TABLES: &str = "select other tables with key_prefixes";

/// The rules for the rows of one table.
struct TableRows {
    hidden: HiddenColumns,
    key: Result<(), SinkError>,
    /// The present names in the order of the columns, and then the former ones. A row must not have one with an error.
    names: Vec<(String, Result<ColumnHiding, SinkError>)>,
}

impl TableRows {
    fn new(settings: &FormatSettings, table: &TableDescription) -> Self {
        let hidden = HiddenColumns::new(settings, table);
        let former = table.columns.iter().flat_map(|column| &column.former_names);
        let names = table.columns.iter().map(|column| &column.name).chain(former);
        let names =
            names.map(|name| (name.clone(), hidden.check_name(table, name).map(|()| hidden.of(name))));
        Self { key: hidden.check_key(table, OTHER_TABLES), names: names.collect(), hidden }
    }

    /// Returns a JSON object with its columns hidden, or `None` if it has nothing to hide.
    fn rewrite(&self, row: &str) -> Result<Option<Vec<u8>>, SinkError> {
        let (mut into, mut is_changed) = (Vec::with_capacity(row.len()), false);
        into.push(b'{');
        for (position, member) in raw_json::children(row).enumerate() {
            let name = member.name().unwrap_or_default();
            // The source writes the members in the order of the columns, so the first comparison usually matches.
            let known =
                self.names.get(position).into_iter().chain(&self.names).find(|(known, _)| *known == name);
            let hiding = match known {
                Some((_, hiding)) => hiding.as_ref().map_err(Clone::clone)?,
                None => &self.hidden.of(&name),
            };
            if matches!(hiding, ColumnHiding::Excluded) {
                is_changed = true;
                continue;
            }
            if into.len() > 1 {
                into.push(b',');
            }
            into.extend_from_slice(member.quoted_name.unwrap_or_default().as_bytes());
            into.push(b':');
            is_changed |= write_column(&mut into, hiding, member.value)?;
        }
        into.push(b'}');
        Ok(is_changed.then_some(into))
    }
}

/// Appends the JSON value of a column. Returns whether anything in it was hidden.
pub(in crate::format) fn write_column(
    into: &mut Vec<u8>,
    hiding: &ColumnHiding,
    json: &str,
) -> Result<bool, SinkError> {
    let written = match hiding {
        ColumnHiding::Nothing => json,
        ColumnHiding::InJson(rules) | ColumnHiding::InAnyJson(rules) => return rules.write(into, json),
        // A row can be older than a conversion from JSON to text.
        ColumnHiding::InText(rules) if json.starts_with(['{', 'n']) => return rules.write(into, json),
        ColumnHiding::InText(rules) if json.starts_with('"') => {
            match hide_in_text(rules, &raw_json::unquote(json).unwrap_or_default()) {
                Some(Cow::Borrowed(_)) => json,
                Some(Cow::Owned(text)) => {
                    write_json(into, &text);
                    return Ok(true);
                }
                None => MASK,
            }
        }
        _ => MASK,
    };
    into.extend_from_slice(written.as_bytes());
    Ok(!std::ptr::eq(written, json))
}

/// Applies the hidden fields of one sink to its changes. The default hides nothing.
#[derive(Default)]
pub struct RowRedactor {
    settings: FormatSettings,
    /// The rules for the keys that belong to no table.
    general: Redaction,
    /// `None` if nothing is hidden.
    watch: Option<DescriptionWatch>,
    /// The tables by the prefix of their keys.
    tables: BTreeMap<Bytes, TableRows>,
}

impl RowRedactor {
    /// Creates a redactor that follows the descriptions in the tree.
    pub fn new(settings: &FormatSettings, view: &Arc<dyn ChangeView>) -> Self {
        let watch = settings.hides_fields().then(|| DescriptionWatch::new(view.clone()));
        Self { settings: settings.clone(), general: settings.redaction(), watch, tables: BTreeMap::new() }
    }

    /// Ignores the descriptions of all other tables.
    pub(in crate::format) fn limit_to(&mut self, table: &TableDescription) {
        if let Some(watch) = &mut self.watch {
            watch.only_table = Some(table.prefix.clone());
            self.describe(table);
        }
    }

    /// Returns `true` if nothing is hidden.
    pub fn is_empty(&self) -> bool {
        self.watch.is_none()
    }

    /// Returns the rules for the keys that belong to no table.
    pub fn general(&self) -> &Redaction {
        &self.general
    }

    pub(super) fn describe(&mut self, table: &TableDescription) {
        self.tables.insert(table.prefix.clone().into(), TableRows::new(&self.settings, table));
    }

    fn refresh(&mut self, is_snapshot: bool) -> Result<(), SinkError> {
        let Some(watch) = &mut self.watch else { return Ok(()) };
        watch.changed(is_snapshot)?.iter().for_each(|(_, table)| self.describe(table));
        Ok(())
    }

    /// Returns the table with the longest prefix of `key`, and that prefix. Every prefix ends with a slash.
    fn table_of(&self, key: &[u8]) -> Option<(&Bytes, &TableRows)> {
        let ends = (0..key.len()).rev().filter(|at| key[*at] == b'/');
        ends.take_while(|_| !self.tables.is_empty()).find_map(|at| self.tables.get_key_value(&key[..=at]))
    }

    /// Returns whether the key or a name of some table would halt the sink.
    pub(super) fn has_forbidden_rows(&self) -> bool {
        self.tables
            .values()
            .any(|table| table.key.is_err() || table.names.iter().any(|(_, hiding)| hiding.is_err()))
    }

    /// Returns the change as it may be sent.
    ///
    /// # Errors
    /// Returns `Config` for a row whose key is hidden, or that has a hidden column under another name, and `Transient` for
    /// a snapshot row while the tree is importing a seed. Also fails as [`Redaction::apply`] does.
    pub fn apply<'a>(&mut self, change: &'a Change) -> Result<Cow<'a, Change>, SinkError> {
        if self.is_empty() || change.kind == Kind::Mark {
            return Ok(Cow::Borrowed(change));
        }
        self.refresh(change.dot.is_none())?;
        if let Some(end) = &change.end_key {
            // A sink may list the keys that the range has removed.
            let within = self.tables.iter().filter(|(prefix, _)| (&change.key..end).contains(prefix));
            within.map(|(_, table)| table).try_for_each(|table| table.key.clone())?;
        }
        let Some((_, table)) = self.table_of(&change.key) else { return self.general.apply(change) };
        table.key.clone()?;
        let is_plain = change.kind == Kind::Set && change.merged.is_none();
        let row = is_plain.then(|| raw_json::validate(&change.value)).flatten();
        let Some(row) = row.filter(|json| json.starts_with('{')) else {
            return table.hidden.pointers.apply(change);
        };
        let rewritten = table.rewrite(row)?;
        Ok(rewritten
            .map_or(Cow::Borrowed(change), |row| Cow::Owned(Change { value: row.into(), ..change.clone() })))
    }

    /// Returns the key and the value of a dead letter as they may be shown. The value is `None` if it cannot be searched
    /// or all of it is hidden.
    pub fn dead_letter(&mut self, key: &Bytes, value: &Bytes) -> (Bytes, Option<Bytes>) {
        if self.refresh(false).is_err() {
            return (Bytes::from_static(b"***"), None);
        }
        let Some((prefix, table)) = self.table_of(key) else {
            return (self.general.dead_letter_key(key), self.general.dead_letter_value(key, value));
        };
        let (pointers, row) =
            (&table.hidden.pointers, raw_json::validate(value).filter(|json| json.starts_with('{')));
        let shown = match row.map(|row| table.rewrite(row)) {
            Some(Ok(row)) => pointers.dead_letter_value(key, &row.map_or_else(|| value.clone(), Bytes::from)),
            Some(Err(_)) => None,
            None => pointers.dead_letter_value(key, value),
        };
        let key = if table.key.is_ok() {
            pointers.dead_letter_key(key)
        } else {
            [prefix, &b"***"[..]].concat().into()
        };
        (key, shown)
    }
}
