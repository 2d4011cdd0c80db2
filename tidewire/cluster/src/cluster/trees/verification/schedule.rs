//! Compares the trees that set `verify_every` with their peers, and reports the results in status, health and metrics.
//!
//! A tree without that setting is compared once after an event that can leave sites different in rare cases: a reseed,
//! the return of a sealed site, or the loss of the metadata. The request is stored until every peer agrees.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidewire_core::error::Error;
use tidewire_core::id::TreeName;
use tidewire_core::meta::{MetaChange, keys};
use tidewire_core::metrics::Metrics;
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::Tree;
use tokio::time::{Instant, sleep};

use super::Repairs;
use crate::cluster::handle::Cluster;
use crate::metrics::ComparisonSeries;
use crate::status::causes::links as causes;
use crate::status::{ComparisonStatus, Facts, HealthProblem, ProblemSubject};

/// How often to check whether a comparison is due.
const TICK: Duration = Duration::from_secs(5);
/// The delay of the first comparison, which lets the links connect and catch up. It is also the shortest retry delay.
const FIRST_DELAY: Duration = Duration::from_secs(60);
/// After a failure or a difference, the interval is divided by this number.
const RETRY_DIVISOR: u32 = 10;
/// The number of failures in a row that degrades health. A single one is normal while a peer restarts.
const FAILURES_TO_REPORT: u32 = 2;
/// The interval of a requested comparison, which determines how often it is retried.
const REQUESTED_INTERVAL: Duration = Duration::from_secs(1_800);

/// The names of a tree and a peer.
type TreeAndPeer = (String, String);

/// The schedule and the last result of one tree and peer.
struct Schedule {
    interval: Duration,
    scheduled_at: Instant,
    attempted_at: Option<Instant>,
    verified_at: Option<Instant>,
    differences: usize,
    /// Why the last attempt had no result.
    error: Option<String>,
    /// The number of attempts since the last result.
    failures: u32,
}

impl Schedule {
    fn is_settled(&self) -> bool {
        self.verified_at.is_some() && self.error.is_none() && self.differences == 0
    }

    fn due_at(&self) -> Instant {
        let Some(attempted_at) = self.attempted_at else {
            return self.scheduled_at + FIRST_DELAY.min(self.interval);
        };
        let retry = (self.interval / RETRY_DIVISOR).max(FIRST_DELAY).min(self.interval);
        attempted_at + if self.is_settled() { self.interval } else { retry }
    }
}

/// The scheduled comparisons of a site. The results are kept in memory.
#[derive(Default)]
pub(in crate::cluster) struct ScheduledComparisons {
    schedules: Mutex<SmallMap<TreeAndPeer, Schedule>>,
    /// The trees with a stored request.
    requested: Mutex<BTreeSet<String>>,
    /// Held while a request is stored or removed.
    storing: tokio::sync::Mutex<()>,
}

impl ScheduledComparisons {
    /// Records the result of a comparison or a repair. Does nothing unless the tree and the peer are scheduled.
    pub(super) fn record(&self, tree: &str, peer: &str, differences: usize, uncompared: u64) {
        if differences == 0 && uncompared > 0 {
            // The keys that differed last time may be among those that were left out or in flight.
            return self.record_failure(
                tree,
                peer,
                format!("about {uncompared} keys could not be compared"),
                false,
            );
        }
        if let Some(schedule) = self.schedules.lock().get_mut(&(tree.to_owned(), peer.to_owned())) {
            let now = Some(Instant::now());
            (schedule.attempted_at, schedule.verified_at) = (now, now);
            (schedule.differences, schedule.error, schedule.failures) = (differences, None, 0);
        }
    }

    /// A failure does not count if it `is_expected`.
    fn record_failure(&self, tree: &str, peer: &str, error: String, is_expected: bool) {
        if let Some(schedule) = self.schedules.lock().get_mut(&(tree.to_owned(), peer.to_owned())) {
            (schedule.attempted_at, schedule.error) = (Some(Instant::now()), Some(error));
            schedule.failures = schedule.failures.saturating_add((!is_expected).into());
        }
    }

    /// Adds, changes and removes schedules so that they match `intervals`.
    fn update(&self, intervals: SmallMap<TreeAndPeer, Duration>, metrics: &Metrics) {
        let mut schedules = self.schedules.lock();
        for ((tree, peer), _) in schedules.extract(|pair| !intervals.contains_key(pair)) {
            ComparisonSeries::GROUP.remove(metrics, [&tree, &peer]);
        }
        for (pair, interval) in intervals {
            let new = || Schedule {
                interval,
                scheduled_at: Instant::now(),
                attempted_at: None,
                verified_at: None,
                differences: 0,
                error: None,
                failures: 0,
            };
            schedules.entry(pair).or_insert_with(new).interval = interval;
        }
    }

    /// Returns the comparison that has been due for the longest time.
    fn next_due(&self) -> Option<TreeAndPeer> {
        let schedules = self.schedules.lock();
        let (pair, first) = schedules.iter().min_by_key(|(_, schedule)| schedule.due_at())?;
        (first.due_at() <= Instant::now()).then(|| pair.clone())
    }

    fn show(&self, metrics: &Metrics) {
        for ((tree, peer), schedule) in &*self.schedules.lock() {
            let series = ComparisonSeries::new(metrics, [tree, peer]);
            series.differences.set(schedule.differences);
            series.age.set(schedule.verified_at.unwrap_or(schedule.scheduled_at).elapsed().as_secs());
            series.interval.set(schedule.interval.as_secs());
        }
    }

    /// Returns the last results for a tree, sorted by peer.
    pub(in crate::cluster) fn status(&self, tree: &TreeName) -> Vec<ComparisonStatus> {
        let schedules = self.schedules.lock();
        let of_tree = schedules.iter().filter(|((name, _), _)| name == tree.as_str());
        let statuses = of_tree.map(|((_, peer), schedule)| ComparisonStatus {
            peer: peer.clone(),
            every_seconds: schedule.interval.as_secs(),
            age_seconds: schedule.verified_at.map(|at| at.elapsed().as_secs()),
            differences: schedule.differences as u64,
            error: schedule.error.clone(),
        });
        statuses.collect()
    }
}

impl Repairs<'_> {
    /// Durably requests a comparison of each of `trees` with its peers, which starts a minute after any pending seed.
    ///
    /// # Errors
    /// Returns `Unavailable` if the request cannot be stored.
    pub(in crate::cluster) async fn request_comparisons(self, trees: &[Tree]) -> Result<(), Error> {
        let mut names: BTreeSet<String> = trees.iter().map(|tree| tree.identity().tree.to_string()).collect();
        names.retain(|name| self.verify_every(name).is_none());
        if names.is_empty() {
            return Ok(());
        }
        let _one = self.comparisons.storing.lock().await;
        let requests = names.iter().map(|name| MetaChange::put(keys::COMPARISON_REQUEST.of(name), ""));
        self.cluster.0.meta.store().commit(requests.collect()).await?;
        // An earlier result says nothing about this event.
        for (_, schedule) in
            self.comparisons.schedules.lock().iter_mut().filter(|(pair, _)| names.contains(&pair.0))
        {
            (schedule.scheduled_at, schedule.attempted_at, schedule.verified_at) =
                (Instant::now(), None, None);
        }
        self.comparisons.requested.lock().extend(names);
        Ok(())
    }

    /// Reads the requests that earlier runs have stored.
    async fn recall_requests(self) -> Result<(), Error> {
        let requests = self.cluster.0.meta.store().list(keys::COMPARISON_REQUEST.prefix()).await?;
        let names = requests.iter().map(|(key, _)| key[keys::COMPARISON_REQUEST.prefix().len()..].to_owned());
        self.comparisons.requested.lock().extend(names);
        Ok(())
    }

    /// Removes the requests of the trees that have agreed with all their peers.
    async fn finish_requests(self) {
        let comparisons = self.comparisons;
        let _one = comparisons.storing.lock().await;
        let mut finished = comparisons.requested.lock().clone();
        finished.retain(|name| {
            let schedules = comparisons.schedules.lock();
            let mut of_tree = schedules.iter().filter(|((tree, _), _)| tree == name).peekable();
            of_tree.peek().is_some() && of_tree.all(|(_, schedule)| schedule.is_settled())
        });
        for name in finished {
            // After a failure, the next tick tries again.
            if self
                .cluster
                .0
                .meta
                .store()
                .commit(vec![MetaChange::delete(keys::COMPARISON_REQUEST.of(&name))])
                .await
                .is_ok()
            {
                comparisons.requested.lock().remove(&name);
            }
        }
    }

    /// Returns the `verify_every` of a tree, if it is set. Zero turns requested comparisons off too.
    fn verify_every(self, tree: &str) -> Option<Duration> {
        let config = self.cluster.0.config();
        Some(config.trees.iter().find(|settings| settings.name == tree)?.verify_every?.get())
    }

    /// Starts the task that runs the scheduled comparisons, one at a time.
    pub(in crate::cluster) fn start_scheduled_comparisons(self) {
        let inner = Arc::downgrade(&self.cluster.0);
        let comparing = async move {
            let mut is_recalled = false;
            loop {
                sleep(TICK).await;
                while let Some(cluster) = inner.upgrade().map(Cluster) {
                    is_recalled = is_recalled || cluster.repairs().recall_requests().await.is_ok();
                    cluster.repairs().update_schedules();
                    cluster.repairs().finish_requests().await;
                    let Some((name, peer)) = cluster.0.comparisons.next_due() else { break };
                    let Some(tree) = cluster.find_tree(&name) else { break };
                    // A comparison takes a while, and must not keep a dropped cluster alive.
                    let comparisons = cluster.0.comparisons.clone();
                    drop(cluster);
                    match tree.verify(&peer).await {
                        Ok(found) => {
                            let differences = found.differences.len();
                            if differences > 0 {
                                tracing::warn!(
                                    tree = name,
                                    peer,
                                    differences,
                                    "a scheduled comparison found differences"
                                );
                            }
                            comparisons.record(&name, &peer, differences, super::uncompared(&found));
                        }
                        Err(error) => {
                            let is_absent = inner.upgrade().is_some_and(|site| site.links.is_absent(&peer));
                            comparisons.record_failure(&name, &peer, error.to_string(), is_absent);
                        }
                    }
                }
            }
        };
        self.cluster.0.tasks.spawn_until_stopped("scheduled comparisons", comparing);
    }

    /// Schedules each open tree that sets `verify_every` or has a request, with each peer that exchanges it in both
    /// directions. A peer that is reached through a mailbox cannot answer a comparison.
    fn update_schedules(self) {
        let (config, requested) = (self.cluster.0.config(), self.comparisons.requested.lock().clone());
        let is_due =
            |name: &&String| self.cluster.find_tree(name).is_some_and(|tree| tree.seed_wish().is_none());
        let mut wanted: SmallMap<&String, Duration> =
            requested.iter().filter(is_due).map(|name| (name, REQUESTED_INTERVAL)).collect();
        wanted.extend(config.trees.iter().filter_map(|tree| Some((&tree.name, tree.verify_every?.get()))));
        let mut intervals = SmallMap::new();
        for (name, interval) in wanted.into_iter().filter(|(_, interval)| !interval.is_zero()) {
            let Some(tree) = self.cluster.find_tree(name) else { continue };
            let (name, state) = (&tree.identity().tree, self.links.state.lock());
            let peers = state.roll.peers().filter(|(id, peer)| {
                state.roll.sends(id, name) && peer.brings(name) && peer.mailbox.is_none()
            });
            intervals.extend(peers.map(|(id, _)| ((name.to_string(), id.to_string()), interval)));
        }
        self.comparisons.update(intervals, &self.cluster.0.metrics);
    }

    /// Updates the gauges of the scheduled comparisons.
    pub(in crate::cluster) fn show_comparisons(self) {
        self.update_schedules();
        self.comparisons.show(&self.cluster.0.metrics);
    }

    /// Returns a health problem for each tree and peer whose last comparison found differences, or whose comparisons
    /// keep failing.
    pub(in crate::cluster) fn comparison_problems(self) -> Vec<HealthProblem> {
        self.update_schedules();
        let schedules = self.comparisons.schedules.lock();
        let differing = schedules.iter().filter(|(_, schedule)| schedule.differences > 0);
        let differences = differing.map(|((tree, peer), schedule)| {
            let keys = match schedule.differences {
                1 => "1 key differs".to_owned(),
                count => format!("{count} keys differ"),
            };
            causes::KEYS_DIFFER.problem(ProblemSubject::of_tree(tree).peer(peer), &[("keys", &keys)])
        });
        // A requested comparison waits quietly for a peer that is away.
        let failing = schedules.iter().filter(|((tree, _), schedule)| {
            schedule.failures >= FAILURES_TO_REPORT && self.verify_every(tree).is_some()
        });
        let failures = failing.map(|((tree, peer), schedule)| {
            let error = schedule.error.as_deref().unwrap_or_default();
            let facts: Facts<'_> = &[("count", &schedule.failures), ("error", &error)];
            causes::COMPARISONS_FAILING.problem(ProblemSubject::of_tree(tree).peer(peer), facts)
        });
        differences.chain(failures).collect()
    }
}
