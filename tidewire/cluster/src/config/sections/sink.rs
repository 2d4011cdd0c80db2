//! `[[sinks]]`: the settings that all types of sink have in common.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::config::HumanDuration;
use crate::config::bounds::{between, hours, seconds};
use crate::config::declaration::settings;

/// The maximum number of uncommitted bytes that a transactional sink may have accepted. This is more than it can
/// deliver during one transaction. The sink does not keep them in memory once the destination has them.
pub const TRANSACTION_WINDOW_BYTES: u64 = 64 << 20;

/// The delivery guarantee of a sink.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Delivery {
    /// Every record is delivered, and may be delivered again after a failure.
    #[default]
    AtLeastOnce,
    /// Every record is delivered exactly once, even after a failure.
    ExactlyOnce,
}

/// Where a sink starts when it runs for the first time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum SinkStart {
    /// The sink delivers the existing data first, then new changes.
    #[default]
    Beginning,
    /// The sink delivers only new changes.
    Now,
}

/// How to handle a record that the destination permanently rejects.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum OnPoison {
    /// The sink halts and reports the record. Nothing is skipped.
    #[default]
    Stop,
    /// The record is stored as a dead letter, and the sink continues.
    DeadLetter,
}

/// How a sink reacts when its destination was replaced, or when the log no longer contains its position.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum OnPositionLost {
    /// The sink halts and reports the command that makes it start over.
    #[default]
    Stop,
    /// The sink starts over automatically, from a snapshot of the tree.
    Resnapshot,
}

settings! {
    /// A `[[sinks]]` section: the settings that all sinks have, and those that are specific to the sink's type.
    ///
    /// Later versions may add fields, so create it with [`new`](Self::new).
    ///
    /// # Examples
    ///
    /// ```
    /// # extern crate tidewire_cluster as tidewire;
    /// use tidewire::config::{SinkConfig, SinkStart};
    ///
    /// let mut sink = SinkConfig::new("audit", "orders", "jsonl");
    /// sink.key_prefixes = vec!["eu/".to_owned()];
    /// // `path` is specific to the type "jsonl", so it goes in `settings`.
    /// sink.settings.insert("path".to_owned(), "orders.jsonl".into());
    /// assert_eq!(sink.start, SinkStart::Beginning);
    /// ```
    #[derive(Clone, Debug, PartialEq, Serialize)]
    pub struct SinkConfig {
        #[required]
        /// The name under which the sink's position is stored. Must match `[a-z0-9][a-z0-9_.-]{0,62}`.
        ///
        /// It must be unique within the tree.
        pub name: String,
        #[required]
        /// The tree whose changes the sink delivers.
        pub tree: String,
        #[required]
        /// The kind of destination: "jsonl", "http", "kafka", "postgres", or a type from a plugin.
        ///
        /// Each type has additional keys. See docs/reference/connectors.md.
        #[serde(rename = "type")]
        pub kind: String,
        /// The delivery guarantee: "at_least_once" (default), or "exactly_once", which the kafka sink supports. The
        /// postgres sink always delivers exactly once.
        ///
        /// See docs/connect/kafka.md#exactly-once.
        pub delivery: Delivery = Delivery::default(),
        /// Where a new sink starts: "beginning" (default) delivers the existing data first, "now" only new changes.
        pub start: SinkStart = SinkStart::default(),
        /// If the destination permanently rejects a record, "stop" (default) halts the sink, and "dead_letter" sets the
        /// record aside.
        ///
        /// See docs/connect/sinks.md#a-record-that-the-destination-never-takes.
        pub on_poison: OnPoison = OnPoison::default(),
        /// If the destination was replaced or the log no longer has the position, "stop" (default) halts the sink, and
        /// "resnapshot" starts over.
        ///
        /// See docs/connect/sinks.md#a-destination-that-was-replaced.
        pub on_position_lost: OnPositionLost = OnPositionLost::default(),
        /// The sink delivers only keys that start with one of these prefixes. Default: all keys.
        ///
        /// An empty list is refused.
        #[setting(never_empty("name at least one prefix, or remove the sink"))]
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub key_prefixes: Vec<String> = Vec::new(),
        /// The sink delivers the items of the streams that match these patterns, such as "outbox/**", and no keys. It
        /// needs an `owner`. Default: none.
        ///
        /// An empty list is refused. See docs/connect/stream-sinks.md.
        #[setting(never_empty("name at least one pattern or remove the sink, which would otherwise deliver keys"))]
        #[serde(skip_serializing_if = "Vec::is_empty")]
        pub streams: Vec<String> = Vec::new(),
        /// For a sink that several sites have: the site that delivers first. The others are standbys. Default: none.
        ///
        /// Once that site has started the sink, only a takeover changes the owner.
        /// See docs/connect/sink-owners.md.
        #[serde(skip_serializing_if = "Option::is_none")]
        pub owner: Option<String> = None,
        /// The sink delivers a write only when this many sites have it, including this one. Default: 1.
        ///
        /// See docs/connect/sink-owners.md#waiting-for-replicas.
        #[bounds(between(1_u16, 256))]
        pub min_replicas: u16 = 1,
        /// How long the owner must be silent and deliver nothing before a standby takes over, such as "30s". Default: never.
        ///
        /// It needs `owner`, three sites, `min_replicas` of 2 or more, and exactly-once delivery. "0s" means never. See
        /// docs/connect/sink-owners.md#automatic-failover.
        #[bounds(between(seconds(1), hours(24)).or_zero())]
        #[serde(skip_serializing_if = "Option::is_none")]
        pub failover_after: Option<HumanDuration> = None,
        /// Whether the sink delivers a delete when a value expires. Default: true. It applies only to sinks of keys.
        ///
        /// See docs/connect/sinks.md#deleting-expired-values.
        // Earlier releases refuse `true` for other sinks, and read these settings from `members.toml`.
        #[serde(skip_serializing_if = "Clone::clone")]
        pub expiry_deletes: bool = true,
        #[other_keys]
        /// The settings that are specific to the sink's type. The connector parses and validates them.
        pub settings: toml::Table,
    }
}

impl SinkConfig {
    /// Returns the advice for a sink whose `tree` is a pattern.
    pub(crate) fn pattern_refusal(&self) -> Option<String> {
        let pattern = Some(&self.tree).filter(|tree| tree.contains('*'))?;
        Some(format!(
            "a sink follows one tree, not a pattern; collect the trees into one with a source that has type = \"trees\" and \
             from = {pattern:?}, and give the sink that tree"
        ))
    }

    /// Returns the settings that hide fields, which every type of sink names alike. A plugin may use one of those names
    /// for something else.
    #[cfg(any(feature = "server", feature = "jsonl", feature = "http"))]
    pub(crate) fn hidden_fields(&self) -> tidewire_connectors::format::FormatSettings {
        fn read<T: serde::de::DeserializeOwned + Default>(sink: &SinkConfig, key: &str) -> T {
            sink.settings.get(key).and_then(|value| value.clone().try_into().ok()).unwrap_or_default()
        }
        tidewire_connectors::format::FormatSettings {
            exclude_fields: read(self, "exclude_fields"),
            mask_fields: read(self, "mask_fields"),
            tables: read(self, "tables"),
            on_new_column: read(self, "on_new_column"),
            ..Default::default()
        }
    }

    /// Creates a sink of the type `kind` with default settings. Add the keys of that type to `settings`.
    pub fn new(name: impl Into<String>, tree: impl Into<String>, kind: impl Into<String>) -> Self {
        Self::with_defaults(name.into(), tree.into(), kind.into())
    }

    /// Returns whether both describe the same sink, whatever their other settings are.
    #[doc(hidden)]
    pub fn is_same_sink(&self, other: &Self) -> bool {
        (&self.tree, &self.name) == (&other.tree, &other.name)
    }

    /// Returns whether this entry of `members.toml` has the settings of a `stored` sink. The file omits defaults, and that
    /// of `expiry_deletes` was `false` up to release 0.6.
    #[doc(hidden)]
    pub fn records(&self, stored: &Self) -> bool {
        self == stored || *self == Self { expiry_deletes: true, ..stored.clone() }
    }

    /// Returns `failover_after`, unless it is off.
    pub(crate) fn failover_wait(&self) -> Option<Duration> {
        self.failover_after.map(HumanDuration::get).filter(|wait| !wait.is_zero())
    }
}
