//! Copies the tables that the tree does not have yet, from the snapshot of a new replication slot.
//!
//! A snapshot cannot outlive its connection. After a crash, the tables that the position lists are kept, and each other
//! table is cleared and copied from the snapshot of a temporary slot. A table that joins the publication later takes the
//! same path. The position records the snapshot of each table, and the stream skips the table's earlier changes.

use std::borrow::Cow;
use std::hash::{DefaultHasher, Hasher as _};
use std::time::Duration;

use bytes::Bytes;
use tidewire_source::{SourceBatch, SourceContext, SourceError, SourcePhase};

use super::catalog::Table;
use super::fingerprints::{Fingerprint, Fingerprints};
use super::position::{Lsn, Position};
use super::rows::{Field, put_row};
use super::shapes::TableShape;
use super::wire::{self, ReplicationConnection, malformed};
use super::{PATIENCE, Session, report_if_slow, timeline};
use crate::names::quote_identifier;

const LIVENESS_INTERVAL: Duration = Duration::from_secs(2);
/// How long the copy keeps its snapshot while the tree takes no writes. The snapshot holds back vacuum, and its locks
/// block migrations.
const BLOCKED_LIMIT: Duration = Duration::from_secs(if cfg!(test) { 2 } else { 30 });
/// The number and the size of the rows that a comparison reads from the tree at a time.
const PAGE: (usize, usize) = (1_000, 4 << 20);

/// Brings the position up to date with the publication, and returns it.
pub(super) async fn copy_new_tables(
    session: Session<'_>,
    ctx: &mut SourceContext,
    stored: Option<Position>,
    has_slot: bool,
) -> Result<Position, SourceError> {
    let system = session.system;
    let previous = stored.clone().unwrap_or(Position { system, ..Position::default() });
    let mut position = Position { tables: Vec::new(), ..previous.clone() };
    let mut new_tables = Vec::new();
    for table in session.tables {
        let current = table.copied_at(Lsn::default());
        match previous.table(table.oid).filter(|copied| copied.origin == current.origin) {
            Some(copied) if copied.key != current.key => return Err(table.key_changed()),
            Some(copied) => position.tables.push(*copied),
            None => new_tables.push(table),
        }
    }
    check_size(ctx, session.tables)?;
    if stored.is_some() && new_tables.is_empty() {
        if position != previous {
            store(ctx, SourceBatch::new(), &position).await?;
        }
        return Ok(position);
    }

    let (mut connection, pid) = open(session, ctx, stored.as_ref()).await?;
    let blocked = ctx.blocked_for(BLOCKED_LIMIT);
    let copy = async {
        let snapshot =
            begin_snapshot(session, &mut connection, ctx, &create_slot_sql(session, &pid, has_slot)).await?;
        if position.tables.is_empty() {
            position = Position { system, lsn: snapshot, ..Position::default() };
        }
        // The position must stop listing a table before its keys are removed. Storing it without need would count as
        // progress, and a copy that always fails would never back off.
        if stored.is_none() || !has_slot || position.tables != previous.tables {
            store(ctx, SourceBatch::new(), &position).await?;
        }
        let fingerprints = fingerprints_after_copy(&mut connection, ctx, &new_tables).await?;
        timeline::store_fingerprints(ctx, &fingerprints);
        for table in new_tables {
            let last_rows = copy_table(session, &mut connection, ctx, table, None).await?;
            position.tables.push(table.copied_at(snapshot));
            position.tables.sort_by_key(|table| table.oid);
            store(ctx, last_rows, &position).await?;
        }
        Ok(position)
    };
    supervise(session, &pid, blocked, copy).await
}

/// Corrects the keys of the tables whose [revisions](super::revisions) have changed, and writes no others. The stored
/// revisions change last, so an interrupted comparison is repeated.
pub(super) async fn compare_tables(
    session: Session<'_>,
    ctx: &mut SourceContext,
    mut position: Position,
) -> Result<(), SourceError> {
    let revisions = session.catalog.revisions(session.tables).await?;
    let changed = session.revisions.changed_in(&revisions);
    let (mut connection, pid) = open(session, ctx, Some(&position)).await?;
    let blocked = ctx.blocked_for(BLOCKED_LIMIT);
    let compare = async {
        let snapshot =
            begin_snapshot(session, &mut connection, ctx, &create_slot_sql(session, &pid, true)).await?;
        // The position lists the same tables as the session, in the same order.
        for (index, table) in
            session.tables.iter().enumerate().filter(|(_, table)| changed.contains(&table.oid))
        {
            let mut keys = Vec::new();
            let last_rows = copy_table(session, &mut connection, ctx, table, Some(&mut keys)).await?;
            let last_rows = delete_other_keys(ctx, table, keys, last_rows).await?;
            position.tables[index].copied_at = snapshot;
            store(ctx, last_rows, &position).await?;
        }
        let compared: Vec<_> = session.tables.iter().filter(|table| changed.contains(&table.oid)).collect();
        let fingerprints = fingerprints_after_copy(&mut connection, ctx, &compared).await?;
        timeline::store_tables(ctx, &revisions, &fingerprints);
        Ok(())
    };
    supervise(session, &pid, blocked, compare).await
}

/// Returns the stored fingerprints, with those that the snapshot shows for `tables`.
async fn fingerprints_after_copy(
    connection: &mut ReplicationConnection,
    ctx: &SourceContext,
    tables: &[&Table],
) -> Result<Fingerprints, SourceError> {
    let mut fingerprints = timeline::fingerprints(ctx.timeline().unwrap_or_default());
    // The planner overestimates recursive queries, and would compile this one for each table.
    connection.query("SET LOCAL jit = off").await?;
    for table in tables {
        let json = connection
            .query(&TableShape::sql(std::slice::from_ref(*table)))
            .await?
            .pop()
            .ok_or_else(malformed)?;
        fingerprints.replace(table.oid, Fingerprint::new(&table.name, &TableShape::parse(table, &json)?));
    }
    connection.query("SET LOCAL jit TO DEFAULT").await?;
    Ok(fingerprints)
}

/// Opens the connection for a copy. Also returns the ID of its server process.
async fn open(
    session: Session<'_>,
    ctx: &mut SourceContext,
    position: Option<&Position>,
) -> Result<(ReplicationConnection, String), SourceError> {
    let mut connection = session.open_replication(ctx, position).await?;
    ctx.reporter().set_phase(SourcePhase::Snapshot);
    let timeout = session.config.timeout.get();
    let pid = tokio::time::timeout(timeout, connection.query("SELECT pg_backend_pid()")).await;
    let pid = pid.map_err(|_| super::timed_out(timeout))??.pop().ok_or_else(malformed)?;
    Ok((connection, pid))
}

/// Runs `copy`, unless its server process ends or the tree stays `blocked`.
async fn supervise<T>(
    session: Session<'_>,
    pid: &str,
    blocked: impl Future<Output = ()>,
    copy: impl Future<Output = Result<T, SourceError>>,
) -> Result<T, SourceError> {
    tokio::select! {
        biased;
        error = watch_process(session, pid) => Err(error),
        // The next run starts once the tree has stored the batches that are queued.
        () = blocked => Err(SourceError::retry(
            "the copy has released its snapshot because the tree took no writes, and starts over with the unfinished table",
        )),
        result = copy => result,
    }
}

fn create_slot_sql(session: Session<'_>, pid: &str, has_slot: bool) -> String {
    if has_slot {
        return format!(
            "CREATE_REPLICATION_SLOT tidewire_copy_{pid} TEMPORARY LOGICAL pgoutput (SNAPSHOT 'use')"
        );
    }
    // Standbys can keep a copy of such a slot. The timeline decides whether the source may continue there.
    let failover = if session.catalog.has_failover_slots() { ", FAILOVER" } else { "" };
    let slot = quote_identifier(&session.config.slot);
    format!("CREATE_REPLICATION_SLOT {slot} LOGICAL pgoutput (SNAPSHOT 'use'{failover})")
}

/// Fails before the copy if the position would outgrow its limit later.
fn check_size(ctx: &SourceContext, tables: &[Table]) -> Result<(), SourceError> {
    // This leaves room for a partial transaction.
    const RESERVE: usize = 32;
    let tables = tables.iter().map(|table| table.copied_at(Lsn(u64::MAX))).collect();
    let largest = Position { tables, ..Position::default() };
    if largest.encode().len() + RESERVE <= ctx.limits().position_bytes {
        return Ok(());
    }
    Err(SourceError::halt(format!(
        "the publication has {} tables, which is too many for one source; divide them among several",
        largest.tables.len()
    )))
}

async fn store(
    ctx: &mut SourceContext,
    mut batch: SourceBatch,
    position: &Position,
) -> Result<(), SourceError> {
    batch.set_position(position.encode());
    if position.partial.is_some() {
        batch.mark_partial();
    }
    ctx.write(batch).await
}

/// Returns when the server process `pid` is gone. The copy itself can have no timeout, because it may wait for locks.
async fn watch_process(session: Session<'_>, pid: &str) -> SourceError {
    loop {
        tokio::time::sleep(LIVENESS_INTERVAL).await;
        match session.catalog.has_process(pid).await {
            Ok(true) => {}
            Ok(false) => return SourceError::retry("PostgreSQL closed the connection during the copy"),
            Err(error) => return error,
        }
    }
}

/// Creates a slot, and starts a transaction that sees exactly what committed before the returned point.
async fn begin_snapshot(
    session: Session<'_>,
    connection: &mut ReplicationConnection,
    ctx: &mut SourceContext,
    create_slot: &str,
) -> Result<Lsn, SourceError> {
    connection.query("BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ").await?;
    let problem = "PostgreSQL cannot take a snapshot until its running write transactions have finished";
    let created = report_if_slow(&ctx.reporter(), PATIENCE, problem, connection.query(create_slot)).await?;
    let snapshot = Lsn::parse(created.get(1).ok_or_else(malformed)?)?;
    session.standbys.wait_for(snapshot).await?;
    // The snapshot waits for running transactions, and one of them may have added and filled a column.
    if session.catalog.tables().await? != session.tables {
        return Err(SourceError::retry("the published tables changed, so the copy starts over"));
    }
    Ok(snapshot)
}

/// Replaces the keys of a table with its rows. Returns the last rows, to be stored with the new position.
///
/// With `compared`, it deletes nothing and writes only the rows that differ. It collects the hashes of all keys there.
async fn copy_table(
    session: Session<'_>,
    connection: &mut ReplicationConnection,
    ctx: &mut SourceContext,
    table: &Table,
    mut compared: Option<&mut Vec<u64>>,
) -> Result<SourceBatch, SourceError> {
    let (layout, limits) = (session.catalog.layout(table, &table.columns).await?, ctx.limits());
    let columns: Vec<_> = table.columns.iter().map(|(name, _)| quote_identifier(name)).collect();
    let sql = format!("COPY (SELECT {} {}) TO STDOUT", columns.join(", "), table.rows);
    let problem = format!("the copy is waiting for a lock on table {}", table.name);
    let reporter = ctx.reporter();
    report_if_slow(&reporter, PATIENCE, &problem, connection.start_copy(&sql, wire::COPY_OUT_RESPONSE))
        .await?;
    if compared.is_none() {
        ctx.delete_prefix(table.prefix.as_bytes()).await?;
    }

    let (mut batch, mut buffer, mut rows) = (SourceBatch::new(), Vec::new(), 0_u64);
    // Silence is no reason to reconnect, because a row filter may have to skip much of a large table.
    let timeout = session.config.timeout;
    let problem = format!("PostgreSQL has sent no rows of table {} for {timeout}", table.name);
    loop {
        let line = match report_if_slow(&reporter, timeout.get(), &problem, connection.reader.next()).await? {
            (wire::COPY_DATA, line) => line,
            (wire::COPY_DONE, _) => break,
            _ => return Err(malformed()),
        };
        let row = parse_line(wire::text(&line)?);
        let (key, value) = (layout.key(&row, &mut buffer)?, layout.value(&row, &mut buffer));
        if let Some(keys) = &mut compared {
            keys.push(hash(&key));
            if ctx.get(&key).await?.is_some_and(|stored| stored.value == value) {
                continue;
            }
        }
        if !limits.has_room(&batch, key.len(), value.len()) {
            reporter.set_position_text(format!("copying {}: {rows} rows", table.name));
            batch.mark_partial();
            ctx.write(std::mem::take(&mut batch)).await?;
        }
        put_row(&mut batch, &limits, key, value)?;
        rows += 1;
    }
    connection.finish_command().await?;
    check_not_rewritten(connection, table).await?;
    tracing::info!(source = ctx.name(), table = table.name, rows, "copied a table from PostgreSQL");
    Ok(batch)
}

fn hash(key: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    hasher.write(key);
    hasher.finish()
}

/// Deletes the keys of `table` whose hashes are not among `kept`. Continues `batch`, and returns the last changes.
async fn delete_other_keys(
    ctx: &mut SourceContext,
    table: &Table,
    mut kept: Vec<u64>,
    mut batch: SourceBatch,
) -> Result<SourceBatch, SourceError> {
    kept.sort_unstable();
    ctx.flush().await?;
    let (limits, mut after) = (ctx.limits(), None::<Bytes>);
    loop {
        let page = ctx.tree().fetch_key_page(table.prefix.as_bytes(), after.as_deref(), PAGE).await?;
        for row in page.rows {
            if kept.binary_search(&hash(&row.key)).is_err() {
                if !limits.has_room(&batch, row.key.len(), 0) {
                    batch.mark_partial();
                    ctx.write(std::mem::take(&mut batch)).await?;
                }
                batch.delete(row.key.clone());
            }
            after = Some(row.key);
        }
        if !page.more {
            return Ok(batch);
        }
        tokio::task::yield_now().await;
    }
}

/// A table that `ALTER TABLE` rewrote after the snapshot appears empty in it. Such a table has a new file.
async fn check_not_rewritten(
    connection: &mut ReplicationConnection,
    table: &Table,
) -> Result<(), SourceError> {
    let (oid, name) = (table.oid, &table.name);
    let sql = format!(
        "SELECT oid FROM pg_class WHERE (oid = {oid} OR oid IN (SELECT relid FROM pg_partition_tree({oid}::oid)))
         AND relfilenode <> pg_relation_filenode(oid)"
    );
    if connection.query(&sql).await?.is_empty() {
        return Ok(());
    }
    Err(SourceError::retry(format!(
        "table {name} was rewritten before it was copied, so its copy starts over"
    )))
}

/// Splits a line of COPY's text format into fields.
pub(super) fn parse_line(line: &str) -> Vec<Field<'_>> {
    let fields = line.strip_suffix('\n').unwrap_or(line).split('\t');
    fields.map(|field| if field == "\\N" { Field::Null } else { Field::Text(unescape(field)) }).collect()
}

fn unescape(field: &str) -> Cow<'_, str> {
    if !field.contains('\\') {
        return Cow::Borrowed(field);
    }
    let (mut text, mut rest) = (String::with_capacity(field.len()), field);
    while let Some((plain, escaped)) = rest.split_once('\\') {
        let mut characters = escaped.chars();
        text.push_str(plain);
        text.extend(characters.next().map(|character| match character {
            'b' => '\x08',
            'f' => '\x0C',
            'n' => '\n',
            'r' => '\r',
            't' => '\t',
            'v' => '\x0B',
            other => other,
        }));
        rest = characters.as_str();
    }
    text.push_str(rest);
    Cow::Owned(text)
}
