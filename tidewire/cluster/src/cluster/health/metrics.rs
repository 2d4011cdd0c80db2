//! Shows a site's health in its metrics, so that one alert covers every kind of problem.

use crate::cluster::handle::Cluster;
use crate::status::{Health, HealthState, problem_kinds};

const STATES: [(HealthState, &str); 3] =
    [(HealthState::Ok, "ok"), (HealthState::Degraded, "degraded"), (HealthState::Failing, "failing")];

impl Cluster {
    /// Updates the gauges that are derived from the site's problems.
    pub(in crate::cluster) fn show_health(&self) {
        let (problems, metrics) = (self.problems(), &self.0.metrics);
        // Gauge by state. The states are `ok`, `degraded` and `failing`. See docs/reference/monitoring.md#health.
        let health = metrics.gauges("tidewire_health", "1 for the site's health, and 0 for the other states");
        let current = Health::of(&problems).state;
        for (state, name) in STATES {
            health.get_or_create(&vec![("state", name.to_owned())]).set(i64::from(state == current));
        }
        // Gauge by kind. See docs/reference/monitoring.md#problems.
        let counts = metrics.gauges("tidewire_problems", "Current health problems of a kind");
        for kind in problem_kinds::ALL {
            let count = problems.iter().filter(|problem| problem.is(*kind)).count();
            let labels = vec![("kind", kind.name.to_owned())];
            counts.get_or_create(&labels).set(i64::try_from(count).unwrap_or(i64::MAX));
        }
        self.0.links.show_mailbox_peers(metrics, &problems);
    }
}
