//! The test fixture: a log, a shipper with its pump, an in-memory network and a manual clock.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use async_trait::async_trait;
use parking_lot::Mutex;
use tidewire_core::error::LinkError;
use tidewire_core::feed::Cursor;
use tidewire_core::id::{BootId, ClusterId, Incarnation, TreeName};
use tidewire_core::metrics::Metrics;
use tidewire_core::random::Random;
use tidewire_core::sink::{MemFeed, RetrySignal};
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::testing::TestClock;
use tidewire_core::transport::wire::Frame;
use tidewire_core::transport::{DialTarget, Link, LinkReceiver, MemNetwork, TappedTransport};
use tidewire_core::tree::{Consistency, MergeMode, TreeIdentity};
use tidewire_shipper::{Forward, Settings, ShipperConfig, ShipperHandle, ShipperMetrics, spawn};

pub(crate) const PARTITIONS: u16 = 4;

pub(crate) fn id(name: &str) -> ClusterId {
    ClusterId::new(name).unwrap()
}

pub(crate) fn me() -> TreeIdentity {
    TreeIdentity {
        cluster: id("a"),
        tree: TreeName::new("orders").unwrap(),
        incarnation: Incarnation::new(5),
        partitions: PARTITIONS,
        merge: MergeMode::LastWriterWins,
        consistency: Consistency::Causal,
    }
}

pub(crate) struct Rig {
    pub(crate) log: MemFeed,
    pub(crate) network: MemNetwork,
    pub(crate) wall: Arc<TestClock>,
    pub(crate) metrics: Metrics,
    pub(crate) tasks: Tasks,
    pub(crate) durable: Arc<Mutex<Vec<Cursor>>>,
    pub(crate) families: ShipperMetrics,
    pub(crate) news: RetrySignal,
    /// Dialled links are to be replaced while this is set.
    pub(crate) outdated: Arc<AtomicBool>,
}

/// The receiver of a link that grows old on request.
struct AgingReceiver(Box<dyn LinkReceiver>, Arc<AtomicBool>);

#[async_trait]
impl LinkReceiver for AgingReceiver {
    async fn receive(&mut self) -> Result<Option<Frame>, LinkError> {
        self.0.receive().await
    }

    fn is_outdated(&self) -> bool {
        self.1.load(Ordering::Relaxed)
    }
}

impl Rig {
    pub(crate) fn new() -> Self {
        let metrics = Metrics::default();
        Self {
            log: MemFeed::new(me()),
            network: MemNetwork::new(&Random::from_seed(11)),
            wall: Arc::new(TestClock::stopped(0)),
            families: ShipperMetrics::new(&metrics),
            metrics,
            tasks: Tasks::new(Threads::Inline),
            durable: Arc::default(),
            news: RetrySignal::default(),
            outdated: Arc::default(),
        }
    }

    pub(crate) fn ship(&self) -> ShipperHandle {
        self.ship_with(Settings::default())
    }

    pub(crate) fn ship_with(&self, settings: Settings) -> ShipperHandle {
        let outdated = self.outdated.clone();
        let transport =
            TappedTransport::new(Arc::new(self.network.endpoint(&id("a")))).on_dial(move |link| {
                let receiver = Box::new(AgingReceiver(link.receiver, outdated.clone()));
                Link { receiver, ..link }
            });
        let config = ShipperConfig {
            peer: DialTarget { peer: id("b"), url: "mem://b".into() },
            forward: Forward::Never,
            hold: Arc::new(|_| {}),
            boot: BootId::new(3),
            known_clusters: Arc::new(|| vec![id("c"), id("b")]),
            transport: Arc::new(transport),
            settings,
            wall: self.wall.clone(),
            metrics: self.families.clone(),
            news: self.news.clone(),
        };
        let durable = self.durable.clone();
        let on_durable = Arc::new(move |cursor| durable.lock().push(cursor));
        spawn(&self.tasks, config, Arc::new(self.log.clone()), Random::from_seed(5), None, on_durable)
    }

    /// Commits groups of one record each.
    pub(crate) fn put(&self, records: u64) {
        for record in 0..records {
            self.log.put(&format!("k{record}"), 100);
        }
    }

    pub(crate) fn last_durable(&self) -> Option<Cursor> {
        self.durable.lock().last().copied()
    }
}
