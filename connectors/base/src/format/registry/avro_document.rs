//! Encodes a JSON value with an Avro schema from `schema_file`.
//!
//! The value is ordinary JSON rather than Avro's JSON encoding: unions have no tags, decimals are numbers, and times may
//! be strings. Numbers are read from their text, so a decimal never passes through a float.

use std::borrow::Cow;
use std::collections::HashSet;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use serde_avro_fast::schema::{LogicalType, Record, RegularType, SchemaKey, SchemaNode};

use super::avro_numbers::{float, rounding, single};
use super::avro_schema::AvroSchema;
use super::{MAX_DEPTH, Mismatch};
use crate::format::avro_binary::{decimal_length, write_bytes, write_count, write_decimal, write_long};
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
    /// Whether a union is comparing its branches. Only then are `loss` and `claimed` kept up to date.
    is_choosing: bool,
    loss: Loss,
    /// The members that some branch has a place for, by the address of their text.
    claimed: HashSet<usize>,
}

/// What an encoding lacks of its value.
#[derive(Default)]
struct Loss {
    /// The members that are left out, by the address of their text. Nulls are counted in `changed` instead.
    dropped: Vec<usize>,
    /// Grows with each value that is rounded, cut or taken for another type.
    changed: usize,
}

impl Loss {
    fn rank(&self) -> (usize, usize) {
        (self.dropped.len(), self.changed)
    }
}

impl<'a> DocumentWriter<'a> {
    fn new(into: &'a mut Vec<u8>, schema: &'a AvroSchema, json: &str) -> Self {
        let retry_bytes_left = (json.len() + 1_024).saturating_mul(MAX_RETRIES);
        Self {
            into,
            schema,
            depth: 0,
            is_default: false,
            retry_bytes_left,
            is_choosing: false,
            loss: Loss::default(),
            claimed: HashSet::new(),
        }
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
        let was_choosing = std::mem::replace(&mut self.is_choosing, false);
        let written = self.write(kind, json);
        (self.is_default, self.is_choosing) = (was_default, was_choosing);
        written
    }

    fn write_union(&mut self, branches: &[SchemaKey], json: &str) -> Result<(), Mismatch> {
        let schema = self.schema;
        let candidates = branches.iter().copied().enumerate().filter(|(_, branch)| {
            matches!(schema.types[*branch].type_, RegularType::Null) == (json == "null")
        });
        if candidates.clone().count() == 1
            && let Some((index, only)) = candidates.clone().next()
        {
            write_count(self.into, index);
            return self.write(only, json);
        }
        let outer =
            (std::mem::replace(&mut self.is_choosing, !self.is_default), std::mem::take(&mut self.loss));
        let chosen = self.write_best_branch(candidates, json);
        (self.is_choosing, self.loss) = outer;
        let loss = chosen?;
        if self.is_choosing {
            self.loss.dropped.extend(loss.dropped);
            self.loss.changed += loss.changed;
        }
        Ok(())
    }

    /// Writes the branch that loses least, or the first of several such branches, and returns what it loses.
    ///
    /// A branch may leave out only members that no branch has a place for. With `Created {id}` and `Paid {id, note}`,
    /// a value with a note is never sent as `Created`, even if its note is of the wrong type for `Paid`.
    fn write_best_branch(
        &mut self,
        candidates: impl Iterator<Item = (usize, SchemaKey)>,
        json: &str,
    ) -> Result<Loss, Mismatch> {
        let (start, mut lossy) = (self.into.len(), Vec::new());
        for (index, branch) in candidates {
            write_count(self.into, index);
            let (written, loss) = (self.write(branch, json), std::mem::take(&mut self.loss));
            if written.is_ok() && loss.rank() == (0, 0) {
                return Ok(loss);
            }
            let encoded = self.into.split_off(start);
            lossy.extend(written.ok().map(|()| (loss, encoded)));
            self.retry_bytes_left = self.retry_bytes_left.saturating_sub(json.len());
            if self.retry_bytes_left == 0 {
                return Err(Mismatch::new("has too many possible readings in the unions of the schema"));
            }
        }
        if lossy.is_empty() {
            return Err(Mismatch::new("fits no type of its union"));
        }
        lossy.retain(|(loss, _)| !loss.dropped.iter().any(|member| self.claimed.contains(member)));
        let (loss, encoded) = lossy.into_iter().min_by_key(|(loss, _)| loss.rank()).ok_or_else(|| {
            Mismatch::new("fits a type of its union only without a field that another type of the union has")
        })?;
        self.into.extend(encoded);
        Ok(loss)
    }

    /// Members that the record does not have are left out. Of duplicates, the last one counts.
    fn write_record(&mut self, kind: SchemaKey, record: &Record, json: &str) -> Result<(), Mismatch> {
        let schema = self.schema;
        let members: Vec<_> =
            raw_json::children(json).filter_map(|child| Some((child.name()?, child.value))).collect();
        if self.is_choosing {
            for child in raw_json::children(json) {
                let has_field =
                    child.name().is_some_and(|name| record.fields.iter().any(|field| field.name == name));
                match (has_field, child.value) {
                    (true, value) => _ = self.claimed.insert(address(value)),
                    (false, "null") => self.loss.changed += 1,
                    (false, value) => self.loss.dropped.push(address(value)),
                }
            }
        }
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
        if self.is_choosing && json.starts_with('{') {
            self.claimed.extend(children.iter().map(|child| address(child.value)));
        }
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
            (RegularType::Long, _) => {
                write_long(self.into, integer(json, logical)?);
                self.note_change(|| usize::from(is_time_cut(json, logical)));
            }
            (RegularType::Float, _) => {
                let number = self.default_number(json).map_or_else(|| single(json), Ok)?;
                self.into.extend(number.to_le_bytes());
                self.note_change(|| rounding(json, number));
            }
            (RegularType::Double, _) => {
                let number: f64 = self.default_number(json).map_or_else(|| float(json), Ok)?;
                self.into.extend(number.to_le_bytes());
                self.note_change(|| rounding(json, number));
            }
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
                None => {
                    write_bytes(self.into, &bytes(json, self.is_default)?);
                    // Ordinary words are often valid base64, so a string suits them better.
                    self.note_change(|| 1);
                }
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
        self.note_change(|| 1);
        Ok(())
    }

    fn note_change(&mut self, amount: impl FnOnce() -> usize) {
        if self.is_choosing {
            self.loss.changed += amount();
        }
    }

    /// A default is the schema's own number, so it may be rounded.
    fn default_number<F: std::str::FromStr>(&self, json: &str) -> Option<F> {
        self.is_default.then(|| json.parse().ok())?
    }
}

/// Identifies a member within its document, which is never copied.
fn address(json: &str) -> usize {
    json.as_ptr().addr()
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
        (Cell::Timestamp(micros), "timestamp-nanos") => {
            let digits = fraction(json).bytes().chain(std::iter::repeat(b'0')).skip(6).take(3);
            let nanos = digits.fold(0, |sum, digit| sum * 10 + i128::from(digit - b'0'));
            i64::try_from(i128::from(micros) * 1_000 + nanos).map_err(|_| "out of range")
        }
        (Cell::Timestamp(number) | Cell::Long(number), _) => Ok(number),
        _ => Err(describe(json)),
    }
}

/// Returns the digits after the decimal point of a time.
fn fraction(json: &str) -> &str {
    let rest = json.split_once('.').map_or("", |(_, rest)| rest);
    &rest[..rest.bytes().take_while(u8::is_ascii_digit).count()]
}

/// Returns whether a time is more precise than its type.
fn is_time_cut(json: &str, logical: Option<&LogicalType>) -> bool {
    let kept = match logical.and_then(|logical| logical.as_str().rsplit('-').next()) {
        Some("millis") => 3,
        Some("micros") => 6,
        _ => 9,
    };
    fraction(json).trim_end_matches('0').len() > kept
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
