//! [`Pool`]: the connections of a PostgreSQL store, each of which runs one statement at a time.

use std::time::Duration;

use parking_lot::Mutex;
use tidewire_site::store::{StoreError, StoreErrorKind};
use tokio::sync::{Notify, Semaphore};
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
    returned: Notify,
    connecting: Semaphore,
}

impl Pool {
    pub(super) fn new(connector: Connector, timeout: Duration) -> Self {
        Self {
            connector,
            timeout,
            permits: Semaphore::new(MAX_CONNECTIONS),
            idle: Mutex::default(),
            returned: Notify::new(),
            connecting: Semaphore::new(1),
        }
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
            let connection = self.take_or_connect().await?;
            let rows = connection.run(query, parameters).await?;
            self.idle.lock().push(connection);
            self.returned.notify_one();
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

    /// A login costs as much as hundreds of statements. So only one request logs in at a time, and the others take the
    /// first connection that becomes free. Otherwise the burst of reads in a takeover would delay the lease's renewal.
    async fn take_or_connect(&self) -> Result<Connection, StoreError> {
        loop {
            if let Some(connection) = self.take_idle() {
                return Ok(connection);
            }
            tokio::select! {
                biased;
                () = self.returned.notified() => {}
                _turn = self.connecting.acquire() => match self.take_idle() {
                    Some(connection) => return Ok(connection),
                    None => return Box::pin(self.connector.connect()).await,
                },
            }
        }
    }

    fn take_idle(&self) -> Option<Connection> {
        let mut idle = self.idle.lock();
        idle.retain(|connection| !connection.is_closed());
        idle.pop()
    }
}
