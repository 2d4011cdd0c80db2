//! Watches the age and size limits of each log, independently of the collector, which may be idle or turned off.

use std::time::Duration;

use tidewire_core::gc::ExceededLimits;
use tidewire_core::id::Lsn;
use tidewire_core::tree::{LogView, Tree};
use tokio::time::Instant;

use super::gc::LogRetention;
use crate::cluster::log_maintenance::of_consumers;
use crate::cluster::site_tree::replicated::LogConsumers;
use crate::config::HumanDuration;
use crate::metrics::RetentionSeries;
use crate::status::causes::trees as causes;
use crate::status::{Facts, FallOffStatus, HealthProblem, ProblemSubject};

/// How long a log may be too large before health reports it without waiting for a pass. At the default pace, the collector
/// has had its turn by then.
const SIZE_GRACE: Duration = Duration::from_secs(45);
/// How long aged segments may remain after a pass was due. That pass may have to write two snapshots first.
const AGE_GRACE: Duration = Duration::from_mins(10);
/// A reader that is less far behind is not lagging, and only happens to be at the end of the previous segment.
const MIN_LAG: Duration = Duration::from_secs(5);

impl LogRetention {
    fn log_consumers(&self, tree: &Tree) -> Option<LogConsumers> {
        self.trees.consumers_of(tree.identity().tree.as_str())
    }

    pub(in crate::cluster) fn is_collector_off(&self, tree: &Tree) -> bool {
        self.log_consumers(tree).is_some_and(|log| log.bounds.pass_interval(&self.context.limits).is_none())
    }

    /// Compares a log with its limits, and wakes its collector if it exceeds one.
    fn check_limits(&self, log: &LogConsumers) -> ExceededLimits {
        let (retained, max_bytes) = (log.tree.bounds().retained_bytes, log.bounds.wal_max_bytes);
        // A running collector raises the alarm itself, after it has tried to trim the log.
        if log.pressure.is_high() || log.bounds.pass_interval(&self.context.limits).is_none() {
            log.pressure.look(retained, max_bytes);
        }
        let is_too_large = log.pressure.is_high() || (max_bytes > 0 && retained > max_bytes);
        let is_too_old = log.bounds.age().is_some_and(|age| log.tree.has_aged_segments_after(Lsn::ZERO, age));
        log.pressure.observe(is_too_large, is_too_old, Instant::now())
    }

    /// Checks all logs, and returns a health problem for each limit that stays exceeded.
    pub(in crate::cluster) fn alarms(&self) -> Vec<HealthProblem> {
        let mut problems = Vec::new();
        for log in self.trees.all().iter().filter_map(|tree| self.log_consumers(tree)) {
            let (name, exceeded) = (&log.tree.identity().tree, self.check_limits(&log));
            let interval = log.bounds.pass_interval(&self.context.limits);
            let subject = || ProblemSubject::of_tree(name);
            let (too_large, too_old) = match interval {
                Some(_) => (&causes::LOG_TOO_LARGE, &causes::LOG_TOO_OLD),
                None => (&causes::LARGE_LOG_UNCOLLECTED, &causes::OLD_LOG_UNCOLLECTED),
            };
            if log.pressure.is_high() || exceeded.size >= Some(SIZE_GRACE) {
                let problem = too_large.problem(subject(), &[("size", &self.describe_size(&log))]);
                problems.push(problem.lasting(exceeded.size.unwrap_or_default()));
            }
            if exceeded.age >= Some(interval.map_or(Duration::ZERO, |interval| interval + AGE_GRACE)) {
                let limit = HumanDuration::from(log.bounds.wal_retention);
                let facts: Facts<'_> =
                    &[("seconds", &log.tree.oldest_record_age().as_secs()), ("limit", &limit)];
                problems.push(too_old.problem(subject(), facts).lasting(exceeded.age.unwrap_or_default()));
            }
            if interval.is_none() && self.context.limits.memory.refuses(0).is_some() {
                problems.push(causes::TOMBSTONES_KEPT.problem(subject(), &[]));
            }
        }
        problems
    }

    fn describe_size(&self, log: &LogConsumers) -> String {
        let (name, retained) = (&log.tree.identity().tree, log.tree.bounds().retained_bytes);
        let max_bytes = log.bounds.wal_max_bytes;
        let relation = if retained > max_bytes { "more than" } else { "still more than 80% of" };
        let held = self.pinned_by(&log.tree).map_or_else(String::new, |pin| {
            format!("; {} holds {} of them; fix or remove it", pin.consumer, pin.bytes)
        });
        format!("tree {name}: its log retains {retained} bytes, {relation} wal_max_bytes = {max_bytes}{held}")
    }

    /// Updates the gauges for the extent of a log and for its limits.
    pub(in crate::cluster) fn show_log_limits(&self, tree: &Tree) {
        let Some(log) = self.log_consumers(tree) else { return };
        let series = RetentionSeries::new(&self.context.metrics, [tree.identity().tree.as_str()]);
        series.records.set(tree.bounds().records);
        series.seconds.set(tree.oldest_record_age().as_secs());
        let exceeded = self.check_limits(&log);
        for (kind, time) in [("size", exceeded.size), ("age", exceeded.age)] {
            series.exceeded.with(kind).set(time.map_or(0, |time| time.as_secs().max(1)));
        }
    }

    /// Returns the lagging readers of a log that its age limit will cut off, the soonest first.
    pub(in crate::cluster) fn fall_offs(&self, tree: &Tree) -> Vec<FallOffStatus> {
        let Some(log) = self.log_consumers(tree) else { return Vec::new() };
        let Some(age) = log.bounds.age() else { return Vec::new() };
        let (bounds, claims) = (tree.bounds(), of_consumers(tree, log.registry.consumers()).standings);
        let readers =
            claims.into_iter().filter_map(|known| Some((known.consumer, known.claim.lowest(&bounds)?)));
        let sites = tree
            .stability()
            .unstable_writes()
            .into_iter()
            .map(|writes| (format!("site {}", writes.site), writes.from));
        let mut positions: Vec<(String, Lsn)> = readers.chain(sites).collect();
        // An earlier position is trimmed no later.
        positions.sort_by_key(|(_, position)| *position);
        let mut found: Vec<FallOffStatus> = Vec::new();
        for (consumer, position) in positions {
            let left = tree.time_until_aged(position, age).filter(|left| left.saturating_add(MIN_LAG) <= age);
            let Some(left) = left else { continue };
            let status =
                FallOffStatus { consumer, in_seconds: left.as_secs(), bytes: tree.bytes_after(position) };
            if !found.iter().any(|earlier| earlier.consumer == status.consumer) {
                found.push(status);
            }
        }
        // A peer also counts as a site. Its second entry matters only if that one falls off sooner.
        let all = found.clone();
        found.retain(|status| {
            let Some(site) = status.consumer.strip_prefix("site ") else { return true };
            let is_same_peer = |other: &FallOffStatus| other.consumer.strip_prefix("peer ") == Some(site);
            !all.iter().any(|other| is_same_peer(other) && other.in_seconds <= status.in_seconds)
        });
        found
    }
}
