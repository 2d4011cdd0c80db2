//! [`SimNode`]: one machine of a site, with its own disk, clock and connections to the stores.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_cluster::site::SiteNode;
use tidewire_cluster::{Cluster, ClusterBuilder, ClusterConfig, ClusterId, Error, ErrorKind};
use tidewire_core::clock::WallClock;
use tidewire_core::disk::{DiskFaults, FaultyDisk, MemDisk};
use tidewire_core::random::Random;
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_site::node::NodeConfig;
use tidewire_site::store::{FaultyStore, Latency, StoreFaults};
use tokio::time::sleep;

use super::NodePlan;
use super::balancer::NodeTransport;
use super::stores::{STORES, Stores};
use crate::clock::SimClock;

const RETRY: Duration = Duration::from_secs(1);

/// A cluster that a node has opened.
#[derive(Clone)]
pub struct Opened {
    /// The node's name.
    pub node: String,
    /// The epoch in which the node took over. A later move does not change it.
    pub epoch: u64,
    /// The cluster.
    pub cluster: Cluster,
    /// Tasks that end when the node crashes.
    pub tasks: Tasks,
}

/// Called each time that a node has opened the cluster.
pub type OnOpen = Arc<dyn Fn(Opened) + Send + Sync>;

/// What a crash does to a node's disk.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DiskFate {
    /// Only the process dies, so the disk keeps everything.
    Kept,
    /// The power fails, so unsynced data may be lost.
    PowerLoss,
    /// The machine is replaced by one with an empty disk.
    Wiped,
}

/// A wall clock whose monotonic part can jump forward too.
#[derive(Clone)]
struct NodeClock {
    wall: SimClock,
    skipped_ms: Arc<AtomicU64>,
}

impl WallClock for NodeClock {
    fn now_millis(&self) -> u64 {
        self.wall.now_millis()
    }

    fn steady_millis(&self) -> u64 {
        self.wall.steady_millis() + self.skipped_ms.load(Ordering::Relaxed)
    }
}

/// The state of a node's process.
#[derive(Default)]
struct Process {
    node: Option<SiteNode>,
    opened: Option<Opened>,
    /// The task sets of the code under test, which record its panics.
    watched: Vec<Tasks>,
    last_error: Option<Error>,
    /// The error with which the process has exited.
    refusal: Option<Error>,
}

/// Everything that is needed to build a cluster on a machine.
#[derive(Clone)]
struct Machine {
    name: String,
    plan: NodePlan,
    stores: [FaultyStore; 2],
    transport: NodeTransport,
    clock: NodeClock,
    random: Random,
    disk: MemDisk,
    disk_faults: DiskFaults,
    process: Arc<Mutex<Process>>,
}

/// One node of a simulated site.
pub struct SimNode {
    machine: Machine,
    /// The tasks of the running process.
    tasks: Option<Tasks>,
    earlier_panics: Vec<String>,
}

impl SimNode {
    pub(super) fn new(
        name: &str,
        plan: &NodePlan,
        stores: &Stores,
        transport: NodeTransport,
        clock: SimClock,
        random: Random,
    ) -> Self {
        let connect = |store| {
            let seed = random.next_u64();
            let store = FaultyStore::new(Arc::new(store), seed);
            // PostgreSQL reads the descriptor together with each slot, and a directory does not.
            store.faults().set_peeks(plan.latency == Latency::Database && seed.is_multiple_of(2));
            store
        };
        let machine = Machine {
            name: name.to_owned(),
            plan: plan.clone(),
            stores: stores.0.clone().map(connect),
            transport,
            clock: NodeClock { wall: clock, skipped_ms: Arc::default() },
            disk: MemDisk::new(),
            disk_faults: DiskFaults::from_seed(random.next_u64()),
            random,
            process: Arc::default(),
        };
        let node = Self { machine, tasks: None, earlier_panics: Vec::new() };
        node.heal();
        node
    }

    /// Returns the node's name.
    pub fn name(&self) -> &str {
        &self.machine.name
    }

    /// Returns the network address from which it dials its peer.
    pub fn address(&self) -> &ClusterId {
        &self.machine.transport.address
    }

    /// Returns the faults of its connections to both stores.
    pub fn store_faults(&self) -> [StoreFaults; 2] {
        self.machine.stores.each_ref().map(FaultyStore::faults)
    }

    /// Returns the faults of its disk.
    pub fn disk_faults(&self) -> &DiskFaults {
        &self.machine.disk_faults
    }

    /// Returns its wall clock.
    pub fn clock(&self) -> &SimClock {
        &self.machine.clock.wall
    }

    /// Makes its monotonic clock jump by a whole lease. A standby then takes over from an owner that is still alive.
    pub fn skip_a_lease(&self) {
        let lease = u64::try_from(self.machine.plan.lease.as_millis()).expect("a short lease");
        self.machine.clock.skipped_ms.fetch_add(lease, Ordering::Relaxed);
    }

    /// Ends the faults of its disk and its stores, and corrects its wall clock.
    pub fn heal(&self) {
        let (shortest, longest) = self.machine.plan.store_delay();
        for faults in self.store_faults() {
            faults.heal();
            faults.set_delay(shortest, longest);
        }
        self.disk_faults().heal();
        self.clock().set_offset(0);
    }

    /// Returns a builder with the node's configuration and components.
    pub fn builder(&self) -> ClusterBuilder {
        self.machine.node_builder()
    }

    /// Returns a builder for another configuration on the same machine.
    pub fn builder_with(&self, config: ClusterConfig) -> ClusterBuilder {
        self.machine.builder(config)
    }

    /// Starts the process, unless it runs. As in `tidewire serve`, it stands by, owns the site and stands by again.
    pub fn start(&mut self, on_open: OnOpen) {
        if self.tasks.is_none() {
            let tasks = Tasks::new(Threads::Inline);
            tasks.spawn(format!("node {}", self.name()), self.machine.clone().serve(tasks.clone(), on_open));
            self.tasks = Some(tasks);
        }
    }

    /// Returns the node's disk, without any faults.
    pub fn disk(&self) -> &MemDisk {
        &self.machine.disk
    }

    /// Returns whether the process runs.
    pub fn is_up(&self) -> bool {
        self.tasks.is_some()
    }

    /// Returns the running node, once it has checked its store.
    pub fn site_node(&self) -> Option<SiteNode> {
        self.machine.process.lock().node.clone()
    }

    /// Returns its cluster until that has resigned. Another node may have taken over already.
    pub fn opened(&self) -> Option<Opened> {
        self.machine.process.lock().opened.clone()
    }

    /// Returns the last error with which it failed to start or to take over, or resigned.
    pub fn last_error(&self) -> Option<Error> {
        self.machine.process.lock().last_error.clone()
    }

    /// Returns the error with which the process has exited, which is allowed only with [`NodePlan::store_loses_data`].
    pub fn refusal(&self) -> Option<Error> {
        self.machine.process.lock().refusal.clone()
    }

    /// Kills the process. Requests that it has sent still reach the stores.
    pub async fn crash(&mut self, fate: DiskFate) {
        self.earlier_panics = self.panics();
        let tasks = self.tasks.take();
        tasks.iter().for_each(Tasks::abort);
        // The old disk is dead from here on, so nothing that runs during the abort can change it.
        self.machine.disk = match fate {
            DiskFate::Kept => self.machine.disk.kill(),
            DiskFate::PowerLoss => self.machine.disk.crash(self.machine.random.next_u64()),
            DiskFate::Wiped => {
                drop(self.machine.disk.kill());
                MemDisk::new()
            }
        };
        let process = std::mem::take(&mut *self.machine.process.lock());
        process.watched.iter().for_each(Tasks::abort);
        if let Some(tasks) = tasks {
            tasks.join().await;
        }
        if let Some(node) = process.node {
            node.abort().await;
        }
    }

    /// Returns the panics in all of its processes so far.
    pub fn panics(&self) -> Vec<String> {
        let process = self.machine.process.lock();
        let current = process.watched.iter().chain(&self.tasks).flat_map(Tasks::panics);
        self.earlier_panics.iter().cloned().chain(current).collect()
    }
}

impl Machine {
    fn node_builder(&self) -> ClusterBuilder {
        self.builder(self.plan.config(Some(&self.name)))
    }

    fn builder(&self, config: ClusterConfig) -> ClusterBuilder {
        let (process, is_tiny) = (self.process.clone(), self.plan.tiny_checkpoints);
        Cluster::builder(config)
            .named_store(STORES[0], Arc::new(self.stores[0].clone()))
            .named_store(STORES[1], Arc::new(self.stores[1].clone()))
            .disk(Arc::new(FaultyDisk::over_memory(self.disk.clone(), self.disk_faults.clone())))
            .wall(Arc::new(self.clock.clone()))
            .transport(Arc::new(self.transport.clone()))
            .random(self.random.fork())
            .limits(self.plan.limits.clone())
            .simulated(Duration::from_millis(1))
            .tune_node(move |config: &mut NodeConfig| {
                process.lock().watched.push(config.tasks.clone());
                if is_tiny {
                    shrink_checkpoints(config);
                }
            })
    }

    async fn serve(self, tasks: Tasks, on_open: OnOpen) {
        let node = loop {
            match self.node_builder().node().await {
                Ok(node) => break node,
                Err(error) => self.retry_after(error).await,
            }
        };
        self.process.lock().node = Some(node.clone());
        loop {
            let cluster = match node.acquire().await {
                Ok(cluster) => cluster,
                Err(error) if self.plan.store_loses_data && error.kind() != ErrorKind::Unavailable => {
                    node.close().await;
                    self.process.lock().refusal = Some(error);
                    return;
                }
                Err(error) => {
                    self.retry_after(error).await;
                    continue;
                }
            };
            let (name, epoch) = (self.name.clone(), node.view().epoch);
            let opened = Opened { node: name, epoch, cluster: cluster.clone(), tasks: tasks.clone() };
            self.process.lock().watched.push(cluster.tasks().clone());
            self.process.lock().opened = Some(opened.clone());
            on_open(opened);
            let cause = cluster.resigned().await;
            let mut process = self.process.lock();
            (process.opened, process.last_error) = (None, Some(cause));
        }
    }

    /// A server exits on any error but `Unavailable`. Only a store that loses data is bad enough for that.
    async fn retry_after(&self, error: Error) {
        assert_eq!(error.kind(), ErrorKind::Unavailable, "node {} gives up: {error:?}", self.name);
        self.process.lock().last_error = Some(error);
        sleep(RETRY).await;
    }
}

fn shrink_checkpoints(config: &mut NodeConfig) {
    let tuning = &mut config.tuning;
    (tuning.journal_bytes, tuning.journal_slots) = (16 * 1024, 30);
    (tuning.piece_bytes, tuning.short_pieces) = (6 * 1024, 3);
    (tuning.collect_every, tuning.note_every) = (Duration::from_secs(5), Duration::from_secs(4));
    tuning.backoff = 2 * config.lease;
}
