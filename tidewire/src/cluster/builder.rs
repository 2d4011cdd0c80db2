//! [`ClusterBuilder`]: takes components, checks the configuration, and assembles a cluster.

use std::sync::Arc;

use dashmap::DashMap;
use parking_lot::Mutex;
use tidewire_core::clock::{HybridClock, SystemClock, WallClock};
use tidewire_core::disk::{Disk, RealDisk};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::gc::LogBounds;
use tidewire_core::id::{BootId, ClusterId};
use tidewire_core::limits::Limits;
use tidewire_core::meta::{MetaStore, RedbMeta, StoredCeiling};
use tidewire_core::metrics::{BufferMetrics, Metrics};
use tidewire_core::random::Random;
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::transport::Transport;
use tidewire_core::tree::TreeMetrics;
use tidewire_core::wal::{CommitRunner, LogSource, WalMetrics};
use tokio::time::Instant;

#[cfg(feature = "server")]
use super::backup::BackupJobs;
use super::backup::RestoreState;
use super::directory::DataDirectory;
use super::handle::{Cluster, Inner, Meta};
use super::peers::flow_control::{FlowControl, PeerFreshness};
use super::peers::links::Links;
use super::peers::transports::Transports;
use super::sinks::Sinks;
use super::trees::log_providers::LogProviders;
use crate::config::{ClusterConfig, TlsSettings, Types};

/// Assembles a cluster. Parts that are not given are the real ones: files, system clock, gRPC.
pub struct ClusterBuilder {
    config: ClusterConfig,
    disk: Option<Arc<dyn Disk>>,
    meta: Option<Arc<dyn MetaStore>>,
    wall: Option<Arc<dyn WallClock>>,
    transport: Option<Arc<dyn Transport>>,
    random: Option<Random>,
    limits: Option<Limits>,
    commit_latency: Option<std::time::Duration>,
    accept_clock: bool,
    log: Option<Arc<dyn LogSource>>,
    types: Types,
}

impl ClusterBuilder {
    pub(super) fn new(config: ClusterConfig) -> Self {
        Self {
            config,
            disk: None,
            meta: None,
            wall: None,
            transport: None,
            random: None,
            limits: None,
            commit_latency: None,
            accept_clock: false,
            log: None,
            types: Types::default(),
        }
    }

    /// Keeps everything in memory and listens nowhere: for the tests of a program that embeds a cluster. Feature `testing`.
    ///
    /// ```
    /// # #[tokio::main(flavor = "current_thread")]
    /// # async fn main() -> Result<(), tidewire::Error> {
    /// use tidewire::{Cluster, ClusterConfig};
    ///
    /// let cluster = Cluster::builder(ClusterConfig::new("test", "never-made")).in_memory().open().await?;
    /// let orders = cluster.tree("orders").await?;
    /// orders.put("order-17", "paid").await?;
    /// assert!(orders.get("order-17").is_some() && !std::path::Path::new("never-made").exists());
    /// # cluster.shutdown().await
    /// # }
    /// ```
    #[cfg(feature = "testing")]
    #[must_use]
    pub fn in_memory(mut self) -> Self {
        use crate::plugin::testing::{MemDisk, MemMeta, MemNetwork};
        // Opening refuses an id that is none.
        if let Ok(id) = ClusterId::new(&self.config.cluster.id) {
            self.transport
                .get_or_insert_with(|| Arc::new(MemNetwork::new(&Random::from_seed(0)).endpoint(&id)));
        }
        self.disk(Arc::new(MemDisk::new())).meta(Arc::new(MemMeta::default()))
    }

    /// Where files are.
    #[must_use]
    pub fn disk(mut self, disk: Arc<dyn Disk>) -> Self {
        self.disk = Some(disk);
        self
    }

    /// Where positions, leases and the clock's ceiling are kept.
    #[must_use]
    pub fn meta(mut self, meta: Arc<dyn MetaStore>) -> Self {
        self.meta = Some(meta);
        self
    }

    /// The time of day.
    #[must_use]
    pub fn wall(mut self, wall: Arc<dyn WallClock>) -> Self {
        self.wall = Some(wall);
        self
    }

    /// How other clusters are reached, in the place of gRPC.
    #[must_use]
    pub fn transport(mut self, transport: Arc<dyn Transport>) -> Self {
        self.transport = Some(transport);
        self
    }

    /// The source of randomness.
    #[must_use]
    pub fn random(mut self, random: Random) -> Self {
        self.random = Some(random);
        self
    }

    /// Bounds that the configuration does not name. Instead of those that it does.
    #[must_use]
    pub fn limits(mut self, limits: Limits) -> Self {
        self.limits = Some(limits);
        self
    }

    /// No threads: everything runs as tasks of the current runtime, and a write takes up to this long. For simulation,
    /// with a disk and metadata in memory.
    #[must_use]
    pub fn simulated(mut self, commit_latency: std::time::Duration) -> Self {
        self.commit_latency = Some(commit_latency);
        self
    }

    /// Where the logs of trees are; without it: in files below the data directory. A tree keeps the provider that it was
    /// created with.
    #[must_use]
    pub fn log_provider(mut self, log: Arc<dyn LogSource>) -> Self {
        self.log = Some(log);
        self
    }

    /// What the names of types in the configuration stand for, beside those that are built in.
    #[cfg(all(feature = "server", feature = "grpc"))]
    #[must_use]
    pub(crate) fn types(mut self, types: Types) -> Self {
        self.types = types;
        self
    }

    /// An operator confirms the clock as it is now, the versions that were given out before, and in this run those of
    /// peers, however far ahead of the clock they are. For one start after a clock was wrong.
    #[must_use]
    pub fn accept_clock(mut self, accept: bool) -> Self {
        self.accept_clock = accept;
        self
    }

    /// Opens the cluster: replays its trees, then starts to receive, then to send. Dropping the future gives that up.
    ///
    /// # Errors
    /// `Invalid` for a configuration that cannot work, `Conflict` when the directory or an address is in use, `Corrupt`
    /// when a log is damaged, `Refused` when something that is pinned has changed.
    pub async fn open(self) -> Result<Cluster, Error> {
        let mut types = self.types;
        self.log.into_iter().for_each(|log| types.add_log(log));
        let (config, log) = checked(self.config, &types)?;
        let id = ClusterId::new(&config.cluster.id)?;
        let random = self.random.unwrap_or_else(Random::from_os);
        let limits = self.limits.unwrap_or_else(|| config.limits());
        let tasks = Tasks::new(if self.commit_latency.is_some() { Threads::Inline } else { Threads::Spawn });
        let disk = self.disk.unwrap_or_else(|| Arc::new(RealDisk));
        let (lock_disk, root) = (disk.clone(), config.cluster.data_dir.clone());
        let directory = tasks.blocking(move || DataDirectory::open(&lock_disk, &root)).await??;
        let meta = match self.meta {
            Some(meta) => Meta::Given(meta),
            None => Meta::open(&tasks, directory.root.join("meta.redb")).await?,
        };
        directory.pin_cluster(&disk, &meta.store(), &id).await?;
        let logs = LogProviders::open(log, meta.store()).await?;
        let wall = self.wall.unwrap_or_else(|| Arc::new(SystemClock));
        let ceiling = Arc::new(StoredCeiling::new(meta.store()));
        let clock = HybridClock::open(wall.clone(), ceiling, limits.max_clock_skew).await?;
        let clock = Arc::new(if self.accept_clock { clock.accepting().await? } else { clock });
        clock.declare_peers(None);
        let runner = match self.commit_latency {
            None => CommitRunner::new(tasks.clone()),
            Some(latency) => CommitRunner::simulated(tasks.clone(), latency, random.fork()),
        };
        let metrics = Metrics::default();
        let dials_urls = self.transport.is_none();
        let transports = transports(self.transport, &config, &types)?;
        let boot = BootId::new(random.id());
        let sinks = Sinks::new(meta.store(), boot, wall.clone(), limits.lease_ttl, &metrics);
        let links =
            Links::new(&id, boot, meta.store(), transports, wall, &metrics, FlowControl::new(&config.trees))
                .dialling_urls(dials_urls)
                .declaring_peers_to(clock.clone());
        let inner = Inner {
            wal_metrics: WalMetrics::new(&metrics),
            tree_metrics: TreeMetrics::new(&metrics),
            buffers: BufferMetrics::new(&metrics),
            freshness: PeerFreshness::new(&metrics),
            config: Mutex::new(Arc::new(config)),
            reloading: tokio::sync::Mutex::default(),
            id,
            boot,
            random,
            log_bounds: Mutex::new(LogBounds::new(&limits)),
            limits,
            tasks,
            disk,
            directory,
            meta,
            clock,
            runner,
            metrics,
            trees: DashMap::new(),
            opening: tokio::sync::Mutex::default(),
            tree_roll: Mutex::default(),
            logs,
            types,
            links,
            sinks,
            #[cfg(feature = "server")]
            backups: BackupJobs::default(),
            restored: RestoreState::default(),
            started: Instant::now(),
        };
        Cluster::start(inner).await
    }
}

/// The configuration, if it can work, and the log provider that it names.
fn checked(
    config: ClusterConfig,
    types: &Types,
) -> Result<(ClusterConfig, Option<Arc<dyn LogSource>>), Error> {
    let invalid = |error: String| Error::new(ErrorKind::Invalid, error);
    let mut config = config.validate_with(types).map_err(|error| invalid(error.to_string()))?;
    // Those that run, for the next reload.
    config.transports = config.named_transports();
    let log = types.log_source(&config.log).map_err(|error| invalid(error.to_string()))?;
    Ok((config, log))
}

/// The given transport or the default one, and those that the configuration names.
fn transports(
    given: Option<Arc<dyn Transport>>,
    config: &ClusterConfig,
    types: &Types,
) -> Result<Transports, Error> {
    let own = match given {
        Some(given) => Some(given),
        None => default_transport(config)?,
    };
    Transports::new(own, config, types)
}

impl Meta {
    async fn open(tasks: &Tasks, path: std::path::PathBuf) -> Result<Self, Error> {
        let opened = tasks.blocking(move || RedbMeta::open(&path)).await??;
        Ok(Self::Own(Arc::new(opened)))
    }
}

#[cfg(feature = "grpc")]
fn default_transport(config: &ClusterConfig) -> Result<Option<Arc<dyn Transport>>, Error> {
    use tidewire_connectors::tls::{Credentials, TlsFiles};
    use tidewire_connectors::transports::grpc::{GrpcConfig, GrpcTransport};
    let settings = GrpcConfig {
        listen: config.listen.replication.to_string(),
        max_record_bytes: config.limits().max_record_bytes,
    };
    let transport = GrpcTransport::new(settings)?;
    let TlsSettings { certificate: Some(certificate), key: Some(key), ca: Some(ca), max_connection_age } =
        config.tls.clone()
    else {
        return Ok(Some(Arc::new(transport)));
    };
    let credentials = Arc::new(Credentials::read(TlsFiles { certificate, key, ca })?);
    if let Err(error) = credentials.check_issuer() {
        tracing::warn!(%error, "the own certificate would not be accepted here, and perhaps not by peers");
    }
    let transport = transport.with_tls(credentials, config.listen.insecure_plaintext);
    Ok(Some(Arc::new(transport.renewing_after(max_connection_age.get()))))
}

#[cfg(not(feature = "grpc"))]
fn default_transport(_config: &ClusterConfig) -> Result<Option<Arc<dyn Transport>>, Error> {
    Ok(None)
}
