//! The causes of problems with replication: links, transports, mailboxes and the writes that they carry.

use std::time::Duration;

use tidewire_core::health::{Ending, causes, problem_kinds as kinds};

causes! {
    /// One end refuses the link, and says why. See `docs/operate/runbook.md#a-link-is-refused`.
    REFUSED = "link.refused", LINK_REFUSED {
        message: "peer {peer} ({tree}): {reason}",
        remedy: "once that is fixed, `tidewire peers restart {peer}` reconnects at once",
    }
    /// The ends of a link know different logs of a site behind a relay.
    ORIGIN_REFUSED = "link.origin_refused", LINK_REFUSED {
        message: "peer {peer} ({tree}): the link leaves out a third site: {reason}",
        remedy: "stop the clients of that site. If it runs on an older copy, reseed it from a site that has its lost writes; if \
            it was wiped, save its writes, retire it, and start it under a new ID",
    }
    /// A site that is not a peer has called in the last ten minutes. A restore or rejoin may have forgotten it.
    UNKNOWN_CALLER = "link.unknown_caller", UNKNOWN_CALLER {
        message: "{peer} has called with a valid certificate, but is not a peer of this site, so its writes are refused",
        remedy: "run `tidewire doctor --fix`, or `tidewire peers add {peer} URL` here; if {peer} should not replicate with this \
            site, remove this site from its peers",
    }
    /// The link has delivered nothing for 30 seconds.
    STALLED = "link.stalled", LINK_STALLED {
        message: "peer {peer} ({tree}): nothing delivered for {seconds} s, with {records} to {direction}: {reason}",
        remedy: "run `tidewire status` on {peer} to see what holds it up",
    }
    /// The peer is paused here, so logs grow.
    PAUSED = "link.paused", LINK_STALLED {
        message: STALLED.message,
        remedy: "run `tidewire peers resume {peer}`",
    }
    /// The peer has paused this site.
    PAUSED_BY_PEER = "link.paused_by_peer", LINK_STALLED {
        message: STALLED.message,
        remedy: "run `tidewire peers resume {site}` on {peer}",
    }
    /// Writes are waiting for an unreachable peer. See `docs/operate/runbook.md#a-site-is-lost`.
    UNREACHABLE = "link.unreachable", LINK_STALLED {
        message: STALLED.message,
        remedy: "check that {peer} is running and reachable with a valid certificate, or run \
            `tidewire peers retire {peer}` if it is lost",
    }
    /// The peer disconnected before sending the records that it announced.
    DISCONNECTED = "link.disconnected", LINK_STALLED {
        message: STALLED.message,
        remedy: "check that {peer} is running and can reach this site",
    }
    /// The peer has been away for longer than its `expect_every`. See `docs/operate/peers.md`.
    OVERDUE = "link.overdue", LINK_STALLED {
        message: "peer {peer} has not been connected for {seconds} s, and expect_every is {expected}",
        remedy: "check that {peer} is running and that its line works, or run `tidewire peers retire {peer}` if it is lost",
    }
    /// This site cannot apply what the peer sends.
    BLOCKED = "link.blocked", LINK_STALLED {
        message: STALLED.message,
        remedy: "fix the other problems that this site reports",
    }
    /// Frames were damaged, lost or reordered, and are sent again.
    FRAMES_DAMAGED = "transport.frames_damaged", FRAMES_DAMAGED {
        ends: Ending::After(Duration::from_secs(45)),
        message: "{error}",
        remedy: "check the proxies and the network hardware, and use TLS",
    }
    /// A custom transport has damaged, lost or reordered frames. See `docs/connect/transports.md`.
    TRANSPORT_FAULTY = "transport.faulty", FRAMES_DAMAGED {
        ends: Ending::After(Duration::from_secs(45)),
        message: "{error}",
        remedy: "check that it delivers every frame unchanged and in order, and run the conformance suite for transports on it",
    }
    /// A medium keeps losing one message, which is probably too large. See `docs/connect/transports.md`.
    MESSAGE_LOST = "transport.message_lost", FRAMES_DAMAGED {
        ends: Ending::After(Duration::from_secs(45)),
        message: "{error}",
        remedy: "lower the transport's size limit for messages to what the medium carries",
    }
    /// A TCP port accepts no connections.
    PORT_FAILING = "transport.port_failing", LISTENER_FAILING {
        message: "{error}",
        remedy: "if the process has too many open files, raise its limit (`ulimit -n`)",
    }
    /// A transport's listener has failed.
    NOT_LISTENING = "transport.not_listening", LISTENER_FAILING {
        message: "{transport} cannot accept links from peers: {error}",
        remedy: "fix the cause, and the site listens again by itself",
    }
    /// The medium of a custom transport is down.
    MEDIUM_DOWN = "transport.medium_down", TRANSPORT_UNREACHABLE {
        message: NOT_LISTENING.message,
        remedy: "fix the cause, and the site listens again by itself",
    }
    /// A peer's stored settings are unreadable or invalid.
    PEER_INVALID = "peer.invalid", PEER_INVALID {
        message: "peer {peer} was added at run time and is not valid: {reason}; nothing is replicated with it, and logs are \
            still retained for it",
        remedy: "run `tidewire peers remove {peer}`, and add it again",
    }
    /// The names of the sites behind relays cannot be stored.
    NAMES_NOT_STORED = "peer.names_not_stored", SITE_NAMES_NOT_STORED {
        message: "tree {tree}: cannot store the names of the sites behind relays, so a restart may forget them: {error}",
        remedy: "check the disk that holds data_dir, and the node retries automatically",
    }
    /// Nothing has arrived within `expect_every`. See `docs/connect/mailboxes.md`.
    MAILBOX_SILENT = "mailbox.silent", MAILBOX_SILENT {
        message: "peer {peer}: nothing has arrived in the mailbox {inbox} for {seconds} s, and expect_every is {expected}",
        remedy: "check that {peer} is running and that its messages are carried here, or run `tidewire peers retire {peer}` if \
            it is lost",
    }
    /// The peer has confirmed nothing within `expect_every`. See `docs/connect/mailboxes.md`.
    RECEIPTS_MISSING = "mailbox.receipts_missing", LINK_STALLED {
        message: "peer {peer} ({tree}): nothing delivered for {seconds} s{pending}: {reason}",
        remedy: "run `tidewire status` on {peer} to see why",
    }
    /// The peer's next bundle is missing or cannot be applied. See `docs/connect/mailboxes.md`.
    BUNDLES_MISSING = "mailbox.bundles_missing", LINK_STALLED {
        message: RECEIPTS_MISSING.message,
        remedy: "check that the bundles of {peer} are carried here",
    }
    /// Late bundles cannot be applied, and may hold the only copy of their writes.
    BUNDLES_KEPT = "mailbox.bundles_kept", BUNDLES_KEPT {
        ends: Ending::OnAccept,
        message: "peer {peer} ({tree}): {bundles}",
        remedy: "read their writes with `tidewire peers read-bundles FILE --secret-file SECRET`, and make those that you need again",
    }
    /// The mailbox cannot be listed, as when a plugin lacks `channels`, so bundles for unknown trees go unnoticed.
    MAILBOX_UNSEARCHED = "mailbox.unsearched", LOSS_CHECK_UNAVAILABLE {
        message: "peer {peer}: the mailbox cannot be searched for unread bundles: {reason}",
        remedy: "let this site list the mailbox, or check yourself that it receives every tree that {peer} sends",
    }
    /// A sealed or retired site is still sending writes.
    SENDER_SEALED = "mailbox.sender_sealed", BUNDLES_UNREAD {
        message: "peer {peer}: bundles with writes to tree {tree} are not applied, because {peer} is sealed or retired",
        remedy: "run `tidewire peers resume {peer}` to apply them, or stop {peer} and remove {tree}.bundles from the mailbox",
    }
    /// The peer sends a tree that this site lacks.
    TREE_MISSING = "mailbox.tree_missing", BUNDLES_UNREAD {
        message: "peer {peer}: bundles with writes to tree {tree} are not applied, because this site has no such tree",
        remedy: "run `tidewire trees create {tree}`, with `--all` if {site} had the tree before; or stop {peer} from sending \
            the tree to {site}, and remove {tree}.bundles \
            from the mailbox",
    }
    /// The peer sends a tree that this site does not accept from it.
    TREE_NOT_ALLOWED = "mailbox.tree_not_allowed", BUNDLES_UNREAD {
        message: "peer {peer}: bundles with writes to tree {tree} are not applied, because this site does not accept the tree \
            from {peer}",
        remedy: "allow it in the peer's `receive`, `trees` and `rights`, or stop {peer} from sending the tree to {site}, and \
            remove {tree}.bundles from the mailbox",
    }
    /// A peer has started with new logs, usually because it has lost its disk and `--rejoin` was forgotten.
    PEER_RECREATED = "link.peer_recreated", LINK_REFUSED {
        message: "peer {peer} has lost or recreated its log of {trees}, so its writes are refused",
        remedy: "if {peer} has lost its files, restart {peer} with `tidewire serve --rejoin --config FILE`; the problems of \
            {peer} have the details",
    }
    /// A tree was deleted and created again, and a restore or a return has brought the deleted one back on a peer.
    PEER_HAS_OTHER_TREE = "link.peer_has_other_tree", LINK_REFUSED {
        message: "peer {peer} has another tree {tree} than this site and its other peers, so the two exchange nothing",
        remedy: "if a restore or a return has brought back a deleted tree on {peer}, replace it there, as the problems of {peer} \
            describe",
    }
    /// One peer knows an earlier log of this site, and another one has accepted the current log.
    LOG_DISPUTED = "link.log_disputed", LINK_REFUSED {
        message: "peer {peer} knows an earlier incarnation of this site's log of tree {tree}, and refuses the one that other peers \
            accept",
        remedy: "if {peer} has kept a deleted tree of this name, delete it on {peer}; if this site has lost its files, save its \
            new writes, and replace it under a new ID",
    }
    /// The site has lost its files, or a tree was created again only here, so peers refuse its log.
    LOG_RECREATED = "log.recreated", LOG_RECREATED {
        protects_backup: true,
        explains: &[kinds::COMPARISONS_FAILING],
        message: "this site accepts no writes to {trees}, because {peer} knows an earlier incarnation of its log and refuses \
            this one",
        remedy: "if this site has lost its files, restart it with `tidewire serve --rejoin --config FILE`; if a command has \
            created a tree again only here, run `tidewire trees delete {tree} --force` here, and then `tidewire trees create \
            {tree} --all`",
    }
    /// A recreated tree has writes that no other site has.
    LOG_RECREATED_WITH_WRITES = "log.recreated_with_writes", LOG_RECREATED {
        protects_backup: true,
        explains: &[kinds::COMPARISONS_FAILING],
        message: "this site accepts no writes to {trees}, because {peer} knows an earlier incarnation of its log and refuses \
            this one; writes that exist only here: {count}",
        remedy: "first save these writes with `tidewire watch {tree} --from beginning`; then, if this site has lost its files, \
            stop it, move data_dir away, and start it with `tidewire serve --rejoin --config FILE`; if a command has created a \
            tree again only here, run `tidewire trees delete {tree} --force` here, and then `tidewire trees create {tree} --all`",
    }
    /// A tree was deleted and created again, and a restore or a return has brought the deleted one back. With only two sites,
    /// both report this.
    OTHER_TREE = "log.other_tree", LOG_RECREATED {
        protects_backup: true,
        explains: &[kinds::COMPARISONS_FAILING],
        message: "tree {tree} accepts no writes, because it and the tree {tree} of {peer} are different incarnations: it was \
            deleted and created again, and one of the sites has the old one",
        remedy: "only on the site whose restore or return has brought back the deleted tree, run `tidewire trees delete {tree} \
            --force`, and then `tidewire trees create {tree} --all`; if you need its writes, first save them with `tidewire \
            watch {tree} --from beginning`",
    }
    /// The site runs on an older copy of its files. See `docs/operate/runbook.md#a-site-was-copied-or-wiped`.
    LOG_WENT_BACK = "log.went_back", LOG_WENT_BACK {
        protects_backup: true,
        explains: &[kinds::COMPARISONS_FAILING],
        message: "tree {tree} is running on an older copy of its data: {peer} has writes of this site that it lacks. It serves \
            no requests until it has fetched them",
        remedy: "keep {peer} running, and use other sites until then",
    }
    /// The site ran on an older copy, and a peer has not answered since. See `docs/operate/runbook.md#a-site-was-copied-or-wiped`.
    LOG_UNCONFIRMED = "log.unconfirmed", LOG_WENT_BACK {
        protects_backup: true,
        message: "tree {tree} was running on an older copy of its data, and accepts no writes until it knows whether {peer} has \
            later ones",
        remedy: "start {peer}, or run `tidewire peers retire {peer}` if it is lost",
    }
    /// The site runs on an older copy, and no peer can seed it. See `docs/operate/runbook.md#a-site-was-copied-or-wiped`.
    LOG_WENT_BACK_WITHOUT_SEED = "log.went_back_without_seed", LOG_WENT_BACK {
        protects_backup: true,
        explains: &[kinds::COMPARISONS_FAILING],
        message: "tree {tree} is running on an older copy of its data: {peer} has writes of this site that it lacks, and takes \
            no new ones. No peer can send it a snapshot, so it serves no requests",
        remedy: "let a peer that holds all of its keys send the tree here; \
            or save the writes of this copy with `tidewire watch {tree} --from beginning`, and restore a newer copy",
    }
    /// A copy of the site is running in addition to the original. See `docs/operate/runbook.md#a-site-was-copied-or-wiped`.
    SITE_DUPLICATE = "site.duplicate", SITE_DUPLICATE {
        explains: &[kinds::COMPARISONS_FAILING],
        message: "tree {tree} accepts no writes, because two processes are running as {site}, and {peer} refuses both",
        remedy: "save the writes of the copy with `tidewire watch {tree} --from beginning`, stop it, and run `tidewire peers \
            restart {site}` on {peer}",
    }
    /// Writes stay invisible until their dependencies and whole batches arrive.
    WRITES_HELD_BACK = "writes.held_back", WRITES_HELD_BACK {
        message: "tree {tree}: {reason}",
        remedy: "check the links with `tidewire peers list`",
    }
    /// A third site's writes do not reach this site.
    WRITES_MISSING = "writes.missing", WRITES_MISSING {
        message: "tree {tree}: {reason}",
        remedy: "check the links with `tidewire peers list`",
    }
    /// Writes from other sites could not be applied. They hold up log trimming. See `docs/operate/runbook.md#dead-letters`.
    DEAD_LETTERS = "writes.dead_letters", DEAD_LETTERS {
        message: "dead letters of tree {tree}: {records} could not be applied, the oldest {seconds} s ago: {reason}",
        remedy: "see `tidewire dead-letters list {tree}`, then replay or drop them",
    }
    /// Writes were set aside because they are older than forgotten deletes. See `docs/operate/runbook.md#dead-letters`.
    STALE_LETTERS = "writes.stale_dead_letters", DEAD_LETTERS {
        message: DEAD_LETTERS.message,
        remedy: "see `tidewire dead-letters list {tree}`, then replay or drop them; before you drop stale ones, `tidewire peers \
            reseed PEER` recovers those that PEER has, and if their site has returned, `tidewire peers resume SITE --complete` \
            does all of this on every site",
    }
    /// Stream items were set aside. See `docs/data/streams.md`.
    STREAM_LETTERS = "writes.stream_dead_letters", DEAD_LETTERS {
        message: DEAD_LETTERS.message,
        remedy: "see `tidewire dead-letters list {tree}`, then replay or drop them; before you drop stale ones, `tidewire peers \
            reseed PEER` recovers those that PEER has, and if their site has returned, `tidewire peers resume SITE --complete` \
            does all of this on every site; some belong to the stream \"{stream}\", so first run `tidewire streams rolled-back \
            {stream} --tree {tree} --append` on this site, once the stream's home is reachable",
    }
    /// A scheduled comparison found differences that replication will not remove. See `docs/operate/runbook.md#sites-have-different-data`.
    KEYS_DIFFER = "comparison.keys_differ", KEYS_DIFFER {
        message: "tree {tree}: {keys} from {peer}",
        remedy: "see what a repair would do with `tidewire verify {tree} --peer {peer} --repair --dry-run`",
    }
    /// Scheduled comparisons fail, so differences go unnoticed. See `docs/operate/runbook.md#sites-have-different-data`.
    COMPARISONS_FAILING = "comparison.failing", COMPARISONS_FAILING {
        message: "tree {tree}: the last {count} scheduled comparisons with {peer} have failed: {error}",
        remedy: "fix the cause, then run `tidewire verify {tree} --peer {peer}`",
    }
}
