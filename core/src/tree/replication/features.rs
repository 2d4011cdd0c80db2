//! [`Features`]: what a tree uses that older versions do not support. A tree gains a feature at its first use, and never
//! loses it.
//!
//! The only feature is `merge`. It is stored before the first record or row of a merged value is accepted, so that an
//! older program refuses the data directory and shippers know which peers to refuse.

use std::collections::BTreeMap;
use std::sync::OnceLock;
use std::sync::atomic::Ordering;
use std::time::Duration;

use futures::future::BoxFuture;
use parking_lot::Mutex;
use tokio::time::{Instant, sleep};

use crate::error::{Error, ErrorKind};
use crate::id::ClusterId;
use crate::tree::handle::Tree;

/// For this long after a tree is opened, a first use waits for peers that have not answered yet instead of failing.
const CONNECT_GRACE: Duration = Duration::from_secs(3);
/// How often it checks for their answers.
const CHECK_INTERVAL: Duration = Duration::from_millis(10);

type StoreFeature = Box<dyn Fn() -> BoxFuture<'static, Result<(), Error>> + Send + Sync>;

/// How an open tree stores its features, and which peers support them.
pub(in crate::tree) struct Features {
    /// Unset for a tree that does not belong to a site, and therefore has no data directory.
    store: OnceLock<StoreFeature>,
    storing: tokio::sync::Mutex<()>,
    /// Whether each peer that has answered since the tree was opened supports merged values.
    peers: Mutex<BTreeMap<ClusterId, bool>>,
    opened: Instant,
}

impl Features {
    pub(in crate::tree) fn new() -> Self {
        Self {
            store: OnceLock::new(),
            storing: tokio::sync::Mutex::default(),
            peers: Mutex::default(),
            opened: Instant::now(),
        }
    }

    pub(super) fn note_peer(&self, peer: &ClusterId, is_supported: bool) {
        self.peers.lock().insert(peer.clone(), is_supported);
    }
}

impl Tree {
    /// Returns whether the tree has the feature `merge`, which it gains with its first counter, collection or extended
    /// deadline. From then on, puts and deletes are decided in rounds too.
    pub fn has_merge_feature(&self) -> bool {
        self.0.applied.has_merge.load(Ordering::Acquire)
    }

    /// Returns the names of the features that this tree uses and older versions do not support.
    pub fn features(&self) -> Vec<&'static str> {
        self.has_merge_feature().then_some("merge").into_iter().collect()
    }

    /// Sets the function that durably records the feature `merge`. `is_stored` says whether it is recorded already.
    #[doc(hidden)]
    pub fn declare_feature_store(
        &self,
        is_stored: bool,
        store: impl Fn() -> BoxFuture<'static, Result<(), Error>> + Send + Sync + 'static,
    ) {
        self.0.applied.has_merge.fetch_or(is_stored, Ordering::AcqRel);
        self.0.features.store.get_or_init(|| Box::new(store));
    }

    /// Gains the feature `merge` for a local write, provided that every peer that receives the tree supports it.
    pub(in crate::tree) async fn enable_merge(&self) -> Result<(), Error> {
        self.check_writable()?;
        let features = &self.0.features;
        while !self.has_merge_feature() {
            let (receivers, tree) = (self.0.streams.receivers(), &self.0.identity.tree);
            let answers = features.peers.lock().clone();
            let find =
                |answer: Option<bool>| receivers.iter().find(|peer| answers.get(*peer).copied() == answer);
            let message = match (find(Some(false)), find(None)) {
                (None, None) => return self.adopt_merge_feature().await,
                (None, Some(_)) if features.opened.elapsed() < CONNECT_GRACE => {
                    sleep(CHECK_INTERVAL).await;
                    continue;
                }
                (None, Some(peer)) => format!(
                    "{peer} has not confirmed that it supports merged values; every peer must connect once before \
                     tree {tree} gets its first counter, collection or extended deadline"
                ),
                (Some(peer), _) => format!(
                    "{peer} does not support merged values (counters, collections and extended deadlines); \
                     upgrade {peer} before you use them in tree {tree}"
                ),
            };
            return Err(Error::new(ErrorKind::Conflict, message));
        }
        Ok(())
    }

    /// Gains the feature `merge` regardless of the peers, because another site already uses it.
    pub(in crate::tree) async fn adopt_merge_feature(&self) -> Result<(), Error> {
        let features = &self.0.features;
        let _one = features.storing.lock().await;
        if self.has_merge_feature() {
            return Ok(());
        }
        if let Some(store) = features.store.get() {
            store().await?;
        }
        self.0.applied.has_merge.store(true, Ordering::Release);
        tracing::info!(tree = %self.0.identity.tree, "the tree now uses merged values, which older versions do not support");
        Ok(())
    }
}
