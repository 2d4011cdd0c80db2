//! Tests against the real servers that `scripts/stores run` starts.

use std::collections::BTreeMap;
use std::path::PathBuf;

use tidewire_core::disk::{RealDisk, write_atomically};
use tidewire_core::random::Random;
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_site::store::{CheckDepth, StoreError, StoreErrorKind, check, store_conformance};
use tokio_postgres::{Client, NoTls};

use crate::stores::{StoreConfig, StoreType, open};
use crate::text_file;

fn servers_dir() -> PathBuf {
    std::env::var_os("TIDEWIRE_STORES").expect("run this test with `scripts/stores run`").into()
}

/// Returns the settings for a new, empty store on one of the servers.
fn new_store(server: &str) -> StoreConfig {
    let text = text_file::read(&servers_dir().join("stores.toml")).unwrap();
    let file: BTreeMap<String, BTreeMap<String, StoreConfig>> = toml::from_str(&text).unwrap();
    let (mut config, name) = (file["stores"][server].clone(), format!("test_{:x}", Random::from_os().id()));
    if config.kind == StoreType::Postgres {
        config.table = Some(name);
    } else {
        config.url = format!("{}/{name}", config.url);
    }
    config
}

async fn read_error(config: &StoreConfig) -> StoreError {
    open(config).unwrap().get("a").await.unwrap_err()
}

async fn administrator(config: &StoreConfig, tasks: &Tasks) -> Client {
    let password = text_file::read(config.password_file.as_ref().unwrap()).unwrap();
    let mut settings: tokio_postgres::Config = config.url.parse().unwrap();
    let (client, connection) = settings.password(password.trim()).connect(NoTls).await.unwrap();
    tasks.spawn("administrator", async { drop(connection.await) });
    client
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_minio_conforms() {
    store_conformance(&*open(&new_store("minio")).unwrap()).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_azurite_conforms() {
    store_conformance(&*open(&new_store("azurite")).unwrap()).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_postgres_conforms_over_tls() {
    let mut config = new_store("postgres");
    config.url += "?sslmode=verify-full";
    let error = read_error(&config).await;
    assert!(error.to_string().contains("add the missing certificate to ca_file"), "{error}");
    config.ca_file = Some(servers_dir().join("postgres.crt"));
    store_conformance(&*open(&config).unwrap()).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_server_that_ignores_conditions_is_refused() {
    let store = open(&new_store("rclone")).unwrap();
    let report = check(&*store, CheckDepth::Short, &Random::from_os()).await.unwrap();
    assert!(report.to_string().contains("FAILED  only one writer creates an object"), "{report}");
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_a_wrong_secret_or_bucket_is_named() {
    let dir = tempfile::tempdir().unwrap();
    let path = dir.path().join("secret");
    let secrets = "AWS_ACCESS_KEY_ID=a\nAWS_SECRET_ACCESS_KEY=b\nAZURE_STORAGE_KEY=d3Jvbmc=";
    write_atomically(&RealDisk, &path, secrets.as_bytes()).unwrap();
    for (server, name) in [("minio", "/tidewire/"), ("azurite", "/tidewire/"), ("postgres", "/postgres")] {
        let mut config = new_store(server);
        let (start, end) = config.url.rsplit_once(name).unwrap();
        config.url = format!("{start}{}{end}", name.replace('t', "x"));
        let error = read_error(&config).await;
        assert!(error.kind() == StoreErrorKind::Invalid && error.to_string().contains("; create"), "{error}");

        let mut config = new_store(server);
        config.credentials_file.as_mut().or(config.password_file.as_mut()).unwrap().clone_from(&path);
        let error = read_error(&config).await;
        assert_eq!(error.kind(), StoreErrorKind::Denied, "{error}");
    }
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_postgres_commits_durably_and_reconnects() {
    let (mut config, tasks) = (new_store("postgres"), Tasks::new(Threads::Spawn));
    let (administrator, table) = (administrator(&config, &tasks).await, config.table.clone().unwrap());
    config.url += &format!("?application_name={table}&options=-c%20synchronous_commit%3Doff");
    let store = open(&config).unwrap();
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
    let mut config = new_store("postgres");
    open(&config).unwrap().put("a", "x".into()).await.unwrap();
    config.url += "?options=-c%20default_transaction_read_only%3Don";
    let error = read_error(&config).await;
    assert!(error.to_string().contains("set url to the primary"), "{error}");
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_postgres_serves_a_burst_of_reads_with_few_logins() {
    let (mut config, tasks) = (new_store("postgres"), Tasks::new(Threads::Spawn));
    let (administrator, table) = (administrator(&config, &tasks).await, config.table.clone().unwrap());
    config.url += &format!("?application_name={table}");
    let store = open(&config).unwrap();
    futures::future::try_join_all((0..24).map(|_| store.get("a"))).await.unwrap();
    let sessions = "SELECT pid FROM pg_stat_activity WHERE application_name = $1";
    let logins = administrator.query(sessions, &[&table]).await.unwrap().len();
    assert!(logins < 10, "{logins} logins");
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_postgres_peeks_only_after_the_put_has_committed() {
    let (config, tasks) = (new_store("postgres"), Tasks::new(Threads::Spawn));
    let (administrator, table) = (administrator(&config, &tasks).await, config.table.clone().unwrap());
    let store = open(&config).unwrap();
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
    let (config, tasks) = (new_store("postgres"), Tasks::new(Threads::Spawn));
    open(&config).unwrap().put("slot", vec![b'v'; 20_000].into()).await.unwrap();
    let query = format!("SELECT pg_column_compression(bytes) FROM {}", config.table.as_ref().unwrap());
    let row = administrator(&config, &tasks).await.query_one(&query, &[]).await.unwrap();
    assert_eq!(row.get::<_, Option<&str>>(0), Some("lz4"));
}
