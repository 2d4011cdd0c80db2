//! The contents of the tree after each kind of change to the rows and to the publication.

use std::sync::Arc;

use async_trait::async_trait;
use bytes::Bytes;
use tidewire_connectors_base::text_file;
use tidewire_source::Source;
use tidewire_source::testing::SourceRig;
use tidewire_source::testing::conformance::{SourceFixture, check_source};

use super::database::{Database, wait_for_contents};
use crate::test_server::servers_dir;

/// A table whose `body` is stored out of line, so that updates leave it out.
pub(super) const DOCUMENTS: &str = "
    CREATE TABLE docs (id int PRIMARY KEY, n int, body text);
    ALTER TABLE docs ALTER body SET STORAGE EXTERNAL;";

pub(super) const ITEMS: &str = "CREATE TABLE items (id int PRIMARY KEY, n int);";
pub(super) const PUBLISH_ALL: &str = "CREATE PUBLICATION p FOR ALL TABLES;";

struct Fixture(Arc<Database>);

#[async_trait]
impl SourceFixture for Fixture {
    fn source(&self) -> Box<dyn Source> {
        Box::new(self.0.source())
    }

    async fn produce(&self, id: u64) -> (Bytes, Bytes) {
        self.0.run(&format!("INSERT INTO items VALUES ({id}, 0)")).await;
        (format!("items/{id}").into(), format!(r#"{{"id":{id},"n":0}}"#).into())
    }

    async fn acknowledged(&self) -> Option<Bytes> {
        Some(self.0.slot("confirmed_flush_lsn").await.into())
    }
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_the_postgres_source_conforms() {
    let database = Arc::new(Database::new(&format!("{ITEMS} {PUBLISH_ALL}")).await);
    check_source(Fixture(database.clone())).await;
    database.drop_slot().await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_updates_deletes_and_truncates_keep_the_tree_equal() {
    let database = Database::new(&format!(
        "{ITEMS} CREATE TABLE items2 (id int PRIMARY KEY, n int); ALTER TABLE items2 REPLICA IDENTITY FULL; {PUBLISH_ALL}
         INSERT INTO items SELECT i, 0 FROM generate_series(1, 2500) i; INSERT INTO items2 VALUES (1, 0), (2, 0)"
    ))
    .await;
    let rig = database.start().await;
    for sql in [
        "UPDATE items SET n = 1 WHERE id < 5; DELETE FROM items WHERE id = 5; UPDATE items2 SET n = 1",
        "UPDATE items SET id = -id; UPDATE items2 SET id = 3 WHERE id = 1; DELETE FROM items2 WHERE id = 2",
        "INSERT INTO items VALUES (1, 1); SAVEPOINT s; DELETE FROM items; ROLLBACK TO s",
        "INSERT INTO items VALUES (2, 2); TRUNCATE items; INSERT INTO items VALUES (3, 3)",
        "TRUNCATE items, items2",
        "INSERT INTO items VALUES (1, 1); ALTER TABLE items ADD note text; UPDATE items SET note = 'new'",
    ] {
        database.run(&format!("BEGIN; {sql}; COMMIT")).await;
        database.wait_until_equal(&rig, &["items", "items2"]).await;
    }
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_unchanged_large_values_are_taken_from_the_tree() {
    let insert = "INSERT INTO docs VALUES (1, 0, repeat('a', 9000))";
    let database = Database::new(&format!("{DOCUMENTS} {PUBLISH_ALL} {insert}")).await;
    let mut rig = database.start().await;
    database.wait_until_equal(&rig, &["docs"]).await;
    rig.stop().await;
    // When the source sees these updates, the table no longer has their values.
    for sql in [
        "UPDATE docs SET n = 1",
        "UPDATE docs SET id = 2",
        "UPDATE docs SET body = repeat('b', 9000); UPDATE docs SET n = 2",
        "UPDATE docs SET body = 'short'",
    ] {
        database.run(sql).await;
    }
    rig.start(database.source()).await;
    database.wait_until_equal(&rig, &["docs"]).await;
    let values: Vec<_> = rig.history().await.into_iter().filter_map(|(_, value)| value).collect();
    let row = |id, n, letter: &str| format!(r#"{{"id":{id},"n":{n},"body":"{}"}}"#, letter.repeat(9000));
    assert!(values[..4] == [row(1, 0, "a"), row(1, 1, "a"), row(2, 1, "a"), row(2, 2, "b")]);
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_large_values_are_read_again_after_another_writer() {
    let insert = "INSERT INTO docs SELECT i, 0, repeat(i::text, 9000) FROM generate_series(1, 4) i";
    let database = Database::new(&format!("{DOCUMENTS} {PUBLISH_ALL} {insert}")).await;
    let mut rig = database.start().await;
    database.wait_until_equal(&rig, &["docs"]).await;
    rig.stop().await;
    for id in 1..=4 {
        rig.tree().put(format!("docs/{id}"), r#"{"body":"forged"}"#).await.unwrap();
    }
    for sql in [
        "UPDATE docs SET n = 1",
        // Row 2 is gone when it is read again, row 3 has moved, and the key of row 4 has been reused.
        "DELETE FROM docs WHERE id = 2",
        "UPDATE docs SET id = id + 10 WHERE id > 2",
        "INSERT INTO docs VALUES (4, 0, repeat('x', 9000))",
        "ALTER TABLE docs RENAME body TO text",
        "UPDATE docs SET n = 2",
    ] {
        database.run(sql).await;
        if sql.starts_with("INSERT") {
            rig.start(database.source()).await;
            database.wait_until_equal(&rig, &["docs"]).await;
        }
    }
    database.wait_until_equal(&rig, &["docs"]).await;
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_moved_row_takes_no_outdated_large_value_along() {
    let database = Database::new(&format!(
        "{DOCUMENTS} ALTER TABLE docs ADD extra text, ALTER extra SET STORAGE EXTERNAL; {PUBLISH_ALL}
         INSERT INTO docs VALUES (1, 0, repeat('a', 9000), repeat('e', 9000))"
    ))
    .await;
    let mut rig = database.start().await;
    database.wait_until_equal(&rig, &["docs"]).await;
    rig.stop().await;
    // The first update cannot be completed: the tree lacks the new name, and the table no longer has the key.
    database.run("ALTER TABLE docs RENAME extra TO more").await;
    database.run("UPDATE docs SET body = repeat('b', 9000)").await;
    database.run("UPDATE docs SET id = 2").await;
    rig.start(database.source()).await;
    database.wait_until_equal(&rig, &["docs"]).await;
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_the_copy_includes_a_migration_that_its_snapshot_waited_for() {
    let database = Database::new(&format!("{ITEMS} {PUBLISH_ALL} INSERT INTO items VALUES (1, 0)")).await;
    let migration = database.second_connection().await;
    migration.batch_execute("BEGIN; INSERT INTO items VALUES (2, 0)").await.unwrap();
    let mut rig = SourceRig::new().await;
    rig.start(database.source()).await;
    database.wait_for_slot("active").await;
    migration
        .batch_execute("ALTER TABLE items ADD note text; UPDATE items SET note = 'new'; COMMIT")
        .await
        .unwrap();
    database.wait_until_equal(&rig, &["items"]).await;
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_the_source_follows_its_publication() {
    let database = Database::new(&format!(
        "{ITEMS} INSERT INTO items VALUES (1, 0);
         CREATE TABLE parts (id int PRIMARY KEY, n int, secret text) PARTITION BY RANGE (id);
         CREATE TABLE low PARTITION OF parts FOR VALUES FROM (0) TO (10); CREATE TABLE high PARTITION OF parts DEFAULT;
         INSERT INTO parts VALUES (1, 0, 's'), (2, 0, 's'), (99, 0, 's');
         CREATE PUBLICATION p FOR TABLE items WITH (publish_via_partition_root)"
    ))
    .await;
    let mut rig = database.start().await;
    database.run("ALTER PUBLICATION p ADD TABLE parts (id, n) WHERE (id < 50)").await;
    database.run("UPDATE parts SET n = 1").await;
    let mut expected = vec![
        ("parts/1", r#"{"id":1,"n":1}"#),
        ("parts/2", r#"{"id":2,"n":1}"#),
        ("items/1", r#"{"id":1,"n":0}"#),
    ];
    wait_for_contents(&rig, &expected).await;
    database.run("UPDATE parts SET id = 20 WHERE id = 2; INSERT INTO parts VALUES (60, 0, 's')").await;
    expected[1] = ("parts/20", r#"{"id":20,"n":1}"#);
    wait_for_contents(&rig, &expected).await;
    assert_eq!(rig.history().await.len(), 5, "the changes that the copy included were applied again");

    // The stream never has this update, so the table must be copied again.
    rig.stop().await;
    for sql in [
        "ALTER PUBLICATION p DROP TABLE items",
        "UPDATE items SET id = 2",
        "ALTER PUBLICATION p ADD TABLE items",
    ] {
        database.run(sql).await;
    }
    rig.start(database.source()).await;
    expected[2] = ("items/2", r#"{"id":2,"n":0}"#);
    wait_for_contents(&rig, &expected).await;
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_the_source_logs_in_over_tls_and_with_older_methods() {
    let mut database = Database::new(&format!("{ITEMS} {PUBLISH_ALL} INSERT INTO items VALUES (1, 1)")).await;
    let password = text_file::read(database.config.password_file.as_ref().unwrap()).unwrap();
    let url = database.config.url.clone();
    database.config.ca_file = Some(servers_dir().join("postgres.crt"));
    for user in ["tidewire_md5", "tidewire_password"] {
        // These are all the rights that the documentation asks for.
        let create = format!("CREATE USER {user} REPLICATION PASSWORD '{}'", password.trim());
        let create = format!("DO $$ BEGIN {create}; EXCEPTION WHEN duplicate_object THEN END $$");
        database
            .run(&format!("SET password_encryption = md5; {create}; GRANT SELECT ON items TO {user}"))
            .await;
        database.config.url = format!("postgres://{user}@{}", url.split_once('@').unwrap().1);
        let mut rig = database.start().await;
        database.run("UPDATE items SET n = n + 1").await;
        database.wait_until_equal(&rig, &["items"]).await;
        assert_eq!(database.slot("(SELECT ssl FROM pg_stat_ssl WHERE pid = active_pid)").await, "t");
        rig.stop().await;
        database.drop_slot().await;
    }
}
