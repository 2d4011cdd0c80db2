//! The [`Cluster`] methods that manage sinks.

use std::sync::Arc;

use tidewire_connectors::KeyPrefixes;
use tidewire_core::cursors::{Registry, StoredSink, consumer_of};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{SinkName, TreeName};
use tidewire_core::sink::{DeadLetter, OnPoison, OnPositionLost, Sink};
use tidewire_core::tree::{ChangeView, LogView, Start, Tree};

use super::SinkOptions;
use crate::cluster::handle::Cluster;
use crate::config::{self, SinkConfig};

impl Cluster {
    /// Feeds a destination from a tree from now on: from its stored position, or from the beginning of what the log
    /// retains when it has never run. The name is what the position is kept under, over restarts.
    ///
    /// # Errors
    /// `Invalid` for a name that cannot be, `Conflict` for a sink that is there already.
    pub async fn add_sink(&self, tree: &str, name: &str, sink: impl Sink + 'static) -> Result<(), Error> {
        self.add_sink_with(tree, name, sink, SinkOptions::default()).await
    }

    /// The same with other options than the defaults.
    ///
    /// # Errors
    /// As [`add_sink`](Self::add_sink).
    pub async fn add_sink_with(
        &self,
        tree: &str,
        name: &str,
        sink: impl Sink + 'static,
        options: SinkOptions,
    ) -> Result<(), Error> {
        if self.stop_token().is_cancelled() || self.0.links.is_stopping() {
            return Err(Error::shutting_down());
        }
        let tree = self.tree(tree).await?;
        let cursors = self.0.links.cursors(&tree.identity().tree)?;
        let collecting = self.collecting(&tree);
        let _turn = collecting.lock().await;
        self.0.sinks.add(&self.0.random, (&tree, cursors), name, Box::new(sink), options).await
    }

    /// Carries out an order about a sink to its end, also if the caller is gone meanwhile: nothing is left half done.
    async fn see_through<T: Send + 'static, W: Future<Output = Result<T, Error>> + Send + 'static>(
        &self,
        doing: &str,
        (tree, name): (&str, &str),
        work: impl FnOnce(Self, TreeName, SinkName) -> W,
    ) -> Result<T, Error> {
        let (name, tree) = (SinkName::new(name)?, TreeName::new(tree)?);
        let doing = format!("{doing} sink {name} of {tree}");
        self.0.tasks.finish(doing, work(self.clone(), tree, name)).await
    }

    /// An open tree and the consumers of its log.
    fn tree_and_cursors(&self, tree: &TreeName) -> Result<(Tree, Arc<Registry>), Error> {
        let nothing = || Error::new(ErrorKind::NotFound, format!("there is no tree {tree}"));
        Ok((self.find_tree(tree.as_str()).ok_or_else(nothing)?, self.0.links.cursors(tree)?))
    }

    /// Held by a pass of the collector, which counts on the sinks that it has found.
    pub(in crate::cluster) fn collecting(&self, tree: &Tree) -> Arc<tokio::sync::Mutex<()>> {
        let consumers = self.0.links.consumers_of(tree.identity().tree.as_str());
        consumers.map(|consumers| consumers.collecting).unwrap_or_default()
    }

    /// Ends a sink and frees what it holds: its hold on the log, its position, its dead letters. Also one that is
    /// registered from an earlier run and not there any more. Answers how many bytes of the log only it held.
    ///
    /// # Errors
    /// `NotFound` when there is no such sink.
    pub async fn remove_sink(&self, tree: &str, name: &str) -> Result<u64, Error> {
        self.see_through("removing", (tree, name), async move |cluster, tree, name| {
            let (tree, cursors) = cluster.tree_and_cursors(&tree)?;
            let collecting = cluster.collecting(&tree);
            let _turn = collecting.lock().await;
            cluster.0.sinks.remove(&tree, &name, &cursors).await
        })
        .await
    }

    /// Stops a sink after what is in flight, until it is resumed, also over restarts. It keeps its hold on the log.
    ///
    /// # Errors
    /// `NotFound` when there is no such sink.
    pub async fn pause_sink(&self, tree: &str, name: &str) -> Result<(), Error> {
        self.see_through("pausing", (tree, name), async move |cluster, tree, name| {
            cluster.0.sinks.pause(&tree, &name).await
        })
        .await
    }

    /// Ends a pause.
    ///
    /// # Errors
    /// `NotFound` when there is no such sink.
    pub async fn resume_sink(&self, tree: &str, name: &str) -> Result<(), Error> {
        self.see_through("resuming", (tree, name), async move |cluster, tree, name| {
            cluster.0.sinks.resume(&tree, &name).await
        })
        .await
    }

    /// Has a sink begin anew at once, also one that is halted, or waits for its destination. A paused one stays paused.
    ///
    /// # Errors
    /// `NotFound` when there is no such sink.
    pub fn restart_sink(&self, tree: &str, name: &str) -> Result<(), Error> {
        self.0.sinks.restart(&TreeName::new(tree)?, &SinkName::new(name)?)
    }

    /// Lets a sink begin somewhere else, whatever its position was and to whichever destination it belonged. From
    /// `Start::Beginning` it delivers all that the tree holds, then the log, and deletes at the destination what the tree
    /// does not have, if that can list its keys. Otherwise it takes the destination as it is.
    ///
    /// # Errors
    /// `NotFound` when there is no such sink; `Conflict` for a cursor that the log does not hold.
    pub async fn reset_sink(&self, tree: &str, name: &str, to: Start) -> Result<(), Error> {
        self.see_through("resetting", (tree, name), async move |cluster, tree, name| {
            let (tree, cursors) = cluster.tree_and_cursors(&tree)?;
            let begins = async {
                let begun = StoredSink { unseen: true, ..StoredSink::begun(&cluster.0.random) };
                let (from, sink) = match to {
                    Start::Beginning => (None, StoredSink::anew(&cluster.0.random)),
                    Start::Now => (Some(tree.end()), begun),
                    Start::At(cursor) => (Some(cursor), begun),
                };
                let from = from.map(|cursor| (cursor, tree.seeded()));
                cursors.begin_anew(&consumer_of(&name), from, sink, None).await
            };
            cluster.0.sinks.while_paused(&tree.identity().tree, &name, begins).await
        })
        .await
    }

    /// Lets a sink go on at its position with the destination as it is now, though it is another one than before.
    ///
    /// # Errors
    /// `NotFound` when there is no such sink.
    pub async fn accept_sink(&self, tree: &str, name: &str) -> Result<(), Error> {
        self.see_through("accepting the destination of", (tree, name), async move |cluster, tree, name| {
            let (cursors, consumer) = (cluster.0.links.cursors(&tree)?, consumer_of(&name));
            let accepts = async {
                // What another destination keeps as the position of this sink does not count any more.
                let begun = StoredSink { unseen: true, ..StoredSink::begun(&cluster.0.random) };
                let StoredSink { resnapshot, emptied, .. } = cursors.sink(&consumer).unwrap_or_default();
                let accepted = StoredSink { resnapshot, emptied, ..begun };
                cursors.describe_sink(&consumer, accepted, None).await
            };
            cluster.0.sinks.while_paused(&tree, &name, accepts).await
        })
        .await
    }

    /// The records that a sink's destination does not take, in the order of the log.
    ///
    /// # Errors
    /// `NotFound` when there is no such sink.
    pub async fn dead_letters(&self, tree: &str, name: &str) -> Result<Vec<DeadLetter>, Error> {
        self.0.sinks.dead_letters(&TreeName::new(tree)?, &SinkName::new(name)?).await
    }

    /// Gives up a record that a sink's destination does not take: it is never delivered.
    ///
    /// # Errors
    /// `NotFound` when there is no such sink; `Unavailable` when it cannot be stored.
    pub async fn drop_dead_letter(&self, tree: &str, name: &str, letter: &DeadLetter) -> Result<(), Error> {
        self.0.sinks.drop_letter(&TreeName::new(tree)?, &SinkName::new(name)?, letter).await
    }

    /// The tree of the sink of this name, where there is only one.
    ///
    /// # Errors
    /// `NotFound` when there is none, `Conflict` when several trees have one.
    #[doc(hidden)]
    pub fn tree_of_sink(&self, name: &str) -> Result<String, Error> {
        let trees = self.0.sinks.named(&SinkName::new(name)?);
        match trees.as_slice() {
            [tree] => Ok(tree.to_string()),
            [] => Err(Error::new(ErrorKind::NotFound, format!("there is no sink {name}"))),
            trees => {
                let names: Vec<String> = trees.iter().map(ToString::to_string).collect();
                let said = format!("trees {} have a sink {name} each; say which", names.join(", "));
                Err(Error::new(ErrorKind::Conflict, said))
            }
        }
    }

    /// Starts what `[[sinks]]` lists, and names what is registered and not listed.
    pub(in crate::cluster) async fn start_sinks(&self) -> Result<(), Error> {
        for sink in &self.0.config().sinks {
            self.forget_kept_sink(&sink.tree, &sink.name).await?;
            self.start_sink(sink).await?;
        }
        self.recall_sinks().await?;
        for tree in self.trees() {
            let name = tree.identity().tree.clone();
            let cursors = self.0.links.cursors(&name)?;
            for sink in self.0.sinks.idle_consumers(&name, &cursors) {
                tracing::warn!(
                    tree = %name,
                    sink,
                    "a sink of an earlier run is not there and holds the log: add it again, or `tidewire sinks remove`"
                );
            }
        }
        Ok(())
    }

    pub(super) async fn start_sink(&self, sink: &SinkConfig) -> Result<(), Error> {
        let (built, options) = self.build_sink(sink)?;
        self.add_sink_with(&sink.tree, &sink.name, built, options).await
    }

    /// Runs a sink with the settings that it has now, which `store` makes durable. It goes on at its position. If anything
    /// fails, it goes on with those that it had.
    pub(super) async fn replace_sink(
        &self,
        sink: &SinkConfig,
        store: impl Future<Output = Result<(), Error>>,
    ) -> Result<(), Error> {
        let (built, options) = self.build_sink(sink)?;
        let tree = self.tree(&sink.tree).await?;
        let cursors = self.0.links.cursors(&tree.identity().tree)?;
        let collecting = self.collecting(&tree);
        let _turn = collecting.lock().await;
        let (sinks, random) = (&self.0.sinks, &self.0.random);
        sinks.replace(random, (&tree, cursors), &sink.name, built, options, store).await
    }

    fn build_sink(&self, sink: &SinkConfig) -> Result<(Box<dyn Sink>, SinkOptions), Error> {
        let invalid = |said: String| Error::new(ErrorKind::Invalid, format!("sink {}: {said}", sink.name));
        let built = self.0.types.sink(sink).map_err(|error| invalid(error.to_string()))?;
        let mut options = SinkOptions::default();
        if sink.delivery == config::Delivery::ExactlyOnce {
            options.settings.pump.window_bytes = config::TRANSACTION_WINDOW_BYTES;
        }
        options.settings.start = match sink.start {
            config::SinkStart::Beginning => Start::Beginning,
            config::SinkStart::Now => Start::Now,
        };
        options.settings.pump.on_poison = match sink.on_poison {
            config::OnPoison::Stop => OnPoison::Stop,
            config::OnPoison::DeadLetter => OnPoison::DeadLetter,
        };
        options.settings.on_position_lost = match sink.on_position_lost {
            config::OnPositionLost::Stop => OnPositionLost::Stop,
            config::OnPositionLost::Resnapshot => OnPositionLost::Resnapshot,
        };
        Ok((Box::new(KeyPrefixes::new(built, sink.key_prefixes.clone())), options))
    }
}
