//! [`Database`]: a new database on the test server, with the helpers that the tests share.

use std::collections::BTreeMap;
use std::time::Duration;

use tidewire_core::random::Random;
use tidewire_source::testing::SourceRig;
use tidewire_source::{ReplicationSlot as _, SourceState, StoredSource};
use tokio::time::Instant;
use tokio_postgres::SimpleQueryMessage;

use crate::test_server::TestServer;
use crate::{Connection, Connector, PostgresSource, PostgresSourceConfig};

const PATIENCE: Duration = Duration::from_mins(1);

async fn connect(config: &PostgresSourceConfig) -> Connection {
    Connector::new(config.connection()).unwrap().connect().await.unwrap()
}

pub(super) struct Database {
    /// The publication is `p`, and the slot has the name of the database.
    pub(super) config: PostgresSourceConfig,
    client: Connection,
}

impl Database {
    /// Creates the database and runs `setup` in it.
    pub(super) async fn new(setup: &str) -> Self {
        Self::on(&TestServer::find(), setup).await
    }

    pub(super) async fn on(server: &TestServer, setup: &str) -> Self {
        let name = format!("source_{:x}", Random::from_os().id());
        let mut config = PostgresSourceConfig::new(&server.url, "p", &name);
        config.password_file.clone_from(&server.password_file);
        connect(&config).await.batch_execute(&format!("CREATE DATABASE {name}")).await.unwrap();
        config.url = server.url_of(&name);
        let database = Self { client: connect(&config).await, config };
        database.run(setup).await;
        database
    }

    /// Returns the same database on a standby.
    pub(super) async fn at(&self, standby: &TestServer) -> Self {
        let config = PostgresSourceConfig { url: standby.url_of(&self.config.slot), ..self.config.clone() };
        Self { client: connect(&config).await, config }
    }

    pub(super) async fn second_connection(&self) -> Connection {
        connect(&self.config).await
    }

    pub(super) fn source(&self) -> PostgresSource {
        PostgresSource::new(self.config.clone()).unwrap()
    }

    /// Starts a source on a new tree, and waits until it has copied the tables.
    pub(super) async fn start(&self) -> SourceRig {
        let mut rig = SourceRig::new().await;
        rig.start(self.source()).await;
        self.wait_until_streaming(&rig).await;
        rig
    }

    /// Runs statements in one transaction, and returns the rows as text. `$SLOT` stands for the name of the slot.
    pub(super) async fn run(&self, sql: &str) -> Vec<Vec<String>> {
        let messages = self.client.simple_query(&sql.replace("$SLOT", &self.config.slot)).await.expect(sql);
        let fields = |message: &SimpleQueryMessage| match message {
            SimpleQueryMessage::Row(row) => {
                Some((0..row.len()).map(|index| row.get(index).unwrap_or_default().to_owned()).collect())
            }
            _ => None,
        };
        messages.iter().filter_map(fields).collect()
    }

    pub(super) async fn value(&self, expression: &str) -> String {
        self.run(&format!("SELECT {expression}")).await.remove(0).remove(0)
    }

    /// Evaluates an expression over the slot's row in `pg_replication_slots`.
    pub(super) async fn slot(&self, expression: &str) -> String {
        self.value(&format!("(SELECT {expression} FROM pg_replication_slots WHERE slot_name = '$SLOT')"))
            .await
    }

    pub(super) async fn wait_for(&self, condition: &str) {
        let deadline = Instant::now() + PATIENCE;
        while self.value(condition).await != "t" {
            assert!(Instant::now() < deadline, "still false: {condition}");
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
    }

    pub(super) async fn wait_for_slot(&self, condition: &str) {
        self.wait_for(&format!("(SELECT {condition} FROM pg_replication_slots WHERE slot_name = '$SLOT')"))
            .await;
    }

    async fn wait_until_streaming(&self, rig: &SourceRig) {
        let is_streaming = |rig: &SourceRig| rig.report().state == SourceState::Running;
        rig.wait_until("the source is streaming", is_streaming).await;
    }

    /// Waits until the tree has exactly the rows of `tables`. Their key must be `id`, and their columns integers or text.
    pub(super) async fn wait_until_equal(&self, rig: &SourceRig, tables: &[&str]) {
        let mut rows = Vec::new();
        for table in tables {
            rows.extend(self.run(&format!("SELECT '{table}/' || id, row_to_json(t) FROM {table} t")).await);
        }
        let rows: Vec<_> = rows.iter().map(|row| (row[0].as_str(), row[1].as_str())).collect();
        wait_for_contents(rig, &rows).await;
    }

    /// Stops the source and drops its slot, of which the server has a limited number.
    pub(super) async fn finish(self, mut rig: SourceRig) {
        rig.stop().await;
        self.drop_slot().await;
    }

    pub(super) async fn drop_slot(&self) {
        self.wait_for("NOT EXISTS (SELECT FROM pg_replication_slots WHERE slot_name = '$SLOT' AND active)")
            .await;
        self.source().release(&StoredSource::default()).await.unwrap();
    }
}

/// Waits until the tree has exactly these keys and values.
pub(super) async fn wait_for_contents(rig: &SourceRig, expected: &[(&str, &str)]) {
    let expected: BTreeMap<&[u8], &[u8]> =
        expected.iter().map(|(key, value)| (key.as_bytes(), value.as_bytes())).collect();
    let deadline = Instant::now() + PATIENCE;
    loop {
        let contents = rig.contents();
        let found: BTreeMap<&[u8], &[u8]> =
            contents.iter().map(|(key, value)| (&key[..], &value[..])).collect();
        let Some(key) = expected.keys().chain(found.keys()).find(|key| expected.get(*key) != found.get(*key))
        else {
            return;
        };
        let show =
            |bytes: Option<&&[u8]>| bytes.map(|bytes| format!("{:.3000}", String::from_utf8_lossy(bytes)));
        assert!(
            Instant::now() < deadline,
            "{:?} is\n{:?} instead of\n{:?}\n{:?}",
            show(Some(key)),
            show(found.get(key)),
            show(expected.get(key)),
            rig.report()
        );
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}
