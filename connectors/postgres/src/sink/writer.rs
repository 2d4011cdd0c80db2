//! [`TableWriter`]: sends rows and commits to PostgreSQL.

use std::sync::Arc;

use bytes::Bytes;
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::id::{Hlc, Version};
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{ToSql, Type};

use super::chunk::{Chunk, Operation, RawValue};
use super::config::PostgresSinkConfig;
use super::errors::{Step, failed, misconfigured};
use super::hidden_rows::HiddenRowProbe;
use super::mapping::ColumnMapping;
use super::pipeline::Pipeline;
use super::progress::{Progress, to_json};
use super::rows::RowEncoder;
use super::session::Session;
use super::table::{FAMILY, Obstacles, Table, TypeKind, signature_sql};
use crate::marks::Mark;
use crate::{Connection, PostgresError};

/// One in this many idle checks looks at the table.
const IDLE_CHECKS_PER_TABLE_CHECK: u64 = 10;

/// The SQL of a run.
struct Statements {
    check_table: String,
    /// Like `check_table`, but ignores new children, which a trigger may have created in the same transaction.
    check_known_partitions: String,
    upsert: String,
    delete: String,
    check_written: String,
    check_deleted: String,
    probe: HiddenRowProbe,
    list: String,
    check_progress: String,
    store_progress: String,
    /// The types of the parameters of `upsert` and `delete`.
    row_types: Vec<Type>,
    key_type: Type,
}

impl Statements {
    fn sql_of(&self, operation: Operation) -> &str {
        if operation == Operation::Delete { &self.delete } else { &self.upsert }
    }

    /// Runs `sql` with the rows of `operation` as its parameters.
    async fn execute(
        &self,
        client: &Connection,
        sql: &str,
        chunk: &Chunk,
        operation: Operation,
        width: usize,
    ) -> Result<(), tokio_postgres::Error> {
        let parameters = chunk.parameters(operation, width);
        let mut typed: Vec<(&(dyn ToSql + Sync), Type)> = Vec::with_capacity(parameters.len());
        for (parameter, sql_type) in parameters.iter().zip(&self.row_types) {
            typed.push((&**parameter, sql_type.clone()));
        }
        client.execute_typed(sql, &typed).await.map(drop)
    }
}

pub(super) struct TableWriter {
    pub(super) session: Session,
    pub(super) encoder: RowEncoder,
    pub(super) pipeline: Pipeline,
    statements: Arc<Statements>,
    /// The table's signature when the run started.
    signature: String,
    has_children: bool,
    pub(super) obstacles: Obstacles,
    /// The epoch that this run has stored in the progress table.
    epoch: i64,
    /// The progress that this run has sent last, as JSON.
    progress: String,
    in_transaction: bool,
    idle_checks: u64,
}

impl TableWriter {
    /// Builds the statements, and tries them without rows to find a missing privilege or index.
    pub(super) async fn prepare(
        session: Session,
        config: &PostgresSinkConfig,
        table: &Table,
        epoch: i64,
        progress: &Progress,
    ) -> Result<Self, SinkError> {
        let mapping = ColumnMapping::new(config, table)?;
        let check = |members: &str| {
            format!(
                "SELECT 1 / count(*) FROM pg_class c WHERE c.oid = to_regclass($1::text) AND {} = $2
                 /* fails if the table has changed */",
                signature_sql(table.has_children.then_some(members), table.obstacles.has_policies)
            )
        };
        let known: Vec<String> = table.partitions.iter().map(|(oid, _)| oid.to_string()).collect();
        let statements = Statements {
            check_table: check(FAMILY),
            check_known_partitions: check(&format!(
                "SELECT c.oid UNION SELECT unnest('{{{}}}'::oid[])",
                known.join(",")
            )),
            upsert: mapping.upsert_sql(),
            delete: mapping.delete_sql(),
            check_written: mapping.check_written_sql(),
            check_deleted: mapping.check_deleted_sql(),
            probe: mapping.hidden_row_probe(),
            list: mapping.list_sql(),
            check_progress: session.check_progress_sql(),
            store_progress: session.store_progress_sql(),
            row_types: mapping.parameter_types(),
            key_type: if mapping.key.kind == TypeKind::Bytes { Type::BYTEA } else { Type::TEXT },
        };
        let encoder = RowEncoder::new(config, &mapping);
        for operation in [Operation::Upsert { is_forced: true }, Operation::Delete] {
            let sql = statements.sql_of(operation);
            let tried =
                statements.execute(&session.client, sql, &Chunk::default(), operation, encoder.width()).await;
            tried.map_err(|error| match error.code() {
                Some(&SqlState::INVALID_COLUMN_REFERENCE) => misconfigured(format!(
                    "column {:?} of table {} needs a primary key or a unique constraint",
                    config.key_column, table.name
                )),
                Some(&SqlState::FEATURE_NOT_SUPPORTED) => misconfigured(format!(
                    "table {} does not allow upserts; replace its INSERT and UPDATE rules with triggers ({})",
                    table.name,
                    PostgresError::from(error)
                )),
                _ => failed(error),
            })?;
        }
        Ok(Self {
            pipeline: Pipeline::new(session.client.clone(), config.timeout.get()),
            session,
            encoder,
            statements: Arc::new(statements),
            signature: table.signature.clone(),
            has_children: table.has_children,
            obstacles: table.obstacles,
            epoch,
            progress: to_json(progress),
            in_transaction: false,
            idle_checks: 0,
        })
    }

    /// Begins a transaction unless one is open. The table's lock keeps it from changing between the check and the commit.
    fn begin(&mut self) {
        if std::mem::replace(&mut self.in_transaction, true) {
            return;
        }
        let table = &self.session.table;
        let sql = format!("{}; LOCK TABLE ONLY {table} IN ROW EXCLUSIVE MODE", self.session.begin_sql());
        let client = self.session.client.clone();
        self.pipeline.send(Step::Begin, 0, async move { client.batch_execute(&sql).await });
        self.send_table_check(|statements| &statements.check_table);
    }

    fn send_table_check(&mut self, sql_of: fn(&Statements) -> &str) {
        let (client, statements) = (self.session.client.clone(), self.statements.clone());
        let (table, signature) = (self.session.table.to_string(), self.signature.clone());
        let in_transaction = self.in_transaction;
        self.pipeline.send(Step::Check, 0, async move {
            let parameters: [(&(dyn ToSql + Sync), Type); 2] =
                [(&table, Type::TEXT), (&signature, Type::TEXT)];
            let check = client.execute_typed(sql_of(&statements), &parameters);
            let checked = if in_transaction { check.await } else { client.run(check).await };
            checked.map(drop)
        });
    }

    pub(super) fn send_rows(&mut self, mut chunk: Chunk) {
        self.begin();
        if !chunk.via.is_empty() && self.session.marks_transactions() {
            let (client, sql) =
                (self.session.client.clone(), Mark::Via(std::mem::take(&mut chunk.via)).sql());
            self.pipeline.send(Step::Mark, 0, async move { client.batch_execute(&sql).await });
        }
        let (chunk, obstacles) = (Arc::new(chunk), self.obstacles);
        if obstacles.may_hide_rows && chunk.has(Operation::Delete) {
            let (client, statements, chunk) =
                (self.session.client.clone(), self.statements.clone(), chunk.clone());
            self.pipeline.send_checked(Step::Probe, chunk.bytes(), async move {
                statements.probe.check(&client, &chunk, &statements.key_type).await
            });
        }
        for operation in Operation::ALL.into_iter().filter(|operation| chunk.has(*operation)) {
            self.send_operation(Step::Rows, &chunk, operation);
            if operation == Operation::Delete && obstacles.has_policies {
                self.send_operation(Step::Deleted, &chunk, operation);
            } else if obstacles.may_skip_rows {
                self.send_operation(Step::Applied, &chunk, operation);
            }
        }
    }

    /// Sends the statement that applies the rows of `operation`, or for another step, the one that checks them.
    fn send_operation(&mut self, step: Step, chunk: &Arc<Chunk>, operation: Operation) {
        let (client, statements) = (self.session.client.clone(), self.statements.clone());
        let (chunk, width) = (chunk.clone(), self.encoder.width());
        self.pipeline.send(step, chunk.bytes(), async move {
            let sql = match operation {
                _ if step == Step::Rows => statements.sql_of(operation),
                Operation::Delete => &statements.check_deleted,
                Operation::Upsert { .. } => &statements.check_written,
            };
            statements.execute(&client, sql, &chunk, operation, width).await
        });
    }

    /// Checks that the database still has the last commit, unless a lost connection or the next commit would tell.
    /// Sometimes checks the table instead, because a truncation would otherwise go unnoticed until the next change.
    pub(super) fn send_idle_check(&mut self) {
        if self.in_transaction {
            return;
        }
        self.idle_checks += 1;
        if self.idle_checks.is_multiple_of(IDLE_CHECKS_PER_TABLE_CHECK) {
            return self.send_table_check(|statements| &statements.check_table);
        }
        if self.session.is_direct {
            return;
        }
        let (client, statements) = (self.session.client.clone(), self.statements.clone());
        let (table, epoch, stored) = (self.session.table.to_string(), self.epoch, self.progress.clone());
        self.pipeline.send(Step::Position, 0, async move {
            let parameters: [(&(dyn ToSql + Sync), Type); 3] =
                [(&table, Type::TEXT), (&epoch, Type::INT8), (&stored, Type::TEXT)];
            client.run(client.execute_typed(&statements.check_progress, &parameters)).await.map(drop)
        });
    }

    pub(super) fn send_commit(&mut self, progress: &Progress) {
        self.begin();
        // A partition is locked only once a row has reached it, so it may have got a trigger since the first check.
        if self.has_children {
            self.send_table_check(|statements| &statements.check_known_partitions);
        }
        let (client, statements) = (self.session.client.clone(), self.statements.clone());
        let (table, epoch, progress) = (self.session.table.to_string(), self.epoch, to_json(progress));
        let stored = std::mem::replace(&mut self.progress, progress.clone());
        self.pipeline.send(Step::Position, 0, async move {
            let parameters: [(&(dyn ToSql + Sync), Type); 4] =
                [(&table, Type::TEXT), (&epoch, Type::INT8), (&stored, Type::TEXT), (&progress, Type::TEXT)];
            client.execute_typed(&statements.store_progress, &parameters).await.map(drop)
        });
        let client = self.session.client.clone();
        self.pipeline.send(Step::Commit, 0, async move { client.batch_execute("COMMIT").await });
        self.in_transaction = false;
    }

    /// Returns the next page of the table's keys. Their versions have no origin, which the table does not store.
    pub(super) async fn keys(&mut self, after: Option<&[u8]>) -> Result<Vec<(Bytes, Version)>, SinkError> {
        let (client, statements, after) = (&self.session.client, &self.statements, after.map(RawValue));
        let parameters: [(&(dyn ToSql + Sync), Type); 1] = [(&after, statements.key_type.clone())];
        let list = client.query_typed(&statements.list, &parameters);
        let rows = if self.in_transaction { list.await } else { client.run(list).await };
        let rows = rows.map_err(|error| {
            // A `Config` error would make the sink skip the removal of stale keys.
            SinkError::new(SinkErrorKind::Destination, PostgresError::from(error).message)
        })?;
        let is_binary = statements.key_type == Type::BYTEA;
        let listed = rows.iter().map(|row| {
            let key = if is_binary { row.get(0) } else { row.get::<_, &str>(0).as_bytes() };
            let hlc = Hlc::new(u64::try_from(row.get::<_, i64>(1)).unwrap_or(0));
            (Bytes::copy_from_slice(key), Version { hlc, ..Version::default() })
        });
        Ok(listed.collect())
    }
}
