//! [`StreamMetrics`]: the metrics of streams, labelled by tree and never by path.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;

use super::append::Appended;
use crate::error::Error;
use crate::id::TreeName;
use crate::metrics::{Labels, Metrics};

/// The metric families that all trees of a site share.
#[derive(Clone, Debug)]
pub(in crate::tree) struct StreamMetrics {
    appended: Family<Labels, Counter>,
    refused: Family<Labels, Counter>,
    bytes: Family<Labels, Gauge>,
    followers: Family<Labels, Gauge>,
}

/// The stream metrics of one tree.
#[derive(Debug)]
pub(in crate::tree) struct StreamGauges {
    tree: String,
    pub(super) appended: Counter,
    refused: Family<Labels, Counter>,
    /// The total size of all streams, in bytes.
    pub(super) bytes: Gauge,
    pub(super) followers: Gauge,
}

impl StreamMetrics {
    pub(in crate::tree) fn new(metrics: &Metrics) -> Self {
        Self {
            appended: metrics
                .counters("tidewire_stream_appended_items", "Items appended to streams on this site"),
            refused: metrics
                .counters("tidewire_stream_refused_appends", "Appends to streams that were refused"),
            bytes: metrics
                .gauges("tidewire_stream_bytes", "Bytes of keys and values that streams keep in memory"),
            followers: metrics.gauges("tidewire_stream_followers", "Open readers of streams"),
        }
    }

    pub(in crate::tree) fn gauges(&self) -> [&Family<Labels, Gauge>; 2] {
        [&self.bytes, &self.followers]
    }

    /// Returns the metrics of a tree whose streams currently use `kept` bytes.
    pub(in crate::tree) fn of(&self, tree: &TreeName, kept: u64) -> StreamGauges {
        let labels = vec![("tree", tree.to_string())];
        self.bytes.get_or_create(&labels).set(i64::try_from(kept).unwrap_or(i64::MAX));
        StreamGauges {
            tree: tree.to_string(),
            appended: self.appended.get_or_create(&labels).clone(),
            refused: self.refused.clone(),
            bytes: self.bytes.get_or_create(&labels).clone(),
            followers: self.followers.get_or_create(&labels).clone(),
        }
    }
}

impl StreamGauges {
    /// Counts an append.
    pub(super) fn note(&self, items: usize, done: &Result<Appended, Error>) {
        let reason = match done {
            Ok(Appended::Done(_)) => {
                self.appended.inc_by(items as u64);
                return;
            }
            Ok(Appended::Repeated { .. } | Appended::Exists) => return,
            Ok(Appended::Closed(_)) => "closed",
            Ok(Appended::Fenced(_)) => "fenced",
            Ok(Appended::Gap { .. }) => "gap",
            Ok(Appended::Behind) => "behind",
            Ok(Appended::OtherType) => "type",
            Ok(Appended::Missing) => "missing",
            Err(error) => error.name(),
        };
        let labels = vec![("tree", self.tree.clone()), ("reason", reason.to_owned())];
        self.refused.get_or_create(&labels).inc();
    }
}
