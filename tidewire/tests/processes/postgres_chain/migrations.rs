//! A sink for a whole database follows migrations by itself, as a database owner who is no superuser.

use std::process::Stdio;

use super::database::Database;
use super::source_section;
use super::whole_database::{run, sink_section, wait_for, wait_for_reason};
use crate::processes::eventually;
use crate::processes::server::Server;

struct DatabasePair {
    server: Server,
    origin: Database,
    replica: Database,
}

impl DatabasePair {
    /// Starts from the same schema in both databases, which must have the table `t`.
    fn new(schema: &str, rows: &str) -> Self {
        let (origin, replica, mut server) = (Database::new(), Database::new(), Server::new("a"));
        origin.run(&format!("CREATE PUBLICATION everything FOR ALL TABLES; {schema}; {rows}"));
        replica.run(&format!(
            "CREATE USER plain; ALTER DATABASE postgres OWNER TO plain;
             GRANT SET ON PARAMETER session_replication_role TO plain; SET ROLE plain; {schema}"
        ));
        server.configure(
            &[],
            &(source_section(&origin) + &sink_section(&replica.url().replace("test@", "plain@"))),
        );
        server.start();
        let pair = Self { server, origin, replica };
        pair.converge(&["t"]);
        pair
    }

    /// Waits until the tables have the same names of columns and the same values.
    fn converge(&self, tables: &[&str]) {
        for table in tables {
            let query = format!("SELECT jsonb_agg(r ORDER BY id) FROM {table} r");
            wait_for(&self.server, &self.replica, &query, &self.origin.run(&query));
        }
    }

    fn migrate(&self, sql: &str, tables: &[&str]) {
        self.origin.run(sql);
        self.converge(tables);
    }

    /// Returns the statements of the halt whose reason contains `part`.
    fn advice(&self, part: &str) -> String {
        wait_for_reason(&self.server, "halted", part).split('`').nth(1).expect("a statement").to_owned()
    }
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_converted_and_renamed_columns_get_the_values_of_the_source() {
    let pair = DatabasePair::new(
        "CREATE TABLE t (id int PRIMARY KEY, at bigint NOT NULL DEFAULT 0, a int, b int); CREATE INDEX own ON t (a);
         CREATE TABLE u (id int PRIMARY KEY REFERENCES t, v jsonb)",
        r#"INSERT INTO t VALUES (1, 1700000000, 2, 3); INSERT INTO u VALUES (1, '"dark"')"#,
    );
    pair.migrate(
        "ALTER TABLE t ALTER id TYPE bigint, ALTER at DROP DEFAULT, ALTER at TYPE timestamp USING to_timestamp(at);
         ALTER TABLE t RENAME a TO c; ALTER TABLE t RENAME b TO a; ALTER TABLE t RENAME c TO b;
         ALTER TABLE u ALTER v TYPE text USING v #>> '{}'",
        &["t", "u"],
    );
    pair.migrate(
        "ALTER TABLE t RENAME id TO old_id; ALTER TABLE t ADD id int;
         CREATE SCHEMA other; ALTER TABLE t RENAME TO moved; ALTER TABLE moved SET SCHEMA other",
        &["other.moved"],
    );
    assert!(
        pair.replica.run("SELECT pg_get_indexdef('other.own'::regclass)").ends_with("moved USING btree (b)")
    );

    // The row keeps its form in the tree, so the source does not send it again.
    pair.replica.run("ALTER TABLE u ALTER v TYPE jsonb USING '0'");
    pair.migrate("ALTER TABLE u ALTER v TYPE jsonb USING to_jsonb(v)", &["u"]);
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_the_destination_may_be_migrated_first_even_across_a_crash() {
    let mut pair =
        DatabasePair::new("CREATE TABLE t (id int PRIMARY KEY, a int)", "INSERT INTO t VALUES (1, 1)");
    pair.replica.run(
        "ALTER TABLE t ADD note text DEFAULT 'own'; ALTER TABLE t RENAME a TO b; ALTER TABLE t RENAME TO u",
    );
    pair.origin.run("INSERT INTO t VALUES (2, 2)");
    wait_for(&pair.server, &pair.replica, "SELECT b, note FROM u WHERE id = 2", "2|own");
    pair.origin.run("ALTER TABLE t ADD note text");
    wait_for(&pair.server, &pair.replica, "SELECT count(*), count(note) FROM u", "2|0");
    pair.server.kill();
    pair.origin.run("ALTER TABLE t RENAME a TO b; ALTER TABLE t RENAME TO u");
    pair.server.start();
    pair.migrate("INSERT INTO u VALUES (3, 3, 'new')", &["u"]);
    assert_eq!(pair.replica.run("SELECT to_regclass('t')"), "");
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_a_rejected_row_gets_its_null_its_label_and_its_partition() {
    let pair = DatabasePair::new(
        "CREATE TYPE state AS ENUM ('b');
         CREATE TABLE t (id int PRIMARY KEY, s state[], n int NOT NULL DEFAULT 0) PARTITION BY LIST (id);
         CREATE TABLE t1 PARTITION OF t FOR VALUES IN (1)",
        "INSERT INTO t VALUES (1); ALTER PUBLICATION everything SET (publish_via_partition_root)",
    );
    pair.origin.run("ALTER TYPE state ADD VALUE 'a' BEFORE 'b'; ALTER TYPE state ADD VALUE 'it''s'");
    pair.migrate(
        "ALTER TABLE t ALTER n DROP NOT NULL; CREATE TABLE t2 PARTITION OF t FOR VALUES IN (2);
         INSERT INTO t VALUES (2, '{a}', NULL)",
        &["t", "t2"],
    );
    assert_eq!(pair.replica.run("SELECT enum_range(NULL::state)"), "{a,b,it's}");
    pair.migrate("ALTER TABLE t ALTER n TYPE text", &["t"]);
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_partitions_are_split_nested_and_given_new_bounds() {
    let pair = DatabasePair::new(
        "CREATE TABLE t (id text PRIMARY KEY, v int) PARTITION BY LIST (id); CREATE TABLE rest PARTITION OF t DEFAULT;
         CREATE TABLE t1 PARTITION OF t FOR VALUES IN ('a')",
        "INSERT INTO t VALUES ('a', 1), ('b', 2), ('z', 3)",
    );
    pair.migrate(
        r"DELETE FROM t WHERE id < 'z'; CREATE TABLE t2 PARTITION OF t FOR VALUES IN ('b', '\'')') PARTITION BY HASH (id);
          CREATE TABLE leaf PARTITION OF t2 FOR VALUES WITH (modulus 1, remainder 0);
          DROP TABLE t1; CREATE TABLE t1 PARTITION OF t FOR VALUES IN ('c');
          INSERT INTO t VALUES ('b', 4), ('c', 5), ('\'')', 6)",
        &["t", "t1", "t2"],
    );
    pair.migrate("DROP TABLE t1; ALTER TABLE t ALTER v TYPE text; ALTER TABLE t RENAME v TO w", &["t"]);
    assert_eq!(pair.replica.run("SELECT v FROM t1"), "5");
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_the_sink_drops_no_column_and_resumes_once_its_advice_is_followed() {
    let pair = DatabasePair::new(
        "CREATE TABLE t (id int PRIMARY KEY, a int, b int NOT NULL); CREATE VIEW v AS SELECT b FROM t",
        "INSERT INTO t VALUES (1, 2, 3); DROP VIEW v",
    );
    pair.origin.run(
        "ALTER TABLE t DROP a; ALTER TABLE t RENAME b TO a; ALTER TABLE t ALTER a TYPE text USING a * 2",
    );
    let advice = pair.advice("DROP VIEW");
    assert_eq!(pair.replica.run("TABLE t"), "1|2|3");
    pair.replica.run(&advice);
    pair.converge(&["t"]);

    pair.replica.run("CREATE INDEX ON t (a text_pattern_ops); ALTER TABLE t ADD CHECK (a LIKE '_')");
    pair.origin.run("ALTER TABLE t ALTER a TYPE jsonb USING a::jsonb");
    pair.replica.run(&pair.advice("DROP INDEX"));
    pair.converge(&["t"]);

    pair.replica.run("ALTER TABLE t OWNER TO test; GRANT SELECT, INSERT, DELETE ON t TO plain");
    pair.origin.run("ALTER TABLE t ALTER a TYPE bool USING true");
    pair.replica.run(&pair.advice("USING NULL"));
    pair.converge(&["t"]);

    // The stream cannot tell this from a rename.
    pair.origin.run("ALTER TABLE t DROP a, ADD c bool; UPDATE t SET c = false");
    pair.replica.run(&pair.advice("drops none"));
    pair.converge(&["t"]);
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_a_migration_waits_for_a_long_reader_without_blocking_others() {
    let pair = DatabasePair::new("CREATE TABLE t (id int PRIMARY KEY)", "INSERT INTO t VALUES (1)");
    let mut reader =
        pair.replica.psql("SELECT pg_sleep(600) FROM t").stderr(Stdio::null()).spawn().expect("it starts");
    let sleeping = "FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
    wait_for(&pair.server, &pair.replica, &format!("SELECT count(*) {sleeping}"), "1");
    pair.origin.run("ALTER TABLE t ADD n int; UPDATE t SET n = 2");
    wait_for_reason(&pair.server, "backing_off", "waiting for other transactions");
    assert_eq!(pair.replica.run("TABLE t"), "1");
    pair.replica.run(&format!("SELECT pg_cancel_backend(pid) {sleeping}"));
    reader.wait().expect("our child");
    pair.converge(&["t"]);
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_a_column_is_renamed_with_the_state_of_the_previous_release() {
    let mut pair =
        DatabasePair::new("CREATE TABLE t (id int PRIMARY KEY, a int)", "INSERT INTO t VALUES (1, 1)");
    pair.server.kill();
    pair.replica.run(
        "UPDATE tidewire_sinks SET table_identity = table_identity #- '{catalog,stage}' #- '{catalog,tables,t/,source}'
             #- '{catalog,tables,t/,ancestry}' #- '{catalog,tables,t/,columns}'",
    );
    pair.origin.run("ALTER TABLE t RENAME a TO b");
    pair.server.start();
    pair.converge(&["t"]);
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_parents_keep_their_names_and_the_children_that_the_source_has_not_removed() {
    let partitioned =
        |name: &str| format!("CREATE TABLE {name} (id int PRIMARY KEY) PARTITION BY LIST (id);");
    let schema = ["t", "dropped", "emptied"]
        .map(|name| format!("{} CREATE TABLE {name}1 PARTITION OF {name} DEFAULT;", partitioned(name)));
    let pair = DatabasePair::new(
        &(schema.concat() + "CREATE TABLE u (id int PRIMARY KEY); CREATE TABLE grown (id int PRIMARY KEY)"),
        &["t", "dropped", "emptied", "u", "grown"]
            .map(|name| format!("INSERT INTO {name} VALUES (1);"))
            .concat(),
    );
    pair.replica.run("CREATE TABLE reports (id int); ALTER TABLE u INHERIT reports");
    pair.migrate(
        &format!(
            "{} ALTER TABLE t DETACH PARTITION t1; ALTER TABLE archive ATTACH PARTITION t1 DEFAULT;
             ALTER TABLE grown RENAME TO grown1; {} ALTER TABLE grown ATTACH PARTITION grown1 DEFAULT;
             DROP TABLE dropped, emptied1; ALTER TABLE u ADD note text",
            partitioned("archive"),
            partitioned("grown")
        ),
        &["t", "t1", "emptied", "u", "grown1"],
    );
    assert_eq!(pair.replica.run("SELECT *, to_regclass('grown') FROM dropped, reports"), "1|1|");
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_a_column_that_the_destination_has_replaced_is_not_left_empty() {
    let pair = DatabasePair::new("CREATE TABLE t (id int PRIMARY KEY, a int)", "INSERT INTO t VALUES (1, 1)");
    pair.replica.run("ALTER TABLE t RENAME a TO old; ALTER TABLE t ADD a bigint; UPDATE t SET a = old");
    pair.origin.run("UPDATE t SET a = 2");
    wait_for_reason(&pair.server, "halted", "another column took its name");
    assert_eq!(pair.replica.run("SELECT a FROM t"), "1");
    pair.replica.run("ALTER TABLE t DROP old");
    pair.converge(&["t"]);
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_a_type_that_both_databases_rename_is_kept_and_gets_new_labels() {
    let pair = DatabasePair::new(
        "CREATE TYPE old AS ENUM ('a'); CREATE TABLE t (id int PRIMARY KEY, v old)",
        "INSERT INTO t VALUES (1, 'a')",
    );
    pair.replica.run("ALTER TYPE old RENAME TO state");
    pair.origin.run("ALTER TYPE old RENAME TO state; ALTER TYPE state ADD VALUE 'b'");
    pair.migrate("INSERT INTO t VALUES (2, 'b')", &["t"]);
    assert_eq!(pair.replica.run("SELECT DISTINCT pg_typeof(v) FROM t"), "state");
}

#[test]
#[ignore = "needs stores: scripts/test services"]
fn needs_stores_the_copy_skips_transient_rows_and_keeps_renamed_and_foreign_ones() {
    let pair =
        DatabasePair::new("CREATE TABLE t (id int PRIMARY KEY, n int UNIQUE)", "INSERT INTO t VALUES (1)");
    pair.replica.run("ALTER TABLE t ADD CHECK (id <> 2)");
    pair.migrate(
        "INSERT INTO t VALUES (2, 7); DELETE FROM t WHERE id = 2; INSERT INTO t VALUES (3, 7)",
        &["t"],
    );

    pair.migrate("ALTER TABLE t RENAME TO u", &["u"]);
    eventually("the old keys are deleted", 120, || {
        pair.server.api().scan().keys().all(|key| key.starts_with("u/")).then_some(())
    });
    pair.migrate("INSERT INTO u VALUES (4)", &["u"]);

    pair.replica.run(
        "SET ROLE plain; DROP TABLE u; CREATE TABLE u (id int PRIMARY KEY, n int); INSERT INTO u VALUES (9)",
    );
    wait_for_reason(&pair.server, "halted", "has rows that this sink has not written");
    assert_eq!(pair.replica.run("DELETE FROM u RETURNING id").lines().next(), Some("9"));
    run(&pair.server, &["sinks", "restart", "replica"]);
    pair.converge(&["u"]);
}
