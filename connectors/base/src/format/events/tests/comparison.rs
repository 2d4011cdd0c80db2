//! Tests of the comparison with the messages that a topic has already.

use super::settings::{outbox, plain, routing, unwrapping};
use super::*;

fn users() -> EventTable {
    table(&[("id", "int4"), ("total", "numeric"), ("seen", "timestamp"), ("password_hash", "text")])
}

fn user() -> Value {
    json!(["1", "47.11", "2026-03-04 05:06:07", "4711"])
}

/// Returns what a topic shows after a producer with these settings has inserted and deleted a row.
fn written(settings: &EventSettings, table: &EventTable, row: &Value) -> ExistingValues {
    let (mut encoder, mut messages) = (EventEncoder::new(settings, table).unwrap(), Default::default());
    let mut existing = ExistingValues::default();
    if settings.is_avro {
        encoder.set_schema_ids(1, 2);
        [_, existing.avro_schema] = encoder.avro_schemas();
    }
    for change in [
        event(RowOperation::Insert, [Value::Null, row.clone()]),
        event(RowOperation::Delete, [row.clone(), Value::Null]),
    ] {
        for message in encoder.encode(&EventTransaction::default(), &change, 1 << 50, &mut messages).unwrap()
        {
            if existing.note(message.value()) != ValueContent::Null {
                existing.value = message.value().map(<[u8]>::to_vec);
            }
        }
    }
    existing.header_names = encoder.outbox_headers().map(|(name, _)| name.to_owned()).collect();
    existing
}

fn differences(
    settings: &EventSettings,
    table: &EventTable,
    existing: &ExistingValues,
) -> Vec<MessageDifference> {
    let mut encoder = EventEncoder::new(settings, table).unwrap();
    if settings.is_avro {
        encoder.set_schema_ids(1, 3);
    }
    let found = encoder.value_differences(existing);
    assert!(found.iter().all(|it| !it.text.contains("4711") && !it.text.contains("47.11")), "{found:?}");
    found
}

/// Returns the settings for JSON without schemas, with them, and for Avro.
fn in_each_encoding(settings: &EventSettings) -> [EventSettings; 3] {
    [(Some(false), false), (None, false), (None, true)].map(|(schemas_enable, is_avro)| EventSettings {
        format: FormatSettings { schemas_enable, ..settings.format.clone() },
        is_avro,
        ..settings.clone()
    })
}

fn shapes() -> [EventSettings; 8] {
    [
        plain(),
        EventSettings { tombstones: false, ..plain() },
        EventSettings { decimals: DecimalEncoding::String, ..plain() },
        EventSettings { decimals: DecimalEncoding::Double, ..plain() },
        EventSettings { times: TimeEncoding::Connect, ..plain() },
        unwrapping(json!({})),
        unwrapping(json!({"add_fields": ["op"]})),
        unwrapping(json!({"deletes": "rewrite"})),
    ]
}

#[test]
fn messages_differ_exactly_if_their_settings_do() {
    for (old_at, old) in shapes().iter().enumerate() {
        for (new_at, new) in shapes().iter().enumerate() {
            for (old, new) in in_each_encoding(old).iter().zip(&in_each_encoding(new)) {
                let found = differences(new, &users(), &written(old, &users(), &user()));
                assert_eq!(found.is_empty(), old_at == new_at, "{old:?}\n{new:?}\n{found:?}");
            }
        }
    }
}

#[test]
fn no_other_difference_hides_a_forgotten_column_or_mask() {
    for format in [hiding(&[], &["/password_hash"]), hiding(&["/password_hash"], &[])] {
        for old in shapes()
            .iter()
            .flat_map(|old| in_each_encoding(&EventSettings { format: format.clone(), ..old.clone() }))
        {
            let existing = written(&old, &users(), &user());
            for new in shapes().iter().flat_map(in_each_encoding) {
                let expected =
                    if old.is_avro && !new.is_avro { "cannot be compared" } else { "password_hash" };
                let found = differences(&new, &users(), &existing);
                assert!(
                    found.iter().any(|it| it.reveals_data && it.text.contains(expected)),
                    "{old:?}\n{new:?}\n{found:?}"
                );
            }
        }
    }
}

#[test]
fn only_losses_count_in_the_envelope() {
    let text = |more: Value| {
        let mut value =
            json!({"before": null, "after": {"id": 1}, "source": {"table": "t"}, "op": "c", "ts_ms": 1});
        value.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
        let mut existing = ExistingValues::default();
        existing.value = Some(value.to_string().into());
        differences(&plain(), &table(&[("id", "int4")]), &existing)
            .into_iter()
            .map(|it| it.text)
            .collect::<String>()
    };
    assert_eq!(text(json!({"transaction": null})), "");
    assert!(text(json!({"transaction": {"id": "5"}})).contains("transaction metadata"));
    assert!(text(json!({"source": {"ts_usec": 1}})).contains("ts_usec"));
}

#[test]
fn jsons_null_is_not_taken_for_a_tombstone() {
    let [real, spelled] = [false, true].map(|json_null| unwrapping(json!({"json_null": json_null})));
    for encoding in 0..2 {
        let [real, spelled] = [&real, &spelled].map(|settings| in_each_encoding(settings)[encoding].clone());
        for (old, new, count) in [(&real, &spelled, 1), (&spelled, &real, 1), (&spelled, &spelled, 0)] {
            let found = differences(new, &users(), &written(old, &users(), &user()));
            assert!(
                found.len() == count && found.iter().all(|it| it.text.contains("json_null")),
                "{found:?}"
            );
        }
    }
}

#[test]
fn the_messages_of_an_outbox_differ_exactly_if_their_settings_do() {
    let row = json!(["1", "order", "7", r#"{"n":4711}"#, "4711"]);
    let all = [json!({}), json!({"expand_json": true}), json!({"headers": ["pin"]})].map(routing);
    let mut all: Vec<_> =
        all.iter().flat_map(|settings| in_each_encoding(settings).into_iter().take(2)).collect();
    for (old_at, old) in all.iter().enumerate() {
        for (new_at, new) in all.iter().enumerate() {
            let found = differences(new, &outbox(), &written(old, &outbox(), &row));
            assert_eq!(found.is_empty(), old_at == new_at, "{old:?}\n{new:?}\n{found:?}");
        }
    }
    all.truncate(2);
    let text = routing(json!({"string_key": true, "string_value": true}));
    for other in &all {
        assert!(!differences(&text, &outbox(), &written(other, &outbox(), &row)).is_empty());
        assert!(!differences(other, &outbox(), &written(&text, &outbox(), &row)).is_empty());
    }
    let keys = |settings| {
        [&b"7"[..], br#""7""#]
            .map(|key| EventEncoder::new(settings, &outbox()).unwrap().key_difference(Some(key)).is_none())
    };
    assert_eq!([keys(&text), keys(&all[0])], [[true, false], [false, true]]);
}

#[test]
fn trace_headers_are_no_difference_unless_the_sink_adds_one() {
    let row = json!(["1", "order", "7", "{}", "4711"]);
    let [untraced, traced] = [json!({}), json!({"headers": ["pin:traceparent"]})].map(routing);
    let mut existing = written(&untraced, &outbox(), &row);
    assert!(differences(&traced, &outbox(), &existing)[0].reveals_data);

    let names = ["traceparent", "tracestate", "uber-trace-id", "X-B3-TraceId"];
    existing.header_names.extend(names.map(str::to_owned));
    assert_eq!(existing.trace_headers(), names);
    for settings in [&untraced, &traced] {
        assert_eq!(differences(settings, &outbox(), &existing), []);
    }
    existing.header_names.push("b3x".to_owned());
    assert_eq!(differences(&untraced, &outbox(), &existing).len(), 1);
}
