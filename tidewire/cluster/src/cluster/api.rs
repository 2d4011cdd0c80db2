//! The methods of [`Cluster`] that only the HTTP and Redis servers need.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use futures::future::BoxFuture;
use tidewire_connectors::tls::ServerCertificate;
use tidewire_core::cross_tree::CommittedBatch;
use tidewire_core::error::Error;
use tidewire_core::tree::Batch;

use super::handle::Cluster;
use super::redis_port::RedisPort;
use crate::frontend::latency::RequestLatencies;
use crate::trace::KeyTrace;

impl Cluster {
    /// Keeps the certificate of the HTTP server, so that the site can report its expiry and reload it.
    #[doc(hidden)]
    pub fn watch_certificate(&self, certificate: Arc<ServerCertificate>) {
        *self.0.certificates.https.lock() = Some(certificate);
    }

    /// Keeps the address, the connection count and the certificate of a Redis server, for the status and for reloads.
    #[doc(hidden)]
    pub fn watch_redis(
        &self,
        address: SocketAddr,
        connections: Arc<AtomicU64>,
        certificate: Option<Arc<ServerCertificate>>,
    ) {
        *self.0.context.redis.lock() = Some(RedisPort {
            address,
            connections,
            notices: Arc::new(Vec::new),
            has_database: Arc::new(|_| false),
        });
        if let Some(certificate) = certificate {
            *self.0.certificates.redis.lock() = Some(certificate);
        }
    }

    /// Returns the trees that are not open because their files are damaged, each with the error for its requests.
    // Requests call the inlined methods. That moves them out of this crate, which `cargo install` does not optimize.
    #[doc(hidden)]
    #[inline]
    pub fn damaged_trees(&self) -> BTreeMap<String, Error> {
        self.0.trees.damaged_trees()
    }

    /// Returns where the servers record the durations of requests.
    #[doc(hidden)]
    #[inline]
    pub fn latencies(&self) -> &RequestLatencies {
        &self.0.latencies
    }

    /// Runs a [`batch`](Self::batch) in a boxed future, which keeps the future of every HTTP request small.
    #[doc(hidden)]
    #[inline(never)]
    pub fn batch_boxed(&self, parts: Vec<(String, Batch)>) -> BoxFuture<'_, Result<CommittedBatch, Error>> {
        Box::pin(self.commit_parts(parts))
    }

    /// Runs a [`trace`](Self::trace) in a boxed future, for the same reason.
    #[doc(hidden)]
    #[inline(never)]
    pub fn trace_boxed<'a>(&'a self, tree: &'a str, key: &'a [u8]) -> BoxFuture<'a, Result<KeyTrace, Error>> {
        Box::pin(self.trace(tree, key))
    }

    /// Returns whether the site was started with `--isolated`, so that admin commands must change nothing.
    #[doc(hidden)]
    pub fn is_isolated(&self) -> bool {
        self.0.context.is_isolated
    }

    /// Returns the time on the site's clock, in milliseconds since 1970.
    #[doc(hidden)]
    pub fn wall_millis(&self) -> u64 {
        self.0.context.clock.wall_millis()
    }

    /// Returns the current memory limit in bytes.
    #[doc(hidden)]
    pub fn memory_limit(&self) -> u64 {
        self.0.context.limits.memory.most()
    }

    /// Returns the free space on the disk of the data directory, in bytes, or `None` if it is unknown.
    #[doc(hidden)]
    pub fn free_bytes(&self) -> Option<u64> {
        self.0.context.disk.available(&self.0.context.config().cluster.data_dir).ok().flatten()
    }

    /// Counts a connection that was cut because it did not finish in time for a shutdown.
    #[doc(hidden)]
    pub fn count_abandoned_connection(&self, has_request: bool) {
        self.0.shutdowns.clients.count_connection(has_request);
    }
}
