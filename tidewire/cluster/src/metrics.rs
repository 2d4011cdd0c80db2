//! The metrics that the site itself measures. Most are updated before each scrape.

tidewire_core::metrics! {
    /// The series of the whole site. Each appears when it is first used.
    pub(crate) struct SiteSeries by [] {
        /// 1 for the site's health, and 0 for the other states. The states are `ok`, `degraded` and `failing`. See
        /// docs/reference/monitoring.md#health.
        health: Gauge = "tidewire_health" by state,
        /// Current health problems of a kind. See docs/reference/monitoring.md#problems.
        problems: Gauge = "tidewire_problems" by kind,
        /// 1 if the other sites have retired this site. On those sites, all series about it disappear, except for its
        /// dead letters. See docs/operate/runbook.md#retiring-a-site.
        retired: OptionalGauge = "tidewire_retired",
        /// Work that the shutdowns of this site could not finish. It continues across restarts. The kind is `requests`,
        /// `connections`, `uncommitted_records`, `unsent_records` or `undelivered_changes`. See
        /// docs/operate/running.md#signals-and-stopping.
        abandoned: Counter = "tidewire_shutdown_abandoned" by kind,
        /// Frames that arrived damaged, repeated or out of order, at either end of a link. The transport is `grpc`, the
        /// name of a configured one, or `custom` for that of an embedding program.
        damaged_frames: Counter = "tidewire_damaged_frames" by transport,
        /// Connections not admitted as a peer, across all transports. The replication port allows 64 such connections
        /// and closes one to make room.
        unknown_connections: OptionalGauge = "tidewire_unknown_connections",
        /// Open connections to the Redis port. The status shows them as `listen.redis_connections`.
        redis_connections: OptionalGauge = "tidewire_redis_connections",
    }

    /// The series of a hub about all its edge sites.
    pub(crate) struct EdgeSeries by [] {
        /// Edge sites in a state. The states are `connected`, `away`, `overdue`, `paused` and `sealed`. With more than 100
        /// edge sites, they and their trees have no series of their own.
        sites: Gauge = "tidewire_edge_sites" by state,
        /// Edge sites that have not applied new settings or a renewed certificate yet.
        pending: Gauge = "tidewire_edge_sites_pending",
        /// Seconds until the first certificate of an edge site expires.
        certificate_seconds: OptionalGauge = "tidewire_edge_certificate_expires_seconds",
    }

    /// The series of a site's disk.
    pub(crate) struct DiskSeries by [] {
        /// Free space on the disk that holds `data_dir`, measured at least every 5 seconds.
        free: OptionalGauge = "tidewire_disk_free_bytes",
        /// Free space below which writes of values are refused, so that there is room to trim the log.
        reserved: OptionalGauge = "tidewire_disk_reserved_bytes",
    }

    /// The series of a site that has a memory limit.
    pub(crate) struct MemorySeries by [] {
        /// Memory used by the process.
        used: Gauge = "tidewire_memory_bytes",
        /// Memory use at which writes of values are refused. This is `limits.max_memory_bytes`. Such writes fail with
        /// 503.
        limit: Gauge = "tidewire_memory_limit_bytes",
    }

    /// The series of one use of certificates.
    pub(crate) struct CertificateSeries by [use, tree, sink] {
        /// Seconds until the first certificate of a use expires; without labels, the use is replication. That series is
        /// present only with `[tls]`. See docs/operate/certificates.md#expiry.
        seconds_left: Gauge = "tidewire_certificate_expires_seconds",
    }

    /// The series of a tree's writes and readers.
    pub(crate) struct TreeSeries by [tree] {
        /// How full the write buffer is. It ranges from 0 to 100. See docs/operate/running.md#back-pressure.
        saturation: Gauge = "tidewire_wal_saturation_percent",
        /// Writes waiting to enter the write buffer.
        waiting_writers: Gauge = "tidewire_wal_waiting_writers",
        /// Records that can never be applied, parked as dead letters.
        dead_letters: Gauge = "tidewire_dead_letters" by origin,
        /// Named readers that expired after being idle for their time to live. See
        /// docs/reference/http.md#named-readers.
        readers_fell_off: Counter = "tidewire_readers_fell_off",
    }

    /// The extent of a log, compared with its limits.
    pub(crate) struct RetentionSeries by [tree] {
        /// Records from the oldest retained one to the head of the log.
        records: Gauge = "tidewire_wal_retained_records",
        /// Age of the oldest record that the log retains.
        seconds: Gauge = "tidewire_wal_retained_seconds",
        /// Time for which the log has exceeded wal_max_bytes (size) or wal_retention (age), or 0. For `age`, only whole
        /// segments count.
        exceeded: Gauge = "tidewire_wal_limit_exceeded_seconds" by kind,
    }

    /// The series of a tree's values.
    pub(crate) struct ValueSeries by [tree] {
        /// Keys, values and references in memory. The overhead of each key does not count.
        memory_bytes: Gauge = "tidewire_tree_memory_bytes",
        /// Values in memory that can move to disk. Without `values = "disk"`, these are the values that could move. See
        /// docs/data/values-on-disk.md.
        buffered_bytes: Gauge = "tidewire_value_buffered_bytes",
        /// Size of the value files.
        file_bytes: Gauge = "tidewire_value_disk_bytes",
        /// Unused bytes in value files.
        reclaimable_bytes: Gauge = "tidewire_value_reclaimable_bytes",
        /// Open value files. Each uses a file descriptor.
        files: Gauge = "tidewire_value_files",
        /// Values that are known to be unreadable.
        damaged_values: Gauge = "tidewire_values_damaged",
        /// Bytes moved from memory to value files.
        spilled_bytes: Counter = "tidewire_value_spilled_bytes",
        /// Bytes copied between value files. Copying reclaims space.
        cleaned_bytes: Counter = "tidewire_value_cleaned_bytes",
    }

    /// How far an origin's frontier is behind the local clock, and how far it is expected to be.
    pub(crate) struct FreshnessSeries by [tree, origin] {
        /// Age, by the local clock, of the timestamp up to which all writes of an origin are applied here. A sealed
        /// origin has no age.
        age: Gauge = "tidewire_frontier_age_seconds",
        /// The expect_every of the mailbox that brings the writes of an origin, or 0 for a live link. For an origin
        /// that is not a peer, it is the longest of all mailboxes, including those of other sites.
        expected: Gauge = "tidewire_frontier_expect_every_seconds",
    }

    /// The series of an origin's stable frontier.
    pub(crate) struct StabilitySeries by [tree, origin] {
        /// How long the oldest write of an origin has been waiting to reach every site. It is 0 if every site has all
        /// of them. See docs/operate/peers.md#the-stable-frontier.
        age: Gauge = "tidewire_stable_age_seconds",
        /// How long the oldest write of an origin has been waiting to reach the sites that receive its writes. Like
        /// `tidewire_stable_age_seconds`, but counts only the sites that have reported hearing from the origin, and
        /// disconnected peers that the tree is sent to. Alert on this one, because it does not rise for writes that are
        /// not meant to reach a site.
        unconfirmed_age: Gauge = "tidewire_unconfirmed_age_seconds",
    }

    /// The series of a scheduled comparison.
    pub(crate) struct ComparisonSeries by [tree, peer] {
        /// Keys that differed from a peer in the last comparison. See
        /// docs/operate/peers.md#scheduled-comparisons.
        differences: Gauge = "tidewire_differences",
        /// Time since a tree was last compared with a peer, or since that was scheduled. Without `verify_every`, a peer
        /// has these series only while its last comparison has a result.
        age: Gauge = "tidewire_last_verified_seconds",
        /// The interval between two comparisons of a tree with a peer.
        interval: Gauge = "tidewire_verify_interval_seconds",
    }
}

#[cfg(feature = "server")]
tidewire_core::metrics! {
    /// The series of a site that has a place for backups.
    pub(crate) struct BackupSeries by [] {
        /// Time since the last complete backup began. Backups of any name count. It continues across restarts and
        /// takeovers. Before the first backup, it counts from the start of the site, or from the start before the first
        /// failed attempt.
        age: Gauge = "tidewire_backup_age_seconds",
        /// 1 if the last attempt at a backup failed. It keeps its value across restarts and takeovers.
        failing: Gauge = "tidewire_backup_failing",
    }
}
