//! Stores the features of trees: first the layout version of the data directory, then `features/<tree>` in the metadata.

use futures::FutureExt;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::meta::MetaChange;
use tidewire_core::transport::wire::MERGE;
use tidewire_core::tree::Tree;

use crate::cluster::handle::Cluster;

pub(super) fn features_key(tree: &str) -> String {
    format!("features/{tree}")
}

impl Cluster {
    /// Tells a newly opened tree which features it has, and how to store them.
    pub(in crate::cluster) async fn load_features(&self, tree: &Tree) -> Result<(), Error> {
        let name = tree.identity().tree.as_str();
        let (meta, key) = (self.0.meta.store(), features_key(name));
        let stored = meta.get(&key).await?.unwrap_or_default();
        let stored = String::from_utf8_lossy(&stored);
        if let Some(unknown) = stored.split_whitespace().find(|feature| *feature != MERGE) {
            let message = format!(
                "tree {name} uses the feature {unknown:?}, which this program does not support; \
                 use the version of Tidewire that wrote it"
            );
            return Err(Error::new(ErrorKind::Refused, message));
        }
        let (layout, disk, tasks) =
            (self.0.directory.layout.clone(), self.0.disk.clone(), self.0.tasks.clone());
        let store = move || {
            let (layout, disk, tasks) = (layout.clone(), disk.clone(), tasks.clone());
            let (meta, change) = (meta.clone(), MetaChange::put(key.clone(), MERGE));
            async move {
                tasks.blocking(move || layout.allow_features(disk.as_ref())).await??;
                meta.commit(vec![change]).await.map_err(Error::from)
            }
            .boxed()
        };
        let is_stored = !stored.trim().is_empty();
        // A tree that was adopted without the metadata or without `VERSION` has the feature too.
        let is_complete = is_stored && self.0.directory.layout.allows_features();
        if !is_complete && (is_stored || tree.has_merge_feature()) {
            store().await?;
        }
        tree.declare_feature_store(is_stored, store);
        Ok(())
    }
}
