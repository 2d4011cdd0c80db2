//! [`Statements`]: runs SQL within time limits, and without waiting where the result is not needed.

use std::sync::Arc;
use std::time::Duration;

use tidewire_connectors_base::internal::time_limit;
use tidewire_core::error::{SinkError, SinkErrorKind};
use tidewire_core::sink::Publication;
use tokio_postgres::Row;
use tokio_postgres::types::{ToSql, Type};

use crate::Connection;
use crate::sink::chunk::Cells;
use crate::sink::errors::{Step, failed, misconfigured};
use crate::sink::pipeline::Pipeline;
use crate::sink::table::Table;
use crate::sink::within;

/// The size of the rows in one statement or one result. Larger ones are no faster.
pub(super) const PAGE_BYTES: usize = 2 << 20;
pub(super) const PAGE_ROWS: usize = 10_000;

pub(super) type Parameters<'a> = &'a [(&'a (dyn ToSql + Sync), Type)];

/// A statement that takes one array for each column of its rows.
pub(super) struct RowStatement {
    pub(super) sql: String,
    pub(super) width: usize,
    pub(super) array_type: Type,
    /// What the operator should do if PostgreSQL rejects a row.
    pub(super) advice: String,
}

pub(super) struct Statements {
    pub(super) client: Arc<Connection>,
    pub(super) pipeline: Pipeline,
    timeout: Duration,
    publication: Publication,
}

impl Statements {
    pub(super) fn new(client: Arc<Connection>, timeout: Duration, publication: Publication) -> Self {
        Self { pipeline: Pipeline::new(client.clone(), timeout), client, timeout, publication }
    }

    /// Sends statements without parameters. Their time limit allows for processing `bytes`.
    pub(super) fn send(&mut self, step: Step, sql: String, bytes: usize) {
        let client = self.client.clone();
        self.pipeline.send(step, bytes, async move { client.batch_execute(&sql).await });
    }

    /// Sends the rows in `cells` and empties it, if it has at least `min_bytes`.
    pub(super) async fn send_rows(
        &mut self,
        statement: &Arc<RowStatement>,
        cells: &mut Cells,
        min_bytes: usize,
    ) -> Result<(), SinkError> {
        if cells.size() < min_bytes.max(1) {
            return Ok(());
        }
        let (client, statement, cells) = (self.client.clone(), statement.clone(), std::mem::take(cells));
        self.pipeline.send_checked(Step::Rows, cells.size(), async move {
            let columns = cells.columns(statement.width);
            let mut parameters: Vec<(&(dyn ToSql + Sync), Type)> = Vec::new();
            for column in &columns {
                parameters.push((column, statement.array_type.clone()));
            }
            let Err(error) = client.execute_typed(&statement.sql, &parameters).await else { return Ok(()) };
            match Step::Rows.error(error) {
                // A dead letter would break its transaction, so no record is blamed.
                error if error.kind() == SinkErrorKind::Record => {
                    Err(misconfigured(format!("{error}; {}", statement.advice)))
                }
                error => Err(error),
            }
        });
        while self.pipeline.is_full() {
            self.pipeline.complete().await?;
            self.publication.note_response();
        }
        Ok(())
    }

    /// Waits for all statements that were sent.
    pub(super) async fn finish(&mut self) -> Result<(), SinkError> {
        while !self.pipeline.is_empty() {
            self.pipeline.complete().await?;
        }
        self.publication.note_response();
        Ok(())
    }

    pub(super) async fn query(
        &mut self,
        sql: &str,
        parameters: Parameters<'_>,
    ) -> Result<Vec<Row>, SinkError> {
        self.finish().await?;
        let rows = self.client.query_typed(sql, parameters);
        within(time_limit(self.timeout, PAGE_BYTES), async { rows.await.map_err(failed) }).await
    }

    pub(super) async fn inspect(&mut self, name: &crate::TableName) -> Result<Option<Table>, SinkError> {
        self.finish().await?;
        within(self.timeout, Table::inspect(&self.client, name)).await
    }
}
