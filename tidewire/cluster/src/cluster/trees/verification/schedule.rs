//! Compares the trees with their peers on a schedule, and reports the results in status, health and metrics.
//!
//! A tree without `verify_every` is compared daily. Its due times are stored, so restarts do not postpone them. It is
//! also compared after an event that can leave sites different in rare cases: a reseed, the return of a sealed site, or
//! the loss of the metadata. That request is stored until every peer agrees.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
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
/// The interval for a tree without `verify_every`.
const DAY: Duration = Duration::from_hours(24);
/// The earliest time of the first daily comparison. A new deployment or peer has usually caught up by then.
const FIRST_DAILY_DELAY: Duration = Duration::from_hours(1);

/// The names of a tree and a peer.
type TreeAndPeer = (String, String);

/// Why a tree is compared.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Occasion {
    /// The tree has no `verify_every`. This comparison runs by default, so only real differences are reported.
    Daily,
    /// The same, but a recovery has requested a comparison.
    Requested,
    /// The tree has this `verify_every`.
    Configured(Duration),
}

impl Occasion {
    fn interval(self) -> Duration {
        match self {
            Self::Daily => DAY,
            Self::Requested => REQUESTED_INTERVAL,
            Self::Configured(interval) => interval,
        }
    }
}

/// The schedule and the last result of one tree and peer.
struct Schedule {
    occasion: Occasion,
    scheduled_at: Instant,
    /// The due time of the daily comparison that the metadata store has, once it is known.
    stored_due: Option<Instant>,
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
        let interval = self.occasion.interval();
        let Some(attempted_at) = self.attempted_at else {
            let earliest = self.scheduled_at + FIRST_DELAY.min(interval);
            return match self.occasion {
                Occasion::Daily => self.stored_due.unwrap_or(earliest + DAY).max(earliest),
                Occasion::Requested | Occasion::Configured(_) => earliest,
            };
        };
        let retry = (interval / RETRY_DIVISOR).max(FIRST_DELAY).min(interval);
        attempted_at + if self.is_settled() { interval } else { retry }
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
    /// Records the result of an operator's comparison or repair. Does nothing unless the tree and the peer are scheduled.
    ///
    /// Such a result includes the differences that the settings cause, so it starts no alarm for a daily comparison.
    pub(super) fn record(&self, tree: &str, peer: &str, differences: usize, uncompared: u64) {
        let pair = (tree.to_owned(), peer.to_owned());
        let is_quiet =
            |schedule: &Schedule| schedule.occasion == Occasion::Daily && schedule.differences == 0;
        let is_clean = differences == 0 && uncompared == 0;
        if is_clean || !self.schedules.lock().get(&pair).is_some_and(is_quiet) {
            self.record_result(tree, peer, differences, uncompared);
        }
    }

    fn record_result(&self, tree: &str, peer: &str, differences: usize, uncompared: u64) {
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

    /// Adds, changes and removes schedules so that they match `occasions`.
    fn update(&self, occasions: SmallMap<TreeAndPeer, Occasion>, metrics: &Metrics) {
        let mut schedules = self.schedules.lock();
        for ((tree, peer), _) in schedules.extract(|pair| !occasions.contains_key(pair)) {
            ComparisonSeries::GROUP.remove(metrics, [&tree, &peer]);
        }
        for (pair, occasion) in occasions {
            let new = || Schedule {
                occasion,
                scheduled_at: Instant::now(),
                stored_due: None,
                attempted_at: None,
                verified_at: None,
                differences: 0,
                error: None,
                failures: 0,
            };
            schedules.entry(pair).or_insert_with(new).occasion = occasion;
        }
    }

    /// Returns the comparison that has been due for the longest time.
    fn next_due(&self) -> Option<(TreeAndPeer, Occasion)> {
        let schedules = self.schedules.lock();
        let (pair, first) = schedules.iter().min_by_key(|(_, schedule)| schedule.due_at())?;
        (first.due_at() <= Instant::now()).then(|| (pair.clone(), first.occasion))
    }

    fn show(&self, metrics: &Metrics) {
        for ((tree, peer), schedule) in &*self.schedules.lock() {
            // Alerts on the age of a result must not fire for a peer that is away, or that cannot be compared.
            if schedule.occasion == Occasion::Daily && schedule.differences == 0 && !schedule.is_settled() {
                ComparisonSeries::GROUP.remove(metrics, [tree, peer]);
                continue;
            }
            let series = ComparisonSeries::new(metrics, [tree, peer]);
            series.differences.set(schedule.differences);
            series.age.set(schedule.verified_at.unwrap_or(schedule.scheduled_at).elapsed().as_secs());
            series.interval.set(schedule.occasion.interval().as_secs());
        }
    }

    /// Returns the last results for a tree, sorted by peer.
    pub(in crate::cluster) fn status(&self, tree: &TreeName) -> Vec<ComparisonStatus> {
        let schedules = self.schedules.lock();
        // No name of a site begins with a later character than `~`.
        let of_tree = schedules.range((tree.to_string(), String::new())..=(tree.to_string(), "~".to_owned()));
        let statuses = of_tree.map(|((_, peer), schedule)| ComparisonStatus {
            peer: peer.clone(),
            every_seconds: schedule.occasion.interval().as_secs(),
            age_seconds: schedule.verified_at.map(|at| at.elapsed().as_secs()),
            differences: schedule.differences as u64,
            error: schedule.error.clone(),
        });
        statuses.collect()
    }
}

/// Spreads the first comparisons of all sites, trees and peers over a day.
fn first_daily_delay(site: &str, pair: &TreeAndPeer) -> Duration {
    let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one((site, pair));
    FIRST_DAILY_DELAY + Duration::from_secs(hash % (DAY.as_secs() - FIRST_DAILY_DELAY.as_secs()))
}

impl Repairs {
    /// Durably requests a comparison of each of `trees` with its peers, which starts a minute after any pending seed.
    ///
    /// # Errors
    /// Returns `Unavailable` if the request cannot be stored.
    pub(in crate::cluster) async fn request_comparisons(&self, trees: &[Tree]) -> Result<(), Error> {
        let mut names: BTreeSet<String> = trees.iter().map(|tree| tree.identity().tree.to_string()).collect();
        names.retain(|name| self.verify_every(name).is_none());
        if names.is_empty() {
            return Ok(());
        }
        let _one = self.comparisons.storing.lock().await;
        let requests = names.iter().map(|name| MetaChange::put(keys::COMPARISON_REQUEST.of(name), ""));
        self.context.meta.commit(requests.collect()).await?;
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
    async fn recall_requests(&self) -> Result<(), Error> {
        let requests = self.context.meta.list(keys::COMPARISON_REQUEST.prefix()).await?;
        let names = requests.iter().map(|(key, _)| key[keys::COMPARISON_REQUEST.prefix().len()..].to_owned());
        self.comparisons.requested.lock().extend(names);
        Ok(())
    }

    /// Removes the requests of the trees that have agreed with all their peers.
    async fn finish_requests(&self) {
        let comparisons = &self.comparisons;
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
                .context
                .meta
                .commit(vec![MetaChange::delete(keys::COMPARISON_REQUEST.of(&name))])
                .await
                .is_ok()
            {
                comparisons.requested.lock().remove(&name);
            }
        }
    }

    /// Reads or chooses the due time of each new daily comparison, and stores the next one after a result without
    /// differences. Any other outcome leaves the comparison due, so it is repeated soon after a restart.
    async fn store_due_times(&self) -> Result<(), Error> {
        let changed = |(pair, schedule): (&TreeAndPeer, &Schedule)| {
            let next = schedule.is_settled().then(|| schedule.due_at());
            let is_current = schedule.stored_due.is_some() && (next.is_none() || next == schedule.stored_due);
            (schedule.occasion == Occasion::Daily && !is_current).then(|| (pair.clone(), next))
        };
        let changed: Vec<_> = self.comparisons.schedules.lock().iter().filter_map(changed).collect();
        let (meta, now, now_ms) =
            (self.context.meta.clone(), Instant::now(), self.context.clock.wall_millis());
        let (mut puts, mut due_times) = (Vec::new(), Vec::new());
        for (pair, next) in changed {
            let key = keys::COMPARISON_DUE.of_pair(&pair.0, &pair.1);
            let stored = if next.is_none() { meta.get(&key).await? } else { None };
            let stored_ms = stored.and_then(|bytes| std::str::from_utf8(&bytes).ok()?.parse::<u64>().ok());
            let left = stored_ms.map(|due_ms| Duration::from_millis(due_ms.saturating_sub(now_ms)));
            // A time that is more than a day away comes from a clock that was wrong.
            let due = if let Some(left) = left.filter(|left| *left <= DAY) {
                now + left
            } else {
                let due = next.unwrap_or_else(|| now + first_daily_delay(self.context.id().as_str(), &pair));
                let due_ms = u128::from(now_ms) + due.saturating_duration_since(now).as_millis();
                puts.push(MetaChange::put(key, due_ms.to_string()));
                due
            };
            due_times.push((pair, due));
        }
        if !puts.is_empty() {
            meta.commit(puts).await?;
        }
        for (pair, due) in due_times {
            if let Some(schedule) = self.comparisons.schedules.lock().get_mut(&pair) {
                schedule.stored_due = Some(due);
            }
        }
        Ok(())
    }

    /// Returns the `verify_every` of a tree, if it is set. Zero turns requested comparisons off too.
    fn verify_every(&self, tree: &str) -> Option<Duration> {
        let config = self.context.config();
        Some(config.trees.iter().find(|settings| settings.name == tree)?.verify_every?.get())
    }

    /// Starts the task that runs the scheduled comparisons, one at a time.
    pub(in crate::cluster) fn start_scheduled_comparisons(self: &Arc<Self>) {
        let weak = Arc::downgrade(self);
        let comparing = async move {
            let mut is_recalled = false;
            loop {
                sleep(TICK).await;
                while let Some(repairs) = weak.upgrade() {
                    is_recalled = is_recalled || repairs.recall_requests().await.is_ok();
                    repairs.update_schedules();
                    repairs.finish_requests().await;
                    if let Err(error) = repairs.store_due_times().await {
                        tracing::debug!(%error, "cannot store when comparisons are due; the next tick tries again");
                    }
                    let Some(((name, peer), occasion)) = repairs.comparisons.next_due() else { break };
                    let Some(tree) = repairs.trees.find(&name) else { break };
                    // A comparison takes a while, and must not keep a dropped cluster alive.
                    let comparisons = repairs.comparisons.clone();
                    drop(repairs);
                    match tree.comparisons().verify_in_detail(&peer).await {
                        Ok(comparison) => {
                            // Sites that accept the writes of different origins are meant to differ.
                            let intended =
                                if occasion == Occasion::Daily { comparison.refused.len() } else { 0 };
                            let found = comparison.verified;
                            let differences = found.differences.len() - intended;
                            if differences > 0 {
                                tracing::warn!(
                                    tree = name,
                                    peer,
                                    differences,
                                    "a scheduled comparison found differences"
                                );
                            }
                            comparisons.record_result(&name, &peer, differences, super::uncompared(&found));
                        }
                        Err(error) => {
                            let is_absent =
                                weak.upgrade().is_some_and(|repairs| repairs.links.is_absent(&peer));
                            comparisons.record_failure(&name, &peer, error.to_string(), is_absent);
                        }
                    }
                }
            }
        };
        self.context.tasks.spawn_until_stopped("scheduled comparisons", comparing);
    }

    /// Schedules each open tree with each peer that exchanges it in both directions. A peer that is reached through a
    /// mailbox cannot answer a comparison.
    fn update_schedules(&self) {
        let (config, requested) = (self.context.config(), self.comparisons.requested.lock().clone());
        let configured: SmallMap<&str, Duration> = config
            .trees
            .iter()
            .filter_map(|tree| Some((tree.name.as_str(), tree.verify_every?.get())))
            .collect();
        let state = self.links.state.lock();
        let comparable = state.shippers.keys().filter(|(id, name)| {
            let answers = state.roll.peer(id).is_ok_and(|peer| peer.brings(name) && peer.mailbox.is_none());
            answers && state.roll.sends(id, name)
        });
        let pairs: Vec<TreeAndPeer> =
            comparable.map(|(id, name)| (name.to_string(), id.to_string())).collect();
        drop(state);
        let occasion = |name: &str| {
            let tree = self.trees.find(name)?;
            match configured.get(name) {
                Some(interval) => (!interval.is_zero()).then_some(Occasion::Configured(*interval)),
                None if requested.contains(name) => tree.seed_wish().is_none().then_some(Occasion::Requested),
                None => Some(Occasion::Daily),
            }
        };
        let occasions =
            pairs.into_iter().filter_map(|pair| occasion(&pair.0).map(|occasion| (pair, occasion)));
        self.comparisons.update(occasions.collect(), &self.context.metrics);
    }

    /// Updates the gauges of the scheduled comparisons.
    pub(in crate::cluster) fn show_comparisons(&self) {
        self.update_schedules();
        self.comparisons.show(&self.context.metrics);
    }

    /// Returns a health problem for each tree and peer whose last comparison found differences, or whose comparisons
    /// keep failing.
    pub(in crate::cluster) fn comparison_problems(&self) -> Vec<HealthProblem> {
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
        // The other comparisons wait quietly for a peer that is away, or that cannot be compared.
        let failing = schedules.iter().filter(|(_, schedule)| {
            schedule.failures >= FAILURES_TO_REPORT && matches!(schedule.occasion, Occasion::Configured(_))
        });
        let failures = failing.map(|((tree, peer), schedule)| {
            let error = schedule.error.as_deref().unwrap_or_default();
            let facts: Facts<'_> = &[("count", &schedule.failures), ("error", &error)];
            causes::COMPARISONS_FAILING.problem(ProblemSubject::of_tree(tree).peer(peer), facts)
        });
        differences.chain(failures).collect()
    }
}
