//! The counters of the Redis port. The gauge of open connections is set by the cluster, which also shows it in the
//! status.

use tidewire_core::metrics::Metrics;
use tidewire_core::metrics::series::Counter;

use super::commands::{self, Command};

tidewire_core::metrics! {
    /// The series of one command with one outcome.
    struct CommandSeries by [command, outcome] {
        /// Redis commands that were answered. The outcome is `ok` or `error`. All unknown and unsupported commands
        /// count as `unknown`.
        answered: Counter = "tidewire_redis_commands",
    }

    /// The series of the whole port.
    struct PortSeries by [] {
        /// Redis clients turned away at the client limit. The limit is 10,000 clients, or a quarter of the open file
        /// limit if that is lower.
        rejected_connections: Counter = "tidewire_redis_rejected_connections",
        /// Redis subscribers disconnected for reading too slowly. See docs/data/redis.md#pubsub.
        dropped_subscribers: Counter = "tidewire_redis_dropped_subscribers",
    }
}

/// The counters, looked up once.
pub(crate) struct RedisMetrics {
    /// Indexed by [`series`].
    commands: Vec<Counter>,
    pub(crate) rejected_connections: Counter,
    pub(crate) dropped_subscribers: Counter,
}

impl RedisMetrics {
    pub(crate) fn new(metrics: &Metrics) -> Self {
        let mut counters = Vec::new();
        for name in std::iter::once("unknown").chain(commands::all().iter().map(|command| command.name)) {
            for outcome in ["ok", "error"] {
                counters.push(CommandSeries::new(metrics, [name, outcome]).answered);
            }
        }
        let PortSeries { rejected_connections, dropped_subscribers } = PortSeries::new(metrics, []);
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
