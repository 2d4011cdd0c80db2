//! [`Features`]: what a tree uses that older versions do not support. A tree gains a feature at its first use, and never
//! loses it.
//!
//! A feature is stored before the first record or row that needs it is accepted, so that an older program refuses the
//! data directory and shippers know which peers to refuse.

mod peer_features;

use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

pub use self::peer_features::PeerFeatures;
use crate::contract::{Feature, TreeIdentity};
use crate::error::{Error, ErrorKind};
use crate::id::{ClusterId, TreeTag};
use crate::latest::{Follower, Latest};
use crate::record::{ReadyGroup, RecordView};
use crate::reports::ReportBoard;
use crate::small_map::SmallMap;
use crate::tree::handle::Tree;

/// For this long after a tree gets a peer, a first use waits for that peer's answer instead of failing.
pub(super) const CONNECT_GRACE: Duration = Duration::from_secs(3);
/// The same for the standbys of this site, which the owner hears from only some seconds after a takeover.
const STANDBY_GRACE: Duration = Duration::from_secs(15);
/// How often it checks for their answers.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);
/// What release 0.5 supports. A later feature must not be added here.
const RELEASE_0_5: [&str; 6] = [
    "streams",
    Feature::Merge.name(),
    Feature::CrossTree.name(),
    Feature::LongMembers.name(),
    Feature::RedisStreams.name(),
    Feature::Deadlines.name(),
];
/// The name under which an answer without any feature is remembered. That of release 0.1 would leave no other trace.
const NO_FEATURES: &str = "no-features";

/// Returns whether a remembered name stems from a peer's handshake.
fn is_from_handshake(name: &str) -> bool {
    name == NO_FEATURES || RELEASE_0_5.contains(&name)
}

type StoreFeatures = Box<dyn Fn(&[Feature]) -> BoxFuture<'static, Result<(), Error>> + Send + Sync>;
type PeerSupport = SmallMap<ClusterId, BTreeSet<String>>;
type FindTreeName = Box<dyn Fn(TreeTag) -> Option<String> + Send + Sync>;

/// How an open tree stores its features, and which peers support them.
pub(in crate::tree) struct Features {
    /// Unset for a tree that does not belong to a site, and therefore has no data directory.
    store: OnceLock<StoreFeatures>,
    /// Locked while a feature is being stored. Holds `true` while the tree is being deleted, and may gain none.
    storing: tokio::sync::Mutex<bool>,
    /// Finds the other trees of the site.
    find_tree_name: OnceLock<FindTreeName>,
    /// The names that it has found.
    tree_names: Mutex<SmallMap<TreeTag, String>>,
    /// The features of each peer that has answered since the tree was opened.
    peers: Mutex<SmallMap<ClusterId, Vec<Feature>>>,
    /// The names of the features that each peer supported at its last answer, which may have been in an earlier run.
    support: Latest<PeerSupport>,
    /// The features that all nodes of this site support. `None` on a site without nodes.
    of_nodes: Mutex<Option<Follower<Vec<Feature>>>>,
    /// When each peer began to receive the tree in this run.
    added: Mutex<SmallMap<ClusterId, Instant>>,
    /// Whether the settings promise that no site is older than release 0.5.
    presumes_release_0_5: AtomicBool,
    /// Whether silent peers count as supporting the features without such a promise, because the tree is new.
    assumes_support: AtomicBool,
    /// What the peers have told any tree of this site.
    site_answers: OnceLock<Arc<PeerFeatures>>,
    opened: Instant,
}

impl Features {
    pub(in crate::tree) fn new() -> Self {
        Self {
            store: OnceLock::new(),
            storing: tokio::sync::Mutex::default(),
            find_tree_name: OnceLock::new(),
            tree_names: Mutex::default(),
            peers: Mutex::default(),
            support: Latest::new(PeerSupport::new()),
            of_nodes: Mutex::new(None),
            added: Mutex::default(),
            presumes_release_0_5: AtomicBool::new(false),
            assumes_support: AtomicBool::new(false),
            site_answers: OnceLock::new(),
            opened: Instant::now(),
        }
    }

    /// Returns whether a standby of this site might be unable to open a tree with this feature.
    pub(super) fn has_older_node(&self, feature: Feature) -> bool {
        // Nodes of 0.3 support these without saying so.
        !matches!(feature, Feature::Merge | Feature::CrossTree)
            && self.of_nodes.lock().as_ref().is_some_and(|common| !common.peek().contains(&feature))
    }

    pub(in crate::tree) fn note_receivers(&self, receivers: &BTreeSet<ClusterId>) {
        let mut added = self.added.lock();
        let since = |peer: &ClusterId| added.get(peer).copied().unwrap_or_else(Instant::now);
        *added = receivers.iter().map(|peer| (peer.clone(), since(peer))).collect();
    }

    pub(super) fn note_peer(&self, peer: &ClusterId, supported: &[Feature]) {
        self.peers.lock().insert(peer.clone(), supported.to_vec());
        self.site_answers().note_answer(peer, supported);
        for feature in Feature::all() {
            self.note_support(peer, feature.name(), supported.contains(&feature));
        }
        self.note_support(peer, NO_FEATURES, supported.is_empty());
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

    pub(super) fn site_answers(&self) -> &PeerFeatures {
        self.site_answers.get_or_init(Arc::default)
    }

    pub(super) fn assumes_support(&self) -> bool {
        self.assumes_support.load(Ordering::Relaxed)
    }

    /// Returns whether a peer counts as supporting `name` before it has answered. This is never stored as the peer's
    /// support, which would pass for a connection.
    fn is_presumed(&self, peer: &ClusterId, name: &str) -> bool {
        self.is_promised(peer, name) || self.is_assumed(peer, name)
    }

    /// Returns whether the tree is new, and a peer has not shown this site a release that may lack `name`.
    pub(super) fn is_assumed(&self, peer: &ClusterId, name: &str) -> bool {
        self.assumes_support() && RELEASE_0_5.contains(&name) && !self.site_answers().may_lack(peer, name)
    }

    /// Returns whether the settings promise that a peer supports `name`, and its last answer does not contradict them.
    pub(super) fn is_promised(&self, peer: &ClusterId, name: &str) -> bool {
        if !self.presumes_release_0_5.load(Ordering::Relaxed) || !RELEASE_0_5.contains(&name) {
            return false;
        }
        let answer = self.peers.lock().get(peer).map(|all| all.contains(&Feature::Deadlines));
        answer.unwrap_or_else(|| {
            self.was_supported(peer, Feature::Deadlines.name())
                || !self.support.get().get(peer).into_iter().flatten().any(|name| is_from_handshake(name))
        })
    }

    pub(in crate::tree) fn was_supported(&self, peer: &ClusterId, name: &str) -> bool {
        self.support.get().get(peer).is_some_and(|names| names.contains(name))
    }
}

/// The part of a tree that enables features once the other sites support them.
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

    /// Sets the features that a peer is assumed to support until it answers.
    pub fn set_peer_support(self, peer: &ClusterId, names: BTreeSet<String>) {
        if names.is_empty() {
            self.features.site_answers().forget(peer);
        } else if names.iter().any(|name| is_from_handshake(name)) {
            self.features.site_answers().recall(peer, &names);
        }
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

    /// Lets silent peers count as supporting everything that release 0.5 does.
    pub fn presume_release_0_5(self) {
        self.features.presumes_release_0_5.store(true, Ordering::Relaxed);
    }

    /// Lets silent peers count as supporting the features, unless they have shown an older release to any tree of the site.
    /// The handshake refuses a peer for which that turns out to be wrong.
    pub fn assume_support(self) {
        self.features.assumes_support.store(true, Ordering::Relaxed);
    }

    /// Shares the answers of the peers with the other trees of the site. Call it before the tree has peers.
    pub fn declare_site_answers(self, answers: Arc<PeerFeatures>) {
        self.features.site_answers.get_or_init(|| answers);
    }

    /// Tells the tree which features all nodes of its site support.
    pub fn declare_node_features(self, common: Follower<Vec<Feature>>) {
        *self.features.of_nodes.lock() = Some(common);
    }

    /// Sets the function that finds another tree of the site by its tag.
    pub fn declare_tree_names(self, find: impl Fn(TreeTag) -> Option<String> + Send + Sync + 'static) {
        self.features.find_tree_name.get_or_init(|| Box::new(find));
    }

    /// Gains the feature `cross-tree` for a local batch across trees or saga.
    ///
    /// # Errors
    /// Returns `Conflict`, with the peer's name, unless every peer that receives the tree supports the feature. Also
    /// fails if the tree takes no writes, or if the feature cannot be stored.
    pub async fn enable_cross_tree(self) -> Result<(), Error> {
        if self.tree.has_cross_tree_feature() {
            return Ok(());
        }
        self.enable_feature(Feature::CrossTree).await
    }

    /// Returns whether a peer keeps the tree from storing its first counter or collection.
    pub fn merge_awaits_peer(self) -> bool {
        let merge = Feature::Merge;
        let answer = |peer: &ClusterId| self.features.peers.lock().get(peer).map(|all| all.contains(&merge));
        !self.tree.has_feature(merge)
            && self.check_peer_support(merge.name(), merge.description(), answer).is_err()
    }

    /// Gains a feature for a local write, provided that every peer that receives the tree supports it.
    pub(crate) async fn enable_feature(self, feature: Feature) -> Result<(), Error> {
        self.tree.check_writable()?;
        if feature == Feature::Deadlines {
            return self.adopt_feature(feature).await;
        }
        let (features, used) = (self.features, feature.description());
        let answer = |peer: &ClusterId| features.peers.lock().get(peer).map(|all| all.contains(&feature));
        while !self.tree.has_feature(feature) {
            if !self.awaits_peer(feature.name(), answer)? {
                self.check_peer_support(feature.name(), used, answer)?;
                if !features.has_older_node(feature) {
                    return self.adopt_feature(feature).await;
                }
                if features.opened.elapsed() >= STANDBY_GRACE {
                    let message = format!(
                        "a node of this site is not known to support {used}; upgrade all nodes before you use them in tree {}",
                        self.identity.tree
                    );
                    return Err(Error::new(ErrorKind::Conflict, message));
                }
            }
            sleep(CHECK_INTERVAL).await;
        }
        Ok(())
    }

    /// Returns whether a first use should wait for a peer's handshake. `answer` returns what a peer has said in this run.
    ///
    /// A peer may have been downgraded since the last run, so it gets the chance to answer unless its support for
    /// the feature `name` is presumed.
    pub(in crate::tree) fn awaits_peer(
        self,
        name: &str,
        answer: impl Fn(&ClusterId) -> Option<bool>,
    ) -> Result<bool, Error> {
        self.tree.check_open_for_writes()?;
        let added = self.features.added.lock().clone();
        let is_awaited = |(peer, since): (&ClusterId, &Instant)| {
            answer(peer).is_none()
                && !self.features.is_presumed(peer, name)
                && since.elapsed() < self.tree.timeout_for(peer.as_str(), CONNECT_GRACE)
        };
        Ok(added.keys().all(|peer| answer(peer) != Some(false)) && added.iter().any(is_awaited))
    }

    /// Checks that every peer supports the feature `name`, which messages call `used`. For a peer without an `answer`
    /// in this run, that of an earlier run applies.
    pub(in crate::tree) fn check_peer_support(
        self,
        name: &str,
        used: &str,
        answer: impl Fn(&ClusterId) -> Option<bool>,
    ) -> Result<(), Error> {
        let (receivers, tree) = (self.tree.0.streams.receivers(), &self.identity.tree);
        let answers: Vec<_> = receivers.iter().map(|peer| (peer, answer(peer))).collect();
        if let Some((peer, _)) = answers.iter().find(|(_, answer)| *answer == Some(false)) {
            let message =
                format!("{peer} does not support {used}; upgrade {peer} before you use them in tree {tree}");
            return Err(Error::new(ErrorKind::Conflict, message));
        }
        let unknown = answers.iter().find(|(peer, answer)| {
            answer.is_none()
                && !self.features.was_supported(peer, name)
                && !self.features.is_presumed(peer, name)
        });
        let Some((peer, _)) = unknown else { return Ok(()) };
        let message = format!(
            "{peer} has not confirmed that it supports {used}; every peer must connect once before tree {tree} first \
             uses them"
        );
        Err(Error::new(ErrorKind::Conflict, message).caused_by_timeout())
    }

    /// Gains a feature regardless of the peers, because it is already in use.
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
