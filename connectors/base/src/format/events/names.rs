//! The names that Debezium gives to topics, schemas and fields.

use crate::tables::TableDescription;

/// Kafka's limit for the name of a topic.
const MAX_TOPIC_LENGTH: usize = 249;

/// Fills in `{schema}` and `{table}` as Debezium would. Different tables can get the same topic.
pub fn event_topic(template: &str, table: &TableDescription) -> String {
    // These contain no braces, so a name is never mistaken for a placeholder.
    let [schema, name] = [&table.schema, &table.name].map(|name| with_underscores(name, b".-"));
    template.replace("{schema}", &schema).replace("{table}", &name).chars().take(MAX_TOPIC_LENGTH).collect()
}

/// Returns Debezium's `topic.prefix`, which is `shop` for `shop.{schema}.{table}`.
pub fn event_topic_prefix(template: &str) -> &str {
    let prefix = template.split('{').next().unwrap_or_default();
    prefix.strip_suffix('.').unwrap_or(prefix)
}

/// Returns the start of the names of a table's schemas. As after Debezium's routing transforms, it may differ from the topic.
pub(super) fn namespace(topic_prefix: &str, table: &TableDescription, is_avro: bool) -> String {
    let name = event_topic(format!("{topic_prefix}.{{schema}}.{{table}}").trim_start_matches('.'), table);
    if is_avro { avro_name(&name, b".") } else { name }
}

/// Adjusts a name like Debezium's mode `avro`, keeping `punctuation`.
pub(super) fn avro_name(name: &str, punctuation: &[u8]) -> String {
    let start = if name.starts_with(|first: char| !first.is_ascii_digit()) { "" } else { "_" };
    start.to_owned() + &with_underscores(name, punctuation)
}

/// Keeps ASCII letters, digits and `punctuation`. Java counts in UTF-16, so an emoji becomes two underscores.
fn with_underscores(name: &str, punctuation: &[u8]) -> String {
    let is_kept = |byte: &u8| byte.is_ascii_alphanumeric() || punctuation.contains(byte);
    name.encode_utf16().map(|unit| u8::try_from(unit).ok().filter(is_kept).map_or('_', char::from)).collect()
}
