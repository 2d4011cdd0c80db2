//! Stores the features of trees: first the layout version of the data directory, then `features/<tree>` in the metadata.
//! Also tells a tree what it may assume about peers that have not answered.

use std::io;
use std::sync::Arc;

use futures::FutureExt;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::TreeTag;
use tidewire_core::meta::{MetaChange, keys};
use tidewire_core::tree::{Feature, LogView, Tree};

use super::registry::TreeCatalog;
use crate::cluster::handle::Inner;
use crate::config::TreeConfig;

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

impl Inner {
    /// Finds a tree that is open, or is configured and may not have opened yet.
    fn find_tree_name(&self, tag: TreeTag) -> Option<String> {
        let config = self.config();
        if let Some(tree) = config.trees.iter().find(|tree| TreeTag::of(&tree.name) == tag) {
            return Some(tree.name.clone());
        }
        self.trees.iter().find(|tree| TreeTag::of(tree.key()) == tag).map(|tree| tree.key().clone())
    }
}

impl TreeCatalog<'_> {
    /// Records which of `trees` this release creates, in one transaction. Call it before their logs are created, so that no
    /// crash makes a tree look like that of an earlier release.
    pub(super) async fn mark_new_trees(self, trees: &[TreeConfig]) -> Result<(), Error> {
        let (meta, mut marks) = (self.meta.store(), Vec::new());
        for tree in trees {
            let key = keys::CREATED.of(&tree.name);
            if meta.get(&key).await?.is_none() && !self.may_have_log(&tree.name).await? {
                marks.push(MetaChange::put(key, ""));
            }
        }
        if !marks.is_empty() {
            meta.commit(marks).await?;
        }
        Ok(())
    }

    async fn may_have_log(self, tree: &str) -> Result<bool, Error> {
        let (disk, dir) = (self.cluster.0.disk.clone(), self.directory.tree(tree));
        let has_files = match self.tasks.blocking(move || disk.list(&dir)).await? {
            Ok(names) => names.iter().any(|name| name == "wal" || name == "snapshots"),
            // Opening the tree reports a directory that cannot be read.
            Err(error) => error.kind() != io::ErrorKind::NotFound,
        };
        Ok(has_files || self.cluster.0.logs.provider_of(tree).is_some())
    }

    /// Tells a tree whether silent peers count as supporting its features. `oldest_release` decides if it is set.
    async fn declare_silent_peers(self, tree: &Tree) -> Result<(), Error> {
        let (config, created) = (self.cluster.0.config(), keys::CREATED.of(&tree.identity().tree));
        let answers = self.cluster.0.tree_roll.lock().peer_features.clone();
        tree.upgrades().declare_site_answers(answers);
        if config.compatibility.promises_release_0_5() {
            tree.upgrades().presume_release_0_5();
        } else if config.compatibility.oldest_release.is_none()
            && self.meta.store().get(&created).await?.is_some()
        {
            tree.upgrades().assume_support();
        }
        Ok(())
    }

    /// Tells a newly opened tree which features it has, how to store them, and how to name the site's other trees.
    pub(in crate::cluster) async fn load_features(self, tree: &Tree) -> Result<(), Error> {
        let name = tree.identity().tree.as_str();
        let (meta, key) = (self.meta.store(), keys::FEATURES.of(name));
        let stored = parse_features(name, &meta.get(&key).await?.unwrap_or_default())?;
        let (layout, disk, tasks) =
            (self.directory.layout.clone(), self.cluster.0.disk.clone(), self.tasks.clone());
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
        if !used.is_empty() && (used != stored || !self.directory.layout.allows_features()) {
            store(&used).await?;
        }
        tree.upgrades().declare_feature_store(&used, store);
        self.declare_silent_peers(tree).await?;
        tree.partners().load_partners(self.meta.store()).await?;
        let site = Arc::downgrade(&self.cluster.0);
        tree.upgrades().declare_tree_names(move |tag| site.upgrade()?.find_tree_name(tag));
        if let Some(tenure) = &self.cluster.0.tenure {
            tree.upgrades().declare_node_features(tenure.follow_common_features());
        }
        tree.upgrades().announce_deadline_support()
    }
}
