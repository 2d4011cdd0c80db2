//! The possible losses and notices that any type of sink can have.

use std::time::Duration;

use crate::health::{Ending, causes};

/// How long a late write is reported. Nothing in the site needs a repair, so the report ends by itself.
pub(super) const LATE_WRITE_REPORTED_FOR: Duration = Duration::from_hours(1);
const START_OVER: &str = "on the sink's owner, run `tidewire sinks reset {sink} --to beginning --tree {tree}`, and clear \
                          the destination first if it cannot list its keys, as with a file sink or an HTTP sink";

causes! {
    /// The existing keys under an added prefix could not be delivered. See `docs/connect/sinks.md#delivered-changes`.
    ADDED_PREFIXES = "sink.added_prefixes", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) cannot deliver the existing keys that its key_prefixes used to exclude: {error}",
        remedy: "correct the destination, or overwrite or delete the key; the sink tries again every minute",
    }
    /// The earlier items of added streams were not delivered. See
    /// `docs/connect/stream-sinks.md#what-the-destination-receives`.
    ADDED_STREAMS = "sink.added_streams", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) has not delivered the earlier items of the streams that were added to it",
        remedy: "deliver those streams with a sink of their own",
    }
    /// The sink fell off the log, and may have missed deletes. See `docs/connect/sinks.md#starting-over`.
    MISSED_DELETES = "sink.missed_deletes", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) fell off the log and may have missed deletes that the tree has forgotten",
        remedy: "once it has started over, remove the keys that the tree lacks from its destination",
    }
    /// The sink selects keys again whose deletes it has skipped. See `docs/connect/sinks.md#delivered-changes`.
    RETURNED_PREFIXES = "sink.returned_prefixes", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) has skipped the deletes of some keys while its key_prefixes excluded them, so \
                  deleted keys may remain at its destination",
        remedy: START_OVER,
    }
    /// The sink could not list its destination when it started over, so deleted keys may remain.
    UNLISTED_KEYS = "sink.unlisted_keys", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) could not list {destination} when it started over, so deleted keys may remain there",
        remedy: "let it read the destination (in Kafka, grant Read on the topic) and run `tidewire sinks reset {sink} --tree \
                 {tree} --to beginning`, or remove the keys that the tree lacks and run `tidewire sinks accept {sink} --tree \
                 {tree}`",
    }
    /// Two values overwrite each other in one row of the destination. See `docs/reference/messages.md#shared-keys`.
    SHARED_ROW = "sink.shared_row", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) has delivered a key that starts with \"{start}\" and shares its row with an element of \
                  a collection",
        remedy: "move one of the two values to another key, correct the row with `tidewire sinks resend {sink} --tree {tree} \
                 --prefix PREFIX`, and run `tidewire sinks accept {sink} --tree {tree}`",
    }
    /// The sink's record of possible losses is damaged.
    DAMAGED_FINDINGS = "sink.damaged_findings", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) has a damaged record of its checks, so earlier losses may no longer be reported",
        remedy: "run `tidewire sinks reset {sink} --tree {tree} --to beginning`",
    }
    /// The owner has no room to tell its standbys what it has delivered.
    FULL_REPORT = "sink.full_report", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) has no room in the report of {site} for its record of the destination, so another owner \
                  cannot check for lost messages",
        remedy: "give the tree fewer sinks with an owner, and if this one was taken over, run `tidewire sinks reset {sink} \
                 --tree {tree} --to beginning`",
    }
    /// The new owner cannot check what the former one delivered.
    UNSHARED_STATE = "sink.unshared_state", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) cannot check that the destination still has what its former owner delivered, because \
                  that site's record of it was too large to share",
        remedy: "run `tidewire sinks reset {sink} --tree {tree} --to beginning`",
    }
    /// A plugin or another version has recorded a possible loss.
    OTHER_LOSS = "sink.other_loss", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) {message}",
        remedy: "{remedy}, or keep the destination as it is with `tidewire sinks accept {sink} --tree {tree}`",
    }
    /// Another version has recorded a notice.
    OTHER_NOTICE = "sink.other_notice", LOSS_CHECK_UNAVAILABLE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) {message}",
        remedy: "{remedy}, or leave it as it is",
    }
    /// After a restore, a destination that its sink cannot read may keep writes that no site has.
    RESTORED = "sink.restored", LOSS_CHECK_UNAVAILABLE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) was restored from a backup, and cannot tell whether its destination has writes that the \
                  tree lost",
        remedy: "run `tidewire sinks reset {sink} --tree {tree} --to beginning`, and clear the \
                 destination first if it cannot list its keys",
    }
    /// A custom sink cannot notice an emptied or replaced destination.
    STATELESS = "sink.stateless", LOSS_CHECK_UNAVAILABLE {
        message: "sink {sink} ({tree}) cannot detect an emptied or replaced destination",
        remedy: "ask the author of the plugin to let it store a state by which it recognizes its destination",
    }
    /// The sink has delivered a write that is older than a resolved mark. See `docs/connect/sinks.md#resolved-marks`.
    LATE_WRITES = "sink.late_writes", SINK_LATE_WRITES {
        ends: Ending::After(LATE_WRITE_REPORTED_FOR),
        message: "sink {sink} ({tree}) has delivered a write of {origin} that is older than one of its resolved marks",
        remedy: "recompute the time windows that the destination has closed; this ends after an hour, or with `tidewire sinks \
                 accept {sink} --tree {tree}`",
    }
    /// The former owner may have delivered writes that no other site has. The report ends if they arrive. See
    /// `docs/connect/sink-owners.md#when-the-destination-may-differ`.
    UNHEARD_OWNER = "sink.unheard_owner", SINK_MAY_DIFFER {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}): the destination may differ from the tree: the former owner {site} has not been heard \
                  from since the takeover, and min_replicas is 1, so it may have delivered writes that no other site has",
        remedy: START_OVER,
    }
    /// This site kept delivering after a takeover.
    OVERLAPPING_OWNERS = "sink.overlapping_owners", SINK_MAY_DIFFER {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}): the destination may differ from the tree: this site kept delivering after {site} had \
                  taken over, and may have overwritten newer values",
        remedy: START_OVER,
    }
    /// The destination may have writes that this site has dropped.
    DROPPED_WRITES = "sink.dropped_writes", SINK_MAY_DIFFER {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}): the destination may differ from the tree: this site has dropped writes that another \
                  site may have delivered, and cannot resend all of their keys",
        remedy: START_OVER,
    }
    /// After a restore, the sink may have skipped or repeated stream items.
    REUSED_OFFSETS = "sink.reused_offsets", SINK_MAY_DIFFER {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}): the destination may differ from the tree: this site was restored and wrote before it \
                  had recovered, so the sink may have skipped or repeated items",
        remedy: START_OVER,
    }
    /// This site has dropped stream items that another owner would deliver.
    DROPPED_ITEMS = "sink.dropped_items", SINK_MAY_DIFFER {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}): the destination may differ from the tree: dead letters with undelivered items were \
                  dropped, so the destination may or may not get those items",
        remedy: START_OVER,
    }
    /// The record of a possible difference is unreadable.
    UNREADABLE_DOUBT = "sink.unreadable_doubt", SINK_MAY_DIFFER {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}): the destination may differ from the tree: the stored reason is unreadable",
        remedy: START_OVER,
    }
}
