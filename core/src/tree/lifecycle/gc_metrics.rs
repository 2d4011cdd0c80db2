//! [`GcMetrics`]: the outcomes of garbage collection passes, what limited them, and the interval between them.

crate::metrics! {
    /// The series of one tree's collector.
    pub(crate) struct GcMetrics by [tree] {
        /// Runs of the log collector, by outcome. Dry runs do not count. The outcome is `trimmed`, `unchanged` or
        /// `failed`.
        passes: Counter = "tidewire_gc_passes" by outcome,
        /// Runs of the log collector, by what prevented further trimming. The reason is `consumer` (a peer, site, sink
        /// or named reader), `snapshot`, `dead_letters`, `age` (`wal_retention`) or `none`.
        stops: Counter = "tidewire_gc_stops" by reason,
        /// Keys that this site has deleted because of evict_above. See docs/data/eviction.md.
        evicted: Counter = "tidewire_evicted_keys",
        /// Time from the last scheduled run of the log collector to the next. A snapshot or an exceeded limit can
        /// trigger an earlier run. 0 while the collector is off.
        interval: OptionalGauge = "tidewire_gc_interval_seconds",
    }
}
