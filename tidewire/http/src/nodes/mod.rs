//! [`NodeApi`]: the HTTP API of one node of a site. It stays up while the node stands by, takes over and resigns.
//!
//! While the node owns its cluster, an ordinary [`Api`] answers. Otherwise requests are forwarded to the owner, or wait
//! for one.

mod clusters;
mod forward;
mod gate;
mod local;
mod probes;
mod request;
mod response_body;
mod routing;

use std::net::SocketAddr;
use std::sync::Arc;

use axum::extract::Request;
use axum::http::HeaderValue;
use axum::response::Response;
use futures::future::BoxFuture;
use parking_lot::Mutex;
use tidewire_cluster::cluster::Cluster;
use tidewire_cluster::forwarding::{RedisListener, Routes};
use tidewire_cluster::frontend::accepted_tokens::AcceptedTokens;
use tidewire_cluster::frontend::drain::Drain;
use tidewire_cluster::frontend::listener::{bind, bind_error};
use tidewire_cluster::internal::AbandonedClients;
use tidewire_cluster::site::SiteNode;
use tidewire_core::error::Error;
use tidewire_core::tasks::Tasks;
use tokio_util::sync::CancellationToken;

use self::forward::ForwardMetrics;
use self::local::LocalOwner;
use self::probes::ProbeProblems;
use super::api::Api;
use super::config::HttpConfig;
use super::server::{PROTOCOL, Responder, accept_connections, max_connections};

/// What the API needs to know about its node.
pub struct NodeContext {
    /// The node that this process runs.
    pub node: SiteNode,
    /// The node's `site.url`.
    pub url: Option<String>,
    /// How to reach the owners of the site's clusters.
    pub routes: Arc<Routes>,
    /// The access tokens that are currently valid.
    pub tokens: Arc<AcceptedTokens>,
    /// The node's Redis port, if it has one.
    pub redis: Option<RedisListener>,
}

/// The HTTP API of a node.
pub struct NodeApi {
    /// The settings with which the process started, and the bound address.
    config: HttpConfig,
    node: SiteNode,
    own_url: HeaderValue,
    routes: Arc<Routes>,
    tokens: Arc<AcceptedTokens>,
    redis: Option<RedisListener>,
    /// Set from a takeover until the cluster has stopped.
    local: Mutex<Option<Arc<LocalOwner>>>,
    metrics: ForwardMetrics,
    probe_problems: ProbeProblems,
    /// Cancelled when the port begins to close.
    stop: CancellationToken,
    /// The clients that were cut off after the node had given up its cluster.
    pub abandoned: Arc<AbandonedClients>,
}

impl NodeApi {
    /// Binds the configured address, and serves requests until `tasks` is stopped.
    ///
    /// # Errors
    /// Fails if the address cannot be bound.
    #[inline(never)]
    pub fn start(
        mut config: HttpConfig,
        context: NodeContext,
        tasks: &Tasks,
    ) -> BoxFuture<'_, Result<Arc<Self>, Error>> {
        Box::pin(async move {
            let socket = bind(PROTOCOL, config.address).await?;
            config.address =
                socket.local_addr().map_err(|error| bind_error(PROTOCOL, config.address, error))?;
            let NodeContext { node, url, routes, tokens, redis } = context;
            let own_url = url.and_then(|url| HeaderValue::try_from(url).ok());
            let api = Arc::new(Self {
                config,
                own_url: own_url.unwrap_or(HeaderValue::from_static("-")),
                metrics: ForwardMetrics::new(node.metrics()),
                node,
                routes,
                tokens,
                redis,
                local: Mutex::default(),
                probe_problems: ProbeProblems::default(),
                stop: tasks.stop_token(),
                abandoned: Arc::default(),
            });
            accept_connections((socket, Vec::new()), api.clone(), Drain::new(tasks.stop_token()), tasks);
            Ok(api)
        })
    }

    /// Returns the address that the API is bound to.
    pub fn address(&self) -> SocketAddr {
        self.config.address
    }

    /// Starts answering from `cluster`.
    ///
    /// The returned future holds back new requests and lets the writes in progress finish. It must be awaited before a
    /// planned stop of the cluster.
    pub fn attach(&self, cluster: &Cluster) -> BoxFuture<'static, ()> {
        let mut config = self.config.clone();
        // Claim tokens are signed with the tokens at the time of the takeover, like those of a restarted server. An
        // empty list would turn authentication off.
        if let Some(current) = self.tokens.current().filter(|current| !current.is_empty()) {
            config.tokens = current.to_vec();
        }
        if let Some(certificate) = &config.certificate {
            cluster.watch_certificate(certificate.clone());
        }
        let mut api = Api::new(Arc::new(cluster.clone()), config, cluster.tasks().clone(), max_connections());
        api.tokens = self.tokens.clone();
        let local =
            Arc::new(LocalOwner::new(api, cluster.clone(), self.stop.clone(), self.abandoned.clone()));
        let hold = local.hold_requests();
        *self.local.lock() = Some(local);
        hold
    }

    /// Releases the cluster after it has stopped.
    pub fn detach(&self) {
        let local = self.local.lock().take();
        if let Some(local) = local {
            local.mark_stopped();
        }
    }

    /// Returns this node's own cluster if it accepts requests.
    fn local(&self) -> Option<Arc<LocalOwner>> {
        let local = self.local.lock().clone();
        local.filter(|local| local.is_serving())
    }
}

impl Responder for NodeApi {
    fn config(&self) -> &HttpConfig {
        &self.config
    }

    fn tokens(&self) -> &AcceptedTokens {
        &self.tokens
    }

    fn answer(&self, request: Request) -> impl Future<Output = Response> + Send {
        self.dispatch(request)
    }

    fn count_abandoned(&self, has_request: bool) {
        self.abandoned.count_connection(has_request);
    }
}
