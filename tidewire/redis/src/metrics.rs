//! The counters of the Redis port. The gauge of open connections is set by the cluster, which also shows it in the
//! status.

use prometheus_client::metrics::counter::Counter;
use tidewire_core::metrics::Metrics;

use super::commands::{self, Command};

/// The counters, looked up once.
pub(crate) struct RedisMetrics {
    /// Indexed by [`series`].
    commands: Vec<Counter>,
    pub(crate) rejected_connections: Counter,
    pub(crate) dropped_subscribers: Counter,
}

impl RedisMetrics {
    pub(crate) fn new(metrics: &Metrics) -> Self {
        // Counter by command, outcome. The outcome is `ok` or `error`. All unknown and unsupported commands count as
        // `unknown`.
        let family = metrics.counters("tidewire_redis_commands", "Redis commands that were answered");
        let mut counters = Vec::new();
        for name in std::iter::once("unknown").chain(commands::all().iter().map(|command| command.name)) {
            for outcome in ["ok", "error"] {
                let labels = vec![("command", name.to_owned()), ("outcome", outcome.to_owned())];
                counters.push(family.get_or_create(&labels).clone());
            }
        }
        // Counter. The limit is 10,000 clients, or a quarter of the open file limit if that is lower.
        let rejected = metrics
            .counters("tidewire_redis_rejected_connections", "Redis clients turned away at the client limit");
        let rejected_connections = rejected.get_or_create(&Vec::new()).clone();
        // Counter. See docs/data/redis.md#pubsub.
        let dropped = metrics.counters(
            "tidewire_redis_dropped_subscribers",
            "Redis subscribers disconnected for reading too slowly",
        );
        let dropped_subscribers = dropped.get_or_create(&Vec::new()).clone();
        Self { commands: counters, rejected_connections, dropped_subscribers }
    }

    pub(crate) fn total_commands(&self) -> u64 {
        self.commands.iter().map(|counter| counter.get()).sum()
    }
}

fn series(command: Option<&Command>, is_ok: bool) -> usize {
    2 * command.map_or(0, |command| command.index + 1) + usize::from(!is_ok)
}

/// Counts a run of equal commands within one connection, so that a pipeline updates the shared counter once.
#[derive(Default)]
pub(crate) struct CommandTally {
    series: usize,
    count: u64,
}

impl CommandTally {
    pub(crate) fn add(&mut self, metrics: &RedisMetrics, command: Option<&Command>, is_ok: bool) {
        let series = series(command, is_ok);
        if series != self.series {
            self.publish(metrics);
            self.series = series;
        }
        self.count += 1;
    }

    pub(crate) fn publish(&mut self, metrics: &RedisMetrics) {
        if self.count > 0 {
            metrics.commands[self.series].inc_by(std::mem::take(&mut self.count));
        }
    }
}
