//! The causes of problems with the site as a whole: its process, clock, files and certificates.

use tidewire_core::health::{causes, problem_kinds as kinds};

causes! {
    /// The node finishes its current requests and deliveries, and accepts no new writes.
    SHUTTING_DOWN = "site.shutting_down", SHUTTING_DOWN {
        message: "shutting down",
        remedy: "send requests to another node or site",
    }
    /// The clock has jumped, or disagrees with peers or with earlier writes. Timestamps decide conflicts, so the node refuses
    /// writes while in doubt. See `docs/operate/clocks.md`.
    CLOCK_DISTRUSTED = "clock.distrusted", CLOCK_DISTRUSTED {
        message: "{error}",
        remedy: "check that this machine runs NTP",
    }
    /// The site stores an upper bound for its timestamps. Writes fail while the metadata store cannot raise that bound.
    CLOCK_NOT_STORED = "clock.not_stored", CLOCK_NOT_STORED {
        message: "{error}",
        remedy: "check the disk that holds data_dir, and the node retries automatically",
    }
    /// Most peers refuse this site's writes, because their timestamps are too far ahead. The writes stay in the log. See
    /// `docs/operate/clocks.md`.
    CLOCK_AHEAD = "clock.ahead", CLOCK_SKEWED {
        message: "this site's writes do not reach {peers}: {error}",
        remedy: "check that every site runs NTP",
    }
    /// The writes of nearly all peers seem to come from the future, so the clock of this site is probably the wrong one.
    CLOCK_BEHIND = "clock.behind", CLOCK_SKEWED {
        message: "this site's clock is behind that of {peers}, so their writes are refused",
        remedy: "correct the clock",
    }
    /// The process has reached `limits.max_memory_bytes`. It refuses new values, but reads and deletes work.
    MEMORY_FULL = "memory.full", MEMORY_FULL {
        message: "{error}",
        remedy: "find the largest trees with `tidewire status`",
    }
    /// The process has reached `limits.max_memory_bytes`, and one tree could move more than a tenth of that to disk. See
    /// `docs/data/values-on-disk.md`.
    VALUES_FILL_MEMORY = "memory.full_of_values", MEMORY_FULL {
        message: "{error}",
        remedy: "to move up to {size} MiB out of memory, set values = \"disk\" for tree {tree} and restart the node",
    }
    /// The data directory, or one of the site's files, was removed or replaced. The node's memory may hold the only copy of the
    /// data. See `docs/operate/recovery.md`.
    FILES_LOST = "site.files_lost", FILES_LOST {
        explains: &[kinds::SNAPSHOTS_FAILING, kinds::SITE_NAMES_NOT_STORED, kinds::STREAM_RULE_FAILING],
        message: "{error}",
        remedy: "unless you can move the files back, run `tidewire dump TREE FILE` for each tree before you stop the node",
    }
    /// A bug in Tidewire or in a plugin has ended an internal task, so its work is no longer done.
    TASK_PANICKED = "site.task_panicked", TASK_PANICKED {
        message: "a task panicked: {error}",
        remedy: "restart the node",
    }
    /// The configuration, or a file that it names, could not be applied completely. The next successful reload ends the report.
    RELOAD_FAILED = "site.reload_failed", RELOAD_FAILED {
        message: "the last reload failed: {error}",
        remedy: "correct that, then send SIGHUP again",
    }
    /// Peers reject the links of a site whose certificate has expired. The node loads new files without a restart. See
    /// `docs/operate/certificates.md`.
    OWN_CERTIFICATE_EXPIRING = "certificate.own_expiring", CERTIFICATE_EXPIRING {
        message: "this site's certificate {expiry}",
        remedy: "replace its files",
    }
    /// The certificate of a port, a sink or an authority has expired or expires soon. Connections that need it then fail. See
    /// `docs/operate/certificates.md`.
    CERTIFICATE_EXPIRING = "certificate.expiring", CERTIFICATE_EXPIRING {
        message: "{usage}: {error}",
        remedy: "replace it",
    }
    /// A certificate has a defect, or its changed files were refused and the previous ones stay in use. See
    /// `docs/operate/certificates.md`.
    CERTIFICATE_UNUSABLE = "certificate.unusable", CERTIFICATE_UNUSABLE {
        message: "{usage}: {error}",
        remedy: "correct the files, and the node loads them by itself",
    }
    /// A restored site refuses writes until its peers have returned what it wrote after the backup. See
    /// `docs/operate/recovery.md`.
    RESTORING = "restore.catching_up", RESTORING {
        message: "{reason}",
        remedy: "until then, keep its peers running and send writes to them",
    }
    /// A peer has later writes of the restored site, and no peer can send them back. See `docs/operate/recovery.md`.
    RESTORE_BLOCKED = "restore.blocked", RESTORE_BLOCKED {
        message: "tree {tree} cannot get its later writes back from {peer}, because {reason}",
        remedy: "that is permanent if {peer} needs keys that only this site has, even with a wider interest, because this site \
            sends no snapshot before it has caught up; if it is permanent, stop the clients of {peer} and save its keys with \
            `tidewire dump {tree} FILE --allow-incomplete` there; then stop {peer}, run `tidewire peers retire {peer}`, write \
            the values that this site lacks again from the file, and add the peer under a new ID",
    }
    /// A new site is not ready until it has the data of its peers. This notice degrades health after 30 seconds without progress,
    /// or after a mailbox's `expect_every`.
    CATCHING_UP = "catch_up.running", CATCHING_UP {
        message: "catching_up: this new site {state}",
        remedy: "follow its progress with `tidewire peers list`",
    }
    /// A new site waits for no peer any more, and becomes ready once it has stored that. This notice degrades health after 30
    /// seconds.
    FINISHING_CATCH_UP = "catch_up.finishing", FINISHING_CATCH_UP {
        message: "catching_up: this new site is storing that it is ready",
        remedy: "if this lasts, check the disk that holds data_dir",
    }
    /// A new site has stopped waiting for an unreachable peer, and serves requests without that peer's data.
    NEVER_CAUGHT_UP = "catch_up.abandoned", NEVER_CAUGHT_UP {
        message: "tree {tree}: this site has never caught up with {peer}, so it may lack data",
        remedy: "check that {peer} is running and sends to this site, or set receive = false for it. If {peer} is lost, run \
            `tidewire peers retire {peer}`",
    }
}
