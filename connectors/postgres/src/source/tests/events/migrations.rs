//! Descriptions of changes that are older than the catalog.

use tidewire_connectors_base::internal::{TableDescription, TableState, TypeDescription};
use tidewire_source::testing::SourceRig;

use super::{CREATE_SLOT, PUBLISH, Pipe};
use crate::FirstCopy;

/// Runs a migration, and waits until the source has listed the tables after it.
async fn migrate(pipe: &mut Pipe, sql: &str) {
    pipe.database.run(&format!("{sql}; CREATE TABLE marker ()")).await;
    pipe.deliver_until(async |pipe| pipe.rig.report().tables.iter().any(|table| table.name == "marker"))
        .await;
}

/// Returns the former names of all columns of the next change.
async fn former_names(pipe: &mut Pipe) -> Vec<String> {
    let columns = pipe.take(1).await.remove(0).table.description.columns;
    columns.into_iter().flat_map(|column| column.former_names).collect()
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_the_key_is_the_one_that_debezium_chooses() {
    let mut pipe = Pipe::streaming(PUBLISH).await;
    for (constraints, key) in [
        (", PRIMARY KEY (b, a) INCLUDE (c), CONSTRAINT a UNIQUE (c))", &["b", "a"][..]),
        (", CONSTRAINT z UNIQUE (a), CONSTRAINT y UNIQUE (c) INCLUDE (b))", &["c", "b"]),
        ("); CREATE UNIQUE INDEX ON t (a, abs(b))", &[]),
        (", UNIQUE (b)); UPDATE pg_index SET indisvalid = false WHERE indrelid = 't'::regclass", &["b"]),
        (", g int GENERATED ALWAYS AS (a) STORED, PRIMARY KEY (c, g))", &["c", "g"]),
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

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_name_that_no_change_has_used_is_remembered() {
    for later in ["", "ALTER TABLE t DROP code", "DROP TABLE t"] {
        let mut pipe = Pipe::streaming(&format!("CREATE TABLE t (id int); {PUBLISH}")).await;
        migrate(&mut pipe, "ALTER TABLE t ADD pin text").await;
        pipe.interrupt(&format!("ALTER TABLE t RENAME pin TO code; INSERT INTO t VALUES (1); {later}")).await;
        assert_eq!(former_names(&mut pipe).await, ["pin"], "{later}");
        pipe.finish().await;
    }
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_generated_column_has_only_its_own_former_names() {
    let mut pipe = Pipe::new(&format!(
        "CREATE TABLE t (id int PRIMARY KEY, g int GENERATED ALWAYS AS (id) STORED); {PUBLISH}"
    ))
    .await;
    pipe.database.run(CREATE_SLOT).await;
    pipe.database.config.first_copy = FirstCopy::ExistingSlot;
    pipe.start().await;
    pipe.database.run("INSERT INTO t VALUES (1)").await;
    pipe.expect(&["c t 1"]).await;
    pipe.database.run("ALTER TABLE t RENAME g TO h").await;
    for column in ["a", "b"] {
        pipe.rig.handle().resync(None).await.unwrap();
        assert_eq!(former_names(&mut pipe).await, ["g"]);
        pipe.database.run(&format!("ALTER TABLE t ADD {column} int; UPDATE t SET id = 1")).await;
        assert!(former_names(&mut pipe).await.is_empty());
    }
    pipe.finish().await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_column_added_after_a_drop_is_no_rename() {
    let mut pipe = Pipe::streaming(&format!("CREATE TABLE t (id int, ssn text); {PUBLISH}")).await;
    migrate(&mut pipe, "ALTER TABLE t DROP ssn").await;
    pipe.interrupt("ALTER TABLE t ADD qty int; INSERT INTO t VALUES (1)").await;
    assert!(former_names(&mut pipe).await.is_empty());
    pipe.finish().await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_new_child_has_the_former_names_of_its_parent() {
    for (parent, child) in
        [("PARTITION BY LIST (id)", "PARTITION OF t DEFAULT"), ("", "(own int) INHERITS (t)")]
    {
        let tables = format!("CREATE TABLE t (id int, ssn text) {parent}; CREATE TABLE a {child}");
        let mut pipe = Pipe::streaming(&format!("{tables}; {PUBLISH}")).await;
        let rename = "DROP TABLE a; ALTER TABLE t RENAME ssn TO x";
        pipe.database.run(&format!("{rename}; CREATE TABLE b {child}; INSERT INTO b VALUES (1)")).await;
        assert_eq!(former_names(&mut pipe).await, ["ssn"], "{child}");
        pipe.finish().await;
    }
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_dropped_type_is_recalled_or_else_unknown() {
    let types = "CREATE DOMAIN d AS int; CREATE TYPE e AS ENUM ('x'); CREATE DOMAIN unseen AS jsonb";
    let mut pipe = Pipe::streaming(&format!("{types}; CREATE TABLE t (a d, b e); {PUBLISH}")).await;
    pipe.interrupt("ALTER TABLE t ADD c unseen; INSERT INTO t VALUES (1); DROP TYPE d, e, unseen CASCADE")
        .await;
    let table = pipe.take(1).await.remove(0).table.description;
    let types: Vec<_> = table.columns.iter().map(|column| column.data_type.base().name.as_str()).collect();
    assert_eq!(types, ["int4", "e", TypeDescription::unknown().name.as_str()]);
    assert_eq!(table.definitions["b"].enums[0].2, ["x"]);
    pipe.finish().await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_dropped_renamed_and_unpublished_tables_are_marked_as_removed() {
    let tables = "CREATE TABLE a (); CREATE TABLE b (); CREATE SCHEMA s; CREATE TABLE s.c ()";
    let mut pipe =
        Pipe::streaming(&format!("{tables}; CREATE PUBLICATION p FOR TABLE s.c, TABLES IN SCHEMA public"))
            .await;
    migrate(&mut pipe, "DROP TABLE a; ALTER TABLE b RENAME TO d; ALTER PUBLICATION p DROP TABLE s.c").await;
    let mut stored = TableDescription::read_all(pipe.rig.tree(), SourceRig::SOURCE);
    stored.retain(|table| table.state == TableState::Removed);
    assert_eq!(stored.iter().map(|table| &table.name).collect::<Vec<_>>(), ["a", "b", "c"]);
    pipe.finish().await;
}
