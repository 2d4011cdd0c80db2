//! The public interface of tidewire-applier.
//! Written by `scripts/record-interface`.

use serde::de::Deserialize;
use serde::ser::Serialize;
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;
use tidewire_applier::Applier;
use tidewire_applier::ApplierMetrics;
use tidewire_applier::BlockedOrigin;
use tidewire_applier::HeldPart;
use tidewire_applier::PeerRights;
use tidewire_applier::QueuedWrite;
use tidewire_applier::ReceiveLag;
use tidewire_applier::ReceiveState;
use tidewire_applier::ReceiveStatus;
use tidewire_applier::RefusedCaller;
use tidewire_applier::Server;
use tidewire_applier::ServerConfig;
use tidewire_applier::Settings;
use tidewire_applier::WaitsFor;
use tidewire_core::causal::Watermarks;
use tidewire_core::error::Error;
use tidewire_core::id::BootId;
use tidewire_core::id::ClusterId;
use tidewire_core::id::Hlc;
use tidewire_core::id::OriginTag;
use tidewire_core::id::TreeName;
use tidewire_core::id::Version;
use tidewire_core::metrics::Metrics;
use tidewire_core::record::Interest;
use tidewire_core::record::Kind;
use tidewire_core::sink::RetrySignal;
use tidewire_core::tasks::Tasks;
use tidewire_core::transport::CertificateNames;
use tidewire_core::transport::Listener;
use tidewire_core::tree::ApplyTarget;
use tidewire_core::tree::TreeIdentity;

// tidewire_applier::Applier
use tidewire_applier::Applier as _;
const _: () = { fn hold<'it>(it: &'it Applier, interest: Interest) -> Result<(), Error> { crate::sent(<Applier>::hold(it, interest)) } };
const _: () = { fn stop<'it>(it: &'it Applier) { <Applier>::stop(it) } };
const _: () = { fn identity<'it>(it: &'it Applier) -> &'it TreeIdentity { <Applier>::identity(it) } };
const _: () = { fn buffered<'it>(it: &'it Applier) -> (u64, u64) { <Applier>::buffered(it) } };
const _: () = { fn show_dead_letters<'it>(it: &'it Applier) { <Applier>::show_dead_letters(it) } };
const _: () = { fn seed<'it>(it: &'it Applier) -> Option<(ClusterId, u64)> { <Applier>::seed(it) } };
const _: () = { fn set_relay_after<'it>(it: &'it Applier, after: Duration) { <Applier>::set_relay_after(it, after) } };
const _: () = { fn spawn(tasks: &Tasks, target: Arc<dyn ApplyTarget>, settings: Settings, metrics: &ApplierMetrics) -> Result<Applier, Error> { <Applier>::spawn(tasks, target, settings, metrics) } };
const _: () = { fn held_parts<'it>(it: &'it Applier) -> Vec<HeldPart> { <Applier>::held_parts(it) } };
const _: () = { fn held<'it>(it: &'it Applier) -> Vec<BlockedOrigin> { <Applier>::held(it) } };
const _: () = { fn queued_writes<'it>(it: &'it Applier, key: &[u8]) -> Option<Vec<QueuedWrite>> { crate::sent(<Applier>::queued_writes(it, key)) } };

// tidewire_applier::ApplierMetrics
use tidewire_applier::ApplierMetrics as _;
const _: () = { fn new(metrics: &Metrics) -> ApplierMetrics { <ApplierMetrics>::new(metrics) } };

// tidewire_applier::BlockedOrigin
use tidewire_applier::BlockedOrigin as _;
const _: () = { fn field(it: BlockedOrigin) { let _: &OriginTag = &it.origin; } };
const _: () = { fn field(it: BlockedOrigin) { let _: &u64 = &it.bytes; } };
const _: () = { fn field(it: BlockedOrigin) { let _: &f64 = &it.seconds; } };
const _: () = { fn field(it: BlockedOrigin) { let _: &OriginTag = &it.on; } };
const _: () = { fn field(it: BlockedOrigin) { let _: &Hlc = &it.until; } };
const _: () = { fn field(it: BlockedOrigin) { let _: &Hlc = &it.reached; } };
const _: () = { fn field(it: BlockedOrigin) { let _: &bool = &it.asked; } };
const _: () = { fn build(it: BlockedOrigin) { let _: BlockedOrigin = BlockedOrigin { origin: crate::any::<OriginTag>(), bytes: crate::any::<u64>(), seconds: crate::any::<f64>(), on: crate::any::<OriginTag>(), until: crate::any::<Hlc>(), reached: crate::any::<Hlc>(), asked: crate::any::<bool>() }; } };

// tidewire_applier::HeldPart
use tidewire_applier::HeldPart as _;
const _: () = { fn field(it: HeldPart) { let _: &OriginTag = &it.origin; } };
const _: () = { fn field(it: HeldPart) { let _: &TreeName = &it.partner; } };
const _: () = { fn field(it: HeldPart) { let _: &Hlc = &it.until; } };
const _: () = { fn field(it: HeldPart) { let _: &f64 = &it.seconds; } };
const _: () = { fn field(it: HeldPart) { let _: &u64 = &it.bytes; } };

// tidewire_applier::PeerRights
use tidewire_applier::PeerRights as _;
const _: () = { fn field(it: PeerRights) { let _: &bool = &it.accept_forwarded; } };
const _: () = { fn field(it: PeerRights) { let _: &Option<BTreeSet<TreeName>> = &it.writes; } };
const _: () = { fn build(it: PeerRights) { let _: PeerRights = PeerRights { accept_forwarded: crate::any::<bool>(), writes: crate::any::<Option<BTreeSet<TreeName>>>() }; } };

// tidewire_applier::QueuedWrite
use tidewire_applier::QueuedWrite as _;
const _: () = { fn field(it: QueuedWrite) { let _: &Version = &it.version; } };
const _: () = { fn field(it: QueuedWrite) { let _: &Kind = &it.kind; } };
const _: () = { fn field(it: QueuedWrite) { let _: &Duration = &it.waited; } };
const _: () = { fn field(it: QueuedWrite) { let _: &Option<(OriginTag, Hlc)> = &it.waits_for; } };

// tidewire_applier::ReceiveLag
use tidewire_applier::ReceiveLag as _;
const _: () = { fn field(it: ReceiveLag) { let _: &u64 = &it.entries; } };
const _: () = { fn field(it: ReceiveLag) { let _: &u64 = &it.bytes; } };
const _: () = { fn field(it: ReceiveLag) { let _: &f64 = &it.seconds; } };
const _: () = { fn build(it: ReceiveLag) { let _: ReceiveLag = ReceiveLag { entries: crate::any::<u64>(), bytes: crate::any::<u64>(), seconds: crate::any::<f64>() }; } };

// tidewire_applier::ReceiveState
use tidewire_applier::ReceiveState as _;
const _: () = { fn exhaustive(it: ReceiveState) { match it { ReceiveState::Connecting { .. } => {} ReceiveState::Streaming { .. } => {} ReceiveState::CaughtUp { .. } => {} ReceiveState::Waiting { .. } => {} ReceiveState::Paused { .. } => {} ReceiveState::Refused { .. } => {} } } };
const _: () = { fn build(it: ReceiveState) { let _: ReceiveState = ReceiveState::Connecting; } };
const _: () = { fn build(it: ReceiveState) { let _: ReceiveState = ReceiveState::Streaming; } };
const _: () = { fn build(it: ReceiveState) { let _: ReceiveState = ReceiveState::CaughtUp; } };
const _: () = { fn build(it: ReceiveState) { let _: ReceiveState = ReceiveState::Waiting; } };
const _: () = { fn build(it: ReceiveState) { let _: ReceiveState = ReceiveState::Paused; } };
const _: () = { fn build(it: ReceiveState) { let _: ReceiveState = ReceiveState::Refused; } };

// tidewire_applier::ReceiveStatus
use tidewire_applier::ReceiveStatus as _;
const _: () = { fn field(it: ReceiveStatus) { let _: &String = &it.id; } };
const _: () = { fn field(it: ReceiveStatus) { let _: &String = &it.tree; } };
const _: () = { fn field(it: ReceiveStatus) { let _: &&'static str = &it.direction; } };
const _: () = { fn field(it: ReceiveStatus) { let _: &ReceiveState = &it.state; } };
const _: () = { fn field(it: ReceiveStatus) { let _: &Option<String> = &it.reason; } };
const _: () = { fn field(it: ReceiveStatus) { let _: &ReceiveLag = &it.lag; } };
const _: () = { fn field(it: ReceiveStatus) { let _: &Option<WaitsFor> = &it.waits_for; } };
const _: () = { fn field(it: ReceiveStatus) { let _: &bool = &it.paused; } };
const _: () = { fn field(it: ReceiveStatus) { let _: &u64 = &it.applied_without_dependencies; } };
const _: () = { fn field(it: ReceiveStatus) { let _: &u64 = &it.dead_letters; } };
const _: () = { fn field(it: ReceiveStatus) { let _: &Option<f64> = &it.last_page_seconds; } };
const _: () = { fn build(it: ReceiveStatus) { let _: ReceiveStatus = ReceiveStatus { id: crate::any::<String>(), tree: crate::any::<String>(), direction: crate::any::<&'static str>(), state: crate::any::<ReceiveState>(), reason: crate::any::<Option<String>>(), lag: crate::any::<ReceiveLag>(), waits_for: crate::any::<Option<WaitsFor>>(), paused: crate::any::<bool>(), applied_without_dependencies: crate::any::<u64>(), dead_letters: crate::any::<u64>(), last_page_seconds: crate::any::<Option<f64>>() }; } };

// tidewire_applier::RefusedCaller
use tidewire_applier::RefusedCaller as _;
const _: () = { fn field(it: RefusedCaller) { let _: &String = &it.address; } };
const _: () = { fn field(it: RefusedCaller) { let _: &ClusterId = &it.claimed; } };
const _: () = { fn field(it: RefusedCaller) { let _: &String = &it.proven; } };
const _: () = { fn field(it: RefusedCaller) { let _: &u64 = &it.count; } };
const _: () = { fn build(it: RefusedCaller) { let _: RefusedCaller = RefusedCaller { address: crate::any::<String>(), claimed: crate::any::<ClusterId>(), proven: crate::any::<String>(), count: crate::any::<u64>() }; } };

// tidewire_applier::Server
use tidewire_applier::Server as _;
const _: () = { fn pause<'it>(it: &'it Server, peer: &ClusterId) { <Server>::pause(it, peer) } };
const _: () = { fn resume<'it>(it: &'it Server, peer: &ClusterId) { <Server>::resume(it, peer) } };
const _: () = { fn restart<'it>(it: &'it Server, peer: &ClusterId) { <Server>::restart(it, peer) } };
const _: () = { fn grant<'it>(it: &'it Server, peer: &ClusterId, rights: PeerRights) { crate::sent(<Server>::grant(it, peer, rights)) } };
const _: () = { fn is_live<'it>(it: &'it Server, peer: &ClusterId) -> bool { <Server>::is_live(it, peer) } };
const _: () = { fn seal<'it>(it: &'it Server, cluster: &ClusterId) { crate::sent(<Server>::seal(it, cluster)) } };
const _: () = { fn unseal<'it>(it: &'it Server, cluster: &ClusterId) { <Server>::unseal(it, cluster) } };
const _: () = { fn spawn(tasks: &Tasks, listener: Box<dyn Listener>, config: ServerConfig) -> Server { <Server>::spawn(tasks, listener, config) } };
const _: () = { fn address<'it>(it: &'it Server) -> &'it str { <Server>::address(it) } };
const _: () = { fn enroll_tree<'it>(it: &'it Server, applier: Applier) { <Server>::enroll_tree(it, applier) } };
const _: () = { fn close_tree<'it>(it: &'it Server, tree: &TreeName) { <Server>::close_tree(it, tree) } };
const _: () = { fn allow<'it>(it: &'it Server, peer: &ClusterId, trees: Option<BTreeSet<TreeName>>) { <Server>::allow(it, peer, trees) } };
const _: () = { fn expect_certificate<'it>(it: &'it Server, peer: &ClusterId, names: CertificateNames, required: bool) { <Server>::expect_certificate(it, peer, names, required) } };
const _: () = { fn refused_callers<'it>(it: &'it Server) -> Vec<RefusedCaller> { <Server>::refused_callers(it) } };
const _: () = { fn restart_links<'it>(it: &'it Server, tree: &TreeName) { <Server>::restart_links(it, tree) } };
const _: () = { fn remove<'it>(it: &'it Server, peer: &ClusterId) { crate::sent(<Server>::remove(it, peer)) } };
const _: () = { fn status<'it>(it: &'it Server) -> Vec<ReceiveStatus> { <Server>::status(it) } };
const _: () = { fn unfit_givers<'it>(it: &'it Server, tree: &TreeName) -> (Vec<String>, usize) { <Server>::unfit_givers(it, tree) } };
const _: () = { fn stop<'it>(it: &'it Server) { crate::sent(<Server>::stop(it)) } };
const _: () = { fn delivered_records<'it>(it: &'it Server, peer: &ClusterId, tree: &TreeName, applied: &Watermarks) -> u64 { <Server>::delivered_records(it, peer, tree, applied) } };
const _: () = { fn carriers<'it>(it: &'it Server, tree: &TreeName, origin: OriginTag) -> Vec<ClusterId> { <Server>::carriers(it, tree, origin) } };

// tidewire_applier::ServerConfig
use tidewire_applier::ServerConfig as _;
const _: () = { fn field(it: ServerConfig) { let _: &ClusterId = &it.cluster; } };
const _: () = { fn field(it: ServerConfig) { let _: &BootId = &it.boot; } };
const _: () = { fn field(it: ServerConfig) { let _: &RetrySignal = &it.news; } };
const _: () = { fn build(it: ServerConfig) { let _: ServerConfig = ServerConfig { cluster: crate::any::<ClusterId>(), boot: crate::any::<BootId>(), news: crate::any::<RetrySignal>() }; } };

// tidewire_applier::Settings
use tidewire_applier::Settings as _;
const _: () = { fn field(it: Settings) { let _: &u64 = &it.buffer_bytes; } };
const _: () = { fn field(it: Settings) { let _: &u64 = &it.initial_credit_bytes; } };
const _: () = { fn field(it: Settings) { let _: &u64 = &it.apply_bytes; } };
const _: () = { fn field(it: Settings) { let _: &usize = &it.max_page_bytes; } };
const _: () = { fn field(it: Settings) { let _: &usize = &it.max_record_bytes; } };
const _: () = { fn field(it: Settings) { let _: &Duration = &it.relay_after; } };
const _: () = { fn field(it: Settings) { let _: &Option<Duration> = &it.apply_after; } };
const _: () = { fn update(it: Settings) { let _ = Settings { ..it }; } };
const _: () = { fn validate(it: Settings) -> Result<Settings, Error> { <Settings>::validate(it) } };

// tidewire_applier::WaitsFor
use tidewire_applier::WaitsFor as _;
const _: () = { fn field(it: WaitsFor) { let _: &String = &it.origin; } };
const _: () = { fn field(it: WaitsFor) { let _: &String = &it.hlc; } };
const _: () = { fn field(it: WaitsFor) { let _: &f64 = &it.seconds; } };
const _: () = { fn field(it: WaitsFor) { let _: &u64 = &it.bytes; } };
const _: () = { fn build(it: WaitsFor) { let _: WaitsFor = WaitsFor { origin: crate::any::<String>(), hlc: crate::any::<String>(), seconds: crate::any::<f64>(), bytes: crate::any::<u64>() }; } };

// Trait implementations
const _: () = { fn traits() where ApplierMetrics: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Applier: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where BlockedOrigin: Clone + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where HeldPart: Clone + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where PeerRights: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where QueuedWrite: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ReceiveLag: Clone + Copy + Default + PartialEq + Send + Sync + Unpin + Serialize + Debug {} };
const _: () = { fn traits() where ReceiveState: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Serialize + Debug {} };
const _: () = { fn traits() where ReceiveStatus: Clone + PartialEq + Send + Sync + Unpin + Serialize + Debug {} };
const _: () = { fn traits() where RefusedCaller: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ServerConfig: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Server: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Settings: Clone + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where WaitsFor: Clone + PartialEq + Send + Sync + Unpin + Serialize + Debug {} };
