//! [`TableReview`]: compares descriptions with a sink's settings and its memory, and collects the reasons to halt. Does
//! no I/O.

use std::collections::BTreeMap;

use tidewire_core::error::{SinkError, SinkErrorKind};

use super::OnNewColumn;
use super::columns::HiddenColumns;
use super::memory::{ColumnMemory, id_of};
use super::references::Reference;
use crate::format::FormatSettings;
use crate::tables::{TableDescription, TableState};

/// The most tables and columns that one halt names.
const MAX_NAMED: usize = 50;

/// A reason to halt that `sinks accept` can lift. Earlier ones are reported first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Doubt {
    UnknownName,
    OtherCase,
    RenamedColumn,
    NewColumn,
    CopiedTable,
}

impl Doubt {
    fn explain(self, subjects: &[String], accept: &str) -> String {
        let list = subjects.join(", ");
        match self {
            Self::UnknownName => {
                let ended = subjects
                    .iter()
                    .map(|text| if text.ends_with('?') { text.clone() } else { format!("{text};") });
                format!(
                    "{} correct that and reload the configuration, or run {accept} if it is yet to come or is meant for \
                     other keys",
                    ended.collect::<Vec<_>>().join(" ")
                )
            }
            Self::OtherCase => format!(
                "pointers are case-sensitive, and so miss {list}; add a pointer for each and reload the configuration, or \
                 deliver these columns with {accept}"
            ),
            Self::RenamedColumn => format!(
                "a name in columns now belongs to a column that was not sent before: {list}; remove it from columns and \
                 reload the configuration, or deliver it with {accept}"
            ),
            Self::NewColumn => format!(
                "tables with hidden columns have gained {list}; add each to exclude_fields or mask_fields and reload the \
                 configuration, or deliver these columns with {accept}"
            ),
            Self::CopiedTable => format!(
                "a table without rules may be a copy or a partition of one with rules: {list}; add rules for it to tables and reload \
                 the configuration, or deliver it whole with {accept}"
            ),
        }
    }
}

/// The findings of one run.
pub(super) struct TableReview {
    pub(super) settings: FormatSettings,
    pub(super) memory: ColumnMemory,
    /// The references that have neither matched nor been accepted.
    unmatched: Vec<Reference>,
    /// The doubtful columns, by the ID under which they can be approved.
    columns: BTreeMap<u32, (Doubt, String)>,
    /// A table in which rules hide something, for each set of columns or parent that such tables have.
    with_rules: BTreeMap<u32, String>,
    /// The set of columns or the parent, and the OID, of each table without rules, by its name.
    without_rules: BTreeMap<String, (u32, u32)>,
    newest_oid: u32,
}

impl TableReview {
    pub(super) fn new(settings: &FormatSettings, memory: ColumnMemory) -> Self {
        let mut unmatched = Reference::all(settings);
        unmatched.retain(|reference| !memory.approved.contains(&reference.id));
        let (columns, with_rules, without_rules, newest_oid) = Default::default();
        Self { settings: settings.clone(), memory, unmatched, columns, with_rules, without_rules, newest_oid }
    }

    /// Examines one description. Fails at a problem that only other settings can solve.
    pub(super) fn examine(
        &mut self,
        table: &TableDescription,
        hidden: &HiddenColumns,
    ) -> Result<(), SinkError> {
        let (name, was_known) = (table.display_name(), self.memory.has_entry(table));
        if let Some(entry) = self.memory.lost_entry(&self.settings, table) {
            let root = table.root_name();
            let message = format!(
                "the rules for table {entry:?} do not apply to table {root:?}, although a rename or a detached partition \
                 connects the two; add rules for table {root:?} to tables, and reload the configuration"
            );
            return Err(SinkError::new(SinkErrorKind::Config, message));
        }
        if table.state != TableState::Removed {
            let matched = self.unmatched.extract_if(.., |reference| reference.compare(table, hidden));
            self.memory.approved.extend(matched.map(|reference| reference.id));
            self.note_shape(table, hidden);
        }
        let owner = &table.root_name();
        for column in
            table.columns.iter().map(|column| &column.name).filter(|column| hidden.misses_by_case(column))
        {
            let id = id_of(&["case", owner, column]);
            if !self.memory.approved.contains(&id) {
                self.columns.insert(id, (Doubt::OtherCase, format!("column {column:?} of table {name}")));
            }
        }
        for (column, former) in hidden.listed_after_rename(table) {
            let id = id_of(&["renamed", owner, column, former]);
            if !was_known {
                self.memory.approved.insert(id);
            } else if !self.memory.approved.contains(&id) {
                let text = format!("column {column:?} of table {name}, formerly column {former:?}");
                self.columns.insert(id, (Doubt::RenamedColumn, text));
            }
        }
        if self.settings.on_new_column == OnNewColumn::Stop {
            for (id, column) in self.memory.new_columns(table, hidden) {
                // A rename has more precise advice.
                hidden.check_name(table, column)?;
                self.columns.insert(id, (Doubt::NewColumn, format!("column {column:?} of table {name}")));
            }
        }
        Ok(())
    }

    /// A partition has no parent before it is attached, or once it is dropped. Only its columns then show where it belongs.
    fn note_shape(&mut self, table: &TableDescription, hidden: &HiddenColumns) {
        if self.settings.tables.is_empty() || self.settings.on_new_column == OnNewColumn::Send {
            return;
        }
        let shape = table.columns.iter().fold(0, |sum, column| sum ^ id_of(&[&column.name]));
        let family = table.partition_root().map(|_| id_of(&["partitions", &table.root_name()]));
        self.newest_oid = self.newest_oid.max(table.oid);
        if self.settings.rules_of(table).next().is_none() {
            // A partition is in doubt if another one has rules, however old it is.
            let place = family.map_or((shape, table.oid), |family| (family, u32::MAX));
            self.without_rules.insert(table.display_name(), place);
        } else if table.columns.iter().any(|column| hidden.of(&column.name).is_hidden()) {
            self.with_rules.extend(family.into_iter().chain([shape]).map(|key| (key, table.display_name())));
        }
    }

    /// Returns whether the settings name something that the tables so far lack.
    pub(super) fn has_unknown_names(&self) -> bool {
        self.unmatched.iter().any(Reference::is_overdue)
    }

    /// Notes that the source has described all of its first tables. Any with a higher OID is new.
    pub(super) fn close_first_tables(&mut self) {
        if self.memory.first_tables_end == 0 {
            self.memory.first_tables_end = self.newest_oid;
        }
    }

    /// Returns the reason to halt, if there is one, and whether the last halt had it too. The memory then waits for `accept`.
    pub(super) fn conclude(&mut self, are_names_due: bool, accept: &str) -> Option<(String, bool)> {
        let overdue = self.unmatched.iter().filter(|reference| are_names_due && reference.is_overdue());
        let unknown = overdue.map(|reference| (Doubt::UnknownName, reference.explain(), reference.id));
        let columns = self.columns.iter().map(|(id, (doubt, text))| (*doubt, text.clone(), *id));
        let is_new = |oid: u32| (1..oid).contains(&self.memory.first_tables_end);
        let copies = self.without_rules.iter().filter(|(_, (_, oid))| is_new(*oid)).filter_map(
            |(name, (shape, _))| {
                let text =
                    format!("table {name:?} has the columns of table {:?}", self.with_rules.get(shape)?);
                Some((Doubt::CopiedTable, text, id_of(&["copy", name])))
            },
        );
        let copies = copies.filter(|(.., id)| !self.memory.approved.contains(id));
        let mut named: Vec<_> = unknown.chain(columns).chain(copies).collect();
        named.sort();
        named.dedup_by_key(|(.., id)| *id);
        let doubt = named.first()?.0;
        named.retain(|(own, ..)| *own == doubt);
        let is_repeated = named.iter().any(|(.., id)| self.memory.waiting.contains(id));
        // The list must not grow between the operator's reading and accepting it.
        named.retain(|(.., id)| !is_repeated || self.memory.waiting.contains(id));
        let subjects: Vec<_>;
        (self.memory.waiting, subjects) =
            named.into_iter().take(MAX_NAMED).map(|(_, text, id)| (id, text)).unzip();
        Some((doubt.explain(&subjects, accept), is_repeated))
    }
}
