//! Keeps the gauges of a tree correct when the link or sink that normally updates them is gone.

use std::collections::BTreeMap;

use tidewire_core::cursors::SINK;
use tidewire_core::id::{SinkName, TreeName};
use tidewire_core::tree::Tree;

use crate::cluster::handle::Cluster;
use crate::metrics::TreeSeries;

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

impl Cluster {
    /// Updates the gauges of a tree's write buffer.
    pub(in crate::cluster) fn show_saturation(&self, tree: &Tree) {
        let saturation = tree.saturation();
        let series = TreeSeries::new(&self.0.context.metrics, [tree.identity().tree.as_str()]);
        series.saturation.set(saturation.percent);
        series.waiting_writers.set(saturation.waiting_writers);
    }

    /// Updates the gauges of a tree's dead letters, including those from origins without a link.
    pub(in crate::cluster) fn show_dead_letters(&self, tree: &Tree) {
        let series = TreeSeries::new(&self.0.context.metrics, [tree.identity().tree.as_str()]);
        for (origin, count) in all_origins(tree) {
            series.dead_letters.with(&origin).set(count);
        }
    }

    /// Removes the buffer gauges of a sink that no longer exists.
    pub(in crate::cluster) fn forget_sink_gauges(&self, tree: &TreeName, sink: &SinkName) {
        self.0.context.buffers.forget(tree.as_str(), &format!("{SINK}{sink}"));
    }
}
