//! [`ValueKind`]: the TOML values that a setting accepts, and the error message for any other value.

use tidewire_connectors::settings::did_you_mean;

use crate::config::{ByteSize, HumanDuration};

/// The type of a key's value.
#[derive(Clone, Copy, Debug)]
pub(crate) enum ValueKind {
    Text,
    Bool,
    /// true, false, or one of these.
    BoolOr(&'static [&'static str]),
    Count {
        min: i64,
        max: i64,
    },
    Duration,
    Size,
    Address,
    Choice(&'static [&'static str]),
    TextList,
    /// A list of tables. Each has one required string key (the first field) and optional boolean keys (the second).
    Flags(&'static str, &'static [&'static str]),
    /// Keys that the sink's type reads itself.
    Table,
    /// Any value. A plugin parses and checks it.
    Own,
}

impl ValueKind {
    /// Checks the type and syntax of a value. [`validate`](crate::config::ClusterConfig::validate) checks its bounds.
    pub(crate) fn check(self, value: &toml::Value) -> Result<(), String> {
        let fits = match (self, value) {
            (Self::Text, toml::Value::String(_))
            | (Self::Bool | Self::BoolOr(_), toml::Value::Boolean(_)) => true,
            (Self::Count { min, max }, toml::Value::Integer(number)) => (min..=max).contains(number),
            (Self::Duration, toml::Value::String(text)) => text.parse::<HumanDuration>().is_ok(),
            (Self::Size, toml::Value::String(text)) => text.parse::<ByteSize>().is_ok(),
            (Self::Address, toml::Value::String(text)) => text.parse::<std::net::SocketAddr>().is_ok(),
            (Self::Choice(choices) | Self::BoolOr(choices), toml::Value::String(text)) => {
                choices.contains(&text.as_str())
            }
            (Self::TextList, toml::Value::Array(items)) => items.iter().all(toml::Value::is_str),
            (Self::Flags(name, flags), toml::Value::Array(items)) => {
                items.iter().all(|item| item.as_table().is_some_and(|table| has_flags(table, name, flags)))
            }
            (Self::Table, toml::Value::Table(_)) | (Self::Own, _) => true,
            _ => false,
        };
        if fits {
            return Ok(());
        }
        let hint = match (self, value) {
            (Self::Choice(choices) | Self::BoolOr(choices), toml::Value::String(text)) => {
                did_you_mean(text, choices.iter().copied())
            }
            _ => String::new(),
        };
        Err(format!("{} is not allowed here{hint}; allowed: {}", shown(value), self.allowed()))
    }

    fn allowed(self) -> String {
        match self {
            Self::Text => "a string in quotes".to_owned(),
            Self::Bool => "true or false".to_owned(),
            Self::Own => "any value".to_owned(),
            Self::BoolOr(choices) => {
                let quoted: Vec<String> = choices.iter().map(|choice| format!("{choice:?}")).collect();
                format!("true, false, {}", quoted.join(", "))
            }
            Self::Count { min, max } => format!("a whole number from {min} to {max}"),
            Self::Duration => HumanDuration::ALLOWED.to_owned(),
            Self::Size => ByteSize::ALLOWED.to_owned(),
            Self::Address => "IP:PORT in quotes, such as \"127.0.0.1:7401\" or \"[::1]:7401\"".to_owned(),
            Self::Choice(choices) => {
                choices.iter().map(|choice| format!("{choice:?}")).collect::<Vec<_>>().join(", ")
            }
            Self::TextList => "a list of strings, such as [\"orders\"]".to_owned(),
            Self::Flags(name, flags) => {
                format!(
                    "a list of tables, each with {name} in quotes, and {} = true or false",
                    flags.join(", ")
                )
            }
            Self::Table => "a table of keys and values, such as { \"linger.ms\" = 20 }".to_owned(),
        }
    }
}

fn has_flags(table: &toml::Table, name: &str, flags: &[&str]) -> bool {
    let fits = |(key, value): (&String, &toml::Value)| {
        if key == name { value.is_str() } else { flags.contains(&key.as_str()) && value.is_bool() }
    };
    table.contains_key(name) && table.iter().all(fits)
}

fn shown(value: &toml::Value) -> String {
    match value {
        toml::Value::Table(_) => "a table".to_owned(),
        toml::Value::Array(items) if items.len() > 4 => "a list".to_owned(),
        other => other.to_string(),
    }
}
