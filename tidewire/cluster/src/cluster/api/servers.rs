//! The methods of [`Cluster`] that only the HTTP and Redis servers need.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use futures::FutureExt;
use futures::future::BoxFuture;
use serde_json::Value;
use tidewire_connectors::tls::ServerCertificate;
use tidewire_core::cross_tree::CommittedBatch;
use tidewire_core::error::Error;
use tidewire_core::tree::Batch;

use crate::admin::maintenance::BackupProgress;
use crate::cluster::Cluster;
use crate::cluster::redis_port::RedisPort;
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

    /// Creates a backup called `name` under `backup.dir` or in `backup.store`. It contains every write that was
    /// acknowledged before the call. If a backup of that name is in progress, this one starts after it.
    ///
    /// A later backup with the same name copies only new files, and replaces the earlier one once it is complete. If
    /// the backup takes longer than 20 seconds, the result contains `"done": false`; call again to keep waiting.
    /// The result of such a repeated call contains `"resumed": true`.
    ///
    /// # Errors
    /// Returns `Invalid` if neither is set or the name is invalid, `Conflict` if the name is taken by a backup
    /// of another site, by one with a tree that this site lacks, or by one with data that a restore or a rejoin has
    /// not brought back,
    /// `Refused` if the log of a tree is not stored in files, and `Unavailable` if the backup cannot be
    /// written, for example because the disk is full, or would replace one while this site knows that it has lost
    /// data. Returns `Corrupt` if a value file is damaged. The previous backup stays intact.
    #[doc(hidden)]
    #[inline(never)]
    pub fn backup<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<Value, Error>> {
        self.request_backup(Some(name)).map(|progress| Ok(serde_json::json!(progress?))).boxed()
    }

    pub(crate) fn request_backup<'a>(
        &'a self,
        name: Option<&'a str>,
    ) -> BoxFuture<'a, Result<BackupProgress, Error>> {
        self.0.backups.request(name, self.problem_reader())
    }
}
