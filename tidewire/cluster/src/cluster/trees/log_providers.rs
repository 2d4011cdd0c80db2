//! [`LogProviders`]: decides which provider stores the log of each tree.
//!
//! Another provider would open an empty log under the same name, so two records prevent that. The metadata names the
//! provider from before the log exists until after it is removed. A tree without that record uses log files. The file
//! [`PROVIDER_FILE`] is written once the log exists, so a provider that then lacks the log has a wrong address.

use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_core::disk::write_atomically;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::TreeName;
use tidewire_core::meta::{MetaChange, keys};
use tidewire_core::small_map::SmallMap;
use tidewire_core::wal::LogSource;
use tidewire_core::wal::file::FileSource;

use crate::cluster::context::SiteContext;
use crate::cluster::site_tree::TreeTable;
use crate::config::{LogSettings, TreeConfig};

/// The file in a tree's directory that names its log provider, unless the log is stored in files.
pub const PROVIDER_FILE: &str = "LOG_PROVIDER";

/// The providers that are in use, and those that trees were created with.
pub(in crate::cluster) struct LogProviders {
    context: Arc<SiteContext>,
    trees: Arc<TreeTable>,
    /// One instance of each provider, which all its trees share.
    started: Mutex<SmallMap<String, Arc<dyn LogSource>>>,
}

impl LogProviders {
    pub(in crate::cluster) async fn open(
        context: &Arc<SiteContext>,
        trees: &Arc<TreeTable>,
    ) -> Result<Self, Error> {
        for (key, name) in context.meta.list(keys::LOG_PROVIDER.prefix()).await? {
            let provider = String::from_utf8_lossy(&name).into_owned();
            trees.update(&key[keys::LOG_PROVIDER.prefix().len()..], |entry| {
                entry.log_provider = Some(provider)
            });
        }
        Ok(Self { context: context.clone(), trees: trees.clone(), started: Mutex::default() })
    }

    /// Takes over the new and changed `[log.NAME]` sections of providers that are not in use, and returns their keys.
    pub(in crate::cluster) fn reload(&self, running: &mut LogSettings, wanted: &LogSettings) -> Vec<String> {
        let (started, mut changed) = (self.started.lock(), Vec::new());
        for (name, settings) in wanted.providers.iter().filter(|(name, _)| !started.contains_key(*name)) {
            if running.providers.insert(name.clone(), settings.clone()).as_ref() != Some(settings) {
                changed.push(format!("log.{name}"));
            }
        }
        changed
    }

    /// Returns the name of the provider that the settings of a tree select.
    fn wanted_provider(&self, settings: &TreeConfig) -> String {
        settings
            .log_provider
            .clone()
            .unwrap_or_else(|| self.context.types.default_log(&self.context.config().log).to_owned())
    }

    /// Returns the provider called `name`, and creates it on first use. `None` stands for files.
    fn log_provider(&self, name: &str) -> Result<Option<Arc<dyn LogSource>>, Error> {
        let (config, mut started) = (self.context.config(), self.started.lock());
        if let Some(source) = started.get(name) {
            return Ok(Some(source.clone()));
        }
        let source = self.context.types.log_source(name, &config.log).map_err(|error| {
            Error::new(ErrorKind::Invalid, format!("cannot use the log provider {name:?}: {error}"))
        })?;
        if source.is_some() && self.context.is_isolated {
            let message = format!(
                "--isolated cannot use the log provider {name:?}, because the real site may use the same logs"
            );
            return Err(Error::new(ErrorKind::Invalid, message));
        }
        started.extend(source.clone().map(|source| (name.to_owned(), source)));
        Ok(source)
    }

    /// Checks that the settings of an open tree select the provider that it was created with.
    pub(super) fn check_log_provider(&self, settings: &TreeConfig) -> Result<(), Error> {
        let pinned = self.trees.provider_of(&settings.name).unwrap_or_else(|| FileSource::NAME.to_owned());
        let wanted = self.wanted_provider(settings);
        if pinned == wanted { Ok(()) } else { Err(refused(&settings.name, &pinned, &wanted)) }
    }

    /// Returns the provider of a tree's log, and binds a new tree to it. `files` is the built-in provider.
    ///
    /// # Errors
    /// Returns `Refused` if the tree was created with another provider or its log is missing, and the provider's error
    /// if the lookup fails.
    pub(super) async fn log_source(
        &self,
        settings: &TreeConfig,
        files: FileSource,
    ) -> Result<Arc<dyn LogSource>, Error> {
        let (tree, name) = (TreeName::new(&settings.name)?, self.wanted_provider(settings));
        let pinned = self.trees.provider_of(tree.as_str());
        if let Some(pinned) = pinned.as_ref().filter(|pinned| **pinned != name) {
            return Err(refused(tree.as_str(), pinned, &name));
        }
        let Some(source) = self.log_provider(&name)? else {
            // The tree's directory may have been copied or restored without the metadata.
            if self.has_provider_file(tree.as_str()).await? && files.find(&tree).await?.is_none() {
                let dir = self.context.directory.tree(tree.as_str());
                let message = format!(
                    "tree {tree}: its log is not stored in files, but by the provider that {} names; set the tree's \
                     log_provider to that provider, or move {} away to start with an empty tree",
                    dir.join(PROVIDER_FILE).display(),
                    dir.display()
                );
                return Err(Error::new(ErrorKind::Refused, message));
            }
            return Ok(Arc::new(files));
        };
        if pinned.is_none() && files.find(&tree).await?.is_some() {
            return Err(refused(tree.as_str(), FileSource::NAME, &name));
        }
        // An unreachable provider may have a wrong address, so check it before binding the tree to it.
        let found = source.find(&tree).await.inspect_err(|_| self.release_if_unused(&name))?;
        if found.is_none() && self.has_provider_file(tree.as_str()).await? {
            let message = format!(
                "tree {tree}: the log provider {name:?} has no log at {}, although the tree had one; check \
                 [log.{name}], or, if the log is lost, move {} away to start with an empty tree",
                source.location(&tree),
                self.context.directory.tree(tree.as_str()).display()
            );
            return Err(Error::new(ErrorKind::Refused, message));
        }
        if pinned.is_none() {
            self.context
                .meta
                .commit(vec![MetaChange::put(keys::LOG_PROVIDER.of(&tree), name.clone())])
                .await?;
            self.trees.update(tree.as_str(), |entry| entry.log_provider = Some(name));
        }
        Ok(source)
    }

    /// Drops a provider that no open tree uses, so that a reload can correct its settings.
    fn release_if_unused(&self, name: &str) {
        let users = self.trees.names_where(|entry| entry.log_provider.as_deref() == Some(name));
        if users.iter().all(|tree| self.trees.find(tree).is_none()) {
            self.started.lock().remove(name);
        }
    }

    async fn has_provider_file(&self, tree: &str) -> Result<bool, Error> {
        let (disk, path) = (self.context.disk.clone(), self.context.directory.tree(tree).join(PROVIDER_FILE));
        let exists = self.context.tasks.blocking(move || disk.exists(&path)).await?;
        exists.map_err(|error| file_error("read", tree, error))
    }

    /// Records that the provider of a tree has created its log. Call it before the tree accepts writes.
    pub(super) async fn record_log_created(&self, tree: &str) -> Result<(), Error> {
        let Some(name) = self.trees.provider_of(tree) else { return Ok(()) };
        if self.has_provider_file(tree).await? {
            return Ok(());
        }
        let (disk, dir) = (self.context.disk.clone(), self.context.directory.tree(tree));
        let write = move || {
            disk.create_dir_all(&dir)?;
            write_atomically(disk.as_ref(), &dir.join(PROVIDER_FILE), format!("{name}\n").as_bytes())
        };
        self.context.tasks.blocking(write).await?.map_err(|error| file_error("write", tree, error))
    }

    /// Removes the log of a deleted tree from the provider that it was created with, unless it is stored in files.
    ///
    /// # Errors
    /// Returns `Unavailable` if it cannot be removed now.
    pub(super) async fn remove_log(&self, tree: &str) -> Result<(), Error> {
        let Some(pinned) = self.trees.provider_of(tree) else { return Ok(()) };
        let Ok(Some(source)) = self.log_provider(&pinned) else {
            let message = format!(
                "tree {tree} is deleted, but its log remains with the log provider {pinned:?}, \
                 which is not configured; start once with that provider"
            );
            return Err(Error::new(ErrorKind::Unavailable, message));
        };
        source.remove(&TreeName::new(tree)?).await?;
        self.context.meta.commit(vec![MetaChange::delete(keys::LOG_PROVIDER.of(tree))]).await?;
        self.trees.update(tree, |entry| entry.log_provider = None);
        Ok(())
    }
}

fn file_error(action: &str, tree: &str, error: std::io::Error) -> Error {
    let message = format!("cannot {action} the file {PROVIDER_FILE} of tree {tree}");
    Error::new(ErrorKind::Unavailable, message).with_source(error)
}

fn refused(tree: &str, pinned: &str, wanted: &str) -> Error {
    let message = format!(
        "tree {tree}: its log was created by the log provider {pinned:?}, but the settings say {wanted:?}; set the \
         tree's log_provider, or log.provider, to {pinned:?}; to change providers, dump the tree and load it into a new one"
    );
    Error::new(ErrorKind::Refused, message)
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use async_trait::async_trait;
    use tidewire_core::disk::MemDisk;
    use tidewire_core::error::{StorageError, StorageErrorKind};
    use tidewire_core::id::{ClusterId, Lsn};
    use tidewire_core::meta::MemMeta;
    use tidewire_core::random::Random;
    use tidewire_core::transport::MemNetwork;
    use tidewire_core::wal::{FoundLog, LogIdentity, LogStart, MemSource, Visitor};

    use super::*;
    use crate::config::ClusterConfig;
    use crate::{Cluster, ClusterBuilder};
    use std::collections::BTreeMap;

    /// A provider at a wrong address.
    struct Unreachable;

    #[async_trait]
    impl LogSource for Unreachable {
        fn name(&self) -> &str {
            "table"
        }

        fn location(&self, tree: &TreeName) -> String {
            format!("nowhere:{tree}")
        }

        async fn find(&self, _: &TreeName) -> Result<Option<FoundLog>, StorageError> {
            Err(unreachable())
        }

        async fn open(&self, _: LogIdentity, _: Lsn, _: Visitor) -> Result<LogStart, StorageError> {
            Err(unreachable())
        }

        async fn remove(&self, _: &TreeName) -> Result<(), StorageError> {
            Err(unreachable())
        }
    }

    fn unreachable() -> StorageError {
        StorageError::new(StorageErrorKind::Io, "nobody answers")
    }

    struct Rig(MemDisk, MemMeta);

    impl Rig {
        fn builder(&self) -> ClusterBuilder {
            let (id, random) = (ClusterId::new("a").expect("a name"), Random::from_seed(1));
            let builder = Cluster::builder(ClusterConfig::new("a", "/data")).disk(Arc::new(self.0.clone()));
            let transport = MemNetwork::new(&random).endpoint(&id);
            let builder = builder.meta(Arc::new(self.1.clone())).transport(Arc::new(transport));
            builder.simulated(Duration::from_millis(3))
        }
    }

    #[tokio::test(start_paused = true)]
    async fn a_tree_is_not_bound_to_a_provider_that_was_never_reached() {
        let rig = Rig(MemDisk::new(), MemMeta::new());
        let cluster = rig.builder().log_provider(Arc::new(Unreachable)).open().await.expect("opens");
        cluster.tree("orders").await.expect_err("its log cannot be reached");
        cluster.abort().await;
        drop(cluster);
        let cluster = rig.builder().open().await.expect("opens");
        cluster.tree("orders").await.expect("created in files").put("k", "1").await.expect("written");
        cluster.shutdown().await.expect("a clean stop");
    }

    #[cfg(feature = "server")]
    #[tokio::test(start_paused = true)]
    async fn a_reload_can_configure_a_provider_until_it_is_in_use() {
        let mut types = crate::config::Types::default();
        types.add_log_type("memory", |_: BTreeMap<String, String>| Ok(Arc::new(MemSource::new(1)) as _));
        let cluster = Rig(MemDisk::new(), MemMeta::new()).builder().types(types).open().await.expect("opens");
        let config = |url: &str| {
            let text = format!(
                "[cluster]\nid = 'a'\ndata_dir = '/data'\n[log.memory]\nurl = '{url}'\n\
                 [[trees]]\nname = 't'\nlog_provider = 'memory'"
            );
            toml::from_str::<ClusterConfig>(&text).expect("a configuration")
        };
        let done = cluster.reload(config("first")).await.expect("reloaded");
        assert_eq!((done.settings, done.needs_restart.len()), (vec!["log.memory".to_owned()], 0));
        assert_eq!(cluster.status().trees[0].log.provider.as_deref(), Some("memory"));
        assert_eq!(
            cluster.reload(config("second")).await.expect("reloaded").needs_restart,
            ["log.memory.url"]
        );
        let unused = ClusterConfig { trees: Vec::new(), ..config("first") };
        assert!(unused.warnings().concat().contains("no tree in this file uses [log.memory]"));
        cluster.shutdown().await.expect("a clean stop");
    }

    #[tokio::test(start_paused = true)]
    async fn a_tree_keeps_the_provider_that_it_was_created_with() {
        let (rig, log) = (Rig(MemDisk::new(), MemMeta::new()), MemSource::new(4));
        let cluster = rig.builder().open().await.expect("opens");
        cluster.tree("filed").await.expect("created").put("k", "1").await.expect("written");
        cluster.shutdown().await.expect("a clean stop");
        drop(cluster);

        let cluster = rig.builder().log_provider(Arc::new(log.clone())).open().await.expect("opens");
        cluster.tree("kept").await.expect("created").put("k", "2").await.expect("written");
        let refused = cluster.tree("filed").await.expect_err("it has files");
        assert_eq!(refused.kind(), ErrorKind::Refused, "{refused}");
        assert!(
            refused.to_string().contains("\"files\"") && refused.to_string().contains("\"memory\""),
            "{refused}"
        );
        cluster.abort().await;
        drop(cluster);

        let cluster = rig.builder().open().await.expect("opens");
        let refused = cluster.tree("kept").await.expect_err("its log is elsewhere");
        assert_eq!(refused.kind(), ErrorKind::Refused, "{refused}");
        assert!(cluster.tree_members().iter().any(|tree| tree.name == "kept"), "it is there all the same");
        assert!(cluster.tree("filed").await.expect("opens").get("k").is_some());
        cluster.shutdown().await.expect("a clean stop");
        drop(cluster);

        let cluster = rig.builder().log_provider(Arc::new(log.clone())).open().await.expect("opens");
        let tree = cluster.tree("kept").await.expect("opens");
        assert_eq!(tree.get("k").map(|found| found.value), Some("2".into()), "what was answered is there");
        drop(tree);
        cluster.delete_tree("kept", true).await.expect("deleted");
        let gone = log.find(&TreeName::new("kept").expect("a name")).await.expect("readable");
        assert_eq!(gone, None, "its log went with it");
        assert!(cluster.tree("kept").await.expect("created anew").get("k").is_none());
        cluster.shutdown().await.expect("a clean stop");
    }
}
