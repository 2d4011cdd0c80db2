//! The commands that start, stop, pause and reset self.

use std::sync::Arc;

use futures::future::BoxFuture;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::SinkName;
use tidewire_core::meta::MetaChange;
use tidewire_core::tree::{EvictionTerms, Tree};
use tidewire_source::{Source, SourceSettings};

use super::{SourceKey, Sources, paused_key, status_of};
use crate::status::SourceStatus;

impl Sources {
    /// Checks a source before its tree is opened or created for it.
    pub(in crate::cluster) fn check_new(
        &self,
        tree: &str,
        name: &str,
        settings: &SourceSettings,
    ) -> Result<(), Error> {
        check_source(name, settings)?;
        self.context
            .check_eviction_allows(tree, &EvictionTerms { has_source: true, ..EvictionTerms::default() })
    }

    /// Starts a source that has passed [`check_new`](Self::check_new).
    #[inline(never)]
    pub(in crate::cluster) fn start<'a>(
        &'a self,
        tree: &'a Tree,
        name: &'a str,
        source: Box<dyn Source>,
        settings: SourceSettings,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let key = &(tree.identity().tree.to_string(), name.to_owned());
            let _one = self.changing.lock().await;
            if self.handle(key).is_ok() {
                let message = format!("source {name} of tree {} already exists; remove it first", key.0);
                return Err(Error::new(ErrorKind::Conflict, message));
            }
            let is_paused = self.context.meta.get(&paused_key(key)).await?.is_some();
            // No tree is deleted while this lock is held.
            let _open = self.trees.opening.lock().await;
            if self.context.is_stopping() {
                return Err(Error::shutting_down());
            }
            let Some(open) = self.trees.get(&key.0).filter(|open| open.tree.identity() == tree.identity())
            else {
                return Err(Error::new(ErrorKind::NotFound, format!("tree {} was deleted", key.0)));
            };
            let handle = open.source_host.start(tree.tasks(), name, source, settings, is_paused);
            self.running.lock().insert(key.clone(), handle);
            Ok(())
        })
    }

    /// Runs a command to completion even if the caller is gone, so that it is never left half done.
    pub(super) async fn finish_source_command<T, W>(
        self: &Arc<Self>,
        verb: &str,
        (tree, name): (&str, &str),
        work: impl FnOnce(Arc<Self>, SourceKey) -> W,
    ) -> Result<T, Error>
    where
        T: Send + 'static,
        W: Future<Output = Result<T, Error>> + Send + 'static,
    {
        let key = (tree.to_owned(), name.to_owned());
        if !self.removed().contains(&key) {
            self.handle(&key)?;
        }
        let done = self
            .context
            .tasks
            .finish(format!("{verb} source {name} of {tree}"), work(self.clone(), key))
            .await;
        done.map_err(|error| error.reworded(format!("cannot {verb} source {name}: {error}")))
    }

    #[inline(never)]
    pub(in crate::cluster) fn stop_source<'a>(
        self: &'a Arc<Self>,
        tree: &'a str,
        name: &'a str,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            self.finish_source_command("stop", (tree, name), async move |sources, key| {
                let _one = sources.changing.lock().await;
                let handle = sources.handle(&key)?;
                handle.stop().await;
                handle.withdraw();
                sources.running.lock().remove(&key);
                Ok(())
            })
            .await
        })
    }

    #[inline(never)]
    pub(in crate::cluster) fn remove_source<'a>(
        self: &'a Arc<Self>,
        tree: &'a str,
        name: &'a str,
        drops_slot: bool,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(self.finish_source_command("remove", (tree, name), async move |sources, key| {
            let _no_reload = sources.context.lock_settings().await?;
            let _one = sources.changing.lock().await;
            let Ok(handle) = sources.handle(&key) else { return sources.end_source(&key, drops_slot).await };
            let was_paused = sources.context.meta.get(&paused_key(&key)).await?.is_some();
            // The database does not drop a slot that is being read.
            handle.pause().await?;
            let removed = sources.end_source(&key, drops_slot).await;
            if removed.is_err() && !was_paused {
                let _halted_or_stopped = handle.resume().await;
            }
            removed
        }))
    }

    /// Removes a source that is paused or does not run. It is listed until the last step, so a failure can be retried.
    async fn end_source(&self, key: &SourceKey, drops_slot: bool) -> Result<(), Error> {
        let handle = self.handle(key).ok();
        if drops_slot && handle.as_ref().is_none_or(|handle| handle.source().slot().is_some()) {
            let advise = |error: Error| {
                error.reworded(format!("{error}; to leave the slot as it is, use --keep-slot"))
            };
            self.drop_slot(key).await.map_err(advise)?;
        }
        if let Some(handle) = handle {
            handle.remove().await?;
            self.running.lock().remove(key);
        } else if let Ok((host, owner)) = self.host_and_owner(key) {
            host.remove(&key.1, owner.as_ref()).await?;
        }
        self.context.meta.commit(vec![MetaChange::delete(paused_key(key))]).await?;
        self.replace_sections(key, Vec::new()).await
    }

    pub(in crate::cluster) async fn pause_source(
        self: &Arc<Self>,
        tree: &str,
        name: &str,
    ) -> Result<(), Error> {
        self.finish_source_command("pause", (tree, name), async move |sources, key| {
            let _one = sources.changing.lock().await;
            let handle = sources.handle(&key)?;
            sources.context.meta.commit(vec![MetaChange::put(paused_key(&key), "")]).await?;
            handle.pause().await
        })
        .await
    }

    pub(in crate::cluster) async fn resume_source(
        self: &Arc<Self>,
        tree: &str,
        name: &str,
    ) -> Result<(), Error> {
        self.finish_source_command("resume", (tree, name), async move |sources, key| {
            let _one = sources.changing.lock().await;
            let handle = sources.handle(&key)?;
            sources.context.meta.commit(vec![MetaChange::delete(paused_key(&key))]).await?;
            handle.resume().await
        })
        .await
    }

    pub(in crate::cluster) async fn reset_source(
        self: &Arc<Self>,
        tree: &str,
        name: &str,
    ) -> Result<(), Error> {
        self.finish_source_command("reset", (tree, name), async move |sources, key| {
            let handle = sources.handle(&key)?;
            {
                let _one = sources.changing.lock().await;
                sources.drop_former_slot(&key).await?;
            }
            handle.reset().await
        })
        .await
    }

    pub(in crate::cluster) async fn resync_source(
        self: &Arc<Self>,
        tree: &str,
        name: &str,
        table: Option<&str>,
    ) -> Result<(), Error> {
        let table = table.map(str::to_owned);
        self.finish_source_command("resync", (tree, name), move |sources, key| async move {
            sources.handle(&key)?.resync(table.as_deref()).await
        })
        .await
    }

    pub(in crate::cluster) fn status(&self) -> Vec<SourceStatus> {
        let (running, now_ms) = (self.running.lock().clone(), self.context.clock.wall_millis());
        let running =
            running.into_iter().map(|(key, handle)| status_of(key, &handle, self.context.id(), now_ms));
        let removed = self.removed().into_iter().map(|key| self.removed_status(key));
        let mut all: Vec<SourceStatus> = running.chain(removed).collect();
        all.sort_by(|left, right| (&left.tree, &left.name).cmp(&(&right.tree, &right.name)));
        all
    }

    /// Returns `tree`, or else the only tree that has a source called `name`.
    ///
    /// # Errors
    /// Returns `NotFound` if no tree has one, and `Conflict` if several do.
    #[cfg(feature = "server")]
    pub(crate) fn tree_or_that_of_source(&self, tree: Option<String>, name: &str) -> Result<String, Error> {
        if let Some(tree) = tree {
            return Ok(tree);
        }
        let keys = self.keys();
        let trees: Vec<&str> =
            keys.iter().filter(|(_, source)| source == name).map(|(tree, _)| &**tree).collect();
        match trees[..] {
            [tree] => Ok(tree.to_owned()),
            [] => Err(Error::new(ErrorKind::NotFound, format!("there is no source {name}"))),
            _ => {
                let message =
                    format!("trees {} each have a source {name}; specify the tree", trees.join(", "));
                Err(Error::new(ErrorKind::Conflict, message))
            }
        }
    }
}

fn check_source(name: &str, settings: &SourceSettings) -> Result<(), Error> {
    let fault = if let Err(error) = SinkName::new(name) {
        // Sources and sinks have the same rules for names.
        error.to_string().replacen("sink", "source", 1)
    } else if settings.min_replicas == Some(0) {
        format!("source {name}: min_replicas must be at least 1")
    } else if settings.backoff_min.is_zero() || settings.backoff_min > settings.backoff_max {
        format!("source {name}: backoff_min must be above zero, and at most backoff_max")
    } else {
        return Ok(());
    };
    Err(Error::new(ErrorKind::Invalid, fault))
}
