//! Gives the properties of Debezium Server the names that they have in Kafka Connect.

use super::Properties;

pub(super) const SERVER_CLASS: &str = "debezium.source.connector.class";
/// The only option that keeps its name. It shows that the others are from Debezium Server.
pub(in crate::from_debezium) const SERVER_SINK: &str = "debezium.sink.type";

/// The starts of the server's names, each with its replacements. A later entry overrides an earlier one.
const PREFIXES: [(&str, &[&str]); 8] = [
    ("debezium.source.converter.", &["key.converter.", "value.converter."]),
    ("debezium.format.", &["key.converter.", "value.converter."]),
    ("debezium.source.", &[""]),
    ("debezium.format.key.", &["key.converter."]),
    ("debezium.format.value.", &["value.converter."]),
    ("debezium.transforms", &["transforms"]),
    ("debezium.predicates", &["predicates"]),
    ("debezium.sink.kafka.producer.", &["producer.override."]),
];

/// The starts of the names that have no counterpart in Kafka Connect.
const SKIPPED: [&str; 5] = [
    "debezium.source.offset.",
    "debezium.source.record.processing.",
    "debezium.format.header",
    "debezium.sink.kafka.producer.key.serializer",
    "debezium.sink.kafka.producer.value.serializer",
];

/// Returns the options of any other file unchanged.
pub(super) fn as_connector(mut server: Properties) -> Properties {
    // Quarkus runs with the profile `prod`, whose properties override the plain ones.
    let in_production =
        server.iter().filter_map(|(name, value)| Some((name.strip_prefix("%prod.")?.into(), value.clone())));
    server.extend(in_production.collect::<Vec<(String, String)>>());
    if !server.contains_key(SERVER_CLASS) {
        return server;
    }
    let formats = ["key", "value"].map(|part| (part, server.remove(&format!("debezium.format.{part}"))));
    let destination = server.remove(SERVER_SINK).filter(|name| !name.trim().is_empty());
    let mut options = Properties::from([(SERVER_SINK.into(), destination.unwrap_or_else(|| "kafka".into()))]);
    server.retain(|name, _| !SKIPPED.iter().any(|start| name.starts_with(start)));
    for (prefix, replacements) in PREFIXES {
        let has_longer_prefix = |name: &str| {
            PREFIXES.iter().any(|(other, _)| other.len() > prefix.len() && name.starts_with(other))
        };
        for (name, value) in server.iter().filter(|(name, _)| !has_longer_prefix(name)) {
            let Some(rest) = name.strip_prefix(prefix) else { continue };
            // Quarkus would expand a router's `${name}`, so it is written with one of these escapes.
            let value = value.replace("$${", "${").replace("\\${", "${");
            options.extend(replacements.iter().map(|start| (format!("{start}{rest}"), value.clone())));
        }
    }
    for (part, format) in formats {
        let has_apicurio = options.contains_key(&format!("{part}.converter.apicurio.registry.url"));
        let class = match (format.as_deref().map_or("json", str::trim), has_apicurio) {
            ("json" | "jsonbytearray", false) => "org.apache.kafka.connect.json.JsonConverter",
            ("json" | "jsonbytearray", true) => "io.apicurio.registry.utils.converter.ExtJsonConverter",
            ("avro", false) => "io.confluent.connect.avro.AvroConverter",
            ("avro", true) => "io.apicurio.registry.utils.converter.AvroConverter",
            ("simplestring", _) => "org.apache.kafka.connect.storage.StringConverter",
            (other, _) => other,
        };
        let class = options.remove(&format!("{part}.converter.class")).unwrap_or_else(|| class.to_owned());
        options.insert(format!("{part}.converter"), class);
    }
    // The server writes headers as JSON, and each message of an outbox has one.
    if options.values().any(|value| value.trim().ends_with(".outbox.EventRouter")) {
        options.insert("header.converter".into(), "org.apache.kafka.connect.json.JsonConverter".into());
    }
    options
}
