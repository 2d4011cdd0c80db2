//! [`LogProviders`]: decides which provider stores the log of each tree.
//!
//! The provider's name is recorded in the metadata when the tree is created, because a different provider
//! would open an empty log under the same name and peers would reject it. A tree without this record uses log
//! files.

use std::collections::BTreeMap;
use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::TreeName;
use tidewire_core::meta::{MetaChange, MetaStore};
use tidewire_core::wal::LogSource;
use tidewire_core::wal::file::FileSource;

const PREFIX: &str = "log/";

/// The provider that is configured, and those that trees were created with.
pub(in crate::cluster) struct LogProviders {
    /// None: files.
    configured: Option<Arc<dyn LogSource>>,
    meta: Arc<dyn MetaStore>,
    pinned: Mutex<BTreeMap<String, String>>,
}

impl LogProviders {
    pub(in crate::cluster) async fn open(
        configured: Option<Arc<dyn LogSource>>,
        meta: Arc<dyn MetaStore>,
    ) -> Result<Self, Error> {
        let stored = meta.list(PREFIX).await?.into_iter();
        let pinned = stored
            .map(|(key, name)| (key[PREFIX.len()..].to_owned(), String::from_utf8_lossy(&name).into_owned()));
        let pinned = Mutex::new(pinned.collect());
        Ok(Self { configured, meta, pinned })
    }

    /// Trees with a log that is not in files.
    pub(in crate::cluster) fn trees(&self) -> Vec<String> {
        self.pinned.lock().keys().cloned().collect()
    }

    /// Returns the provider of a tree's log. `files` is the default provider.
    ///
    /// # Errors
    /// Returns `Refused` if the tree was created with another provider, or the provider's error if the lookup fails.
    pub(in crate::cluster) async fn source(
        &self,
        tree: &TreeName,
        files: FileSource,
    ) -> Result<Arc<dyn LogSource>, Error> {
        let wanted: Arc<dyn LogSource> = match &self.configured {
            Some(configured) => configured.clone(),
            None => Arc::new(files.clone()),
        };
        let pinned = self.pinned.lock().get(tree.as_str()).cloned();
        match pinned {
            Some(pinned) if pinned == wanted.name() => return Ok(wanted),
            Some(pinned) => return Err(refused(tree, &pinned, wanted.name())),
            None if self.configured.is_none() => return Ok(wanted),
            None if files.find(tree).await?.is_some() => {
                return Err(refused(tree, FileSource::NAME, wanted.name()));
            }
            None => {}
        }
        // An unreachable provider may have a wrong address, so check it before binding the tree to it.
        wanted.find(tree).await?;
        // Record the provider before the log exists, so that a crash cannot leave a log that another provider would
        // miss.
        let name = wanted.name().to_owned();
        self.meta.commit(vec![MetaChange::put(key(tree.as_str()), name.clone().into_bytes())]).await?;
        self.pinned.lock().insert(tree.to_string(), name);
        Ok(wanted)
    }

    /// Removes the log of a deleted tree that is not in files, and the note of its provider.
    ///
    /// # Errors
    /// `Unavailable` when it cannot be removed now.
    pub(in crate::cluster) async fn remove(&self, tree: &str) -> Result<(), Error> {
        let Some(pinned) = self.pinned.lock().get(tree).cloned() else { return Ok(()) };
        let Some(source) = self.configured.as_ref().filter(|source| source.name() == pinned) else {
            let said = format!(
                "tree {tree} is deleted, but its log remains with the log provider {pinned:?}, \
                 which is not configured; start once with that provider"
            );
            return Err(Error::new(ErrorKind::Unavailable, said));
        };
        source.remove(&TreeName::new(tree)?).await?;
        self.meta.commit(vec![MetaChange::delete(key(tree))]).await?;
        self.pinned.lock().remove(tree);
        Ok(())
    }
}

fn key(tree: &str) -> String {
    format!("{PREFIX}{tree}")
}

fn refused(tree: &TreeName, pinned: &str, wanted: &str) -> Error {
    let said = format!(
        "tree {tree}: its log was created by the log provider {pinned:?}, but the configuration says {wanted:?}; \
         set log.provider = {pinned:?}"
    );
    Error::new(ErrorKind::Refused, said)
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
