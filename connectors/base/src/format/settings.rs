//! [`FormatSettings`]: the settings that decide what messages look like.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::{Deserialize, Serialize};
use tidewire_core::error::{SinkError, SinkErrorKind};
#[cfg(feature = "jsonl")]
use tidewire_core::id::TreeName;
use tidewire_core::tree::{Change, ChangeView, TreeIdentity};

use super::columns::{ColumnType, Columns};
use super::contract::Format;
use super::debezium::{DebeziumFormat, FlatFormat};
use super::hidden::{OnNewColumn, TableRules};
use super::json::JsonFormat;
use super::message::Message;
use super::plain::PlainFormat;
use super::pointer;
use super::redaction::Redaction;
use super::row::RowWriter;

/// The built-in formats for the value of a message.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum FormatName {
    /// The bytes of the value, as they were written.
    #[default]
    Value,
    /// The change as JSON, as `watch` prints it.
    Json,
    /// A flat row with the key, the value and a few fields that describe the change.
    Flat,
    /// The row before and after the change, in Debezium's format.
    Debezium,
    /// Avro, with the ID of its schema in a registry. Only the Kafka sink supports it.
    Avro,
    /// JSON, with the ID of its JSON Schema in a registry. Only the Kafka sink supports it.
    JsonSchema,
    /// Change events with exactly the database's values. It needs `mode = "changes"`, and is the default there.
    Exact,
}

impl FormatName {
    /// Whether messages refer to a schema in a registry.
    #[doc(hidden)]
    pub const fn needs_registry(self) -> bool {
        matches!(self, Self::Avro | Self::JsonSchema)
    }
}

const NEEDS_REGISTRY: &str =
    "\"avro\" and \"json_schema\" need a schema registry, and work only in a Kafka sink";

const NEEDS_EVENTS: &str = "\"exact\" applies only to mode = \"changes\"; set that, or use another format";

/// Stands in for a format that cannot encode keys, or not before its schema is registered. It fails with this message.
struct UnusableFormat(&'static str);

impl Format for UnusableFormat {
    fn encode(&self, _: &Change, _: &mut Message) -> Result<(), SinkError> {
        Err(SinkError::new(SinkErrorKind::Config, self.0))
    }
}

/// The operation that `debezium` and `flat` report for a set. The log does not record whether a key is new.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum SetOp {
    /// `u`, an update.
    #[default]
    #[serde(rename = "u")]
    Update,
    /// `c`, a create, for consumers that reject an update without the previous row.
    #[serde(rename = "c")]
    Create,
}

/// A message header, as it is named in the `message_headers` setting.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum HeaderName {
    /// `tw-origin`.
    Origin,
    /// `tw-hlc`.
    Hlc,
    /// `tw-dot`.
    Dot,
    /// `tw-op`.
    Op,
    /// `tw-deadline`.
    Deadline,
    /// `tw-tx` and `tw-tx-trees`.
    Tx,
}

/// The settings that determine the format and headers of messages.
///
/// Later versions may add fields, so create it with [`new`](Self::new).
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FormatSettings {
    /// The format of the value.
    pub format: FormatName,
    /// Whether each `debezium` or `flat` message includes its schema. Defaults to `true` for `debezium` and `false` for
    /// `flat`.
    pub schemas_enable: Option<bool>,
    /// The fields that become columns in every format but `value` and `json`. Values must then be JSON objects. By default, the whole
    /// value is one column.
    ///
    /// A key is the name of a top-level field, or a JSON pointer with a column name, such as `/items/*/sku as skus`.
    pub columns: BTreeMap<String, ColumnType>,
    /// JSON pointers to the fields that are removed from values, which must then be JSON. `*` selects every item.
    pub exclude_fields: Vec<String>,
    /// Like `exclude_fields`, but the fields are replaced with the string `***`.
    pub mask_fields: Vec<String>,
    /// Rules for single tables of a PostgreSQL source, by `SCHEMA.TABLE`.
    pub tables: BTreeMap<String, TableRules>,
    /// A sink's response when a table with hidden columns gains another.
    pub on_new_column: OnNewColumn,
    /// The operation of a set in `debezium` and `flat`. Defaults to an update.
    pub set_op: Option<SetOp>,
    /// The headers to send. Defaults to all.
    ///
    /// `hlc` is always sent, and so is `origin` unless another header names the origin, because a sink recognizes its
    /// messages by these two. A Kafka sink also always sends `tw-tree`, by which a source recognizes them.
    pub message_headers: Option<Vec<HeaderName>>,
}

impl FormatSettings {
    /// Returns the default settings for `format`.
    pub fn new(format: FormatName) -> Self {
        Self { format, ..Self::default() }
    }

    /// Validates the settings, and returns the key and message of each problem.
    pub fn problems(&self) -> Vec<(&'static str, String)> {
        let mut problems = self.problems_with_registry();
        if self.format.needs_registry() {
            problems.insert(0, ("format", NEEDS_REGISTRY.to_owned()));
        }
        problems
    }

    /// Like [`problems`](Self::problems), for a sink that supports a schema registry.
    #[doc(hidden)]
    pub fn problems_with_registry(&self) -> Vec<(&'static str, String)> {
        let mut problems = self.problems_of_fields();
        problems.extend((self.format == FormatName::Exact).then(|| ("format", NEEDS_EVENTS.to_owned())));
        problems
    }

    /// Returns the problems of all settings but `format`.
    pub(super) fn problems_of_fields(&self) -> Vec<(&'static str, String)> {
        let mut problems = Vec::new();
        let has_rows = matches!(self.format, FormatName::Flat | FormatName::Debezium | FormatName::Exact);
        let given = [
            ("schemas_enable", self.schemas_enable.is_some()),
            ("columns", !self.columns.is_empty() && !self.format.needs_registry()),
            ("set_op", self.set_op.is_some()),
        ];
        for (key, _) in given.into_iter().filter(|(_, is_given)| *is_given && !has_rows) {
            let said = "applies only to the formats \"flat\" and \"debezium\"; use one of them, or remove this setting";
            problems.push((key, said.to_owned()));
        }
        for (key, pointers) in [("exclude_fields", &self.exclude_fields), ("mask_fields", &self.mask_fields)]
        {
            problems.extend(pointers.iter().filter_map(|text| Some((key, pointer::parse(text).err()?))));
        }
        problems.extend(self.table_problems().into_iter().map(|message| ("tables", message)));
        let of_columns = Columns::problems(&self.columns, &self.redaction());
        problems.extend(of_columns.into_iter().map(|message| ("columns", message)));
        problems
    }

    /// Returns the excluded and masked fields, without the rules in `tables`. An [`Encoder`](super::Encoder) applies both
    /// itself.
    pub fn redaction(&self) -> Redaction {
        Redaction::new(&self.exclude_fields, &self.mask_fields)
    }

    /// Whether messages include their schema.
    pub(super) fn has_schemas(&self) -> bool {
        self.schemas_enable.unwrap_or(self.format == FormatName::Debezium)
    }

    /// Returns the prefix that every encoded change of the tree starts with.
    #[cfg(feature = "jsonl")]
    pub(crate) fn beginning(&self, tree: &TreeName) -> String {
        match self.format {
            FormatName::Value | FormatName::Avro | FormatName::JsonSchema | FormatName::Exact => {
                String::new()
            }
            FormatName::Json => format!(r#"{{"tree":"{tree}","key"#),
            _ if self.has_schemas() => r#"{"schema":{"type":"struct","fields":["#.to_owned(),
            FormatName::Flat => r#"{"key"#.to_owned(),
            FormatName::Debezium => r#"{"before":"#.to_owned(),
        }
    }

    /// Creates the selected format for a tree.
    pub(super) fn make(&self, identity: &TreeIdentity, view: &Arc<dyn ChangeView>) -> Box<dyn Format> {
        let view = view.clone();
        match self.format {
            FormatName::Value => Box::new(PlainFormat),
            FormatName::Json => Box::new(JsonFormat::new(identity.tree.clone(), view)),
            FormatName::Flat => Box::new(FlatFormat::new(RowWriter::new(self), self, identity, view)),
            FormatName::Debezium => Box::new(DebeziumFormat::new(RowWriter::new(self), self, identity, view)),
            FormatName::Avro | FormatName::JsonSchema => Box::new(UnusableFormat(NEEDS_REGISTRY)),
            FormatName::Exact => Box::new(UnusableFormat(NEEDS_EVENTS)),
        }
    }
}
