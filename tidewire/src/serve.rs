//! The `serve` command: runs one site in this process until a signal stops it.

use std::path::{Path, PathBuf};
use std::process::ExitCode;
use std::sync::Arc;

use clap::Args;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::limits::Limits;
use tokio::signal::unix::{Signal, SignalKind, signal};

use crate::cli::CommandFailure;
use crate::cluster::{Cluster, Reloaded};
use crate::config::{self, ClusterConfig, Types};
use crate::frontend::accepted_tokens::AcceptedTokens;
use crate::frontend::tls::read_certificate;
use crate::frontend::token_files::{read_tokens, reread_tokens};
use crate::http::{HttpConfig, HttpServer, StartupListener};
use crate::local::runtime;
use crate::log_lines;
use crate::memory::{process_bound, share_of_what_there_is};
use crate::redis::{RedisConfig, RedisServer};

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
}

/// Runs the server and returns its exit code.
pub(crate) fn run(args: &ServeArgs, types: &Types) -> Result<ExitCode, CommandFailure> {
    let config = config::load_with(&args.config, types)?;
    log_lines::init();
    raise_open_files();
    let runtime = runtime()?;
    let stopped = runtime.block_on(serve(config, args, types));
    runtime.shutdown_background();
    Ok(stopped?)
}

/// Raises the open file limit to the maximum, since every segment and connection uses a file descriptor.
fn raise_open_files() {
    let mut limit = rustix::process::getrlimit(rustix::process::Resource::Nofile);
    limit.current = limit.maximum;
    if rustix::process::setrlimit(rustix::process::Resource::Nofile, limit).is_err() {
        tracing::warn!("cannot raise the limit on open files; many trees or connections may need more");
    }
}

async fn serve(config: ClusterConfig, args: &ServeArgs, types: &Types) -> Result<ExitCode, Error> {
    let mut signals = Signals::new()?;
    let http = http_config(&config)?;
    let data_dir = &config.cluster.data_dir;
    tracing::info!(
        version = env!("CARGO_PKG_VERSION"),
        cluster = config.cluster.id,
        data_dir = %std::path::absolute(data_dir).unwrap_or_else(|_| data_dir.clone()).display(),
        is_new = !data_dir.join("VERSION").exists(),
        "starting"
    );
    let opening = StartupListener::bind(http.address, http.certificate.clone()).await?;
    let limits = server_limits(&config);
    let redis = match redis_config(&config, &limits, &http)? {
        Some(redis) => Some(RedisServer::start_loading(redis, RedisServer::event_loop()?).await?),
        None => None,
    };
    let builder =
        Cluster::builder(config.clone()).limits(limits).accept_clock(args.accept_clock).types(types.clone());
    let cluster = opening.during(builder.open()).await?;
    let site = Arc::new(cluster.clone());
    let server = match HttpServer::start_on(opening.into_parts(), http, site.clone(), cluster.tasks()) {
        Ok(server) => server,
        Err(error) => {
            cluster.shutdown().await?;
            return Err(error);
        }
    };
    let mut tokens = vec![server.tokens.clone()];
    if let Some(redis) = &redis {
        redis.attach(site, cluster.tasks());
        tokens.push(redis.tokens());
    }
    tracing::info!(
        http = %server.address(),
        redis = redis.map(|redis| tracing::field::display(redis.address())),
        replication = cluster.replication_address().unwrap_or_default(),
        "listening"
    );
    name_trees_and_peers(&cluster, &config);
    if let Err(error) = cluster.release_unlisted_peers().await {
        tracing::warn!(%error, "cannot release the log retained for unlisted peers; the next start will retry");
    }
    let mut last_valid = config;
    while signals.next().await == Wish::Reload {
        tokio::select! {
            biased;
            () = signals.stop() => break,
            () = reload(&args.config, types, &mut last_valid, &cluster, &tokens) => {}
        }
    }
    tracing::info!(
        "stopping: refusing new writes and finishing pending ones; a second signal exits immediately"
    );
    tokio::select! {
        biased;
        stopped = cluster.shutdown() => {
            stopped?;
            tracing::info!("stopped");
            Ok(ExitCode::SUCCESS)
        }
        () = signals.stop() => {
            tracing::warn!("exiting immediately after a second signal");
            Ok(ExitCode::FAILURE)
        }
    }
}

/// Returns the configured limits. Unlike the library, the server limits its memory by default.
fn server_limits(config: &ClusterConfig) -> Limits {
    let mut limits = config.limits();
    if config.limits.max_memory_bytes.is_none() {
        let most = share_of_what_there_is().unwrap_or_default();
        limits.memory = Arc::new(process_bound(most, config.listen.redis.is_some()));
    }
    limits
}

fn http_config(config: &ClusterConfig) -> Result<HttpConfig, Error> {
    let mut http = HttpConfig::new(config.listen.http, &config.limits());
    http.tokens = read_tokens(config)?;
    http.metrics_token = config.listen.metrics_token;
    http.names.clone_from(&config.listen.names);
    http.cors_origins.clone_from(&config.listen.cors_origins);
    // The only tree of the file stays the default when others are created later.
    let only = if let [tree] = config.trees.as_slice() { Some(&tree.name) } else { None };
    http.streams_tree = config.streams.tree.as_ref().or(only).cloned();
    http.long_poll = config.streams.long_poll.get();
    if config.listen.http_tls {
        http.certificate = read_certificate(config)?.map(Arc::new);
    }
    Ok(http)
}

/// Returns the configuration of the Redis port if it is on. It accepts the same tokens as the HTTP API.
fn redis_config(
    config: &ClusterConfig,
    limits: &Limits,
    http: &HttpConfig,
) -> Result<Option<RedisConfig>, Error> {
    let Some(address) = config.listen.redis else { return Ok(None) };
    let mut redis = RedisConfig::new(address, limits);
    redis.tokens.clone_from(&http.tokens);
    redis.databases = match (config.redis.databases.as_slice(), config.trees.as_slice()) {
        // The only tree of the file stays database 0 when others are created later.
        ([], [tree]) => vec![tree.name.clone()],
        (databases, _) => databases.to_vec(),
    };
    if config.listen.redis_tls {
        redis.certificate = read_certificate(config)?.map(Arc::new);
    }
    Ok(Some(redis))
}

fn name_trees_and_peers(cluster: &Cluster, config: &ClusterConfig) {
    for tree in cluster.trees() {
        let size = tree.size();
        tracing::info!(tree = %tree.identity().tree, entries = size.entries, next = %size.log.next, "tree open");
    }
    for peer in &config.peers {
        tracing::info!(peer = peer.id, url = peer.url.as_deref().unwrap_or("-"), send = peer.send, "peer");
    }
}

/// The request of a signal.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Wish {
    Stop,
    Reload,
}

struct Signals {
    terminate: Signal,
    interrupt: Signal,
    hangup: Signal,
}

impl Signals {
    fn new() -> Result<Self, Error> {
        let listen = |kind| {
            signal(kind).map_err(|error| {
                Error::new(ErrorKind::Unavailable, "cannot listen for signals").with_source(error)
            })
        };
        Ok(Self {
            terminate: listen(SignalKind::terminate())?,
            interrupt: listen(SignalKind::interrupt())?,
            hangup: listen(SignalKind::hangup())?,
        })
    }

    /// Waits for the next signal. Cancel-safe.
    async fn next(&mut self) -> Wish {
        tokio::select! {
            biased;
            _ = self.terminate.recv() => Wish::Stop,
            _ = self.interrupt.recv() => Wish::Stop,
            _ = self.hangup.recv() => Wish::Reload,
        }
    }

    /// Waits for a signal that ends the process. Cancel-safe; other signals are left for later.
    async fn stop(&mut self) {
        tokio::select! {
            biased;
            _ = self.terminate.recv() => {}
            _ = self.interrupt.recv() => {}
        }
    }
}

/// Reads the configuration file, the tokens and the certificates again, and applies them to the running site.
async fn reload(
    file: &Path,
    types: &Types,
    last_valid: &mut ClusterConfig,
    cluster: &Cluster,
    tokens: &[Arc<AcceptedTokens>],
) {
    match config::load_with(file, types) {
        Ok(config) => *last_valid = config,
        Err(error) => {
            for problem in error.problems() {
                tracing::error!(file = %file.display(), %problem, "the configuration is not valid; its settings were not applied");
            }
            // A mistake in the configuration must not keep a removed token valid.
            let mut problems = reload_tokens(last_valid, tokens);
            // The details may quote the file, which not every reader of the status may see.
            problems.push(format!(
                "the configuration is not valid, so its settings were not applied; run `tidewire config check {}` and \
                 fix the errors",
                file.display()
            ));
            cluster.report_reload(&problems);
            return cluster.reread_certificates().await;
        }
    }
    // Tokens come first, because the rest can take a while or fail.
    let mut problems = reload_tokens(last_valid, tokens);
    let reloaded = cluster.reload(last_valid.clone()).await;
    if let Err(error) = &reloaded {
        problems.push(format!("parts of the configuration were not applied: {error}; fix the error"));
    }
    cluster.report_reload(&problems);
    match reloaded {
        Ok(done) => {
            for key in &done.needs_restart {
                log_needs_restart(key);
            }
            let Reloaded { added, changed, removed, freed_bytes, trees, sinks, interests, settings, .. } =
                done;
            tracing::info!(
                ?added,
                ?changed,
                ?removed,
                freed_bytes,
                ?trees,
                ?sinks,
                ?interests,
                ?settings,
                "configuration read again"
            );
        }
        Err(error) => {
            tracing::error!(%error, "parts of the configuration were not applied; fix the error and send SIGHUP again");
        }
    }
}

fn log_needs_restart(key: &str) {
    tracing::warn!(key, "a changed setting needs a restart; the old value stays in force");
}

/// Replaces the tokens of each port with those in the files, and returns the problems with those files. A server that
/// started without tokens stays open until a restart.
fn reload_tokens(config: &ClusterConfig, servers: &[Arc<AcceptedTokens>]) -> Vec<String> {
    let Some(current) = servers.first().and_then(|accepted| accepted.current()) else {
        if config.listen.token_file.is_some() {
            log_needs_restart("listen.token_file");
        }
        if !config.tokens.is_empty() {
            log_needs_restart("tokens");
        }
        return Vec::new();
    };
    let (tokens, problems) = reread_tokens(config, &current);
    for problem in &problems {
        tracing::error!(problem, "a token file has a problem; fix it and send SIGHUP again");
    }
    if tokens.is_empty() {
        tracing::warn!(
            "no token is configured any more; the API refuses all requests until one is, or until a restart"
        );
    }
    let secrets: usize = tokens.iter().map(|token| token.secrets.len()).sum();
    for accepted in servers {
        accepted.replace(tokens.clone());
    }
    tracing::info!(secrets, "access tokens read again");
    problems
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::ByteSize;

    #[test]
    fn only_a_redis_port_extends_the_memory_allowance_to_plain_trees() {
        for max_memory_bytes in [None, Some(ByteSize::new(1 << 30))] {
            for redis in [None, Some(([127, 0, 0, 1], 0).into())] {
                let mut config = ClusterConfig::new("a", "data");
                (config.limits.max_memory_bytes, config.listen.redis) = (max_memory_bytes, redis);
                let memory = server_limits(&config).memory;
                assert!(memory.most() > 0);
                assert_eq!(memory.covers_plain_trees(), redis.is_some(), "{max_memory_bytes:?}, {redis:?}");
            }
        }
    }
}
