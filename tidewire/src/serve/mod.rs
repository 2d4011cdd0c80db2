//! The `serve` command: runs one site, or one node of a site, in this process until a signal stops it.

mod allocator;
mod node;
mod ports;
mod reload;
mod settings;
mod signals;
mod standalone;
mod start_mark;

use std::net::SocketAddr;
use std::path::PathBuf;
use std::process::ExitCode;
use std::sync::Arc;

use clap::Args;
use tidewire_cli::file_owners::{OwnerHandover, describe_foreign_file};
use tidewire_cluster::cluster::Cluster;
use tidewire_cluster::config::ClusterConfig;
use tidewire_cluster::internal::{Types, load_with};
use tidewire_cluster::local::runtime;
use tidewire_cluster::terminal::CommandFailure;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::limits::Limits;
use tidewire_http::{HttpConfig, HttpServer};
use tokio::runtime::Runtime;

use self::signals::Signals;
use crate::log_lines;

/// The arguments of `serve`.
#[derive(Debug, Args)]
pub(crate) struct ServeArgs {
    /// The configuration file
    #[arg(short, long, value_name = "FILE")]
    pub(crate) config: PathBuf,

    /// Confirm that the clock is correct, and accept writes that were made while a clock was ahead. Use it for a single
    /// start, not in scripts
    #[arg(long)]
    pub(crate) accept_clock: bool,

    /// Confirm that this site has lost its disk, and fetch its data from its peers under the same ID. Writes that no peer
    /// has received are given up. Use it for a single start, not in scripts
    #[arg(long)]
    pub(crate) rejoin: bool,

    /// Serve the data without links, mailboxes, sinks, sources, webhooks or backups, for example to test a restored
    /// backup while the real site runs
    #[arg(long, conflicts_with = "rejoin")]
    pub(crate) isolated: bool,
}

/// Runs the server and returns its exit code.
pub(crate) fn run(args: &ServeArgs, types: &Types) -> Result<ExitCode, CommandFailure> {
    let config = load_with(&args.config, types)?;
    if args.rejoin && config.site.is_some() {
        let message = "--rejoin does not apply to a site with several nodes; start the node without it, and it \
                       fetches the site's data from the store";
        return Err(Error::new(ErrorKind::Invalid, message).into());
    }
    if args.isolated && config.site.is_some() {
        let message = "--isolated does not apply to a site with several nodes, because it would use the real site's \
                       store; restore a backup, and start it with a file that has no [site]";
        return Err(Error::new(ErrorKind::Invalid, message).into());
    }
    log_lines::init();
    raise_open_files();
    allocator::avoid_huge_pages(settings::server_limits(&config).memory.most());
    let _handover = OwnerHandover::begin(&config.cluster.data_dir);
    // The site may still start, without the tree that has this file.
    let foreign_file = describe_foreign_file(&config.cluster.data_dir);
    if let Some(problem) = &foreign_file {
        tracing::warn!(problem, "a file in the data directory has the wrong owner");
    }
    let runtime = runtime()?;
    let stopped = runtime.block_on(serve(config, args, types));
    runtime.shutdown_background();
    stopped.map_err(|error| match foreign_file {
        Some(problem) => CommandFailure::from(error).with(&problem),
        None => error.into(),
    })
}

/// Starts the HTTP API through which `dump --backup` reads its copy, on a free loopback port.
pub(crate) fn start_private_api(
    runtime: &Runtime,
    site: &Cluster,
    token: String,
) -> Result<SocketAddr, Error> {
    let mut http = HttpConfig::new(([127, 0, 0, 1], 0).into(), &Limits::default());
    (http.token, http.metrics_token) = (Some(token), true);
    Ok(runtime.block_on(HttpServer::start(http, Arc::new(site.clone()), site.tasks()))?.address())
}

/// Raises the open file limit to the maximum, since every segment, value file and connection uses a file descriptor.
pub(crate) fn raise_open_files() {
    let mut limit = rustix::process::getrlimit(rustix::process::Resource::Nofile);
    limit.current = limit.maximum;
    if rustix::process::setrlimit(rustix::process::Resource::Nofile, limit).is_err() {
        tracing::warn!("cannot raise the limit on open files; many trees or connections may need more");
    }
}

async fn serve(config: ClusterConfig, args: &ServeArgs, types: &Types) -> Result<ExitCode, Error> {
    let signals = Signals::new()?;
    let http = settings::http_config(&config)?;
    let data_dir = &config.cluster.data_dir;
    tracing::info!(
        version = env!("CARGO_PKG_VERSION"),
        cluster = config.cluster.id,
        node = config.site.as_ref().map(|site| site.node.as_str()),
        data_dir = %std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.clone()).display(),
        is_new = !data_dir.join("VERSION").exists(),
        "starting"
    );
    settings::check_memory_limit(&config);
    match config.site.clone() {
        Some(site) => node::serve((config, site), http, args, types, signals).await,
        None => standalone::serve(config, http, args, types, signals).await,
    }
}

/// Logs the trees and peers of a cluster that has just opened, and releases the log of former peers.
async fn finish_opening(cluster: &Cluster, config: &ClusterConfig) {
    for tree in cluster.trees() {
        let size = tree.size();
        tracing::info!(tree = %tree.identity().tree, entries = size.entries, next = %size.log.next, "tree open");
    }
    for peer in &config.peers {
        tracing::info!(peer = peer.id, url = peer.url.as_deref().unwrap_or("-"), send = peer.send, "peer");
    }
    if let Err(error) = cluster.release_unlisted_peers().await {
        tracing::warn!(%error, "cannot release the log retained for unlisted peers; the next start will retry");
    }
}

/// Waits for the end of `stopping`, unless a second signal arrives first.
async fn stop(
    stopping: impl Future<Output = Result<(), Error>>,
    signals: &mut Signals,
) -> Result<ExitCode, Error> {
    tracing::info!(
        "stopping: refusing new writes and finishing pending ones; a second signal exits immediately"
    );
    tokio::select! {
        biased;
        stopped = stopping => {
            stopped?;
            tracing::info!("stopped");
            Ok(ExitCode::SUCCESS)
        }
        () = signals.stop() => Ok(exit_immediately()),
    }
}

fn exit_immediately() -> ExitCode {
    tracing::warn!("exiting immediately after a second signal");
    ExitCode::FAILURE
}
