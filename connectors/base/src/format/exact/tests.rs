//! The messages of the format `exact`.

use serde_json::{Value, json};

use super::*;
use crate::format::events::GivenEventSettings;
use crate::format::{FormatName, FormatSettings};
use crate::tables::{Scalar, ValueKind};

/// Returns a table with the key `id`, the text `note` and the document `doc`.
fn table(has_whole_old_rows: bool) -> EventTable {
    let column = |name, kind| json!({"name": name, "type": {"schema": "pg_catalog", "name": kind}});
    let columns = [column("id", "int4"), column("note", "text"), column("doc", "json")];
    let description = json!({"schema": "public", "name": "t", "key": ["id"], "columns": columns});
    let kinds = [Scalar::Number, Scalar::Text, Scalar::Json].map(ValueKind::Scalar).into();
    EventTable {
        description: serde_json::from_value(description).unwrap(),
        exact: Some(ExactTable { kinds, has_whole_old_rows, renamed_to: None }),
        ..EventTable::default()
    }
}

fn settings(masks: &[&str]) -> EventSettings {
    let mask_fields = masks.iter().map(ToString::to_string).collect();
    EventSettings::new(FormatSettings { mask_fields, ..FormatSettings::new(FormatName::Exact) }, "shop")
}

/// Returns the key and the value of each message, without `source` and the time. In a row, `-` is a null, `=` is an
/// unchanged value, and `|` separates the columns.
fn encode(
    settings: &EventSettings,
    table: &EventTable,
    operation: RowOperation,
    rows: [&'static str; 2],
) -> Value {
    let datum = |text: &'static str| match text {
        "-" => Datum::Null,
        "=" => Datum::Unchanged,
        _ => Datum::Text(text.into()),
    };
    let [old, new] = rows.map(|row| (!row.is_empty()).then(|| row.split('|').map(datum).collect()));
    let (event, mut messages) = (RowEvent { table: 1, operation, lsn: 2, old, new }, Default::default());
    let mut encoder = ExactEncoder::new(settings, table).unwrap();
    let parse = |part: Option<&[u8]>| {
        assert!(!part.unwrap_or_default().contains(&b'\n'));
        let mut value: Value = serde_json::from_slice(part.unwrap_or(b"null")).unwrap();
        value
            .as_object_mut()
            .into_iter()
            .for_each(|members| members.retain(|name, _| name != "source" && name != "ts_ms"));
        value
    };
    let messages = encoder.encode(&EventTransaction::default(), &event, 0, &mut messages).unwrap();
    messages.iter().map(|message| json!([parse(message.key()), parse(message.value())])).collect()
}

#[test]
fn an_event_has_only_values_that_the_row_has_had() {
    use RowOperation::{Close, Delete, Insert, Update};
    let (key, row) = (json!({"id": 1}), json!({"id": 1, "note": null, "doc": null}));
    let deleted = json!([key, {"before": key, "after": null, "op": "d"}]);
    let moved =
        json!([{"id": 2}, {"before": null, "after": {"id": 2, "note": "a", "doc": [1, 2]}, "op": "c"}]);
    for (operation, rows, expected) in [
        (Insert, ["", "1|-|-"], json!([[key, {"before": null, "after": row, "op": "c"}]])),
        (
            Insert,
            ["", "1|-|null"],
            json!([[key, {"before": null, "after": row, "json_nulls": ["doc"], "op": "c"}]]),
        ),
        (
            Update,
            ["", "1|=|="],
            json!([[key, {"before": null, "after": key, "unchanged": ["note", "doc"], "op": "u"}]]),
        ),
        (Delete, ["1|-|-", ""], json!([deleted])),
        (Update, ["1|-|-", "2|a|[1,\r\n2]"], json!([deleted, moved])),
        (
            Close,
            ["", ""],
            json!([[{"__op": "e", "__table": "public.t"}, {"before": null, "after": null, "op": "e"}]]),
        ),
    ] {
        assert_eq!(encode(&settings(&[]), &table(false), operation, rows), expected);
    }
    let tombstones = EventSettings { tombstones: true, ..settings(&[]) };
    let expected = json!([[key, {"before": row, "after": null, "op": "d"}], [key, null]]);
    assert_eq!(encode(&tombstones, &table(true), Delete, ["1|-|-", ""]), expected);
}

#[test]
fn masks_reach_documents_in_both_rows_and_in_an_outbox() {
    let (row, masked) =
        (r#"1|{"card":4}|{"card":4}"#, json!({"id": 1, "note": r#"{"card":"***"}"#, "doc": {"card": "***"}}));
    let [[_, value]]: [[Value; 2]; 1] =
        serde_json::from_value(encode(&settings(&["/*/card"]), &table(true), RowOperation::Update, [row; 2]))
            .unwrap();
    assert_eq!([&value["before"], &value["after"]], [&masked; 2]);

    let outbox = json!({"route_by": "id", "key": "id", "payload": "note", "expand_json": true});
    let outbox = EventSettings { outbox: serde_json::from_value(outbox).unwrap(), ..settings(&["/*/card"]) };
    let sent = |operation, row| encode(&outbox, &table(false), operation, ["", row]);
    assert_eq!(sent(RowOperation::Insert, row), json!([[1, {"card": "***"}]]));
    assert_eq!(sent(RowOperation::Insert, "1|card 4|-"), json!([[1, "***"]]));
    assert_eq!(sent(RowOperation::Update, row), json!([]));
}

#[test]
fn only_settings_that_the_format_has_anyway_are_accepted() {
    let given = |schemas_enable, flag: bool| GivenEventSettings {
        format: FormatSettings { schemas_enable, ..FormatSettings::new(FormatName::Exact) },
        send_truncates: Some(!flag),
        replace_null_with_default: Some(flag),
        tombstones: Some(flag),
        ..GivenEventSettings::default()
    };
    assert_eq!(given(Some(false), false).problems(), []);
    let refused: Vec<_> = given(Some(true), true).problems().into_iter().map(|(key, _)| key).collect();
    assert_eq!(refused, ["schemas_enable", "send_truncates", "replace_null_with_default"]);
}

#[test]
fn a_source_of_an_older_release_halts_the_sink() {
    let error = ExactEncoder::new(&settings(&[]), &EventTable { exact: None, ..table(false) }).err().unwrap();
    assert!(error.to_string().contains("upgrade the site"), "{error}");
}
