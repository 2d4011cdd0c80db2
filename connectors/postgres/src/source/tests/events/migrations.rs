//! Descriptions of changes that are older than the catalog.

use super::{PUBLISH, Pipe};

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_the_key_is_the_one_that_debezium_chooses() {
    let mut pipe = Pipe::streaming(PUBLISH).await;
    for (constraints, key) in [
        (", PRIMARY KEY (b, a) INCLUDE (c), CONSTRAINT a UNIQUE (c))", &["b", "a"][..]),
        (", CONSTRAINT z UNIQUE (a), CONSTRAINT y UNIQUE (c) INCLUDE (b))", &["c", "b"]),
        ("); CREATE UNIQUE INDEX ON t (a, abs(b))", &[]),
    ] {
        let table = format!("DROP TABLE IF EXISTS t; CREATE TABLE t (a int, b int, c int{constraints}");
        pipe.database.run(&format!("{table}; INSERT INTO t VALUES (1, 2, 3)")).await;
        assert_eq!(pipe.expect(&["c t 1,2,3"]).await[0].table.description.key, key);
    }
    pipe.finish().await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_change_keeps_its_description_after_a_later_migration() {
    for (identity, migration) in [
        ("FULL", "DROP TABLE t"),
        ("FULL", "ALTER TABLE t RENAME a TO z; ALTER TABLE t RENAME TO u"),
        ("FULL", "ALTER TABLE t DROP a"),
        ("DEFAULT", "ALTER TABLE t DROP CONSTRAINT t_pkey, ADD PRIMARY KEY (a)"),
        ("DEFAULT", "ALTER TABLE t ALTER c TYPE int USING 0, ALTER c SET NOT NULL"),
    ] {
        let mut pipe = Pipe::streaming(&format!(
            "CREATE TYPE e AS ENUM ('x'); CREATE TABLE t (a serial, b e, c int, PRIMARY KEY (b, a));
             ALTER TABLE t REPLICA IDENTITY {identity}; INSERT INTO t (b) VALUES ('x'); {PUBLISH}"
        ))
        .await;
        pipe.interrupt(&format!("INSERT INTO t (b) VALUES ('x'); {migration}")).await;
        let changes = pipe.expect(&["r t 1,x,-", "c t 2,x,-"]).await;
        assert_eq!(changes[0].table, changes[1].table, "{migration}");
        assert!(changes[1].table.defaults["a"].starts_with("nextval"));
        assert_eq!(changes[1].table.description.definitions["b"].enums[0].2, ["x"]);
        pipe.finish().await;
    }
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_former_name_outlasts_later_migrations_when_changes_are_read_again() {
    for migration in [
        "ALTER TABLE t DROP contact",
        "ALTER TABLE t DROP n; ALTER TABLE t RENAME contact TO address",
        "DROP TABLE t; CREATE TABLE t (id int)",
        "ALTER TABLE t RENAME TO old; CREATE TABLE t (id int)",
    ] {
        let mut pipe =
            Pipe::streaming(&format!("CREATE TABLE t (id int, n int, email text); {PUBLISH}")).await;
        let rename = "ALTER TABLE t RENAME email TO contact; INSERT INTO t VALUES (1, 0, 'secret')";
        pipe.database.run(&format!("{rename}; {migration}; INSERT INTO t VALUES (2)")).await;
        pipe.rig.wait_until("the changes are read", |rig| rig.report().applied == 2).await;
        pipe.start().await;
        let table = pipe.take(2).await.remove(0).table.description;
        assert!(table.column("contact").unwrap().former_names.contains(&"email".to_owned()), "{migration}");
        assert!(table.columns[0].former_names.is_empty(), "{migration}");
        pipe.finish().await;
    }
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_tables_that_swap_names_keep_the_history_of_their_columns() {
    let mut pipe =
        Pipe::streaming(&format!("CREATE TABLE a (n int); CREATE TABLE b (email int); {PUBLISH}")).await;
    pipe.interrupt(
        "ALTER TABLE a RENAME TO c; ALTER TABLE b RENAME TO a; ALTER TABLE c RENAME TO b;
         ALTER TABLE a RENAME email TO contact; INSERT INTO b VALUES (1); INSERT INTO a VALUES (2)",
    )
    .await;
    let changes = pipe.expect(&["c b 1", "c a 2"]).await;
    assert!(changes[1].table.description.columns[0].former_names.contains(&"email".to_owned()));
    pipe.finish().await;
}
