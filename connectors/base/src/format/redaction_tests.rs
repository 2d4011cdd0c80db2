//! Tests excluded and masked fields.

use std::sync::Arc;

use bytes::Bytes;
use proptest::prelude::*;
use serde_json::{Value, json};
use tidewire_core::error::SinkErrorKind;
use tidewire_core::record::Kind;
use tidewire_core::tree::{Change, MergedChange, ValueType};

use super::tests::{View, change, identity, lines};
use super::{Encoder, FormatName, FormatSettings, Message};

const FORMATS: [FormatName; 4] =
    [FormatName::Value, FormatName::Json, FormatName::Flat, FormatName::Debezium];

fn settings(exclude: &[&str], mask: &[&str]) -> FormatSettings {
    let [exclude_fields, mask_fields] =
        [exclude, mask].map(|list| list.iter().map(ToString::to_string).collect());
    FormatSettings { exclude_fields, mask_fields, ..FormatSettings::default() }
}

fn set(value: &str) -> Change {
    Change { value: value.to_owned().into(), ..change(Kind::Set, b"k", b"") }
}

fn element(value_type: ValueType, name: &str, value: &str) -> Change {
    let merged = MergedChange::new(value_type, "k".into(), Some(name.to_owned().into()));
    Change { key: merged.joined_key(), merged: Some(Box::new(merged)), ..set(value) }
}

fn redacted(settings: &FormatSettings, change: &Change) -> String {
    String::from_utf8_lossy(&settings.redaction().apply(change).expect("it is JSON").value).into_owned()
}

#[test]
fn a_pointer_hides_every_field_that_it_can_mean_and_leaves_the_rest_as_written() {
    for (pointer, value, masked, excluded) in [
        ("/a", r#"{"a":1,"b":1.10,"a":[2]}"#, r#"{"a":"***","b":1.10,"a":"***"}"#, r#"{"b":1.10}"#),
        (
            "/a",
            r#"{"\u0061":null,"\ud83e":1e400}"#,
            r#"{"\u0061":"***","\ud83e":1e400}"#,
            r#"{"\ud83e":1e400}"#,
        ),
        ("/a~1b/~01", r#"{"a\/b":{"~1":1,"/":2}}"#, r#"{"a\/b":{"~1":"***","/":2}}"#, r#"{"a\/b":{"/":2}}"#),
        (
            "/l/*/a",
            r#"{"l":[{"a":1},2,{"b":"}\"a\":"}]}"#,
            r#"{"l":[{"a":"***"},2,{"b":"}\"a\":"}]}"#,
            r#"{"l":[{},2,{"b":"}\"a\":"}]}"#,
        ),
        ("/l/a", r#"[{"l":[[{"a":1}]]}]"#, r#"[{"l":[[{"a":"***"}]]}]"#, r#"[{"l":[[{}]]}]"#),
        (
            "/l/1",
            r#"{"l":[0,1,2],"l":{"1":3}}"#,
            r#"{"l":[0,"***",2],"l":{"1":"***"}}"#,
            r#"{"l":[0,2],"l":{}}"#,
        ),
        (
            "/*/a",
            " {\"x\" : {\"a\" : 1 } ,\n\"y\":{ } } ",
            r#"{"x":{"a":"***"},"y":{}}"#,
            r#"{"x":{},"y":{}}"#,
        ),
        ("/a", " { \"b\": {\"a\": 1} } ", " { \"b\": {\"a\": 1} } ", " { \"b\": {\"a\": 1} } "),
        ("/a", "7", "7", "7"),
        (
            "/s/a",
            r#"{"s":" {\"a\":1,\"b\":2}","s":"{a"}"#,
            r#"{"s":"{\"a\":\"***\",\"b\":2}","s":"{a"}"#,
            r#"{"s":"{\"b\":2}","s":"{a"}"#,
        ),
    ] {
        assert_eq!(redacted(&settings(&[], &[pointer]), &set(value)), masked);
        assert_eq!(redacted(&settings(&[pointer], &[]), &set(value)), excluded);
        assert_eq!(redacted(&settings(&[pointer], &[pointer]), &set(value)), excluded);
    }
}

fn any_json() -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        Just(Value::Null),
        any::<i32>().prop_map(Value::from),
        r#"[a"\\{}\[\],: ]{0,4}"#.prop_map(Value::from)
    ];
    leaf.prop_recursive(4, 40, 4, |inner| {
        let members = proptest::collection::vec(("[ab\"]", inner.clone()), 0..4);
        prop_oneof![
            proptest::collection::vec(inner, 0..4).prop_map(Value::from),
            members.prop_map(Value::from_iter)
        ]
    })
}

fn mask_parsed(value: &mut Value, path: &[&str]) {
    match (value, path) {
        (value, []) => *value = json!("***"),
        (Value::Array(items), ["*", rest @ ..] | rest) => {
            items.iter_mut().for_each(|item| mask_parsed(item, rest))
        }
        (Value::Object(members), [next, rest @ ..]) => {
            let selected = members.iter_mut().filter(|(name, _)| *next == "*" || name == next);
            selected.for_each(|(_, member)| mask_parsed(member, rest));
        }
        (Value::String(text), _) => {
            let Ok(before) = serde_json::from_str::<Value>(text) else { return };
            let mut after = before.clone();
            mask_parsed(&mut after, path);
            if after != before {
                *text = after.to_string();
            }
        }
        _ => {}
    }
}

proptest! {
    #[test]
    fn masking_the_text_agrees_with_masking_the_parsed_value(mut value in any_json(), pointer in "(/[ab*]){1,3}") {
        let texts = [value.to_string(), format!("{value:#}")];
        mask_parsed(&mut value, &pointer.split('/').skip(1).collect::<Vec<_>>());
        for text in texts {
            let found = redacted(&settings(&[], &[&pointer]), &set(&text));
            prop_assert_eq!(&serde_json::from_str::<Value>(&found).expect("valid JSON"), &value);
        }
    }
}

#[test]
fn no_format_shows_a_hidden_field_of_any_kind_of_value() {
    let document = r#"{"id":"kept","card":"secret","pin":"secret"}"#;
    let mut counted = element(ValueType::Map, "card", "7777");
    counted.merged.as_mut().expect("an element").increment = Some("7777".to_owned());
    let changes = [
        set(document),
        Change { dot: None, ..set(document) },
        element(ValueType::Map, "card", "secret, and not JSON"),
        element(ValueType::Map, "pin", "secret"),
        element(ValueType::Map, "order", document),
        element(ValueType::Map, "owner", r#"{"name":"secret"}"#),
        element(ValueType::List, "00ff", document),
        element(ValueType::Set, "member", ""),
        Change { kind: Kind::Delete, ..element(ValueType::Set, document, "") },
        counted,
    ];
    for format in FORMATS {
        let settings = FormatSettings { format, ..settings(&["/pin"], &["/card", "/owner/name"]) };
        let mut encoder = Encoder::new(&settings, &identity(), Arc::new(View)).with_tombstones();
        let found = lines(&mut encoder, &changes).replace("1796024777443", "");
        assert!(!found.contains("secret") && !found.contains("7777"), "{found}");
        assert_eq!(found.matches("kept").count(), 4, "{found}");
        assert!(found.contains("k\x1fpin\t-\t") && found.contains("k\x1fmember\t"), "{found}");
    }
}

#[test]
fn what_cannot_be_redacted_is_an_error_of_its_record() {
    let deep = format!(r#"{}{{"card":"secret"}}{}"#, "[".repeat(5_000), "]".repeat(5_000));
    for (change, reason) in [
        (set(r#"{"card":"secret""#), "not JSON"),
        (set(r#"{} {"card":"secret"}"#), "not JSON"),
        (set(""), "not JSON"),
        (change(Kind::Set, b"k", b"{\"card\":\"secret\xff\"}"), "not JSON"),
        (element(ValueType::Map, "name", "secret"), "not JSON"),
        (set(&deep), "nested too deeply"),
        (element(ValueType::SortedSet, r#"{"card":"secret"}"#, "1"), "set member"),
    ] {
        for format in FORMATS {
            let settings = FormatSettings { format, ..settings(&[], &["/card"]) };
            let (mut encoder, mut message) =
                (Encoder::new(&settings, &identity(), Arc::new(View)), Message::default());
            encoder.begin(&change);
            let error = encoder.next(&mut message).expect_err(reason);
            assert!(error.kind() == SinkErrorKind::Record && error.to_string().contains(reason), "{error}");
            assert!(!error.to_string().contains("secret") && message.is_empty(), "{error}");
            assert!(!encoder.next(&mut message).expect("the change is over"));
        }
    }
}

#[test]
fn a_dead_letter_shows_only_what_the_sink_may_send() {
    let redaction = settings(&[], &["/card"]).redaction();
    for (key, value, shown_key, shown_value) in [
        ("k", r#"{"card":1,"id":2}"#, "k", Some(r#"{"card":"***","id":2}"#)),
        ("k", "card=1", "k", None),
        ("k\x1fcard", "1", "k\x1fcard", None),
        ("k\x1f{\"card\":1}", "", "k\x1f***", Some("")),
    ] {
        assert_eq!(redaction.dead_letter_key(&key.into()), shown_key);
        assert_eq!(redaction.dead_letter_value(key.as_bytes(), &value.into()), shown_value.map(Bytes::from));
    }
}

#[test]
fn an_invalid_pointer_is_a_configuration_error_and_lets_nothing_through() {
    for pointer in ["", "card", "customer.card", "/", "/card/", "/cards[*]/number", "/a~"] {
        let settings = settings(&[pointer], &[pointer]);
        let keys: Vec<_> = settings.problems().into_iter().map(|(key, _)| key).collect();
        assert_eq!(keys, ["exclude_fields", "mask_fields"], "{pointer}");
        assert_eq!(settings.redaction().apply(&set("{}")).expect_err(pointer).kind(), SinkErrorKind::Config);
    }
}

#[test]
fn a_json_line_says_whether_it_was_redacted() {
    let settings = FormatSettings { format: FormatName::Json, ..settings(&["/pin"], &["/card"]) };
    let (mut encoder, mut message) =
        (Encoder::new(&settings, &identity(), Arc::new(View)), Message::default());
    for (change, expected) in [
        (set(r#"{"card":1}"#), json!(true)),
        (set(r#"{"other":1}"#), Value::Null),
        (element(ValueType::Map, "pin", "1"), json!(true)),
    ] {
        encoder.begin(&change);
        assert!(encoder.next(&mut message).unwrap());
        let line: Value = serde_json::from_slice(message.value().unwrap()).unwrap();
        assert_eq!(line["redacted"], expected, "{line}");
    }
}
