//! Creates the components of a cluster that is being opened: its directory, clock, coordinator and transports.

use std::sync::Arc;
use std::time::Duration;

use tidewire_connectors::transports::PeerProxies;
use tidewire_core::clock::{CeilingStore, HybridClock, WallClock};
use tidewire_core::cross_tree::{Coordinator, CoordinatorConfig};
use tidewire_core::disk::{Disk, RealDisk};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{BootId, ClusterId};
use tidewire_core::limits::Limits;
use tidewire_core::meta::{MetaStore, StoredCeiling};
use tidewire_core::metrics::Metrics;
use tidewire_core::random::Random;
use tidewire_core::tasks::Tasks;
use tidewire_core::transport::Transport;
use tidewire_core::tree::{ReplayMonitor, TreeMetrics};
use tidewire_core::wal::{CommitRunner, LogSource};

use super::Tenure;
use crate::cluster::certificates::CertificateWatch;
use crate::cluster::directory::{DataDirectory, DirectoryAccess};
use crate::cluster::meta_store::Meta;
use crate::cluster::peers::transports::Transports;
use crate::cluster::reserve_file::ReserveFile;
use crate::cluster::site_files::SiteFiles;
use crate::config::{ClusterConfig, Types};

/// How often a start tries again to lock the data directory, and the pause before each attempt.
const LOCK_RETRIES: u32 = 200;
const LOCK_PAUSE: Duration = Duration::from_millis(10);

/// Locks the data directory. Waits briefly if it is in use, because a dropped site closes its files in the background.
async fn lock_directory(
    config: &ClusterConfig,
    disk: &Arc<dyn Disk>,
    tasks: &Tasks,
) -> Result<(DataDirectory, Arc<DirectoryAccess>), Error> {
    let mut retries = 0..LOCK_RETRIES;
    loop {
        let (disk, root, is_node) = (disk.clone(), config.cluster.data_dir.clone(), config.site.is_some());
        match tasks.blocking(move || DataDirectory::open(&disk, &root, is_node)).await? {
            Err(error) if error.kind() == ErrorKind::Conflict && retries.next().is_some() => {}
            opened => return opened,
        }
        // A thread closes the files, so real time has to pass even if Tokio's clock is paused.
        tasks.blocking(|| std::thread::park_timeout(LOCK_PAUSE)).await?;
        tokio::task::yield_now().await;
    }
}

/// Locks the data directory, opens the metadata store, and checks that both belong to this site. Also returns the
/// disk for the site, which stops writing when the directory is unlocked.
pub(super) async fn open_directory(
    config: &ClusterConfig,
    given_disk: Option<Arc<dyn Disk>>,
    given_meta: Option<Arc<dyn MetaStore>>,
    limits: &Limits,
    tasks: &Tasks,
) -> Result<(DataDirectory, Arc<DirectoryAccess>, Arc<dyn Disk>, Meta), Error> {
    let disk = given_disk.unwrap_or_else(|| Arc::new(RealDisk));
    let (mut directory, access) = lock_directory(config, &disk, tasks).await?;
    let reserve = ReserveFile::new(disk.clone(), &directory.root, limits);
    let (listed, trees) = (disk.clone(), directory.root.join("trees"));
    // A node has opened its logs already.
    let is_node = config.site.is_some();
    let make_room = move || {
        let names = if is_node { Vec::new() } else { listed.list(&trees).unwrap_or_default() };
        reserve.make_room_at_start(names.iter().map(|name| trees.join(name).join("wal")));
    };
    tasks.blocking(make_room).await?;
    let meta = Meta::open(given_meta, tasks, directory.root.join("meta.redb")).await?;
    if let Meta::Own(store) = &meta {
        store.report_to(&limits.disk);
    }
    directory.pin_cluster(&disk, &meta.store(), &ClusterId::new(&config.cluster.id)?).await?;
    // A node revokes its disk itself, after it has stored its last checkpoint.
    let disk = if config.site.is_some() { disk } else { access.disk.clone() };
    Ok((directory, access, disk, meta))
}

/// Returns the id of this run, and the boot id that peers see.
///
/// All nodes of a site show peers the same id, or a former owner that wakes up would look like a second copy of the
/// site. Sink leases use the id of the run, because a sink waits for a lease with its own id to expire.
pub(super) fn boot_ids(random: &Random, node: Option<&Tenure>) -> (BootId, BootId) {
    let run = BootId::new(random.id());
    (run, node.map_or(run, |node| node.ownership.boot_id()))
}

/// Returns the limits that the program has given, or else those of the configuration.
pub(super) fn site_limits(given: Option<Limits>, config: &ClusterConfig, node: Option<&Tenure>) -> Limits {
    let limits = given.unwrap_or_else(|| config.limits());
    // A node shares its limits with its cluster. Otherwise, a reload must not reach other sites with the same limits.
    if node.is_some() { limits } else { limits.detached() }
}

pub(super) fn new_metrics(node: Option<&Tenure>) -> Metrics {
    let metrics = Metrics::default();
    node.into_iter().for_each(|node| metrics.include(node.node_metrics()));
    metrics
}

/// Registers the metrics of trees. Those of replays go into a registry that can be scraped before the cluster exists.
pub(super) fn tree_metrics(
    metrics: &Metrics,
    node: Option<&Tenure>,
    monitor: Option<ReplayMonitor>,
) -> TreeMetrics {
    let monitor = match (node, monitor) {
        (Some(node), _) => ReplayMonitor::new(node.node_metrics()),
        (None, Some(monitor)) => {
            metrics.include(monitor.metrics());
            monitor
        }
        (None, None) => ReplayMonitor::new(metrics),
    };
    TreeMetrics::with_replay_monitor(metrics, monitor)
}

pub(super) fn ceiling(meta: &Meta, node: Option<&Tenure>) -> Arc<dyn CeilingStore> {
    match node {
        Some(node) => node.ownership.ceiling(),
        None => Arc::new(StoredCeiling::new(meta.store())),
    }
}

/// Opens the site's clock. `accept` is the value of [`accept_clock`](super::ClusterBuilder::accept_clock).
pub(super) async fn open_clock(
    wall: Arc<dyn WallClock>,
    ceiling: Arc<dyn CeilingStore>,
    limits: &Limits,
    accept: bool,
) -> Result<Arc<HybridClock>, Error> {
    let clock = HybridClock::open(wall, ceiling, limits.max_clock_skew()).await?;
    let clock = Arc::new(if accept { clock.accepting().await? } else { clock });
    clock.declare_peers(None);
    Ok(clock)
}

/// Opens the coordinator of batches across trees, which reads the batches that the last run may have left incomplete.
pub(super) async fn open_coordinator(
    directory: &DataDirectory,
    site_files: &SiteFiles,
    clock: &Arc<HybridClock>,
    limits: &Limits,
    tasks: &Tasks,
    metrics: &Metrics,
    node: Option<&Tenure>,
) -> Result<Coordinator, Error> {
    let config = CoordinatorConfig {
        dir: directory.root.clone(),
        disk: site_files.disk.clone(),
        clock: clock.clone(),
        limits: limits.clone(),
        tasks: tasks.clone(),
        metrics: metrics.clone(),
    };
    Coordinator::open_mirrored(config, node.map(|node| node.ownership.journaled().mirror())).await
}

/// Creates the runner of commits. With a `simulated_latency`, it starts no threads.
pub(super) fn commit_runner(
    simulated_latency: Option<Duration>,
    tasks: &Tasks,
    random: &Random,
) -> CommitRunner {
    match simulated_latency {
        Some(latency) => CommitRunner::simulated(tasks.clone(), latency, random.fork()),
        None => CommitRunner::new(tasks.clone()),
    }
}

/// Adds the program's own log provider to `types`, if it has one.
pub(super) fn with_log(mut types: Types, log: Option<Arc<dyn LogSource>>) -> Types {
    if let Some(log) = log {
        types.add_log(log);
    }
    types
}

/// Validates the configuration, and returns it.
pub(super) fn checked(config: ClusterConfig, types: &Types) -> Result<ClusterConfig, Error> {
    let invalid = |error: String| Error::new(ErrorKind::Invalid, error);
    let mut config = config.validate_with(types).map_err(|error| invalid(error.to_string()))?;
    // Record the running transports for comparison at the next reload.
    config.transports = config.named_transports();
    Ok(config)
}

/// The given transport or the default one, and those that the configuration names.
pub(super) fn transports(
    given: Option<Arc<dyn Transport>>,
    config: &ClusterConfig,
    types: &Types,
) -> Result<(Transports, CertificateWatch), Error> {
    let certificates = CertificateWatch::default();
    let proxies = given.is_none().then(PeerProxies::default);
    let own = match &proxies {
        Some(proxies) => default_transport(config, &certificates, proxies)?,
        None => given,
    };
    Ok((Transports::new(own, config, types)?.with_built_in(proxies), certificates))
}

#[cfg(feature = "grpc")]
fn default_transport(
    config: &ClusterConfig,
    certificates: &CertificateWatch,
    proxies: &PeerProxies,
) -> Result<Option<Arc<dyn Transport>>, Error> {
    use tidewire_connectors::tls::{Credentials, TlsFiles};
    use tidewire_connectors::transports::grpc::{GrpcConfig, GrpcTransport};

    use crate::config::TlsSettings;
    let settings = GrpcConfig {
        listen: config.listen.replication.to_string(),
        max_record_bytes: config.limits().max_record_bytes,
    };
    let transport = GrpcTransport::new(settings)?.with_proxies(proxies.clone());
    let TlsSettings { certificate: Some(certificate), key: Some(key), ca: Some(ca), max_connection_age } =
        config.tls.clone()
    else {
        return Ok(Some(Arc::new(transport)));
    };
    let credentials = Arc::new(Credentials::read(TlsFiles { certificate, key, ca })?);
    if let Err(error) = credentials.check_issuer() {
        tracing::warn!(%error, "this site's certificate does not verify against its own CA; peers may reject it");
    }
    certificates.links.get_or_init(|| credentials.clone());
    let transport = transport.with_tls(credentials, config.listen.insecure_plaintext);
    Ok(Some(Arc::new(transport.renewing_after(max_connection_age.get()))))
}

#[cfg(not(feature = "grpc"))]
fn default_transport(
    _: &ClusterConfig,
    _: &CertificateWatch,
    _: &PeerProxies,
) -> Result<Option<Arc<dyn Transport>>, Error> {
    Ok(None)
}
