//! The sending side of Tidewire replication: sends a tree's local writes to one peer. A relay also forwards the
//! writes of other sites.
//!
//! A shipper is a sink whose destination is the peer's applier. It sends log records in batches called *pages*. It
//! stores no position of its own: after each connect it starts from the watermarks that the peer reports, and the
//! peer's acknowledgements advance its durable cursor.
//!
//! The decisions are made by code that does no I/O (`handshake`, `sink::start`, `route`, `line`, and `session` with its
//! parts). [`Shipper`] does the I/O, the pump of `tidewire-core` drives it, and [`spawn`] combines the two.
//!
//! # Invariants
//!
//! - Nothing is sent to a peer that has records of this log that the log itself lacks.
//! - Pages are sent in log order and contain only whole groups.
//! - A write is never sent back to its origin.
//! - A heartbeat is sent only after all pages that precede it.
//! - Only a contiguous prefix of the pages ever counts as durable. A receipt for bytes makes nothing durable.
//! - A link is not given up while its bytes keep arriving.
//!
//! # Examples
//!
//! ```
//! # use std::sync::Arc;
//! # use tidewire_core::sink::MemFeed;
//! # use tidewire_core::id::{BootId, ClusterId, Incarnation, TreeName};
//! # use tidewire_core::tree::{Consistency, MergeMode, TreeIdentity};
//! use tidewire_core::{clock::SystemClock, metrics::Metrics, random::Random};
//! use tidewire_core::sink::RetrySignal;
//! use tidewire_core::tasks::{Tasks, Threads};
//! use tidewire_core::transport::{DialTarget, MemNetwork};
//! use tidewire_shipper::{Forward, Settings, ShipperConfig, ShipperMetrics, ShipperState, spawn};
//!
//! # let log = MemFeed::new(TreeIdentity {
//! #     cluster: ClusterId::new("here")?,
//! #     tree: TreeName::new("orders")?,
//! #     incarnation: Incarnation::new(1),
//! #     partitions: 8,
//! #     merge: MergeMode::LastWriterWins,
//! #     consistency: Consistency::Causal,
//! # });
//! # tokio::runtime::Builder::new_current_thread().enable_time().build()?.block_on(async {
//! let network = MemNetwork::new(&Random::from_seed(1));
//! let config = ShipperConfig {
//!     peer: DialTarget { peer: ClusterId::new("there")?, url: "mem://there".into() },
//!     forward: Forward::Never,
//!     hold: Arc::new(|cursor| println!("the log is needed from {cursor} on")),
//!     boot: BootId::new(Random::from_os().id()),
//!     known_clusters: Arc::new(Vec::new),
//!     transport: Arc::new(network.endpoint(&ClusterId::new("here")?)),
//!     settings: Settings::default(),
//!     wall: Arc::new(SystemClock),
//!     metrics: ShipperMetrics::new(&Metrics::default()),
//!     news: RetrySignal::default(),
//! };
//! let tasks = Tasks::new(Threads::Spawn);
//! let on_durable = Arc::new(|cursor| println!("the peer has everything before {cursor}"));
//! let shipper = spawn(&tasks, config, Arc::new(log), Random::from_os(), None, on_durable);
//! assert_eq!(shipper.status().state, ShipperState::Connecting);
//! shipper.stop().await;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! # })?;
//! # Ok::<(), Box<dyn std::error::Error>>(())
//! ```

mod append_link;
mod compression;
mod dial;
mod error;
mod forward;
mod handle;
mod handshake;
mod holdings;
mod intermediary;
mod line;
mod metrics;
mod outbox;
mod peer_client;
mod rate;
mod read_rights;
mod relief;
mod reporting;
mod route;
mod seed;
mod session;
mod settings;
mod sink;
mod status;

pub use compression::Compression;
pub use error::ShipError;
pub use forward::Forward;
pub use handle::{ShipperHandle, spawn};
pub use intermediary::Intermediary;
pub use metrics::ShipperMetrics;
pub use rate::RateLimit;
pub use settings::Settings;
pub use sink::{Hold, Shipper, ShipperConfig};
pub use status::{Lag, ShipperState, ShipperStatus};
