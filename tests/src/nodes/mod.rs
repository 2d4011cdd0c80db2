//! [`NodeWorld`]: a site that runs on several nodes and two stores, next to an ordinary peer site.

mod balancer;
mod node;
mod stores;

use std::time::Duration;

use tidewire_cluster::config::{ByteSize, SiteSettings, TreeConfig};
use tidewire_cluster::site::InitOptions;
use tidewire_cluster::{ClusterConfig, ClusterId, Peer};
use tidewire_core::limits::Limits;
use tidewire_core::meta::MemMeta;
use tidewire_core::random::Random;
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::transport::MemNetwork;
use tidewire_site::store::Latency;
use tokio::time::Instant;

pub use node::{DiskFate, OnOpen, Opened, SimNode};
pub use stores::{STORES, Stores};

use crate::clock::SimClock;
use crate::site::Site;
use balancer::Balancer;

/// The ID of the site that runs on nodes.
pub const NODE_SITE: &str = "eu";
/// The ID of its peer.
pub const PEER_SITE: &str = "us";
/// The trees of both sites.
pub const NODE_TREES: [&str; 2] = [crate::site::TREE, "u"];

/// The settings that all nodes share.
#[derive(Clone, Debug)]
pub struct NodePlan {
    /// The limits of both sites.
    pub limits: Limits,
    /// The setting `site.lease`.
    pub lease: Duration,
    /// The kind of both stores.
    pub latency: Latency,
    /// Whether checkpoints start out in the second store (`site.files`).
    pub separate_files: bool,
    /// Whether checkpoints are small and frequent, and garbage is collected every few seconds.
    pub tiny_checkpoints: bool,
    /// Whether the stores may lose data, so that nodes may refuse them and exit. The peer is then part of the
    /// configuration, because a restored site has to wait for it.
    pub store_loses_data: bool,
    /// The setting `evict_above` of the nodes' trees.
    pub evict_above: Option<ByteSize>,
}

impl Default for NodePlan {
    /// The default settings of a server on a bucket.
    fn default() -> Self {
        Self {
            limits: Limits::default(),
            lease: Duration::from_secs(5),
            latency: Latency::Bucket,
            separate_files: false,
            tiny_checkpoints: false,
            store_loses_data: false,
            evict_above: None,
        }
    }
}

impl NodePlan {
    /// Returns the shortest and the longest time that a healthy store takes for a request.
    pub fn store_delay(&self) -> (Duration, Duration) {
        let (shortest, longest) = match self.latency {
            Latency::Bucket => (10, 60),
            Latency::Database => (1, 4),
        };
        (Duration::from_millis(shortest), Duration::from_millis(longest))
    }

    /// Returns the configuration of a node, or of an ordinary server with the same ID if `node` is `None`.
    pub fn config(&self, node: Option<&str>) -> ClusterConfig {
        let mut config = ClusterConfig::new(NODE_SITE, "/data/node");
        config.trees = NODE_TREES
            .map(|name| TreeConfig { partitions: 4, evict_above: self.evict_above, ..TreeConfig::new(name) })
            .into();
        // The transport finds the peer by its id, and ignores the URL.
        config.peers.extend(self.store_loses_data.then(|| Peer::new(PEER_SITE, "http://127.0.0.1:7400")));
        config.backup.store = Some(STORES[1].to_owned());
        config.site = node.map(|node| {
            let mut site = SiteSettings::new(STORES[0], node);
            site.lease = self.lease.into();
            site.files = self.separate_files.then(|| STORES[1].to_owned());
            site
        });
        config
    }
}

/// A simulation of a site with several nodes.
pub struct NodeWorld {
    /// The settings of the nodes.
    pub plan: NodePlan,
    /// The source of all randomness.
    pub random: Random,
    /// The links between the nodes and the peer.
    pub network: MemNetwork,
    /// The contents of the stores, without any faults.
    pub stores: Stores,
    /// The nodes `a`, `b` and so on.
    pub nodes: Vec<SimNode>,
    /// The peer site.
    pub peer: Site,
    /// The start of the simulation.
    pub began: Instant,
    /// The tasks that belong to no node.
    pub tasks: Tasks,
}

impl NodeWorld {
    /// Creates an empty site in the first store. Neither the nodes nor the peer run yet.
    pub async fn new(seed: u64, nodes: usize, plan: NodePlan) -> Self {
        let (random, began) = (Random::from_seed(seed), Instant::now());
        let (network, tasks) = (MemNetwork::new(&random), Tasks::new(Threads::Inline));
        let (stores, balancer) = (Stores::new(plan.latency), Balancer::start(&network, &tasks).await);
        let clock = || SimClock::new(began, 0);
        let node = |name: char| {
            let transport = balancer.transport(&name.to_string());
            SimNode::new(&name.to_string(), &plan, &stores, transport, clock(), random.fork())
        };
        let nodes: Vec<SimNode> = ('a'..='z').take(nodes).map(node).collect();
        let init = nodes[0].builder().meta(std::sync::Arc::new(MemMeta::new()));
        init.init_site(InitOptions::default()).await.expect("the site is created");
        let mut peer = Site::new(PEER_SITE, &network, clock(), random.fork(), plan.limits.clone());
        peer.add_tree(NODE_TREES[1]);
        peer.connect(&ClusterId::new(NODE_SITE).expect("a valid name"));
        Self { plan, random, network, stores, nodes, peer, began, tasks }
    }

    /// Returns a node with an empty disk that sees a copy of the stores as they are now, and can reach no peer.
    pub fn node_on_copy(&self) -> SimNode {
        let transport = Balancer::unreachable(&MemNetwork::new(&self.random)).transport("copy");
        let clock = SimClock::new(self.began, 0);
        SimNode::new("copy", &self.plan, &self.stores.copy(), transport, clock, self.random.fork())
    }

    /// Returns the index of the node that the descriptor names, and its open cluster.
    pub fn owner(&self) -> Option<(usize, Opened)> {
        let (_, descriptor) = self.stores.live()?;
        let name = descriptor.owner?.node;
        let at = self.nodes.iter().position(|node| node.name() == name)?;
        let opened = self.nodes[at].opened()?;
        (opened.cluster.node()?.view().epoch == descriptor.epoch).then_some((at, opened))
    }

    /// Ends all faults of the network, the stores, the disks and the clocks.
    pub fn heal(&self) {
        self.network.heal_all();
        self.nodes.iter().for_each(SimNode::heal);
    }

    /// Returns the panics in the tasks of the simulation and of the nodes.
    pub fn panics(&self) -> Vec<String> {
        self.nodes.iter().flat_map(SimNode::panics).chain(self.tasks.panics()).collect()
    }
}
