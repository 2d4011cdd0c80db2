//! [`Site`]: one simulated cluster that can be killed and started again.

mod backups;
mod declared_keys;
pub(crate) mod edited_frames;
pub(crate) mod mailboxes;

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_cluster::config::{ByteSize, Forward, SourceConfig, TreeConfig, ValueStorage};
use tidewire_cluster::internal::MembersFile;
use tidewire_cluster::{Cluster, ClusterConfig, Peer, Reloaded, Tree};
use tidewire_core::disk::{DiskFaults, FaultyDisk, MemDisk};
use tidewire_core::error::Error;
use tidewire_core::id::ClusterId;
use tidewire_core::limits::Limits;
use tidewire_core::meta::{FaultyMeta, MemMeta};
use tidewire_core::random::Random;
use tidewire_core::transport::{MemNetwork, Transport};
use tidewire_core::wal::LogSource;

use self::declared_keys::KeyCheck;
use crate::arrivals::{Arrivals, CutTrees};
use crate::clock::SimClock;
use crate::pending_work::{SiteProbe, SiteRun};

/// The tree that simulations replicate.
pub(crate) const TREE: &str = "t";

type TransportWrapper = Box<dyn Fn(Arc<dyn Transport>) -> Arc<dyn Transport> + Send + Sync>;

/// One cluster of a simulation.
pub struct Site {
    id: ClusterId,
    network: MemNetwork,
    random: Random,
    limits: Limits,
    settings: TreeConfig,
    /// The settings of the trees that it has in addition to [`TREE`].
    other_trees: Vec<TreeConfig>,
    /// The sources in its configuration, from the next start.
    pub sources: Vec<SourceConfig>,
    /// The incoming links that are cut for one tree only.
    pub(crate) cut_trees: CutTrees,
    /// Its wall clock.
    pub clock: SimClock,
    /// Faults of its disk.
    pub faults: DiskFaults,
    disk: MemDisk,
    meta: MemMeta,
    key_check: KeyCheck,
    /// The metadata store of the current run, if the site was asked for one with faults.
    faulty_meta: Option<FaultyMeta>,
    log_provider: Option<Arc<dyn LogSource>>,
    transport_wrapper: TransportWrapper,
    probe: Arc<Mutex<SiteProbe>>,
    peers: Vec<Peer>,
    routes: Vec<mailboxes::MailboxRoute>,
    accepts_clock: bool,
    /// Whether an operator confirms with the next start that it has lost its files.
    pub rejoins: bool,
    /// Whether its configuration lists its peers, as a server's does. Otherwise it adds them after it has opened.
    pub lists_peers: bool,
    /// Its `members.toml`, from the next start.
    pub members_file: Option<MembersFile>,
    /// Whether it compares its trees daily and after a recovery. Most runs compare the sites themselves instead.
    pub compares_by_default: bool,
    /// The length to which its writers pad their values with spaces.
    pub value_width: usize,
    cluster: Option<Cluster>,
    tree: Arc<Mutex<Option<Tree>>>,
}

impl Site {
    /// A site that has never been started.
    pub fn new(name: &str, network: &MemNetwork, clock: SimClock, random: Random, limits: Limits) -> Self {
        Self {
            id: ClusterId::new(name).expect("a valid name"),
            network: network.clone(),
            faults: DiskFaults::from_seed(random.next_u64()),
            random,
            limits,
            settings: TreeConfig { partitions: 4, ..TreeConfig::new(TREE) },
            other_trees: Vec::new(),
            sources: Vec::new(),
            cut_trees: CutTrees::default(),
            clock,
            disk: MemDisk::new(),
            meta: MemMeta::new(),
            key_check: KeyCheck::default(),
            faulty_meta: None,
            log_provider: None,
            transport_wrapper: Box::new(|transport| transport),
            probe: Arc::default(),
            peers: Vec::new(),
            routes: Vec::new(),
            accepts_clock: false,
            rejoins: false,
            lists_peers: false,
            members_file: None,
            compares_by_default: false,
            value_width: 0,
            cluster: None,
            tree: Arc::default(),
        }
    }

    /// Its name.
    pub fn id(&self) -> &ClusterId {
        &self.id
    }

    /// Sends to another site and takes from it, from the next start.
    pub fn connect(&mut self, other: &ClusterId) {
        self.link(other, true, false);
    }

    /// Takes from another site, and sends to it if told so, as a relay or its own writes alone. From the next start; said
    /// again it replaces what was said before.
    pub fn link(&mut self, other: &ClusterId, send: bool, forward: impl Into<Forward>) {
        self.peers.retain(|peer| peer.id != other.as_str());
        let peer = Peer::new(other.as_str(), format!("mem://{other}")).forward(forward);
        self.peers.push(Peer { send, ..peer });
    }

    /// Takes nothing from another site, which never sends its own writes here. From the next start.
    pub fn only_send(&mut self, other: &ClusterId) {
        self.exchange(other, |peer| peer.receive = false);
    }

    /// Changes how it exchanges writes with another site, from the next start.
    pub fn exchange(&mut self, other: &ClusterId, change: impl Fn(&mut Peer)) {
        self.peers.iter_mut().filter(|peer| peer.id == other.as_str()).for_each(change);
    }

    /// Knows nothing of another site, from the next start.
    pub fn forget(&mut self, other: &ClusterId) {
        self.peers.retain(|peer| peer.id != other.as_str());
    }

    /// Knows nobody any more, from the next start.
    pub fn alone(&mut self) {
        self.peers.clear();
    }

    /// Tells the running site of the peers that it does not know yet.
    pub async fn join(&self) {
        let cluster = self.cluster.as_ref().expect("it runs");
        for peer in &self.peers {
            cluster.add_peer(peer.clone()).await.expect("a new peer");
        }
    }

    /// Changes the settings of its tree, from the next start.
    pub fn configure(&mut self, change: impl FnOnce(&mut TreeConfig)) {
        change(&mut self.settings);
    }

    /// Chooses where its tree keeps values, from the next start. Its writers make values that are long enough to move,
    /// and buffers and files hold only a few of them.
    pub fn store_values(&mut self, storage: ValueStorage) {
        self.value_width = 64 + usize::try_from(self.random.below(200)).expect("small");
        self.settings.values = Some(storage);
        self.settings.value_buffer_bytes = Some(ByteSize::new(1024 << self.random.below(2)));
        self.limits.value_file_bytes = 4 * 1024;
        self.limits.value_garbage_bytes = 4 * 1024;
    }

    /// Gives it one more tree, from the next start.
    pub fn add_tree(&mut self, name: &str) {
        self.other_trees.push(TreeConfig { partitions: 4, ..TreeConfig::new(name) });
    }

    /// Changes the settings of one of its trees, from the next start.
    pub fn configure_tree(&mut self, name: &str, change: impl FnOnce(&mut TreeConfig)) {
        let mut trees = std::iter::once(&mut self.settings).chain(&mut self.other_trees);
        change(trees.find(|tree| tree.name == name).expect("the site has this tree"));
    }

    /// Returns the trees that were added with [`add_tree`](Self::add_tree), if the site runs.
    pub(crate) fn added_trees(&self) -> impl Iterator<Item = Tree> {
        self.other_trees.iter().filter_map(|tree| self.cluster.as_ref()?.find_tree(&tree.name))
    }

    /// Changes its bounds, from the next start.
    pub fn limit(&mut self, change: impl FnOnce(&mut Limits)) {
        change(&mut self.limits);
    }

    /// An operator confirms its clock with the next start, and with no other.
    pub fn accept_clock(&mut self) {
        self.accepts_clock = true;
    }

    /// Stores its log with `provider` instead of in files. Call it before the first start.
    pub fn store_log_with(&mut self, provider: Arc<dyn LogSource>) {
        self.log_provider = Some(provider);
    }

    /// Puts a wrapper around its transport, from the next start.
    pub fn wrap_transport(
        &mut self,
        wrap: impl Fn(Arc<dyn Transport>) -> Arc<dyn Transport> + Send + Sync + 'static,
    ) {
        self.transport_wrapper = Box::new(wrap);
    }

    /// Makes [`meta_faults`](Self::meta_faults) available, from the next start.
    pub fn allow_meta_faults(&mut self) {
        self.faulty_meta = Some(FaultyMeta::new(Arc::new(self.meta.clone())));
    }

    /// Returns the handle that injects faults into its metadata store. The faults end when the site restarts.
    pub fn meta_faults(&self) -> Option<&FaultyMeta> {
        self.faulty_meta.as_ref()
    }

    /// Returns its disk, for changing files as another program would.
    pub fn disk(&self) -> &MemDisk {
        &self.disk
    }

    /// Starts it.
    ///
    /// # Errors
    /// When it cannot open its files.
    pub async fn start(&mut self) -> Result<(), Error> {
        assert!(self.cluster.is_none(), "a site runs once");
        let (arrivals, mut meta) = (Arrivals::default(), self.key_check.watch(self.meta.clone()));
        if let Some(faulty) = &mut self.faulty_meta {
            *faulty = FaultyMeta::new(meta);
            meta = Arc::new(faulty.clone());
        }
        let mut builder = self.with_mailboxes(Cluster::builder(self.config()));
        if let Some(provider) = &self.log_provider {
            builder = builder.log_provider(provider.clone());
        }
        let endpoint = self.network.endpoint(&self.id);
        let transport = Arc::new(arrivals.tap(endpoint, self.cut_trees.clone()));
        let cluster = builder
            .disk(Arc::new(FaultyDisk::over_memory(self.disk.clone(), self.faults.clone())))
            .meta(meta)
            .wall(Arc::new(self.clock.clone()))
            .transport((self.transport_wrapper)(transport))
            .random(self.random.fork())
            .limits(self.limits.clone())
            .simulated(Duration::from_millis(3))
            .accept_clock(std::mem::take(&mut self.accepts_clock))
            .rejoin(std::mem::take(&mut self.rejoins))
            .members_file(self.members_file.clone())
            .open()
            .await?;
        for peer in self.peers.iter().filter(|_| !self.lists_peers) {
            cluster.add_peer(peer.clone()).await?;
        }
        let tree = cluster.tree(TREE).await?;
        *self.tree.lock() = Some(tree.clone());
        self.probe.lock().note(&tree);
        let run = SiteRun::new(cluster.clone(), tree, arrivals);
        self.probe.lock().run = Some(run);
        self.cluster = Some(cluster);
        Ok(())
    }

    fn config(&self) -> ClusterConfig {
        let mut config = ClusterConfig::new(self.id.as_str(), format!("/data/{}", self.id));
        config.trees = vec![self.settings.clone()];
        config.trees.extend(self.other_trees.iter().cloned());
        for tree in config.trees.iter_mut().filter(|_| !self.compares_by_default) {
            tree.verify_every.get_or_insert(Duration::ZERO.into());
        }
        if self.lists_peers {
            config.peers.clone_from(&self.peers);
        }
        config.sources.clone_from(&self.sources);
        config.backup.dir = Some(backups::BACKUP_DIR.into());
        config
    }

    /// Has the running site take over the settings that it would start with, as far as that is possible.
    ///
    /// # Errors
    /// As [`Cluster::reload`].
    pub async fn reload(&self) -> Result<Reloaded, Error> {
        self.reload_with(|_| {}).await
    }

    /// Reloads a changed configuration. The change lasts until the next reload or start.
    ///
    /// # Errors
    /// As `Cluster::reload`.
    pub async fn reload_with(&self, change: impl FnOnce(&mut ClusterConfig)) -> Result<Reloaded, Error> {
        let mut config = self.config();
        change(&mut config);
        self.cluster.as_ref().expect("it runs").reload(config).await
    }

    /// Kills it as a loss of power would: links break, what was not synced may be lost, nothing is said to anybody.
    pub async fn crash(&mut self) {
        self.network.kill(&self.id);
        self.tree.lock().take();
        self.disk = self.disk.crash(self.random.next_u64());
        self.meta = self.meta.crash();
        let run = self.probe.lock().run.take();
        if let Some(cluster) = self.cluster.take() {
            cluster.abort().await;
        }
        run.inspect(|run| self.probe.lock().note(&run.tree));
    }

    /// Stops it in order.
    pub async fn stop(&mut self) {
        self.tree.lock().take();
        let run = self.probe.lock().run.take();
        self.probe.lock().stopping = run;
        if let Some(cluster) = self.cluster.take() {
            cluster.shutdown().await.expect("a clean stop");
        }
        let run = self.probe.lock().stopping.take();
        run.inspect(|run| self.probe.lock().note(&run.tree));
    }

    /// Whether it runs.
    pub fn is_up(&self) -> bool {
        self.cluster.is_some()
    }

    /// The running cluster.
    pub fn cluster(&self) -> Option<&Cluster> {
        self.cluster.as_ref()
    }

    /// A copy of its files as they are, to be put back later.
    pub fn backup(&self) -> (MemDisk, MemMeta) {
        (self.disk.copy(), self.meta.copy())
    }

    /// Puts back a copy of its files. Only while it is down.
    pub fn restore(&mut self, backup: (MemDisk, MemMeta)) {
        assert!(self.cluster.is_none(), "files are put back while the site is down");
        (self.disk, self.meta) = backup;
    }

    /// The tree, while the site runs; shared with the writers.
    pub fn tree(&self) -> Option<Tree> {
        self.tree.lock().clone()
    }

    /// Returns the part of the site that the stall watcher observes.
    pub(crate) fn probe(&self) -> Arc<Mutex<SiteProbe>> {
        self.probe.clone()
    }

    /// Where writers look for the tree.
    pub(crate) fn slot(&self) -> Arc<Mutex<Option<Tree>>> {
        self.tree.clone()
    }
}
