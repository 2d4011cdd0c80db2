//! The start of a run: decides whether the stage can be continued, and finds the tables that have lost rows.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use tidewire_connectors_base::format::RowRedactor;
use tidewire_connectors_base::internal::TableDescription;
use tidewire_core::error::SinkError;
use tidewire_core::feed::Cursor;
use tidewire_core::sink::SinkContext;
use tidewire_core::tree::Consistency;

use super::assembler::Assembler;
use super::attempts::{Attempts, Obstacle, PATIENCE, retrying_halts};
use super::definitions::{COPY_NOTE, missing_labels};
use super::hierarchy::Hierarchy;
use super::replica_role;
use super::run::DatabaseRun;
use super::schema::{SchemaRules, check_empty};
use super::stage::Stage;
use super::start_over;
use super::statements::Statements;
use super::stored::{Alignment, Catalog, OwnedTable, SourceProgress, is_followed};
use super::target::own_rows;
use super::writer::{DatabaseWriter, MAX_DIFFERING_CHECKS, WITHOUT_POLICIES};
use crate::PostgresSinkConfig;
use crate::sink::errors::misconfigured;
use crate::sink::progress::{Progress, to_json};
use crate::sink::session::Session;
use crate::sink::startup::{Destination, open_exclusively};
use crate::sink::table::Table;
use crate::sink::within;

/// The pause between two runs while the sink waits for a migration.
const WAIT_INTERVAL: Duration = Duration::from_secs(1);

/// Returns why a sink cannot build on the stored progress. `is_own` says whether this instance of it has stored that.
pub(super) fn snapshot_reason(
    stored: Option<&SourceProgress>,
    is_own: bool,
    is_new: bool,
) -> Option<&'static str> {
    match stored {
        Some(_) if is_own => None,
        Some(stored) if !is_new => {
            // The position at which the rows become exact refers to the former owner's log.
            (stored.alignment != Alignment::Exact).then_some("the sink has inherited an unfinished snapshot")
        }
        _ => Some("a sink for a whole database starts from a snapshot"),
    }
}

/// Starts a run. Returns it with the position to resume from, if the destination has one.
pub(in crate::sink) async fn resume(
    config: &PostgresSinkConfig,
    ctx: &SinkContext,
    attempts: &Attempts,
) -> Result<(DatabaseRun, Option<Cursor>), SinkError> {
    if ctx.log.identity().consistency != Consistency::Causal || !ctx.log.interest().is_all() {
        return Err(misconfigured("source needs a tree with consistency = \"causal\" and without interest"));
    }
    if attempts.state().is_waiting {
        ctx.delay.set_routine("waiting for a migration to complete".to_owned(), PATIENCE);
        tokio::time::sleep(WAIT_INTERVAL).await;
    }
    let (ctx, limit) = (Arc::new(ctx.clone()), config.timeout.get() * 2);
    let (session, destination, from) = within(limit, open_exclusively(config, &ctx)).await?;
    let Destination { table: stage, identity, mut progress, loss } = destination;
    let catalog = identity.catalog.map(|catalog| *catalog).unwrap_or_default();
    let mut writer = within(limit, new_writer(config, &ctx, session, catalog, attempts)).await?;
    open_stage(&mut writer, stage).await?;
    let committed = progress.position_of(ctx.instance).map(|kept| kept.position);
    let is_starting_over = committed.is_none() && ctx.is_new && ctx.restart.is_from_snapshot;
    let settings = (
        config.source.clone().unwrap_or_default(),
        config.exclude_fields.clone(),
        config.mask_fields.clone(),
    );
    let stored = progress.source.as_ref().filter(|_| loss.is_none());
    let has_changed = writer.catalog.settings != settings || writer.catalog.table_rules != config.tables;
    let reason = snapshot_reason(stored, committed.is_some(), ctx.is_new)
        .or(has_changed.then_some("the source or the hidden fields have changed"));
    if is_starting_over {
        ctx.findings.set_note(COPY_NOTE, Some(&format!("{:x}", ctx.instance.get())));
        progress = progress.without_position();
        (writer.catalog.settings, writer.catalog.table_rules) = (settings, config.tables.clone());
        writer.catalog.tables.values_mut().for_each(OwnedTable::start_over);
        writer.stage.clear(&mut writer.statements).await?;
    } else if let Some(reason) = reason {
        // This keeps the effect of `sinks accept`.
        store(&mut writer, &progress, limit).await?;
        return Err(start_over(&ctx, reason));
    }

    let mut source = progress.source.clone().unwrap_or_default();
    if committed.is_some() {
        progress.lease = ctx.epoch.get();
    } else {
        // The position may refer to another log.
        source.unpublished_from = source.unpublished_from.and(Some(0));
    }
    writer.stage.has_rows = source.has_staged_rows;
    let snapshot = committed.and(progress.snapshot());
    let mut assembler = Assembler::new(ctx.clone(), config, (&writer.catalog, &source), (from, snapshot))?;
    assembler.newest_write = committed.and(progress.newest_write);
    examine(&mut writer, &mut assembler, is_starting_over, limit).await?;
    store(&mut writer, &progress, limit).await?;
    if let Some((tenure, watermarks)) =
        ctx.tenure.as_ref().zip(committed.and(progress.owner_record().progress))
    {
        tenure.resume_from(&watermarks);
    }
    Ok((DatabaseRun::new(ctx, assembler, writer, committed)?, committed.and(Some(from))))
}

/// Creates the stage if it is missing. If it is not the known one, the stored OIDs may belong to unrelated tables.
async fn open_stage(writer: &mut DatabaseWriter, mut stage: Option<Table>) -> Result<(), SinkError> {
    if stage.is_none() {
        writer.stage.create(&mut writer.statements);
        stage = writer.statements.inspect(std::slice::from_ref(&writer.session.table)).await?.pop().flatten();
    }
    let oid = stage.map(|stage| stage.oid);
    if std::mem::replace(&mut writer.catalog.stage, oid).is_some_and(|known| Some(known) != oid) {
        writer.catalog.tables.values_mut().for_each(|table| table.identity.oid = 0);
    }
    Ok(())
}

/// Compares the stored state with the tree and the destination, and acts on the obstacles that earlier runs have met.
async fn examine(
    writer: &mut DatabaseWriter,
    assembler: &mut Assembler,
    is_starting_over: bool,
    limit: Duration,
) -> Result<(), SinkError> {
    let (ctx, attempts) = (writer.rules.ctx.clone(), writer.statements.attempts.clone());
    if is_starting_over {
        attempts.clear();
        assembler.begin_snapshot()?;
    }
    assembler.compare_with_tree()?;
    if std::mem::take(&mut attempts.state().is_waiting) {
        assembler.skip_older_states()?;
    }
    if attempts.state().differing_checks >= MAX_DIFFERING_CHECKS {
        // A publication compares the definitions again, even if it has no rows.
        assembler.unpublished_from.get_or_insert(assembler.reached.lsn);
    }
    let tables = assembler.descriptions().iter().cloned().collect();
    let work = async {
        if attempts.has_met(&Obstacle::Label) {
            // A label cannot be used by the transaction that adds it, so this is not part of the publication.
            let newest = assembler.newest_descriptions()?;
            let labels = missing_labels(&mut writer.statements, &writer.rules.format, &newest).await?;
            writer.rules.approve(&mut writer.statements, &labels).await?;
            SchemaRules::migrate(&mut writer.statements, &labels, |_| true);
        }
        examine_tables(writer, tables, limit).await
    };
    let mut lost = retrying_halts(ctx.publication.clone(), Box::pin(work)).await?;
    lost.append(&mut attempts.state().refills);
    assembler.refill(lost)
}

async fn new_writer(
    config: &PostgresSinkConfig,
    ctx: &Arc<SinkContext>,
    session: Session,
    catalog: Catalog,
    attempts: &Attempts,
) -> Result<DatabaseWriter, SinkError> {
    let as_replica = replica_role::find_statement(&session.client, WITHOUT_POLICIES).await?;
    Ok(DatabaseWriter {
        statements: Statements::new(
            session.client.clone(),
            config.timeout.get(),
            ctx.publication.clone(),
            attempts.clone(),
        ),
        rules: SchemaRules {
            ctx: ctx.clone(),
            format: config.format(),
            creates_tables: config.create_tables,
            as_replica,
        },
        redactor: RowRedactor::new(&config.format(), &ctx.changes),
        stage: Stage::new(session.table.clone(), false),
        catalog,
        has_new_catalog: false,
        targets: BTreeMap::new(),
        is_schema_checked: false,
        stored: (0, String::new()),
        session,
    })
}

/// Commits the catalog and the progress, and fences all other processes.
async fn store(writer: &mut DatabaseWriter, progress: &Progress, limit: Duration) -> Result<(), SinkError> {
    writer.statements.finish().await?;
    let identity = writer.identity();
    let epoch = within(limit, writer.session.raise_epoch(&writer.rules.ctx, &identity, progress)).await?;
    writer.stored = (epoch, to_json(progress));
    within(limit, writer.session.commit()).await
}

/// Refuses foreign tables before a long snapshot is staged, and returns the prefixes of the tables that have lost rows.
/// Those keep their old signatures, so that the loss is found again if the run ends before it has staged their rows.
async fn examine_tables(
    writer: &mut DatabaseWriter,
    mut tables: Vec<TableDescription>,
    limit: Duration,
) -> Result<BTreeSet<String>, SinkError> {
    let catalog = &mut writer.catalog;
    catalog.aliases = Hierarchy::read(&mut writer.statements).await?.find_aliases(catalog);
    tables.retain(|table| {
        let owned = catalog.tables.get(&table.prefix);
        owned.map_or(is_followed(table), |owned| {
            !owned.is_replaced || owned.source.is_none() && is_followed(table)
        })
    });
    let names: Vec<String> = tables.iter().map(|table| catalog.name_of(table).to_string()).collect();
    let signatures = writer.rules.signatures(&mut writer.statements, &names).await?;
    let mut changed: Vec<_> = tables.iter().zip(signatures).collect();
    changed.retain(|(table, signature)| {
        catalog
            .tables
            .get(&table.prefix)
            .is_none_or(|owned| owned.signature != *signature || owned.source.is_none())
    });
    let names: Vec<_> = changed.iter().map(|(table, _)| catalog.name_of(table)).collect();
    let found = writer.statements.inspect(&names).await?;
    let (mut lost, mut foreign) = (BTreeSet::new(), Vec::new());
    for ((description, signature), table) in changed.into_iter().zip(found) {
        if let Some(table) = table.as_ref().filter(|table| !writer.owns(description, table.oid)) {
            foreign.push(own_rows(table));
        }
        let Some(owned) = writer.catalog.tables.get_mut(&description.prefix) else { continue };
        if let Some(table) = table.as_ref().filter(|_| owned.source.is_none()) {
            owned.upgrade(description, table);
        }
        match table {
            _ if owned.is_replaced => {}
            Some(table) if within(limit, is_intact(&mut writer.statements, &table, owned)).await? => {
                (owned.identity, owned.signature) =
                    (table.identity(owned.identity.columns.clone()), signature);
            }
            _ if !is_followed(description) => owned.is_replaced = true,
            _ => {
                let table = description.display_name();
                tracing::info!(
                    sink = writer.rules.ctx.sink,
                    table,
                    "a table may have lost rows or values; copying it again"
                );
                lost.insert(description.prefix.clone());
            }
        }
    }
    check_empty(&mut writer.statements, &foreign).await?;
    Ok(lost)
}

/// Returns whether a table still has its rows and columns. `VACUUM FULL` gives it a new file too, but keeps them.
async fn is_intact(
    statements: &mut Statements,
    table: &Table,
    owned: &OwnedTable,
) -> Result<bool, SinkError> {
    let known = &owned.identity;
    // A conversion with `USING` can change every value, even if it keeps the type.
    let is_converted = (table.file != known.file || !table.rewritten_partitions(known).is_empty())
        && owned.columns.iter().any(|written| {
            table
                .columns
                .iter()
                .any(|own| own.number() == written.own_number && own.version != written.own_version)
        });
    let has_columns =
        known.columns.iter().all(|number| table.columns.iter().any(|column| column.number() == number));
    if table.oid != known.oid || is_converted || !has_columns || !table.has_partitions_of(known) {
        return Ok(false);
    }
    let is_emptied = table.file != known.file
        && statements.query(&format!("SELECT FROM {} LIMIT 1", own_rows(table)), &[]).await?.is_empty();
    Ok(!is_emptied
        && !table.has_truncated_partitions(&statements.client, known).await?
        && !table.has_emptied_partitions(&statements.client, known).await?)
}
