//! Runs a site that has no `[site]` section, and so consists of this process alone.

use std::ops::ControlFlow;
use std::process::ExitCode;
use std::sync::Arc;

use tidewire_cluster::cluster::{Cluster, ClusterBuilder};
use tidewire_cluster::config::ClusterConfig;
use tidewire_cluster::internal::{MembersFile, Types};
use tidewire_core::error::Error;
use tidewire_core::tree::ReplayMonitor;
use tidewire_http::{HttpConfig, HttpServer, StartupListener};
use tidewire_redis::RedisServer;

use super::allocator::tidy_while_full;
use super::reload::Reloader;
use super::settings::{redis_config, server_limits};
use super::signals::{SignalRequest, Signals};
use super::start_mark::StartMark;
use super::{ServeArgs, finish_opening, stop};

pub(super) async fn serve(
    config: ClusterConfig,
    http: HttpConfig,
    args: &ServeArgs,
    types: &Types,
    mut signals: Signals,
) -> Result<ExitCode, Error> {
    let mark = StartMark::next_to(&args.config, &config);
    if !args.rejoin {
        mark.check()?;
    }
    let replays = ReplayMonitor::default();
    let members = (!args.isolated).then(|| MembersFile::next_to(&args.config));
    let opening = StartupListener::bind(http.clone(), replays.metrics().clone(), members.clone()).await?;
    let limits = server_limits(&config);
    let redis = redis_config(&config, &limits, &http)?;
    let redis_thread = if redis.is_some() { RedisServer::event_loop()? } else { None };
    let redis = match redis {
        Some(redis) => Some(RedisServer::start_loading(redis, redis_thread.clone()).await?),
        None => None,
    };
    let builder = Cluster::builder(config.clone())
        .isolated(args.isolated)
        .limits(limits)
        .accept_clock(args.accept_clock)
        .rejoin(args.rejoin)
        .members_file(members)
        .types(types.clone());
    let opened = opening.during(open(builder, &replays, &mut signals)).await?;
    let cluster = match opened {
        ControlFlow::Continue(cluster) => cluster,
        ControlFlow::Break(exit_code) => return Ok(exit_code),
    };
    if !args.isolated {
        mark.leave(&cluster);
    }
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
    tidy_while_full(&cluster, redis_thread);
    if !args.isolated {
        finish_opening(&cluster, &config).await;
    }
    let mut reloader = Reloader::new(&args.config, types, config, tokens);
    while signals.next().await == SignalRequest::Reload {
        tokio::select! {
            biased;
            () = signals.stop() => break,
            () = reloader.reload_cluster(&cluster) => {}
        }
    }
    stop(cluster.shutdown(), &mut signals).await
}

/// Opens the site, unless a signal stops the process first. The replays then save their progress for the next start.
async fn open(
    builder: ClusterBuilder,
    replays: &ReplayMonitor,
    signals: &mut Signals,
) -> Result<ControlFlow<ExitCode, Cluster>, Error> {
    let mut opening = Box::pin(builder.replay_monitor(replays.clone()).open());
    tokio::select! {
        biased;
        opened = &mut opening => return opened.map(ControlFlow::Continue),
        () = signals.stop() => replays.interrupt(),
    }
    let stopping = async {
        match opening.await {
            Ok(cluster) => cluster.shutdown().await,
            Err(error) if error.is_shutting_down() => Ok(()),
            Err(error) => Err(error),
        }
    };
    stop(stopping, signals).await.map(ControlFlow::Break)
}
