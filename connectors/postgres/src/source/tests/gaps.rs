//! Changes that PostgreSQL has not published, or has shown before they were durable.

use tidewire_source::SourceState;
use tidewire_source::testing::SourceRig;

use super::changes::{DOCUMENTS, ITEMS, PUBLISH_ALL};
use super::database::Database;
use super::recovery::{assert_halts, stored_position};
use crate::Connector;
use crate::source::catalog::Catalog;
use crate::source::position::Lsn;
use crate::test_server::TestServer;

const PARTITIONED: &str = "
    CREATE TABLE items (id int PRIMARY KEY, n int) PARTITION BY RANGE (id); CREATE TABLE part PARTITION OF items DEFAULT;
    CREATE PUBLICATION p FOR TABLE items WITH (publish_via_partition_root);";

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_changes_from_an_unpublished_interval_arrive_and_other_rows_are_not_rewritten() {
    let check = async |setup: String, before: &str, after: &str| {
        let database =
            Database::new(&format!("{setup} INSERT INTO items VALUES (1, 0), (2, 0), (3, 0)")).await;
        let mut rig = database.start().await;
        database.wait_until_equal(&rig, &["items"]).await;
        rig.stop().await;
        database.run(before).await;
        database.run("DELETE FROM items WHERE id = 2; UPDATE items SET n = 1 WHERE id = 3").await;
        database.run(after).await;
        database.run("INSERT INTO items VALUES (4, 0)").await;
        rig.start(database.source()).await;
        database.wait_until_equal(&rig, &["items"]).await;
        database.run("UPDATE items SET n = 2 WHERE id = 4").await;
        database.wait_until_equal(&rig, &["items"]).await;
        let writes = rig.history().await.into_iter().filter(|(key, _)| key == "items/1").count();
        assert_eq!(writes, 1, "{before}");
        rig.wait_until("the source streams again", |rig| rig.report().state == SourceState::Running).await;
        database.finish(rig).await;
    };
    check(
        format!("{ITEMS} CREATE PUBLICATION p FOR TABLE items;"),
        "ALTER PUBLICATION p SET (publish = 'insert')",
        "ALTER PUBLICATION p SET (publish = 'insert, update, delete, truncate')",
    )
    .await;
    check(PARTITIONED.to_owned(), "ALTER TABLE part SET UNLOGGED", "ALTER TABLE part SET LOGGED").await;
    check(
        format!("{ITEMS} CREATE SCHEMA away; CREATE PUBLICATION p FOR TABLES IN SCHEMA public;"),
        "ALTER TABLE items SET SCHEMA away; SET search_path = public, away",
        "ALTER TABLE items SET SCHEMA public",
    )
    .await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_ordinary_maintenance_causes_no_comparison() {
    let database = Database::new(&format!("{DOCUMENTS} {PUBLISH_ALL}")).await;
    let connector = Connector::new(database.config.connection()).unwrap();
    let catalog = Catalog::connect(&connector, &database.config).await.unwrap();
    let tables = catalog.tables().await.unwrap();
    let known = catalog.revisions(&tables).await.unwrap();
    for sql in [
        "TRUNCATE docs",
        "VACUUM FULL docs",
        "VACUUM FULL FREEZE pg_publication",
        "GRANT SELECT ON docs TO PUBLIC",
    ] {
        database.run(sql).await;
        assert_eq!(catalog.revisions(&tables).await.unwrap(), known, "{sql}");
    }
    database.run("ALTER TABLE docs SET UNLOGGED; ALTER TABLE docs SET LOGGED").await;
    assert_eq!(known.changed_in(&catalog.revisions(&tables).await.unwrap()), [tables[0].oid].into());
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_an_unlogged_partition_halts_the_source() {
    let database = Database::new(&format!("{PARTITIONED} ALTER TABLE part SET UNLOGGED")).await;
    let mut rig = SourceRig::new().await;
    rig.start(database.source()).await;
    assert_halts(&rig, "partition public.part is unlogged").await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_what_is_read_from_a_table_is_on_disk_before_the_tree_shows_it() {
    let server = TestServer::start();
    server.set("wal_writer_delay", "10s").await;
    let insert = "INSERT INTO docs VALUES (1, 0, repeat('a', 9000))";
    let database = Database::on(&server, &format!("{DOCUMENTS} {PUBLISH_ALL} {insert}")).await;
    let mut rig = database.start().await;
    for change in ["UPDATE docs SET body = repeat('b', 9000)", "DELETE FROM docs"] {
        database.wait_until_equal(&rig, &["docs"]).await;
        rig.stop().await;
        // The source must take the large value of the first update from the table.
        rig.tree().put("docs/1", "{}").await.unwrap();
        database.run("UPDATE docs SET n = n + 1").await;
        database.run(&format!("SET LOCAL synchronous_commit = off; {change}")).await;
        let committed = Lsn::parse(&database.value("pg_current_wal_insert_lsn()").await).unwrap();
        rig.start(database.source()).await;
        database.wait_until_equal(&rig, &["docs"]).await;
        let flushed = Lsn::parse(&database.value("pg_current_wal_flush_lsn()").await).unwrap();
        assert!(flushed >= committed, "{change}: {:?}", stored_position(&rig));
    }
}
