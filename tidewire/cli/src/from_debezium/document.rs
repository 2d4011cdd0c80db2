//! [`Section`]: a part of the printed configuration. Comments are constants, and values are escaped as TOML.

use toml::Value;

#[derive(Default)]
pub(super) struct Section {
    settings: String,
    tables: String,
}

impl Section {
    pub(super) fn set(&mut self, key: &'static str, value: impl Into<Value>) {
        self.settings += &format!("{key} = {}\n", value.into());
    }

    /// Adds a comment above the next setting.
    pub(super) fn comment(&mut self, text: &'static str) -> &mut Self {
        self.settings += &format!("# {text}\n");
        self
    }

    /// Adds a table, whose `name` includes that of this section.
    pub(super) fn add_table(&mut self, name: &str, table: &Self) {
        self.tables += &format!("\n[{name}]\n{}", table.settings);
    }
}

/// Returns text as one part of a table's name.
pub(super) fn quoted_key(text: &str) -> String {
    // TOML's own strings may span lines, which a key must not. Those of JSON are valid keys.
    serde_json::Value::from(text).to_string()
}

pub(super) fn render(topic_prefix: &str, source: &Section, sink: &Section) -> String {
    // The name of a tree is stricter than that of a topic.
    let name = topic_prefix.trim_start_matches(['.', '_', '-']).to_ascii_lowercase();
    let tree =
        Value::from(if name.is_empty() { "changes".to_owned() } else { name.chars().take(63).collect() });
    format!(
        r#"# Replaces a Debezium connector. `tidewire config example` describes every setting.
[cluster]
id = "main"
data_dir = "./data"

# The tree's log carries the events from the source to the sink. It stores no rows.
[[trees]]
name = {tree}

[[sources]]
name = "from-postgres"
tree = {tree}
type = "postgres"
mode = "changes"
{}
[[sinks]]
name = "to-kafka"
tree = {tree}
type = "kafka"
mode = "changes"
source = "from-postgres"
owner = "main"
delivery = "exactly_once"
format = "debezium"
{}{}"#,
        source.settings, sink.settings, sink.tables
    )
}
