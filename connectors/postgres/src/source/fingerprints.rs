//! [`Fingerprints`]: the shape in which the tree has each table, and what has made a table stale. No I/O.

use std::collections::BTreeMap;

use bytes::BufMut as _;
use serde::{Deserialize, Serialize};
use tidewire_connectors_base::internal::TableState;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::health::Cause;
use tidewire_source::{SourceError, SourceFinding, SourceTable};

use super::position::fingerprint;
use super::shapes::{MemberShape, TableShape};
use super::tables::{Column, TableName};
use super::wire::Cursor;
use super::{OnMigration, OnTransientRow, PostgresSourceConfig};
use crate::causes;

/// The findings about a table are a set of these bits. Earlier releases also stored 16 and 1024, which are ignored.
pub(super) const COLUMNS_CHANGED: u16 = 1;
const PARTITION_REMOVED: u16 = 2;
pub(super) const PARTITION_ATTACHED: u16 = 4;
pub(super) const CHANGES_UNREAD: u16 = 8;
/// The table waits for a comparison, and its changes are applied until then.
pub(super) const RESYNC: u16 = 32;
/// The table waits for a copy, and its changes are skipped until then.
pub(super) const UNCOPIED: u16 = 64;
pub(super) const LEFT_OUT: u16 = 128;
pub(super) const LARGE_ROWS: u16 = 256;
/// An operator has asked for the comparison, which may therefore replace changes that cannot be applied.
pub(super) const REQUESTED: u16 = 512;
/// In a table of events, an insert was skipped in favor of a copy that the stream has not reached yet.
pub(super) const SKIPPED_INSERT: u16 = 2048;
/// In a table of events, rows may have been inserted and deleted again before the copy.
pub(super) const MISSED_ROWS: u16 = 4096;
/// Release 0.3 has copied the table and stored no shape, so migrations before the upgrade are unknown.
pub(super) const UNKNOWN_HISTORY: u16 = 8192;
/// The comparison is only a precaution, so the table counts as current until it finds a difference.
pub(super) const PRECAUTION: u16 = 16384;
/// The findings about events, which outlast every change of the table's state.
pub(super) const UNDELIVERED: u16 = SKIPPED_INSERT | MISSED_ROWS;
pub(super) const STALE: u16 = COLUMNS_CHANGED | PARTITION_REMOVED | PARTITION_ATTACHED;

/// The number of tables that health names for each finding.
const NAMED_TABLES: usize = 10;

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Member {
    /// 0 for a partition that only the stream has shown so far.
    file: u32,
    link: u32,
    /// Whether the tree may have rows from it.
    has_rows: bool,
    /// Whether the stream has shown it since the last shape, so that the next one may be from before its creation.
    #[serde(skip)]
    is_recent: bool,
}

/// The findings about a table, and hashes of its [`TableShape`]. A source of change events stores the latter as JSON.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct Fingerprint {
    #[serde(skip)]
    pub(super) name: TableName,
    #[serde(skip)]
    pub(super) findings: u16,
    /// Tells the table's [loss](Self::loss) from earlier ones. A new loss has 0 until it is stored.
    #[serde(skip)]
    pub(super) occurrence: u32,
    /// Why the table is left out, or the first row that was too large.
    #[serde(skip)]
    pub(super) detail: String,
    /// The rows that the last copy has read, and the number that it expected.
    #[serde(skip)]
    pub(super) rows: u64,
    #[serde(skip)]
    pub(super) estimated_rows: u64,
    pub(super) columns: u32,
    /// 0 if the columns have changed while the table was empty. The next shape then sets it and the labels.
    pub(super) structure: u32,
    /// The highest number that a column had in the last shape, or 0 if an earlier release has stored that.
    pub(super) last_column: u32,
    versions: u32,
    label_count: u32,
    labels: u32,
    /// The last transaction that has truncated the whole table.
    pub(super) truncated_by: u32,
    members: BTreeMap<u32, Member>,
}

fn hash_labels(shape: &TableShape, count: u32) -> u32 {
    fingerprint(shape.labels.iter().take(count as usize).map(String::as_str))
}

impl Fingerprint {
    /// Returns the fingerprint of a new copy. That does not bring back the rows of an outbox.
    pub(super) fn renewed(&self, shape: &TableShape) -> Self {
        let findings = self.findings & UNDELIVERED;
        let (name, estimated_rows) = (self.name.clone(), self.estimated_rows);
        let mut new = Self { name, findings, estimated_rows, occurrence: self.occurrence, ..Self::default() };
        new.update(shape);
        new
    }

    /// A table that release 0.3 has copied has no shape, and adopts the first one.
    pub(super) fn has_shape(&self) -> bool {
        self.columns != 0
    }

    /// Adds the result of [`update`](Self::update). Only `on_migration` or an operator has a stale table compared.
    pub(super) fn note(&mut self, findings: u16) {
        self.findings |= if (self.findings | findings) & STALE == 0 { findings } else { findings & !RESYNC };
        if findings != 0 {
            self.findings &= !PRECAUTION;
        }
    }

    /// Requests a comparison that will probably find no difference.
    pub(super) fn compare_as_precaution(&mut self) {
        if self.findings & RESYNC == 0 {
            self.findings |= RESYNC | PRECAUTION;
        }
    }

    /// Returns whether the tree's rows count as equal to the table's.
    pub(super) fn is_settled(&self) -> bool {
        self.findings & (STALE | UNCOPIED) == 0 && self.findings & (RESYNC | PRECAUTION) != RESYNC
    }

    /// Adopts the `added` columns if they were null in all existing rows, and returns whether it did. The shapes are
    /// those without and with them, from a catalog that may be several migrations ahead.
    pub(super) fn add_null_columns(&mut self, old: &TableShape, new: &TableShape, added: &[Column]) -> bool {
        // A lower number belongs to a column that already had values, as after `DROP EXPRESSION`. After a gap, the
        // name may have belonged to another column when the stream showed it.
        let numbers = old.numbers.iter().copied().chain((self.last_column + 1..).take(added.len()));
        // A volatile default replaces the file, and so does anything that hides a constant one.
        let is_unchanged = |member: &MemberShape| {
            let file = self.members.get(&member.oid).map(|known| known.file).filter(|file| *file != 0);
            member.file == file.unwrap_or(member.oid)
                && !added.iter().any(|column| member.filled.contains(&column.name))
        };
        let are_null = self.has_same_types(old)
            && numbers.eq(new.numbers.iter().copied())
            && new.members.iter().all(is_unchanged);
        if are_null {
            self.adopt_columns(new, new.numbers.last().copied().unwrap_or(0));
        }
        are_null
    }

    fn has_same_types(&self, shape: &TableShape) -> bool {
        fingerprint([shape.structure.as_str()]) == self.structure
            && hash_labels(shape, self.label_count) == self.labels
    }

    fn adopt_columns(&mut self, shape: &TableShape, last_column: u32) {
        (self.columns, self.last_column) = (shape.columns, last_column);
        [self.structure, self.versions] =
            [&shape.structure, &shape.versions].map(|text| fingerprint([text.as_str()]));
        self.label_count = u32::try_from(shape.labels.len()).unwrap_or(u32::MAX);
        self.labels = hash_labels(shape, self.label_count);
    }

    /// Notes that the stream has a change from a partition, and returns whether it is the first.
    pub(super) fn note_rows(&mut self, partition: u32) -> bool {
        let member = self.members.entry(partition).or_insert(Member { is_recent: true, ..Member::default() });
        !std::mem::replace(&mut member.has_rows, true)
    }

    /// Missed rows count only once the table is no longer left out, because it may never have been wanted.
    pub(super) fn has_missed_rows(&self) -> bool {
        self.findings & (MISSED_ROWS | LEFT_OUT) == MISSED_ROWS
    }

    /// Returns the loss that an operator can accept. Accepting a removal forgets the table, and with it any missed rows.
    pub(super) fn loss(&self) -> Option<&'static Cause> {
        match (self.state(), self.has_missed_rows()) {
            (TableState::Removed, true) => Some(&causes::REMOVED_EVENTS),
            (TableState::Removed, false) => Some(&causes::REMOVED_TABLE),
            (_, has_missed_rows) => has_missed_rows.then_some(&causes::MISSED_ROWS),
        }
    }

    /// Returns whether `cause` reports the table's loss. A removal has two causes, and the settings choose one.
    pub(super) fn has_loss(&self, cause: &Cause) -> bool {
        self.loss() == Some(if *cause == causes::DISCARDED_TABLE { &causes::REMOVED_TABLE } else { cause })
    }

    pub(super) fn state(&self) -> TableState {
        let states = [
            (LEFT_OUT, TableState::LeftOut),
            (CHANGES_UNREAD, TableState::Removed),
            (if self.is_settled() { 0 } else { UNCOPIED | RESYNC }, TableState::Uncopied),
            (STALE, TableState::Stale),
        ];
        states
            .into_iter()
            .find(|(bits, _)| self.findings & bits != 0)
            .map_or(TableState::Current, |(_, state)| state)
    }

    /// Returns why the table needs an operator.
    pub(super) fn problem(&self) -> Option<String> {
        let has = |finding: u16| self.findings & finding != 0;
        let text = match self.state() {
            TableState::LeftOut => return Some(format!("left out: {}", self.detail)),
            TableState::Current if has(LARGE_ROWS) => {
                return Some(format!("rows were skipped: {}", self.detail));
            }
            TableState::Current | TableState::Uncopied => return None,
            TableState::Removed => "left the publication before all of its rows and changes were read",
            TableState::Stale if has(COLUMNS_CHANGED) => {
                "a migration has changed the columns, but the tree has rows in the old form"
            }
            TableState::Stale if has(PARTITION_REMOVED) => {
                "a partition was detached, dropped, truncated or rewritten, but the tree keeps its rows"
            }
            TableState::Stale => "a partition was attached, but the tree lacks any rows that it had by then",
        };
        Some(text.to_owned())
    }

    pub(super) fn status(&self) -> SourceTable {
        let state = match self.state() {
            TableState::Current if self.findings & RESYNC == 0 => "current",
            TableState::Current | TableState::Uncopied => "waiting",
            TableState::Stale => "stale",
            TableState::LeftOut => "left_out",
            TableState::Removed => "removed",
        };
        let Self { rows, estimated_rows, .. } = *self;
        SourceTable {
            name: self.name.short(),
            state,
            rows,
            estimated_rows,
            problem: self.problem(),
            events: None,
        }
    }

    /// Moves on to a later shape, and returns the findings that the differences amount to.
    pub(super) fn update(&mut self, shape: &TableShape) -> u16 {
        let (had_shape, versions) = (self.has_shape(), fingerprint([shape.versions.as_str()]));
        let is_same = shape.columns == self.columns && (self.has_same_types(shape) || self.structure == 0);
        let mut findings = if is_same { 0 } else { COLUMNS_CHANGED };
        // An empty table was altered and filled since the last shape. The catalog does not tell which of its differences
        // came after the first row, so only a comparison can. The same goes for one that was truncated and altered.
        let was_truncated = |member: &MemberShape| {
            member.changed_by == self.truncated_by
                && self.members.get(&member.oid).is_none_or(|known| known.file != member.file)
        };
        if self.structure == 0 || versions != self.versions && shape.members.iter().any(was_truncated) {
            findings |= RESYNC;
        }
        let mut former = std::mem::take(&mut self.members);
        for member in &shape.members {
            let (known, link) =
                (former.remove(&member.oid).unwrap_or_default(), fingerprint([member.link.as_str()]));
            let (is_new, is_truncated) = (known.file == 0, member.changed_by == self.truncated_by);
            // The first file of a relation is named after its OID.
            let has_new_file = member.file != if is_new { member.oid } else { known.file };
            let is_attached = if is_new { !member.is_native } else { link != known.link };
            let has_rows = member.has_rows.unwrap_or(is_new);
            // Converting a column of an empty table also gives it new files.
            let is_rewritten = has_new_file && self.structure != 0;
            if is_rewritten && versions != self.versions && !is_truncated {
                // A conversion with USING can keep the type, but it rewrites the table.
                findings |= COLUMNS_CHANGED;
            } else if member.oid != shape.oid && !is_truncated {
                if is_attached && has_rows {
                    findings |= PARTITION_ATTACHED;
                } else if (is_rewritten || is_attached) && known.has_rows {
                    findings |= PARTITION_REMOVED;
                }
            }
            let has_rows = has_rows || known.has_rows && !has_new_file;
            self.members.insert(member.oid, Member { file: member.file, link, has_rows, is_recent: false });
        }
        for (oid, member) in former {
            if member.is_recent {
                self.members.insert(oid, Member { is_recent: false, ..member });
            } else if member.has_rows && oid != shape.oid {
                findings |= PARTITION_REMOVED;
            }
        }
        self.adopt_columns(shape, shape.last_column);
        if had_shape { findings } else { 0 }
    }

    fn encode(&self, bytes: &mut Vec<u8>) {
        for text in [&self.name.schema, &self.name.table, &self.detail] {
            bytes.put_slice(text.as_bytes());
            bytes.put_u8(0);
        }
        bytes.put_u16(self.findings);
        bytes.put_u64(self.rows);
        bytes.put_u64(self.estimated_rows);
        for number in
            [self.columns, self.structure, self.versions, self.label_count, self.labels, self.truncated_by]
        {
            bytes.put_u32(number);
        }
        for (oid, member) in &self.members {
            for number in [*oid, member.file, member.link] {
                bytes.put_u32(number);
            }
            bytes.put_u8(u8::from(member.has_rows));
        }
        bytes.put_u32(0);
    }

    fn decode(cursor: &mut Cursor<'_>) -> Result<Self, SourceError> {
        let mut table = Self {
            name: TableName { schema: cursor.string()?.to_owned(), table: cursor.string()?.to_owned() },
            detail: cursor.string()?.to_owned(),
            findings: cursor.u16()?,
            occurrence: 0,
            last_column: 0,
            rows: cursor.u64()?,
            estimated_rows: cursor.u64()?,
            columns: cursor.u32()?,
            structure: cursor.u32()?,
            versions: cursor.u32()?,
            label_count: cursor.u32()?,
            labels: cursor.u32()?,
            truncated_by: cursor.u32()?,
            members: BTreeMap::new(),
        };
        while let oid @ 1.. = cursor.u32()? {
            let (file, link, has_rows) = (cursor.u32()?, cursor.u32()?, cursor.u8()? != 0);
            table.members.insert(oid, Member { file, link, has_rows, is_recent: false });
        }
        Ok(table)
    }
}

/// The fingerprint of each table, by its OID.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Fingerprints(pub(super) BTreeMap<u32, Fingerprint>);

impl Fingerprints {
    /// Gives each new loss a number, which is taken from the time.
    pub(super) fn number_losses(&mut self, now_ms: u64) {
        for known in self.0.values_mut() {
            if known.loss().is_none() {
                known.occurrence = 0;
            } else if known.occurrence == 0 {
                known.occurrence = u32::try_from(now_ms % u64::from(u32::MAX)).unwrap_or(0) + 1;
            }
        }
    }

    /// Requests a comparison of one table or all. It also ends the reports of missed rows and of removed tables.
    pub(super) fn request_resync(&mut self, table: Option<&str>) -> Result<(), Error> {
        let is_chosen = |known: &Fingerprint| table.is_none_or(|table| known.name.matches(table));
        let chosen = self.0.values().filter(|known| is_chosen(known));
        match chosen.min_by_key(|known| known.findings & LEFT_OUT) {
            None => {
                let what = table.map_or_else(|| "tables yet".to_owned(), |table| format!("table {table:?}"));
                let message = format!("it has no {what}; `tidewire sources tables` lists its tables");
                return Err(Error::new(ErrorKind::NotFound, message));
            }
            Some(known) if known.findings & LEFT_OUT != 0 => {
                let message =
                    format!("table {} is left out: {}, and it will be copied", known.name, known.detail);
                return Err(Error::new(ErrorKind::Conflict, message));
            }
            Some(_) => {}
        }
        self.0.retain(|_, known| !is_chosen(known) || known.findings & CHANGES_UNREAD == 0);
        for known in self.0.values_mut().filter(|known| is_chosen(known) && known.findings & LEFT_OUT == 0) {
            known.findings = known.findings & !(MISSED_ROWS | PRECAUTION) | RESYNC | REQUESTED;
        }
        Ok(())
    }

    pub(super) fn encode(&self, bytes: &mut Vec<u8>) {
        for (oid, table) in &self.0 {
            bytes.put_u32(*oid);
            table.encode(bytes);
        }
    }

    pub(super) fn decode(cursor: &mut Cursor<'_>) -> Result<Self, SourceError> {
        let mut tables = BTreeMap::new();
        while !cursor.0.is_empty() {
            tables.insert(cursor.u32()?, Fingerprint::decode(cursor)?);
        }
        Ok(Self(tables))
    }

    /// Describes the findings for health. Tables with the same cause and the same problem share one.
    pub(super) fn findings(&self, config: &PostgresSourceConfig) -> Vec<SourceFinding> {
        let mut findings = Vec::new();
        let mut add = |cause: &'static Cause, applies: &dyn Fn(&Fingerprint) -> bool| {
            let mut groups = BTreeMap::<_, Vec<&TableName>>::new();
            for known in self.0.values().filter(|known| applies(known)) {
                let problem =
                    known.problem().filter(|_| cause.message.contains("{problem}")).unwrap_or_default();
                groups.entry(problem).or_default().push(&known.name);
            }
            let lost = self.0.values().filter(|known| known.has_loss(cause));
            let occurrence: u64 = lost.map(|known| u64::from(known.occurrence)).sum();
            for (problem, names) in groups.into_iter().take(NAMED_TABLES) {
                let (tables, table) = (name_tables(&names), names[0].argument());
                findings.push(
                    SourceFinding::new(
                        cause,
                        &[("tables", &tables), ("table", &table), ("problem", &problem)],
                    )
                    .with_occurrence(occurrence),
                );
            }
        };
        if config.on_migration != OnMigration::Resync {
            add(&causes::STALE_TABLE, &|known| known.state() == TableState::Stale);
        }
        add(&causes::PENDING_COMPARISON, &|known| known.is_settled() && known.findings & RESYNC != 0);
        add(&causes::LEFT_OUT_TABLE, &|known| known.state() == TableState::LeftOut);
        let wants_every_row = config.on_transient_row == OnTransientRow::Deliver;
        let removal = if wants_every_row { &causes::REMOVED_TABLE } else { &causes::DISCARDED_TABLE };
        for cause in [removal, &causes::REMOVED_EVENTS, &causes::MISSED_ROWS] {
            add(cause, &|known| known.has_loss(cause));
        }
        add(&causes::LARGE_ROWS, &|known| {
            known.state() == TableState::Current && known.findings & LARGE_ROWS != 0
        });
        add(&causes::UNKNOWN_HISTORY, &|known| known.findings & UNKNOWN_HISTORY != 0);
        findings
    }
}

/// Names some tables in a message.
pub(super) fn name_tables(names: &[&TableName]) -> String {
    let shown = names.iter().take(NAMED_TABLES).map(ToString::to_string).collect::<Vec<_>>().join(", ");
    match names.len() {
        1 => format!("table {shown}"),
        count if count > NAMED_TABLES => format!("tables {shown} and {} more", count - NAMED_TABLES),
        _ => format!("tables {shown}"),
    }
}
