//! [`TopicRisk`]: a loss that the sink cannot rule out. Health reports it until the sink is reset or the topic is
//! accepted. The site stores the report only every few seconds, so the topic's state has the risk too.

use serde::{Deserialize, Serialize};
use tidewire_core::sink::SinkContext;

use super::tracker::TopicTracker;

/// The variants are in order of rising severity. A topic keeps only the most severe one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum TopicRisk {
    /// A state has lacked the mark or the checksum of a partition.
    TooManyPartitions,
    /// Other topics have taken room that this one's state needs.
    TooManyTopics,
    /// Unreadable messages may be late requests, and the sink does not remember all keys that they could have.
    UnreadMessages,
    /// The sink has started over without listing the topic's keys.
    UnlistedKeys,
}

impl TopicRisk {
    /// Returns the name under which the site stores the report.
    fn kind(self) -> &'static str {
        match self {
            Self::TooManyPartitions => "too_many_partitions",
            Self::TooManyTopics => "too_many_topics",
            Self::UnreadMessages => "unread_messages",
            Self::UnlistedKeys => "unlisted_keys",
        }
    }

    /// Returns the cause and the remedy.
    fn describe(self, ctx: &SinkContext, topic: &str) -> (String, String) {
        let start_over = format!(
            "grant Read on the topic and run `tidewire sinks reset {} --tree {} --to beginning`",
            ctx.sink, ctx.tree
        );
        let (cause, remedy) = match self {
            Self::TooManyPartitions => (
                format!(
                    "cannot store its checks for all partitions of topic {topic}, so it may not notice if the topic \
                     loses messages around a restart"
                ),
                "move the sink to a topic with at most 300 partitions (otherwise this report returns)",
            ),
            Self::TooManyTopics => (
                format!(
                    "has too many topics and partitions to store all its checks, so it may not notice if topic \
                     {topic} loses messages"
                ),
                "divide the tables among new sinks with key_prefixes (otherwise this report returns)",
            ),
            Self::UnreadMessages => (
                format!(
                    "is not allowed to read messages in topic {topic} that may be late requests of its former client, \
                     so old values may have replaced newer ones"
                ),
                start_over.as_str(),
            ),
            Self::UnlistedKeys => (
                format!(
                    "could not read topic {topic} when it started over, so deleted keys may remain there"
                ),
                start_over.as_str(),
            ),
        };
        (cause, remedy.to_owned())
    }
}

impl TopicTracker {
    /// Tells health about the topic's risk, if it has one.
    pub(crate) fn report_risk(&self, ctx: &SinkContext) {
        if let Some(risk) = self.risk() {
            ctx.findings.note_risk(risk.kind(), || risk.describe(ctx, &self.name));
        }
    }
}
