//! The kinds of [`HealthProblem`](super::HealthProblem) that a site reports. Later versions add more.
//!
//! Select a problem with [`HealthProblem::is`](super::HealthProblem::is). The page `docs/reference/problems.md` lists the causes
//! of each kind. A notice about work in progress, such as [`RESEEDING`], degrades health while that work is stuck.

use super::ProblemKind;
use super::ProblemSeverity::{Degraded, Failing, Notice};

/// Declares each kind as a constant, and lists it in [`ALL`].
macro_rules! problem_kinds {
    ($($(#[$doc:meta])* $constant:ident = $name:literal, $severity:ident $(, $modifier:ident)?;)*) => {
        $(
            $(#[$doc])*
            pub const $constant: ProblemKind = ProblemKind::new($name, $severity)$(.$modifier())?;
        )*

        /// Every kind that this version reports.
        pub const ALL: &[ProblemKind] = &[$($constant),*];
    };
}

// A kind that blocks readiness must be reported by `Cluster::serving_problems`, which is all that a probe looks at
// apart from the sinks.
problem_kinds! {
    // The site as a whole

    /// The trees are being opened. Only in `/readyz`.
    STARTING = "starting", Notice, blocking_readiness;
    /// The node is shutting down.
    SHUTTING_DOWN = "shutting_down", Notice, blocking_readiness;
    /// The node does not trust its clock.
    CLOCK_DISTRUSTED = "clock_distrusted", Failing;
    /// The metadata store fails or hangs, so the clock cannot advance.
    CLOCK_NOT_STORED = "clock_not_stored", Failing;
    /// The clock of this site is the likely reason why links are refused.
    CLOCK_SKEWED = "clock_skewed", Notice, blocking_readiness;
    /// The process has reached `limits.max_memory_bytes`.
    MEMORY_FULL = "memory_full", Failing;
    /// A tree exceeds `evict_above`, and its keys cannot be evicted.
    EVICTION_BLOCKED = "eviction_blocked", Degraded;
    /// The data directory, or one of the site's files in it, was removed or replaced.
    FILES_LOST = "files_lost", Failing;
    /// The site has adopted trees without their metadata.
    METADATA_LOST = "metadata_lost", Degraded;
    /// An internal task has panicked.
    TASK_PANICKED = "task_panicked", Failing;
    /// A batch across trees cannot be finished.
    BATCH_STUCK = "batch_stuck", Failing;
    /// The latest backups have failed.
    BACKUPS_FAILING = "backups_failing", Degraded;
    /// The last reload could not apply everything.
    RELOAD_FAILED = "reload_failed", Degraded;
    /// A certificate has expired or expires soon.
    CERTIFICATE_EXPIRING = "certificate_expiring", Degraded;
    /// A certificate has a defect, or its changed files were refused.
    CERTIFICATE_UNUSABLE = "certificate_unusable", Degraded;
    /// The site was restored from a backup, and accepts no writes until it has caught up.
    RESTORING = "restoring", Degraded, blocking_readiness;
    /// A peer has later writes of the restored site, and no peer can send them back.
    RESTORE_BLOCKED = "restore_blocked", Notice;
    /// A new site has not caught up with a peer yet.
    CATCHING_UP = "catching_up", Notice, blocking_readiness;
    /// A new site waits for no peer any more, and is storing that it is ready.
    FINISHING_CATCH_UP = "finishing_catch_up", Notice, blocking_readiness;
    /// The site has stopped waiting for a peer that it has never caught up with.
    NEVER_CAUGHT_UP = "never_caught_up", Degraded;

    // Trees

    /// The tree's files are damaged, so it is not served. The site's other trees are.
    TREE_DAMAGED = "tree_damaged", Degraded;
    /// The log accepts no writes.
    LOG_FAILING = "log_failing", Failing;
    /// The disk is running out of space.
    DISK_LOW = "disk_low", Degraded;
    /// The log has lost its end while the site was not running, and no peer has returned those writes.
    LOG_SHORTENED = "log_shortened", Degraded;
    /// The log accepts writes, but completes none.
    WRITES_STALLED = "writes_stalled", Degraded;
    /// A snapshot is due and keeps failing.
    SNAPSHOTS_FAILING = "snapshots_failing", Degraded;
    /// Values cannot be read, because their file is damaged or missing.
    VALUES_DAMAGED = "values_damaged", Degraded;
    /// Value files cannot be written or cleaned.
    VALUE_FILES_FAILING = "value_files_failing", Degraded;
    /// A tree with values on disk refuses new values, because the disk is nearly full.
    VALUE_DISK_FULL = "value_disk_full", Degraded;
    /// The value files take more than their share of the files that the process may open.
    TOO_MANY_VALUE_FILES = "too_many_value_files", Degraded;
    /// The log stays above `wal_max_bytes`.
    LOG_TOO_LARGE = "log_too_large", Degraded;
    /// The log retains records that are older than `wal_retention`.
    LOG_TOO_OLD = "log_too_old", Degraded;
    /// The log is retained for a site that does not get the writes of a third.
    LOG_HELD = "log_held", Degraded;
    /// Memory is full, and deleted keys stay in it because the collector is off.
    TOMBSTONES_KEPT = "tombstones_kept", Degraded;
    /// The tree is waiting for a seed, or receiving one.
    RESEEDING = "reseeding", Notice, blocking_readiness;
    /// The tree may show parts of batches without the rest.
    PARTIALLY_SEEDED = "partially_seeded", Degraded;
    /// The site may show part of a batch whose rest can no longer arrive.
    BATCH_INCOMPLETE = "batch_incomplete", Degraded;
    /// The sender of a seed lacked values that no delete explains, or had dropped writes.
    SEED_LACKED_KEYS = "seed_lacked_keys", Degraded;
    /// A saga was committed twice, or committed although it was also aborted.
    SAGA_ENDED_TWICE = "saga_ended_twice", Degraded;
    /// A full site has freed values whose deadlines another site had extended, or a stream expired while in use here.
    EXPIRED_EARLY = "expired_early", Degraded;
    /// A seed has brought back values that are older than their deletes.
    DELETED_KEY_RETURNED = "deleted_key_returned", Degraded;
    /// Two sites have independently processed items as the home of one consumer.
    CONSUMER_RAN_TWICE = "consumer_ran_twice", Degraded;
    /// Keys outside the tree's new interest are being removed.
    DROPPING_KEYS = "dropping_keys", Notice;
    /// The configured interest is not applied, because no other site is known to have the keys that it would remove.
    INTEREST_NOT_APPLIED = "interest_not_applied", Degraded;
    /// Writes from other sites could not be applied.
    DEAD_LETTERS = "dead_letters", Degraded;
    /// The home of a tree accepts no writes, or cannot be reached.
    HOME_WAITING = "home_waiting", Degraded;
    /// A site lacks the `home` setting of a tree, or knows no home or another one.
    HOME_NOT_SHARED = "home_not_shared", Degraded;
    /// Within the last day, a tree was found to have had two homes at once.
    RIVAL_HOMES = "rival_homes", Degraded;
    /// The names of the sites behind relays cannot be stored.
    SITE_NAMES_NOT_STORED = "site_names_not_stored", Degraded;

    // Replication

    /// One end of a link refuses the other.
    LINK_REFUSED = "link_refused", Degraded;
    /// Edge sites of this hub report a problem, or have not applied a change.
    EDGE_SITES = "edge_sites", Degraded;
    /// A site with a valid certificate is calling, but is not a peer.
    UNKNOWN_CALLER = "unknown_caller", Notice;
    /// A link has pending records and delivers none.
    LINK_STALLED = "link_stalled", Degraded;
    /// Frames have lately been damaged, missing or out of order on a transport.
    FRAMES_DAMAGED = "frames_damaged", Degraded;
    /// A transport or a port of this node accepts no connections.
    LISTENER_FAILING = "listener_failing", Degraded, blocking_readiness;
    /// A transport cannot listen, because its medium is down.
    TRANSPORT_UNREACHABLE = "transport_unreachable", Degraded;
    /// The stored settings of a peer are not valid.
    PEER_INVALID = "peer_invalid", Degraded;
    /// Nothing has arrived from a mailbox peer within its `expect_every`.
    MAILBOX_SILENT = "mailbox_silent", Degraded;
    /// A mailbox has bundles for a tree that this site does not receive from the peer.
    BUNDLES_UNREAD = "bundles_unread", Degraded;
    /// Late bundles have writes that their sender has lost, and that can no longer be applied.
    BUNDLES_KEPT = "bundles_kept", Degraded;
    /// A peer knows an earlier log of the tree on this site, so the tree accepts no writes.
    LOG_RECREATED = "log_recreated", Degraded;
    /// A peer has writes of this site that the tree lacks, so it runs on an older copy of its data.
    LOG_WENT_BACK = "log_went_back", Degraded, blocking_readiness;
    /// Two processes are running as this site, and a peer refuses both, so the tree accepts no writes.
    SITE_DUPLICATE = "site_duplicate", Degraded;
    /// Writes are waiting for their dependencies, or for another tree of their batch.
    WRITES_HELD_BACK = "writes_held_back", Degraded;
    /// A peer has writes of a third site that this site lacks.
    WRITES_MISSING = "writes_missing", Degraded;
    /// The last scheduled comparison found differences.
    KEYS_DIFFER = "keys_differ", Degraded;
    /// Scheduled comparisons keep failing.
    COMPARISONS_FAILING = "comparisons_failing", Degraded;

    // Retirements

    /// The other sites have retired this site.
    RETIRED = "retired", Failing;
    /// This site does not follow the peer's decision to retire or readmit the origin.
    RETIREMENT_DISPUTED = "retirement_disputed", Degraded;
    /// The retirement of the origin waits for a peer or for the heir.
    RETIREMENT_STALLED = "retirement_stalled", Degraded;
    /// A step of a retirement, such as the handover to the heir, keeps failing.
    RETIREMENT_FAILING = "retirement_failing", Degraded;
    /// A remaining site lacks writes of the retired origin that the peer has.
    RETIRED_WRITES_MISSING = "retired_writes_missing", Degraded;
    /// This site lacks such writes and sealed the origin earlier, so it needs a seed from the peer.
    RETIRED_WRITES_NEED_SEED = "retired_writes_need_seed", Degraded;
    /// The peer has such writes, but cannot forward them because it holds only some keys. Or it has parts of batches from a
    /// seed, and no site has the rest.
    RETIRED_WRITES_UNAVAILABLE = "retired_writes_unavailable", Degraded;

    // Sinks and sources

    /// A sink is backing off, stalled or stopped, or cannot start. Or its record of possible losses cannot be stored or shared.
    SINK_FAILING = "sink_failing", Degraded, blocking_readiness;
    /// A sink has halted.
    SINK_HALTED = "sink_halted", Degraded, blocking_readiness;
    /// A running or paused sink has pending records and delivers none.
    SINK_STALLED = "sink_stalled", Degraded;
    /// The destination of a running sink does not respond.
    SINK_UNRESPONSIVE = "sink_unresponsive", Degraded;
    /// A sink is behind because its destination throttles it or lacks replicas.
    SINK_SLOWED = "sink_slowed", Degraded;
    /// A sink is waiting for writes or reports of other sites.
    SINK_WAITING = "sink_waiting", Degraded;
    /// The owner of a sink is unreachable or unknown.
    SINK_OWNER_UNREACHABLE = "sink_owner_unreachable", Degraded;
    /// The owner of a sink with `failover_after` is silent, but this standby must not take over.
    SINK_FAILOVER_BLOCKED = "sink_failover_blocked", Degraded;
    /// Fewer sites remain than the sink's `min_replicas`.
    SINK_LACKS_REPLICAS = "sink_lacks_replicas", Degraded;
    /// After a change of the sink's owner, the destination may differ from the tree.
    SINK_MAY_DIFFER = "sink_may_differ", Degraded;
    /// The destination has rejected records.
    SINK_DEAD_LETTERS = "sink_dead_letters", Degraded;
    /// The destination lacks keys under a prefix that was added later, or may have missed deletes.
    SINK_INCOMPLETE = "sink_incomplete", Degraded;
    /// A sink may not read its destination, so it can miss losses there.
    SINK_CANNOT_READ = "sink_cannot_read", Notice;
    /// A loss cannot be ruled out, because a check cannot run or cannot tell whether a removal was intended.
    LOSS_CHECK_UNAVAILABLE = "loss_check_unavailable", Notice;
    /// A deadline was set in a way that does not merge with concurrent writes on other sites.
    DEADLINE_NOT_MERGED = "deadline_not_merged", Notice;
    /// This site has dropped dead letters, so it may differ from its peers.
    WRITES_DROPPED = "writes_dropped", Notice;
    /// The store has standbys, but does not wait for them, so a failover can lose acknowledged writes.
    STORE_NOT_SYNCHRONOUS = "store_not_synchronous", Notice;
    /// An observer has panicked, and is no longer called.
    OBSERVER_PANICKED = "observer_panicked", Degraded;
    /// A sink has lately delivered a write that is older than one of its resolved marks.
    SINK_LATE_WRITES = "sink_late_writes", Degraded;
    /// A source is failing, paused or waiting.
    SOURCE_STALLED = "source_stalled", Degraded;
    /// A source has halted.
    SOURCE_HALTED = "source_halted", Degraded;
    /// A source has found that its tree differs from the system that it reads.
    SOURCE_DIVERGED = "source_diverged", Degraded;
    /// A source has discarded rows that were gone before it could store them, or has skipped invalid messages.
    SOURCE_DISCARDED_ROWS = "source_discarded_rows", Notice;

    // Streams and consumers

    /// A stream accepts no appends, because its home is sealed.
    STREAM_HOME_SEALED = "stream_home_sealed", Degraded;
    /// An interrupted `load` has left a stream without some of its items.
    STREAM_PARTLY_LOADED = "stream_partly_loaded", Degraded;
    /// Acknowledged items are no longer part of a stream.
    STREAM_ROLLED_BACK = "stream_rolled_back", Degraded;
    /// A key stream stops at a missing key.
    STREAM_KEY_MISSING = "stream_key_missing", Degraded;
    /// An item of a key stream was written again after readers could have passed it, or two homes added to a Redis stream.
    STREAM_KEY_OVERWRITTEN = "stream_key_overwritten", Degraded;
    /// A reader or consumer on this site could not renew a stream's time to live, so the stream can expire early.
    STREAM_NOT_RENEWED = "stream_not_renewed", Degraded;
    /// A stream rule cannot be applied.
    STREAM_RULE_FAILING = "stream_rule_failing", Degraded;
    /// `trim_consumed` is waiting for the confirmation of a site.
    STREAM_TRIM_STALLED = "stream_trim_stalled", Degraded;
    /// A consumer is paused.
    CONSUMER_PAUSED = "consumer_paused", Degraded;
    /// The workers of a consumer complete no item.
    CONSUMER_STALLED = "consumer_stalled", Degraded;
    /// A consumer's home is unreachable or too old for it, or its background work keeps failing.
    CONSUMER_FAILING = "consumer_failing", Degraded;
    /// A consumer has pending items, but its home is sealed.
    CONSUMER_HOME_SEALED = "consumer_home_sealed", Degraded;
    /// An item has failed five times in a consumer that retries forever.
    CONSUMER_ITEM_FAILING = "consumer_item_failing", Degraded;
    /// A consumer that retries forever has lost its position in a stream.
    CONSUMER_POSITION_LOST = "consumer_position_lost", Degraded;
    /// A webhook subscription has failed five times in a row, or this site cannot send it.
    WEBHOOK_FAILING = "webhook_failing", Degraded;

    // The Redis port

    /// Redis clients have failed to reach the home of their tree within the last minute.
    REDIS_HOME_UNAVAILABLE = "redis_home_unavailable", Degraded;
    /// A Redis script has exceeded a limit within the last ten minutes, and wrote nothing.
    REDIS_SCRIPT_STOPPED = "redis_script_stopped", Degraded;
    /// Redis clients have subscribed to keyspace events, which are off.
    KEYSPACE_EVENTS_OFF = "keyspace_events_off", Notice;

    // Nodes of a site in a store

    /// The owner has not renewed its lease.
    LEASE_EXPIRED = "lease_expired", Failing;
    /// The node has handed the site over, or has lost it.
    OWNERSHIP_ENDED = "ownership_ended", Failing;
    /// This node cannot take over.
    TAKEOVER_FAILING = "takeover_failing", Failing;
    /// Requests to the store are failing, but the lease is still valid.
    STORE_FAILING = "store_failing", Degraded;
    /// The store has lost objects, which the owner is storing again.
    STORE_LOST_OBJECTS = "store_lost_objects", Degraded;
    /// Checkpoints are failing, so the journal grows.
    CHECKPOINTS_FAILING = "checkpoints_failing", Degraded;
    /// A standby cannot take over.
    STANDBY_FAILING = "standby_failing", Degraded;
    /// A standby runs another version than the owner.
    STANDBY_VERSION_DIFFERS = "standby_version_differs", Notice;
    /// The settings of a standby differ from the owner's.
    STANDBY_SETTINGS_DIFFER = "standby_settings_differ", Degraded;
    /// A node's disk, clock or trees make it unfit to own the site.
    NODE_UNFIT = "node_unfit", Degraded;
    /// Two nodes have the same `site.node` or `site.url`.
    NODE_DUPLICATE = "node_duplicate", Degraded;
    /// A cluster in `site.clusters` does not exist.
    CLUSTER_MISSING = "cluster_missing", Degraded;
    /// The node took over with different settings, and a change is waiting for SIGHUP.
    CHANGE_POSTPONED = "change_postponed", Degraded;
    /// The node is taking over, or is a standby that was asked for `/readyz?owner`. Only in `/readyz`.
    NOT_OWNER = "not_owner", Notice, blocking_readiness;
    /// A standby cannot reach the owner, or the owner is not ready. Only in `/readyz`.
    OWNER_UNAVAILABLE = "owner_unavailable", Notice, blocking_readiness;
}
