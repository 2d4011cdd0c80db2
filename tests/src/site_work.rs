//! Gives a [`Site`] work that the stall watcher measures: writes, sinks and consumers.

use tidewire_cluster::{Error, Outcome, Source};
use tidewire_core::id::Version;
use tidewire_core::sink::{MemDestination, SinkFaults};

use crate::pending_work::completed_key;
use crate::site::{Site, TREE};

impl Site {
    /// Returns a write to the running site that does not borrow it. The watcher counts its result.
    pub fn put(&self, key: String, value: String) -> impl Future<Output = Result<Version, Error>> + use<> {
        let (tree, writes) = (self.tree().expect("it runs"), self.probe().lock().writes.clone());
        async move { writes.count(tree.put(key, value)).await }
    }

    /// Adds a watched sink with injected faults, until the site stops.
    pub async fn add_sink(&self, name: &str, faults: &SinkFaults) {
        let (cluster, destination) = (self.cluster().expect("it runs"), MemDestination::new());
        cluster.add_sink(TREE, name, faults.wrap(destination.sink())).await.expect("a new sink");
        self.probe().lock().run.as_mut().expect("it runs").sinks.push((name.to_owned(), destination));
    }

    /// Starts a watched consumer of the stream with the same name, until the site stops.
    pub async fn consume<W>(&self, name: &str, handler: impl Fn() -> W + Send + Sync + 'static)
    where
        W: Future<Output = Outcome> + Send + 'static,
    {
        let (tree, key) = (self.tree().expect("it runs"), completed_key(name));
        let consuming = tree.consume(name, Source::stream(name), move |delivery, effects| {
            // Effects are committed only with an acknowledgement.
            effects.put(key.clone(), delivery.item.position.number.to_string());
            handler()
        });
        consuming.await.expect("a new consumer");
        self.probe().lock().run.as_mut().expect("it runs").consumers.push(name.to_owned());
    }
}
