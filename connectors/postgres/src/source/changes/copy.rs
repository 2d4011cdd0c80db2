//! Copies tables as events. The stream is sent exactly up to a snapshot, and then the snapshot's rows in key order.
//!
//! Every few seconds, and after an interruption, the copy does the same with a new snapshot, and continues after its last
//! key. The rows before that key have been kept current by the stream. For example, the first turn copies rows 1 to 100,
//! the stream then updates rows 7 and 500, and the next turn copies row 500 with that update.

use tidewire_connectors_base::internal::{
    EventTable, EventTransaction, ExactTable, RowOperation, TableDescription,
};
use tidewire_source::{SourceError, SourcePhase};
use tokio::time::Instant;
use tokio_postgres::types::Type;

use super::sender::EventSender;
use super::stream;
use super::table_copy::TableCopy;
use super::turn::CopyTurn;
use super::watch::FormerName;
use crate::source::Session;
use crate::source::copy::{
    BLOCKED_LIMIT, SHORT_BACKLOG_BYTES, create_slot_sql, process_id, supervise, take_snapshot,
};
use crate::source::position::Lsn;
use crate::source::rows::table_prefix;
use crate::source::snapshot_wait::SNAPSHOT_PROBLEM;
use crate::source::tables::{self, Column, Table, TableName};
use crate::source::wire::{ReplicationConnection, malformed};

const SNAPSHOT_FACTS: &str =
    "SELECT pg_snapshot_xmax(pg_current_snapshot()), (extract(epoch FROM clock_timestamp()) * 1000000)::int8";

/// The name of a table, and the OIDs of its ancestors if it is a partition.
const TABLE_NAME: &str = "
    SELECT nspname, relname, ARRAY(SELECT relid::oid FROM pg_partition_ancestors(c.oid))
    FROM pg_class c JOIN pg_namespace n ON n.oid = relnamespace WHERE c.oid = $1";

/// Returns whether a copy is due, and would not have to hold up the stream to wait for something.
pub(super) async fn can_continue(sender: &mut EventSender<'_>) -> Result<bool, SourceError> {
    let Session { catalog, snapshot_wait, .. } = sender.session;
    if sender.position.copy.is_none() {
        return Ok(false);
    }
    if snapshot_wait.is_blocked(catalog).await? {
        sender.ctx.reporter().set_problem(Some(SNAPSHOT_PROBLEM.to_owned()));
        return Ok(false);
    }
    Ok(!sender.needs.keeps_tables || sender.writer.has_room_for_copy() && !sender.is_any_locked().await?)
}

/// Continues the position's copy for one turn, and creates the slot if it is missing. Returns `false` if open
/// transactions, a lack of slots or an unreadable table prevent that, in which case the stream continues for a while.
pub(super) async fn copy_tables(sender: &mut EventSender<'_>, has_slot: bool) -> Result<bool, SourceError> {
    let (session, reporter) = (sender.session, sender.ctx.reporter());
    let end = session.catalog.log_end().await?;
    if has_slot && end.0.saturating_sub(sender.position.lsn.0) > SHORT_BACKLOG_BYTES {
        Box::pin(stream::follow(sender, Some(end))).await?;
    }
    let began = Instant::now();
    // A migration that this finds needs no second copy.
    Box::pin(sender.list_tables()).await?;
    let mut connection = sender.connect().await?;
    reporter.set_phase(SourcePhase::Snapshot);
    let (pid, blocked) = (process_id(session, &mut connection).await?, sender.ctx.blocked_for(BLOCKED_LIMIT));
    let copy = async {
        let mut turn = CopyTurn::new(session.catalog, &pid).await?;
        let sql = create_slot_sql(session, &pid, has_slot);
        let snapshot = match take_snapshot(session, &mut connection, &reporter, &sql, has_slot).await {
            Err(error) if has_slot && error.is_retryable() => {
                reporter.set_problem(Some(format!(
                    "cannot copy tables without a temporary replication slot: {error}"
                )));
                None
            }
            result => result?,
        };
        let Some(snapshot) = snapshot else { return Ok(false) };
        if has_slot {
            // The transaction keeps the snapshot, and the next turn needs the room for its own slot.
            connection.query(&format!("DROP_REPLICATION_SLOT tidewire_copy_{pid}")).await?;
        }
        if sender.needs.keeps_tables {
            connection.query("SET LOCAL lock_timeout = '2s'").await?;
        }
        // Sorting a large table would delay its first row, and need as much temporary space. The key's index does neither.
        connection.query("SET LOCAL enable_sort = off").await?;
        let facts = connection.query(SNAPSHOT_FACTS).await?;
        let fact =
            |index: usize| facts.get(index).and_then(|text| text.parse::<u64>().ok()).ok_or_else(malformed);
        let transaction =
            EventTransaction { id: fact(0)?, time_us: fact(1)?.cast_signed(), previous_commit: 0 };
        let tables = sender.listing.current_tables(session.catalog).await?;
        let preparation = began.elapsed();
        if has_slot {
            Box::pin(stream::follow(sender, Some(snapshot))).await?;
            reporter.set_phase(SourcePhase::Snapshot);
        }
        if let Some(mut watch) = sender.watch() {
            Box::pin(watch.check_catalog(snapshot)).await?;
        }
        note_first_keys(sender, &tables);
        sender.position.advance(snapshot);
        sender.set_paced(sender.needs.keeps_tables).await;
        sender.push_transaction(transaction, snapshot, 0).await?;
        sender.flush().await?;
        turn.begin(preparation);
        let turn = sender.needs.keeps_tables.then_some(turn);
        send_tables(sender, &mut connection, tables, (snapshot, turn)).await
    };
    let can_continue = supervise(session, &pid, blocked, copy).await?;
    drop(connection);
    sender.flush().await?;
    sender.set_paced(false).await;
    sender.store_tables().map(|()| can_continue)
}

/// Notes the keys of all new tables at once. Otherwise the copy of each would have to store the whole list again.
fn note_first_keys(sender: &mut EventSender<'_>, tables: &[Table]) {
    for table in tables {
        if sender.requests.watched.lacks_key(table.oid)
            && let Some(key) = sender.schemas.key_of(table.oid).map(<[String]>::to_vec)
            && let Some(mut watch) = sender.watch()
        {
            watch.note_key(table.oid, &key);
        }
    }
}

async fn send_tables(
    sender: &mut EventSender<'_>,
    connection: &mut ReplicationConnection,
    tables: Vec<Table>,
    (snapshot, mut turn): (Lsn, Option<CopyTurn<'_>>),
) -> Result<bool, SourceError> {
    let mut stored_at = Instant::now();
    let progress = sender.position.copy.get_or_insert_default();
    let names = || tables.iter().map(|table| (&table.name.schema, &table.name.table, table.oid));
    progress.ends = progress.ends.or(names().min().zip(names().max()).map(|(first, last)| (first.2, last.2)));
    sender.failed_tables.retain(|oid| tables::find(&tables, *oid).is_some());
    let mut ordered = tables.clone();
    ordered.sort_by_key(|table| progress.rank(table.oid));
    for table in &mut ordered {
        let request = sender.requests.tables.get(&table.oid).map_or(0, |listed| listed.request);
        if !sender.position.is_copying(table.oid, request) {
            continue;
        }
        if let Some(denial) = table.denial.filter(|_| sender.watch.is_some()) {
            postpone(sender, table, &denial);
            continue;
        }
        if !sender.needs.is_exact {
            add_generated_columns(sender.session, table).await?;
        } else if let Some(turn) = &mut turn
            && turn.is_over(&mut sender.writer).await?
        {
            // Debezium's format cannot pause here, because it may yet have to mark the previous row as the last.
            return Ok(true);
        }
        let mut copy = TableCopy::new(sender, connection, table);
        match copy.send_rows(snapshot, turn.as_mut(), &mut stored_at).await {
            // A new run would move the position again, so the failures would never count as a problem.
            Err(error) if error.is_retryable() && copy.rows == 0 => {
                // A migration may have overtaken the snapshot, so the first failure is followed by a new one at once.
                let is_first = sender.failed_tables.insert(table.oid);
                if !is_first {
                    postpone(sender, table, &error);
                }
                return Ok(is_first);
            }
            Ok(false) => return Ok(true),
            result => _ = result?,
        }
        sender.failed_tables.remove(&table.oid);
    }
    // A block is only cut before a row, so the last row is still at hand, even if empty tables have followed it.
    sender.mark_last(RowOperation::CopyLast);
    close_former_names(sender, &tables).await?;
    (sender.position.served, sender.position.copy) = (sender.position.begun(), None);
    sender.position.plan_copy(&sender.requests, false);
    sender.ctx.reporter().set_table(None);
    sender.clear_problem();
    Ok(sender.failed_tables.is_empty())
}

/// Reports a table that cannot be copied. If the source copies by itself, the table then waits behind the others.
fn postpone(sender: &mut EventSender<'_>, table: &Table, error: &dyn std::fmt::Display) {
    sender.failed_tables.insert(table.oid);
    // Rights can change without a migration.
    sender.listing.forget_tables();
    sender.ctx.reporter().set_problem(Some(format!("cannot copy table {}: {error}", table.name)));
    if let Some(mut watch) = sender.watch()
        && let Some(progress) = &mut watch.position.copy
    {
        progress.finished = progress.rank(table.oid);
        progress.leave_table();
        watch.request_copy(table.oid, &table.name);
    }
}

/// Tells receivers to delete the rows that they have under the names of dropped and renamed tables.
async fn close_former_names(sender: &mut EventSender<'_>, published: &[Table]) -> Result<(), SourceError> {
    let due = sender.position.served + 1..=sender.position.begun();
    let (watched, mut names) = (&sender.requests.watched, sender.requests.watched.former_names.clone());
    // A name that is in use again is closed by the copy of its new table.
    let used =
        || published.iter().map(|table| &table.name).chain(watched.tables.values().map(|table| &table.name));
    names.retain(|former| due.contains(&former.request) && used().all(|name| *name != former.name));
    for FormerName { oid, name, .. } in names {
        let row = sender.session.catalog.query(TABLE_NAME, &[(&oid, Type::OID)]).await?.pop();
        // A table that has only left the publication keeps its rows, unless its root or its partitions now send them.
        let is_sent = |ancestors: Vec<u32>| {
            let is_above = |table: &Table| {
                table.ancestry.iter().any(|link| link.bound.is_some() && link.parent_oid == Some(oid))
            };
            published.iter().any(|table| ancestors.contains(&table.oid) || is_above(table))
        };
        if row.is_some_and(|row| {
            name == TableName { schema: row.get(0), table: row.get(1) } && !is_sent(row.get(2))
        }) {
            continue;
        }
        let renamed_to =
            tables::find(published, oid).map(|now| format!("{}.{}", now.name.schema, now.name.table));
        let prefix = table_prefix("", &name.schema, &name.table);
        let table = EventTable {
            database: sender.schemas.database.clone(),
            description: TableDescription {
                schema: name.schema,
                name: name.table,
                prefix,
                ..Default::default()
            },
            exact: Some(ExactTable { renamed_to, ..ExactTable::default() }),
            ..EventTable::default()
        };
        let place = sender.reserve_place();
        sender.push_closing(&table, place);
    }
    Ok(())
}

/// Adds the generated columns, which Debezium copies although the stream lacks them, unless a column list applies.
/// They lack `is_generated`, which tells them from the published ones.
async fn add_generated_columns(session: Session<'_>, table: &mut Table) -> Result<(), SourceError> {
    let sql = "
        SELECT attname, atttypid, atttypmod, attnum FROM pg_attribute
        WHERE attrelid = $1 AND attgenerated <> '' AND NOT attisdropped AND has_column_privilege($1, attnum, 'SELECT')
        AND NOT EXISTS (SELECT FROM pg_publication_rel JOIN pg_publication p ON p.oid = prpubid
                        WHERE pubname = $2 AND prrelid = $1 AND prattrs IS NOT NULL)";
    let publication = &session.config.publication;
    for row in session.catalog.query(sql, &[(&table.oid, Type::OID), (publication, Type::TEXT)]).await? {
        let (name, type_oid, modifier, number) = (row.get(0), row.get(1), row.get(2), row.get(3));
        if let Err(place) = table.columns.binary_search_by_key(&number, |column| column.number) {
            table.columns.insert(place, Column { name, type_oid, modifier, number, ..Column::default() });
        }
    }
    Ok(())
}
