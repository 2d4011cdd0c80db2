//! [`Ledger`]: everything that a run stores about its progress: the position, the tables and their descriptions.

use bytes::{BufMut as _, Bytes};
use tidewire_connectors_base::internal::{TableDescription, is_consistent};
use tidewire_core::clock::{SystemClock, WallClock as _};
use tidewire_core::error::Error;
use tidewire_source::{SourceContext, SourceError, SourceFinding};

use super::catalog::Catalog;
use super::changes::CopyRequests;
use super::descriptions::Descriptions;
use super::fingerprints::{
    CHANGES_UNREAD, Fingerprint, Fingerprints, LEFT_OUT, MISSED_ROWS, PRECAUTION, REQUESTED, RESYNC,
    SKIPPED_INSERT, STALE, UNCOPIED, UNDELIVERED, UNKNOWN_HISTORY,
};
use super::position::{CopiedTable, Lsn, PartialTransaction, Position, fingerprint};
use super::revisions::Revisions;
use super::tables::{self, Table};
use super::timeline::{TIMELINE_BYTES, Timeline};
use super::wire::Cursor;
use super::{OnMigration, OnTransientRow, PostgresSourceConfig};
use crate::causes;

/// Precedes the fingerprints if earlier ones were lost. No table has this OID.
const DAMAGE_MARK: [u8; 4] = [0; 4];
/// Precedes each leftover prefix. No table has this OID either.
const LEFTOVER_MARK: [u8; 4] = [0, 0, 0, 1];
/// Takes the place of a table where the hash of damaged contents is stored.
const DAMAGE_OID: u32 = 1;
/// Take the place of partitions where these two numbers of a table are stored among the revisions.
const OCCURRENCE: u32 = 0;
const LAST_COLUMN: u32 = 1;

/// The contents of the timeline's key. They change rarely, and always in one write with the position.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct StoredTables {
    pub(super) timeline: Timeline,
    /// A hash of the publication's identity.
    pub(super) publication: u32,
    revisions: Revisions,
    /// The tables of a position in format 2.
    pub(super) copied: Vec<CopiedTable>,
    pub(super) fingerprints: Fingerprints,
    /// Whether these contents could not be decoded at some time since the last resync of all tables.
    was_damaged: bool,
    /// A hash of the damaged contents, which tells this damage from an earlier one.
    damage_hash: u32,
    /// The first few prefixes of removed tables under which the tree still has keys.
    pub(super) leftovers: Vec<String>,
}

impl StoredTables {
    pub(super) fn encode(&self) -> Bytes {
        let mut bytes = Vec::from(self.timeline.encode());
        bytes.put_u32(self.publication);
        let mut revisions = self.revisions.clone();
        revisions.put_number(DAMAGE_OID, OCCURRENCE, self.damage_hash);
        for (oid, known) in &self.fingerprints.0 {
            revisions.put_number(*oid, OCCURRENCE, known.occurrence);
            revisions.put_number(*oid, LAST_COLUMN, known.last_column);
        }
        revisions.encode(&mut bytes);
        for table in &self.copied {
            [table.oid, table.origin, table.key].into_iter().for_each(|number| bytes.put_u32(number));
            bytes.put_u64(table.copied_at.0);
        }
        bytes.put_u32(0);
        if self.was_damaged {
            bytes.put_slice(&DAMAGE_MARK);
        }
        for prefix in &self.leftovers {
            bytes.put_slice(&LEFTOVER_MARK);
            bytes.put_slice(prefix.replace('\0', "\\0").as_bytes());
            bytes.put_u8(0);
        }
        self.fingerprints.encode(&mut bytes);
        bytes.into()
    }

    /// Fails only if a newer version has written the bytes. Tables that cannot be decoded count as [damage](Self::damage).
    pub(super) fn decode(bytes: &[u8]) -> Result<Self, SourceError> {
        if bytes.is_empty() || CopyRequests::is_format_of(bytes) {
            return Ok(Self::default());
        }
        let timeline = Timeline::decode(bytes)?;
        let rest = &bytes[TIMELINE_BYTES..];
        let tables = Self::read_tables(&mut Cursor(rest)).unwrap_or_else(|_| Self {
            was_damaged: !rest.is_empty(),
            damage_hash: if rest.is_empty() {
                0
            } else {
                fingerprint([rest.escape_ascii().to_string().as_str()])
            },
            ..Self::default()
        });
        Ok(Self { timeline, ..tables })
    }

    /// Describes the loss of earlier findings for health.
    pub(super) fn damage(&self) -> Option<SourceFinding> {
        self.was_damaged.then(|| {
            SourceFinding::new(&causes::DAMAGED_RECORD, &[]).with_occurrence(self.damage_hash.into())
        })
    }

    /// Describes the keys of removed tables for health.
    pub(super) fn leftover_notice(&self) -> Option<SourceFinding> {
        (!self.leftovers.is_empty())
            .then(|| SourceFinding::new(&causes::LEFTOVER_KEYS, &[("prefixes", &self.leftovers.join(", "))]))
    }

    /// Removes the evidence of one finding.
    pub(super) fn accept(&mut self, finding: &SourceFinding) {
        self.was_damaged &= finding.cause != &causes::DAMAGED_RECORD;
        self.fingerprints.0.retain(|_, known| {
            if !known.has_loss(finding.cause) {
                return true;
            }
            known.findings &= !MISSED_ROWS;
            known.findings & CHANGES_UNREAD == 0
        });
    }

    /// Requests a comparison of one table or all. Only the latter ends the report of damage.
    pub(super) fn request_resync(&mut self, table: Option<&str>) -> Result<(), Error> {
        self.fingerprints.request_resync(table)?;
        self.was_damaged &= table.is_some();
        Ok(())
    }

    fn read_tables(cursor: &mut Cursor<'_>) -> Result<Self, SourceError> {
        let (publication, mut revisions, mut copied) =
            (cursor.u32()?, Revisions::decode(cursor)?, Vec::new());
        while let oid @ 1.. = cursor.u32()? {
            copied.push(CopiedTable {
                oid,
                origin: cursor.u32()?,
                key: cursor.u32()?,
                copied_at: Lsn(cursor.u64()?),
            });
        }
        let was_damaged = cursor.0.starts_with(&DAMAGE_MARK);
        if was_damaged {
            cursor.u32()?;
        }
        let mut leftovers = Vec::new();
        while cursor.0.starts_with(&LEFTOVER_MARK) {
            cursor.u32()?;
            leftovers.push(cursor.string()?.to_owned());
        }
        let (damage_hash, mut fingerprints) =
            (revisions.take_number(DAMAGE_OID, OCCURRENCE), Fingerprints::decode(cursor)?);
        for (oid, known) in &mut fingerprints.0 {
            known.occurrence = revisions.take_number(*oid, OCCURRENCE);
            known.last_column = revisions.take_number(*oid, LAST_COLUMN);
        }
        Ok(Self {
            was_damaged,
            damage_hash,
            leftovers,
            publication,
            revisions,
            copied,
            fingerprints,
            ..Self::default()
        })
    }
}

pub(super) struct Ledger {
    pub(super) position: Position,
    /// Whether there is a position yet. The first snapshot provides one.
    pub(super) has_position: bool,
    pub(super) stored: StoredTables,
    pub(super) descriptions: Descriptions,
    on_migration: OnMigration,
    /// Whether the tables are stored apart from the position. One in format 1 keeps them until the first store.
    is_format_2: bool,
    /// The point from which on the stored tables agree with the stream, or `None` if one is stale or uncopied.
    settled_at: Option<Lsn>,
    /// What the last position has told sinks.
    announced: Option<bool>,
}

impl Ledger {
    pub(super) fn load(
        ctx: &SourceContext,
        config: &PostgresSourceConfig,
        system: u64,
    ) -> Result<Self, SourceError> {
        let bytes = ctx.position();
        let position = bytes.as_deref().map(Position::decode).transpose()?;
        let mut position = position.unwrap_or(Position { system, ..Position::default() });
        // Release 0.3 keeps the timeline at a reset, even at one for another server.
        let mut stored = StoredTables::decode(bytes.as_ref().and(ctx.timeline()).unwrap_or_default())?;
        if stored.timeline.system != position.system {
            stored = StoredTables::default();
        }
        let announced = bytes.as_deref().and_then(is_consistent);
        if announced.is_some() {
            position.tables.clone_from(&stored.copied);
        }
        Ok(Self {
            position,
            has_position: bytes.is_some(),
            stored,
            descriptions: Descriptions::new(system, TableDescription::read_all(ctx.tree(), ctx.name())),
            on_migration: config.on_migration,
            is_format_2: announced.is_some(),
            settled_at: None,
            announced,
        })
    }

    pub(super) fn findings(&self, oid: u32) -> u16 {
        self.stored.fingerprints.0.get(&oid).map_or(0, |known| known.findings)
    }

    /// Returns the fingerprint of a table. A new one adopts the next shape.
    pub(super) fn entry(&mut self, table: &Table) -> &mut Fingerprint {
        let known = self.stored.fingerprints.0.entry(table.oid).or_default();
        known.name.clone_from(&table.name);
        known
    }

    /// Returns whether a table waits for a copy or a comparison.
    pub(super) fn is_due(&self, oid: u32) -> bool {
        self.findings(oid) & (UNCOPIED | RESYNC) != 0
    }

    /// Returns whether no table was stale or uncopied when the tables were last stored.
    pub(super) fn is_settled(&self) -> bool {
        self.settled_at.is_some()
    }

    /// Returns whether a migrated table is compared without a command.
    pub(super) fn may_resync(&self) -> bool {
        self.on_migration != OnMigration::Report
    }

    /// Requests the comparisons that `on_migration` allows.
    fn plan_resyncs(&mut self) {
        if self.may_resync() {
            let stale = self.stored.fingerprints.0.values_mut().filter(|known| known.findings & STALE != 0);
            stale.for_each(|known| known.findings |= RESYNC);
        }
    }

    /// Tells sinks to wait for all pending comparisons, because one of them has found a difference.
    pub(super) async fn note_difference(&mut self, ctx: &mut SourceContext) -> Result<(), SourceError> {
        self.stored.fingerprints.0.values_mut().for_each(|known| known.findings &= !PRECAUTION);
        self.store(ctx).await
    }

    pub(super) fn is_requested(&self, oid: u32) -> bool {
        self.findings(oid) & REQUESTED != 0
    }

    /// Stops applying the changes of a table until it has been compared.
    pub(super) fn abandon(&mut self, table: &Table) {
        self.position.tables.retain(|copied| copied.oid != table.oid);
        let known = self.entry(table);
        known.findings = known.findings & !(LEFT_OUT | CHANGES_UNREAD) | UNCOPIED;
    }

    /// Once the stream has reached the copy of a table, that copy has delivered the inserts that were skipped for it.
    fn settle_skipped_inserts(&mut self) {
        for copied in &self.position.tables {
            if copied.copied_at <= self.position.lsn
                && let Some(known) = self.stored.fingerprints.0.get_mut(&copied.oid)
            {
                known.findings &= !SKIPPED_INSERT;
            }
        }
    }

    /// Moves the position to a snapshot from which all `tables` are copied. If they may hold events, the stream
    /// is still read to find the missed ones. That is impossible for a new publication, so tables of events are reported.
    pub(super) fn skip_to(&mut self, snapshot: Lsn, tables: &[&Table], on_transient_row: OnTransientRow) {
        let publication = tables.first().map_or(self.stored.publication, |table| table.publication);
        let can_read = self.has_position && !tables.is_empty() && self.stored.publication == publication;
        if can_read && on_transient_row != OnTransientRow::Skip {
            return;
        }
        if self.has_position && on_transient_row == OnTransientRow::Deliver {
            for table in tables {
                self.entry(table).findings |= MISSED_ROWS;
                self.entry(table).occurrence = 0;
            }
        }
        self.stored.publication = publication;
        self.position = Position { system: self.position.system, lsn: snapshot, ..Position::default() };
    }

    /// Takes `start` as the first position. The changes of `tables` are applied from there until their comparison.
    pub(super) fn start_before_comparison(&mut self, start: Position, tables: &[Table]) {
        let copied = tables.iter().map(|table| table.copied_at(Lsn::default())).collect();
        (self.position, self.has_position) = (Position { tables: copied, ..start }, true);
        for table in tables {
            self.entry(table).findings = RESYNC | REQUESTED;
        }
    }

    /// Decides what to do with each of the `published` tables, and returns those that the run reads.
    pub(super) fn admit(
        &mut self,
        published: &[Table],
        revisions: &Revisions,
    ) -> Result<Vec<Table>, SourceError> {
        self.settle_skipped_inserts();
        self.plan_resyncs();
        let (revised, mut admitted) = (self.stored.revisions.changed_in(revisions), Vec::new());
        for table in published {
            let current = table.copied_at(Lsn::default());
            let copied =
                self.position.table(table.oid).copied().filter(|copied| copied.origin == current.origin);
            if copied.is_some() {
                // A node of release 0.3 may have copied it in the meantime.
                self.entry(table).findings &= !(UNCOPIED | LEFT_OUT | CHANGES_UNREAD);
                if revised.contains(&table.oid) {
                    self.entry(table).compare_as_precaution();
                }
                if !self.entry(table).has_shape() && !self.is_requested(table.oid) {
                    self.entry(table).findings |= UNKNOWN_HISTORY;
                }
            }
            let (is_due, is_kept) =
                (self.is_due(table.oid), copied.is_some_and(|copied| copied.key == current.key));
            if let Some(problem) = table.problem.or(table.denial.filter(|_| is_due || !is_kept)) {
                self.abandon(table);
                let known = self.entry(table);
                (known.findings, known.detail) =
                    (known.findings & UNDELIVERED | LEFT_OUT, problem.to_owned());
                continue;
            }
            if !is_kept {
                if copied.is_some() && !self.is_requested(table.oid) && !self.may_resync() {
                    return Err(table.key_changed());
                }
                self.abandon(table);
            }
            admitted.push(table.clone());
        }
        self.stored.revisions = revisions.clone();
        Ok(admitted)
    }

    /// Returns the tables that have left the publication, but may still have changes in the stream.
    pub(super) fn recall_removed(&mut self, published: &[Table]) -> Vec<Table> {
        let publication = published.first().map_or(self.stored.publication, |table| table.publication);
        // The server cannot stream the changes from before a publication had its name.
        let is_same_publication = self.stored.publication == publication;
        let mut removed = Vec::new();
        self.position.tables.retain_mut(|copied| {
            if tables::find(published, copied.oid).is_some() {
                return true;
            }
            // If the table returns, it has to be compared.
            copied.origin = 0;
            let is_kept = is_same_publication && self.stored.fingerprints.0.contains_key(&copied.oid);
            // The copy of a new table with the same name supersedes the changes of this one.
            let is_replaced =
                |known: &TableDescription| published.iter().any(|table| table.prefix == known.prefix);
            let known = self.descriptions.find(copied.oid).filter(|known| is_kept && !is_replaced(known));
            removed.extend(known.map(Table::recalled));
            is_kept
        });
        // Otherwise `skip_to` stores the new publication together with a position from which it can be streamed.
        if !self.has_position || !self.position.tables.is_empty() {
            self.stored.publication = publication;
        }
        removed
    }

    /// Describes tables from the catalog, and returns the OIDs of those whose description has changed.
    pub(super) async fn describe(
        &mut self,
        catalog: &Catalog<'_>,
        tables: &[&Table],
    ) -> Result<Vec<u32>, SourceError> {
        // Two tables may have swapped their names, so none is replaced until all have been traced.
        let mut described = Vec::new();
        for table in tables {
            described.push(self.descriptions.successor(table, catalog.describe(&table.columns).await?));
        }
        let set = |table: TableDescription| {
            let oid = table.oid;
            self.descriptions.set(table).then_some(oid)
        };
        Ok(described.into_iter().filter_map(set).collect())
    }

    /// Returns whether the tree shows a state that the database has had, or `None` in format 1.
    fn consistency(&self) -> Option<bool> {
        let Position { lsn, partial, reread_at, .. } = self.position;
        self.is_format_2
            .then(|| partial.is_none() && self.settled_at.is_some_and(|at| lsn >= at.max(reread_at)))
    }

    /// Returns whether the position has to be stored because sinks are waiting for it.
    pub(super) fn has_changed_consistency(&self) -> bool {
        self.consistency() != self.announced
    }

    /// Returns the position for the next batch. Changes to the tables must have been [stored](Self::store).
    pub(super) fn next_position(&mut self) -> Bytes {
        self.announced = self.consistency();
        self.position.encode(self.announced)
    }

    /// Returns a position from which the unwritten changes of the transaction at `commit` are applied a second time.
    pub(super) fn position_within(&self, commit: Lsn) -> Bytes {
        let mut position = self.position.clone();
        let stored = position.partial.filter(|partial| partial.commit == commit);
        position.partial = stored.or(Some(PartialTransaction { commit, changes: 0 }));
        // The large values in the tree are then newer than the changes.
        position.reread_at = position.reread_at.max(Lsn(commit.0 + 1));
        position.encode(self.is_format_2.then_some(false))
    }

    /// Stores the tables and their descriptions with the position, unless nothing about them has changed. Storing a
    /// position without need would count as progress, and a copy that always fails would never back off.
    pub(super) async fn store(&mut self, ctx: &mut SourceContext) -> Result<(), SourceError> {
        if !self.has_position {
            return Ok(());
        }
        self.is_format_2 = true;
        self.plan_resyncs();
        self.settle_skipped_inserts();
        self.stored.copied.clone_from(&self.position.tables);
        self.stored.fingerprints.number_losses(SystemClock.now_millis());
        let fingerprints = &self.stored.fingerprints;
        let is_settled = fingerprints.0.values().all(Fingerprint::is_settled);
        let last_copy = self.position.tables.iter().map(|table| table.copied_at).max();
        self.settled_at = is_settled.then_some(last_copy.unwrap_or_default());
        let (timeline, mut pending) = (self.stored.encode(), self.descriptions.take_changes(fingerprints));
        if pending.is_empty() && !self.has_changed_consistency() && ctx.timeline() == Some(&timeline[..]) {
            return Ok(());
        }
        let (is_partial, room) = (self.position.partial.is_some(), ctx.limits().batch_bytes / 4);
        loop {
            let (mut part, mut bytes) = (Vec::new(), 0);
            while let Some(description) = pending.pop_if(|_| bytes < room) {
                bytes += description.1.len();
                part.push(description);
            }
            if pending.is_empty() {
                return ctx.write_tables((self.next_position(), is_partial), &timeline, part).await;
            }
            let position = self.position.encode(self.is_format_2.then_some(false));
            ctx.write_tables((position, is_partial), &timeline, part).await?;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn accepting_a_loss_leaves_the_other_tables_reported() {
        let (config, mut stored) =
            (PostgresSourceConfig::new("postgres://db/shop", "p", "s"), StoredTables::default());
        for (oid, findings) in [(7, CHANGES_UNREAD), (8, MISSED_ROWS), (9, MISSED_ROWS | LEFT_OUT)] {
            stored.fingerprints.0.entry(oid).or_default().findings = findings;
        }
        for cause in [&causes::DISCARDED_TABLE, &causes::MISSED_ROWS] {
            let (accepted, others): (Vec<_>, Vec<_>) =
                stored.fingerprints.findings(&config).into_iter().partition(|finding| finding.cause == cause);
            stored.accept(&accepted[0]);
            assert_eq!(stored.fingerprints.findings(&config), others);
        }
        assert_eq!(stored.fingerprints.0[&9].findings, MISSED_ROWS | LEFT_OUT);
    }

    #[test]
    fn stored_findings_of_discarded_rows_are_notices_unless_every_row_is_wanted() {
        let (mut config, mut stored) =
            (PostgresSourceConfig::new("postgres://db/shop", "p", "s"), StoredTables::default());
        // Earlier releases store these bits for a table whose transient rows they have discarded.
        for (oid, findings) in [(7, CHANGES_UNREAD), (8, 16), (9, 1024)] {
            stored.fingerprints.0.entry(oid).or_default().findings = findings;
        }
        for (setting, expected) in [
            (OnTransientRow::Auto, &[causes::DISCARDED_TABLE][..]),
            (OnTransientRow::Skip, &[causes::DISCARDED_TABLE]),
            (OnTransientRow::Deliver, &[causes::REMOVED_TABLE]),
        ] {
            config.on_transient_row = setting;
            let (found, mut accepted) = (stored.fingerprints.findings(&config), stored.clone());
            assert_eq!(found.iter().map(|finding| *finding.cause).collect::<Vec<_>>(), expected);
            accepted.accept(&found[0]);
            assert_eq!(accepted.fingerprints.findings(&config), found[1..]);
        }
    }

    #[test]
    fn damaged_tables_are_reported_until_all_are_resynced() {
        let mut intact = StoredTables::default();
        intact.fingerprints.0.insert(7, Fingerprint::default());
        let bytes = intact.encode();
        for length in [0, TIMELINE_BYTES, bytes.len()] {
            assert_eq!(StoredTables::decode(&bytes[..length]).unwrap().damage(), None);
        }
        let mut damaged = StoredTables::decode(&bytes[..bytes.len() - 1]).unwrap();
        assert!(damaged.damage().is_some());
        damaged.fingerprints = intact.fingerprints;
        assert_eq!(StoredTables::decode(&damaged.encode()).unwrap(), damaged);
        damaged.request_resync(None).unwrap();
        assert_eq!(StoredTables::decode(&damaged.encode()).unwrap().damage(), None);
    }

    #[test]
    fn a_loss_keeps_its_identity_until_it_occurs_again() {
        let (config, mut stored) =
            (PostgresSourceConfig::new("postgres://db/shop", "p", "s"), StoredTables::default());
        let mut store = |findings, now_ms| {
            stored.fingerprints.0.entry(7).or_default().findings = findings;
            stored.fingerprints.number_losses(now_ms);
            stored = StoredTables::decode(&stored.encode()).unwrap();
            stored.fingerprints.findings(&config)
        };
        let first = store(MISSED_ROWS, 1);
        assert_eq!(store(MISSED_ROWS, 2), first);
        store(0, 3);
        assert_ne!(store(MISSED_ROWS, 4), first);

        let bytes = stored.encode();
        let damage = |cut: usize| StoredTables::decode(&bytes[..bytes.len() - cut]).unwrap().damage();
        assert_ne!(damage(1), damage(2));
    }
}
