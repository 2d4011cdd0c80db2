//! The switch from another program's slot, slots that cannot be used, and the log that a slot keeps.

use tidewire_source::testing::{BlockSink, SourceRig};

use super::{CREATE_SLOT, Database, PUBLISH, Pipe, TABLE, says};
use crate::test_server::TestServer;
use crate::{FirstCopy, OnLargeRow, PostgresSourceConfig, PostgresSourceMode};

const ADVANCE_SLOT: &str = "SELECT pg_replication_slot_advance('$SLOT', pg_current_wal_flush_lsn())";

#[test]
fn settings_of_the_other_mode_are_refused() {
    let mut config = PostgresSourceConfig::new("postgres://user@localhost/shop", "p", "s");
    (config.first_copy, config.on_large_row) = (FirstCopy::Skip, OnLargeRow::Skip);
    assert!(config.clone().validate().unwrap_err().to_string().contains("first_copy"));
    config.mode = PostgresSourceMode::Changes;
    assert!(config.validate().unwrap_err().to_string().contains("on_large_row"));
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_an_existing_slot_loses_no_change_with_or_without_a_first_copy() {
    for (first_copy, expected) in
        [(FirstCopy::ExistingSlot, &["d t 1,-"][..]), (FirstCopy::Copy, &["d t 1,-", "r t 2,-"])]
    {
        let mut pipe =
            Pipe::new(&format!("{TABLE} CREATE TABLE idle (); INSERT INTO t VALUES (1), (2); {PUBLISH}"))
                .await;
        pipe.database.config.first_copy = first_copy;
        pipe.database.run(CREATE_SLOT).await;
        pipe.interrupt("DELETE FROM t WHERE id = 1").await;
        pipe.deliver_until(async |pipe| pipe.tables.len() == 2).await;
        assert!(pipe.changes.is_empty() && pipe.sink.progress().position.is_empty());
        if first_copy == FirstCopy::Copy {
            pipe.expect_halt("has unread changes").await;
            pipe.start().await;
            pipe.expect_halt("first_copy = false").await;
            pipe.rig.reset().await;
        }
        pipe.expect(expected).await;
        pipe.settle().await;
        pipe.finish().await;
    }
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_slot_in_use_is_awaited_and_no_source_changes_its_mode() {
    let database = Database::new(&format!("{TABLE} {PUBLISH}")).await;
    let mut other = database.start().await;
    database.run("INSERT INTO t VALUES (1)").await;
    database.wait_until_equal(&other, &["t"]).await;
    let mut pipe = Pipe::of(database).await;
    pipe.confirm_all().await;
    pipe.database.config.first_copy = FirstCopy::ExistingSlot;
    pipe.start().await;
    pipe.deliver_until(async |pipe| says(&pipe.rig.report(), "once you stop Debezium")).await;
    other.start(pipe.database.source()).await;
    assert!(other.wait_halted().await.contains("another mode"));
    pipe.database.run("INSERT INTO t VALUES (2)").await;
    pipe.expect(&["c t 2,-"]).await;
    pipe.settle().await;
    pipe.database.config.mode = PostgresSourceMode::Rows;
    pipe.database.config.first_copy = FirstCopy::Copy;
    pipe.start().await;
    pipe.expect_halt("cannot be changed").await;
    pipe.finish().await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_slot_that_cannot_be_adopted_gets_a_clear_error() {
    let mut pipe = Pipe::new(&format!("{TABLE} {PUBLISH}")).await;
    pipe.database.config.first_copy = FirstCopy::ExistingSlot;
    pipe.start().await;
    pipe.expect_halt("does not exist, but first_copy = false").await;
    pipe.interrupt("SELECT pg_create_physical_replication_slot('$SLOT')").await;
    pipe.expect_halt("another database or plugin").await;
    pipe.database.run("SELECT pg_drop_replication_slot('$SLOT'); DROP PUBLICATION p").await;
    pipe.database.run(CREATE_SLOT).await;
    pipe.database.run("INSERT INTO t VALUES (1)").await;
    pipe.interrupt(PUBLISH).await;
    pipe.expect_halt("did not exist when").await;
    pipe.database.wait_for_slot("NOT active").await;
    pipe.interrupt(&format!("{ADVANCE_SLOT}; INSERT INTO t VALUES (2)")).await;
    pipe.expect(&["c t 2,-"]).await;
    pipe.finish().await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_lost_position_or_slot_leaves_a_way_on() {
    let mut pipe = Pipe::streaming(&format!("{TABLE} {PUBLISH}")).await;
    pipe.sink = BlockSink::new(pipe.rig.tree(), SourceRig::SOURCE);
    pipe.interrupt("INSERT INTO t VALUES (1)").await;
    pipe.expect(&["c t 1,-"]).await;

    pipe.rig.stop().await;
    pipe.database.wait_for_slot("NOT active").await;
    pipe.database.run("INSERT INTO t VALUES (2)").await;
    pipe.interrupt(&format!("{ADVANCE_SLOT}; DELETE FROM t WHERE id = 1")).await;
    pipe.expect_halt("ahead of the delivered position").await;
    assert!(says(&pipe.rig.report(), "new names") && says(&pipe.rig.report(), "sources resync"));
    pipe.rig.handle().resync(None).await.unwrap();
    pipe.expect(&["d t 1,-", "r t 2,-"]).await;

    pipe.rig.stop().await;
    pipe.database.drop_slot().await;
    pipe.start().await;
    pipe.expect_halt("no longer exists").await;
    pipe.rig.reset().await;
    pipe.expect(&["r t 2,-"]).await;
    pipe.finish().await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_the_growing_log_is_reported_while_the_sink_is_down() {
    let server = TestServer::start();
    let mut pipe = Pipe::of(Database::on(&server, &format!("{TABLE} {PUBLISH}")).await).await;
    let grow = "SELECT pg_logical_emit_message(true, 'filler', ''); SELECT pg_switch_wal();";
    pipe.database.run(CREATE_SLOT).await;
    pipe.interrupt(&grow.repeat(6)).await;
    pipe.rig.wait_until("the lag is known", |rig| rig.report().lag.bytes.is_some()).await;
    assert!(!says(&pipe.rig.report(), "replication slot"));
    let kept = pipe.database.slot("((pg_current_wal_lsn() - restart_lsn) * 1.2 / 1048576)::int").await;
    for (setting, value, text) in
        [("max_wal_size", "32", "can fill its disk"), ("max_slot_wal_keep_size", &kept, "is lost after")]
    {
        server.set(setting, &format!("{value}MB")).await;
        pipe.rig.wait_until(text, |rig| says(&rig.report(), text)).await;
    }
    pipe.database.run(&grow.repeat(6)).await;
    pipe.interrupt("CHECKPOINT").await;
    pipe.expect_halt("was invalidated").await;
    pipe.finish().await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_the_stream_continues_while_a_copy_waits_for_a_transaction() {
    let server = TestServer::start();
    let mut pipe = Pipe::of(Database::on(&server, &format!("{TABLE} {PUBLISH}")).await).await;
    pipe.database.run(CREATE_SLOT).await;
    let other = pipe.database.second_connection().await;
    other.batch_execute("BEGIN; INSERT INTO t VALUES (1)").await.unwrap();
    pipe.interrupt("INSERT INTO t VALUES (2)").await;
    pipe.expect_halt("has unread changes").await;
    pipe.rig.reset().await;
    pipe.expect(&["c t 2,-"]).await;
    other.batch_execute("COMMIT").await.unwrap();
    pipe.expect(&["c t 1,-", "r t 1,-", "r t 2,-"]).await;
    pipe.finish().await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_the_stream_continues_while_a_copy_lacks_a_slot() {
    let server = TestServer::start();
    let mut pipe = Pipe::of(Database::on(&server, &format!("{TABLE} {PUBLISH}")).await).await;
    pipe.start().await;
    pipe.settle().await;
    let fill = "SELECT pg_create_physical_replication_slot('s' || n)
                FROM generate_series(2, current_setting('max_replication_slots')::int) n";
    pipe.database.run(fill).await;
    pipe.rig.handle().resync(None).await.unwrap();
    pipe.deliver_until(async |pipe| says(&pipe.rig.report(), "temporary replication slot")).await;
    pipe.database.run("INSERT INTO t VALUES (1)").await;
    pipe.expect(&["c t 1,-"]).await;
    pipe.database.run("SELECT pg_drop_replication_slot('s2')").await;
    pipe.expect(&["r t 1,-"]).await;
    pipe.finish().await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_reset_sends_each_undelivered_event_once_and_then_the_rows() {
    let mut pipe = Pipe::streaming(&format!("{TABLE} {PUBLISH}")).await;
    // The slot keeps the first event although it is delivered.
    pipe.rig.hold_confirmations(true);
    pipe.database.run("INSERT INTO t VALUES (1)").await;
    pipe.expect(&["c t 1,-"]).await;
    pipe.rig.stop().await;
    pipe.database.run("INSERT INTO t VALUES (2); DELETE FROM t WHERE id = 2").await;
    pipe.rig.reset().await;
    pipe.start().await;
    pipe.expect(&["c t 2,-", "d t 2,-", "r t 1,-"]).await;
    pipe.finish().await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_reset_gets_past_changes_that_cannot_be_read() {
    let mut pipe = Pipe::streaming(&format!("{TABLE} {PUBLISH}")).await;
    pipe.rig.hold_confirmations(true);
    pipe.database.run("INSERT INTO t VALUES (1)").await;
    pipe.expect(&["c t 1,-"]).await;
    pipe.rig.stop().await;
    for sql in ["DROP PUBLICATION p", "INSERT INTO t VALUES (2)"] {
        pipe.database.run(sql).await;
    }
    pipe.interrupt(PUBLISH).await;
    pipe.expect_halt("did not exist when").await;
    pipe.rig.reset().await;
    pipe.expect(&["r t 1,-", "r t 2,-"]).await;
    pipe.finish().await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_removal_drops_the_slot_unless_something_else_has_read_from_it() {
    for is_advanced in [false, true] {
        let mut pipe = Pipe::streaming(&format!("{TABLE} {PUBLISH}")).await;
        pipe.database.run("INSERT INTO t VALUES (1)").await;
        pipe.expect(&["c t 1,-"]).await;
        pipe.settle().await;
        pipe.rig.stop().await;
        pipe.database.wait_for_slot("NOT active").await;
        if is_advanced {
            pipe.database.run("INSERT INTO t VALUES (2)").await;
            pipe.database.run(ADVANCE_SLOT).await;
        }
        let host = tidewire_source::SourceHost::new(
            pipe.rig.tree().clone(),
            tidewire_core::limits::Limits::default(),
        );
        let stored = host.stored(SourceRig::SOURCE, None).unwrap();
        let result = tidewire_source::ReplicationSlot::release(&pipe.database.source(), &stored).await;
        assert_eq!((result.is_err(), pipe.database.slot("true").await == "t"), (is_advanced, is_advanced));
        pipe.finish().await;
    }
}
