//! [`TopicContents`]: chooses Kafka's settings for a new topic, so that it keeps what its consumers need. Does no I/O.

use tidewire_connectors_base::format::FormatName;

use crate::config::KafkaConfig;

/// Names and values of Kafka's settings for a topic.
pub(super) type TopicSettings = &'static [(&'static str, &'static str)];

pub(super) const COMPACT: (&str, &str) = ("cleanup.policy", "compact");
const DELETE: (&str, &str) = (COMPACT.0, "delete");
const WEEK_MS: &str = "604800000";
/// A consumer that is less than a week behind sees every change, as it does with Kafka's defaults.
const HISTORY: (&str, &str) = ("min.compaction.lag.ms", WEEK_MS);
const TOMBSTONES: (&str, &str) = ("delete.retention.ms", WEEK_MS);
const NO_TIME_LIMIT: (&str, &str) = ("retention.ms", "-1");
const NO_SIZE_LIMIT: (&str, &str) = ("retention.bytes", "-1");

/// The choices for a progress topic, whose last record must never expire. Small segments only save disk space.
pub(super) const PROGRESS: &[TopicSettings] = &[&[COMPACT, ("segment.bytes", "16777216")], &[COMPACT]];
const UNLIMITED: [TopicSettings; 2] = [&[DELETE, NO_TIME_LIMIT, NO_SIZE_LIMIT], &[NO_TIME_LIMIT]];
const COMPACTED: &[TopicSettings] =
    &[&[COMPACT, HISTORY, TOMBSTONES], &[COMPACT, TOMBSTONES], &[COMPACT], UNLIMITED[0], UNLIMITED[1]];

/// What the messages of a topic are.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TopicContents {
    /// The changes of keys, from which a consumer rebuilds the tree.
    Keys,
    /// Stream items or change events, none of which replaces another.
    Events,
    /// The messages of a mailbox.
    Bundles,
}

impl TopicContents {
    /// Returns the settings to ask for, best first, because hosted brokers refuse some. `topic_config` overrides them.
    pub(super) fn settings(self, config: &KafkaConfig) -> &'static [TopicSettings] {
        // Compaction would cancel a retention that the user has chosen.
        let is_chosen = [COMPACT, NO_TIME_LIMIT, NO_SIZE_LIMIT]
            .iter()
            .any(|(name, _)| config.topic_config.contains_key(*name));
        match self {
            // The brokers may compact by default, which removes events and rejects those without a key.
            Self::Events => &[&[DELETE]],
            Self::Bundles => &[&[]],
            Self::Keys if is_chosen => &[&[]],
            // Its range deletes have no key.
            Self::Keys if config.format().format == FormatName::Json => &UNLIMITED,
            Self::Keys => COMPACTED,
        }
    }
}
