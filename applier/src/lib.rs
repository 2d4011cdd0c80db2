//! The receiving side of Tidewire replication: applies the writes that peers send to a tree.
//!
//! A [`Server`] accepts links and authenticates the peers. Each link runs a session that validates every frame.
//! Peers send log records in batches called *pages*. One [`Applier`] per tree receives the pages from all links,
//! drops duplicates, waits until each write's dependencies are applied, and submits the ready writes to the tree as
//! one group. A write is acknowledged only after the tree has made it durable.
//!
//! The decisions are made by code that does no I/O: admission of peers (`hello`, `boot_history`), the session, the
//! gate, and flow control (`pause`). The `link`, `applier` and `server` modules only move frames and wait. All
//! buffers are limited in bytes (`budget`).
//!
//! # Examples
//!
//! ```
//! # use std::sync::Arc;
//! # use tidewire_applier::{Applier, ApplierMetrics, ReceiveState, Server, ServerConfig, Settings};
//! # use tidewire_core::sink::RetrySignal;
//! # use tidewire_core::tasks::{Tasks, Threads};
//! # use tidewire_core::transport::{MemNetwork, Transport};
//! # use tidewire_core::tree::{Consistency, MemTarget, MergeMode, TreeIdentity};
//! # use tidewire_core::{id::*, metrics::Metrics, random::Random};
//! # #[tokio::main(flavor = "current_thread")]
//! # async fn main() -> Result<(), Box<dyn std::error::Error>> {
//! # let (cluster, tree) = (ClusterId::new("eu-west")?, TreeName::new("orders")?);
//! # let tasks = Tasks::new(Threads::Inline);
//! # let (incarnation, partitions) = (Incarnation::new(1), 8);
//! # let (merge, consistency) = (MergeMode::LastWriterWins, Consistency::Causal);
//! # let identity =
//! #     TreeIdentity { cluster: cluster.clone(), tree, incarnation, partitions, merge, consistency };
//! # let orders = Arc::new(MemTarget::new(identity));
//! # let transport = MemNetwork::new(&Random::from_seed(1)).endpoint(&cluster);
//! let metrics = ApplierMetrics::new(&Metrics::default());
//! let applier = Applier::spawn(&tasks, orders, Settings::default(), &metrics)?;
//! let config = ServerConfig { cluster, boot: BootId::new(1), news: RetrySignal::default() };
//! let server = Server::spawn(&tasks, transport.listen().await?, config);
//! server.enroll_tree(applier);
//! server.allow(&ClusterId::new("us-east")?, None);
//! assert_eq!(server.status()[0].state, ReceiveState::Connecting);
//! server.stop().await;
//! # tasks.join().await;
//! # Ok(())
//! # }
//! ```

mod admission;
mod apply;
mod links;
mod observe;
#[cfg(test)]
#[path = "../tests/origin.rs"]
mod origin;
mod partners;
mod protocol;
mod settings;

pub use apply::applier::Applier;
pub use links::server::{Server, ServerConfig};
pub use observe::blocked_origins::{BlockedOrigin, HeldPart};
pub use observe::metrics::ApplierMetrics;
pub use observe::queued_writes::QueuedWrite;
pub use observe::status::{ReceiveLag, ReceiveState, ReceiveStatus, WaitsFor};
pub use protocol::certificates::RefusedCaller;
pub use protocol::rights::PeerRights;
pub use settings::Settings;

pub use {
    apply::levelling::LevellingRequest,
    links::clients::{ClientHandler, ClientPermit, REDIS_CONNECTION},
    links::comparing::{ASK_INCARNATION, ReadableTree},
    links::offers::OfferingPeer,
    observe::explanation::LongWait,
    partners::board::PartnerTrees,
    protocol::known_log::KnownLog,
};
