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

/// The names of the gauges that [`Cluster::show_stability`] sets for each origin.
const AGE_GAUGES: [&str; 2] = [
    // Gauge by tree, origin. How long the origin's oldest write that is not stable has been waiting. It is 0 if every
    // site has all of them. See docs/operate/peers.md#the-stable-frontier.
    "tidewire_stable_age_seconds",
    // Gauge by tree, origin. Like `tidewire_stable_age_seconds`, but counts only the sites that have reported hearing
    // from the origin, and disconnected peers that the tree is sent to. Alert on this one, because it does not rise for
    // writes that are not meant to reach a site.
    "tidewire_unconfirmed_age_seconds",
];

impl Cluster {
    /// Updates the gauges of a tree's stable frontier, and removes those of sealed origins.
    pub(in crate::cluster) fn show_stability(&self, tree: &Tree) {
        let stable = self.0.metrics.gauges(
            AGE_GAUGES[0],
            "How long the oldest write of an origin has been waiting to reach every site",
        );
        let unconfirmed = self.0.metrics.gauges(
            AGE_GAUGES[1],
            "How long the oldest write of an origin has been waiting to reach the sites that receive its writes",
        );
        let labels = |origin: String| -> Labels {
            vec![("tree", tree.identity().tree.to_string()), ("origin", origin)]
        };
        let origins = tree.stability();
        for (origin, _) in tree.frontier().iter() {
            let name = tree.origin_name(origin);
            if origins.iter().all(|shown| shown.origin != name) {
                let labels = labels(name);
                stable.remove(&labels);
                unconfirmed.remove(&labels);
            }
        }
        for origin in origins {
            let labels = labels(origin.origin);
            for (gauges, age) in [(&stable, origin.age), (&unconfirmed, origin.unconfirmed_age)] {
                gauges.get_or_create(&labels).set(i64::try_from(age.as_secs()).unwrap_or(i64::MAX));
            }
        }
    }
}
