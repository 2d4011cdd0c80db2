//! The commands that add, remove, pause and reset sinks.

use std::sync::Arc;
use std::time::Duration;

use futures::future::BoxFuture;
use tidewire_connectors::KeyPrefixes;
use tidewire_core::cursors::{Registry, SINK, StoredSink, consumer_of};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{ClusterId, SinkName, TreeName};
use tidewire_core::sink::{DeadLetter, Findings, OnPoison, OnPositionLost, Sink};
use tidewire_core::tree::{ChangeView, EvictionTerms, LogView, Start, Token, Tree};
use tokio::time::{Instant, timeout};

use super::selection::select_items;
use super::{SinkOptions, Sinks};
use crate::config::{self, SinkConfig};

impl Sinks {
    /// Checks a sink before its tree is opened or created for it, and completes its settings.
    pub(in crate::cluster) fn check_new(
        &self,
        tree: &str,
        name: &str,
        sink: &dyn Sink,
        options: &mut SinkOptions,
    ) -> Result<(), Error> {
        if self.context.is_stopping() {
            return Err(Error::shutting_down());
        }
        self.context
            .check_eviction_allows(tree, &EvictionTerms { has_sink: true, ..EvictionTerms::default() })?;
        select_items(&self.context.config(), (tree, name), sink, &mut options.settings)
    }

    /// Starts a sink that has passed [`check_new`](Self::check_new).
    pub(in crate::cluster) async fn add_checked(
        &self,
        tree: &Tree,
        name: &str,
        sink: Box<dyn Sink>,
        options: SinkOptions,
    ) -> Result<(), Error> {
        let cursors = self.trees.cursors(&tree.identity().tree)?;
        let collecting = self.trees.collecting(tree);
        let _turn = collecting.lock().await;
        self.add((tree, cursors), name, sink, options).await
    }

    pub(super) async fn add_to_open_tree(
        &self,
        tree: &str,
        name: &str,
        sink: Box<dyn Sink>,
        mut options: SinkOptions,
    ) -> Result<(), Error> {
        self.check_new(tree, name, sink.as_ref(), &mut options)?;
        self.add_checked(&self.trees.require(tree)?, name, sink, options).await
    }

    pub(in crate::cluster) async fn wait_for_sink(
        &self,
        tree: &str,
        name: &str,
        token: &Token,
        wait: Duration,
    ) -> Result<(), Error> {
        let (tree_name, began) = (TreeName::new(tree)?, Instant::now());
        let sink = self.handle(&tree_name, &SinkName::new(name)?)?;
        sink.check_owner()?;
        let (tree, _) = self.tree_and_cursors(&tree_name)?;
        tree.wait_for(token, wait).await?;
        let visible = tokio::select! { biased;
            visible = timeout(wait.saturating_sub(began.elapsed()), sink.wait_until_visible()) => visible,
            closed = tree.gone() => return Err(closed),
        };
        match visible {
            Ok(true) => Ok(()),
            Ok(false) if self.context.is_draining() => Err(Error::shutting_down()),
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
    pub(in crate::cluster) fn accept_destinations(self: &Arc<Self>, tree: &Tree) {
        let (sinks, tree_name) = (Arc::downgrade(self), tree.identity().tree.clone());
        tree.add_sinks_with(Box::new(move |name, sink| {
            let (sinks, tree) = (sinks.upgrade(), tree_name.clone());
            Box::pin(async move {
                // A destination is a copy of the tree, so a second snapshot does it no harm.
                let mut options = SinkOptions::default();
                options.settings.on_position_lost = OnPositionLost::Resnapshot;
                sinks
                    .ok_or_else(Error::shutting_down)?
                    .add_to_open_tree(tree.as_str(), &name, Box::new(sink), options)
                    .await
            })
        }));
    }

    /// Runs a sink command to completion even if the caller is gone, so that it is never left half done.
    pub(super) async fn see_through<
        T: Send + 'static,
        W: Future<Output = Result<T, Error>> + Send + 'static,
    >(
        self: &Arc<Self>,
        doing: &str,
        (tree, name): (&str, &str),
        work: impl FnOnce(Arc<Self>, TreeName, SinkName) -> W,
    ) -> Result<T, Error> {
        let (name, tree) = (SinkName::new(name)?, TreeName::new(tree)?);
        let doing = format!("{doing} sink {name} of {tree}");
        self.context.tasks.finish(doing, work(self.clone(), tree, name)).await
    }

    /// An open tree and the consumers of its log.
    pub(super) fn tree_and_cursors(&self, tree: &TreeName) -> Result<(Tree, Arc<Registry>), Error> {
        let nothing = || Error::new(ErrorKind::NotFound, format!("there is no tree {tree}"));
        Ok((self.trees.find(tree.as_str()).ok_or_else(nothing)?, self.trees.cursors(tree)?))
    }

    #[inline(never)]
    pub(in crate::cluster) fn remove_sink<'a>(
        self: &'a Arc<Self>,
        tree: &'a str,
        name: &'a str,
    ) -> BoxFuture<'a, Result<u64, Error>> {
        Box::pin(async move {
            self.see_through("removing", (tree, name), async move |sinks, tree, name| {
                let (tree, cursors) = sinks.tree_and_cursors(&tree)?;
                let collecting = sinks.trees.collecting(&tree);
                let _turn = collecting.lock().await;
                let freed = sinks.remove(&tree, &name, &cursors).await?;
                sinks.forget_sink_gauges(&tree.identity().tree, &name);
                Ok(freed)
            })
            .await
        })
    }

    pub(in crate::cluster) async fn pause_sink(
        self: &Arc<Self>,
        tree: &str,
        name: &str,
    ) -> Result<(), Error> {
        self.see_through("pausing", (tree, name), async move |sinks, tree, name| {
            sinks.pause(&tree, &name).await
        })
        .await
    }

    pub(in crate::cluster) async fn resume_sink(
        self: &Arc<Self>,
        tree: &str,
        name: &str,
    ) -> Result<(), Error> {
        self.see_through("resuming", (tree, name), async move |sinks, tree, name| {
            sinks.resume(&tree, &name).await
        })
        .await
    }

    pub(in crate::cluster) fn restart_sink(&self, tree: &str, name: &str) -> Result<(), Error> {
        self.restart(&TreeName::new(tree)?, &SinkName::new(name)?)
    }

    #[inline(never)]
    pub(in crate::cluster) fn reset_sink<'a>(
        self: &'a Arc<Self>,
        tree: &'a str,
        name: &'a str,
        to: Start,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            self.see_through("resetting", (tree, name), async move |sinks, tree, name| {
                let (tree, cursors) = sinks.tree_and_cursors(&tree)?;
                let place = (tree.identity().tree.clone(), name.clone());
                if let Some(source) = sinks.handle(&place.0, &name)?.block_source() {
                    let tree = &place.0;
                    let message = format!(
                        "sink {name} cannot be reset, because the tree stores no change events; resume it with \
                         `tidewire sinks accept {name} --tree {tree}` if it has halted, and send all rows again with \
                         `tidewire sources resync {source} --tree {tree}`"
                    );
                    return Err(Error::new(ErrorKind::Conflict, message));
                }
                let begins = async {
                    sinks.note_missed_deletes(&place).await?;
                    // `unseen` wakes a dormant sink. A sink with hidden fields, which is never dormant, would take it
                    // for `sinks accept` and deliver new columns.
                    let unseen = sinks.runs_while_idle.lock().get(&place) == Some(&false);
                    let begun = StoredSink { unseen, ..StoredSink::begun(&sinks.context.random) };
                    // A PostgreSQL sink would take it for the permission to overwrite the rows of others.
                    if sinks.handle(&place.0, &name)?.status().kind == "postgres" {
                        let instance = begun.instance.get().to_string();
                        let note = |findings: &Findings| findings.set_note("reset", Some(&instance));
                        sinks.update_findings(&place, note).await?;
                    }
                    let (from, sink) = match to {
                        Start::Beginning => (None, StoredSink::anew(&sinks.context.random)),
                        Start::Now => (Some(tree.end()), begun),
                        Start::At(cursor) => (Some(cursor), begun),
                    };
                    let from = from.map(|cursor| (cursor, tree.seeded()));
                    cursors.begin_anew(&consumer_of(&name), from, sink, None).await?;
                    sinks.update_findings(&place, Findings::forget_marks).await?;
                    sinks.update_findings(&place, Findings::dismiss).await?;
                    sinks.settle_prefixes(&place).await
                };
                sinks.while_paused(&tree.identity().tree, &name, begins).await
            })
            .await
        })
    }

    #[inline(never)]
    pub(in crate::cluster) fn accept_sink<'a>(
        self: &'a Arc<Self>,
        tree: &'a str,
        name: &'a str,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            self.see_through("accepting the destination of", (tree, name), async move |sinks, tree, name| {
                let (cursors, consumer) = (sinks.trees.cursors(&tree)?, consumer_of(&name));
                let accepts = async {
                    // Invalidate any position that another destination has stored for this sink.
                    let begun = StoredSink { unseen: true, ..StoredSink::begun(&sinks.context.random) };
                    let StoredSink { resnapshot, emptied, .. } = cursors.sink(&consumer).unwrap_or_default();
                    let accepted = StoredSink { resnapshot, emptied, ..begun };
                    if !sinks.handle(&tree, &name)?.accept_item_gaps(accepted.clone()).await? {
                        cursors.describe_sink(&consumer, accepted, None).await?;
                    }
                    sinks.accept_gaps(&(tree.clone(), name.clone())).await
                };
                sinks.while_paused(&tree, &name, accepts).await
            })
            .await
        })
    }

    pub(in crate::cluster) async fn dead_letters(
        &self,
        tree: &str,
        name: &str,
    ) -> Result<Vec<DeadLetter>, Error> {
        self.letters_of(&TreeName::new(tree)?, &SinkName::new(name)?)?.list().await
    }

    pub(in crate::cluster) async fn drop_dead_letter(
        &self,
        tree: &str,
        name: &str,
        letter: &DeadLetter,
    ) -> Result<(), Error> {
        self.letters_of(&TreeName::new(tree)?, &SinkName::new(name)?)?.give_up(letter).await
    }

    pub(in crate::cluster) fn tree_of_sink(&self, name: &str) -> Result<String, Error> {
        let trees = self.named(&SinkName::new(name)?);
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

    pub(super) async fn start_sink(self: &Arc<Self>, sink: &SinkConfig) -> Result<(), Error> {
        let (built, options) = self.build_sink(sink)?;
        self.add_to_open_tree(&sink.tree, &sink.name, built, options).await?;
        #[cfg(any(feature = "grpc", feature = "server"))]
        self.watch_sink_files(sink).await;
        Ok(())
    }

    /// Restarts a sink at its position with new settings, which `store` makes durable. On failure, the sink continues
    /// with its old settings.
    pub(super) async fn replace_sink(
        self: &Arc<Self>,
        sink: &SinkConfig,
        store: impl Future<Output = Result<(), Error>>,
    ) -> Result<(), Error> {
        let (built, mut options) = self.build_sink(sink)?;
        built.block_source().inspect(|source| options.settings.take_blocks_of(source));
        let tree = self.trees.require(&sink.tree)?;
        let cursors = self.trees.cursors(&tree.identity().tree)?;
        let collecting = self.trees.collecting(&tree);
        let _turn = collecting.lock().await;
        self.replace((&tree, cursors), &sink.name, built, options, store).await?;
        #[cfg(any(feature = "grpc", feature = "server"))]
        self.watch_sink_files(sink).await;
        Ok(())
    }

    fn build_sink(&self, sink: &SinkConfig) -> Result<(Box<dyn Sink>, SinkOptions), Error> {
        let invalid = |said: String| Error::new(ErrorKind::Invalid, format!("sink {}: {said}", sink.name));
        let built = self.context.types.sink(sink).map_err(|error| invalid(error.to_string()))?;
        let mut options = SinkOptions::default();
        let has_events = built.block_source().is_some();
        if sink.delivery == config::Delivery::ExactlyOnce
            || has_events && !self.context.types.can_wrap(&sink.kind)
        {
            options.settings.pump.window_bytes = config::TRANSACTION_WINDOW_BYTES;
        }
        // The configuration's rules demand an owner for change events only if the site has peers.
        let here = has_events.then(|| self.context.id().as_str());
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
        if self.context.types.is_plugin_sink(&sink.kind) {
            return Ok((Box::new(built.with_hidden_fields(sink.hidden_fields())), options));
        }
        Ok((Box::new(built), options))
    }

    /// Removes the buffer gauges of a sink that no longer exists.
    pub(super) fn forget_sink_gauges(&self, tree: &TreeName, sink: &SinkName) {
        self.context.buffers.forget(tree.as_str(), &format!("{SINK}{sink}"));
    }
}
