//! Runs Tidewire's conformance suites against the sink. Adapt `Rig` to create your sink and read your destination.

use std::path::PathBuf;

use tempfile::TempDir;
use tidewire::plugin::testing::{
    DeliveredChange, ExactlyOnceRig, SinkRig, sink_conformance, sink_exactly_once, sink_range_deletes,
};
use tidewire::plugin::{Sink, async_trait};
use tidewire_ledger::file::unhex;
use tidewire_ledger::{Ledger, LedgerConfig};

/// A test destination that starts out empty.
struct Rig(TempDir);

impl Rig {
    fn new() -> Self {
        Self(tempfile::tempdir().expect("a directory"))
    }

    fn path(&self, name: &str) -> PathBuf {
        self.0.path().join(name)
    }
}

#[async_trait]
impl SinkRig for Rig {
    /// Creates the sink, as the server does at startup.
    async fn sink(&self) -> Box<dyn Sink> {
        let config = LedgerConfig { path: self.path("ledger") };
        Box::new(Ledger::new(config).expect("the settings are valid"))
    }

    /// Returns every change that would survive a crash at this moment.
    async fn held(&self) -> Vec<DeliveredChange> {
        let text = std::fs::read_to_string(self.path("ledger")).unwrap_or_default();
        // Ignore lines after the last position, because the next start removes them.
        let end = text.rfind("\nat ").and_then(|at| Some(at + 2 + text[at + 1..].find('\n')?));
        let lines = text[..end.unwrap_or_default()].lines();
        lines.filter_map(change).collect()
    }
}

fn change(line: &str) -> Option<DeliveredChange> {
    let mut words = line.split(' ');
    let (what, key) = (words.next()?, unhex(words.next()?)?);
    let value = match what {
        "set" => Some(unhex(words.next()?)?),
        "delete" => None,
        _ => return None,
    };
    Some(DeliveredChange { key, value })
}

#[tokio::test]
async fn the_sink_keeps_its_contract() {
    sink_conformance(async || Box::new(Rig::new()) as Box<dyn SinkRig>).await;
}

#[tokio::test]
async fn range_deletes_remove_their_keys() {
    sink_range_deletes(async || Box::new(Rig::new()) as Box<dyn SinkRig>).await;
}

/// Tests exactly-once delivery. Delete the rest of this file unless your sink stores its position in the destination,
/// atomically with the changes.
#[async_trait]
impl ExactlyOnceRig for Rig {
    async fn sink(&self) -> Box<dyn Sink> {
        // Save a copy for `fall_back`. The first call fails harmlessly, because the ledger does not exist yet.
        drop(std::fs::copy(self.path("ledger"), self.path("copy")));
        SinkRig::sink(self).await
    }

    async fn committed(&self) -> Vec<DeliveredChange> {
        self.held().await
    }

    async fn replace(&self) {
        std::fs::remove_file(self.path("ledger")).expect("the ledger exists");
    }

    async fn fall_back(&self) -> bool {
        std::fs::rename(self.path("copy"), self.path("ledger")).is_ok()
    }
}

#[tokio::test]
async fn each_change_arrives_once() {
    sink_exactly_once(async || Box::new(Rig::new()) as Box<dyn ExactlyOnceRig>).await;
}
