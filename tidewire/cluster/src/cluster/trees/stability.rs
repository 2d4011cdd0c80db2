//! Shows the stable frontier of a tree in the status and the metrics.

use std::collections::BTreeMap;

use tidewire_core::metrics::Metrics;
use tidewire_core::tree::Tree;

use crate::metrics::StabilitySeries;
use crate::status::StableStatus;

/// Returns the stable frontier of each origin, by name.
pub(in crate::cluster) fn stable_status(tree: &Tree) -> BTreeMap<String, StableStatus> {
    StableStatus::by_origin(&tree.stability().by_origin())
}

/// Returns the sites that count for the stable frontier but have not reported since this site started.
pub(in crate::cluster) fn sites_without_report(tree: &Tree) -> Vec<String> {
    let silent = tree.reports().sites().into_iter().filter(|view| view.copy.is_none());
    silent.map(|view| view.site.to_string()).collect()
}

/// Updates the gauges of a tree's stable frontier, and removes those of sealed origins.
pub(in crate::cluster) fn show_stability(metrics: &Metrics, tree: &Tree) {
    let tree_name = tree.identity().tree.as_str();
    let origins = tree.stability().by_origin();
    for (origin, _) in tree.frontier().iter() {
        let name = tree.origin_name(origin);
        if origins.iter().all(|shown| shown.origin != name) {
            StabilitySeries::GROUP.remove(metrics, [tree_name, &name]);
        }
    }
    for origin in origins {
        let series = StabilitySeries::new(metrics, [tree_name, &origin.origin]);
        series.age.set(origin.age.as_secs());
        series.unconfirmed_age.set(origin.unconfirmed_age.as_secs());
    }
}
