//! [`Rig`]: a log in memory, a new schema on the test server, and a sink between them that a test drives by hand.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use tidewire_connectors_base::format::ColumnType;
use tidewire_core::error::SinkError;
use tidewire_core::feed::{Batch, Cursor};
use tidewire_core::id::{Epoch, Lsn, SinkInstance};
use tidewire_core::random::Random;
use tidewire_core::record::Mutation;
use tidewire_core::sink::{MemFeed, Sink, SinkContext, StatefulSink};
use tidewire_core::tasks::{Tasks, Threads};
use tidewire_core::tree::LogView;
use tokio::time::{Instant, sleep};
use tokio_postgres::SimpleQueryMessage;

use crate::test_server::TestServer;
use crate::{Connection, PostgresSink, PostgresSinkConfig};

/// Returns the value of the setting `columns` from its TOML text.
pub(super) fn columns(text: &str) -> BTreeMap<String, ColumnType> {
    toml::from_str(text).unwrap()
}

pub(super) struct Rig {
    /// The table is `t` in the new schema, which is also the search path of every connection.
    pub(super) config: PostgresSinkConfig,
    pub(super) schema: String,
    pub(super) client: Connection,
    pub(super) log: MemFeed,
    /// The context of the next run. It has what a site stores: the checkpoint and the sink's state.
    pub(super) context: SinkContext,
}

impl Rig {
    /// Creates the schema and runs `setup` in it.
    pub(super) async fn new(setup: &str) -> Self {
        Self::on(&TestServer::find(), setup).await
    }

    pub(super) async fn on(server: &TestServer, setup: &str) -> Self {
        let schema = format!("sink_{:x}", Random::from_os().id());
        let url = format!("{}?options=-csearch_path%3D{schema}&application_name={schema}", server.url);
        let mut config = PostgresSinkConfig::new(url, "t");
        config.password_file.clone_from(&server.password_file);
        let client = config.open_connection().await.unwrap();
        let setup = format!("SET TimeZone = 'UTC'; CREATE SCHEMA {schema}; {setup}");
        client.batch_execute(&setup).await.unwrap();

        let log = MemFeed::sample();
        let (view, start) = (Arc::new(log.clone()), Cursor { lsn: Lsn::ZERO, ..log.end() });
        let (tasks, random) = (Tasks::new(Threads::Inline), Random::from_seed(1));
        let context = SinkContext::new("out", view.clone(), view, start, tasks, random);
        Self { config, schema, client, log, context }
    }

    pub(super) fn sink(&self) -> PostgresSink {
        PostgresSink::new(self.config.clone()).unwrap()
    }

    /// Starts a sink as a new process would, with the next lease.
    pub(super) async fn start(&mut self) -> Result<PostgresSink, SinkError> {
        self.context.epoch = Epoch::new(self.context.epoch.get() + 1);
        let mut sink = self.sink();
        self.context.checkpoint = sink.resume(&self.context).await?.unwrap_or(self.context.checkpoint);
        Ok(sink)
    }

    /// Does what `tidewire sinks accept` does, and skips the rest of the log.
    pub(super) fn accept(&mut self) {
        self.context.instance = SinkInstance::new(self.context.instance.get() + 1);
        (self.context.state, self.context.checkpoint) = (None, self.log.end());
        self.context.restart.is_accepted = true;
    }

    /// Returns the records after the checkpoint.
    pub(super) fn pending(&self) -> Batch {
        self.log.whole().slice(self.context.checkpoint.lsn, self.log.end().lsn)
    }

    /// Appends an atomic batch to the log, and commits the records after the checkpoint.
    pub(super) async fn deliver(
        &mut self,
        sink: &mut PostgresSink,
        writes: &[Mutation],
    ) -> Result<(), SinkError> {
        self.log.push(writes);
        sink.write(self.pending()).await?;
        self.context.checkpoint = sink.sync().await?;
        self.context.state = Some(sink.state());
        assert_eq!(self.context.checkpoint, self.log.end());
        Ok(())
    }

    /// Delivers one value with a new sink. A value that fails is skipped afterwards.
    pub(super) async fn put(
        &mut self,
        key: impl Into<Bytes>,
        value: impl Into<Bytes>,
    ) -> Result<(), SinkError> {
        let mut sink = self.start().await?;
        let result = self.deliver(&mut sink, &[Mutation::set(key, value)]).await;
        self.context.checkpoint = self.log.end();
        result
    }

    /// Runs SQL, and returns each row as text, with `|` between its columns.
    pub(super) async fn run(&self, sql: &str) -> Vec<String> {
        let line = |message: &SimpleQueryMessage| {
            let SimpleQueryMessage::Row(row) = message else { return None };
            Some((0..row.len()).map(|index| row.get(index).unwrap_or("NULL")).collect::<Vec<_>>().join("|"))
        };
        self.client.simple_query(sql).await.expect(sql).iter().filter_map(line).collect()
    }

    pub(super) async fn rows(&self) -> Vec<String> {
        self.run("SELECT key, value FROM t ORDER BY key").await
    }

    /// Returns a `FROM` clause for the connections of this rig's sinks.
    pub(super) fn sink_sessions(&self) -> String {
        format!(
            "FROM pg_stat_activity WHERE application_name = '{}' AND pid <> pg_backend_pid()",
            self.schema
        )
    }

    pub(super) async fn wait_for(&self, condition: &str) {
        let deadline = Instant::now() + Duration::from_mins(1);
        while self.run(&format!("SELECT {condition}")).await != ["t"] {
            assert!(Instant::now() < deadline, "still false: {condition}");
            sleep(Duration::from_millis(10)).await;
        }
    }
}
