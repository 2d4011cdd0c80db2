//! The causes of problems with streams and their consumers.

use tidewire_core::health::{causes, problem_kinds as kinds};

causes! {
    /// The stream's home is sealed, so appends fail. See `docs/data/streams.md`.
    HOME_SEALED = "stream.home_sealed", STREAM_HOME_SEALED {
        message: "stream {path} of tree {tree} accepts no appends, because its home {home} is sealed",
        remedy: "run `tidewire streams failover {path} --tree {tree}` on one of the remaining sites",
    }
    /// An interrupted `load` has left a stream incomplete. See `docs/operate/dumps.md`.
    PARTLY_LOADED = "stream.partly_loaded", STREAM_PARTLY_LOADED {
        message: "tree {tree}: the stream {path}{others} is only partly loaded, so its readers and consumers stop at the first \
            missing item",
        remedy: "run `tidewire load {tree} FILE` again, or `tidewire streams delete {path} --tree {tree}`",
    }
    /// Readers of a key stream are waiting at a missing key. See `docs/data/key-streams.md`.
    KEY_MISSING = "stream.key_missing", STREAM_KEY_MISSING {
        message: "tree {tree}: the stream {path}{others} stops at the missing key {key}, although later keys exist",
        remedy: "put that key, or run `tidewire streams trim {path} NUMBER --tree {tree}` to start the stream after it",
    }
    /// The stream can expire early, because its home has not heard of its use. See `docs/data/streams.md`.
    NOT_RENEWED = "stream.not_renewed", STREAM_NOT_RENEWED {
        message: "stream {path} of tree {tree} can expire early, because {site} could not tell its home of a read or a \
            consumer's progress",
        remedy: "restore the link to its home, use the stream there, or let this site append to it",
    }
    /// Stream rules are not applied, because trimming fails.
    RULE_FAILING = "stream.rule_failing", STREAM_RULE_FAILING {
        message: "tree {tree}: the stream rules are not applied, because trimming {path} keeps failing: {error}",
        remedy: "fix the cause, and the node retries automatically",
    }
    /// `trim_consumed` is waiting for a site's confirmation. See `docs/data/streams.md`.
    TRIM_STALLED = "stream.trim_stalled", STREAM_TRIM_STALLED {
        message: "tree {tree}: the finished items of the stream {path} are not trimmed, because trim_consumed has waited \
            {seconds} s for a confirmation from {sites}",
        remedy: "check that writes get there and back, or retire a site that is lost",
    }
    /// The consumer hands out no items. See `docs/data/consumers.md`.
    CONSUMER_PAUSED = "consumer.paused", CONSUMER_PAUSED {
        message: "consumer {consumer} of tree {tree} is paused: {reason}",
        remedy: "fix the cause, then run `tidewire consumers resume {consumer} --tree {tree}`; if its next item is gone, use \
            `tidewire consumers skip {consumer} --tree {tree}` or `tidewire consumers restart {consumer} STREAM --tree {tree}` \
            instead",
    }
    /// The consumer is paused.
    PAUSED_WITHOUT_HOME = "consumer.paused_without_home", CONSUMER_PAUSED {
        message: CONSUMER_PAUSED.message,
        remedy: "resume it on its home {home}, which this site cannot reach, or run `tidewire peers retire {home}` if that is \
            lost",
    }
    /// A worker hangs, fails or keeps postponing its item.
    CONSUMER_STALLED = "consumer.stalled", CONSUMER_STALLED {
        message: "consumer {consumer} of tree {tree} has completed no item for {seconds} s: {reason}",
        remedy: "check the worker, or run `tidewire consumers skip {consumer} --tree {tree}`",
    }
    /// The consumer's home is unreachable, or its background work fails. See `docs/data/consumers.md`.
    CONSUMER_FAILING = "consumer.failing", CONSUMER_FAILING {
        message: "consumer {consumer} of tree {tree} has been stuck for {seconds} s: {error}",
        remedy: "see also `tidewire consumers show {consumer} --tree {tree}`",
    }
    /// The consumer's home is sealed, so its items wait. See `docs/data/consumers.md`.
    CONSUMER_HOME_SEALED = "consumer.home_sealed", CONSUMER_HOME_SEALED {
        explains: &[kinds::CONSUMER_FAILING, kinds::CONSUMER_STALLED],
        message: "consumer {consumer} of tree {tree} has pending items, but its home {home} is sealed",
        remedy: "run `tidewire consumers failover {consumer} --tree {tree}` on one of the remaining sites",
    }
    /// An item has failed five times. Other streams continue.
    ITEM_FAILING = "consumer.item_failing", CONSUMER_ITEM_FAILING {
        message: "consumer {consumer} of tree {tree} has failed {count} times at one item in {stream}{among}: {error}",
        remedy: "fix the cause, and the next retry continues unless the consumer is paused; or run `tidewire consumers skip \
            {consumer} --stream='{path}' --tree {tree}` to skip the item",
    }
    /// The consumer's items in one stream were trimmed or rolled back.
    POSITION_LOST = "consumer.position_lost", CONSUMER_POSITION_LOST {
        message: "consumer {consumer} of tree {tree} has lost its position in {stream}{among}: {error}",
        remedy: "run `tidewire consumers skip {consumer} --stream='{path}' --tree {tree}` to continue \
            after trimmed items, or use `tidewire consumers restart {consumer} '{path}' --tree {tree}` after a rollback",
    }
    /// A webhook has failed five times, or cannot be sent. See `docs/data/webhooks.md`.
    WEBHOOK_FAILING = "consumer.webhook_failing", WEBHOOK_FAILING {
        message: "the webhook {consumer} of tree {tree} is failing: {error}",
        remedy: "check the receiver and streams.webhook_allow; delivery continues by itself once the cause is fixed",
    }
}
