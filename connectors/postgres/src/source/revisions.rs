//! [`Revisions`]: the traces that the catalog keeps of a time in which a table's changes were not published.
//!
//! The stream has no changes from while a publication was narrowed, a table was unlogged, or a table was outside its
//! published schema. Each of these leaves a trace even after it has been undone, but so do some harmless commands. The
//! source therefore neither halts nor clears the table, but compares it with the tree.

use std::collections::{BTreeMap, BTreeSet};

use bytes::BufMut as _;
use serde::{Deserialize, Serialize};
use tidewire_source::SourceError;
use tokio_postgres::Row;

use super::RESET_ADVICE;
use super::position::fingerprint;
use super::wire::Cursor;

/// The parameters are the publication's name and the OIDs of its tables. The result includes their partitions.
///
/// A table that the publication names cannot be made unlogged, and its schema does not matter. `SET LOGGED` replaces a
/// table's file and its TOAST table. The latter is the better sign, because it outlasts `TRUNCATE` and `VACUUM FULL`.
pub(super) const REVISIONS: &str = "
    WITH RECURSIVE family (root, member) AS (
        SELECT root, root FROM unnest($2::oid[]) root
        UNION ALL
        SELECT root, inhrelid FROM family JOIN pg_inherits ON inhparent = member
        JOIN pg_class child ON child.oid = inhrelid AND child.relispartition)
    SELECT root, member, c.relpersistence = 'u' AND c.relispartition, member::regclass::text,
        ARRAY(SELECT concat_ws(' ', p.xmin,
            CASE WHEN NOT EXISTS (SELECT FROM pg_publication_rel WHERE prpubid = p.oid AND prrelid = member)
            THEN concat_ws(' ', storage,
                (SELECT min(xmin::text) FROM pg_depend WHERE NOT p.puballtables AND classid = 'pg_class'::regclass
                 AND objid = member AND refclassid = 'pg_namespace'::regclass)) END)
            FROM unnest(ARRAY[coalesce(nullif(c.reltoastrelid, 0), c.relfilenode), c.relfilenode]) storage)
    FROM family JOIN pg_class c ON c.oid = member, pg_publication p WHERE p.pubname = $1";

/// A hash of those traces for each published table and each of its partitions, by the OIDs of both.
#[derive(Clone, Debug, Default, Eq, Serialize, Deserialize)]
#[serde(from = "RevisionList", into = "RevisionList")]
pub(super) struct Revisions {
    hashes: BTreeMap<(u32, u32), u32>,
    /// The hashes that they would have without TOAST tables, since a new column can bring the first one. Not stored.
    without_toast: BTreeMap<(u32, u32), u32>,
}

/// The form in which a source of change events stores them.
type RevisionList = Vec<((u32, u32), u32)>;

impl From<RevisionList> for Revisions {
    fn from(hashes: RevisionList) -> Self {
        Self { hashes: hashes.into_iter().collect(), ..Self::default() }
    }
}

impl From<Revisions> for RevisionList {
    fn from(revisions: Revisions) -> Self {
        revisions.hashes.into_iter().collect()
    }
}

impl PartialEq for Revisions {
    fn eq(&self, other: &Self) -> bool {
        self.hashes == other.hashes
    }
}

impl Revisions {
    /// Checks that the result of [`REVISIONS`] has no unlogged partition.
    pub(super) fn check_logged(rows: &[Row]) -> Result<(), SourceError> {
        if let Some(row) = rows.iter().find(|row| row.get(2)) {
            return Err(SourceError::halt(format!(
                "partition {} is unlogged, so PostgreSQL does not publish its changes; run ALTER TABLE with SET \
                 LOGGED, then {RESET_ADVICE}",
                row.get::<_, &str>(3)
            )));
        }
        Ok(())
    }

    /// Reads the result of [`REVISIONS`].
    pub(super) fn from_rows(rows: &[Row]) -> Self {
        let [hashes, without_toast] = [0, 1].map(|index: usize| {
            let hash = |row: &Row| fingerprint([row.get::<_, Vec<&str>>(4)[index]]);
            rows.iter().map(|row| ((row.get(0), row.get(1)), hash(row))).collect()
        });
        Self { hashes, without_toast }
    }

    /// Returns the tables whose revision, or that of a partition, differs in `current`.
    pub(super) fn changed_in(&self, current: &Self) -> BTreeSet<u32> {
        let changed = self.hashes.iter().filter(|(oids, known)| {
            current.hashes.get(oids).is_some_and(|now| now != *known)
                && current.without_toast.get(oids) != Some(*known)
        });
        changed.map(|((table, _), _)| *table).collect()
    }

    /// Stores a number as the revision of a partition that does not exist. Release 0.4 ignores and then drops that
    /// entry, but would take a new field for damage.
    pub(super) fn put_number(&mut self, table: u32, partition: u32, number: u32) {
        if number != 0 {
            self.hashes.insert((table, partition), number);
        }
    }

    /// Removes and returns that number, or 0 if there is none.
    pub(super) fn take_number(&mut self, table: u32, partition: u32) -> u32 {
        self.hashes.remove(&(table, partition)).unwrap_or(0)
    }

    pub(super) fn encode(&self, bytes: &mut Vec<u8>) {
        for ((table, member), revision) in &self.hashes {
            bytes.put_u32(*table);
            bytes.put_u32(*member);
            bytes.put_u32(*revision);
        }
        bytes.put_u32(0);
    }

    pub(super) fn decode(cursor: &mut Cursor<'_>) -> Result<Self, SourceError> {
        let mut revisions = BTreeMap::new();
        while let table @ 1.. = cursor.u32()? {
            revisions.insert((table, cursor.u32()?), cursor.u32()?);
        }
        Ok(Self { hashes: revisions, ..Self::default() })
    }
}
