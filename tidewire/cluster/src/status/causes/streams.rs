//! The causes of problems with streams and their consumers.

use tidewire_core::health::{causes, problem_kinds as kinds};

causes! {
    /// Only the home of a stream appends to it, so another site must take over. See `docs/data/streams.md`.
    HOME_SEALED = "stream.home_sealed", STREAM_HOME_SEALED {
        message: "stream {path} of tree {tree} accepts no appends, because its home {home} is sealed",
        remedy: "run `tidewire streams failover {path} --tree {tree}` on one of the remaining sites",
    }
    /// An interrupted `load` has left a stream without some of its items. See `docs/operate/dumps.md`.
    PARTLY_LOADED = "stream.partly_loaded", STREAM_PARTLY_LOADED {
        message: "tree {tree}: the stream {path}{others} is only partly loaded, so its readers and consumers stop at the first \
            missing item",
        remedy: "run `tidewire load {tree} FILE` again, or `tidewire streams delete {path} --tree {tree}`",
    }
    /// The readers and consumers of a key stream wait at a gap in its numbers. See `docs/data/key-streams.md`.
    KEY_MISSING = "stream.key_missing", STREAM_KEY_MISSING {
        message: "tree {tree}: the stream {path}{others} stops at the missing key {key}, although later keys exist",
        remedy: "put that key, or run `tidewire streams trim {path} NUMBER --tree {tree}` to start the stream after it",
    }
    /// Using a stream renews its time to live, but only its home can record that. See `docs/data/streams.md`.
    NOT_RENEWED = "stream.not_renewed", STREAM_NOT_RENEWED {
        message: "stream {path} of tree {tree} can expire early, because {site} could not tell its home of a read or a \
            consumer's progress",
        remedy: "restore the link to its home, use the stream there, or let this site append to it",
    }
    /// This stream and those after it keep items that their rules should remove.
    RULE_FAILING = "stream.rule_failing", STREAM_RULE_FAILING {
        message: "tree {tree}: the stream rules are not applied, because trimming {path} keeps failing: {error}",
        remedy: "fix the cause, and the node retries automatically",
    }
    /// Finished items are trimmed only once every site has confirmed that it no longer needs them. See `docs/data/streams.md`.
    TRIM_STALLED = "stream.trim_stalled", STREAM_TRIM_STALLED {
        message: "tree {tree}: the finished items of the stream {path} are not trimmed, because trim_consumed has waited \
            {seconds} s for a confirmation from {sites}",
        remedy: "check that writes get there and back, upgrade a site that runs version 0.2, or retire one that is lost",
    }
    /// The consumer hands out no items until an operator intervenes. See `docs/data/consumers.md`.
    CONSUMER_PAUSED = "consumer.paused", CONSUMER_PAUSED {
        message: "consumer {consumer} of tree {tree} is paused: {reason}",
        remedy: "fix the cause, then run `tidewire consumers resume {consumer} --tree {tree}`; if its next item is gone, use \
            `tidewire consumers skip {consumer} --tree {tree}` or `tidewire consumers restart {consumer} STREAM --tree {tree}` \
            instead (`Consumer::resume`, `skip`, `restart`)",
    }
    /// Only the consumer's home can resume it, and this site has no link with that home.
    PAUSED_WITHOUT_HOME = "consumer.paused_without_home", CONSUMER_PAUSED {
        message: CONSUMER_PAUSED.message,
        remedy: "resume it on its home {home}, which this site cannot reach, or run `tidewire peers retire {home}` if that is \
            lost",
    }
    /// A worker hangs, fails or keeps postponing its item, and later items wait.
    CONSUMER_STALLED = "consumer.stalled", CONSUMER_STALLED {
        message: "consumer {consumer} of tree {tree} has completed no item for {seconds} s: {reason}",
        remedy: "check the worker, or run `tidewire consumers skip {consumer} --tree {tree}` (`Consumer::skip`)",
    }
    /// The consumer's home cannot be reached, or its background work keeps failing. See `docs/data/consumers.md`.
    CONSUMER_FAILING = "consumer.failing", CONSUMER_FAILING {
        message: "consumer {consumer} of tree {tree} has been stuck for {seconds} s: {error}",
        remedy: "see also `tidewire consumers show {consumer} --tree {tree}` (`Consumer::info`)",
    }
    /// A home that runs release 0.3 or earlier ignores these options of a consumer.
    CONSUMER_HOME_OUTDATED = "consumer.home_outdated", CONSUMER_FAILING {
        message: "consumer {consumer} of tree {tree} retries forever or is a webhook, but its home {home} runs an older version \
            that supports neither",
        remedy: "upgrade {home}, or run `tidewire consumers move {consumer} --to {site} --tree {tree}` there",
    }
    /// The consumer's home ignores these options, and cannot hand the consumer over while it is unreachable.
    CONSUMER_HOME_DOWN = "consumer.outdated_home_down", CONSUMER_FAILING {
        message: CONSUMER_HOME_OUTDATED.message,
        remedy: "upgrade {home} and reconnect it, or run `tidewire peers retire {home}` if it is lost",
    }
    /// Only the home of a consumer hands out its items, so another site must take over. See `docs/data/consumers.md`.
    CONSUMER_HOME_SEALED = "consumer.home_sealed", CONSUMER_HOME_SEALED {
        explains: &[kinds::CONSUMER_FAILING, kinds::CONSUMER_STALLED],
        message: "consumer {consumer} of tree {tree} has pending items, but its home {home} is sealed",
        remedy: "run `tidewire consumers failover {consumer} --tree {tree}` on one of the remaining sites \
            (`Cluster::take_consumer_over`)",
    }
    /// An item has failed five times in a consumer that retries forever. Its other streams continue.
    ITEM_FAILING = "consumer.item_failing", CONSUMER_ITEM_FAILING {
        message: "consumer {consumer} of tree {tree} has failed {count} times at one item in {stream}{among}: {error}",
        remedy: "fix the cause, and the next retry continues unless the consumer is paused; or run `tidewire consumers skip \
            {consumer} --stream='{path}' --tree {tree}` (`Consumer::skip_in`) to skip the item",
    }
    /// The consumer's next items were trimmed, or its last ones were rolled back. Its other streams continue.
    POSITION_LOST = "consumer.position_lost", CONSUMER_POSITION_LOST {
        message: "consumer {consumer} of tree {tree} has lost its position in {stream}{among}: {error}",
        remedy: "run `tidewire consumers skip {consumer} --stream='{path}' --tree {tree}` (`Consumer::skip_in`) to continue \
            after trimmed items, or use `tidewire consumers restart {consumer} '{path}' --tree {tree}` after a rollback",
    }
    /// A webhook has failed five times in a row, or this site cannot send it. See `docs/data/webhooks.md`.
    WEBHOOK_FAILING = "consumer.webhook_failing", WEBHOOK_FAILING {
        message: "the webhook {consumer} of tree {tree} is failing: {error}",
        remedy: "check the receiver and streams.webhook_allow; delivery continues by itself once the cause is fixed",
    }
}
