//! The [`Cluster`] methods that manage sinks.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use tidewire_connectors::KeyPrefixes;
use tidewire_core::cursors::{Registry, StoredSink, consumer_of};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, SinkName, TreeName};
use tidewire_core::sink::{DeadLetter, Findings, OnPoison, OnPositionLost, Sink};
use tidewire_core::tree::{ChangeView, EvictionTerms, LogView, Start, Token, Tree};
use tokio::time::{Instant, timeout};

use super::SinkOptions;
use super::selection::select_items;
use crate::cluster::handle::Cluster;
use crate::config::{self, SinkConfig};

impl Cluster {
    /// Starts delivering the changes of `tree` to `sink`, and creates the tree if needed. [`Tree::deliver_to`] is simpler.
    ///
    /// The sink's position is stored under `name` and kept across restarts. The sink resumes from that position, or
    /// starts at the beginning of the retained log if it has never run. See [`plugin`](crate::plugin) for how to
    /// implement a sink.
    ///
    /// # Errors
    /// Returns `Invalid` if a name is invalid, and `Conflict` if the sink already exists.
    pub async fn add_sink(&self, tree: &str, name: &str, sink: impl Sink + 'static) -> Result<(), Error> {
        self.add_sink_with(tree, name, sink, SinkOptions::default()).await
    }

    /// Like [`add_sink`](Self::add_sink), but with custom options.
    ///
    /// # Errors
    /// See [`add_sink`](Self::add_sink).
    pub async fn add_sink_with(
        &self,
        tree: &str,
        name: &str,
        sink: impl Sink + 'static,
        mut options: SinkOptions,
    ) -> Result<(), Error> {
        if self.0.context.is_stopping() {
            return Err(Error::shutting_down());
        }
        self.eviction()
            .check_eviction_allows(tree, &EvictionTerms { has_sink: true, ..EvictionTerms::default() })?;
        select_items(&self.0.context.config(), (tree, name), &sink, &mut options.settings)?;
        let tree = self.tree(tree).await?;
        let cursors = self.0.trees.cursors(&tree.identity().tree)?;
        let collecting = self.0.trees.collecting(&tree);
        let _turn = collecting.lock().await;
        self.0.sinks.add((&tree, cursors), name, Box::new(sink), options).await
    }

    /// Waits until a sink or a [destination](Tree::deliver_to) has delivered the writes of `token`, which may be from
    /// another site. Cancel-safe.
    ///
    /// The wait also covers the other writes that this site has once the token has arrived. A write that has become a dead
    /// letter counts as delivered. A paused sink keeps the caller waiting.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such sink, and `Conflict` on a standby or if the sink is removed or changed in the
    /// meantime. Otherwise fails like [`Tree::wait_for`]. After a timeout, the message has the state of the sink.
    pub async fn wait_for_sink(
        &self,
        tree: &str,
        name: &str,
        token: &Token,
        wait: Duration,
    ) -> Result<(), Error> {
        let (tree_name, began) = (TreeName::new(tree)?, Instant::now());
        let sink = self.0.sinks.handle(&tree_name, &SinkName::new(name)?)?;
        sink.check_owner()?;
        let (tree, _) = self.tree_and_cursors(&tree_name)?;
        tree.wait_for(token, wait).await?;
        let visible = tokio::select! { biased;
            visible = timeout(wait.saturating_sub(began.elapsed()), sink.wait_until_visible()) => visible,
            closed = tree.gone() => return Err(closed),
        };
        match visible {
            Ok(true) => Ok(()),
            Ok(false) if self.0.context.is_draining() => Err(Error::shutting_down()),
            Ok(false) => Err(Error::new(ErrorKind::Conflict, format!("sink {name} was removed or changed"))),
            Err(_) => {
                let (status, ms) = (sink.status(), wait.as_millis());
                let reason = status.reason.map_or_else(String::new, |reason| format!(": {reason}"));
                let message = format!(
                    "sink {name} has not caught up with the token after {ms} ms, and is {}{reason}",
                    status.state.name()
                );
                Err(Error::new(ErrorKind::Conflict, message).caused_by_timeout())
            }
        }
    }

    /// Lets [`Tree::deliver_to`] start sinks on this site.
    pub(in crate::cluster) fn accept_destinations(&self, tree: &Tree) {
        let (site, tree_name) = (Arc::downgrade(&self.0), tree.identity().tree.clone());
        tree.add_sinks_with(Box::new(move |name, sink| {
            let (site, tree) = (site.upgrade().map(Self), tree_name.clone());
            Box::pin(async move {
                // A destination is a copy of the tree, so a second snapshot does it no harm.
                let mut options = SinkOptions::default();
                options.settings.on_position_lost = OnPositionLost::Resnapshot;
                site.ok_or_else(Error::shutting_down)?
                    .add_sink_with(tree.as_str(), &name, sink, options)
                    .await
            })
        }));
    }

    /// Runs a sink command to completion even if the caller is gone, so that it is never left half done.
    pub(super) async fn see_through<
        T: Send + 'static,
        W: Future<Output = Result<T, Error>> + Send + 'static,
    >(
        &self,
        doing: &str,
        (tree, name): (&str, &str),
        work: impl FnOnce(Self, TreeName, SinkName) -> W,
    ) -> Result<T, Error> {
        let (name, tree) = (SinkName::new(name)?, TreeName::new(tree)?);
        let doing = format!("{doing} sink {name} of {tree}");
        self.0.context.tasks.finish(doing, work(self.clone(), tree, name)).await
    }

    /// An open tree and the consumers of its log.
    pub(super) fn tree_and_cursors(&self, tree: &TreeName) -> Result<(Tree, Arc<Registry>), Error> {
        let nothing = || Error::new(ErrorKind::NotFound, format!("there is no tree {tree}"));
        Ok((self.find_tree(tree.as_str()).ok_or_else(nothing)?, self.0.trees.cursors(tree)?))
    }


    /// Stops a sink, deletes its position and dead letters, and releases the log that was retained for it.
    ///
    /// This also removes a sink that is registered from an earlier run but is not running. Returns the number of log
    /// bytes that were retained only for this sink.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such sink.
    pub async fn remove_sink(&self, tree: &str, name: &str) -> Result<u64, Error> {
        self.remove_sink_boxed(tree, name).await
    }

    #[inline(never)]
    fn remove_sink_boxed<'a>(&'a self, tree: &'a str, name: &'a str) -> BoxFuture<'a, Result<u64, Error>> {
        Box::pin(async move {
            self.see_through("removing", (tree, name), async move |cluster, tree, name| {
                let (tree, cursors) = cluster.tree_and_cursors(&tree)?;
                let collecting = cluster.0.trees.collecting(&tree);
                let _turn = collecting.lock().await;
                let freed = cluster.0.sinks.remove(&tree, &name, &cursors).await?;
                cluster.forget_sink_gauges(&tree.identity().tree, &name);
                Ok(freed)
            })
            .await
        })
    }

    /// Pauses a sink once its in-flight changes are delivered. It stays paused until it is resumed, even across
    /// restarts, and the log is retained for it.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such sink.
    pub async fn pause_sink(&self, tree: &str, name: &str) -> Result<(), Error> {
        self.see_through("pausing", (tree, name), async move |cluster, tree, name| {
            cluster.0.sinks.pause(&tree, &name).await
        })
        .await
    }

    /// Resumes a paused sink.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such sink.
    pub async fn resume_sink(&self, tree: &str, name: &str) -> Result<(), Error> {
        self.see_through("resuming", (tree, name), async move |cluster, tree, name| {
            cluster.0.sinks.resume(&tree, &name).await
        })
        .await
    }

    /// Restarts a sink immediately, even if it is halted or waiting for its destination. A paused sink stays paused.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such sink.
    pub fn restart_sink(&self, tree: &str, name: &str) -> Result<(), Error> {
        self.0.sinks.restart(&TreeName::new(tree)?, &SinkName::new(name)?)
    }

    /// Moves a sink to another position, regardless of its stored position and of the destination that it belonged to.
    ///
    /// With `Start::Beginning`, the sink delivers the tree's whole contents and then follows the log. If the
    /// destination can list its keys, those that the tree does not have are deleted there. With any other start, the
    /// destination's contents are left as they are.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such sink, and `Conflict` on a standby, for a sink of change events, or if the
    /// log does not contain the cursor.
    pub async fn reset_sink(&self, tree: &str, name: &str, to: Start) -> Result<(), Error> {
        self.reset_sink_boxed(tree, name, to).await
    }

    #[inline(never)]
    fn reset_sink_boxed<'a>(
        &'a self,
        tree: &'a str,
        name: &'a str,
        to: Start,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            self.see_through("resetting", (tree, name), async move |cluster, tree, name| {
                let (tree, cursors) = cluster.tree_and_cursors(&tree)?;
                let place = (tree.identity().tree.clone(), name.clone());
                if let Some(source) = cluster.0.sinks.handle(&place.0, &name)?.block_source() {
                    let tree = &place.0;
                    let message = format!(
                        "sink {name} cannot be reset, because the tree stores no change events; resume it with \
                         `tidewire sinks accept {name} --tree {tree}` if it has halted, and send all rows again with \
                         `tidewire sources resync {source} --tree {tree}`"
                    );
                    return Err(Error::new(ErrorKind::Conflict, message));
                }
                let begins = async {
                    cluster.note_missed_deletes(&place).await?;
                    // `unseen` wakes a dormant sink. A sink with hidden fields, which is never dormant, would take it
                    // for `sinks accept` and deliver new columns.
                    let unseen = cluster.0.sinks.runs_while_idle.lock().get(&place) == Some(&false);
                    let begun = StoredSink { unseen, ..StoredSink::begun(&cluster.0.context.random) };
                    // A PostgreSQL sink would take it for the permission to overwrite the rows of others.
                    if cluster.0.sinks.handle(&place.0, &name)?.status().kind == "postgres" {
                        let instance = begun.instance.get().to_string();
                        let note = |findings: &Findings| findings.set_note("reset", Some(&instance));
                        cluster.0.sinks.update_findings(&place, note).await?;
                    }
                    let (from, sink) = match to {
                        Start::Beginning => (None, StoredSink::anew(&cluster.0.context.random)),
                        Start::Now => (Some(tree.end()), begun),
                        Start::At(cursor) => (Some(cursor), begun),
                    };
                    let from = from.map(|cursor| (cursor, tree.seeded()));
                    cursors.begin_anew(&consumer_of(&name), from, sink, None).await?;
                    cluster.0.sinks.update_findings(&place, Findings::forget_marks).await?;
                    cluster.0.sinks.update_findings(&place, Findings::dismiss).await?;
                    cluster.0.sinks.settle_prefixes(&place).await
                };
                cluster.0.sinks.while_paused(&tree.identity().tree, &name, begins).await
            })
            .await
        })
    }

    /// Accepts that a sink's destination has changed or is incomplete. The sink resumes from its position and takes the
    /// destination as it is. A sink of stream items may then miss or repeat some of those that are pending.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such sink, and `Conflict` on a standby.
    pub async fn accept_sink(&self, tree: &str, name: &str) -> Result<(), Error> {
        self.accept_sink_boxed(tree, name).await
    }

    #[inline(never)]
    fn accept_sink_boxed<'a>(&'a self, tree: &'a str, name: &'a str) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            self.see_through(
                "accepting the destination of",
                (tree, name),
                async move |cluster, tree, name| {
                    let (cursors, consumer) = (cluster.0.trees.cursors(&tree)?, consumer_of(&name));
                    let accepts = async {
                        // Invalidate any position that another destination has stored for this sink.
                        let begun =
                            StoredSink { unseen: true, ..StoredSink::begun(&cluster.0.context.random) };
                        let StoredSink { resnapshot, emptied, .. } =
                            cursors.sink(&consumer).unwrap_or_default();
                        let accepted = StoredSink { resnapshot, emptied, ..begun };
                        if !cluster.0.sinks.handle(&tree, &name)?.accept_item_gaps(accepted.clone()).await? {
                            cursors.describe_sink(&consumer, accepted, None).await?;
                        }
                        cluster.0.sinks.accept_gaps(&(tree.clone(), name.clone())).await
                    };
                    cluster.0.sinks.while_paused(&tree, &name, accepts).await
                },
            )
            .await
        })
    }

    /// Returns the records that a sink's destination rejected, in log order. They have the original values, even if
    /// the sink masks fields.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such sink.
    pub async fn dead_letters(&self, tree: &str, name: &str) -> Result<Vec<DeadLetter>, Error> {
        self.0.sinks.dead_letters(&TreeName::new(tree)?, &SinkName::new(name)?).await
    }

    /// Discards one of a sink's dead letters. The record is never delivered.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such sink, and `Unavailable` if the change cannot be stored.
    pub async fn drop_dead_letter(&self, tree: &str, name: &str, letter: &DeadLetter) -> Result<(), Error> {
        self.0.sinks.drop_letter(&TreeName::new(tree)?, &SinkName::new(name)?, letter).await
    }

    /// Returns the name of the only tree that has a sink called `name`.
    ///
    /// # Errors
    /// Returns `NotFound` if no tree has one, and `Conflict` if several do.
    #[doc(hidden)]
    pub fn tree_of_sink(&self, name: &str) -> Result<String, Error> {
        let trees = self.0.sinks.named(&SinkName::new(name)?);
        match trees.as_slice() {
            [tree] => Ok(tree.to_string()),
            [] => Err(Error::new(ErrorKind::NotFound, format!("there is no sink {name}"))),
            trees => {
                let names: Vec<String> = trees.iter().map(ToString::to_string).collect();
                let said = format!("trees {} each have a sink {name}; specify the tree", names.join(", "));
                Err(Error::new(ErrorKind::Conflict, said))
            }
        }
    }

    pub(super) async fn start_sink(&self, sink: &SinkConfig) -> Result<(), Error> {
        let (built, options) = self.build_sink(sink)?;
        self.add_sink_with(&sink.tree, &sink.name, built, options).await?;
        self.watch_sink_files(sink).await;
        Ok(())
    }

    /// Restarts a sink at its position with new settings, which `store` makes durable. On failure, the sink continues
    /// with its old settings.
    pub(super) async fn replace_sink(
        &self,
        sink: &SinkConfig,
        store: impl Future<Output = Result<(), Error>>,
    ) -> Result<(), Error> {
        let (built, mut options) = self.build_sink(sink)?;
        built.block_source().inspect(|source| options.settings.take_blocks_of(source));
        let tree = self.tree(&sink.tree).await?;
        let cursors = self.0.trees.cursors(&tree.identity().tree)?;
        let collecting = self.0.trees.collecting(&tree);
        let _turn = collecting.lock().await;
        self.0.sinks.replace((&tree, cursors), &sink.name, built, options, store).await?;
        self.watch_sink_files(sink).await;
        Ok(())
    }

    fn build_sink(&self, sink: &SinkConfig) -> Result<(Box<dyn Sink>, SinkOptions), Error> {
        let invalid = |said: String| Error::new(ErrorKind::Invalid, format!("sink {}: {said}", sink.name));
        let built = self.0.context.types.sink(sink).map_err(|error| invalid(error.to_string()))?;
        let mut options = SinkOptions::default();
        let has_events = built.block_source().is_some();
        if sink.delivery == config::Delivery::ExactlyOnce
            || has_events && !self.0.context.types.can_wrap(&sink.kind)
        {
            options.settings.pump.window_bytes = config::TRANSACTION_WINDOW_BYTES;
        }
        // The configuration's rules demand an owner for change events only if the site has peers.
        let here = has_events.then(|| self.id().as_str());
        let owner = sink.owner.as_deref().or(here).map(ClusterId::new).transpose();
        options.settings.owner = owner.map_err(|error| invalid(format!("owner: {error}")))?;
        options.settings.min_replicas = sink.min_replicas.into();
        options.settings.failover_after = sink.failover_wait();
        options.settings.expiry_deletes = sink.expiry_deletes;
        options.settings.streams.clone_from(&sink.streams);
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
        let built = KeyPrefixes::new(built, sink.key_prefixes.clone());
        #[cfg(any(feature = "server", feature = "jsonl", feature = "http"))]
        if self.0.context.types.is_plugin_sink(&sink.kind) {
            return Ok((Box::new(built.with_hidden_fields(sink.hidden_fields())), options));
        }
        Ok((Box::new(built), options))
    }
}
