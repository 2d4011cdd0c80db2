//! [`NodeRedisPort`]: the Redis port of one node of a site. It stays open while the node stands by, takes over and
//! resigns.
//!
//! A connection belongs to one owner and closes when that owner changes, because its state (the password, the database,
//! watched keys, an open transaction) exists only there.

use std::io;
use std::net::SocketAddr;
use std::sync::Arc;

use futures::FutureExt;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tidewire_cluster::Cluster;
use tidewire_cluster::forwarding::{NodeStream, OwnerWait, RedisListener, RemoteOwner, Routes};
use tidewire_cluster::frontend::accepted_tokens::AcceptedTokens;
use tidewire_cluster::frontend::connection_budget::ConnectionSlot;
use tidewire_cluster::frontend::drain::Drain;
use tidewire_cluster::frontend::listener::ClientListener;
use tidewire_core::error::Error;
use tidewire_core::metrics::Metrics;
use tidewire_core::metrics::series::Gauge;
use tidewire_core::tasks::Tasks;
use tidewire_core::wal::EventLoop;
use tokio::io::{AsyncWriteExt, copy_bidirectional};
use tokio::net::TcpStream;
use tokio_util::io::InspectReader;
use tokio_util::sync::CancellationToken;

use super::config::RedisConfig;
use super::connection::close_gently;
use super::server::{PROTOCOL, RedisServer, bind_port, log_failure, open_socket, spawn_connection};
use super::state::ServerState;

/// One period in which this node owns its cluster. Like a restarted server, it has no scripts or watches at first.
#[derive(Clone)]
struct LocalOwner {
    state: Arc<ServerState>,
    tasks: Tasks,
    /// Cancelled when new connections must go elsewhere.
    withdrawn: CancellationToken,
}

/// Who serves a connection.
enum Destination {
    Local(LocalOwner),
    Remote(Arc<RemoteOwner>, Box<dyn NodeStream>),
}

/// The Redis port of a node.
pub struct NodeRedisPort {
    /// The settings with which the process started, and the bound address.
    config: RedisConfig,
    tokens: Arc<AcceptedTokens>,
    routes: Arc<Routes>,
    event_loop: Option<EventLoop>,
    local: Mutex<Option<LocalOwner>>,
    forwarded: Gauge,
    /// Cancelled when the port begins to close.
    stop: CancellationToken,
}

tidewire_core::metrics! {
    /// The series of a node's port.
    struct NodeSeries by [] {
        /// Open Redis connections that this node passes on to the owner. Only with `[site]`. See
        /// docs/data/redis.md#several-nodes.
        forwarded: Gauge = "tidewire_redis_forwarded_connections",
    }
}

impl NodeRedisPort {
    /// Binds the configured address, and serves clients until `tasks` is stopped.
    ///
    /// # Errors
    /// Fails if the address cannot be bound.
    #[inline(never)]
    pub fn start<'a>(
        mut config: RedisConfig,
        tokens: Arc<AcceptedTokens>,
        routes: Arc<Routes>,
        metrics: &'a Metrics,
        tasks: &'a Tasks,
    ) -> BoxFuture<'a, Result<Arc<Self>, Error>> {
        Box::pin(async move {
            let (socket, connections) = bind_port(&mut config).await?;
            let NodeSeries { forwarded } = NodeSeries::new(metrics, []);
            let (event_loop, stop) = (RedisServer::event_loop()?, tasks.stop_token());
            let listener = ClientListener::new(PROTOCOL, socket, connections, Drain::new(stop.clone()));
            let port = Arc::new(Self {
                config,
                tokens,
                routes,
                event_loop,
                local: Mutex::default(),
                forwarded,
                stop,
            });
            let (accepting, connection_tasks) = (port.clone(), tasks.clone());
            let accept = move |stream, slot| {
                connection_tasks.spawn("redis connection", accepting.clone().serve(stream, slot))
            };
            tasks.spawn("redis", listener.run(Vec::new(), accept));
            Ok(port)
        })
    }

    /// Returns the address that the port is bound to.
    pub fn address(&self) -> SocketAddr {
        self.config.address
    }

    /// Returns the thread that serves all connections, if the port has one.
    pub fn event_loop(&self) -> Option<&EventLoop> {
        self.event_loop.as_ref()
    }

    /// Describes the port for other nodes.
    pub fn listener(&self) -> RedisListener {
        let RedisConfig { address, certificate, tokens, .. } = &self.config;
        RedisListener { address: *address, tls: certificate.is_some(), password: !tokens.is_empty() }
    }

    /// Starts serving new connections from `site`.
    ///
    /// The returned future holds back new connections. It must be awaited before a planned stop of the site.
    pub fn attach(&self, site: Arc<Cluster>, tasks: &Tasks) -> BoxFuture<'static, ()> {
        let mut state = ServerState::new(self.config.clone());
        state.tokens = self.tokens.clone();
        let state = Arc::new(state);
        let withdrawn = site.stop_token().child_token();
        state.attach(site, tasks);
        *self.local.lock() = Some(LocalOwner { state, tasks: tasks.clone(), withdrawn: withdrawn.clone() });
        async move { withdrawn.cancel() }.boxed()
    }

    /// Releases the site after it has stopped.
    pub fn detach(&self) {
        *self.local.lock() = None;
    }

    async fn serve(self: Arc<Self>, stream: TcpStream, slot: ConnectionSlot) {
        let found = tokio::select! {
            biased;
            found = self.wait_for_destination() => found,
            () = slot.evicted() => return,
        };
        match found {
            Ok(Destination::Local(LocalOwner { state, tasks, .. })) => {
                let drain = Drain::new(tasks.stop_token());
                spawn_connection(self.event_loop.as_ref(), &tasks, (stream, slot), state, drain);
            }
            Ok(Destination::Remote(owner, upstream)) => {
                self.forwarded.inc();
                let drain = Drain::new(self.stop.clone());
                tokio::select! {
                    biased;
                    ended = self.pass_on(stream, &slot, &owner, upstream) => log_failure(ended),
                    reason = owner.lost() => tracing::debug!(reason, "closed a redis connection to the owner"),
                    () = drain.grace_period_over() => {}
                    () = slot.evicted() => {}
                }
                self.forwarded.dec();
            }
            Err(reply) => log_failure(self.refuse(stream, &slot, &reply).await),
        }
    }

    /// Waits for an owner. The error is the reply for the client.
    async fn wait_for_destination(&self) -> Result<Destination, String> {
        let mut wait = OwnerWait::default();
        loop {
            let local = self.local.lock().clone();
            if let Some(local) = local.filter(|local| !local.withdrawn.is_cancelled()) {
                return Ok(Destination::Local(local));
            }
            let reason = match self.connect_to_owner().await {
                Ok(connected) => return connected,
                Err(reason) => reason,
            };
            if self.stop.is_cancelled() || !wait.pause(&self.stop).await {
                // Client libraries retry after this code.
                return Err(format!("LOADING {reason}"));
            }
        }
    }

    /// Makes one attempt to reach another node. The inner error is a refusal that waiting would not change.
    async fn connect_to_owner(&self) -> Result<Result<Destination, String>, Error> {
        let owner = self.routes.own().owner()?;
        let Some(listener) = owner.confirm().await? else {
            return Ok(Err(format!(
                "ERR the owner, {owner}, has no Redis port; set listen.redis on every node"
            )));
        };
        // Only the owner checks passwords, so a client would get past this port's password.
        if self.listener().password && !listener.password {
            return Ok(Err(
                "ERR this node requires a password, but the owner does not; give all nodes the same tokens"
                    .to_owned(),
            ));
        }
        let upstream = owner.connect_redis(&listener).await?;
        Ok(Ok(Destination::Remote(owner, upstream)))
    }

    async fn pass_on(
        &self,
        stream: TcpStream,
        slot: &ConnectionSlot,
        owner: &RemoteOwner,
        upstream: Box<dyn NodeStream>,
    ) -> io::Result<()> {
        let mut client = open_socket(stream, slot, &self.config).await?;
        // When the port is full, connections that have had nothing but errors are closed first, as unauthenticated ones
        // are at the owner.
        let mut in_use = self.config.tokens.is_empty().then(|| slot.begin_request());
        let mut upstream = InspectReader::new(upstream, |replies: &[u8]| {
            owner.heard();
            if in_use.is_none() && replies.first().is_some_and(|kind| *kind != b'-') {
                in_use = Some(slot.begin_request());
            }
        });
        copy_bidirectional(&mut client, &mut upstream).await.map(drop)
    }

    async fn refuse(&self, stream: TcpStream, slot: &ConnectionSlot, reply: &str) -> io::Result<()> {
        let mut client = open_socket(stream, slot, &self.config).await?;
        client.write_all(format!("-{}\r\n", reply.replace(['\r', '\n'], " ")).as_bytes()).await?;
        close_gently(client).await
    }
}
