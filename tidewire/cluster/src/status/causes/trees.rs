//! The causes of problems with a tree's log, values, seeds and home.

use std::time::Duration;

use tidewire_core::health::{Ending, causes, problem_kinds as kinds};

causes! {
    /// One tree's files are damaged. See `docs/operate/runbook.md#files-are-damaged`.
    DAMAGED = "tree.damaged", TREE_DAMAGED {
        message: "{error}",
        remedy: "the tree is not served, its sinks, sources and batches wait, and backups fail. To reseed it from a peer, stop \
            the node, move {dir} out of the data directory, and start once with `--rejoin`. Without a peer, stop the node and \
            restore that directory. If a segment is damaged, and not missing, you can instead keep the writes before the damage \
            with `tidewire wal repair --cut {dir}`. To give the tree up, remove any entry for it from the configuration, send \
            SIGHUP and run `tidewire trees delete {tree} --force`",
    }
    /// A tree's stored settings are unreadable.
    SETTINGS_UNREADABLE = "tree.settings_unreadable", TREE_DAMAGED {
        message: "tree {tree} was not opened, because its stored settings cannot be read",
        remedy: "if a newer release wrote them, run that release; otherwise run `tidewire trees create {tree}` with its earlier \
            settings, which keeps its data, or give it up with `tidewire trees delete {tree} --force`",
    }
    /// The log accepts no writes, usually because its disk is full or failing. The node retries, and reads work.
    LOG_FAILING = "log.failing", LOG_FAILING {
        explains: &[kinds::STREAM_RULE_FAILING, kinds::STREAM_TRIM_STALLED],
        message: "tree {tree}: {error}",
        remedy: "check the disk or the store that holds the log",
    }
    /// No write has completed for 30 seconds.
    WRITES_STALLED = "log.stalled", WRITES_STALLED {
        message: "tree {tree}: no write has succeeded for {seconds} s: {error}",
        remedy: "check the disk that holds the log and, with [site], the speed of the store",
    }
    /// Without snapshots, the log keeps growing.
    SNAPSHOTS_FAILING = "log.snapshots_failing", SNAPSHOTS_FAILING {
        message: "tree {tree}: snapshots have been failing for {seconds} s, so the log keeps growing: {error}",
        remedy: "fix the cause, and the node retries automatically",
    }
    /// The log exceeds `wal_max_bytes`. See `docs/operate/retention.md`.
    LOG_TOO_LARGE = "log.too_large", LOG_TOO_LARGE {
        message: "{size}",
        remedy: "run `tidewire gc {tree}` to trim it now and to see what holds it",
    }
    /// The log exceeds `wal_max_bytes`.
    LARGE_LOG_UNCOLLECTED = "log.too_large_without_collector", LOG_TOO_LARGE {
        message: "{size}",
        remedy: "the collector is off (gc_interval = 0s), so run `tidewire gc {tree}`",
    }
    /// Records beyond `wal_retention` should have been trimmed ten minutes ago. See `docs/operate/retention.md`.
    LOG_TOO_OLD = "log.too_old", LOG_TOO_OLD {
        message: "tree {tree}: its log retains records that are {seconds} s old, more than wal_retention = {limit}",
        remedy: "run `tidewire gc {tree}` to trim it now and to see what holds it",
    }
    /// The log exceeds `wal_retention`.
    OLD_LOG_UNCOLLECTED = "log.too_old_without_collector", LOG_TOO_OLD {
        message: LOG_TOO_OLD.message,
        remedy: "the collector is off (gc_interval = 0s), so run `tidewire gc {tree}`",
    }
    /// Memory is full, and deleted keys are not freed.
    TOMBSTONES_KEPT = "memory.tombstones_kept", TOMBSTONES_KEPT {
        message: "tree {tree}: deleted and expired keys stay in memory",
        remedy: "the collector is off (gc_interval = 0s), so run `tidewire gc {tree}`",
    }
    /// The log retains a third site's writes for a peer that has not confirmed them. See `docs/operate/retention.md`.
    LOG_HELD = "log.held", LOG_HELD {
        message: "tree {tree}: {peer} has confirmed no writes of {origin} for {seconds} s, so {bytes} bytes of the log are \
            retained for it",
        remedy: "run `tidewire status` on {peer} to see why, run `tidewire peers retire {peer}` if it is lost, or set \
            wal_retention if it is not meant to get them",
    }
    /// The values in a damaged or missing file cannot be read. See `docs/data/values-on-disk.md`.
    VALUES_DAMAGED = "values.damaged", VALUES_DAMAGED {
        message: "tree {tree} cannot read {count} of its values; damaged or missing: {files}",
        remedy: "run `tidewire verify {tree} --peer PEER --repair`; without a peer, restore a backup, or overwrite or delete the \
            keys",
    }
    /// Value files cannot be written or cleaned.
    VALUE_FILES_FAILING = "values.files_failing", VALUE_FILES_FAILING {
        message: "tree {tree}: {error}",
        remedy: "check the disk; writes of values fail once twice value_buffer_bytes are in memory",
    }
    /// The disk is nearly full. Reads and deletes work. See `docs/data/values-on-disk.md`.
    VALUE_DISK_FULL = "values.disk_full", VALUE_DISK_FULL {
        message: "tree {tree}: {error}",
        remedy: "make room on the disk, and writes resume by themselves",
    }
    /// Value files take over a tenth of the limit on open files.
    TOO_MANY_VALUE_FILES = "values.too_many_files", TOO_MANY_VALUE_FILES {
        message: "{files} value files are open, and the process may open only {limit} files in all",
        remedy: "raise the limit to {needed} or more (`ulimit -n`, or LimitNOFILE= in systemd) and restart the node",
    }
    /// The tree cannot evict, for example because a sink would lose keys. See `docs/data/eviction.md`.
    EVICTION_BLOCKED = "eviction.blocked", EVICTION_BLOCKED {
        message: "tree {tree} exceeds evict_above, but cannot evict: {reason}",
        remedy: "remove the obstacle, or raise evict_above",
    }
    /// The site's report to its peers has no room for a change that affects eviction.
    EVICTION_UNANNOUNCED = "eviction.unannounced", EVICTION_BLOCKED {
        message: "tree {tree} cannot announce a change of its sinks, sources or evict_above, so eviction ignores that change: \
            {error}",
        remedy: "undo the change, or remove sinks or sources that the tree no longer needs",
    }
    /// Sites behind one-way mailboxes or awaiting an upgrade cannot report their sinks, which would delete evicted keys, or
    /// their sources, which would not resend them. See `docs/data/eviction.md`.
    EVICTION_UNCHECKED = "eviction.unchecked", LOSS_CHECK_UNAVAILABLE {
        message: "tree {tree} has evict_above, but cannot learn whether a sink or source on {peers} would lose the evicted \
            keys",
        remedy: "check those sites yourself, or add a mailbox for receipts, which ends this notice",
    }
    /// The tree may lack data while a snapshot arrives. See `docs/operate/peers.md#seeds`.
    SEED_ARRIVING = "seed.arriving", RESEEDING {
        message: "tree {tree}: reseeding, received {bytes} bytes of a snapshot from {peer}{details}",
        remedy: "keep both sites running until it is imported",
    }
    /// The tree is waiting for a snapshot. See `docs/operate/peers.md#seeds`.
    SEED_AWAITED = "seed.awaited", RESEEDING {
        message: "tree {tree}: reseeding, waiting for {peer} to send a snapshot{details}",
        remedy: "if none arrives, check the links in `tidewire peers list`, or ask another peer with `tidewire peers reseed \
            PEER`; a peer that is catching up after a restore sends none, and `tidewire status` there says how to continue",
    }
    /// The tree needs a snapshot with all its keys. See `docs/operate/prefixes.md`.
    SEED_UNAVAILABLE = "seed.unavailable", RESEEDING {
        message: SEED_AWAITED.message,
        remedy: "no remaining peer can send one: add a peer that holds {interest}, widen the interest of one of these peers, or \
            narrow this tree's interest",
    }
    /// A restored site needs a snapshot. See `docs/operate/backups.md#starting-a-restored-site`.
    SEED_UNAVAILABLE_AFTER_RESTORE = "seed.unavailable_after_restore", RESEEDING {
        message: SEED_AWAITED.message,
        remedy: "no remaining peer can send one, and widening a peer's interest does not help, because this site cannot send it \
            the added keys before it has caught up; if this tree's `interest` was widened after the backup, set it to its \
            earlier value and reload the configuration to continue without the added keys",
    }
    /// The tree is dropping the keys outside its narrowed interest. See `docs/operate/prefixes.md`.
    DROPPING_KEYS = "interest.dropping_keys", DROPPING_KEYS {
        message: "tree {tree}: keys outside {interest} are being dropped; its links are paused until that is done",
        remedy: "if this lasts, check the disk that holds data_dir",
    }
    /// The configured interest would remove keys that no other site is known to have. See `docs/operate/prefixes.md`.
    INTEREST_NOT_APPLIED = "interest.not_applied", INTEREST_NOT_APPLIED {
        message: "{reason}",
        remedy: "fix that or restore the earlier interest; the site applies the setting by itself as soon as that loses \
            nothing",
    }
    /// A new, restored or readmitted home waits for other sites' writes. The message names the obstacle. See
    /// `docs/data/home.md`.
    HOME_WAITING = "home.waiting", HOME_WAITING {
        message: "tree {tree}: its home {home} accepts no writes, because {reason}",
        remedy: "remove that obstacle, and the home starts by itself",
    }
    /// The home, which alone accepts writes, is unreachable. See `docs/data/home.md`.
    HOME_UNREACHABLE = "home.unreachable", HOME_WAITING {
        explains: &[kinds::REDIS_HOME_UNAVAILABLE],
        message: "tree {tree}: this site cannot reach its home {home}",
        remedy: "start {home} or repair the link, or run `tidewire peers retire {home}` if it is lost",
    }
    /// A change of the home cannot be stored or reported.
    HOME_NOT_STORED = "home.not_stored", HOME_WAITING {
        message: "tree {tree}: cannot store or report its home: {error}",
        remedy: "check the disk that holds data_dir, and the node retries automatically",
    }
    /// A site lacks the `home` setting, so jobs and locks can be granted twice. See `docs/data/home.md`.
    HOME_NOT_SET = "home.not_set", HOME_NOT_SHARED {
        message: "tree {tree}: its home is {home}, but {peer} {fault}",
        remedy: "set home = \"{home}\" for the tree on that site",
    }
    /// A site is too old to learn the home, or may not read the tree.
    HOME_NOT_SUPPORTED = "home.not_supported", HOME_NOT_SHARED {
        message: HOME_NOT_SET.message,
        remedy: "upgrade that site, and give it the right to read the tree",
    }
    /// Another site names a different home.
    HOME_DISPUTED = "home.disputed", HOME_NOT_SHARED {
        message: HOME_NOT_SET.message,
        remedy: "check the links and the `home` setting of both sites",
    }
    /// The tree had two homes at once, whose writes have merged.
    RIVAL_HOMES = "home.rivals", RIVAL_HOMES {
        ends: Ending::After(Duration::from_hours(24)),
        message: "tree {tree}: {loser} and {winner} were each named as its home without knowing of the other, so both may have \
            accepted writes",
        remedy: "check for jobs that ran twice and locks that were granted twice; this report ends after a day, unless you accept it earlier",
    }
}
