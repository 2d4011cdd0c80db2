//! The data directory. It is locked by one process at a time, has a layout version, and belongs to one site.

use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

use bytes::Bytes;
use parking_lot::Mutex;
use tidewire_core::disk::{DirLock, Disk, OpenMode, read_whole, write_atomically};
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::ClusterId;
use tidewire_core::meta::{MetaChange, MetaStore, keys};
use tidewire_site::node::{NODE_LAYOUT, RevocableDisk};

use crate::status::causes::losses;
use crate::status::{HealthProblem, ProblemSubject};

/// The layout of a new directory, which every release can open.
const VERSION: &str = "1";
/// The layout once a tree has gained a feature. It differs only in that older releases refuse it.
pub(super) const VERSION_WITH_FEATURES: &str = "2";
/// The file that marks a directory into which a backup has not been restored completely.
pub(super) const RESTORING: &str = "RESTORING";
/// The metadata key that exists from a start without metadata until an operator accepts that loss.
const METADATA_LOST_KEY: &str = keys::METADATA_LOST.key();

/// An open data directory.
pub(super) struct DataDirectory {
    pub(super) root: PathBuf,
    /// Whether the directory had no `VERSION` file, so that its contents are not known to belong together.
    fresh: bool,
    /// Whether [`METADATA_LOST_KEY`] exists.
    lacks_metadata: AtomicBool,
    pub(super) layout: Arc<Layout>,
}

/// The lock of a data directory, and the view of the disk that can write for as long as the lock is held.
pub(super) struct DirectoryAccess {
    pub(super) disk: Arc<RevocableDisk>,
    lock: Mutex<Option<DirLock>>,
}

impl DirectoryAccess {
    /// Blocks until the writes in progress have finished, refuses all later ones, and unlocks the directory.
    pub(super) fn release(&self) {
        self.disk.revoke();
        *self.lock.lock() = None;
    }
}

impl Drop for DirectoryAccess {
    fn drop(&mut self) {
        self.release();
    }
}

/// The layout version of an open data directory.
pub(super) struct Layout {
    root: PathBuf,
    allows_features: Mutex<bool>,
    /// Whether this is a node's directory, whose version never changes because no older release opens it.
    is_node: bool,
}

impl Layout {
    pub(super) fn allows_features(&self) -> bool {
        *self.allows_features.lock()
    }

    /// Durably raises the version, so that older releases refuse the directory. Blocks.
    pub(super) fn allow_features(&self, disk: &dyn Disk) -> Result<(), Error> {
        let mut allows_features = self.allows_features.lock();
        if !*allows_features && !self.is_node {
            write_version(disk, &self.root, VERSION_WITH_FEATURES)?;
        }
        *allows_features = true;
        Ok(())
    }
}

fn write_version(disk: &dyn Disk, root: &Path, version: &str) -> Result<(), Error> {
    write_atomically(disk, &root.join("VERSION"), format!("{version}\n").as_bytes())
        .map_err(|error| io("VERSION cannot be written", root, error))
}

fn io(what: &str, path: &Path, error: std::io::Error) -> Error {
    Error::new(ErrorKind::Unavailable, format!("data_dir {}: {what}", path.display())).with_source(error)
}

impl DataDirectory {
    /// Creates the directory if needed, locks it and checks its version. A new directory gets its version from
    /// [`pin_cluster`](Self::pin_cluster).
    pub(super) fn open(
        disk: &Arc<dyn Disk>,
        root: &Path,
        is_node: bool,
    ) -> Result<(Self, Arc<DirectoryAccess>), Error> {
        disk.create_dir_all(root)
            .map_err(|error| io("cannot be created; check the path and permissions", root, error))?;
        match disk.keep_strangers_out(root) {
            Ok(false) => {}
            Ok(true) => {
                tracing::info!(data_dir = %root.display(),
                    "the data directory was readable by every user; restricted it to its owner and group");
            }
            Err(error) => {
                tracing::warn!(data_dir = %root.display(), %error, "every user can read the data directory")
            }
        }
        let lock = disk.lock(&root.join("LOCK")).map_err(|error| match error.kind() {
            std::io::ErrorKind::WouldBlock => Error::new(
                ErrorKind::Conflict,
                format!(
                    "data_dir {} is in use by another process, or by another site of this one; stop it, or use \
                     another data_dir",
                    root.display()
                ),
            ),
            _ => io("cannot be locked", root, error),
        })?;
        if disk.exists(&root.join(RESTORING)).map_err(|error| io("cannot be read", root, error))? {
            let message = format!(
                "data_dir {} holds an incomplete restore; run `tidewire restore` again, or empty the directory",
                root.display()
            );
            return Err(Error::new(ErrorKind::Refused, message));
        }
        let path = root.join("VERSION");
        // A node has checked and written the version before it took over.
        let fresh =
            !is_node && !disk.exists(&path).map_err(|error| io("VERSION cannot be read", root, error))?;
        let mut allows_features = false;
        if !fresh && !is_node {
            let found = read_whole(disk.as_ref(), &path)
                .map_err(|error| io("VERSION cannot be read", root, error))?;
            check_version(root, &String::from_utf8_lossy(&found))?;
            allows_features = found.trim_ascii() == VERSION_WITH_FEATURES.as_bytes();
        }
        let layout =
            Arc::new(Layout { root: root.to_owned(), allows_features: Mutex::new(allows_features), is_node });
        let disk = Arc::new(RevocableDisk::new(disk.clone(), root.join("LOCK")));
        let access = Arc::new(DirectoryAccess { disk, lock: Mutex::new(Some(lock)) });
        Ok((Self { root: root.to_owned(), fresh, lacks_metadata: false.into(), layout }, access))
    }

    /// Stores the site's id in the metadata, or checks it against the stored one.
    ///
    /// Fails if trees exist but the metadata is empty, because their consumer positions, dead letters and sealed sites
    /// would be lost.
    pub(super) async fn pin_cluster(
        &mut self,
        disk: &Arc<dyn Disk>,
        meta: &Arc<dyn MetaStore>,
        id: &ClusterId,
    ) -> Result<(), Error> {
        const KEY: &str = keys::SITE_ID.key();
        match meta.get(KEY).await? {
            Some(pinned) if pinned == id.as_str() => {
                self.lacks_metadata = meta.get(METADATA_LOST_KEY).await?.is_some().into();
                return self.mark(disk);
            }
            Some(pinned) => {
                return Err(Error::new(
                    ErrorKind::Refused,
                    format!(
                        "data_dir belongs to site {}, but the configuration says {id}; \
                         cluster.id cannot change, so set it back or use another data_dir",
                        String::from_utf8_lossy(&pinned)
                    ),
                ));
            }
            None => {}
        }
        let trees = self.trees_on_disk(disk);
        if !trees.is_empty() && !self.fresh {
            return Err(Error::new(
                ErrorKind::Corrupt,
                format!(
                    "data_dir {} contains trees ({}) that are missing from its metadata (meta.redb); \
                     restore the whole directory from a copy, or remove VERSION too to start without \
                     the positions of sinks and peers, dead letters, and added and sealed peers",
                    self.root.display(),
                    trees.join(", ")
                ),
            ));
        }
        self.lacks_metadata = (!trees.is_empty()).into();
        if !trees.is_empty() {
            tracing::warn!(data_dir = %self.root.display(), trees = trees.join(", "),
                "adopting trees without metadata; the positions of sinks and peers, dead letters, \
                 and added and sealed peers are reset");
        }
        let pin = MetaChange::put(KEY, Bytes::copy_from_slice(id.as_str().as_bytes()));
        let state = MetaChange::put(
            if trees.is_empty() { keys::CATCHING_UP.key() } else { METADATA_LOST_KEY },
            Bytes::new(),
        );
        // The adopted trees lack the writes that were dead letters, and nothing else would reveal that.
        let comparisons = trees.iter().map(|tree| MetaChange::put(keys::COMPARISON_REQUEST.of(tree), ""));
        meta.commit([pin, state].into_iter().chain(comparisons).collect()).await?;
        self.mark(disk)
    }

    /// Returns a health problem if the site has adopted trees without their metadata.
    pub(super) fn lost_metadata(&self) -> Option<HealthProblem> {
        self.lacks_metadata
            .load(Ordering::Relaxed)
            .then(|| losses::METADATA_LOST.problem(ProblemSubject::site(), &[]))
    }

    /// Ends that problem, and returns whether there was one.
    pub(super) async fn accept_lost_metadata(&self, meta: &dyn MetaStore) -> Result<bool, Error> {
        meta.commit(vec![MetaChange::delete(METADATA_LOST_KEY)]).await?;
        Ok(self.lacks_metadata.swap(false, Ordering::Relaxed))
    }

    /// Writes the `VERSION` file. This must follow storing the id, so that an interrupted first start is repeated from
    /// the beginning.
    fn mark(&self, disk: &Arc<dyn Disk>) -> Result<(), Error> {
        if !self.fresh {
            return Ok(());
        }
        write_version(disk.as_ref(), &self.root, VERSION)
    }

    /// The directory of a tree.
    pub(super) fn tree(&self, name: &str) -> PathBuf {
        self.root.join("trees").join(name)
    }

    /// Names of the trees that have files here.
    pub(super) fn trees_on_disk(&self, disk: &Arc<dyn Disk>) -> Vec<String> {
        let is_tree = |name: &String| {
            let dir = self.tree(name);
            let mut files = ["wal/MANIFEST", "SEED"].iter().map(|file| dir.join(file));
            let has_segments = |names: Vec<String>| names.iter().any(|name| name.ends_with(".seg"));
            // The log may be elsewhere; the snapshots are always here.
            files.any(|file| disk.open(&file, OpenMode::Read).is_ok())
                || disk.list(&dir.join("wal")).is_ok_and(has_segments)
                || disk.list(&dir.join("snapshots")).is_ok_and(|names| !names.is_empty())
        };
        let names = disk.list(&self.root.join("trees")).unwrap_or_default();
        names.into_iter().filter(is_tree).collect()
    }
}

fn check_version(root: &Path, found: &str) -> Result<(), Error> {
    let found = found.trim();
    if [VERSION, VERSION_WITH_FEATURES].contains(&found) {
        return Ok(());
    }
    let root = root.display();
    // Tidewire writes only numbers here, so anything else is damage.
    let (kind, said) = if found == NODE_LAYOUT {
        let said = format!(
            "data_dir {root} belongs to a node whose site is kept in a store, but the configuration has no [site]; \
             add it, or create an ordinary directory with `tidewire site export`"
        );
        (ErrorKind::Refused, said)
    } else if found.parse::<u32>().is_ok() {
        let said = format!(
            "data_dir {root} has layout {found}, but this program supports layouts {VERSION} and {VERSION_WITH_FEATURES}; \
             use the version of Tidewire that wrote it"
        );
        (ErrorKind::Refused, said)
    } else {
        let said = format!(
            "data_dir {root}: VERSION contains {:?}, which is not a layout number; \
             restore the whole directory from a copy",
            found.chars().take(32).collect::<String>()
        );
        (ErrorKind::Corrupt, said)
    };
    Err(Error::new(kind, said))
}
