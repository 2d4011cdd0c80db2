//! Copies, their interruptions, and the commands that request them.

use tidewire_connectors_base::internal::RowOperation;

use super::{PUBLISH, Pipe, TABLE, says};

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_copy_marks_its_rows_and_obeys_the_publication() {
    let mut pipe = Pipe::streaming(
        "CREATE TABLE z (id int); CREATE TABLE b (id int PRIMARY KEY, secret int, g int GENERATED ALWAYS AS (secret) STORED);
         CREATE TABLE a (g int GENERATED ALWAYS AS (-id) STORED, id int PRIMARY KEY); CREATE TABLE c ();
         INSERT INTO a (id) VALUES (3), (1), (2); INSERT INTO b VALUES (1, 7), (2, 7), (3, 7); INSERT INTO c SELECT;
         CREATE PUBLICATION p FOR TABLE a, b (id) WHERE (id <> 2), c, z",
    )
    .await;
    let rows = pipe.expect(&["r a -1,1", "r a -2,2", "r a -3,3", "r b 1", "r b 3", "r c "]).await;
    use RowOperation::{Copy, CopyFirst, CopyFirstOfTable, CopyLast, CopyLastOfTable};
    let marks: Vec<_> = rows.iter().map(|row| row.operation).collect();
    assert_eq!(marks, [CopyFirst, Copy, CopyLastOfTable, CopyFirstOfTable, CopyLastOfTable, CopyLast]);
    pipe.database.run("INSERT INTO a (id) VALUES (4)").await;
    pipe.expect(&["c a 4"]).await;
    let tables: Vec<_> = pipe.rig.report().tables.iter().map(|table| (table.state, table.rows)).collect();
    assert_eq!(tables, [3, 2, 1, 0].map(|rows| ("current", rows)));
    pipe.finish().await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_the_only_row_of_the_first_table_starts_the_copy() {
    let mut pipe = Pipe::streaming(
        "CREATE TABLE a AS SELECT 1 AS id; CREATE TABLE b (); CREATE TABLE c AS TABLE a; CREATE PUBLICATION p FOR TABLE a, b, c",
    )
    .await;
    let marks: Vec<_> = pipe.expect(&["r a 1", "r c 1"]).await.iter().map(|row| row.operation).collect();
    assert_eq!(marks, [RowOperation::CopyFirst, RowOperation::CopyLast]);
    pipe.finish().await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_an_interrupted_copy_continues_after_keys_of_any_kind() {
    // Each row fills a block, so the copy is interrupted after every key.
    let mut pipe = Pipe::new(&format!(
        r#"CREATE EXTENSION citext; CREATE TYPE mood AS ENUM ('sad', 'glad');
           CREATE TABLE "o'""d" (pad text, m mood, "a""b" citext, c char(3) COLLATE "C", PRIMARY KEY ("a""b", m, c) DEFERRABLE);
           INSERT INTO "o'""d" SELECT rpad('', 5000), m::mood, a, c
           FROM unnest(ARRAY['glad', 'sad']) m, unnest(ARRAY['B', E'a''\\\t;']) a, unnest(ARRAY['xa', 'xB']) c; {PUBLISH}"#
    ))
    .await;
    for row in pipe.database.run(r#"SELECT m, "a""b", c::text FROM "o'""d" ORDER BY 2, 1, 3"#).await {
        pipe.start().await;
        pipe.expect(&[format!("r o'\"d ,{}", row.join(","))]).await;
    }
    pipe.settle().await;
    pipe.finish().await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_copy_skips_no_change_and_starts_over_only_without_its_key() {
    for (migration, expected) in [
        (
            "DELETE FROM t WHERE id = 'b'; UPDATE t SET n = 'x' WHERE id = 'a'",
            &["d t b,-", "u t a,x", "r t c,"][..],
        ),
        ("ALTER TABLE t RENAME id TO k; ALTER TABLE t RENAME TO s", &["r s b,", "r s c,"]),
        ("ALTER TABLE t DROP CONSTRAINT t_pkey", &["r t a,", "r t b,", "r t c,"]),
        ("ALTER TABLE t ALTER id TYPE text", &["r t a,", "r t b,", "r t c,"]),
        ("ALTER TYPE letter RENAME VALUE 'a' TO 'z'", &["r t z,", "r t b,", "r t c,"]),
        ("DROP TABLE t", &[]),
    ] {
        let mut pipe = Pipe::new(&format!(
            "CREATE TYPE letter AS ENUM ('a', 'b', 'c'); CREATE TABLE t (id letter PRIMARY KEY, n text);
             INSERT INTO t SELECT unnest('{{a,b,c}}'::letter[]), rpad('', 5000); {PUBLISH}"
        ))
        .await;
        pipe.start().await;
        pipe.expect(&["r t a,"]).await;
        pipe.interrupt(migration).await;
        pipe.expect(expected).await;
        pipe.settle().await;
        pipe.finish().await;
    }
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_each_command_copies_once_across_restarts() {
    let mut pipe =
        Pipe::streaming(&format!("{TABLE} INSERT INTO t VALUES (1); CREATE PUBLICATION p FOR TABLE t")).await;
    pipe.expect(&["r t 1,-"]).await;
    assert!(pipe.rig.handle().resync(Some("u")).await.is_err());
    pipe.database.run("CREATE TABLE u AS SELECT 5 AS id; ALTER PUBLICATION p ADD TABLE u").await;
    pipe.deliver_until(async |pipe| pipe.rig.report().tables.len() == 2).await;
    for (command, expected) in
        [("u", &["r u 5"][..]), ("all", &["r t 1,-", "r u 5"]), ("reset", &["r t 1,-", "r u 5"])]
    {
        match command {
            "reset" => pipe.rig.reset().await,
            table => pipe.rig.handle().resync(Some(table).filter(|name| *name != "all")).await.unwrap(),
        }
        pipe.start().await;
        pipe.expect(expected).await;
        pipe.interrupt("UPDATE t SET n = NULL").await;
        pipe.expect(&["u t 1,-"]).await;
        pipe.settle().await;
    }
    pipe.finish().await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_an_unreadable_table_is_reported_while_the_stream_continues() {
    let mut pipe = Pipe::streaming(&format!("{TABLE} {PUBLISH}")).await;
    let role = "CREATE ROLE $SLOT REPLICATION; ALTER DATABASE $SLOT SET role = '$SLOT'";
    pipe.interrupt(role).await;
    pipe.rig.handle().resync(None).await.unwrap();
    pipe.deliver_until(async |pipe| {
        pipe.rig.report().problem.is_some() && says(&pipe.rig.report(), "cannot copy")
    })
    .await;
    pipe.database.run("INSERT INTO t VALUES (1)").await;
    pipe.expect(&["c t 1,-"]).await;
    pipe.database.run("GRANT SELECT ON t TO $SLOT").await;
    pipe.expect(&["r t 1,-"]).await;
    assert!(!says(&pipe.rig.report(), "cannot copy"));
    pipe.finish().await;
}
