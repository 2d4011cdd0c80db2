//! Keeps the gauges of a tree correct when the link or sink that normally updates them is gone.

use std::collections::BTreeMap;

use tidewire_core::cursors::SINK;
use tidewire_core::id::{SinkName, TreeName};
use tidewire_core::metrics::Labels;
use tidewire_core::tree::Tree;

use crate::cluster::handle::Cluster;

const DEAD_LETTERS: &str = "tidewire_dead_letters";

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
    /// Updates the gauges of a tree's write buffer.
    pub(in crate::cluster) fn show_saturation(&self, tree: &Tree) {
        let (saturation, labels) = (tree.saturation(), vec![("tree", tree.identity().tree.to_string())]);
        let metrics = &self.0.metrics;
        // Gauge by tree. It ranges from 0 to 100. See docs/operate/running.md#back-pressure.
        let percent = metrics.gauges("tidewire_wal_saturation_percent", "How full the write buffer is");
        percent.get_or_create(&labels).set(saturation.percent.into());
        // Gauge by tree.
        let waiting =
            metrics.gauges("tidewire_wal_waiting_writers", "Writes waiting to enter the write buffer");
        waiting.get_or_create(&labels).set(i64::try_from(saturation.waiting_writers).unwrap_or(i64::MAX));
    }

    /// Updates the gauges of a tree's dead letters, including those from origins without a link.
    pub(in crate::cluster) fn show_dead_letters(&self, tree: &Tree) {
        let gauges = self.0.metrics.gauges(DEAD_LETTERS, "Records that are stored as dead letters");
        for (origin, count) in all_origins(tree) {
            gauges
                .get_or_create(&labels(tree, "origin", &origin))
                .set(i64::try_from(count).unwrap_or(i64::MAX));
        }
    }

    /// Removes the buffer gauges of a sink that no longer exists.
    pub(in crate::cluster) fn forget_sink_gauges(&self, tree: &TreeName, sink: &SinkName) {
        self.0.buffers.forget(tree.as_str(), &format!("{SINK}{sink}"));
    }
}
