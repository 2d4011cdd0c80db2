//! [`StreamGauges`]: the metrics of streams, labelled by tree and never by path.

use super::append::Appended;
use crate::error::{Error, ErrorKind};
use crate::id::TreeName;
use crate::metrics::Metrics;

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

crate::metrics! {
    /// The stream metrics of one tree.
    pub(in crate::tree) struct StreamGauges by [tree] {
        /// Items appended to streams on this site. It covers the streams whose home is this site, including appends
        /// that other sites forwarded. See docs/data/streams.md.
        appended: Counter = "tidewire_stream_appended_items",
        /// Appends to streams that were refused. Reasons include `busy` (`streams.max_bytes` is exceeded), `closed`,
        /// and `unavailable` (the home cannot be reached). A forwarded append is counted on the site that forwarded it.
        refused: Counter = "tidewire_stream_refused_appends" by reason,
        /// Bytes of keys and values that streams keep in memory.
        bytes: Gauge = "tidewire_stream_bytes",
        /// Open readers of streams.
        followers: Gauge = "tidewire_stream_followers",
    }
}

impl StreamGauges {
    /// Returns the metrics of a tree whose streams currently use `kept` bytes.
    pub(in crate::tree) fn of(metrics: &Metrics, tree: &TreeName, kept: u64) -> Self {
        let gauges = Self::new(metrics, [tree.as_str()]);
        gauges.bytes.set(kept);
        for reason in REASONS {
            gauges.refused.with(reason);
        }
        gauges
    }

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
        self.refused.with(reason).inc();
    }
}
