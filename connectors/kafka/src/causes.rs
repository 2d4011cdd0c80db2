//! The possible losses and notices of Kafka sinks and sources. A sink with several topics names the first affected one.

use tidewire_core::health::{Ending, causes};

const REVEAL_SETTINGS: &str = "grant DescribeConfigs on the topic, and run `tidewire sources pause {source} --tree {tree}` \
    and `tidewire sources resume {source} --tree {tree}`; or set on_missing_key = \"keep\" if the topic is not compacted";

causes! {
    /// Partitions were added, so old values stay in the former ones. See `docs/connect/kafka.md#adding-partitions`.
    MOVED_KEYS = "kafka.moved_keys", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) sends keys to other partitions since topic {topic} got more of them; old and deleted \
                  values stay in the former partitions, where consumers can read them last",
        remedy: "set `topic` to a new topic, run `tidewire sinks reset {sink} --tree {tree} --to beginning` and move the \
                 consumers there",
    }
    /// The sink cannot store its checks for all partitions. About 300 to 600 fit, depending on their offsets.
    TOO_MANY_PARTITIONS = "kafka.too_many_partitions", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) cannot store its checks for all partitions of topic {topic}, so it may not notice if \
                  the topic loses messages around a restart",
        remedy: "move the sink to a topic with at most 300 partitions",
    }
    /// The sink cannot store its checks for all topics.
    TOO_MANY_TOPICS = "kafka.too_many_topics", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) has too many topics and partitions to store all its checks, so it may not notice if \
                  topic {topic} loses messages",
        remedy: "divide the tables among new sinks with key_prefixes, or among sources if the mode is \"changes\"",
    }
    /// The sink cannot read messages that may be late requests with old values.
    UNREAD_MESSAGES = "kafka.unread_messages", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) is not allowed to read messages in topic {topic} that may be late requests of its \
                  former client, so old values may have replaced newer ones",
        remedy: "grant Read on the topic and run `tidewire sinks reset {sink} --tree {tree} --to beginning`",
    }
    /// A request from before the switch to exactly-once delivery may have replaced newer values.
    LATE_REQUEST = "kafka.late_request", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) has found a late request from before its switch to exactly-once delivery in topic \
                  {topic}, so old values may have replaced newer ones",
        remedy: "run `tidewire sinks reset {sink} --tree {tree} --to beginning`",
    }
    /// The brokers reject a key's current value, so the topic keeps an old one.
    REJECTED_REPAIR = "kafka.rejected_repair", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) could not repair a key after a late request, because the brokers reject its value in \
                  topic {topic}{key}",
        remedy: "fix the rejection that the log describes, and run `tidewire sinks resend {sink} --tree {tree} --key KEY`, or \
                 for all keys `tidewire sinks reset {sink} --tree {tree} --to beginning`",
    }
    /// An open transaction hides the sink's messages from consumers.
    OPEN_TRANSACTION = "kafka.open_transaction", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) has found that an open transaction hides its messages in partition {partition} of topic \
                  {topic}, so Kafka may have lost a commit marker",
        remedy: "if `kafka-transactions.sh find-hanging` lists the transaction, abort it and run `tidewire sinks reset {sink} \
                 --tree {tree} --to beginning`, or resync the source if the mode is \"changes\"",
    }
    /// The sink lacks permission to read its topic, so it can overlook losses. It checks again with the next message or
    /// restart. See `docs/reference/connectors.md#permissions-of-a-kafka-sink`.
    CANNOT_READ = "kafka.cannot_read", SINK_CANNOT_READ {
        message: "sink {sink} ({tree}) is not allowed to read its topic, so it may not notice lost messages or old values",
        remedy: "grant Read on the topic",
    }
    /// Partitions were added, so consumers can read the messages of a key or stream out of order.
    ADDED_PARTITIONS = "kafka.added_partitions", LOSS_CHECK_UNAVAILABLE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) sends keys to different partitions since some were added to topic {topic}, and cannot \
                  tell whether consumers read the messages of a key or stream out of order",
        remedy: "wait until all consumers have passed the earlier messages",
    }
    /// The sink could not sample the topic for keys that have changed partitions.
    FAILED_SAMPLE = "kafka.failed_sample", LOSS_CHECK_UNAVAILABLE {
        message: "sink {sink} ({tree}) could not read the oldest messages of its topic, so it may not notice keys that added \
                  partitions have moved",
        remedy: "check that all partitions are readable, and if this lasts, run `tidewire sinks restart {sink} --tree {tree}`",
    }
    /// The sink cannot read the topic's retention, so lost messages look like expired ones.
    HIDDEN_SETTINGS = "kafka.hidden_settings", LOSS_CHECK_UNAVAILABLE {
        message: "sink {sink} ({tree}) uses topic {topic}, whose settings it is not allowed to read, so it cannot tell deleted \
                  messages from expired ones",
        remedy: "grant DescribeConfigs on the topic",
    }
    /// An unclean election can lose messages unnoticed.
    UNCLEAN_ELECTIONS = "kafka.unclean_elections", LOSS_CHECK_UNAVAILABLE {
        message: "sink {sink} ({tree}) uses topic {topic}, which allows unclean leader elections, and may not notice every \
                  message that they lose",
        remedy: "set unclean.leader.election.enable=false on the topic",
    }
    /// The sink's position in the progress topic can expire.
    EXPIRING_POSITION = "kafka.expiring_position", LOSS_CHECK_UNAVAILABLE {
        message: "sink {sink} ({tree}) uses topic {topic}, in which its position can expire while the tree is idle",
        remedy: "set cleanup.policy=compact on the topic",
    }
    /// Before an upgrade, a topic's last value differed from what the sink would send. See `docs/operate/upgrades.md`.
    DIFFERENT_VALUES = "kafka.different_values", LOSS_CHECK_UNAVAILABLE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) will not match the last value in topic {topic}: {difference}",
        remedy: "check that exclude_fields and mask_fields are complete, and that the consumers can read the new values",
    }
    /// A source continues from an existing slot, but the topics of some tables with rows are missing or empty.
    MISSING_TOPICS = "kafka.missing_topics", LOSS_CHECK_UNAVAILABLE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) found no messages to compare for {count} of the tables that have rows, such as {examples}",
        remedy: "check that `topic` gives the names of the existing topics, that the publication has only the tables to send, and that their columns are hidden as before",
    }
    /// The source fell behind `delete.retention.ms`, so the tree may keep deleted keys.
    SOURCE_MISSING_KEYS = "kafka_source.missing_keys", SOURCE_DIVERGED {
        ends: Ending::OnAccept,
        message: "source {source} ({tree}): Kafka may have removed tombstones before they were read: the topic has no message \
                  for {count} of the tree's keys, such as \"{example}\"",
        remedy: "if all keys come from this topic, set on_missing_key = \"delete\"; otherwise find them all by comparing \
                 the output of `tidewire scan {tree}` with the topic's keys, delete the outdated ones, and set it to \
                 \"keep\"; then reload the configuration",
    }
    /// The topic lacks keys of the tree, which were deleted or have expired.
    SOURCE_UNEXPLAINED_KEYS = "kafka_source.unexplained_keys", SOURCE_DIVERGED {
        ends: Ending::OnAccept,
        message: "source {source} ({tree}): Kafka may have removed tombstones before they were read: the topic has no message \
                  for {count} of the tree's keys, such as \"{example}\"",
        remedy: REVEAL_SETTINGS,
    }
    /// Keys have changed partitions, and old messages may have replaced newer ones.
    SOURCE_MOVED_KEYS = "kafka_source.moved_keys", SOURCE_DIVERGED {
        ends: Ending::OnAccept,
        message: "source {source} ({tree}): keys have moved between partitions, and one partition was further behind than the \
                  source can remember, so old messages may have replaced newer ones",
        remedy: "have the producers send the moved keys again, and run `tidewire sources reset {source} --tree {tree}`",
    }
    /// The source's position from before a reset is damaged.
    SOURCE_DAMAGED_HISTORY = "kafka_source.damaged_history", SOURCE_DIVERGED {
        ends: Ending::OnAccept,
        message: "source {source} ({tree}): the record from before the last reset was damaged, so the tree may have old values \
                  or deleted keys",
        remedy: "check the tree, and run `tidewire sources reset {source} --tree {tree}`",
    }
    /// The source cannot read `delete.retention.ms`. If that is under 5 seconds, it can miss tombstones unnoticed.
    SOURCE_HIDDEN_SETTINGS = "kafka_source.hidden_settings", LOSS_CHECK_UNAVAILABLE {
        message: "source {source} ({tree}): the brokers do not reveal the topic's settings, so missed tombstones can go \
                  unnoticed",
        remedy: REVEAL_SETTINGS,
    }
    /// An unclean election can replace messages that the source has read.
    SOURCE_UNCLEAN_ELECTIONS = "kafka_source.unclean_elections", LOSS_CHECK_UNAVAILABLE {
        message: "source {source} ({tree}): the topic allows unclean leader elections, and the source may not notice every \
                  message that they replace",
        remedy: "set unclean.leader.election.enable=false on the topic",
    }
    /// The source has skipped invalid messages, whose keys keep their old values.
    SOURCE_SKIPPED_MESSAGES = "kafka_source.skipped_messages", SOURCE_DISCARDED_ROWS {
        message: "source {source} ({tree}): {count} of the topic's messages could not be stored and were skipped",
        remedy: "see the log for examples; to end this notice, set on_invalid = \"halt\" and reload the configuration",
    }
}
