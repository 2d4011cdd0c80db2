//! [`SagaHost`], the site as its sagas see it, and [`SagaLocks`], which order the changes of one saga.

use std::collections::{BTreeMap, BTreeSet};

use async_trait::async_trait;
use parking_lot::Mutex;

use crate::error::Error;
use crate::id::{ClusterId, Version};
use crate::latest::Latest;
use crate::tree::{Transaction, Tree};

/// What sagas need from their site.
#[async_trait]
pub trait SagaHost: Send + Sync {
    /// Returns the ID of the site.
    fn id(&self) -> &ClusterId;

    /// Returns the open trees.
    fn trees(&self) -> Vec<Tree>;

    /// Returns the trees that are not open because their files are damaged, each with the error for its requests.
    fn damaged_trees(&self) -> BTreeMap<String, Error> {
        BTreeMap::new()
    }

    /// Checks that no damaged tree may contain sagas.
    fn check_all_sagas_known(&self) -> Result<(), Error> {
        Ok(())
    }

    /// Returns the site's locks.
    fn locks(&self) -> &SagaLocks;

    /// Returns the time in milliseconds since 1970. It is never behind an HLC that the site has issued.
    fn now_ms(&self) -> u64;

    /// Checks that `site` is retired, and that this site has taken over as its heir.
    fn check_heir(&self, site: &ClusterId) -> Result<(), Error>;

    /// Returns the number of the latest notice that has retired or readmitted this site, or 0 if there is none.
    fn own_notice(&self) -> u32;

    /// Runs the parts as one batch across their trees, and returns its version.
    async fn transact(&self, parts: Vec<SagaPart>) -> Result<Version, Error>;
}

type Decide = Box<dyn FnMut(&mut Transaction<'_>) -> Result<(), Error> + Send>;

/// The change of a saga in one tree.
pub struct SagaPart {
    /// The tree.
    pub tree: Tree,
    /// The memory that the part occupies while it waits.
    pub bytes: usize,
    /// Checks the change and writes it. It may be called more than once.
    pub decide: Decide,
}

impl std::fmt::Debug for SagaPart {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("SagaPart").field("tree", &self.tree).finish_non_exhaustive()
    }
}

/// The names of the sagas that are being changed on a site.
///
/// Comparing records cannot replace the lock, because the first two steps of a saga may have no tree in common.
#[derive(Debug)]
pub struct SagaLocks {
    held: Mutex<BTreeSet<String>>,
    released: Latest<()>,
}

impl Default for SagaLocks {
    fn default() -> Self {
        Self { held: Mutex::default(), released: Latest::new(()) }
    }
}

pub(super) struct SagaLock<'a> {
    locks: &'a SagaLocks,
    name: &'a str,
}

impl SagaLocks {
    pub(super) async fn lock<'a>(&'a self, name: &'a str) -> SagaLock<'a> {
        loop {
            let released = self.released.follow();
            if self.held.lock().insert(name.to_owned()) {
                return SagaLock { locks: self, name };
            }
            released.changed().await;
        }
    }
}

impl Drop for SagaLock<'_> {
    fn drop(&mut self) {
        self.locks.held.lock().remove(self.name);
        self.locks.released.set(());
    }
}
