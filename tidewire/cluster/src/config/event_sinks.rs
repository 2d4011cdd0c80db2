//! Creates the sinks that get `mode = "changes"` from a wrapper, and divides their settings between the two.

use tidewire_connectors::InvalidSettings;
use tidewire_connectors::event_sink::{EventSink, EventSinkConfig, SinkMode};
use tidewire_core::sink::Sink;

use super::plugins::{BuildResult, deserialize};
use super::serde_names::field_names;
use super::{Delivery, SinkConfig, Types};

/// The settings that apply to rows too. With change events, they go to the wrapper even if the sink has them.
const FORMAT_KEYS: [&str; 6] =
    ["format", "schemas_enable", "exclude_fields", "mask_fields", "tables", "on_new_column"];

impl Types {
    /// Creates a sink whose type [can be wrapped](Self::can_wrap), and wraps it if its mode asks for that.
    pub(super) fn wrapped_sink(&self, sink: &SinkConfig) -> BuildResult<Box<dyn Sink>> {
        let (has_events, plugin_keys) = (sink.takes_events(self), self.plugin_sink_keys(&sink.kind));
        let own_keys = plugin_keys.unwrap_or(&FORMAT_KEYS);
        // A plugin's `format` may mean something else.
        let format = sink.settings.get("format").and_then(toml::Value::as_str);
        let is_own = |key: &str| {
            key == "format" && plugin_keys.is_some() && !matches!(format, Some("exact" | "debezium"))
        };
        let is_for_wrapper =
            |key: &&&str| !own_keys.contains(key) || has_events && FORMAT_KEYS.contains(key) && !is_own(key);
        let mut inner = sink.clone();
        let keys = field_names::<EventSinkConfig>().unwrap_or_default().iter().filter(is_for_wrapper);
        let given: toml::Table = keys.filter_map(|key| inner.settings.remove_entry(*key)).collect();
        let config: EventSinkConfig = deserialize(given.clone())?;
        if config.mode == SinkMode::Rows {
            let problem =
                |key: &String| (key.clone(), "applies only to mode = \"changes\"; remove it".to_owned());
            InvalidSettings::unless_empty(given.keys().filter(|key| *key != "mode").map(problem).collect())?;
            return self.plain_sink(&inner);
        }
        InvalidSettings::unless_empty(conflicts(sink, plugin_keys.is_none()))?;
        Ok(Box::new(EventSink::new(self.plain_sink(&inner)?, config)?))
    }
}

/// Returns the settings that would have no effect on events, or promise too much.
fn conflicts(sink: &SinkConfig, is_built_in: bool) -> Vec<(String, String)> {
    let given = |key: &str| sink.settings.get(key).filter(|_| is_built_in);
    let rules = [
        ("delivery", sink.delivery == Delivery::ExactlyOnce, "must be \"at_least_once\""),
        ("columns", given("columns").is_some(), "must not be set"),
        ("set_op", given("set_op").is_some(), "must not be set"),
        ("resolved", given("resolved").and_then(toml::Value::as_bool) == Some(true), "must not be set"),
    ];
    let broken = rules.into_iter().filter(|(_, is_broken, _)| *is_broken);
    broken.map(|(key, _, rule)| (key.to_owned(), format!("{rule} with mode = \"changes\""))).collect()
}
