//! The rows in the table: types, names, deletes and hidden fields.

use serde_json::json;
use tidewire_connectors_base::format::ColumnType;
use tidewire_core::error::SinkErrorKind;
use tidewire_core::feed::{Batch, StateRow};
use tidewire_core::id::Version;
use tidewire_core::record::Mutation;
use tidewire_core::sink::{Sink, StatefulSink};

use super::rig::{Rig, columns};

/// A column's type, a JSON field, and PostgreSQL's text for the stored value.
const TYPES: &[(&str, &str, &str)] = &[
    ("boolean", "false", "f"),
    ("smallint", "-32768", "-32768"),
    ("bigint", "9223372036854775807", "9223372036854775807"),
    ("real", r#""NaN""#, "NaN"),
    ("float8", "0.30000000000000004", "0.30000000000000004"),
    ("float8", "-0", "-0"),
    ("numeric", "123456789012345678901234567890.1234567890", "123456789012345678901234567890.1234567890"),
    ("numeric(6, 2)", r#""12.50""#, "12.50"),
    ("money", r#""-$1,234.50""#, "-$1,234.50"),
    ("text", r#""tab\t\"é🌊\" \\ \n""#, "tab\t\"é🌊\" \\ \n"),
    ("text", r#""""#, ""),
    ("text", "null", "NULL"),
    ("char(4)", r#""ab""#, "ab  "),
    ("bit(3)", r#""101""#, "101"),
    ("bytea", r#""\\x00ff5c""#, r"\x00ff5c"),
    ("uuid", r#""00000000-0000-4000-8000-00000000002a""#, "00000000-0000-4000-8000-00000000002a"),
    ("inet", r#""10.0.0.1/8""#, "10.0.0.1/8"),
    ("date", r#""4713-01-01 BC""#, "4713-01-01 BC"),
    ("timetz", r#""01:02:03.5+05:45""#, "01:02:03.5+05:45"),
    ("timestamp", r#""2026-03-04T05:06:07""#, "2026-03-04 05:06:07"),
    ("timestamptz", r#""2026-03-04T05:06:07.000008+05:45""#, "2026-03-03 23:21:07.000008+00"),
    ("timestamptz", r#""-infinity""#, "-infinity"),
    ("interval", r#""P1Y-2DT3.5S""#, "1 year -2 days +00:00:03.5"),
    ("json", r#"{"b": 1,  "b": 1e400}"#, r#"{"b": 1,  "b": 1e400}"#),
    ("jsonb", r#"{"a":[1.10,null]}"#, r#"{"a": [1.10, null]}"#),
    ("jsonb", "null", "null"),
    ("jsonb", r#""text""#, r#""text""#),
    ("mood", r#""so \"so\"""#, r#"so "so""#),
    ("quantity", "7", "7"),
    ("pair", r#""(1,\"a b\")""#, r#"(1,"a b")"#),
    ("int4range", r#""[1,4)""#, "[1,4)"),
    ("int[]", "[[1,2],[null,4]]", "{{1,2},{NULL,4}}"),
    ("int[]", r#""[0:1]={1,2}""#, "[0:1]={1,2}"),
    ("int[]", "[]", "{}"),
    ("text[]", r#"["NULL",null,"","a,b","{\"\\}"]"#, r#"{"NULL",NULL,"","a,b","{\"\\}"}"#),
    ("float8[]", r#"["NaN","-Infinity",1e-300]"#, "{NaN,-Infinity,1e-300}"),
    ("jsonb[]", r#"["null",null,"[1]"]"#, r#"{"null",NULL,[1]}"#),
    ("box[]", r#"["(1,1),(0,0)","(2,2),(1,1)"]"#, "{(1,1),(0,0);(2,2),(1,1)}"),
    ("mood[]", r#"["fine"]"#, "{fine}"),
];

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_every_common_type_arrives_exactly_in_an_existing_table() {
    let list = |item: fn(usize, &str, &str) -> String| {
        let items = TYPES.iter().enumerate().map(|(index, (sql_type, json, _))| item(index, sql_type, json));
        items.collect::<Vec<_>>().join(",")
    };
    let mut rig = Rig::new(&format!(
        r#"CREATE TYPE mood AS ENUM ('fine', 'so "so"'); CREATE TYPE pair AS (a int, b text);
           CREATE DOMAIN quantity AS int CHECK (VALUE >= 0);
           CREATE TABLE t (key text PRIMARY KEY, version bigint, {})"#,
        list(|index, sql_type, _| format!("c{index} {sql_type}"))
    ))
    .await;
    rig.config.match_columns = true;
    rig.put("full", format!("{{{}}}", list(|index, _, json| format!(r#""c{index}":{json}"#)))).await.unwrap();
    rig.put("empty", r#"{"unknown":1}"#).await.unwrap();
    for (index, (sql_type, json, stored)) in TYPES.iter().enumerate() {
        let found = rig.run(&format!("SELECT c{index} FROM t ORDER BY key")).await;
        assert_eq!(found, ["NULL", *stored], "{json} as {sql_type}");
    }
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_the_sink_creates_a_table_with_typed_columns() {
    let mut rig = Rig::new("").await;
    rig.config.columns = columns(
        r#"a = "long"
           b = "double"
           c = "boolean"
           d = "timestamp"
           e = "decimal(10,2)"
           f = "decimal"
           g = "json"
           "/items/*/sku as h" = "array<string>"
           i = "array<json>""#,
    );
    let value = r#"{"a":-9223372036854775808,"b":1e-300,"c":true,"d":"2026-01-02T03:04:05.123456-08:00","e":-0.5,
        "f":"0.10000000000000000000001","g":{"x":[1]},"items":[{"sku":"a\"\\"},{"sku":null},{"sku":"NULL"}],"i":[{"y":1},"z"]}"#;
    rig.put("full", value).await.unwrap();
    rig.put("empty", r#"{"a":null}"#).await.unwrap();
    let full = r#"-9223372036854775808|1e-300|t|2026-01-02 11:04:05.123456+00|-0.50|0.10000000000000000000001|{"x": [1]}|"#;
    assert_eq!(
        rig.run("SELECT a, b, c, d, e, f, g, h, i FROM t ORDER BY key").await,
        [["NULL"; 9].join("|"), format!(r#"{full}{{"a\"\\",NULL,"NULL"}}|{{"{{\"y\": 1}}","\"z\""}}"#)]
    );
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_large_and_binary_values_and_keys_arrive_exactly() {
    let mut rig = Rig::new("").await;
    let large: String = (0..200_000).map(|number| format!("{number}é,")).collect();
    rig.put("large", large.clone()).await.unwrap();
    assert!(rig.rows().await == [format!("large|{large}")]);
    rig.put("large", &b"a\0\xff"[..]).await.unwrap();
    rig.put("nothing", "").await.unwrap();
    assert_eq!(rig.run("SELECT value, value_bytes FROM t ORDER BY key").await, [r"NULL|\x6100ff", "|NULL"]);
    let error = rig.put(&b"\xff"[..], "1").await.unwrap_err();
    assert!(error.kind() == SinkErrorKind::Record && error.to_string().contains("bytea"), "{error}");

    let mut rig = Rig::new("CREATE TABLE t (key bytea PRIMARY KEY, version bigint, value bytea)").await;
    rig.put(&b"\xff\0"[..], r"\x00").await.unwrap();
    assert_eq!(rig.rows().await, [r"\xff00|\x5c783030"]);
    let listed = rig.start().await.unwrap().keys(None).await.unwrap();
    assert!(listed.len() == 1 && listed[0].0 == b"\xff\0"[..], "{listed:?}");
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_table_and_column_names_stay_names() {
    let mut rig = Rig::new("CREATE TABLE t (value text)").await;
    let names = [r#"a"); DROP TABLE t; --"#, "$1", "excluded", r"é '🌊' \", "A.b"];
    rig.config.table = r#""x""; DROP TABLE t; --'.\""#.to_owned();
    rig.config.progress_table = Some("p'); DROP TABLE t; --".to_owned());
    (rig.config.key_column, rig.config.version_column) = ("t\" = '' OR \"t".to_owned(), "select".to_owned());
    rig.config.columns = names.iter().map(|name| ((*name).to_owned(), ColumnType::String)).collect();
    let value = serde_json::Value::from_iter(names.map(|name| (name, json!(name)))).to_string();
    rig.put("gone", value.clone()).await.unwrap();
    // The same table, now by the names in the catalog.
    (rig.config.columns, rig.config.match_columns) = (columns(""), true);
    let mut sink = rig.start().await.unwrap();
    rig.deliver(&mut sink, &[Mutation::set("'); --", value), Mutation::delete("gone")]).await.unwrap();

    assert_eq!(sink.keys(None).await.unwrap().len(), 1);
    let row = rig.run(&format!("SELECT to_jsonb(t) FROM {} t", rig.config.table)).await.concat();
    let row: serde_json::Value = serde_json::from_str(&row).unwrap();
    assert!(names.iter().all(|name| row[*name] == *name) && row[&rig.config.key_column] == "'); --", "{row}");
    assert_eq!(rig.run("SELECT count(*) FROM t").await, ["0"]);
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_range_delete_follows_the_order_of_the_tree_and_not_the_collation() {
    let mut rig =
        Rig::new(r#"CREATE TABLE t (key text COLLATE "und-x-icu" PRIMARY KEY, version bigint, value text)"#)
            .await;
    let mut sink = rig.start().await.unwrap();
    let keys = (0..2_500).map(|number| format!("a{number}")).chain(["A1", "b"].map(String::from));
    rig.deliver(&mut sink, &keys.map(|key| Mutation::set(key, "1")).collect::<Vec<_>>()).await.unwrap();
    rig.log.push(&[Mutation::set("a-unsent", "1")]);
    rig.log.push(&[Mutation::delete_range("a", "b")]);
    rig.deliver(&mut sink, &[Mutation::set("a7", "2")]).await.unwrap();
    assert_eq!(rig.rows().await, ["A1|1", "a7|2", "b|1"]);
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_only_a_snapshot_row_replaces_a_row_with_a_higher_version() {
    let mut rig = Rig::new("").await;
    let mut sink = rig.start().await.unwrap();
    rig.run("INSERT INTO t SELECT key, 9e18, 'newer' FROM unnest('{a,b}'::text[]) key").await;
    rig.deliver(&mut sink, &[Mutation::set("a", "older"), Mutation::delete("b")]).await.unwrap();
    assert_eq!(rig.rows().await, ["a|newer", "b|newer"]);

    let row = |key: &'static str, value| StateRow {
        key: key.into(),
        value,
        deadline_ms: None,
        version: Version::default(),
    };
    let rows = vec![row("a", Some("current".into())), row("b", None)];
    sink.write(Batch::of_rows(rows, rig.context.checkpoint)).await.unwrap();
    sink.sync().await.unwrap();
    assert_eq!(rig.rows().await, ["a|current"]);
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_rejected_row_is_blamed_without_quoting_its_value() {
    let mut rig = Rig::new(
        "CREATE TABLE t (key text PRIMARY KEY, version bigint, number int, short varchar(3), pin text,
             checked text CHECK (checked = ''))",
    )
    .await;
    (rig.config.match_columns, rig.config.mask_fields) = (true, vec!["/pin".to_owned()]);
    for value in [
        r#"{"number":"secret"}"#,
        r#"{"short":"secret"}"#,
        r#"{"checked":"secret"}"#,
        r#"{"checked":"secret\u0000"}"#,
        r#"["secret"]"#,
        r#"{"pin":"secret""#,
    ] {
        let error = rig.put("bad", value).await.expect_err(value);
        assert_eq!(error.kind(), SinkErrorKind::Record, "{error}");
        assert!(!format!("{error} {error:?}").contains("secret"), "{error:?}");
    }
    rig.put("good", r#"{"pin":"secret"}"#).await.unwrap();
    assert_eq!(rig.run("SELECT key, pin FROM t").await, ["good|***"]);
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_starting_over_removes_the_rows_whose_keys_have_a_hidden_field() {
    let mut rig = Rig::new("").await;
    rig.config.mask_fields = vec!["/card".to_owned()];
    let mut sink = rig.start().await.unwrap();
    rig.run(r#"INSERT INTO t VALUES ('kept', 1, '1'), (E'set\x1f{"card":"4111"}', 1, '')"#).await;
    let mut after = None;
    while let Some((last, _)) = sink.keys(after.take()).await.unwrap().pop() {
        after = Some(last);
    }
    assert_eq!(rig.rows().await, ["kept|1"]);
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_the_key_and_the_version_never_replace_a_field() {
    let mut rig = Rig::new("CREATE TABLE t (key text PRIMARY KEY, version bigint, tw_version bigint)").await;
    rig.config.match_columns = true;
    for (value, setting) in [(r#"{"version":7}"#, "version_column"), (r#"{"key":"other"}"#, "key_column")] {
        let error = rig.put("k", value).await.expect_err(value);
        assert!(error.kind() == SinkErrorKind::Record && error.to_string().contains(setting), "{error}");
    }
    rig.config.version_column = "tw_version".to_owned();
    rig.put("k", r#"{"key":"k","version":7}"#).await.unwrap();
    assert_eq!(rig.run("SELECT key, version FROM t").await, ["k|7"]);
}
