//! The causes of problems with sinks and sources that make no progress.

use tidewire_core::health::{causes, problem_kinds as kinds};

causes! {
    /// The sink cannot deliver. The log retains its records. See `docs/connect/sinks.md`.
    FAILING = "sink.failing", SINK_FAILING {
        message: "sink {sink} ({tree}) is {state}: {reason}",
        remedy: "check its destination; a call that fails is retried, but one that hangs may need `tidewire sinks restart \
            {sink} --tree {tree}`",
    }
    /// The sink has stopped, or cannot finish starting.
    STOPPED = "sink.stopped", SINK_FAILING {
        message: FAILING.message,
        remedy: "if this lasts, fix the cause and run `tidewire sinks restart {sink} --tree {tree}`",
    }
    /// The sink cannot store a record, or report it to peers.
    UNSAVED_RECORD = "sink.unsaved_record", SINK_FAILING {
        message: "sink {sink} ({tree}) has a record of {what} that {failure}",
        remedy: "fix that, and avoid a restart or a takeover, which can lose the record; the site retries automatically",
    }
    /// A retry cannot fix the error that `tidewire sinks list` shows. The sink keeps its position. See
    /// `docs/connect/sinks.md#when-a-sink-has-halted`.
    HALTED = "sink.halted", SINK_HALTED {
        message: FAILING.message,
        remedy: "do what the error says; if the sink then stays halted, run `tidewire sinks restart {sink} --tree {tree}`",
    }
    /// The sink could not be created.
    UNSTARTED = "sink.unstarted", SINK_HALTED {
        message: "sink {sink} ({tree}) is halted: {reason}",
        remedy: "check its settings and the files that they name",
    }
    /// The sink has delivered nothing for 30 seconds.
    STALLED = "sink.stalled", SINK_STALLED {
        explains: &[kinds::SINK_UNRESPONSIVE],
        message: "sink {sink} ({tree}) is {state} and has delivered nothing for {seconds} s, with {records} pending{reason}",
        remedy: "check its destination, or run `tidewire sinks restart {sink} --tree {tree}`",
    }
    /// The sink is paused, so the log grows.
    PAUSED = "sink.paused", SINK_STALLED {
        message: STALLED.message,
        remedy: "run `tidewire sinks resume {sink} --tree {tree}`",
    }
    /// The sink is no longer configured, so the log grows. See `docs/connect/sinks.md#removing-a-sink`.
    SINK_REMOVED = "sink.removed", SINK_STALLED {
        message: "sink {sink} ({tree}) is no longer configured, but holds the log with {records} pending",
        remedy: "put it back, or run `tidewire sinks remove {sink} --tree {tree}`",
    }
    /// The sink is still starting.
    SLOW_START = "sink.slow_start", SINK_STALLED {
        message: STALLED.message,
        remedy: "check its destination and the disk that holds data_dir",
    }
    /// A call to the destination hangs.
    UNRESPONSIVE = "sink.unresponsive", SINK_UNRESPONSIVE {
        message: "sink {sink} ({tree}) has had no response for {seconds} s",
        remedy: STALLED.remedy,
    }
    /// The sink is 15 seconds behind, because its destination throttles it or lacks replicas. See `docs/connect/kafka.md`.
    SLOWED = "sink.slowed", SINK_SLOWED {
        message: "sink {sink} ({tree}) is slowed down: {reason}",
        remedy: "fix that at the destination, and the sink catches up by itself",
    }
    /// The sink is waiting for other sites' writes or reports. See `docs/connect/sink-owners.md`.
    WAITING = "sink.waiting", SINK_WAITING {
        message: "sink {sink} ({tree}): held up for {seconds} s: {reason}",
        remedy: "check the links with `tidewire peers list`",
    }
    /// This standby's settings differ from the owner's, or the owner lacks the sink or is not connected. See
    /// `docs/connect/sink-owners.md`.
    STANDBY_WAITING = "sink.standby_waiting", SINK_WAITING {
        message: WAITING.message,
        remedy: "until then, this site retains its log for the sink",
    }
    /// This standby cannot tell whether the owner is delivering. See `docs/connect/sink-owners.md`.
    OWNER_UNREACHABLE = "sink.owner_unreachable", SINK_OWNER_UNREACHABLE {
        message: "sink {sink} ({tree}): its owner {peer} is unreachable",
        remedy: "if {peer} is lost, run `tidewire peers retire {peer}`, or `tidewire sinks takeover {sink} --tree {tree}` to \
            move only this sink here",
    }
    /// The sink's `owner` is not a known site.
    OWNER_UNKNOWN = "sink.owner_unknown", SINK_OWNER_UNREACHABLE {
        message: "sink {sink} ({tree}): its owner {peer} is not a known site",
        remedy: "check the spelling of `owner`, add {peer} as a peer, or run `tidewire sinks takeover {sink} --tree {tree}` to \
            deliver from here",
    }
    /// `failover_after` has passed, but an automatic takeover is unsafe. See `docs/connect/sink-owners.md`.
    FAILOVER_BLOCKED = "sink.failover_blocked", SINK_FAILOVER_BLOCKED {
        message: "sink {sink} ({tree}): its owner {peer} is silent, but the sink does not move here: {reason}",
        remedy: "bring {peer} back, or run `tidewire sinks takeover {sink} --tree {tree}` on the site that should deliver",
    }
    /// Fewer than `min_replicas` sites hold the tree.
    TOO_FEW_SITES = "sink.too_few_sites", SINK_LACKS_REPLICAS {
        message: "sink {sink} ({tree}): min_replicas is {needed}, but only {count} {sites}, so new writes are not delivered",
        remedy: "add a site, or lower min_replicas in the configuration file or with `tidewire sinks change {sink} \
            min_replicas={count} --tree {tree}`",
    }
    /// Fewer than `min_replicas` sites are reachable.
    REPLICAS_UNREACHABLE = "sink.replicas_unreachable", SINK_LACKS_REPLICAS {
        message: TOO_FEW_SITES.message,
        remedy: "reconnect {peers}, or lower min_replicas in the configuration file or with `tidewire sinks change {sink} \
            min_replicas={count} --tree {tree}`",
    }
    /// The destination has rejected records. The sink continues without them.
    RECORDS_REJECTED = "sink.records_rejected", SINK_DEAD_LETTERS {
        message: "dead letters of sink {sink} ({tree}): the destination did not accept {records}",
        remedy: "see `tidewire dead-letters list {tree} --sink {sink}`, then replay or drop them",
    }
    /// Stream items were rejected. A replay would deliver them out of order. See `docs/connect/stream-sinks.md`.
    ITEMS_REJECTED = "sink.items_rejected", SINK_DEAD_LETTERS {
        message: RECORDS_REJECTED.message,
        remedy: "see `tidewire dead-letters list {tree} --sink {sink}`, append any item that is still needed again, then run \
            `tidewire dead-letters drop {tree} DOT --sink {sink}` for each",
    }
    /// The source is failing, paused or waiting. See `docs/connect/sources.md`.
    SOURCE_STALLED = "source.stalled", SOURCE_STALLED {
        message: "source {source} ({tree}): {reason}",
        remedy: "`tidewire sources list` shows how far it is behind",
    }
    /// The source no longer runs, so its replication slot retains the database's log. See
    /// `docs/connect/sources.md#removing-a-source`.
    SOURCE_REMOVED = "source.removed", SOURCE_STALLED {
        message: "source {source} ({tree}): {reason}",
        remedy: "act soon, because a slot retains the database's log until its disk is full",
    }
    /// Nothing is collected, because the only site that had the source is sealed. See
    /// `docs/operate/edge-sites.md#replacing-a-hub`.
    SOURCE_ABANDONED = "source.abandoned", SOURCE_STALLED {
        message: "source {source} ({tree}) no longer runs, because only {site} had it",
        remedy: "add its [[sources]] section to this site and restart; if it has an owner, run `tidewire sources takeover {source} --tree {tree}`",
    }
    /// A retry cannot fix the source's error. It keeps its position. See `docs/connect/sources.md`.
    SOURCE_HALTED = "source.halted", SOURCE_HALTED {
        message: "source {source} ({tree}) has halted: {reason}",
        remedy: "do what the error says; if the source then stays halted, run `tidewire sources resume {source} --tree {tree}`",
    }
}
