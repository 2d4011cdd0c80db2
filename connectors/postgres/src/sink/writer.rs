//! [`TableWriter`]: sends rows and commits to PostgreSQL through prepared statements.

use std::sync::Arc;

use bytes::Bytes;
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::id::{Hlc, Version};
use tokio_postgres::Statement;
use tokio_postgres::error::SqlState;
use tokio_postgres::types::{ToSql, Type};

use super::chunk::{Chunk, Operation, RawValue};
use super::config::PostgresSinkConfig;
use super::errors::{Step, failed, misconfigured};
use super::mapping::ColumnMapping;
use super::pipeline::Pipeline;
use super::progress::{Progress, to_json};
use super::rows::RowEncoder;
use super::session::Session;
use super::table::{SIGNATURE, Table};
use crate::{Connection, PostgresError};

pub(super) struct TableWriter {
    pub(super) session: Session,
    pub(super) encoder: RowEncoder,
    pub(super) pipeline: Pipeline,
    check_table: Statement,
    upsert: Statement,
    delete: Statement,
    list: Statement,
    store_progress: Statement,
    /// The table's signature when the run started.
    signature: String,
    /// The epoch that this run has stored in the progress table.
    epoch: i64,
    in_transaction: bool,
}

impl TableWriter {
    /// Prepares the statements, and tries them without rows to find a missing privilege or index.
    pub(super) async fn prepare(
        session: Session,
        config: &PostgresSinkConfig,
        table: &Table,
        epoch: i64,
    ) -> Result<Self, SinkError> {
        let mapping = ColumnMapping::new(config, table)?;
        let check_table = format!(
            "SELECT 1 / count(*) FROM pg_class c WHERE c.oid = to_regclass($1::text) AND {SIGNATURE} = $2
             /* fails if the table has changed */"
        );
        let prepare = async |sql: String| session.client.prepare(&sql).await.map_err(failed);
        let (check_table, upsert, delete, list, store_progress) = futures::try_join!(
            prepare(check_table),
            prepare(mapping.upsert_sql()),
            prepare(mapping.delete_sql()),
            prepare(mapping.list_sql()),
            prepare(session.store_progress_sql()),
        )?;
        let encoder = RowEncoder::new(config, &mapping);
        for (statement, operation) in
            [(&upsert, Operation::Upsert { is_forced: true }), (&delete, Operation::Delete)]
        {
            let tried =
                execute(&session.client, statement, &Chunk::default(), operation, encoder.width()).await;
            tried.map_err(|error| match error.code() {
                Some(&SqlState::INVALID_COLUMN_REFERENCE) => misconfigured(format!(
                    "column {:?} of table {} needs a primary key or a unique constraint",
                    config.key_column, table.name
                )),
                _ => failed(error),
            })?;
        }
        Ok(Self {
            session,
            encoder,
            pipeline: Pipeline::new(config.timeout.get()),
            check_table,
            upsert,
            delete,
            list,
            store_progress,
            signature: table.signature.clone(),
            epoch,
            in_transaction: false,
        })
    }

    /// Begins a transaction unless one is open. The table's lock keeps it from changing between the check and the commit.
    fn begin(&mut self) {
        if std::mem::replace(&mut self.in_transaction, true) {
            return;
        }
        let table = self.session.table.to_string();
        let sql = format!("{}; LOCK TABLE ONLY {table} IN ROW EXCLUSIVE MODE", self.session.begin_sql());
        let client = self.session.client.clone();
        self.pipeline.send(Step::Begin, 0, async move { client.batch_execute(&sql).await });
        let (client, check) = (self.session.client.clone(), self.check_table.clone());
        let signature = self.signature.clone();
        self.pipeline.send(Step::Begin, 0, async move {
            client.execute(&check, &[&table, &signature]).await.map(drop)
        });
    }

    pub(super) fn send_rows(&mut self, chunk: Chunk) {
        self.begin();
        let (chunk, width) = (Arc::new(chunk), self.encoder.width());
        for operation in Operation::ALL.into_iter().filter(|operation| chunk.has(*operation)) {
            let statement = if operation == Operation::Delete { &self.delete } else { &self.upsert }.clone();
            let (client, chunk) = (self.session.client.clone(), chunk.clone());
            self.pipeline.send(Step::Rows, chunk.bytes(), async move {
                execute(&client, &statement, &chunk, operation, width).await
            });
        }
    }

    pub(super) fn send_commit(&mut self, progress: &Progress) {
        self.begin();
        let (client, store) = (self.session.client.clone(), self.store_progress.clone());
        let (table, epoch, progress) = (self.session.table.to_string(), self.epoch, to_json(progress));
        self.pipeline.send(Step::Position, 0, async move {
            client.execute(&store, &[&table, &epoch, &progress]).await.map(drop)
        });
        let client = self.session.client.clone();
        self.pipeline.send(Step::Commit, 0, async move { client.batch_execute("COMMIT").await });
        self.in_transaction = false;
    }

    /// Returns the next page of the table's keys. Their versions have no origin, which the table does not store.
    pub(super) async fn keys(&mut self, after: Option<&[u8]>) -> Result<Vec<(Bytes, Version)>, SinkError> {
        let rows = self.session.client.query(&self.list, &[&after.map(RawValue)]).await.map_err(|error| {
            // A `Config` error would make the sink skip the removal of stale keys.
            SinkError::new(SinkErrorKind::Destination, PostgresError::from(error).message)
        })?;
        let is_binary = *self.list.columns()[0].type_() == Type::BYTEA;
        let listed = rows.iter().map(|row| {
            let key = if is_binary { row.get(0) } else { row.get::<_, &str>(0).as_bytes() };
            let hlc = Hlc::new(u64::try_from(row.get::<_, i64>(1)).unwrap_or(0));
            (Bytes::copy_from_slice(key), Version { hlc, ..Version::default() })
        });
        Ok(listed.collect())
    }
}

async fn execute(
    client: &Connection,
    statement: &Statement,
    chunk: &Chunk,
    operation: Operation,
    width: usize,
) -> Result<(), tokio_postgres::Error> {
    let parameters = chunk.parameters(operation, width);
    let parameters: Vec<&(dyn ToSql + Sync)> = parameters.iter().map(|parameter| &**parameter as _).collect();
    client.execute(statement, &parameters).await.map(drop)
}
