//! Notices when the files of a running site are removed, moved, replaced or unmounted, and stops its writes.
//!
//! Writes to an open file succeed even after the file has lost its name, but the next start would not find them. A
//! background task therefore compares the open files with their paths, which costs commits nothing.

use std::sync::{Arc, Weak};
use std::time::Duration;

use tidewire_core::disk::FencedDisk;
use tidewire_core::id::{Lsn, TreeName};
use tidewire_core::opaque::Opaque;
use tidewire_core::small_map::SmallMap;
use tidewire_core::tree::Tree;

use super::parts::Inner;
use crate::cluster::Cluster;
use crate::cluster::context::SiteContext;
use crate::cluster::site_files::{SiteFiles, report_loss};

/// The time between two checks.
const CHECK_EVERY: Duration = Duration::from_secs(1);
/// A tree without new writes is included in one of this many checks, so that idle trees stay cheap.
const IDLE_CHECKS: usize = 10;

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
    pub(in crate::cluster) fn watch_directory(&self) {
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
