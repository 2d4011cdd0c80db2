//! Finds the differences that a consumer would see between a topic's last messages and those of an [`EventEncoder`].
//!
//! The rows are compared even if their envelope or encoding differs, so that no difference hides a forgotten column. Fields
//! that later releases of Debezium have added to the envelope do not count, and neither do the headers of a tracing library.
//! A difference never shows a value or a default.

use serde_json::{Value, json};

use super::expansion::expanded;
use super::fields::EventField;
use super::frame::{Frame, payload_difference, schema_difference, schema_id};
use super::outbox::MessagePart;
use super::value_type::ValueType;
use super::{EventEncoder, MessageShape};
use crate::format::raw_json;

/// The headers that carry the context of a trace, in the formats of W3C, Zipkin, Jaeger, OpenTracing and several vendors.
/// A name that ends with a hyphen stands for all that start with it.
const TRACE_HEADERS: &str = "\
    traceparent tracestate baggage b3 x-b3- uber-trace-id uberctx- ot-tracer- ot-baggage- x-amzn-trace-id \
    x-cloud-trace-context x-datadog- dd-pathway- elasticapmtraceparent newrelic sentry-trace sw8 sw8-";

/// What a topic's last messages show.
#[derive(Debug, Default)]
pub struct ExistingValues {
    /// The last value with a whole row, or else the last delete.
    pub value: Option<Vec<u8>>,
    /// The names of that message's headers.
    pub header_names: Vec<String>,
    /// The registry's text for that value's schema, if it is Avro.
    pub avro_schema: Option<String>,
    has_tombstones: bool,
    has_json_nulls: bool,
    has_deletes: bool,
}

/// How much a value shows of its table.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ValueContent {
    /// Nothing, because it is a tombstone or JSON's null.
    Null,
    /// The names of the columns, but often only nulls and zeros in them.
    Delete,
    /// A whole row.
    Row,
}

impl ExistingValues {
    /// Notes what a message says about deletes.
    pub fn note(&mut self, value: Option<&[u8]>) -> ValueContent {
        let payload = value.and_then(raw_json::validate).map(payload_of);
        let is_delete = payload.map_or_else(|| value.is_some_and(is_avro_delete), is_json_delete);
        self.has_tombstones |= value.is_none();
        self.has_json_nulls |= payload == Some("null");
        self.has_deletes |= is_delete;
        match (value, payload) {
            (None, _) | (_, Some("null")) => ValueContent::Null,
            _ if is_delete => ValueContent::Delete,
            _ => ValueContent::Row,
        }
    }

    /// Returns the names of the last value's trace headers, which the comparison ignores.
    pub fn trace_headers(&self) -> Vec<&str> {
        self.header_names.iter().map(String::as_str).filter(|name| is_trace_header(name)).collect()
    }

    /// Returns whether a message has shown how deletes are sent.
    pub fn knows_deletes(&self) -> bool {
        self.has_tombstones || self.has_json_nulls || self.has_deletes
    }
}

/// One way in which the next messages would differ.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct MessageDifference {
    /// A clause about the topic's last value.
    pub text: String,
    /// Whether the sink would send data that the topic has not had.
    pub reveals_data: bool,
}

#[derive(Default)]
struct Differences(Vec<MessageDifference>);

impl EventEncoder {
    /// Says how the key of an existing message differs in form from this encoder's. The message must not be a truncation.
    pub fn key_difference(&self, key: Option<&[u8]>) -> Option<String> {
        if let MessageShape::Outbox(outbox) = &self.shape {
            return outbox_difference(&outbox.key, &self.key, key?);
        }
        match (key, self.key_fields.is_empty()) {
            (None, true) => None,
            (None, false) => Some(format!("it is null, but the sink sends the columns {:?}", self.table.key)),
            (Some(_), true) => Some("it is not null, but the table has no key".to_owned()),
            (Some(key), false) => self.key.difference(key),
        }
    }

    /// Lists how existing messages differ from this encoder's, apart from their keys.
    pub fn value_differences(&self, existing: &ExistingValues) -> Vec<MessageDifference> {
        let mut found = Differences::default();
        if let Some(value) = &existing.value {
            match &self.shape {
                MessageShape::Outbox(outbox) => {
                    found.add(outbox_difference(&outbox.value, &self.value, value))
                }
                _ => found.compare_values(&self.value, &self.fields, value, existing.avro_schema.as_deref()),
            }
            let new: Vec<_> = self.outbox_headers().map(|(name, _)| name.to_owned()).collect();
            // An outbox can fill a trace header from a column, and then reveals nothing if the topic has it already.
            let old = existing.header_names.iter().filter(|name| {
                !name.starts_with("__debezium.") && (!is_trace_header(name) || new.contains(name))
            });
            found.compare_names("header", &Vec::from_iter(old.cloned()), &new);
        }
        if matches!(self.shape, MessageShape::Outbox(_)) {
            return found.0;
        }
        let sends_json_nulls = self.json_null().is_some();
        let sends_tombstones = self.messages_of_delete().1 && !sends_json_nulls;
        // An unwrapped row in Avro can end like a delete by chance.
        let has_deletes = existing.has_deletes
            && (!self.value.is_avro() || matches!(self.shape, MessageShape::Envelope { .. }));
        let difference = match (existing.has_tombstones, existing.has_json_nulls) {
            (true, _) if sends_json_nulls => "its deletes are tombstones, but the sink has unwrap.json_null",
            (true, _) if !sends_tombstones => "its deletes have tombstones, but the sink sends none",
            (false, true) if !sends_json_nulls => {
                "its deletes are JSON's null, so the sink needs unwrap.json_null"
            }
            (false, _) if has_deletes && sends_tombstones => {
                "its deletes have no tombstones, but the sink sends them"
            }
            _ => return found.0,
        };
        found.add(difference.to_owned());
        found.0
    }
}

fn is_trace_header(name: &str) -> bool {
    let name = name.to_ascii_lowercase();
    TRACE_HEADERS.split(' ').any(|known| name == known || known.ends_with('-') && name.starts_with(known))
}

fn is_avro_delete(value: &[u8]) -> bool {
    // Only times follow `op`, and their bytes never look like a string of one letter.
    let is_operation = |bytes: &&[u8]| matches!(bytes, [2, b'c' | b'r' | b'u' | b'd' | b't', 2]);
    schema_id(value).is_some()
        && value.windows(3).rev().take(32).find(is_operation).is_some_and(|bytes| bytes[1] == b'd')
}

fn is_json_delete(payload: &str) -> bool {
    is_envelope(payload) && member(payload, "op") == Some(r#""d""#)
        || member(payload, "__deleted") == Some(r#""true""#)
}

impl Differences {
    fn add(&mut self, text: impl Into<Option<String>>) {
        self.0.extend(text.into().map(|text| MessageDifference { text, reveals_data: false }));
    }

    fn add_revealing(&mut self, text: String) {
        self.0.push(MessageDifference { text, reveals_data: true });
    }

    fn compare_values(&mut self, frame: &Frame, fields: &[EventField], value: &[u8], avro: Option<&str>) {
        let parse = |text: &str| serde_json::from_str::<Value>(text).unwrap_or_default();
        if frame.is_avro() && value.starts_with(&frame.start) {
            return;
        }
        if let Some(avro) = avro.filter(|_| frame.is_avro()) {
            let own = frame.schema.to_avro("", &mut Vec::new());
            return self.compare_schemas(&from_avro(&parse(avro)), &from_avro(&parse(&own)));
        }
        self.add(frame.form_difference(value));
        let Some(json) = raw_json::validate(value).filter(|json| json.starts_with('{')) else {
            return self
                .add_revealing("its columns cannot be compared, so the sink may send others".to_owned());
        };
        let (payload, own) = (payload_of(json), parse(&frame.schema.to_json(None)));
        if is_envelope(payload) && member(payload, "transaction").is_some_and(|block| block != "null") {
            self.add("it has transaction metadata, which the sink does not send".to_owned());
        }
        match member(json, "schema").filter(|_| payload != json) {
            Some(schema) => self.compare_schemas(&parse(schema), &own),
            None => self.compare_payload(payload, frame, &own, fields),
        }
    }

    /// Compares two schemas in the form of Kafka's JSON converter.
    fn compare_schemas(&mut self, old: &Value, new: &Value) {
        let [old_envelope, new_envelope] = [old, new].map(|schema| {
            let source = field(schema, "source").filter(|_| field(schema, "before").is_some());
            source.map(|source| [field_names(schema), field_names(source)])
        });
        let [old_row, new_row] = [(old, &old_envelope), (new, &new_envelope)]
            .map(|(schema, envelope)| envelope.as_ref().and(field(schema, "before")).unwrap_or(schema));
        self.compare_envelopes(old_envelope, new_envelope);
        if old_row["name"] != new_row["name"] {
            self.add(format!(
                "its schema is named {}, but the sink sends {}",
                old_row["name"], new_row["name"]
            ));
        }
        let names = field_names(new_row);
        self.compare_names("field", &field_names(old_row), &names);
        for name in names {
            let Some((old, new)) = field(old_row, &name).zip(field(new_row, &name)) else { continue };
            if old["parameters"]["masked"].is_string() && new["parameters"]["masked"].is_null() {
                self.add_revealing(unmasked(&name));
            } else {
                self.add(schema_difference(old, new, &format!(".{name}")));
            }
        }
    }

    /// Compares JSON without a schema, in which a null says nothing about its field.
    fn compare_payload(&mut self, payload: &str, frame: &Frame, own: &Value, fields: &[EventField]) {
        let source = member(payload, "source").filter(|_| is_envelope(payload));
        let own_source = field(own, "source").filter(|_| field(own, "before").is_some());
        self.compare_envelopes(
            source.map(|source| [member_names(payload), member_names(source)]),
            own_source.map(|source| [field_names(own), field_names(source)]),
        );
        let mut rows = ["after", "before"].into_iter().filter_map(|name| member(payload, name));
        let row = if source.is_some() { rows.find(|row| row.starts_with('{')) } else { Some(payload) };
        let Some(row) = row else { return };
        let own_row = if own_source.is_some() { &frame.schema.fields[0].1 } else { &frame.schema };
        let names: Vec<_> = own_row.fields.iter().map(|(name, _)| name.clone()).collect();
        self.compare_names("field", &member_names(row), &names);
        for own in fields {
            let Some(value) = member(row, &own.name).filter(|value| *value != "null") else { continue };
            let text = value.strip_prefix('"').and_then(|text| text.strip_suffix('"'));
            let is_mask = text.is_some_and(|text| !text.is_empty() && text.bytes().all(|byte| byte == b'*'));
            if is_mask && !own.is_masked() {
                self.add_revealing(unmasked(&own.name));
            } else if own.is_masked() && text != Some("***") {
                self.add(format!("its field {:?} is not ***, which the sink sends", own.name));
            } else if let Some(setting) = mismatched_setting(&own.kind, value.trim_matches('"')) {
                self.add(format!("its field {:?} was written with another value of {setting}", own.name));
            } else {
                self.add(payload_difference(value, &own.schema, &format!(".{}", own.name)));
            }
        }
    }

    /// Compares the names of the fields in two envelopes and in their `source`.
    fn compare_envelopes(&mut self, old: Option<[Vec<String>; 2]>, new: Option<[Vec<String>; 2]>) {
        match (old, new) {
            (Some(old), Some(new)) => {
                let pairs = old.iter().zip(&new);
                let lost: Vec<_> =
                    pairs.flat_map(|(old, new)| old.iter().filter(|name| !new.contains(name))).collect();
                if !lost.is_empty() {
                    self.add(format!("its envelope has the fields {lost:?}, which the sink does not send"));
                }
            }
            (Some(_), None) => self.add("it has an envelope, but the sink has unwrap".to_owned()),
            (None, Some(_)) => self.add("it has no envelope, so the sink needs unwrap".to_owned()),
            (None, None) => {}
        }
    }

    /// Compares the names of fields or headers. Their order differs between releases, and consumers do not depend on it.
    fn compare_names(&mut self, kind: &str, old: &[String], new: &[String]) {
        for name in new.iter().filter(|name| !old.contains(name)) {
            self.add_revealing(format!("it lacks the {kind} {name:?}, which the sink would reveal"));
        }
        for name in old.iter().filter(|name| !new.contains(name)) {
            self.add(format!("it has the {kind} {name:?}, which the sink does not send"));
        }
    }
}

fn unmasked(name: &str) -> String {
    format!("its field {name:?} is masked, but mask_fields does not list it")
}

/// Returns the setting that must have been different for `value`, although its JSON type may be right.
fn mismatched_setting(kind: &ValueType, value: &str) -> Option<&'static str> {
    let number = value.parse::<i64>().unwrap_or_default();
    match (kind, kind.schema().name.as_deref()) {
        (ValueType::DecimalText { .. }, _) => {
            let is_decimal = value.parse::<f64>().is_ok() || value.ends_with("_INFINITY");
            (!is_decimal).then_some("decimals")
        }
        // These are the years 2001 to 2096 in milliseconds, but a few weeks of 1970 in microseconds.
        (_, Some("io.debezium.time.MicroTimestamp")) => {
            (1_000_000_000_000..4_000_000_000_000).contains(&number).then_some("times")
        }
        // These are the same years in microseconds.
        (ValueType::ConnectTime(_), _) => {
            (1_000_000_000_000_000..4_000_000_000_000_000).contains(&number).then_some("times")
        }
        _ => None,
    }
}

/// Compares the key or the value of an outbox's message.
fn outbox_difference(part: &MessagePart, frame: &Frame, existing: &[u8]) -> Option<String> {
    let json = raw_json::validate(existing);
    if part.is_plain_text {
        let is_encoded = json.is_some_and(|json| json.starts_with('"') || payload_of(json) != json);
        return (is_encoded || schema_id(existing).is_some())
            .then(|| "it is JSON or Avro from a converter, but the sink sends plain text".to_owned());
    }
    match json.map(payload_of).filter(|_| part.expanded_as.is_some()) {
        Some(payload) if payload.starts_with('{') => frame.form_difference(existing),
        Some(payload)
            if payload.starts_with('"')
                && raw_json::unquote(payload).is_some_and(|text| expanded("", &text).is_some()) =>
        {
            Some("it is a string, but the sink has outbox.expand_json".to_owned())
        }
        _ => frame.difference(existing),
    }
}

fn member<'a>(json: &'a str, name: &str) -> Option<&'a str> {
    raw_json::children(json)
        .find(|child| child.name().is_some_and(|own| own == name))
        .map(|child| child.value)
}

fn member_names(json: &str) -> Vec<String> {
    raw_json::children(json).filter_map(|child| Some(child.name()?.into_owned())).collect()
}

/// Returns a message without the schema that surrounds it, if it has one.
fn payload_of(json: &str) -> &str {
    let has_schema = member(json, "schema").is_some_and(|schema| member(schema, "optional").is_some());
    member(json, "payload").filter(|_| has_schema).unwrap_or(json)
}

fn is_envelope(payload: &str) -> bool {
    member(payload, "op").is_some() && member(payload, "source").is_some_and(|source| source.starts_with('{'))
}

fn field<'a>(schema: &'a Value, name: &str) -> Option<&'a Value> {
    schema["fields"].as_array()?.iter().find(|field| field["field"] == name)
}

fn field_names(schema: &Value) -> Vec<String> {
    let fields = schema["fields"].as_array().into_iter().flatten();
    fields.filter_map(|field| Some(field["field"].as_str()?.to_owned())).collect()
}

/// Converts an Avro schema to the form of Kafka's JSON converter, but keeps Avro's names of types.
fn from_avro(avro: &Value) -> Value {
    match avro {
        Value::Array(branches) => {
            let mut schema = branches.iter().find(|branch| *branch != "null").map_or(json!({}), from_avro);
            schema["optional"] = true.into();
            schema
        }
        Value::Object(_) => {
            let fields = avro["fields"].as_array().map(|fields| {
                let convert = |field: &Value| {
                    let mut schema = from_avro(&field["type"]);
                    schema["field"] = field["name"].clone();
                    schema
                };
                fields.iter().map(convert).collect::<Value>()
            });
            json!({
                "type": avro.get("connect.type").unwrap_or(&avro["type"]),
                "optional": false,
                "name": avro["connect.name"],
                "parameters": avro["connect.parameters"],
                "default": avro["connect.default"],
                "items": avro.get("items").map(from_avro),
                "fields": fields,
            })
        }
        name => json!({"type": name, "optional": false}),
    }
}
