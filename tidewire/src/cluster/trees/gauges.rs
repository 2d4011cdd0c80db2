//! Keeps the gauges of a tree correct when the link or sink that normally updates them is gone.

use std::collections::BTreeMap;

use tidewire_core::cursors::SINK;
use tidewire_core::id::{SinkName, TreeName};
use tidewire_core::metrics::Labels;
use tidewire_core::tree::Tree;

use crate::cluster::handle::Cluster;

const DEAD_LETTERS: &str = "tidewire_dead_letters";
/// The gauges with the labels `tree` and `origin`.
const BY_ORIGIN: [&str; 4] =
    [DEAD_LETTERS, "tidewire_held_bytes", "tidewire_frontier_hlc_ms", "tidewire_frontier_age_seconds"];
/// The gauges of an incoming link with the labels `tree` and `peer`.
const BY_PEER: [&str; 3] =
    ["tidewire_receive_lag_entries", "tidewire_receive_lag_bytes", "tidewire_receive_lag_seconds"];

/// Counts the dead letters of a tree by the name of their origin.
pub(in crate::cluster) fn dead_letters_by_origin(tree: &Tree) -> BTreeMap<String, u64> {
    let mut counts = BTreeMap::new();
    for letter in tree.dead_letters() {
        *counts.entry(tree.origin_name(letter.origin)).or_default() += 1;
    }
    counts
}

/// Like [`dead_letters_by_origin`], but also lists the other sites whose writes the tree has, with a count of zero.
fn all_origins(tree: &Tree) -> BTreeMap<String, u64> {
    let mut counts = dead_letters_by_origin(tree);
    for (origin, _) in tree.frontier().iter().filter(|(origin, _)| *origin != tree.identity().origin()) {
        counts.entry(tree.origin_name(origin)).or_default();
    }
    counts
}

fn labels(tree: &Tree, role: &'static str, site: &str) -> Labels {
    vec![("tree", tree.identity().tree.to_string()), (role, site.to_owned())]
}

impl Cluster {
    /// Updates the gauges of a tree's dead letters, including those from origins without a link.
    pub(in crate::cluster) fn show_dead_letters(&self, tree: &Tree) {
        let gauges = self.0.metrics.gauges(DEAD_LETTERS, "Records that are stored as dead letters");
        for (origin, count) in all_origins(tree) {
            gauges
                .get_or_create(&labels(tree, "origin", &origin))
                .set(i64::try_from(count).unwrap_or(i64::MAX));
        }
    }

    /// Removes the gauges that a deleted tree has for each site, which would otherwise keep their last values.
    pub(super) fn forget_site_gauges(&self, tree: &Tree) {
        // This registers the family with its help text, if no metrics have been requested yet.
        self.show_stability(tree);
        let peers = self.peers().into_iter().map(|peer| peer.id);
        for site in all_origins(tree).into_keys().chain(peers).chain([self.id().to_string()]) {
            let (origin, mut link) = (labels(tree, "origin", &site), labels(tree, "peer", &site));
            self.remove_series(&BY_ORIGIN, &origin);
            self.remove_series(&super::stability::AGE_GAUGES, &origin);
            self.remove_series(&BY_PEER, &link);
            link.push(("direction", "receive".to_owned()));
            self.remove_series(&["tidewire_link_paused"], &link);
        }
    }

    fn remove_series(&self, gauges: &[&str], labels: &Labels) {
        for name in gauges {
            // These families were registered with their help texts when the site opened.
            self.0.metrics.gauges(name, "").remove(labels);
        }
    }

    /// Removes the buffer gauges of a sink that no longer exists.
    pub(in crate::cluster) fn forget_sink_gauges(&self, tree: &TreeName, sink: &SinkName) {
        self.0.buffers.forget(tree.as_str(), &format!("{SINK}{sink}"));
    }
}
