//! Shows the stable frontier of a tree in the status and the metrics.

use std::collections::BTreeMap;

use tidewire_core::metrics::Labels;
use tidewire_core::tree::Tree;

use crate::cluster::handle::Cluster;
use crate::status::StableStatus;

/// Returns the stable frontier of each origin, by name.
pub(in crate::cluster) fn stable_status(tree: &Tree) -> BTreeMap<String, StableStatus> {
    StableStatus::by_origin(&tree.stability())
}

/// Returns the sites that count for the stable frontier but have not reported since this site started.
pub(in crate::cluster) fn sites_without_report(tree: &Tree) -> Vec<String> {
    let silent = tree.reports().sites().into_iter().filter(|view| view.copy.is_none());
    silent.map(|view| view.site.to_string()).collect()
}

impl Cluster {
    /// Updates the gauges of a tree's stable frontier, and removes those of sealed origins.
    pub(in crate::cluster) fn show_stability(&self, tree: &Tree) {
        let gauges = self.0.metrics.gauges(
            "tidewire_stable_age_seconds",
            "How long the oldest write of an origin has been waiting to reach every site",
        );
        let labels = |origin: String| -> Labels {
            vec![("tree", tree.identity().tree.to_string()), ("origin", origin)]
        };
        let stable = stable_status(tree);
        for (origin, _) in tree.frontier().iter() {
            let name = tree.origin_name(origin);
            if !stable.contains_key(&name) {
                gauges.remove(&labels(name));
            }
        }
        for (origin, status) in stable {
            gauges.get_or_create(&labels(origin)).set(i64::try_from(status.age_seconds).unwrap_or(i64::MAX));
        }
    }
}
