//! [`ColumnGuard`]: halts a sink before it sends a column that its settings may have been meant to hide.
//!
//! That is the case if the settings name a table or a column that has never existed, if a table with hidden columns gains
//! another, if a hidden column or a table with rules is renamed or copied, and if a hidden column is part of a key.

use std::collections::BTreeMap;

use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::feed::{Batch, KeyRange};
use tidewire_core::id::Lsn;
use tidewire_core::sink::SinkContext;
use tidewire_core::tree::SourceRecord;

use super::columns::HiddenColumns;
use super::memory::{ColumnMemory, id_of};
use super::resend;
use super::review::TableReview;
use super::rows::{OTHER_TABLES, RowRedactor};
use crate::event_sink::has_events;
use crate::format::FormatSettings;
use crate::tables::{DescriptionWatch, ParentLink, TableDescription, TableState, descriptions_in};

/// The note with the [`ColumnMemory`].
const NOTE: &str = "columns";

/// Guards one run of a sink. The default lets everything pass.
#[derive(Default)]
pub struct ColumnGuard(Option<Box<ActiveGuard>>);

impl ColumnGuard {
    /// Guards a sink of keys, which must call [`check`](Self::check). If it hides more than before, it gets the affected
    /// rows again. `source` limits it to the tables of one source.
    pub fn of_keys(settings: &FormatSettings, source: Option<&str>, ctx: &SinkContext) -> Self {
        if has_events(ctx) {
            return Self::default();
        }
        if !ctx.changes.has_stream_items() {
            resend::request_rows(settings, ctx);
        }
        let mut guard = Self::new(settings, source, ctx);
        if let Some(active) = &mut guard.0 {
            active.rows = Some(RowRedactor::new(settings, &ctx.changes));
            active.start();
        }
        guard
    }

    /// Guards a sink that reads the descriptions itself, and checks each with [`HiddenColumns::check`]. `delivered` are the
    /// tables as its destination remembers them, which count if the sink has lost its own memory.
    pub fn of_tables(
        settings: &FormatSettings,
        source: Option<&str>,
        ctx: &SinkContext,
        delivered: &[&TableDescription],
    ) -> Self {
        let mut guard = Self::new(settings, source, ctx);
        if let Some(active) = &mut guard.0 {
            for table in delivered {
                if !active.review.memory.knows(table) {
                    active.review.memory.new_columns(table, &HiddenColumns::new(settings, table));
                }
            }
            active.start();
        }
        guard
    }

    fn new(settings: &FormatSettings, source: Option<&str>, ctx: &SinkContext) -> Self {
        if !settings.hides_fields() {
            ctx.findings.set_note(NOTE, None);
            return Self::default();
        }
        Self(Some(Box::new(ActiveGuard::new(settings, source, ctx))))
    }

    /// Notes the shape of rows that follow. The next check reports its problems.
    pub fn describe(&mut self, table: &TableDescription) {
        // The former name of a table has no rows, and no OID.
        let Some(active) = self.0.as_mut().filter(|_| table.oid != 0 || !table.columns.is_empty()) else {
            return;
        };
        active.described.push(table.clone());
        active.is_checked = false;
    }

    /// Call this before sending a row of any table that was [described](Self::describe). It costs nothing unless one
    /// was described since the last call.
    ///
    /// # Errors
    /// Returns a `Config` error, which `on_poison` cannot skip.
    pub fn check_described(&mut self) -> Result<(), SinkError> {
        self.0.as_mut().filter(|active| !active.is_checked).map_or(Ok(()), |active| active.check(None))
    }

    /// Call this before sending any part of a batch.
    ///
    /// # Errors
    /// Returns a `Config` error, which `on_poison` cannot skip. Snapshot rows get a `Transient` error while a seed is
    /// being merged.
    pub fn check(&mut self, batch: &Batch) -> Result<(), SinkError> {
        self.0.as_mut().map_or(Ok(()), |active| active.check(Some(batch)))
    }
}

struct ActiveGuard {
    review: TableReview,
    source: Option<String>,
    ctx: SinkContext,
    watch: DescriptionWatch,
    /// The position of the newest description. No later batch has one.
    described_until: Lsn,
    /// The present ancestors of tables by their prefix. Their rules also apply to older rows.
    ancestries: BTreeMap<String, Vec<ParentLink>>,
    /// The descriptions that the sink has passed in since the last check.
    described: Vec<TableDescription>,
    /// The prefixes of the tables that wait for their first copy.
    uncopied: Vec<String>,
    /// Whether the source has got past describing its tables.
    has_all_tables: bool,
    /// Whether nothing has changed since a check that left no question open.
    is_checked: bool,
    /// An error from the start, which the first check reports.
    failure: Option<SinkError>,
    /// Set for a sink of keys, which may be a plugin that knows nothing of tables.
    rows: Option<RowRedactor>,
    has_forbidden_rows: bool,
    /// Whether this run has let a batch of keys pass, whose commit may still be in flight.
    has_passed: bool,
}

impl ActiveGuard {
    fn new(settings: &FormatSettings, source: Option<&str>, ctx: &SinkContext) -> Self {
        let mut memory = ColumnMemory::decode(ctx.findings.note(NOTE).as_deref());
        // The command creates an instance, whose flag stays set until one of its runs has started.
        let ((site, instance), (own_site, own_instance)) = (memory.halted, place_of(ctx));
        if ctx.restart.is_accepted && site == own_site && instance != own_instance {
            memory.approved.append(&mut memory.waiting);
        }
        ctx.findings.share_notes();
        Self {
            review: TableReview::new(settings, memory),
            source: source.map(str::to_owned),
            ctx: ctx.clone(),
            watch: DescriptionWatch::new(ctx.changes.clone()),
            described_until: Lsn::ZERO,
            ancestries: BTreeMap::new(),
            described: Vec::new(),
            uncopied: Vec::new(),
            has_all_tables: false,
            is_checked: false,
            failure: None,
            rows: None,
            has_forbidden_rows: false,
            has_passed: false,
        }
    }

    /// Learns the columns that the operator sees now. By the first change, they may have been migrated.
    fn start(&mut self) {
        self.failure = self.follow_tree(false).err();
        if self.has_all_tables {
            self.review.close_first_tables();
        }
        self.store();
    }

    fn store(&mut self) {
        self.ctx.findings.set_note(NOTE, Some(&self.review.memory.encode()));
    }

    fn follow_tree(&mut self, is_snapshot: bool) -> Result<(), SinkError> {
        let current = self.watch.changed(is_snapshot)?;
        for (record, table) in &current {
            self.described_until = self.described_until.max(record.lsn);
            if self.is_selected(record, table) {
                self.examine(table)?;
                self.rows.iter_mut().for_each(|rows| rows.describe(table));
                self.ancestries.insert(table.prefix.clone(), table.ancestry.clone());
            }
        }
        if !current.is_empty() {
            self.has_forbidden_rows = self.rows.as_ref().is_some_and(RowRedactor::has_forbidden_rows);
        }
        Ok(())
    }

    fn check(&mut self, batch: Option<&Batch>) -> Result<(), SinkError> {
        self.failure.clone().map_or(Ok(()), Err)?;
        self.follow_tree(batch.is_some_and(|batch| !batch.rows().is_empty()))?;
        // The log can have rows with a column that has been dropped again since.
        let behind = batch.filter(|batch| batch.start().lsn <= self.described_until);
        let logged = behind.zip(self.ctx.changes.sources()).map(|(batch, sources)| sources.records_in(batch));
        let mut tables = descriptions_in(logged.unwrap_or_default())?;
        tables.retain(|(record, table)| self.is_selected(record, table));
        let described = std::mem::take(&mut self.described);
        for mut table in tables.into_iter().map(|(_, table)| table).chain(described) {
            if table.ancestry.is_empty() && batch.is_some() {
                table.ancestry = self.ancestries.get(&table.prefix).cloned().unwrap_or_default();
            }
            self.examine(&table)?;
        }
        if !self.is_checked {
            self.report(batch)?;
        }
        self.has_passed |= self.rows.is_some();
        batch.filter(|_| self.has_forbidden_rows).map_or(Ok(()), |batch| self.check_rows(batch))
    }

    fn is_selected(&self, record: &SourceRecord, table: &TableDescription) -> bool {
        let overlaps =
            |prefix: &String| table.prefix.starts_with(prefix) || prefix.starts_with(&table.prefix);
        self.source.as_ref().is_none_or(|source| *source == record.source)
            && (self.ctx.key_prefixes.is_empty() || self.ctx.key_prefixes.iter().any(overlaps))
    }

    fn examine(&mut self, table: &TableDescription) -> Result<(), SinkError> {
        let hidden = HiddenColumns::new(&self.review.settings, table);
        self.is_checked = false;
        // This cannot wait for a row, because by then the table may have another key than the row has.
        if self.rows.is_some() && !matches!(table.state, TableState::Removed | TableState::LeftOut) {
            hidden.check_key(table, OTHER_TABLES)?;
        }
        match table.state {
            TableState::Uncopied => self.uncopied.push(table.prefix.clone()),
            TableState::Current | TableState::Stale => {
                (self.has_all_tables, self.uncopied) = (true, Vec::new())
            }
            TableState::LeftOut | TableState::Removed => {}
        }
        self.review.examine(table, &hidden)
    }

    /// Returns whether a reference that has not matched yet is a mistake. A new source describes its tables before it
    /// writes a row, but may need several batches for that.
    fn are_references_due(&self, batch: Option<&Batch>) -> Result<bool, SinkError> {
        let view = &self.ctx.changes;
        let mut is_due = self.has_all_tables;
        if let Some(batch) = batch.filter(|_| !is_due) {
            is_due =
                !view.try_decode(batch, batch.start().lsn).map_err(SinkError::unreadable_value)?.is_empty();
        }
        for prefix in &self.uncopied {
            if is_due {
                break;
            }
            let page = view.try_rows_of(&KeyRange::with_prefix(prefix.clone()), Lsn::new(u64::MAX));
            is_due = !page.map_err(SinkError::unreadable_value)?.rows.is_empty();
        }
        Ok(is_due)
    }

    /// Stores the guard's memory, and halts if the operator must decide.
    fn report(&mut self, batch: Option<&Batch>) -> Result<(), SinkError> {
        if self.has_all_tables {
            self.review.close_first_tables();
        }
        let is_final = !self.review.has_unknown_names() || self.are_references_due(batch)?;
        let accept = format!("`tidewire sinks accept {} --tree {}`", self.ctx.sink, self.ctx.tree);
        let halt = self.review.conclude(is_final, &accept);
        if halt.is_some() {
            self.review.memory.halted = place_of(&self.ctx);
        }
        self.store();
        self.is_checked = is_final && halt.is_none();
        match halt {
            None => Ok(()),
            // `sinks accept` ignores the position in the destination, so a run must read that first. Otherwise an
            // exactly-once sink could repeat its last commit.
            Some((_, false)) if self.has_passed => Err(SinkError::new_run("the sink is about to halt")),
            Some((reason, _)) => Err(SinkError::new(SinkErrorKind::Config, reason)),
        }
    }

    /// Halts at a row with a hidden key or a renamed column. The sink itself rejects what is merely not JSON.
    fn check_rows(&mut self, batch: &Batch) -> Result<(), SinkError> {
        let Some(rows) = &mut self.rows else { return Ok(()) };
        let changes =
            self.ctx.changes.try_decode(batch, batch.start().lsn).map_err(SinkError::unreadable_value)?;
        let mut errors = changes.iter().filter_map(|change| rows.apply(change).err());
        errors.find(|error| error.kind() != SinkErrorKind::Record).map_or(Ok(()), Err)
    }
}

/// Identifies the site and the instance of a sink.
fn place_of(ctx: &SinkContext) -> (u32, u64) {
    (id_of(&[ctx.cluster.as_str()]), ctx.instance.get())
}
