//! What the source sends for the format `exact`: closing events, and copies that start by themselves.

use super::{PUBLISH, Pipe, TABLE, says};
use crate::FirstCopy;

const ROW: &str = "INSERT INTO t VALUES (1, 'a');";
/// Large values are stored out of line, and `Pipe` shows them without their padding.
const LARGE: &str = "ALTER TABLE t ALTER n SET STORAGE EXTERNAL; INSERT INTO t VALUES (1, rpad('a', 3000));";

async fn copied(setup: &str, expected: &[&str]) -> Pipe {
    let mut pipe = Pipe::exact(setup).await;
    pipe.start().await;
    pipe.expect(expected).await;
    pipe
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_migration_is_followed_by_one_copy_and_closes_former_names() {
    let mut pipe = copied(&format!("{TABLE} {ROW} {PUBLISH}"), &["r t 1,a", "e t"]).await;
    for (migration, expected) in [
        ("ALTER TABLE t ALTER id TYPE int USING id + 1", &["r t 2,a", "e t"][..]),
        ("ALTER TABLE t ADD k int DEFAULT 5", &["r t 2,a,5", "e t"]),
        ("ALTER TABLE t DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (k)", &["r t 2,a,5", "e t"]),
        ("ALTER TABLE t DROP CONSTRAINT t_pkey; ALTER TABLE t ADD PRIMARY KEY (k)", &["r t 2,a,5", "e t"]),
        ("ALTER TABLE t RENAME TO s", &["r s 2,a,5", "e s", "e t"]),
        ("CREATE TABLE t ()", &["e t"]),
        ("DROP TABLE s", &["e s"]),
        // Only the stream ever shows this table.
        ("CREATE TABLE u AS SELECT 7; DROP TABLE u", &["c u 7", "e u"]),
    ] {
        pipe.settle().await;
        pipe.interrupt(migration).await;
        let events = pipe.expect(expected).await;
        let renamed_to = events.last().and_then(|last| last.table.exact.as_ref()?.renamed_to.as_deref());
        assert_eq!(renamed_to, migration.contains("RENAME").then_some("public.s"));
        assert!(
            expected[0].starts_with(['c', 'e']) || events[1].id < events[0].id,
            "a closing sorts before its rows"
        );
    }
    pipe.settle().await;
    pipe.finish().await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_harmless_commands_cause_no_copy() {
    let mut pipe =
        copied(&format!("{TABLE} {ROW} CREATE PUBLICATION p FOR TABLE t"), &["r t 1,a", "e t"]).await;
    pipe.settle().await;
    for (command, change, expected) in [
        ("VACUUM FULL t", "UPDATE t SET n = 'b'", "u t 1,b"),
        ("ALTER TABLE t ADD k int; CREATE INDEX ON t (n)", "UPDATE t SET k = 2", "u t 1,b,2"),
        ("ALTER TABLE t ALTER k SET DEFAULT 3", "TRUNCATE t", "t t"),
    ] {
        pipe.database.run(command).await;
        pipe.interrupt(change).await;
        pipe.expect(&[expected]).await;
        pipe.confirm_all().await;
    }
    // A table that only leaves the publication keeps its rows at the receiver.
    pipe.interrupt("CREATE TABLE u (); ALTER PUBLICATION p SET TABLE u").await;
    pipe.expect(&["e u"]).await;
    pipe.settle().await;
    pipe.finish().await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_row_that_is_new_under_its_key_has_its_large_values() {
    let mut pipe = copied(
        &format!("{TABLE} {LARGE} CREATE PUBLICATION p FOR TABLE t WHERE (id < 10)"),
        &["r t 1,a", "e t"],
    )
    .await;
    for (change, expected) in
        [("id = 1", "u t 1,="), ("id = 2", "u t 1,- 2,a"), ("id = 20", "d t 2,-"), ("id = 3", "c t 3,a")]
    {
        pipe.database.run(&format!("UPDATE t SET {change}")).await;
        pipe.expect(&[expected]).await;
    }
    pipe.finish().await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_the_key_is_what_identifies_a_row_in_every_change() {
    let mut pipe = Pipe::exact(&format!(
        "CREATE TABLE a (id int PRIMARY KEY, code int NOT NULL UNIQUE, g int GENERATED ALWAYS AS (id) STORED);
         ALTER TABLE a REPLICA IDENTITY USING INDEX a_code_key;
         CREATE TABLE b (id int UNIQUE); CREATE TABLE c (id int PRIMARY KEY DEFERRABLE);
         CREATE TABLE d (x int, y int, PRIMARY KEY (y, x)); {PUBLISH}"
    ))
    .await;
    pipe.start().await;
    let closings = pipe.expect(&["e a", "e b", "e c", "e d"]).await;
    let keys: Vec<_> = closings.iter().map(|closing| closing.table.description.key.join(" ")).collect();
    assert_eq!(
        (keys, closings[0].table.description.columns.len()),
        (["code", "", "", "x y"].map(String::from).into(), 2)
    );
    pipe.finish().await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_partitions_whose_changes_mislead_cause_a_copy() {
    let setup = "CREATE TABLE t (id int NOT NULL, n text) PARTITION BY LIST (id); ALTER TABLE t REPLICA IDENTITY FULL;
                 CREATE TABLE rest PARTITION OF t (PRIMARY KEY (id)) DEFAULT; INSERT INTO t VALUES (1, 'a');
                 CREATE PUBLICATION p FOR TABLE t WITH (publish_via_partition_root)";
    let mut pipe = copied(setup, &["r t 1,a", "e t"]).await;
    pipe.database.run("UPDATE t SET n = 'b'").await;
    let events = pipe.expect(&["u t 1,b", "r t 1,b", "e t"]).await;
    assert!(!events[0].table.exact.as_ref().unwrap().has_whole_old_rows);
    pipe.database.run("DROP TABLE rest").await;
    pipe.expect(&["e t"]).await;
    pipe.finish().await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_an_outbox_and_a_source_without_a_first_copy_copy_nothing_by_themselves() {
    for (first_copy, expected) in [(FirstCopy::Skip, &[][..]), (FirstCopy::Copy, &["r t 1,a"])] {
        let mut pipe = Pipe::exact(&format!("{TABLE} {ROW} {PUBLISH}")).await;
        (pipe.database.config.first_copy, pipe.sink.needs.keeps_tables) =
            (first_copy, first_copy == FirstCopy::Skip);
        pipe.start().await;
        pipe.settle().await;
        pipe.expect(expected).await;
        pipe.interrupt("ALTER TABLE t ALTER id TYPE bigint; INSERT INTO t VALUES (2, 'b')").await;
        pipe.expect(&["c t 2,b"]).await;
        pipe.settle().await;
        pipe.finish().await;
    }
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_an_unreadable_table_does_not_hold_up_the_copies_of_others() {
    let mut pipe = copied(&format!("{TABLE} {PUBLISH}"), &["e t"]).await;
    pipe.interrupt(
        "CREATE ROLE $SLOT REPLICATION; ALTER DATABASE $SLOT SET role = '$SLOT';
         CREATE TABLE a (); CREATE TABLE b (id int); GRANT SELECT ON b TO $SLOT; ALTER TABLE a ADD id int",
    )
    .await;
    pipe.expect(&["e b"]).await;
    pipe.deliver_until(async |pipe| {
        pipe.rig.report().problem.is_some() && says(&pipe.rig.report(), "\"a\": permission denied")
    })
    .await;
    pipe.database.run("GRANT SELECT ON a TO $SLOT").await;
    pipe.expect(&["e a"]).await;
    pipe.finish().await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_large_value_is_not_read_from_a_migrated_table() {
    for (migration, copied_row) in [
        ("ALTER TABLE t DROP n; ALTER TABLE t RENAME secret TO n", "r t y,hidden"),
        ("ALTER TABLE t ALTER n TYPE int USING 5", "r t y,5,hidden"),
        ("ALTER TABLE t ALTER id TYPE int USING 2", "r t 2,a,hidden"),
        ("ALTER TYPE letter RENAME VALUE 'y' TO 'z'", "r t z,a,hidden"),
    ] {
        let setup = format!(
            "CREATE TYPE letter AS ENUM ('x', 'y'); CREATE TABLE t (id letter PRIMARY KEY, n text, secret text DEFAULT 'hidden');
             {} {PUBLISH}",
            LARGE.replace("(1,", "('x',")
        );
        let mut pipe = copied(&setup, &["r t x,a,hidden", "e t"]).await;
        pipe.database.run("UPDATE t SET id = 'x'").await;
        pipe.expect(&["u t x,=,hidden"]).await;
        // After a restart, the table is described when the catalog already shows the migration.
        pipe.interrupt(&format!("UPDATE t SET id = 'y'; {migration}")).await;
        pipe.expect(&["u t x,-,- y,=,hidden", copied_row, "e t"]).await;
        pipe.finish().await;
    }
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_partitions_that_come_and_go_leave_no_stale_rows() {
    let setup =
        "CREATE TABLE t (id int PRIMARY KEY) PARTITION BY LIST (id); CREATE TABLE u (LIKE t INCLUDING ALL);
                 CREATE PUBLICATION p FOR ALL TABLES WITH (publish_via_partition_root)";
    let mut pipe = copied(setup, &["e t", "e u"]).await;
    for (statements, expected) in [
        (
            "INSERT INTO u VALUES (1); ALTER TABLE t ATTACH PARTITION u FOR VALUES IN (1)",
            &["c u 1", "r t 1", "e t", "e u"][..],
        ),
        (
            "CREATE TABLE v PARTITION OF t DEFAULT; INSERT INTO t VALUES (2); DROP TABLE v",
            &["c t 2", "r t 1", "e t"],
        ),
    ] {
        pipe.database.run(statements).await;
        pipe.expect(expected).await;
    }
    pipe.interrupt("CREATE UNLOGGED TABLE w PARTITION OF t DEFAULT; DELETE FROM t").await;
    pipe.expect(&["d t 1"]).await;
    pipe.interrupt("INSERT INTO t VALUES (3); ALTER TABLE w SET LOGGED").await;
    pipe.expect(&["r t 3", "e t"]).await;
    pipe.database.run("ALTER PUBLICATION p SET (publish = 'insert')").await;
    pipe.expect_halt("leaves out some changes").await;
    pipe.finish().await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_copy_that_has_begun_closes_although_it_is_requested_again() {
    let mut pipe = copied(&format!("{TABLE} {PUBLISH}"), &["e t"]).await;
    pipe.database.run("INSERT INTO t SELECT generate_series(1, 3), rpad('', 5000)").await;
    pipe.take(3).await;
    for expected in [&["r t 1,"][..], &["r t 2,"], &["r t 3,", "e t", "r t 1,", "r t 2,", "r t 3,", "e t"]] {
        pipe.rig.handle().resync(Some("t")).await.unwrap();
        pipe.start().await;
        pipe.expect(expected).await;
    }
    pipe.finish().await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_copy_that_is_interrupted_at_once_is_not_followed_by_another() {
    let rows = "INSERT INTO t SELECT generate_series(1, 200), rpad('', 5000);";
    let mut pipe = copied(&format!("{TABLE} {rows} {PUBLISH}"), &["r t 1,"]).await;
    pipe.interrupt("UPDATE t SET n = 'a' WHERE id = 1").await;
    pipe.expect(&["u t 1,a"]).await;
    pipe.take(199).await;
    pipe.expect(&["e t"]).await;
    pipe.settle().await;
    pipe.finish().await;
}
