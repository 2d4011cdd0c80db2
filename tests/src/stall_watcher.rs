//! [`StallWatcher`]: fails a simulation if work makes no progress for a minute and its site's health does not name it.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_cluster::Cluster;
use tidewire_cluster::status::{HealthState, ProblemSeverity, Status};
use tidewire_core::id::ClusterId;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};

use crate::pending_work::{PendingWork, SiteProbe, WorkKind};
use crate::site::Site;

/// How long work may be stuck before health has to report it.
const MINUTE: Duration = Duration::from_secs(60);
/// The time between two measurements.
const INTERVAL: Duration = Duration::from_secs(2);

/// The timer of each piece of pending work, by its site's boot id. A restart of a site starts new timers.
type Timers = BTreeMap<(u64, WorkKind, String), Timer>;

struct Timer {
    position: u64,
    since: Instant,
    /// Set if health did not report the stall. It counts once the next measurement shows that the work was still stuck,
    /// because a failed write is noticed after the fact, when its cause may be gone.
    unreported: Option<String>,
}

#[derive(Default)]
struct Findings {
    /// The kinds of work that were stuck for a minute, by the index of their site.
    stalls: BTreeSet<(usize, WorkKind)>,
    /// The first stall that health did not report.
    unreported: Option<String>,
}

/// A task that watches all sites of a world. Dropping the watcher fails the test if it found an unreported stall.
pub(crate) struct StallWatcher {
    seed: u64,
    findings: Arc<Mutex<Findings>>,
    timers: Arc<Mutex<Timers>>,
    task: JoinSet<()>,
}

impl StallWatcher {
    pub(crate) fn start(seed: u64, sites: &[Site]) -> Self {
        let probes: Vec<_> = sites.iter().map(|site| (site.id().clone(), site.probe())).collect();
        let (findings, mut task) = (Arc::<Mutex<Findings>>::default(), JoinSet::new());
        let timers = Arc::<Mutex<Timers>>::default();
        let (shared, running) = (findings.clone(), timers.clone());
        task.spawn(async move {
            loop {
                sleep(INTERVAL).await;
                let mut timers = running.lock();
                *timers = measure(&probes, &timers, &mut shared.lock());
            }
        });
        Self { seed, findings, timers, task }
    }

    /// Stops the timers of a site's links with the peers that it has sealed, as the next measurement would.
    pub(crate) fn note_seals(&self, cluster: &Cluster) {
        let mut timers = self.timers.lock();
        for peer in cluster.peers().into_iter().filter(|peer| peer.sealed) {
            for kind in [WorkKind::Sending, WorkKind::Receiving] {
                timers.remove(&(cluster.boot().get(), kind, peer.id.clone()));
            }
        }
    }

    pub(crate) fn demand_all_reported(&self) {
        let unreported = self.findings.lock().unreported.take();
        assert!(unreported.is_none(), "seed {}: {}", self.seed, unreported.unwrap_or_default());
    }

    pub(crate) fn stalls(&self) -> BTreeSet<(usize, WorkKind)> {
        self.findings.lock().stalls.clone()
    }
}

impl Drop for StallWatcher {
    fn drop(&mut self) {
        if !std::thread::panicking() {
            self.demand_all_reported();
            assert!(self.task.try_join_next().is_none(), "seed {}: the stall watcher panicked", self.seed);
        }
    }
}

/// Measures every site, checks the health of those with stuck work, and returns the new timers.
fn measure(
    probes: &[(ClusterId, Arc<Mutex<SiteProbe>>)],
    before: &Timers,
    findings: &mut Findings,
) -> Timers {
    let held = probes.iter().map(|(id, probe)| (id.to_string(), probe.lock().held(id.tag()))).collect();
    let mut timers = Timers::new();
    for (at, (id, probe)) in probes.iter().enumerate() {
        let probe = probe.lock();
        let Some(cluster) = probe.run.as_ref().map(|run| &run.cluster) else { continue };
        for work in probe.pending(&held) {
            let key = (cluster.boot().get(), work.kind, work.name.clone());
            let unmoved = before.get(&key).filter(|timer| timer.position == work.position);
            if findings.unreported.is_none() {
                findings.unreported = unmoved.and_then(|timer| timer.unreported.clone());
            }
            let since = unmoved.map_or_else(Instant::now, |timer| timer.since);
            let mut timer = Timer { position: work.position, since, unreported: None };
            if since.elapsed() >= MINUTE {
                findings.stalls.insert((at, work.kind));
                timer.unreported = check_health(id, &cluster.status(), &work, since.elapsed());
            }
            timers.insert(key, timer);
        }
    }
    timers
}

/// Returns a complaint unless a problem that affects health explains the stuck work.
fn check_health(site: &ClusterId, status: &Status, work: &PendingWork, stuck: Duration) -> Option<String> {
    let (PendingWork { kind, name, explanations, .. }, problems) = (work, &status.problems);
    let mut counted = problems.iter().filter(|problem| problem.severity > ProblemSeverity::Notice);
    let is_explained = counted.any(|problem| explanations.iter().any(|filter| filter.matches(problem)));
    (status.health.state == HealthState::Ok || !is_explained).then(|| {
        format!(
            "on site {site}, {kind:?} {name} has had work and made no progress for {stuck:?}, but no health \
             problem matches any of {explanations:?}: {problems:#?}"
        )
    })
}
