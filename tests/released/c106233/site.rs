//! The public interface of tidewire-site.
//! Written by `scripts/record-interface`.

use bytes::Bytes;
use serde::de::Deserialize;
use serde::ser::Serialize;
use std::collections::BTreeMap;
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::fmt::Display;
use std::future::Future;
use std::hash::Hash;
use std::marker::PhantomData;
use std::ops::Fn;
use std::path::Path;
use std::path::PathBuf;
use std::pin::Pin;
use std::sync::Arc;
use std::time::Duration;
use tidewire_core::clock::CeilingStore;
use tidewire_core::clock::HybridClock;
use tidewire_core::clock::WallClock;
use tidewire_core::disk::Disk;
use tidewire_core::disk::DiskFile;
use tidewire_core::id::BootId;
use tidewire_core::id::ClusterId;
use tidewire_core::id::Incarnation;
use tidewire_core::id::TreeName;
use tidewire_core::latest::Follower;
use tidewire_core::limits::Limits;
use tidewire_core::meta::MetaStore;
use tidewire_core::metrics::Metrics;
use tidewire_core::random::Random;
use tidewire_core::tasks::Tasks;
use tidewire_core::wal::LogSource;
use tidewire_core::wal::Mirror;
use tidewire_site::journaled::Contents;
use tidewire_site::journaled::Cut;
use tidewire_site::journaled::CutFile;
use tidewire_site::journaled::Journaled;
use tidewire_site::journaled::LocalDir;
use tidewire_site::journaled::Metadata;
use tidewire_site::journaled::Replay;
use tidewire_site::node::AuditStatus;
use tidewire_site::node::CheckpointStatus;
use tidewire_site::node::ClusterSummary;
use tidewire_site::node::DiscardedSlots;
use tidewire_site::node::MetaOpener;
use tidewire_site::node::Node;
use tidewire_site::node::NodeConfig;
use tidewire_site::node::NodeView;
use tidewire_site::node::OwnerAddress;
use tidewire_site::node::Ownership;
use tidewire_site::node::Recovery;
use tidewire_site::node::RecoveryOptions;
use tidewire_site::node::RecoverySource;
use tidewire_site::node::Role;
use tidewire_site::node::SiteStores;
use tidewire_site::node::StandbyNote;
use tidewire_site::node::TakeoverPhases;
use tidewire_site::node::TransferSummary;
use tidewire_site::node::Tuning;
use tidewire_site::protocol::CheckpointRef;
use tidewire_site::protocol::Claim;
use tidewire_site::protocol::ConfirmedSlot;
use tidewire_site::protocol::Descriptor;
use tidewire_site::protocol::EntryId;
use tidewire_site::protocol::Folder;
use tidewire_site::protocol::Hold;
use tidewire_site::protocol::Journal;
use tidewire_site::protocol::JournalRange;
use tidewire_site::protocol::JournalReader;
use tidewire_site::protocol::JournalSize;
use tidewire_site::protocol::Lease;
use tidewire_site::protocol::Moved;
use tidewire_site::protocol::NodeInfo;
use tidewire_site::protocol::Observation;
use tidewire_site::protocol::Owner;
use tidewire_site::protocol::OwnerStats;
use tidewire_site::protocol::Place;
use tidewire_site::protocol::ProtocolConfig;
use tidewire_site::protocol::Reservation;
use tidewire_site::protocol::Resignation;
use tidewire_site::protocol::ResignationKind;
use tidewire_site::protocol::Room;
use tidewire_site::protocol::Slot;
use tidewire_site::protocol::Standby;
use tidewire_site::protocol::StoreRef;
use tidewire_site::protocol::StoredDescriptor;
use tidewire_site::store::CheckDepth;
use tidewire_site::store::CheckReport;
use tidewire_site::store::CheckStep;
use tidewire_site::store::DirStore;
#[cfg(feature = "test-util")] use tidewire_site::store::Fault;
#[cfg(feature = "test-util")] use tidewire_site::store::FaultRates;
#[cfg(feature = "test-util")] use tidewire_site::store::FaultyStore;
use tidewire_site::store::Latency;
#[cfg(feature = "test-util")] use tidewire_site::store::Listing;
#[cfg(feature = "test-util")] use tidewire_site::store::MemStore;
use tidewire_site::store::NamedStore;
use tidewire_site::store::PrefixedStore;
#[cfg(feature = "test-util")] use tidewire_site::store::RequestCounts;
use tidewire_site::store::RequestKind;
use tidewire_site::store::RequestLatency;
use tidewire_site::store::Store;
use tidewire_site::store::StoreError;
use tidewire_site::store::StoreErrorKind;
#[cfg(feature = "test-util")] use tidewire_site::store::StoreFaults;
use tidewire_site::store::StoreMetrics;
use tidewire_site::store::Swapped;
use tidewire_site::store::Tag;
use tokio::time::Instant;
use tidewire_site::journaled as _;

// tidewire_site::journaled::Contents
use tidewire_site::journaled::Contents as _;
const _: () = { fn exhaustive(it: Contents) { match it { Contents::Small { .. } => {} Contents::AppendOnly { .. } => {} } } };
const _: () = { fn build(it: Contents) { let _: Contents = Contents::Small(crate::any::<Bytes>()); } };
const _: () = { fn build(it: Contents) { let _: Contents = Contents::AppendOnly { file: crate::any::<Arc<dyn DiskFile>>(), length: crate::any::<u64>(), log: crate::any::<Incarnation>() }; } };

// tidewire_site::journaled::Cut
use tidewire_site::journaled::Cut as _;
const _: () = { fn field(it: Cut) { let _: &u64 = &it.next_slot; } };
const _: () = { fn field(it: Cut) { let _: &Metadata = &it.metadata; } };
const _: () = { fn field(it: Cut) { let _: &Vec<CutFile> = &it.files; } };
const _: () = { fn stored(it: Cut) { <Cut>::stored(it) } };

// tidewire_site::journaled::CutFile
use tidewire_site::journaled::CutFile as _;
const _: () = { fn field(it: CutFile) { let _: &String = &it.path; } };
const _: () = { fn field(it: CutFile) { let _: &Contents = &it.contents; } };
const _: () = { fn build(it: CutFile) { let _: CutFile = CutFile { path: crate::any::<String>(), contents: crate::any::<Contents>() }; } };

// tidewire_site::journaled::Journaled
use tidewire_site::journaled::Journaled as _;
const _: () = { fn checkpoint_wanted<'it>(it: &'it Journaled) { crate::sent(<Journaled>::checkpoint_wanted(it)) } };
const _: () = { fn cut<'it>(it: &'it Journaled) -> Result<Cut, tidewire_core::error::Error> { crate::sent(<Journaled>::cut(it)) } };
const _: () = { fn verify<'it>(it: &'it Journaled, cut: &Cut) -> Result<(), tidewire_core::error::Error> { crate::sent(<Journaled>::verify(it, cut)) } };
const _: () = { fn start(dir: LocalDir, metadata: Metadata, owner: &Owner) -> Journaled { <Journaled>::start(dir, metadata, owner) } };
const _: () = { fn meta<'it>(it: &'it Journaled) -> Arc<dyn MetaStore> { <Journaled>::meta(it) } };
const _: () = { fn log_source<'it>(it: &'it Journaled) -> Arc<dyn LogSource> { <Journaled>::log_source(it) } };
const _: () = { fn mirror<'it>(it: &'it Journaled) -> Arc<dyn Mirror> { <Journaled>::mirror(it) } };
const _: () = { fn remove_tree<'it>(it: &'it Journaled, tree: &TreeName) -> Result<(), tidewire_core::error::Error> { crate::sent(<Journaled>::remove_tree(it, tree)) } };
const _: () = { fn refuse_groups<'it>(it: &'it Journaled, reason: Option<String>) { <Journaled>::refuse_groups(it, reason) } };
const _: () = { fn settled<'it>(it: &'it Journaled) { crate::sent(<Journaled>::settled(it)) } };
const _: () = { fn applied<'it>(it: &'it Journaled, next_slot: u64) -> Result<(), tidewire_core::error::Error> { crate::sent(<Journaled>::applied(it, next_slot)) } };
const _: () = { fn close<'it>(it: &'it Journaled) { crate::sent(<Journaled>::close(it)) } };

// tidewire_site::journaled::LocalDir
use tidewire_site::journaled::LocalDir as _;
const _: () = { fn field(it: LocalDir) { let _: &Arc<dyn Disk> = &it.disk; } };
const _: () = { fn field(it: LocalDir) { let _: &PathBuf = &it.root; } };
const _: () = { fn field(it: LocalDir) { let _: &Limits = &it.limits; } };
const _: () = { fn field(it: LocalDir) { let _: &Tasks = &it.tasks; } };
const _: () = { fn build(it: LocalDir) { let _: LocalDir = LocalDir { disk: crate::any::<Arc<dyn Disk>>(), root: crate::any::<PathBuf>(), limits: crate::any::<Limits>(), tasks: crate::any::<Tasks>() }; } };

// tidewire_site::journaled::Metadata
use tidewire_site::journaled::Metadata as _;
const _: () = { fn same(it: PhantomData<tidewire_site::journaled::Metadata>) -> PhantomData<BTreeMap<String, Bytes>> { it } };

// tidewire_site::journaled::Replay
use tidewire_site::journaled::Replay as _;
const _: () = { fn new(dir: LocalDir, metadata: Metadata) -> Replay { <Replay>::new(dir, metadata) } };
const _: () = { fn apply<'it>(it: &'it mut Replay, entry: &Bytes) -> Result<(), tidewire_core::error::Error> { <Replay>::apply(it, entry) } };
const _: () = { fn finish(it: Replay) -> Result<Metadata, tidewire_core::error::Error> { <Replay>::finish(it) } };

// tidewire_site::journaled::list_files
use tidewire_site::journaled::list_files as _;
const _: () = { fn list_files(dir: &LocalDir) -> Result<Vec<CutFile>, tidewire_core::error::Error> { tidewire_site::journaled::list_files(dir) } };
use tidewire_site::node as _;

// tidewire_site::node::AuditStatus
use tidewire_site::node::AuditStatus as _;
const _: () = { fn field(it: AuditStatus) { let _: &BTreeSet<String> = &it.lost; } };
const _: () = { fn field(it: AuditStatus) { let _: &Option<(Instant, String)> = &it.failing; } };
const _: () = { fn field(it: AuditStatus) { let _: &Option<(Instant, String)> = &it.deletes_failing; } };
const _: () = { fn field(it: AuditStatus) { let _: &BTreeMap<String, Result<bool, StoreError>> = &it.asynchronous; } };

// tidewire_site::node::CheckpointStatus
use tidewire_site::node::CheckpointStatus as _;
const _: () = { fn field(it: CheckpointStatus) { let _: &u64 = &it.completed; } };
const _: () = { fn field(it: CheckpointStatus) { let _: &u64 = &it.failed; } };
const _: () = { fn field(it: CheckpointStatus) { let _: &u64 = &it.stored_bytes; } };
const _: () = { fn field(it: CheckpointStatus) { let _: &Option<(Instant, String)> = &it.failing; } };
const _: () = { fn build(it: CheckpointStatus) { let _: CheckpointStatus = CheckpointStatus { completed: crate::any::<u64>(), failed: crate::any::<u64>(), stored_bytes: crate::any::<u64>(), failing: crate::any::<Option<(Instant, String)>>() }; } };

// tidewire_site::node::ClusterSummary
use tidewire_site::node::ClusterSummary as _;
const _: () = { fn field(it: ClusterSummary) { let _: &Option<OwnerAddress> = &it.owner; } };
const _: () = { fn field(it: ClusterSummary) { let _: &u64 = &it.epoch; } };
const _: () = { fn field(it: ClusterSummary) { let _: &Vec<String> = &it.trees; } };
const _: () = { fn field(it: ClusterSummary) { let _: &String = &it.store; } };
const _: () = { fn field(it: ClusterSummary) { let _: &u64 = &it.settings_checksum; } };
const _: () = { fn build(it: ClusterSummary) { let _: ClusterSummary = ClusterSummary { owner: crate::any::<Option<OwnerAddress>>(), epoch: crate::any::<u64>(), trees: crate::any::<Vec<String>>(), store: crate::any::<String>(), settings_checksum: crate::any::<u64>() }; } };

// tidewire_site::node::DiscardedSlots
use tidewire_site::node::DiscardedSlots as _;
const _: () = { fn field(it: DiscardedSlots) { let _: &String = &it.first_object; } };
const _: () = { fn field(it: DiscardedSlots) { let _: &u64 = &it.slots; } };

// tidewire_site::node::MetaOpener
use tidewire_site::node::MetaOpener as _;
const _: () = { fn same<'a>(it: PhantomData<tidewire_site::node::MetaOpener<'a>>) -> PhantomData<&'a (dyn Fn(&Path) -> Result<Arc<dyn MetaStore>, tidewire_core::error::Error> + Send + Sync)> { it } };

// tidewire_site::node::NODE_LAYOUT
use tidewire_site::node::NODE_LAYOUT as _;
const _: &str = tidewire_site::node::NODE_LAYOUT;

// tidewire_site::node::Node
use tidewire_site::node::Node as _;
const _: () = { fn new(config: NodeConfig) -> Node { <Node>::new(config) } };
const _: () = { fn lock_directory<'it>(it: &'it Node) -> Result<(), tidewire_core::error::Error> { crate::sent(<Node>::lock_directory(it)) } };
const _: () = { fn acquire<'it>(it: &'it Node) -> Result<Ownership, tidewire_core::error::Error> { crate::sent(<Node>::acquire(it)) } };
const _: () = { fn view<'it>(it: &'it Node) -> NodeView { <Node>::view(it) } };
const _: () = { fn follow<'it>(it: &'it Node) -> Follower<NodeView> { <Node>::follow(it) } };
const _: () = { fn set_settings_checksum<'it>(it: &'it Node, checksum: u64) { <Node>::set_settings_checksum(it, checksum) } };
const _: () = { fn set_configured_trees<'it>(it: &'it Node, trees: Vec<String>) { <Node>::set_configured_trees(it, trees) } };
const _: () = { fn unfit_nodes<'it>(it: &'it Node) -> BTreeMap<String, String> { <Node>::unfit_nodes(it) } };
const _: () = { fn unfit_standbys<'it>(it: &'it Node) -> BTreeMap<String, String> { <Node>::unfit_standbys(it) } };
const _: () = { fn site_millis<'it>(it: &'it Node) -> u64 { <Node>::site_millis(it) } };
const _: () = { fn set_other_stores<'it>(it: &'it Node, stores: Vec<NamedStore>) { <Node>::set_other_stores(it, stores) } };
const _: () = { fn standbys<'it>(it: &'it Node) -> Result<Vec<StandbyNote>, tidewire_core::error::Error> { crate::sent(<Node>::standbys(it)) } };
const _: () = { fn read_cluster<'it>(it: &'it Node, cluster: &ClusterId) -> Result<ClusterSummary, tidewire_core::error::Error> { crate::sent(<Node>::read_cluster(it, cluster)) } };
const _: () = { fn reclaim<'it>(it: &'it Node, store: &str) -> Result<u64, tidewire_core::error::Error> { crate::sent(<Node>::reclaim(it, store)) } };
const _: () = { fn lost_objects<'it>(it: &'it Node) -> u64 { <Node>::lost_objects(it) } };
const _: () = { fn close<'it>(it: &'it Node) { crate::sent(<Node>::close(it)) } };

// tidewire_site::node::NodeConfig
use tidewire_site::node::NodeConfig as _;
const _: () = { fn field(it: NodeConfig) { let _: &ClusterId = &it.cluster; } };
const _: () = { fn field(it: NodeConfig) { let _: &String = &it.name; } };
const _: () = { fn field(it: NodeConfig) { let _: &String = &it.url; } };
const _: () = { fn field(it: NodeConfig) { let _: &PathBuf = &it.data_dir; } };
const _: () = { fn field(it: NodeConfig) { let _: &SiteStores = &it.stores; } };
const _: () = { fn field(it: NodeConfig) { let _: &Duration = &it.lease; } };
const _: () = { fn field(it: NodeConfig) { let _: &Option<Duration> = &it.linger; } };
const _: () = { fn field(it: NodeConfig) { let _: &u64 = &it.settings_checksum; } };
const _: () = { fn field(it: NodeConfig) { let _: &Vec<String> = &it.configured_trees; } };
const _: () = { fn field(it: NodeConfig) { let _: &bool = &it.accept_clock; } };
const _: () = { fn field(it: NodeConfig) { let _: &Limits = &it.limits; } };
const _: () = { fn field(it: NodeConfig) { let _: &Tuning = &it.tuning; } };
const _: () = { fn field(it: NodeConfig) { let _: &Arc<dyn Disk> = &it.disk; } };
const _: () = { fn field(it: NodeConfig) { let _: &Arc<dyn WallClock> = &it.wall; } };
const _: () = { fn field(it: NodeConfig) { let _: &Random = &it.random; } };
const _: () = { fn field(it: NodeConfig) { let _: &Tasks = &it.tasks; } };
const _: () = { fn field(it: NodeConfig) { let _: &Metrics = &it.metrics; } };
const _: () = { fn new(cluster: ClusterId, name: &str, data_dir: impl Into<PathBuf>, stores: SiteStores) -> NodeConfig { <NodeConfig>::new(cluster, name, data_dir, stores) } };

// tidewire_site::node::NodeView
use tidewire_site::node::NodeView as _;
const _: () = { fn field(it: NodeView) { let _: &Role = &it.role; } };
const _: () = { fn field(it: NodeView) { let _: &Option<OwnerAddress> = &it.owner; } };
const _: () = { fn field(it: NodeView) { let _: &u64 = &it.epoch; } };
const _: () = { fn field(it: NodeView) { let _: &Option<Instant> = &it.renewed; } };
const _: () = { fn field(it: NodeView) { let _: &String = &it.store; } };
const _: () = { fn field(it: NodeView) { let _: &String = &it.files_store; } };
const _: () = { fn field(it: NodeView) { let _: &Vec<String> = &it.trees; } };
const _: () = { fn field(it: NodeView) { let _: &bool = &it.settings_differ; } };
const _: () = { fn field(it: NodeView) { let _: &u64 = &it.missing_bytes; } };
const _: () = { fn field(it: NodeView) { let _: &Option<String> = &it.problem; } };
const _: () = { fn field(it: NodeView) { let _: &bool = &it.has_namesake; } };
const _: () = { fn field(it: NodeView) { let _: &Vec<StandbyNote> = &it.standbys; } };
const _: () = { fn field(it: NodeView) { let _: &CheckpointStatus = &it.checkpoints; } };
const _: () = { fn field(it: NodeView) { let _: &u64 = &it.takeovers; } };
const _: () = { fn field(it: NodeView) { let _: &Option<TakeoverPhases> = &it.last_takeover; } };
const _: () = { fn build(it: NodeView) { let _: NodeView = NodeView { role: crate::any::<Role>(), owner: crate::any::<Option<OwnerAddress>>(), epoch: crate::any::<u64>(), renewed: crate::any::<Option<Instant>>(), store: crate::any::<String>(), files_store: crate::any::<String>(), trees: crate::any::<Vec<String>>(), settings_differ: crate::any::<bool>(), missing_bytes: crate::any::<u64>(), problem: crate::any::<Option<String>>(), has_namesake: crate::any::<bool>(), standbys: crate::any::<Vec<StandbyNote>>(), checkpoints: crate::any::<CheckpointStatus>(), takeovers: crate::any::<u64>(), last_takeover: crate::any::<Option<TakeoverPhases>>() }; } };
const _: () = { fn lease_age<'it>(it: &'it NodeView) -> Option<Duration> { <NodeView>::lease_age(it) } };

// tidewire_site::node::OwnerAddress
use tidewire_site::node::OwnerAddress as _;
const _: () = { fn field(it: OwnerAddress) { let _: &String = &it.name; } };
const _: () = { fn field(it: OwnerAddress) { let _: &String = &it.url; } };
const _: () = { fn build(it: OwnerAddress) { let _: OwnerAddress = OwnerAddress { name: crate::any::<String>(), url: crate::any::<String>() }; } };

// tidewire_site::node::Ownership
use tidewire_site::node::Ownership as _;
const _: () = { fn disk<'it>(it: &'it Ownership) -> Arc<dyn Disk> { <Ownership>::disk(it) } };
const _: () = { fn journaled<'it>(it: &'it Ownership) -> &'it Journaled { <Ownership>::journaled(it) } };
const _: () = { fn owner<'it>(it: &'it Ownership) -> &'it Owner { <Ownership>::owner(it) } };
const _: () = { fn meta<'it>(it: &'it Ownership) -> Arc<dyn MetaStore> { <Ownership>::meta(it) } };
const _: () = { fn ceiling<'it>(it: &'it Ownership) -> Arc<dyn CeilingStore> { <Ownership>::ceiling(it) } };
const _: () = { fn boot_id<'it>(it: &'it Ownership) -> BootId { <Ownership>::boot_id(it) } };
const _: () = { fn audit_status<'it>(it: &'it Ownership) -> AuditStatus { <Ownership>::audit_status(it) } };
const _: () = { fn repair_store<'it>(it: &'it Ownership) -> Result<(), tidewire_core::error::Error> { crate::sent(<Ownership>::repair_store(it)) } };
const _: () = { fn fit_successor<'it>(it: &'it Ownership, clock: &HybridClock, has_peers: impl Fn() -> bool + Send + Sync) -> String { crate::sent(<Ownership>::fit_successor(it, clock, has_peers)) } };
const _: () = { fn opened<'it>(it: &'it Ownership) { <Ownership>::opened(it) } };
const _: () = { fn open_failed<'it>(it: &'it Ownership, error: &tidewire_core::error::Error) -> bool { crate::sent(<Ownership>::open_failed(it, error)) } };
const _: () = { fn checkpoint<'it>(it: &'it Ownership) -> Result<(), tidewire_core::error::Error> { crate::sent(<Ownership>::checkpoint(it)) } };
const _: () = { fn resign<'it>(it: &'it Ownership, reason: tidewire_core::error::Error) { <Ownership>::resign(it, reason) } };
const _: () = { fn resigned<'it>(it: &'it Ownership) -> tidewire_core::error::Error { crate::sent(<Ownership>::resigned(it)) } };
const _: () = { fn release<'it>(it: &'it Ownership, to: Option<&str>) -> Result<(), tidewire_core::error::Error> { crate::sent(<Ownership>::release(it, to)) } };
const _: () = { fn move_to<'it>(it: &'it Ownership, store: &str, files: Option<&str>) -> Result<(), tidewire_core::error::Error> { crate::sent(<Ownership>::move_to(it, store, files)) } };

// tidewire_site::node::Recovery
use tidewire_site::node::Recovery as _;
const _: () = { fn field(it: Recovery) { let _: &TransferSummary = &it.transfer; } };
const _: () = { fn field(it: Recovery) { let _: &Option<DiscardedSlots> = &it.discarded; } };
const _: () = { fn field(it: Recovery) { let _: &bool = &it.is_after_crash; } };

// tidewire_site::node::RecoveryOptions
use tidewire_site::node::RecoveryOptions as _;
const _: () = { fn field(it: RecoveryOptions) { let _: &RecoverySource = &it.source; } };
const _: () = { fn field(it: RecoveryOptions) { let _: &bool = &it.alone; } };
const _: () = { fn field(it: RecoveryOptions) { let _: &bool = &it.accept_loss; } };
const _: () = { fn new(source: RecoverySource) -> RecoveryOptions { <RecoveryOptions>::new(source) } };

// tidewire_site::node::RecoverySource
use tidewire_site::node::RecoverySource as _;
const _: () = { fn build(it: RecoverySource) { let _: RecoverySource = RecoverySource::Copy; } };
const _: () = { fn build(it: RecoverySource) { let _: RecoverySource = RecoverySource::Node; } };

// tidewire_site::node::Role
use tidewire_site::node::Role as _;
const _: () = { fn exhaustive(it: Role) { match it { Role::Standby { .. } => {} Role::TakingOver { .. } => {} Role::Owner { .. } => {} } } };
const _: () = { fn build(it: Role) { let _: Role = Role::Standby; } };
const _: () = { fn build(it: Role) { let _: Role = Role::TakingOver; } };
const _: () = { fn build(it: Role) { let _: Role = Role::Owner; } };
const _: () = { const fn name(it: Role) -> &'static str { <Role>::name(it) } };

// tidewire_site::node::SiteStores
use tidewire_site::node::SiteStores as _;
const _: () = { fn field(it: SiteStores) { let _: &NamedStore = &it.journal; } };
const _: () = { fn field(it: SiteStores) { let _: &Option<NamedStore> = &it.files; } };
const _: () = { fn field(it: SiteStores) { let _: &Vec<NamedStore> = &it.others; } };
const _: () = { fn build(it: SiteStores) { let _: SiteStores = SiteStores { journal: crate::any::<NamedStore>(), files: crate::any::<Option<NamedStore>>(), others: crate::any::<Vec<NamedStore>>() }; } };
const _: () = { fn single(store: NamedStore) -> SiteStores { <SiteStores>::single(store) } };

// tidewire_site::node::StandbyNote
use tidewire_site::node::StandbyNote as _;
const _: () = { fn field(it: StandbyNote) { let _: &String = &it.name; } };
const _: () = { fn field(it: StandbyNote) { let _: &String = &it.url; } };
const _: () = { fn field(it: StandbyNote) { let _: &u64 = &it.process; } };
const _: () = { fn field(it: StandbyNote) { let _: &bool = &it.has_namesake; } };
const _: () = { fn field(it: StandbyNote) { let _: &Vec<String> = &it.stores; } };
const _: () = { fn field(it: StandbyNote) { let _: &String = &it.version; } };
const _: () = { fn field(it: StandbyNote) { let _: &u64 = &it.settings_checksum; } };
const _: () = { fn field(it: StandbyNote) { let _: &u64 = &it.missing_bytes; } };
const _: () = { fn field(it: StandbyNote) { let _: &Option<String> = &it.problem; } };
const _: () = { fn field(it: StandbyNote) { let _: &u64 = &it.written_ms; } };
const _: () = { fn build(it: StandbyNote) { let _: StandbyNote = StandbyNote { name: crate::any::<String>(), url: crate::any::<String>(), process: crate::any::<u64>(), has_namesake: crate::any::<bool>(), stores: crate::any::<Vec<String>>(), version: crate::any::<String>(), settings_checksum: crate::any::<u64>(), missing_bytes: crate::any::<u64>(), problem: crate::any::<Option<String>>(), written_ms: crate::any::<u64>() }; } };

// tidewire_site::node::TakeoverPhases
use tidewire_site::node::TakeoverPhases as _;
const _: () = { fn field(it: TakeoverPhases) { let _: &Duration = &it.claim; } };
const _: () = { fn field(it: TakeoverPhases) { let _: &Duration = &it.download; } };
const _: () = { fn field(it: TakeoverPhases) { let _: &Duration = &it.replay; } };
const _: () = { fn field(it: TakeoverPhases) { let _: &Duration = &it.seal; } };
const _: () = { fn field(it: TakeoverPhases) { let _: &Option<Duration> = &it.open; } };
const _: () = { fn field(it: TakeoverPhases) { let _: &bool = &it.settings_differed; } };
const _: () = { fn build(it: TakeoverPhases) { let _: TakeoverPhases = TakeoverPhases { claim: crate::any::<Duration>(), download: crate::any::<Duration>(), replay: crate::any::<Duration>(), seal: crate::any::<Duration>(), open: crate::any::<Option<Duration>>(), settings_differed: crate::any::<bool>() }; } };

// tidewire_site::node::TransferSummary
use tidewire_site::node::TransferSummary as _;
const _: () = { fn field(it: TransferSummary) { let _: &Vec<String> = &it.trees; } };
const _: () = { fn field(it: TransferSummary) { let _: &u64 = &it.total_bytes; } };
const _: () = { fn field(it: TransferSummary) { let _: &u64 = &it.transferred_bytes; } };
const _: () = { fn build(it: TransferSummary) { let _: TransferSummary = TransferSummary { trees: crate::any::<Vec<String>>(), total_bytes: crate::any::<u64>(), transferred_bytes: crate::any::<u64>() }; } };

// tidewire_site::node::Tuning
use tidewire_site::node::Tuning as _;
const _: () = { fn field(it: Tuning) { let _: &u64 = &it.journal_bytes; } };
const _: () = { fn field(it: Tuning) { let _: &u64 = &it.journal_slots; } };
const _: () = { fn field(it: Tuning) { let _: &u64 = &it.max_journal_bytes; } };
const _: () = { fn field(it: Tuning) { let _: &u64 = &it.max_journal_slots; } };
const _: () = { fn field(it: Tuning) { let _: &u64 = &it.piece_bytes; } };
const _: () = { fn field(it: Tuning) { let _: &usize = &it.short_pieces; } };
const _: () = { fn field(it: Tuning) { let _: &Duration = &it.collect_every; } };
const _: () = { fn field(it: Tuning) { let _: &Duration = &it.note_every; } };
const _: () = { fn field(it: Tuning) { let _: &Duration = &it.backoff; } };
const _: () = { fn field(it: Tuning) { let _: &u64 = &it.disk_reserve_bytes; } };

// tidewire_site::node::export
use tidewire_site::node::export as _;
const _: () = { fn export(config: &NodeConfig, target: &Path, open_meta: MetaOpener<'_>) -> Result<TransferSummary, tidewire_core::error::Error> { crate::sent(tidewire_site::node::export(config, target, open_meta)) } };

// tidewire_site::node::init
use tidewire_site::node::init as _;
const _: () = { fn init(config: &NodeConfig, open_meta: MetaOpener<'_>) -> Result<TransferSummary, tidewire_core::error::Error> { crate::sent(tidewire_site::node::init(config, open_meta)) } };

// tidewire_site::node::init_from_copy
use tidewire_site::node::init_from_copy as _;
const _: () = { fn init_from_copy(config: &NodeConfig, alone: bool) -> Result<TransferSummary, tidewire_core::error::Error> { crate::sent(tidewire_site::node::init_from_copy(config, alone)) } };

// tidewire_site::node::prepare
use tidewire_site::node::prepare as _;
const _: () = { fn prepare(config: &NodeConfig) -> Result<TransferSummary, tidewire_core::error::Error> { crate::sent(tidewire_site::node::prepare(config)) } };

// tidewire_site::node::read_cluster
use tidewire_site::node::read_cluster as _;
const _: () = { fn read_cluster(stores: &SiteStores, cluster: &ClusterId) -> Result<ClusterSummary, tidewire_core::error::Error> { crate::sent(tidewire_site::node::read_cluster(stores, cluster)) } };

// tidewire_site::node::recover
use tidewire_site::node::recover as _;
const _: () = { fn recover(config: &NodeConfig, options: RecoveryOptions) -> Result<Recovery, tidewire_core::error::Error> { crate::sent(tidewire_site::node::recover(config, options)) } };
use tidewire_site::protocol as _;

// tidewire_site::protocol::CheckpointRef
use tidewire_site::protocol::CheckpointRef as _;
const _: () = { fn field(it: CheckpointRef) { let _: &String = &it.object; } };
const _: () = { fn field(it: CheckpointRef) { let _: &StoreRef = &it.store; } };
const _: () = { fn build(it: CheckpointRef) { let _: CheckpointRef = CheckpointRef { object: crate::any::<String>(), store: crate::any::<StoreRef>() }; } };

// tidewire_site::protocol::Claim
use tidewire_site::protocol::Claim as _;
const _: () = { fn previous<'it>(it: &'it Claim) -> &'it Descriptor { <Claim>::previous(it) } };
const _: () = { fn place<'it>(it: &'it Claim) -> Place { <Claim>::place(it) } };
const _: () = { fn epoch<'it>(it: &'it Claim) -> u64 { <Claim>::epoch(it) } };
const _: () = { fn lease<'it>(it: &'it Claim) -> Lease { <Claim>::lease(it) } };
const _: () = { fn journals<'it>(it: &'it mut Claim) -> JournalReader<'it> { <Claim>::journals(it) } };
const _: () = { fn explain_missing<'it>(it: &'it Claim, name: &str) -> tidewire_core::error::Error { crate::sent(<Claim>::explain_missing(it, name)) } };
const _: () = { fn seal(it: Claim) -> Result<Owner, tidewire_core::error::Error> { crate::sent(<Claim>::seal(it)) } };
const _: () = { fn release(it: Claim) -> Result<(), tidewire_core::error::Error> { crate::sent(<Claim>::release(it)) } };
const _: () = { fn mark_exported(it: Claim) -> Result<(), tidewire_core::error::Error> { crate::sent(<Claim>::mark_exported(it)) } };

// tidewire_site::protocol::ConfirmedSlot
use tidewire_site::protocol::ConfirmedSlot as _;
const _: () = { fn field(it: ConfirmedSlot) { let _: &u64 = &it.number; } };
const _: () = { fn field(it: ConfirmedSlot) { let _: &Vec<EntryId> = &it.entries; } };
const _: () = { fn field(it: ConfirmedSlot) { let _: &Duration = &it.commit_time; } };

// tidewire_site::protocol::Descriptor
use tidewire_site::protocol::Descriptor as _;
const _: () = { fn field(it: Descriptor) { let _: &u32 = &it.format; } };
const _: () = { fn field(it: Descriptor) { let _: &String = &it.place; } };
const _: () = { fn field(it: Descriptor) { let _: &u64 = &it.epoch; } };
const _: () = { fn field(it: Descriptor) { let _: &u64 = &it.revision; } };
const _: () = { fn field(it: Descriptor) { let _: &u64 = &it.change; } };
const _: () = { fn field(it: Descriptor) { let _: &Option<NodeInfo> = &it.owner; } };
const _: () = { fn field(it: Descriptor) { let _: &Option<Reservation> = &it.reserved; } };
const _: () = { fn field(it: Descriptor) { let _: &u64 = &it.ceiling; } };
const _: () = { fn field(it: Descriptor) { let _: &u64 = &it.accepted; } };
const _: () = { fn field(it: Descriptor) { let _: &Option<CheckpointRef> = &it.checkpoint; } };
const _: () = { fn field(it: Descriptor) { let _: &Vec<JournalRange> = &it.journals; } };
const _: () = { fn field(it: Descriptor) { let _: &u64 = &it.boot; } };
const _: () = { fn field(it: Descriptor) { let _: &Vec<String> = &it.trees; } };
const _: () = { fn field(it: Descriptor) { let _: &u64 = &it.settings; } };
const _: () = { fn field(it: Descriptor) { let _: &Option<Moved> = &it.moved; } };
const _: () = { fn build(it: Descriptor) { let _: Descriptor = Descriptor { format: crate::any::<u32>(), place: crate::any::<String>(), epoch: crate::any::<u64>(), revision: crate::any::<u64>(), change: crate::any::<u64>(), owner: crate::any::<Option<NodeInfo>>(), reserved: crate::any::<Option<Reservation>>(), ceiling: crate::any::<u64>(), accepted: crate::any::<u64>(), checkpoint: crate::any::<Option<CheckpointRef>>(), journals: crate::any::<Vec<JournalRange>>(), boot: crate::any::<u64>(), trees: crate::any::<Vec<String>>(), settings: crate::any::<u64>(), moved: crate::any::<Option<Moved>>() }; } };
const _: () = { fn new(place: &Place, random: &Random) -> Descriptor { <Descriptor>::new(place, random) } };
const _: () = { fn names_journal<'it>(it: &'it Descriptor, epoch: u64) -> bool { <Descriptor>::names_journal(it, epoch) } };
const _: () = { fn boot_id<'it>(it: &'it Descriptor) -> BootId { <Descriptor>::boot_id(it) } };
const _: () = { fn encode<'it>(it: &'it Descriptor) -> Bytes { <Descriptor>::encode(it) } };
const _: () = { fn decode(bytes: &[u8]) -> Result<Descriptor, tidewire_core::error::Error> { <Descriptor>::decode(bytes) } };

// tidewire_site::protocol::EntryId
use tidewire_site::protocol::EntryId as _;
const _: () = { fn field(it: EntryId) { let _: &u64 = &it.0; } };
const _: () = { fn build(it: EntryId) { let _: EntryId = EntryId(crate::any::<u64>()); } };

// tidewire_site::protocol::Folder
use tidewire_site::protocol::Folder as _;
const _: () = { fn exhaustive(it: Folder) { match it { Folder::Journal { .. } => {} Folder::Checkpoints { .. } => {} Folder::Pieces { .. } => {} Folder::Nodes { .. } => {} } } };
const _: () = { fn build(it: Folder) { let _: Folder = Folder::Journal; } };
const _: () = { fn build(it: Folder) { let _: Folder = Folder::Checkpoints; } };
const _: () = { fn build(it: Folder) { let _: Folder = Folder::Pieces; } };
const _: () = { fn build(it: Folder) { let _: Folder = Folder::Nodes; } };

// tidewire_site::protocol::Hold
use tidewire_site::protocol::Hold as _;
const _: () = { fn next_slot<'it>(it: &'it Hold) -> u64 { <Hold>::next_slot(it) } };
const _: () = { fn move_to(it: Hold, target: Place, checkpoint: CheckpointRef) -> Result<(), tidewire_core::error::Error> { crate::sent(<Hold>::move_to(it, target, checkpoint)) } };

// tidewire_site::protocol::Journal
use tidewire_site::protocol::Journal as _;
const _: () = { fn try_reserve<'it>(it: &'it Journal, bytes: usize) -> Option<Room> { <Journal>::try_reserve(it, bytes) } };
const _: () = { fn reserve<'it>(it: &'it Journal, bytes: usize) -> Result<Room, tidewire_core::error::Error> { crate::sent(<Journal>::reserve(it, bytes)) } };
const _: () = { fn submit<'it>(it: &'it Journal, room: Room, parts: Vec<Bytes>) -> Result<EntryId, tidewire_core::error::Error> { <Journal>::submit(it, room, parts) } };
const _: () = { fn confirmed<'it>(it: &'it Journal) -> Result<ConfirmedSlot, tidewire_core::error::Error> { crate::sent(<Journal>::confirmed(it)) } };
const _: () = { fn withdraw<'it>(it: &'it Journal, entries: &[EntryId]) -> bool { <Journal>::withdraw(it, entries) } };
const _: () = { fn was_sent<'it>(it: &'it Journal, entry: EntryId) -> bool { <Journal>::was_sent(it, entry) } };
const _: () = { fn size<'it>(it: &'it Journal) -> JournalSize { <Journal>::size(it) } };
const _: () = { fn grown_to<'it>(it: &'it Journal, limit: JournalSize) { crate::sent(<Journal>::grown_to(it, limit)) } };
const _: () = { fn resign<'it>(it: &'it Journal, cause: tidewire_core::error::Error) { <Journal>::resign(it, cause) } };
const _: () = { fn resigned<'it>(it: &'it Journal) -> Resignation { crate::sent(<Journal>::resigned(it)) } };
const _: () = { fn resignation<'it>(it: &'it Journal) -> Option<Resignation> { <Journal>::resignation(it) } };

// tidewire_site::protocol::JournalRange
use tidewire_site::protocol::JournalRange as _;
const _: () = { fn field(it: JournalRange) { let _: &u64 = &it.epoch; } };
const _: () = { fn field(it: JournalRange) { let _: &u64 = &it.first; } };
const _: () = { fn field(it: JournalRange) { let _: &Option<u64> = &it.end; } };
const _: () = { fn build(it: JournalRange) { let _: JournalRange = JournalRange { epoch: crate::any::<u64>(), first: crate::any::<u64>(), end: crate::any::<Option<u64>>() }; } };

// tidewire_site::protocol::JournalReader
use tidewire_site::protocol::JournalReader as _;
const _: () = { fn unclaimed<'a>(place: Place, journals: &[JournalRange]) -> JournalReader<'a> { <JournalReader<'a>>::unclaimed(place, journals) } };
const _: () = { fn next<'it, 'a>(it: &'it mut JournalReader<'a>) -> Result<Option<Slot>, tidewire_core::error::Error> { crate::sent(<JournalReader<'a>>::next(it)) } };

// tidewire_site::protocol::JournalSize
use tidewire_site::protocol::JournalSize as _;
const _: () = { fn field(it: JournalSize) { let _: &u64 = &it.slots; } };
const _: () = { fn field(it: JournalSize) { let _: &u64 = &it.bytes; } };
const _: () = { fn build(it: JournalSize) { let _: JournalSize = JournalSize { slots: crate::any::<u64>(), bytes: crate::any::<u64>() }; } };

// tidewire_site::protocol::Lease
use tidewire_site::protocol::Lease as _;
const _: () = { fn is_valid<'it>(it: &'it Lease) -> bool { <Lease>::is_valid(it) } };
const _: () = { fn wait<'it>(it: &'it Lease) -> Result<(), tidewire_core::error::Error> { crate::sent(<Lease>::wait(it)) } };
const _: () = { fn resign<'it>(it: &'it Lease, cause: tidewire_core::error::Error) { <Lease>::resign(it, cause) } };
const _: () = { fn resigned<'it>(it: &'it Lease) -> Resignation { crate::sent(<Lease>::resigned(it)) } };
const _: () = { fn resignation<'it>(it: &'it Lease) -> Option<Resignation> { <Lease>::resignation(it) } };

// tidewire_site::protocol::Moved
use tidewire_site::protocol::Moved as _;
const _: () = { fn exhaustive(it: Moved) { match it { Moved::Store { .. } => {} Moved::Exported { .. } => {} } } };
const _: () = { fn build(it: Moved) { let _: Moved = Moved::Store { store: crate::any::<StoreRef>(), descriptor: crate::any::<Box<Descriptor>>() }; } };
const _: () = { fn build(it: Moved) { let _: Moved = Moved::Exported; } };

// tidewire_site::protocol::NodeInfo
use tidewire_site::protocol::NodeInfo as _;
const _: () = { fn field(it: NodeInfo) { let _: &String = &it.node; } };
const _: () = { fn field(it: NodeInfo) { let _: &String = &it.url; } };
const _: () = { fn field(it: NodeInfo) { let _: &u64 = &it.lease_ms; } };
const _: () = { fn build(it: NodeInfo) { let _: NodeInfo = NodeInfo { node: crate::any::<String>(), url: crate::any::<String>(), lease_ms: crate::any::<u64>() }; } };

// tidewire_site::protocol::Observation
use tidewire_site::protocol::Observation as _;
const _: () = { fn field(it: Observation) { let _: &Place = &it.place; } };
const _: () = { fn field(it: Observation) { let _: &Arc<Descriptor> = &it.descriptor; } };
const _: () = { fn field(it: Observation) { let _: &Duration = &it.unchanged_for; } };
const _: () = { fn field(it: Observation) { let _: &bool = &it.claimable; } };
const _: () = { fn build(it: Observation) { let _: Observation = Observation { place: crate::any::<Place>(), descriptor: crate::any::<Arc<Descriptor>>(), unchanged_for: crate::any::<Duration>(), claimable: crate::any::<bool>() }; } };

// tidewire_site::protocol::Owner
use tidewire_site::protocol::Owner as _;
const _: () = { fn place<'it>(it: &'it Owner) -> Place { <Owner>::place(it) } };
const _: () = { fn descriptor<'it>(it: &'it Owner) -> Arc<Descriptor> { <Owner>::descriptor(it) } };
const _: () = { fn epoch<'it>(it: &'it Owner) -> u64 { <Owner>::epoch(it) } };
const _: () = { fn journal<'it>(it: &'it Owner) -> Journal { <Owner>::journal(it) } };
const _: () = { fn lease<'it>(it: &'it Owner) -> Lease { <Owner>::lease(it) } };
const _: () = { fn ceiling<'it>(it: &'it Owner) -> Arc<dyn CeilingStore> { <Owner>::ceiling(it) } };
const _: () = { fn stats<'it>(it: &'it Owner) -> OwnerStats { <Owner>::stats(it) } };
const _: () = { fn set_trees<'it>(it: &'it Owner, trees: Vec<String>) { <Owner>::set_trees(it, trees) } };
const _: () = { fn set_settings<'it>(it: &'it Owner, checksum: u64) { <Owner>::set_settings(it, checksum) } };
const _: () = { fn set_checkpoint<'it>(it: &'it Owner, checkpoint: CheckpointRef, first_slot: u64) -> Result<Vec<String>, tidewire_core::error::Error> { crate::sent(<Owner>::set_checkpoint(it, checkpoint, first_slot)) } };
const _: () = { fn release<'it>(it: &'it Owner, to: Option<String>) -> Result<(), tidewire_core::error::Error> { crate::sent(<Owner>::release(it, to)) } };
const _: () = { fn check_target<'it>(it: &'it Owner, target: &Place) -> Result<(), tidewire_core::error::Error> { crate::sent(<Owner>::check_target(it, target)) } };
const _: () = { fn hold<'it>(it: &'it Owner) -> Result<Hold, tidewire_core::error::Error> { crate::sent(<Owner>::hold(it)) } };
const _: () = { fn resign<'it>(it: &'it Owner, cause: tidewire_core::error::Error) { <Owner>::resign(it, cause) } };
const _: () = { fn resigned<'it>(it: &'it Owner) -> Resignation { crate::sent(<Owner>::resigned(it)) } };
const _: () = { fn resignation<'it>(it: &'it Owner) -> Option<Resignation> { <Owner>::resignation(it) } };

// tidewire_site::protocol::OwnerStats
use tidewire_site::protocol::OwnerStats as _;
const _: () = { fn field(it: OwnerStats) { let _: &u64 = &it.epoch; } };
const _: () = { fn field(it: OwnerStats) { let _: &u64 = &it.revision; } };
const _: () = { fn field(it: OwnerStats) { let _: &Duration = &it.lease_age; } };
const _: () = { fn field(it: OwnerStats) { let _: &bool = &it.has_lease; } };
const _: () = { fn field(it: OwnerStats) { let _: &JournalSize = &it.journal; } };
const _: () = { fn field(it: OwnerStats) { let _: &u64 = &it.pending_bytes; } };
const _: () = { fn field(it: OwnerStats) { let _: &u64 = &it.slots_in_flight; } };
const _: () = { fn field(it: OwnerStats) { let _: &u64 = &it.slots_confirmed; } };
const _: () = { fn field(it: OwnerStats) { let _: &u64 = &it.bytes_confirmed; } };
const _: () = { fn field(it: OwnerStats) { let _: &Duration = &it.commit_time; } };
const _: () = { fn field(it: OwnerStats) { let _: &Duration = &it.last_commit; } };
const _: () = { fn field(it: OwnerStats) { let _: &u64 = &it.retries; } };
const _: () = { fn field(it: OwnerStats) { let _: &Option<String> = &it.store_error; } };
const _: () = { fn build(it: OwnerStats) { let _: OwnerStats = OwnerStats { epoch: crate::any::<u64>(), revision: crate::any::<u64>(), lease_age: crate::any::<Duration>(), has_lease: crate::any::<bool>(), journal: crate::any::<JournalSize>(), pending_bytes: crate::any::<u64>(), slots_in_flight: crate::any::<u64>(), slots_confirmed: crate::any::<u64>(), bytes_confirmed: crate::any::<u64>(), commit_time: crate::any::<Duration>(), last_commit: crate::any::<Duration>(), retries: crate::any::<u64>(), store_error: crate::any::<Option<String>>() }; } };

// tidewire_site::protocol::Place
use tidewire_site::protocol::Place as _;
const _: () = { fn new(store: NamedStore, cluster: ClusterId) -> Place { <Place>::new(store, cluster) } };
const _: () = { fn store<'it>(it: &'it Place) -> &'it Arc<dyn Store> { <Place>::store(it) } };
const _: () = { fn name<'it>(it: &'it Place) -> &'it str { <Place>::name(it) } };
const _: () = { fn cluster<'it>(it: &'it Place) -> &'it ClusterId { <Place>::cluster(it) } };
const _: () = { fn location<'it>(it: &'it Place) -> String { <Place>::location(it) } };
const _: () = { fn store_ref<'it>(it: &'it Place) -> StoreRef { <Place>::store_ref(it) } };
const _: () = { fn resolve<'it>(it: &'it Place, wanted: &StoreRef, stores: &[NamedStore]) -> Result<Place, tidewire_core::error::Error> { <Place>::resolve(it, wanted, stores) } };
const _: () = { fn prefix<'it>(it: &'it Place, folder: Folder) -> String { <Place>::prefix(it, folder) } };
const _: () = { fn descriptor_name<'it>(it: &'it Place) -> String { <Place>::descriptor_name(it) } };
const _: () = { fn slot_name<'it>(it: &'it Place, epoch: u64, slot: u64) -> String { <Place>::slot_name(it, epoch, slot) } };
const _: () = { fn node_name<'it>(it: &'it Place, node: &str) -> String { <Place>::node_name(it, node) } };
const _: () = { fn fresh_name<'it>(it: &'it Place, folder: Folder, epoch: u64, random: &Random) -> String { <Place>::fresh_name(it, folder, epoch, random) } };
const _: () = { fn epoch_of<'it>(it: &'it Place, name: &str) -> Option<u64> { <Place>::epoch_of(it, name) } };
const _: () = { fn read<'it>(it: &'it Place) -> Result<Option<StoredDescriptor>, tidewire_core::error::Error> { crate::sent(<Place>::read(it)) } };
const _: () = { fn create<'it>(it: &'it Place, descriptor: &Descriptor) -> Result<(), tidewire_core::error::Error> { crate::sent(<Place>::create(it, descriptor)) } };
const _: () = { fn replace<'it>(it: &'it Place, seen: &StoredDescriptor, descriptor: Descriptor, random: &Random) -> Result<(), tidewire_core::error::Error> { crate::sent(<Place>::replace(it, seen, descriptor, random)) } };
const _: () = { fn read_live<'it>(it: &'it Place, stores: &[NamedStore]) -> Result<(Place, StoredDescriptor), tidewire_core::error::Error> { crate::sent(<Place>::read_live(it, stores)) } };

// tidewire_site::protocol::ProtocolConfig
use tidewire_site::protocol::ProtocolConfig as _;
const _: () = { fn field(it: ProtocolConfig) { let _: &NodeInfo = &it.node; } };
const _: () = { fn field(it: ProtocolConfig) { let _: &Option<Duration> = &it.linger; } };
const _: () = { fn field(it: ProtocolConfig) { let _: &Limits = &it.limits; } };
const _: () = { fn field(it: ProtocolConfig) { let _: &Vec<NamedStore> = &it.stores; } };
const _: () = { fn field(it: ProtocolConfig) { let _: &Arc<dyn WallClock> = &it.wall; } };
const _: () = { fn field(it: ProtocolConfig) { let _: &Random = &it.random; } };
const _: () = { fn field(it: ProtocolConfig) { let _: &Tasks = &it.tasks; } };
const _: () = { fn build(it: ProtocolConfig) { let _: ProtocolConfig = ProtocolConfig { node: crate::any::<NodeInfo>(), linger: crate::any::<Option<Duration>>(), limits: crate::any::<Limits>(), stores: crate::any::<Vec<NamedStore>>(), wall: crate::any::<Arc<dyn WallClock>>(), random: crate::any::<Random>(), tasks: crate::any::<Tasks>() }; } };

// tidewire_site::protocol::Reservation
use tidewire_site::protocol::Reservation as _;
const _: () = { fn field(it: Reservation) { let _: &String = &it.node; } };
const _: () = { fn field(it: Reservation) { let _: &u64 = &it.lease_ms; } };
const _: () = { fn build(it: Reservation) { let _: Reservation = Reservation { node: crate::any::<String>(), lease_ms: crate::any::<u64>() }; } };

// tidewire_site::protocol::Resignation
use tidewire_site::protocol::Resignation as _;
const _: () = { fn field(it: Resignation) { let _: &ResignationKind = &it.kind; } };
const _: () = { fn field(it: Resignation) { let _: &tidewire_core::error::Error = &it.cause; } };
const _: () = { fn build(it: Resignation) { let _: Resignation = Resignation { kind: crate::any::<ResignationKind>(), cause: crate::any::<tidewire_core::error::Error>() }; } };

// tidewire_site::protocol::ResignationKind
use tidewire_site::protocol::ResignationKind as _;
const _: () = { fn exhaustive(it: ResignationKind) { match it { ResignationKind::Released { .. } => {} ResignationKind::Deposed { .. } => {} ResignationKind::Failed { .. } => {} } } };
const _: () = { fn build(it: ResignationKind) { let _: ResignationKind = ResignationKind::Released; } };
const _: () = { fn build(it: ResignationKind) { let _: ResignationKind = ResignationKind::Deposed; } };
const _: () = { fn build(it: ResignationKind) { let _: ResignationKind = ResignationKind::Failed; } };
use tidewire_site::protocol::Room as _;

// tidewire_site::protocol::Slot
use tidewire_site::protocol::Slot as _;
const _: () = { fn field(it: Slot) { let _: &u64 = &it.epoch; } };
const _: () = { fn field(it: Slot) { let _: &u64 = &it.number; } };
const _: () = { fn field(it: Slot) { let _: &Vec<Bytes> = &it.entries; } };
const _: () = { fn build(it: Slot) { let _: Slot = Slot { epoch: crate::any::<u64>(), number: crate::any::<u64>(), entries: crate::any::<Vec<Bytes>>() }; } };

// tidewire_site::protocol::Standby
use tidewire_site::protocol::Standby as _;
const _: () = { fn new(place: Place, config: ProtocolConfig) -> Standby { <Standby>::new(place, config) } };
const _: () = { fn require_revision<'it>(it: &'it mut Standby, revision: u64) { <Standby>::require_revision(it, revision) } };
const _: () = { fn poll<'it>(it: &'it mut Standby) -> Result<Observation, tidewire_core::error::Error> { crate::sent(<Standby>::poll(it)) } };
const _: () = { fn claim<'it>(it: &'it mut Standby) -> Result<Option<Claim>, tidewire_core::error::Error> { crate::sent(<Standby>::claim(it)) } };

// tidewire_site::protocol::StoreRef
use tidewire_site::protocol::StoreRef as _;
const _: () = { fn field(it: StoreRef) { let _: &String = &it.name; } };
const _: () = { fn field(it: StoreRef) { let _: &String = &it.location; } };
const _: () = { fn build(it: StoreRef) { let _: StoreRef = StoreRef { name: crate::any::<String>(), location: crate::any::<String>() }; } };

// tidewire_site::protocol::StoredDescriptor
use tidewire_site::protocol::StoredDescriptor as _;
const _: () = { fn field(it: StoredDescriptor) { let _: &Descriptor = &it.descriptor; } };
const _: () = { fn field(it: StoredDescriptor) { let _: &Tag = &it.tag; } };
const _: () = { fn build(it: StoredDescriptor) { let _: StoredDescriptor = StoredDescriptor { descriptor: crate::any::<Descriptor>(), tag: crate::any::<Tag>() }; } };

// tidewire_site::protocol::min_lease
use tidewire_site::protocol::min_lease as _;
const _: () = { fn min_lease(latency: Latency) -> Duration { tidewire_site::protocol::min_lease(latency) } };
use tidewire_site::store as _;

// tidewire_site::store::CheckDepth
use tidewire_site::store::CheckDepth as _;
const _: () = { fn exhaustive(it: CheckDepth) { match it { CheckDepth::Short { .. } => {} CheckDepth::Full { .. } => {} } } };
const _: () = { fn build(it: CheckDepth) { let _: CheckDepth = CheckDepth::Short; } };
const _: () = { fn build(it: CheckDepth) { let _: CheckDepth = CheckDepth::Full; } };

// tidewire_site::store::CheckReport
use tidewire_site::store::CheckReport as _;
const _: () = { fn field(it: CheckReport) { let _: &String = &it.location; } };
const _: () = { fn field(it: CheckReport) { let _: &Vec<CheckStep> = &it.steps; } };
const _: () = { fn field(it: CheckReport) { let _: &Vec<RequestLatency> = &it.latencies; } };
const _: () = { fn passed<'it>(it: &'it CheckReport) -> bool { <CheckReport>::passed(it) } };
const _: () = { fn to_result<'it>(it: &'it CheckReport) -> Result<(), tidewire_core::error::Error> { <CheckReport>::to_result(it) } };

// tidewire_site::store::CheckStep
use tidewire_site::store::CheckStep as _;
const _: () = { fn field(it: CheckStep) { let _: &&'static str = &it.name; } };
const _: () = { fn field(it: CheckStep) { let _: &Option<String> = &it.failure; } };

// tidewire_site::store::DirStore
use tidewire_site::store::DirStore as _;
const _: () = { fn new(disk: Arc<dyn Disk>, tasks: Tasks, root: impl Into<PathBuf>) -> DirStore { <DirStore>::new(disk, tasks, root) } };

// tidewire_site::store::Fault
#[cfg(feature = "test-util")] use tidewire_site::store::Fault as _;
#[cfg(feature = "test-util")] const _: () = { fn exhaustive(it: Fault) { match it { Fault::Before { .. } => {} Fault::After { .. } => {} Fault::Late { .. } => {} Fault::Slow { .. } => {} Fault::Hang { .. } => {} } } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: Fault) { let _: Fault = Fault::Before; } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: Fault) { let _: Fault = Fault::After; } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: Fault) { let _: Fault = Fault::Late(crate::any::<Duration>()); } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: Fault) { let _: Fault = Fault::Slow(crate::any::<Duration>()); } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: Fault) { let _: Fault = Fault::Hang; } };

// tidewire_site::store::FaultRates
#[cfg(feature = "test-util")] use tidewire_site::store::FaultRates as _;
#[cfg(feature = "test-util")] const _: () = { fn field(it: FaultRates) { let _: &f64 = &it.fail_before; } };
#[cfg(feature = "test-util")] const _: () = { fn field(it: FaultRates) { let _: &f64 = &it.fail_after; } };
#[cfg(feature = "test-util")] const _: () = { fn field(it: FaultRates) { let _: &f64 = &it.late; } };
#[cfg(feature = "test-util")] const _: () = { fn field(it: FaultRates) { let _: &f64 = &it.hang; } };
#[cfg(feature = "test-util")] const _: () = { fn field(it: FaultRates) { let _: &Duration = &it.late_by; } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: FaultRates) { let _: FaultRates = FaultRates { fail_before: crate::any::<f64>(), fail_after: crate::any::<f64>(), late: crate::any::<f64>(), hang: crate::any::<f64>(), late_by: crate::any::<Duration>() }; } };

// tidewire_site::store::FaultyStore
#[cfg(feature = "test-util")] use tidewire_site::store::FaultyStore as _;
#[cfg(feature = "test-util")] const _: () = { fn new(inner: Arc<dyn Store>, seed: u64) -> FaultyStore { <FaultyStore>::new(inner, seed) } };
#[cfg(feature = "test-util")] const _: () = { fn faults<'it>(it: &'it FaultyStore) -> StoreFaults { <FaultyStore>::faults(it) } };

// tidewire_site::store::Latency
use tidewire_site::store::Latency as _;
const _: () = { fn exhaustive(it: Latency) { match it { Latency::Bucket { .. } => {} Latency::Database { .. } => {} } } };
const _: () = { fn build(it: Latency) { let _: Latency = Latency::Bucket; } };
const _: () = { fn build(it: Latency) { let _: Latency = Latency::Database; } };

// tidewire_site::store::Listing
#[cfg(feature = "test-util")] use tidewire_site::store::Listing as _;
#[cfg(feature = "test-util")] const _: () = { fn exhaustive(it: Listing) { match it { Listing::Exact { .. } => {} Listing::Lagging { .. } => {} Listing::Lying { .. } => {} } } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: Listing) { let _: Listing = Listing::Exact; } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: Listing) { let _: Listing = Listing::Lagging; } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: Listing) { let _: Listing = Listing::Lying; } };

// tidewire_site::store::MemStore
#[cfg(feature = "test-util")] use tidewire_site::store::MemStore as _;
#[cfg(feature = "test-util")] const _: () = { fn new() -> MemStore { <MemStore>::new() } };
#[cfg(feature = "test-util")] const _: () = { fn at(location: impl Into<String>) -> MemStore { <MemStore>::at(location) } };
#[cfg(feature = "test-util")] const _: () = { fn with_latency(it: MemStore, latency: Latency) -> MemStore { <MemStore>::with_latency(it, latency) } };
#[cfg(feature = "test-util")] const _: () = { fn names<'it>(it: &'it MemStore) -> Vec<String> { <MemStore>::names(it) } };
#[cfg(feature = "test-util")] const _: () = { fn peek<'it>(it: &'it MemStore, name: &str) -> Option<Bytes> { <MemStore>::peek(it, name) } };
#[cfg(feature = "test-util")] const _: () = { fn insert<'it>(it: &'it MemStore, name: &str, bytes: impl Into<Bytes>) { <MemStore>::insert(it, name, bytes) } };
#[cfg(feature = "test-util")] const _: () = { fn remove<'it>(it: &'it MemStore, name: &str) -> Option<Bytes> { <MemStore>::remove(it, name) } };
#[cfg(feature = "test-util")] const _: () = { fn snapshot<'it>(it: &'it MemStore) -> MemStore { <MemStore>::snapshot(it) } };
#[cfg(feature = "test-util")] const _: () = { fn restore<'it>(it: &'it MemStore, source: &MemStore) { <MemStore>::restore(it, source) } };

// tidewire_site::store::NamedStore
use tidewire_site::store::NamedStore as _;
const _: () = { fn field(it: NamedStore) { let _: &String = &it.name; } };
const _: () = { fn field(it: NamedStore) { let _: &Arc<dyn Store> = &it.store; } };
const _: () = { fn build(it: NamedStore) { let _: NamedStore = NamedStore { name: crate::any::<String>(), store: crate::any::<Arc<dyn Store>>() }; } };

// tidewire_site::store::PrefixedStore
use tidewire_site::store::PrefixedStore as _;
const _: () = { fn new(inner: Arc<dyn Store>, folder: &str) -> PrefixedStore { <PrefixedStore>::new(inner, folder) } };

// tidewire_site::store::RequestCounts
#[cfg(feature = "test-util")] use tidewire_site::store::RequestCounts as _;
#[cfg(feature = "test-util")] const _: () = { fn field(it: RequestCounts) { let _: &u64 = &it.put; } };
#[cfg(feature = "test-util")] const _: () = { fn field(it: RequestCounts) { let _: &u64 = &it.swap; } };
#[cfg(feature = "test-util")] const _: () = { fn field(it: RequestCounts) { let _: &u64 = &it.get; } };
#[cfg(feature = "test-util")] const _: () = { fn field(it: RequestCounts) { let _: &u64 = &it.delete; } };
#[cfg(feature = "test-util")] const _: () = { fn field(it: RequestCounts) { let _: &u64 = &it.list; } };
#[cfg(feature = "test-util")] const _: () = { fn build(it: RequestCounts) { let _: RequestCounts = RequestCounts { put: crate::any::<u64>(), swap: crate::any::<u64>(), get: crate::any::<u64>(), delete: crate::any::<u64>(), list: crate::any::<u64>() }; } };
#[cfg(feature = "test-util")] const _: () = { fn total<'it>(it: &'it RequestCounts) -> u64 { <RequestCounts>::total(it) } };

// tidewire_site::store::RequestKind
use tidewire_site::store::RequestKind as _;
const _: () = { fn exhaustive(it: RequestKind) { match it { RequestKind::Put { .. } => {} RequestKind::Swap { .. } => {} RequestKind::Get { .. } => {} RequestKind::Delete { .. } => {} RequestKind::List { .. } => {} } } };
const _: () = { fn build(it: RequestKind) { let _: RequestKind = RequestKind::Put; } };
const _: () = { fn build(it: RequestKind) { let _: RequestKind = RequestKind::Swap; } };
const _: () = { fn build(it: RequestKind) { let _: RequestKind = RequestKind::Get; } };
const _: () = { fn build(it: RequestKind) { let _: RequestKind = RequestKind::Delete; } };
const _: () = { fn build(it: RequestKind) { let _: RequestKind = RequestKind::List; } };
const _: () = { fn constant() { let _: [RequestKind; 5] = <RequestKind>::ALL; } };
const _: () = { fn as_str(it: RequestKind) -> &'static str { <RequestKind>::as_str(it) } };

// tidewire_site::store::RequestLatency
use tidewire_site::store::RequestLatency as _;
const _: () = { fn field(it: RequestLatency) { let _: &RequestKind = &it.kind; } };
const _: () = { fn field(it: RequestLatency) { let _: &usize = &it.requests; } };
const _: () = { fn field(it: RequestLatency) { let _: &f64 = &it.median_ms; } };
const _: () = { fn field(it: RequestLatency) { let _: &f64 = &it.max_ms; } };

// tidewire_site::store::Store
use tidewire_site::store::Store as _;
const _: () = { fn object(_: &dyn Store) {} };
const _: () = { fn has<This: ?Sized + Send + Sync + 'static>() {} fn supertraits<This: ?Sized + Store>() { has::<This>() } };
const _: () = { fn put<'life0, 'life1, 'async_trait, This: ?Sized + Store>(it: &'life0 This, name: &'life1 str, bytes: Bytes) -> Pin<Box<dyn Future<Output = Result<(), StoreError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { <This as Store>::put(it, name, bytes) } };
const _: () = { fn put_then_peek<'life0, 'life1, 'life2, 'async_trait, This: ?Sized + Store>(it: &'life0 This, name: &'life1 str, bytes: Bytes, other: &'life2 str) -> Pin<Box<dyn Future<Output = Result<Option<Bytes>, StoreError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { <This as Store>::put_then_peek(it, name, bytes, other) } };
const _: () = { fn swap<'life0, 'life1, 'async_trait, This: ?Sized + Store>(it: &'life0 This, name: &'life1 str, seen: Option<Tag>, bytes: Bytes) -> Pin<Box<dyn Future<Output = Result<Swapped, StoreError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { <This as Store>::swap(it, name, seen, bytes) } };
const _: () = { fn get<'life0, 'life1, 'async_trait, This: ?Sized + Store>(it: &'life0 This, name: &'life1 str) -> Pin<Box<dyn Future<Output = Result<Option<(Bytes, Tag)>, StoreError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { <This as Store>::get(it, name) } };
const _: () = { fn get_many<'life0, 'life1, 'async_trait, This: ?Sized + Store>(it: &'life0 This, names: &'life1 [String]) -> Pin<Box<dyn Future<Output = Result<Vec<Option<Bytes>>, StoreError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { <This as Store>::get_many(it, names) } };
const _: () = { fn delete<'life0, 'life1, 'async_trait, This: ?Sized + Store>(it: &'life0 This, name: &'life1 str) -> Pin<Box<dyn Future<Output = Result<(), StoreError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { <This as Store>::delete(it, name) } };
const _: () = { fn delete_many<'life0, 'life1, 'async_trait, This: ?Sized + Store>(it: &'life0 This, names: &'life1 [String]) -> Pin<Box<dyn Future<Output = Result<(), StoreError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { <This as Store>::delete_many(it, names) } };
const _: () = { fn list<'life0, 'life1, 'life2, 'async_trait, This: ?Sized + Store>(it: &'life0 This, prefix: &'life1 str, after: &'life2 str) -> Pin<Box<dyn Future<Output = Result<Vec<String>, StoreError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { <This as Store>::list(it, prefix, after) } };
const _: () = { fn replicates_asynchronously<'life0, 'async_trait, This: ?Sized + Store>(it: &'life0 This) -> Pin<Box<dyn Future<Output = Result<bool, StoreError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as Store>::replicates_asynchronously(it) } };
const _: () = { fn synchronous_standbys<'life0, 'async_trait, This: ?Sized + Store>(it: &'life0 This) -> Pin<Box<dyn Future<Output = Result<Option<String>, StoreError>> + Send + 'async_trait>> where This: 'async_trait, 'life0: 'async_trait { <This as Store>::synchronous_standbys(it) } };
const _: () = { fn location<'it, This: ?Sized + Store>(it: &'it This) -> String { <This as Store>::location(it) } };
const _: () = { fn latency<'it, This: ?Sized + Store>(it: &'it This) -> Latency { <This as Store>::latency(it) } };
const _: () = { #[derive(Clone, Debug)] struct Own; impl Store for Own {
    fn put<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: Bytes) -> Pin<Box<dyn Future<Output = Result<(), StoreError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { crate::any() }
    fn swap<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: Option<Tag>, _: Bytes) -> Pin<Box<dyn Future<Output = Result<Swapped, StoreError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { crate::any() }
    fn get<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str) -> Pin<Box<dyn Future<Output = Result<Option<(Bytes, Tag)>, StoreError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { crate::any() }
    fn delete<'life0, 'life1, 'async_trait>(self: &'life0 Self, _: &'life1 str) -> Pin<Box<dyn Future<Output = Result<(), StoreError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait { crate::any() }
    fn list<'life0, 'life1, 'life2, 'async_trait>(self: &'life0 Self, _: &'life1 str, _: &'life2 str) -> Pin<Box<dyn Future<Output = Result<Vec<String>, StoreError>> + Send + 'async_trait>> where Self: 'async_trait, 'life0: 'async_trait, 'life1: 'async_trait, 'life2: 'async_trait { crate::any() }
    fn location(self: &Self) -> String { crate::any() }
} };

// tidewire_site::store::StoreError
use tidewire_site::store::StoreError as _;
const _: () = { fn new(kind: StoreErrorKind, message: impl Into<String>) -> StoreError { <StoreError>::new(kind, message) } };
const _: () = { fn kind<'it>(it: &'it StoreError) -> StoreErrorKind { <StoreError>::kind(it) } };

// tidewire_site::store::StoreErrorKind
use tidewire_site::store::StoreErrorKind as _;
const _: () = { fn build(it: StoreErrorKind) { let _: StoreErrorKind = StoreErrorKind::Unavailable; } };
const _: () = { fn build(it: StoreErrorKind) { let _: StoreErrorKind = StoreErrorKind::Full; } };
const _: () = { fn build(it: StoreErrorKind) { let _: StoreErrorKind = StoreErrorKind::Denied; } };
const _: () = { fn build(it: StoreErrorKind) { let _: StoreErrorKind = StoreErrorKind::Invalid; } };

// tidewire_site::store::StoreFaults
#[cfg(feature = "test-util")] use tidewire_site::store::StoreFaults as _;
#[cfg(feature = "test-util")] const _: () = { fn set_delay<'it>(it: &'it StoreFaults, min: Duration, max: Duration) { <StoreFaults>::set_delay(it, min, max) } };
#[cfg(feature = "test-util")] const _: () = { fn set_away<'it>(it: &'it StoreFaults, is_away: bool) { <StoreFaults>::set_away(it, is_away) } };
#[cfg(feature = "test-util")] const _: () = { fn set_full<'it>(it: &'it StoreFaults, is_full: bool) { <StoreFaults>::set_full(it, is_full) } };
#[cfg(feature = "test-util")] const _: () = { fn set_denied<'it>(it: &'it StoreFaults, kinds: &[RequestKind]) { <StoreFaults>::set_denied(it, kinds) } };
#[cfg(feature = "test-util")] const _: () = { fn set_held<'it>(it: &'it StoreFaults, is_held: bool) { <StoreFaults>::set_held(it, is_held) } };
#[cfg(feature = "test-util")] const _: () = { fn hold<'it>(it: &'it StoreFaults, kind: RequestKind, name_part: &str) { <StoreFaults>::hold(it, kind, name_part) } };
#[cfg(feature = "test-util")] const _: () = { fn release<'it>(it: &'it StoreFaults) { <StoreFaults>::release(it) } };
#[cfg(feature = "test-util")] const _: () = { fn held<'it>(it: &'it StoreFaults) -> usize { <StoreFaults>::held(it) } };
#[cfg(feature = "test-util")] const _: () = { fn set_rates<'it>(it: &'it StoreFaults, rates: FaultRates) { <StoreFaults>::set_rates(it, rates) } };
#[cfg(feature = "test-util")] const _: () = { fn set_listing<'it>(it: &'it StoreFaults, listing: Listing) { <StoreFaults>::set_listing(it, listing) } };
#[cfg(feature = "test-util")] const _: () = { fn set_ignore_conditions<'it>(it: &'it StoreFaults, ignores: bool) { <StoreFaults>::set_ignore_conditions(it, ignores) } };
#[cfg(feature = "test-util")] const _: () = { fn fail_nth<'it>(it: &'it StoreFaults, n: u64, fault: Fault) { <StoreFaults>::fail_nth(it, n, fault) } };
#[cfg(feature = "test-util")] const _: () = { fn fail_next<'it>(it: &'it StoreFaults, kind: RequestKind, name_part: &str, fault: Fault) { <StoreFaults>::fail_next(it, kind, name_part, fault) } };
#[cfg(feature = "test-util")] const _: () = { fn heal<'it>(it: &'it StoreFaults) { <StoreFaults>::heal(it) } };
#[cfg(feature = "test-util")] const _: () = { fn counts<'it>(it: &'it StoreFaults) -> RequestCounts { <StoreFaults>::counts(it) } };
#[cfg(feature = "test-util")] const _: () = { fn set_peeks<'it>(it: &'it StoreFaults, peeks: bool) { <StoreFaults>::set_peeks(it, peeks) } };

// tidewire_site::store::StoreMetrics
use tidewire_site::store::StoreMetrics as _;
const _: () = { fn new(metrics: &Metrics) -> StoreMetrics { <StoreMetrics>::new(metrics) } };
const _: () = { fn wrap<'it>(it: &'it StoreMetrics, named: &NamedStore) -> NamedStore { <StoreMetrics>::wrap(it, named) } };

// tidewire_site::store::Swapped
use tidewire_site::store::Swapped as _;
const _: () = { fn exhaustive(it: Swapped) { match it { Swapped::Written { .. } => {} Swapped::Refused { .. } => {} } } };
const _: () = { fn build(it: Swapped) { let _: Swapped = Swapped::Written(crate::any::<Tag>()); } };
const _: () = { fn build(it: Swapped) { let _: Swapped = Swapped::Refused; } };

// tidewire_site::store::Tag
use tidewire_site::store::Tag as _;
const _: () = { fn field(it: Tag) { let _: &String = &it.0; } };
const _: () = { fn build(it: Tag) { let _: Tag = Tag(crate::any::<String>()); } };
const _: () = { fn checksum(bytes: &[u8]) -> Tag { <Tag>::checksum(bytes) } };

// tidewire_site::store::check
use tidewire_site::store::check as _;
const _: () = { fn check(store: &dyn Store, depth: CheckDepth, random: &Random) -> Result<CheckReport, StoreError> { crate::sent(tidewire_site::store::check(store, depth, random)) } };

// tidewire_site::store::store_conformance
#[cfg(feature = "test-util")] use tidewire_site::store::store_conformance as _;
#[cfg(feature = "test-util")] const _: () = { fn store_conformance(store: &dyn Store) { crate::sent(tidewire_site::store::store_conformance(store)) } };

// tidewire_site::store::validate_name
use tidewire_site::store::validate_name as _;
const _: () = { fn validate_name(name: &str) -> Result<(), StoreError> { tidewire_site::store::validate_name(name) } };

// tidewire_site::store::validate_prefix
use tidewire_site::store::validate_prefix as _;
const _: () = { fn validate_prefix(prefix: &str) -> Result<(), StoreError> { tidewire_site::store::validate_prefix(prefix) } };

// Trait implementations
const _: () = { fn traits() where tidewire_core::error::Error: From<StoreError> {} };
const _: () = { fn traits() where Contents: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where CutFile: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Cut: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Journaled: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where LocalDir: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Replay: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where AuditStatus: Clone + Default + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where CheckpointStatus: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ClusterSummary: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where DiscardedSlots: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where NodeConfig: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where NodeView: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Node: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where OwnerAddress: Clone + Eq + From<&'static NodeInfo> + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Ownership: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where RecoveryOptions: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where RecoverySource: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Recovery: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Role: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where SiteStores: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where StandbyNote: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where TakeoverPhases: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where TransferSummary: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Tuning: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where CheckpointRef: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where Claim: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ConfirmedSlot: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Descriptor: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where EntryId: Clone + Copy + Eq + Ord + PartialEq + PartialOrd + Send + Sync + Unpin + Debug + Hash {} };
const _: () = { fn traits() where Folder: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Hold: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where JournalRange: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where JournalReader<'static>: Send + Unpin + Debug {} };
const _: () = { fn traits() where JournalSize: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Journal: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Lease: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Moved: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where NodeInfo: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where Observation: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where OwnerStats: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Owner: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Place: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ProtocolConfig: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Reservation: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where ResignationKind: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Resignation: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Room: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Slot: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Standby: Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where StoreRef: Clone + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where StoredDescriptor: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where CheckDepth: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where CheckReport: Clone + PartialEq + Send + Sync + Unpin + Serialize + Debug + Display {} };
const _: () = { fn traits() where CheckStep: Clone + Eq + PartialEq + Send + Sync + Unpin + Serialize + Debug {} };
const _: () = { fn traits() where DirStore: Clone + Send + Sync + Unpin + Debug + Store {} };
const _: () = { fn traits() where Latency: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where NamedStore: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where PrefixedStore: Clone + Send + Sync + Unpin + Debug + Store {} };
const _: () = { fn traits() where RequestKind: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Serialize + Debug {} };
const _: () = { fn traits() where RequestLatency: Clone + PartialEq + Send + Sync + Unpin + Serialize + Debug {} };
const _: () = { fn traits() where StoreErrorKind: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where StoreError: Clone + Send + Sync + Unpin + std::error::Error + Debug + Display {} };
const _: () = { fn traits() where StoreMetrics: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Swapped: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Tag: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where FaultRates: Clone + Copy + Default + PartialEq + Send + Sync + Unpin + Debug {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where FaultyStore: Clone + Send + Sync + Unpin + Debug + Store {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where Fault: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where Listing: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where MemStore: Clone + Default + Send + Sync + Unpin + Debug + Store {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where RequestCounts: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
#[cfg(feature = "test-util")] const _: () = { fn traits() where StoreFaults: Clone + Send + Sync + Unpin + Debug {} };
