//! Encodes a JSON value with an Avro schema from `schema_file`.
//!
//! The value is ordinary JSON rather than Avro's JSON encoding: unions have no tags, decimals are numbers, and times may
//! be strings. Numbers are read from their text, so a decimal never passes through a float.

use std::borrow::Cow;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_avro_fast::schema::{LogicalType, Record, RegularType, SchemaKey, SchemaNode};

use super::avro_binary::{decimal_length, write_bytes, write_count, write_decimal, write_long};
use super::avro_schema::AvroSchema;
use super::{MAX_DEPTH, Mismatch};
use crate::format::columns::{Cell, ScalarType, describe};
use crate::format::raw_json;

const MICROS_PER_DAY: i64 = 86_400_000_000;
/// How many times its own length of a value may be encoded in vain while the branches of unions are tried. Without a
/// limit, a recursive union of similar records would take exponential time.
const MAX_RETRIES: usize = 256;

/// Appends the valid JSON value `json`.
pub(super) fn write(into: &mut Vec<u8>, schema: &AvroSchema, json: &str) -> Result<(), Mismatch> {
    DocumentWriter::new(into, schema, json).write(SchemaKey::root(), json)
}

/// Checks the default of a field.
pub(super) fn check_default(schema: &AvroSchema, kind: SchemaKey, json: &str) -> Result<(), Mismatch> {
    DocumentWriter::new(&mut Vec::new(), schema, json).write_default(kind, json)
}

struct DocumentWriter<'a> {
    into: &'a mut Vec<u8>,
    schema: &'a AvroSchema,
    depth: usize,
    /// Avro writes a default in terms of the underlying type, with one character for each byte.
    is_default: bool,
    retry_bytes_left: usize,
}

impl<'a> DocumentWriter<'a> {
    fn new(into: &'a mut Vec<u8>, schema: &'a AvroSchema, json: &str) -> Self {
        let retry_bytes_left = (json.len() + 1_024).saturating_mul(MAX_RETRIES);
        Self { into, schema, depth: 0, is_default: false, retry_bytes_left }
    }

    fn write(&mut self, kind: SchemaKey, json: &str) -> Result<(), Mismatch> {
        let schema = self.schema;
        let node = &schema.types[kind];
        if self.depth == MAX_DEPTH {
            return Err(Mismatch::new("is nested too deeply"));
        }
        self.depth += 1;
        let written = match (&node.type_, json.as_bytes()[0]) {
            (RegularType::Union(union), _) => self.write_union(&union.variants, json),
            (RegularType::Record(record), b'{') => self.write_record(kind, record, json),
            (RegularType::Array(array), b'[') => self.write_items(array.items, json),
            (RegularType::Map(map), b'{') => self.write_items(map.values, json),
            _ => self
                .write_scalar(node, json)
                .map_err(|found| Mismatch::new(format!("is {found}, but its type is {}", type_name(node)))),
        };
        self.depth -= 1;
        written
    }

    fn write_default(&mut self, kind: SchemaKey, json: &str) -> Result<(), Mismatch> {
        let was_default = std::mem::replace(&mut self.is_default, true);
        let written = self.write(kind, json);
        self.is_default = was_default;
        written
    }

    /// Takes the first branch that fits.
    fn write_union(&mut self, branches: &[SchemaKey], json: &str) -> Result<(), Mismatch> {
        let (start, mut mismatches) = (self.into.len(), Vec::new());
        for (index, branch) in branches.iter().enumerate() {
            if matches!(self.schema.types[*branch].type_, RegularType::Null) != (json == "null") {
                continue;
            }
            write_count(self.into, index);
            let Err(mismatch) = self.write(*branch, json) else { return Ok(()) };
            self.into.truncate(start);
            mismatches.push(mismatch);
            self.retry_bytes_left = self.retry_bytes_left.saturating_sub(json.len());
            if self.retry_bytes_left == 0 {
                return Err(Mismatch::new("has too many possible readings in the unions of the schema"));
            }
        }
        let only = mismatches.pop().filter(|_| mismatches.is_empty());
        Err(only.unwrap_or_else(|| Mismatch::new("fits no type of its union")))
    }

    /// Members that the record does not have are left out. Of duplicates, the last one counts.
    fn write_record(&mut self, kind: SchemaKey, record: &Record, json: &str) -> Result<(), Mismatch> {
        let schema = self.schema;
        let members: Vec<_> =
            raw_json::children(json).filter_map(|child| Some((child.name()?, child.value))).collect();
        for (index, field) in record.fields.iter().enumerate() {
            let member = members.iter().rfind(|(name, _)| *name == field.name);
            let written = match (member, schema.default_of(kind, index)) {
                (Some((_, value)), _) => self.write(field.type_, value),
                (None, Some(default)) => self.write_default(field.type_, default),
                (None, None) => self
                    .write(field.type_, "null")
                    .map_err(|_| Mismatch::new("is missing, and has no default")),
            };
            written.map_err(|mismatch| mismatch.within(&field.name))?;
        }
        Ok(())
    }

    /// Writes an array or a map as one block, followed by the empty block.
    fn write_items(&mut self, kind: SchemaKey, json: &str) -> Result<(), Mismatch> {
        let children: Vec<_> = raw_json::children(json).collect();
        if !children.is_empty() {
            write_count(self.into, children.len());
        }
        for child in children {
            if child.quoted_name.is_some() {
                let name =
                    child.name().ok_or_else(|| Mismatch::new("has a name that is not valid Unicode"))?;
                write_bytes(self.into, name.as_bytes());
            }
            self.write(kind, child.value).map_err(|mismatch| mismatch.within("*"))?;
        }
        self.into.push(0);
        Ok(())
    }

    /// If the value does not fit, returns a description of what it is.
    fn write_scalar(&mut self, node: &SchemaNode, json: &str) -> Result<(), &'static str> {
        let logical = node.logical_type.as_ref().filter(|_| !self.is_default);
        match (&node.type_, json) {
            (RegularType::Null, "null") => {}
            (_, "null") => return Err("null"),
            (RegularType::Boolean, "true" | "false") => self.into.push(u8::from(json == "true")),
            (RegularType::Int, _) => {
                let number = i32::try_from(integer(json, logical)?);
                write_long(
                    self.into,
                    number.map_err(|_| "outside the range of a 32-bit signed integer")?.into(),
                );
            }
            (RegularType::Long, _) => write_long(self.into, integer(json, logical)?),
            (RegularType::Float, _) => self.into.extend(float(json, f32::is_finite)?.to_le_bytes()),
            (RegularType::Double, _) => self.into.extend(float(json, f64::is_finite)?.to_le_bytes()),
            (RegularType::String, _) => {
                let text = string(json)?;
                if matches!(logical, Some(LogicalType::Uuid)) && !is_uuid(&text) {
                    return Err("a string that is not a UUID");
                }
                write_bytes(self.into, text.as_bytes());
            }
            (RegularType::Enum(kind), _) => {
                let text = string(json)?;
                let index = kind.symbols.iter().position(|symbol| *symbol == text);
                write_count(self.into, index.ok_or("a string that is not one of the symbols")?);
            }
            (RegularType::Bytes, _) => match unscaled_decimal(json, logical)? {
                Some(unscaled) => write_decimal(self.into, unscaled),
                None => write_bytes(self.into, &bytes(json, self.is_default)?),
            },
            (RegularType::Fixed(fixed), _) => self.write_fixed(fixed.size, json, logical)?,
            _ => return Err(describe(json)),
        }
        Ok(())
    }

    fn write_fixed(
        &mut self,
        size: usize,
        json: &str,
        logical: Option<&LogicalType>,
    ) -> Result<(), &'static str> {
        if let Some(unscaled) = unscaled_decimal(json, logical)? {
            let length = decimal_length(unscaled);
            let padding = size.checked_sub(length).ok_or("a number with too many digits")?;
            self.into.extend(std::iter::repeat_n(if unscaled < 0 { 0xFF } else { 0 }, padding));
            self.into.extend_from_slice(&unscaled.to_be_bytes()[16 - length..]);
            return Ok(());
        }
        let bytes = bytes(json, self.is_default)?;
        if bytes.len() != size {
            return Err("a string with the wrong number of bytes");
        }
        self.into.extend(bytes);
        Ok(())
    }
}

fn string(json: &str) -> Result<Cow<'_, str>, &'static str> {
    if !json.starts_with('"') {
        return Err(describe(json));
    }
    raw_json::unquote(json).ok_or("not valid Unicode")
}

fn bytes(json: &str, is_default: bool) -> Result<Vec<u8>, &'static str> {
    let text = string(json)?;
    if is_default {
        return text
            .chars()
            .map(|byte| u8::try_from(byte).map_err(|_| "a string that is not bytes"))
            .collect();
    }
    STANDARD.decode(&*text).map_err(|_| "a string that is not base64")
}

/// Reads an integer. A date or a timestamp may also be a string.
fn integer(json: &str, logical: Option<&LogicalType>) -> Result<i64, &'static str> {
    let unit = logical.filter(|_| json.starts_with('"')).map_or("", LogicalType::as_str);
    let unit = unit.trim_start_matches("local-");
    let is_time = matches!(unit, "date" | "timestamp-millis" | "timestamp-micros" | "timestamp-nanos");
    match (Cell::parse(json, if is_time { ScalarType::Timestamp } else { ScalarType::Long })?, unit) {
        (Cell::Timestamp(micros), "date") if micros % MICROS_PER_DAY == 0 => Ok(micros / MICROS_PER_DAY),
        (Cell::Timestamp(_), "date") => Err("a string that has a time of day"),
        (Cell::Timestamp(micros), "timestamp-millis") => Ok(micros.div_euclid(1_000)),
        (Cell::Timestamp(micros), "timestamp-nanos") => micros.checked_mul(1_000).ok_or("out of range"),
        (Cell::Timestamp(number) | Cell::Long(number), _) => Ok(number),
        _ => Err(describe(json)),
    }
}

/// Reads a number, or one of the strings that stand for the values which JSON lacks.
fn float<F: std::str::FromStr + Copy>(json: &str, is_finite: fn(F) -> bool) -> Result<F, &'static str> {
    let is_special = matches!(json, r#""NaN""# | r#""Infinity""# | r#""-Infinity""#);
    let number =
        if is_special { json.trim_matches('"') } else { json }.parse().map_err(|_| describe(json))?;
    if is_special || is_finite(number) { Ok(number) } else { Err("out of range") }
}

/// Returns `None` if the type is not a decimal.
fn unscaled_decimal(json: &str, logical: Option<&LogicalType>) -> Result<Option<i128>, &'static str> {
    let Some(LogicalType::Decimal(decimal)) = logical else { return Ok(None) };
    let precision = u8::try_from(decimal.precision).expect("the schema was checked");
    let scale = u8::try_from(decimal.scale).expect("the schema was checked");
    match Cell::parse(json, ScalarType::Decimal { precision, scale })? {
        Cell::Decimal(number) => Ok(Some(number.unscaled)),
        _ => Err(describe(json)),
    }
}

fn is_uuid(text: &str) -> bool {
    text.split('-').map(str::len).eq([8, 4, 4, 4, 12])
        && text.bytes().all(|byte| byte == b'-' || byte.is_ascii_hexdigit())
}

fn type_name(node: &SchemaNode) -> &str {
    node.logical_type.as_ref().map(LogicalType::as_str).unwrap_or(match node.type_ {
        RegularType::Null => "null",
        RegularType::Boolean => "boolean",
        RegularType::Int => "int",
        RegularType::Long => "long",
        RegularType::Float => "float",
        RegularType::Double => "double",
        RegularType::Bytes => "bytes",
        RegularType::String => "string",
        RegularType::Array(_) => "array",
        RegularType::Map(_) => "map",
        RegularType::Union(_) => "union",
        RegularType::Record(_) => "record",
        RegularType::Enum(_) => "enum",
        RegularType::Fixed(_) => "fixed",
    })
}
