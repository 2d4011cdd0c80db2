//! Tests the bytes of both formats. `scripts/registry` gives them to Confluent's deserializers.

use std::sync::Arc;

use proptest::{prop_assert_eq, proptest};
use serde_json::{Value, json};
use tidewire_core::error::SinkErrorKind;
use tidewire_core::record::Kind;
use tidewire_core::tree::Change;

use super::MessageSchema;
use crate::format::avro_binary;
use crate::format::tests::{View, change, identity};
use crate::format::{Encoder, FormatName, FormatSettings, Message};

fn settings(format: FormatName, columns: Value) -> FormatSettings {
    FormatSettings { columns: serde_json::from_value(columns).unwrap(), ..FormatSettings::new(format) }
}

fn encoder(schema: MessageSchema, settings: &FormatSettings) -> Encoder {
    Encoder::with(schema.into_format(258), Arc::new(View)).with_settings(settings).with_tombstones()
}

/// Returns the data after the schema ID, or the error message.
fn encode(encoder: &mut Encoder, value: &str) -> Result<Vec<u8>, String> {
    let mut message = Message::default();
    encoder.begin(&Change { value: value.to_owned().into(), ..change(Kind::Set, b"k", b"") });
    encoder.next(&mut message).map_err(|error| {
        assert_eq!(error.kind(), SinkErrorKind::Record);
        assert!(!error.to_string().contains("secret"), "{error}");
        error.to_string()
    })?;
    Ok(message.value().unwrap().strip_prefix(&[0, 0, 0, 1, 2]).unwrap().to_vec())
}

fn document(format: FormatName, schema: &Value, value: &str) -> Result<Vec<u8>, String> {
    let schema = MessageSchema::parse(format, &schema.to_string())?;
    encode(&mut encoder(schema, &FormatSettings::new(format)), value)
}

fn record(fields: &Value) -> Value {
    json!({"type": "record", "name": "Order", "fields": fields})
}

fn decimal(precision: u8, scale: u8) -> Value {
    json!({"type": "bytes", "logicalType": "decimal", "precision": precision, "scale": scale})
}

#[test]
fn another_library_reads_an_avro_row() {
    let columns = json!({
        "id": "long", "rate": "decimal", "weight": "double", "paid": "boolean", "at": "timestamp", "extra": "json",
        "/items/*/sku as skus": "array<string>", "none": "array<long>", "missing": "string", "card": "string",
    });
    let settings =
        FormatSettings { mask_fields: vec!["/card".into()], ..settings(FormatName::Avro, columns) };
    let schema = MessageSchema::of_columns(&settings, "eu-west.2024..orders");
    assert!(schema.text.contains(r#""namespace":"eu_west._2024._.orders""#), "{}", schema.text);
    let parsed: serde_avro_fast::Schema = schema.text.parse().unwrap();
    let value = r#"{"id": -9223372036854775808, "rate": 0.190, "weight": 0.1, "paid": true, "card": "secret",
        "at": "1970-01-01T00:00:01.000002Z", "extra": {"a": 1.10}, "items": [{"sku": "größe"}, {}], "none": []}"#;
    let data = encode(&mut encoder(schema, &settings), value).unwrap();
    let expected = json!({
        "key": "k", "id": i64::MIN, "rate": "0.190", "weight": 0.1, "paid": true, "at": 1_000_002, "card": "***",
        "extra": r#"{"a":1.10}"#, "skus": ["größe", null], "none": [], "missing": null,
    });
    let mut found: Value = serde_avro_fast::from_datum_slice(&data, &parsed).unwrap();
    found["extra"] = found["extra"].as_str().unwrap().replace(' ', "").into();
    assert_eq!(found, expected);
}

#[test]
fn a_json_row_conforms_to_its_schema() {
    let columns =
        json!({"total": "decimal(22,2)", "at": "timestamp", "tags": "array<string>", "extra": "json"});
    let settings = settings(FormatName::JsonSchema, columns);
    let schema = MessageSchema::of_columns(&settings, "orders");
    let text: Value = serde_json::from_str(&schema.text).unwrap();
    let value = r#"{"total": "12345678901234567890.1", "at": 1000, "tags": ["a", null], "other": 1}"#;
    let row = String::from_utf8(encode(&mut encoder(schema, &settings), value).unwrap()).unwrap();
    assert_eq!(
        row,
        r#"{"key":"k","at":"1970-01-01T00:00:01.000Z","extra":null,"tags":["a",null],"total":12345678901234567890.10}"#
    );
    assert_eq!(document(FormatName::JsonSchema, &text, &row), Ok(row.into_bytes()));
}

#[test]
fn deletes_are_tombstones_and_a_binary_key_is_null() {
    for (format, row) in
        [(FormatName::Avro, &b"\0\0"[..]), (FormatName::JsonSchema, br#"{"key":null,"id":null}"#)]
    {
        let settings = settings(format, json!({"id": "long"}));
        let mut encoder = encoder(MessageSchema::of_columns(&settings, "t"), &settings);
        let (mut message, mut found) = (Message::default(), Vec::new());
        let changes = [
            change(Kind::Delete, b"a", b""),
            change(Kind::DeleteRange, b"a", b""),
            change(Kind::Set, b"\xFF", b"{}"),
        ];
        for change in changes {
            encoder.begin(&change);
            while encoder.next(&mut message).unwrap() {
                found.push((message.key().unwrap()[0], message.value().map(|value| value[5..].to_vec())));
            }
        }
        assert_eq!(found, [(b'a', None), (b'b', None), (b'c', None), (0xFF, Some(row.to_vec()))]);
    }
}

#[test]
fn without_a_registry_nothing_is_encoded() {
    let settings = settings(FormatName::Avro, json!({"id": "long"}));
    assert!(settings.problems()[0].1.contains("only in a Kafka sink"));
    let mut encoder = Encoder::new(&settings, &identity(), Arc::new(View));
    encoder.begin(&change(Kind::Set, b"k", b"{}"));
    assert_eq!(encoder.next(&mut Message::default()).unwrap_err().kind(), SinkErrorKind::Config);
}

proptest! {
    #[test]
    fn a_decimal_keeps_its_sign_in_the_fewest_bytes(number: i128, shift in 0..128_u32) {
        let (number, mut data) = (number >> shift, Vec::new());
        avro_binary::write_decimal(&mut data, number);
        let read = |bytes: &[u8]| {
            let sign = i128::from(bytes[0].cast_signed() >> 7);
            bytes.iter().fold(sign, |sum, byte| (sum << 8) | i128::from(*byte))
        };
        prop_assert_eq!((usize::from(data[0]) / 2, read(&data[1..])), (data.len() - 1, number));
        prop_assert_eq!(data.len() > 2 && read(&data[2..]) == number, false);
    }
}

#[test]
fn each_avro_type_has_the_bytes_of_the_specification() {
    let logical = |kind: &str, name: &str| json!({"type": kind, "logicalType": name});
    let fixed = json!({"type": "fixed", "name": "F", "size": 3, "logicalType": "decimal", "precision": 6});
    let inner =
        json!({"type": "record", "name": "Inner", "fields": [{"name": "n", "type": "int", "default": 3}]});
    let defaults = record(&json!([
        {"name": "inner", "type": {"type": "array", "items": inner}, "default": [{}]},
        {"name": "price", "type": decimal(4, 2), "default": "\u{0}\u{ff}"},
        {"name": "note", "type": ["string", "null"]},
        {"name": "id", "type": "long", "default": 1},
    ]));
    let cases: [(Value, &str, &[u8]); 18] = [
        (json!("long"), "-64", b"\x7F"),
        (json!("int"), " 64 ", b"\x80\x01"),
        (json!("float"), "1.5", b"\0\0\xC0\x3F"),
        (json!("double"), r#""-Infinity""#, b"\0\0\0\0\0\0\xF0\xFF"),
        (json!("string"), r#""\u00e9""#, b"\x04\xC3\xA9"),
        (json!("bytes"), r#""AP8=""#, b"\x04\0\xFF"),
        (decimal(4, 2), "1.28", b"\x04\0\x80"),
        (decimal(4, 2), r#""-1.28""#, b"\x02\x80"),
        (decimal(38, 0), "1e37", b"\x20\x07\x85\xEE\x10\xD5\xDA\x46\xD9\x00\xF4\x36\xA0\0\0\0\0"),
        (fixed, "-2", b"\xFF\xFF\xFE"),
        (logical("int", "date"), r#""1969-12-31""#, b"\x01"),
        (logical("long", "timestamp-millis"), r#""1970-01-01T01:00:00.0029+01:00""#, b"\x04"),
        (logical("long", "local-timestamp-micros"), "2", b"\x04"),
        (json!({"type": "enum", "name": "E", "symbols": ["a", "b"]}), r#""b""#, b"\x02"),
        (json!({"type": "map", "values": "boolean"}), r#"{"a": true}"#, b"\x02\x02a\x01\0"),
        (json!(["null", "int", "long"]), "4294967296", b"\x04\x80\x80\x80\x80\x20"),
        (defaults.clone(), "{}", b"\x02\x06\0\x04\0\xFF\x02\x02"),
        (defaults, r#"{"id": 0, "inner": [], "other": 1, "price": 0, "id": 2}"#, b"\0\x02\0\x02\x04"),
    ];
    for (schema, value, expected) in cases {
        assert_eq!(document(FormatName::Avro, &schema, value).as_deref(), Ok(expected), "{schema} {value}");
    }
}

#[test]
fn avro_mismatches_name_the_field_and_never_quote_the_value() {
    let order = record(&json!([
        {"name": "id", "type": "int"},
        {"name": "prices", "type": ["null", {"type": "map", "values": decimal(4, 2)}]},
    ]));
    let enumeration = json!({"type": "enum", "name": "E", "symbols": ["a"]});
    let bad_default = record(&json!([{"name": "id", "type": "int", "default": "1"}]));
    for (schema, value, expected) in [
        (&order, "secret", "it is not JSON"),
        (&order, "[]", "it is an array, but its type is record"),
        (&order, "{}", r#"field "/id" is missing"#),
        (&order, r#"{"id": null}"#, r#"field "/id" is null, but its type is int"#),
        (&order, r#"{"id": 2147483648}"#, "32-bit"),
        (
            &order,
            r#"{"id": 1, "prices": {"secret": 0.001}}"#,
            r#""/prices/*" is a number with too many digits"#,
        ),
        (&enumeration, r#""secret""#, "not one of the symbols"),
        (&json!(["int", "boolean"]), r#""secret""#, "fits no type of its union"),
        (&json!("float"), "1e39", "out of range"),
        (&json!("bytes"), r#""secret!""#, "not base64"),
        (&json!({"type": "string", "logicalType": "uuid"}), r#""secret""#, "not a UUID"),
        (&json!({"type": "int", "logicalType": "date"}), r#""2026-01-02T03:04:05Z""#, "time of day"),
        (&json!("Unknown"), "1", "not a usable Avro schema"),
        (&json!(12345), "1", "must be an object"),
        (&decimal(39, 0), "1", "a precision of 1 to 38"),
        (&bad_default, "{}", r#"the default of "id" is a string"#),
    ] {
        let error = document(FormatName::Avro, schema, value).unwrap_err();
        assert!(error.contains(expected), "{value}: {error}");
    }
}

#[test]
fn recursive_schemas_take_bounded_time_and_stack() {
    let second = json!({"type": "record", "name": "B", "fields": [{"name": "next", "type": ["Order", "B"]}]});
    let avro = record(&json!([{"name": "next", "type": ["null", "Order", second]}]));
    let branch = json!({"type": "object", "properties": {"next": {"$ref": "#"}}});
    let json_schema = json!({"anyOf": [branch, branch]});
    for depth in [50, 10_000] {
        let value = format!("{}1{}", r#"{"next":"#.repeat(depth), "}".repeat(depth));
        let value = if depth > 50 { value.replace(r#"{"next":1}"#, "{}") } else { value };
        assert!(document(FormatName::JsonSchema, &json_schema, &value).is_err());
        if depth == 50 {
            assert!(document(FormatName::Avro, &avro, &value).is_err());
        } else {
            let list = record(&json!([{"name": "next", "type": ["null", "Order"]}]));
            assert!(document(FormatName::Avro, &list, &value).unwrap_err().contains("nested too deeply"));
        }
    }
    assert!(document(FormatName::JsonSchema, &json!({"$ref": "#"}), "1").is_err());
}

#[test]
fn json_documents_are_checked_and_sent_unchanged() {
    let schema = json!({
        "type": "object", "required": ["id"], "additionalProperties": false,
        "definitions": {"tag": {"type": ["string", "null"], "maxLength": 3, "pattern": "^[a-zé]*$"}},
        "properties": {
            "id": {"type": "integer", "minimum": 1},
            "tags": {"type": "array", "items": {"$ref": "#/definitions/tag"}},
            "state": {"oneOf": [{"enum": ["new", 2]}, {"const": null}]},
            "free": {"patternProperties": {"^x": true}, "additionalProperties": false},
        },
    });
    for (value, expected) in [
        (r#"{"id": 1.0, "tags": ["ééé", null], "state": 2.0, "free": {"x": 0.10}}"#, ""),
        ("secret", "it is not JSON"),
        ("{}", r#"field "/id" is missing"#),
        (r#"{"id": 1.5}"#, r#"field "/id" is not of type "integer""#),
        (r#"{"id": 0}"#, "violates minimum = 1"),
        (r#"{"id": 1, "secret": 1}"#, r#"field "/*" is not allowed"#),
        (r#"{"id": 1, "tags": ["secret"]}"#, r#"field "/tags/*" violates maxLength = 3"#),
        (r#"{"id": 1, "state": "secret"}"#, "fits no alternative of oneOf"),
    ] {
        match document(FormatName::JsonSchema, &schema, value) {
            Ok(data) => assert_eq!((&data[..], expected), (value.as_bytes(), "")),
            Err(error) => assert!(!expected.is_empty() && error.contains(expected), "{value}: {error}"),
        }
    }
}

fn validate(schema: &Value, value: &str) -> Result<Vec<u8>, String> {
    document(FormatName::JsonSchema, schema, value)
}

#[test]
fn violations_beyond_the_structure_are_rejected() {
    let branch = json!({"items": {"$ref": "#"}, "pattern": "^a"});
    let deep = format!("{}\"secret\"{}", "[".repeat(120), "]".repeat(120));
    let draft = "https://json-schema.org/draft/2020-12/schema";
    for (schema, value, expected) in [
        (
            json!({"additionalProperties": {"pattern": "^a"}}),
            r#"{"secret":"secret"}"#,
            r#""/*" violates pattern"#,
        ),
        (json!({"exclusiveMinimum": 1}), "1", "violates exclusiveMinimum"),
        (json!({"oneOf": [{"type": "number"}, {"minimum": 0}]}), "1", "violates oneOf"),
        (json!({"if": true, "then": {"required": ["id"]}}), "{}", r#""/id" is missing"#),
        (json!({"$schema": draft, "prefixItems": [{"type": "null"}], "items": false}), "[1]", "not of type"),
        (json!({"anyOf": [branch, branch]}), deep.as_str(), "is invalid"),
        (json!({"$ref": "other.json"}), "1", "no other document"),
        (json!({"required": true}), "{}", "must be valid"),
    ] {
        let error = validate(&schema, value).unwrap_err();
        assert!(error.contains(expected), "{schema}: {error}");
    }
    assert!(validate(&branch, r#"["a"]"#).is_ok());
}

#[test]
fn a_pattern_can_look_around() {
    let schema = json!({"pattern": "^(?!test-).*(?<!-old)$"});
    assert!(validate(&schema, r#""order-17""#).is_ok());
    for value in [r#""test-17""#, r#""order-old""#] {
        assert!(validate(&schema, value).unwrap_err().contains("violates pattern"), "{value}");
    }
}

#[test]
fn the_deadline_of_a_collection_is_a_tombstone_with_a_schema_file() {
    use tidewire_core::tree::{MergedChange, ValueType};

    let format = FormatName::JsonSchema;
    let schema = MessageSchema::parse(format, r#"{"type": "object"}"#).unwrap();
    let (mut encoder, mut message) = (encoder(schema, &FormatSettings::new(format)), Message::default());
    let merged = Some(Box::new(MergedChange::new(ValueType::Map, "cart".into(), None)));
    encoder.begin(&Change { merged, ..change(Kind::Set, b"cart", b"3") });
    assert!(encoder.next(&mut message).unwrap());
    assert_eq!((message.key(), message.value()), (Some(&b"cart"[..]), None));
}

fn named(name: &str, fields: &[(&str, Value)]) -> Value {
    let fields: Vec<_> = fields.iter().map(|(name, kind)| json!({"name": name, "type": kind})).collect();
    json!({"type": "record", "name": name, "fields": fields})
}

#[test]
fn a_union_takes_the_branch_that_loses_least_in_either_order() {
    let (id, note) = (("id", json!("long")), ("note", json!(["null", "string"])));
    let (created, paid) = (named("Created", std::slice::from_ref(&id)), named("Paid", &[id, note]));
    let wrap =
        |name, inner: &Value| named(name, &[("events", json!({"type": "array", "items": ["null", inner]}))]);
    let time = |unit| json!({"type": "long", "logicalType": format!("timestamp-{unit}")});
    let (float, double, long, string) = (json!("float"), json!("double"), json!("long"), json!("string"));
    for (worse, better, value) in [
        (&created, &paid, r#"{"id": 1, "note": "n"}"#),
        (&created, &paid, r#"{"id": 1, "note": null}"#),
        (&created, &paid, r#"{"id": 1, "note": "n", "unknown": 1}"#),
        (&created, &json!({"type": "map", "values": "long"}), r#"{"id": 1, "other": 2}"#),
        (&wrap("A", &created), &wrap("B", &paid), r#"{"events": [{"id": 1}, {"id": 1, "note": "n"}]}"#),
        (&named("A", &[("n", float.clone())]), &named("B", &[("n", double.clone())]), r#"{"n": 0.1}"#),
        (&float, &double, "0.1"),
        (&float, &double, "0.12345678901234567890123"),
        (&float, &double, "1e-60"),
        (&float, &long, "16777217"),
        (&double, &long, "9007199254740993"),
        (&double, &long, "1234567890123456800"),
        (&double, &decimal(30, 20), "0.12345678901234567891"),
        (&double, &string, r#""Infinity""#),
        (&json!("bytes"), &string, r#""word""#),
        (&time("millis"), &string, r#""2026-01-02T03:04:05.1234Z""#),
    ] {
        let alone = document(FormatName::Avro, better, value).unwrap();
        for (union, index) in [(json!([worse, better]), 2), (json!([better, worse]), 0)] {
            let expected = [&[index][..], &alone].concat();
            assert_eq!(document(FormatName::Avro, &union, value), Ok(expected), "{union} {value}");
        }
    }
    for (union, value) in
        [(json!([created, paid]), r#"{"id": 1, "unknown": 1}"#), (json!([float, double]), "1.5")]
    {
        assert_eq!(document(FormatName::Avro, &union, value).unwrap()[0], 0, "the first of equal branches");
    }
}

#[test]
fn a_value_is_rejected_rather_than_sent_without_a_field_of_another_branch() {
    let with = |name, field| named(name, &[("id", json!("long")), (field, json!("string"))]);
    let union = json!([named("Created", &[("id", json!("long"))]), with("Paid", "note"), with("Sent", "to")]);
    for value in [r#"{"id": 1, "note": 5}"#, r#"{"id": 1, "note": "secret", "to": "secret"}"#] {
        let error = document(FormatName::Avro, &union, value).unwrap_err();
        assert!(error.contains("without a field that another type of the union has"), "{value}: {error}");
    }
}

#[test]
fn an_avro_float_rounds_integers_too() {
    let message = document(FormatName::Avro, &json!("float"), "123456789").unwrap();
    assert!(message.ends_with(&123_456_792_f32.to_le_bytes()));
}

#[test]
fn avro_doubles_hold_infinities_and_never_round_an_integer() {
    let settings = settings(FormatName::Avro, json!({"n": "double"}));
    let mut rows = encoder(MessageSchema::of_columns(&settings, "t"), &settings);
    for (value, expected) in [
        (r#""-Infinity""#, Ok(f64::NEG_INFINITY)),
        ("9007199254740992", Ok(2_f64.powi(53))),
        ("123456789012345680000", Ok(1.234_567_890_123_456_8e20)),
        ("0.10000000000000001", Ok(0.1)),
        ("9007199254740993", Err("an integer that would be rounded")),
        ("1e-400", Err("out of range")),
    ] {
        let row = encode(&mut rows, &format!(r#"{{"n": {value}}}"#));
        for found in [row, document(FormatName::Avro, &json!("double"), value)] {
            match expected {
                Ok(number) => assert!(found.unwrap().ends_with(&number.to_le_bytes()), "{value}"),
                Err(problem) => assert!(found.unwrap_err().contains(problem), "{value}"),
            }
        }
    }
    let nanos = json!({"type": "long", "logicalType": "timestamp-nanos"});
    assert_eq!(document(FormatName::Avro, &nanos, r#""1970-01-01T00:00:00.00000001Z""#), Ok(vec![20]));
}
