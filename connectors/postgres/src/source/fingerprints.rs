//! [`Fingerprints`]: the shape in which the tree has each table, and what has made a table stale. No I/O.

use std::collections::BTreeMap;

use bytes::BufMut as _;
use tidewire_source::SourceError;

use super::position::fingerprint;
use super::shapes::TableShape;
use super::wire::Cursor;
use super::{OnTransientRow, RESET_ADVICE};

/// The findings about a table are a set of these bits.
pub(super) const COLUMNS_CHANGED: u8 = 1;
const PARTITION_REMOVED: u8 = 2;
pub(super) const PARTITION_ATTACHED: u8 = 4;
pub(super) const CHANGES_UNREAD: u8 = 8;
pub(super) const OUTBOX: u8 = 16;

/// The number of tables that health names for each finding.
const NAMED_TABLES: usize = 10;

#[derive(Clone, Debug, Default, PartialEq, Eq)]
struct Member {
    /// 0 for a partition that only the stream has shown so far.
    file: u32,
    link: u32,
    /// Whether the tree may have rows from it.
    has_rows: bool,
    /// Whether the stream has shown it since the last shape, so that the next one may be from before its creation.
    is_recent: bool,
}

/// Hashes of a [`TableShape`].
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Fingerprint {
    name: String,
    pub(super) findings: u8,
    pub(super) columns: u32,
    /// 0 if the columns have changed while the table was empty. The next shape then sets it and the labels.
    pub(super) structure: u32,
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
    pub(super) fn new(name: &str, shape: &TableShape) -> Self {
        let mut new = Self { name: name.to_owned(), ..Self::default() };
        new.update(shape);
        new
    }

    /// Notes that the stream has a change from a partition.
    pub(super) fn note_rows(&mut self, partition: u32) {
        self.members.entry(partition).or_insert(Member { is_recent: true, ..Member::default() }).has_rows =
            true;
    }

    /// Moves on to a later shape, and returns the findings that the differences amount to.
    pub(super) fn update(&mut self, shape: &TableShape) -> u8 {
        let [structure, versions] =
            [&shape.structure, &shape.versions].map(|text| fingerprint([text.as_str()]));
        let has_same_types =
            structure == self.structure && hash_labels(shape, self.label_count) == self.labels;
        let is_same = shape.columns == self.columns && (has_same_types || self.structure == 0);
        let mut findings = if is_same { 0 } else { COLUMNS_CHANGED };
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
        (self.columns, self.structure, self.versions) = (shape.columns, structure, versions);
        self.label_count = u32::try_from(shape.labels.len()).unwrap_or(u32::MAX);
        self.labels = hash_labels(shape, self.label_count);
        findings
    }

    fn encode(&self, bytes: &mut Vec<u8>) {
        bytes.put_slice(self.name.as_bytes());
        bytes.put_slice(&[0, self.findings]);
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
            name: cursor.string()?.to_owned(),
            findings: cursor.u8()?,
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
    /// Notes that the tree has a new copy of a table. That does not bring back the rows of an outbox.
    pub(super) fn replace(&mut self, oid: u32, mut copied: Fingerprint) {
        copied.findings = self.0.get(&oid).map_or(0, |former| former.findings & OUTBOX);
        self.0.insert(oid, copied);
    }

    pub(super) fn encode(&self, bytes: &mut Vec<u8>) {
        for (oid, table) in &self.0 {
            bytes.put_u32(*oid);
            table.encode(bytes);
        }
    }

    pub(super) fn decode(bytes: &[u8]) -> Self {
        let mut cursor = Cursor(bytes);
        Self(
            std::iter::from_fn(|| Some((cursor.u32().ok()?, Fingerprint::decode(&mut cursor).ok()?)))
                .collect(),
        )
    }

    fn tables_with(&self, finding: u8) -> Option<String> {
        let tables = self.0.values().filter(|table| table.findings & finding != 0);
        let names: Vec<_> = tables.map(|table| table.name.as_str()).collect();
        Some(match names.len() {
            0 => return None,
            1 => format!("table {}", names[0]),
            2..=NAMED_TABLES => format!("tables {}", names.join(", ")),
            count => format!("tables {} and {} more", names[..NAMED_TABLES].join(", "), count - NAMED_TABLES),
        })
    }

    /// Describes the findings for health.
    pub(super) fn divergence(&self, on_transient_row: OnTransientRow) -> Option<String> {
        let texts = [
            (
                COLUMNS_CHANGED,
                "a migration has changed the columns of",
                ", but the tree has rows in the old form",
            ),
            (
                PARTITION_REMOVED,
                "a partition of",
                " was detached, dropped, truncated or rewritten, but the tree keeps its rows",
            ),
            (
                PARTITION_ATTACHED,
                "a partition was attached to",
                ", but the tree lacks any rows that it had by then",
            ),
            (
                CHANGES_UNREAD,
                "the tree lacks the last changes of",
                ", which left the publication before they were read",
            ),
        ];
        let describe =
            |(finding, before, after)| Some(format!("{before} {}{after}", self.tables_with(finding)?));
        let mut parts: Vec<String> = texts.into_iter().filter_map(describe).collect();
        if !parts.is_empty() {
            parts.push(RESET_ADVICE.to_owned());
        }
        if let Some(tables) = self.tables_with(OUTBOX).filter(|_| on_transient_row == OnTransientRow::Report)
        {
            parts.push(format!(
                "rows of {tables} are inserted and deleted in one transaction, so only their deletes arrive; set \
                 on_transient_row to \"deliver\" or \"skip\", and reload the configuration"
            ));
        }
        (!parts.is_empty()).then(|| parts.join("; "))
    }
}
