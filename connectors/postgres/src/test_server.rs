//! [`TestServer`]: the PostgreSQL server that `scripts/stores run` starts for the tests, or one that a test starts itself.

use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use serde::Deserialize;
use tidewire_connectors_base::text_file;
use tidewire_core::random::Random;
use tidewire_test_features::ports::free_port;
use tokio::time::{Instant, sleep};
use tokio_postgres::SimpleQueryMessage;

use crate::{Connection, ConnectionSettings, Connector};

const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../scripts/stores");

/// What a client can leave behind in a session.
const SESSION_STATE: &str = "
    SELECT concat_ws(' ', pg_backend_pid(),
        ARRAY(SELECT name FROM pg_settings WHERE source = 'session' AND name <> 'application_name' ORDER BY 1),
        ARRAY(SELECT statement FROM pg_prepared_statements),
        ARRAY(SELECT objid FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid()))";

pub(crate) fn servers_dir() -> PathBuf {
    std::env::var_os("TIDEWIRE_STORES").expect("run this test with `scripts/stores run`").into()
}

#[derive(Deserialize)]
pub(crate) struct TestServer {
    pub(crate) url: String,
    pub(crate) password_file: Option<PathBuf>,
    #[serde(skip)]
    dir: PathBuf,
    /// Whether the server is stopped when this is dropped.
    #[serde(skip)]
    is_private: bool,
}

impl Drop for TestServer {
    fn drop(&mut self) {
        if self.is_private {
            // If this fails, the script stops the server at the end of its run.
            _ = Command::new(SCRIPT).arg("stop").arg(&self.dir).status();
        }
    }
}

impl TestServer {
    /// Returns the server that all tests share.
    pub(crate) fn find() -> Self {
        Self::read(servers_dir(), false)
    }

    /// Reads the settings that the script has written.
    fn read(dir: PathBuf, is_private: bool) -> Self {
        let file: toml::Table = toml::from_str(&text_file::read(&dir.join("stores.toml")).unwrap()).unwrap();
        let mut server: Self = file["stores"]["postgres"].clone().try_into().unwrap();
        (server.dir, server.is_private) = (dir, is_private);
        server
    }

    /// Starts a server whose settings a test may change.
    pub(crate) fn start() -> Self {
        Self::launch("postgres", None)
    }

    /// Starts a standby, which has a copy of this server's slots as they are now.
    pub(crate) fn start_standby(&self) -> Self {
        Self::launch("standby", Some(self))
    }

    /// Starts a pooler in the `session` or `transaction` mode, with a single connection to this server.
    pub(crate) fn start_pooler(&self, mode: &str) -> Self {
        let mut pooler = Self::launch("pooler", Some(self));
        pooler.url = pooler.url_of(mode);
        pooler
    }

    fn launch(kind: &str, primary: Option<&Self>) -> Self {
        let dir = servers_dir().join(format!("server-{:x}", Random::from_os().id()));
        let mut command = Command::new(SCRIPT);
        command.arg(kind).arg(&dir).arg("--port").arg(free_port().to_string());
        if let Some(primary) = primary {
            command.arg("--of").arg(&primary.dir);
        }
        assert!(command.status().unwrap().success(), "the {kind} did not start");
        Self::read(dir, true)
    }

    pub(crate) fn url_of(&self, database: &str) -> String {
        format!("{}/{database}", self.url.rsplit_once('/').unwrap().0)
    }

    pub(crate) fn settings(&self) -> ConnectionSettings<'_> {
        ConnectionSettings {
            url: &self.url,
            password_file: self.password_file.as_deref(),
            ca_file: None,
            timeout: Duration::from_secs(30),
        }
    }

    async fn connect(&self) -> Connection {
        Connector::new(self.settings()).unwrap().connect().await.unwrap()
    }

    /// Runs SQL on a new connection, and returns the first value of the result.
    pub(crate) async fn run(&self, sql: &str) -> String {
        first_value(&self.connect().await, sql).await
    }

    /// Repeats a query until it returns true.
    pub(crate) async fn wait_for(&self, sql: &str) {
        let (client, deadline) = (self.connect().await, Instant::now() + Duration::from_mins(1));
        while first_value(&client, sql).await != "t" {
            assert!(Instant::now() < deadline, "still false: {sql}");
            sleep(Duration::from_millis(10)).await;
        }
    }

    /// Changes a setting of the whole server.
    pub(crate) async fn set(&self, name: &str, value: &str) {
        let literal = postgres_protocol::escape::escape_literal(value);
        self.run(&format!("ALTER SYSTEM SET {name} = {literal}")).await;
        self.run("SELECT pg_reload_conf()").await;
        self.wait_for(&format!("SELECT current_setting('{name}') = {literal}")).await;
    }

    /// Makes commits wait for a standby that does not exist. It is the checkpointer that turns this on.
    pub(crate) async fn require_absent_standby(&self) {
        self.set("synchronous_standby_names", "absent").await;
        self.run("CHECKPOINT").await;
    }

    /// Waits until a commit is waiting for a standby, and cancels that wait.
    pub(crate) async fn cancel_commit(&self) {
        self.wait_for("SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE wait_event = 'SyncRep'")
            .await;
    }

    pub(crate) async fn session_state(&self) -> String {
        self.run(SESSION_STATE).await
    }

    /// Stops a standby from receiving anything.
    pub(crate) async fn disconnect_from_primary(&self) {
        self.set("primary_conninfo", "").await;
        self.wait_for("SELECT NOT EXISTS (SELECT FROM pg_stat_wal_receiver)").await;
    }
}

async fn first_value(client: &Connection, sql: &str) -> String {
    let value = |message: &SimpleQueryMessage| match message {
        SimpleQueryMessage::Row(row) => row.get(0).map(str::to_owned),
        _ => None,
    };
    client.simple_query(sql).await.expect(sql).iter().find_map(value).unwrap_or_default()
}
