//! Slots and keys that belong to others, and the changes that a reset keeps.

use tidewire_connectors_base::internal::{TableDescription, TableState};
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_source::testing::SourceRig;
use tidewire_source::{SourceHost, SourceSettings, SourceState};

use super::changes::{DOCUMENTS, ITEMS, PUBLISH_ALL};
use super::database::Database;
use super::history::wait_until_settled;
use super::recovery::assert_halts;

const CREATE_SLOT: &str = "SELECT pg_create_logical_replication_slot('$SLOT', 'pgoutput')";
const FOREIGN_SLOT: &str = "this source has not created it";

fn event(id: u32) -> String {
    format!("INSERT INTO items VALUES ({id}, 0); DELETE FROM items WHERE id = {id}")
}

async fn puts_of(rig: &SourceRig, wanted: &str) -> usize {
    rig.history().await.iter().filter(|(key, value)| key == wanted && value.is_some()).count()
}

async fn start(database: &Database) -> SourceRig {
    let mut rig = SourceRig::new().await;
    rig.start(database.source()).await;
    rig
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_foreign_slot_with_unread_changes_is_untouched_until_a_reset() {
    let setup =
        format!("{ITEMS} {DOCUMENTS} CREATE PUBLICATION p FOR TABLE items; INSERT INTO items VALUES (1, 0);");
    for (unread, events) in [
        (event(7), 1),
        ("INSERT INTO docs VALUES (1)".to_owned(), 0),
        ("SELECT pg_logical_emit_message(true, 'outbox', 'paid')".to_owned(), 0),
    ] {
        let database = Database::new(&format!("{setup} CREATE PUBLICATION other FOR TABLE docs")).await;
        database.run(CREATE_SLOT).await;
        database.run(&unread).await;
        let before = database.slot("confirmed_flush_lsn").await;
        let mut rig = start(&database).await;
        assert_halts(&rig, FOREIGN_SLOT).await;
        rig.start(database.source()).await;
        assert_halts(&rig, "`tidewire sources reset feed --tree orders`").await;
        assert_eq!((database.slot("confirmed_flush_lsn").await, rig.contents().len()), (before, 0));

        rig.reset().await;
        wait_until_settled(&rig).await;
        database.wait_until_equal(&rig, &["items"]).await;
        assert_eq!((puts_of(&rig, "items/7").await, rig.report().divergence), (events, None));
        database.finish(rig).await;
    }
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_slot_that_was_prepared_for_the_source_is_used() {
    let database = Database::new(&format!("{ITEMS} {PUBLISH_ALL} INSERT INTO items VALUES (1, 0)")).await;
    database.run(CREATE_SLOT).await;
    database.run("CREATE INDEX ON items (n)").await;
    let rig = database.start().await;
    database.wait_until_equal(&rig, &["items"]).await;
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_crash_after_creating_the_slot_does_not_make_it_foreign() {
    let mut database = Database::new(&format!("{ITEMS} {PUBLISH_ALL}")).await;
    // The open transaction holds the source in the creation of its slot.
    let other = database.second_connection().await;
    other.batch_execute("BEGIN; INSERT INTO items VALUES (1, 0)").await.unwrap();
    let mut rig = start(&database).await;
    database.wait_for_slot("active").await;
    rig.crash().await;
    other.batch_execute("COMMIT").await.unwrap();
    // Whether the server completes that slot is a race, so the test does it.
    database.drop_slot().await;
    let own = database.config.slot.clone();
    for slot in [own.clone(), format!("{own}_other")] {
        database.config.slot = slot;
        database.run(CREATE_SLOT).await;
    }
    database.run("UPDATE items SET n = 1").await;
    assert_eq!(rig.position(), None);

    // The claim covers only the slot that it names.
    rig.start(database.source()).await;
    assert_halts(&rig, FOREIGN_SLOT).await;
    database.drop_slot().await;
    database.config.slot = own;
    rig.start(database.source()).await;
    database.wait_until_equal(&rig, &["items"]).await;
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_reset_delivers_each_unread_event_once() {
    let database = Database::new(&format!("{ITEMS} {PUBLISH_ALL} INSERT INTO items VALUES (1, 0)")).await;
    let mut rig = database.start().await;
    // The slot keeps the first event although the tree has it.
    rig.hold_confirmations(true);
    database.run(&format!("{}; UPDATE items SET n = 1", event(7))).await;
    database.wait_until_equal(&rig, &["items"]).await;
    rig.stop().await;
    rig.tree().put("items/9", "{}").await.unwrap();
    database.run(&event(8)).await;
    for _ in 0..2 {
        rig.reset().await;
    }
    rig.start(database.source()).await;
    wait_until_settled(&rig).await;
    database.wait_until_equal(&rig, &["items"]).await;
    assert_eq!((puts_of(&rig, "items/7").await, puts_of(&rig, "items/8").await), (1, 1));
    assert_eq!(rig.report().divergence, None);
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_reset_does_not_discard_foreign_changes_that_are_older_than_the_publication() {
    for is_delivered in [true, false] {
        let mut database = Database::new(&format!("{ITEMS} CREATE PUBLICATION theirs FOR TABLE items")).await;
        // Later servers skip such changes without an error.
        if database.value("current_setting('server_version_num')::int >= 180000").await == "t" {
            return;
        }
        for sql in [CREATE_SLOT, &event(7), PUBLISH_ALL, "INSERT INTO items VALUES (2, 0)"] {
            database.run(sql).await;
        }
        let before = database.slot("confirmed_flush_lsn").await;
        let mut rig = start(&database).await;
        assert_halts(&rig, FOREIGN_SLOT).await;
        let refusal = rig.handle().reset().await.unwrap_err().to_string();
        assert!(refusal.contains(r#"set `publication` to "theirs" and"#), "{refusal}");
        assert_eq!(database.slot("confirmed_flush_lsn").await, before);
        if is_delivered {
            database.config.publication = "theirs".to_owned();
            rig.start(database.source()).await;
            assert_halts(&rig, FOREIGN_SLOT).await;
        } else {
            database.run("SELECT pg_drop_replication_slot('$SLOT')").await;
        }
        rig.reset().await;
        database.wait_until_equal(&rig, &["items"]).await;
        assert_eq!(puts_of(&rig, "items/7").await, usize::from(is_delivered));
        database.finish(rig).await;
    }
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_table_that_returns_halts_at_keys_from_its_absence() {
    for (leave, come_back) in [
        ("DROP TABLE items", ITEMS),
        ("ALTER TABLE items RENAME TO people", "ALTER TABLE people RENAME TO items"),
    ] {
        let database = Database::new(&format!("{ITEMS} {PUBLISH_ALL} INSERT INTO items VALUES (1, 0)")).await;
        let rig = database.start().await;
        database.run(leave).await;
        rig.wait_until("the table is removed", |rig| {
            let tables = TableDescription::read_all(rig.tree(), SourceRig::SOURCE);
            tables.iter().any(|table| table.name == "items" && table.state == TableState::Removed)
        })
        .await;
        rig.tree().put("items/app", "{}").await.unwrap();
        database.run(come_back).await;
        assert_halts(&rig, r#"keys under "items/""#).await;
        assert!(rig.contents().contains_key(&b"items/app"[..]));

        // The source's own old row is no obstacle.
        rig.tree().delete("items/app").await.unwrap();
        rig.handle().resume().await.unwrap();
        database.run("INSERT INTO items VALUES (2, 0)").await;
        database.wait_until_equal(&rig, &["items"]).await;
        database.finish(rig).await;
    }
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_first_copy_halts_at_keys_that_others_have_written() {
    let database = Database::new(&format!("{ITEMS} {PUBLISH_ALL} INSERT INTO items VALUES (1, 0)")).await;
    let mut rig = SourceRig::new().await;
    for key in ["items/draft", "docs/draft"] {
        rig.tree().put(key, "{}").await.unwrap();
    }
    rig.start(database.source()).await;
    assert_halts(&rig, r#"keys under "items/""#).await;
    rig.reset().await;
    assert_halts(&rig, r#"keys under "items/""#).await;
    assert_eq!((rig.history().await.len(), database.slot("true").await), (2, String::new()));
    rig.tree().delete("items/draft").await.unwrap();
    rig.handle().resume().await.unwrap();
    wait_until_settled(&rig).await;

    database.run(&format!("{DOCUMENTS} INSERT INTO docs VALUES (1)")).await;
    assert_halts(&rig, r#"keys under "docs/""#).await;
    assert_eq!(rig.contents().into_keys().collect::<Vec<_>>(), ["docs/draft", "items/1"]);
    rig.tree().delete("docs/draft").await.unwrap();
    rig.handle().resume().await.unwrap();
    database.wait_until_equal(&rig, &["items", "docs"]).await;
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_second_source_does_not_share_a_prefix_even_if_it_has_no_keys() {
    let setup = format!("{ITEMS} {PUBLISH_ALL}");
    let (first, mut second) = (Database::new(&setup).await, Database::new(&setup).await);
    second.run("INSERT INTO items VALUES (2, 0)").await;
    let rig = first.start().await;
    let host = SourceHost::new(rig.tree().clone(), tidewire_core::limits::Limits::default());
    let tasks = Tasks::new(Threads::Inline);
    let start = |database: &Database| {
        host.start(&tasks, "second", Box::new(database.source()), SourceSettings::default(), false)
    };
    let handle = start(&second);
    rig.wait_until("the second source halts", |_| handle.report().state == SourceState::Halted).await;
    assert!(handle.report().reason.unwrap().contains("source feed writes the keys"));
    handle.stop().await;

    second.config.key_prefix = "second.".to_owned();
    let handle = start(&second);
    rig.wait_until("its row arrives", |rig| rig.contents().into_keys().eq(["second.items/2"])).await;
    handle.stop().await;
    second.drop_slot().await;
    first.finish(rig).await;
}
