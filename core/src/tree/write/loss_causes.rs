//! The causes of the losses that a tree notices. The fact `example` is about the first occurrence.

use crate::health::Ending::OnAccept;

crate::health::causes! {
    /// A seed's sender had lost values, which this site has kept. See
    /// `docs/operate/peers.md#values-that-the-sender-has-lost`.
    KEPT_DESPITE_SEED = "seed.kept_values", SEED_LACKED_KEYS {
        ends: OnAccept,
        protects_backup: true,
        message: "tree {tree}: a seed lacked values that no delete explains, so this site has kept them: {example}",
        remedy: "find its sender with `tidewire verify {tree} --peer PEER`, and repair that site",
    }
    /// A reseed has deleted values that its sender had lost. See `docs/operate/peers.md#values-that-the-sender-has-lost`.
    DELETED_BY_SEED = "seed.deleted_values", SEED_LACKED_KEYS {
        ends: OnAccept,
        protects_backup: true,
        message: "tree {tree}: a reseed has deleted values that its sender lacked, although no delete explains that: {example}",
        remedy: "if you need them, get them from a third site or a backup",
    }
    /// A seed's sender had dropped writes, which this site lacks too. See
    /// `docs/operate/runbook.md#dropped-records`.
    INHERITED_DROP = "seed.dropped_writes", SEED_LACKED_KEYS {
        ends: OnAccept,
        protects_backup: true,
        message: "tree {tree}: this site may lack writes that it or the sender of a seed had dropped: {example}",
        remedy: "if a peer has them, run `tidewire verify {tree} --peer PEER --repair`",
    }
    /// An edge site had writes that this site lost in a restore. See `docs/guides/shops.md#restore-the-hub`.
    REPLACED_COPY = "restore.replaced_copy", SEED_LACKED_KEYS {
        ends: OnAccept,
        protects_backup: true,
        message: "tree {tree}: an edge site has returned with writes that this site lost in its restore, and its copy was \
            replaced: {example}",
        remedy: "write the values again that were changed between the backup and the loss",
    }
    /// A seed has brought back deleted values.
    RETURNED_KEY = "seed.returned_keys", DELETED_KEY_RETURNED {
        ends: OnAccept,
        message: "tree {tree}: a seed has brought back values that are older than their deletes: {example}",
        remedy: "repeat the deletes that were made while a site was sealed or retired",
    }
    /// A seed had more incomplete batches than it can list. See `docs/data/transactions.md#incomplete-batches`.
    UNLISTED_BATCHES = "seed.unlisted_batches", BATCH_INCOMPLETE {
        ends: OnAccept,
        protects_backup: true,
        message: "tree {tree}: batches may be incomplete, because the sender of a seed had too many gaps to list; the limit is \
            {example}",
        remedy: "check the batches that the sender reports, and the last ones of lost sites",
    }
    /// The tree shares batches with 4,096 trees. A seed can show part of a batch with any further one.
    TOO_MANY_PARTNERS = "batch.too_many_trees", LOSS_CHECK_UNAVAILABLE {
        ends: OnAccept,
        message: "tree {tree}: a seed may bring half of a batch unnoticed, because the number of trees that share batches with \
            this one has reached the limit of {example}",
        remedy: "stop writing batches that combine it with further trees",
    }
    /// A nearly full site has freed values whose deadlines another site had extended, under release 0.6 or earlier or while the
    /// tree was a cache. See `docs/operate/peers.md#a-site-that-is-full-of-expired-values`.
    EXPIRED_EARLY = "memory.expired_early", EXPIRED_EARLY {
        ends: OnAccept,
        message: "tree {tree}: while memory was nearly full, a site freed values whose deadlines were \
            extended elsewhere, such as {example}",
        remedy: "write them again if they are still needed",
    }
    /// A committed saga was independently ended again.
    SAGA_ENDED_TWICE = "saga.ended_twice", SAGA_ENDED_TWICE {
        ends: OnAccept,
        message: "tree {tree}: a saga was ended twice independently, and every commit has taken effect: {example}",
        remedy: "check the keys that it wrote, and those of other sagas that were open at the time",
    }
    /// This site wrote before recovering from a restore, so other sites' sinks may have skipped or repeated items.
    REUSED_OFFSETS = "restore.reused_offsets", SINK_MAY_DIFFER {
        ends: OnAccept,
        message: "tree {tree}: this site was restored and wrote before it had recovered, so these sinks of other sites may have \
            skipped or repeated stream items: {example}",
        remedy: "if one of them delivers streams, check its destination or reset it",
    }
    /// The `docs/internals/format.md#run-history` is too short to confirm that a peer has the same writes.
    UNCHECKED_PEER = "peer.unconfirmed_history", KEYS_DIFFER {
        ends: OnAccept,
        message: "tree {tree}: a peer may differ, because the run history is too short or was damaged, and cannot confirm its \
            version {example}",
        remedy: "if this site ever ran on copied files, check each peer with `tidewire verify {tree} --peer PEER`",
    }
    /// Two sites have both acted as the consumer's home, so items may have been processed twice.
    RIVAL_CONSUMER = "consumer.ran_twice", CONSUMER_RAN_TWICE {
        ends: OnAccept,
        message: "tree {tree}: another site has also acted as the home of {example}, so items may be processed twice",
        remedy: "check the effects of this consumer, and of others that ran on both sites",
    }
    /// Two homes have added entries to one Redis stream. See `docs/data/redis.md#streams`.
    RIVAL_ENTRIES = "redis.rival_entries", STREAM_KEY_OVERWRITTEN {
        ends: OnAccept,
        message: "tree {tree}: two homes have added to the Redis stream {example}, so entries may have been replaced or missed",
        remedy: "read it again with XRANGE, as well as other streams that both homes wrote; keep your backup if you need the old \
            entries",
    }
    /// An item of a key stream was replaced. See `docs/data/key-streams.md#gaps-overwrites-deletes-and-appends`.
    OVERWRITTEN_ITEM = "stream.overwritten_item", STREAM_KEY_OVERWRITTEN {
        ends: OnAccept,
        message: "tree {tree}: {example} was written again, and readers that had passed it do not get the new value",
        remedy: "make your program write each number once, and put the values that readers need under new numbers; keep your \
            backup if you need the old values",
    }
    /// Streams may have expired while this site was using them. See `docs/data/streams.md#time-to-live`.
    EXPIRED_STREAM = "stream.expired_in_use", EXPIRED_EARLY {
        ends: OnAccept,
        message: "tree {tree}: streams may have expired with all their items, because their home did not learn in time that this \
            site was reading or consuming them, such as {example}",
        remedy: "keep any backup that has them, and append the unprocessed items again, to a stream with a longer time to live or \
            none",
    }
    /// A deadline was set on a very long key, or while an earlier release was waiting for other sites to be upgraded. An old
    /// value can return, unless you write value and deadline together, and a counter or collection can lose its deadline.
    UNMERGED_DEADLINE = "deadline.not_merged", DEADLINE_NOT_MERGED {
        ends: OnAccept,
        message: "tree {tree}: deadlines could not be merged, so a concurrent write on another site may have been undone or may \
            have lost its deadline, in keys such as {example}",
        remedy: "check the expiring keys that several sites write; deadlines merge for keys under 4,080 bytes",
    }
    /// Metadata that guards against a loss is unreadable.
    DAMAGED_RECORD = "metadata.damaged_entry", METADATA_LOST {
        ends: OnAccept,
        protects_backup: true,
        message: "tree {tree}: a loss may go unreported, because this site has discarded metadata that was damaged or written by a \
            newer release, such as {example}",
        remedy: "compare the tree with its peers using `tidewire verify {tree} --peer PEER`, and check its sinks and last batches",
    }
}
