//! Tests of the store against the server that `scripts/stores run` starts.

use std::time::Duration;

use tidewire_connectors_base::text_file;
use tidewire_core::random::Random;
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_site::store::{Store as _, StoreErrorKind, Swapped};
use tokio_postgres::{Client, NoTls};

use super::PostgresStore;
use super::connection::precedes;
use crate::ConnectionSettings;
use crate::test_server::TestServer;

/// The settings of a new, empty store.
struct TestStore {
    server: TestServer,
    table: String,
}

impl TestStore {
    fn new() -> Self {
        Self { server: TestServer::find(), table: format!("test_{:x}", Random::from_os().id()) }
    }

    fn open(&self) -> PostgresStore {
        let settings = ConnectionSettings {
            url: &self.server.url,
            password_file: self.server.password_file.as_deref(),
            ca_file: None,
            timeout: Duration::from_secs(10),
        };
        PostgresStore::new(settings, Some(&self.table)).unwrap()
    }

    async fn administrator(&self, tasks: &Tasks) -> Client {
        let password = text_file::read(self.server.password_file.as_ref().unwrap()).unwrap();
        let mut settings: tokio_postgres::Config = self.server.url.parse().unwrap();
        let (client, connection) = settings.password(password.trim()).connect(NoTls).await.unwrap();
        tasks.spawn("administrator", async { drop(connection.await) });
        client
    }
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_postgres_commits_durably_and_reconnects() {
    let (mut config, tasks) = (TestStore::new(), Tasks::new(Threads::Spawn));
    let (administrator, table) = (config.administrator(&tasks).await, config.table.clone());
    config.server.url += &format!("?application_name={table}&options=-c%20synchronous_commit%3Doff");
    let store = config.open();
    assert_eq!(store.get("a").await.unwrap(), None);
    let constraint = format!("ALTER TABLE {table} ADD CHECK (current_setting('synchronous_commit') = 'on')");
    administrator.batch_execute(&constraint).await.unwrap();
    store.put("a", "x".into()).await.unwrap();

    let terminate =
        "SELECT pg_terminate_backend(pid, 5000) FROM pg_stat_activity WHERE application_name = $1";
    assert_eq!(administrator.query(terminate, &[&table]).await.unwrap().len(), 1);
    // This request fails if the client has not yet noticed that its connection is closed.
    let _may_fail = store.get("a").await;
    assert_eq!(store.get("a").await.unwrap().unwrap().0, "x");
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_postgres_refuses_to_read_from_a_read_only_server() {
    let mut config = TestStore::new();
    config.open().put("a", "x".into()).await.unwrap();
    config.server.url += "?options=-c%20default_transaction_read_only%3Don";
    let error = config.open().get("a").await.unwrap_err();
    assert!(error.to_string().contains("set url to the primary"), "{error}");
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_postgres_serves_a_burst_of_reads_with_few_logins() {
    let (mut config, tasks) = (TestStore::new(), Tasks::new(Threads::Spawn));
    let (administrator, table) = (config.administrator(&tasks).await, config.table.clone());
    config.server.url += &format!("?application_name={table}");
    let store = config.open();
    futures::future::try_join_all((0..24).map(|_| store.get("a"))).await.unwrap();
    let sessions = "SELECT pid FROM pg_stat_activity WHERE application_name = $1";
    let logins = administrator.query(sessions, &[&table]).await.unwrap().len();
    assert!(logins < 10, "{logins} logins");
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_postgres_peeks_only_after_the_put_has_committed() {
    let (config, tasks) = (TestStore::new(), Tasks::new(Threads::Spawn));
    let (administrator, table) = (config.administrator(&tasks).await, config.table.clone());
    let store = config.open();
    store.put("descriptor", "before".into()).await.unwrap();
    // A deferred trigger runs during the commit, so a read in the same transaction would miss its change.
    let trigger = format!(
        "CREATE FUNCTION {table}() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
             ASSERT NEW.name <> 'refused';
             UPDATE {table} SET bytes = 'after' WHERE name = 'descriptor';
             RETURN NULL;
         END $$;
         CREATE CONSTRAINT TRIGGER at_commit AFTER INSERT ON {table} INITIALLY DEFERRED
             FOR EACH ROW EXECUTE FUNCTION {table}()"
    );
    administrator.batch_execute(&trigger).await.unwrap();
    assert_eq!(store.put_then_peek("slot", "x".into(), "descriptor").await.unwrap().unwrap(), "after");
    store.put_then_peek("refused", "x".into(), "descriptor").await.expect_err("the commit fails");
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_postgres_compresses_the_objects_of_a_new_table_with_lz4() {
    let (config, tasks) = (TestStore::new(), Tasks::new(Threads::Spawn));
    config.open().put("slot", vec![b'v'; 20_000].into()).await.unwrap();
    let query = format!("SELECT pg_column_compression(bytes) FROM {}", config.table);
    let row = config.administrator(&tasks).await.query_one(&query, &[]).await.unwrap();
    assert_eq!(row.get::<_, Option<&str>>(0), Some("lz4"));
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_postgres_needs_no_advisory_lock_once_the_table_exists() {
    let (mut config, tasks) = (TestStore::new(), Tasks::new(Threads::Spawn));
    let name = config.table.clone();
    config.server.run(&format!("CREATE DATABASE {name}")).await;
    config.server.url = config.server.url_of(&name);
    config.open().put("a", "x".into()).await.unwrap();
    let restrict = format!(
        "CREATE ROLE {name}; GRANT ALL ON {name} TO {name};
         REVOKE EXECUTE ON FUNCTION pg_advisory_xact_lock(bigint) FROM PUBLIC"
    );
    config.administrator(&tasks).await.batch_execute(&restrict).await.unwrap();
    config.server.url += &format!("?options=-crole%3D{name}");
    assert_eq!(config.open().get("a").await.unwrap().unwrap().0, "x");
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_postgres_finds_a_physical_slot_with_few_rights_or_says_that_it_cannot() {
    let server = TestServer::start();
    server.run("CREATE ROLE plain; GRANT CREATE ON SCHEMA public TO plain").await;
    let url = format!("{}?options=-crole%3Dplain", server.url);
    let store = PostgresStore::new(ConnectionSettings { url: &url, ..server.settings() }, None).unwrap();
    assert!(!store.replicates_asynchronously().await.unwrap());
    server.run("SELECT pg_create_physical_replication_slot('standby')").await;
    assert!(store.replicates_asynchronously().await.unwrap());
    server.run("REVOKE SELECT ON pg_stat_activity FROM PUBLIC").await;
    assert_eq!(store.replicates_asynchronously().await.unwrap_err().kind(), StoreErrorKind::Denied);
    store.put("a", "x".into()).await.unwrap();
}

#[test]
fn transaction_ids_are_compared_across_a_wraparound() {
    assert!(precedes(5, 6) && !precedes(6, 6) && !precedes(7, 6));
    assert!(precedes(0xFFFF_FFFF, (1 << 32) + 3) && !precedes(4, (1 << 32) + 3));
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_postgres_neither_acknowledges_nor_shows_what_the_standby_lacks() {
    let server = TestServer::start();
    server.set("client_min_messages", "error").await;
    server.set("synchronous_commit", "off").await;
    let pooler = server.start_pooler("transaction");
    for (table, settings) in [("direct", server.settings()), ("pooled", pooler.settings())] {
        let store = PostgresStore::new(settings, Some(table)).unwrap();
        store.put("old", "x".into()).await.unwrap();
        server.require_absent_standby().await;
        let mut errors = vec![
            tokio::join!(store.put_then_peek("a", "x".into(), "old"), server.cancel_commit()).0.unwrap_err(),
            tokio::join!(store.swap("b", None, "x".into()), server.cancel_commit()).0.unwrap_err(),
            tokio::join!(store.delete("old"), server.cancel_commit()).0.unwrap_err(),
        ];
        // All three have taken effect on the primary, where a retry would find them.
        errors.push(tokio::join!(store.get("b"), server.cancel_commit()).0.unwrap_err());
        let names = ["missing", "b"].map(String::from);
        errors.push(tokio::join!(store.get_many(&names), server.cancel_commit()).0.unwrap_err());
        assert_eq!(store.synchronous_standbys().await.unwrap().unwrap(), "absent");
        errors.push(tokio::join!(store.list("", ""), server.cancel_commit()).0.unwrap_err());
        errors.push(tokio::join!(store.delete("old"), server.cancel_commit()).0.unwrap_err());
        for error in errors {
            assert!(error.to_string().contains("before the synchronous standby"), "{error}");
        }
        server.set("synchronous_standby_names", "").await;
        assert_eq!(store.list("", "").await.unwrap(), ["a", "b"]);
    }
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_postgres_leaves_nothing_behind_in_a_pooler() {
    for mode in ["session", "transaction"] {
        let config = TestStore::new();
        let pooler = config.server.start_pooler(mode);
        let before = pooler.session_state().await;
        let store = PostgresStore::new(pooler.settings(), Some(&config.table)).unwrap();
        let Swapped::Written(tag) = store.swap("a", None, "1".into()).await.unwrap() else {
            panic!("refused")
        };
        assert_ne!(store.swap("a", Some(tag), "2".into()).await.unwrap(), Swapped::Refused);
        assert_eq!(store.put_then_peek("b", "3".into(), "a").await.unwrap().unwrap(), "2");
        store.delete("a").await.unwrap();
        assert_eq!(store.list("", "").await.unwrap(), ["b"]);
        assert_eq!(store.get("b").await.unwrap().unwrap().0, "3");
        store.replicates_asynchronously().await.unwrap();
        drop(store);
        assert_eq!(pooler.session_state().await, before, "{mode}");
    }
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_server_without_fsync_is_trusted_only_on_request() {
    let server = TestServer::start();
    server.set("fsync", "off").await;
    let open = |is_allowed| PostgresStore::with_durability(server.settings(), None, is_allowed).unwrap();
    let error = open(false).put("a", "1".into()).await.unwrap_err();
    assert!(error.to_string().contains("set allow_fsync_off = true"), "{error}");
    open(true).put("a", "1".into()).await.unwrap();
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_postgres_limits_the_bytes_of_a_batch_without_hiding_an_object() {
    let server = TestServer::start();
    let store = PostgresStore::new(server.settings(), None).unwrap();
    let names = ["e", "d", "missing", "c", "b", "a"].map(String::from);
    let mebibytes = [Some(3), Some(3), None, Some(3), Some(9), Some(0)];
    for (name, size) in names.iter().zip(mebibytes).filter_map(|(name, size)| Some((name, size?))) {
        store.put(name, vec![1; size << 20].into()).await.unwrap();
    }
    for batch in [0..3, 3..4, 4..5, 5..6] {
        let found = store.get_many(&names[batch.start..]).await.unwrap();
        let sizes: Vec<_> = found.into_iter().map(|bytes| Some(bytes?.len() >> 20)).collect();
        assert_eq!(sizes, mebibytes[batch]);
    }
}
