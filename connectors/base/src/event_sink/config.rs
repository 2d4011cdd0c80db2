//! [`EventSinkConfig`]: the settings that give a webhook, a file or a plugin change events, and their rules.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::format::events::{
    DecimalEncoding, EventSettings, GivenEventSettings, OutboxConfig, TimeEncoding, UnwrapConfig,
};
use crate::format::{FormatName, FormatSettings, OnNewColumn, TableRules};
use crate::{InvalidSettings, format_option, settings};

/// The kind of data that a sink delivers.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum SinkMode {
    /// The keys or stream items that the tree stores.
    Rows,
    /// The change events of a source with the same mode.
    Changes,
}

settings! {
    /// The settings of an [`EventSink`](super::EventSink). They are in the same section as those of the sink that it wraps.
    #[derive(Clone, Debug, PartialEq, Eq)]
    #[serde(deny_unknown_fields)]
    pub struct EventSinkConfig {
        /// "rows" (default), or "changes" for the events of a `source` with that mode. See docs/connect/change-events.md.
        pub mode: SinkMode = SinkMode::Rows,
        /// In the mode "changes", the name of a PostgreSQL source of the tree.
        pub source: Option<String> = None,
        /// The format in the mode "changes": "exact" (default) or "debezium".
        #[setting(event_formats)]
        pub format: FormatName = FormatName::Exact,
        /// Whether the format "debezium" sends an event for `TRUNCATE` in the mode "changes". Off by default.
        pub send_truncates: Option<bool> = None,
        /// In the mode "changes", Debezium's `topic.prefix`, which names the source and the schemas. Defaults to `source`.
        pub topic_prefix: Option<String> = None,
        /// How the format "debezium" encodes `numeric` and `money` in the mode "changes": "precise" (bytes, default),
        /// "string" or "double".
        pub decimals: Option<DecimalEncoding> = None,
        /// How the format "debezium" encodes dates and times in the mode "changes": "adaptive" (default), or "connect"
        /// for Kafka Connect's types.
        pub times: Option<TimeEncoding> = None,
        /// Whether a null value follows each delete in the mode "changes". On by default only in the format "debezium".
        pub tombstones: Option<bool> = None,
        /// Whether the format "debezium" sends a column's default in place of a null in the mode "changes". On by default.
        pub replace_null_with_default: Option<bool> = None,
        /// Whether JSON keys contain their schema in the mode "changes". Defaults to `schemas_enable`.
        pub key_schemas_enable: Option<bool> = None,
        /// Sends rows without their envelope in the mode "changes": `deletes`, `add_fields`, `json_null`. See
        /// docs/reference/change-events.md.
        pub unwrap: Option<UnwrapConfig> = None,
        /// Sends the rows of an outbox as events in the mode "changes". See docs/reference/change-events.md.
        pub outbox: Option<OutboxConfig> = None,
        #[doc = format_option!(schemas_enable)]
        pub schemas_enable: Option<bool> = None,
        #[doc = format_option!(exclude_fields)]
        pub exclude_fields: Vec<String> = Vec::new(),
        #[doc = format_option!(mask_fields)]
        pub mask_fields: Vec<String> = Vec::new(),
        #[doc = format_option!(tables)]
        pub tables: BTreeMap<String, TableRules> = BTreeMap::new(),
        #[doc = format_option!(on_new_column)]
        pub on_new_column: OnNewColumn = OnNewColumn::default(),
    }
}

impl EventSinkConfig {
    /// Creates the default settings for the events of `source`.
    pub fn new(source: &str) -> Self {
        Self { mode: SinkMode::Changes, source: Some(source.to_owned()), ..Self::with_defaults() }
    }

    /// Validates the settings, and returns those of the encoder.
    pub(super) fn event_settings(&self) -> Result<EventSettings, InvalidSettings> {
        let format = FormatSettings {
            schemas_enable: self.schemas_enable,
            exclude_fields: self.exclude_fields.clone(),
            mask_fields: self.mask_fields.clone(),
            tables: self.tables.clone(),
            on_new_column: self.on_new_column,
            ..FormatSettings::new(self.format)
        };
        let prefix = self.topic_prefix.as_deref().or(self.source.as_deref()).unwrap_or_default();
        let settings = GivenEventSettings {
            format,
            topic_prefix: prefix.to_owned(),
            is_avro: false,
            key_schemas_enable: self.key_schemas_enable,
            send_truncates: self.send_truncates,
            decimals: self.decimals,
            times: self.times,
            tombstones: self.tombstones,
            replace_null_with_default: self.replace_null_with_default,
            unwrap: self.unwrap.clone(),
            outbox: self.outbox.clone(),
        };
        let mut problems = settings.problems();
        let has_fallback = self.outbox.as_ref().is_some_and(|outbox| outbox.fallback_topic.is_some());
        for (key, is_wrong, rule) in [
            (
                "source",
                self.source.as_deref().is_none_or(str::is_empty),
                "must name a PostgreSQL source with mode = \"changes\"",
            ),
            ("topic_prefix", self.topic_prefix.as_deref() == Some(""), "is empty; remove it"),
            ("outbox", has_fallback, "fallback_topic applies only to Kafka; remove it"),
        ] {
            problems.extend(is_wrong.then(|| (key, rule.to_owned())));
        }
        let problems = problems.into_iter().map(|(key, message)| (key.to_owned(), message));
        InvalidSettings::unless_empty(problems.collect()).map(|()| settings.resolve())
    }
}
