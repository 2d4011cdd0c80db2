//! [`ConnectionPool`]: the idle HTTP connections to one node.

use std::collections::VecDeque;
use std::time::Duration;

use axum::body::Body;
use hyper::client::conn::http1::{SendRequest, handshake};
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tidewire_core::tasks::Tasks;
use tokio::time::{Instant, timeout};
use tokio_util::sync::{CancellationToken, DropGuard};

use super::dialer::NodeStream;

/// How long a connection stays usable while idle. The other node closes it after 30 s, and a write that is sent at that
/// moment would have an unknown outcome.
const MAX_IDLE_TIME: Duration = Duration::from_secs(10);
/// A quarter of the connections that the other node accepts.
const MAX_IDLE_CONNECTIONS: usize = 256;
/// How long a connection may take to finish its previous exchange.
const READY_TIMEOUT: Duration = Duration::from_millis(50);

/// An HTTP/1.1 connection to another node. Dropping it closes it, even in the middle of a response.
pub struct NodeConnection {
    pub sender: SendRequest<Body>,
    _close: DropGuard,
}

impl NodeConnection {
    /// Starts the task that drives the connection.
    pub(super) async fn start(stream: Box<dyn NodeStream>, tasks: &Tasks) -> Result<Self, hyper::Error> {
        let (sender, connection) = handshake(TokioIo::new(stream)).await?;
        let close = CancellationToken::new();
        let mut started = Self { sender, _close: close.clone().drop_guard() };
        tasks.spawn("node connection", async move {
            if let Some(Err(error)) = close.run_until_cancelled(connection).await {
                tracing::debug!(%error, "the connection to another node failed");
            }
        });
        started.sender.ready().await?;
        Ok(started)
    }
}

/// Idle connections with the time of their last use, oldest first.
#[derive(Default)]
pub(super) struct ConnectionPool(Mutex<VecDeque<(Instant, NodeConnection)>>);

impl ConnectionPool {
    /// Takes the most recently used connection that is still open.
    pub(super) async fn take(&self) -> Option<NodeConnection> {
        loop {
            let (used_at, mut connection) = self.0.lock().pop_back()?;
            if used_at.elapsed() < MAX_IDLE_TIME
                && matches!(timeout(READY_TIMEOUT, connection.sender.ready()).await, Ok(Ok(())))
            {
                return Some(connection);
            }
        }
    }

    pub(super) fn put(&self, connection: NodeConnection) {
        let mut idle = self.0.lock();
        if idle.len() == MAX_IDLE_CONNECTIONS {
            idle.pop_front();
        }
        idle.push_back((Instant::now(), connection));
    }
}
