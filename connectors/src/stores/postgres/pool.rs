//! [`Pool`]: the connections of a PostgreSQL store, each of which runs one statement at a time.

use std::time::Duration;

use parking_lot::Mutex;
use tidewire_site::store::{StoreError, StoreErrorKind};
use tokio::sync::Semaphore;
use tokio_postgres::Row;
use tokio_postgres::types::ToSql;

use super::connection::{Connection, Connector, Query};
use crate::stores::time_limit;

/// Enough for the journal, the lease and a checkpoint to run side by side. Connections are opened on demand.
const MAX_CONNECTIONS: usize = 12;

pub(super) struct Pool {
    connector: Connector,
    timeout: Duration,
    permits: Semaphore,
    idle: Mutex<Vec<Connection>>,
}

impl Pool {
    pub(super) fn new(connector: Connector, timeout: Duration) -> Self {
        Self { connector, timeout, permits: Semaphore::new(MAX_CONNECTIONS), idle: Mutex::default() }
    }

    /// Runs a statement that transfers about `bytes`.
    ///
    /// A connection returns to the pool only after a success. If the statement fails, times out or is dropped, the
    /// connection is closed, so that no later statement has to wait behind it.
    pub(super) async fn run(
        &self,
        query: Query,
        parameters: &[&(dyn ToSql + Sync)],
        bytes: usize,
    ) -> Result<Vec<Row>, StoreError> {
        let attempt = async {
            let _permit = self.permits.acquire().await;
            let connection = match self.take_idle() {
                Some(connection) => connection,
                None => Box::pin(self.connector.connect()).await?,
            };
            let rows = connection.run(query, parameters).await?;
            self.idle.lock().push(connection);
            Ok(rows)
        };
        let limit = time_limit(self.timeout, bytes);
        let result = tokio::time::timeout(limit, attempt).await.unwrap_or_else(|_| {
            let message = format!("PostgreSQL did not respond within {} s", limit.as_secs());
            Err(StoreError::new(StoreErrorKind::Unavailable, message))
        });
        // After a restart or a failover, the other connections are dead too, and each would cost another failure.
        result.inspect_err(|_| self.idle.lock().clear())
    }

    fn take_idle(&self) -> Option<Connection> {
        let mut idle = self.idle.lock();
        idle.retain(|connection| !connection.is_closed());
        idle.pop()
    }
}
