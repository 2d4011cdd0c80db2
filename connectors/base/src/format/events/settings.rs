//! [`EventSettings`]: the settings that shape change events. Most correspond to options of Debezium.

use serde::{Deserialize, Serialize};
use tidewire_core::reports::EventNeeds;

use super::unwrapped::AddedField;
use crate::format::{FormatName, FormatSettings};

/// How change events encode `numeric` and `money`, like Debezium's `decimal.handling.mode`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum DecimalEncoding {
    /// The unscaled number as bytes.
    #[default]
    Precise,
    /// Text that keeps the scale, such as `12.50`.
    String,
    /// The nearest 64-bit float.
    Double,
}

/// How change events encode `date`, `time` and `timestamp`, like Debezium's `time.precision.mode`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum TimeEncoding {
    /// Milliseconds or microseconds, depending on the column's precision.
    #[default]
    Adaptive,
    /// Kafka Connect's types, which count milliseconds.
    Connect,
}

/// The messages for a delete when rows are unwrapped.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum UnwrapDeletes {
    /// None.
    Drop,
    /// A null value.
    #[default]
    Tombstone,
    /// The old row, with `"__deleted":"true"`. Other rows have `"false"`.
    Rewrite,
    /// That row, and then a null value.
    RewriteWithTombstone,
}

/// Sends rows without their envelope, like Debezium's `ExtractNewRecordState`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct UnwrapConfig {
    /// The messages for a delete: "drop", "tombstone" (default), "rewrite" or `"rewrite_with_tombstone"`.
    pub deletes: UnwrapDeletes,
    /// Fields of the envelope to append to each row, such as `op`, `source.ts_ms` or `lsn:position`.
    pub add_fields: Vec<String>,
    /// Whether "tombstone" sends JSON's `null` instead of Kafka's, as Debezium 3 does. Compaction keeps such a message.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub json_null: bool,
}

/// Turns the inserts of an outbox table into messages, like Debezium's `EventRouter`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default, deny_unknown_fields)]
#[non_exhaustive]
pub struct OutboxConfig {
    /// The column whose value replaces `{route}` in the topic. Defaults to `aggregatetype`.
    pub route_by: String,
    /// The column that becomes the key. Defaults to `aggregateid`.
    pub key: String,
    /// The column that becomes the value. Defaults to `payload`.
    pub payload: String,
    /// The column that becomes the header `id`. Defaults to `id`.
    pub id: String,
    /// Further columns to send as headers, each as `COLUMN` or `COLUMN:HEADER`.
    pub headers: Vec<String>,
    /// Whether to send a payload that contains JSON as an object instead of a string.
    pub expand_json: bool,
    /// Whether the key is plain text, as from Kafka's `StringConverter`.
    pub string_key: bool,
    /// Whether the value is plain text.
    pub string_value: bool,
    /// The topic for events that cannot have one of their own. Without it, such an event halts the sink.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub fallback_topic: Option<String>,
}

impl Default for OutboxConfig {
    fn default() -> Self {
        Self {
            route_by: "aggregatetype".to_owned(),
            key: "aggregateid".to_owned(),
            payload: "payload".to_owned(),
            id: "id".to_owned(),
            headers: Vec::new(),
            expand_json: false,
            string_key: false,
            string_value: false,
            fallback_topic: None,
        }
    }
}

impl OutboxConfig {
    /// Returns the column and the name of each header, in the order in which they are sent.
    pub(in crate::format) fn header_columns(&self) -> impl Iterator<Item = (&str, &str)> {
        let further = self.headers.iter().map(|entry| entry.split_once(':').unwrap_or((entry, entry)));
        std::iter::once((self.id.as_str(), "id")).chain(further)
    }
}

/// The settings of change events as a sink's configuration has them. Their defaults depend on the format.
#[derive(Clone, Debug, Default)]
#[expect(missing_docs, reason = "the fields are those of `EventSettings`")]
pub struct GivenEventSettings {
    pub format: FormatSettings,
    pub topic_prefix: String,
    pub is_avro: bool,
    pub key_schemas_enable: Option<bool>,
    pub send_truncates: Option<bool>,
    pub decimals: Option<DecimalEncoding>,
    pub times: Option<TimeEncoding>,
    pub tombstones: Option<bool>,
    pub replace_null_with_default: Option<bool>,
    pub unwrap: Option<UnwrapConfig>,
    pub outbox: Option<OutboxConfig>,
}

impl GivenEventSettings {
    /// Fills in the defaults.
    pub fn resolve(self) -> EventSettings {
        let is_exact = self.format.format == FormatName::Exact;
        EventSettings {
            format: self.format,
            topic_prefix: self.topic_prefix,
            is_avro: self.is_avro,
            key_schemas_enable: self.key_schemas_enable,
            send_truncates: self.send_truncates.unwrap_or(is_exact && self.outbox.is_none()),
            decimals: self.decimals.unwrap_or_default(),
            times: self.times.unwrap_or_default(),
            tombstones: self.tombstones.unwrap_or(!is_exact),
            replace_null_with_default: self.replace_null_with_default.unwrap_or(!is_exact),
            unwrap: self.unwrap,
            outbox: self.outbox,
        }
    }

    /// Returns the key and the message of each problem.
    pub fn problems(&self) -> Vec<(&'static str, String)> {
        let mut problems = match self.format.format {
            FormatName::Debezium => Vec::new(),
            FormatName::Exact => self.imitations(),
            _ => {
                return vec![(
                    "format",
                    "must be \"exact\" or \"debezium\" with mode = \"changes\"".to_owned(),
                )];
            }
        };
        let settings = self.clone().resolve();
        problems
            .extend([self.format.problems_of_fields(), settings.conflicts(), settings.problems()].concat());
        problems
    }

    /// Returns a problem for each setting that only imitates Debezium.
    fn imitations(&self) -> Vec<(&'static str, String)> {
        let settings = [
            ("schema_registry", self.is_avro),
            ("schemas_enable", self.format.schemas_enable == Some(true)),
            ("key_schemas_enable", self.key_schemas_enable == Some(true)),
            ("send_truncates", self.send_truncates == Some(false) && self.outbox.is_none()),
            ("decimals", self.decimals.is_some_and(|decimals| decimals != DecimalEncoding::String)),
            ("times", self.times.is_some()),
            ("replace_null_with_default", self.replace_null_with_default == Some(true)),
            ("unwrap", self.unwrap.is_some()),
        ];
        let message =
            "needs format = \"debezium\"; set that, or remove this setting to get the format \"exact\"";
        settings
            .into_iter()
            .filter(|(_, is_given)| *is_given)
            .map(|(key, _)| (key, message.to_owned()))
            .collect()
    }
}

/// Everything that decides the bytes of a sink's change events, apart from the table.
#[derive(Clone, Debug)]
pub struct EventSettings {
    /// The format, the masks, and whether values have schemas.
    pub format: FormatSettings,
    /// Debezium's `topic.prefix`.
    pub topic_prefix: String,
    /// Whether the messages are Avro instead of JSON.
    pub is_avro: bool,
    /// Whether JSON keys have schemas, if that differs from the values.
    pub key_schemas_enable: Option<bool>,
    /// Whether a truncation has a message.
    pub send_truncates: bool,
    /// The encoding of decimals.
    pub decimals: DecimalEncoding,
    /// The encoding of times.
    pub times: TimeEncoding,
    /// Whether a null value follows a delete in an envelope.
    pub tombstones: bool,
    /// Whether a null becomes the column's default.
    pub replace_null_with_default: bool,
    /// Set if rows have no envelope.
    pub unwrap: Option<UnwrapConfig>,
    /// Set if the tables are outboxes.
    pub outbox: Option<OutboxConfig>,
}

impl EventSettings {
    /// Returns the defaults of a format, in JSON.
    pub fn new(format: FormatSettings, topic_prefix: &str) -> Self {
        GivenEventSettings { format, topic_prefix: topic_prefix.to_owned(), ..Default::default() }.resolve()
    }

    /// Returns whether the format is `exact`.
    pub fn is_exact(&self) -> bool {
        self.format.format == FormatName::Exact
    }

    /// Returns what a sink with these settings asks of its source.
    pub fn needs(&self) -> EventNeeds {
        EventNeeds { is_exact: self.is_exact(), keeps_tables: self.outbox.is_none() }
    }

    /// Returns whether keys and whether values contain their schemas.
    pub(super) fn embedded_schemas(&self) -> [bool; 2] {
        let in_values = self.format.has_schemas();
        [self.key_schemas_enable.unwrap_or(in_values), in_values].map(|embeds| embeds && !self.is_avro)
    }

    /// Returns the settings that conflict with each other, and why.
    fn conflicts(&self) -> Vec<(&'static str, String)> {
        let mut problems = Vec::new();
        let (has_unwrap, has_outbox) = (self.unwrap.is_some(), self.outbox.is_some());
        for (key, is_wrong, rule) in [
            ("unwrap", has_unwrap && has_outbox, "conflicts with outbox; remove one of them"),
            (
                "send_truncates",
                self.send_truncates && (has_unwrap || has_outbox),
                "needs an envelope, which unwrap and outbox remove; remove it",
            ),
        ] {
            problems.extend(is_wrong.then(|| (key, rule.to_owned())));
        }
        let deletes = self.unwrap.as_ref().map(|unwrap| unwrap.deletes);
        if !self.tombstones && deletes == Some(UnwrapDeletes::RewriteWithTombstone) {
            let message = "false conflicts with unwrap.deletes = \"rewrite_with_tombstone\"; remove it, or use \"rewrite\"";
            problems.push(("tombstones", message.to_owned()));
        }
        problems
    }

    /// Returns the problems within `unwrap` and `outbox`, each with the name of that setting.
    fn problems(&self) -> Vec<(&'static str, String)> {
        let (mut problems, mut names) = (Vec::new(), vec!["__deleted".to_owned()]);
        for entry in self.unwrap.iter().flat_map(|unwrap| &unwrap.add_fields) {
            let problem = match AddedField::parse(entry) {
                Some(field) if names.contains(&field.name) => format!("repeats the name {}", field.name),
                Some(field) => {
                    names.push(field.name);
                    continue;
                }
                None => {
                    "is no field of the envelope; use op, ts_ms, ts_us, ts_ns, or a field of source such as \
                         table or source.ts_ms, optionally followed by :NAME"
                        .to_owned()
                }
            };
            problems.push(("unwrap", format!("the entry {entry:?} of add_fields {problem}")));
        }
        if self
            .unwrap
            .as_ref()
            .is_some_and(|it| it.json_null && (self.is_avro || it.deletes != UnwrapDeletes::Tombstone))
        {
            problems
                .push(("unwrap", "json_null needs deletes = \"tombstone\" and JSON; remove it".to_owned()));
        }
        let Some(outbox) = &self.outbox else { return problems };
        let has_blank = [&outbox.route_by, &outbox.key, &outbox.payload].iter().any(|name| name.is_empty())
            || outbox.header_columns().any(|(column, name)| column.is_empty() || name.is_empty());
        let has_nul = outbox.headers.iter().any(|entry| entry.contains('\0'));
        for (is_wrong, rule) in [
            (has_blank || has_nul, "the names of columns and headers must not be empty or contain NUL"),
            (
                outbox.expand_json && outbox.string_value,
                "expand_json conflicts with string_value; remove one",
            ),
            (outbox.expand_json && self.is_avro, "expand_json needs JSON, but schema_registry selects Avro"),
        ] {
            problems.extend(is_wrong.then(|| ("outbox", rule.to_owned())));
        }
        problems
    }
}
