//! [`Pool`]: the connections of a PostgreSQL store, each of which serves one request at a time.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_connectors_base::internal::time_limit;
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_site::store::{StoreError, StoreErrorKind};
use tokio::sync::{Notify, OwnedSemaphorePermit, Semaphore, oneshot};
use tokio_postgres::Row;

use super::connection::{Call, Connection, Connector};

/// Enough for the journal, the lease and a checkpoint to run side by side. Connections are opened on demand.
const MAX_CONNECTIONS: usize = 12;

#[derive(Default)]
struct IdleConnections {
    connections: Mutex<Vec<Connection>>,
    added: Notify,
}

impl IdleConnections {
    fn add(&self, connection: Connection) {
        self.connections.lock().push(connection);
        self.added.notify_one();
    }

    fn take(&self) -> Option<Connection> {
        let mut connections = self.connections.lock();
        connections.retain(|connection| !connection.is_closed());
        connections.pop()
    }
}

pub(super) struct Pool {
    connector: Arc<Connector>,
    timeout: Duration,
    permits: Semaphore,
    idle: Arc<IdleConnections>,
    login_turn: Arc<Semaphore>,
    logins: Tasks,
}

impl Pool {
    pub(super) fn new(connector: Connector, timeout: Duration) -> Self {
        Self {
            connector: Arc::new(connector),
            timeout,
            permits: Semaphore::new(MAX_CONNECTIONS),
            idle: Arc::default(),
            login_turn: Arc::new(Semaphore::new(1)),
            logins: Tasks::new(Threads::Spawn),
        }
    }

    /// Runs statements that transfer about `bytes` on one connection, and returns the rows of the last.
    ///
    /// A connection returns to the pool only after a success. If the statement fails, times out or is dropped, the
    /// connection is closed, so that no later statement has to wait behind it.
    pub(super) async fn run(&self, calls: &[Call<'_>], bytes: usize) -> Result<Vec<Row>, StoreError> {
        let attempt = async {
            let _permit = self.permits.acquire().await;
            let mut connection = self.take_or_connect().await?;
            let rows = connection.run(calls).await?;
            self.idle.add(connection);
            Ok(rows)
        };
        let limit = time_limit(self.timeout, bytes);
        let result = tokio::time::timeout(limit, attempt).await.unwrap_or_else(|_| Err(timed_out(limit)));
        // After a restart or a failover, the other connections are dead too, and each would cost another failure.
        result.inspect_err(|_| self.idle.connections.lock().clear())
    }

    /// Checks the server's standbys. Unlike in [`run`](Self::run), an error from the server closes no connection.
    pub(super) async fn replicates_asynchronously(&self) -> Result<bool, StoreError> {
        let attempt = async {
            let _permit = self.permits.acquire().await;
            // The other requests report a failed login, which says nothing about the standbys.
            let connection = self
                .take_or_connect()
                .await
                .map_err(|error| StoreError::new(StoreErrorKind::Unavailable, error.to_string()))?;
            let result = connection.replicates_asynchronously().await;
            self.idle.add(connection);
            result.map_err(StoreError::from)
        };
        tokio::time::timeout(self.timeout, attempt).await.unwrap_or_else(|_| Err(timed_out(self.timeout)))
    }

    /// A login costs as much as hundreds of statements. So only one runs at a time, and each request takes the first
    /// connection that becomes free. Otherwise a burst of reads would delay the lease's renewal.
    async fn take_or_connect(&self) -> Result<Connection, StoreError> {
        loop {
            if let Some(connection) = self.idle.take() {
                return Ok(connection);
            }
            let log_in = async {
                match self.login_turn.clone().acquire_owned().await {
                    Ok(turn) if self.idle.connections.lock().is_empty() => self.log_in(turn).await,
                    _ => Ok(()),
                }
            };
            tokio::select! {
                biased;
                () = self.idle.added.notified() => {}
                result = log_in => result?,
            }
        }
    }

    /// Adds an idle connection. The login outlives its request, or a caller whose attempts are shorter than a login
    /// would never get a connection.
    async fn log_in(&self, turn: OwnedSemaphorePermit) -> Result<(), StoreError> {
        let (connector, idle, limit) = (self.connector.clone(), self.idle.clone(), self.timeout);
        let (sender, outcome) = oneshot::channel();
        self.logins.spawn("postgres login", async move {
            let result = tokio::time::timeout(limit, connector.connect()).await;
            let result = result.unwrap_or_else(|_| Err(timed_out(limit)));
            let _request_gone = sender.send(result.map(|connection| idle.add(connection)));
            drop(turn);
        });
        let interrupted =
            || StoreError::new(StoreErrorKind::Unavailable, "the login to PostgreSQL was interrupted");
        outcome.await.unwrap_or_else(|_| Err(interrupted()))
    }
}

fn timed_out(limit: Duration) -> StoreError {
    StoreError::new(
        StoreErrorKind::Unavailable,
        format!(
            "PostgreSQL did not respond within {} s; check the server and any synchronous standbys",
            limit.as_secs()
        ),
    )
}
