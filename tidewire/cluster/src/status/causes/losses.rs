//! The causes of the losses whose evidence the site keeps, and of unfinished batches across trees.

use crate::status::Ending::OnAccept;

tidewire_core::health::causes! {
    /// The log lost its last writes while the site was stopped. A program's feed must then follow without a position, or its
    /// copy can keep them and miss their replacements. See `docs/operate/runbook.md#a-damaged-log`.
    LOG_SHORTENED = "log.shortened", LOG_SHORTENED {
        ends: OnAccept,
        protects_backup: true,
        message: "tree {tree}: its log had lost its last {count} records when the site started, so its files were removed or cut",
        remedy: "this ends when peers have returned those writes, so follow any advice about its links; otherwise restore a \
            backup, or continue without them",
    }
    /// The site has started without its metadata. See `docs/operate/runbook.md#damaged-or-missing-metadata`.
    METADATA_LOST = "metadata.lost", METADATA_LOST {
        ends: OnAccept,
        protects_backup: true,
        message: "the site has started without its metadata, so its dead letters, the positions of its sinks and readers, and the \
            effects of admin commands are gone",
        remedy: "restore a backup, or repeat the commands that created trees, added sinks, or added, paused or sealed peers; \
            reset the sinks with start = \"now\" to the beginning",
    }
    /// Dead letters were dropped. This site counts as their replica, but may differ from its peers. See
    /// `docs/operate/runbook.md#dropped-records`.
    WRITES_DROPPED = "tree.dropped_writes", WRITES_DROPPED {
        ends: OnAccept,
        message: "tree {tree}: this site counts as a replica of writes that were dropped, and may differ from its peers{example}",
        remedy: "if you need the writes, fix the cause of the dead letters and run `tidewire verify {tree} --peer PEER --repair`",
    }
    /// An observer has panicked, and is no longer called.
    OBSERVER_PANICKED = "tree.observer_panicked", OBSERVER_PANICKED {
        message: "tree {tree}: an observer has panicked, and has missed all writes since",
        remedy: "find the panic in the log; then drop the observer's guard, and rebuild its data",
    }
    /// A stream has lost acknowledged items. At most ten streams of a tree are listed. See
    /// `docs/data/streams.md#recovering-rolled-back-items`.
    ROLLED_BACK = "stream.rolled_back", STREAM_ROLLED_BACK {
        ends: OnAccept,
        message: "stream {stream} of tree {tree} lacks {items} after a failover, a restore, or its creation on two sites",
        remedy: "list them with `tidewire streams rolled-back {stream} --tree {tree}`, then add --append to recover them; after a \
            site has returned, `tidewire peers resume SITE --complete` recovers those of all streams",
    }
    /// A restored site did not wait for an unreachable peer that its backup lists as sealed, and can reuse the positions of
    /// writes stored only there.
    UNCHECKED_SEAL = "restore.unchecked_seal", LOSS_CHECK_UNAVAILABLE {
        ends: OnAccept,
        message: "after a restore or a rejoin, this site could not ask the sealed or retired site {peer} whether it has later \
            writes from this site",
        remedy: "if {peer} was readmitted after the backup, make sure that it is a peer and run `tidewire peers resume {peer}` \
            here",
    }
    /// The site may show part of a batch whose rest cannot arrive. See `docs/data/transactions.md#incomplete-batches`.
    SPLIT_BATCH = "batch.incomplete", BATCH_INCOMPLETE {
        ends: OnAccept,
        protects_backup: true,
        message: "tree {tree}: the last batches of {origin} may be incomplete, because tree {partner} can lack its parts and \
            {reason}",
        remedy: "check the last writes of {origin} in the trees of those batches, and complete or undo them",
    }
    /// Batches across trees cannot begin. Other writes continue.
    BATCHES_PAUSED = "batch.paused", BATCH_STUCK {
        message: "batches across trees have been paused for {seconds} s: {error}",
        remedy: "check the disk that holds data_dir, and the node retries automatically",
    }
    /// A batch cannot be finished, so its trees accept no writes.
    BATCH_STUCK = "batch.stuck", BATCH_STUCK {
        message: "a batch across the trees {trees} has been stuck for {seconds} s, so they accept no writes and other batches \
            wait: {error}",
        remedy: "check the disk that holds data_dir, and the node retries automatically",
    }
    /// A seeded tree may show half of a batch.
    AWAITING_BATCHES = "seed.awaiting_batches", RESEEDING {
        message: "tree {tree}: reseeding, waiting for the rest of the batches that a snapshot may have brought in part",
        remedy: "this ends once it and the other trees of its batches have caught up with the writes of {origins}; if one of \
            those sites is lost, run `tidewire peers retire SITE`",
    }
    /// A seeded tree has long been waiting for the rest of its batches.
    PARTIALLY_SEEDED = "seed.partial", PARTIALLY_SEEDED {
        message: "tree {tree} has been partially seeded for {seconds} s, so it may show parts of batches without the rest",
        remedy: "this ends once it and its partner trees ({partners}) have caught up with the writes of {origins}, so check their \
            links in `tidewire status`; if one of those sites is lost, retire it; if it no longer sends one of the trees, \
            set write = false for that tree in its rights here; if it is sealed and a peer has more of its writes, reseed \
            from that peer",
    }
}
