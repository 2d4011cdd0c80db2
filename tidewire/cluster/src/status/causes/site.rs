//! The causes of problems with the site as a whole: its process, clock, files and certificates.

use tidewire_core::health::Ending::OnAccept;
use tidewire_core::health::{causes, problem_kinds as kinds};

causes! {
    /// The node accepts no new writes.
    SHUTTING_DOWN = "site.shutting_down", SHUTTING_DOWN {
        message: "shutting down",
        remedy: "send requests to another node or site",
    }
    /// The clock has jumped, or disagrees with peers or earlier writes. See `docs/operate/clocks.md`.
    CLOCK_DISTRUSTED = "clock.distrusted", CLOCK_DISTRUSTED {
        message: "{error}",
        remedy: "check that this machine runs NTP",
    }
    /// The site cannot store the upper bound of its timestamps.
    CLOCK_NOT_STORED = "clock.not_stored", CLOCK_NOT_STORED {
        message: "{error}",
        remedy: "check the disk that holds data_dir, and the node retries automatically",
    }
    /// Most peers refuse this site's writes, because its clock is ahead. See `docs/operate/clocks.md`.
    CLOCK_AHEAD = "clock.ahead", CLOCK_SKEWED {
        message: "this site's writes do not reach {peers}: {error}",
        remedy: "check that every site runs NTP",
    }
    /// This site refuses its peers' writes, probably because its clock is behind.
    CLOCK_BEHIND = "clock.behind", CLOCK_SKEWED {
        message: "this site's clock is behind that of {peers}, so their writes are refused",
        remedy: "correct the clock",
    }
    /// The disk is running out of space. HOLDER is the peer, sink or reader that holds the log, and RELEASE is the command
    /// that releases it. See `docs/operate/runbook.md#a-disk-is-full`.
    DISK_LOW = "disk.low", DISK_LOW {
        message: "{disk} has {free} MiB free, and writes stop at {reserved} MiB; {holder}",
        remedy: "{release}; otherwise enlarge the disk",
    }
    /// Writes of values are refused, so that there is room to trim the log. Reads work, and so do deletes
    /// until 2 MiB are left. RELEASE is the command that releases the log. See `docs/operate/runbook.md#a-disk-is-full`.
    DISK_FULL = "disk.full", LOG_FAILING {
        explains: &[kinds::SNAPSHOTS_FAILING, kinds::STREAM_RULE_FAILING, kinds::STREAM_TRIM_STALLED, kinds::WRITES_STALLED],
        message: "writes are refused, because {disk} is nearly full: it has {free} MiB free, and {reserved} MiB are \
            reserved; {holder}",
        remedy: "{release}; otherwise enlarge the disk. Writes then resume by themselves",
    }
    /// The process has reached `limits.max_memory_bytes`. Reads and deletes work.
    MEMORY_FULL = "memory.full", MEMORY_FULL {
        message: "{error}",
        remedy: "find the largest trees with `tidewire status`",
    }
    /// Memory is full, and one tree's values could move to disk. See `docs/data/values-on-disk.md`.
    VALUES_FILL_MEMORY = "memory.full_of_values", MEMORY_FULL {
        message: "{error}",
        remedy: "to move up to {size} MiB out of memory, set values = \"disk\" for tree {tree} and restart the node",
    }
    /// Files of the site were removed or replaced. Memory may hold the only copy. See `docs/operate/dumps.md`.
    FILES_LOST = "site.files_lost", FILES_LOST {
        explains: &[kinds::SNAPSHOTS_FAILING, kinds::SITE_NAMES_NOT_STORED, kinds::STREAM_RULE_FAILING],
        message: "{error}",
        remedy: "unless you can move the files back, run `tidewire dump TREE FILE` for each tree before you stop the node",
    }
    /// A bug in Tidewire or a plugin has ended a task.
    TASK_PANICKED = "site.task_panicked", TASK_PANICKED {
        message: "a task panicked: {error}",
        remedy: "restart the node",
    }
    /// The configuration, or a file that it names, has an error.
    RELOAD_FAILED = "site.reload_failed", RELOAD_FAILED {
        message: "the last reload failed: {error}",
        remedy: "correct that, then send SIGHUP again",
    }
    /// The site's certificate expires soon or has expired. Peers reject an expired one. See `docs/operate/certificates.md`.
    OWN_CERTIFICATE_EXPIRING = "certificate.own_expiring", CERTIFICATE_EXPIRING {
        message: "this site's certificate {expiry}",
        remedy: "replace its files",
    }
    /// The certificate of a port, sink or authority expires soon or has expired. See `docs/operate/certificates.md`.
    CERTIFICATE_EXPIRING = "certificate.expiring", CERTIFICATE_EXPIRING {
        message: "{usage}: {error}",
        remedy: "replace it",
    }
    /// A certificate is defective, or its new files were refused and the previous ones stay in use. See
    /// `docs/operate/certificates.md`.
    CERTIFICATE_UNUSABLE = "certificate.unusable", CERTIFICATE_UNUSABLE {
        message: "{usage}: {error}",
        remedy: "correct the files, and the node loads them by itself",
    }
    /// A restored site refuses writes until its peers have returned its later ones. See `docs/operate/backups.md#starting-a-restored-site`.
    RESTORING = "restore.catching_up", RESTORING {
        message: "{reason}",
        remedy: "until then, keep its peers running and send writes to them",
    }
    /// No peer can return the restored site's later writes. See `docs/operate/backups.md#starting-a-restored-site`.
    RESTORE_BLOCKED = "restore.blocked", RESTORE_BLOCKED {
        message: "tree {tree} cannot get its later writes back from {peer}, because {reason}",
        remedy: "that is permanent if {peer} needs keys that only this site has, even with a wider interest, because this site \
            sends no snapshot before it has caught up; if it is permanent, stop the clients of {peer} and save its keys with \
            `tidewire dump {tree} FILE --allow-incomplete` there; then stop {peer}, run `tidewire peers retire {peer}`, write \
            the values that this site lacks again from the file, and add the peer under a new ID",
    }
    /// Only edge sites that read a tree have the restored hub's later writes. See `docs/guides/shops.md#restore-the-hub`.
    ONLY_READERS_HAVE_WRITES = "restore.only_readers_have_writes", RESTORE_BLOCKED {
        ends: OnAccept,
        message: "tree {tree} lacks writes that were made after the backup, and only edge sites have them: {readers}",
        remedy: "fetch them once from one that you trust, as with `tidewire peers reseed {reader} --tree {tree}`; if you \
            accept the loss instead, the edge sites lose those writes too",
    }
    /// The trees of edge sites are still catching up on a restored hub. All other trees accept writes.
    EDGE_TREES_RESTORING = "restore.edge_trees", RESTORE_BLOCKED {
        message: "some trees of edge sites accept no writes on this site yet: {reason}",
        remedy: "they catch up when their sites call",
    }
    /// A new site is fetching its peers' data.
    CATCHING_UP = "catch_up.running", CATCHING_UP {
        message: "catching_up: this new site {state}",
        remedy: "follow its progress with `tidewire peers list`",
    }
    /// A new site is recording that it has caught up.
    FINISHING_CATCH_UP = "catch_up.finishing", FINISHING_CATCH_UP {
        message: "catching_up: this new site is storing that it is ready",
        remedy: "if this lasts, check the disk that holds data_dir",
    }
    /// A new site serves requests without an unreachable peer's data.
    NEVER_CAUGHT_UP = "catch_up.abandoned", NEVER_CAUGHT_UP {
        message: "tree {tree}: this site has never caught up with {peer}, so it may lack data",
        remedy: "check that {peer} is running and sends to this site, or set receive = false for it. If {peer} is lost, run \
            `tidewire peers retire {peer}`",
    }
}
