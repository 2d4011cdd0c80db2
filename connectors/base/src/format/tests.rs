//! Tests the messages that each change produces, byte for byte, against the files in `golden/`.
//!
//! `scripts/debezium` runs Debezium's own transform on one of these files and compares the output with two others.

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use bytes::Bytes;
use proptest::{prop_assert_eq, prop_assume, proptest};
use serde_json::value::RawValue;
use tidewire_core::disk::{RealDisk, read_whole, write_atomically};
use tidewire_core::error::{Error, SinkErrorKind};
use tidewire_core::feed::{Batch, Cursor};
use tidewire_core::id::{
    ClusterId, Dot, Hlc, Incarnation, Lsn, Offset, OriginTag, PartitionId, TreeName, TreeTag, Version,
};
use tidewire_core::record::{CrossTree, Kind};
use tidewire_core::tree::{
    BatchPart, Change, ChangeView, Consistency, MergeMode, MergedChange, TreeIdentity, ValueType,
};

use super::{ColumnType, Encoder, FormatName, FormatSettings, HeaderName, Message};

/// A tree in which each range delete removed the keys `b` and `c`.
pub(super) struct View;

impl ChangeView for View {
    fn try_decode(&self, _: &Batch, _: Lsn) -> Result<Vec<Change>, Error> {
        Ok(Vec::new())
    }

    fn removed(&self, _: &Change, after: Option<&[u8]>, _: usize) -> Vec<Bytes> {
        let keys = [&b"b"[..], b"c"].into_iter();
        keys.filter(|key| after.is_none_or(|after| *key > after)).map(Bytes::from_static).collect()
    }

    fn is_forgotten(&self, change: &Change) -> bool {
        change.key == "forgotten"
    }

    fn origin_name(&self, _: OriginTag) -> String {
        "us-east".to_owned()
    }

    fn tree_name(&self, tree: TreeTag) -> String {
        let known = ["orders", "stock"].into_iter().find(|name| TreeTag::of(name) == tree);
        known.map_or_else(|| tree.placeholder(), str::to_owned)
    }
}

pub(super) fn identity() -> TreeIdentity {
    TreeIdentity {
        cluster: ClusterId::new("eu-west").expect("a name"),
        tree: TreeName::new("orders").expect("a name"),
        incarnation: Incarnation::new(5),
        partitions: 8,
        merge: MergeMode::LastWriterWins,
        consistency: Consistency::Causal,
    }
}

pub(super) fn change(kind: Kind, key: &'static [u8], value: &'static [u8]) -> Change {
    let (incarnation, lsn) = (Incarnation::new(5), Lsn::new(7));
    let version = Version { hlc: Hlc::new(117_704_279_814_504_448), origin: OriginTag::new(9) };
    let (partition, offset) = (PartitionId::new(3), Offset::new(41));
    Change {
        kind,
        key: Bytes::from_static(key),
        end_key: (kind == Kind::DeleteRange).then(|| Bytes::from_static(b"d")),
        value: Bytes::from_static(value),
        deadline_ms: None,
        version,
        dot: Some(Dot { origin: version.origin, incarnation, partition, offset }),
        lsn,
        cursor: Cursor { incarnation, lsn: lsn.next() },
        part: None,
        cross_tree: None,
        merged: None,
    }
}

const ROW: &[u8] = br#"{"status":"paid","total":12.5,"more":[1]}"#;

fn changes() -> Vec<Change> {
    let part = Some(BatchPart { index: 2, total: 5 });
    vec![
        change(Kind::Set, b"order-17", ROW),
        Change {
            part,
            deadline_ms: Some(1_796_024_777_443),
            ..change(Kind::Set, "\u{e4}\"".as_bytes(), b"{}")
        },
        Change { dot: None, ..change(Kind::Set, b"row", b"{\"status\":null}") },
        change(Kind::Set, b"forgotten", b"{}"),
        change(Kind::Delete, b"order-17", b""),
        Change { part, ..change(Kind::DeleteRange, b"b", b"") },
        change(Kind::Mark, b"", b""),
        change(Kind::Set, b"order-18", ROW),
    ]
}

#[test]
fn json_names_the_element_and_the_other_formats_use_the_joined_key() {
    let mut merged = MergedChange::new(ValueType::Map, "cart".into(), Some("apples".into()));
    (merged.increment, merged.collection_deadline_ms) = (Some("-2".to_owned()), Some(9));
    let field = Change { merged: Some(Box::new(merged)), ..change(Kind::Set, b"cart\x1fapples", b"3") };
    let merged = MergedChange::new(ValueType::Set, "tags".into(), Some(Bytes::from_static(b"\xff")));
    let member = Change { merged: Some(Box::new(merged)), ..change(Kind::Set, b"tags\x1f\xff", b"") };
    for (settings, change, expected) in [
        (
            FormatSettings::new(FormatName::Json),
            &field,
            r#""key":"cart","op":"set","type":"map","element":"apples","value":"3","collection_deadline_ms":"9","by":-2,"#,
        ),
        (
            FormatSettings::new(FormatName::Json),
            &member,
            r#""type":"set","element_base64":"/w==","value":"","#,
        ),
        (FormatSettings::new(FormatName::Value), &field, "\t3\t"),
        (FormatSettings::new(FormatName::Flat), &field, r#"{"key":"cart\u001fapples","value":"3","#),
        (
            FormatSettings::new(FormatName::Debezium),
            &field,
            r#""after":{"key":"cart\u001fapples","value":"3"}"#,
        ),
        (with_columns(FormatName::Flat), &member, r#""status":null,"total":null"#),
    ] {
        let mut encoder = Encoder::new(&settings, &identity(), Arc::new(View));
        let line = lines(&mut encoder, std::slice::from_ref(change));
        assert!(line.contains(expected), "{line} lacks {expected}");
        assert!(line.starts_with("cart\x1fapples\t") || line.starts_with(r"tags\x1f\xff"), "{line}");
    }
}

#[test]
fn every_message_of_a_batch_across_trees_names_its_trees() {
    let trees = [TreeTag::of("stock"), TreeTag::of("orders"), TreeTag::new(0xab)];
    let changes =
        [change(Kind::Set, b"k", b"{}"), change(Kind::DeleteRange, b"b", b"")].map(|change| Change {
            part: Some(BatchPart { index: 1, total: 2 }),
            cross_tree: Some(CrossTree::new(trees).expect("three trees")),
            ..change
        });
    let headers = "tw-tx=117704279814504448@us-east 1/2, tw-tx-trees=#00000000000000ab,orders,stock";
    let field = r##""tx":{"id":"117704279814504448@us-east","total":2,"index":1,"trees":["#00000000000000ab","orders","stock"]}"##;
    let encode = |settings: &FormatSettings| {
        lines(&mut Encoder::new(settings, &identity(), Arc::new(View)).with_tombstones(), &changes)
    };
    for format in [FormatName::Value, FormatName::Json, FormatName::Flat, FormatName::Debezium] {
        let all = encode(&FormatSettings::new(format));
        assert!(all.lines().count() >= 2 && all.lines().all(|line| line.ends_with(headers)), "{all}");
    }
    let json = FormatSettings { message_headers: Some(Vec::new()), ..FormatSettings::new(FormatName::Json) };
    let all = lines(&mut Encoder::new(&json, &identity(), Arc::new(View)), &changes);
    assert_eq!((all.matches(field).count(), all.contains("tw-tx")), (2, false), "{all}");
}

/// One with bytes that are no text, which columns cannot show.
fn bytes() -> Change {
    change(Kind::Set, b"\xff\x00", b"\xfe\n")
}

/// Each message as a line: key, value, headers. A dash stands for none.
pub(super) fn lines(encoder: &mut Encoder, changes: &[Change]) -> String {
    let mut message = Message::default();
    let text = |bytes: Option<&[u8]>| match bytes.map(std::str::from_utf8) {
        None => "-".to_owned(),
        Some(Ok(text)) => text.to_owned(),
        Some(Err(_)) => bytes.unwrap_or_default().escape_ascii().to_string(),
    };
    let mut all = String::new();
    for change in changes {
        encoder.begin(change);
        while encoder.next(&mut message).expect("it has a form") {
            let headers: Vec<String> =
                message.headers().iter().map(|(name, text)| format!("{name}={text}")).collect();
            all += &format!("{}\t{}\t{}\n", text(message.key()), text(message.value()), headers.join(", "));
        }
    }
    all.replace(&format!(r#""version":"{}""#, env!("CARGO_PKG_VERSION")), r#""version":"0.0.0""#)
}

fn with_columns(format: FormatName) -> FormatSettings {
    let columns = [("status", ColumnType::String), ("total", ColumnType::Double)];
    let columns = columns.map(|(name, column)| (name.to_owned(), column)).into();
    FormatSettings { columns, schemas_enable: Some(true), ..FormatSettings::new(format) }
}

/// `TIDEWIRE_REGENERATE=1` writes the files anew; do that for a new format only.
pub(super) fn check_golden(name: &str, found: &str) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/format/golden").join(name);
    if std::env::var_os("TIDEWIRE_REGENERATE").is_some() {
        write_atomically(&RealDisk, &path, found.as_bytes()).expect("written");
    }
    let expected = read_whole(&RealDisk, &path).expect("the golden file is there");
    assert_eq!(found, String::from_utf8_lossy(&expected), "{name}");
}

#[test]
fn every_sink_writes_the_same_bytes() {
    let plain = |format| FormatSettings::new(format);
    let flat = FormatSettings { schemas_enable: Some(true), ..plain(FormatName::Flat) };
    let bare = FormatSettings { schemas_enable: Some(false), ..plain(FormatName::Debezium) };
    for (name, settings) in [
        ("value", plain(FormatName::Value)),
        ("json", plain(FormatName::Json)),
        ("flat", plain(FormatName::Flat)),
        ("debezium", plain(FormatName::Debezium)),
        ("flat-schemas", flat),
        ("debezium-bare", bare),
        ("flat-columns", with_columns(FormatName::Flat)),
        ("debezium-columns", with_columns(FormatName::Debezium)),
    ] {
        assert_eq!(settings.problems(), []);
        let mut changes = changes();
        if settings.columns.is_empty() {
            changes.push(bytes());
        }
        let encoder = || Encoder::new(&settings, &identity(), Arc::new(View));
        let topic = lines(&mut encoder().with_tombstones(), &changes);
        let mut files = vec![(format!("{name}.topic"), topic)];
        if settings.format != FormatName::Value {
            let found = lines(&mut encoder(), &changes);
            #[cfg(feature = "jsonl")]
            for line in found.lines() {
                let value = line.split('\t').nth(1).expect("a value");
                assert!(value.starts_with(&settings.beginning(&identity().tree)), "{value}");
            }
            files.push((format!("{name}.lines"), found));
        }
        for (name, found) in files {
            check_golden(&name, &found);
        }
    }
}

#[test]
fn a_few_headers_still_say_which_version_it_is() {
    let chosen = |headers: &[HeaderName]| {
        let message_headers = Some(headers.to_vec());
        let settings = FormatSettings { message_headers, ..FormatSettings::default() };
        let mut encoder = Encoder::new(&settings, &identity(), Arc::new(View));
        let mut names = |change| {
            let (line, mut message) = (&mut encoder, Message::default());
            line.begin(&change);
            assert!(line.next(&mut message).expect("it has a form"));
            message.headers().iter().map(|(name, _)| name).collect::<Vec<_>>().join(" ")
        };
        [names(changes().remove(1)), names(changes().remove(2))]
    };
    assert_eq!(chosen(&[HeaderName::Dot]), ["tw-hlc tw-dot", "tw-origin tw-hlc"]);
    assert_eq!(chosen(&[]), ["tw-origin tw-hlc", "tw-origin tw-hlc"]);
    assert_eq!(chosen(&[HeaderName::Tx])[0], "tw-origin tw-hlc tw-tx");
}

#[test]
fn a_value_that_does_not_fit_the_columns_is_an_error_of_its_record_that_does_not_show_it() {
    let settings = with_columns(FormatName::Flat);
    let mut encoder = Encoder::new(&settings, &identity(), Arc::new(View));
    let mut message = Message::default();
    for (value, said) in [
        (&b"secret"[..], "not a JSON object"),
        (b"[\"secret\"]", "not a JSON object"),
        (b"\xff", "not a JSON object"),
        (br#"{"status":7777}"#, "\"status\" of its value is a number, but its column is of type string"),
        (br#"{"total":"secret"}"#, "\"total\" of its value is a string"),
    ] {
        encoder.begin(&change(Kind::Set, b"secret", value));
        let error = encoder.next(&mut message).expect_err(said);
        assert_eq!(error.kind(), SinkErrorKind::Record);
        let text = error.to_string();
        assert!(text.contains(said) && !text.contains("secret") && !text.contains("7777"), "{text}");
    }
    encoder.begin(&change(Kind::Set, b"k", br#"{"total":3}"#));
    assert!(encoder.next(&mut message).expect("a whole number is a number"));
    let value = String::from_utf8_lossy(message.value().expect("a value")).into_owned();
    assert!(value.contains(r#""status":null,"total":3.0,"#), "{value}");
}

/// Returns the text of the column `n` for a value, or the error message.
fn column(column: ColumnType, value: &str) -> Result<String, String> {
    let columns = [("n".to_owned(), column)].into();
    let settings = FormatSettings { columns, ..FormatSettings::new(FormatName::Flat) };
    let mut encoder = Encoder::new(&settings, &identity(), Arc::new(View));
    let mut message = Message::default();
    encoder.begin(&Change { value: value.to_owned().into(), ..change(Kind::Set, b"k", b"") });
    encoder.next(&mut message).map_err(|error| error.to_string())?;
    let row: BTreeMap<String, &RawValue> =
        serde_json::from_slice(message.value().expect("a value")).expect("a JSON object");
    Ok(row["n"].get().to_owned())
}

proptest! {
    #[test]
    fn a_double_arrives_bit_for_bit(bits: u64) {
        let number = f64::from_bits(bits);
        prop_assume!(number.is_finite());
        for text in [format!("{number}"), format!("{number:e}")] {
            let sent = column(ColumnType::Double, &format!(r#"{{"n":{text}}}"#)).expect("it fits");
            prop_assert_eq!(sent.parse::<f64>().expect("a number").to_bits(), bits);
        }
    }
}

#[test]
fn a_column_has_exactly_the_value_of_its_field_or_the_record_is_rejected() {
    use ColumnType::{Boolean, Double, Long};
    for (kind, given, expected) in [
        (Double, "-0", Ok("-0.0")),
        (Double, "9007199254740993", Ok("9007199254740993")),
        (Double, "0.12345678901234567890123", Ok("0.12345678901234567890123")),
        (Double, "1E-400", Ok("1E-400")),
        (Double, "1e400", Err("outside the range")),
        (Long, "-0", Ok("0")),
        (Long, "9007199254740993", Ok("9007199254740993")),
        (Long, "-9223372036854775808", Ok("-9223372036854775808")),
        (Long, "9223372036854775808", Err("outside the range")),
        (Long, "1.5", Err("a fraction or an exponent, but its column is of type long")),
        (Long, "true", Err("a boolean")),
        (Boolean, "false", Ok("false")),
        (Boolean, "[]", Err("an array")),
        (ColumnType::String, r#""\ud83e\udd80\n""#, Ok("\"\u{1f980}\\n\"")),
        (ColumnType::String, r#""\ud83e""#, Err("not valid Unicode")),
    ] {
        match (column(kind, &format!("{{ \"n\" :\n{given} }}")), expected) {
            (Ok(found), Ok(expected)) => assert_eq!(found, expected),
            (Err(found), Err(expected)) => assert!(found.contains(expected), "{given}: {found}"),
            (found, _) => panic!("{given}: {found:?}"),
        }
    }
}

#[test]
fn fields_that_are_not_columns_may_hold_any_json() {
    let deep = "[".repeat(1_000) + &"]".repeat(1_000);
    for other in ["1e400", r#""\ud83e""#, &deep] {
        assert_eq!(column(ColumnType::Long, &format!(r#"{{"other":{other},"n":7}}"#)).as_deref(), Ok("7"));
    }
}

#[test]
fn settings_that_have_no_meaning_are_refused() {
    let columns = |name: &str| [(name.to_owned(), ColumnType::Long)].into();
    let flat = FormatSettings::new(FormatName::Flat);
    for (settings, key) in [
        (
            FormatSettings { schemas_enable: Some(false), ..FormatSettings::new(FormatName::Json) },
            "schemas_enable",
        ),
        (FormatSettings { columns: columns("a"), ..FormatSettings::new(FormatName::Value) }, "columns"),
        (FormatSettings { columns: columns("key"), ..flat.clone() }, "columns"),
        (FormatSettings { columns: columns("__op"), ..flat.clone() }, "columns"),
    ] {
        let problems = settings.problems();
        assert_eq!(problems.iter().map(|(key, _)| *key).collect::<Vec<_>>(), [key]);
    }
    assert_eq!(FormatSettings { columns: columns("value"), ..flat }.problems(), []);
}
