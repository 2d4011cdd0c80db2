//! [`StreamMetrics`]: the metrics of streams, labelled by tree and never by path.

use prometheus_client::metrics::counter::Counter;
use prometheus_client::metrics::family::Family;
use prometheus_client::metrics::gauge::Gauge;

use super::append::Appended;
use crate::error::{Error, ErrorKind};
use crate::id::TreeName;
use crate::metrics::{Labels, Metrics};

/// The reasons whose series of refused appends exist from the start.
const REASONS: [&str; 13] = [
    "behind",
    "busy",
    "closed",
    "conflict",
    "fell_off",
    "fenced",
    "gap",
    "invalid",
    "missing",
    "outcome_unknown",
    "too_large",
    "type",
    "unavailable",
];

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
            // Counter by tree. It covers the streams whose home is this site, including appends that other sites
            // forwarded. See docs/data/streams.md.
            appended: metrics
                .counters("tidewire_stream_appended_items", "Items appended to streams on this site"),
            // Counter by tree, reason. Reasons include `busy` (`streams.max_bytes` is exceeded), `closed`, and
            // `unavailable` (the home cannot be reached). A forwarded append is counted on the site that forwarded it.
            refused: metrics
                .counters("tidewire_stream_refused_appends", "Appends to streams that were refused"),
            // Gauge by tree.
            bytes: metrics
                .gauges("tidewire_stream_bytes", "Bytes of keys and values that streams keep in memory"),
            // Gauge by tree.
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
        let gauges = StreamGauges {
            tree: tree.to_string(),
            appended: self.appended.get_or_create(&labels).clone(),
            refused: self.refused.clone(),
            bytes: self.bytes.get_or_create(&labels).clone(),
            followers: self.followers.get_or_create(&labels).clone(),
        };
        for reason in REASONS {
            gauges.count_refusals(reason, 0);
        }
        gauges
    }
}

impl StreamGauges {
    /// Counts an append if it was refused.
    pub(super) fn count_if_refused(&self, outcome: Result<&Appended, &Error>) {
        let reason = match outcome {
            Ok(Appended::Done(_) | Appended::Repeated { .. } | Appended::Exists) => return,
            Ok(Appended::Closed(_)) => "closed",
            Ok(Appended::Fenced(_)) => "fenced",
            Ok(Appended::Gap { .. }) => "gap",
            Ok(Appended::Behind) => "behind",
            Ok(Appended::OtherType) => "type",
            Ok(Appended::Missing) => "missing",
            Err(error) if error.kind() == ErrorKind::NotFound => "missing",
            Err(error) => error.name(),
        };
        self.count_refusals(reason, 1);
    }

    fn count_refusals(&self, reason: &str, count: u64) {
        let labels = vec![("tree", self.tree.clone()), ("reason", reason.to_owned())];
        self.refused.get_or_create(&labels).inc_by(count);
    }
}
