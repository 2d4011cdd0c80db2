//! [`Site`]: the interface through which client protocols use a site.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::AtomicU64;

use async_trait::async_trait;
use futures::future::BoxFuture;
use tidewire_connectors::tls::ServerCertificate;
use tidewire_core::cross_tree::CommittedBatch;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::gc::GcReport;
use tidewire_core::id::ClusterId;
use tidewire_core::metrics::Metrics;
use tidewire_core::tree::{Batch, SagaHost, Tree, WebhookAllowList, WebhookSender};
use tokio_util::sync::CancellationToken;

use super::admin_command::AdminCommand;
use super::client_links::ClientLinks;
use super::latency::RequestLatencies;
use crate::config::SinkConfig;
use crate::retirement::{ReturnMode, ReturnSummary};
use crate::status::{DetailedStatus, HealthProblem, HomeMove, Readiness, Status};
use crate::trace::KeyTrace;

/// The interface through which the API server accesses a site.
///
/// The server may call these methods once per request. All of them except those that return a future must therefore be
/// served from memory.
#[async_trait]
pub trait Site: Send + Sync + 'static {
    /// Returns the ID of the site.
    fn id(&self) -> &ClusterId;

    /// Returns the open tree with this name. Never creates a tree.
    fn find_tree(&self, name: &str) -> Option<Tree>;

    /// Returns all open trees, sorted by name.
    fn trees(&self) -> Vec<Tree>;

    /// Returns the trees that are not open because their files are damaged, each with the error for its requests.
    #[doc(hidden)]
    fn damaged_trees(&self) -> BTreeMap<String, Error> {
        BTreeMap::new()
    }

    /// Returns whether the site was started with `--isolated`, so that admin commands must change nothing.
    #[doc(hidden)]
    fn is_isolated(&self) -> bool {
        false
    }

    /// Returns the names of the reasons why a tree may lack data that other sites have.
    #[doc(hidden)]
    fn gaps(&self, _tree: &Tree) -> Vec<&'static str> {
        Vec::new()
    }

    /// Returns the site as sagas need it, or `None` if it does not support them.
    #[doc(hidden)]
    fn sagas(&self) -> Option<Arc<dyn SagaHost>> {
        None
    }

    /// Starts to send the webhooks of the site's consumers. The default implementation sends none.
    #[doc(hidden)]
    fn serve_webhooks(&self, _allowed: WebhookAllowList, _sender: Arc<dyn WebhookSender>) {}

    /// Commits a batch in several trees atomically.
    ///
    /// # Errors
    /// Fails like [`Cluster::batch`](crate::Cluster::batch). The default implementation always returns `NotFound`.
    async fn batch(&self, parts: Vec<(String, Batch)>) -> Result<CommittedBatch, Error> {
        drop(parts);
        Err(Error::new(ErrorKind::NotFound, "this server does not support batches across trees"))
    }

    /// Returns the current status of the site. If the status lacks the address of the API, the server fills in its own.
    fn status(&self) -> Status;

    /// Returns the status together with the site's problems. The default implementation lists none, so clients see only
    /// the health reasons.
    fn detailed_status(&self) -> DetailedStatus {
        DetailedStatus::new(self.status(), Vec::new())
    }

    /// Runs one garbage collection pass over a tree's log.
    ///
    /// # Errors
    /// Fails if the tree does not exist, or if the pass cannot determine what to keep or cannot trim the log.
    fn gc<'a>(&'a self, tree: &'a str, dry_run: bool) -> BoxFuture<'a, Result<GcReport, Error>>;

    /// Finds out where the last write of a key is.
    ///
    /// # Errors
    /// Fails like [`Cluster::trace`](crate::Cluster::trace). The default implementation always returns `NotFound`.
    async fn trace(&self, tree: &str, key: &[u8]) -> Result<KeyTrace, Error> {
        let _ = (tree, key);
        Err(Error::new(ErrorKind::NotFound, "this server does not support tracing keys"))
    }

    /// Stops reporting the lost data of one tree or of the whole site, and describes each loss.
    ///
    /// # Errors
    /// Fails like [`Cluster::accept_loss`](crate::Cluster::accept_loss). The default implementation always returns
    /// `NotFound`.
    #[doc(hidden)]
    async fn accept_loss(&self, _tree: Option<&str>) -> Result<Vec<String>, Error> {
        Err(Error::new(ErrorKind::NotFound, "this server does not report lost data"))
    }

    /// Ends the report of one possible loss, or acknowledges a notice.
    ///
    /// # Errors
    /// Fails like [`Cluster::accept_problem`](crate::Cluster::accept_problem). The default implementation always returns
    /// `NotFound`.
    async fn accept_problem(&self, _id: &str) -> Result<HealthProblem, Error> {
        Err(Error::new(ErrorKind::NotFound, "this server has no problems that can be accepted"))
    }

    /// Returns the sinks that were added by command, and whether the site has a `members.toml`.
    ///
    /// # Errors
    /// Fails if the metadata cannot be read.
    #[doc(hidden)]
    async fn added_sinks(&self) -> Result<(Vec<SinkConfig>, bool), Error> {
        Ok((Vec::new(), false))
    }

    /// Makes a source compare its tables with the tree, and returns the name of that tree.
    ///
    /// # Errors
    /// Fails like [`Cluster::resync_source`](crate::Cluster::resync_source). The default implementation always returns
    /// `NotFound`.
    #[doc(hidden)]
    async fn resync_source(
        &self,
        _tree: Option<String>,
        _name: &str,
        _table: Option<&str>,
    ) -> Result<String, Error> {
        Err(Error::new(ErrorKind::NotFound, "this server cannot resync sources"))
    }

    /// Stops reporting the rolled-back items of a stream.
    ///
    /// # Errors
    /// Fails like [`Cluster::dismiss_rolled_back`](crate::Cluster::dismiss_rolled_back). The default implementation always
    /// returns `NotFound`.
    #[doc(hidden)]
    async fn dismiss_rolled_back(&self, _tree: &str, _path: &str) -> Result<(), Error> {
        Err(Error::new(ErrorKind::NotFound, "this server does not report rolled-back items"))
    }

    /// Creates a tree that this site may have had before.
    ///
    /// # Errors
    /// Fails like [`Cluster::rejoin_tree`](crate::Cluster::rejoin_tree). The default implementation always returns `NotFound`.
    #[doc(hidden)]
    async fn rejoin_tree(
        &self,
        _tree: &str,
        _settings: BTreeMap<String, serde_json::Value>,
    ) -> Result<Tree, Error> {
        Err(Error::new(ErrorKind::NotFound, "this server has no peers that could have the tree"))
    }

    /// Makes another site the home of a tree.
    ///
    /// # Errors
    /// Fails like [`Cluster::move_tree`](crate::Cluster::move_tree). The default implementation always returns `NotFound`.
    #[doc(hidden)]
    async fn move_tree(&self, _tree: &str, _to: &str) -> Result<HomeMove, Error> {
        Err(Error::new(ErrorKind::NotFound, "this server has no peers that could be a home"))
    }

    /// Starts the next steps of a site's return.
    ///
    /// # Errors
    /// Fails like [`Cluster::complete_return`](crate::Cluster::complete_return). The default implementation always returns
    /// `NotFound`.
    #[doc(hidden)]
    async fn complete_return(&self, _id: &str, _mode: ReturnMode) -> Result<ReturnSummary, Error> {
        Err(Error::new(ErrorKind::NotFound, "this server has no peers that could return"))
    }

    /// Returns the metrics registry that `/metrics` serves.
    fn metrics(&self) -> &Metrics;

    /// Checks that the site is ready.
    ///
    /// # Errors
    /// Returns one reason for each problem.
    fn readiness(&self) -> Result<(), Vec<String>>;

    /// Like [`readiness`](Site::readiness), but ignores problems with the destinations of sinks.
    ///
    /// # Errors
    /// Returns one reason for each problem.
    fn readiness_without_sinks(&self) -> Result<(), Vec<String>> {
        self.readiness()
    }

    /// Checks that the site is ready, and returns the problems if it is not. Sinks count only if `with_sinks` is set.
    /// The default implementation returns only the reasons.
    fn detailed_readiness(&self, with_sinks: bool) -> Readiness {
        if with_sinks { self.readiness() } else { self.readiness_without_sinks() }.into()
    }

    /// Runs an admin command and returns its result as JSON.
    ///
    /// # Errors
    /// Fails if the command cannot be carried out. The default implementation always returns `NotFound`.
    async fn carry_out(&self, command: AdminCommand) -> Result<serde_json::Value, Error> {
        drop(command);
        Err(Error::new(ErrorKind::NotFound, "this server does not support admin commands"))
    }

    /// Returns the current time in milliseconds since the Unix epoch. The default implementation returns 0.
    fn wall_millis(&self) -> u64 {
        0
    }

    /// Returns the free space on the disk of the data directory, in bytes, or `None` if it is unknown.
    fn free_bytes(&self) -> Option<u64> {
        None
    }

    /// Returns the current memory limit in bytes, or `None` if the site does not report one.
    #[doc(hidden)]
    fn memory_limit(&self) -> Option<u64> {
        None
    }

    /// Returns where the servers record the durations of requests, or `None` if the site does not report them.
    #[doc(hidden)]
    fn latencies(&self) -> Option<&RequestLatencies> {
        None
    }

    /// Counts a connection that was cut because it did not finish in time for a shutdown.
    #[doc(hidden)]
    fn count_abandoned_connection(&self, _has_request: bool) {}

    /// Receives the certificate that the server presents, so that the site can report its expiry and reload it.
    #[doc(hidden)]
    fn watch_certificate(&self, certificate: Arc<ServerCertificate>) {
        drop(certificate);
    }

    /// Receives the address, the connection count and the certificate of a Redis server, for the status and for reloads.
    #[doc(hidden)]
    fn watch_redis(
        &self,
        address: SocketAddr,
        connections: Arc<AtomicU64>,
        certificate: Option<Arc<ServerCertificate>>,
    ) {
        drop((address, connections, certificate));
    }

    /// Returns the links that carry Redis connections between sites, or `None` if the site has none.
    #[doc(hidden)]
    fn client_links(&self) -> Option<Arc<dyn ClientLinks>> {
        None
    }

    /// Returns a token that is cancelled when the API must shut down.
    ///
    /// The server then stops accepting connections, ends streaming responses, and gives requests in flight five seconds
    /// to finish.
    fn stop_token(&self) -> CancellationToken;
}
