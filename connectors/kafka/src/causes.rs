//! The possible losses and notices of Kafka sinks and sources. A sink with several topics names the first affected one.

use tidewire_core::health::{Ending, causes};

const REVEAL_SETTINGS: &str = "grant DescribeConfigs on the topic, and run `tidewire sources pause {source} --tree {tree}` \
    and `tidewire sources resume {source} --tree {tree}`; or set on_missing_key = \"keep\" if the topic is not compacted";

causes! {
    /// Compaction works within a partition, so adding partitions leaves old values behind. See
    /// `docs/connect/kafka.md#adding-partitions`.
    MOVED_KEYS = "kafka.moved_keys", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) sends keys to other partitions since topic {topic} got more of them; old and deleted \
                  values stay in the former partitions, where consumers can read them last",
        remedy: "set `topic` to a new topic, run `tidewire sinks reset {sink} --tree {tree} --to beginning` and move the \
                 consumers there",
    }
    /// The sink remembers its last message in each partition, and the space for that is limited.
    TOO_MANY_PARTITIONS = "kafka.too_many_partitions", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) cannot store its checks for all partitions of topic {topic}, so it may not notice if \
                  the topic loses messages around a restart",
        remedy: "move the sink to a topic with at most 300 partitions",
    }
    /// All topics of a sink share the space in which it remembers its last messages.
    TOO_MANY_TOPICS = "kafka.too_many_topics", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) has too many topics and partitions to store all its checks, so it may not notice if \
                  topic {topic} loses messages",
        remedy: "divide the tables among new sinks with key_prefixes, or among sources if the mode is \"changes\"",
    }
    /// Brokers can apply a request after the sink has given up on it. To repair that, the sink must know its keys.
    UNREAD_MESSAGES = "kafka.unread_messages", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) is not allowed to read messages in topic {topic} that may be late requests of its \
                  former client, so old values may have replaced newer ones",
        remedy: "grant Read on the topic and run `tidewire sinks reset {sink} --tree {tree} --to beginning`",
    }
    /// Transactions do not fence the requests that the sink sent while it delivered at least once.
    LATE_REQUEST = "kafka.late_request", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) has found a late request from before its switch to exactly-once delivery in topic \
                  {topic}, so old values may have replaced newer ones",
        remedy: "run `tidewire sinks reset {sink} --tree {tree} --to beginning`",
    }
    /// The topic keeps an old value for the key. This can happen after its limit on the size of messages was lowered.
    REJECTED_REPAIR = "kafka.rejected_repair", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) could not repair a key after a late request, because the brokers reject its value in \
                  topic {topic}{key}",
        remedy: "fix the rejection that the log describes, and run `tidewire sinks resend {sink} --tree {tree} --key KEY`, or \
                 for all keys `tidewire sinks reset {sink} --tree {tree} --to beginning`",
    }
    /// Consumers that read only committed messages cannot get past an open transaction.
    OPEN_TRANSACTION = "kafka.open_transaction", SINK_INCOMPLETE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) has found that an open transaction hides its messages in partition {partition} of topic \
                  {topic}, so Kafka may have lost a commit marker",
        remedy: "if `kafka-transactions.sh find-hanging` lists the transaction, abort it and run `tidewire sinks reset {sink} \
                 --tree {tree} --to beginning`, or resync the source if the mode is \"changes\"",
    }
    /// Once the sink has this permission, the notice ends with the next message or restart. See
    /// `docs/reference/connectors.md#permissions-of-a-kafka-sink`.
    CANNOT_READ = "kafka.cannot_read", SINK_CANNOT_READ {
        message: "sink {sink} ({tree}) is not allowed to read its topic, so it may not notice lost messages or old values",
        remedy: "grant Read on the topic",
    }
    /// Kafka orders messages only within a partition. No old values stay behind permanently in this topic.
    ADDED_PARTITIONS = "kafka.added_partitions", LOSS_CHECK_UNAVAILABLE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) sends keys to different partitions since some were added to topic {topic}, and cannot \
                  tell whether consumers read the messages of a key or stream out of order",
        remedy: "wait until all consumers have passed the earlier messages",
    }
    /// After a takeover or an upgrade, the sink samples the topic to learn how its keys were assigned to partitions.
    FAILED_SAMPLE = "kafka.failed_sample", LOSS_CHECK_UNAVAILABLE {
        message: "sink {sink} ({tree}) could not read the oldest messages of its topic, so it may not notice keys that added \
                  partitions have moved",
        remedy: "check that all partitions are readable, and if this lasts, run `tidewire sinks restart {sink} --tree {tree}`",
    }
    /// The sink needs the topic's retention to judge a missing message. It asks again every five minutes.
    HIDDEN_SETTINGS = "kafka.hidden_settings", LOSS_CHECK_UNAVAILABLE {
        message: "sink {sink} ({tree}) uses topic {topic}, whose settings it is not allowed to read, so it cannot tell deleted \
                  messages from expired ones",
        remedy: "grant DescribeConfigs on the topic",
    }
    /// A replica that lacks acknowledged messages can become the leader.
    UNCLEAN_ELECTIONS = "kafka.unclean_elections", LOSS_CHECK_UNAVAILABLE {
        message: "sink {sink} ({tree}) uses topic {topic}, which allows unclean leader elections, and may not notice every \
                  message that they lose",
        remedy: "set unclean.leader.election.enable=false on the topic",
    }
    /// The progress topic must keep its last record, but it deletes messages by age.
    EXPIRING_POSITION = "kafka.expiring_position", LOSS_CHECK_UNAVAILABLE {
        message: "sink {sink} ({tree}) uses topic {topic}, in which its position can expire while the tree is idle",
        remedy: "set cleanup.policy=compact on the topic",
    }
    /// Before a sink with `mode = "changes"` first writes to a topic, it compares the last value there with its own.
    /// Debezium may have had other settings, or the table was altered since. The log lists all affected topics.
    DIFFERENT_VALUES = "kafka.different_values", LOSS_CHECK_UNAVAILABLE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) will not match the last value in topic {topic}: {difference}",
        remedy: "check that exclude_fields and mask_fields are complete, and that the consumers can read the new values",
    }
    /// A source continues from an existing slot, but tables that have rows have no topic, so Debezium has not sent them there.
    MISSING_TOPICS = "kafka.missing_topics", LOSS_CHECK_UNAVAILABLE {
        ends: Ending::OnAccept,
        message: "sink {sink} ({tree}) found no topic for {count} of the tables that have rows, such as {examples}",
        remedy: "check that `topic` gives the names of the existing topics, and that the publication has only the tables to send",
    }
    /// The source was further behind than `delete.retention.ms`, so the tree may keep keys that were deleted.
    SOURCE_MISSING_KEYS = "kafka_source.missing_keys", SOURCE_DIVERGED {
        ends: Ending::OnAccept,
        message: "source {source} ({tree}): Kafka may have removed tombstones before they were read: the topic has no message \
                  for {count} of the tree's keys, such as \"{example}\"",
        remedy: "if all keys come from this topic, set on_missing_key = \"delete\"; otherwise find them all by comparing \
                 the output of `tidewire scan {tree}` with the topic's keys, delete the outdated ones, and set it to \
                 \"keep\"; then reload the configuration",
    }
    /// The brokers do not say whether the topic is compacted, so the messages of these keys may just have expired.
    SOURCE_UNEXPLAINED_KEYS = "kafka_source.unexplained_keys", SOURCE_DIVERGED {
        ends: Ending::OnAccept,
        message: "source {source} ({tree}): Kafka may have removed tombstones before they were read: the topic has no message \
                  for {count} of the tree's keys, such as \"{example}\"",
        remedy: REVEAL_SETTINGS,
    }
    /// The source orders the messages of a key across partitions by their timestamps, but only for recent keys.
    SOURCE_MOVED_KEYS = "kafka_source.moved_keys", SOURCE_DIVERGED {
        ends: Ending::OnAccept,
        message: "source {source} ({tree}): keys have moved between partitions, and one partition was further behind than the \
                  source can remember, so old messages may have replaced newer ones",
        remedy: "have the producers send the moved keys again, and run `tidewire sources reset {source} --tree {tree}`",
    }
    /// After a reset, the source needs its former position to tell what it has skipped or already read.
    SOURCE_DAMAGED_HISTORY = "kafka_source.damaged_history", SOURCE_DIVERGED {
        ends: Ending::OnAccept,
        message: "source {source} ({tree}): the record from before the last reset was damaged, so the tree may have old values \
                  or deleted keys",
        remedy: "check the tree, and run `tidewire sources reset {source} --tree {tree}`",
    }
    /// The source does not know how long the topic keeps tombstones, and so how far it may fall behind.
    SOURCE_HIDDEN_SETTINGS = "kafka_source.hidden_settings", LOSS_CHECK_UNAVAILABLE {
        message: "source {source} ({tree}): the brokers do not reveal the topic's settings, so missed tombstones can go \
                  unnoticed",
        remedy: REVEAL_SETTINGS,
    }
    /// A new leader can put other messages at offsets that the source has already read.
    SOURCE_UNCLEAN_ELECTIONS = "kafka_source.unclean_elections", LOSS_CHECK_UNAVAILABLE {
        message: "source {source} ({tree}): the topic allows unclean leader elections, and the source may not notice every \
                  message that they replace",
        remedy: "set unclean.leader.election.enable=false on the topic",
    }
    /// With `on_invalid = "skip"`, the source leaves out the messages that the tree cannot store.
    SOURCE_SKIPPED_MESSAGES = "kafka_source.skipped_messages", SOURCE_DISCARDED_ROWS {
        message: "source {source} ({tree}): {count} of the topic's messages could not be stored and were skipped",
        remedy: "see the log for examples; to end this notice, set on_invalid = \"halt\" and reload the configuration",
    }
}
