//! [`TestSites`]: connected sites in memory, for the tests of programs that embed Tidewire.

use std::ops::Index;
use std::sync::Arc;
use std::time::Duration;

use tidewire_core::clock::{SystemClock, WallClock};
use tidewire_core::disk::MemDisk;
use tidewire_core::meta::MemMeta;
use tidewire_core::random::Random;
use tidewire_core::transport::MemNetwork;
use tidewire_core::tree::LogView;
use tokio::time::{Instant, sleep};

use crate::config::TreeConfig;
use crate::status::{Direction, PeerState};
use crate::{Cluster, ClusterConfig, ClusterId, Cursor, Error, ErrorKind, Peer};

/// How long `settle` waits. It is twice the longest backoff of a link, a sink or a consumer.
const SETTLE_TIMEOUT: Duration = Duration::from_secs(120);
/// The first pause between two checks. It grows, because a check takes real time.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

/// Sites that replicate to each other in memory, with links that a test can cut. Index it by name to get a [`Cluster`].
///
/// The sites use no files, sockets or threads, and their clocks follow Tokio's. With `#[tokio::test(start_paused = true)]`,
/// waiting takes no real time, and `tokio::time::sleep` makes values expire. Requires the `testing` feature.
///
/// # Panics
/// Methods that take the name of a site panic if there is no such site.
///
/// # Examples
/// ```
/// # extern crate tidewire_cluster as tidewire;
/// # use tidewire::{BoxError, TestSites};
/// # #[tokio::main(flavor = "current_thread", start_paused = true)]
/// # async fn main() -> Result<(), BoxError> {
/// let sites = TestSites::open(&["eu", "us"], &["shop"]).await?;
/// sites.cut("eu", "us");
/// sites["eu"].tree("shop").await?.put("order/17", "paid").await?;
/// sites.heal();
/// sites.settle().await?;
/// assert!(sites["us"].tree("shop").await?.fetch("order/17").await?.is_some());
/// # Ok(())
/// # }
/// ```
pub struct TestSites {
    network: MemNetwork,
    random: Random,
    clock: Arc<TokioClock>,
    sites: Vec<TestSite>,
}

struct TestSite {
    cluster: Cluster,
    config: ClusterConfig,
    disk: MemDisk,
    meta: MemMeta,
}

/// A wall clock that starts at the system's time, and advances with Tokio's.
#[derive(Debug)]
struct TokioClock {
    started: Instant,
    started_ms: u64,
}

impl WallClock for TokioClock {
    fn now_millis(&self) -> u64 {
        self.started_ms.saturating_add(self.steady_millis())
    }

    fn steady_millis(&self) -> u64 {
        u64::try_from(self.started.elapsed().as_millis()).unwrap_or(u64::MAX)
    }
}

impl std::fmt::Debug for TestSites {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_list().entries(self.clusters().map(Cluster::id)).finish()
    }
}

impl Index<&str> for TestSites {
    type Output = Cluster;

    fn index(&self, site: &str) -> &Cluster {
        &self.sites[self.position(site)].cluster
    }
}

impl TestSites {
    /// Opens sites that all have these trees, and returns once each is connected to all others.
    ///
    /// # Errors
    /// Returns `Invalid` if a name is not valid or occurs twice.
    pub async fn open(sites: &[&str], trees: &[&str]) -> Result<Self, Error> {
        let random = Random::from_seed(0);
        let clock = Arc::new(TokioClock { started: Instant::now(), started_ms: SystemClock.now_millis() });
        let mut opened = Self { network: MemNetwork::new(&random), random, clock, sites: Vec::new() };
        for (index, name) in sites.iter().enumerate() {
            if sites[index + 1..].contains(name) {
                return Err(Error::new(ErrorKind::Invalid, format!("the site {name} is listed twice")));
            }
            let mut config = ClusterConfig::new(*name, format!("/{name}"));
            config.trees = trees.iter().map(|tree| TreeConfig::new(*tree)).collect();
            let others = sites.iter().filter(|other| *other != name);
            config.peers = others.map(|other| Peer::new(*other, format!("mem://{other}"))).collect();
            let site = opened.start(config, MemDisk::new(), MemMeta::new()).await?;
            opened.sites.push(site);
        }
        opened.settle().await?;
        Ok(opened)
    }

    /// Blocks all traffic between two sites, until [`heal`](Self::heal).
    #[track_caller]
    pub fn cut(&self, one: &str, other: &str) {
        self.network.cut(self[one].id(), self[other].id());
    }

    /// Ends all cuts.
    pub fn heal(&self) {
        self.network.heal_all();
    }

    /// Shuts a site down, and opens it again on the same simulated disk.
    ///
    /// As after a real restart, get the site's trees again, and start its feeds, destinations and consumers again.
    ///
    /// # Errors
    /// Fails like [`Cluster::shutdown`] and [`Cluster::open`].
    pub async fn restart(&mut self, site: &str) -> Result<(), Error> {
        self[site].shutdown().await?;
        self.crash(site).await
    }

    /// Like [`restart`](Self::restart), but stops the site as a power failure would.
    ///
    /// # Errors
    /// Fails like [`Cluster::open`].
    pub async fn crash(&mut self, site: &str) -> Result<(), Error> {
        let index = self.position(site);
        let old = &self.sites[index];
        self.network.kill(old.cluster.id());
        let (disk, meta) = (old.disk.crash(self.random.next_u64()), old.meta.crash());
        old.cluster.abort().await;
        self.sites[index] = self.start(old.config.clone(), disk, meta).await?;
        Ok(())
    }

    /// Waits until every site has every write, and all destinations and consumers have processed them.
    ///
    /// It does not wait for feeds, which your code polls, or for anything that is paused.
    ///
    /// # Errors
    /// Fails after two minutes, for example if a link is still cut. The message lists the unfinished work and the sites'
    /// [problems](Cluster::problems).
    pub async fn settle(&self) -> Result<(), Error> {
        let began = Instant::now();
        loop {
            // Delivering one write can cause another, so the logs must also have stopped growing.
            let before = self.log_ends();
            sleep(POLL_INTERVAL + began.elapsed() / 20).await;
            let mut reasons = Vec::new();
            for cluster in self.clusters() {
                reasons.extend(
                    unfinished_work(cluster).await?.iter().map(|work| format!("{}: {work}", cluster.id())),
                );
            }
            if self.log_ends() != before {
                reasons.push("writes are still arriving".to_owned());
            }
            if reasons.is_empty() {
                return Ok(());
            }
            if began.elapsed() >= SETTLE_TIMEOUT {
                for cluster in self.clusters() {
                    let problems = cluster.status().health.reasons;
                    reasons.extend(problems.iter().map(|problem| format!("{}: {problem}", cluster.id())));
                }
                let message =
                    format!("the sites have not settled after two minutes:\n{}", reasons.join("\n"));
                return Err(Error::new(ErrorKind::Unavailable, message).caused_by_timeout());
            }
        }
    }

    async fn start(&self, config: ClusterConfig, disk: MemDisk, meta: MemMeta) -> Result<TestSite, Error> {
        let builder = Cluster::builder(config.clone())
            .transport(Arc::new(self.network.endpoint(&ClusterId::new(&config.cluster.id)?)))
            .disk(Arc::new(disk.clone()))
            .meta(Arc::new(meta.clone()))
            .wall(self.clock.clone())
            .random(self.random.fork())
            .simulated(Duration::from_millis(1));
        Ok(TestSite { cluster: builder.open().await?, config, disk, meta })
    }

    fn clusters(&self) -> impl Iterator<Item = &Cluster> {
        self.sites.iter().map(|site| &site.cluster)
    }

    #[track_caller]
    fn position(&self, site: &str) -> usize {
        let found = self.clusters().position(|cluster| cluster.id().as_str() == site);
        assert!(found.is_some(), "there is no site {site:?} among {self:?}");
        found.unwrap_or_default()
    }

    fn log_ends(&self) -> Vec<Cursor> {
        self.clusters().flat_map(Cluster::trees).map(|tree| tree.end()).collect()
    }
}

/// Describes the links, sinks and consumers of a site that have not caught up.
async fn unfinished_work(cluster: &Cluster) -> Result<Vec<String>, Error> {
    let (status, mut work) = (cluster.status(), Vec::new());
    for link in status.peers.iter().filter(|link| link.direction == Direction::Send) {
        if !matches!(link.state, PeerState::CaughtUp | PeerState::Paused) {
            work.push(format!("the link to {} ({}) is {}", link.id, link.tree, link.state.name()));
        }
    }
    for sink in &status.sinks {
        if !matches!(sink.state.as_str(), "caught_up" | "paused" | "standby") {
            work.push(format!("sink {} ({}) is {}", sink.name, sink.tree, sink.state));
        }
    }
    for tree in cluster.trees() {
        for consumer in tree.consumers("", None, usize::MAX)? {
            let is_paused = matches!(consumer.state, crate::ConsumerState::Paused(_));
            let streams = tree.consumer(&consumer.name).active_streams(1).await?;
            if !is_paused && streams.iter().any(|stream| stream.is_pending) {
                work.push(format!("consumer {} has pending items: {:?}", consumer.name, consumer.state));
            }
        }
    }
    Ok(work)
}
