//! The public interface of tidewire-shipper.
//! Written by `scripts/record-interface`.

use serde::de::Deserialize;
use serde::ser::Serialize;
use std::collections::BTreeSet;
use std::fmt::Debug;
use std::fmt::Display;
use std::marker::PhantomData;
use std::ops::Fn;
use std::sync::Arc;
use std::time::Duration;
use tidewire_core::causal::Watermark;
use tidewire_core::clock::WallClock;
use tidewire_core::error::LinkError;
use tidewire_core::error::SinkError;
use tidewire_core::feed::Cursor;
use tidewire_core::id::BootId;
use tidewire_core::id::ClusterId;
use tidewire_core::id::Incarnation;
use tidewire_core::id::Lsn;
use tidewire_core::id::OriginTag;
use tidewire_core::id::PartitionId;
use tidewire_core::id::TreeName;
use tidewire_core::latest::Latest;
use tidewire_core::metrics::Metrics;
use tidewire_core::random::Random;
use tidewire_core::record::Interest;
use tidewire_core::sink::OnDurable;
use tidewire_core::sink::PumpLog;
use tidewire_core::sink::PumpSettings;
use tidewire_core::sink::RetrySignal;
use tidewire_core::sink::Sink;
use tidewire_core::tasks::Tasks;
use tidewire_core::transport::CertificateNames;
use tidewire_core::transport::DialTarget;
use tidewire_core::transport::Transport;
use tidewire_core::tree::LogView;
use tidewire_shipper::Compression;
use tidewire_shipper::Forward;
use tidewire_shipper::Hold;
use tidewire_shipper::Lag;
use tidewire_shipper::RateLimit;
use tidewire_shipper::Settings;
use tidewire_shipper::ShipError;
use tidewire_shipper::Shipper;
use tidewire_shipper::ShipperConfig;
use tidewire_shipper::ShipperHandle;
use tidewire_shipper::ShipperMetrics;
use tidewire_shipper::ShipperState;
use tidewire_shipper::ShipperStatus;

// tidewire_shipper::Compression
use tidewire_shipper::Compression as _;
const _: () = { fn exhaustive(it: Compression) { match it { Compression::Auto { .. } => {} Compression::None { .. } => {} Compression::Zstd { .. } => {} } } };
const _: () = { fn build(it: Compression) { let _: Compression = Compression::Auto; } };
const _: () = { fn build(it: Compression) { let _: Compression = Compression::None; } };
const _: () = { fn build(it: Compression) { let _: Compression = Compression::Zstd; } };

// tidewire_shipper::Forward
use tidewire_shipper::Forward as _;
const _: () = { fn exhaustive(it: Forward) { match it { Forward::Never { .. } => {} Forward::Always { .. } => {} Forward::OnDemand { .. } => {} } } };
const _: () = { fn build(it: Forward) { let _: Forward = Forward::Never; } };
const _: () = { fn build(it: Forward) { let _: Forward = Forward::Always; } };
const _: () = { fn build(it: Forward) { let _: Forward = Forward::OnDemand; } };

// tidewire_shipper::Hold
use tidewire_shipper::Hold as _;
const _: () = { fn same(it: PhantomData<tidewire_shipper::Hold>) -> PhantomData<Arc<dyn Fn(Cursor) + Send + Sync>> { it } };

// tidewire_shipper::Lag
use tidewire_shipper::Lag as _;
const _: () = { fn field(it: Lag) { let _: &u64 = &it.entries; } };
const _: () = { fn field(it: Lag) { let _: &u64 = &it.bytes; } };
const _: () = { fn field(it: Lag) { let _: &u64 = &it.seconds; } };
const _: () = { fn build(it: Lag) { let _: Lag = Lag { entries: crate::any::<u64>(), bytes: crate::any::<u64>(), seconds: crate::any::<u64>() }; } };

// tidewire_shipper::RateLimit
use tidewire_shipper::RateLimit as _;
const _: () = { fn new(bytes_per_second: u64) -> RateLimit { <RateLimit>::new(bytes_per_second) } };
const _: () = { fn is<'it>(it: &'it RateLimit, other: &RateLimit) -> bool { <RateLimit>::is(it, other) } };
const _: () = { fn bytes_per_second<'it>(it: &'it RateLimit) -> u64 { <RateLimit>::bytes_per_second(it) } };

// tidewire_shipper::Settings
use tidewire_shipper::Settings as _;
const _: () = { fn field(it: Settings) { let _: &u64 = &it.window_bytes; } };
const _: () = { fn field(it: Settings) { let _: &u64 = &it.page_bytes; } };
const _: () = { fn field(it: Settings) { let _: &u64 = &it.small_page_bytes; } };
const _: () = { fn field(it: Settings) { let _: &usize = &it.small_pages; } };
const _: () = { fn field(it: Settings) { let _: &Duration = &it.welcome_timeout; } };
const _: () = { fn field(it: Settings) { let _: &Duration = &it.ack_timeout; } };
const _: () = { fn field(it: Settings) { let _: &Duration = &it.silence_timeout; } };
const _: () = { fn field(it: Settings) { let _: &Compression = &it.compression; } };
const _: () = { fn field(it: Settings) { let _: &Option<RateLimit> = &it.rate; } };
const _: () = { fn field(it: Settings) { let _: &Option<Duration> = &it.canary; } };
const _: () = { fn field(it: Settings) { let _: &Option<Arc<Latest<CertificateNames>>> = &it.certificate; } };
const _: () = { fn field(it: Settings) { let _: &Interest = &it.readable; } };
const _: () = { fn field(it: Settings) { let _: &PumpSettings = &it.pump; } };

// tidewire_shipper::ShipError
use tidewire_shipper::ShipError as _;
const _: () = { fn exhaustive(it: ShipError) { match it { ShipError::LogWentBack { .. } => {} ShipError::IncarnationChanged { .. } => {} ShipError::Interest { .. } => {} ShipError::Unseeded { .. } => {} ShipError::FellOff { .. } => {} ShipError::WrongPeer { .. } => {} ShipError::Withheld { .. } => {} ShipError::Refused { .. } => {} ShipError::Silent { .. } => {} ShipError::Ended { .. } => {} ShipError::NewOrigin { .. } => {} ShipError::Asked { .. } => {} ShipError::LookAgain { .. } => {} ShipError::Link { .. } => {} ShipError::Log { .. } => {} } } };
const _: () = { fn build(it: ShipError) { let _: ShipError = ShipError::LogWentBack { peer: crate::any::<ClusterId>(), partition: crate::any::<PartitionId>(), held: crate::any::<Watermark>(), here: crate::any::<Watermark>() }; } };
const _: () = { fn build(it: ShipError) { let _: ShipError = ShipError::IncarnationChanged { peer: crate::any::<ClusterId>(), held: crate::any::<Incarnation>(), here: crate::any::<Incarnation>() }; } };
const _: () = { fn build(it: ShipError) { let _: ShipError = ShipError::Interest { peer: crate::any::<ClusterId>(), wanted: crate::any::<Interest>(), here: crate::any::<Option<Interest>>() }; } };
const _: () = { fn build(it: ShipError) { let _: ShipError = ShipError::Unseeded { peer: crate::any::<ClusterId>(), wanted: crate::any::<Interest>(), here: crate::any::<Option<Interest>>(), lowest: crate::any::<Lsn>() }; } };
const _: () = { fn build(it: ShipError) { let _: ShipError = ShipError::FellOff { peer: crate::any::<ClusterId>(), lowest: crate::any::<Lsn>() }; } };
const _: () = { fn build(it: ShipError) { let _: ShipError = ShipError::WrongPeer { meant: crate::any::<ClusterId>(), found: crate::any::<String>() }; } };
const _: () = { fn build(it: ShipError) { let _: ShipError = ShipError::Withheld { peer: crate::any::<ClusterId>(), detail: crate::any::<String>() }; } };
const _: () = { fn build(it: ShipError) { let _: ShipError = ShipError::Refused { peer: crate::any::<ClusterId>(), kind: crate::any::<String>(), detail: crate::any::<String>(), retry: crate::any::<bool>() }; } };
const _: () = { fn build(it: ShipError) { let _: ShipError = ShipError::Silent { peer: crate::any::<ClusterId>(), silence: crate::any::<Duration>() }; } };
const _: () = { fn build(it: ShipError) { let _: ShipError = ShipError::Ended { peer: crate::any::<ClusterId>(), reason: crate::any::<String>() }; } };
const _: () = { fn build(it: ShipError) { let _: ShipError = ShipError::NewOrigin { peer: crate::any::<ClusterId>(), origin: crate::any::<OriginTag>() }; } };
const _: () = { fn build(it: ShipError) { let _: ShipError = ShipError::Asked { peer: crate::any::<ClusterId>(), wanted: crate::any::<BTreeSet<OriginTag>>() }; } };
const _: () = { fn build(it: ShipError) { let _: ShipError = ShipError::LookAgain { peer: crate::any::<ClusterId>() }; } };
const _: () = { fn build(it: ShipError) { let _: ShipError = ShipError::Link { peer: crate::any::<ClusterId>(), error: crate::any::<LinkError>() }; } };
const _: () = { fn build(it: ShipError) { let _: ShipError = ShipError::Log(crate::any::<tidewire_core::error::Error>()); } };

// tidewire_shipper::Shipper
use tidewire_shipper::Shipper as _;
const _: () = { fn new(config: ShipperConfig, log: Arc<dyn LogView>, checkpoint: Option<Cursor>) -> Shipper { <Shipper>::new(config, log, checkpoint) } };

// tidewire_shipper::ShipperConfig
use tidewire_shipper::ShipperConfig as _;
const _: () = { fn field(it: ShipperConfig) { let _: &DialTarget = &it.peer; } };
const _: () = { fn field(it: ShipperConfig) { let _: &Forward = &it.forward; } };
const _: () = { fn field(it: ShipperConfig) { let _: &Hold = &it.hold; } };
const _: () = { fn field(it: ShipperConfig) { let _: &BootId = &it.boot; } };
const _: () = { fn field(it: ShipperConfig) { let _: &Arc<dyn Fn() -> Vec<ClusterId> + Send + Sync> = &it.known_clusters; } };
const _: () = { fn field(it: ShipperConfig) { let _: &Arc<dyn Transport> = &it.transport; } };
const _: () = { fn field(it: ShipperConfig) { let _: &Settings = &it.settings; } };
const _: () = { fn field(it: ShipperConfig) { let _: &Arc<dyn WallClock> = &it.wall; } };
const _: () = { fn field(it: ShipperConfig) { let _: &ShipperMetrics = &it.metrics; } };
const _: () = { fn field(it: ShipperConfig) { let _: &RetrySignal = &it.news; } };
const _: () = { fn build(it: ShipperConfig) { let _: ShipperConfig = ShipperConfig { peer: crate::any::<DialTarget>(), forward: crate::any::<Forward>(), hold: crate::any::<Hold>(), boot: crate::any::<BootId>(), known_clusters: crate::any::<Arc<dyn Fn() -> Vec<ClusterId> + Send + Sync>>(), transport: crate::any::<Arc<dyn Transport>>(), settings: crate::any::<Settings>(), wall: crate::any::<Arc<dyn WallClock>>(), metrics: crate::any::<ShipperMetrics>(), news: crate::any::<RetrySignal>() }; } };

// tidewire_shipper::ShipperHandle
use tidewire_shipper::ShipperHandle as _;
const _: () = { fn resting(config: ShipperConfig, log: Arc<dyn PumpLog>, checkpoint: Option<Cursor>) -> ShipperHandle { <ShipperHandle>::resting(config, log, checkpoint) } };
const _: () = { fn status<'it>(it: &'it ShipperHandle) -> ShipperStatus { <ShipperHandle>::status(it) } };
const _: () = { fn failure<'it>(it: &'it ShipperHandle) -> Option<ShipError> { <ShipperHandle>::failure(it) } };
const _: () = { fn restart<'it>(it: &'it ShipperHandle) { <ShipperHandle>::restart(it) } };
const _: () = { fn stop<'it>(it: &'it ShipperHandle) { crate::sent(<ShipperHandle>::stop(it)) } };
const _: () = { fn drain<'it>(it: &'it ShipperHandle, budget: Duration) -> bool { crate::sent(<ShipperHandle>::drain(it, budget)) } };

// tidewire_shipper::ShipperMetrics
use tidewire_shipper::ShipperMetrics as _;
const _: () = { fn new(metrics: &Metrics) -> ShipperMetrics { <ShipperMetrics>::new(metrics) } };
const _: () = { fn forget<'it>(it: &'it ShipperMetrics, tree: &TreeName, peer: &ClusterId) { <ShipperMetrics>::forget(it, tree, peer) } };

// tidewire_shipper::ShipperState
use tidewire_shipper::ShipperState as _;
const _: () = { fn exhaustive(it: ShipperState) { match it { ShipperState::Connecting { .. } => {} ShipperState::Streaming { .. } => {} ShipperState::CaughtUp { .. } => {} ShipperState::Waiting { .. } => {} ShipperState::Paused { .. } => {} ShipperState::Refused { .. } => {} ShipperState::FellOff { .. } => {} } } };
const _: () = { fn build(it: ShipperState) { let _: ShipperState = ShipperState::Connecting; } };
const _: () = { fn build(it: ShipperState) { let _: ShipperState = ShipperState::Streaming; } };
const _: () = { fn build(it: ShipperState) { let _: ShipperState = ShipperState::CaughtUp; } };
const _: () = { fn build(it: ShipperState) { let _: ShipperState = ShipperState::Waiting; } };
const _: () = { fn build(it: ShipperState) { let _: ShipperState = ShipperState::Paused; } };
const _: () = { fn build(it: ShipperState) { let _: ShipperState = ShipperState::Refused; } };
const _: () = { fn build(it: ShipperState) { let _: ShipperState = ShipperState::FellOff; } };
const _: () = { const fn name(it: ShipperState) -> &'static str { <ShipperState>::name(it) } };
const _: () = { const fn is_flowing(it: ShipperState) -> bool { <ShipperState>::is_flowing(it) } };
const _: () = { const fn is_connected(it: ShipperState) -> bool { <ShipperState>::is_connected(it) } };

// tidewire_shipper::ShipperStatus
use tidewire_shipper::ShipperStatus as _;
const _: () = { fn field(it: ShipperStatus) { let _: &ShipperState = &it.state; } };
const _: () = { fn field(it: ShipperStatus) { let _: &Option<String> = &it.reason; } };
const _: () = { fn field(it: ShipperStatus) { let _: &Lag = &it.lag; } };
const _: () = { fn field(it: ShipperStatus) { let _: &Option<Duration> = &it.last_ack; } };
const _: () = { fn field(it: ShipperStatus) { let _: &u64 = &it.sessions; } };
const _: () = { fn build(it: ShipperStatus) { let _: ShipperStatus = ShipperStatus { state: crate::any::<ShipperState>(), reason: crate::any::<Option<String>>(), lag: crate::any::<Lag>(), last_ack: crate::any::<Option<Duration>>(), sessions: crate::any::<u64>() }; } };

// tidewire_shipper::spawn
use tidewire_shipper::spawn as _;
const _: () = { fn spawn(tasks: &Tasks, config: ShipperConfig, log: Arc<dyn PumpLog>, random: Random, checkpoint: Option<Cursor>, on_durable: OnDurable) -> ShipperHandle { tidewire_shipper::spawn(tasks, config, log, random, checkpoint, on_durable) } };

// Trait implementations
const _: () = { fn traits() where SinkError: From<ShipError> {} };
const _: () = { fn traits() where Compression: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where Forward: Clone + Copy + Default + Eq + From<bool> + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug + Display {} };
const _: () = { fn traits() where Lag: Clone + Copy + Default + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where RateLimit: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Settings: Clone + Default + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ShipError: Clone + From<tidewire_core::error::Error> + Send + Sync + Unpin + std::error::Error + Debug + Display {} };
const _: () = { fn traits() where ShipperConfig: Clone + Send + Sync + Unpin {} };
const _: () = { fn traits() where ShipperHandle: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ShipperMetrics: Clone + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where ShipperState: Clone + Copy + Eq + PartialEq + Send + Sync + Unpin + Deserialize<'static> + Serialize + Debug {} };
const _: () = { fn traits() where ShipperStatus: Clone + Eq + PartialEq + Send + Sync + Unpin + Debug {} };
const _: () = { fn traits() where Shipper: Send + Unpin + Sink {} };
