//! The last part of the demo: a site is lost permanently, retired, and replaced by an empty one.

use std::io;
use std::path::Path;
use std::time::Duration;

use tidewire_cluster::cluster::Cluster;
use tidewire_cluster::local::LocalSite;
use tidewire_cluster::retirement::{RetireOptions, RetirementState};
use tidewire_cluster::status::HealthState;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::tree::Tree;
use tokio::time::{Instant, sleep};

use super::board::Board;
use super::failure::DemoFailure;
use super::story::{self, StoryEvent};
use super::verdict::{Checks, LossChecks};

/// The site that retires the lost one and takes over its stream.
const HEIR: usize = 0;
const LOST: usize = 1;
/// The survivor that the lost site cannot reach during its last writes.
const CUT_OFF: usize = 2;
const REPLACEMENT: &str = "us-west";

/// The number of keys that the lost site writes just before it is lost.
const LAST_WRITES: u64 = 100;
/// A stream whose home is the lost site.
const STREAM: &str = "orders";

const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// How long each step may take before the demo continues and lets its checks fail.
const PATIENCE: Duration = Duration::from_secs(40);

/// Three running sites that hold the same data, one of which is about to be lost.
pub(super) struct SiteLoss<'a> {
    pub(super) board: &'a Board,
    /// When the demo started.
    pub(super) started: Instant,
    /// The directory of all sites.
    pub(super) dir: &'a Path,
    pub(super) sites: &'a mut [LocalSite],
}

impl SiteLoss<'_> {
    /// Loses, retires and replaces the site, and repeats the `earlier` checks on the three sites that run then.
    pub(super) async fn play(mut self, earlier: &Checks) -> Result<Checks, DemoFailure> {
        let (lost, heir) = (self.sites[LOST].name(), self.sites[HEIR].name());
        let replicated = self.lose().await?;
        let retired = self.retire().await?;
        // The lost site appended the first item, and only the home of a stream can append the second.
        let appended = running(&self.sites[HEIR])?.1.stream(STREAM).append("second order").await;
        let stream_continues = appended.is_ok_and(|position| position.number == 2);
        self.replace().await?;

        let deadline = Instant::now() + PATIENCE;
        loop {
            let loss = LossChecks {
                lost,
                heir,
                replacement: REPLACEMENT,
                written: LAST_WRITES,
                survived: if replicated { self.count_survived() } else { 0 },
                handed_over: retired && stream_continues,
                health_problem: self.sites.iter().find_map(health_problem),
            };
            let checks =
                Checks { loss: Some(loss), ..Checks::of(self.sites, earlier.accepted, earlier.total) };
            if checks.passed() || Instant::now() >= deadline {
                return Ok(checks);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Makes writes that reach only one survivor, then kills the site. Returns whether two sites confirmed them.
    async fn lose(&mut self) -> Result<bool, DemoFailure> {
        let (site, cut_off) = (self.sites[LOST].name(), self.sites[CUT_OFF].name());
        let tree = running(&self.sites[LOST])?.1.clone();
        tree.stream(STREAM).append("first order").await?;
        self.sites[LOST].cut(cut_off)?;
        self.sites[CUT_OFF].cut(site)?;
        let writes = (0..LAST_WRITES).map(|number| tree.put(key(number), "paid"));
        let mut replicated = true;
        for version in futures::future::try_join_all(writes).await? {
            replicated = replicated && tree.wait_for_replicas(version, 2, PATIENCE).await? >= 2;
        }
        let copy = self.sites[HEIR].name();
        self.tell(&StoryEvent::LastWrites { site, writes: LAST_WRITES, copy, cut_off })?;
        self.sites[LOST].kill().await;
        self.tell(&StoryEvent::SiteLost { site })?;
        Ok(replicated)
    }

    /// Retires the lost site on the heir. Returns whether the retirement is complete.
    async fn retire(&self) -> Result<bool, DemoFailure> {
        let (site, heir) = (self.sites[LOST].name(), self.sites[HEIR].name());
        let (cluster, since) = (running(&self.sites[HEIR])?.0, Instant::now());
        let report = loop {
            match cluster.retire_peers(&[site], &RetireOptions::default()).await {
                // The survivors have not noticed yet that their links are broken.
                Err(error) if error.kind() == ErrorKind::Conflict && since.elapsed() < PATIENCE => {
                    sleep(POLL_INTERVAL).await;
                }
                result => break result?,
            }
        };
        let is_complete = report.state == RetirementState::Complete;
        if is_complete {
            self.tell(&StoryEvent::SiteRetired { site, heir })?;
        }
        Ok(is_complete)
    }

    /// Puts an empty site in the place of the lost one, and waits until it is ready.
    async fn replace(&mut self) -> Result<(), DemoFailure> {
        let since = Instant::now();
        let peers = [HEIR, CUT_OFF].map(|site| self.sites[site].as_peer());
        self.sites[LOST] = LocalSite::join(REPLACEMENT, self.dir, peers.into()).await?;
        for survivor in [HEIR, CUT_OFF] {
            self.sites[survivor].connect(&self.sites[LOST].as_peer()).await?;
        }
        let cluster = running(&self.sites[LOST])?.0;
        while !cluster.readiness(true).ready {
            if since.elapsed() >= PATIENCE {
                return Ok(self.tell(&StoryEvent::GaveUp { waited: PATIENCE })?);
            }
            sleep(POLL_INTERVAL).await;
        }
        Ok(self.tell(&StoryEvent::SiteReplaced { site: REPLACEMENT, took: since.elapsed() })?)
    }

    /// Counts the last writes of the lost site that all running sites have.
    fn count_survived(&self) -> u64 {
        let has = |site: &LocalSite, number| {
            site.tree().is_some_and(|tree| tree.local_value(key(number)).is_some())
        };
        (0..LAST_WRITES).filter(|&number| self.sites.iter().all(|site| has(site, number))).count() as u64
    }

    fn tell(&self, event: &StoryEvent<'_>) -> io::Result<()> {
        self.board.print(&[story::entry(self.started.elapsed(), event)])
    }
}

fn key(number: u64) -> String {
    format!("order-{number}")
}

fn running(site: &LocalSite) -> Result<(&Cluster, &Tree), Error> {
    let down = || Error::new(ErrorKind::Unavailable, format!("the site {} is down", site.name()));
    site.cluster().zip(site.tree()).ok_or_else(down)
}

/// Returns the first reason why a site is not ready or not healthy.
fn health_problem(site: &LocalSite) -> Option<String> {
    let cluster = site.cluster()?;
    let health = cluster.status().health;
    let reasons = match cluster.readiness(true) {
        readiness if !readiness.ready => readiness.reasons,
        _ if health.state == HealthState::Ok => return None,
        _ => health.reasons,
    };
    Some(format!("{}: {}", site.name(), reasons.first().map_or("no reason given", String::as_str)))
}
