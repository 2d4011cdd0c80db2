//! Tests the rows that are derived from descriptions.

use serde_json::{Value, json};
use tidewire_core::record::Mutation;
use tidewire_core::sink::MemFeed;
use tidewire_core::tree::LogView as _;

use super::*;
use crate::format::Message;
use crate::tables::{ColumnDescription, TypeDescription, TypeKind};

/// Describes a table with the key `id` and the column `c`, which used to be `old`. A type such as `_int4` is an array.
fn table(kind: &str, modifier: Option<i32>) -> TableDescription {
    let mut data_type = TypeDescription::builtin(kind, modifier);
    if let Some(item) = kind.strip_prefix('_') {
        data_type.kind = TypeKind::Array(Box::new(TypeDescription::builtin(item, modifier)));
    }
    let column =
        |name: &str, data_type| ColumnDescription { name: name.into(), data_type, ..Default::default() };
    let renamed = ColumnDescription { former_names: vec!["old".into()], ..column("c", data_type) };
    TableDescription {
        schema: "public".into(),
        name: "a \"table\"".into(),
        prefix: "t/".into(),
        columns: vec![column("id", TypeDescription::builtin("int4", None)), renamed],
        key: vec!["id".into()],
        ..TableDescription::default()
    }
}

fn debezium() -> FormatSettings {
    FormatSettings::new(FormatName::Debezium)
}

fn payload(settings: &FormatSettings, table: &TableDescription, write: Mutation) -> Value {
    let (log, mut message) = (MemFeed::sample(), Message::default());
    log.push(&[write]);
    let layout = TableLayout::new(settings, table, "shop.t").unwrap();
    let mut encoder = layout.encoder(&log.identity(), Arc::new(log.clone()));
    encoder.begin(&log.try_decode(&log.whole(), log.whole().start().lsn).expect("readable values")[0]);
    assert!(encoder.next(&mut message).unwrap());
    serde_json::from_slice::<Value>(message.value().unwrap()).unwrap()["payload"].take()
}

fn after(settings: &FormatSettings, table: &TableDescription, row: &Value) -> Value {
    payload(settings, table, Mutation::set("t/1", row.to_string()))["after"].take()
}

/// The expected values are those that Debezium 3.7 sent for the same columns.
#[test]
fn values_have_the_form_that_debezium_gives_them() {
    for (kind, modifier, given, expected) in [
        ("float8", None, json!(3), json!(3.0)),
        ("float4", None, json!("NaN"), json!("NaN")),
        ("bytea", None, json!("\\x00ff"), json!("AP8=")),
        ("date", None, json!("2026-03-04"), json!(20_516)),
        ("date", None, json!("0044-03-15 BC"), json!(-735_160)),
        ("date", None, json!("5874897-12-31"), json!(2_145_042_905)),
        ("time", None, json!("24:00:00"), json!(86_400_000_000_i64)),
        ("time", Some(3), json!("05:06:07.5"), json!(18_367_500)),
        ("timestamp", None, json!("0044-03-15 12:00:00 BC"), json!(-63_517_780_800_000_000_i64)),
        ("timestamp", None, json!("-infinity"), json!(i64::MIN)),
        ("timestamp", Some(3), json!("infinity"), json!(9_223_372_036_825_200_000_i64)),
        ("timestamp", Some(3), json!("12345-01-01 00:00:00"), json!(327_403_382_400_000_i64)),
        ("timestamptz", None, json!("2026-03-04T05:06:07.5Z"), json!("2026-03-04T05:06:07.500000Z")),
        ("timestamptz", None, json!("0044-03-15 12:00:00+00 BC"), json!("-0043-03-15T12:00:00.000000Z")),
        ("timestamptz", None, json!("12345-01-01 00:00:00+00"), json!("+12345-01-01T00:00:00.000000Z")),
        ("timestamptz", None, json!("infinity"), json!("infinity")),
        ("_int4", None, json!([1, null]), json!([1, null])),
        ("_timestamp", None, json!(["2026-03-04T05:06:07"]), json!([1_772_600_767_000_000_i64])),
    ] {
        let row = after(&debezium(), &table(kind, modifier), &json!({"id": 1, "c": given}));
        assert_eq!(row, json!({"id": 1, "c": expected, UNCONVERTED: null}), "{kind} {given}");
    }
}

#[test]
fn a_value_that_no_field_can_hold_is_kept_as_text() {
    for (kind, row) in [
        ("_int4", json!({"c": [[1], [2]]})),
        ("_int4", json!({"c": "[0:1]={1,2}"})),
        ("timestamp", json!({"c": "294276-12-31 23:59:59"})),
        ("int2", json!({"c": 40_000})),
        ("text", json!({"dropped": 1})),
    ] {
        let expected = json!({"id": null, "c": null, UNCONVERTED: row.to_string()});
        assert_eq!(after(&debezium(), &table(kind, None), &row), expected);
    }
}

#[test]
fn a_delete_names_its_table_and_has_the_columns_of_its_key() {
    let table = TableDescription { key: vec!["c".into(), "id".into()], ..table("text", None) };
    let payload = payload(&debezium(), &table, Mutation::delete("t/a%2Fb/17"));
    assert_eq!(payload["before"], json!({"id": 17, "c": "a/b", UNCONVERTED: null}));
    assert_eq!([&payload["source"]["schema"], &payload["source"]["table"]], ["public", &table.name]);
}

#[test]
fn a_column_is_found_and_hidden_under_its_former_name() {
    let (table, row) = (table("int8", None), json!({"id": 1, "old": 4111}));
    assert_eq!(after(&debezium(), &table, &row), json!({"id": 1, "c": 4111, UNCONVERTED: null}));
    let masked = FormatSettings { mask_fields: vec!["/c".into(), "/old".into()], ..debezium() };
    assert_eq!(after(&masked, &table, &row), json!({"id": 1, "c": "***", UNCONVERTED: null}));
    let excluded = FormatSettings { exclude_fields: vec!["/c".into(), "/old".into()], ..debezium() };
    assert_eq!(after(&excluded, &table, &row), json!({"id": 1, UNCONVERTED: null}));
    let hidden_key = FormatSettings { mask_fields: vec!["/id".into()], ..debezium() };
    assert_eq!(TableLayout::new(&hidden_key, &table, "t").unwrap_err().kind(), SinkErrorKind::Config);
}

#[cfg(feature = "avro")]
#[test]
fn avro_keeps_special_values_as_text() {
    for (kind, modifier, value) in [
        ("numeric", Some((12 << 16) + 2 + 4), "NaN"),
        ("date", None, "0044-03-15 BC"),
        ("time", None, "24:00:00"),
        ("timestamptz", None, "infinity"),
    ] {
        let layout =
            TableLayout::new(&FormatSettings::new(FormatName::Avro), &table(kind, modifier), "a-b").unwrap();
        let (row, mut data) = (json!({"c": value}).to_string(), Vec::new());
        avro::write(&mut data, &layout, row.as_bytes()).unwrap();
        let schema: serde_avro_fast::Schema = avro::schema(&layout).parse().unwrap();
        let read: Value = serde_avro_fast::from_datum_slice(&data, &schema).unwrap();
        assert_eq!(read, json!({"id": null, "c": null, UNCONVERTED: row}));
    }
}
