//! Standbys, poolers, and the settings of the server.

use std::time::Duration;

use tidewire_core::error::SinkErrorKind;
use tidewire_core::record::Mutation;
use tidewire_core::sink::Sink;

use super::rig::Rig;
use crate::test_server::TestServer;

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_the_sink_does_not_advance_past_what_the_standby_lacks() {
    let server = TestServer::start();
    server.set("client_min_messages", "error").await;
    server.set("synchronous_commit", "off").await;
    let mut rig = Rig::on(&server, "").await;
    let mut sink = rig.start().await.unwrap();
    server.require_absent_standby().await;
    let writes = [Mutation::set("a", "1")];
    let first = tokio::join!(rig.deliver(&mut sink, &writes), server.cancel_commit()).0.unwrap_err();
    // The primary has the new position, from which the next run must not resume either.
    let second = tokio::join!(rig.start(), server.cancel_commit()).0.unwrap_err();
    for error in [first, second] {
        assert_eq!(error.kind(), SinkErrorKind::Destination);
        assert!(error.to_string().contains("before the synchronous standby"), "{error}");
    }
    server.set("synchronous_standby_names", "").await;
    rig.put("b", "2").await.unwrap();
    assert_eq!(rig.rows().await, ["a|1", "b|2"]);
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_the_sink_leaves_nothing_behind_in_a_pooler() {
    for mode in ["session", "transaction"] {
        let (mut rig, pooler) = (Rig::new("").await, TestServer::find().start_pooler(mode));
        (rig.config.url, rig.config.table) = (pooler.url.clone(), format!("{}.t", rig.schema));
        let before = pooler.session_state().await;
        rig.put("a", "1").await.unwrap();
        rig.put("b", "2").await.unwrap();
        assert_eq!(rig.rows().await, ["a|1", "b|2"]);
        assert_eq!(pooler.session_state().await, before, "{mode}");
    }
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_the_sink_overrides_the_timeouts_of_its_session() {
    let mut rig = Rig::new(
        "CREATE TABLE t (key text PRIMARY KEY, version bigint, value text, CHECK (
             current_setting('statement_timeout') = '0'
             AND coalesce(current_setting('transaction_timeout', true), '0') = '0'
             AND current_setting('idle_in_transaction_session_timeout') = '90s'))",
    )
    .await;
    let mut options = "-cstatement_timeout%3D9s%20-cidle_in_transaction_session_timeout%3D9s%20".to_owned();
    if rig.run("SELECT current_setting('transaction_timeout', true)").await != ["NULL"] {
        options += "-ctransaction_timeout%3D10s%20";
    }
    rig.config.url = rig.config.url.replace("options=", &format!("options={options}"));
    rig.put("a", "1").await.unwrap();
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_an_idle_sink_notices_a_truncation_also_behind_a_pooler() {
    let pooler = TestServer::find().start_pooler("transaction");
    let check = async |is_pooled: bool, is_truncated: bool| {
        let mut rig = Rig::new("").await;
        if is_pooled {
            (rig.config.url, rig.config.table) = (pooler.url.clone(), format!("{}.t", rig.schema));
        }
        let mut sink = rig.start().await.unwrap();
        if is_truncated {
            rig.run("TRUNCATE t").await;
        }
        let patience = std::time::Duration::from_secs(if is_truncated { 60 } else { 12 });
        let ended = tokio::time::timeout(patience, sink.durable()).await;
        assert_eq!(ended.ok().map(|result| result.unwrap_err().is_new_run()), is_truncated.then_some(true));
    };
    let cases = [(false, false), (false, true), (true, false), (true, true)];
    futures::future::join_all(cases.map(|(is_pooled, is_truncated)| check(is_pooled, is_truncated))).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_an_idle_sink_starts_again_when_its_connection_ends() {
    let mut rig = Rig::new("").await;
    let mut sink = rig.start().await.unwrap();
    rig.run(&format!("SELECT pg_terminate_backend(pid) {}", rig.sink_sessions())).await;
    assert!(sink.durable().await.unwrap_err().is_new_run());
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_sink_behind_a_pooler_notices_that_the_database_went_back() {
    let pooler = TestServer::find().start_pooler("transaction");
    for is_idle in [false, true] {
        let mut rig = Rig::new("").await;
        (rig.config.url, rig.config.table) = (pooler.url.clone(), format!("{}.t", rig.schema));
        let mut sink = rig.start().await.unwrap();
        rig.deliver(&mut sink, &[Mutation::set("a", "1")]).await.unwrap();
        rig.run("CREATE TABLE backup AS TABLE tidewire_sinks").await;
        if is_idle {
            let idle = tokio::time::timeout(Duration::from_millis(1_200), sink.durable()).await;
            assert!(idle.is_err(), "{idle:?}");
        }
        rig.deliver(&mut sink, &[Mutation::set("b", "2")]).await.unwrap();
        rig.run(
            "DELETE FROM t WHERE key = 'b'; UPDATE tidewire_sinks SET progress = b.progress FROM backup b",
        )
        .await;
        let error = if is_idle {
            sink.durable().await.unwrap_err()
        } else {
            rig.deliver(&mut sink, &[Mutation::set("c", "3")]).await.unwrap_err()
        };
        assert_eq!(error.kind(), SinkErrorKind::Transient, "{error}");
        let error = rig.start().await.unwrap_err();
        assert!(error.is_destination_changed() && error.to_string().contains("has lost data"), "{error}");
    }
}
