//! A backlog of new keys, from the log files of one site to the log and the state of another.
//!
//! The transport in memory passes frames on as they are, so the counts include neither gRPC nor the encoding of frames.

use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use tidewire_applier::{Applier, ApplierMetrics, Server, ServerConfig};
use tidewire_core::id::{BootId, ClusterId};
use tidewire_core::metrics::Metrics;
use tidewire_core::random::Random;
use tidewire_core::sink::RetrySignal;
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::transport::{DialTarget, MemNetwork, Transport};
use tidewire_core::tree::Tree;
use tidewire_shipper::{Forward, ShipperConfig, ShipperMetrics};
use tokio::sync::Notify;

use crate::components::{PlainClock, open_clock, open_tree};
use crate::puts::{assert_stored, keys, put_all, value};
use crate::{Result, measure};

const WARM_UP_RECORDS: usize = 6_400;
const RECORDS: usize = 51_200;
/// The backlog has groups of this many single puts.
const WRITERS: usize = 64;

/// One operation is a record.
pub(crate) async fn backlog(folder: &Path) -> Result<usize> {
    let (keys, value) = (keys(RECORDS), value(b'v'));
    let warm_up = SitePair::open(&folder.join("warm-up"), &keys[..WARM_UP_RECORDS], &value).await?;
    warm_up.replicate().await?;
    warm_up.tasks.abort_and_join().await;
    drop(warm_up);

    let pair = SitePair::open(&folder.join("measured"), &keys, &value).await?;
    measure(pair.replicate()).await?;
    assert_stored(&pair.receiver, &keys, &value).await;
    Ok(RECORDS)
}

/// A tree with a backlog and an empty one, which are not connected yet.
struct SitePair {
    tasks: Tasks,
    sender: Tree,
    receiver: Tree,
}

impl SitePair {
    async fn open(folder: &Path, keys: &[Bytes], value: &Bytes) -> Result<Self> {
        let (from, to, clock) = (ClusterId::new("eu")?, ClusterId::new("us")?, open_clock().await?);
        let tasks = Tasks::new(Threads::Inline);
        put_all(&open_tree(folder, &from, clock.clone(), &tasks).await?, WRITERS, keys, value).await?;
        tasks.join().await;

        // After a restart, the sender has none of its log in memory.
        let tasks = Tasks::new(Threads::Inline);
        let sender = open_tree(folder, &from, clock, &tasks).await?;
        assert_stored(&sender, keys, value).await;
        let receiver = open_tree(folder, &to, open_clock().await?, &tasks).await?;
        Ok(Self { tasks, sender, receiver })
    }

    /// Connects the sites, and returns when the receiver has acknowledged the whole backlog.
    async fn replicate(&self) -> Result<()> {
        let (from, to) = (self.sender.identity().cluster.clone(), self.receiver.identity().cluster.clone());
        let (network, metrics) = (MemNetwork::new(&Random::from_seed(1)), Metrics::default());
        let listener = network.endpoint(&to).listen().await?;
        let peer = DialTarget { peer: to.clone(), url: listener.address() };

        let config = ServerConfig { cluster: to, boot: BootId::new(1), news: RetrySignal::default() };
        let server = Server::spawn(&self.tasks, listener, config);
        let (target, settings) = (Arc::new(self.receiver.clone()), tidewire_applier::Settings::default());
        server.enroll_tree(Applier::spawn(&self.tasks, target, settings, &ApplierMetrics::new(&metrics))?);
        server.allow(&from, None);

        let config = ShipperConfig {
            peer,
            forward: Forward::Never,
            hold: Arc::new(|_| {}),
            boot: BootId::new(2),
            known_clusters: Arc::new(Vec::new),
            transport: Arc::new(network.endpoint(&from)),
            settings: tidewire_shipper::Settings::default(),
            wall: Arc::new(PlainClock),
            metrics: ShipperMetrics::new(&metrics),
            news: RetrySignal::default(),
        };
        let acknowledged = Arc::new(Notify::new());
        let (log, signal) = (Arc::new(self.sender.clone()), acknowledged.clone());
        let on_durable = Arc::new(move |_| signal.notify_one());
        let _shipper =
            tidewire_shipper::spawn(&self.tasks, config, log, Random::from_seed(2), None, on_durable);
        while self.receiver.size().entries < self.sender.size().entries {
            acknowledged.notified().await;
        }
        Ok(())
    }
}
