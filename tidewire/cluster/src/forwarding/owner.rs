//! [`RemoteOwner`]: another node that owns a cluster, for as long as it does.

use std::fmt;
use std::net::{IpAddr, SocketAddr};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use axum::body::{Body, to_bytes};
use axum::http::header::HOST;
use axum::http::{Request, StatusCode};
use serde::{Deserialize, Serialize};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_site::node::OwnerAddress;
use tokio::sync::Notify;
use tokio::time::{Instant, sleep, sleep_until, timeout, timeout_at};
use tokio_util::sync::CancellationToken;

use super::dialer::{NodeAddress, NodeDialer, NodeStream};
use super::marker::{FORWARDED, Forwarded};
use super::pool::{ConnectionPool, NodeConnection};
use crate::config::hosts::is_loopback;
use crate::status::HealthProblem;

/// How long responses may still arrive from a node that is no longer the owner.
const LAST_RESPONSES: Duration = Duration::from_secs(1);
/// An owner that has sent nothing for this long is probed, and has as long again to answer.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);
/// The number of intervals without any response after which clients stop waiting for an owner.
const MAX_SILENT_INTERVALS: u32 = 5;
/// The maximum size of the response to a probe.
const MAX_PROBE_BYTES: usize = 1024 * 1024;

/// The response of `/readyz`.
#[derive(Debug, Default, Deserialize, Serialize)]
#[serde(default)]
pub struct OwnerReadiness {
    pub ready: bool,
    pub reasons: Vec<String>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub problems: Vec<HealthProblem>,
    /// Only `/readyz?owner` has it, and only in its response to another node.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub redis: Option<RedisListener>,
}

/// The Redis port of a node.
#[derive(Clone, Copy, Debug, Deserialize, Serialize)]
pub struct RedisListener {
    pub address: SocketAddr,
    pub tls: bool,
    /// Whether clients must authenticate.
    pub password: bool,
}

/// The owner of a cluster, with the connections to it.
pub struct RemoteOwner {
    cluster: ClusterId,
    pub(super) node: OwnerAddress,
    dialer: Arc<NodeDialer>,
    pool: ConnectionPool,
    /// Cancelled when the descriptor stops naming this node.
    pub(super) replaced: CancellationToken,
    /// Asks for a new read of the descriptor.
    refresh: Arc<Notify>,
    /// Grows whenever something arrives from the node.
    signs_of_life: AtomicU64,
    /// Held by the one client that probes the node on behalf of all.
    probing: tokio::sync::Mutex<()>,
}

impl fmt::Display for RemoteOwner {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "node {} of {}", self.node.name, self.cluster)?;
        if self.node.url.is_empty() { Ok(()) } else { write!(f, " at {}", self.node.url) }
    }
}

impl RemoteOwner {
    pub(super) fn new(
        cluster: ClusterId,
        node: OwnerAddress,
        dialer: Arc<NodeDialer>,
        refresh: Arc<Notify>,
    ) -> Self {
        Self {
            cluster,
            node,
            dialer,
            pool: ConnectionPool::default(),
            replaced: CancellationToken::new(),
            refresh,
            signs_of_life: AtomicU64::new(0),
            probing: tokio::sync::Mutex::default(),
        }
    }

    pub fn cluster(&self) -> &ClusterId {
        &self.cluster
    }

    /// Returns the error for a client whose request has not been processed, and has the descriptor read again.
    pub fn unavailable(&self, problem: impl fmt::Display) -> Error {
        self.refresh.notify_one();
        Error::new(ErrorKind::Unavailable, format!("the owner, {self}, {problem}"))
    }

    fn address(&self) -> Result<NodeAddress, Error> {
        NodeAddress::parse(&self.node.url)
            .ok_or_else(|| self.unavailable("has no address for other nodes (set site.url on it)"))
    }

    async fn dial(&self, address: &NodeAddress) -> Result<Box<dyn NodeStream>, Error> {
        let connecting = self.replaced.run_until_cancelled(self.dialer.connect(&self.cluster, address));
        let connected = connecting.await.ok_or_else(|| self.unavailable("has been replaced"))?;
        connected.map_err(|cause| {
            self.unavailable(format_args!("is unreachable on port {} ({cause})", address.port))
        })
    }

    /// Returns an HTTP connection that is ready for a request.
    pub async fn connection(&self) -> Result<NodeConnection, Error> {
        if let Some(connection) = self.pool.take().await {
            return Ok(connection);
        }
        let stream = self.dial(&self.address()?).await?;
        let started = NodeConnection::start(stream, &self.dialer.tasks).await;
        started.map_err(|error| self.unavailable(format_args!("closed the connection ({error})")))
    }

    /// Keeps a connection whose response has been read to its end.
    pub fn reuse(&self, connection: NodeConnection) {
        self.pool.put(connection);
    }

    /// Records that something has arrived from the node.
    pub fn heard(&self) {
        self.signs_of_life.fetch_add(1, Ordering::Relaxed);
    }

    /// Asks the node for `/readyz` with this query.
    ///
    /// # Errors
    /// Fails if the node does not answer within `limit`, or does not own the cluster.
    pub async fn readiness(&self, query: &str, limit: Duration) -> Result<OwnerReadiness, Error> {
        let marker = Forwarded { hops: 1, cluster: self.cluster.to_string(), needs_token: false };
        // Every node accepts this host, whatever its `listen.names`.
        let request = Request::get(format!("/readyz?{query}")).header(HOST, "localhost");
        let request = request.header(FORWARDED, marker.to_header()).body(Body::empty());
        let failed =
            |error: &dyn fmt::Display| self.unavailable(format_args!("failed a readiness check ({error})"));
        let exchange = async {
            let request = request.map_err(|error| failed(&error))?;
            let mut connection = self.connection().await?;
            let response = connection.sender.send_request(request).await.map_err(|error| failed(&error))?;
            self.heard();
            if response.status() == StatusCode::MISDIRECTED_REQUEST {
                return Err(
                    self.unavailable("does not serve the site (if this persists, check its site.url)")
                );
            }
            let body = to_bytes(Body::new(response.into_body()), MAX_PROBE_BYTES).await;
            let body = body.map_err(|error| failed(&error))?;
            self.reuse(connection);
            serde_json::from_slice::<OwnerReadiness>(&body).map_err(|error| failed(&error))
        };
        timeout(limit, exchange).await.unwrap_or_else(|_| Err(self.unavailable("does not answer")))
    }

    /// Checks that the node serves the cluster now, and returns its Redis port if it has one.
    pub async fn confirm(&self) -> Result<Option<RedisListener>, Error> {
        let readiness = self.readiness("owner", PROBE_INTERVAL).await?;
        if readiness.ready {
            return Ok(readiness.redis);
        }
        Err(self.unavailable(format_args!("is not ready ({})", readiness.reasons.join(", "))))
    }

    /// Connects to the node's Redis port.
    pub async fn connect_redis(&self, listener: &RedisListener) -> Result<Box<dyn NodeStream>, Error> {
        let http = self.address()?;
        let Some(host) = redis_host(listener.address.ip(), http.host) else {
            return Err(
                self.unavailable("accepts Redis clients only from its own machine (change its listen.redis)")
            );
        };
        self.dial(&NodeAddress { host, port: listener.address.port(), uses_tls: listener.tls }).await
    }

    /// Completes when clients should stop waiting for the node, and returns the reason.
    pub async fn lost(&self) -> &'static str {
        let replaced = async {
            self.replaced.cancelled().await;
            sleep(LAST_RESPONSES).await;
        };
        tokio::select! {
            biased;
            () = replaced => "was replaced",
            () = self.silent() => "stopped answering",
        }
    }

    /// Completes when the node has stopped answering. This covers a paused owner that no standby can replace.
    ///
    /// It counts intervals instead of measuring time, so that a pause of this process is not blamed on the node.
    async fn silent(&self) {
        let mut silent_intervals = 0;
        while silent_intervals < MAX_SILENT_INTERVALS {
            let (before, end) = (self.signs_of_life.load(Ordering::Relaxed), Instant::now() + PROBE_INTERVAL);
            if silent_intervals > 0
                && let Ok(_only_prober) = self.probing.try_lock()
            {
                // Any response counts as a sign of life. Boxed, because most requests never get here.
                let probe = Box::pin(self.confirm());
                if timeout_at(end, probe).await.is_err() {
                    self.refresh.notify_one();
                }
            }
            sleep_until(end).await;
            let has_heard = self.signs_of_life.load(Ordering::Relaxed) != before;
            silent_intervals = if has_heard { 0 } else { silent_intervals + 1 };
        }
    }
}

/// Returns the host at which a Redis port that is bound to `bound` can be reached, given the host of the node's URL.
fn redis_host(bound: IpAddr, url_host: String) -> Option<String> {
    if bound.is_unspecified() {
        return Some(url_host);
    }
    // On another machine, a loopback address would lead to this node's own port.
    (is_loopback(&url_host) || !bound.is_loopback()).then(|| bound.to_string())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_redis_port_on_loopback_is_dialled_only_on_the_same_machine() {
        for (bound, url_host, expected) in [
            ("0.0.0.0", "a.example", Some("a.example")),
            ("10.7.0.11", "a.example", Some("10.7.0.11")),
            ("127.0.0.1", "localhost", Some("127.0.0.1")),
            ("::1", "127.0.0.1", Some("::1")),
            ("127.0.0.1", "10.7.0.11", None),
            ("127.0.0.1", "a.example", None),
        ] {
            assert_eq!(redis_host(bound.parse().unwrap(), url_host.to_owned()).as_deref(), expected);
        }
    }
}
