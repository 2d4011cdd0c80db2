//! Takes the snapshots from which tables are copied or compared.
//!
//! A table that the position does not list is read first, and the stream then skips its earlier changes. For a table that
//! the position lists, those changes are still owed to sinks. So the stream is applied exactly up to the snapshot, and the
//! table is compared there. A snapshot cannot outlive its connection, so after a crash the unfinished tables start over.
//! If open transactions prevent a snapshot, the tables stay due, and the stream starts a new run once those have ended.

pub(super) mod renames;
pub(super) mod table_reader;

use std::time::Duration;

use tidewire_source::{SourceContext, SourceError, SourcePhase, SourceReporter};
use tokio::time::Instant;

use super::compare::Comparison;
use super::drift::{CatalogLook, DriftWatch};
use super::ledger::Ledger;
use super::position::{Lsn, Position};
use super::shapes::TableShape;
use super::snapshot_wait::SNAPSHOT_PROBLEM;
use super::tables::Table;
use super::wire::{ReplicationConnection, malformed};
use super::{PATIENCE, Session, claims, preflight, report_if_slow, stream};
use crate::names::quote_identifier;

const LIVENESS_INTERVAL: Duration = Duration::from_secs(2);
/// How long the copy keeps its snapshot while the tree takes no writes. The snapshot holds back vacuum, and its locks
/// block migrations.
pub(super) const BLOCKED_LIMIT: Duration = Duration::from_secs(if cfg!(test) { 2 } else { 30 });
/// A longer backlog is read before a comparison takes its snapshot, for the same reason.
pub(super) const SHORT_BACKLOG_BYTES: u64 = 16 << 20;
/// How often finished tables are recorded, except before a large one. Each time rewrites the list of all tables.
pub(super) const STORE_INTERVAL: Duration = Duration::from_secs(1);
/// The number of tables whose shapes one query reads.
const SHAPES_AT_ONCE: usize = 50;

/// Copies the tables that the position does not list, and provides the first position.
pub(super) async fn copy_new_tables(
    session: Session<'_>,
    ctx: &mut SourceContext,
    ledger: &mut Ledger,
    has_slot: bool,
) -> Result<(), SourceError> {
    check_size(ctx, session.tables)?;
    let tables: Vec<_> =
        session.tables.iter().filter(|table| ledger.position.table(table.oid).is_none()).collect();
    let can_stream = !ledger.position.tables.is_empty();
    if ledger.has_position && tables.is_empty()
        || can_stream && session.snapshot_wait.is_blocked(session.catalog).await?
    {
        return Ok(());
    }
    let warning = preflight::estimate(session.catalog, (ctx, ledger), &tables).await?;
    let (mut connection, pid) = open(session, ctx, ledger).await?;
    let blocked = ctx.blocked_for(BLOCKED_LIMIT);
    let copy = async {
        let sql = create_slot_sql(session, &pid, has_slot);
        let Some(look) = begin_snapshot(session, &mut connection, ctx, &sql, can_stream).await? else {
            return Ok(());
        };
        if !can_stream {
            ledger.skip_to(look.ended, &tables, session.config.on_transient_row);
        }
        ledger.has_position = true;
        ledger.store(ctx).await?;
        // Another source may have claimed the same keys in the meantime. At least one of the two sees the other's claim.
        ctx.flush().await?;
        let first_copies: Vec<_> =
            tables.iter().copied().filter(|table| !ledger.entry(table).has_shape()).collect();
        claims::keys::check_other_sources(ctx, &first_copies)?;
        ctx.reporter().set_warning(warning);
        let result = read_tables(session, &mut connection, (ctx, ledger), &tables, &look).await;
        finish(ctx, ledger, result).await
    };
    supervise(session, &pid, blocked, copy).await
}

/// Compares the tables that are due for it with the tree.
pub(super) async fn resync_tables(
    session: Session<'_>,
    ctx: &mut SourceContext,
    ledger: &mut Ledger,
) -> Result<(), SourceError> {
    if session.snapshot_wait.is_blocked(session.catalog).await? {
        return Ok(());
    }
    let end = session.catalog.log_end().await?;
    if end.0.saturating_sub(ledger.position.lsn.0) > SHORT_BACKLOG_BYTES {
        Box::pin(stream::follow(session, ctx, ledger, Some(end))).await?;
    }
    let (mut connection, pid) = open(session, ctx, ledger).await?;
    let blocked = ctx.blocked_for(BLOCKED_LIMIT);
    let compare = async {
        let sql = create_slot_sql(session, &pid, true);
        let Some(look) = begin_snapshot(session, &mut connection, ctx, &sql, true).await? else {
            return Ok(());
        };
        Box::pin(stream::follow(session, ctx, ledger, Some(look.ended))).await?;
        ctx.reporter().set_phase(SourcePhase::Snapshot);
        // The same migration may have changed other tables too.
        DriftWatch::default().check_catalog((ctx, ledger), session.catalog, &look).await?;
        ledger.store(ctx).await?;
        let is_due = |table: &&Table| ledger.is_due(table.oid) && table.denial.is_none();
        let tables: Vec<_> = session.tables.iter().filter(is_due).collect();
        ledger.describe(session.catalog, &tables).await?;
        let warning = preflight::estimate(session.catalog, (ctx, ledger), &tables).await?;
        ctx.reporter().set_warning(warning);
        ledger.store(ctx).await?;
        let result = read_tables(session, &mut connection, (ctx, ledger), &tables, &look).await;
        finish(ctx, ledger, result).await
    };
    supervise(session, &pid, blocked, compare).await
}

async fn read_tables(
    session: Session<'_>,
    connection: &mut ReplicationConnection,
    (ctx, ledger): (&mut SourceContext, &mut Ledger),
    tables: &[&Table],
    look: &CatalogLook,
) -> Result<(), SourceError> {
    let mut stored_at = Instant::now();
    for table in tables {
        let index =
            look.shapes.binary_search_by_key(&table.oid, |shape| shape.oid).map_err(|_| malformed())?;
        let mut copied = ledger.entry(table).renewed(&look.shapes[index]);
        if stored_at.elapsed() >= STORE_INTERVAL || copied.estimated_rows >= look.tables.len() as u64 {
            ledger.store(ctx).await?;
            stored_at = Instant::now();
        }
        Comparison::new(session, connection, (ctx, ledger), table).run(&mut copied).await?;
        tracing::info!(source = ctx.name(), table = %table.name, rows = copied.rows, "copied a table from PostgreSQL");
        *ledger.entry(table) = copied;
        let (listed, entry) = (&mut ledger.position.tables, table.copied_at(look.ended));
        match listed.binary_search_by_key(&table.oid, |table| table.oid) {
            Ok(index) => listed[index] = entry,
            Err(index) => listed.insert(index, entry),
        }
    }
    Ok(())
}

/// Records the finished tables, even if another one has failed.
async fn finish(
    ctx: &mut SourceContext,
    ledger: &mut Ledger,
    result: Result<(), SourceError>,
) -> Result<(), SourceError> {
    ledger.store(ctx).await?;
    result?;
    ctx.flush().await?;
    ctx.reporter().set_table(None);
    ctx.reporter().set_warning(None);
    Ok(())
}

/// Opens the connection for a copy. Also returns the ID of its server process.
async fn open(
    session: Session<'_>,
    ctx: &mut SourceContext,
    ledger: &mut Ledger,
) -> Result<(ReplicationConnection, String), SourceError> {
    let mut connection = session.open_replication(ctx, ledger).await?;
    ctx.reporter().set_phase(SourcePhase::Snapshot);
    let pid = process_id(session, &mut connection).await?;
    Ok((connection, pid))
}

pub(super) async fn process_id(
    session: Session<'_>,
    connection: &mut ReplicationConnection,
) -> Result<String, SourceError> {
    let timeout = session.config.timeout.get();
    let pid = tokio::time::timeout(timeout, connection.query("SELECT pg_backend_pid()")).await;
    pid.map_err(|_| super::timed_out(timeout))??.pop().ok_or_else(malformed)
}

/// Runs `copy`, unless its server process ends or the tree stays `blocked`.
pub(super) async fn supervise<T>(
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

pub(super) fn create_slot_sql(session: Session<'_>, pid: &str, has_slot: bool) -> String {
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
    if largest.encode(None).len() + RESERVE <= ctx.limits().position_bytes {
        return Ok(());
    }
    Err(SourceError::halt(format!(
        "the publication has {} tables, which is too many for one source; divide them among several",
        largest.tables.len()
    )))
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

/// Creates a slot, and starts a transaction that sees exactly what committed before the returned point. A source that
/// `can_stream` instead waits only briefly for open transactions, and then gets `None`.
pub(super) async fn take_snapshot(
    session: Session<'_>,
    connection: &mut ReplicationConnection,
    reporter: &SourceReporter,
    create_slot: &str,
    can_stream: bool,
) -> Result<Option<Lsn>, SourceError> {
    let limit_ms = if can_stream { session.snapshot_wait.limit().as_millis() } else { 0 };
    let begin =
        format!("BEGIN READ ONLY ISOLATION LEVEL REPEATABLE READ; SET LOCAL lock_timeout = {limit_ms}");
    connection.query(&begin).await?;
    let began = Instant::now();
    let created = report_if_slow(reporter, PATIENCE, SNAPSHOT_PROBLEM, connection.query(create_slot)).await;
    // Any other error that takes this long is reported once the limit has outgrown it.
    if created.is_err() && can_stream && began.elapsed().as_millis() >= limit_ms {
        return session.snapshot_wait.note_timeout(session.catalog).await.map(|()| None);
    }
    let snapshot = Lsn::parse(created?.get(1).ok_or_else(malformed)?)?;
    session.snapshot_wait.note_success();
    session.standbys.wait_for(snapshot).await?;
    // The planner overestimates recursive queries, and would compile each of them.
    connection.query("SET LOCAL jit = off; SET LOCAL lock_timeout = 0").await?;
    Ok(Some(snapshot))
}

/// Like [`take_snapshot`], but also looks at the catalog.
async fn begin_snapshot(
    session: Session<'_>,
    connection: &mut ReplicationConnection,
    ctx: &mut SourceContext,
    create_slot: &str,
    can_stream: bool,
) -> Result<Option<CatalogLook>, SourceError> {
    let Some(snapshot) = take_snapshot(session, connection, &ctx.reporter(), create_slot, can_stream).await?
    else {
        return Ok(None);
    };
    // The snapshot waits for running transactions, and one of them may have added and filled a column.
    let tables = session.catalog.tables().await?;
    if tables != session.published {
        return Err(SourceError::retry("the published tables changed, so the copy starts over"));
    }
    let mut shapes = Vec::with_capacity(tables.len());
    for part in tables.chunks(SHAPES_AT_ONCE) {
        let json = connection.query(&TableShape::sql(part)).await?.pop().ok_or_else(malformed)?;
        shapes.extend(TableShape::parse(part, &json)?);
    }
    Ok(Some(CatalogLook { began: snapshot, ended: snapshot, tables, shapes }))
}
