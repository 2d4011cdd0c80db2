//! Schemas and data for the `columns` setting. A row has the field `key`, followed by the columns.
//!
//! Every field is optional, so that adding or removing a column is a compatible change in Avro. The key is null if it is
//! not UTF-8; the message key has its bytes.

use serde_json::{Map, Value, json};
use tidewire_core::error::SinkError;
use tidewire_core::tree::Change;

use super::avro_numbers::float;
use crate::format::avro_binary::{write_bytes, write_count, write_decimal, write_long};
use crate::format::columns::{Cell, Columns, ScalarType};
use crate::format::row::{self, RowWriter};

// The encoded indexes of the branches of `["null", TYPE]`.
pub(in crate::format) const NULL: u8 = 0;
pub(in crate::format) const PRESENT: u8 = 2;

pub(super) fn avro_schema(columns: &Columns, topic: &str) -> String {
    let field = |name: &str, kind: Value| json!({"name": name, "type": ["null", kind], "default": null});
    let mut fields = vec![field("key", json!("string"))];
    for column in columns.iter() {
        let item = avro_type(column.scalar);
        let kind = if column.is_array { json!({"type": "array", "items": ["null", item]}) } else { item };
        fields.push(field(&column.name, kind));
    }
    json!({"type": "record", "name": "Value", "namespace": namespace(topic), "fields": fields}).to_string()
}

fn avro_type(scalar: ScalarType) -> Value {
    match scalar {
        ScalarType::String | ScalarType::Json | ScalarType::AnyDecimal => json!("string"),
        ScalarType::Long => json!("long"),
        ScalarType::Double => json!("double"),
        ScalarType::Boolean => json!("boolean"),
        ScalarType::Timestamp => json!({"type": "long", "logicalType": "timestamp-micros"}),
        ScalarType::Decimal { precision, scale } => {
            json!({"type": "bytes", "logicalType": "decimal", "precision": precision, "scale": scale})
        }
    }
}

/// Turns a topic's name into an Avro namespace. For example, `eu-west.2024` becomes `eu_west._2024`.
pub(in crate::format) fn namespace(topic: &str) -> String {
    let name = |part: &str| {
        let prefix = if part.starts_with(|first: char| !first.is_ascii_digit()) { "" } else { "_" };
        format!("{prefix}{}", part.replace('-', "_"))
    };
    topic.split('.').map(name).collect::<Vec<_>>().join(".")
}

pub(super) fn write_avro(into: &mut Vec<u8>, columns: &Columns, change: &Change) -> Result<(), SinkError> {
    write_cell(into, &str::from_utf8(&change.key).map_or(Cell::Null, |key| Cell::String(key.into())));
    for (column, cell) in columns.iter().zip(columns.read(change)?) {
        for item in cell.scalars() {
            if let Cell::Double { value, text } = item
                && value.is_finite()
            {
                float::<f64>(text).map_err(|found| column.mismatch("has a number that is", found))?;
            }
        }
        write_cell(into, &cell);
    }
    Ok(())
}

fn write_cell(into: &mut Vec<u8>, cell: &Cell<'_>) {
    into.push(if matches!(cell, Cell::Null | Cell::Json("null")) { NULL } else { PRESENT });
    match cell {
        Cell::Null | Cell::Json("null") => {}
        Cell::String(text) | Cell::AnyDecimal(text) => write_bytes(into, text.as_bytes()),
        Cell::Json(json) => write_bytes(into, json.as_bytes()),
        Cell::Long(number) | Cell::Timestamp(number) => write_long(into, *number),
        Cell::Double { value, .. } => into.extend_from_slice(&value.to_le_bytes()),
        Cell::Boolean(flag) => into.push(u8::from(*flag)),
        Cell::Decimal(number) => write_decimal(into, number.unscaled),
        Cell::Array(items) => {
            // One block of items, and the empty block that ends an array.
            if !items.is_empty() {
                write_count(into, items.len());
            }
            for item in items {
                write_cell(into, item);
            }
            into.push(0);
        }
    }
}

/// The schema forbids other properties, because registries otherwise consider a new property incompatible.
pub(super) fn json_schema(columns: &Columns, topic: &str) -> String {
    let mut properties = Map::from_iter([("key".to_owned(), json_type(ScalarType::String))]);
    for column in columns.iter() {
        let item = json_type(column.scalar);
        let kind = if column.is_array { or_null(&json!({"type": "array", "items": item})) } else { item };
        properties.insert(column.name.clone(), kind);
    }
    let schema = json!({
        "$schema": "http://json-schema.org/draft-07/schema#",
        "title": format!("{topic}.Value"),
        "type": "object",
        "properties": properties,
        "additionalProperties": false,
    });
    schema.to_string()
}

fn json_type(scalar: ScalarType) -> Value {
    or_null(&match scalar {
        ScalarType::Json => return json!({}),
        ScalarType::String | ScalarType::AnyDecimal => json!({"type": "string"}),
        ScalarType::Long => json!({"type": "integer"}),
        ScalarType::Double | ScalarType::Decimal { .. } => json!({"type": "number"}),
        ScalarType::Boolean => json!({"type": "boolean"}),
        ScalarType::Timestamp => json!({"type": "string", "format": "date-time"}),
    })
}

fn or_null(kind: &Value) -> Value {
    json!({"oneOf": [{"type": "null"}, kind]})
}

pub(super) fn write_json(into: &mut Vec<u8>, writer: &RowWriter, change: &Change) -> Result<(), SinkError> {
    into.extend_from_slice(br#"{"key":"#);
    row::write_json(into, &str::from_utf8(&change.key).ok());
    writer.write_columns(into, change)?;
    into.push(b'}');
    Ok(())
}
