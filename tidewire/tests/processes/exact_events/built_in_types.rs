//! Compares random values of every built-in type with what the receiver gets.

use super::Pipeline;
use crate::processes::random;

/// Text with everything that one of the encodings escapes, and numbers and times of any size.
const GENERATORS: &str = r#"
    CREATE FUNCTION pick(VARIADIC text[]) RETURNS text LANGUAGE sql AS 'SELECT $1[1 + floor(random() * cardinality($1))]';
    CREATE FUNCTION words() RETURNS text LANGUAGE sql AS $$
        SELECT pick('', 'NULL', 'null', string_agg(pick('a', ' ', '"', '\', chr(39), ',', ';', '{', '}', '(', E'\n', E'\t', E'\x01', 'ä', '😀'), ''))
        FROM generate_series(1, 8) $$;
    CREATE FUNCTION whole(bits int) RETURNS numeric LANGUAGE sql AS $$
        SELECT greatest(-edge, least(edge - 1, (random() - 0.5)::numeric * 3 * edge))::numeric(30) FROM power(2::numeric, bits) edge $$;
    CREATE FUNCTION fraction(digits int) RETURNS text LANGUAGE sql AS $$
        SELECT pick('NaN', 'Infinity', '-Infinity', '0', '12.50', ((random() - 0.5) * 10 ^ ((random() - 0.5) * 2 * digits))::text) $$;
    CREATE FUNCTION moment() RETURNS text LANGUAGE sql AS $$
        SELECT pick('infinity', '-infinity', '0044-03-15 12:00 BC', '12345-01-01', to_timestamp(random() * 4e9)::text) $$"#;

/// Types, and an expression for a random value of them.
const SAMPLES: &[(&str, &str)] = &[
    ("bool", "random() < 0.5"),
    ("int2", "whole(15)"),
    ("int4", "whole(31)"),
    ("int8", "whole(63)"),
    ("oid xid xid8 cid", "abs(whole(30))"),
    ("float4", "fraction(30)"),
    ("float8 numeric", "fraction(300)"),
    ("money", "whole(40) / 100"),
    ("text varchar bpchar name refcursor", "words()"),
    ("char", "pick('a', '\"', ' ')"),
    ("bytea", "convert_to(words(), 'UTF8')"),
    ("date timestamp timestamptz", "moment()"),
    ("time timetz", "pick('24:00:00', '00:00:00.000001', '12:30:00+05:45')"),
    ("interval", "make_interval(months => whole(10)::int, days => whole(10)::int, secs => random() * 1e6)"),
    ("uuid", "md5(random()::text)"),
    ("json jsonb", r#"pick('{"a": [1, null, "\""]}', '[]', '"null"', '1.5', 'true')"#),
    ("jsonpath", "pick('$.a[*] ? (@ > 1)', '$')"),
    ("xml", "xmlelement(name a, md5(words()))"),
    ("bit varbit", "pick('0', '1')"),
    ("inet cidr", "pick('10.1.0.0/16', '::1')"),
    ("macaddr macaddr8", "'08:00:2b:01:02:03'"),
    ("point", "point(random(), -random())"),
    ("box lseg line path polygon", "format('((0,0),(%s,2))', 1 + random())"),
    ("circle", "circle(point(1, 2), random())"),
    ("tsvector tsquery", "pick('cat', quote_literal('a b'))"),
    ("pg_lsn", "'16/B374D848'"),
    ("tid", "'(1,2)'"),
    ("pg_snapshot txid_snapshot", "'10:20:12,14'"),
    ("int2vector oidvector", "'1 2'"),
    ("aclitem", "makeaclitem(0, 10, 'SELECT', false)"),
    ("int4range int8range numrange", "pick('empty', '[1,5)', '(,3]')"),
    ("int4multirange int8multirange nummultirange", "pick('{}', '{[1,2),[5,)}')"),
    ("daterange tsrange tstzrange", "pick('empty', '[2020-02-29,infinity)')"),
    ("datemultirange tsmultirange tstzmultirange", "pick('{}', '{[2020-02-29,2021-01-01)}')"),
    ("regclass", "'pg_class'"),
    ("regcollation", "'\"C\"'"),
    ("regconfig regdictionary", "'simple'"),
    ("regnamespace", "'pg_catalog'"),
    ("regoper", "'||/'"),
    ("regoperator", "'+(int,int)'"),
    ("regproc", "'now'"),
    ("regprocedure", "'abs(int)'"),
    ("regrole", "'pg_monitor'"),
    ("regtype", "'int4'"),
];

/// The built-in types that can be written. The others are internal, and have no arrays.
const BUILT_IN: &str = "SELECT typname FROM pg_type WHERE typnamespace = 'pg_catalog'::regnamespace
                        AND typtype IN ('b', 'r', 'm') AND typarray <> 0 AND typname <> 'gtsvector' ORDER BY 1";

/// Returns the statements that create a table for a type and the shape of its events, and one that adds rows.
fn table_for(name: &str, expression: &str) -> (String, String) {
    let (kind, table) = (format!("pg_catalog.\"{name}\""), format!("of_{name}"));
    // PostgreSQL would read the items of an array of documents as strings within JSON.
    let item = if name.starts_with("json") && name != "jsonpath" { "text".to_owned() } else { kind.clone() };
    let columns = |item: &str, domain: &str, domain_item: &str| {
        format!(
            "id int, plain {kind}, list {item}[], grid {item}[], bounded {item}[], domain {domain}, domains {domain_item}[], \
             composite {table}_pair, composites {table}_pair[], range {table}_range, large text"
        )
    };
    let domain = format!("{table}_domain");
    let create = format!(
        "CREATE DOMAIN {domain} AS {kind}; CREATE TYPE {table}_pair AS (value {kind}, note text);
         DO $$ BEGIN CREATE TYPE {table}_range AS RANGE (subtype = {kind}, multirange_type_name = {table}_spans);
             EXCEPTION WHEN undefined_object THEN
             CREATE TYPE {table}_range AS RANGE (subtype = text, multirange_type_name = {table}_spans); END $$;
         CREATE TABLE {table} ({}, PRIMARY KEY (id)); ALTER TABLE {table} ALTER large SET STORAGE EXTERNAL;
         CREATE TYPE {table}_shape AS ({});
         CREATE FUNCTION {table}_value() RETURNS {kind} LANGUAGE sql
             AS $$ SELECT CASE WHEN random() < 0.85 THEN ({expression})::text::{kind} END $$;",
        columns(&kind, &domain, &domain),
        columns(&item, &kind, &item),
    );
    let (value, pair) = (format!("{table}_value()"), format!("({table}_value(), words())::{table}_pair"));
    let (list, quoted) = (
        format!("(SELECT array_agg({value}) FROM generate_series(0, id % 3))"),
        format!(r#"'"' || regexp_replace({value}::text, '["\\]', '\\\&', 'g') || '"'"#),
    );
    // An array of vectors can only be built from text.
    let list =
        if name.ends_with("vector") { format!("('{{' || {quoted} || ',NULL}}')::{kind}[]") } else { list };
    let insert = format!(
        "INSERT INTO {table} SELECT id, {value}, {list},
             ('{{{{' || {quoted} || '}}' || (SELECT typdelim::text FROM pg_type WHERE oid = '{kind}'::regtype) || '{{NULL}}}}')::{kind}[],
             ('[0:0]={{' || {quoted} || '}}')::{kind}[], {value}, ({list})::text::{domain}[], {pair}, ARRAY[{pair}, NULL],
             ('[' || {quoted} || ',)')::{table}_range, rpad(words(), 3000, 'x')
         FROM generate_series($FIRST, $FIRST + 7) id;"
    );
    (create, insert)
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_values_of_every_type_arrive_as_the_database_has_them() {
    let seed = (random("types").next_u64() % 1_000_000) as f64 / 1e6;
    let samples =
        SAMPLES.iter().flat_map(|(names, expression)| names.split(' ').map(move |name| (name, *expression)));
    let (mut names, (create, insert)): (Vec<_>, (String, String)) =
        samples.map(|(name, expression)| (name, table_for(name, expression))).unzip();
    let setup = format!("{GENERATORS}; SELECT setseed({seed}); {create} {}", insert.replace("$FIRST", "1"));
    let mut pipeline = Pipeline::start(&setup, "");
    let compare = |pipeline: &Pipeline, names: &[&str]| {
        names
            .iter()
            .for_each(|name| pipeline.wait_until_equal(&format!("of_{name}"), &format!("of_{name}_shape")));
    };
    names.sort_unstable();
    let mut missing = pipeline.schema.run(BUILT_IN);
    missing.retain(|name| !names.contains(&name.as_str()));
    assert_eq!(missing, [""; 0]);
    compare(&pipeline, &names);
    pipeline.schema.run(&insert.replace("$FIRST", "11"));
    for name in &names {
        pipeline.schema.run(&format!(
            "UPDATE of_{name} SET plain = of_{name}_value(), list = NULL WHERE id % 2 = 0;
             UPDATE of_{name} SET id = -id WHERE id % 3 = 0; DELETE FROM of_{name} WHERE id % 7 = 0"
        ));
    }
    compare(&pipeline, &names);
    pipeline.kill_and_drop_slot();
}
