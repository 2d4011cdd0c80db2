//! Schemas of messages, as the JSON converter of Kafka Connect writes them.

use serde_json::to_string;

/// Returns the schema of a string, number or boolean field.
pub(super) fn field(name: &str, kind: &str, is_optional: bool) -> String {
    format!(r#"{{"type":"{kind}","optional":{is_optional},"field":{}}}"#, text(name))
}

/// Returns the schema of a struct. `field` is its field name if it is nested in another struct.
pub(super) fn object(fields: &[String], name: &str, is_optional: bool, field: Option<&str>) -> String {
    let (fields, name) = (fields.join(","), text(name));
    let field = field.map_or(String::new(), |field| format!(r#","field":{}"#, text(field)));
    format!(r#"{{"type":"struct","fields":[{fields}],"optional":{is_optional},"name":{name}{field}}}"#)
}

fn text(text: &str) -> String {
    to_string(text).expect("a text has a form in JSON")
}
