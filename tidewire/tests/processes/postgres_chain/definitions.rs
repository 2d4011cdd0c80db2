//! A sink for a whole database compares the definitions of types and generated columns, not only their names.

use super::database::Database;
use super::source_section;
use super::whole_database::{run, sink_section, wait_for_reason, wait_until_same};
use crate::processes::eventually;
use crate::processes::server::Server;

/// Starts to copy the table `t` between databases with these schemas.
fn start(source_schema: &str, sink_schema: &str) -> (Database, Database, Server) {
    let (origin, replica, mut server) = (Database::new(), Database::new(), Server::new("a"));
    origin.run(&format!("{source_schema}; CREATE PUBLICATION everything FOR ALL TABLES"));
    replica.run(sink_schema);
    let (source, sink) = (source_section(&origin), sink_section(&replica.url()));
    server.configure(&[], &format!("{source}on_migration = 'resync'\n{sink}"));
    server.start();
    (origin, replica, server)
}

fn status_has(server: &Server, text: &str) -> bool {
    server.api().admin("GET", "/v1/status").1.contains(text)
}

fn wait_for_notice(server: &Server, text: &str) {
    eventually(&format!("health names {text}"), 60, || status_has(server, text).then_some(()));
}

fn repair(server: &Server, (origin, replica): (&Database, &Database), reason: &str, sql: &str) {
    wait_for_reason(server, "halted", reason);
    replica.run(sql);
    run(server, &["sinks", "restart", "replica"]);
    wait_until_same(server, (origin, replica), &["t"]);
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_a_composite_type_with_other_attributes_halts_the_sink() {
    let table = "CREATE TABLE t (id int PRIMARY KEY, home addr)";
    let (origin, replica, server) = start(
        &format!("CREATE TYPE addr AS (street text, city text); {table}; INSERT INTO t VALUES (1, '(s,c)')"),
        &format!("CREATE TYPE addr AS (city text, street text); {table}"),
    );
    let reorder = "ALTER TYPE addr DROP ATTRIBUTE city, ADD ATTRIBUTE city text";
    repair(&server, (&origin, &replica), "(home.city text, home.street text) in the destination", reorder);

    // The first row keeps its text, so the resync does not send it again. Only a refill restores its country.
    let migration = "ALTER TYPE addr DROP ATTRIBUTE street, ADD ATTRIBUTE country text";
    origin.run(&format!("{migration}; UPDATE t SET home = '(s,c)'; INSERT INTO t VALUES (2, '(c,x)')"));
    repair(&server, (&origin, &replica), "home.country text) in the source", migration);
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_a_nested_domain_that_would_round_halts_the_sink() {
    let types = |base: &str| format!("CREATE DOMAIN d AS {base}; CREATE TYPE span AS RANGE (subtype = d)");
    let table =
        "CREATE TABLE t (id int PRIMARY KEY, v span[]); INSERT INTO t VALUES (1, ARRAY[span(1.2345, 2)])";
    let exact = types("numeric(12,4)");
    let (origin, replica, server) = start(&format!("{exact}; {table}"), &types("numeric(10,2)"));
    repair(
        &server,
        (&origin, &replica),
        "v[] range numeric(10,2)",
        &format!("DROP DOMAIN d CASCADE; {exact}"),
    );
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_another_generated_expression_halts_the_sink_but_another_spelling_does_not() {
    let schema = |labels: &str, condition: &str| {
        format!(
            "CREATE TYPE mood AS ENUM ({labels});
             CREATE TABLE t (id int PRIMARY KEY, v varchar, m mood, span interval,
                 same bool GENERATED ALWAYS AS ({condition} AND m = 'ok' AND span > '1 day') STORED,
                 g int GENERATED ALWAYS AS (id * 2) STORED)"
        )
    };
    let (origin, replica, server) = start(
        &schema("'ok'", "v IN ('a', 'b')"),
        &schema("'new', 'ok'", "v::text = ANY (ARRAY['a'::varchar, 'b'::varchar]::text[])"),
    );
    origin.run("INSERT INTO t VALUES (1)");
    wait_until_same(&server, (&origin, &replica), &["t"]);
    let migration = "ALTER TABLE t DROP g, ADD g int GENERATED ALWAYS AS (id * 3) STORED";
    origin.run(migration);
    repair(&server, (&origin, &replica), "SET EXPRESSION AS (id * 3)", migration);
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_a_different_body_of_a_generating_function_gives_a_notice() {
    let schema = |factor: u8| {
        format!(
            "CREATE FUNCTION same(i int) RETURNS int IMMUTABLE RETURN i + 1;
             CREATE FUNCTION scaled(i int) RETURNS int IMMUTABLE LANGUAGE sql AS 'SELECT i * {factor}';
             CREATE TABLE t (id int PRIMARY KEY, g int GENERATED ALWAYS AS (same(id) + scaled(id)) STORED)"
        )
    };
    let (_origin, _replica, server) = start(&format!("{}; INSERT INTO t VALUES (1)", schema(2)), &schema(3));
    wait_for_notice(&server, "function public.scaled(integer)");
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_a_type_redefined_in_the_destination_halts_an_idle_sink() {
    let schema = "CREATE TYPE addr AS (city text); CREATE TABLE t (id int PRIMARY KEY, home addr)";
    let (origin, replica, server) = start(&format!("{schema}; INSERT INTO t VALUES (1, '(c)')"), schema);
    wait_until_same(&server, (&origin, &replica), &["t"]);
    // The new run has published nothing, so it has not prepared the table.
    run(&server, &["sinks", "restart", "replica"]);
    replica.run("ALTER TYPE addr ADD ATTRIBUTE zip text");
    repair(
        &server,
        (&origin, &replica),
        "home.zip text) in the destination",
        "ALTER TYPE addr DROP ATTRIBUTE zip",
    );
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_each_generated_column_has_a_notice_until_its_definitions_are_accepted() {
    let nested =
        |body: &str| format!("CREATE OR REPLACE FUNCTION nested(i int) RETURNS bool IMMUTABLE RETURN {body}");
    let schema = |body: &str, version: &str| {
        format!(
            "CREATE EXTENSION pg_trgm VERSION '{version}'; {};
             CREATE FUNCTION caller(i int) RETURNS bool IMMUTABLE RETURN nested(i);
             CREATE TABLE t (id int PRIMARY KEY, a real GENERATED ALWAYS AS (similarity(id::text, '1')) STORED,
                 b bool GENERATED ALWAYS AS (caller(id)) STORED)",
            nested(body)
        )
    };
    let (origin, replica, server) =
        start(&schema("(i = 1 OR i = 2) AND i > 0", "1.6"), &schema("i = 1 OR (i = 2 AND i > 0)", "1.5"));
    let copy_row = |id: u8| {
        origin.run(&format!("INSERT INTO t VALUES ({id})"));
        wait_until_same(&server, (&origin, &replica), &["t"]);
    };
    copy_row(1);
    wait_for_notice(&server, "public.similarity(");
    wait_for_notice(&server, "public.nested(");

    run(&server, &["sinks", "accept", "replica"]);
    copy_row(2);
    assert!(!status_has(&server, "generated column"));
    replica.run(&nested("i < 3"));
    wait_for_notice(&server, "public.nested(");
    assert!(!status_has(&server, "public.similarity("));

    // A reset alone repairs nothing, so it must not count as an acceptance.
    run(&server, &["sinks", "reset", "replica", "--to", "beginning"]);
    wait_for_notice(&server, "public.similarity(");
}
