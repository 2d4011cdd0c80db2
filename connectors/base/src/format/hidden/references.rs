//! [`Reference`]: a table or a column that a sink's settings name, and that must therefore exist. Does no I/O.

use std::collections::BTreeSet;

use super::columns::HiddenColumns;
use super::memory::id_of;
use super::settings::names_table;
use crate::format::FormatSettings;
use crate::format::pointer::{self, Segment};
use crate::format::table::pointer_to;
use crate::settings::did_you_mean;
use crate::tables::TableDescription;

/// A column as one setting names it.
struct NamedColumn {
    setting: &'static str,
    /// The pointer or the name, as it was written.
    text: String,
    name: String,
    /// Whether the pointer is `/*/NAME`. That is a mistake if it was meant for the column `NAME` of every table.
    is_within_any: bool,
}

pub(super) struct Reference {
    /// Identifies it in the sink's memory. Moving a column to another setting does not change that.
    pub(super) id: u32,
    /// The key in the setting `tables`, or `None` for all tables.
    table: Option<String>,
    /// `None` if the table itself is meant.
    column: Option<NamedColumn>,
    /// The names that it has been compared with in vain.
    candidates: BTreeSet<String>,
}

impl Reference {
    pub(super) fn all(settings: &FormatSettings) -> Vec<Self> {
        let new = |table: Option<&String>, column: Option<NamedColumn>| {
            let names = [
                table,
                column.as_ref().map(|column| if column.is_within_any { &column.text } else { &column.name }),
            ];
            let id = id_of(&names.map(|name| name.map_or("", String::as_str)));
            Self { id, table: table.cloned(), column, candidates: BTreeSet::new() }
        };
        let general = columns_in(&settings.exclude_fields, &settings.mask_fields);
        let mut all: Vec<_> = general.map(|column| new(None, Some(column))).collect();
        for (table, rules) in &settings.tables {
            let listed = rules.columns.iter().flatten();
            let listed = listed.map(|name| NamedColumn {
                setting: "columns",
                text: name.clone(),
                name: name.clone(),
                is_within_any: false,
            });
            let columns = columns_in(&rules.exclude_fields, &rules.mask_fields).chain(listed);
            all.extend(columns.map(Some).chain([None]).map(|column| new(Some(table), column)));
        }
        all
    }

    /// Returns whether the table is or has what is named.
    pub(super) fn compare(&mut self, table: &TableDescription, hidden: &HiddenColumns) -> bool {
        let applies = self.table.as_ref().is_none_or(|name| names_table(name, table));
        let Some(named) = &self.column else {
            // Rules for one partition would miss the others.
            self.candidates.insert(table.root_name());
            return applies;
        };
        if named.is_within_any {
            let is_sent = applies && table.column(&named.name).is_some() && !hidden.hides(&named.name);
            self.candidates.extend(is_sent.then(|| named.name.clone()));
            return false;
        }
        let mut columns = table.columns.iter().filter(|_| applies);
        self.candidates.extend(columns.clone().map(|column| column.name.clone()));
        columns.any(|column| column.name == named.name || column.former_names.contains(&named.name))
    }

    /// Returns whether it would have matched by now. A pointer cannot be checked unless its tables are known.
    pub(super) fn is_overdue(&self) -> bool {
        self.column.is_none() || !self.candidates.is_empty()
    }

    /// Says that it matches nothing, and suggests what was meant.
    pub(super) fn explain(&self) -> String {
        let (candidates, table) = (self.candidates.iter().map(String::as_str), self.table.as_deref());
        let Some(NamedColumn { setting, text, name, is_within_any }) = &self.column else {
            let table = table.unwrap_or_default();
            let qualified = if table.contains('.') { table.to_owned() } else { format!("public.{table}") };
            let hint = did_you_mean(&qualified, candidates);
            return format!("tables has rules for {table:?}, which is no table that the sink delivers{hint}");
        };
        // In `/users/email` and `/public.users.email`, a later part is the column.
        let meant = text.split(['/', '.']).rfind(|part| self.candidates.contains(*part)).unwrap_or(name);
        let hint = if *setting == "columns" {
            did_you_mean(meant, candidates)
        } else {
            let pointers: Vec<_> = candidates.map(pointer_to).collect();
            did_you_mean(&pointer_to(meant), pointers.iter().map(String::as_str))
        };
        let place = table.map_or("any table".to_owned(), |table| format!("table {table:?}"));
        if *is_within_any {
            return format!(
                "{setting} has {text:?}, which looks inside columns and does not hide column {name:?}{hint}"
            );
        }
        format!("{setting} has {text:?}, which matches no column of {place}{hint}")
    }
}

/// Returns the columns with which pointers start.
fn columns_in<'a>(excluded: &'a [String], masked: &'a [String]) -> impl Iterator<Item = NamedColumn> {
    let excluded = excluded.iter().map(|text| ("exclude_fields", text));
    excluded.chain(masked.iter().map(|text| ("mask_fields", text))).filter_map(|(setting, text)| {
        let (name, is_within_any) = match &pointer::parse(text).ok()?[..] {
            [Segment::Name { name, .. }, ..] => (name.clone(), false),
            [Segment::Every, Segment::Name { name, .. }] => (name.clone(), true),
            _ => return None,
        };
        Some(NamedColumn { setting, text: text.clone(), name, is_within_any })
    })
}
