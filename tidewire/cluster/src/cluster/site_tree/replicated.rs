//! [`ReplicatedTree`]: the applier of a tree, and the consumers and bounds of its log.

use std::sync::Arc;

use parking_lot::Mutex;
use tidewire_applier::Applier;
use tidewire_core::cursors::Registry;
use tidewire_core::gc::{LogBounds, Pressure};
use tidewire_core::latest::Latest;
use tidewire_core::tree::Tree;

/// Why the names of the tree's sites cannot be stored, while that is the case.
pub(in crate::cluster) type StoreFailure = Arc<Mutex<Option<String>>>;

/// A tree that takes part in the exchange.
#[derive(Clone)]
pub(in crate::cluster) struct ReplicatedTree {
    pub(in crate::cluster) tree: Tree,
    pub(in crate::cluster) applier: Applier,
    pub(in crate::cluster) cursors: Arc<Registry>,
    /// One pass of the collector at a time.
    pub(in crate::cluster) collecting: Arc<tokio::sync::Mutex<()>>,
    pub(in crate::cluster) pressure: Arc<Pressure>,
    pub(in crate::cluster) bounds: Arc<Latest<LogBounds>>,
    pub(in crate::cluster) names_failure: StoreFailure,
}

/// The consumers of a tree's log, for its garbage collection.
pub(in crate::cluster) struct LogConsumers {
    pub(in crate::cluster) tree: Tree,
    pub(in crate::cluster) registry: Arc<Registry>,
    pub(in crate::cluster) collecting: Arc<tokio::sync::Mutex<()>>,
    pub(in crate::cluster) pressure: Arc<Pressure>,
    pub(in crate::cluster) bounds: LogBounds,
}
