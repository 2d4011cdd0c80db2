//! Shows a site's health in its metrics, so that one alert covers every kind of problem.

use crate::cluster::Cluster;
use crate::metrics::SiteSeries;
use crate::status::{Health, HealthState, problem_kinds};

const STATES: [(HealthState, &str); 3] =
    [(HealthState::Ok, "ok"), (HealthState::Degraded, "degraded"), (HealthState::Failing, "failing")];

impl Cluster {
    /// Updates the gauges that are derived from the site's problems.
    pub(in crate::cluster) fn show_health(&self) {
        // An alert on one kind must also fire while another problem explains it.
        let ((problems, edge_sites), metrics) =
            (self.problems_with_consequences(&self.links()), &self.0.context.metrics);
        edge_sites.show(metrics, &self.listed_edges(&edge_sites, &problems));
        let series = SiteSeries::new(metrics, []);
        let current = Health::of(&problems).state;
        for (state, name) in STATES {
            series.health.with(name).set(state == current);
        }
        for kind in problem_kinds::ALL {
            let count = problems.iter().filter(|problem| problem.is(*kind)).count();
            series.problems.with(kind.name).set(count);
        }
        self.0.links.show_mailbox_peers(metrics, &problems);
    }
}
