//! Notices when the files of a running site are removed, moved, replaced or unmounted, and stops its writes.
//!
//! Writes to an open file succeed even after the file has lost its name, but the next start would not find them. A
//! background task therefore compares the open files with their paths, which costs commits nothing.

use std::path::{Path, PathBuf};
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use tidewire_core::disk::{Disk, DiskFile, FencedDisk, OpenMode};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::{Lsn, TreeName};
use tidewire_core::meta::RedbMeta;
use tidewire_core::opaque::Opaque;
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::Tree;

use super::context::SiteContext;
use super::handle::{Cluster, Inner};
use super::meta_store::Meta;

/// The time between two checks.
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// A tree without new writes is included in one of this many checks, so that idle trees stay cheap.
const IDLE_CHECKS: usize = 10;

/// The files that belong to the site as a whole.
pub(super) struct SiteFiles {
    /// The lock file stands for the directory. It is never replaced, and without it a second node could start.
    lock: (PathBuf, Arc<dyn DiskFile>),
    meta: Option<Arc<RedbMeta>>,
    /// The disk for the coordinator's file. It is closed after a loss, because another directory may be at the path.
    pub(super) disk: Arc<FencedDisk>,
    loss: OnceLock<Error>,
}

impl SiteFiles {
    /// Remembers the files of the locked data directory at `root`.
    pub(super) fn open(disk: &Arc<dyn Disk>, root: &Path, meta: &Meta) -> Result<Self, Error> {
        let path = root.join("LOCK");
        let file = disk.open(&path, OpenMode::Read).map_err(|error| {
            Error::new(ErrorKind::Unavailable, "cannot read the lock file of data_dir").with_source(error)
        })?;
        let meta = if let Meta::Own(meta) = meta { Some(meta.clone()) } else { None };
        let disk = Arc::new(FencedDisk::new(disk.clone()));
        Ok(Self { lock: (path, file), meta, disk, loss: OnceLock::new() })
    }

    /// Returns the error that all writes fail with, if a check has missed one of the files.
    pub(super) fn loss(&self) -> Option<Error> {
        self.loss.get().cloned()
    }

    /// Checks the files, and returns the error for the first one that was ever missed. Blocks.
    fn check(&self) -> Option<Error> {
        let (lock_path, lock) = &self.lock;
        let lost_lock = matches!(lock.is_at(lock_path), Ok(false)).then_some(lock_path.as_path());
        if let Some(path) = lost_lock.or_else(|| self.meta.as_ref()?.lost_file()) {
            self.loss.get_or_init(|| report_loss(path));
        }
        self.loss()
    }
}

/// Logs the loss of a file, and returns the error for writes.
fn report_loss(path: &Path) -> Error {
    tracing::error!(path = %path.display(), "a file of the data directory is gone; writes are rejected");
    let message = format!(
        "{} or its directory was removed, replaced or unmounted while the node was running, so writes are \
         rejected; move it back and restart the node, or, if it is lost, save the data with `tidewire dump` \
         before you stop the node",
        path.display()
    );
    Error::new(ErrorKind::Unavailable, message)
}

/// An open tree with its view of the disk.
struct WatchedTree {
    tree: Tree,
    disk: Arc<FencedDisk>,
    /// Whether its own files are checked this time.
    is_due: bool,
}

/// Halts the trees whose files are gone, or all trees if the site's files are. Returns whether any are. Blocks.
fn check(site: &SiteFiles, trees: &[WatchedTree]) -> bool {
    let site_loss = site.check();
    let mut has_loss = site_loss.is_some();
    for WatchedTree { tree, disk, is_due } in trees {
        let own_loss = || {
            let path = is_due.then(|| tree.lost_file(disk.as_ref()))??;
            // A tree that is being deleted is stopped before its files are removed.
            (!tree.tasks().stop_token().is_cancelled()).then(|| report_loss(&path))
        };
        if let Some(loss) = site_loss.clone().or_else(own_loss) {
            has_loss = true;
            tree.halt(loss);
            // Another directory may be at the path by now, and snapshots and trims must not change it.
            disk.close();
        }
    }
    if site_loss.is_some() {
        site.disk.close();
    }
    has_loss
}

impl Cluster {
    /// Starts the task that checks the files.
    pub(super) fn watch_directory(&self) {
        self.0.context.tasks.spawn_until_stopped("data directory watch", watch(Arc::downgrade(&self.0)));
    }

    /// Lists the open trees for check number `turn`. `ends` holds the end of each log at the previous check.
    fn watched_trees(&self, turn: usize, ends: &mut SmallMap<TreeName, Lsn>) -> Vec<WatchedTree> {
        let before = std::mem::take(ends);
        let watched = self.0.trees.open().into_iter().enumerate().filter_map(|(index, site_tree)| {
let (tree, disk) = (site_tree.tree.clone(), site_tree.disk.clone());
            let (name, end) = (tree.identity().tree.clone(), tree.bounds().next);
            
            let is_due = before.get(&name) != Some(&end) || index % IDLE_CHECKS == turn;
            ends.insert(name, end);
            (!disk.is_closed()).then_some(WatchedTree { tree, disk, is_due })
        });
        watched.collect()
    }
}

async fn watch(inner: Weak<Opaque<Inner>>) {
    let mut ends = SmallMap::new();
    for turn in (0..IDLE_CHECKS).cycle() {
        tokio::time::sleep(CHECK_EVERY).await;
        // Release the handle before waiting for the disk, so that dropping the last `Cluster` unlocks the directory.
        let Some((tasks, site, coordinator, trees)) = inner.upgrade().map(Cluster).map(|cluster| {
            let SiteContext { tasks, site_files, coordinator, .. } = &*cluster.0.context;
            (tasks.clone(), site_files.clone(), coordinator.clone(), cluster.watched_trees(turn, &mut ends))
        }) else {
            return;
        };
        let check_all = move || {
            let has_loss = check(&site, &trees);
            coordinator.check_file();
            has_loss
        };
        // This fails only while the runtime shuts down.
        let has_loss = tasks.blocking(check_all).await.unwrap_or(false);
        if has_loss
            && let Some(inner) = inner.upgrade()
            && let Some(tenure) = &inner.tenure
        {
            tenure.lose_files(inner.context.site_files.loss().is_some());
        }
    }
}
