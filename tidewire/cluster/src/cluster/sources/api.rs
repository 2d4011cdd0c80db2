//! The [`Cluster`] methods that manage sources.

use futures::future::BoxFuture;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::SinkName;
use tidewire_core::meta::MetaChange;
use tidewire_core::tree::EvictionTerms;
use tidewire_source::{Source, SourceSettings};

use super::{SourceKey, paused_key, status_of};
use crate::cluster::handle::Cluster;
use crate::status::SourceStatus;

impl Cluster {
    /// Starts bringing the changes that `source` reads into `tree`.
    ///
    /// The source's position is stored in the tree under `name`, atomically with its changes, and the source resumes
    /// from there. See [`plugin`](crate::plugin) for how to implement a source.
    ///
    /// # Errors
    /// Returns `Invalid` if a name is invalid, and `Conflict` if the source already exists.
    pub async fn add_source(&self, tree: &str, name: &str, source: impl Source) -> Result<(), Error> {
        self.add_source_with(tree, name, source, SourceSettings::default()).await
    }

    /// Like [`add_source`](Self::add_source), but with custom settings.
    ///
    /// # Errors
    /// Fails like [`add_source`](Self::add_source), and returns `Invalid` if a setting is out of range.
    pub async fn add_source_with(
        &self,
        tree: &str,
        name: &str,
        source: impl Source,
        settings: SourceSettings,
    ) -> Result<(), Error> {
        self.start_boxed_source(&(tree.to_owned(), name.to_owned()), Box::new(source), settings).await
    }

    #[inline(never)]
    fn start_boxed_source<'a>(
        &'a self,
        key: &'a SourceKey,
        source: Box<dyn Source>,
        settings: SourceSettings,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            let (sources, name) = (&self.0.sources, &key.1);
            check_source(name, &settings)?;
            self.eviction().check_eviction_allows(
                &key.0,
                &EvictionTerms { has_source: true, ..EvictionTerms::default() },
            )?;
            let tree = self.tree(&key.0).await?;
            let _one = sources.changing.lock().await;
            if sources.handle(key).is_ok() {
                let message = format!("source {name} of tree {} already exists; remove it first", key.0);
                return Err(Error::new(ErrorKind::Conflict, message));
            }
            let is_paused = self.0.context.meta.get(&paused_key(key)).await?.is_some();
            // No tree is deleted while this lock is held.
            let _open = self.0.trees.opening.lock().await;
            if self.0.context.is_stopping() {
                return Err(Error::shutting_down());
            }
            let Some(open) = self.0.trees.get(&key.0).filter(|open| open.tree.identity() == tree.identity()) else {
return Err(Error::new(ErrorKind::NotFound, format!("tree {} was deleted", key.0)));
};
let handle = open.source_host.start(
                tree.tasks(),
                name,
                source,
                settings,
                is_paused,
            );
            sources.running.lock().insert(key.clone(), handle);
            Ok(())
        })
    }

    /// Runs a command to completion even if the caller is gone, so that it is never left half done.
    pub(super) async fn finish_source_command<T, W>(
        &self,
        verb: &str,
        (tree, name): (&str, &str),
        work: impl FnOnce(Self, SourceKey) -> W,
    ) -> Result<T, Error>
    where
        T: Send + 'static,
        W: Future<Output = Result<T, Error>> + Send + 'static,
    {
        let key = (tree.to_owned(), name.to_owned());
        if !self.0.sources.removed().contains(&key) {
            self.0.sources.handle(&key)?;
        }
        let done = self
            .0
            .context
            .tasks
            .finish(format!("{verb} source {name} of {tree}"), work(self.clone(), key))
            .await;
        done.map_err(|error| error.reworded(format!("cannot {verb} source {name}: {error}")))
    }

    /// Stops a source. Its position is kept, and it stays paused if it was, so it can be
    /// added again with other settings.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such source.
    pub async fn stop_source(&self, tree: &str, name: &str) -> Result<(), Error> {
        self.stop_source_boxed(tree, name).await
    }

    #[inline(never)]
    fn stop_source_boxed<'a>(&'a self, tree: &'a str, name: &'a str) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(async move {
            self.finish_source_command("stop", (tree, name), async move |cluster, key| {
                let sources = &cluster.0.sources;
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

    /// Stops a source, drops its replication slot, and deletes its position unless another site may have the source too.
    /// The keys that it has written remain. A standby drops no slot, and neither does a source that never had its own.
    ///
    /// `keep_slot` leaves the replication slot to another reader, and needs no database. The slot then retains the
    /// database's log until it is read or dropped.
    ///
    /// This also removes a source that is listed as `removed`. One that the configuration lists starts over at the next
    /// reload.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such source, `Conflict` if this site cannot tell that the slot may be dropped,
    /// and `Unavailable` if the database is unreachable or the position cannot be deleted. The source continues then.
    pub async fn remove_source(&self, tree: &str, name: &str, keep_slot: bool) -> Result<(), Error> {
        self.remove_source_boxed(tree, name, !keep_slot).await
    }

    #[inline(never)]
    fn remove_source_boxed<'a>(
        &'a self,
        tree: &'a str,
        name: &'a str,
        drops_slot: bool,
    ) -> BoxFuture<'a, Result<(), Error>> {
        Box::pin(self.finish_source_command("remove", (tree, name), async move |cluster, key| {
            let sources = &cluster.0.sources;
            let _no_reload = cluster.0.context.lock_settings().await?;
            let _one = sources.changing.lock().await;
            let Ok(handle) = sources.handle(&key) else { return cluster.end_source(&key, drops_slot).await };
            let was_paused = cluster.0.context.meta.get(&paused_key(&key)).await?.is_some();
            // The database does not drop a slot that is being read.
            handle.pause().await?;
            let removed = cluster.end_source(&key, drops_slot).await;
            if removed.is_err() && !was_paused {
                let _halted_or_stopped = handle.resume().await;
            }
            removed
        }))
    }

    /// Removes a source that is paused or does not run. It is listed until the last step, so a failure can be retried.
    async fn end_source(&self, key: &SourceKey, drops_slot: bool) -> Result<(), Error> {
        let handle = self.0.sources.handle(key).ok();
        if drops_slot && handle.as_ref().is_none_or(|handle| handle.source().slot().is_some()) {
            let advise = |error: Error| {
                error.reworded(format!("{error}; to leave the slot as it is, use --keep-slot"))
            };
            self.drop_slot(key).await.map_err(advise)?;
        }
        if let Some(handle) = handle {
            handle.remove().await?;
            self.0.sources.running.lock().remove(key);
        } else if let Ok((host, owner)) = self.host_and_owner(key) {
            host.remove(&key.1, owner.as_ref()).await?;
        }
        self.0.context.meta.commit(vec![MetaChange::delete(paused_key(key))]).await?;
        self.replace_sections(key, Vec::new()).await
    }

    /// Pauses a source on this site. It stays paused until it is resumed, even across restarts. The other system has to
    /// keep its changes in the meantime.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such source.
    pub async fn pause_source(&self, tree: &str, name: &str) -> Result<(), Error> {
        self.finish_source_command("pause", (tree, name), async move |cluster, key| {
            let _one = cluster.0.sources.changing.lock().await;
            let handle = cluster.0.sources.handle(&key)?;
            cluster.0.context.meta.commit(vec![MetaChange::put(paused_key(&key), "")]).await?;
            handle.pause().await
        })
        .await
    }

    /// Runs a source again that is paused, halted or backing off.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such source, and `Conflict` if late writes of a former owner have halted it.
    pub async fn resume_source(&self, tree: &str, name: &str) -> Result<(), Error> {
        self.finish_source_command("resume", (tree, name), async move |cluster, key| {
            let _one = cluster.0.sources.changing.lock().await;
            let handle = cluster.0.sources.handle(&key)?;
            cluster.0.context.meta.commit(vec![MetaChange::delete(paused_key(&key))]).await?;
            handle.resume().await
        })
        .await
    }

    /// Clears the position of a source, so that it starts over. The tree keeps its keys, and a paused source stays paused.
    /// A replication slot is dropped only if it cannot be read, or is in a database that the source no longer reads.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such source, and `Conflict` on a standby. Also fails if the other system is
    /// unreachable, or if the tree takes no writes.
    pub async fn reset_source(&self, tree: &str, name: &str) -> Result<(), Error> {
        self.finish_source_command("reset", (tree, name), async move |cluster, key| {
            let handle = cluster.0.sources.handle(&key)?;
            {
                let _one = cluster.0.sources.changing.lock().await;
                cluster.drop_former_slot(&key).await?;
            }
            handle.reset().await
        })
        .await
    }

    /// Makes a PostgreSQL source compare one table, or all of them, with the tree and write the rows that differ. Returns
    /// once the request is stored. A halted source runs again, and a paused one stays paused. With `mode = "changes"`,
    /// the source sends all rows of those tables again.
    ///
    /// # Errors
    /// Returns `NotFound` if there is no such source or table, and `Conflict` on a standby or for a source without tables.
    pub async fn resync_source(&self, tree: &str, name: &str, table: Option<&str>) -> Result<(), Error> {
        let table = table.map(str::to_owned);
        self.finish_source_command("resync", (tree, name), move |cluster, key| async move {
            cluster.0.sources.handle(&key)?.resync(table.as_deref()).await
        })
        .await
    }

    /// Returns the status of each source on this site, sorted by tree and name.
    pub fn sources(&self) -> Vec<SourceStatus> {
        let (running, now_ms) = (self.0.sources.running.lock().clone(), self.0.context.clock.wall_millis());
        let running = running.into_iter().map(|(key, handle)| status_of(key, &handle, self.id(), now_ms));
        let removed = self.0.sources.removed().into_iter().map(|key| self.removed_status(key));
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
        let keys = self.0.sources.keys();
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
