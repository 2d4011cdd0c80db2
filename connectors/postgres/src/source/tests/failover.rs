//! Standbys, and what the source does when one of them is promoted.

use std::time::Duration;

use tidewire_site::store::Store as _;
use tidewire_source::testing::SourceRig;

use super::changes::{ITEMS, PUBLISH_ALL};
use super::database::{Database, wait_for_contents};
use super::recovery::{assert_halts, stored_position};
use crate::PostgresStore;
use crate::source::position::{CopiedTable, Lsn, PartialTransaction, Position};
use crate::source::standbys::StandbyMode;
use crate::source::timeline::{Timeline, parse_history};
use crate::test_server::TestServer;

fn timeline(id: u32, start: u64) -> Timeline {
    Timeline { system: 1, id, start: Lsn(start) }
}

#[test]
fn a_timeline_is_continued_only_by_a_descendant_that_forks_after_the_position() {
    let history =
        Ok(parse_history("1\t0/10\tno recovery target\n\n# a comment\n3\t0/20\tat \"a b\"\n").unwrap());
    let current = timeline(4, 0x20);
    for (stored, reached, is_continued) in [
        (timeline(1, 0), 0x10, true),
        (timeline(1, 0), 0x11, false),
        (timeline(2, 0x10), 0x10, false),
        (timeline(3, 0x10), 0x20, true),
        (timeline(3, 0x10), 0x21, false),
        (timeline(3, 0x08), 0x18, false),
        (timeline(4, 0x20), 0x99, true),
        (timeline(4, 0), 0x99, true),
        (timeline(4, 0x18), 0x19, false),
        (timeline(5, 0x30), 0x30, false),
    ] {
        let result = stored.check_continued_by(current, &history, Lsn(reached));
        assert_eq!(result.is_ok(), is_continued, "{stored:?} at {reached:X}: {result:?}");
    }
    let refused = Err("not permitted".to_owned());
    assert!(timeline(3, 0x10).check_continued_by(timeline(4, 0), &refused, Lsn(0)).is_err());
    assert_eq!(current.check_continued_by(timeline(4, 0), &refused, Lsn(0x99)), Ok(()));
}

#[test]
fn the_format_of_timelines_is_stable() {
    let bytes = b"\x01\0\0\0\0\0\0\0\x01\0\0\0\x02\0\0\0\0\0\0\0\x03";
    assert_eq!(timeline(2, 3).encode(), bytes[..]);
    assert_eq!(Timeline::decode(bytes), Ok(timeline(2, 3)));
    assert!(!Timeline::decode(b"\x02").unwrap_err().is_retryable());
}

#[test]
fn every_point_of_a_position_counts_as_reached() {
    let start = Position { lsn: Lsn(1), ..Position::default() };
    let table = CopiedTable { oid: 1, origin: 0, key: 0, copied_at: Lsn(9) };
    for position in [
        Position { lsn: Lsn(9), ..start.clone() },
        Position { reread_at: Lsn(9), ..start.clone() },
        Position { tables: vec![table], ..start.clone() },
        Position { partial: Some(PartialTransaction { commit: Lsn(8), changes: 1 }), ..start },
    ] {
        assert_eq!(position.reached(), Lsn(9), "{position:?}");
    }
}

#[test]
fn the_source_waits_for_standbys_unless_it_is_named_as_one() {
    for (names, mode) in [
        ("", StandbyMode::Ignore),
        ("FIRST 1 (db2, \"Tidewire\")", StandbyMode::Ignore),
        ("tidewire_db2", StandbyMode::Wait),
        ("ANY 1 (db2, db3)", StandbyMode::Wait),
        ("*", StandbyMode::WaitAndAbstain),
        ("ANY 2(*)", StandbyMode::WaitAndAbstain),
    ] {
        assert_eq!(StandbyMode::of(names, "tidewire"), mode, "{names}");
    }
}

async fn wait_until_replayed(database: &Database, standby: &TestServer) {
    let end = database.value("pg_current_wal_flush_lsn()").await;
    standby.wait_for(&format!("SELECT pg_last_wal_replay_lsn() >= '{end}'")).await;
}

/// Promotes a standby, and starts the source there once its log has grown past the stored position.
async fn fail_over(rig: &mut SourceRig, old: &Database, standby: &TestServer) -> Database {
    rig.stop().await;
    standby.run("SELECT pg_promote()").await;
    let new = old.at(standby).await;
    new.run("INSERT INTO items VALUES (100, 0)").await;
    new.run("SELECT pg_switch_wal()").await;
    new.run("INSERT INTO items VALUES (101, 0)").await;
    assert!(Lsn::parse(&new.value("pg_current_wal_flush_lsn()").await).unwrap() > stored_position(rig).lsn);
    rig.start(new.source()).await;
    new
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_failover_to_a_standby_that_is_behind_halts_until_a_reset() {
    let primary = TestServer::start();
    let old = Database::on(&primary, &format!("{ITEMS} {PUBLISH_ALL} INSERT INTO items VALUES (1, 0)")).await;
    let mut rig = old.start().await;
    let standby = primary.start_standby();
    standby.disconnect_from_primary().await;
    old.run("INSERT INTO items VALUES (2, 0)").await;
    old.wait_until_equal(&rig, &["items"]).await;

    let new = fail_over(&mut rig, &old, &standby).await;
    assert_halts(&rig, "timeline 2 forks from timeline 1").await;
    rig.crash().await;
    rig.start(new.source()).await;
    assert_halts(&rig, "tidewire sources reset").await;
    rig.reset().await;
    new.wait_until_equal(&rig, &["items"]).await;
    if new.value("current_setting('server_version_num')::int >= 170000").await == "t" {
        assert_eq!(new.slot("failover").await, "t");
    }

    // The old primary is still running, and must not be read again.
    rig.stop().await;
    for _ in 0..3 {
        old.run("INSERT INTO items VALUES (3, 0); DELETE FROM items WHERE id = 3; SELECT pg_switch_wal()")
            .await;
    }
    rig.start(old.source()).await;
    assert_halts(&rig, "timeline 1 does not continue timeline 2").await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_the_source_stays_behind_the_synchronous_standby_and_continues_there() {
    let primary = TestServer::start();
    let old = Database::on(&primary, &format!("{ITEMS} {PUBLISH_ALL} INSERT INTO items VALUES (1, 0)")).await;
    let mut rig = old.start().await;
    let is_asynchronous = async || {
        let store = PostgresStore::new(primary.settings(), None).unwrap();
        store.replicates_asynchronously().await.unwrap()
    };
    assert!(!is_asynchronous().await, "a source is not a standby");
    let standby = primary.start_standby();
    rig.stop().await;
    primary
        .wait_for("SELECT count(*) = 1 FROM pg_stat_replication WHERE application_name = 'walreceiver'")
        .await;
    assert!(is_asynchronous().await);
    primary.set("synchronous_standby_names", "*").await;
    assert!(!is_asynchronous().await);
    rig.start(old.source()).await;
    old.run("INSERT INTO items VALUES (2, 0)").await;
    old.wait_until_equal(&rig, &["items"]).await;
    old.wait_for_slot(&format!("confirmed_flush_lsn >= '{}'", stored_position(&rig).lsn)).await;
    wait_until_replayed(&old, &standby).await;

    standby.disconnect_from_primary().await;
    old.run("SET LOCAL synchronous_commit = local; INSERT INTO items VALUES (3, 0)").await;
    // The wildcard matches the source, whose own reports would end this wait.
    let waiting = "SELECT count(*) = 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep'";
    primary.wait_for(waiting).await;
    tokio::time::sleep(Duration::from_millis(1_200)).await;
    assert_eq!(primary.run(waiting).await, "t");
    primary.cancel_commit().await;
    rig.wait_until("the run fails", |rig| rig.report().failures > 0).await;
    wait_for_contents(&rig, &[("items/1", r#"{"id":1,"n":0}"#), ("items/2", r#"{"id":2,"n":0}"#)]).await;

    let new = fail_over(&mut rig, &old, &standby).await;
    new.wait_until_equal(&rig, &["items"]).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_source_with_few_rights_waits_for_standbys_or_reports_that_it_cannot() {
    let server = TestServer::start();
    server.set("synchronous_commit", "local").await;
    server.run("CREATE ROLE reader REPLICATION IN ROLE pg_read_all_data").await;
    let start_without = async |function: &str| {
        let mut database = Database::on(&server, &format!("{ITEMS} {PUBLISH_ALL}")).await;
        let signatures =
            format!("string_agg(oid::regprocedure::text, ',') FROM pg_proc WHERE proname = '{function}'");
        let signatures = database.value(&signatures).await;
        database.run(&format!("REVOKE EXECUTE ON FUNCTION {signatures} FROM PUBLIC")).await;
        database.config.url += "?options=-crole%3Dreader";
        let rig = database.start().await;
        assert_eq!(rig.report().reason, None, "{function}");
        (database, rig)
    };
    let (without_lock, mut waiting) = start_without("pg_advisory_xact_lock").await;
    let (database, rig) = start_without("pg_logical_emit_message").await;
    waiting.stop().await;
    server.set("synchronous_standby_names", "*").await;
    server.run("CHECKPOINT").await;

    let is_reported =
        |rig: &SourceRig| rig.report().reason.is_some_and(|reason| reason.contains("cannot wait"));
    rig.wait_until("the missing right is reported", is_reported).await;
    database.run("INSERT INTO items VALUES (1, 0)").await;
    database.wait_until_equal(&rig, &["items"]).await;
    database.wait_for_slot(&format!("confirmed_flush_lsn >= '{}'", stored_position(&rig).lsn)).await;
    database.wait_for("(SELECT bool_and(flush_lsn IS NULL) FROM pg_stat_replication)").await;
    assert_eq!(rig.report().failures, 0);

    without_lock.run("INSERT INTO items VALUES (1, 0)").await;
    waiting.start(without_lock.source()).await;
    server.wait_for("SELECT count(*) = 1 FROM pg_stat_activity WHERE wait_event = 'SyncRep'").await;
    assert!(waiting.contents().is_empty());
    server.set("synchronous_standby_names", "").await;
    without_lock.wait_until_equal(&waiting, &["items"]).await;
    rig.wait_until("the report ends", |rig| !is_reported(rig)).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_read_only_user_finds_the_primary_behind_a_host_that_hangs() {
    let mut database = Database::new(&format!("{ITEMS} {PUBLISH_ALL} INSERT INTO items VALUES (1, 0)")).await;
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let url = database.config.url.replace('@', &format!("@{},", silent.local_addr().unwrap()));
    database.config.url = format!("{url}?connect_timeout=1&options=-cdefault_transaction_read_only%3Don");
    let rig = database.start().await;
    database.run("INSERT INTO items VALUES (2, 0)").await;
    database.wait_until_equal(&rig, &["items"]).await;
    database.config.url = database.config.url.replace(&format!("{},", silent.local_addr().unwrap()), "");
    database.finish(rig).await;
}
