//! A table's rows in JSON. The formats `debezium` and `flat` use Debezium's types, and `json_schema` keeps the values
//! that the source wrote.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use tidewire_core::error::SinkError;

use super::fields::{Field, FieldType, bytes_of, quoted};
use super::times::{DateTime, as_number};
use super::{SplitRow, TableLayout, UNCONVERTED, unconverted_text};
use crate::format::columns::non_finite;
use crate::format::raw_json;
use crate::format::row::{write_double, write_json};
use crate::format::schema::field;

/// Appends a JSON value as a type. Returns `None` if the type cannot hold it.
type WriteScalar = fn(&mut Vec<u8>, FieldType, &str) -> Option<()>;

/// Returns the schemas of the fields, as Kafka Connect writes them.
pub(super) fn connect_fields(layout: &TableLayout) -> Vec<String> {
    let schema = |Field { quoted_name, kind, is_array, .. }: &Field| {
        let (base, logical) = connect_type(*kind);
        let logical = logical.map(|name| format!(r#","name":"io.debezium.{name}","version":1"#));
        let scalar = format!(r#""type":"{base}","optional":true{}"#, logical.unwrap_or_default());
        if *is_array {
            format!(r#"{{"type":"array","items":{{{scalar}}},"optional":true,"field":{quoted_name}}}"#)
        } else {
            format!(r#"{{{scalar},"field":{quoted_name}}}"#)
        }
    };
    layout.fields.iter().map(schema).chain([field(UNCONVERTED, "string", true)]).collect()
}

pub(in crate::format) fn connect_type(kind: FieldType) -> (&'static str, Option<&'static str>) {
    match kind {
        FieldType::Boolean => ("boolean", None),
        FieldType::Int16 => ("int16", None),
        FieldType::Int32 => ("int32", None),
        FieldType::Int64 => ("int64", None),
        FieldType::Float => ("float", None),
        FieldType::Double => ("double", None),
        FieldType::Bytes => ("bytes", None),
        FieldType::Date => ("int32", Some("time.Date")),
        FieldType::Time { digits: ..=3 } => ("int32", Some("time.Time")),
        FieldType::Time { .. } => ("int64", Some("time.MicroTime")),
        FieldType::Timestamp { digits: ..=3 } => ("int64", Some("time.Timestamp")),
        FieldType::Timestamp { .. } => ("int64", Some("time.MicroTimestamp")),
        FieldType::ZonedTimestamp { .. } => ("string", Some("time.ZonedTimestamp")),
        FieldType::Json => ("string", Some("data.Json")),
        FieldType::Uuid => ("string", Some("data.Uuid")),
        FieldType::Decimal { .. } | FieldType::Text => ("string", None),
    }
}

/// Appends the fields of a row with Debezium's types, without the surrounding braces.
pub(super) fn write_connect(into: &mut Vec<u8>, layout: &TableLayout, row: &[u8]) -> Result<(), SinkError> {
    write_fields(into, layout, layout.split(row)?, convert_scalar);
    Ok(())
}

fn write_fields(into: &mut Vec<u8>, layout: &TableLayout, row: SplitRow<'_>, scalar: WriteScalar) {
    let SplitRow { members, mut unconverted } = row;
    for (field, member) in layout.fields.iter().zip(members) {
        // `json_schema` embeds JSON values, so only a missing member tells SQL's NULL from `null`.
        if member.is_none() && field.kind == FieldType::Json && layout.settings.format.needs_registry() {
            continue;
        }
        into.extend_from_slice(field.quoted_name.as_bytes());
        into.push(b':');
        let (start, member) = (into.len(), member.filter(|member| !field.is_null(member.value)));
        if member.and_then(|member| write_value(into, field, member.value, scalar)).is_none() {
            into.truncate(start);
            into.extend_from_slice(b"null");
            unconverted.extend(member);
        }
        into.push(b',');
    }
    write_json(into, &UNCONVERTED);
    into.push(b':');
    write_json(into, &unconverted_text(&unconverted));
}

fn write_value(into: &mut Vec<u8>, field: &Field, json: &str, scalar: WriteScalar) -> Option<()> {
    if !field.is_array {
        return scalar(into, field.kind, json);
    }
    into.push(json.starts_with('[').then_some(b'[')?);
    for (at, item) in raw_json::children(json).enumerate() {
        into.extend_from_slice(if at > 0 { b"," } else { b"" });
        match item.value {
            "null" => into.extend_from_slice(b"null"),
            item => scalar(into, field.kind, item)?,
        }
    }
    into.push(b']');
    Some(())
}

fn convert_scalar(into: &mut Vec<u8>, kind: FieldType, json: &str) -> Option<()> {
    match kind {
        FieldType::Date | FieldType::Time { .. } | FieldType::Timestamp { .. } => {
            write_json(into, &as_number(kind, quoted(json)?)?);
        }
        FieldType::ZonedTimestamp { digits } if !matches!(quoted(json), Some("-infinity" | "infinity")) => {
            into.push(b'"');
            DateTime::parse(quoted(json)?)?.write_iso(into, digits);
            into.push(b'"');
        }
        FieldType::Bytes => write_json(into, &STANDARD.encode(bytes_of(json)?)),
        FieldType::Json => write_json(into, &json),
        FieldType::Float | FieldType::Double if is_number(json) => write_double(into, json),
        _ => copy_scalar(into, kind, json)?,
    }
    Some(())
}

fn copy_scalar(into: &mut Vec<u8>, kind: FieldType, json: &str) -> Option<()> {
    let fits = match kind {
        FieldType::Boolean => matches!(json, "true" | "false"),
        FieldType::Int16 => json.parse::<i16>().is_ok(),
        FieldType::Int32 => json.parse::<i32>().is_ok(),
        FieldType::Int64 => json.parse::<i64>().is_ok(),
        FieldType::Float | FieldType::Double => is_number(json) || non_finite(json).is_some(),
        FieldType::Json => true,
        _ => json.starts_with('"'),
    };
    fits.then(|| into.extend_from_slice(json.as_bytes()))
}

fn is_number(json: &str) -> bool {
    json.ends_with(|last: char| last.is_ascii_digit())
}

/// Appends a row in the format `json_schema`.
#[cfg(feature = "avro")]
pub(in crate::format) fn write_plain(
    into: &mut Vec<u8>,
    layout: &TableLayout,
    row: &[u8],
) -> Result<(), SinkError> {
    into.push(b'{');
    write_fields(into, layout, layout.split(row)?, copy_scalar);
    into.push(b'}');
    Ok(())
}

/// Returns the JSON Schema of such rows.
///
/// A registry accepts a new property only if the `previous` schema forbade unknown ones, and then refuses to remove any.
/// So the properties of dropped and renamed columns stay.
#[cfg(feature = "avro")]
pub(in crate::format) fn json_schema(layout: &TableLayout, previous: Option<&str>) -> String {
    use serde_json::{Value, json};

    let or_null = |kind: Value| json!({"oneOf": [{"type": "null"}, kind]});
    let previous: Value = previous.and_then(|text| serde_json::from_str(text).ok()).unwrap_or_default();
    let mut properties = previous["properties"].as_object().cloned().unwrap_or_default();
    for field in &layout.fields {
        let item = match field.kind {
            FieldType::Json => json!({}),
            FieldType::Boolean => or_null(json!({"type": "boolean"})),
            FieldType::Int16 | FieldType::Int32 | FieldType::Int64 => or_null(json!({"type": "integer"})),
            FieldType::Float | FieldType::Double => {
                json!({"oneOf": [{"type": "null"}, {"type": "number"}, {"type": "string"}]})
            }
            _ => or_null(json!({"type": "string"})),
        };
        let kind = if field.is_array { or_null(json!({"type": "array", "items": item})) } else { item };
        properties.insert(raw_json::unquote(&field.quoted_name).unwrap_or_default().into_owned(), kind);
    }
    properties.insert(UNCONVERTED.to_owned(), or_null(json!({"type": "string"})));
    let schema = json!({
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": format!("{}.Value", layout.topic),
        "type": "object",
        "properties": properties,
        "additionalProperties": false,
    });
    schema.to_string()
}
