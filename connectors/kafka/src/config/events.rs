//! The settings of the mode "changes", and their rules.

use tidewire_connectors_base::internal::{EventSettings, GivenEventSettings, event_topic_prefix};

use super::{KafkaConfig, topic_names};

/// The placeholder in `topic` for the column that routes an outbox's events.
pub(crate) const ROUTE: &str = "{route}";

impl KafkaConfig {
    /// Returns the settings of the encoder. `template` is `topic` with the name of the tree filled in.
    pub(crate) fn event_settings(&self, template: &str) -> EventSettings {
        self.given_event_settings(template).resolve()
    }

    fn given_event_settings(&self, template: &str) -> GivenEventSettings {
        GivenEventSettings {
            send_truncates: self.send_truncates,
            format: self.format(),
            topic_prefix: self.topic_prefix.as_deref().unwrap_or(event_topic_prefix(template)).to_owned(),
            is_avro: self.schema_registry.is_some(),
            key_schemas_enable: self.key_schemas_enable,
            decimals: self.decimals,
            times: self.times,
            tombstones: self.tombstones,
            replace_null_with_default: self.replace_null_with_default,
            unwrap: self.unwrap.clone(),
            outbox: self.outbox.clone(),
        }
    }
}

pub(super) fn check(config: &KafkaConfig, problems: &mut Vec<(&str, String)>) {
    if !config.has_events() {
        problems.extend(config.format().problems_with_registry());
        let given = [
            ("send_truncates", config.send_truncates.is_some()),
            ("topic_prefix", config.topic_prefix.is_some()),
            ("decimals", config.decimals.is_some()),
            ("times", config.times.is_some()),
            ("tombstones", config.tombstones.is_some()),
            ("replace_null_with_default", config.replace_null_with_default.is_some()),
            ("key_schemas_enable", config.key_schemas_enable.is_some()),
            ("unwrap", config.unwrap.is_some()),
            ("outbox", config.outbox.is_some()),
        ];
        let message = "applies only to mode = \"changes\"; remove it";
        let given = given.into_iter().filter(|(_, is_given)| *is_given);
        return problems.extend(given.map(|(key, _)| (key, message.to_owned())));
    }
    let (is_avro, avro) =
        (config.schema_registry.is_some(), "conflicts with schema_registry, which selects Avro");
    for (key, is_wrong, rule) in [
        ("source", config.source.is_none(), "must name a PostgreSQL source"),
        ("schemas_enable", is_avro && config.schemas_enable.is_some(), avro),
        ("key_schemas_enable", is_avro && config.key_schemas_enable.is_some(), avro),
        ("set_op", config.set_op.is_some(), "must not be set"),
        ("message_headers", config.message_headers.is_some(), "must not be set"),
        ("resolved", config.resolved, "must not be set"),
    ] {
        problems.extend(is_wrong.then(|| (key, format!("{rule} with mode = \"changes\""))));
    }
    let fallback = config.outbox.as_ref().and_then(|outbox| outbox.fallback_topic.as_ref());
    for (key, name) in [("topic_prefix", config.topic_prefix.as_ref()), ("outbox", fallback)] {
        let invalid = name.filter(|name| !topic_names::is_valid(name));
        problems.extend(invalid.map(|name| (key, format!("{name:?} {}", topic_names::NAME_RULE))));
    }
    problems.extend(config.given_event_settings(&config.topic).problems());
}
