//! A table's rows in Avro. Every field is optional, so that adding or dropping a column is a compatible change.
//!
//! Common readers fail at a date outside the years 1 to 9999 and at the time 24:00, so these count as unconverted.

use serde_json::{Value, json};
use tidewire_core::error::SinkError;

use super::fields::{Field, FieldType, bytes_of, quoted};
use super::times::{DateTime, MICROS_PER_DAY, time_of_day};
use super::{SplitRow, TableLayout, UNCONVERTED, unconverted_text};
use crate::format::avro_binary::{write_bytes, write_count, write_decimal, write_long};
use crate::format::columns::{Cell, ScalarType, non_finite};
use crate::format::raw_json;
use crate::format::registry::rows::{NULL, PRESENT, namespace};

pub(in crate::format) fn schema(layout: &TableLayout) -> String {
    let optional =
        |name: Option<&str>, kind: Value| json!({"name": name, "type": ["null", kind], "default": null});
    let fields = layout.fields.iter().map(|field| {
        let item = avro_type(field.kind);
        let kind = if field.is_array { json!({"type": "array", "items": ["null", item]}) } else { item };
        optional(quoted(&field.quoted_name), kind)
    });
    let fields: Vec<Value> = fields.chain([optional(Some(UNCONVERTED), json!("string"))]).collect();
    json!({"type": "record", "name": "Value", "namespace": namespace(&layout.topic), "fields": fields})
        .to_string()
}

fn avro_type(kind: FieldType) -> Value {
    let logical = |base: &str, name: &str| json!({"type": base, "logicalType": name});
    match kind {
        FieldType::Boolean => json!("boolean"),
        FieldType::Int16 | FieldType::Int32 => json!("int"),
        FieldType::Int64 => json!("long"),
        FieldType::Float => json!("float"),
        FieldType::Double => json!("double"),
        FieldType::Decimal { precision, scale } => {
            json!({"type": "bytes", "logicalType": "decimal", "precision": precision, "scale": scale})
        }
        FieldType::Bytes => json!("bytes"),
        FieldType::Date => logical("int", "date"),
        FieldType::Time { .. } => logical("long", "time-micros"),
        FieldType::Timestamp { .. } => logical("long", "local-timestamp-micros"),
        FieldType::ZonedTimestamp { .. } => logical("long", "timestamp-micros"),
        FieldType::Json | FieldType::Uuid | FieldType::Text => json!("string"),
    }
}

pub(in crate::format) fn write(
    into: &mut Vec<u8>,
    layout: &TableLayout,
    row: &[u8],
) -> Result<(), SinkError> {
    let SplitRow { members, mut unconverted } = layout.split(row)?;
    for (field, member) in layout.fields.iter().zip(members) {
        let (start, member) = (into.len(), member.filter(|member| !field.is_null(member.value)));
        if member.and_then(|member| write_value(into, field, member.value)).is_none() {
            into.truncate(start);
            into.push(NULL);
            unconverted.extend(member);
        }
    }
    match unconverted_text(&unconverted) {
        Some(text) => {
            into.push(PRESENT);
            write_bytes(into, text.as_bytes());
        }
        None => into.push(NULL),
    }
    Ok(())
}

/// Returns `None` if the field cannot hold the value.
fn write_value(into: &mut Vec<u8>, field: &Field, json: &str) -> Option<()> {
    if !field.is_array {
        return write_scalar(into, field.kind, json);
    }
    into.push(json.starts_with('[').then_some(PRESENT)?);
    // One block of items, and the empty block that ends an array.
    if let count @ 1.. = raw_json::children(json).count() {
        write_count(into, count);
    }
    for item in raw_json::children(json) {
        match item.value {
            "null" => into.push(NULL),
            item => write_scalar(into, field.kind, item)?,
        }
    }
    into.push(0);
    Some(())
}

fn write_scalar(into: &mut Vec<u8>, kind: FieldType, json: &str) -> Option<()> {
    let moment = || DateTime::parse(quoted(json)?).filter(|moment| (1..=9_999).contains(&moment.year));
    let float = || non_finite(json).unwrap_or(json);
    into.push(PRESENT);
    match kind {
        FieldType::Boolean => into.push(json.parse::<bool>().ok()?.into()),
        FieldType::Int16 | FieldType::Int32 => write_long(into, json.parse::<i32>().ok()?.into()),
        FieldType::Int64 => write_long(into, json.parse().ok()?),
        FieldType::Float => into.extend_from_slice(&float().parse::<f32>().ok()?.to_le_bytes()),
        FieldType::Double => into.extend_from_slice(&float().parse::<f64>().ok()?.to_le_bytes()),
        FieldType::Decimal { precision, scale } => {
            let Ok(Cell::Decimal(number)) = Cell::parse(json, ScalarType::Decimal { precision, scale })
            else {
                return None;
            };
            write_decimal(into, number.unscaled);
        }
        FieldType::Bytes => write_bytes(into, &bytes_of(json)?),
        FieldType::Date => write_long(into, moment()?.date()?.into()),
        FieldType::Time { .. } => {
            write_long(into, time_of_day(quoted(json)?).filter(|time| *time < MICROS_PER_DAY)?)
        }
        FieldType::Timestamp { .. } | FieldType::ZonedTimestamp { .. } => {
            write_long(into, moment()?.since_1970(1)?)
        }
        FieldType::Json => write_bytes(into, json.as_bytes()),
        FieldType::Uuid | FieldType::Text => {
            write_bytes(into, quoted(json).and_then(|_| raw_json::unquote(json))?.as_bytes());
        }
    }
    Some(())
}
