//! The possible losses and notices that any type of sink can have.

use std::time::Duration;

use crate::health::{Ending, causes};

/// How long a late write is reported. Nothing in the site needs a repair, so the report ends by itself.
pub(super) const LATE_WRITE_REPORTED_FOR: Duration = Duration::from_hours(1);
const START_OVER: &str = "on the sink's owner, run `tidewire sinks reset {sink} --to beginning --tree {tree}`, and clear \
                          the destination first if it cannot list its keys, as a file or a webhook cannot";

causes! {
    /// Under a prefix that was added later, a sink delivers only new changes. See `docs/connect/sinks.md#delivered-changes`.
    ADDED_PREFIXES = "sink.added_prefixes", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) has not delivered the existing keys that its key_prefixes used to exclude",
        remedy: "deliver them with `tidewire sinks reset {sink} --tree {tree} --to beginning`",
    }
    /// A sink delivers only the new items of added streams. See `docs/connect/stream-sinks.md#what-the-destination-receives`.
    ADDED_STREAMS = "sink.added_streams", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) has not delivered the earlier items of the streams that were added to it",
        remedy: "deliver those streams with a sink of their own",
    }
    /// The destination cannot list its keys, so starting over leaves deleted ones there. See
    /// `docs/connect/sinks.md#starting-over`.
    MISSED_DELETES = "sink.missed_deletes", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) fell off the log and may have missed deletes that the tree has forgotten",
        remedy: "once it has started over, remove the keys that the tree lacks from its destination",
    }
    /// A sink that starts over lists its destination to find the deletes that it missed. The destination refused that.
    UNLISTED_KEYS = "sink.unlisted_keys", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) could not list {destination} when it started over, so deleted keys may remain there",
        remedy: "let it read the destination (in Kafka, grant Read on the topic) and run `tidewire sinks reset {sink} --tree \
                 {tree} --to beginning`, or remove the keys that the tree lacks and run `tidewire sinks accept {sink} --tree \
                 {tree}`",
    }
    /// Two values share a row in the destination, where each overwrites the other. See
    /// `docs/reference/messages.md#shared-keys`.
    SHARED_ROW = "sink.shared_row", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) has delivered a key that starts with \"{start}\" and shares its row with an element of \
                  a collection",
        remedy: "move one of the two values to another key, correct the row with `tidewire sinks resend {sink} --tree {tree} \
                 --prefix PREFIX`, and run `tidewire sinks accept {sink} --tree {tree}`",
    }
    /// The metadata entry with the sink's resolved marks and possible losses could not be decoded.
    DAMAGED_FINDINGS = "sink.damaged_findings", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) has a damaged record of its checks, so earlier losses may no longer be reported",
        remedy: "run `tidewire sinks reset {sink} --tree {tree} --to beginning`",
    }
    /// An owner tells its standbys what it has delivered. All sinks of a tree share a limited space for that.
    FULL_REPORT = "sink.full_report", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) has no room in the report of {site} for its record of the destination, so another owner \
                  cannot check for lost messages",
        remedy: "give the tree fewer sinks with an owner, and if this one was taken over, run `tidewire sinks reset {sink} \
                 --tree {tree} --to beginning`",
    }
    /// If the destination lost messages around the takeover, the new owner does not notice it.
    UNSHARED_STATE = "sink.unshared_state", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) cannot check that the destination still has what its former owner delivered, because \
                  that site's record of it was too large to share",
        remedy: "run `tidewire sinks reset {sink} --tree {tree} --to beginning`",
    }
    /// A plugin or another version has recorded a possible loss, with its own description and remedy.
    OTHER_LOSS = "sink.other_loss", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) {message}",
        remedy: "{remedy}, or keep the destination as it is with `tidewire sinks accept {sink} --tree {tree}`",
    }
    /// Another version has recorded a notice, with its own description and remedy.
    OTHER_NOTICE = "sink.other_notice", LOSS_CHECK_UNAVAILABLE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) {message}",
        remedy: "{remedy}, or leave it as it is",
    }
    /// The destination stores no position, so the sink does not know what it delivered after the backup.
    RESTORED = "sink.restored", LOSS_CHECK_UNAVAILABLE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) was restored from a backup, and cannot tell whether its destination has writes that the \
                  tree lost",
        remedy: "run `tidewire sinks reset {sink} --tree {tree} --to beginning` (`Cluster::reset_sink`), and clear the \
                 destination first if it cannot list its keys",
    }
    /// The plugin keeps no state by which it could recognize its destination.
    STATELESS = "sink.stateless", LOSS_CHECK_UNAVAILABLE {
        message: "sink {sink} ({tree}) cannot detect an emptied or replaced destination",
        remedy: "implement `StatefulSink` in the plugin",
    }
    /// A resolved mark had told the destination to expect no more writes from that time. See
    /// `docs/connect/sinks.md#resolved-marks`.
    LATE_WRITES = "sink.late_writes", SINK_LATE_WRITES {
        ends: Ending::After(LATE_WRITE_REPORTED_FOR),
        message: "sink {sink} ({tree}) has delivered a write of {origin} that is older than one of its resolved marks",
        remedy: "recompute the time windows that the destination has closed; this ends after an hour, or with `tidewire sinks \
                 accept {sink} --tree {tree}`",
    }
    /// After a takeover, the destination may differ until the former owner's writes arrive. The report then ends by itself.
    /// See `docs/connect/sink-owners.md#when-the-destination-may-differ`.
    UNHEARD_OWNER = "sink.unheard_owner", SINK_MAY_DIFFER {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}): the destination may differ from the tree: the former owner {site} has not been heard \
                  from since the takeover, and min_replicas is 1, so it may have delivered writes that no other site has",
        remedy: START_OVER,
    }
    /// The destination cannot refuse a former owner, and this site learned of the takeover too late.
    OVERLAPPING_OWNERS = "sink.overlapping_owners", SINK_MAY_DIFFER {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}): the destination may differ from the tree: this site kept delivering after {site} had \
                  taken over, and may have overwritten newer values",
        remedy: START_OVER,
    }
    /// The destination may keep values that never became part of the tree on this site.
    DROPPED_WRITES = "sink.dropped_writes", SINK_MAY_DIFFER {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}): the destination may differ from the tree: this site has dropped writes that another \
                  site may have delivered, and cannot resend all of their keys",
        remedy: START_OVER,
    }
    /// The same offsets now stand for different writes on different sites, and a sink of stream items relies on them.
    REUSED_OFFSETS = "sink.reused_offsets", SINK_MAY_DIFFER {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}): the destination may differ from the tree: this site was restored and wrote before it \
                  had recovered, so the sink may have skipped or repeated items",
        remedy: START_OVER,
    }
    /// This site leaves out the stream items that it has dropped, but another owner would deliver them.
    DROPPED_ITEMS = "sink.dropped_items", SINK_MAY_DIFFER {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}): the destination may differ from the tree: dead letters with undelivered items were \
                  dropped, so the destination may or may not get those items",
        remedy: START_OVER,
    }
    /// The record of a possible difference is damaged, or a newer version has written it.
    UNREADABLE_DOUBT = "sink.unreadable_doubt", SINK_MAY_DIFFER {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}): the destination may differ from the tree: the stored reason is unreadable",
        remedy: START_OVER,
    }
}
