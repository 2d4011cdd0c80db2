//! Schemas of messages, as the JSON converter of Kafka Connect writes them.

use serde_json::to_string;

use super::columns::{Column, ScalarType};

/// Returns the schema of a string, number or boolean field.
pub(super) fn field(name: &str, kind: &str, is_optional: bool) -> String {
    format!(r#"{{"type":"{kind}","optional":{is_optional},"field":{}}}"#, text(name))
}

/// Returns the schema of a configured column.
pub(super) fn column_field(column: &Column) -> String {
    let (scalar, name) = (scalar_schema(column.scalar), text(&column.name));
    if column.is_array {
        format!(r#"{{"type":"array","items":{{{scalar}}},"optional":true,"field":{name}}}"#)
    } else {
        format!(r#"{{{scalar},"field":{name}}}"#)
    }
}

/// Returns the members of the schema of an optional value, without the surrounding braces.
fn scalar_schema(scalar: ScalarType) -> String {
    let plain = |kind| format!(r#""type":"{kind}","optional":true"#);
    let logical = |kind, name| format!(r#"{},"name":"{name}","version":1"#, plain(kind));
    match scalar {
        ScalarType::String | ScalarType::AnyDecimal => plain("string"),
        ScalarType::Long => plain("int64"),
        ScalarType::Double => plain("double"),
        ScalarType::Boolean => plain("boolean"),
        ScalarType::Json => logical("string", "io.debezium.data.Json"),
        ScalarType::Timestamp => logical("int64", "org.apache.kafka.connect.data.Timestamp"),
        ScalarType::Decimal { precision, scale } => format!(
            r#"{},"parameters":{{"scale":"{scale}","connect.decimal.precision":"{precision}"}}"#,
            logical("bytes", "org.apache.kafka.connect.data.Decimal")
        ),
    }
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
