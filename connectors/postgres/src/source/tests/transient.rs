//! Rows that one transaction inserts and deletes.

use tidewire_core::record::Kind;
use tidewire_source::testing::SourceRig;

use super::changes::{ITEMS, PUBLISH_ALL};
use super::database::Database;
use super::history::{consistent_states, wait_until_settled, writes};
use super::migrations::wait_for_report;
use crate::OnTransientRow;

const OUTBOX: &str = "CREATE TABLE outbox (id int PRIMARY KEY, n int);";

/// Returns each atomic batch as text. A put shows the column `n`, and a delete has a minus.
async fn batches(rig: &SourceRig) -> Vec<String> {
    let mut batches = Vec::new();
    for write in writes(rig).await.into_iter().filter(|write| !write.changes.is_empty()) {
        let changes = write.changes.iter().map(|change| {
            let key = String::from_utf8_lossy(&change.key);
            if change.kind != Kind::Set {
                return format!("-{key}");
            }
            format!("{key}={}", serde_json::from_slice::<serde_json::Value>(&change.value).unwrap()["n"])
        });
        let mut changes: Vec<_> = changes.collect();
        changes.sort();
        batches.push(changes.join(" "));
    }
    batches
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_transient_row_is_delivered_and_its_transaction_stays_whole() {
    let mut database = Database::new(&format!("{ITEMS} {OUTBOX} {PUBLISH_ALL}")).await;
    let mut rig = database.start().await;
    let event = |n: u32| format!("INSERT INTO outbox VALUES (1, {n}); DELETE FROM outbox;");
    for sql in [
        format!("INSERT INTO items VALUES (1, 0); {} INSERT INTO items VALUES (2, 0)", event(1)),
        "INSERT INTO outbox VALUES (2, 0); UPDATE outbox SET n = 2; DELETE FROM outbox".to_owned(),
        format!("{} {} {} DELETE FROM items WHERE id = 1", event(3), event(4), event(5)),
        "INSERT INTO items VALUES (3, 6); DELETE FROM items; INSERT INTO items VALUES (3, 7)".to_owned(),
    ] {
        database.run(&sql).await;
    }
    database.wait_until_equal(&rig, &["items"]).await;
    database.config.on_transient_row = OnTransientRow::Skip;
    rig.start(database.source()).await;
    database.run(&format!("{} UPDATE items SET n = 9", event(8))).await;
    database.wait_until_equal(&rig, &["items"]).await;
    let expected = [
        "items/1=0 items/2=0 outbox/1=1",
        "-outbox/1",
        "outbox/2=2",
        "-outbox/2",
        "outbox/1=3",
        "outbox/1=4",
        "-items/1 outbox/1=5",
        "-outbox/1",
        "items/3=6",
        "-items/2 items/3=7",
        "-outbox/1 items/3=9",
    ];
    assert_eq!(batches(&rig).await, expected);
    // The copy of a database publishes only these states.
    let states = consistent_states(&rig).await;
    assert!(states.iter().flatten().all(|(key, row)| key.starts_with(b"items/") && !row.ends_with(b"6}")));
    assert_eq!(rig.report().divergence, None);
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_transient_row_is_deleted_even_if_its_delete_was_lost() {
    let database = Database::new(&format!("{ITEMS} {OUTBOX} {PUBLISH_ALL}")).await;
    let mut rig = database.start().await;
    rig.hold_confirmations(true);
    database
        .run("INSERT INTO outbox VALUES (1, 1); DELETE FROM outbox; INSERT INTO items VALUES (1, 0)")
        .await;
    database.wait_until_equal(&rig, &["items"]).await;
    let writes = rig.writes().await;
    let last = writes.iter().rposition(|write| !write.changes.is_empty()).unwrap();
    rig.rewind(&writes[..last]).await;
    assert_eq!(rig.contents().len(), 2);
    rig.start(database.source()).await;
    database.wait_until_equal(&rig, &["items"]).await;
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_large_transaction_delivers_all_its_transient_rows() {
    let database = Database::new(&format!("{ITEMS} {OUTBOX} {PUBLISH_ALL}")).await;
    let rig = database.start().await;
    let events = "DO $$ BEGIN FOR i IN 1..12000 LOOP
                      INSERT INTO outbox VALUES (i, 0); DELETE FROM outbox WHERE id = i;
                  END LOOP; END $$";
    database.run(&format!("{events}; INSERT INTO items VALUES (1, 0)")).await;
    database.wait_until_equal(&rig, &["items"]).await;
    assert_eq!(rig.history().await.iter().filter(|(_, value)| value.is_some()).count(), 12_001);
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_only_transient_rows_that_a_copy_has_missed_are_reported() {
    let database = Database::new(&format!("{ITEMS} {PUBLISH_ALL}")).await;
    let mut rig = database.start().await;
    rig.stop().await;
    for sql in [
        "ALTER TABLE items RENAME TO plain; INSERT INTO plain VALUES (1)",
        "INSERT INTO plain VALUES (2); DELETE FROM plain WHERE id = 1",
        &format!("{OUTBOX} INSERT INTO outbox VALUES (1); DELETE FROM outbox"),
    ] {
        database.run(sql).await;
    }
    rig.start(database.source()).await;
    wait_until_settled(&rig).await;
    let report = wait_for_report(&rig, "outbox").await;
    assert!(report.contains("not delivered") && !report.contains("plain"), "{report}");
    database.finish(rig).await;
}
