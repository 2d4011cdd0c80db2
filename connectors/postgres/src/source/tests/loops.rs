//! Sinks that write to the source's database, and the logical messages of other programs.

use std::sync::Arc;

use bytes::Bytes;
use tidewire_core::limits::MAX_ATTACHMENTS;
use tidewire_core::random::Random;
use tidewire_core::record::Mutation;
use tidewire_core::sink::{MemFeed, Sink as _, SinkContext};
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::tree::LogView;
use tidewire_source::testing::SourceRig;

use super::changes::{ITEMS, PUBLISH_ALL};
use super::database::Database;
use super::recovery::assert_halts;
use crate::marks::Mark;
use crate::{PostgresSink, PostgresSinkConfig};

const COPIES: &str = "CREATE TABLE copies (key text PRIMARY KEY, version bigint, value text);";

async fn start_sink(database: &Database, rig: &SourceRig, mark_transactions: bool) {
    let mut config = PostgresSinkConfig::new(&database.config.url, "copies");
    config.password_file.clone_from(&database.config.password_file);
    config.mark_transactions = mark_transactions;
    let (tree, start) = (Arc::new(rig.tree().clone()), LogView::first(rig.tree()));
    let ctx =
        SinkContext::new("out", tree.clone(), tree, start, Tasks::new(Threads::Inline), Random::from_seed(1));
    PostgresSink::new(config).unwrap().resume(&ctx).await.unwrap();
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_sink_of_the_same_tree_halts_the_source_until_its_table_is_unpublished() {
    let database =
        Database::new(&format!("{ITEMS} {COPIES} CREATE PUBLICATION p FOR TABLE items, copies")).await;
    let mut rig = database.start().await;
    start_sink(&database, &rig, false).await;
    database.run("INSERT INTO items VALUES (1, 0)").await;
    database.wait_until_equal(&rig, &["items"]).await;

    start_sink(&database, &rig, true).await;
    assert_halts(&rig, r#"writes to the published table "public"."copies""#).await;
    database.run("ALTER PUBLICATION p DROP TABLE copies; INSERT INTO items VALUES (2, 0)").await;
    rig.start(database.source()).await;
    database.wait_until_equal(&rig, &["items"]).await;
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_reset_gets_past_the_changes_of_a_removed_sink() {
    let database =
        Database::new(&format!("{ITEMS} {COPIES} CREATE PUBLICATION p FOR TABLE items, copies")).await;
    let mut rig = database.start().await;
    start_sink(&database, &rig, true).await;
    assert_halts(&rig, "remove the sink and run `tidewire sources reset`").await;
    rig.reset().await;
    database.run("INSERT INTO items VALUES (1, 0)").await;
    database.wait_until_equal(&rig, &["items"]).await;
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_rows_may_pass_through_several_tables_but_not_return_to_one() {
    let tables = "CREATE TABLE first (key text PRIMARY KEY, version bigint, value text);
                  CREATE TABLE second (LIKE first INCLUDING ALL); CREATE PUBLICATION p FOR TABLE first, second";
    let database = Database::new(tables).await;
    let rig = database.start().await;
    let tree = Arc::new(rig.tree().clone());
    // Each sink gets one key. It marks its transactions with another tree's name, as the sinks of a circle do.
    let copy = async |table: &str, key: &'static str| {
        let mut config = PostgresSinkConfig::new(&database.config.url, table);
        config.password_file.clone_from(&database.config.password_file);
        let log = MemFeed::sample();
        let (tasks, random) = (Tasks::new(Threads::Inline), Random::from_seed(1));
        let start = log.end();
        let mut ctx = SinkContext::new("out", tree.clone(), Arc::new(log.clone()), start, tasks, random);
        (ctx.tree, ctx.restart.is_accepted) = ("other".parse().unwrap(), true);
        database.run("DROP TABLE IF EXISTS tidewire_sinks").await;
        let mut sink = PostgresSink::new(config).unwrap();
        sink.resume(&ctx).await.unwrap();
        log.push(&[Mutation::set(key, "1")]);
        sink.write(log.whole().slice(start.lsn, log.end().lsn)).await.unwrap();
        sink.sync().await.unwrap();
    };
    for (count, (table, key)) in (1..).zip([("first", "a"), ("second", "first/a"), ("first", "b")]) {
        copy(table, key).await;
        rig.wait_until("the row arrives", |rig| rig.contents().len() == count).await;
    }
    copy("first", "second/first%2Fa").await;
    assert_halts(&rig, r#""first" have come back to it"#).await;
    assert_eq!(rig.contents().len(), 3);
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_only_a_transaction_of_the_same_tree_is_a_loop() {
    let database = Database::new(&format!("{ITEMS} {PUBLISH_ALL}")).await;
    let rig = database.start().await;
    let mark = |tree| Mark::Transaction { tree }.sql();
    for (id, message) in [
        mark("other"),
        format!("SELECT pg_logical_emit_message(true, 'outbox', '{}')", SourceRig::TREE),
        format!("SELECT pg_logical_emit_message(false, 'tidewire', '{}')", SourceRig::TREE),
        r"SELECT pg_logical_emit_message(true, 'tidewire', '\xff'::bytea)".to_owned(),
        "SELECT pg_logical_emit_message(true, 'outbox', repeat('x', 20000000))".to_owned(),
    ]
    .iter()
    .enumerate()
    {
        database.run(&format!("{message}; INSERT INTO items VALUES ({id}, 0)")).await;
    }
    database.wait_until_equal(&rig, &["items"]).await;
    database.run(&format!("{}; DELETE FROM items", mark(SourceRig::TREE))).await;
    assert_halts(&rig, "would go round in a loop").await;
    assert_eq!(rig.contents().len(), 5);
    database.finish(rig).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_source_halts_if_it_cannot_report_its_hops() {
    let database = Database::new(&format!("{ITEMS} {PUBLISH_ALL}")).await;
    let rig = database.start().await;
    for number in 0..MAX_ATTACHMENTS {
        drop(rig.tree().reports().attach_bytes(&format!("filler-{number}"), Bytes::from_static(b"x")));
    }
    // A change that no sink has made needs no room in the report.
    database.run("INSERT INTO items VALUES (1, 0)").await;
    database.wait_until_equal(&rig, &["items"]).await;
    let mark = Mark::Transaction { tree: "other" }.sql();
    database.run(&format!("{mark}; INSERT INTO items VALUES (2, 0)")).await;
    assert_halts(&rig, "cannot check for loops").await;
    assert_eq!(rig.contents().len(), 1);
    database.finish(rig).await;
}
