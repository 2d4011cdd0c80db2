//! Creates a backup while the site is running.

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;
use std::time::Duration;

use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use tidewire_core::disk::read_whole;
use tidewire_core::error::{Error, ErrorKind};
use tidewire_core::id::TreeName;
use tidewire_core::meta::{BackupRule, keys};
use tidewire_core::tasks::Tasks;
use tidewire_core::tree::ValueFileCheck;
use tidewire_core::wal::file::{CopiedFile, ReadBuffers};
use tokio::time::Instant;
use xxhash_rust::xxh3::Xxh3;

use super::directory_backup::io_error;
use super::jobs::Assignment;
use super::list::{BackupFile, BackupList};
use super::ownership::check_nothing_is_lost;
use super::reader::{check_file, unless_replaced};
use super::storage::{BackupDestination, Piece, pieces};
use super::{Backups, DirectoryBackup, StoreBackup};
use crate::admin::maintenance::BackupProgress;
use crate::cluster::directory::VERSION_WITH_FEATURES;
use crate::cluster::findings::ProblemReader;

/// How long a call waits for the result. The backup continues, and the next call waits for the same one.
const ANSWER_TIMEOUT: Duration = Duration::from_secs(20);

impl Backups {
    /// Starts a backup, or waits for the one that is running. A backup without a name gets one with the date and time.
    pub(in crate::cluster) fn request<'a>(
        self: &'a Arc<Self>,
        name: Option<&'a str>,
        problems: ProblemReader,
    ) -> BoxFuture<'a, Result<BackupProgress, Error>> {
        Box::pin(async move {
            // Requests without a name share one queue, so that a repeated one finds its backup.
            let (queue, is_dated) = (name.unwrap_or_default(), name.is_none());
            let name = match name {
                // Apply the rules for tree names, so that the name cannot be a path.
                Some(name) => TreeName::new(name)?.to_string(),
                None => self.dated_backup_name(),
            };
            let destination = match self.backup_destination(&name) {
                Ok(destination) => destination,
                Err(error) => return self.record_backup(&name, async { Err(error) }).await,
            };
            let (job, assignment) = self.jobs.assign(queue);
            let resumed = matches!(assignment, Assignment::Resume);
            if let Assignment::Run(earlier) = assignment {
                let (backups, job, name) = (self.clone(), job.clone(), name.clone());
                self.context.tasks.spawn(format!("backup {name}"), async move {
                    let path = destination.location();
                    let backup = async {
                        let written = if is_dated {
                            backups.write_dated_backup(&problems).boxed()
                        } else {
                            backups.write_backup(&name, destination, &problems).boxed()
                        };
                        backups.record_backup(&name, written).await.inspect_err(|error| {
                            tracing::error!(%path, %error, "backup failed; the previous backup is intact");
                        })
                    };
                    job.run(earlier, backup).await;
                });
            }
            let progress = match tokio::time::timeout(ANSWER_TIMEOUT, job.result()).await {
                Ok(result) => result?,
                Err(_) => {
                    self.jobs.expect_repeat(queue);
                    BackupProgress { name: queue.to_owned(), done: false, ..BackupProgress::default() }
                }
            };
            Ok(BackupProgress { resumed, ..progress })
        })
    }

    /// Returns the place for the backup `name`. A store is reopened each time, so it uses the current credentials.
    pub(super) fn backup_destination(&self, name: &str) -> Result<Box<dyn BackupDestination>, Error> {
        let config = self.context.config();
        if let Some(store) = &config.backup.store {
            let store = self.context.types.open_store(&config, store)?.store;
            let (random, stop) = (self.context.random.fork(), self.context.tasks.stop_token());
            return Ok(Box::new(StoreBackup::new(store, self.context.id().as_str(), name, random, stop)));
        }
        let Some(root) = &config.backup.dir else {
            let message =
                "backup.dir is not set; set it, or backup.store, in the configuration and restart the node";
            return Err(Error::new(ErrorKind::Invalid, message));
        };
        let backup =
            DirectoryBackup::new(self.context.disk.clone(), self.context.tasks.clone(), root.join(name));
        // The backup stops before the site is low on space, and so well before it refuses writes.
        let space = &self.context.limits.disk;
        Ok(Box::new(backup.sparing(self.context.directory.root.clone(), space.reserved() + space.margin())))
    }

    pub(super) async fn write_backup(
        &self,
        name: &str,
        mut destination: Box<dyn BackupDestination>,
        problems: &ProblemReader,
    ) -> Result<BackupProgress, Error> {
        let (path, began) = (destination.location(), Instant::now());
        if self.context.meta.get(keys::RESTORED.key()).await?.is_some() {
            let said = "this site was restored and has not caught up with its peers; back it up once it has";
            return Err(Error::new(ErrorKind::Unavailable, said));
        }
        // Without the tree, the backup could replace the last good copy of it, and would restore it as an empty tree.
        self.trees.check_all_intact("back up the site")?;
        for tree in self.trees.all() {
            // On a site that has been ready, one tree that is catching up must not stop the backups of the others. The
            // backup records that the tree is incomplete.
            if self.first_catch_up.is_new() {
                tree.admit(tidewire_core::tree::Access::Read).await?;
            }
            if self.trees.provider_of(tree.identity().tree.as_str()).is_some() {
                tree.check_log_is_in_files().await?;
            }
        }
        let previous = destination.begin().await?;
        // A node that has lost the site may lack acknowledged writes. Checking after `begin` ensures that the list to
        // be replaced is not from a successor.
        self.context.check_lease().await?;
        let mark = self.backup_mark().await?;
        if let Some(text) = &previous {
            self.check_may_replace(destination.as_ref(), text, &mark).await?;
        }
        let is_replacing = previous.is_some();
        let check_losses = || if is_replacing { check_nothing_is_lost(&path, problems()) } else { Ok(()) };
        check_losses()?;
        let mut writing = BackupWriter::new(destination, previous.as_deref(), self.context.tasks.clone());
        writing.find_shareable_files(self.context.id().as_str()).await;
        // A peer may reveal a loss while the files are being copied.
        let finished = match self.copy_all(&mut writing).await.and_then(|()| check_losses()) {
            Ok(()) => writing.finish(self.context.id().to_string(), self.context.clock.wall_millis()).await,
            Err(error) => Err(error),
        };
        if finished.is_err() {
            writing.give_up().await;
        }
        let (list, copied) = (finished?, writing.copied);
        let bytes: u64 = list.files.iter().map(|file| file.bytes).sum();
        tracing::info!(%path, files = list.files.len(), bytes, copied, took = ?began.elapsed(), "backup written");
        let mut omitted_trees = self.trees.stored_trees();
        omitted_trees.retain(|tree| self.trees.find(tree).is_none());
        if !omitted_trees.is_empty() {
            tracing::warn!(%path, trees = omitted_trees.join(", "), "the backup leaves out trees that are not open");
        }
        Ok(BackupProgress {
            omitted_trees,
            name: name.to_owned(),
            done: true,
            resumed: false,
            path: Some(path),
            files: Some(list.files.len()),
            bytes: Some(bytes),
            copied_bytes: Some(copied),
            seconds: Some(began.elapsed().as_secs_f64()),
        })
    }

    async fn copy_all(&self, writing: &mut BackupWriter) -> Result<(), Error> {
        let meta = self.context.meta.clone();
        let mut entries = meta.list("").await?;
        entries.retain(|(key, _)| BackupRule::of(key) == BackupRule::BeforeLog);
        // Use each tree's records from the time of its copy, so that the backup never names a tree without its files.
        entries.extend(self.copy_trees(writing).await?);
        let later = meta.list("").await?.into_iter();
        entries.extend(later.filter(|(key, _)| BackupRule::of(key) == BackupRule::AfterLog));
        entries.extend(self.context.node.iter().flat_map(|node| node.descriptor_entries()));
        writing.write("META", encode_meta(&entries).into()).await?;
        writing.write("VERSION", self.restored_version()?.into()).await
    }

    /// Returns the `VERSION` file of a restored directory. Even a backup of a node with `[site]` restores to an
    /// ordinary one.
    fn restored_version(&self) -> Result<Vec<u8>, Error> {
        if self.context.config().site.is_some() {
            return Ok(format!("{VERSION_WITH_FEATURES}\n").into_bytes());
        }
        let path = self.context.directory.root.join("VERSION");
        read_whole(self.context.disk.as_ref(), &path)
            .map_err(|error| io_error("cannot be read", &path, error))
    }
}

/// Encodes each key and value with a four-byte little-endian length prefix.
fn encode_meta(entries: &[(String, Bytes)]) -> Vec<u8> {
    let mut encoded = Vec::new();
    for part in entries.iter().flat_map(|(key, value)| [key.as_bytes(), value]) {
        let length = u32::try_from(part.len()).expect("entries of the metadata are small");
        encoded.extend_from_slice(&length.to_le_bytes());
        encoded.extend_from_slice(part);
    }
    encoded
}

/// The contents of a file that goes into a backup.
enum Contents<'a> {
    File(&'a CopiedFile),
    Memory(Bytes),
}

/// A backup that is being written.
pub(super) struct BackupWriter {
    destination: Box<dyn BackupDestination>,
    tasks: Tasks,
    /// The list that this backup replaces, unless it is missing or damaged.
    previous: Option<BackupList>,
    /// The files of that list, and those that have been shared since, by their place.
    reusable: BTreeMap<String, BackupFile>,
    /// The files of another backup that this one can share, by their place.
    shareable: BTreeMap<String, BackupFile>,
    pub(super) files: Vec<BackupFile>,
    copied: u64,
    /// Pieces are read on one thread and dropped on another. The allocator would keep them all, so they are reused.
    buffers: ReadBuffers,
}

impl BackupWriter {
    /// `previous` is the text that [`BackupDestination::begin`] returned.
    pub(super) fn new(destination: Box<dyn BackupDestination>, previous: Option<&str>, tasks: Tasks) -> Self {
        let previous = previous.and_then(|text| BackupList::decode(text).ok());
        let files = previous.iter().flat_map(|list| &list.files);
        let reusable = files.map(|file| (file.place.clone(), file.clone())).collect();
        Self {
            destination,
            tasks,
            previous,
            reusable,
            shareable: BTreeMap::new(),
            files: Vec::new(),
            copied: 0,
            buffers: ReadBuffers::default(),
        }
    }

    /// Looks for another backup of `site`, so that its files need not be stored again.
    async fn find_shareable_files(&mut self, site: &str) {
        let files = self.destination.shareable_files(site).await;
        self.shareable = files.into_iter().map(|file| (file.place.clone(), file)).collect();
    }

    /// Adds a file, reusing the copy of the previous or another backup if it is identical and intact. Path and length are
    /// not enough to tell, because the tree may have been restored or created again.
    pub(super) async fn copy(&mut self, place: String, from: &CopiedFile) -> Result<(), Error> {
        let [own, other] = [&self.reusable, &self.shareable]
            .map(|files| files.get(&place).filter(|file| from.is_fixed && file.bytes == from.bytes).cloned());
        let sum = if own.is_some() || other.is_some() { self.checksum(from).await.ok() } else { None };
        let [mut same, other] = [own, other].map(|file| file.filter(|file| Some(file.sum) == sum));
        if let (None, Some(other)) = (&same, other) {
            same =
                self.destination.share_file(other.number).await.map(|number| BackupFile { number, ..other });
        }
        if let Some(same) = same {
            match check_file(self.destination.as_ref(), &same).await {
                Ok(()) => {
                    self.reusable.insert(place, same.clone());
                    self.files.push(same);
                    return Ok(());
                }
                Err(error) => {
                    tracing::warn!(%error, "cannot reuse a file of the previous backup; copying it again")
                }
            }
        }
        self.add(place, from.bytes, &Contents::File(from)).await
    }

    pub(super) async fn write(&mut self, place: &str, bytes: Bytes) -> Result<(), Error> {
        self.add(place.to_owned(), bytes.len() as u64, &Contents::Memory(bytes)).await
    }

    async fn add(&mut self, place: String, bytes: u64, contents: &Contents<'_>) -> Result<(), Error> {
        let failed =
            |error: Error| Error::new(error.kind(), format!("{place} cannot be copied")).with_source(error);
        let (number, mut hasher) = (self.destination.new_number(), Box::new(Xxh3::new()));
        let mut check = ValueFileCheck::of(&place);
        for piece in pieces(bytes) {
            let data = self.read(contents, piece).await.map_err(failed)?;
            hasher.update(&data);
            check.iter_mut().for_each(|check| check.update(&data));
            self.destination.write_piece(number, piece, data).await.map_err(failed)?;
        }
        if check.is_some_and(|check| !check.is_intact()) {
            let message = format!(
                "{place} is damaged: its checksum is wrong; try again once `tidewire status` shows no damage"
            );
            return Err(Error::new(ErrorKind::Corrupt, message));
        }
        self.copied += bytes;
        self.files.push(BackupFile { place, number, bytes, sum: hasher.digest128() });
        Ok(())
    }

    /// Returns the xxh3-128 checksum of the part of a file that is backed up.
    async fn checksum(&self, from: &CopiedFile) -> Result<u128, Error> {
        let mut hasher = Box::new(Xxh3::new());
        for piece in pieces(from.bytes) {
            hasher.update(&self.read(&Contents::File(from), piece).await?);
        }
        Ok(hasher.digest128())
    }

    async fn read(&self, contents: &Contents<'_>, piece: Piece) -> Result<Bytes, Error> {
        let file = match contents {
            Contents::File(from) => from.file.clone(),
            Contents::Memory(bytes) => {
                let start = usize::try_from(piece.offset).expect("the offset is within bytes in memory");
                return Ok(bytes.slice(start..start + piece.length));
            }
        };
        let buffers = self.buffers.clone();
        let read = self.tasks.blocking(move || {
            match buffers.read_up_to(file.as_ref(), piece.offset, piece.length) {
                Ok(bytes) if bytes.len() < piece.length => Err(io::Error::from(io::ErrorKind::UnexpectedEof)),
                read => read,
            }
        });
        read.await?.map_err(|error| Error::new(ErrorKind::Unavailable, "cannot read it").with_source(error))
    }

    /// Verifies the newly written files, then writes the list, which commits the backup.
    pub(super) async fn finish(&mut self, cluster: String, written_ms: u64) -> Result<BackupList, Error> {
        let list = BackupList { cluster, written_ms, files: std::mem::take(&mut self.files) };
        for file in &list.files {
            if self.reusable.get(&file.place) != Some(file)
                && let Err(error) = check_file(self.destination.as_ref(), file).await
            {
                return Err(unless_replaced(self.destination.as_ref(), self.previous.as_ref(), error).await);
            }
        }
        self.destination.commit(&list).await?;
        Ok(list)
    }

    /// Removes the new files, leaving the previous backup intact.
    pub(super) async fn give_up(&mut self) {
        self.destination.discard().await;
    }
}

#[cfg(test)]
mod tests {
    use std::io::IoSlice;
    use std::path::{Path, PathBuf};
    use std::sync::Arc;

    use tidewire_core::disk::{Disk, MemDisk, OpenMode};
    use tidewire_core::tasks::Threads;

    use super::super::storage::PIECE_BYTES;
    use super::*;

    #[tokio::test]
    async fn a_large_file_passes_through_one_buffer_of_the_size_of_a_piece() {
        let (disk, tasks): (Arc<dyn Disk>, _) = (Arc::new(MemDisk::new()), Tasks::new(Threads::Inline));
        disk.create_dir_all(Path::new("/backup/files")).expect("created");
        let file = disk.open(Path::new("/from"), OpenMode::CreateNew).expect("opened");
        let bytes = 2 * PIECE_BYTES + 1;
        file.write_all_at(&mut [IoSlice::new(b"x")], bytes - 1).expect("written");
        let from = CopiedFile { place: "1.seg".to_owned(), file, bytes, is_fixed: true };
        let mut destination = Box::new(DirectoryBackup::new(disk, tasks.clone(), PathBuf::from("/backup")));
        destination.begin().await.expect("begun");
        let mut writer = BackupWriter::new(destination, None, tasks);
        writer.copy("trees/t/1.seg".to_owned(), &from).await.expect("copied");
        assert_eq!(writer.buffers.unused_bytes() as u64, PIECE_BYTES);
    }
}
