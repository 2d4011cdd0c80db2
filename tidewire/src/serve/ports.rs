//! [`NodePorts`]: the HTTP and Redis ports of a node, which stay open for the life of the process.

use std::sync::Arc;

use futures::FutureExt;
use tidewire_cluster::cluster::Cluster;
use tidewire_cluster::config::{ClusterConfig, SiteSettings};
use tidewire_cluster::forwarding::{NodeDialer, Routes};
use tidewire_cluster::frontend::accepted_tokens::AcceptedTokens;
use tidewire_cluster::internal::log_abandoned;
use tidewire_cluster::site::SiteNode;
use tidewire_connectors::tls::{NodeTlsClient, ServerCertificate, keep_current, renew_now};
use tidewire_core::error::Error;
use tidewire_core::heap::tidy_heap;
use tidewire_core::id::ClusterId;
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::wal::EventLoop;
use tidewire_http::{HttpConfig, NodeApi, NodeContext};
use tidewire_redis::NodeRedisPort;

use super::allocator::{tidy_after_cluster, tidy_while_full};
use super::settings::{redis_config, server_limits};

/// The client ports of a node.
pub(super) struct NodePorts {
    http: Arc<NodeApi>,
    redis: Option<Arc<NodeRedisPort>>,
    /// The tokens of both ports.
    pub(super) tokens: Arc<AcceptedTokens>,
    certificates: Vec<Arc<ServerCertificate>>,
    tls: Arc<NodeTlsClient>,
    /// Runs the listeners and the connections of clients.
    clients: Tasks,
    /// Runs everything that those connections need until they have closed.
    background: Tasks,
}

impl NodePorts {
    /// Binds the ports. Their clients are forwarded or wait until [`attach`](Self::attach) is called.
    pub(super) async fn open(
        node: &SiteNode,
        (config, site): (&ClusterConfig, &SiteSettings),
        http: HttpConfig,
    ) -> Result<Self, Error> {
        let (clients, background) = (Tasks::new(Threads::Spawn), Tasks::new(Threads::Spawn));
        let redis = redis_config(config, &server_limits(config), &http)?;
        let redis_certificate = redis.as_ref().and_then(|redis| redis.certificate.clone());
        let certificates: Vec<_> = http.certificate.clone().into_iter().chain(redis_certificate).collect();
        for certificate in &certificates {
            background.spawn("certificate", keep_current(certificate.clone(), background.clone()));
        }
        // A certificate in [listen] is meant for clients, so it may come from a public authority.
        let trusts_system = config.listen.certificate.is_some() || config.tls.ca.is_none();
        let tls =
            Arc::new(NodeTlsClient::new(certificates.first().cloned(), config.tls.ca.clone(), trusts_system));
        let dialer = NodeDialer::new(tls.clone(), config.listen.insecure_plaintext, background.clone());
        let id = ClusterId::new(&config.cluster.id)?;
        let routes =
            Arc::new(Routes::start(node, (id, site), dialer, clients.stop_token().cancelled_owned())?);

        let tokens = Arc::new(AcceptedTokens::new(&http.tokens));
        let redis = match redis {
            Some(redis) => Some(
                NodeRedisPort::start(redis, tokens.clone(), routes.clone(), node.metrics(), &clients).await?,
            ),
            None => None,
        };
        let context = NodeContext {
            node: node.clone(),
            url: site.url.clone(),
            routes,
            tokens: tokens.clone(),
            redis: redis.as_ref().map(|redis| redis.listener()),
        };
        let http = NodeApi::start(http, context, &clients).await?;
        tracing::info!(
            http = %http.address(),
            redis = redis.as_ref().map(|redis| tracing::field::display(redis.address())),
            "listening"
        );
        Ok(Self { http, redis, tokens, certificates, tls, clients, background })
    }

    /// Serves clients from a cluster that this node has taken over.
    pub(super) fn attach(&self, cluster: &Cluster) {
        let hold_redis =
            self.redis.as_ref().map(|redis| redis.attach(Arc::new(cluster.clone()), cluster.tasks()));
        let hold_http = self.http.attach(cluster);
        let hold_clients = async move {
            if let Some(hold_redis) = hold_redis {
                hold_redis.await;
            }
            hold_http.await;
        };
        cluster.before_handover(hold_clients.boxed());
        tidy_while_full(cluster, self.redis_thread());
    }

    fn redis_thread(&self) -> Option<EventLoop> {
        self.redis.as_ref()?.event_loop().cloned()
    }

    /// Releases a cluster that has stopped, so that its memory can be freed.
    pub(super) fn detach(&self) {
        self.http.detach();
        self.redis.iter().for_each(|redis| redis.detach());
    }

    /// Returns the memory of a cluster that has been dropped to the operating system.
    pub(super) fn release_memory(&self) {
        tidy_heap();
        self.background.spawn_until_stopped(
            "release memory",
            tidy_after_cluster(self.background.clone(), self.redis_thread()),
        );
    }

    /// Reads the authorities that other nodes are checked against again.
    pub(super) fn reread_authorities(&self) {
        self.tls.reload();
    }

    /// Reads the certificates of the ports again. While there is a cluster, its reload does that.
    pub(super) async fn reread_certificates(&self) {
        let certificates = self.certificates.clone();
        let renew = move || certificates.iter().for_each(|certificate| renew_now(&**certificate));
        let _stopping = self.background.blocking(renew).await;
    }

    /// Closes the ports, and lets the requests in flight finish.
    pub(super) async fn close(&self) {
        self.clients.join().await;
        log_abandoned(self.http.abandoned.counts());
        self.background.abort_and_join().await;
    }
}
