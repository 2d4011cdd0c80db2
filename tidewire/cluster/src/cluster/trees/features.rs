//! Stores the features of trees: first the layout version of the data directory, then `features/<tree>` in the metadata.

use std::sync::Arc;

use futures::FutureExt;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::meta::{MetaChange, keys};
use tidewire_core::tree::{Feature, LogView, Tree};

use super::lifecycle::TreeLifecycle;

fn parse_features(tree: &str, stored: &[u8]) -> Result<Vec<Feature>, Error> {
    let parse = |name: &str| {
        Feature::from_name(name).ok_or_else(|| {
            let message = format!(
                "tree {tree} uses the feature {name:?}, which this program does not support; \
                 use the version of Tidewire that wrote it"
            );
            Error::new(ErrorKind::Refused, message)
        })
    };
    String::from_utf8_lossy(stored).split_whitespace().map(parse).collect()
}

impl TreeLifecycle {
    /// Tells a newly opened tree which features it has, how to store them, and how to name the site's other trees.
    pub(in crate::cluster) async fn load_features(&self, tree: &Tree) -> Result<(), Error> {
        let name = tree.identity().tree.as_str();
        let (meta, key) = (self.context.meta.clone(), keys::FEATURES.of(name));
        let stored = parse_features(name, &meta.get(&key).await?.unwrap_or_default())?;
        let (layout, disk, tasks) =
            (self.context.directory.layout.clone(), self.context.disk.clone(), self.context.tasks.clone());
        let store = move |features: &[Feature]| {
            let (layout, disk, tasks) = (layout.clone(), disk.clone(), tasks.clone());
            let names: Vec<&str> = features.iter().map(|feature| feature.name()).collect();
            let (meta, change) = (meta.clone(), MetaChange::put(key.clone(), names.join(" ").into_bytes()));
            async move {
                tasks.blocking(move || layout.allow_features(disk.as_ref())).await??;
                meta.commit(vec![change]).await.map_err(Error::from)
            }
            .boxed()
        };
        // A tree that was adopted without the metadata or without `VERSION` keeps its features too.
        let used: Vec<Feature> =
            Feature::all().filter(|feature| stored.contains(feature) || tree.has_feature(*feature)).collect();
        if !used.is_empty() && (used != stored || !self.context.directory.layout.allows_features()) {
            store(&used).await?;
        }
        tree.upgrades().declare_feature_store(&used, store);
        tree.partners().load_partners(self.context.meta.clone()).await?;
        let trees = Arc::downgrade(&self.trees);
        tree.upgrades().declare_tree_names(move |tag| trees.upgrade()?.name_of(tag));
        tree.upgrades().announce_deadline_support()
    }
}
