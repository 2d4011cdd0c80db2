//! [`NodeDirectory`], a node's locked data directory, and its file `NODE`.
//!
//! A node overwrites its directory with the store's data. It therefore uses only a directory that is empty, or whose
//! `NODE` file names the same cluster and boot id as the descriptor.

use std::io;
use std::path::Path;
use std::sync::Arc;

use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use tidewire_core::cross_tree::INTENTS_FILE;
use tidewire_core::disk::{DirLock, Disk, read_whole, write_atomically};
use tidewire_core::error::{Error, ErrorKind};

use super::config::NodeConfig;
use super::revocable_disk::RevocableDisk;
use crate::checkpoint::{META, TREES, disk_error};
use crate::journaled::{LocalDir, LogEnds};
use crate::protocol::{Descriptor, Mark, Memory, Place, ProtocolConfig, Standby};

/// The content of `VERSION` in a node's data directory.
pub const NODE_LAYOUT: &str = "3";

pub(super) const VERSION: &str = "VERSION";
pub(super) const NODE: &str = "NODE";
/// The metadata of an ordinary data directory.
pub(super) const META_DATABASE: &str = "meta.redb";
const LOCK: &str = "LOCK";

/// The content of the file `NODE`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct NodeRecord {
    pub(super) cluster: String,
    #[serde(flatten)]
    pub(super) memory: Memory,
    /// Present from a takeover until the files are cut back to a checkpoint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) owned: Option<OwnedFiles>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(super) unfinished: Option<UnfinishedCommand>,
}

impl NodeRecord {
    /// Adds to what the record remembers, unless `memory` is of another site.
    pub(super) fn remember(&mut self, memory: Memory) {
        let own = self.memory;
        if own.boot == memory.boot {
            self.memory = Memory {
                revision: own.revision.max(memory.revision),
                mark: own.mark.max(memory.mark),
                ..memory
            };
        }
    }
}

/// Describes files that this node has written as the owner.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(super) struct OwnedFiles {
    /// The epoch of the last journal that the files contain.
    pub(super) epoch: u64,
    /// The descriptor's values for the clock.
    pub(super) ceiling: u64,
    pub(super) accepted: u64,
    /// Whether the ownership ended cleanly, so that the files and `META` are complete and durable.
    #[serde(rename = "synced")]
    pub(super) is_synced: bool,
    /// The descriptor's history, which says whose writes the files continue.
    #[serde(default)]
    pub(super) history: Vec<Mark>,
    /// The logs reached at least this far, and all of their writes were confirmed.
    #[serde(default)]
    pub(super) log_ends: LogEnds,
}

impl OwnedFiles {
    pub(super) fn of(epoch: u64, descriptor: &Descriptor) -> Self {
        Self { epoch, ceiling: descriptor.ceiling, accepted: descriptor.accepted, ..Self::default() }
    }
}

/// A command that has begun to change the directory, and continues if it is run again.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum UnfinishedCommand {
    /// `site init` on a directory that had this layout, or was empty.
    Init { layout: Option<String> },
    /// `site init --from-copy`.
    InitFromCopy,
    /// `site init --from-node`, which creates a site with this boot id.
    InitFromNode { boot: u64 },
    /// `site export`, which has written the complete state as of its claim of `epoch`.
    Export { epoch: u64, layout: String },
}

/// The kind of data in a directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) enum DirectoryKind {
    Empty,
    /// The data of a site without `[site]`, with this layout version.
    Ordinary(String),
    Node(NodeRecord),
}

/// A locked data directory. Cheap to clone.
#[derive(Clone)]
pub(super) struct NodeDirectory {
    /// The directory with unrestricted access.
    dir: LocalDir,
    cluster: String,
    kind: Arc<Mutex<DirectoryKind>>,
    /// The latest memory that the node has tried to save. A full disk must not make a running node forget it.
    latest_memory: Arc<Mutex<Option<Memory>>>,
    /// Held while `NODE` or `VERSION` is written. `None` after [`unlock`](Self::unlock).
    lock: Arc<Mutex<Option<DirLock>>>,
    /// The view that was handed out last.
    access: Arc<Mutex<Option<Arc<RevocableDisk>>>>,
}

pub(super) fn refused(root: &Path, reason: &str) -> Error {
    Error::new(ErrorKind::Refused, format!("data_dir {} {reason}", root.display()))
}

/// Durably removes a file if it exists. Blocks.
pub(super) fn remove_file(dir: &LocalDir, name: &str) -> io::Result<()> {
    let path = dir.root.join(name);
    match dir.disk.remove(&path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
        removed => removed.and_then(|()| dir.disk.sync_dir(path.parent().unwrap_or(&dir.root))),
    }
}

/// Durably sets the layout version. Blocks.
pub(super) fn write_layout(dir: &LocalDir, layout: &str) -> io::Result<()> {
    write_atomically(dir.disk.as_ref(), &dir.root.join(VERSION), format!("{layout}\n").as_bytes())
}

impl NodeDirectory {
    /// Creates the directory if needed, locks it and inspects it.
    pub(super) async fn lock(config: &NodeConfig, root: &Path) -> Result<Self, Error> {
        let dir = config.local_dir(root);
        let cluster = config.cluster.to_string();
        let locked = config.tasks.blocking(move || {
            let lock = Arc::new(Mutex::new(Some(take_lock(dir.disk.as_ref(), &dir.root)?)));
            let kind = Arc::new(Mutex::new(inspect(&dir, &cluster)?));
            Ok(Self { dir, cluster, kind, latest_memory: Arc::default(), lock, access: Arc::default() })
        });
        locked.await?
    }

    pub(super) fn root(&self) -> &Path {
        &self.dir.root
    }

    pub(super) fn kind(&self) -> DirectoryKind {
        self.kind.lock().clone()
    }

    /// Returns the content of `NODE`, if this is a node's directory.
    pub(super) fn record(&self) -> Option<NodeRecord> {
        if let DirectoryKind::Node(record) = self.kind() { Some(record) } else { None }
    }

    /// Creates a standby that refuses a store which lacks something that this directory has seen.
    pub(super) fn standby(&self, place: Place, config: ProtocolConfig) -> Standby {
        let mut standby = Standby::new(place, config);
        if let Some(mut record) = self.record() {
            self.latest_memory.lock().iter().for_each(|latest| record.remember(*latest));
            standby.recall(record.memory);
        }
        standby
    }

    /// Fails unless a node may use the directory.
    pub(super) fn check_not_ordinary(&self) -> Result<(), Error> {
        let DirectoryKind::Ordinary(_) = self.kind() else { return Ok(()) };
        let reason = "holds the data of a site without [site], which would be overwritten; run `tidewire site init` \
                      to move that data into a new location of the store, or use an empty directory";
        Err(refused(self.root(), reason))
    }

    /// Checks that the directory may be overwritten with the cluster that `descriptor` describes.
    pub(super) fn check(&self, place: &Place, descriptor: &Descriptor) -> Result<(), Error> {
        self.check_not_ordinary()?;
        if self.record().is_none_or(|record| record.memory.boot == descriptor.boot) {
            return Ok(());
        }
        let reason = format!(
            "belongs to another site than the one at {}, or to that site before it was restored; check site.store, \
             or use an empty directory",
            place.location()
        );
        Err(refused(self.root(), &reason))
    }

    /// Checks the directory, and marks it as a cache of the cluster. This must precede every change of its files.
    pub(super) async fn adopt(&self, place: &Place, descriptor: &Descriptor) -> Result<(), Error> {
        self.check(place, descriptor)?;
        self.mark(descriptor.boot, descriptor.revision, None).await?;
        self.change(|dir| remove_file(dir, META_DATABASE)).await
    }

    /// Writes `NODE` and then `VERSION`, which makes this a node's directory. Its files no longer count as an owner's.
    pub(super) async fn mark(
        &self,
        boot: u64,
        revision: u64,
        unfinished: Option<UnfinishedCommand>,
    ) -> Result<(), Error> {
        let cluster = self.cluster.clone();
        self.replace_record(move |before| {
            let earlier =
                before.map(|record| record.memory).filter(|memory| memory.boot == boot).unwrap_or_default();
            let memory = Memory { boot, revision: revision.max(earlier.revision), ..earlier };
            Some(NodeRecord { cluster, memory, owned: None, unfinished })
        })
        .await
    }

    /// Changes `NODE`, if this is a node's directory.
    pub(super) async fn update(
        &self,
        change: impl FnOnce(&mut NodeRecord) + Send + 'static,
    ) -> Result<(), Error> {
        self.replace_record(|mut record| {
            change(record.as_mut()?);
            record
        })
        .await
    }

    /// Makes the next [`standby`](Self::standby) recall `memory`, even if it cannot be saved.
    pub(super) fn keep_in_mind(&self, memory: Memory) {
        *self.latest_memory.lock() = Some(memory);
    }

    /// Saves what a standby has seen, so that a store that has lost it is also refused after a restart.
    pub(super) async fn remember(&self, memory: Memory) -> Result<(), Error> {
        self.keep_in_mind(memory);
        self.update(move |record| record.remember(memory)).await
    }

    async fn replace_record(
        &self,
        replace: impl FnOnce(Option<NodeRecord>) -> Option<NodeRecord> + Send + 'static,
    ) -> Result<(), Error> {
        let directory = self.clone();
        self.change(move |dir| {
            let before = directory.record();
            let Some(after) = replace(before.clone()).filter(|after| before.as_ref() != Some(after)) else {
                return Ok(());
            };
            write_atomically(dir.disk.as_ref(), &dir.root.join(NODE), &serde_json::to_vec(&after)?)?;
            if before.is_none() {
                write_layout(dir, NODE_LAYOUT)?;
            }
            *directory.kind.lock() = DirectoryKind::Node(after);
            Ok(())
        })
        .await
    }

    /// Runs blocking `work` on the directory, unless it has been unlocked.
    pub(super) async fn change(
        &self,
        work: impl FnOnce(&LocalDir) -> io::Result<()> + Send + 'static,
    ) -> Result<(), Error> {
        let (dir, lock) = (self.dir.clone(), self.lock.clone());
        let changed = self.dir.tasks.blocking(move || {
            let lock = lock.lock();
            lock.as_ref().ok_or_else(Error::shutting_down)?;
            work(&dir).map_err(|error| disk_error("update data_dir", &dir.root, error))
        });
        changed.await?
    }

    /// Returns a new view of the directory, after all earlier views have stopped changing it.
    pub(super) async fn access(&self) -> Result<LocalDir, Error> {
        self.revoke().await?;
        let view = Arc::new(RevocableDisk::new(self.dir.disk.clone(), self.dir.root.join(LOCK)));
        *self.access.lock() = Some(view.clone());
        Ok(LocalDir { disk: view, ..self.dir.clone() })
    }

    /// Waits until all views have stopped changing the directory.
    pub(super) async fn revoke(&self) -> Result<(), Error> {
        let Some(view) = self.access.lock().clone() else { return Ok(()) };
        self.dir.tasks.blocking(move || view.revoke()).await
    }

    /// Revokes all views, and releases the lock.
    pub(super) async fn unlock(&self) -> Result<(), Error> {
        self.revoke().await?;
        let lock = self.lock.clone();
        self.dir.tasks.blocking(move || drop(lock.lock().take())).await
    }
}

fn take_lock(disk: &dyn Disk, root: &Path) -> Result<DirLock, Error> {
    disk.create_dir_all(root).map_err(|error| disk_error("create data_dir", root, error))?;
    // If this fails, the cluster warns about it when it opens.
    let _restricted = disk.keep_strangers_out(root);
    disk.lock(&root.join(LOCK)).map_err(|error| match error.kind() {
        io::ErrorKind::WouldBlock => {
            let message = format!(
                "data_dir {} is in use by another process; stop that process, or use another data_dir",
                root.display()
            );
            Error::new(ErrorKind::Conflict, message)
        }
        _ => disk_error("lock data_dir", root, error),
    })
}

/// Classifies a directory, and refuses one that a node of `cluster` cannot use. Blocks.
pub(super) fn inspect(dir: &LocalDir, cluster: &str) -> Result<DirectoryKind, Error> {
    let (disk, root) = (dir.disk.as_ref(), dir.root.as_path());
    let unreadable = |error| disk_error("read data_dir", root, error);
    let read = |name: &str| match read_whole(disk, &root.join(name)) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(None),
        read => read.map(Some).map_err(unreadable),
    };
    if disk.exists(&root.join("RESTORING")).map_err(unreadable)? {
        let reason = "holds an incomplete restore; run `tidewire restore` again, or empty the directory";
        return Err(refused(root, reason));
    }
    let layout = read(VERSION)?.map(|bytes| String::from_utf8_lossy(&bytes).trim().to_owned());
    let record = read(NODE)?.and_then(|bytes| serde_json::from_slice::<NodeRecord>(&bytes).ok());
    let reason = match (layout.as_deref(), record) {
        (Some(layout @ ("1" | "2")), _) => return Ok(DirectoryKind::Ordinary(layout.to_owned())),
        (Some(NODE_LAYOUT), Some(record)) if record.cluster == cluster => {
            return Ok(DirectoryKind::Node(record));
        }
        (Some(NODE_LAYOUT), Some(record)) => format!(
            "belongs to site {}, but the configuration says {cluster}; correct cluster.id, or use an empty directory",
            record.cluster
        ),
        (None | Some(NODE_LAYOUT), _) if !has_data(disk, root).map_err(unreadable)? => {
            return Ok(DirectoryKind::Empty);
        }
        (Some(NODE_LAYOUT), None) => {
            "holds data, but its file NODE is missing or damaged, so the data may belong \
                                      to another site; use an empty directory"
                .to_owned()
        }
        (None, _) => {
            "holds data but no VERSION file; use an empty directory, or start it once without [site] and \
                      then run `tidewire site init`"
                .to_owned()
        }
        (Some(other), _) => format!(
            "has layout {:?}, which this program does not support; use the version of Tidewire that wrote it",
            other.chars().take(32).collect::<String>()
        ),
    };
    Err(refused(root, &reason))
}

/// Returns whether the directory has anything that a node would overwrite or remove.
fn has_data(disk: &dyn Disk, root: &Path) -> io::Result<bool> {
    let names = disk.list(root)?;
    let has = |name: &str| names.iter().any(|found| found == name);
    let trees = if has(TREES) { disk.list(&root.join(TREES))? } else { Vec::new() };
    Ok([META_DATABASE, INTENTS_FILE, META].into_iter().any(has)
        || trees.iter().any(|name| name != "lost+found"))
}
