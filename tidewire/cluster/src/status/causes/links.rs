//! The causes of problems with replication: links, transports, mailboxes and the writes that they carry.

use std::time::Duration;

use tidewire_core::health::{Ending, causes, problem_kinds as kinds};

causes! {
    /// One end of a link refuses the other, so the link carries no writes. `docs/operate/refused-links.md` explains each reason.
    REFUSED = "link.refused", LINK_REFUSED {
        message: "peer {peer} ({tree}): {reason}",
        remedy: "once that is fixed, `tidewire peers restart {peer}` reconnects at once",
    }
    /// The ends of a link know different logs of a site behind a relay. That site cannot tell, because its own peer accepts its
    /// log.
    ORIGIN_REFUSED = "link.origin_refused", LINK_REFUSED {
        message: "peer {peer} ({tree}): the link leaves out a third site: {reason}",
        remedy: "stop the clients of that site. If it runs on an older copy, reseed it from a site that has its lost writes; if \
            it was wiped, save its writes, retire it, and start it under a new ID",
    }
    /// This site may have forgotten a peer in a restore or a rejoin. The notice ends when the caller becomes a peer, or ten
    /// minutes after its last call.
    UNKNOWN_CALLER = "link.unknown_caller", UNKNOWN_CALLER {
        message: "{peer} has called with a valid certificate, but is not a peer of this site, so its writes are refused",
        remedy: "run `tidewire doctor --fix`, or `tidewire peers add {peer} URL` here; if {peer} should not replicate with this \
            site, remove this site from its peers",
    }
    /// The link has pending records, and has delivered none for 30 seconds. The sender's log retains them.
    STALLED = "link.stalled", LINK_STALLED {
        message: "peer {peer} ({tree}): nothing delivered for {seconds} s, with {records} to {direction}: {reason}",
        remedy: "run `tidewire status` on {peer} to see what holds it up",
    }
    /// An operator has paused the peer on this site. Logs grow until it is resumed.
    PAUSED = "link.paused", LINK_STALLED {
        message: STALLED.message,
        remedy: "run `tidewire peers resume {peer}` (`Cluster::resume_peer`)",
    }
    /// An operator has paused this site on the peer. Logs grow until it is resumed.
    PAUSED_BY_PEER = "link.paused_by_peer", LINK_STALLED {
        message: STALLED.message,
        remedy: "run `tidewire peers resume {site}` on {peer}",
    }
    /// Writes are waiting for a peer that this site cannot connect to. See `docs/operate/when-a-site-fails.md`.
    UNREACHABLE = "link.unreachable", LINK_STALLED {
        message: STALLED.message,
        remedy: "check that {peer} is running and reachable, or run `tidewire peers retire {peer}` if it is lost \
            (`Cluster::retire_peers`)",
    }
    /// The peer announced records, and lost its connection before it had sent them.
    DISCONNECTED = "link.disconnected", LINK_STALLED {
        message: STALLED.message,
        remedy: "check that {peer} is running and can reach this site",
    }
    /// This site cannot apply what the peer sends, for example because its memory is full or earlier writes are missing.
    BLOCKED = "link.blocked", LINK_STALLED {
        message: STALLED.message,
        remedy: "fix the other problems that this site reports",
    }
    /// Frames were damaged, missing or out of order. They were not used, and replication sends them again.
    FRAMES_DAMAGED = "transport.frames_damaged", FRAMES_DAMAGED {
        ends: Ending::After(Duration::from_secs(45)),
        message: "{error}",
        remedy: "check the proxies and the network hardware, and use TLS",
    }
    /// A custom transport has damaged, lost or reordered frames. Replication sends them again. See `docs/connect/transports.md`.
    TRANSPORT_FAULTY = "transport.faulty", FRAMES_DAMAGED {
        ends: Ending::After(Duration::from_secs(45)),
        message: "{error}",
        remedy: "check that it delivers every frame unchanged and in order, and test it with `TransportSuite`",
    }
    /// A medium keeps losing the same message, which is probably too large for it. See `docs/connect/transports.md`.
    MESSAGE_LOST = "transport.message_lost", FRAMES_DAMAGED {
        ends: Ending::After(Duration::from_secs(45)),
        message: "{error}",
        remedy: "lower the transport's size limit for messages to what the medium carries",
    }
    /// A TCP port of this node accepts no connections. The node keeps trying.
    PORT_FAILING = "transport.port_failing", LISTENER_FAILING {
        message: "{error}",
        remedy: "if the process has too many open files, raise its limit (`ulimit -n`)",
    }
    /// The listener of a transport has failed, so peers cannot send to this node through it.
    NOT_LISTENING = "transport.not_listening", LISTENER_FAILING {
        message: "{transport} cannot accept links from peers: {error}",
        remedy: "fix the cause, and the site listens again by itself",
    }
    /// The medium of a custom transport is down. That affects all sites alike, so they stay ready.
    MEDIUM_DOWN = "transport.medium_down", TRANSPORT_UNREACHABLE {
        message: NOT_LISTENING.message,
        remedy: "fix the cause, and the site listens again by itself",
    }
    /// The stored settings of a peer cannot be read, or no longer fit the site's configuration.
    PEER_INVALID = "peer.invalid", PEER_INVALID {
        message: "peer {peer} was added at run time and is not valid: {reason}; nothing is replicated with it, and logs are \
            still retained for it",
        remedy: "run `tidewire peers remove {peer}`, and add it again",
    }
    /// Replication works, but some losses on that site would go unreported. See `docs/start/limits.md`.
    OLDER_RELEASE = "peer.older_release", LOSS_CHECK_UNAVAILABLE {
        message: "site {peer} runs release 0.3 or earlier, which lacks several checks for lost data",
        remedy: "upgrade all its nodes",
    }
    /// The site must remember the sites behind relays in order to retain writes and deletes for them.
    NAMES_NOT_STORED = "peer.names_not_stored", SITE_NAMES_NOT_STORED {
        message: "tree {tree}: cannot store the names of the sites behind relays, so a restart may forget them: {error}",
        remedy: "check the disk that holds data_dir, and the node retries automatically",
    }
    /// A mailbox peer has been away for longer than expected. See `docs/connect/mailboxes.md`.
    MAILBOX_SILENT = "mailbox.silent", MAILBOX_SILENT {
        message: "peer {peer}: nothing has arrived in the mailbox {inbox} for {seconds} s, and expect_every is {expected}",
        remedy: "check that {peer} is running and that its messages are carried here, or run `tidewire peers retire {peer}` if \
            it is lost",
    }
    /// The peer has confirmed none of the pending records within its `expect_every`. See `docs/connect/mailboxes.md`.
    RECEIPTS_MISSING = "mailbox.receipts_missing", LINK_STALLED {
        message: "peer {peer} ({tree}): nothing delivered for {seconds} s{pending}: {reason}",
        remedy: "run `tidewire status` on {peer} to see why",
    }
    /// The next bundle of the peer has not arrived, or cannot be applied. See `docs/connect/mailboxes.md`.
    BUNDLES_MISSING = "mailbox.bundles_missing", LINK_STALLED {
        message: RECEIPTS_MISSING.message,
        remedy: "check that the bundles of {peer} are carried here",
    }
    /// Late bundles have writes that their sender has lost, and that can no longer be applied. They may be the only copy.
    BUNDLES_KEPT = "mailbox.bundles_kept", BUNDLES_KEPT {
        ends: Ending::OnAccept,
        message: "peer {peer} ({tree}): {bundles}",
        remedy: "read their writes with `tidewire peers read-bundles FILE --secret-file SECRET`, and make those that you need again",
    }
    /// The site would not notice bundles for a tree that it does not receive.
    MAILBOX_UNSEARCHED = "mailbox.unsearched", LOSS_CHECK_UNAVAILABLE {
        message: "peer {peer}: the mailbox cannot be searched for unread bundles: {reason}",
        remedy: "let this site list the mailbox, or check yourself that it receives every tree that {peer} sends",
    }
    /// A sealed or retired site is still sending writes, and may not know that they are refused.
    SENDER_SEALED = "mailbox.sender_sealed", BUNDLES_UNREAD {
        message: "peer {peer}: bundles with writes to tree {tree} are not applied, because {peer} is sealed or retired",
        remedy: "run `tidewire peers resume {peer}` to apply them, or stop {peer} and remove {tree}.bundles from the mailbox",
    }
    /// The peer sends a tree that this site has deleted or never had. The bundles stay in the mailbox.
    TREE_MISSING = "mailbox.tree_missing", BUNDLES_UNREAD {
        message: "peer {peer}: bundles with writes to tree {tree} are not applied, because this site has no such tree",
        remedy: "run `tidewire trees create {tree}`, with `--all` if {site} had the tree before; or stop {peer} from sending \
            the tree to {site}, and remove {tree}.bundles \
            from the mailbox",
    }
    /// The peer sends a tree that its settings on this site exclude. The bundles stay in the mailbox.
    TREE_NOT_ALLOWED = "mailbox.tree_not_allowed", BUNDLES_UNREAD {
        message: "peer {peer}: bundles with writes to tree {tree} are not applied, because this site does not accept the tree \
            from {peer}",
        remedy: "allow it in the peer's `receive`, `trees` and `rights`, or stop {peer} from sending the tree to {site}, and \
            remove {tree}.bundles from the mailbox",
    }
    /// The tree was deleted or lost on this site, and created again. Its new writes could never reach the peer. See
    /// `docs/operate/refused-links.md`.
    LOG_RECREATED = "log.recreated", LOG_RECREATED {
        protects_backup: true,
        explains: &[kinds::COMPARISONS_FAILING],
        message: "tree {tree} accepts no writes, because {peer} knows an earlier incarnation of its log and refuses this one",
        remedy: "if a restore or a return has brought back a deleted tree of this name, run `tidewire trees delete {tree} --force` \
            on that site alone; if the tree was deleted on purpose, delete it on every site and only then create it again; if its files were \
            lost, restore them, or restart this site with `tidewire serve --rejoin --config FILE`; if a command has created the \
            tree, you can instead delete it here and repeat `tidewire trees create {tree}` with `--all`",
    }
    /// The tree was created again on this site, and accepted writes before a peer refused it. No other site has them.
    LOG_RECREATED_WITH_WRITES = "log.recreated_with_writes", LOG_RECREATED {
        protects_backup: true,
        explains: &[kinds::COMPARISONS_FAILING],
        message: "tree {tree} accepts no writes, because {peer} knows an earlier incarnation of its log and refuses this one; \
            writes that exist only here: {count}",
        remedy: "first save these writes with `tidewire watch {tree} --from beginning`; then, \
            if a restore or a return has brought back a deleted tree of this name, run `tidewire trees delete {tree} --force` \
            on that site alone; if the tree was deleted on \
            purpose, delete it on every site and only then create it again; if its files were lost, restore them, or restart \
            this site with `tidewire serve --rejoin --config FILE`",
    }
    /// The site was started from an older copy of its files, such as a disk snapshot. See `docs/operate/copies.md`.
    LOG_WENT_BACK = "log.went_back", LOG_WENT_BACK {
        protects_backup: true,
        explains: &[kinds::COMPARISONS_FAILING],
        message: "tree {tree} is running on an older copy of its data: {peer} has writes of this site that it lacks, and takes \
            no new ones",
        remedy: "run `tidewire peers reseed {peer} --tree {tree}`, which recovers the lost writes and delivers those that were \
            made on this copy; `tidewire peers resume {site} --complete` does that for all trees",
    }
    /// The site was started from an older copy of its files, and no peer can return the later writes. See
    /// `docs/operate/copies.md`.
    LOG_WENT_BACK_WITHOUT_SEED = "log.went_back_without_seed", LOG_WENT_BACK {
        protects_backup: true,
        explains: &[kinds::COMPARISONS_FAILING],
        message: "tree {tree} is running on an older copy of its data: {peer} has writes of this site that it lacks, and takes \
            no new ones. No peer can send it a snapshot, so it accepts no writes",
        remedy: "let a peer that holds all of its keys send the tree here, and run `tidewire peers reseed PEER` with that peer; \
            or save the writes of this copy with `tidewire watch {tree} --from beginning`, and restore a newer copy",
    }
    /// A copy of the site's data directory is running in addition to the original. See `docs/operate/copies.md`.
    SITE_DUPLICATE = "site.duplicate", SITE_DUPLICATE {
        explains: &[kinds::COMPARISONS_FAILING],
        message: "tree {tree} accepts no writes, because two processes are running as {site}, and {peer} refuses both",
        remedy: "save the writes of the copy with `tidewire watch {tree} --from beginning`, stop it, and run `tidewire peers \
            restart {site}` on {peer}",
    }
    /// Writes have arrived, but stay invisible until the site has their dependencies and the rest of their batches.
    WRITES_HELD_BACK = "writes.held_back", WRITES_HELD_BACK {
        message: "tree {tree}: {reason}",
        remedy: "check the links with `tidewire peers list`",
    }
    /// A peer has writes of a third site that reach this site neither directly nor through a relay.
    WRITES_MISSING = "writes.missing", WRITES_MISSING {
        message: "tree {tree}: {reason}",
        remedy: "check the links with `tidewire peers list`",
    }
    /// Writes from other sites were set aside. The tree lacks them, and its log cannot be trimmed past them. See
    /// `docs/operate/recovery.md`.
    DEAD_LETTERS = "writes.dead_letters", DEAD_LETTERS {
        message: "dead letters of tree {tree}: {records} could not be applied, the oldest {seconds} s ago: {reason}",
        remedy: "see `tidewire dead-letters list {tree}`, then replay or drop them",
    }
    /// Writes were set aside because they are older than deletes that this site no longer remembers. See
    /// `docs/operate/recovery.md`.
    STALE_LETTERS = "writes.stale_dead_letters", DEAD_LETTERS {
        message: DEAD_LETTERS.message,
        remedy: "see `tidewire dead-letters list {tree}`, then replay or drop them; before you drop stale ones, `tidewire peers \
            reseed PEER` recovers those that PEER has, and if their site has returned, `tidewire peers resume SITE --complete` \
            does all of this on every site",
    }
    /// Some of the writes that were set aside are stream items, which must be appended again. See `docs/data/streams.md`.
    STREAM_LETTERS = "writes.stream_dead_letters", DEAD_LETTERS {
        message: DEAD_LETTERS.message,
        remedy: "see `tidewire dead-letters list {tree}`, then replay or drop them; before you drop stale ones, `tidewire peers \
            reseed PEER` recovers those that PEER has, and if their site has returned, `tidewire peers resume SITE --complete` \
            does all of this on every site; some belong to the stream \"{stream}\", so first run `tidewire streams rolled-back \
            {stream} --tree {tree} --append` on this site, once the stream's home is reachable",
    }
    /// The last scheduled comparison found differences that replication will not remove. See `docs/operate/repair.md`.
    KEYS_DIFFER = "comparison.keys_differ", KEYS_DIFFER {
        message: "tree {tree}: {keys} from {peer}",
        remedy: "see what a repair would do with `tidewire verify {tree} --peer {peer} --repair --dry-run`",
    }
    /// Until a comparison succeeds, differences between the two sites go unnoticed. See `docs/operate/repair.md`.
    COMPARISONS_FAILING = "comparison.failing", COMPARISONS_FAILING {
        message: "tree {tree}: the last {count} scheduled comparisons with {peer} have failed: {error}",
        remedy: "fix the cause, then run `tidewire verify {tree} --peer {peer}`",
    }
}
