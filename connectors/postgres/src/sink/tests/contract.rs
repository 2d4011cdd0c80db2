//! Runs both conformance suites for sinks.

use async_trait::async_trait;
use bytes::Bytes;
use tidewire_core::sink::{DeliveredChange, ExactlyOnceRig, Sink, SinkRig, conformance, exactly_once};

use super::rig::Rig;

async fn current_rows(rig: &Rig) -> Vec<DeliveredChange> {
    let rows = rig.client.query("SELECT key, value FROM t", &[]).await.unwrap();
    let text = |row: &tokio_postgres::Row, index: usize| Bytes::from(row.get::<_, String>(index));
    rows.iter().map(|row| DeliveredChange { key: text(row, 0), value: Some(text(row, 1)) }).collect()
}

#[async_trait]
impl SinkRig for Rig {
    async fn sink(&self) -> Box<dyn Sink> {
        Box::new(Self::sink(self))
    }

    async fn held(&self) -> Vec<DeliveredChange> {
        current_rows(self).await
    }

    fn keeps_history(&self) -> bool {
        false
    }
}

#[async_trait]
impl ExactlyOnceRig for Rig {
    async fn sink(&self) -> Box<dyn Sink> {
        if self.run("SELECT to_regclass('tidewire_sinks') IS NOT NULL").await == ["t"] {
            self.run(
                "DROP TABLE IF EXISTS old_rows, old_progress;
                 CREATE TABLE old_rows AS TABLE t; CREATE TABLE old_progress AS TABLE tidewire_sinks",
            )
            .await;
        }
        Box::new(Self::sink(self))
    }

    async fn committed(&self) -> Vec<DeliveredChange> {
        current_rows(self).await
    }

    fn keeps_history(&self) -> bool {
        false
    }

    async fn replace(&self) {
        self.run("ALTER TABLE t RENAME TO former; CREATE TABLE t (LIKE former INCLUDING ALL)").await;
    }

    /// Keeps the table's identity, as a physical backup or a replica that was behind would.
    async fn fall_back(&self) -> bool {
        self.run(
            "DELETE FROM t; INSERT INTO t TABLE old_rows;
             DELETE FROM tidewire_sinks; INSERT INTO tidewire_sinks TABLE old_progress",
        )
        .await;
        true
    }
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_the_postgres_sink_passes_the_conformance_suite() {
    conformance(async || Box::new(Rig::new("").await) as Box<dyn SinkRig>).await;
}

#[tokio::test]
#[ignore = "needs stores: scripts/test services"]
async fn needs_stores_the_postgres_sink_passes_the_exactly_once_suite() {
    exactly_once(async || Box::new(Rig::new("").await) as Box<dyn ExactlyOnceRig>).await;
}
