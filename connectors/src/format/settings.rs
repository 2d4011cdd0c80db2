//! [`FormatSettings`]: the settings that decide what messages look like.

use std::collections::BTreeMap;
use std::sync::Arc;

use serde::de::Error as _;
use serde::{Deserialize, Deserializer, Serialize};
#[cfg(feature = "jsonl")]
use tidewire_core::id::TreeName;
use tidewire_core::tree::{ChangeView, TreeIdentity};

use super::contract::Format;
use super::debezium::{DebeziumFormat, FlatFormat};
use super::json::JsonFormat;
use super::plain::PlainFormat;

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
}

/// The type of a column.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize)]
#[serde(rename_all = "snake_case")]
pub enum ColumnType {
    /// A string.
    String,
    /// A 64-bit signed integer.
    Long,
    /// A 64-bit floating-point number.
    Double,
    /// A boolean.
    Boolean,
}

impl ColumnType {
    const ALL: [Self; 4] = [Self::String, Self::Long, Self::Double, Self::Boolean];

    /// Returns the name of the type in the `columns` setting.
    pub(super) const fn setting(self) -> &'static str {
        match self {
            Self::String => "string",
            Self::Long => "long",
            Self::Double => "double",
            Self::Boolean => "boolean",
        }
    }
}

/// Unlike the derived implementation, this reports a value such as `5` in terms of the setting.
impl<'de> Deserialize<'de> for ColumnType {
    fn deserialize<D: Deserializer<'de>>(from: D) -> Result<Self, D::Error> {
        let name = String::deserialize(from)?;
        Self::ALL.into_iter().find(|column| column.setting() == name).ok_or_else(|| {
            let allowed = Self::ALL.map(|column| format!("{:?}", column.setting())).join(", ");
            D::Error::custom(format!("{name:?} is not a column type; allowed: {allowed}"))
        })
    }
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
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FormatSettings {
    /// The format of the value.
    pub format: FormatName,
    /// Whether each `debezium` or `flat` message includes its schema. Defaults to `true` for `debezium` and `false` for
    /// `flat`.
    pub schemas_enable: Option<bool>,
    /// The fields that become columns in `debezium` and `flat`. Values must then be JSON objects. By default, the whole
    /// value is one column.
    pub columns: BTreeMap<String, ColumnType>,
    /// The headers to send. Defaults to all.
    ///
    /// `hlc` is always sent, and so is `origin` unless another header names the origin, because a sink recognizes its
    /// messages by these two.
    pub message_headers: Option<Vec<HeaderName>>,
}

impl FormatSettings {
    /// Returns the default settings for `format`.
    pub fn new(format: FormatName) -> Self {
        Self { format, ..Self::default() }
    }

    /// Validates the settings, and returns the key and message of each problem.
    pub fn problems(&self) -> Vec<(&'static str, String)> {
        let mut problems = Vec::new();
        let has_rows = matches!(self.format, FormatName::Flat | FormatName::Debezium);
        let given =
            [("schemas_enable", self.schemas_enable.is_some()), ("columns", !self.columns.is_empty())];
        for (key, _) in given.into_iter().filter(|(_, is_given)| *is_given && !has_rows) {
            let said = "applies only to the formats \"flat\" and \"debezium\"; use one of them, or remove this setting";
            problems.push((key, said.to_owned()));
        }
        let taken =
            |name: &&String| matches!(name.as_str(), "" | "key" | "key_base64") || name.starts_with("__");
        if let Some(name) = self.columns.keys().find(taken) {
            let said = format!(
                "{name:?} cannot be a column: the name must not be empty, and key, key_base64 and names that start \
                 with __ are reserved"
            );
            problems.push(("columns", said));
        }
        problems
    }

    /// Whether messages include their schema.
    pub(super) fn has_schemas(&self) -> bool {
        self.schemas_enable.unwrap_or(self.format == FormatName::Debezium)
    }

    /// Returns the prefix that every encoded change of the tree starts with.
    #[cfg(feature = "jsonl")]
    pub(crate) fn beginning(&self, tree: &TreeName) -> String {
        match self.format {
            FormatName::Value => String::new(),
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
            FormatName::Flat => Box::new(FlatFormat::new(self, identity, view)),
            FormatName::Debezium => Box::new(DebeziumFormat::new(self, identity, view)),
        }
    }
}
