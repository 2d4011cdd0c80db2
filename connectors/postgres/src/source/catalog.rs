//! [`Catalog`]: the ordinary connection of a run. It inspects the server, the publication and the slot.

use std::collections::BTreeMap;
use std::time::Duration;

use parking_lot::Mutex;
use postgres_protocol::escape::escape_literal;
use tidewire_connectors_base::internal::{ColumnDescription, Scalar, TypeDescription, TypeKind, ValueKind};
use tidewire_source::SourceError;
use tokio::time::Instant;
use tokio_postgres::types::{ToSql, Type};
use tokio_postgres::{Row, SimpleQueryMessage};

use super::login::SESSION_SETTINGS;
use super::position::{Lsn, Position, fingerprint};
use super::preflight::{REPLICATION_GRANT, check_wal_level};
use super::revisions::{REVISIONS, Revisions};
use super::rows::RowLayout;
use super::shapes::TableShape;
use super::standbys::{Rights, StandbyMode};
use super::tables::{Column, KeyColumn, TABLES, Table};
use super::{
    PostgresSourceConfig, PostgresSourceMode, RESET_ADVICE, connection_error, is_undecodable, server_error,
    timed_out,
};
use crate::connection::{MAY_EMIT_MESSAGES, MAY_LOCK};
use crate::definitions::definitions_sql;
use crate::names::quote_identifier;
use crate::{Connection, Connector};

/// How long to wait for the server process of a previous run to release the slot.
const SLOT_RELEASE_TIME: Duration = Duration::from_secs(3);
const POLL_INTERVAL: Duration = Duration::from_millis(20);

const SERVER: &str = "SELECT current_setting('wal_level'), system_identifier FROM pg_control_system()";

const PUBLICATION: &str =
    "SELECT pubinsert AND pubupdate AND pubdelete AND pubtruncate FROM pg_publication WHERE pubname = $1";

const SLOT: &str = "
    SELECT coalesce(plugin = 'pgoutput' AND database = current_database() AND NOT temporary, false),
           active_pid, coalesce(wal_status = 'lost', false), coalesce(confirmed_flush_lsn, '0/0')::text
    FROM pg_replication_slots WHERE slot_name = $1";

/// Decodes the slot up to its first published transaction or message, without moving it.
const PEEK: &str = "
    SELECT FROM pg_logical_slot_peek_binary_changes($1, NULL, 1, 'proto_version', '1', 'messages', 'true',
                                                    'publication_names', $2) LIMIT 1";

const TYPE: &str = "
    SELECT typbasetype, CASE WHEN typoutput = 'array_out'::regproc THEN typelem ELSE 0::oid END,
           (SELECT ascii(item.typdelim::text) FROM pg_type item WHERE item.oid = t.typelem),
           nspname, typname, typtypmod, typtype = 'e'
    FROM pg_type t JOIN pg_namespace n ON n.oid = typnamespace WHERE t.oid = $1";

pub(super) struct Slot {
    /// Whether it is a permanent `pgoutput` slot of this database.
    pub(super) is_suitable: bool,
    pub(super) active_pid: Option<i32>,
    pub(super) is_lost: bool,
    pub(super) confirmed: Lsn,
}

/// The start of a slot's unread changes.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Backlog {
    Empty,
    Readable,
    Unreadable,
}

pub(super) struct Catalog<'a> {
    client: Connection,
    pub(super) config: &'a PostgresSourceConfig,
    /// The server's version, such as 150004.
    version: i32,
    /// The statement that lets the user replicate, for use in advice.
    pub(super) replication_grant: String,
    /// The types that this run has looked up, by OID and modifier.
    types: Mutex<BTreeMap<(u32, i32), (TypeDescription, ValueKind)>>,
}

impl<'a> Catalog<'a> {
    pub(super) async fn connect(
        connector: &Connector,
        config: &'a PostgresSourceConfig,
    ) -> Result<Self, SourceError> {
        let timeout = config.timeout.get();
        let kept = SESSION_SETTINGS.iter().filter(|(name, _)| *name != "statement_timeout");
        let mut settings: Vec<_> = kept.map(|(name, value)| (*name, (*value).to_owned())).collect();
        // The server has to give up too, because a process that waits for a lock does not notice a closed socket.
        settings.extend([("statement_timeout", timeout.as_millis().to_string()), ("jit", "off".to_owned())]);
        let client = tokio::time::timeout(timeout, connector.connect_with(&settings)).await;
        let client = client.map_err(|_| timed_out(timeout))?.map_err(connection_error)?;
        let mut catalog =
            Self { client, config, version: 0, replication_grant: String::new(), types: Mutex::default() };
        let sql = format!("SELECT current_setting('server_version_num')::int, {REPLICATION_GRANT}");
        let server = catalog.limited(catalog.client.query_typed_one(&sql, &[])).await?;
        (catalog.version, catalog.replication_grant) = (server.get(0), server.get(1));
        if catalog.version < 150_000 {
            return Err(SourceError::halt("the source needs PostgreSQL 15 or later"));
        }
        Ok(catalog)
    }

    /// Returns the OIDs among `tables` that no longer exist.
    pub(super) async fn dropped_among(
        &self,
        tables: impl IntoIterator<Item = u32>,
    ) -> Result<Vec<u32>, SourceError> {
        let oids = tables.into_iter().map(|oid| oid.to_string()).collect::<Vec<_>>().join(",");
        if oids.is_empty() {
            return Ok(Vec::new());
        }
        let sql = format!("SELECT ARRAY(SELECT unnest('{{{oids}}}'::oid[]) EXCEPT SELECT oid FROM pg_class)");
        Ok(self.query_one(&sql).await?.get(0))
    }

    pub(super) fn has_failover_slots(&self) -> bool {
        self.version >= 170_000
    }

    /// Runs a request within the configured timeout.
    async fn limited<T>(
        &self,
        request: impl Future<Output = Result<T, tokio_postgres::Error>>,
    ) -> Result<T, SourceError> {
        let timeout = self.config.timeout.get();
        let result = tokio::time::timeout(timeout, request).await.map_err(|_| timed_out(timeout))?;
        result.map_err(|error| match error.as_db_error() {
            Some(reported) => server_error(reported.code().code(), reported.message()),
            None => connection_error(error.into()),
        })
    }

    pub(super) async fn query(
        &self,
        sql: &str,
        parameters: &[(&(dyn ToSql + Sync), Type)],
    ) -> Result<Vec<Row>, SourceError> {
        self.limited(self.client.run(self.client.query_typed(sql, parameters))).await
    }

    pub(super) async fn query_one(&self, sql: &str) -> Result<Row, SourceError> {
        self.limited(self.client.run(self.client.query_typed_one(sql, &[]))).await
    }

    /// Returns the server's system identifier. With a `position`, it checks that the server can continue from there.
    pub(super) async fn check_server(&self, position: Option<&Position>) -> Result<u64, SourceError> {
        let server = self.query_one(SERVER).await?;
        let (wal_level, system): (&str, u64) = (server.get(0), server.get::<_, i64>(1).cast_unsigned());
        let Some(position) = position else { return Ok(system) };
        check_wal_level(wal_level).map_err(SourceError::retry)?;
        if position.system != system {
            return Err(SourceError::halt(format!(
                "the stored position belongs to another PostgreSQL server; correct url, or {RESET_ADVICE}"
            )));
        }
        let (stored, end) = (position.lsn, self.log_end().await?);
        if stored > end {
            return Err(SourceError::halt(format!(
                "the server's log ends at {end}, before the stored position {stored}, so the database has been \
                 restored from a backup or has failed over to a standby that was behind; {RESET_ADVICE}"
            )));
        }
        Ok(system)
    }

    /// Returns the end of the durable part of the server's log.
    pub(super) async fn log_end(&self) -> Result<Lsn, SourceError> {
        Lsn::parse(self.query_one("SELECT pg_current_wal_flush_lsn()::text").await?.get(0))
    }

    pub(super) async fn standby_mode(&self) -> Result<(StandbyMode, Rights), SourceError> {
        let sql = format!(
            "SELECT current_setting('synchronous_standby_names'), current_setting('application_name'),
                 {MAY_EMIT_MESSAGES}, {MAY_LOCK}"
        );
        let row = self.query_one(&sql).await?;
        Ok((
            StandbyMode::of(row.get(0), row.get(1)),
            Rights { may_emit_messages: row.get(2), may_lock: row.get(3) },
        ))
    }

    /// Waits for the synchronous standbys. Returns a point before which they have the log, and the end of the log.
    ///
    /// Without the right to emit a message, the commit waits for nothing, but the server flushes it a moment later.
    pub(super) async fn confirm_commits(&self, rights: Rights) -> Result<(Lsn, Lsn), SourceError> {
        let write = if rights.may_emit_messages {
            "SELECT pg_logical_emit_message(true, 'tidewire', ''::text)"
        } else {
            "SELECT txid_current()"
        };
        let (timeout, confirm) = (
            self.config.timeout.get(),
            self.client.confirm_commits(write, "pg_current_wal_insert_lsn()", rights.may_lock),
        );
        let result = tokio::time::timeout(timeout, confirm).await.map_err(|_| timed_out(timeout))?;
        let [confirmed, end] = result.map_err(connection_error)?;
        Ok((Lsn::parse(&confirmed)?, Lsn::parse(&end)?))
    }

    /// Makes the server write its log to disk up to `lsn`. Returns the end of the durable part.
    pub(super) async fn flush_log(&self, lsn: Lsn, rights: Rights) -> Result<Lsn, SourceError> {
        let (timeout, mut end) = (self.config.timeout.get(), self.log_end().await?);
        if end < lsn {
            self.confirm_commits(rights).await?;
            end = self.log_end().await?;
        }
        let deadline = Instant::now() + timeout;
        while end < lsn {
            if Instant::now() >= deadline {
                return Err(timed_out(timeout));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
            end = self.log_end().await?;
        }
        Ok(end)
    }

    pub(super) async fn revisions(&self, tables: &[Table]) -> Result<Revisions, SourceError> {
        let oids: Vec<u32> =
            tables.iter().filter(|table| table.problem.is_none()).map(|table| table.oid).collect();
        let rows = self
            .query(REVISIONS, &[(&self.config.publication, Type::TEXT), (&oids, Type::OID_ARRAY)])
            .await?;
        // A source of events copies the table by itself once the partition is logged.
        if self.config.mode == PostgresSourceMode::Rows {
            Revisions::check_logged(&rows)?;
        }
        Ok(Revisions::from_rows(&rows))
    }

    /// Returns the shape of each of `tables`, which must be ordered by OID.
    pub(super) async fn shapes(&self, tables: &[Table]) -> Result<Vec<TableShape>, SourceError> {
        if tables.is_empty() {
            return Ok(Vec::new());
        }
        TableShape::parse(tables, self.query_one(&TableShape::sql(tables)).await?.get(0))
    }

    /// Returns the same hash as [`Table::publication`], even if the publication has no tables.
    pub(super) async fn publication_hash(&self) -> Result<u32, SourceError> {
        let sql = "SELECT concat_ws(' ', oid, pubname) FROM pg_publication WHERE pubname = $1";
        let rows = self.query(sql, &[(&self.config.publication, Type::TEXT)]).await?;
        Ok(rows.first().map_or(0, |row| fingerprint([row.get::<_, &str>(0)])))
    }

    /// Returns the published tables, ordered by OID.
    pub(super) async fn tables(&self) -> Result<Vec<Table>, SourceError> {
        // Not all events have to add up to a table, so an outbox may publish only its inserts.
        self.check_publication(self.config.mode == PostgresSourceMode::Rows).await?;
        self.forget_renamed_types().await?;
        let sql = format!("SELECT *, {} AS definitions FROM ({TABLES}) c ORDER BY oid", definitions_sql());
        let rows = self.query(&sql, &[(&self.config.publication, Type::TEXT)]).await?;
        rows.iter().map(|row| Table::from_row(row, &self.config.key_prefix)).collect()
    }

    /// Checks that the publication exists, and if necessary that it has every kind of change.
    pub(super) async fn check_publication(&self, needs_all_changes: bool) -> Result<(), SourceError> {
        let name = &self.config.publication;
        let rows = self.query(PUBLICATION, &[(name, Type::TEXT)]).await?;
        let problem = match rows.first().map(|row| row.get(0) || !needs_all_changes) {
            None => "does not exist; create it as the tables' owner with CREATE PUBLICATION ... FOR TABLE",
            Some(false) => "leaves out some changes; set publish = 'insert, update, delete, truncate'",
            Some(true) => return Ok(()),
        };
        Err(SourceError::halt(format!("publication {name:?} {problem}, then resume the source")))
    }

    /// Returns whether a migration or the like holds or awaits an exclusive lock on one of `tables`. On newer servers,
    /// [`tables`](Self::tables) would wait for it. Partitions count if one of them has its own generated expression.
    pub(super) async fn is_any_locked(&self, tables: &[Table]) -> Result<bool, SourceError> {
        let sql = "SELECT FROM pg_locks WHERE mode = 'AccessExclusiveLock'
                   AND (relation = ANY ($1) OR ARRAY(SELECT pg_partition_ancestors(relation)::oid) && $2)
                   AND database = (SELECT oid FROM pg_database WHERE datname = current_database())";
        let oids: Vec<u32> = tables.iter().map(|table| table.oid).collect();
        let roots: Vec<u32> = tables
            .iter()
            .filter(|table| table.definitions.values().any(|column| !column.partitions.is_empty()))
            .map(|table| table.oid)
            .collect();
        Ok(!self.query(sql, &[(&oids, Type::OID_ARRAY), (&roots, Type::OID_ARRAY)]).await?.is_empty())
    }

    /// Looks up the types of `columns`.
    pub(super) async fn layout<'t>(
        &self,
        table: &'t Table,
        columns: &[Column],
    ) -> Result<RowLayout<'t>, SourceError> {
        let names = columns.iter().map(|column| column.name.clone());
        let kinds = self.value_kinds(columns).await?;
        RowLayout::new(table, names.zip(kinds).collect())
    }

    /// Returns how the values of `columns` appear in JSON.
    pub(super) async fn value_kinds(&self, columns: &[Column]) -> Result<Vec<ValueKind>, SourceError> {
        let mut kinds = Vec::with_capacity(columns.len());
        for column in columns {
            kinds.push(self.resolve_type(column.type_oid, column.modifier).await?.1);
        }
        Ok(kinds)
    }

    /// Describes `columns` for sinks, without their former names.
    pub(super) async fn describe(&self, columns: &[Column]) -> Result<Vec<ColumnDescription>, SourceError> {
        let mut described = Vec::with_capacity(columns.len());
        for column in columns {
            described.push(ColumnDescription {
                name: column.name.clone(),
                number: column.number,
                later_number: None,
                data_type: self.resolve_type(column.type_oid, column.modifier).await?.0,
                is_required: column.is_required,
                is_generated: column.is_generated,
                former_names: Vec::new(),
            });
        }
        Ok(described)
    }

    /// Adds what the stream does not say about `columns`, from the columns that have their names today.
    pub(super) async fn complete(
        &self,
        table: &Table,
        columns: &mut [ColumnDescription],
    ) -> Result<(), SourceError> {
        let sql = "SELECT attname, attnum, attgenerated <> '' FROM pg_attribute WHERE attrelid = $1";
        for row in self.query(sql, &[(&table.oid, Type::OID)]).await? {
            if let Some(column) = columns.iter_mut().find(|column| column.name == row.get::<_, &str>(0)) {
                (column.number, column.is_generated) = (row.get(1), row.get(2));
            }
        }
        Ok(())
    }

    async fn resolve_type(
        &self,
        oid: u32,
        modifier: i32,
    ) -> Result<(TypeDescription, ValueKind), SourceError> {
        if let Some(known) = self.types.lock().get(&(oid, modifier)) {
            return Ok(known.clone());
        }
        // A type that has been dropped since the change was made is treated as text.
        let Some(row) = self.query(TYPE, &[(&oid, Type::OID)]).await?.pop() else {
            return Ok((TypeDescription::builtin("text", None), ValueKind::Scalar(Scalar::Text)));
        };
        let (kind, value) = match (row.get::<_, u32>(0), row.get::<_, u32>(1)) {
            (base @ 1.., _) => {
                let (base, value) = Box::pin(self.resolve_type(base, row.get(5))).await?;
                (TypeKind::Domain(Box::new(base)), value)
            }
            (_, item @ 1..) => {
                let delimiter = row.get::<_, Option<i32>>(2).and_then(|code| u8::try_from(code).ok());
                let (item, value) = Box::pin(self.resolve_type(item, modifier)).await?;
                (TypeKind::Array(Box::new(item)), ValueKind::array_of(value, delimiter.unwrap_or(b',')))
            }
            _ => {
                (if row.get(6) { TypeKind::Enum } else { TypeKind::Plain }, ValueKind::Scalar(scalar_of(oid)))
            }
        };
        let (schema, name) = (row.get(3), row.get(4));
        let resolved =
            (TypeDescription { schema, name, modifier: (modifier >= 0).then_some(modifier), kind }, value);
        self.types.lock().insert((oid, modifier), resolved.clone());
        Ok(resolved)
    }

    /// Has the user-defined types looked up again if one was renamed. The stream may still need the dropped ones.
    async fn forget_renamed_types(&self) -> Result<(), SourceError> {
        let oids: Vec<u32> = self
            .types
            .lock()
            .iter()
            .filter(|(_, (known, _))| !known.is_builtin())
            .map(|((oid, _), _)| *oid)
            .collect();
        if oids.is_empty() {
            return Ok(());
        }
        let sql = "SELECT t.oid, nspname::text, typname::text FROM pg_type t JOIN pg_namespace n ON n.oid = typnamespace
                   WHERE t.oid = ANY ($1)";
        let rows = self.query(sql, &[(&oids, Type::OID_ARRAY)]).await?;
        let names: BTreeMap<u32, (&str, &str)> =
            rows.iter().map(|row| (row.get(0), (row.get(1), row.get(2)))).collect();
        let mut types = self.types.lock();
        let is_renamed = types.iter().any(|((oid, _), (known, _))| {
            names.get(oid).is_some_and(|name| *name != (known.schema.as_str(), known.name.as_str()))
        });
        if is_renamed {
            types.retain(|(oid, _), _| !names.contains_key(oid));
        }
        Ok(())
    }

    pub(super) async fn slot(&self) -> Result<Option<Slot>, SourceError> {
        let Some(row) = self.query(SLOT, &[(&self.config.slot, Type::TEXT)]).await?.pop() else {
            return Ok(None);
        };
        let confirmed = Lsn::parse(row.get(3))?;
        Ok(Some(Slot { is_suitable: row.get(0), active_pid: row.get(1), is_lost: row.get(2), confirmed }))
    }

    /// Returns the names of all publications of the database.
    pub(super) async fn publications(&self) -> Result<Vec<String>, SourceError> {
        Ok(self.query_one("SELECT ARRAY(SELECT pubname::text FROM pg_publication)").await?.get(0))
    }

    /// Looks for an unread change of `publications` in the slot, which no process may be using.
    pub(super) async fn backlog(&self, publications: &[String]) -> Result<Backlog, SourceError> {
        let names = publications.iter().map(|name| quote_identifier(name)).collect::<Vec<_>>().join(",");
        let parameters: [(&(dyn ToSql + Sync), Type); 2] =
            [(&self.config.slot, Type::NAME), (&names, Type::TEXT)];
        self.limited(async {
            match self.client.run(self.client.query_typed(PEEK, &parameters)).await {
                Ok(rows) if rows.is_empty() => Ok(Backlog::Empty),
                Ok(_) => Ok(Backlog::Readable),
                Err(error) if error.code().is_some_and(|state| is_undecodable(state.code())) => {
                    Ok(Backlog::Unreadable)
                }
                Err(error) => Err(error),
            }
        })
        .await
    }

    /// Returns the slot once no process uses it.
    pub(super) async fn released_slot(&self) -> Result<Option<Slot>, SourceError> {
        let deadline = Instant::now() + SLOT_RELEASE_TIME;
        loop {
            match self.slot().await? {
                Some(Slot { is_suitable: true, active_pid: Some(pid), .. }) if Instant::now() >= deadline => {
                    return Err(SourceError::retry(format!(
                        "replication slot {} is in use by PostgreSQL process {pid}; each source needs its own slot",
                        self.config.slot
                    )));
                }
                Some(Slot { is_suitable: true, active_pid: Some(_), .. }) => {
                    tokio::time::sleep(POLL_INTERVAL).await;
                }
                slot => return Ok(slot),
            }
        }
    }

    /// Waits until the slot is free, checks that it has all changes after `position`, and returns it.
    pub(super) async fn wait_for_slot(
        &self,
        position: Option<&Position>,
    ) -> Result<Option<Slot>, SourceError> {
        let slot = self.released_slot().await?;
        self.check(slot.as_ref(), position).map(|()| slot)
    }

    /// Checks that the slot has all changes after `position`.
    pub(super) async fn check_slot(&self, position: &Position) -> Result<(), SourceError> {
        self.check(self.slot().await?.as_ref(), Some(position))
    }

    pub(super) fn check(&self, slot: Option<&Slot>, position: Option<&Position>) -> Result<(), SourceError> {
        let problem = match (slot, position) {
            (Some(Slot { is_suitable: false, .. }), _) => {
                "belongs to another database or plugin; choose another name for slot".to_owned()
            }
            (Some(Slot { is_lost: true, .. }), _) => format!(
                "was invalidated, probably because it exceeded max_slot_wal_keep_size or idle_replication_slot_timeout; \
                 {RESET_ADVICE}"
            ),
            (None, Some(_)) => format!("no longer exists, so changes may be missing; {RESET_ADVICE}"),
            // The server would silently resume at the slot's position.
            (Some(slot), Some(position)) if slot.confirmed > position.lsn => format!(
                "is at {}, ahead of the stored position {}, so changes may be missing: the tree was restored \
                 from a backup, or something else has used the slot; {RESET_ADVICE}",
                slot.confirmed, position.lsn
            ),
            _ => return Ok(()),
        };
        Err(SourceError::halt(format!("replication slot {} {problem}", self.config.slot)))
    }

    /// Drops the slot, unless it is one that the source cannot have used.
    pub(super) async fn drop_slot(&self) -> Result<(), SourceError> {
        if self.released_slot().await?.is_some_and(|slot| slot.is_suitable) {
            self.query("SELECT pg_drop_replication_slot($1)", &[(&self.config.slot, Type::NAME)]).await?;
        }
        Ok(())
    }

    pub(super) async fn has_process(&self, pid: &str) -> Result<bool, SourceError> {
        Ok(!self
            .query("SELECT FROM pg_stat_activity WHERE pid::text = $1", &[(&pid, Type::TEXT)])
            .await?
            .is_empty())
    }

    /// Waits until queries see the transaction `xid`. The stream can deliver it earlier, for example while its commit
    /// waits for a synchronous standby. A transaction keeps the lock on its own ID until it is visible.
    pub(super) async fn wait_until_visible(&self, xid: u32) -> Result<(), SourceError> {
        let sql = format!("SELECT FROM pg_locks WHERE transactionid = '{xid}' AND mode = 'ExclusiveLock'");
        let deadline = Instant::now() + self.config.timeout.get();
        while !self.query(&sql, &[]).await?.is_empty() {
            if Instant::now() >= deadline {
                return Err(SourceError::retry(format!(
                    "transaction {xid} has committed but is not visible yet; check the synchronous standbys"
                )));
            }
            tokio::time::sleep(POLL_INTERVAL).await;
        }
        Ok(())
    }

    /// Reads the current values of `columns` in the row with the given key. A column that has been dropped is null.
    ///
    /// Also returns a point in the log that is after every change that the values or the absence of the row reflect.
    pub(super) async fn read_row(
        &self,
        table: &Table,
        key: &[&str],
        columns: &[&str],
    ) -> Result<(Lsn, Option<Vec<Option<String>>>), SourceError> {
        let existing = self
            .query("SELECT attname FROM pg_attribute WHERE attrelid = $1", &[(&table.oid, Type::OID)])
            .await?;
        let mut sql = "SELECT true".to_owned();
        for column in columns {
            let exists = existing.iter().any(|row| row.get::<_, &str>(0) == *column);
            sql += &format!(", {}", if exists { quote_identifier(column) } else { "NULL".to_owned() });
        }
        sql += &format!(" {}", table.rows);
        for (KeyColumn { name, sql_type, operator_schema }, text) in table.key.iter().zip(key) {
            let (name, text) = (quote_identifier(name), escape_literal(text));
            sql += &format!(" AND {name} OPERATOR({operator_schema}.=) {text}::{sql_type}");
        }
        sql += "; SELECT pg_current_wal_insert_lsn()";
        // A simple query returns the same text form as the stream. A cast to text would differ for some types.
        let messages = self.limited(self.client.run(self.client.simple_query(&sql))).await?;
        let mut rows = messages.iter().rev().filter_map(|message| match message {
            SimpleQueryMessage::Row(row) => Some(row),
            _ => None,
        });
        let read_at = Lsn::parse(rows.next().and_then(|row| row.get(0)).unwrap_or_default())?;
        let values =
            rows.next().map(|row| (1..row.len()).map(|index| row.get(index).map(str::to_owned)).collect());
        Ok((read_at, values))
    }
}

/// Returns the mapping for a type that is neither a domain nor an array.
fn scalar_of(type_oid: u32) -> Scalar {
    match Type::from_oid(type_oid) {
        Some(Type::BOOL) => Scalar::Boolean,
        Some(Type::INT2 | Type::INT4 | Type::INT8 | Type::OID | Type::FLOAT4 | Type::FLOAT8) => {
            Scalar::Number
        }
        Some(Type::TIMESTAMP | Type::TIMESTAMPTZ) => Scalar::Timestamp,
        Some(Type::JSON | Type::JSONB) => Scalar::Json,
        _ => Scalar::Text,
    }
}
