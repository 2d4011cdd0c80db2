//! Lost connections, earlier processes, and a server that does not respond.

use std::time::Duration;

use tidewire_core::error::SinkErrorKind;
use tidewire_core::record::Mutation;
use tidewire_core::sink::Sink;
use tidewire_core::tree::LogView;
use tokio::time::timeout;

use super::rig::Rig;
use crate::test_server::servers_dir;

/// A trigger records every committed write, so that one that is applied twice can be seen.
const AUDITED_TABLE: &str = "
    CREATE TABLE t (key text PRIMARY KEY, version bigint, value text);
    CREATE TABLE audit (value text);
    CREATE FUNCTION record_write() RETURNS trigger LANGUAGE plpgsql
        AS 'BEGIN INSERT INTO audit VALUES (NEW.value); RETURN NULL; END';
    CREATE TRIGGER audit AFTER INSERT OR UPDATE ON t FOR EACH ROW EXECUTE FUNCTION record_write()";

fn many_writes(prefix: &str, count: usize) -> Vec<Mutation> {
    (0..count)
        .map(|number| Mutation::set(format!("{prefix}-{number}"), format!("{prefix}-{number}")))
        .collect()
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_each_write_is_applied_once_although_connections_are_ended() {
    let mut rig = Rig::new(AUDITED_TABLE).await;
    let end_sessions = format!("SELECT pg_terminate_backend(pid) {}", rig.sink_sessions());
    for round in 0..20 {
        let mut sink = rig.start().await.unwrap();
        rig.log.push(&many_writes(&round.to_string(), 50));
        sink.write(rig.pending()).await.unwrap();
        // The connection ends before, during or after the commit, and the site stores nothing.
        let end_later = async {
            tokio::time::sleep(Duration::from_millis(round / 2)).await;
            rig.run(&end_sessions).await
        };
        if let (Err(error), _) = tokio::join!(sink.sync(), end_later) {
            assert_eq!(error.kind(), SinkErrorKind::Destination, "{error}");
        }
    }
    rig.put("last", "last").await.unwrap();
    assert_eq!(rig.run("SELECT count(*), count(DISTINCT value) FROM audit").await, ["1001|1001"]);
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_new_process_ends_the_open_transaction_of_a_frozen_one() {
    let mut rig = Rig::new(AUDITED_TABLE).await;
    let mut frozen = rig.start().await.unwrap();
    // More than one statement takes, so some rows are sent and locked.
    rig.log.push(&many_writes("a", 2_500));
    frozen.write(rig.pending()).await.unwrap();
    rig.wait_for(&format!("EXISTS (SELECT {} AND backend_xid IS NOT NULL)", rig.sink_sessions())).await;

    rig.put("b", "b").await.unwrap();
    frozen.sync().await.expect_err("it is fenced");
    assert_eq!(rig.run("SELECT count(*), count(DISTINCT value) FROM audit").await, ["2501|2501"]);
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_blocked_sink_stops_accepting_changes_and_fails_within_its_timeout() {
    let mut rig = Rig::new("").await;
    let mut sink = rig.start().await.unwrap();
    rig.run("BEGIN; LOCK TABLE t").await;
    let mut accepted_mib = 0;
    loop {
        let from = rig.log.end().lsn;
        rig.log.put(&format!("key-{accepted_mib}"), 1 << 20);
        let batch = rig.log.whole().slice(from, rig.log.end().lsn);
        let Ok(written) = timeout(Duration::from_millis(200), sink.write(batch)).await else { break };
        written.unwrap();
        accepted_mib += 1;
        assert!(accepted_mib <= 5, "the sink keeps accepting changes");
    }

    rig.config.timeout = Duration::from_secs(1).into();
    let error = rig.put("late", "1").await.unwrap_err();
    assert_eq!(error.kind(), SinkErrorKind::Destination, "{error}");
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_deferred_constraint_sees_whole_batches_and_blames_no_record() {
    let mut rig =
        Rig::new("CREATE TABLE t (key text PRIMARY KEY, version bigint, value text UNIQUE DEFERRABLE INITIALLY DEFERRED)").await;
    let mut sink = rig.start().await.unwrap();
    rig.deliver(&mut sink, &[Mutation::set("a", "1"), Mutation::set("b", "2")]).await.unwrap();
    rig.deliver(&mut sink, &[Mutation::set("a", "2"), Mutation::set("b", "1")]).await.unwrap();
    let error = rig.deliver(&mut sink, &[Mutation::set("c", "1")]).await.unwrap_err();
    assert!(error.kind() == SinkErrorKind::Config && error.to_string().contains("deferred"), "{error}");
    assert_eq!(rig.rows().await, ["a|2", "b|1"]);
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_the_sink_uses_tls_and_halts_on_a_refused_login() {
    let mut rig = Rig::new("").await;
    rig.config.ca_file = Some(servers_dir().join("postgres.crt"));
    let mut sink = rig.start().await.unwrap();
    rig.deliver(&mut sink, &[Mutation::set("a", "1")]).await.unwrap();
    let is_encrypted =
        format!("SELECT ssl FROM pg_stat_ssl WHERE pid IN (SELECT pid {})", rig.sink_sessions());
    assert_eq!(rig.run(&is_encrypted).await, ["t"]);

    rig.config.password_file = None;
    let error = rig.start().await.unwrap_err();
    assert!(error.kind() == SinkErrorKind::Config && error.to_string().contains("password_file"), "{error}");
}
