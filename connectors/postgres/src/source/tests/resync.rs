//! Comparisons, and the tables and rows that the source has to leave out.

use tidewire_connectors_base::internal::is_consistent;
use tidewire_core::error::ErrorKind;
use tidewire_core::limits::{Limits, MemoryBound};
use tidewire_source::testing::SourceRig;

use super::changes::{DOCUMENTS, ITEMS, PUBLISH_ALL};
use super::database::Database;
use super::history::{is_settled, wait_until_settled};
use super::migrations::wait_for_report;
use super::recovery::assert_halts;
use crate::{OnLargeRow, OnMigration};

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_reset_deletes_and_then_writes_only_what_differs() {
    // The keys take two passes.
    let rows = "INSERT INTO items SELECT i, 0 FROM generate_series(1, 6000) i";
    let database = Database::new(&format!("{ITEMS} {PUBLISH_ALL} {rows}")).await;
    let mut rig = database.start().await;
    rig.stop().await;
    database.run("DELETE FROM items WHERE id IN (1, 999); UPDATE items SET n = 1 WHERE id = 2").await;
    rig.reset().await;
    rig.start(database.source()).await;
    wait_until_settled(&rig).await;
    let updated = ("items/2".into(), Some(r#"{"id":2,"n":1}"#.into()));
    assert_eq!(rig.history().await[6000..].len(), 3);
    assert_eq!(rig.history().await.last(), Some(&updated));
    database.wait_until_equal(&rig, &["items"]).await;
    assert_eq!(rig.report().tables[0].rows, 5998);
    assert_eq!(rig.handle().resync(Some("item")).await.unwrap_err().kind(), ErrorKind::NotFound);
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_table_that_is_rewritten_after_the_snapshot_loses_no_key() {
    let rows = "INSERT INTO items VALUES (1, 0); INSERT INTO docs VALUES (1, 0, 'a')";
    let database = Database::new(&format!("{DOCUMENTS} {ITEMS} {PUBLISH_ALL} {rows}")).await;
    let mut rig = database.start().await;
    for migration in [
        "ALTER TABLE items ALTER n TYPE bigint",
        "CREATE TABLE new (LIKE items INCLUDING ALL); INSERT INTO new TABLE items;
         ALTER TABLE items RENAME TO old; ALTER TABLE new RENAME TO items",
    ] {
        rig.stop().await;
        database.run("UPDATE docs SET body = repeat('x', 900000), n = n + 1").await;
        rig.reset().await;
        // The row of the first table does not fit, which holds the source between its snapshot and the second table.
        rig.disk().set_quota(rig.disk().used() + 100_000);
        rig.start(database.source()).await;
        rig.wait_until("the source waits", |rig| rig.report().state.name() == "waiting").await;
        database.run(migration).await;
        rig.disk().set_quota(u64::MAX);
        wait_until_settled(&rig).await;
        assert_eq!(rig.history().await.iter().filter(|(key, _)| key == "items/1").count(), 1, "{migration}");
    }
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_resync_repairs_a_migrated_table_and_a_changed_key() {
    let mut database = Database::new(&format!("{ITEMS} {PUBLISH_ALL} INSERT INTO items VALUES (1, 5)")).await;
    database.config.on_migration = OnMigration::Report;
    let mut rig = database.start().await;
    database.run("ALTER TABLE items ADD extra int DEFAULT 7; INSERT INTO items VALUES (2, 6)").await;
    let report = wait_for_report(&rig, "items").await;
    assert!(report.contains("`tidewire sources resync feed --tree orders --table items`"), "{report}");
    assert_eq!(is_consistent(&rig.position().unwrap()), Some(false));
    rig.handle().resync(Some("public.items")).await.unwrap();
    rig.crash().await;
    rig.start(database.source()).await;
    wait_until_settled(&rig).await;
    database.wait_until_equal(&rig, &["items"]).await;
    assert_eq!((rig.report().divergence, rig.history().await.len()), (None, 3));

    database
        .run("ALTER TABLE items DROP CONSTRAINT items_pkey, ADD PRIMARY KEY (n); UPDATE items SET id = 0")
        .await;
    assert_halts(&rig, "resync feed --tree orders --table items").await;
    rig.handle().resync(None).await.unwrap();
    wait_until_settled(&rig).await;
    assert_eq!(rig.contents().into_keys().collect::<Vec<_>>(), ["items/5", "items/6"]);
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_an_empty_table_that_is_altered_filled_and_rewritten_is_repaired() {
    let tables = "CREATE TABLE more (LIKE items INCLUDING ALL); CREATE PUBLICATION p FOR TABLE items, more";
    let database = Database::new(&format!("{ITEMS} {tables}")).await;
    let mut rig = database.start().await;
    rig.stop().await;
    for (first, table) in [("ALTER TABLE items ADD extra int", "items"), ("TRUNCATE more", "more")] {
        let rewrite = format!("ALTER TABLE {table} ALTER n TYPE int USING n * 100");
        database.run(&format!("{first}; INSERT INTO {table} VALUES (1, 1); {rewrite}")).await;
    }
    rig.start(database.source()).await;
    database.wait_until_equal(&rig, &["items", "more"]).await;
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_dropped_table_gets_its_last_changes_or_is_reported_if_it_was_never_copied() {
    let database = Database::new(&format!("{ITEMS} {PUBLISH_ALL}")).await;
    let mut rig = database.start().await;
    rig.stop().await;
    database.run("CREATE TABLE brief (id int PRIMARY KEY); INSERT INTO brief VALUES (1)").await;
    database.run(&format!("INSERT INTO items VALUES (1, 0); DROP TABLE items, brief; {DOCUMENTS}")).await;
    rig.start(database.source()).await;
    assert!(!super::migrations::wait_for_discarded(&rig, "brief").await.contains("items"));
    assert_eq!(rig.contents().into_keys().collect::<Vec<_>>(), ["items/1"]);
    wait_until_settled(&rig).await;
    rig.handle().resync(Some("brief")).await.unwrap();
    assert_eq!((rig.report().divergence, rig.report().tables.len()), (None, 1));
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_table_without_a_usable_key_is_left_out_until_it_has_one() {
    let database = Database::new(&format!(
        "{ITEMS} CREATE TABLE t (id int); CREATE TABLE u (id int PRIMARY KEY); ALTER TABLE u REPLICA IDENTITY NOTHING;
         CREATE TABLE v (id int PRIMARY KEY, n int); CREATE PUBLICATION p FOR TABLE items, t, u, v (n)"
    ))
    .await;
    let mut rig = database.start().await;
    database.run("INSERT INTO t VALUES (1); INSERT INTO items VALUES (1, 0)").await;
    database.wait_until_equal(&rig, &["items"]).await;
    assert!(is_settled(&rig));
    let report = wait_for_report(&rig, "t").await;
    for expected in ["no primary key", "REPLICA IDENTITY NOTHING", "is not published"] {
        assert!(report.contains(expected), "{report}");
    }
    assert_eq!(rig.handle().resync(Some("t")).await.unwrap_err().kind(), ErrorKind::Conflict);
    database.run("ALTER TABLE t ADD PRIMARY KEY (id); INSERT INTO u VALUES (1); DROP TABLE u, v").await;
    rig.start(database.source()).await;
    database.wait_until_equal(&rig, &["items", "t"]).await;
    rig.wait_until("the report ends", |rig| rig.report().divergence.is_none()).await;
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_large_row_is_named_and_can_be_corrected_or_skipped() {
    let table = "CREATE TABLE docs (body text, id int PRIMARY KEY); ALTER TABLE docs REPLICA IDENTITY FULL;";
    let mut database = Database::new(&format!("{table} {PUBLISH_ALL}")).await;
    let mut rig = database.start().await;
    database.run("INSERT INTO docs VALUES (repeat('x', 5000000), 1)").await;
    assert_halts(&rig, r#"the row "docs/1" has 50000"#).await;
    database.run("UPDATE docs SET body = 'short'").await;
    rig.handle().resync(Some("docs")).await.unwrap();
    wait_until_settled(&rig).await;
    database.wait_until_equal(&rig, &["docs"]).await;

    database.config.on_large_row = OnLargeRow::Skip;
    rig.start(database.source()).await;
    database
        .run("INSERT INTO docs VALUES (repeat('x', 5000000), 2), (repeat('x', 2000000), 3), ('', 4)")
        .await;
    // The first round has streamed the rows, and the second has copied them.
    for _ in 0..2 {
        rig.wait_until("the short rows arrive", |rig| is_settled(rig) && rig.contents().len() == 2).await;
        assert!(wait_for_report(&rig, "docs").await.contains(r#"the row "docs/2" has 50000"#));
        rig.handle().resync(None).await.unwrap();
    }
    wait_until_settled(&rig).await;
    database.run("UPDATE docs SET body = 'short'").await;
    database.wait_until_equal(&rig, &["docs"]).await;
    rig.handle().resync(None).await.unwrap();
    wait_until_settled(&rig).await;
    assert_eq!(rig.report().divergence, None);
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_copy_that_will_not_fit_is_reported_although_its_rows_are_compressed() {
    let database = Database::new(&format!(
        "CREATE TABLE docs (id int PRIMARY KEY, body text); {PUBLISH_ALL}
         INSERT INTO docs SELECT i, repeat('x', 10240) FROM generate_series(1, 1024) i; ANALYZE docs"
    ))
    .await;
    let memory = MemoryBound::new(8 << 20, || Some(0)).into();
    let mut rig = SourceRig::with_limits(Limits { memory, ..Limits::default() }).await;
    // The full disk keeps the copy from finishing, which would end the report.
    rig.disk().set_quota(rig.disk().used() + 100_000);
    rig.start(database.source()).await;
    rig.wait_until("the needs are reported", |rig| {
        let reason = rig.report().reason.unwrap_or_default();
        reason.contains("about 10 MiB of memory, but 8 MiB are free")
    })
    .await;
    database.finish(rig).await;
}
