//! Migrations that the source follows without a command.

use tidewire_core::health::problem_kinds::LOSS_CHECK_UNAVAILABLE;
use tidewire_source::SourceState;
use tidewire_source::testing::SourceRig;

use super::changes::{ITEMS, PUBLISH_ALL};
use super::database::Database;
use super::descriptions::described;
use super::history::{wait_until_settled, writes};
use crate::test_server::TestServer;

/// Returns the number of the source's writes after which a sink for the whole database has to wait.
async fn inconsistent_writes(rig: &SourceRig) -> usize {
    writes(rig).await.iter().filter(|write| !write.is_consistent).count()
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_nullable_column_sends_no_row_again_even_after_a_reset() {
    let database =
        Database::new(&format!("{ITEMS} {PUBLISH_ALL} INSERT INTO items VALUES (1, 0), (2, 0)")).await;
    let mut rig = database.start().await;
    rig.stop().await;
    let before = inconsistent_writes(&rig).await;
    // The first column brings a TOAST table, and only the catalog shows the second one.
    database.run("ALTER TABLE items ADD note text; INSERT INTO items VALUES (3, 0, 'a')").await;
    database.run("ALTER TABLE items ADD data jsonb").await;
    rig.start(database.source()).await;
    rig.wait_until("both columns are described", |rig| described(rig, "items").columns.len() == 4).await;
    let table = rig.report().tables.remove(0);
    assert_eq!((table.state, table.rows), ("current", 2), "no comparison has counted the third row");
    assert_eq!(inconsistent_writes(&rig).await, before);

    rig.stop().await;
    database.run("UPDATE items SET data = 'null' WHERE id = 2").await;
    rig.reset().await;
    rig.start(database.source()).await;
    wait_until_settled(&rig).await;
    let changed = ("items/2".into(), Some(r#"{"id":2,"n":0,"note":null,"data":null}"#.into()));
    assert_eq!(rig.history().await[3..], [changed]);
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_other_migrations_are_followed_by_default() {
    let database = Database::new(&format!("{ITEMS} {PUBLISH_ALL} INSERT INTO items VALUES (1, 0)")).await;
    let mut rig = database.start().await;
    for migration in [
        "ALTER TABLE items ADD extra int DEFAULT 7",
        "ALTER TABLE items RENAME n TO m",
        "ALTER TABLE items ALTER id TYPE text",
        "CREATE TYPE mood AS ENUM ('ok'); ALTER TABLE items ADD mood mood; UPDATE items SET mood = 'ok';
         ALTER TYPE mood RENAME VALUE 'ok' TO 'fine'",
    ] {
        rig.stop().await;
        database.run(migration).await;
        rig.start(database.source()).await;
        database.wait_until_equal(&rig, &["items"]).await;
        wait_until_settled(&rig).await;
    }
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_changes_arrive_while_a_snapshot_waits_for_a_transaction() {
    // The open transaction would hold up the other tests of a shared server.
    let server = TestServer::start();
    let setup = format!("{ITEMS} {PUBLISH_ALL} INSERT INTO items VALUES (1, 0)");
    let database = Database::on(&server, &setup).await;
    let (mut rig, job) = (database.start().await, database.second_connection().await);
    let cases = [
        ("VACUUM FULL items", true, true),
        ("ALTER TABLE items ADD extra int DEFAULT 7", false, false),
        ("CREATE TABLE fresh (id int PRIMARY KEY)", false, false),
        // A comparison that was only a precaution finds the key that a client has written.
        ("VACUUM FULL fresh", true, false),
    ];
    for (migration, is_precaution, stays_consistent) in cases {
        rig.stop().await;
        let before = inconsistent_writes(&rig).await;
        job.batch_execute("BEGIN; SELECT txid_current()").await.unwrap();
        database.run(migration).await;
        rig.start(database.source()).await;
        rig.wait_until("the source streams while it waits", |rig| {
            let report = rig.report();
            let text = if is_precaution { report.text_of(LOSS_CHECK_UNAVAILABLE) } else { report.reason };
            report.state == SourceState::Running && text.is_some()
        })
        .await;
        database.run("UPDATE items SET n = n + 1").await;
        database.wait_until_equal(&rig, &["items"]).await;
        assert_eq!(inconsistent_writes(&rig).await == before, is_precaution, "{migration}");
        if migration.contains("fresh") {
            rig.tree().put("fresh/1", "{}").await.unwrap();
        }
        job.batch_execute("COMMIT").await.unwrap();
        wait_until_settled(&rig).await;
        database.wait_until_equal(&rig, &["items"]).await;
        assert_eq!(inconsistent_writes(&rig).await == before, stays_consistent, "{migration}");
        assert_eq!(rig.report().text_of(LOSS_CHECK_UNAVAILABLE), None);
    }
}
