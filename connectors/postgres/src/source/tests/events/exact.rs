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
    pipe.deliver_until(async |pipe| says(&pipe.rig.report(), "cannot copy table \"public\".\"a\"")).await;
    pipe.database.run("GRANT SELECT ON a TO $SLOT").await;
    pipe.expect(&["e a"]).await;
    pipe.finish().await;
}
