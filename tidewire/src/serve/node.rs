//! Runs one node of a site. It stands by, takes over, serves, resigns or hands over, and stands by again.

use std::ops::ControlFlow;
use std::pin::pin;
use std::process::ExitCode;

use tidewire_cluster::cluster::Cluster;
use tidewire_cluster::config::{ClusterConfig, SiteSettings};
use tidewire_cluster::internal::{MembersFile, Types};
use tidewire_cluster::site::SiteNode;
use tidewire_cluster::status::NodeRole;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::logging::{RetryLog, log_at};
use tidewire_http::HttpConfig;

use super::ports::NodePorts;
use super::reload::Reloader;
use super::settings::server_limits;
use super::signals::{SignalRequest, Signals};
use super::{ServeArgs, exit_immediately, finish_opening, stop};

pub(super) async fn serve(
    (config, site): (ClusterConfig, SiteSettings),
    http: HttpConfig,
    args: &ServeArgs,
    types: &Types,
    signals: Signals,
) -> Result<ExitCode, Error> {
    let builder = Cluster::builder(config.clone())
        .limits(server_limits(&config))
        .members_file(Some(MembersFile::next_to(&args.config)));
    let node = builder.accept_clock(args.accept_clock).types(types.clone()).node().await?;
    let ports = NodePorts::open(&node, (&config, &site), http).await?;
    let reloader = Reloader::new(&args.config, types, config, vec![ports.tokens.clone()]);
    let mut process = NodeProcess { node, ports, reloader, signals };
    let ended = process.run().await;

    let NodeProcess { node, ports, mut signals, .. } = process;
    let cluster = match ended {
        Ok(Exit::Cleanly(cluster)) => cluster,
        Ok(Exit::Immediately) => return Ok(exit_immediately()),
        Err(error) => {
            node.close().await;
            return Err(error);
        }
    };
    let stopping = async {
        let handed_over = match cluster {
            Some(cluster) => cluster.shutdown().await,
            None => Ok(()),
        };
        ports.detach();
        // Requests that arrived during the handover are still forwarded to the next owner.
        ports.close().await;
        node.close().await;
        handed_over
    };
    stop(stopping, &mut signals).await
}

/// How the process ends after a signal.
enum Exit {
    /// After handing over the cluster, if this node owns it.
    Cleanly(Option<Cluster>),
    Immediately,
}

struct NodeProcess<'a> {
    node: SiteNode,
    ports: NodePorts,
    reloader: Reloader<'a>,
    signals: Signals,
}

impl NodeProcess<'_> {
    /// Alternates between standing by and serving, until a signal arrives or an operator has to step in.
    async fn run(&mut self) -> Result<Exit, Error> {
        loop {
            let cluster = match self.stand_by().await? {
                ControlFlow::Continue(cluster) => cluster,
                ControlFlow::Break(exit) => return Ok(exit),
            };
            let Some(reason) = self.own(&cluster).await else { return Ok(Exit::Cleanly(Some(cluster))) };
            self.ports.detach();
            drop(cluster);
            self.ports.release_memory();
            tracing::info!(%reason, "no longer serving as the owner");
        }
    }

    /// Returns the cluster once this node has taken it over, unless a signal stops the process first.
    async fn stand_by(&mut self) -> Result<ControlFlow<Exit, Cluster>, Error> {
        let node = self.node.clone();
        let mut acquiring = pin!(acquire(&node));
        let (mut is_stopping, mut has_missed_reload) = (false, false);
        let cluster = loop {
            let changed = node.changed();
            // Abandoning a takeover would make the other nodes wait for a whole lease, so it is finished and handed over.
            if is_stopping && node.role() == NodeRole::Standby {
                return Ok(ControlFlow::Break(Exit::Cleanly(None)));
            }
            tokio::select! {
                biased;
                request = self.signals.next() => match request {
                    SignalRequest::Stop if is_stopping => return Ok(ControlFlow::Break(Exit::Immediately)),
                    SignalRequest::Stop => {
                        is_stopping = true;
                        if node.role() != NodeRole::Standby {
                            tracing::info!("finishing the takeover before stopping; a second signal exits immediately");
                        }
                    }
                    SignalRequest::Reload => {
                        has_missed_reload = node.role() != NodeRole::Standby;
                        self.reloader.reload_standby(&node);
                        self.ports.reread_authorities();
                        self.ports.reread_certificates().await;
                    }
                },
                acquired = &mut acquiring => break acquired?,
                () = changed, if is_stopping => {}
            }
        };
        if is_stopping {
            return Ok(ControlFlow::Break(Exit::Cleanly(Some(cluster))));
        }
        // A cluster that was already opening has the previous settings.
        if has_missed_reload {
            self.reloader.reload_cluster(&cluster).await;
        }
        Ok(ControlFlow::Continue(cluster))
    }

    /// Serves clients from the cluster. Returns why it has stopped, or `None` after a signal.
    async fn own(&mut self, cluster: &Cluster) -> Option<Error> {
        cluster.report_reload(&self.reloader.problems);
        self.ports.attach(cluster);
        tracing::info!(
            epoch = self.node.view().epoch,
            replication = cluster.replication_address().unwrap_or_default(),
            "serving as the owner"
        );
        let mut resigned = pin!(cluster.resigned());
        let mut is_opening = true;
        loop {
            let work = async {
                if is_opening {
                    return finish_opening(cluster, &self.reloader.last_valid).await;
                }
                self.ports.reread_authorities();
                self.reloader.reload_cluster(cluster).await;
            };
            tokio::select! {
                biased;
                () = self.signals.stop() => return None,
                () = work => {}
                reason = &mut resigned => return Some(reason),
            }
            is_opening = false;
            tokio::select! {
                biased;
                request = self.signals.next() => if request == SignalRequest::Stop { return None },
                reason = &mut resigned => return Some(reason),
            }
        }
    }
}

/// Stands by until this node owns the cluster. The node paces its own attempts.
async fn acquire(node: &SiteNode) -> Result<Cluster, Error> {
    let retries = RetryLog::default();
    loop {
        match node.acquire().await {
            Err(error) if error.kind() == ErrorKind::Unavailable => {
                log_at!(retries.failed(), %error, "cannot take over at the moment; this node keeps standing by");
            }
            acquired => return acquired,
        }
    }
}
