//! Tests nested and typed columns.

use std::sync::Arc;

use proptest::{prop_assert_eq, proptest};
use serde_json::json;
use tidewire_core::record::Kind;
use tidewire_core::tree::{Change, MergedChange, ValueType};

use super::tests::{View, change, check_golden, identity, lines};
use super::{Cell, Columns, Encoder, FormatName, FormatSettings, Message, SetOp, rfc3339};

const ORDER: &[u8] = br#"{
  "id": 17, "placed_at": "2026-01-02T04:04:05.123456+01:00", "total": 12345678901234567890.10, "rate": "0.190",
  "customer": {"name": "Ada", "address": {"city": "Bern"}}, "tags": ["gift", null],
  "items": [{"sku": "pen", "price": 2.5}, {"sku": "ink b", "price": "10"}, {"price": 0}]
}"#;

fn flat(columns: serde_json::Value) -> FormatSettings {
    let columns = serde_json::from_value(columns).expect("valid types");
    FormatSettings { columns, ..FormatSettings::new(FormatName::Flat) }
}

/// Returns the text of the only column for a value, or the error message.
fn column(key: &str, column_type: &str, value: &str) -> Result<String, String> {
    let settings = flat(json!({key: column_type}));
    assert_eq!(settings.problems(), []);
    let (mut encoder, mut message) =
        (Encoder::new(&settings, &identity(), Arc::new(View)), Message::default());
    encoder.begin(&Change { value: value.to_owned().into(), ..change(Kind::Set, b"k", b"") });
    encoder.next(&mut message).map_err(|error| error.to_string())?;
    let row = String::from_utf8_lossy(message.value().expect("a value"));
    let (_, rest) =
        row.strip_prefix(r#"{"key":"k","#).and_then(|row| row.split_once("\":")).expect("a column");
    Ok(rest.split_once(r#","__deleted""#).expect("a flat row").0.to_owned())
}

fn check(found: Result<String, String>, expected: Result<&str, &str>, case: &str) {
    match (found, expected) {
        (Ok(found), Ok(expected)) => assert_eq!(found, expected, "{case}"),
        (Err(found), Err(expected)) => assert!(found.contains(expected), "{case}: {found}"),
        (found, _) => panic!("{case}: {found:?}"),
    }
}

/// `scripts/debezium` gives these files to the real consumers.
#[test]
fn an_order_has_the_same_bytes_in_every_release() {
    let columns = flat(json!({
        "id": "long", "placed_at": "timestamp", "total": "decimal(22,2)", "rate": "decimal", "tags": "array<string>",
        "/customer/address/city as city": "string", "items": "json", "/items/*/price as items_price": "array<decimal(6,2)>",
    }))
    .columns;
    let changes = [
        Change {
            dot: None,
            ..change(Kind::Set, b"order-16", br#"{"total":1,"customer":{"address":{"city":"Rome"}}}"#)
        },
        change(Kind::Set, b"order-17", br#"{"total":5,"customer":{"address":{"city":"Rome"}}}"#),
        change(Kind::Set, b"order-18", br#"{"total":7,"customer":{"address":{"city":"Rome"}}}"#),
        change(Kind::Set, b"order-17", ORDER),
        change(Kind::Delete, b"order-18", b""),
        change(Kind::Delete, b"order-19", b""),
    ];
    for (name, format, schemas, set_op) in [
        ("debezium-orders", FormatName::Debezium, true, None),
        ("flat-orders", FormatName::Flat, true, None),
        ("flink-orders", FormatName::Debezium, false, Some(SetOp::Create)),
    ] {
        let (columns, schemas_enable) = (columns.clone(), Some(schemas));
        let settings = FormatSettings { columns, schemas_enable, set_op, ..FormatSettings::new(format) };
        assert_eq!(settings.problems(), []);
        let mut encoder = Encoder::new(&settings, &identity(), Arc::new(View)).with_tombstones();
        check_golden(&format!("{name}.topic"), &lines(&mut encoder, &changes));
    }
}

#[test]
fn a_field_whose_name_starts_with_a_slash_is_read_as_in_version_0_2() {
    let names = ["/", "/api", "/api/", "/api/*", "/api/users", "/key", "/~ann"];
    let settings = flat(names.iter().map(|name| (*name, "long")).collect());
    assert_eq!(settings.problems(), []);
    let mut value: serde_json::Value = names.into_iter().zip(0..).collect();
    value["api"] = json!({"users": 99});
    let change = Change { value: value.to_string().into(), ..change(Kind::Set, b"k", b"") };
    let columns = Columns::new(&settings.columns);
    assert!(columns.iter().map(|column| column.name.as_str()).eq(names));
    assert_eq!(columns.read(&change).expect("it fits"), Vec::from_iter((0..7).map(Cell::Long)));
    check(column("/api/users as users", "long", &value.to_string()), Ok("99"), "a pointer with a name");
    check(column("/api", "long", r#"{"api":{"a":1}}"#), Ok("null"), "a field name is never a pointer");
    assert!(flat(json!({"/items/*/sku": "array<string>"})).problems()[0].1.contains("needs a column name"));
}

#[test]
fn the_error_for_an_ambiguous_key_suggests_a_working_key_for_each_meaning() {
    let problems = flat(json!({"/a/b~0": "json"})).problems();
    for (key, expected) in [("/a/b~0 as NAME", "1"), ("/~1a~1b~00 as NAME", "2")] {
        assert!(problems[0].1.contains(key), "{problems:?}");
        check(column(key, "long", r#"{"a":{"b~":1},"/a/b~0":2}"#), Ok(expected), key);
    }
}

#[test]
fn a_pointer_selects_nested_fields() {
    let value =
        r#"{"a":{"b":1,"b":2,"c/~":3,"0":4,"\u0064":5},"l":[{"x":[6,7]},{},{"x":[8]}],"a.b":9,"n":null}"#;
    for (key, column_type, expected) in [
        ("/a/b", "long", Ok("2")),
        ("/a/c~1~0", "long", Ok("3")),
        ("/a/0", "long", Ok("4")),
        ("/a/d", "long", Ok("5")),
        ("/l/2/x/0", "long", Ok("8")),
        ("a.b", "long", Ok("9")),
        ("/l/02/x/0", "long", Ok("null")),
        ("/a/b/c", "long", Ok("null")),
        ("/l/0/x", "array<long>", Ok("[6,7]")),
        ("/l/*/x/0", "array<long>", Ok("[6,null,8]")),
        ("/l/*/x/*", "array<long>", Ok("[6,7,8]")),
        ("l", "array<json>", Ok(r#"[{"x":[6,7]},{},{"x":[8]}]"#)),
        ("/n/*/x", "array<long>", Ok("null")),
        ("/missing/*", "array<long>", Ok("null")),
        ("a", "array<long>", Err("\"a\" of its value is an object, but its column is of type array<long>")),
        ("l", "array<long>", Err("has an item that is an object")),
        ("/a/b/*", "array<long>", Err("leads through a number")),
    ] {
        let key = if key.starts_with('/') { format!("{key} as c") } else { key.to_owned() };
        check(column(&key, column_type, value), expected, &key);
    }
}

#[test]
fn a_field_arrives_exactly_or_its_record_is_rejected() {
    let nines = "9".repeat(38);
    for (column_type, given, expected) in [
        ("decimal(38,0)", nines.as_str(), Ok(nines.as_str())),
        ("decimal(38,0)", "1e38", Err("before the decimal point")),
        ("decimal(4,2)", "-0.5", Ok("-0.50")),
        ("decimal(4,2)", "-0.0e99999999999999999999", Ok("0.00")),
        ("decimal(4,2)", "\"12.3400\"", Ok("12.34")),
        ("decimal(4,2)", "1234E-2", Ok("12.34")),
        ("decimal(4,2)", "0.001e+4", Ok("10.00")),
        ("decimal(2,2)", "0.07", Ok("0.07")),
        ("decimal(4,2)", "100", Err("before the decimal point")),
        ("decimal(4,2)", "1e9223372036854775807", Err("before the decimal point")),
        ("decimal(4,2)", "0.125", Err("after the decimal point")),
        ("decimal(4,2)", "1e-99999999999999999999", Err("after the decimal point")),
        ("decimal(4,2)", "\"NaN\"", Err("not a number")),
        (
            "decimal",
            "0.10000000000000000000000000000000000000000001",
            Ok("\"0.10000000000000000000000000000000000000000001\""),
        ),
        ("decimal", "\"1 \"", Err("not a number")),
        ("timestamp", "\"2024-02-29T23:59:59.999999999Z\"", Ok("\"2024-02-29T23:59:59.999999Z\"")),
        ("timestamp", "\"2026-01-01 00:30:00+02\"", Ok("\"2025-12-31T22:30:00.000Z\"")),
        ("timestamp", "\"1969-12-31t18:29:59.5-0530\"", Ok("\"1969-12-31T23:59:59.500Z\"")),
        ("timestamp", "\"0001-01-01\"", Ok("\"0001-01-01T00:00:00.000Z\"")),
        ("timestamp", "1796024777443", Ok("\"2026-11-30T07:46:17.443Z\"")),
        ("timestamp", "253402300799999", Ok("\"9999-12-31T23:59:59.999Z\"")),
        ("timestamp", "253402300800000", Err("outside the years")),
        ("timestamp", "\"2100-02-29T00:00:00Z\"", Err("not an RFC 3339 time")),
        ("timestamp", "\"2026-01-01T00:00:00Z \"", Err("not an RFC 3339 time")),
        ("timestamp", "\"202\u{e4}-01-01\"", Err("not an RFC 3339 time")),
        ("timestamp", "1.5", Err("a fraction")),
        ("json", "{ \"a b\" :\n[1.10, \"\\\" ]\"] }", Ok(r#"{"a b":[1.10,"\" ]"]}"#)),
        ("json", "null", Ok("null")),
        ("double", "\"NaN\"", Err("NaN or an infinity")),
        ("array<double>", "[1,\"-Infinity\"]", Err("NaN or an infinity")),
        ("array<double>", "[ ]", Ok("[]")),
    ] {
        check(column("n", column_type, &format!(r#"{{"n":{given}}}"#)), expected, given);
    }
}

proptest! {
    #[test]
    fn a_decimal_keeps_all_of_its_digits(unscaled in -(10_i128.pow(38)) + 1..10_i128.pow(38), scale in 0_u8..=38) {
        let columns = Columns::new(&flat(json!({"n": format!("decimal(38,{scale})")})).columns);
        let expected = super::Decimal { unscaled, scale };
        for text in [format!("{unscaled}e-{scale}"), expected.to_string()] {
            let change = Change { value: format!(r#"{{"n":{text}}}"#).into(), ..change(Kind::Set, b"k", b"") };
            prop_assert_eq!(columns.read(&change).expect("it fits"), [Cell::Decimal(expected)]);
        }
    }

    #[test]
    fn a_time_survives_being_written(micros in -62_135_596_800_000_000_i64..253_402_300_800_000_000) {
        let columns = Columns::new(&flat(json!({"n": "timestamp"})).columns);
        let change = Change { value: format!(r#"{{"n":"{}"}}"#, rfc3339(micros)).into(), ..change(Kind::Set, b"k", b"") };
        prop_assert_eq!(columns.read(&change).expect("it fits"), [Cell::Timestamp(micros)]);
    }
}

#[test]
fn a_column_that_can_never_be_filled_is_a_configuration_error() {
    for (columns, expected) in [
        (json!({"/a~2 as a": "long"}), "invalid escape"),
        (json!({"/a/ as a": "long"}), "empty segment"),
        (json!({"/items[*]/sku as s": "array<string>"}), "brackets"),
        (json!({"/items/*/sku as sku": "string"}), "must be \"array<string>\""),
        (json!({"a": "double", "/a/b as b": "long"}), "because \"a\" is of type double"),
        (json!({"a": "array<json>", "/a/b as b": "long"}), "because \"a\" is of type array<json>"),
        (json!({"a": "array<long>", "/a/0/b as b": "long"}), "can never match"),
        (json!({"a_b": "long", "/a/b as a_b": "long"}), "both have the column name \"a_b\""),
        (json!({"/a as key": "long"}), "reserved"),
        (json!({"/gone/a as a": "long"}), "exclude_fields removes it"),
        (
            json!({"/cards/*/number/digits as d": "array<long>"}),
            "mask_fields replaces a field that contains it",
        ),
        (json!({"/cards/*/number as n": "array<long>"}), "must be \"array<string>\""),
        (json!({"/cards/number": "string"}), "needs a column name"),
        (json!({"/~1a as /a": "string"}), ""),
        (json!({"/cards/number as n": "long"}), "must be \"string\""),
        (json!({"/cards/*/number as n": "array<string>", "cards": "json", "/key as k": "long"}), ""),
    ] {
        let (exclude_fields, mask_fields) = (vec!["/gone".to_owned()], vec!["/cards/number".to_owned()]);
        match &(FormatSettings { exclude_fields, mask_fields, ..flat(columns.clone()) }).problems()[..] {
            [] => assert_eq!(expected, "", "{columns}"),
            [("columns", message)] if !expected.is_empty() => {
                assert!(message.contains(expected), "{message}")
            }
            problems => panic!("{columns}: {problems:?}"),
        }
    }
}

#[test]
fn a_type_is_printed_as_it_is_read() {
    let parse = |text: &str| serde_json::from_value::<super::ColumnType>(json!(text));
    for text in
        ["string", "json", "timestamp", "decimal", "decimal(38,38)", "array<long>", "array<decimal(5,0)>"]
    {
        assert_eq!(json!(parse(text).expect(text)), json!(text));
    }
    for text in ["array", "array<array<long>>", "decimal(5)", "decimal(39,0)", "decimal(0,0)", "decimal(2,3)"]
    {
        assert!(parse(text).expect_err(text).to_string().contains("allowed: "), "{text}");
    }
}

#[test]
fn the_deadline_of_a_collection_has_null_columns() {
    let columns = Columns::new(&flat(json!({"id": "long"})).columns);
    for value_type in [ValueType::Set, ValueType::Map, ValueType::List, ValueType::SortedSet] {
        let merged = Some(Box::new(MergedChange::new(value_type, "cart".into(), None)));
        let deadline = Change { merged, ..change(Kind::Set, b"cart", b"3") };
        assert!(matches!(columns.read(&deadline).as_deref(), Ok([Cell::Null])), "{value_type:?}");
    }
}
