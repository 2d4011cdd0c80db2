//! Checks the sizes and durations in `[limits]`, `[tls]` and `[log]`, and each entry of `[[trees]]`.

use std::collections::BTreeSet;
use std::time::Duration;

use tidewire_core::id::TreeName;
use tidewire_core::limits::{MAX_PARTITIONS, MAX_RECORD_BYTES_CEILING};

use super::cluster::{check_name, check_range};
use crate::config::{ByteSize, ClusterConfig, HumanDuration, Problem};

/// Dead letters lie in the metadata store and in memory.
const MAX_DEAD_LETTER_BYTES: u64 = 1024 * 1024 * 1024;

impl ClusterConfig {
    pub(super) fn check_bounds(&self, problems: &mut Vec<Problem>) {
        const KIB: u64 = 1024;
        const GIB: u64 = 1024 * 1024 * KIB;
        let (limits, log) = (&self.limits, &self.log);
        let ceiling = MAX_RECORD_BYTES_CEILING as u64;
        let sizes = [
            ("limits.max_record_bytes", limits.max_record_bytes, KIB, ceiling),
            ("log.segment_bytes_min", log.segment_bytes_min, 4 * KIB, log.segment_bytes_max.get()),
            ("log.segment_bytes_max", log.segment_bytes_max, 4 * KIB, 4 * GIB),
            ("log.pending_bytes", log.pending_bytes, 64 * KIB, GIB),
            ("log.recent_bytes", log.recent_bytes, 0, 4 * GIB),
        ];
        for (key, given, least, most) in sizes {
            check_range(key, given, ByteSize::new(least), ByteSize::new(most), problems);
        }
        if let Some(given) = limits.max_memory_bytes.filter(|given| given.get() > 0) {
            let (least, most) = (ByteSize::new(64 * KIB * KIB), ByteSize::new(1 << 50));
            check_range("limits.max_memory_bytes", given, least, most, problems);
        }
        let record = limits.max_record_bytes;
        if log.pending_bytes < record && record.get() <= ceiling {
            let message = format!(
                "{} cannot hold one record of limits.max_record_bytes = {record}; write \"{record}\" or more, or lower that limit",
                log.pending_bytes
            );
            problems.push(Problem::new("log.pending_bytes", message));
        }
        let times = [
            (
                "limits.max_clock_skew",
                limits.max_clock_skew,
                Duration::from_millis(1),
                Duration::from_hours(1),
            ),
            (
                "limits.commit_deadline",
                limits.commit_deadline,
                Duration::from_millis(100),
                Duration::from_mins(10),
            ),
            ("limits.drain_budget", limits.drain_budget, Duration::ZERO, Duration::from_hours(1)),
            ("limits.relay_after", limits.relay_after, Duration::ZERO, Duration::from_hours(1)),
            ("limits.lease_ttl", limits.lease_ttl, Duration::from_secs(3), Duration::from_mins(10)),
            (
                "tls.max_connection_age",
                self.tls.max_connection_age,
                Duration::from_secs(10),
                Duration::from_hours(24),
            ),
            ("log.linger", log.linger, Duration::ZERO, Duration::from_millis(10)),
        ];
        for (key, given, least, most) in times {
            check_range(key, given, HumanDuration::from(least), HumanDuration::from(most), problems);
        }
        self.check_log_bounds(("log", log.wal_retention, log.wal_max_bytes), problems);
    }

    /// The bounds of a collector: those for all logs, or for that of one tree.
    fn check_log_bounds(
        &self,
        (at, retention, max_bytes): (&str, HumanDuration, ByteSize),
        problems: &mut Vec<Problem>,
    ) {
        let shortest = HumanDuration::from(Duration::from_mins(1));
        if retention.get() > Duration::ZERO && retention < shortest {
            let message = format!(
                "{retention} would leave a peer no time to come back; write {shortest} or more, or \"0s\" for no such bound"
            );
            problems.push(Problem::new(format!("{at}.wal_retention"), message));
        }
        let segment = self.log.segment_bytes_max;
        if max_bytes.get() > 0 && max_bytes < segment {
            let message = format!(
                "{max_bytes} is less than one segment, log.segment_bytes_max = {segment}, which always stays; write more, or \"0B\" for no bound"
            );
            problems.push(Problem::new(format!("{at}.wal_max_bytes"), message));
        }
    }

    pub(super) fn check_trees(&self, problems: &mut Vec<Problem>) {
        let mut seen = BTreeSet::new();
        for (index, tree) in self.trees.iter().enumerate() {
            let at = |key: &str| format!("trees[{index}].{key}");
            check_name(&at("name"), TreeName::new(&tree.name), problems);
            if !seen.insert(&tree.name) {
                problems.push(Problem::new(
                    at("name"),
                    format!("{:?} is listed twice; list each tree once", tree.name),
                ));
            }
            check_range(&at("partitions"), tree.partitions, 1, MAX_PARTITIONS, problems);
            let (least, most) = (Duration::from_secs(1), Duration::from_hours(24));
            check_range(&at("apply_after"), tree.apply_after, least.into(), most.into(), problems);
            let most = ByteSize::new(MAX_DEAD_LETTER_BYTES);
            check_range(&at("dead_letter_bytes"), tree.dead_letter_bytes, ByteSize::new(0), most, problems);
            let bounds = (tree.wal_retention.unwrap_or_default(), tree.wal_max_bytes.unwrap_or_default());
            self.check_log_bounds((&format!("trees[{index}]"), bounds.0, bounds.1), problems);
            if let Err(error) = tree.interest() {
                problems.push(Problem::new(at("interest"), error.to_string()));
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::TreeConfig;

    #[test]
    fn the_bounds_of_the_collector_are_off_or_leave_room() {
        let problems = |retention: &str, bytes: &str| -> Vec<String> {
            let mut config = ClusterConfig::new("eu-west", "./data");
            config.log.wal_retention = retention.parse().expect("a duration");
            config.log.wal_max_bytes = bytes.parse().expect("a size");
            let tree = TreeConfig {
                wal_retention: Some(config.log.wal_retention),
                wal_max_bytes: Some(config.log.wal_max_bytes),
                ..TreeConfig::new("t")
            };
            config.trees.push(tree);
            let error = config.validate().err();
            let problems = error.iter().flat_map(|error| error.problems());
            problems.map(|problem| problem.key.clone()).collect()
        };
        let none: Vec<String> = Vec::new();
        assert_eq!(problems("0s", "0B"), none);
        assert_eq!(problems("7d", "10GiB"), none);
        let both =
            ["log.wal_retention", "log.wal_max_bytes", "trees[0].wal_retention", "trees[0].wal_max_bytes"];
        assert_eq!(problems("5s", "1MiB"), both);
    }
}
