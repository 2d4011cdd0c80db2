//! [`Assembler`]: follows the log, and decides which changes may be published. It does not talk to PostgreSQL.

use std::collections::BTreeSet;
use std::sync::Arc;

use bytes::Bytes;
use tidewire_connectors_base::internal::{
    ColumnGuard, HiddenColumns, Hop, NewestWrite, TableDescription, TableState, TreeLineage,
};
use tidewire_core::error::SinkError;
use tidewire_core::feed::{Batch, Cursor, SnapshotPosition};
use tidewire_core::id::{Lsn, SeedNumber};
use tidewire_core::record::Kind;
use tidewire_core::sink::SinkContext;
use tidewire_core::tree::{Change, SourceRecord, SourceRecordKind};
use tidewire_source::SourceObserver;

use super::definitions::has_redefined_type;
use super::source_state::{SourceState, unreadable_record};
use super::stage::is_sink_table;
use super::stored::{Alignment, Catalog, Descriptions, SourceProgress, is_followed, stored_version};
use super::{command, sources, start_over};
use crate::PostgresSinkConfig;
use crate::sink::errors::misconfigured;

/// As the bound of a refill, this includes every row.
const WHOLE_LOG: Lsn = Lsn::new(u64::MAX);

const SKIPPED_BATCHES: &str = "the sink has skipped transactions of its source";

pub(super) enum Operation {
    /// Sets a row, or deletes it if the value is `None`.
    Row(Bytes, Option<Bytes>),
    DeleteRange(Box<Change>),
    /// Replaces a table with the rows in the tree that were written before a log position.
    Refill {
        prefix: String,
        below: Lsn,
    },
}

/// The work of one transaction.
#[derive(Default)]
pub(super) struct Plan {
    pub(super) operations: Vec<Operation>,
    /// If set, the stage and this many operations are published. The other operations are staged.
    pub(super) publishable: Option<usize>,
    /// Set if the descriptions have changed.
    pub(super) descriptions: Option<Descriptions>,
    pub(super) via: BTreeSet<Hop>,
    pub(super) bytes: usize,
    /// Whether there is anything to commit. A source that merely advances its position causes no transaction, which
    /// could advance it again if both databases are on one server.
    pub(super) is_due: bool,
    has_refill: bool,
}

pub(super) struct Assembler {
    ctx: Arc<SinkContext>,
    config: PostgresSinkConfig,
    name: String,
    guard: ColumnGuard,
    lineage: TreeLineage,
    source: SourceState,
    descriptions: Descriptions,
    alignment: Alignment,
    /// The last seed whose rows have all arrived, or `None` during the first snapshot.
    filled_seed: Option<SeedNumber>,
    /// The seed for whose rows the records have been read from the tree.
    loaded_seed: Option<SeedNumber>,
    /// Nothing is published before this position, because the destination may already have a newer schema.
    migrated_at: Lsn,
    /// Whether the transaction in flight reads rows from the tree.
    is_refilling: bool,
    pub(super) unpublished_from: Option<Lsn>,
    pub(super) plan: Plan,
    pub(super) reached: Cursor,
    pub(super) snapshot: Option<SnapshotPosition>,
    pub(super) newest_write: Option<NewestWrite>,
}

impl Assembler {
    pub(super) fn new(
        ctx: Arc<SinkContext>,
        config: &PostgresSinkConfig,
        (catalog, progress): (&Catalog, &SourceProgress),
        (from, snapshot): (Cursor, Option<SnapshotPosition>),
    ) -> Result<Self, SinkError> {
        let completed = snapshot.as_ref().filter(|snapshot| snapshot.complete).map(|snapshot| snapshot.seed);
        let delivered: Vec<_> = catalog.descriptions.iter().collect();
        let guard = ColumnGuard::of_tables(&config.format(), config.source.as_deref(), &ctx, &delivered);
        Ok(Self {
            config: config.clone(),
            name: config.source.clone().unwrap_or_default(),
            guard,
            lineage: TreeLineage::default(),
            source: SourceState::new(&ctx.cluster, &progress.sites)?,
            descriptions: catalog.descriptions.clone(),
            alignment: progress.alignment,
            filled_seed: if ctx.owes_rows { completed } else { Some(ctx.seed) },
            loaded_seed: None,
            migrated_at: Lsn::ZERO,
            is_refilling: false,
            unpublished_from: progress.unpublished_from.map(Lsn::new),
            plan: Plan::default(),
            reached: from,
            snapshot,
            newest_write: None,
            ctx,
        })
    }

    /// Prepares for a snapshot of the whole tree.
    pub(super) fn begin_snapshot(&mut self) -> Result<(), SinkError> {
        // The old descriptions may be from writes that were lost.
        self.descriptions.0.clear();
        self.load_records()?;
        self.plan = Plan { descriptions: Some(Descriptions::default()), is_due: true, ..Plan::default() };
        self.unpublished_from = Some(Lsn::ZERO);
        Ok(())
    }

    /// Compares the stored state with the tree when a run starts.
    pub(super) fn compare_with_tree(&mut self) -> Result<(), SinkError> {
        let (mut current, mut missing) = (self.source.clone(), 0);
        for record in self.current_records()? {
            if record.kind == SourceRecordKind::Site {
                missing += current.observe(&record)?;
            } else if self.newer_description(&record)?.is_some() {
                self.migrated_at = self.migrated_at.max(record.lsn.next());
            }
        }
        let is_at_end = sources(&self.ctx)?.settled_end().is_some_and(|end| self.reached.lsn >= end);
        if missing > 0 && is_at_end && self.alignment == Alignment::Exact && !self.are_rows_due() {
            return Err(start_over(&self.ctx, SKIPPED_BATCHES));
        }
        Ok(())
    }

    pub(super) fn descriptions(&self) -> &Descriptions {
        &self.descriptions
    }

    pub(super) fn accept(&mut self, batch: &Batch) -> Result<(), SinkError> {
        // The batch was read before this check, so a seed that precedes it is noticed.
        self.notice_seed()?;
        self.guard.check(batch)?;
        // These are not decoded, because that would leave out the rows that a former owner has delivered.
        for row in batch.rows() {
            if self.descriptions.table_of(&row.key).is_some() {
                self.push(Operation::Row(row.key.clone(), row.value.clone()), batch.end().lsn);
            }
        }
        if !batch.groups().is_empty() {
            self.accept_records(batch)?;
        }
        if let Some(snapshot) = batch.snapshot() {
            self.filled_seed = snapshot.complete.then_some(snapshot.seed);
            (self.snapshot, self.plan.is_due) = (Some(snapshot.clone()), true);
        }
        self.reached = batch.end();
        self.advance()
    }

    fn accept_records(&mut self, batch: &Batch) -> Result<(), SinkError> {
        let ctx = self.ctx.clone();
        let view = sources(&ctx)?;
        let mut changes =
            ctx.changes.try_decode(batch, batch.start().lsn).map_err(SinkError::unreadable_value)?;
        self.newest_write = NewestWrite::of(ctx.cluster.tag(), &changes).or(self.newest_write);
        self.lineage.refresh(&*ctx.log);
        // A seed that was taken under load has rows that are newer than the log after it, so those records lose. They
        // are applied all the same. Otherwise a TRUNCATE among them would delete a row that never arrives again.
        let (mut records, mut superseded) = view.superseded_in(batch);
        records.extend(view.records_in(batch));
        records.retain(|record| record.source == self.name);
        records.sort_by_key(|record| record.lsn);
        let mut lost_versions = BTreeSet::new();
        if !superseded.is_empty() {
            let own: BTreeSet<_> = records.iter().map(|record| record.version).collect();
            superseded.retain(|change| own.contains(&change.version));
            lost_versions.extend(superseded.iter().map(|change| change.version));
            changes.append(&mut superseded);
            changes.sort_by_key(|change| change.lsn);
        }
        let mut rest = &changes[..];
        for records in records.chunk_by(|a, b| a.version == b.version) {
            let SourceRecord { version, lsn, .. } = records[0];
            let foreign =
                rest.iter().take_while(|change| change.version != version && change.lsn < lsn).count();
            self.check_foreign(&rest[..foreign])?;
            let count = rest[foreign..].iter().take_while(|change| change.version == version).count();
            self.accept_source_batch(records, &rest[foreign..][..count], lost_versions.contains(&version))?;
            rest = &rest[foreign + count..];
        }
        self.check_foreign(rest)
    }

    /// Handles one atomic batch of the source. `has_lost` says whether any of its changes lost on arrival.
    fn accept_source_batch(
        &mut self,
        records: &[SourceRecord],
        changes: &[Change],
        has_lost: bool,
    ) -> Result<(), SinkError> {
        let Some(site) = records.iter().find(|record| record.kind == SourceRecordKind::Site) else {
            return self.check_foreign(changes);
        };
        // A successor may read batches again that the former owner has applied.
        if !self.source.apply(site)? {
            return Ok(());
        }
        let before = (self.source.consistency(), self.source.observer.epoch());
        let advanced = self.source.observe(site)?;
        self.plan.is_due |=
            advanced > 0 || before != (self.source.consistency(), self.source.observer.epoch());
        self.check_writers()?;
        if advanced > 1 && self.alignment == Alignment::Exact {
            self.check_dead_letters()?;
            return Err(start_over(&self.ctx, SKIPPED_BATCHES));
        }
        // Records that were read from the tree can hide that a batch was late, if the source has been reset since.
        if has_lost && site.value.clone().and_then(SourceObserver::epoch_of) != self.source.observer.epoch() {
            self.check_dead_letters()?;
            return Err(start_over(&self.ctx, "a write of the source's former owner has lost a conflict"));
        }
        if has_lost && self.alignment == Alignment::Exact {
            // A later range delete finds such a key only while it is staged, because the tree may not know it.
            self.misalign();
        }
        for record in records.iter().filter(|record| record.kind == SourceRecordKind::Description) {
            self.describe(record, record.lsn.next())?;
        }
        for change in changes {
            if self.descriptions.table_of(&change.key).is_some() {
                self.lineage.add_hops(change, &mut self.plan.via);
                let operation = match change.kind {
                    Kind::DeleteRange => Operation::DeleteRange(Box::new(change.clone())),
                    kind => {
                        Operation::Row(change.key.clone(), (kind == Kind::Set).then(|| change.value.clone()))
                    }
                };
                self.push(operation, change.lsn);
            }
        }
        self.reach(changes.last().map_or(site.lsn, |last| last.lsn.max(site.lsn)).next());
        Ok(())
    }

    /// Fails if changes that are not the source's touch its tables.
    fn check_foreign(&self, changes: &[Change]) -> Result<(), SinkError> {
        for change in changes {
            let covers = |end: &Bytes| {
                let range = &change.key[..]..&end[..];
                self.descriptions
                    .iter()
                    .find(|table| is_followed(table) && range.contains(&table.prefix.as_bytes()))
            };
            let table = self.descriptions.table_of(&change.key).filter(|table| is_followed(table));
            if let Some(table) = table.or_else(|| covers(change.end_key.as_ref()?)) {
                let (table, site) =
                    (table.display_name(), self.ctx.changes.origin_name(change.version.origin));
                return Err(misconfigured(format!(
                    "a client on {site} has changed keys of table {table}, so the tree differs from the database; run \
                     `tidewire sources resync {} --table {table}`, and then {}",
                    self.name,
                    command(&self.ctx, "reset")
                )));
            }
        }
        Ok(())
    }

    fn check_writers(&self) -> Result<(), SinkError> {
        let (name, observer) = (&self.name, &self.source.observer);
        let problem = match observer.late_site() {
            Some(site) => {
                format!("{site} has written batches of source {name} after another site took it over;")
            }
            None if observer.has_independent_writers() => {
                format!("several sites have run source {name} independently; give it an owner,")
            }
            None => return Ok(()),
        };
        let reset = command(&self.ctx, "reset");
        Err(misconfigured(format!("{problem} run `tidewire sources reset {name}`, and then {reset}")))
    }

    fn check_dead_letters(&self) -> Result<(), SinkError> {
        let view = sources(&self.ctx)?;
        let Some(site) = self.source.sites().find(|site| view.has_dead_letters_from(site.tag())) else {
            return Ok(());
        };
        Err(misconfigured(format!(
            "the tree has dead letters from {site}, which may be parts of transactions; replay them, and then run {}",
            command(&self.ctx, "restart")
        )))
    }

    /// Returns the description in a record, unless the sink has a newer one or does not copy that table.
    fn newer_description(&self, record: &SourceRecord) -> Result<Option<TableDescription>, SinkError> {
        let known = self.descriptions.0.get(&*String::from_utf8_lossy(&record.name));
        let is_newer = known.is_none_or(|(version, _)| *version < stored_version(record.version));
        let Some(value) = record.value.as_ref().filter(|_| is_newer) else { return Ok(None) };
        let table = TableDescription::decode(value).ok_or_else(unreadable_record)?;
        // A removed table stays described, so one that cannot be masked would otherwise halt even a sink that starts over.
        if known.is_none() && !is_followed(&table) && self.check_hidden(&table).is_err() {
            return Ok(None);
        }
        Ok(Some(table).filter(|table| !is_sink_table(&self.config, &table.name)))
    }

    fn describe(&mut self, record: &SourceRecord, below: Lsn) -> Result<(), SinkError> {
        let Some(new) = self.newer_description(record)? else { return Ok(()) };
        let version = stored_version(record.version);
        self.check_hidden(&new)?;
        // Rows can come from the tree instead of a batch.
        self.guard.describe(&new);
        self.guard.check_described()?;
        let old = self.descriptions.get(&new.prefix).filter(|old| is_followed(old));
        let key_of = |table: &TableDescription| -> Vec<_> {
            table
                .key
                .iter()
                .map(|name| table.column(name).map(|key| (key.number, key.data_type.clone())))
                .collect()
        };
        // Until the source noticed `DROP EXPRESSION`, the destination has computed values instead of taking them.
        let has_lost_expression = |old: &TableDescription| {
            let mut generated = old.columns.iter().filter(|column| column.is_generated);
            generated.any(|column| new.column(&column.name).is_some_and(|now| !now.is_generated))
        };
        // The source writes only the rows that differ from the tree's, so the others must come from there.
        let needs_refill = is_followed(&new)
            && old.is_none_or(|old| {
                key_of(old) != key_of(&new) || has_lost_expression(old) || has_redefined_type(old, &new)
            });
        let has_left_parent = new.state == TableState::Removed && !new.ancestry.is_empty();
        if has_left_parent
            || old.is_none_or(|old| {
                (&old.columns, &old.key, &old.ancestry) != (&new.columns, &new.key, &new.ancestry)
                    || old.definitions != new.definitions
            })
        {
            // The transaction will know only the new shape, which does not fit the earlier rows.
            self.postpone();
        }
        if needs_refill {
            self.refill_below(new.prefix.clone(), below);
        }
        self.descriptions.0.insert(new.prefix.clone(), (version, new));
        (self.plan.descriptions, self.plan.is_due) = (Some(Descriptions::default()), true);
        Ok(())
    }

    fn check_hidden(&self, table: &TableDescription) -> Result<(), SinkError> {
        HiddenColumns::new(&self.config.format(), table)
            .check(table, "publish only the other tables and reset the sink")
    }

    /// Replaces tables that have lost rows or values in the destination.
    pub(super) fn refill(&mut self, prefixes: BTreeSet<String>) -> Result<(), SinkError> {
        if prefixes.is_empty() {
            return Ok(());
        }
        for prefix in prefixes {
            self.refill_below(prefix, WHOLE_LOG);
        }
        // The rows have the newest shape, so the masks must be checked against that.
        self.load_records()
    }

    /// Publishes nothing before the present end of the log. The destination may accept only the newest rows.
    pub(super) fn skip_older_states(&mut self) -> Result<(), SinkError> {
        self.migrated_at = self.migrated_at.max(sources(&self.ctx)?.settled_end().unwrap_or(Lsn::ZERO));
        Ok(())
    }

    fn refill_below(&mut self, prefix: String, below: Lsn) {
        self.misalign();
        self.plan.has_refill = true;
        // With an empty log, every row is about to arrive with the seed.
        let below = if self.reached.lsn == Lsn::ZERO && self.are_rows_due() { Lsn::ZERO } else { below };
        self.push(Operation::Refill { prefix, below }, self.reached.lsn);
    }

    /// Withdraws the planned publication.
    fn postpone(&mut self) {
        self.plan.publishable = None;
        self.unpublished_from = Some(Lsn::ZERO);
    }

    fn misalign(&mut self) {
        (self.alignment, self.plan.is_due) = (Alignment::Mixed, true);
        self.unpublished_from.get_or_insert(self.reached.lsn);
    }

    fn push(&mut self, operation: Operation, lsn: Lsn) {
        if let Operation::Row(key, value) = &operation {
            self.plan.bytes += key.len() + value.as_ref().map_or(0, Bytes::len);
        }
        self.plan.bytes += size_of::<Operation>();
        self.plan.operations.push(operation);
        self.plan.is_due = true;
        self.unpublished_from.get_or_insert(lsn);
    }

    fn current_records(&self) -> Result<Vec<SourceRecord>, SinkError> {
        let mut records = sources(&self.ctx)?.current_records();
        records.retain(|record| record.source == self.name);
        Ok(records)
    }

    /// Returns the descriptions that the tree has now, which may be ahead of the sink's.
    pub(super) fn newest_descriptions(&self) -> Result<Vec<TableDescription>, SinkError> {
        let records =
            self.current_records()?.into_iter().filter(|record| record.kind == SourceRecordKind::Description);
        Ok(records.filter_map(|record| TableDescription::decode(&record.value?)).collect())
    }

    /// Adopts the records that the tree has now, because those of a seed or a snapshot are not in the log.
    fn load_records(&mut self) -> Result<(), SinkError> {
        for record in self.current_records()? {
            match record.kind {
                SourceRecordKind::Site => _ = self.source.observe(&record)?,
                SourceRecordKind::Description => self.describe(&record, WHOLE_LOG)?,
            }
        }
        self.check_writers()
    }

    fn are_rows_due(&self) -> bool {
        self.filled_seed != Some(self.ctx.changes.seeded())
    }

    fn notice_seed(&mut self) -> Result<(), SinkError> {
        let seed = Some(self.ctx.changes.seeded());
        if self.filled_seed != seed && self.loaded_seed != seed {
            self.misalign();
            (self.loaded_seed, self.unpublished_from) = (seed, Some(Lsn::ZERO));
            self.load_records()?;
        }
        Ok(())
    }

    /// Plans a publication at the end of the accepted batches, if that has become possible.
    pub(super) fn advance(&mut self) -> Result<(), SinkError> {
        self.notice_seed()?;
        let has_all_rows = |this: &Self| !this.are_rows_due() && !this.is_refilling && !this.plan.has_refill;
        if self.is_mixed() && has_all_rows(self) && sources(&self.ctx)?.settled_end().is_some() {
            self.load_records()?;
            // The end is read last, so that it follows all rows and records.
            if let Some(end) = sources(&self.ctx)?.settled_end().filter(|_| has_all_rows(self)) {
                (self.alignment, self.plan.is_due) = (Alignment::From(end.get()), true);
            }
        }
        self.check_dead_letters()?;
        self.reach(self.reached.lsn);
        Ok(())
    }

    /// Notes that everything before `lsn` is in the plan.
    fn reach(&mut self, lsn: Lsn) {
        if matches!(self.alignment, Alignment::From(from) if lsn.get() >= from) {
            (self.alignment, self.plan.is_due) = (Alignment::Exact, true);
            self.source.apply_all();
        }
        if self.alignment != Alignment::Exact || self.source.consistency() != Some(true) {
            self.unpublished_from.get_or_insert(lsn);
        } else if lsn >= self.migrated_at && self.unpublished_from.take().is_some() {
            (self.plan.publishable, self.plan.is_due) = (Some(self.plan.operations.len()), true);
        }
    }

    pub(super) fn is_mixed(&self) -> bool {
        self.alignment == Alignment::Mixed
    }

    /// Returns the next transaction's work and progress. Call [`committed`](Self::committed) before taking another one.
    pub(super) fn take_plan(&mut self) -> (Plan, SourceProgress) {
        let mut plan = std::mem::take(&mut self.plan);
        plan.descriptions = plan.descriptions.map(|_| self.descriptions.clone());
        self.is_refilling = plan.has_refill;
        let progress = SourceProgress {
            alignment: self.alignment,
            sites: self.source.to_stored(),
            has_staged_rows: false,
            unpublished_from: self.unpublished_from.map(Lsn::get),
        };
        (plan, progress)
    }

    pub(super) fn committed(&mut self) -> Result<(), SinkError> {
        self.is_refilling = false;
        self.advance()
    }

    /// Explains why changes are staged but not published. Also returns whether that is routine work.
    pub(super) fn obstacle(&self) -> (String, bool) {
        let name = &self.name;
        let table = |state| {
            self.descriptions.iter().find(|table| table.state == state).map(TableDescription::display_name)
        };
        let is_routine = table(TableState::Stale).is_none() && self.source.consistency().is_some();
        let reason = if let Some(table) = table(TableState::Stale) {
            format!(
                "waiting because table {table} was migrated; unless the source resyncs it by itself, run \
                 `tidewire sources resync {name} --table {table}`"
            )
        } else if let Some(table) = table(TableState::Uncopied) {
            format!("waiting until source {name} has copied table {table}")
        } else if self.source.observer.position().is_none() {
            format!("waiting for source {name} to start; check that the tree has a source of that name")
        } else if self.source.consistency().is_none() {
            format!(
                "waiting for source {name} to mark its transactions; it must be a PostgreSQL source, and every node \
                 that has it must be upgraded"
            )
        } else if self.alignment == Alignment::Exact {
            format!("waiting for the rest of a transaction from source {name}")
        } else {
            "staging a snapshot, which becomes visible when it is complete".to_owned()
        };
        (reason, is_routine)
    }
}
