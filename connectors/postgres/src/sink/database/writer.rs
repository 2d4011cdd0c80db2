//! [`DatabaseWriter`]: carries out a [`Plan`] in one transaction.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use tidewire_connectors_base::format::RowRedactor;
use tidewire_connectors_base::internal::{HiddenColumns, TableDescription};
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::feed::KeyRange;
use tidewire_core::id::{Lsn, Version};
use tidewire_core::record::Kind;
use tidewire_core::tree::Change;
use tokio_postgres::types::{ToSql, Type};

use super::assembler::{Operation, Plan};
use super::definitions::differences;
use super::hierarchy::Hierarchy;
use super::migration::{Migration, Phase};
use super::schema::{SchemaRules, check_empty};
use super::stage::{Stage, StagedRow};
use super::statements::{PAGE_ROWS, Statements};
use super::stored::{Catalog, OwnedTable, QualifiedName, SourceProgress, is_followed};
use super::target::{Target, own_rows};
use super::{command, sources, start_over};
use crate::marks::Mark;
use crate::sink::errors::{Step, misconfigured};
use crate::sink::progress::{Progress, to_json};
use crate::sink::session::Session;
use crate::sink::table::{Table, TableIdentity};

/// With this setting, a statement fails if a policy would hide rows from it.
pub(super) const WITHOUT_POLICIES: &str = "SET LOCAL row_security = off";
/// An idle sink halts when this many checks in a row find different definitions. The delay lets it hear of a migration
/// that was made in both databases.
pub(super) const MAX_DIFFERING_CHECKS: u8 = 4;

pub(super) struct DatabaseWriter {
    pub(super) session: Session,
    pub(super) statements: Statements,
    pub(super) rules: SchemaRules,
    pub(super) redactor: RowRedactor,
    pub(super) stage: Stage,
    pub(super) catalog: Catalog,
    /// Whether the progress table has an older catalog.
    pub(super) has_new_catalog: bool,
    /// The tables that have been checked in this run, by the prefix of their keys.
    pub(super) targets: BTreeMap<String, Target>,
    /// Whether this run has compared the schema with the current descriptions.
    pub(super) is_schema_checked: bool,
    /// The epoch and the progress that this run has stored last.
    pub(super) stored: (i64, String),
}

/// Returns the rows of a table among sorted rows.
fn rows_of<'a>(rows: &'a [StagedRow], prefix: &str) -> &'a [StagedRow] {
    let rest = &rows[rows.partition_point(|(key, _)| &key[..] < prefix.as_bytes())..];
    &rest[..rest.partition_point(|(key, _)| key.starts_with(prefix.as_bytes()))]
}

impl DatabaseWriter {
    pub(super) async fn commit(
        &mut self,
        plan: Plan,
        mut progress: Progress,
        source: SourceProgress,
    ) -> Result<(), SinkError> {
        let Plan { mut operations, publishable, descriptions, via, .. } = plan;
        let role = self.rules.as_replica.unwrap_or_default();
        self.statements.send(
            Step::Begin,
            format!("{}; {WITHOUT_POLICIES}; {role}", self.session.begin_sql()),
            0,
        );
        if !via.is_empty() && self.session.marks_transactions() {
            self.statements.send(Step::Mark, Mark::Via(via).sql(), 0);
        }
        if let Some(descriptions) = descriptions {
            self.targets.retain(|prefix, target| descriptions.get(prefix) == Some(&target.description));
            (self.catalog.descriptions, self.has_new_catalog) = (descriptions, true);
            self.is_schema_checked = false;
        }
        let later = operations.split_off(publishable.unwrap_or(0));
        if publishable.is_some() {
            if self.stage.has_rows {
                // A process that was replaced must not begin a long publication.
                self.send_progress(None);
            }
            let rows = self.reduce(operations).await?;
            self.publish(rows).await?;
        }
        let rows = self.reduce(later).await?;
        self.stage.put(&mut self.statements, &rows).await?;

        progress.source = Some(SourceProgress { has_staged_rows: self.stage.has_rows, ..source });
        self.send_progress(Some(to_json(&progress)));
        self.commit_with_catalog().await?;
        if publishable.is_some() {
            self.statements.attempts.clear();
        }
        Ok(())
    }

    async fn commit_with_catalog(&mut self) -> Result<(), SinkError> {
        if std::mem::take(&mut self.has_new_catalog) {
            let sql = format!(
                "UPDATE {} SET table_identity = $2::jsonb WHERE table_name = $1",
                self.session.progress_table
            );
            let (name, identity) = (self.session.table.to_string(), to_json(&self.identity()));
            self.statements.query(&sql, &[(&name, Type::TEXT), (&identity, Type::TEXT)]).await?;
        }
        self.statements.send(Step::Commit, "COMMIT".to_owned(), 0);
        self.statements.finish().await
    }

    pub(super) fn identity(&self) -> TableIdentity {
        TableIdentity { catalog: Some(Box::new(self.catalog.clone())), ..TableIdentity::default() }
    }

    /// Checks that the sink's row is as this run has left it, and stores `progress` if there is one.
    fn send_progress(&mut self, progress: Option<String>) {
        let (client, name, (epoch, stored)) =
            (self.session.client.clone(), self.session.table.to_string(), self.stored.clone());
        let sql = if let Some(progress) = &progress {
            self.stored.1.clone_from(progress);
            self.session.store_progress_sql()
        } else {
            self.session.check_progress_sql()
        };
        self.statements.pipeline.send(Step::Position, 0, async move {
            let parameters: [(&(dyn ToSql + Sync), Type); 4] =
                [(&name, Type::TEXT), (&epoch, Type::INT8), (&stored, Type::TEXT), (&progress, Type::TEXT)];
            client.execute_typed(&sql, &parameters[..3 + usize::from(progress.is_some())]).await.map(drop)
        });
    }

    /// Ends the run if a table or the progress has changed. The next run finds out whether rows were lost.
    pub(super) async fn check(&mut self) -> Result<(), SinkError> {
        if self.session.client.is_closed() {
            return Err(SinkError::new_run("PostgreSQL has closed the connection"));
        }
        self.statements.send(
            Step::Begin,
            format!("{}; {WITHOUT_POLICIES}", self.session.client.begin_sql()),
            0,
        );
        self.send_progress(None);
        let prefixes = self.catalog.followed().map(|table| table.prefix.clone()).collect();
        self.check_unchanged(&prefixes, false).await?;
        Box::pin(self.check_definitions()).await?;
        self.statements.send(Step::Commit, "COMMIT".to_owned(), 0);
        self.statements.finish().await
    }

    /// Compares definitions. Signatures leave them out, because they cost too much to read in every transaction.
    async fn check_definitions(&mut self) -> Result<(), SinkError> {
        // While a publication is pending, a table that is not prepared may be about to be migrated.
        let is_idle = self.rules.ctx.publication.unpublished_from().is_none();
        let mut tables = Vec::new();
        for (prefix, owned) in &self.catalog.tables {
            if !owned.is_replaced && (is_idle || self.targets.contains_key(prefix)) {
                tables.extend(self.catalog.descriptions.get(prefix).map(|table| (table, owned.identity.oid)));
            }
        }
        let differing = differences(&mut self.statements, &self.rules, tables).await?;
        let mut problems = Vec::new();
        for (prefix, problem) in differing {
            // The next publication prepares the table again, and halts unless the source has made the same change.
            self.targets.remove(&prefix);
            problems.push(problem);
        }
        let checks = &mut self.statements.attempts.state().differing_checks;
        *checks = if problems.is_empty() { 0 } else { checks.saturating_add(1) };
        if *checks >= MAX_DIFFERING_CHECKS {
            return Err(misconfigured(problems.join("; ")));
        }
        Ok(())
    }

    /// Compares the signatures of the sink's own tables among `prefixes`. A lock keeps them as they are until the commit.
    async fn check_unchanged(&mut self, prefixes: &BTreeSet<String>, locks: bool) -> Result<(), SinkError> {
        let (mut names, mut expected) = (Vec::new(), Vec::new());
        for prefix in prefixes {
            if let Some((table, owned)) =
                self.catalog.descriptions.get(prefix).zip(self.catalog.tables.get(prefix))
                && !owned.is_replaced
            {
                names.push(self.catalog.name_of(table).to_string());
                expected.push(owned.signature.clone());
            }
        }
        if names.is_empty() {
            return Ok(());
        }
        if locks {
            self.lock(&names.join(", "));
        }
        if self.rules.signatures(&mut self.statements, &names).await? != expected {
            return Err(SinkError::new_run("a table has changed"));
        }
        Ok(())
    }

    fn lock(&mut self, names: &str) {
        self.statements.send(Step::Check, format!("LOCK TABLE {names} IN ROW EXCLUSIVE MODE"), 0);
    }

    /// Stages everything up to the last operation that is not a row. Returns the rows after it.
    async fn reduce(&mut self, operations: Vec<Operation>) -> Result<Vec<StagedRow>, SinkError> {
        let mut rows = Vec::new();
        for operation in operations {
            match operation {
                Operation::Row(key, value) => rows.push((key, value)),
                Operation::DeleteRange(range) => {
                    self.stage_rows(std::mem::take(&mut rows)).await?;
                    self.delete_range(&range).await?;
                }
                Operation::Refill { prefix, below } => {
                    self.stage_rows(std::mem::take(&mut rows)).await?;
                    self.refill(prefix, below).await?;
                }
            }
        }
        self.last_changes(rows)
    }

    async fn stage_rows(&mut self, rows: Vec<StagedRow>) -> Result<(), SinkError> {
        let rows = self.last_changes(rows)?;
        self.stage.put(&mut self.statements, &rows).await
    }

    /// Returns the last change of each key in key order, without the hidden fields.
    fn last_changes(&mut self, mut rows: Vec<StagedRow>) -> Result<Vec<StagedRow>, SinkError> {
        rows.reverse();
        rows.sort_by(|a, b| a.0.cmp(&b.0));
        rows.dedup_by(|a, b| a.0 == b.0);
        if !self.redactor.is_empty() {
            for (key, value) in rows.iter_mut().filter_map(|(key, value)| Some((key, value.as_mut()?))) {
                *value = self.redact(key.clone(), value.clone())?;
            }
        }
        Ok(rows)
    }

    fn redact(&mut self, key: Bytes, value: Bytes) -> Result<Bytes, SinkError> {
        let ctx = &self.rules.ctx;
        let row = Change {
            kind: Kind::Set,
            key,
            end_key: None,
            value,
            deadline_ms: None,
            version: Version::default(),
            dot: None,
            lsn: Lsn::ZERO,
            cursor: ctx.checkpoint,
            part: None,
            cross_tree: None,
            merged: None,
        };
        self.redactor.apply(&row).map(|row| row.value.clone()).map_err(|error| {
            if error.kind() != SinkErrorKind::Record {
                return error;
            }
            misconfigured(format!(
                "a row cannot be masked: {error}; correct or resync it, and run {}",
                command(ctx, "reset")
            ))
        })
    }

    /// Stages a delete for every key in a range. Those that were written again since then follow in the log.
    async fn delete_range(&mut self, range: &Change) -> Result<(), SinkError> {
        // This comes first, because the time limit for a page of keys does not allow for removing large staged values.
        let end = range.end_key.as_deref().unwrap_or_default();
        self.stage.delete_range(&mut self.statements, &range.key, end).await?;
        let (ctx, mut after) = (self.rules.ctx.clone(), None);
        loop {
            let keys = sources(&ctx)?.known_keys(range, after.as_deref(), PAGE_ROWS);
            let keys =
                keys.ok_or_else(|| start_over(&ctx, "the tree has forgotten the keys of a truncated table"))?;
            after = keys.last().cloned();
            if after.is_none() {
                return Ok(());
            }
            let rows: Vec<StagedRow> = keys.into_iter().map(|key| (key, None)).collect();
            self.stage.put(&mut self.statements, &rows).await?;
        }
    }

    async fn refill(&mut self, prefix: String, below: Lsn) -> Result<(), SinkError> {
        if let Some(owned) = self.catalog.tables.get_mut(&prefix) {
            (owned.is_replaced, self.has_new_catalog) = (true, true);
        }
        self.targets.remove(&prefix);
        let (ctx, mut rest) = (self.rules.ctx.clone(), Some(KeyRange::with_prefix(prefix)));
        while let Some(keys) = rest.filter(|_| below > Lsn::ZERO) {
            let (view, range) = (ctx.changes.clone(), keys.clone());
            let page = ctx.tasks.blocking(move || view.try_rows_of(&range, below)).await;
            let page = page.and_then(|page| page).map_err(SinkError::unreadable_value)?;
            rest = page.after.map(|after| keys.after(&after));
            let rows = page.rows.into_iter().map(|row| (row.key, row.value)).collect();
            self.stage_rows(rows).await?;
        }
        Ok(())
    }

    /// Applies the stage and then `rows` to the tables. If the stage is empty, the rows bypass it.
    async fn publish(&mut self, mut rows: Vec<StagedRow>) -> Result<(), SinkError> {
        // A dropped partition has no rows to publish, but may have to be detached.
        let is_due = !self.is_schema_checked
            || self.catalog.followed().any(|table| !self.targets.contains_key(&table.prefix));
        let mut located = if is_due { Some(self.locate().await?) } else { None };
        let mut prefixes = BTreeSet::new();
        if self.stage.has_rows {
            self.stage.put(&mut self.statements, &std::mem::take(&mut rows)).await?;
            let all = self.catalog.descriptions.0.keys().map(String::as_str).collect();
            prefixes.extend(self.stage.touched(&mut self.statements, all).await?);
        }
        for table in self.catalog.descriptions.iter() {
            let prefix = &table.prefix;
            if !is_followed(table) && self.catalog.starts_empty(prefix) {
                // The last changes of a removed table are applied, but it is never created or replaced.
                prefixes.remove(prefix);
            } else if !rows_of(&rows, prefix).is_empty()
                || is_followed(table) && !self.targets.contains_key(prefix)
            {
                prefixes.insert(prefix.clone());
            }
        }
        self.check_unchanged(&prefixes, true).await?;
        let new: Vec<_> =
            prefixes.iter().filter(|prefix| !self.targets.contains_key(*prefix)).cloned().collect();
        if located.is_none() && !new.is_empty() {
            located = Some((Hierarchy::read(&mut self.statements).await?, BTreeSet::new()));
        }
        // All deletes come first, so that rows can swap unique values, also between the partitions of a table.
        if let Some(located) = located {
            Box::pin(self.migrate_and_apply(located, &new, &prefixes, &rows)).await?;
        } else {
            self.apply(&prefixes, &rows, false).await?;
            self.apply(&prefixes, &rows, true).await?;
        }
        if self.stage.has_rows {
            self.stage.clear(&mut self.statements).await?;
        }
        Ok(())
    }

    /// Deletes or inserts the staged rows of tables, or their `rows` if the stage is empty.
    async fn apply(
        &mut self,
        prefixes: &BTreeSet<String>,
        rows: &[StagedRow],
        inserts: bool,
    ) -> Result<(), SinkError> {
        let (statements, mut page) = (&mut self.statements, Vec::new());
        loop {
            if self.stage.has_rows {
                page = self.stage.page(statements, prefixes, &page, inserts).await?;
            }
            let rows = if self.stage.has_rows { &page } else { rows };
            for prefix in prefixes {
                if inserts {
                    self.targets[prefix].insert(statements, rows_of(rows, prefix)).await?;
                } else {
                    self.targets[prefix].delete(statements, rows_of(rows, prefix)).await?;
                }
            }
            if page.is_empty() {
                return Ok(());
            }
        }
    }

    /// Returns whether the sink has written a table, possibly before it was renamed in both databases.
    pub(super) fn owns(&self, table: &TableDescription, oid: u32) -> bool {
        let tables = &self.catalog.tables;
        // After a restore of the destination, the OIDs are unknown.
        tables.get(&table.prefix).is_some_and(|owned| owned.identity.oid == 0)
            || tables.values().any(|owned| owned.identity.oid == oid)
    }

    /// Finds the tables in the destination. Also returns the new names of those that the source has renamed.
    async fn locate(&mut self) -> Result<(Hierarchy, BTreeSet<QualifiedName>), SinkError> {
        let hierarchy = Hierarchy::read(&mut self.statements).await?;
        let renamed = hierarchy.hand_over(&mut self.catalog);
        self.catalog.aliases = hierarchy.find_aliases(&self.catalog);
        // A statement for one table also alters its relatives, so they are prepared together.
        self.targets.retain(|_, Target { description, table, .. }| {
            description.ancestry.is_empty()
                && !table.has_children
                && table.name == self.catalog.name_of(description)
        });
        Ok((hierarchy, renamed))
    }

    /// Makes the tables `new` fit their descriptions while it applies the rows of `prefixes`, which include them.
    async fn migrate_and_apply(
        &mut self,
        located: (Hierarchy, BTreeSet<QualifiedName>),
        new: &[String],
        prefixes: &BTreeSet<String>,
        rows: &[StagedRow],
    ) -> Result<(), SinkError> {
        let migration = self.prepare(located, new).await?;
        let mut has_changed =
            SchemaRules::migrate(&mut self.statements, &migration, |phase| phase < Phase::Convert);
        let (emptied, kept): (BTreeSet<_>, BTreeSet<_>) =
            prefixes.iter().cloned().partition(|prefix| self.catalog.starts_empty(prefix));
        for target in emptied.iter().filter_map(|prefix| self.targets.get(prefix)) {
            // Unlike `TRUNCATE`, this leaves the old rows visible to concurrent readers.
            self.statements.send(
                Step::Schema,
                format!("DELETE FROM {}", own_rows(&target.table)),
                migration.bytes,
            );
        }
        self.apply(&kept, rows, false).await?;
        let between = Phase::Convert..Phase::Conform;
        has_changed |=
            SchemaRules::migrate(&mut self.statements, &migration, |phase| between.contains(&phase));
        if has_changed {
            let tables = self.inspect(new).await?;
            self.set_targets(tables);
        }
        self.adopt(new).await?;
        self.apply(prefixes, rows, true).await?;
        if SchemaRules::migrate(&mut self.statements, &migration, |phase| phase >= Phase::Conform) {
            self.locate().await?;
        }
        self.is_schema_checked = true;
        Ok(())
    }

    async fn inspect(
        &mut self,
        prefixes: &[String],
    ) -> Result<Vec<(TableDescription, Option<Table>)>, SinkError> {
        let descriptions: Vec<_> =
            prefixes.iter().map(|prefix| self.catalog.descriptions.0[prefix].1.clone()).collect();
        let names: Vec<_> = descriptions.iter().map(|table| self.catalog.name_of(table)).collect();
        Ok(descriptions.into_iter().zip(self.statements.inspect(&names).await?).collect())
    }

    /// Plans the migration of tables, and gives the existing ones targets that can delete rows before it.
    async fn prepare(
        &mut self,
        located: (Hierarchy, BTreeSet<QualifiedName>),
        prefixes: &[String],
    ) -> Result<Migration, SinkError> {
        let catalog = &self.catalog;
        let mut unlocked: Vec<_> = catalog
            .followed()
            .filter(|table| catalog.starts_empty(&table.prefix))
            .map(|table| catalog.name_of(table).to_string())
            .collect();
        unlocked.retain(|name| located.0.contains(name));
        if !unlocked.is_empty() {
            self.lock(&unlocked.join(", "));
        }
        let (tables, mut foreign) = (self.inspect(prefixes).await?, Vec::new());
        for (description, table) in &tables {
            if table.as_ref().is_some_and(|table| !located.0.contains(&table.name.to_string())) {
                return Err(SinkError::new_run("a table has appeared"));
            }
            foreign.extend(table.as_ref().filter(|table| !self.owns(description, table.oid)).map(own_rows));
        }
        check_empty(&mut self.statements, &foreign).await?;
        let migration = self.rules.plan(&mut self.statements, &self.catalog, located, &tables).await?;
        // Replacing rows must not set off a trigger, and the signatures of these tables have not been read yet.
        if !unlocked.is_empty() {
            self.rules.signatures(&mut self.statements, &unlocked).await?;
        }
        self.set_targets(tables);
        Ok(migration)
    }

    fn set_targets(&mut self, tables: Vec<(TableDescription, Option<Table>)>) {
        let (SchemaRules { ctx, format, .. }, mut marks) = (&self.rules, Vec::new());
        for (description, table) in tables {
            let Some(table) = table else { continue };
            marks.push(Mark::Table { tree: ctx.tree.as_str(), oid: table.oid }.sql());
            let hidden = HiddenColumns::new(format, &description);
            let target =
                Target::new(ctx, &description, table, &hidden, self.catalog.tables.get(&description.prefix));
            self.targets.insert(description.prefix, target);
        }
        if self.session.marks_transactions() {
            self.statements.send(Step::Mark, marks.join("; "), 0);
        }
    }

    /// Records migrated tables as the sink's own.
    async fn adopt(&mut self, prefixes: &[String]) -> Result<(), SinkError> {
        let targets: Option<Vec<&Target>> = prefixes.iter().map(|prefix| self.targets.get(prefix)).collect();
        let targets = targets.ok_or_else(|| SinkError::new_run("a table has changed"))?;
        self.rules.verify(&mut self.statements, &targets).await?;
        let names: Vec<_> = targets.iter().map(|target| target.table.name.to_string()).collect();
        let signatures = self.rules.signatures(&mut self.statements, &names).await?;
        for (Target { description, table, written, .. }, signature) in targets.into_iter().zip(signatures) {
            let owned = OwnedTable {
                identity: table.identity(written.iter().map(|column| column.own_number.clone()).collect()),
                signature,
                is_replaced: false,
                source: Some((description.server, description.oid)),
                ancestry: description.ancestry.clone(),
                columns: written.clone(),
            };
            self.has_new_catalog |=
                self.catalog.tables.insert(description.prefix.clone(), owned.clone()) != Some(owned);
        }
        Ok(())
    }
}
