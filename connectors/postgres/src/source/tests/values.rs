//! The JSON of each type, which must be the same in the copy and in the stream.

use super::database::{Database, wait_for_contents};

/// A type, a value in SQL, and its JSON. An empty string stands for a field that is left out.
const VALUES: &[(&str, &str, &str)] = &[
    ("boolean", "true", "true"),
    ("boolean", "NULL", "null"),
    ("smallint", "-32768", "-32768"),
    ("bigint", "9223372036854775807", "9223372036854775807"),
    ("real", "'3.4028235e38'", "3.4028235e+38"),
    ("float8", "0.1::float8 + 0.2", "0.30000000000000004"),
    ("float8", "'5e-324'", "5e-324"),
    ("float8", "'-0'", "-0"),
    ("float8[]", "'{NaN,-Infinity,1.5}'", r#"["NaN","-Infinity",1.5]"#),
    (
        "numeric",
        "123456789012345678901234567890.1234567890",
        r#""123456789012345678901234567890.1234567890""#,
    ),
    ("numeric", "'NaN'", r#""NaN""#),
    ("money", "1234.5", r#""$1,234.50""#),
    ("text", r#"E'a\t"b"\\\n\r\b\f\x0b\x01é🌊'"#, r#""a\t\"b\"\\\n\r\b\f\u000b\u0001é🌊""#),
    ("text", r"'\N'", r#""\\N""#),
    ("text", "''", r#""""#),
    ("char(3)", "'a'", r#""a  ""#),
    ("bytea", r"'\x00ff5c'", r#""\\x00ff5c""#),
    ("bit(3)", "B'101'", r#""101""#),
    ("uuid", "'A0EEBC99-9C0B-4EF8-BB6D-6BB9BD380A11'", r#""a0eebc99-9c0b-4ef8-bb6d-6bb9bd380a11""#),
    ("inet", "'10.0.0.1'", r#""10.0.0.1""#),
    ("date", "'2026-03-04'", r#""2026-03-04""#),
    ("timetz", "'01:02:03.5+05:45'", r#""01:02:03.5+05:45""#),
    ("timestamp", "'2026-03-04 05:06:07'", r#""2026-03-04T05:06:07""#),
    ("timestamptz", "'2026-03-04 05:06:07.000008+02'", r#""2026-03-04T03:06:07.000008Z""#),
    ("timestamptz", "'0044-03-15 12:00+00 BC'", r#""0044-03-15 12:00:00+00 BC""#),
    ("timestamptz", "'12026-03-04 12:00+00'", r#""12026-03-04 12:00:00+00""#),
    ("timestamptz[]", "'{infinity,2026-03-04 05:06+00}'", r#"["infinity","2026-03-04T05:06:00Z"]"#),
    ("interval", "'1 year -2 days 3.5 seconds'", r#""P1Y-2DT3.5S""#),
    ("json", r#"'{"b": 1e400,  "b": "\u0000"}'"#, r#"{"b": 1e400,  "b": "\u0000"}"#),
    ("jsonb", r#"'{"a":[1.10]}'"#, r#"{"a": [1.10]}"#),
    ("jsonb", "'null'", "null"),
    ("jsonb", "NULL", ""),
    ("jsonb[]", "ARRAY['null', NULL, '[1]']::jsonb[]", r#"["null",null,"[1]"]"#),
    ("int[]", "'{{1,2},{NULL,4}}'", "[[1,2],[null,4]]"),
    ("int[]", "'{}'", "[]"),
    ("int[]", "'[0:1]={1,2}'", r#""[0:1]={1,2}""#),
    ("boolean[]", "'{t,f}'", "[true,false]"),
    ("text[]", r#"ARRAY['NULL', NULL, '', 'a,b', '{"\}', 'é']"#, r#"["NULL",null,"","a,b","{\"\\}","é"]"#),
    ("box[]", "'{(1,1),(0,0);(2,2),(1,1)}'", r#"["(1,1),(0,0)","(2,2),(1,1)"]"#),
    ("int4range", "'[1,3]'", r#""[1,4)""#),
    ("mood", "'so so'", r#""so so""#),
    ("mood[]", "'{so so}'", r#"["so so"]"#),
    ("quantity", "7", "7"),
    ("quantity[]", "'{7}'", "[7]"),
    ("quantities", "'{7}'", "[7]"),
    ("pair", "ROW(1, 'a b')", r#""(1,\"a b\")""#),
];

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_every_type_arrives_exactly_whatever_the_settings() {
    let (mut columns, mut literals, mut json) = (String::new(), String::new(), String::new());
    for (index, (sql_type, literal, expected)) in VALUES.iter().enumerate() {
        columns += &format!(", c{index} {sql_type}");
        literals += &format!(", {literal}");
        if !expected.is_empty() {
            json += &format!(",\"c{index}\":{expected}");
        }
    }
    let database = Database::new(&format!(
        "CREATE TYPE mood AS ENUM ('so so'); CREATE TYPE pair AS (a int, b text);
         CREATE DOMAIN quantity AS int; CREATE DOMAIN quantities AS quantity[];
         CREATE TABLE t (id int PRIMARY KEY {columns}, derived int GENERATED ALWAYS AS (id) STORED);
         CREATE PUBLICATION p FOR TABLE t;
         INSERT INTO t VALUES (1 {literals});
         ALTER DATABASE $SLOT SET DateStyle = 'German'; ALTER DATABASE $SLOT SET TimeZone = 'Asia/Kathmandu';
         ALTER DATABASE $SLOT SET IntervalStyle = 'sql_standard'; ALTER DATABASE $SLOT SET bytea_output = 'escape';
         ALTER DATABASE $SLOT SET extra_float_digits = -5; ALTER DATABASE $SLOT SET client_encoding = 'LATIN1'"
    ))
    .await;
    let rig = database.start().await;
    database.run(&format!("INSERT INTO t VALUES (2 {literals})")).await;
    let [copied, streamed] = [1, 2].map(|id| format!("{{\"id\":{id}{json}}}"));
    wait_for_contents(&rig, &[("t/1", &copied), ("t/2", &streamed)]).await;
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_odd_names_and_composite_keys_stay_distinct() {
    let table = r#""s.1"."T""; DROP/%""#;
    let mut database = Database::new(&format!(
        r#"CREATE SCHEMA "s.1"; CREATE TABLE {table} ("a""\" text, "b'; --" text, PRIMARY KEY ("b'; --", "a""\"));
           CREATE PUBLICATION "P', \""x" FOR TABLE {table};
           INSERT INTO {table} VALUES ('c', 'a/b'), ('b/c', 'a')"#
    ))
    .await;
    database.config.publication = r#"P', \"x"#.to_owned();
    database.config.key_prefix = "pg/".to_owned();
    let rig = database.start().await;
    database.run(&format!(r"INSERT INTO {table} VALUES ('', E'%2F\n')")).await;
    let expected = [
        (r#"pg/s%2E1.T"; DROP%2F%25/a%2Fb/c"#, r#"{"a\"\\":"c","b'; --":"a/b"}"#),
        (r#"pg/s%2E1.T"; DROP%2F%25/a/b%2Fc"#, r#"{"a\"\\":"b/c","b'; --":"a"}"#),
        (r#"pg/s%2E1.T"; DROP%2F%25/%252F%0A/"#, r#"{"a\"\\":"","b'; --":"%2F\n"}"#),
    ];
    wait_for_contents(&rig, &expected).await;
    database.finish(rig).await;
}
