//! The contract of a sink, as tests: they fail until it holds. Change `Rig` to make your sink and to read your destination.

use std::path::PathBuf;

use tempfile::TempDir;
use tidewire::plugin::testing::{
    DeliveredChange, ExactlyOnceRig, SinkRig, sink_conformance, sink_exactly_once,
};
use tidewire::plugin::{Sink, async_trait};
use tidewire_ledger::file::unhex;
use tidewire_ledger::{Ledger, LedgerConfig};

/// A new, empty destination.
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
    /// The sink, as a server makes it when it starts.
    async fn sink(&self) -> Box<dyn Sink> {
        let config = LedgerConfig { path: self.path("ledger") };
        Box::new(Ledger::new(config).expect("the settings are right"))
    }

    /// Every change that the destination would still hold if everything crashed now.
    async fn held(&self) -> Vec<DeliveredChange> {
        let text = std::fs::read_to_string(self.path("ledger")).unwrap_or_default();
        // What stands behind the last position goes with the next start.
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

/// For a sink that keeps its position at the destination, together with the changes. Without that, leave out the rest of this file.
#[async_trait]
impl ExactlyOnceRig for Rig {
    async fn sink(&self) -> Box<dyn Sink> {
        // For `fall_back`. There is nothing to copy yet at first.
        drop(std::fs::copy(self.path("ledger"), self.path("copy")));
        SinkRig::sink(self).await
    }

    async fn committed(&self) -> Vec<DeliveredChange> {
        self.held().await
    }

    async fn replace(&self) {
        std::fs::remove_file(self.path("ledger")).expect("it is there");
    }

    async fn fall_back(&self) -> bool {
        std::fs::rename(self.path("copy"), self.path("ledger")).is_ok()
    }
}

#[tokio::test]
async fn each_change_arrives_once() {
    sink_exactly_once(async || Box::new(Rig::new()) as Box<dyn ExactlyOnceRig>).await;
}
