//! [`Balancer`]: the load balancer through which the peer reaches whichever node is listening.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_cluster::plugin::async_trait;
use tidewire_core::error::{LinkError, LinkErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::tasks::Tasks;
use tidewire_core::transport::{DialTarget, Link, Listener, MemNetwork, Transport};
use tokio::sync::mpsc;

use super::NODE_SITE;

const BACKLOG: usize = 64;

/// Accepts links at the site's address, and passes them to the listening nodes in turn. A deposed owner gets its share
/// until it notices.
#[derive(Clone)]
pub(super) struct Balancer {
    network: MemNetwork,
    listeners: Arc<Mutex<BTreeMap<ClusterId, mpsc::Sender<Link>>>>,
}

impl Balancer {
    /// Returns a balancer that receives no links.
    pub(super) fn unreachable(network: &MemNetwork) -> Self {
        Self { network: network.clone(), listeners: Arc::default() }
    }

    pub(super) async fn start(network: &MemNetwork, tasks: &Tasks) -> Self {
        let (balancer, site) = (Self::unreachable(network), ClusterId::new(NODE_SITE).expect("a valid name"));
        let mut listener = network.endpoint(&site).listen().await.expect("the address is free");
        let listeners = balancer.listeners.clone();
        tasks.spawn("balancer", async move {
            for turn in 0_usize.. {
                let Ok(link) = listener.accept().await else { return };
                let mut listeners = listeners.lock();
                listeners.retain(|_, backlog| !backlog.is_closed());
                if let Some(backlog) = listeners.values().nth(turn % listeners.len().max(1)) {
                    _ = backlog.try_send(link);
                }
            }
        });
        balancer
    }

    pub(super) fn transport(&self, node: &str) -> NodeTransport {
        let address = ClusterId::new(format!("{NODE_SITE}-{node}")).expect("a valid name");
        NodeTransport { balancer: self.clone(), address }
    }
}

/// The transport of one node. It dials from the node's own address, and listens behind the balancer.
#[derive(Clone)]
pub(super) struct NodeTransport {
    balancer: Balancer,
    pub(super) address: ClusterId,
}

#[async_trait]
impl Transport for NodeTransport {
    async fn dial(&self, target: &DialTarget) -> Result<Link, LinkError> {
        // A configuration accepts only HTTP addresses, which the network in memory does not know.
        let target = DialTarget { peer: target.peer.clone(), url: format!("mem://{}", target.peer) };
        self.balancer.network.endpoint(&self.address).dial(&target).await
    }

    async fn listen(&self) -> Result<Box<dyn Listener>, LinkError> {
        let (backlog, waiting) = mpsc::channel(BACKLOG);
        let earlier = self.balancer.listeners.lock().insert(self.address.clone(), backlog);
        assert!(earlier.is_none_or(|earlier| earlier.is_closed()), "{} listens twice", self.address);
        Ok(Box::new(NodeListener(waiting)))
    }
}

struct NodeListener(mpsc::Receiver<Link>);

#[async_trait]
impl Listener for NodeListener {
    async fn accept(&mut self) -> Result<Link, LinkError> {
        self.0.recv().await.ok_or_else(|| LinkError::new(LinkErrorKind::Closed, "this listener is closed"))
    }

    fn address(&self) -> String {
        format!("mem://{NODE_SITE}")
    }

    async fn close(&mut self) {
        self.0.close();
        while self.0.try_recv().is_ok() {}
    }
}
