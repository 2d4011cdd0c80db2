//! [`Features`]: what a tree uses that older versions do not support. A tree gains a feature at its first use, and never
//! loses it.
//!
//! A feature is stored before the first record or row that needs it is accepted, so that an older program refuses the
//! data directory and shippers know which peers to refuse. The first use asks neither peers nor standbys, because release
//! 0.6 supports every feature.

use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use futures::future::BoxFuture;
use parking_lot::Mutex;

use crate::contract::{Feature, TreeIdentity};
use crate::error::{Error, ErrorKind};
use crate::id::{ClusterId, TreeTag};
use crate::latest::{Follower, Latest};
use crate::record::{ReadyGroup, RecordView};
use crate::reports::ReportBoard;
use crate::small_map::SmallMap;
use crate::tree::handle::Tree;

type StoreFeatures = Box<dyn Fn(&[Feature]) -> BoxFuture<'static, Result<(), Error>> + Send + Sync>;
type PeerSupport = SmallMap<ClusterId, BTreeSet<String>>;
type FindTreeName = Box<dyn Fn(TreeTag) -> Option<String> + Send + Sync>;

/// How an open tree stores its features, and what its peers have said that they support.
pub(in crate::tree) struct Features {
    /// Unset for a tree that does not belong to a site, and therefore has no data directory.
    store: OnceLock<StoreFeatures>,
    /// Locked while a feature is being stored. Holds `true` while the tree is being deleted, and may gain none.
    storing: tokio::sync::Mutex<bool>,
    /// Finds the other trees of the site.
    find_tree_name: OnceLock<FindTreeName>,
    /// The names that it has found.
    tree_names: Mutex<SmallMap<TreeTag, String>>,
    /// The names of what each peer supported at its last answer, which may have been in an earlier run. Any name marks
    /// the peer as one that has joined.
    support: Latest<PeerSupport>,
}

impl Features {
    pub(in crate::tree) fn new() -> Self {
        Self {
            store: OnceLock::new(),
            storing: tokio::sync::Mutex::default(),
            find_tree_name: OnceLock::new(),
            tree_names: Mutex::default(),
            support: Latest::new(PeerSupport::new()),
        }
    }

    pub(super) fn note_peer(&self, peer: &ClusterId, supported: &[Feature]) {
        for feature in Feature::all() {
            self.note_support(peer, feature.name(), supported.contains(&feature));
        }
    }

    pub(in crate::tree) fn note_support(&self, peer: &ClusterId, name: &str, is_supported: bool) {
        self.support.modify(|support| {
            let names = support.entry(peer.clone()).or_default();
            if is_supported {
                names.insert(name.to_owned());
            } else {
                names.remove(name);
            }
        });
    }

    pub(in crate::tree) fn was_supported(&self, peer: &ClusterId, name: &str) -> bool {
        self.support.get().get(peer).is_some_and(|names| names.contains(name))
    }
}

/// The part of a tree that turns on features and stores them.
#[derive(Clone, Copy)]
pub struct Upgrades<'a> {
    pub(super) tree: &'a Tree,
    pub(super) features: &'a Features,
    pub(super) identity: &'a TreeIdentity,
    pub(super) reports: &'a Arc<ReportBoard>,
}

impl Tree {
    #[doc(hidden)]
    pub fn upgrades(&self) -> Upgrades<'_> {
        Upgrades {
            tree: self,
            features: &self.0.features,
            identity: &self.0.identity,
            reports: &self.0.reports,
        }
    }

    /// Returns whether the tree has the feature `merge`, which it gains with its first counter, collection or extended
    /// deadline. From then on, puts and deletes are decided in rounds too.
    pub fn has_merge_feature(&self) -> bool {
        self.has_feature(Feature::Merge)
    }

    /// Returns whether the tree has the feature `cross-tree`, which it gains with its first batch across trees or saga.
    pub fn has_cross_tree_feature(&self) -> bool {
        self.has_feature(Feature::CrossTree)
    }

    /// Returns the names of the features that this tree uses and older versions do not support.
    pub fn features(&self) -> Vec<&'static str> {
        Feature::all().filter(|feature| self.has_feature(*feature)).map(Feature::name).collect()
    }

    pub(crate) fn has_feature(&self, feature: Feature) -> bool {
        self.0.applied.features().contains(feature)
    }

    /// Returns the name of a tree in [`Change::cross_tree`](crate::tree::Change::cross_tree), or its
    /// [placeholder](TreeTag::placeholder) if this site does not have that tree.
    pub fn tree_name(&self, tree: TreeTag) -> String {
        let features = &self.0.features;
        if tree == self.0.identity.tree.tag() {
            return self.0.identity.tree.to_string();
        }
        if let Some(name) = features.tree_names.lock().get(&tree) {
            return name.clone();
        }
        let Some(name) = features.find_tree_name.get().and_then(|find| find(tree)) else {
            return tree.placeholder();
        };
        features.tree_names.lock().insert(tree, name.clone());
        name
    }

    /// Returns the sorted names of a batch's trees, for a log line.
    pub(crate) fn tree_list(&self, trees: impl Iterator<Item = TreeTag>) -> String {
        let mut names: Vec<String> = trees.map(|tree| self.tree_name(tree)).collect();
        names.sort_unstable();
        names.join(",")
    }
}

impl Upgrades<'_> {
    /// Follows the names of the features that each peer supports. The site stores them, and passes them to
    /// [`set_peer_support`](Self::set_peer_support) after a restart.
    pub fn follow_peer_support(self) -> Follower<SmallMap<ClusterId, BTreeSet<String>>> {
        self.features.support.follow()
    }

    /// Sets the names that were stored for a peer. An empty set forgets that it has answered.
    pub fn set_peer_support(self, peer: &ClusterId, names: BTreeSet<String>) {
        self.features.support.modify(|support| _ = support.insert(peer.clone(), names));
    }

    /// Sets the function that durably records the complete list of features. `stored` are those that are recorded
    /// already.
    pub fn declare_feature_store(
        self,
        stored: &[Feature],
        store: impl Fn(&[Feature]) -> BoxFuture<'static, Result<(), Error>> + Send + Sync + 'static,
    ) {
        for feature in stored {
            self.tree.0.applied.add_feature(*feature);
        }
        self.features.store.get_or_init(|| Box::new(store));
    }

    /// Sets the function that finds another tree of the site by its tag.
    pub fn declare_tree_names(self, find: impl Fn(TreeTag) -> Option<String> + Send + Sync + 'static) {
        self.features.find_tree_name.get_or_init(|| Box::new(find));
    }

    /// Gains the feature `cross-tree` for a local batch across trees or saga.
    ///
    /// # Errors
    /// Fails if the tree takes no writes, or if the feature cannot be stored.
    pub async fn enable_cross_tree(self) -> Result<(), Error> {
        if self.tree.has_cross_tree_feature() {
            return Ok(());
        }
        self.enable_feature(Feature::CrossTree).await
    }

    /// Gains a feature for a local write.
    pub(crate) async fn enable_feature(self, feature: Feature) -> Result<(), Error> {
        self.tree.check_writable()?;
        if self.tree.has_feature(feature) {
            return Ok(());
        }
        // If a writer that gives up released the lock, the next one would send another thread into a hanging disk.
        let (tree, deadline) = (self.tree.clone(), self.tree.0.limits.commit_deadline());
        let adopting = async move { tree.upgrades().adopt_feature(feature).await };
        let adopted =
            tokio::time::timeout(deadline, self.tree.0.tasks.finish("store a feature", adopting)).await;
        adopted.unwrap_or_else(|_| Err(Error::unresponsive_metadata(deadline)))
    }

    /// Gains a feature even if the tree takes no local writes, because another site already uses it.
    ///
    /// # Errors
    /// Fails if the feature cannot be stored.
    pub async fn adopt_feature(self, feature: Feature) -> Result<(), Error> {
        let features = self.features;
        let is_frozen = features.storing.lock().await;
        if self.tree.has_feature(feature) {
            return Ok(());
        }
        self.tree.check_open_for_writes()?;
        if *is_frozen {
            let message = format!("tree {} is being deleted", self.identity.tree);
            return Err(Error::new(ErrorKind::Unavailable, message));
        }
        if let Some(store) = features.store.get() {
            let all: Vec<_> =
                Feature::all().filter(|each| *each == feature || self.tree.has_feature(*each)).collect();
            store(&all).await?;
        }
        self.tree.0.applied.add_feature(feature);
        tracing::info!(
            tree = %self.identity.tree,
            feature = feature.name(),
            "the tree now uses a feature that older versions do not support"
        );
        Ok(())
    }

    /// Keeps the tree from gaining features while it is being deleted, or allows that again. Waits for a feature that
    /// is being stored.
    pub async fn freeze_features(self, is_frozen: bool) {
        *self.features.storing.lock().await = is_frozen;
    }

    /// Gains the features that the records of another site need. Call it before they are added to the log.
    pub(crate) async fn adopt_features_of(self, groups: &[ReadyGroup]) -> Result<(), Error> {
        let missing = {
            let blocks = groups.iter().flat_map(|group| &group.blocks);
            let unknown = blocks.filter(|(block, _)| !block.is_known_plain());
            self.missing_features(unknown.flat_map(|(block, _)| block.records().flatten()))
        };
        for feature in missing {
            self.adopt_feature(feature).await?;
        }
        Ok(())
    }

    /// Returns the features that `records` need and the tree does not have yet.
    pub(super) fn missing_features<'a>(
        self,
        records: impl Iterator<Item = RecordView<'a>>,
    ) -> BTreeSet<Feature> {
        let (present, mut missing) = (self.tree.0.applied.features(), BTreeSet::new());
        for record in records {
            missing.extend(present.missing_for(record.key, record.value));
            if record.is_part() && !present.contains(Feature::CrossTree) {
                missing.insert(Feature::CrossTree);
            }
        }
        missing
    }
}
